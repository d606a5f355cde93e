//! A mark that a file has in the memory of the system, and nowhere else.
//!
//! Linux takes hints about how long what is written to a file will live (`F_SET_RW_HINT` in
//! `man 2 fcntl`). It keeps them with the file in memory, and no file system stores them. So a hint
//! is gone when the system has forgotten the file: after a loss of power, and after the file system
//! was unmounted. A copy of the file has none. The hint changes nothing about a file that is hardly
//! written to.
//!
//! ZFS can go back to a snapshot without forgetting any file, so nothing is marked there.
use crate::system::linux;
use std::{fs::File, io, os::fd::AsFd};

// From `linux/fcntl.h`.
const NOT_SET: u64 = 0;
const MEDIUM: u64 = 3;

pub(super) fn set(file: &File, is_marked: bool) -> io::Result<()> {
    let is_on_zfs = rustix::fs::fstatfs(file)?.f_type == 0x2fc1_2fc1;
    if is_on_zfs {
        return Err(io::ErrorKind::Unsupported.into());
    }
    linux::set_write_hint(file.as_fd(), if is_marked { MEDIUM } else { NOT_SET })
}

/// False also where the system does not say it.
pub(super) fn is_set(file: &File) -> bool {
    linux::write_hint(file.as_fd()).is_ok_and(|hint| hint == MEDIUM)
}
