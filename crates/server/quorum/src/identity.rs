//! Decides whether a controller is a voter that began in `controller.quorum.voters`, or a new disk
//! of that node.
//!
//! Such a voter has no directory id in the log. A new disk gets the same log, and until it has all
//! of it, the log names only the former voter. Under that one's key it would vote without knowing
//! its votes and entries. So the folder of a controller that joins with a directory id has an empty
//! file that says so.
use crate::{Error, QuorumConfig, disk, log_store::LogStore};
use base::Offset;
use host::files::{self, FileSystem};
use std::path::Path;

const FILE_NAME: &str = "joined-with-directory-id";

/// Whether the log in this folder can be that of a voter without a directory id.
pub(crate) fn may_be_static(fs: &dyn FileSystem, dir: &Path) -> Result<bool, Error> {
    let path = dir.join(FILE_NAME);
    let content = files::read_if_exists(fs, &path).map_err(|source| Error::Io { path, source })?;
    Ok(content.is_none())
}

/// Brings the file up to date. To be called before the controller takes part.
pub(crate) fn record(config: &QuorumConfig, log: &LogStore) -> Result<(), Error> {
    let fs = &*config.host.files;
    let path = log.dir().join(FILE_NAME);
    let is_joining = config.joins && log.log_end_offset() == Offset::ZERO;
    let changed = match (config.directory_id.is_nil(), may_be_static(fs, log.dir())?) {
        (false, true) if is_joining => files::write_file(fs, &path, &[]),
        // The settings name the voters again.
        (true, false) => fs.remove_file(&path),
        _ => return Ok(()),
    };
    changed
        .and_then(|()| disk::sync_parent(fs, &path))
        .map_err(|source| Error::Io { path, source })
}
