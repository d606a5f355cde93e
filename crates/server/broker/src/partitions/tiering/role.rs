//! What the tier's task needs of a replica's role. The role owns the task's handle, so the task has
//! only a weak one of the role.
use base::{LeaderEpoch, Offset, TopicId};
use std::sync::Weak;
use storage::{Error, Log};

#[derive(Debug)]
pub(crate) enum Role {
    Leader(Weak<dyn Leader>),
    Follower(Weak<dyn Follower>),
}

pub(crate) trait Leader: Send + Sync {
    fn topic_id(&self) -> TopicId;
    fn leader_epoch(&self) -> LeaderEpoch;
    fn leads(&self) -> bool;
    /// Whether another replica may take over, and bring records that this log has lost.
    fn expects_successor(&self) -> bool;
    fn delete_records(&self, before: Offset) -> Result<(), Error>;
    fn wake_readers(&self);
}

pub(crate) trait Follower: Send + Sync {
    fn leader_epoch(&self) -> LeaderEpoch;
    fn wake_readers(&self);
    fn change_log(&self, change: &dyn Fn(&Log) -> Result<(), Error>) -> Result<(), Error>;
}
