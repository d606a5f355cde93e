//! One worker: it validates configurations, and runs connectors and their tasks.
//!
//! Decisions are free of I/O: `herder` knows what must run, `delivery` which offsets are safe to commit, `failures` what
//! happens after an error. The shells around them are `standalone`, which owns the state, `worker`, which owns the running tasks,
//! and the loops `source` and `sink`. Programs and the REST API talk to them through `control`.

pub(crate) mod budget;
pub(crate) mod chain;
pub(crate) mod clients;
pub(crate) mod connector_file;
pub(crate) mod connector_offsets;
pub mod control;
pub(crate) mod dead_letters;
pub(crate) mod delivery;
pub(crate) mod exactly_once;
pub(crate) mod failures;
pub mod herder;
pub(crate) mod metrics;
mod oauth_allowlist;
pub(crate) mod offsets;
pub mod preview;
pub(crate) mod review;
pub(crate) mod secrets;
pub(crate) mod settings;
pub(crate) mod sink;
pub(crate) mod source;
pub(crate) mod standalone;
pub(crate) mod task;
pub(crate) mod topics;
pub(crate) mod validation;
pub(crate) mod worker;
pub(crate) mod worker_settings;
