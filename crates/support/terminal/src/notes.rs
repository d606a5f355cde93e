//! Lines for standard error and standard output, whatever names are in them.
use crate::ForPeople;
use std::io::{self, Write};

/// Writes a line to standard error. Newlines in it are escaped.
#[macro_export]
macro_rules! note {
    ($($words:tt)*) => { $crate::write_note(&$crate::visible(&format!($($words)*))) };
}

/// Writes a message of one or more lines to standard error.
#[macro_export]
macro_rules! complain {
    ($($words:tt)*) => { $crate::write_note(&$crate::visible_lines(&format!($($words)*))) };
}

/// Writes a line to standard output, and ends the process if that fails: nobody would see the rest.
#[macro_export]
macro_rules! tell {
    ($($words:tt)*) => { $crate::write_result(&format!($($words)*)) };
}

/// Writes a line to standard error. A full or closed standard error changes nothing about how a
/// command ends.
pub fn write_note(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Writes a line to standard output, or ends the process.
pub fn write_result(line: &str) {
    if let Err(error) = writeln!(ForPeople::stdout(), "{line}") {
        let is_closed = error.kind() == io::ErrorKind::BrokenPipe;
        if !is_closed {
            write_note(&format!("cannot write to standard output: {error}"));
        }
        std::process::exit(i32::from(!is_closed));
    }
}
