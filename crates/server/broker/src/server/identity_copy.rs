//! A second copy of `meta.properties`, from which a node of a cluster restores that file.
//!
//! No other node can say whose a log directory is. The copy has the text twice, so that its own
//! damage shows. A file that somebody has written anew is believed.
use crate::cluster::identity::{META_PROPERTIES, differs_in_one_bit, has_other_controllers};
use config::ServerConfig;
use host::{Host, files};
use std::path::PathBuf;

const COPY: &str = "mainstem-identity";

/// Restores each `meta.properties` that is missing, cut, or changed in one bit.
pub(super) fn restore(host: &Host, config: &ServerConfig) {
    for folder in folders(host, config) {
        let path = folder.join(META_PROPERTIES);
        let copy = host.files.read(&folder.join(COPY)).unwrap_or_default();
        let (text, again) = copy.split_at(copy.len() / 2);
        let Ok(found) = files::read_if_exists(&*host.files, &path).map(Option::unwrap_or_default)
        else {
            continue;
        };

        let is_damaged = found.len() < text.len() && text.starts_with(&found)
            || differs_in_one_bit(&found, text);

        // A folder that somebody has emptied must not pass for the one that had the logs.
        let has_logs = || {
            host.files
                .list(&folder)
                .is_ok_and(|entries| entries.iter().any(|entry| entry.is_folder))
        };

        // Node ids that differ in one bit are usual, so the settings decide.
        let node_id = config.node.node_id.to_string();
        let is_ours = || {
            config::read_properties(text).is_ok_and(|copy| copy.get("node.id") == Some(&node_id))
        };
        if text == again
            && is_damaged
            && is_ours()
            && has_logs()
            && files::replace_file(&*host.files, &path, text).is_ok()
        {
            tracing::error!(path = %path.display(), "the file was missing or damaged, and is restored from {COPY}");
        }
    }
}

/// Brings the copies up to date.
pub(super) fn save(host: &Host, config: &ServerConfig) {
    for folder in folders(host, config) {
        let Ok(text) = host.files.read(&folder.join(META_PROPERTIES)) else {
            continue;
        };
        let path = folder.join(COPY);
        let copy = text.repeat(2);
        if host.files.read(&path).ok().as_ref() != Some(&copy)
            && let Err(error) = files::replace_file(&*host.files, &path, &copy)
        {
            tracing::warn!(path = %path.display(), %error, "{META_PROPERTIES} has no copy until the next start");
        }
    }
}

fn folders(host: &Host, config: &ServerConfig) -> Vec<PathBuf> {
    if !has_other_controllers(config, &host.network) {
        return Vec::new();
    }
    let mut folders = config.log_dirs();
    folders.extend(Some(config.metadata_log_dir()).filter(|apart| !folders.contains(apart)));
    folders
}

#[cfg(test)]
mod tests {
    use super::*;
    use host::files::{FileSystem, MemoryFileSystem};
    use std::{path::Path, sync::Arc};

    #[test]
    fn damage_is_undone_and_an_edit_stays() {
        let settings = [
            ("node.id", "1"),
            ("process.roles", "broker"),
            ("listeners", "PLAINTEXT://127.0.0.1:0"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", "9@127.0.0.1:1"),
            ("log.dirs", "/data"),
        ];

        let config = ServerConfig::from_properties(settings).unwrap();
        let path = Path::new("/data/meta.properties");
        for (found, expected) in [
            (None, "node.id=1"),
            (Some(""), "node.id=1"),
            (Some("node"), "node.id=1"),
            (Some("node.id=3"), "node.id=1"),
            (Some("node.id=2"), "node.id=2"),
        ] {
            let disk = MemoryFileSystem::new();
            let host = Host {
                files: Arc::new(disk.clone()),
                ..Host::default()
            };
            disk.plant(path, "node.id=1".into());
            disk.create_folder(Path::new("/data/t-0")).unwrap();
            save(&host, &config);
            match found {
                Some(text) => disk.plant(path, text.into()),
                None => disk.remove_file(path).unwrap(),
            }
            restore(&host, &config);
            assert_eq!(disk.read(path).unwrap(), expected.as_bytes(), "{found:?}");
        }
    }
}
