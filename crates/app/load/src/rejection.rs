//! Why a row is not loaded.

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
