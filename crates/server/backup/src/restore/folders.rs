//! What a restore does to the log directories before and after it writes the logs.
use crate::{
    Error,
    marker::{self, UNFINISHED},
    standby::REPLACED_FOLDER,
};
use base::BrokerEpoch;
use config::{ServerConfig, TopicConfig};
use host::{
    Host,
    files::{self, FileSystem},
};
use metadata::MetadataImage;
use std::{io, path::Path};
use storage::{LogConfig, LogManager, StorageOptions};

const METADATA_LOG: &str = "__cluster_metadata-0";
/// The file that says what the restore writes into a directory.
const CONTENT: &str = "mainstem-restore-content";
pub(crate) const META_PROPERTIES: &str = "meta.properties";
/// The entries that an unused directory may have: those of a new file system, and those of
/// `kafka-storage format`, with which operators set the first voters of a dynamic quorum. What
/// a standby has set aside stays too.
const FORMATTED: [&str; 6] = [
    "lost+found",
    ".lock",
    META_PROPERTIES,
    "bootstrap.checkpoint",
    METADATA_LOG,
    REPLACED_FOLDER,
];

/// Refuses directories that hold data, or that are formatted for another cluster.
pub(crate) fn check_unused(
    fs: &dyn FileSystem,
    config: &ServerConfig,
    cluster_id: &str,
) -> Result<(), Error> {
    let folders = marker::folders(config);
    let is_unfinished = marker::is_unfinished(fs, config);

    for folder in &folders {
        let names = |folder: &Path| {
            fs.list(folder)
                .unwrap_or_default()
                .into_iter()
                .map(|entry| entry.name)
        };

        // The leftovers of an interrupted restore may be overwritten, but never a metadata log.
        let has_leftovers = is_unfinished && marker::read(fs, folder).is_some();
        let unexpected_entry = names(folder)
            .find(|name| {
                !has_leftovers && !FORMATTED.contains(&name.as_str()) && !name.ends_with(".tmp")
            })
            .or_else(|| {
                names(&folder.join(METADATA_LOG)).find(|name| !name.ends_with(".checkpoint"))
            });

        let meta_properties = fs.read(&folder.join(META_PROPERTIES)).unwrap_or_default();
        let identity = config::read_properties(&meta_properties).unwrap_or_default();

        let why = match (unexpected_entry, identity.get("cluster.id")) {
            (Some(name), _) => format!("is not empty: it has `{name}`"),
            (None, Some(other)) if other != cluster_id => {
                format!(
                    "is formatted for cluster `{other}`, and the restore point is of \
                     `{cluster_id}`"
                )
            }
            (None, _) => continue,
        };
        return Err(Error::Refused(format!(
            "{} {why}; nothing was changed; restore into an empty folder",
            folder.display()
        )));
    }
    Ok(())
}

/// Locks and formats the folders. The logs of an unfinished restore stay if it had the same
/// `content`, which is a text that names the point and the replicas.
pub(crate) fn begin(
    host: &Host,
    config: &ServerConfig,
    cluster_id: &str,
    content: Option<&str>,
) -> Result<LogManager, Error> {
    let options = storage_options(host, config);

    // Opening takes the directories' locks, so that nothing is deleted under a running node.
    let lock = LogManager::open(options.clone())?;
    for folder in marker::folders(config) {
        prepare(&*host.files, &folder, content).map_err(|error| Error::Folder(folder, error))?;
    }
    drop(lock);

    let storage = LogManager::open(options)?;
    storage.format(cluster_id, config.node.node_id)?;
    storage.load(0, &|_| LogConfig::new(&TopicConfig::default(), 1))?;
    Ok(storage)
}

pub(crate) fn storage_options(host: &Host, config: &ServerConfig) -> StorageOptions {
    let mut options = StorageOptions::new(config.log_dirs());
    options.file_system = host.files.clone();
    options.threads = host.threads.clone();
    options.metadata_directory = Some(config.metadata_log_dir());
    options
}

/// Marks a directory as unfinished, and clears it unless it has a part of the same content.
fn prepare(fs: &dyn FileSystem, folder: &Path, content: Option<&str>) -> io::Result<()> {
    marker::write(fs, folder, UNFINISHED)?;

    let path = folder.join(CONTENT);
    let found = files::read_if_exists(fs, &path)?;
    if content.is_some() && found.as_deref() == content.map(str::as_bytes) {
        return Ok(());
    }

    // Logs that are removed only in part must never be resumed.
    if found.is_some() {
        files::replace_file(fs, &path, &[])?;
    }

    clear(fs, folder)?;
    files::replace_file(fs, &path, content.unwrap_or_default().as_bytes())
}

/// Removes everything that formatting has not written.
pub(crate) fn clear(fs: &dyn FileSystem, folder: &Path) -> io::Result<()> {
    for entry in fs.list(folder)? {
        if entry.name == marker::FILE || FORMATTED.contains(&entry.name.as_str()) {
            continue;
        }

        let path = folder.join(&entry.name);
        if entry.is_folder {
            fs.remove_folder(&path)?;
        } else {
            fs.remove_file(&path)?;
        }
    }
    Ok(())
}

/// Makes the logs durable, and leaves the first records for the controllers.
pub(super) fn finish(
    host: &Host,
    config: &ServerConfig,
    storage: &LogManager,
    image: &MetadataImage,
    plan: &str,
) -> Result<(), Error> {
    // `shutdown` ignores a full disk and an offline directory. These calls report them.
    storage.logs().iter().try_for_each(|log| log.flush())?;
    storage.checkpoint_high_watermarks()?;
    storage.checkpoint_log_start_offsets()?;
    storage.shutdown(BrokerEpoch::NONE)?;

    let fs = &*host.files;
    let dir = config.metadata_log_dir();
    if config.node.process_roles.controller {
        // Without that folder, a directory with logs counts as one that has lost its metadata.
        let written = fs
            .create_folder(&dir.join(METADATA_LOG))
            .and_then(|()| quorum::Life::of(image).write(fs, &dir))
            .and_then(|()| quorum::bootstrap::write_records_on(fs, &dir, &image.to_records()));
        written.map_err(|error| Error::Folder(dir, error))?;
    }

    // The plan is written last, because it allows the node to start.
    marker::folders(config).into_iter().try_for_each(|folder| {
        marker::write(fs, &folder, plan).map_err(|error| Error::Folder(folder, error))
    })
}
