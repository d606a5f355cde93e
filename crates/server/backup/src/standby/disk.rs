//! Finds out whose data the log directories have, and makes room for another cluster's.
use super::duty::Disk;
use crate::{
    Error,
    marker::{self, SETTING_ASIDE},
    restore::folders::{self, META_PROPERTIES},
};
use config::ServerConfig;
use host::{
    Host,
    files::{self, FileSystem},
};
use std::{
    io,
    path::{Path, PathBuf},
};
use storage::LogManager;

/// The folder in each log directory with the data of replaced clusters.
pub(crate) const REPLACED_FOLDER: &str = "mainstem-replaced";
/// The file that names the restore in whose cluster the node has run.
const OWNER_FILE: &str = "mainstem-owner";
const NOT_SET_ASIDE: [&str; 5] = [
    "lost+found",
    ".lock",
    META_PROPERTIES,
    marker::FILE,
    REPLACED_FOLDER,
];

pub(super) fn inspect(fs: &dyn FileSystem, config: &ServerConfig) -> Result<Disk, Error> {
    let all = marker::folders(config);
    let markers: Vec<_> = all.iter().filter_map(|it| marker::read(fs, it)).collect();
    if markers.iter().any(|text| text == SETTING_ASIDE) {
        return Ok(Disk::PartlySetAside);
    }
    if marker::is_unfinished(fs, config) {
        return Ok(Disk::Unfinished);
    }
    if let Some(plan) = markers.first() {
        let name = plan.split(' ').skip_while(|word| *word != "--name").nth(1);
        return Ok(Disk::Cluster(name.map(str::to_owned)));
    }

    let cluster_id = cluster_id(fs, config).unwrap_or_default();
    if folders::check_unused(fs, config, &cluster_id).is_ok() {
        return Ok(Disk::Unused);
    }

    let folder = config.metadata_log_dir();
    let owner = files::read_if_exists(fs, &folder.join(OWNER_FILE))
        .map_err(|error| Error::Folder(folder, error))?;
    Ok(Disk::Cluster(
        owner.map(|name| String::from_utf8_lossy(&name).into_owned()),
    ))
}

/// Returns the id for which the node is formatted.
pub(super) fn cluster_id(fs: &dyn FileSystem, config: &ServerConfig) -> Option<String> {
    let path = config.metadata_log_dir().join(META_PROPERTIES);
    let mut identity = config::read_properties(&fs.read(&path).ok()?).ok()?;
    identity.remove("cluster.id")
}

pub(super) fn note_owner(
    fs: &dyn FileSystem,
    config: &ServerConfig,
    owner: &str,
) -> Result<(), Error> {
    let folder = config.metadata_log_dir();
    files::replace_file(fs, &folder.join(OWNER_FILE), owner.as_bytes())
        .map_err(|error| Error::Folder(folder, error))
}

/// Returns a folder that has the data of a replaced cluster.
pub(super) fn replaced_data(fs: &dyn FileSystem, config: &ServerConfig) -> Option<PathBuf> {
    marker::folders(config)
        .into_iter()
        .map(|folder| folder.join(REPLACED_FOLDER))
        .find(|folder| fs.list(folder).is_ok_and(|entries| !entries.is_empty()))
}

/// Moves the data of a cluster that `successor` has replaced. It can be repeated after a crash.
pub(super) fn set_aside(host: &Host, config: &ServerConfig, successor: &str) -> Result<(), Error> {
    let fs = &*host.files;
    let _lock = LogManager::open(folders::storage_options(host, config))?;

    in_each_folder(config, |folder| marker::write(fs, folder, SETTING_ASIDE))?;
    in_each_folder(config, |folder| {
        let parent = folder.join(REPLACED_FOLDER);
        let target = parent.join(format!("before-{successor}"));
        fs.create_folder(&target)?;
        fs.sync_folder(&parent)?;

        for entry in fs.list(folder)? {
            if !NOT_SET_ASIDE.contains(&entry.name.as_str()) {
                fs.rename(&folder.join(&entry.name), &target.join(&entry.name))?;
            }
        }
        fs.sync_folder(&target)?;
        fs.sync_folder(folder)
    })?;
    in_each_folder(config, |folder| {
        marker::write(fs, folder, marker::UNFINISHED)
    })
}

/// Removes what the node has downloaded, so that it can join a running cluster as a new one.
pub(super) fn discard_downloads(host: &Host, config: &ServerConfig) -> Result<(), Error> {
    let fs = &*host.files;
    folders::check_unused(fs, config, &cluster_id(fs, config).unwrap_or_default())?;
    let _lock = LogManager::open(folders::storage_options(host, config))?;

    in_each_folder(config, |folder| {
        folders::clear(fs, folder)?;
        fs.sync_folder(folder)?;
        files::remove_if_exists(fs, &folder.join(marker::FILE))?;
        fs.sync_folder(folder)
    })
}

fn in_each_folder(
    config: &ServerConfig,
    change: impl Fn(&Path) -> io::Result<()>,
) -> Result<(), Error> {
    marker::folders(config)
        .into_iter()
        .try_for_each(|folder| change(&folder).map_err(|error| Error::Folder(folder, error)))
}
