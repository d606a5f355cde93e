//! What a decoder tells its scan about a record.
use query::Error;

/// What is wrong with a record.
pub enum Problem {
    /// An integer column has cut off a fraction.
    CutFraction(String),
    /// The record was read in part. `what` is the same for many records.
    Misfit { what: String, place: String },
    /// The record has no row. The settings decide whether that ends the query.
    Unreadable(String),
    /// It does not fit the inferred columns. That ends the query, unless the session skips it.
    Unfit(String),
    /// The query must end.
    Failure(Error),
}

impl Problem {
    pub(super) fn memory_bytes(&self) -> usize {
        let text_bytes = match self {
            Self::CutFraction(text) | Self::Unreadable(text) | Self::Unfit(text) => text.len(),
            Self::Misfit { what, place } => what.len() + place.len(),
            Self::Failure(error) => error.message().len(),
        };
        size_of::<Self>() + text_bytes
    }
}
