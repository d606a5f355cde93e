//! The connectors for systems that are reached over HTTP. None of them uses a cloud's SDK.
//!
//! Programs depend on `mainstem-connectors`, which exports these modules.
#![warn(missing_docs)]

pub mod elasticsearch;
pub mod firebase;
pub mod http;
mod micros;
pub mod snowflake;
mod unchanged;
