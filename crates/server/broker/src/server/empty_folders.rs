//! Tells a new log directory from one whose disk is not mounted. Both are empty.
//!
//! The cluster's metadata has the ids of the log directories that this server used last. If one of
//! them is nowhere, and there is an empty folder, then the empty one is probably a mount point. A
//! server that formatted it would begin its partitions again at offset 0. So the start is refused,
//! before anything is written.
use crate::{
    cluster::identity::{META_PROPERTIES, RECOVERY_POINTS, unusable},
    context::error::StartError,
};
use base::TopicId;
use config::{Properties, ServerConfig};
use host::files::{self, FileSystem, OsFileSystem};
use std::{
    io,
    path::{Path, PathBuf},
};
use uuid::Uuid;

/// What a server leaves in a log directory.
const LEFT_BY_SERVERS: [&str; 3] = [META_PROPERTIES, RECOVERY_POINTS, "__cluster_metadata-0"];

/// Refuses empty log directories in place of which there should be data, or all empty ones if
/// `mainstem.format.empty.folders` is `false`. Writes nothing.
/// [`Broker::start`](crate::Broker::start) does this itself.
///
/// # Errors
/// If a folder is refused, or the metadata log cannot be read.
pub fn check_empty_folders(config: &ServerConfig) -> Result<(), StartError> {
    check(&OsFileSystem, config)
}

pub(crate) fn check(files: &dyn FileSystem, config: &ServerConfig) -> Result<(), StartError> {
    let metadata_dir = config.metadata_log_dir();
    let log_dirs = config.log_dirs();
    let apart = Some(metadata_dir.clone()).filter(|dir| !log_dirs.contains(dir));
    let (empty, used): (Vec<_>, Vec<_>) = log_dirs
        .iter()
        .cloned()
        .chain(apart)
        .partition(|folder| is_empty(files, folder));
    let Some(first) = empty.first() else {
        return Ok(());
    };
    let identities: Vec<_> = used
        .iter()
        .map(|folder| (folder, Identity::read(files, folder)))
        .collect();
    let cluster_id = identities
        .iter()
        .find_map(|(_, identity)| identity.cluster_id.clone());
    let format = format_command(config, cluster_id.as_deref(), &empty);

    if empty.contains(&metadata_dir)
        && let Some(cluster_id) = &cluster_id
        && log_dirs
            .iter()
            .any(|dir| files::exists(files, &dir.join(RECOVERY_POINTS)))
    {
        return Err(unusable(
            &metadata_dir,
            format!(
                "it is empty, but the metadata log of cluster `{cluster_id}` should be there, to \
                 which other log directories belong; nothing was changed; is its disk mounted? If \
                 the metadata log is in another folder, set metadata.log.dir to that. If it is \
                 lost, restore a backup"
            ),
        ));
    }
    if is_missing(files, config, &identities)? {
        let or_without = if log_dirs.len() > 1 {
            ", or remove the folder from log.dirs"
        } else {
            ""
        };
        return Err(unusable(
            first,
            format!(
                "it is empty, and a log directory that this server used before is missing, with \
                 its records; nothing was changed; is the disk mounted? To go on without those \
                 records, run `{format}`{or_without}"
            ),
        ));
    }
    if !config.log.mainstem_format_empty_folders {
        let with_id = match cluster_id {
            Some(_) => "",
            None => "; all nodes of a cluster need the same --cluster-id",
        };
        return Err(unusable(
            first,
            format!(
                "it is empty, and a server does not format it if its file has process.roles or \
                 mainstem.format.empty.folders=false; nothing was changed; is the disk mounted? If \
                 the folder is new, run `{format}`{with_id}"
            ),
        ));
    }
    Ok(())
}

/// Whether no server has used the folder. One that cannot be read may have been used.
fn is_empty(files: &dyn FileSystem, folder: &Path) -> bool {
    match files.list(folder) {
        Ok(entries) => entries
            .iter()
            .all(|entry| !LEFT_BY_SERVERS.contains(&entry.name.as_str())),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// What `meta.properties` says, as far as it can be read.
struct Identity {
    cluster_id: Option<String>,
    directory_id: Option<Uuid>,
}

impl Identity {
    fn read(files: &dyn FileSystem, folder: &Path) -> Self {
        let text = files
            .read(&folder.join(META_PROPERTIES))
            .unwrap_or_default();
        let properties: Properties = config::read_properties(&text).unwrap_or_default();
        let directory_id = properties
            .get("directory.id")
            .and_then(|id| id.parse::<TopicId>().ok());
        Self {
            cluster_id: properties.get("cluster.id").cloned(),
            directory_id: directory_id.map(|id| id.0),
        }
    }
}

/// Whether a directory that this server registered last is none of these. One that does not say its
/// id may be any.
fn is_missing(
    files: &dyn FileSystem,
    config: &ServerConfig,
    identities: &[(&PathBuf, Identity)],
) -> Result<bool, StartError> {
    let image = quorum::read_image(files, &config.metadata_log_dir())?;
    let Some(registration) = image.broker(config.node.node_id) else {
        return Ok(false);
    };

    let log_dirs = config.log_dirs();
    let without_id = identities
        .iter()
        .filter(|(folder, identity)| log_dirs.contains(folder) && identity.directory_id.is_none());
    let is_here = |id: Uuid| {
        identities
            .iter()
            .any(|(_, identity)| identity.directory_id == Some(id))
    };
    let missing = registration
        .directories
        .iter()
        .filter(|directory| !is_here(directory.0));
    Ok(missing.count() > without_id.count())
}

/// The command that formats the folders for this server.
fn format_command(config: &ServerConfig, cluster_id: Option<&str>, folders: &[PathBuf]) -> String {
    let mut command = "mainstem storage format".to_owned();
    if let Some(cluster_id) = cluster_id {
        command += &format!(" --cluster-id={cluster_id}");
    }
    command += &format!(" --node-id={}", config.node.node_id);
    folders
        .iter()
        .for_each(|folder| command += &format!(" {}", folder.display()));
    command
}
