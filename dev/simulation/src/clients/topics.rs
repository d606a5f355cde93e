//! Creates and deletes topics, and changes settings of the main one.
use super::{BROKERS, Client, PARTITIONS, TOPIC};
use crate::scenario::Scenario;
use protocol::{
    CreateTopicsRequest, DeleteTopicsRequest, ErrorCode, IncrementalAlterConfigsRequest,
    create_topics::request::{CreatableTopic, CreatableTopicConfig},
    delete_topics::request::DeleteTopicState,
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
};
use wire::Text;

/// Creates the topic that producers write to, and waits until every node knows it.
pub(super) async fn create_main(client: &mut Client) {
    let scenario = client.shared.seen().scenario;
    let mut throttled = || client.random.pick(&["", "", "*"]);
    let settings = [
        ("min.insync.replicas", "2"),
        (
            "segment.ms",
            if scenario == Scenario::Files {
                "1000"
            } else {
                "4000"
            },
        ),
        (
            "unclean.leader.election.enable",
            if scenario == Scenario::Tail {
                "true"
            } else {
                "false"
            },
        ),
        ("leader.replication.throttled.replicas", throttled()),
        ("follower.replication.throttled.replicas", throttled()),
    ];

    while !create(client, TOPIC, PARTITIONS, &settings).await {
        client.rest(300).await;
    }
    let knows = |topics: &Vec<protocol::metadata::response::MetadataResponseTopic>| {
        topics
            .iter()
            .any(|topic| topic.name.as_deref() == Some(TOPIC))
    };

    loop {
        client.rest(200).await;
        let seen = client.shared.seen();
        if BROKERS
            .iter()
            .all(|node| seen.views.get(node).is_some_and(knows))
        {
            return;
        }
    }
}

pub(super) async fn change(mut client: Client) {
    let mut created = Vec::new();
    for number in 0.. {
        if client.shared.is_over() {
            return;
        }
        client.rest(1500).await;
        match client.random.below(4) {
            0 | 1 => {
                let name = format!("topic-{number}");
                let partitions = 1 + client.random.below(3) as i32;
                if create(&mut client, &name, partitions, &[]).await {
                    client.shared.seen().topics.insert(name.clone(), true);
                    created.push(name);
                }
            }
            2 if !created.is_empty() => {
                let place = client.random.below(created.len() as u64) as usize;
                let name = created.swap_remove(place);
                client.shared.seen().topics.remove(&name);
                if delete(&mut client, &name).await {
                    client.shared.seen().topics.insert(name, false);
                }
            }
            _ => change_setting(&mut client).await,
        }
    }
}

/// Turns replication through the bucket on and off for the main topic.
pub(super) async fn switch_replication(mut client: Client) {
    while !client.shared.is_over() {
        client.rest(2500).await;
        let path = client.random.pick(&["bucket", "bucket", "direct"]);
        set(&mut client, (2, TOPIC), "mainstem.replication", path).await;
    }
}

/// Returns whether the topic exists now.
pub(super) async fn create(
    client: &mut Client,
    name: &str,
    partitions: i32,
    settings: &[(&str, &str)],
) -> bool {
    let setting = |(name, value): &(&str, &str)| CreatableTopicConfig {
        name: Text::from(*name),
        value: Some(Text::from(*value)),
    };
    let tiered = if client.shared.seen().is_tiered {
        crate::tiers::TOPIC_SETTINGS
    } else {
        &[]
    };
    let relayed = client
        .shared
        .seen()
        .has_zones
        .then_some(&("mainstem.replication", "bucket"));
    let topic = CreatableTopic {
        name: Text::from(name),
        num_partitions: partitions,
        replication_factor: 3,
        configs: settings
            .iter()
            .chain(tiered)
            .chain(relayed)
            .map(setting)
            .collect(),
        ..Default::default()
    };

    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 2000,
        ..Default::default()
    };
    let code = client
        .ask_any(&request)
        .await
        .ok()
        .and_then(|answer| Some(answer.topics.first()?.error_code));
    [
        Some(ErrorCode::NONE.0),
        Some(ErrorCode::TOPIC_ALREADY_EXISTS.0),
    ]
    .contains(&code)
}

/// Returns whether the topic is gone.
async fn delete(client: &mut Client, name: &str) -> bool {
    let topic = DeleteTopicState {
        name: Some(Text::from(name)),
        ..Default::default()
    };
    let request = DeleteTopicsRequest {
        topics: vec![topic],
        topic_names: vec![Text::from(name)],
        timeout_ms: 2000,
    };
    let answer = client.ask_any(&request).await;
    answer.is_ok_and(|answer| {
        answer
            .responses
            .first()
            .is_some_and(|topic| topic.error_code == 0)
    })
}

async fn change_setting(client: &mut Client) {
    let value = 3000 + client.random.below(3000);
    // Whether that works is told by the views of the nodes, which must be equal in the end.
    set(client, (2, TOPIC), "segment.ms", &value.to_string()).await;
}

/// Changes a setting of a resource, given by its type and name. Returns whether that has worked.
pub(super) async fn set(
    client: &mut Client,
    (resource_type, name): (i8, &str),
    key: &str,
    value: &str,
) -> bool {
    let config = AlterableConfig {
        name: Text::from(key),
        value: Some(Text::from(value)),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type,
        resource_name: Text::from(name),
        configs: vec![config],
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };
    client
        .ask_any(&request)
        .await
        .is_ok_and(|answer| answer.responses.iter().all(|one| one.error_code == 0))
}
