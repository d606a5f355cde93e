//! What the leader and the followers of a partition decide, so that no acknowledged record is lost.
//!
//! A partition has one log on each of its replicas. The [`Leader`] appends; a [`Follower`] fetches
//! from the end of its own log, and by the offset that it asks for it says which records it has.
//! What all in-sync replicas have is committed: the high watermark moves over it, consumers may
//! read it, and the [`CommitQueue`] answers the producers that wait for it.
//!
//! Which replicas are in sync is the controller's decision (`metadata::controller`). The leader
//! proposes changes and, until it knows the answer, counts everybody whom the controller may elect
//! next. That is the one rule from which the others follow: **a record is committed when every
//! possible next leader has it.**
//!
//! Invariants, which the model in `tests/model` checks after each step:
//! - The high watermark of a leader never goes back, and stands still below `min.insync.replicas`.
//! - Every running replica in the ISR or among the eligible leader replicas has all committed
//!   records.
//! - A follower removes only records that its leader does not have, and never a committed one.
//!
//! A replica that the high watermark waits for is never throttled. A leader that no follower
//! reaches hands over.
//!
//! Not here: logs, sockets, clocks, threads. The caller reads the log, sends what [`Progress`] and
//! [`Step`] say, and passes the time in. Elections and the controller's checks are in `metadata`;
//! who fetches from whom is the broker's affair.
//! Sources: KIP-101, KIP-279 and KIP-595 (truncation by epochs), KIP-497 and KIP-903 (changes of
//! the ISR), KIP-966 (eligible leader replicas), Kafka's `Partition.scala` for the problem.
#![warn(missing_docs)]

mod commits;
mod divergence;
mod follower;
mod isolation;
mod isr;
mod leader;
pub mod relay;
mod throttle;

pub use commits::CommitQueue;
pub use divergence::{EpochEnd, FetchPosition, LogEnds, Mismatch};
pub use follower::{Answer, Follower, Step};
pub use isolation::{Contacts, Isolation, Reachability};
pub use isr::{InSyncReplica, IsrChange, Partition};
pub use leader::{Brokers, FollowerFetch, GapVerdict, Leader, Progress, Registration, Settings};
pub use throttle::{Allowance, Throttle, ThrottledReplicas};
