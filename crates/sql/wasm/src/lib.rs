//! Runs users' functions in WebAssembly for SQL and Connect, on the interpreter `wasmi`.
//!
//! A [`Library`] keeps modules in a topic. [`resolve`] checks a definition against its module, and
//! fixes the module's hash. A compiled expression then finds the module by that hash at its first
//! call.
//!
//! Invariants:
//!
//! - A guest has no files, sockets or environment, and all that it returns is checked.
//! - An instance is discarded after a trap, and the call is tried once in a new one.
//! - A limit or a missing module is a [fatal](ksql_plan::eval::RowError::fatal) error, and never
//!   NULL.
//!
//! The limits, the metrics and the compiled modules belong to the process.
#![warn(missing_docs)]

mod cache;
mod calls;
mod imports;
mod instance;
mod library;
mod limits;
mod metrics;
mod module;
mod values;

use sql_values::shared::service::MODULES_TOPIC;

pub use cache::{add_local, open, resolve};
pub use calls::with_new_instances;
pub use library::{Library, Version};
pub use limits::{FUEL, INSTANCE_MEMORY, Limit, MEMORY};
pub use metrics::metrics;
pub use module::MAX_MODULE_BYTES;

/// Why a module cannot be stored or used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The module, its name, or its use is wrong.
    #[error("{0}")]
    Invalid(String),
    /// There is no module with this name or hash.
    #[error("there is no module `{0}`; add it with `mainstem module add`")]
    NotFound(String),
    /// The cluster has failed or refused.
    #[error("cannot use the topic {MODULES_TOPIC}: {0}")]
    Unavailable(String),
}

/// Lets the expressions of this process call modules.
pub fn install() {
    ksql_plan::functions::set_runtime(|| Box::new(calls::Pools::default()));
}
