//! Parquet. The library encodes pages of single columns; rows are taken apart and put together here.
//!
//! Each value of a column has a definition level, which says how many of the optional or repeated fields above it are there, and a
//! repetition level, which says at which repeated field a new element begins.
//!
//! Source: `LogicalTypes.md` of parquet-format, with its rules for older lists and maps.

mod leaf;
mod pages;
mod read;
mod tree;
mod write;

use connect_api::config_def::keys;

pub(super) use read::ParquetReader;
pub(super) use write::ParquetWriter;

/// What becomes of times that are finer than Connect's milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Precision {
    /// They are integers in their own unit.
    Exact,
    /// They are Connect's times and timestamps.
    Milliseconds,
}

impl Precision {
    pub(crate) fn key() -> connect_api::config_def::Key {
        keys::choice(
            "time.precision.mode",
            &["adaptive", "connect"],
            "How Parquet's times in microseconds and nanoseconds are read. `adaptive` gives integers in that unit. `connect` gives Connect's times and timestamps, which are cut to milliseconds.",
        )
    }

    pub(crate) fn new(config: &connect_api::config_def::Config) -> Self {
        if config.lowercase("time.precision.mode") == "connect" { Self::Milliseconds } else { Self::Exact }
    }
}
