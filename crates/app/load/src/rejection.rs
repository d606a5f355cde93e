//! Why a row is not loaded, and the question that comes before a load without it.

use crate::{Error, Result};
use terminal::counted;

/// Why a row is not loaded. The text begins with its line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Rejection {
    /// The reason is that of the format's reader, which names the line itself.
    #[error("{reason}: {excerpt}")]
    Malformed { reason: String, excerpt: String },
    #[error("line {0}: {1}")]
    Row(u64, Reason),
}

/// What is wrong with a row that could be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Reason {
    #[error("the row repeats the header")]
    RepeatedHeader,
    #[error("the row is a total")]
    Total,
    #[error("{0} is no JSON object")]
    NoObject(String),
    #[error("{0}")]
    NoJson(String),
    #[error("{excerpt} in the column {column} is no {kind}")]
    OtherType {
        excerpt: String,
        column: String,
        kind: String,
    },
    #[error("the row has {size} bytes, and a record at most {limit}")]
    TooLarge { size: usize, limit: usize },
    #[error("the column of --time is empty, or before 1970")]
    NoTime,
    #[error("the column {0} is in the key, and is empty")]
    NoKey(String),
}

impl Rejection {
    /// A repeated header has no data, and a total is skipped only if the person has said so.
    pub(crate) fn is_loss(&self) -> bool {
        !matches!(self, Self::Row(_, Reason::RepeatedHeader | Reason::Total))
    }
}

/// The rejected rows whose data a load would lack.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    count: u64,
    first: Option<Rejection>,
}

impl Losses {
    pub(crate) fn add(&mut self, rejection: Rejection) {
        if rejection.is_loss() {
            self.count += 1;
            self.first.get_or_insert(rejection);
        }
    }

    /// Fails with a question if there are any.
    pub(crate) fn require_none(self) -> Result<()> {
        let Some(first) = self.first else {
            return Ok(());
        };

        let advice = match first {
            Rejection::Row(_, Reason::OtherType { .. }) => {
                "; --odd-cells null takes NULL for such a cell, unless it is a key or the time"
            }
            _ => "",
        };
        Err(Error::ask_about_rejections(format!(
            "nothing was written, because {} would be rejected, such as {first}{advice}",
            counted(self.count, "row")
        )))
    }
}
