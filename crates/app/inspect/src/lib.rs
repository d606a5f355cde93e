//! Diagnoses a cluster and plans changes to it, without a terminal.
//!
//! Each module sends its requests through `client`, computes its result without I/O, and returns
//! typed values and errors. Nothing here prints, prompts or parses arguments, so any user interface
//! can show the results.
#![warn(missing_docs)]
#![warn(clippy::print_stdout, clippy::print_stderr)]

pub mod acls;
pub mod audit;
mod cluster;
pub mod counts;
pub mod dead_letters;
pub mod doctor;
pub mod groups;
pub mod health;
pub mod key_placement;
pub mod load;
mod marks;
pub mod move_in;
pub mod moves;
pub mod offset_reset;
pub mod rights;
pub mod search;
pub mod sql_writer;
pub mod streams;
pub mod time_lag;
pub mod top;
mod topic_role;
pub mod topics;
pub mod transactions;
pub mod undo;
pub mod units;
pub mod zookeeper;

pub use cluster::{PartitionSelection, all_brokers, is_internal};
pub use marks::{Mark, marks};
