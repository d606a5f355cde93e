//! Requests about topics and their records.
use super::{Access, Auditor, Rule, Ruling, and_filter, each, message, permission, refused};
use crate::api::{audit, handlers};
use base::TopicId;
use protocol::*;
use wire::{RecordBytes, Text};

/// Their handlers check each topic.
macro_rules! checked_by_handler {
    ($($request:ident),*) => {$(
        impl Rule for $request {
            fn check(&mut self, _: &Access<'_>) -> Ruling<Self::Response> {
                Ok(None)
            }
        }
    )*};
}

checked_by_handler!(MetadataRequest, DescribeTopicPartitionsRequest);

/// Nodes need ClusterAction. The handler checks the topics of a consumer, because they are in its
/// session.
impl Rule for FetchRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<FetchResponse> {
        use fetch::response::{FetchableTopicResponse, PartitionData};
        let is_for_metadata = access.context.connection.is_for_controllers;
        if !is_for_metadata && handlers::fetch::follower(access.context, self).is_none() {
            return Ok(None);
        }

        let Err(denied) = access.require_on_cluster(permission!(ClusterAction on Cluster)) else {
            return Ok(None);
        };
        let version = access.context.version();
        let (whole, each) = match is_for_metadata {
            true if version >= handlers::fetch::TOPIC_IDS_FROM_VERSION => {
                return Err(refused!(FetchResponse, denied));
            }
            true => (denied, denied),
            // An incremental fetch may name nothing. The error makes the follower begin anew, with
            // a request that does.
            false if self.session_epoch > 0 => (
                ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
                ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ),
            false => (ErrorCode::NONE, ErrorCode::TOPIC_AUTHORIZATION_FAILED),
        };

        let topics = self.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|wanted| {
                refused!(PartitionData, each,
                    partition_index: wanted.partition, high_watermark: -1, records: Some(RecordBytes::new()))
            });
            FetchableTopicResponse {
                topic: topic.topic.clone(),
                topic_id: topic.topic_id,
                partitions: partitions.collect(),
            }
        });
        Err(refused!(FetchResponse, whole, responses: topics.collect()))
    }
}

impl Rule for ListOffsetsRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<ListOffsetsResponse> {
        use list_offsets::response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
        // A follower may read all records, and needs their offsets to catch up.
        if self.replica_id >= 0 && access.has_on_cluster(permission!(ClusterAction on Cluster)) {
            return Ok(None);
        }

        each(
            &mut self.topics,
            |response: &mut ListOffsetsResponse| &mut response.topics,
            |topic| {
                let code = access
                    .require(permission!(Describe on Topic), &topic.name)
                    .err()?;
                let partitions = topic.partitions.iter().map(|wanted| refused!(ListOffsetsPartitionResponse, code, partition_index: wanted.partition_index));
                Some(ListOffsetsTopicResponse {
                    name: topic.name.clone(),
                    partitions: partitions.collect(),
                })
            },
        )
    }
}

impl Rule for OffsetForLeaderEpochRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<OffsetForLeaderEpochResponse> {
        use offset_for_leader_epoch::response::{EpochEndOffset, OffsetForLeaderTopicResult};
        if access.has_on_cluster(permission!(ClusterAction on Cluster)) {
            return Ok(None);
        }

        each(
            &mut self.topics,
            |response: &mut OffsetForLeaderEpochResponse| &mut response.topics,
            |topic| {
                let code = access
                    .require(permission!(Describe on Topic), &topic.topic)
                    .err()?;
                let partitions = topic
                    .partitions
                    .iter()
                    .map(|wanted| refused!(EpochEndOffset, code, partition: wanted.partition));
                Some(OffsetForLeaderTopicResult {
                    topic: topic.topic.clone(),
                    partitions: partitions.collect(),
                })
            },
        )
    }
}

impl Rule for DescribeProducersRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<DescribeProducersResponse> {
        use describe_producers::response::{PartitionResponse, TopicResponse};
        each(
            &mut self.topics,
            |response: &mut DescribeProducersResponse| &mut response.topics,
            |topic| {
                let code = access
                    .require(permission!(Read on Topic), &topic.name)
                    .err()?;
                let partitions = topic.partition_indexes.iter().map(|index| refused!(PartitionResponse, code, partition_index: *index, error_message: message(code)));
                Some(TopicResponse {
                    name: topic.name.clone(),
                    partitions: partitions.collect(),
                })
            },
        )
    }
}

impl Rule for DeleteRecordsRequest {
    const AUDITOR: Option<Auditor<Self>> = Some(audit::DELETE_RECORDS);

    fn check(&mut self, access: &Access<'_>) -> Ruling<DeleteRecordsResponse> {
        use delete_records::response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
        each(
            &mut self.topics,
            |response: &mut DeleteRecordsResponse| &mut response.topics,
            |topic| {
                let code = access
                    .require(permission!(Delete on Topic), &topic.name)
                    .err()?;
                let partitions = topic.partitions.iter().map(|wanted| {
                refused!(DeleteRecordsPartitionResult, code, partition_index: wanted.partition_index, low_watermark: -1)
            });
                Some(DeleteRecordsTopicResult {
                    name: topic.name.clone(),
                    partitions: partitions.collect(),
                })
            },
        )
    }
}

impl Rule for CreateTopicsRequest {
    const AUDITOR: Option<Auditor<Self>> = Some(audit::CREATE_TOPICS);

    fn check(&mut self, access: &Access<'_>) -> Ruling<CreateTopicsResponse> {
        use create_topics::response::CreatableTopicResult;
        let ruling = each(
            &mut self.topics,
            |response: &mut CreateTopicsResponse| &mut response.topics,
            |topic| {
                let code = access.require_creation(&topic.name).err()?;
                Some(
                    refused!(CreatableTopicResult, code, name: topic.name.clone(), error_message: message(code)),
                )
            },
        );
        and_filter(ruling, |access, response| {
            for topic in response
                .topics
                .iter_mut()
                .filter(|topic| topic.error_code == ErrorCode::NONE.0)
            {
                if !access.has(permission!(DescribeConfigs on Topic), &topic.name) {
                    topic.topic_config_error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED.0;
                    (
                        topic.num_partitions,
                        topic.replication_factor,
                        topic.configs,
                    ) = (-1, -1, Some(Vec::new()));
                }
            }
        })
    }
}

impl Rule for CreatePartitionsRequest {
    const AUDITOR: Option<Auditor<Self>> = Some(audit::CREATE_PARTITIONS);

    fn check(&mut self, access: &Access<'_>) -> Ruling<CreatePartitionsResponse> {
        use create_partitions::response::CreatePartitionsTopicResult;
        each(
            &mut self.topics,
            |response: &mut CreatePartitionsResponse| &mut response.results,
            |topic| {
                let code = access
                    .require(permission!(Alter on Topic), &topic.name)
                    .err()?;
                Some(
                    refused!(CreatePartitionsTopicResult, code, name: topic.name.clone(), error_message: message(code)),
                )
            },
        )
    }
}

impl Rule for DeleteTopicsRequest {
    const AUDITOR: Option<Auditor<Self>> = Some(audit::DELETE_TOPICS);

    fn check(&mut self, access: &Access<'_>) -> Ruling<DeleteTopicsResponse> {
        use delete_topics::response::DeletableTopicResult;
        let image = access.context.node().image();
        let may_delete_all = access.has_on_cluster(permission!(Delete on Cluster));
        let needs_no_check =
            |name: &str| may_delete_all && access.context.node().audit_topic_named(name).is_none();
        let result = |name, id, code: ErrorCode| refused!(DeletableTopicResult, code, name: name, topic_id: id, error_message: message(code));
        let by_name = |name: &Text| {
            if needs_no_check(name) {
                return None;
            }
            let code = match access.require(permission!(Describe on Topic), name) {
                Ok(())
                    if image.topic_id(name).is_none()
                        && !access.has(permission!(Delete on Topic), name) =>
                {
                    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
                }
                described => described
                    .and_then(|()| access.require(permission!(Delete on Topic), name))
                    .err()?,
            };
            Some(result(Some(name.clone()), TopicId::NONE.0, code))
        };

        let list: fn(&mut DeleteTopicsResponse) -> &mut Vec<_> = |response| &mut response.responses;
        // A version has one of the two lists.
        if self.topics.is_empty() {
            return each(&mut self.topic_names, list, by_name);
        }

        each(&mut self.topics, list, |topic| {
            match (&topic.name, TopicId(topic.topic_id)) {
                (Some(name), id) if id.is_none() => by_name(name),
                (_, id) if needs_no_check(image.topic(id).map_or("", |topic| &*topic.name)) => None,
                (None, id) if !id.is_none() => {
                    let code = access
                        .require_by_id(permission!(Delete on Topic), id)
                        .err()?;
                    let name = image.topic(id).map(|topic| topic.name.clone());
                    Some(result(
                        name.filter(|name| access.has(permission!(Describe on Topic), name)),
                        id.0,
                        code,
                    ))
                }
                (name, id) => Some(result(name.clone(), id.0, ErrorCode::INVALID_REQUEST)),
            }
        })
    }
}
