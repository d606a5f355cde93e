//! Sends the requests of a consumer to the coordinator of its group: memberships and committed
//! offsets.
use super::{
    Position,
    assignor::{self, Assignment, Assignor, PROTOCOL_TYPE},
    committer::{Offsets, PendingCommit, TopicIds},
    membership::{
        Identity, Partitions, Subscription,
        classic::{self, Join, Round},
        modern::{ById, Heartbeat, HeartbeatReply},
    },
};
use crate::{
    Cluster, Error, TopicPartition,
    admin::{CommittedOffset, check},
    group::coordinator::{self as group, millis},
};
use base::{CollectOrdered, TopicId};
use bytes::Bytes;
use protocol::{
    ConsumerGroupHeartbeatRequest, OffsetCommitRequest, OffsetFetchRequest,
    consumer_group_heartbeat::request::TopicPartitions,
    offset_commit::request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_fetch::request::{
        OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
    },
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Later versions name topics by id. Those are known only for topics that are being read.
const LAST_WITH_NAMES: i16 = 9;

/// The settings that the coordinator is told.
#[derive(Clone, Debug)]
pub(super) struct MemberSettings {
    pub(super) group: Arc<str>,
    pub(super) instance_id: Option<String>,
    pub(super) rack: Option<String>,
    pub(super) session_timeout: Duration,
    pub(super) max_poll_interval: Duration,
    pub(super) assignors: Vec<Assignor>,
    /// For the protocol `consumer` (`group.remote.assignor`).
    pub(super) remote_assignor: Option<String>,
}

/// The coordinator of a consumer group. Clones share what is known about it.
#[derive(Clone, Debug)]
pub(super) struct Coordinator {
    group: group::Coordinator,
    terms: Arc<MemberSettings>,
}

impl Coordinator {
    pub(super) fn new(cluster: &Cluster, terms: MemberSettings) -> Self {
        let of_group = group::GroupSettings {
            group: terms.group.clone(),
            protocol_type: PROTOCOL_TYPE.into(),
            instance_id: terms.instance_id.clone(),
            session_timeout: terms.session_timeout,
            rebalance_timeout: terms.max_poll_interval,
            leaves_because: "the consumer was closed or has unsubscribed",
        };
        let group = group::Coordinator::new(&cluster.with_own_connections(), of_group);
        Self {
            group,
            terms: Arc::new(terms),
        }
    }

    /// See [`group::Coordinator::over`].
    pub(super) fn over(&self, cluster: &Cluster) -> Self {
        Self {
            group: self.group.over(cluster),
            terms: self.terms.clone(),
        }
    }

    pub(super) fn terms(&self) -> &MemberSettings {
        &self.terms
    }

    /// Returns the part for all kinds of groups.
    pub(super) fn group(&self) -> &group::Coordinator {
        &self.group
    }

    fn unreadable(&self, error: &assignor::Error) -> Error {
        let reason = crate::Chain(error).to_string();
        Error::Group {
            group: self.terms.group.to_string(),
            reason,
        }
    }

    pub(super) async fn join(&self, join: &Join) -> Result<classic::MemberResponse, Error> {
        Ok(
            match self
                .group
                .join(&join.joining, self.protocols(join)?)
                .await?
            {
                group::JoinOutcome::Round(round) => classic::MemberResponse::Joined(round),
                group::JoinOutcome::MemberId(member_id) => {
                    classic::MemberResponse::MemberId(member_id)
                }
            },
        )
    }

    fn protocols(&self, join: &Join) -> Result<Vec<(String, Bytes)>, Error> {
        let (before, generation) = &join.before;
        let protocol = |assignor: &Assignor| {
            let wanted = assignor::Subscription {
                topics: join.topics.clone(),
                user_data: assignor.user_data(*generation, before)?,
                owned: join.owned.clone(),
                generation: join.joining.identity.generation,
                rack: self.terms.rack.clone(),
            };
            Ok((assignor.name().to_owned(), wanted.encode()?))
        };
        let protocols: Result<_, assignor::Error> =
            self.terms.assignors.iter().map(protocol).collect();
        protocols.map_err(|error| self.unreadable(&error))
    }

    pub(super) async fn sync(
        &self,
        round: &Round,
        assignments: Vec<(String, Bytes)>,
    ) -> Result<classic::MemberResponse, Error> {
        let assignment = self.group.sync(round, assignments).await?;
        // If the leader has left out a member, it gets no bytes.
        let partitions = match assignment.is_empty() {
            true => Partitions::new(),
            false => {
                Assignment::decode(&round.member_id, assignment)
                    .map_err(|error| self.unreadable(&error))?
                    .partitions
            }
        };
        Ok(classic::MemberResponse::Synced(partitions))
    }

    pub(super) async fn heartbeat(&self, heartbeat: &Heartbeat) -> Result<HeartbeatReply, Error> {
        const FIRST_WITH_PATTERNS: i16 = 1;
        let connection = self.group.connection().await?;
        let version = connection.version_of::<ConsumerGroupHeartbeatRequest>(i16::MAX)?;
        let is_full =
            heartbeat.epoch == 0 || (heartbeat.subscription.is_some() && heartbeat.owned.is_some());
        let mut request = ConsumerGroupHeartbeatRequest {
            group_id: self.terms.group.as_ref().into(),
            member_id: heartbeat.member_id.as_str().into(),
            member_epoch: heartbeat.epoch,
            instance_id: self.group.instance_id(),
            ..Default::default()
        };

        if is_full {
            request.rack_id = self.terms.rack.as_deref().map(Into::into);
            request.rebalance_timeout_ms = millis(self.terms.max_poll_interval);
            request.server_assignor = self.terms.remote_assignor.as_deref().map(Into::into);
        }

        match &heartbeat.subscription {
            None | Some(Subscription::Nothing) => {}
            Some(Subscription::Topics(topics)) => {
                request.subscribed_topic_names =
                    Some(topics.iter().map(|topic| topic.as_ref().into()).collect());
                if version >= FIRST_WITH_PATTERNS && heartbeat.epoch != 0 {
                    // Removes an earlier pattern.
                    request.subscribed_topic_regex = Some("".into());
                }
            }
            Some(Subscription::Pattern(pattern)) => {
                request.subscribed_topic_names = Some(Vec::new());
                request.subscribed_topic_regex = Some(pattern.as_ref().into());
            }
        }

        request.topic_partitions = heartbeat.owned.as_ref().map(|owned| {
            let topics = owned.iter();
            let topic =
                |(id, partitions): (&TopicId, &std::collections::BTreeSet<i32>)| TopicPartitions {
                    topic_id: id.0,
                    partitions: partitions.iter().copied().collect(),
                };
            topics.map(topic).collect()
        });

        let response = connection.request_in(&request, version).await?;
        self.group
            .check(response.error_code, response.error_message.as_deref())?;
        let assignment = response.assignment.map(|assignment| -> ById {
            let topics = assignment.topic_partitions.into_iter();
            topics
                .map(|topic| {
                    (
                        TopicId(topic.topic_id),
                        topic.partitions.into_iter().collect_set(),
                    )
                })
                .collect_map()
        });

        let interval = u64::try_from(response.heartbeat_interval_ms)
            .unwrap_or(0)
            .max(1);
        Ok(HeartbeatReply {
            epoch: response.member_epoch,
            interval: Duration::from_millis(interval),
            assignment,
        })
    }

    /// Returns the coordinator's response about each partition. Fails if all have the same error.
    pub(super) async fn commit(
        &self,
        identity: &Identity,
        wanted: &mut PendingCommit,
    ) -> Result<BTreeMap<TopicPartition, Result<(), Error>>, Error> {
        let connection = self.group.connection().await?;
        let ids = wanted.all_ids();
        let newest = if ids.is_some() {
            i16::MAX
        } else {
            LAST_WITH_NAMES
        };
        let version = connection.version_of::<OffsetCommitRequest>(newest)?;
        let ids = ids.filter(|_| version > LAST_WITH_NAMES);
        let sent = wanted.send(identity, |offsets| {
            let has_any = !offsets.is_empty();
            let request = || self.offset_commit(identity, offsets, ids.as_ref());
            has_any
                .then(|| connection.send(&request(), version))
                .transpose()
        });

        let Some(pending) = sent? else {
            return Ok(BTreeMap::new());
        };
        let response = pending.response().await?;
        let named = |id: TopicId| {
            ids.iter()
                .flatten()
                .find_map(|(name, known)| (*known == id).then_some(name))
        };
        let mut responses = BTreeMap::new();

        for topic in &response.topics {
            let name = named(TopicId(topic.topic_id)).map_or(topic.name.as_str(), |name| &**name);
            for partition in &topic.partitions {
                let at = TopicPartition::new(name, partition.partition_index);
                let subject = format!("offset of {at} in {}", self.group.subject());
                responses.insert(at, check(subject, partition.error_code, None));
            }
        }
        Ok(responses)
    }

    /// Names topics without a known id by name.
    fn offset_commit(
        &self,
        identity: &Identity,
        offsets: &Offsets,
        ids: Option<&TopicIds>,
    ) -> OffsetCommitRequest {
        let mut topics: BTreeMap<&Arc<str>, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
        for (at, committed) in offsets {
            topics
                .entry(&at.topic)
                .or_default()
                .push(OffsetCommitRequestPartition {
                    partition_index: at.partition,
                    committed_offset: committed.offset,
                    committed_leader_epoch: committed.leader_epoch,
                    committed_metadata: Some(committed.metadata.as_str().into()),
                });
        }

        let topic = |(name, partitions): (&Arc<str>, _)| OffsetCommitRequestTopic {
            name: name.as_ref().into(),
            topic_id: ids
                .and_then(|ids| ids.get(name))
                .copied()
                .unwrap_or(TopicId::NONE)
                .0,
            partitions,
        };
        OffsetCommitRequest {
            group_id: self.terms.group.as_ref().into(),
            generation_id_or_member_epoch: identity.generation,
            member_id: identity.member_id.as_str().into(),
            group_instance_id: if identity.generation < 0 {
                None
            } else {
                self.group.instance_id()
            },
            topics: topics.into_iter().map(topic).collect(),
            ..Default::default()
        }
    }

    /// Returns the committed offsets of these partitions. Partitions without one are left out.
    pub(super) async fn committed(
        &self,
        identity: &Identity,
        partitions: &Partitions,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
        const FIRST_OF_MANY: i16 = 8;
        const FIRST_STABLE: i16 = 7;
        let connection = self.group.connection().await?;
        let version = connection.version_of::<OffsetFetchRequest>(LAST_WITH_NAMES)?;
        let mut topics: BTreeMap<&Arc<str>, Vec<i32>> = BTreeMap::new();
        for at in partitions {
            topics.entry(&at.topic).or_default().push(at.partition);
        }

        let mut request = OffsetFetchRequest {
            // Wait for offsets that an open transaction may still commit (KIP-447).
            require_stable: version >= FIRST_STABLE,
            ..Default::default()
        };
        if version < FIRST_OF_MANY {
            request.group_id = self.terms.group.as_ref().into();
            let topic = |(name, indexes): (&Arc<str>, _)| OffsetFetchRequestTopic {
                name: name.as_ref().into(),
                partition_indexes: indexes,
            };
            request.topics = Some(topics.into_iter().map(topic).collect());
        } else {
            let topic = |(name, indexes): (&Arc<str>, _)| OffsetFetchRequestTopics {
                name: name.as_ref().into(),
                partition_indexes: indexes,
                ..Default::default()
            };
            request.groups = vec![OffsetFetchRequestGroup {
                group_id: self.terms.group.as_ref().into(),
                member_id: (identity.generation >= 0).then(|| identity.member_id.as_str().into()),
                member_epoch: identity.generation,
                topics: Some(topics.into_iter().map(topic).collect()),
            }];
        }

        let response = connection.request_in(&request, version).await?;
        let mut found = Vec::new();
        if version < FIRST_OF_MANY {
            self.group.check(response.error_code, None)?;
            for topic in &response.topics {
                for p in &topic.partitions {
                    let at = TopicPartition::new(topic.name.as_str(), p.partition_index);
                    let metadata = p.metadata.as_deref();
                    found.push((
                        at,
                        p.error_code,
                        p.committed_offset,
                        p.committed_leader_epoch,
                        metadata,
                    ));
                }
            }
        } else {
            for group in &response.groups {
                self.group.check(group.error_code, None)?;
                for topic in &group.topics {
                    for p in &topic.partitions {
                        let at = TopicPartition::new(topic.name.as_str(), p.partition_index);
                        let metadata = p.metadata.as_deref();
                        found.push((
                            at,
                            p.error_code,
                            p.committed_offset,
                            p.committed_leader_epoch,
                            metadata,
                        ));
                    }
                }
            }
        }

        let mut committed = BTreeMap::new();
        for (at, code, offset, leader_epoch, metadata) in found {
            check(
                format!("offset of {at} in {}", self.group.subject()),
                code,
                None,
            )?;
            if offset >= 0 {
                let metadata = metadata.unwrap_or_default().to_owned();
                committed.insert(
                    at,
                    CommittedOffset {
                        offset,
                        leader_epoch,
                        metadata,
                    },
                );
            }
        }
        Ok(committed)
    }
}

/// Returns the position after a committed offset.
pub(super) fn position_of(committed: &CommittedOffset) -> Position {
    Position {
        offset: committed.offset,
        leader_epoch: (committed.leader_epoch >= 0).then_some(committed.leader_epoch),
    }
}
