//! `SUBSCRIBE ... WITH (progress)`: the rows of a relation, and then what differs at later moments.
//!
//! A subscription takes the same snapshots as `SELECT` (`relation`). The topic tells only which
//! keys have changed between two of them, and the rows come from the later one. So it
//! never sends a row that no query could have seen. `guard` gives ksqlDB's queries on the topic of
//! a view the errors and the warnings of that view.
//!
//! Invariant: at each `commit`, the client's copy equals one snapshot. For tables and views, that
//! also holds if compaction overtakes the client.
//!
//! # The life of a subscription
//!
//! 1. Its thread checks the rights and plans the query (`start`, `filter`). It takes the snapshot
//!    that `SELECT` would read, and sends its rows and a commit with its moment. To resume, it reads
//!    the changes since the client's moment instead (`changes`). Only a few take their first
//!    snapshot at a time (`start_queue`).
//! 2. It gives an `inbox` to the relation's `shared_reader`, and sleeps. That reader takes the next
//!    snapshots, reads the topic once for all, and wakes those whom a change may concern.
//! 3. If the inbox lacks changes, as for a slow client, the subscription reads them itself.
//! 4. If compaction may have hidden a key, it takes its own snapshots again, and the commit waits
//!    for the next one. If a tombstone may have expired, the subscription ends.
mod changes;
mod feed;
mod filter;
pub mod follower;
mod inbox;
mod moment;
mod plain_view;
mod relation;
pub mod shared_reader;
pub mod start;
mod start_queue;
mod subscriber;
