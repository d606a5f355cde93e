//! Kafka's own requests to the controller, decided.
//!
//! Brokers and clients send these requests, and this process sends them to its own controller. So
//! it makes no difference to a decision where the request comes from. What the sender leaves open
//! comes from the controller: default settings, random numbers and ids.
use super::{ConfigSchema, Decision, MAX_RECORDS_PER_REQUEST, NewTopic, Sessions, TopicDefaults};
use crate::{ConfigValues, Error, MetadataImage, Record, Topic, VersionRange};
use base::NodeId;
use protocol::{ErrorCode, Request, create_topics::response::CreatableTopicConfigs};
use std::time::Instant;
use uuid::Uuid;
use wire::Text;

mod acls;
mod brokers;
mod configs;
mod controllers;
mod directories;
mod elections;
mod features;
mod partitions;
mod quotas;
mod reassignments;
#[cfg(test)]
mod tests;
mod tokens;
mod topics;
mod users;

pub use tokens::{TokenContext, remove_expired_tokens};

/// A request that the controller decides.
pub trait Decide: Request {
    /// # Errors
    /// Those that concern the whole request. Errors of single topics or resources are in the
    /// response.
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<Self::Response>, Error>;

    /// Returns the response to a request of this version when the whole request has failed.
    fn refuse(&self, version: i16, code: ErrorCode, message: &str) -> Self::Response;
}

/// Everything that a decision depends on besides the image and the request.
#[expect(missing_debug_implementations, reason = "it borrows what has none")]
pub struct Moment<'a> {
    /// The version in which the request was sent.
    pub version: i16,
    /// The settings of the controller.
    pub settings: &'a dyn Settings,
    /// Decides who is first in the placement of replicas.
    pub seed: u64,
    /// Makes random ids.
    pub ids: &'a mut dyn FnMut() -> Uuid,
    /// The time of the decision.
    pub now: Instant,
    /// Which brokers were heard of.
    pub sessions: &'a mut Sessions,
}

/// The settings of the controller's node, and what its program supports.
pub trait Settings: ConfigSchema {
    /// Returns the id of the cluster.
    fn cluster_id(&self) -> &str;

    /// Returns what a new topic gets if its request leaves it open.
    fn topic_defaults(&self) -> TopicDefaults;

    /// Sets what the request leaves open, if the brokers or the parts keep their state in this
    /// topic. `brokers` are registered.
    fn complete_topic(&self, topic: &mut NewTopic, brokers: usize);

    /// Returns all settings of a topic on which these are set.
    fn describe_topic(&self, own: &ConfigValues) -> Vec<CreatableTopicConfigs>;

    /// `delete.topic.enable`
    fn may_delete_topics(&self) -> bool;

    /// Returns the levels of a feature that this node supports. `None` if it does not know the
    /// feature.
    fn supported_levels(&self, feature: &str) -> Option<VersionRange>;

    /// Returns the quorum of the controller that decides. `None` if it is not known.
    fn quorum(&self) -> Option<&QuorumMembers> {
        None
    }

    /// Returns what a decision on delegation tokens needs. `None` if they are switched off.
    fn delegation_tokens(&self) -> Option<TokenContext<'_>> {
        None
    }

    /// Returns how long deleted topics are kept.
    fn undo_policy(&self) -> UndoPolicy {
        UndoPolicy::default()
    }

    /// Returns the records that keep a topic which is being deleted.
    fn keep_topic(&self, _image: &MetadataImage, _topic: &Topic) -> Vec<Record> {
        Vec::new()
    }
}

/// How long deleted topics are kept, in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct UndoPolicy {
    /// The time of the decision, since 1970.
    pub now_ms: i64,
    /// `mainstem.undo.retention.ms`
    pub records_ms: i64,
    /// `mainstem.backup.retention.ms`, or 0 without backups.
    pub backups_ms: i64,
}

/// The controllers of a cluster. Registrations in the metadata can outlast them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuorumMembers {
    /// The controller that decides.
    pub leader: NodeId,
    /// All controllers that get the log, with or without a vote.
    pub members: Vec<NodeId>,
    /// The level of `kraft.version`, and the highest one that the quorum can be raised to.
    pub kraft_version: VersionRange,
}

impl QuorumMembers {
    /// Describes a quorum.
    pub fn new(leader: NodeId, members: Vec<NodeId>, kraft_version: VersionRange) -> Self {
        Self {
            leader,
            members,
            kraft_version,
        }
    }
}

/// Fails if one request makes too many changes.
fn within_limit<T>(changes: &[T], what: &str) -> Result<(), Error> {
    if changes.len() > MAX_RECORDS_PER_REQUEST {
        return Err(Error::PolicyViolation(format!(
            "one request can change at most {MAX_RECORDS_PER_REQUEST} {what}; send several \
             requests"
        )));
    }
    Ok(())
}

/// Returns code and message as responses have them. No message is null.
fn code_and_message(result: &Result<(), Error>) -> (i16, Option<Text>) {
    match result {
        Ok(()) => (ErrorCode::NONE.0, None),
        Err(error) => (error.code().0, Some(Text::from(error.to_string()))),
    }
}
