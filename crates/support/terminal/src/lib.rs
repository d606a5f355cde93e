//! Functions for commands on a terminal: safe text, notes, exit codes, signals, and records from
//! standard input.
//!
//! The commands in `cli` and Kafka's tools in `kafka_tools` use this crate, and `inspect` uses its
//! text functions. It does not depend on the client.
#![warn(missing_docs)]

mod errors;
mod exit;
mod input;
mod interrupt;
mod notes;
mod quantities;
mod shown;
mod signals;

pub use errors::{with_causes, without_numbers};
pub use exit::Exit;
pub use input::{Input, Splitter, Step, ready, run_blocking, stdin_file};
pub use interrupt::{Interrupt, ListenError};
pub use notes::{write_note, write_result};
pub use quantities::{byte_size, counted};
pub use shown::{ForPeople, completed, is_secret, json, visible, visible_lines, word};
pub use signals::{EndSignals, REPEAT_WINDOW};
