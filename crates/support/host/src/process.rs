//! This process and those that it starts: limits, groups and ends.
mod usage;

pub use usage::{Usage, anonymous_bytes};

use crate::system::process as system;
use std::{
    io,
    path::{Path, PathBuf},
    process::Command,
};

/// The system's error codes for too many open files. The usual one is the first.
pub const OUT_OF_FILES: [i32; 2] = system::OUT_OF_FILES;
/// The system's error codes for a full disk and for an exceeded quota.
pub const OUT_OF_SPACE: [i32; 2] = system::OUT_OF_SPACE;

/// What a person types before the id of a process to stop it, in order if the system has a command
/// for that.
pub const STOP_COMMAND: &str = if cfg!(windows) { KILL_COMMAND } else { "kill" };
/// The same to [`kill`] it.
pub const KILL_COMMAND: &str = if cfg!(windows) {
    "taskkill /F /PID"
} else {
    "kill -9"
};

/// Returns the error of a process that has no file descriptor left.
pub fn out_of_files() -> io::Error {
    io::Error::from_raw_os_error(OUT_OF_FILES[0])
}

/// Whether the process, or the whole machine, has no file descriptor left.
pub fn is_out_of_files(error: &io::Error) -> bool {
    error
        .raw_os_error()
        .is_some_and(|code| OUT_OF_FILES.contains(&code))
}

/// Returns how many files and sockets may be open, if there is a limit.
pub fn open_file_limit() -> Option<u64> {
    system::open_file_limit()
}

/// Raises the limit of open files as far as the system allows.
pub fn raise_open_file_limit() -> io::Result<()> {
    system::raise_open_file_limit()
}

/// Runs a program with a stack of 8 MiB and a terminal that understands UTF-8 and escape sequences,
/// also on Windows.
pub fn run_main<T: Send + 'static>(main: fn() -> T) -> T {
    system::run_main(main)
}

/// Gives a new process a group of its own, so that the terminal's Ctrl-C does not reach it.
pub fn in_own_group(command: &mut Command) -> &mut Command {
    system::in_own_group(command)
}

/// Whether this process leads its group, as the commands of an interactive shell do. Windows cannot
/// tell, and says yes.
pub fn leads_group() -> bool {
    system::leads_group()
}

/// Asks a process to end, with [`Signal::Terminate`](crate::signals::Signal::Terminate).
pub fn terminate(id: u32) -> io::Result<()> {
    system::terminate(id)
}

/// Ends a process at once.
pub fn kill(id: u32) -> io::Result<()> {
    system::kill(id)
}

/// Stops this process until its shell continues it.
pub fn suspend() -> io::Result<()> {
    system::suspend()
}

/// Makes a program callable by another name, and returns the new files: the links `NAME` and
/// `NAME.sh`, or on Windows `NAME.bat`, which passes the name as the first argument. It replaces
/// earlier aliases, and fails at any other file.
pub fn create_aliases(program: &Path, folder: &Path, name: &str) -> io::Result<Vec<PathBuf>> {
    let mut aliases = Vec::new();
    for suffix in system::ALIAS_SUFFIXES {
        let alias = folder.join(format!("{name}{suffix}"));
        system::create_alias(program, name, &alias).map_err(|error| {
            io::Error::new(error.kind(), format!("{}: {error}", alias.display()))
        })?;
        aliases.push(alias);
    }
    Ok(aliases)
}
