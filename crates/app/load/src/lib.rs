//! Loads a person's file into a table or a stream, for `mainstem load` and the console.
//!
//! A [`Source`] is read several times, a row at a time. The first pass makes a [`Plan`] with the type of
//! each column, or ends with a [`Question`]. Only then are the rows written: by [`Tables`] through
//! the SQL server, or by a [`Load`] to the topic of a stream.
//!
//! Each record of a stream has a header with a checksum of the rows up to it. So the topic knows
//! which part of a file it has, and a second load adds only the rest.
//!
//! Invariant: a row is written with all its digits, or is reported with its line. A load goes on
//! without it only if the person has allowed that. All calls block.
#![warn(missing_docs)]
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod column;
mod error;
mod first_query;
mod history;
mod lock;
mod name;
mod options;
mod plan;
mod rejection;
mod rows;
mod source;
mod stream;
mod survey;
mod table;
mod target;
mod time_unit;
mod workbook;
mod writer;

pub use column::Column;
pub use error::{Choice, Error, Question};
pub use options::Options;
pub use plan::Plan;
pub use source::Source;
pub use table::{TableCounts, Tables};
pub use target::{SqlServer, Target};
pub use writer::{Counts, Load};

type Result<T, E = Error> = std::result::Result<T, E>;

/// Is told what a pass over a file does.
pub trait Observer {
    /// Takes the number of rows so far, and the position in the file if that is known.
    fn advance(&mut self, rows: u64, position: Option<u64>);

    /// Takes the reason why a row or a field is not loaded, which begins with the line, or
    /// another warning about the rows.
    fn reject(&mut self, reason: &str);

    /// Returns whether the person has cancelled the load, so that reading can stop early.
    fn is_cancelled(&self) -> bool {
        false
    }

    /// Is called before the step that makes a table's load take effect. An error prevents that
    /// step. After a success, it is too late to cancel.
    fn begin_commit(&mut self) -> Result<()> {
        Ok(())
    }
}
