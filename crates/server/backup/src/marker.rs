//! The file in which a log directory says how it was restored. It keeps a node from serving half a
//! restore, or another point than its cluster.
use crate::bootstrap::first_epoch;
use base::BrokerEpoch;
use config::ServerConfig;
use host::files::{self, FileSystem};
use metadata::MetadataImage;
use std::{
    io,
    path::{Path, PathBuf},
};

/// The name of a restore that a standby has made is this, and a number.
pub(crate) const TAKEOVER_PREFIX: &str = "takeover-";
pub(crate) const FILE: &str = "mainstem-restore";
/// The content of the file while a restore runs. The finished restore replaces it with its plan,
/// which is the options of `mainstem restore`.
pub(crate) const UNFINISHED: &str = "unfinished";
/// The content while a standby sets the data of a replaced cluster aside.
pub(crate) const SETTING_ASIDE: &str = "replaced";

/// Returns the log directories, and the metadata directory if it is a separate one.
pub(crate) fn folders(config: &ServerConfig) -> Vec<PathBuf> {
    let mut folders = config.log_dirs();
    let metadata_folder = config.metadata_log_dir();
    if !folders.contains(&metadata_folder) {
        folders.push(metadata_folder);
    }
    folders
}

/// Whether the restore of any of the node's directories was interrupted.
pub(crate) fn is_unfinished(fs: &dyn FileSystem, config: &ServerConfig) -> bool {
    folders(config)
        .iter()
        .any(|folder| read(fs, folder).as_deref() == Some(UNFINISHED))
}

pub(crate) fn read(fs: &dyn FileSystem, folder: &Path) -> Option<String> {
    fs.read(&folder.join(FILE))
        .ok()
        .map(|text| String::from_utf8_lossy(&text).into_owned())
}

pub(crate) fn write(fs: &dyn FileSystem, folder: &Path, text: &str) -> io::Result<()> {
    files::replace_file(fs, &folder.join(FILE), text.as_bytes())?;
    fs.sync_folder(folder)
}

/// Refuses log directories whose restore was interrupted. The error says why, and what to do.
pub fn check_finished(fs: &dyn FileSystem, config: &ServerConfig) -> Result<(), String> {
    let is_replaced = |folder: &PathBuf| read(fs, folder).as_deref() == Some(SETTING_ASIDE);
    if folders(config).iter().any(is_replaced) {
        return Err("another site has replaced its cluster; set mainstem.site again".to_owned());
    }
    if is_unfinished(fs, config) {
        return Err("its restore has not finished; run `mainstem restore` again".to_owned());
    }
    Ok(())
}

/// Refuses log directories that were not restored like their cluster.
pub fn check_plan(
    fs: &dyn FileSystem,
    config: &ServerConfig,
    image: &MetadataImage,
) -> Result<(), String> {
    let id = config.node.node_id;

    // Restored partitions have no leader until a replica registers. An empty broker must not become
    // that leader.
    let has_waiting_partitions = || {
        let mut partitions = image.topics().flat_map(|topic| topic.partitions.values());
        first_epoch(image, id).is_some()
            && partitions
                .any(|partition| partition.leader.is_none() && partition.replicas.contains(&id))
    };
    let own = folders(config).iter().find_map(|folder| read(fs, folder));

    // After a takeover, an empty node starts only when all partitions have had leaders. Its own
    // metadata may not have come that far yet.
    let joins_takeover = config.backup().mainstem_site.is_some()
        && image
            .restore()
            .is_some_and(|restore| restore.name.starts_with(TAKEOVER_PREFIX));

    match (own, image.restore().map(|restore| restore.plan)) {
        (Some(own), Some(plan)) if own != plan => Err(format!(
            "it was restored with `{own}`, and the cluster with `{plan}`; empty it, and run \
             `mainstem restore` with the options of the cluster"
        )),
        // Without features, the first metadata has not arrived.
        (Some(own), None) if image.features().next().is_some() => Err(format!(
            "it was restored with `{own}`, and the controllers were not; check their addresses, \
             and run `mainstem restore` on every node of the new cluster"
        )),
        (None, Some(plan)) if !joins_takeover && has_waiting_partitions() => Err(format!(
            "the cluster expects restored partitions there; empty it, and run `mainstem restore` \
             with `{plan}`"
        )),
        _ => Ok(()),
    }
}

/// Returns the broker epoch up to which a restored broker has every record, as after a clean
/// shutdown. Returns `None` once the broker has registered.
pub fn restored_epoch(
    fs: &dyn FileSystem,
    config: &ServerConfig,
    image: &MetadataImage,
) -> Option<BrokerEpoch> {
    let is_restored = |folder: &PathBuf| {
        read(fs, folder).as_deref() == image.restore().map(|restore| restore.plan)
    };
    first_epoch(image, config.node.node_id).filter(|_| folders(config).iter().all(is_restored))
}
