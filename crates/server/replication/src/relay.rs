//! The decisions of replication through a bucket, which saves the traffic between zones.
//!
//! A leader uploads its new batches, and sends its followers [`Extent`]s in place of them. A
//! follower downloads the bytes, appends them as if the leader had sent them, and acknowledges them
//! with its next fetch.
//!
//! ```text
//!        high watermark                               packed end       log end
//!  ------------|--------------|-----------|---------------|---------------|
//!    committed | extent,      | no extent | extent, being | for the next  |
//!              | in bucket    |           | uploaded      | round         |
//!    Direct    | Bucket       | Direct    | Wait          | Wait          |   the Route
//! ```
//!
//! **Losing or damaging an object costs only time and traffic.** The leader's log has every record,
//! no file refers to an object, and an extent can be forgotten at any moment.
//!
//! Source: KIP-1176, without its stored pointers.
mod breaker;
mod extents;
mod reads;
#[cfg(test)]
mod tests;

pub use breaker::Breaker;
pub use extents::{Extent, Extents, LeaderLog, Route};
pub use reads::{RangeRead, plan_reads};
