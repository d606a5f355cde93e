//! Creates the repartition and changelog topics of a streams group, and tells the group how that
//! went.
use crate::{
    api::{audit::ChangeLog, request::RequestContext},
    context::tasks,
};
use group::{
    GroupId,
    streams::{InternalTopic, TopicsCreated},
};
use protocol::{
    CreateTopicsRequest, ErrorCode, Message,
    create_topics::request::{CreatableTopic, CreatableTopicConfig},
};
use std::collections::BTreeMap;
use wire::Text;

const TIMEOUT_MS: i32 = 30_000;
/// The controller refuses a request with too many partitions as a whole.
const PARTITIONS_PER_REQUEST: i32 = 5000;

/// Returns at once. Only one such task runs for a group, and the group asks for the next one if
/// topics are still missing.
pub(super) fn create(
    context: &RequestContext,
    group_id: GroupId,
    topics: BTreeMap<Text, InternalTopic>,
) {
    let context = context.clone();
    tasks::spawn(async move {
        let failures = create_some(&context, &group_id, topics).await;
        let report = TopicsCreated {
            group_id: group_id.clone(),
            failures,
        };
        // If the coordinator has moved, the new one makes its own attempt.
        let _ = context.services().groups.execute(&group_id, report).await;
    });
}

async fn create_some(
    context: &RequestContext,
    group_id: &GroupId,
    topics: BTreeMap<Text, InternalTopic>,
) -> Vec<(Text, String)> {
    let denied: Vec<_> = {
        let access = context.access();
        let why = "the member may not create it; allow CREATE on the topic";
        topics
            .keys()
            .filter(|name| access.require_creation(name).is_err())
            .map(|name| (name.clone(), why.to_owned()))
            .collect()
    };

    if !denied.is_empty() {
        return denied;
    }
    let mut partitions = 0;
    let first = topics.into_iter().take_while(|(_, topic)| {
        let is_first = partitions == 0;
        partitions += topic.partitions;
        is_first || partitions <= PARTITIONS_PER_REQUEST
    });
    let request = CreateTopicsRequest {
        topics: first.map(creatable).collect(),
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };
    let version = *CreateTopicsRequest::VERSIONS.end();
    let mut log =
        ChangeLog::of_automatic_creation(context, request.topics.iter().map(|topic| &topic.name));
    let response = context
        .services()
        .topic_creator
        .create(Some(context.requester()), request, version, None)
        .await;
    let results: Vec<_> = response
        .topics
        .iter()
        .map(|topic| (topic.name.clone(), ErrorCode(topic.error_code)))
        .collect();
    log.set_creation_results(&results);

    let mut failures = Vec::new();
    for topic in response.topics {
        match ErrorCode(topic.error_code) {
            ErrorCode::NONE => {
                tracing::info!(group = %group_id, topic = %topic.name, "topic created for a streams group");
            }
            ErrorCode::TOPIC_ALREADY_EXISTS => {}
            code => {
                let reason = topic
                    .error_message
                    .map_or_else(|| code.to_string(), String::from);
                tracing::debug!(group = %group_id, topic = %topic.name, reason, "topic of a streams group not created");
                failures.push((topic.name, reason));
            }
        }
    }
    failures
}

fn creatable((name, topic): (Text, InternalTopic)) -> CreatableTopic {
    let configs = topic
        .configs
        .into_iter()
        .map(|(name, value)| CreatableTopicConfig {
            name,
            value: Some(value),
        });
    CreatableTopic {
        name,
        num_partitions: topic.partitions,
        replication_factor: if topic.replication_factor == 0 {
            -1
        } else {
            topic.replication_factor
        },
        configs: configs.collect(),
        ..Default::default()
    }
}
