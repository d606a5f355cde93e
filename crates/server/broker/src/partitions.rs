//! The partitions that have a replica here: leading, following, validation of batches, retention
//! and compaction.
pub(crate) mod batch_writer;
pub(crate) mod capabilities;
pub(crate) mod cleaning;
pub(crate) mod cold_reads;
pub(crate) mod directory_assignments;
pub(crate) mod directory_moves;
pub(crate) mod fetch_sessions;
pub(crate) mod followed;
pub(crate) mod isr_log;
pub(crate) mod isr_proposals;
pub(crate) mod kept_data;
pub(crate) mod leadership;
pub(crate) mod log_config;
mod log_ends;
mod lost_records;
pub(crate) mod maintenance;
pub(crate) mod partition;
pub(crate) mod rate_limiter;
pub(crate) mod refused_batches;
pub(crate) mod relay;
pub(crate) mod replicas;
pub(crate) mod replication_state;
pub(crate) mod scrubbing;
pub(crate) mod tiered_topics;
pub(crate) mod tiering;
pub(crate) mod topics;
pub(crate) mod validation;
pub(crate) mod waiters;

/// A partition, by the id of its topic.
type Key = (base::TopicId, i32);
