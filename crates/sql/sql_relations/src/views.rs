//! Runs the materialized views of the catalog, and reads them.
//!
//! Each generation of a view is an application of Streams, which `sql_views` describes.
//! All servers run all generations, and learn how far these are only from the brokers. So no server
//! leads, and any of them can answer for any view.
//!
//! Each module uses only those before it:
//!
//! 1. `copy` is a server's copy of a view's result, and `context` is what all views share.
//! 2. `progress` reads how far a generation is, and `inputs` supplies its workers.
//! 3. `succession` lets a generation take over, `rights` checks its owner, and `sinks` delivers.
//! 4. `run` keeps the generations running.
//! 5. `read`, `report`, `repair` and `define` serve the statements.

pub mod context;
pub mod copy;
pub mod define;
pub(crate) mod inputs;
mod progress;
pub mod read;
pub mod repair;
pub mod report;
pub mod rights;
pub mod run;
pub mod sinks;
mod succession;
