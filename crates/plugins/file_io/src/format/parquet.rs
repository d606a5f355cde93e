//! Parquet. The library encodes pages of single columns; rows are taken apart and put together
//! here.
//!
//! Each value of a column has a definition level, which says how many of the optional or repeated
//! fields above it are there, and a repetition level, which says at which repeated field a new
//! element begins.
//!
//! Source: `LogicalTypes.md` of parquet-format, with its rules for older lists and maps.

mod compression;
mod deltas;
mod encode;
mod footer;
mod leaf;
mod levels;
mod memory;
mod pages;
mod read;
mod tree;
mod write;

use super::Precision;

pub use encode::{Cell, Encoder, MAX_COLUMNS, spool};
pub use read::ParquetReader;
pub use write::Encoding;
