//! What an instance does with the brokers: its group membership, writes, restores and lookups.

pub(crate) mod barrier_lookup;
pub(crate) mod classic_protocol;
pub(crate) mod globals;
pub(crate) mod group_progress;
pub(crate) mod logs;
pub(crate) mod membership;
pub(crate) mod monitor;
pub(crate) mod opening;
pub(crate) mod outputs;
pub(crate) mod positions;
pub(crate) mod restored_topics;
pub(crate) mod restoring;
pub(crate) mod standbys;
pub(crate) mod watermark_lookup;
pub(crate) mod watermark_tracker;
