//! The records of a consumer group, in Kafka's format, and what each one changes.

use super::{
    Assignment, ConsumerGroup, by_topic,
    member::{
        ClassicProfile, HeldPartitions, Member, MemberState, Profile, Progress, Subscription,
    },
    patterns::Matches,
};
use crate::{
    GroupId, GroupType, InstanceId, MemberId, Protocol,
    epochs::INITIAL_EPOCH,
    kind::Kind,
    records::{decode, encode, tombstone},
};
use base::{CollectOrdered, TopicId};
use coordinator::{CoordinatorRecord, ReplayError};
use protocol::{
    Record as _,
    group_records::{
        ConsumerGroupCurrentMemberAssignmentKey as ProgressKey,
        ConsumerGroupCurrentMemberAssignmentValue as ProgressValue,
        ConsumerGroupMemberMetadataKey as ProfileKey,
        ConsumerGroupMemberMetadataValue as ProfileValue, ConsumerGroupMetadataKey as GroupKey,
        ConsumerGroupMetadataValue as GroupValue, ConsumerGroupPartitionMetadataKey as TopicsKey,
        ConsumerGroupRegularExpressionKey as MatchesKey,
        ConsumerGroupRegularExpressionValue as MatchesValue,
        ConsumerGroupTargetAssignmentMemberKey as TargetKey,
        ConsumerGroupTargetAssignmentMemberValue as TargetValue,
        ConsumerGroupTargetAssignmentMetadataKey as TargetEpochKey,
        ConsumerGroupTargetAssignmentMetadataValue as TargetEpochValue,
        consumer_group_current_member_assignment_value::TopicPartitions as HeldTopic,
        consumer_group_member_metadata_value::{ClassicMemberMetadata, ClassicProtocol},
        consumer_group_target_assignment_member_value::TopicPartition as TargetTopic,
    },
};
use std::sync::Arc;
use wire::Text;

/// A parsed record. `None` is a tombstone.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "a record is applied at once")]
pub(crate) enum Record {
    Group(Option<GroupValue>),
    Topics { exists: bool },
    Profile(MemberId, Option<Profile>),
    TargetEpoch(Option<TargetEpochValue>),
    Target(MemberId, Option<Assignment>),
    Progress(MemberId, Option<Progress>),
    Matches(Text, Option<Matches>),
}

impl Kind for ConsumerGroup {
    const TYPE: GroupType = GroupType::Consumer;
    const GROUP_RECORD: i16 = GroupKey::KEY;
    const RECORD_TYPES: &'static [i16] = &[
        GroupKey::KEY,
        TopicsKey::KEY,
        ProfileKey::KEY,
        TargetEpochKey::KEY,
        TargetKey::KEY,
        ProgressKey::KEY,
        MatchesKey::KEY,
    ];

    type Record = Record;

    fn new(id: GroupId) -> Self {
        Self::empty(id)
    }

    fn parse(record_type: i16, record: &CoordinatorRecord) -> Result<Record, ReplayError> {
        Ok(match record_type {
            GroupKey::KEY => Record::Group(decode::<GroupKey, _>(record)?.1),
            TopicsKey::KEY => Record::Topics {
                exists: record.value.is_some(),
            },
            ProfileKey::KEY => {
                let (key, value) = decode::<ProfileKey, _>(record)?;
                Record::Profile(key.member_id.into(), value.map(read_profile))
            }
            TargetEpochKey::KEY => Record::TargetEpoch(decode::<TargetEpochKey, _>(record)?.1),
            TargetKey::KEY => {
                let (key, value) = decode::<TargetKey, _>(record)?;
                Record::Target(key.member_id.into(), value.as_ref().map(read_target))
            }
            ProgressKey::KEY => {
                let (key, value) = decode::<ProgressKey, _>(record)?;
                Record::Progress(key.member_id.into(), value.as_ref().map(read_progress))
            }
            MatchesKey::KEY => {
                let (key, value) = decode::<MatchesKey, MatchesValue>(record)?;
                let matches = value.map(|value| Matches {
                    topics: value.topics.into_iter().collect_set(),
                });
                Record::Matches(key.regular_expression, matches)
            }
            other => unreachable!("record type {other} is not among those of consumer groups"),
        })
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Group(value) => {
                (self.epoch, self.metadata_hash) = value.map_or((INITIAL_EPOCH, 0), |value| {
                    (value.epoch, value.metadata_hash)
                });
            }
            Record::Topics { exists } => self.has_topics_record = exists,
            Record::Profile(member_id, Some(profile)) => self.set_profile(&member_id, profile),
            Record::Profile(member_id, None) => {
                if let Some(member) = self.members.remove(&member_id) {
                    self.index.remove_profile(&member_id, &member.profile);
                    self.index.remove_progress(&member.progress);
                }
            }
            Record::TargetEpoch(value) => {
                (self.target.epoch, self.target.computed_ms) = value
                    .map_or((INITIAL_EPOCH, 0), |value| {
                        (value.assignment_epoch, value.assignment_timestamp)
                    });
            }
            Record::Target(member_id, Some(target)) => {
                drop(self.target.members.insert(member_id, target));
            }
            Record::Target(member_id, None) => drop(self.target.members.remove(&member_id)),
            Record::Progress(member_id, None) if !self.members.contains_key(&member_id) => {}
            Record::Progress(member_id, progress) => {
                self.set_progress(&member_id, progress.unwrap_or_default());
            }
            Record::Matches(pattern, Some(matches)) => drop(self.matches.insert(pattern, matches)),
            Record::Matches(pattern, None) => drop(self.matches.remove(&pattern)),
        }
    }
}

/// Changes of the stored state, for replay and for a group that is built from a classic one.
impl ConsumerGroup {
    pub(super) fn set_profile(&mut self, member_id: &MemberId, profile: Profile) {
        self.add_if_missing(member_id);
        let member = self.members.get_mut(member_id).expect("it was just added");
        self.index.remove_profile(member_id, &member.profile);
        self.index.add_profile(member_id, &profile);
        member.profile = profile;
    }

    pub(super) fn set_progress(&mut self, member_id: &MemberId, progress: Progress) {
        self.add_if_missing(member_id);
        let member = self.members.get_mut(member_id).expect("it was just added");
        self.index.remove_progress(&member.progress);
        self.index.add_progress(&progress);
        member.progress = progress;
    }

    /// Either record of a member can come first in a compacted log.
    fn add_if_missing(&mut self, member_id: &MemberId) {
        if !self.members.contains_key(member_id) {
            let member = Member::default();
            self.index.add_progress(&member.progress);
            self.members.insert(member_id.clone(), member);
        }
    }
}

/// The records to write. `None` makes a tombstone.
impl ConsumerGroup {
    pub(super) fn group_record(&self, epoch: i32, metadata_hash: i64) -> CoordinatorRecord {
        encode(
            &GroupKey {
                group_id: self.key(),
            },
            &GroupValue {
                epoch,
                metadata_hash,
            },
        )
    }

    pub(super) fn profile_record(
        &self,
        member_id: &MemberId,
        profile: Option<&Profile>,
    ) -> CoordinatorRecord {
        let key = ProfileKey {
            group_id: self.key(),
            member_id: member_id.0.clone(),
        };
        profile.map_or_else(
            || tombstone(&key),
            |profile| encode(&key, &profile_value(profile)),
        )
    }

    pub(super) fn target_epoch_record(
        &self,
        assignment_epoch: i32,
        assignment_timestamp: i64,
    ) -> CoordinatorRecord {
        encode(
            &TargetEpochKey {
                group_id: self.key(),
            },
            &TargetEpochValue {
                assignment_epoch,
                assignment_timestamp,
            },
        )
    }

    pub(super) fn target_record(
        &self,
        member_id: &MemberId,
        target: Option<&Assignment>,
    ) -> CoordinatorRecord {
        let key = TargetKey {
            group_id: self.key(),
            member_id: member_id.0.clone(),
        };
        let Some(target) = target else {
            return tombstone(&key);
        };

        let topics = by_topic(target.iter().copied()).into_iter();
        let topics = topics.map(|(topic_id, partitions)| TargetTopic {
            topic_id: topic_id.0,
            partitions,
        });
        encode(
            &key,
            &TargetValue {
                topic_partitions: topics.collect(),
            },
        )
    }

    pub(super) fn progress_record(
        &self,
        member_id: &MemberId,
        progress: Option<&Progress>,
    ) -> CoordinatorRecord {
        let key = ProgressKey {
            group_id: self.key(),
            member_id: member_id.0.clone(),
        };
        let Some(progress) = progress else {
            return tombstone(&key);
        };
        let value = ProgressValue {
            member_epoch: progress.epoch,
            previous_member_epoch: progress.previous_epoch,
            state: progress.state as i8,
            assigned_partitions: held_topics(&progress.assigned),
            partitions_pending_revocation: held_topics(&progress.revoking),
        };
        encode(&key, &value)
    }

    /// `version` is the offset of the metadata that was searched.
    pub(super) fn matches_record(
        &self,
        pattern: &Text,
        matches: &Matches,
        version: i64,
        timestamp: i64,
    ) -> CoordinatorRecord {
        let key = MatchesKey {
            group_id: self.key(),
            regular_expression: pattern.clone(),
        };
        encode(
            &key,
            &MatchesValue {
                topics: matches.topics.iter().cloned().collect(),
                version,
                timestamp,
            },
        )
    }

    pub(super) fn matches_tombstone(&self, pattern: &Text) -> CoordinatorRecord {
        tombstone(&MatchesKey {
            group_id: self.key(),
            regular_expression: pattern.clone(),
        })
    }

    /// Kafka replays tombstones only in this order.
    pub(super) fn member_tombstones(&self, member_id: &MemberId) -> [CoordinatorRecord; 3] {
        [
            self.progress_record(member_id, None),
            self.target_record(member_id, None),
            self.profile_record(member_id, None),
        ]
    }

    pub(super) fn write_tombstones(&self, records: &mut Vec<CoordinatorRecord>) {
        records.extend(
            self.members
                .keys()
                .flat_map(|member_id| self.member_tombstones(member_id)),
        );
        records.extend(
            self.targets_without_member()
                .map(|member_id| self.target_record(member_id, None)),
        );
        records.push(tombstone(&TargetEpochKey {
            group_id: self.key(),
        }));
        records.extend(
            self.matches
                .keys()
                .map(|pattern| self.matches_tombstone(pattern)),
        );
        if self.has_topics_record {
            records.push(tombstone(&TopicsKey {
                group_id: self.key(),
            }));
        }

        records.push(tombstone(&GroupKey {
            group_id: self.key(),
        }));
    }

    /// There are such targets only after damage to the log.
    pub(super) fn targets_without_member(&self) -> impl Iterator<Item = &MemberId> {
        self.target
            .members
            .keys()
            .filter(|member_id| !self.members.contains_key(member_id))
    }

    fn key(&self) -> Text {
        self.id.0.clone()
    }
}

fn profile_value(profile: &Profile) -> ProfileValue {
    let protocol = |protocol: &Protocol| ClassicProtocol {
        name: protocol.name.clone(),
        metadata: protocol.metadata.clone(),
    };
    ProfileValue {
        instance_id: profile.instance_id.clone().map(|instance_id| instance_id.0),
        rack_id: profile.rack_id.clone(),
        client_id: profile.client_id.clone(),
        client_host: profile.client_host.clone(),
        subscribed_topic_names: profile.subscription.topics.iter().cloned().collect(),
        subscribed_topic_regex: Some(profile.subscription.pattern.clone().unwrap_or_default()),
        rebalance_timeout_ms: profile.rebalance_timeout_ms,
        server_assignor: profile.assignor.clone(),
        classic_member_metadata: profile
            .classic
            .as_ref()
            .map(|classic| ClassicMemberMetadata {
                session_timeout_ms: classic.session_timeout_ms,
                supported_protocols: classic.protocols.iter().map(protocol).collect(),
            }),
    }
}

fn read_profile(value: ProfileValue) -> Profile {
    let classic = |classic: ClassicMemberMetadata| {
        let protocols = classic.supported_protocols.into_iter();
        let protocols =
            protocols.map(|ClassicProtocol { name, metadata }| Protocol { name, metadata });
        ClassicProfile::new(classic.session_timeout_ms, protocols)
    };
    Profile {
        instance_id: value.instance_id.map(InstanceId),
        rack_id: value.rack_id,
        client_id: value.client_id,
        client_host: value.client_host,
        subscription: Subscription {
            topics: Arc::new(value.subscribed_topic_names.into_iter().collect_set()),
            pattern: value
                .subscribed_topic_regex
                .filter(|pattern| !pattern.is_empty()),
        },
        rebalance_timeout_ms: value.rebalance_timeout_ms,
        assignor: value.server_assignor,
        classic: value
            .classic_member_metadata
            .map(classic)
            .filter(|classic| !classic.protocols.is_empty()),
    }
}

fn read_target(value: &TargetValue) -> Assignment {
    let topics = value.topic_partitions.iter();
    topics
        .flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|index| (TopicId(topic.topic_id), *index))
        })
        .collect_set()
}

fn held_topics(held: &HeldPartitions) -> Vec<HeldTopic> {
    let topics = by_topic(
        held.iter()
            .map(|((topic_id, index), epoch)| (*topic_id, (*index, *epoch))),
    );
    let topic = |(topic_id, held): (TopicId, Vec<(i32, i32)>)| {
        let (partitions, epochs) = held.into_iter().unzip();
        HeldTopic {
            topic_id: topic_id.0,
            partitions,
            assignment_epochs: Some(epochs),
        }
    };
    topics.into_iter().map(topic).collect()
}

fn read_progress(value: &ProgressValue) -> Progress {
    let held = |topics: &[HeldTopic]| {
        let mut held = HeldPartitions::new();
        for topic in topics {
            // Kafka before 4.3 does not say since when a partition is held.
            let epochs = topic.assignment_epochs.iter().flatten().copied();
            let epochs = epochs.chain(std::iter::repeat(value.member_epoch.max(0)));
            held.extend(
                topic
                    .partitions
                    .iter()
                    .map(|index| (TopicId(topic.topic_id), *index))
                    .zip(epochs),
            );
        }
        held
    };

    let assigned = held(&value.assigned_partitions);
    let revoking = held(&value.partitions_pending_revocation);
    let state = match value.state {
        _ if !revoking.is_empty() => MemberState::Unrevoked,
        0 => MemberState::Stable,
        1 => MemberState::Unrevoked,
        // Also a state of a later version: the next heartbeat works out where the member stands.
        _ => MemberState::Unreleased,
    };
    Progress {
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        state,
        assigned,
        revoking,
    }
}
