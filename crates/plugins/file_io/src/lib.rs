//! The stores and file formats below the file connectors and the Iceberg sink.
//!
//! A [`store`] is a folder, HDFS or an object store. A [`mod@format`] turns its bytes into values
//! and back. Both block, so a task calls them through [`blocking`].
//!
//! This crate is internal. Programs depend on `mainstem-files`.
#![allow(
    missing_debug_implementations,
    reason = "the crate is internal, and its types hold credentials and records"
)]
#![warn(clippy::print_stdout, clippy::print_stderr)]

pub mod blocking;
pub mod format;
pub mod settings;
pub mod store;
