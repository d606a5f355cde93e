//! Brings back deleted topics and removed records, with their ids and offsets.
//!
//! When a topic is deleted, the controller writes it into the [`catalog`], in the same batch. For
//! as long as it is there, brokers keep its logs, and coordinators the positions of its groups.
//! A topic returns in three steps, which one broker leads:
//!
//! 1. The controller reserves its name, so that no producer creates it. Coordinators put the
//!    positions back, and kept logs no longer give way to a full disk.
//! 2. Every live broker confirms that, and reports the logs that it has.
//! 3. The controller [chooses](choice) the replicas with all acknowledged records, and creates the
//!    topic with its id in a later leader epoch.
//!
//! A topic from a backup takes the same steps, after a client has filled one log for each
//! partition. Removed records stay in their log, before its start offset. They return when the
//! catalog names an earlier start together with a new leader epoch.
//!
//! Invariants:
//! - A topic returns with every acknowledged record, or not at all.
//! - No client sees a topic before the positions of its groups.
//! - A reservation expires, so a step that is never taken blocks nothing for long.
//! - The metadata log has only Kafka's records, and no feature level that Kafka lacks.
#![warn(missing_docs)]

pub mod catalog;
pub mod choice;
pub mod controller;
mod error;
mod framing;
pub mod messages;

pub use error::Error;
pub use framing::{UndoRequest, UndoResponse};

/// How far the restore of a topic from a backup advances its leader epochs. Clients count the
/// restores by it.
pub const TOPIC_RESTORE_STEP: i32 = 100 * base::LeaderEpoch::RESTORE_STEP;

/// A name among the features of a broker's registration, which says that it keeps what the catalog
/// lists. It never gets a level.
pub const FEATURE_MARK: &str = "mainstem.undo";
