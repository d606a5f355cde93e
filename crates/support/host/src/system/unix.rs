//! What Linux and macOS have in common.
pub(crate) mod console;
pub(crate) mod files;
pub(crate) mod process;
