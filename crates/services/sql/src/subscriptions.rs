//! `SUBSCRIBE ... WITH (progress)`: the rows of a relation, and then what differs at later moments.
//!
//! A subscription takes the same snapshots as `SELECT` (`relation`). The topic tells only which
//! keys have changed between two of them, and the rows come from the later one (`feed`). So it
//! never sends a row that no query could have seen. `guard` gives ksqlDB's queries on the topic of
//! a view the errors and the warnings of that view.
//!
//! Invariant: at each `commit`, the client's copy equals one snapshot. For tables and views, that
//! also holds if compaction overtakes the client.
//!
//! # The life of a subscription
//!
//! 1. A thread takes the snapshot that `SELECT` would read (`subscriptions/relation.rs`), and sends
//!    its rows and a commit with its moment.
//! 2. It takes the next snapshot, and reads the topic between the two only for its keys. Each row
//!    comes from the snapshot. Resuming is the same step, from the client's moment.
//! 3. If compaction may have hidden a key, the commit waits for a further snapshot. If a tombstone
//!    may have expired, the subscription ends.
pub(crate) mod feed;
pub(crate) mod guard;
mod moment;
mod relation;
mod subscriber;
