//! The standard streams, and the terminal that they may lead to.
use crate::system::console as system;
use std::{fs::File, io};

/// The keys with which a person ends the input.
pub const END_OF_INPUT: &str = if cfg!(windows) { "Ctrl-Z" } else { "Ctrl-D" };

/// Returns standard input without Rust's buffer.
pub fn stdin() -> io::Result<File> {
    system::stdin()
}

/// Returns standard output without Rust's buffer.
pub fn stdout() -> io::Result<File> {
    system::stdout()
}

/// Whether a read would return without waiting for a writer.
pub fn is_readable(file: &File) -> io::Result<bool> {
    system::is_readable(file)
}

/// Blocks until the file [is readable](is_readable).
pub fn wait_until_readable(file: &File) -> io::Result<()> {
    system::wait_until_readable(file)
}

/// Runs `action` in a thread when the reader of a pipe or socket behind standard output is gone.
/// Only Linux is sure to notice that without a write.
pub fn on_stdout_closed(action: Box<dyn FnOnce() + Send>) {
    system::on_stdout_closed(action);
}

/// Returns the columns and lines of standard output, if that is a terminal.
pub fn size() -> Option<(usize, usize)> {
    system::size()
}

/// While it lives, the terminal delivers each key at once, and does not show it.
#[derive(Debug)]
pub struct RawMode(system::InputMode);

impl RawMode {
    /// Changes the mode of the terminal at standard input.
    pub fn enter() -> io::Result<Self> {
        let before = system::InputMode::current()?;
        before.raw().apply()?;
        Ok(Self(before))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        // The terminal may be gone.
        let _ = self.0.apply();
    }
}
