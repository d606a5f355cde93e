//! The worker's folder for Java: `plugins/NAME` has what is installed, and `uploads/ID` what is on
//! its way there.

use super::error::{Error, Result};
use crate::{config_def::Config, runtime::offsets::replace, settings::jvm::DIR};
use host::machine::UserFolder;
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File, TryLockError},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
    time::Duration,
};

const CLASSES_FILE: &str = "classes.json";
/// An upload of this age was abandoned.
const MAX_UPLOAD_AGE: Duration = Duration::from_secs(6 * 3600);

/// The name of a plug-in, a jar or an upload. It is safe as a part of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name(String);

impl Name {
    pub(crate) fn new(text: &str) -> Result<Self> {
        let is_valid = text.len() <= 200
            && text.starts_with(|first: char| first.is_ascii_alphanumeric())
            && text
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || "-_.+".contains(it));
        if !is_valid {
            return Err(Error::InvalidName(text.to_owned()));
        }
        Ok(Self(text.to_owned()))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

/// A class that Java has found in a plug-in.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct PluginClass {
    pub(crate) class: String,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) version: String,
}

#[derive(Debug)]
pub(super) struct Folder {
    root: PathBuf,
    lock: Mutex<Option<File>>,
}

impl Folder {
    pub(super) fn new(config: &Config) -> Self {
        let root = config
            .non_empty_string(DIR)
            .map_or_else(|| default_root(config), PathBuf::from);
        Self {
            root: std::path::absolute(&root).unwrap_or(root),
            lock: Mutex::default(),
        }
    }

    pub(super) fn join(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// Java runs if this folder exists.
    pub(super) fn plugins(&self) -> PathBuf {
        self.join("plugins")
    }

    /// Returns a `plugin.path` that has only this upload.
    pub(super) fn upload(&self, id: &Name) -> PathBuf {
        self.join("uploads").join(&id.0)
    }

    /// Creates the folder, and keeps other workers out of it.
    pub(super) fn claim(&self) -> Result<()> {
        let mut lock = self.lock.lock().unwrap_or_else(PoisonError::into_inner);
        if lock.is_some() {
            return Ok(());
        }

        create(&self.root)?;
        let file = File::create(self.join("lock")).map_err(failed(&self.root))?;
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Err(Error::FolderInUse(self.root.clone()));
        }
        *lock = Some(file);
        Ok(())
    }

    /// Returns the text of a small file, if that exists.
    pub(super) fn read(&self, name: &str) -> Result<Option<String>> {
        let path = self.join(name);
        match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            text => text.map(Some).map_err(failed(&path)),
        }
    }

    pub(super) fn write(&self, name: &str, text: &str) -> Result<()> {
        write_whole(&self.join(name), text)
    }

    /// Adds the next piece to a jar of an upload.
    pub(super) fn append(&self, id: &Name, jar: &Name, offset: u64, piece: &[u8]) -> Result<()> {
        self.claim()?;
        let jars = self.upload(id).join("new");
        if !jars.exists() {
            self.remove_abandoned_uploads();
            create(&jars)?;
        }

        let path = jars.join(&jar.0);
        let mut file = File::options()
            .create(true)
            .append(true)
            .open(&path)
            .map_err(failed(&path))?;
        require_size(offset, file.metadata().map_err(failed(&path))?.len())?;
        file.write_all(piece)
            .and_then(|()| file.sync_data())
            .map_err(failed(&path))
    }

    pub(super) fn check_upload(&self, id: &Name, bytes: u64) -> Result<()> {
        let jars = entries(&self.upload(id).join("new"));
        let sizes = jars
            .iter()
            .filter_map(|jar| Some(jar.metadata().ok()?.len()));
        require_size(bytes, sizes.sum())
    }

    /// Makes an upload the plug-in of this name, in place of an earlier one.
    pub(super) fn install(&self, id: &Name, name: &Name, classes: &[PluginClass]) -> Result<()> {
        let jars = self.upload(id).join("new");
        write_whole(
            &jars.join(CLASSES_FILE),
            &serde_json::json!(classes).to_string(),
        )?;
        create(&self.plugins())?;
        self.uninstall(id, name)?;

        let target = self.plugins().join(&name.0);
        if let Err(error) = fs::rename(jars, &target) {
            let _ = fs::rename(self.upload(id).join("old"), &target);
            return Err(Error::Folder(target, error));
        }
        host::fs::sync_folder(&self.plugins()).map_err(failed(&target))
    }

    /// Moves a plug-in into an upload, so that Java never sees a half-deleted one.
    pub(super) fn uninstall(&self, id: &Name, name: &Name) -> Result<()> {
        let plugin = self.plugins().join(&name.0);
        if !plugin.exists() {
            return Ok(());
        }
        create(&self.upload(id))?;
        fs::rename(&plugin, self.upload(id).join("old")).map_err(failed(&plugin))
    }

    /// Returns the installed plug-ins by name. One whose list of classes cannot be read has a
    /// placeholder, so that people still see it.
    pub(super) fn installed(&self) -> Vec<(String, Vec<PluginClass>)> {
        let unknown = || PluginClass {
            class: "unknown; install it again".to_owned(),
            kind: "-".to_owned(),
            version: "-".to_owned(),
        };
        let plugin = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let list = fs::read(path.join(CLASSES_FILE)).unwrap_or_default();
            let classes = serde_json::from_slice(&list).unwrap_or_else(|_| vec![unknown()]);
            (name.into_owned(), classes)
        };
        entries(&self.plugins()).iter().map(plugin).collect()
    }

    fn remove_abandoned_uploads(&self) {
        for upload in entries(&self.join("uploads")) {
            let modified = upload.metadata().and_then(|metadata| metadata.modified());
            if modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > MAX_UPLOAD_AGE)) {
                let _ = fs::remove_dir_all(upload);
            }
        }
    }
}

/// The port tells the workers of one machine apart.
fn default_root(config: &Config) -> PathBuf {
    let group = web::percent_encode(config.optional_string("group.id").unwrap_or("standalone"));
    let port = web::Listener::parse(&config.list("listeners").join(","))
        .map_or(0, |(listener, _)| listener.port);
    let data = UserFolder::Data.path().unwrap_or_default();
    data.join("mainstem")
        .join("connect")
        .join(format!("{group}-{port}"))
}

/// Returns what a folder has, in order. A missing one has nothing.
pub(super) fn entries(folder: &Path) -> Vec<PathBuf> {
    let found = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths: Vec<_> = found.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn require_size(expected: u64, found: u64) -> Result<()> {
    if found != expected {
        return Err(Error::IncompleteUpload { expected, found });
    }
    Ok(())
}

fn create(folder: &Path) -> Result<()> {
    host::fs::create_folder(folder, 0o700).map_err(failed(folder))
}

fn write_whole(path: &Path, text: &str) -> Result<()> {
    let folder = path.parent().expect("the file is in the worker's folder");
    create(folder)?;

    replace(path, text.as_bytes(), 0o600)
        .and_then(|()| host::fs::sync_folder(folder))
        .map_err(failed(path))
}

pub(super) fn failed(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Folder(path.to_owned(), error)
}
