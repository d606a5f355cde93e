//! Changes of topics and groups. Records and the commits of members are data, and are not audited.
use super::{
    Auditor, Change, change, cluster::setting, group, list, partition, set_by_resource, topic,
    unless,
};
use ::metadata::ConfigResourceType;
use base::TopicId;
use protocol::*;

pub(crate) const CREATE_TOPICS: Auditor<CreateTopicsRequest> = Auditor {
    changes: |request| {
        let changes = request.topics.iter().map(|new| {
            let kind = ConfigResourceType::Topic.to_wire();
            change(
                topic(&new.name),
                list(
                    new.configs
                        .iter()
                        .map(|config| setting(kind, &config.name, config.value.as_ref())),
                ),
            )
        });
        unless(request.validate_only, changes)
    },
    results: |response, changes| {
        set_by_resource(
            changes,
            0,
            response
                .topics
                .iter()
                .map(|result| (topic(&result.name), result.error_code)),
        );
    },
};

pub(crate) const CREATE_PARTITIONS: Auditor<CreatePartitionsRequest> = Auditor {
    changes: |request| {
        let changes = request
            .topics
            .iter()
            .map(|grown| change(topic(&grown.name), format!("{} partitions", grown.count)));
        unless(request.validate_only, changes)
    },
    results: |response, changes| {
        set_by_resource(
            changes,
            0,
            response
                .results
                .iter()
                .map(|result| (topic(&result.name), result.error_code)),
        );
    },
};

fn deleted_topic(name: Option<&str>, id: uuid::Uuid) -> Change {
    let id = Some(TopicId(id)).filter(|id| !id.is_none());
    change(
        topic(name.unwrap_or_default()),
        id.map(|id| format!("id {id}")).unwrap_or_default(),
    )
}

/// The response has the names of topics that were deleted by id.
pub(crate) const DELETE_TOPICS: Auditor<DeleteTopicsRequest> = Auditor {
    changes: |request| {
        let by_name = request
            .topic_names
            .iter()
            .map(|name| deleted_topic(Some(name), TopicId::NONE.0));
        by_name
            .chain(
                request
                    .topics
                    .iter()
                    .map(|old| deleted_topic(old.name.as_deref(), old.topic_id)),
            )
            .collect()
    },
    results: |response, changes| {
        let results = response.responses.iter().map(|result| Change {
            result: Some(ErrorCode(result.error_code)),
            ..deleted_topic(result.name.as_deref(), result.topic_id)
        });
        *changes = results.collect();
    },
};

pub(crate) const DELETE_RECORDS: Auditor<DeleteRecordsRequest> = Auditor {
    changes: |request| {
        let changes = request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|cut| {
                change(
                    partition(&topic.name, cut.partition_index),
                    format!("before offset {}", cut.offset),
                )
            })
        });
        changes.collect()
    },
    results: |response, changes| {
        let results = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|result| {
                (
                    partition(&topic.name, result.partition_index),
                    result.error_code,
                )
            })
        });
        set_by_resource(changes, 0, results);
    },
};

pub(crate) const DELETE_GROUPS: Auditor<DeleteGroupsRequest> = Auditor {
    changes: |request| {
        request
            .groups_names
            .iter()
            .map(|id| change(group(id), ""))
            .collect()
    },
    results: |response, changes| {
        set_by_resource(
            changes,
            0,
            response
                .results
                .iter()
                .map(|result| (group(&result.group_id), result.error_code)),
        );
    },
};

/// The one change of a request about the offsets of a group has happened if it has for some
/// partition.
fn set_any(changes: &mut [Change], code: i16, parts: impl Iterator<Item = i16>) {
    let best = parts.min_by_key(|code| {
        (
            *code != ErrorCode::NONE.0,
            *code != ErrorCode::REQUEST_TIMED_OUT.0,
        )
    });
    super::set_all(
        changes,
        best.filter(|_| code == ErrorCode::NONE.0).unwrap_or(code),
    );
}

pub(crate) const OFFSET_DELETE: Auditor<OffsetDeleteRequest> = Auditor {
    changes: |request| {
        vec![change(
            group(&request.group_id),
            list(request.topics.iter().map(|topic| &topic.name)),
        )]
    },
    results: |response, changes| {
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        set_any(
            changes,
            response.error_code,
            partitions.map(|result| result.error_code),
        );
    },
};

pub(crate) const ALTER_SHARE_GROUP_OFFSETS: Auditor<AlterShareGroupOffsetsRequest> = Auditor {
    changes: |request| {
        vec![change(
            group(&request.group_id),
            list(request.topics.iter().map(|topic| &topic.topic_name)),
        )]
    },
    results: |response, changes| {
        let partitions = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions);
        set_any(
            changes,
            response.error_code,
            partitions.map(|result| result.error_code),
        );
    },
};

pub(crate) const DELETE_SHARE_GROUP_OFFSETS: Auditor<DeleteShareGroupOffsetsRequest> = Auditor {
    changes: |request| {
        vec![change(
            group(&request.group_id),
            list(request.topics.iter().map(|topic| &topic.topic_name)),
        )]
    },
    results: |response, changes| {
        set_any(
            changes,
            response.error_code,
            response.responses.iter().map(|result| result.error_code),
        );
    },
};
