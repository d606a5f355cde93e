//! Who leads the quorum, and how far each replica of its log is.
use super::{Node, Quorum, epoch_of};
use crate::{VoterEndpoint, VoterKey, log_store::now_ms, raft_types::Voter, readers::Reader};
use base::{CollectOrdered, LeaderEpoch, NodeId, Offset};
use openraft::{Instant as _, async_runtime::watch::WatchReceiver as _};
use std::collections::{BTreeMap, BTreeSet};

/// The state of the quorum, for DescribeQuorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumDescription {
    /// The leading controller, if it is known.
    pub leader: Option<NodeId>,
    /// The epoch of the quorum's leader.
    pub leader_epoch: LeaderEpoch,
    /// The offset below which all records are committed.
    pub high_watermark: Offset,
    /// The controllers that vote.
    pub voters: Vec<ReplicaState>,
    /// Those who have the log without a vote. Only the leader knows them.
    pub observers: Vec<ReplicaState>,
}

/// How far one replica of the metadata log is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaState {
    /// Its node and directory.
    pub key: VoterKey,
    /// Where the node listens.
    pub endpoints: Vec<VoterEndpoint>,
    /// [`Offset::NONE`] where it is not known.
    pub log_end_offset: Offset,
    /// `-1` where it is not known.
    pub last_fetch_timestamp_ms: i64,
    /// When it last had the leader's whole log, in milliseconds since 1970.
    pub last_caught_up_timestamp_ms: i64,
}

impl Quorum {
    /// Returns the voters, and where they listen. Unlike [`Quorum::describe`], it does not look at
    /// the log.
    pub fn voter_endpoints(&self) -> BTreeMap<NodeId, Vec<VoterEndpoint>> {
        let stored = self.stored_membership();
        let endpoints = |key: VoterKey| {
            Some((
                key.id,
                self.addresses()
                    .used(&key, stored.membership().get_node(&key)?),
            ))
        };
        stored
            .membership()
            .voter_ids()
            .filter_map(endpoints)
            .collect_map()
    }

    /// For DescribeQuorum.
    pub fn describe(&self) -> QuorumDescription {
        let Node {
            key,
            raft,
            log,
            images,
            ..
        } = &*self.0;

        let metrics = raft.metrics().borrow_watched().clone();
        let leader = self.leader_in(&metrics);
        let now_ms = now_ms();
        let heard = |voter: &VoterKey| {
            let heard = metrics.heartbeat.as_ref()?.get(voter)?.as_ref()?;
            Some(now_ms - i64::try_from(heard.elapsed().as_millis()).unwrap_or(i64::MAX))
        };
        let replica = |voter: &VoterKey, node: &Voter| {
            let is_leader = leader == Some(*voter);
            let acknowledged = metrics
                .replication
                .as_ref()
                .and_then(|replication| replication.get(voter));
            let log_end_offset = match acknowledged {
                _ if voter == key => Some(log.log_end_offset()),
                Some(Some(id)) => log.end_offset_of(id.index),
                _ => None,
            };
            let last_heard = if is_leader {
                Some(now_ms)
            } else {
                heard(voter)
            };
            let has_everything = log_end_offset == Some(log.log_end_offset());
            ReplicaState {
                key: *voter,
                endpoints: self.addresses().of(voter, node).to_vec(),
                log_end_offset: log_end_offset.unwrap_or(Offset::NONE),
                last_fetch_timestamp_ms: last_heard.unwrap_or(-1),
                last_caught_up_timestamp_ms: last_heard.filter(|_| has_everything).unwrap_or(-1),
            }
        };

        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<VoterKey> = membership.voter_ids().collect_set();
        let (voters, learners): (Vec<_>, Vec<_>) = membership
            .nodes()
            .partition(|(key, _)| voters.contains(key));
        let observer = |(key, reader): (VoterKey, Reader)| ReplicaState {
            key,
            endpoints: Vec::new(),
            log_end_offset: reader.offset,
            last_fetch_timestamp_ms: reader.read_at_ms,
            last_caught_up_timestamp_ms: reader.caught_up_at_ms,
        };

        let readers = if raft.is_leader() {
            self.0.readers.lock().list(now_ms)
        } else {
            Vec::new()
        };
        let learners = learners
            .into_iter()
            .map(|(voter, node)| replica(voter, node));
        QuorumDescription {
            observers: learners.chain(readers.into_iter().map(observer)).collect(),
            leader: leader.map(|key| key.id),
            leader_epoch: epoch_of(metrics.current_term),
            high_watermark: images.borrow().next_offset(),
            voters: voters
                .into_iter()
                .map(|(voter, node)| replica(voter, node))
                .collect(),
        }
    }
}
