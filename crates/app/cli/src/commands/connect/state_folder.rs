//! Keeps the state of a standalone worker whose settings name no file for its offsets.
//!
//! Its offsets and connectors then lie in the user's data folder, apart from those of workers with
//! another cluster or another port.
use crate::failure::{Exit, Failure};
use config::Properties;
use host::machine::UserFolder;
use std::{fmt, fs, io, path::Path};

const OFFSETS_SETTING: &str = "offset.storage.file.filename";
const CONNECTORS_SETTING: &str = "connector.storage.file.filename";
/// Lists the connectors that the last start has taken from its command line.
const GIVEN_FILE: &str = "given-connectors.json";
/// Has the id of the cluster to which the sources have written up to their offsets.
const CLUSTER_FILE: &str = "cluster-id";
/// A host's name can be longer than that of a folder may be.
const MAX_SERVER_LENGTH: usize = 200;

/// Adds the files that the settings leave open. `written` are the same settings, and `given` are
/// the connectors on the command line.
pub(super) async fn complete(
    settings: &mut Properties,
    written: &node::connect::Settings,
    given: &[&str],
) -> Result<(), Failure> {
    // A worker on any free port cannot be told from others, or found again.
    let port = written.port();
    if settings.contains_key("group.id") || settings.contains_key(OFFSETS_SETTING) || port == 0 {
        return Ok(());
    }

    let data = UserFolder::Data
        .path()
        .ok_or_else(|| refusal("this user has no home directory for the offsets"))?;
    let folder = data.join("mainstem/connect").join(name(settings, port));
    host::fs::create_folder(&folder, 0o700).map_err(|error| unusable(&folder, &error))?;
    note!("the worker keeps its state in {}", folder.display());

    // A worker may start before its cluster, and must then trust its offsets.
    let offsets = folder.join("offsets");
    if let Some(cluster_id) = written.cluster_id().await {
        set_aside_foreign_offsets(&offsets, &folder.join(CLUSTER_FILE), &cluster_id)
            .map_err(|error| unusable(&folder, &error))?;
    }
    settings.insert(OFFSETS_SETTING.to_owned(), offsets.display().to_string());

    if !settings.contains_key(CONNECTORS_SETTING) {
        let connectors = folder.join("connectors.json");
        replace_given(&folder.join(GIVEN_FILE), &connectors, given)?;
        let connectors = connectors.display().to_string();
        settings.insert(CONNECTORS_SETTING.to_owned(), connectors);
    }
    Ok(())
}

/// Returns the name of a worker's folder. The order of the bootstrap servers does not count.
fn name(settings: &Properties, port: u16) -> String {
    let servers = settings
        .get("bootstrap.servers")
        .map_or("localhost:9092", String::as_str);
    let first = servers.split(',').map(str::trim).min().unwrap_or_default();

    let is_plain = |character: char| character.is_ascii_alphanumeric() || character == '.';
    let server: String = first
        .chars()
        .map(|character| if is_plain(character) { character } else { '-' })
        .take(MAX_SERVER_LENGTH)
        .collect();
    format!("{server}_{port}")
}

/// A cluster that was made anew at the same address lacks what the sources have sent, so they must
/// not go on at their offsets.
fn set_aside_foreign_offsets(offsets: &Path, id_file: &Path, cluster_id: &str) -> io::Result<()> {
    let earlier_id = match fs::read_to_string(id_file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read?,
    };
    if earlier_id == cluster_id {
        return Ok(());
    }

    if !earlier_id.is_empty() && offsets.exists() {
        let aside = offsets.with_extension("earlier");
        fs::rename(offsets, &aside)?;
        note!(
            "warning: the cluster is {cluster_id} and no longer {earlier_id}, so the sources begin \
             anew; their offsets are now in {}",
            aside.display()
        );
    }
    fs::write(id_file, cluster_id)
}

/// A connector from the command line runs only while it is named there. So those of the last start
/// are taken out of the stored ones, and those of this start are listed. Their offsets stay.
fn replace_given(list: &Path, connectors: &Path, given: &[&str]) -> Result<(), Failure> {
    let earlier: Vec<String> = match fs::read(list) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| unusable(list, &error))?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(unusable(list, &error)),
    };
    node::connect::forget_connectors(connectors, &earlier)
        .map_err(|error| unusable(connectors, &error))?;

    // A kill must not leave half a list, which would stop the next start.
    let next = list.with_extension("new");
    fs::write(&next, serde_json::json!(given).to_string())
        .and_then(|()| fs::rename(&next, list))
        .map_err(|error| unusable(list, &error))
}

fn unusable(path: &Path, error: &dyn fmt::Display) -> Failure {
    refusal(&format!("cannot use {}: {error}", path.display()))
}

fn refusal(what: &str) -> Failure {
    Failure::new(Exit::Other, what.to_owned()).next_step(format!(
        "name other files in `{OFFSETS_SETTING}` and `{CONNECTORS_SETTING}`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_count_only_for_their_cluster() {
        let folder = tempfile::tempdir().unwrap();
        let offsets = folder.path().join("offsets");
        fs::write(&offsets, "positions").unwrap();

        for (cluster_id, are_kept) in [("first", true), ("first", true), ("second", false)] {
            set_aside_foreign_offsets(&offsets, &folder.path().join(CLUSTER_FILE), cluster_id)
                .unwrap();
            assert_eq!(offsets.exists(), are_kept, "{cluster_id}");
        }
        assert!(offsets.with_extension("earlier").exists());
    }
}
