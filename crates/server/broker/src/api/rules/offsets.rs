//! Requests about the offsets of groups. They need a permission on the group, and one on each
//! topic.
use super::{
    Access, Auditor, Rule, Ruling, amend, each, message, permission, refused, require_topic,
    take_refused,
};
use crate::api::{
    audit,
    handlers::{offset_commit as commit_handler, txn_offset_commit as txn_handler},
};
use base::TopicId;
use protocol::*;
use wire::Text;

const SEVERAL_GROUPS_FROM_VERSION: i16 = 8;
const FETCH_BY_ID_FROM_VERSION: i16 = 10;

/// Rules on the topics of a commit. If `$allowed` is an error, all of them get it.
macro_rules! committed_topics {
    ($request:ident, $access:ident, $allowed:ident, $handler:ident, $topic:ident, $partition:ident) => {{
        let ruling = each(
            &mut $request.topics,
            |response: &mut Self::Response| &mut response.topics,
            |topic| {
                let (read, ids_from) = (permission!(Read on Topic), $handler::TOPIC_IDS_FROM_VERSION);
                let named = (&*topic.name, topic.topic_id);
                let code = $allowed.and_then(|()| require_topic($access, read, ids_from, named)).err()?;
                let partitions = topic.partitions.iter();
                let partitions = partitions.map(|sent| refused!($partition, code, partition_index: sent.partition_index));
                Some($topic { name: topic.name.clone(), topic_id: topic.topic_id, partitions: partitions.collect() })
            },
        );
        unless_denied($allowed, ruling)
    }};
}

impl Rule for OffsetCommitRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<OffsetCommitResponse> {
        use offset_commit::response::{
            OffsetCommitResponsePartition as Partition, OffsetCommitResponseTopic as Topic,
        };
        let group = access.require(permission!(Read on Group), &self.group_id);
        committed_topics!(self, access, group, commit_handler, Topic, Partition)
    }
}

impl Rule for TxnOffsetCommitRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<TxnOffsetCommitResponse> {
        use txn_offset_commit::response::{
            TxnOffsetCommitResponsePartition as Partition, TxnOffsetCommitResponseTopic as Topic,
        };
        let transaction = access.require(
            permission!(Write on TransactionalId),
            &self.transactional_id,
        );
        let both =
            transaction.and_then(|()| access.require(permission!(Read on Group), &self.group_id));
        committed_topics!(self, access, both, txn_handler, Topic, Partition)
    }
}

/// A commit without topics has no place for an error, and must not reach the group either.
fn unless_denied<R: Default>(allowed: Result<(), ErrorCode>, ruling: Ruling<R>) -> Ruling<R> {
    ruling.and_then(|amendment| allowed.map(|()| amendment).map_err(|_| R::default()))
}

/// Topics that the sender has named get an error. From a list of all topics, those that it may not
/// describe are left out.
impl Rule for OffsetFetchRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<OffsetFetchResponse> {
        use offset_fetch::response::{
            OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
        };
        if access.context.version() < SEVERAL_GROUPS_FROM_VERSION {
            return fetch_one_group(self, access);
        }

        let refused_groups = take_refused(&mut self.groups, |group| {
            let code = access
                .require(permission!(Describe on Group), &group.group_id)
                .err()?;
            Some(refused!(OffsetFetchResponseGroup, code, group_id: group.group_id.clone()))
        });
        let describe = permission!(Describe on Topic);
        let ids_from = FETCH_BY_ID_FROM_VERSION;
        let refuse = |topic: &offset_fetch::request::OffsetFetchRequestTopics| {
            let code =
                require_topic(access, describe, ids_from, (&topic.name, topic.topic_id)).err()?;
            let partitions = topic.partition_indexes.iter().map(|index| {
                refused!(OffsetFetchResponsePartitions, code, partition_index: *index, committed_offset: -1, metadata: Some(Text::default()))
            });
            Some(OffsetFetchResponseTopics {
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                partitions: partitions.collect(),
            })
        };

        let refused_topics: Vec<_> = self
            .groups
            .iter_mut()
            .map(|group| {
                group
                    .topics
                    .as_mut()
                    .map(|topics| take_refused(topics, refuse))
            })
            .collect();
        amend(move |access, response: &mut OffsetFetchResponse| {
            // The handler keeps the order of groups, and fills in names also where the version has
            // only ids.
            for (group, refused) in response.groups.iter_mut().zip(refused_topics) {
                match refused {
                    None => group
                        .topics
                        .retain(|topic| access.has(describe, &topic.name)),
                    Some(refused) if group.error_code == ErrorCode::NONE.0 => {
                        group.topics.extend(refused);
                    }
                    Some(_) => {}
                }
            }
            response.groups.extend(refused_groups);
        })
    }
}

fn fetch_one_group(
    request: &mut OffsetFetchRequest,
    access: &Access<'_>,
) -> Ruling<OffsetFetchResponse> {
    use offset_fetch::response::{OffsetFetchResponsePartition, OffsetFetchResponseTopic};
    let group = access.require(permission!(Describe on Group), &request.group_id);

    // Version 1 has no error for the group, so every partition says it.
    let has_group_error = access.context.version() >= 2;
    if let (Err(code), true) = (group, has_group_error) {
        return Err(refused!(OffsetFetchResponse, code));
    }

    let refused = request.topics.as_mut().map(|topics| {
        take_refused(topics, |topic| {
            let code = group.and_then(|()| access.require(permission!(Describe on Topic), &topic.name)).err()?;
            let partitions = topic.partition_indexes.iter().map(|index| {
                refused!(OffsetFetchResponsePartition, code, partition_index: *index, committed_offset: -1, metadata: Some(Text::default()))
            });
            Some(OffsetFetchResponseTopic { name: topic.name.clone(), partitions: partitions.collect() })
        })
    });

    if let Err(code) = group {
        return Err(refused!(OffsetFetchResponse, code, topics: refused.unwrap_or_default()));
    }
    amend(
        move |access, response: &mut OffsetFetchResponse| match refused {
            None => response
                .topics
                .retain(|topic| access.has(permission!(Describe on Topic), &topic.name)),
            Some(_) if has_group_error && response.error_code != ErrorCode::NONE.0 => {}
            Some(refused) => response.topics.extend(refused),
        },
    )
}

impl Rule for OffsetDeleteRequest {
    const AUDITOR: Option<Auditor<Self>> = Some(audit::OFFSET_DELETE);

    fn check(&mut self, access: &Access<'_>) -> Ruling<OffsetDeleteResponse> {
        use offset_delete::response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
        let group = access.require(permission!(Delete on Group), &self.group_id);
        group.map_err(|code| refused!(OffsetDeleteResponse, code))?;
        each(
            &mut self.topics,
            |response: &mut OffsetDeleteResponse| &mut response.topics,
            |topic| {
                let code = access
                    .require(permission!(Read on Topic), &topic.name)
                    .err()?;
                let partitions = topic.partitions.iter().map(|sent| refused!(OffsetDeleteResponsePartition, code, partition_index: sent.partition_index));
                Some(OffsetDeleteResponseTopic {
                    name: topic.name.clone(),
                    partitions: partitions.collect(),
                })
            },
        )
    }
}

impl Rule for DescribeShareGroupOffsetsRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<DescribeShareGroupOffsetsResponse> {
        use describe_share_group_offsets::{
            request::DescribeShareGroupOffsetsRequestTopic as RequestTopic,
            response::{
                DescribeShareGroupOffsetsResponseGroup as Group,
                DescribeShareGroupOffsetsResponsePartition as Partition,
                DescribeShareGroupOffsetsResponseTopic as Topic,
            },
        };

        let refused_groups = take_refused(&mut self.groups, |group| {
            let code = access
                .require(permission!(Describe on Group), &group.group_id)
                .err()?;
            Some(
                refused!(Group, code, group_id: group.group_id.clone(), error_message: message(code)),
            )
        });

        let refuse = |topic: &RequestTopic| {
            let code = access
                .require(permission!(Describe on Topic), &topic.topic_name)
                .err()?;
            let partitions = topic.partitions.iter().map(|index| {
                refused!(Partition, code, partition_index: *index, start_offset: -1, error_message: message(code))
            });
            Some(Topic {
                topic_name: topic.topic_name.clone(),
                topic_id: TopicId::NONE.0,
                partitions: partitions.collect(),
            })
        };

        let refused_topics: Vec<_> = self
            .groups
            .iter_mut()
            .map(|group| {
                group
                    .topics
                    .as_mut()
                    .map(|topics| take_refused(topics, refuse))
            })
            .collect();
        amend(
            move |access, response: &mut DescribeShareGroupOffsetsResponse| {
                for (group, refused) in response.groups.iter_mut().zip(refused_topics) {
                    match refused {
                        None => group.topics.retain(|topic| {
                            access.has(permission!(Describe on Topic), &topic.topic_name)
                        }),
                        Some(refused) if group.error_code == ErrorCode::NONE.0 => {
                            group.topics.extend(refused);
                        }
                        Some(_) => {}
                    }
                }
                response.groups.extend(refused_groups);
            },
        )
    }
}

impl Rule for AlterShareGroupOffsetsRequest {
    const AUDITOR: Option<Auditor<Self>> = Some(audit::ALTER_SHARE_GROUP_OFFSETS);

    fn check(&mut self, access: &Access<'_>) -> Ruling<AlterShareGroupOffsetsResponse> {
        use alter_share_group_offsets::response::{
            AlterShareGroupOffsetsResponsePartition as Partition,
            AlterShareGroupOffsetsResponseTopic as Topic,
        };
        let group = access.require(permission!(Read on Group), &self.group_id);
        group.map_err(
            |code| refused!(AlterShareGroupOffsetsResponse, code, error_message: message(code)),
        )?;
        each(
            &mut self.topics,
            |response: &mut AlterShareGroupOffsetsResponse| &mut response.responses,
            |topic| {
                let code = access
                    .require(permission!(Read on Topic), &topic.topic_name)
                    .err()?;
                let partitions = topic.partitions.iter().map(|sent| refused!(Partition, code, partition_index: sent.partition_index, error_message: message(code)));
                Some(Topic {
                    topic_name: topic.topic_name.clone(),
                    topic_id: TopicId::NONE.0,
                    partitions: partitions.collect(),
                })
            },
        )
    }
}

impl Rule for DeleteShareGroupOffsetsRequest {
    const AUDITOR: Option<Auditor<Self>> = Some(audit::DELETE_SHARE_GROUP_OFFSETS);

    fn check(&mut self, access: &Access<'_>) -> Ruling<DeleteShareGroupOffsetsResponse> {
        use delete_share_group_offsets::response::DeleteShareGroupOffsetsResponseTopic as Topic;
        let group = access.require(permission!(Delete on Group), &self.group_id);
        group.map_err(
            |code| refused!(DeleteShareGroupOffsetsResponse, code, error_message: message(code)),
        )?;
        each(
            &mut self.topics,
            |response: &mut DeleteShareGroupOffsetsResponse| &mut response.responses,
            |topic| {
                let code = access
                    .require(permission!(Read on Topic), &topic.topic_name)
                    .err()?;
                Some(
                    refused!(Topic, code, topic_name: topic.topic_name.clone(), error_message: message(code)),
                )
            },
        )
    }
}
