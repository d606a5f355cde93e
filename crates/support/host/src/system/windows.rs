//! Windows 10 and later.
pub(crate) mod console;
pub(crate) mod files;
pub(crate) mod process;

use std::{ffi::OsStr, io, os::windows::ffi::OsStrExt};

/// Converts the result of a call that returns zero for a failure.
fn check(result: i32) -> io::Result<()> {
    if result == 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(())
    }
}

/// Returns the text in UTF-16, with a zero at its end.
fn wide(text: impl AsRef<OsStr>) -> Vec<u16> {
    text.as_ref().encode_wide().chain([0]).collect()
}
