//! `SUBSCRIBE ... WITH (progress)`: the rows of a relation, and then what differs at later moments.
//!
//! A subscription takes the same snapshots as `SELECT` (`relation`). The topic tells only which
//! keys have changed between two of them, and the rows come from the later one (`feed`). So it
//! never sends a row that no query could have seen. `guard` gives ksqlDB's queries on the topic of
//! a view the errors and the warnings of that view.
//!
//! Invariant: at each `commit`, the client's copy equals one snapshot. For tables and views, that
//! also holds if compaction overtakes the client.
pub(crate) mod feed;
pub(crate) mod guard;
mod moment;
mod relation;
mod subscriber;
