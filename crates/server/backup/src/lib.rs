//! Restore points of a running cluster in a bucket, and the restore from one.
//!
//! A restore point is the metadata and every log up to its high watermark, all of one moment. So a
//! restore is a recovery from a crash. The broker finds that moment; this crate copies the logs,
//! lets old points expire, and formats new nodes.
//!
//! ```text
//! backup/cluster                         the id of the cluster
//! backup/points/TIMELINE/NUMBER          a point: the ids of its metadata and indexes
//! backup/data/TIMELINE/NUMBER-RANDOM     metadata, a broker's index, or record batches
//! backup/damaged/TIMELINE/NUMBER-RANDOM  marks an object that later points must not use
//! backup/owners/TIMELINE/NUMBER-NAME     the restored clusters that have adopted the timeline
//! backup/custody/TIMELINE/               the stamps of disks (`tier::custody`), and of an idle site
//! backup/tiered/TIMELINE/KEY             a copy of the tiered object KEY, if that is turned on
//! ```
//!
//! A [`standby`] adds three folders.
//!
//! Invariants:
//! - Outside `custody` and `reports`, no object is changed, and no name is used twice. A point is
//!   written after everything that it refers to.
//! - A point refers only to its own objects and those of the point before it. So an object is
//!   garbage if it is not newer than the oldest point, and that point does not refer to it.
//! - Every byte that a restore reads has a checksum.
#![warn(missing_docs)]

mod bootstrap;
mod cache;
pub mod compacted;
mod copy;
mod download;
mod error;
mod expiry;
mod format;
mod layers;
mod marker;
mod mirror;
pub mod on_demand;
mod ownership;
mod partial;
pub mod prune;
pub mod repair;
mod repository;
mod restore;
mod retention;
pub mod standby;
#[cfg(test)]
mod tests;
mod thinning;
mod tiered;
pub mod topic;
mod upload;
mod verify;

pub use error::Error;
pub use format::{ObjectId, Point};
pub use marker::{check_finished, check_plan, restored_epoch};
pub use ownership::OWNER_CHECK_INTERVAL;
pub use partial::is_required_topic;
pub use repository::{Repository, check_name};
pub use restore::{RestoreOptions, RestoreProgress, RestoreReport, restore};
pub use upload::{LogCut, Throttle, Uploader};
pub use verify::Damage;
