//! Turns errors into text for people.
use std::{error::Error, fmt::Write as _};

/// Returns the message of an error and of all its causes.
pub fn with_causes(error: &dyn Error) -> String {
    let mut text = plain(error);
    let mut cause = error.source();
    while let Some(error) = cause {
        let _ = write!(text, ": {}", plain(error));
        cause = error.source();
    }
    text
}

fn plain(error: &dyn Error) -> String {
    without_numbers(&error.to_string())
}

/// Removes the numbers of errors that Rust adds to messages of the system.
pub fn without_numbers(text: &str) -> String {
    let mut parts = text.split(" (os error ");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        plain += part.split_once(')').map_or("", |(_, rest)| rest);
    }
    plain
}
