//! The error for what a connector may not do.

use crate::Error;

/// Begins each error of a guard.
pub(crate) const DENIAL: &str = "Not allowed: ";

pub(crate) fn denial(reason: &str) -> Error {
    Error::new(format!("{DENIAL}{reason}")).unrelated_to_record()
}
