//! The formats of a copy: a topic whose records have the offsets that they have in another log.
//!
//! A topic with the setting [`COPY_OF`] refuses producers, and takes a [`CopyRequest`] instead. That
//! has a [`Run`] of batches, which must begin at the log end offset. So a write that is repeated, or
//! that comes from a second writer, changes nothing, and a writer's position is the end of the copy.
//!
//! A copy has only committed records. It has no producer ids, because the new cluster gives out the
//! same ones, and it has its own leader epochs. Empty batches cover all other offsets.
//!
//! The [`ledger`] has what mirrors remember about their copies.
#![warn(missing_docs)]

pub mod ledger;
mod request;
mod run;

pub use request::{CopyRequest, NOT_A_COPY, PartitionWrite, WRONG_END};
pub use run::{Error, Run, check};

/// The setting that makes a topic a copy. Its value names the origin.
pub const COPY_OF: &str = "mainstem.copy.of";

/// The setting that reserves a topic for one transactional id. No copy may get it.
pub const WRITER: &str = "mainstem.writer";
