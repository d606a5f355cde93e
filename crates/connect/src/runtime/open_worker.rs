//! Limits the files of connectors on a worker that anybody on a network can use without a login.
//!
//! They get the folders in which people put files for connectors: the working folder, the temporary
//! folder and a container's volumes. What belongs to a server is left out of these. The operator
//! allows more as for a team, whose member is `User:ANONYMOUS`.

use super::{
    denial::denial,
    paths::{is_below, real_path},
};
use crate::{
    Result,
    config_def::{Config, Settings},
    plugins::lookup::list,
    settings::{
        private_files,
        teams::{self, Teams},
    },
};
use connect_api::resources::Resource;
use host::machine::{self, UserFolder};
use std::{
    env,
    path::{Component, Path, PathBuf},
};

const ANONYMOUS: &str = "User:ANONYMOUS";

/// Files of settings and logins, which may belong to another process.
const SETTINGS_EXTENSIONS: [&str; 5] = ["conf", "env", "jaas", "keytab", "properties"];
/// Is in each data folder of a broker, which may be another process.
const BROKER_MARK: &str = "meta.properties";
/// A date pattern in a path can lead out of its folder.
const PATH_PATTERNS: &str = "path.patterns";

pub(super) struct OpenWorker {
    /// The folders that need no entry.
    folders: Vec<PathBuf>,
    /// The folders of the configuration providers. Only references may read them.
    secret_folders: Vec<PathBuf>,
    teams: Teams,
}

impl OpenWorker {
    /// Returns `None` if callers log in, or only this machine reaches the port.
    pub(super) fn new(worker: &Config, security: &web::Security) -> Option<Self> {
        let (listener, _) = web::Listener::parse(&worker.list("listeners").join(",")).ok()?;
        if listener.resolve().is_ok_and(|it| !security.is_open(it)) {
            return None;
        }

        private_files::add_named_in(worker.settings());
        let of_user = [UserFolder::Config, UserFolder::Data, UserFolder::State]
            .into_iter()
            .filter_map(|folder| Some(folder.path()?.join("mainstem")));
        for path in of_user.chain(env::current_exe()) {
            private_files::add(&path);
        }

        let mut folders = machine::volumes();
        folders.push(env::temp_dir());
        folders.extend(env::current_dir());
        Some(Self::with_folders(folders, worker.settings()))
    }

    fn with_folders(folders: Vec<PathBuf>, worker: &Settings) -> Self {
        // A service manager starts its programs in the root folder.
        let folders = folders
            .into_iter()
            .filter_map(|folder| folder.canonicalize().ok())
            .filter(|folder| folder.parent().is_some());
        let secret_folders = worker
            .keys()
            .filter(|key| key.ends_with(".param.allowed.paths"))
            .flat_map(|key| list(worker, key));

        Self {
            folders: folders.collect(),
            secret_folders: secret_folders.map(PathBuf::from).collect(),
            teams: Teams::new(worker),
        }
    }

    pub(super) fn check(&self, resource: &Resource) -> Result<()> {
        let (list, entry) = match resource {
            Resource::Path(path) | Resource::SqliteFile(path) if !self.allows_path(path) => {
                ("paths", path.display().to_string())
            }
            Resource::Secret(reference)
                if reads_server_file(reference) && !self.lists("secrets", reference) =>
            {
                ("secrets", reference.clone())
            }
            Resource::Feature(name) if name == PATH_PATTERNS && !self.lists("features", name) => {
                ("features", name.clone())
            }
            _ => return Ok(()),
        };

        Err(denial(&format!(
            "connectors may not use `{entry}`, because other machines reach this worker without a \
             login; add it to the worker's `mainstem.team.open.{list}`, and set \
             `mainstem.team.open.members={ANONYMOUS}`"
        )))
    }

    fn entries(&self, list: &str) -> Vec<String> {
        self.teams.entries(&[ANONYMOUS.to_owned()], list)
    }

    fn lists(&self, list: &str, name: &str) -> bool {
        let entries = self.entries(list);
        entries.iter().any(|entry| teams::allows_name(entry, name))
    }

    fn allows_path(&self, path: &Path) -> bool {
        let entries = self.entries("paths");
        if machine::is_null_device(path) || entries.iter().any(|it| is_below(path, Path::new(it))) {
            return true;
        }
        let Some(path) = real_path(path) else {
            return false;
        };

        let is_shared = self
            .folders
            .iter()
            .any(|folder| path.strip_prefix(folder).is_ok_and(has_plain_names));
        is_shared && !self.is_private(&path)
    }

    /// A folder is private if it has something private below it, because a source reads all of it.
    fn is_private(&self, path: &Path) -> bool {
        let overlaps = |private: &PathBuf| {
            real_path(private).is_some_and(|real| {
                path.starts_with(&real) || real.starts_with(path) && private.exists()
            })
        };
        let is_settings = path
            .extension()
            .is_some_and(|own| SETTINGS_EXTENSIONS.iter().any(|it| own == *it));

        is_settings
            || machine::is_of_system(path)
            || path.iter().any(|name| name == "secrets")
            || path.ancestors().any(|it| it.join(BROKER_MARK).exists())
            || private_files::all().iter().any(overlaps)
            || self.secret_folders.iter().any(overlaps)
    }
}

/// Whether a relative path has neither a dot file nor `..`.
fn has_plain_names(path: &Path) -> bool {
    path.components().all(|component| {
        matches!(component, Component::Normal(name) if !name.as_encoded_bytes().starts_with(b"."))
    })
}

/// Whether `PROVIDER:PATH:KEY` names a server's own file. The operator has set up the provider for
/// all others.
fn reads_server_file(reference: &str) -> bool {
    let place = reference.split_once(':').map(|(_, place)| place);
    let Some((path, key)) = place.and_then(|place| place.rsplit_once(':')) else {
        return false;
    };

    // For the provider of folders, the key is the name of the file.
    let Some(file) = real_path(&Path::new(path).join(key)) else {
        return false;
    };
    machine::is_of_kernel(&file)
        || private_files::all()
            .iter()
            .filter_map(|private| real_path(private))
            .any(|private| file.starts_with(private))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn connectors_get_the_shared_folders_without_the_files_of_servers() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        for folder in ["work/servers/data", "work/other-broker", "work/in"] {
            fs::create_dir_all(path(folder)).unwrap();
        }
        fs::write(path("work/other-broker").join(BROKER_MARK), "").unwrap();
        private_files::add(&path("work/servers/data"));
        let worker = OpenWorker::with_folders(vec![path("work")], &Settings::new());

        for (name, is_allowed) in [
            ("work/in", true),
            ("work/new/lines.txt", true),
            ("elsewhere/key", false),
            ("work/new/../../key", false),
            ("work/.ssh/id", false),
            ("work/server.properties", false),
            ("work/secrets/password", false),
            ("work/servers/data/orders-0", false),
            ("work/servers", false),
            ("work/other-broker/orders-0", false),
        ] {
            for resource in [Resource::Path(path(name)), Resource::SqliteFile(path(name))] {
                assert_eq!(worker.check(&resource).is_ok(), is_allowed, "{name}");
            }
        }

        let secret = |name: &str| Resource::Secret(format!("file:{}:key", path(name).display()));
        assert!(worker.check(&secret("elsewhere/db.properties")).is_ok());
        assert!(worker.check(&secret("work/servers/data/state")).is_err());
    }

    #[test]
    fn the_entry_that_a_refusal_names_allows_the_path() {
        let root = tempfile::tempdir().unwrap();
        let file = Resource::Path(root.path().join("lines.txt"));
        let refusal = OpenWorker::with_folders(Vec::new(), &Settings::new())
            .check(&file)
            .unwrap_err();
        assert!(refusal.to_string().contains("`mainstem.team.open.paths`"));

        let settings = Settings::from([
            (
                "mainstem.team.open.members".to_owned(),
                ANONYMOUS.to_owned(),
            ),
            (
                "mainstem.team.open.paths".to_owned(),
                root.path().display().to_string(),
            ),
        ]);
        let worker = OpenWorker::with_folders(Vec::new(), &settings);
        assert!(worker.check(&file).is_ok());
    }
}
