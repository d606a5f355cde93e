//! The remote tier of a partition: its layout in a bucket, and what to upload and delete.
//!
//! The model: a partition's [`Archive`] has numbered [`Manifest`]s, of which the highest is the
//! current one. A manifest lists objects by their offsets. Older entries move to immutable pages,
//! which form a tree, so it grows with the logarithm of their number.
//!
//! ```text
//! cluster                                       the id of the cluster that owns the store
//! tier/store.replaced                           a person has given up the store before this one
//! tier/TIMELINE/custody/owner                   the restore whose cluster may write
//! tier/TIMELINE/custody/RESTORE.NODE            the stamp of the disk that has last written
//! tier/TIMELINE/topics/TOPIC-ID                 the topic's name
//! tier/TIMELINE/topics/TOPIC-ID.deleted         the time of its deletion
//! tier/TIMELINE/TOPIC-ID/PARTITION/
//!     manifests/NUMBER
//!     objects/OFFSET-NUMBER-RANDOM.log          batches, their index, a producer snapshot
//!     objects/OFFSET-NUMBER-RANDOM.page         older entries of the manifest
//!     sweeps/TIME                               a manifest whose garbage is deleted later
//!     fallbacks/NODE                            the manifest when that replica fell out of sync
//!     loss                                      what a cut has lost, until a person accepts it
//!     accepted-loss                             the manifest that a person has given up
//!     checked                                   the latest objects that were verified
//! ```
//!
//! Invariants:
//! - A manifest is created only if its number is free. So a leader's first commit fences the leader
//!   before it.
//! - An object's key has the number of the manifest that was current when it was written, and only
//!   the next manifest can add it. If a later one lacks it, it is garbage for good. No name is used
//!   twice.
//! - Whatever refers to bytes has their checksum. Manifests and pages have a `.copy`, so a damaged
//!   object costs only its records.
//!
//! Not here: tasks, caches and clocks (`broker`).
//!
//! Sources: KIP-405, KIP-950 (disabling), KIP-1023 (new followers), KIP-1241 (delayed uploads).
#![warn(missing_docs)]

mod archive;
mod batches;
pub mod catalog;
mod checks;
mod codec;
pub mod custody;
mod error;
mod fallbacks;
mod manifest;
mod object;
pub mod policy;
mod rebuild;
mod repair;
pub mod seed;
mod settings;
mod sweep;
#[cfg(test)]
mod tests;

pub use archive::Archive;
pub use batches::BlockBatches;
pub use codec::{Extent, crc32c, seal, unseal};
pub use error::Error;
pub use manifest::{Entry, Manifest, Walk};
pub use object::{BLOCK_BYTES, Block, Index, ObjectBuilder};
pub use rebuild::Gaps;
pub use settings::{open_backup_store, open_store, remote_url};
pub use sweep::SweepScope;

/// A request to the tier. It is boxed, so that callers do not compile it again.
pub type Pending<'a, T> = bucket::Pending<'a, Result<T, Error>>;
