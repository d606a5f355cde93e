use super::{coordinator, subject};
use crate::{
    Error, GroupMetadata, TopicPartition,
    admin::{Admin, Each, check, fanout::ItemResults, records::by_topic, route::Call},
    future::boxed,
};
use base::CollectOrdered;
use protocol::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequest, ErrorCode, OffsetCommitRequest, OffsetDeleteRequest,
    OffsetFetchRequest, OffsetFetchResponse,
    alter_share_group_offsets::request::{
        AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
    },
    delete_share_group_offsets::request::DeleteShareGroupOffsetsRequestTopic,
    describe_share_group_offsets::{
        request::{DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic},
        response::DescribeShareGroupOffsetsResponseGroup,
    },
    offset_commit::request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_delete::request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic},
    offset_fetch::request::{
        OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
    },
};
use std::collections::BTreeMap;

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to read.
    pub offset: i64,
    /// The leader epoch of the record before it. -1 if it is not known (KIP-320).
    pub leader_epoch: i32,
    /// Any text of the program that has committed the offset.
    pub metadata: String,
}

/// A group, and the partitions whose offsets are needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetsOf {
    /// The id of the group.
    pub group: String,
    /// `None` means all partitions.
    pub partitions: Option<Vec<TopicPartition>>,
}

impl From<&str> for OffsetsOf {
    fn from(group: &str) -> Self {
        Self {
            group: group.to_owned(),
            partitions: None,
        }
    }
}

/// The committed offsets of a group. Partitions without one are missing.
#[derive(Clone, Debug, Default)]
pub struct GroupOffsets {
    /// The offsets, for the partitions that have one.
    pub committed: BTreeMap<TopicPartition, CommittedOffset>,
    /// Partitions with an error. Often, the permission to describe the topic is missing.
    pub failed: Vec<(TopicPartition, Error)>,
}

/// The position of a share group in a partition (KIP-932).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareGroupOffset {
    /// The first record that is not finished.
    pub start_offset: i64,
    /// -1 if it is not known.
    pub leader_epoch: i32,
    /// The number of records that are not finished. `None` if the broker is older than Kafka 4.2
    /// (KIP-1226).
    pub lag: Option<i64>,
}

/// As [`GroupOffsets`], for a share group.
#[derive(Clone, Debug, Default)]
pub struct ShareGroupOffsets {
    /// The offsets by partition.
    pub offsets: BTreeMap<TopicPartition, ShareGroupOffset>,
    /// Partitions whose offsets could not be fetched, with the error.
    pub failed: Vec<(TopicPartition, Error)>,
}

/// Later versions name topics only by id (KIP-848). They are meant for members, which know the ids.
const LAST_WITH_NAMES: i16 = 9;

impl Admin {
    /// Returns the committed offsets of classic, consumer and streams groups. With
    /// `require_stable`, it waits for transactions that are committing offsets (KIP-447).
    pub fn list_group_offsets<'a>(
        &'a self,
        groups: &'a [OffsetsOf],
        require_stable: bool,
    ) -> impl Future<Output = Each<String, GroupOffsets>> + Send + 'a {
        boxed(async move {
            let only: BTreeMap<&str, &Option<Vec<TopicPartition>>> = groups
                .iter()
                .map(|of| (of.group.as_str(), &of.partitions))
                .collect_map();
            self.each(
                Call::new(groups.iter().map(|of| of.group.clone()), |group| {
                    coordinator(group)
                })
                .max_version(LAST_WITH_NAMES)
                .batch(groups_in_one),
                |groups, version| {
                    let requested = groups.iter().map(|group| {
                        let partitions = only.get(group.as_str()).and_then(|only| only.as_deref());
                        (group.as_str(), partitions)
                    });
                    OffsetFetchRequest {
                        require_stable: require_stable && version >= 7,
                        ..fetch_request(requested, version)
                    }
                },
                |requested, response| Ok(read_fetched(requested.keys, &response)),
            )
            .await
        })
    }

    /// Returns all committed offsets of a group.
    pub async fn group_offsets(
        &self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
        let offsets = self
            .list_group_offsets(&[group.into()], false)
            .await
            .only()?;
        match offsets.failed.into_iter().next() {
            Some((_, error)) => Err(error),
            None => Ok(offsets.committed),
        }
    }

    /// Sets the committed offsets of a classic, consumer or streams group. It fails with
    /// UNKNOWN_MEMBER_ID if the group has members, because only they can commit.
    pub async fn alter_group_offsets(
        &self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Each<TopicPartition, ()> {
        self.commit_as(&GroupMetadata::of_group(group), offsets)
            .await
    }

    /// Commits offsets as a member of a classic, consumer or streams group. It is for members that
    /// are not a [`Consumer`](crate::Consumer), which commits for itself.
    ///
    /// The coordinator refuses the commit if the member is no longer in the group, or if the group
    /// rebalances.
    ///
    /// ```no_run
    /// # use mainstem_client::{Admin, Error, TopicPartition, admin::CommittedOffset, group::Member};
    /// # async fn commit<P: mainstem_client::group::Protocol>(admin: Admin, member: Member<P>) -> Result<(), Error> {
    /// let offset = CommittedOffset { offset: 42, leader_epoch: -1, metadata: String::new() };
    /// let offsets = [(TopicPartition::new("orders", 0), offset)].into();
    /// for (partition, committed) in admin.commit_as(member.metadata(), &offsets).await {
    ///     committed.inspect_err(|error| eprintln!("{partition}: {error}"))?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn commit_as<'a>(
        &'a self,
        member: &'a GroupMetadata,
        offsets: &'a BTreeMap<TopicPartition, CommittedOffset>,
    ) -> impl Future<Output = Each<TopicPartition, ()>> + Send + 'a {
        boxed(async move {
            let group = member.group_id.as_str();
            self.each(
                Call::new(offsets.keys().cloned(), |_| coordinator(group))
                    .max_version(LAST_WITH_NAMES),
                |partitions, version| OffsetCommitRequest {
                    group_id: group.into(),
                    generation_id_or_member_epoch: member.generation,
                    member_id: member.member_id.as_str().into(),
                    group_instance_id: member.instance_id.as_deref().map(Into::into),
                    topics: by_topic(
                        partitions.iter().filter_map(|at| {
                            let committed = offsets.get(at)?;
                            let partition = OffsetCommitRequestPartition {
                                partition_index: at.partition,
                                committed_offset: committed.offset,
                                committed_leader_epoch: if version >= 6 {
                                    committed.leader_epoch
                                } else {
                                    -1
                                },
                                committed_metadata: Some(committed.metadata.as_str().into()),
                            };
                            Some((at.topic.as_ref(), partition))
                        }),
                        |name, partitions| OffsetCommitRequestTopic {
                            name: name.into(),
                            partitions,
                            ..Default::default()
                        },
                    ),
                    ..Default::default()
                },
                |_, response| {
                    let mut responses = Vec::new();
                    for topic in &response.topics {
                        for p in &topic.partitions {
                            responses.push(about(
                                group,
                                &topic.name,
                                p.partition_index,
                                p.error_code,
                                None,
                            ));
                        }
                    }
                    Ok(responses)
                },
            )
            .await
        })
    }

    /// Deletes committed offsets of a classic, consumer or streams group (KIP-496). It fails with
    /// GROUP_SUBSCRIBED_TO_TOPIC for topics to which the group subscribes.
    pub async fn delete_group_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Each<TopicPartition, ()> {
        self.each(
            Call::new(partitions.iter().cloned(), |_| coordinator(group)),
            |partitions, _| OffsetDeleteRequest {
                group_id: group.into(),
                topics: by_topic(
                    partitions.iter().map(|at| {
                        let partition = OffsetDeleteRequestPartition {
                            partition_index: at.partition,
                        };
                        (at.topic.as_ref(), partition)
                    }),
                    |name, partitions| OffsetDeleteRequestTopic {
                        name: name.into(),
                        partitions,
                    },
                ),
            },
            |_, response| {
                check(subject(group), response.error_code, None)?;
                let mut responses = Vec::new();
                for topic in &response.topics {
                    for p in &topic.partitions {
                        responses.push(about(
                            group,
                            &topic.name,
                            p.partition_index,
                            p.error_code,
                            None,
                        ));
                    }
                }
                Ok(responses)
            },
        )
        .await
    }

    /// Returns the positions of share groups.
    pub async fn list_share_group_offsets(
        &self,
        groups: &[OffsetsOf],
    ) -> Each<String, ShareGroupOffsets> {
        let only: BTreeMap<&str, &Option<Vec<TopicPartition>>> = groups
            .iter()
            .map(|of| (of.group.as_str(), &of.partitions))
            .collect_map();
        let requested = |group: &String| DescribeShareGroupOffsetsRequestGroup {
            group_id: group.into(),
            topics: only
                .get(group.as_str())
                .and_then(|only| only.as_deref())
                .map(|partitions| {
                    by_topic(
                        partitions
                            .iter()
                            .map(|at| (at.topic.as_ref(), at.partition)),
                        |topic_name, partitions| DescribeShareGroupOffsetsRequestTopic {
                            topic_name: topic_name.into(),
                            partitions,
                        },
                    )
                }),
        };
        self.each(
            Call::new(groups.iter().map(|of| of.group.clone()), |group| {
                coordinator(group)
            }),
            |groups, _| DescribeShareGroupOffsetsRequest {
                groups: groups.iter().map(requested).collect(),
            },
            |_, response| Ok(response.groups.iter().map(read_share_offsets).collect()),
        )
        .await
    }

    /// Sets the positions of a share group without members.
    pub async fn alter_share_group_offsets(
        &self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Each<TopicPartition, ()> {
        self.each(
            Call::new(offsets.keys().cloned(), |_| coordinator(group)),
            |partitions, _| AlterShareGroupOffsetsRequest {
                group_id: group.into(),
                topics: by_topic(
                    partitions.iter().filter_map(|at| {
                        let partition = AlterShareGroupOffsetsRequestPartition {
                            partition_index: at.partition,
                            start_offset: *offsets.get(at)?,
                        };
                        Some((at.topic.as_ref(), partition))
                    }),
                    |topic_name, partitions| AlterShareGroupOffsetsRequestTopic {
                        topic_name: topic_name.into(),
                        partitions,
                    },
                ),
            },
            |_, response| {
                check(
                    subject(group),
                    response.error_code,
                    response.error_message.as_deref(),
                )?;

                let mut responses = Vec::new();
                for topic in &response.responses {
                    for p in &topic.partitions {
                        let message = p.error_message.as_deref();
                        responses.push(about(
                            group,
                            &topic.topic_name,
                            p.partition_index,
                            p.error_code,
                            message,
                        ));
                    }
                }
                Ok(responses)
            },
        )
        .await
    }

    /// Deletes the positions of a share group without members for these topics.
    pub async fn delete_share_group_offsets(
        &self,
        group: &str,
        topics: &[String],
    ) -> Each<String, ()> {
        self.each(
            Call::new(topics.iter().cloned(), |_| coordinator(group)),
            |topics, _| DeleteShareGroupOffsetsRequest {
                group_id: group.into(),
                topics: topics
                    .iter()
                    .map(|topic| DeleteShareGroupOffsetsRequestTopic {
                        topic_name: topic.into(),
                    })
                    .collect(),
            },
            |_, response| {
                check(
                    subject(group),
                    response.error_code,
                    response.error_message.as_deref(),
                )?;
                let responses = response.responses.iter().map(|topic| {
                    let name = topic.topic_name.to_string();
                    let of = format!("{} at topic `{name}`", subject(group));
                    (
                        name,
                        check(of, topic.error_code, topic.error_message.as_deref()),
                    )
                });
                Ok(responses.collect())
            },
        )
        .await
    }
}

/// Returns the response about a partition.
fn about(
    group: &str,
    topic: &str,
    partition: i32,
    code: i16,
    message: Option<&str>,
) -> (TopicPartition, Result<(), Error>) {
    let at = TopicPartition::new(topic, partition);
    let response = check(format!("{} at {at}", subject(group)), code, message);
    (at, response)
}

/// From version 8 on, a request can have many (KIP-709).
fn groups_in_one(version: i16) -> usize {
    if version < 8 { 1 } else { usize::MAX }
}

fn fetch_request<'a>(
    groups: impl Iterator<Item = (&'a str, Option<&'a [TopicPartition]>)>,
    version: i16,
) -> OffsetFetchRequest {
    let mut request = OffsetFetchRequest::default();
    for (group, only) in groups {
        let partitions = only.map(|only| only.iter().map(|at| (at.topic.as_ref(), at.partition)));
        if version < 8 {
            request.group_id = group.into();
            request.topics = partitions.map(|partitions| {
                by_topic(partitions, |name, partition_indexes| {
                    OffsetFetchRequestTopic {
                        name: name.into(),
                        partition_indexes,
                    }
                })
            });
        } else {
            let topics = partitions.map(|partitions| {
                by_topic(partitions, |name, partition_indexes| {
                    OffsetFetchRequestTopics {
                        name: name.into(),
                        partition_indexes,
                        ..Default::default()
                    }
                })
            });
            request.groups.push(OffsetFetchRequestGroup {
                group_id: group.into(),
                topics,
                ..Default::default()
            });
        }
    }
    request
}

fn read_fetched(
    requested: &[String],
    response: &OffsetFetchResponse,
) -> ItemResults<String, GroupOffsets> {
    let mut responses = Vec::new();
    // Before version 8, the response is about one group and does not name it.
    if let ([group], true) = (requested, response.groups.is_empty()) {
        let partitions = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|p| FetchedOffsets {
                at: TopicPartition::new(topic.name.as_str(), p.partition_index),
                code: p.error_code,
                offset: p.committed_offset,
                leader_epoch: p.committed_leader_epoch,
                metadata: p.metadata.as_deref(),
            })
        });
        responses.push((
            group.clone(),
            read_group(group, response.error_code, partitions),
        ));
    }

    for group in &response.groups {
        let partitions = group.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|p| FetchedOffsets {
                at: TopicPartition::new(topic.name.as_str(), p.partition_index),
                code: p.error_code,
                offset: p.committed_offset,
                leader_epoch: p.committed_leader_epoch,
                metadata: p.metadata.as_deref(),
            })
        });
        let name = group.group_id.to_string();
        let result = read_group(&name, group.error_code, partitions);
        responses.push((name, result));
    }
    responses
}

struct FetchedOffsets<'a> {
    at: TopicPartition,
    code: i16,
    offset: i64,
    leader_epoch: i32,
    metadata: Option<&'a str>,
}

fn read_group<'a>(
    group: &str,
    code: i16,
    partitions: impl Iterator<Item = FetchedOffsets<'a>>,
) -> Result<GroupOffsets, Error> {
    check(subject(group), code, None)?;
    let mut offsets = GroupOffsets::default();
    for FetchedOffsets {
        at,
        code,
        offset,
        leader_epoch,
        metadata,
    } in partitions
    {
        match check(format!("{} at {at}", subject(group)), code, None) {
            // Ask for all offsets again when the transaction may have ended.
            Err(error) if error.code() == Some(ErrorCode::UNSTABLE_OFFSET_COMMIT) => {
                return Err(error);
            }
            Err(error) => offsets.failed.push((at, error)),
            Ok(()) if offset >= 0 => {
                let metadata = metadata.unwrap_or_default().to_owned();
                offsets.committed.insert(
                    at,
                    CommittedOffset {
                        offset,
                        leader_epoch,
                        metadata,
                    },
                );
            }
            Ok(()) => {}
        }
    }
    Ok(offsets)
}

fn read_share_offsets(
    group: &DescribeShareGroupOffsetsResponseGroup,
) -> (String, Result<ShareGroupOffsets, Error>) {
    let name = group.group_id.to_string();
    let response = check(
        subject(&name),
        group.error_code,
        group.error_message.as_deref(),
    )
    .map(|()| {
        let mut offsets = ShareGroupOffsets::default();
        for topic in &group.topics {
            for p in &topic.partitions {
                let message = p.error_message.as_deref();
                match about(
                    &name,
                    &topic.topic_name,
                    p.partition_index,
                    p.error_code,
                    message,
                ) {
                    (at, Err(error)) => offsets.failed.push((at, error)),
                    (at, Ok(())) if p.start_offset >= 0 => {
                        let lag = (p.lag >= 0).then_some(p.lag);
                        let offset = ShareGroupOffset {
                            start_offset: p.start_offset,
                            leader_epoch: p.leader_epoch,
                            lag,
                        };
                        offsets.offsets.insert(at, offset);
                    }
                    _ => {}
                }
            }
        }
        offsets
    });
    (name, response)
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::offset_fetch::response::{
        OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
        OffsetFetchResponseTopic, OffsetFetchResponseTopics,
    };

    #[test]
    fn one_group_or_many_by_version() {
        let only = [
            TopicPartition::new("t", 1),
            TopicPartition::new("u", 0),
            TopicPartition::new("t", 0),
        ];
        let old = fetch_request([("g", Some(&only[..]))].into_iter(), 7);
        assert_eq!((old.group_id.as_str(), old.groups.len()), ("g", 0));
        let topics: Vec<_> = old
            .topics
            .unwrap()
            .into_iter()
            .map(|t| (t.name.to_string(), t.partition_indexes))
            .collect();
        assert_eq!(
            topics,
            [("t".to_owned(), vec![1, 0]), ("u".to_owned(), vec![0])]
        );
        assert!(fetch_request([("g", None)].into_iter(), 7).topics.is_none());

        let new = fetch_request([("g", None), ("h", Some(&only[..1]))].into_iter(), 8);
        assert_eq!((new.group_id.as_str(), new.groups.len()), ("", 2));
        assert!(new.groups[0].topics.is_none());
        assert_eq!(
            new.groups[1].topics.as_ref().unwrap()[0].partition_indexes,
            [1]
        );
    }

    /// Partitions 0 to 2: committed at 5, not committed, and with this code.
    fn responses(code: ErrorCode) -> [OffsetFetchResponse; 2] {
        let rows = [(0, 5, 0), (1, -1, 0), (2, -1, code.0)];
        let old = rows.map(|(partition_index, committed_offset, error_code)| {
            OffsetFetchResponsePartition {
                partition_index,
                committed_offset,
                error_code,
                ..Default::default()
            }
        });

        let new = rows.map(|(partition_index, committed_offset, error_code)| {
            OffsetFetchResponsePartitions {
                partition_index,
                committed_offset,
                error_code,
                ..Default::default()
            }
        });

        let old = OffsetFetchResponseTopic {
            name: "t".into(),
            partitions: old.to_vec(),
        };
        let new = OffsetFetchResponseTopics {
            name: "t".into(),
            partitions: new.to_vec(),
            ..Default::default()
        };
        let group = OffsetFetchResponseGroup {
            group_id: "g".into(),
            topics: vec![new],
            ..Default::default()
        };
        [
            OffsetFetchResponse {
                topics: vec![old],
                ..Default::default()
            },
            OffsetFetchResponse {
                groups: vec![group],
                ..Default::default()
            },
        ]
    }

    #[test]
    fn answers_of_either_form_mean_the_same() {
        for response in responses(ErrorCode::TOPIC_AUTHORIZATION_FAILED) {
            let mut read = read_fetched(&["g".to_owned()], &response);
            assert_eq!(read.len(), 1);
            let (group, offsets) = read.remove(0);
            let offsets = offsets.unwrap();
            assert_eq!(group, "g");
            assert_eq!(offsets.committed.len(), 1);
            assert_eq!(offsets.committed[&TopicPartition::new("t", 0)].offset, 5);
            assert_eq!(offsets.failed.len(), 1);
        }
        // What a transaction has not settled is asked for again, as a whole.
        for response in responses(ErrorCode::UNSTABLE_OFFSET_COMMIT) {
            let read = read_fetched(&["g".to_owned()], &response);
            assert!(read[0].1.is_err());
        }
    }
}
