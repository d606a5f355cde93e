//! Why the rows of a table cannot be read.
use streams::{BoxError, QueryError};

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Store(#[from] QueryError),
    #[error(transparent)]
    State(BoxError),
    #[error("a row in the state of the server is damaged")]
    DamagedRow,
}
