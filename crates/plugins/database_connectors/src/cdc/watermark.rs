//! Pure: relates what a query has seen to the order of the log.

use super::mysql::position::Position;

/// A position that the reader of the log can wait for.
#[derive(Clone, Debug)]
pub(super) enum Watermark {
    Postgres(u64),
    Mysql(Position),
}

/// Which commits a watermark must follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Commits {
    /// Those that the server can send now.
    Flushed,
    /// All that a query can have seen. With `synchronous_commit = off`, it sees them earlier.
    Visible,
}

/// Which transactions a snapshot has.
#[derive(Clone, Debug)]
pub(super) struct SnapshotBounds {
    pub(super) seen: Seen,
    /// It has none after this.
    pub(super) high: Watermark,
}

/// What is known of the transactions before a snapshot's high watermark.
#[derive(Clone, Debug)]
pub(super) enum Seen {
    /// It has just those that this snapshot of PostgreSQL calls visible.
    Transactions(String),
    /// It has all before this watermark, and perhaps later ones.
    Before(Watermark),
    Unknown,
}

/// Whether a snapshot has a transaction of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Inclusion {
    Included,
    Excluded,
    Unknown,
}
