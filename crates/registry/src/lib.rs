//! The schema registry, with Confluent's REST API and `_schemas` as its only state.
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![deny(clippy::print_stdout, clippy::print_stderr)]
