//! A consumer that commits its offset with a coordinator, and asks for it again.
use super::{Client, TOPIC};
use history::Event;
use protocol::{
    FindCoordinatorRequest, OffsetCommitRequest, OffsetFetchRequest,
    offset_commit::request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_fetch::request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics},
};
use uuid::Uuid;
use wire::Text;

#[derive(Clone, Copy)]
pub(super) struct Group {
    name: &'static str,
    /// Its number in the history.
    number: u32,
    /// After this offset it only asks.
    last_offset: i64,
}

pub(super) const BUSY: Group = Group {
    name: "group",
    number: 1,
    last_offset: i64::MAX,
};
/// No later commit hides the loss of its last one.
pub(super) const QUIET: Group = Group {
    name: QUIET_GROUP,
    number: 2,
    last_offset: 2,
};
pub(crate) const QUIET_GROUP: &str = "quiet";

pub(super) async fn commit(mut client: Client, group: Group) {
    let mut offset = 0;
    while !client.shared.is_over() {
        client.rest(400).await;
        let Some(place) = client.place(0).await else {
            continue;
        };
        let Some(coordinator) = coordinator(&mut client, group).await else {
            continue;
        };

        if client.random.one_in(3) || offset == group.last_offset {
            if let Some(found) = fetch(&mut client, group, coordinator, place.topic_id).await {
                let offset = (found >= 0).then_some(found);
                tracing::debug!(coordinator, ?offset, "an offset was asked for");
                client.shared.event(Event::OffsetFetched {
                    group: group.number,
                    partition: 0,
                    offset,
                });
            }
        } else {
            offset += 1;
            let acknowledged = send(&mut client, group, coordinator, place.topic_id, offset).await;
            tracing::debug!(coordinator, offset, acknowledged, "an offset was committed");
            client.shared.event(Event::OffsetCommitted {
                group: group.number,
                partition: 0,
                offset,
                acknowledged,
            });
        }
    }
}

/// Asks from the first moment, so that the topic of the offsets is created while brokers may still
/// be missing.
pub(super) async fn look_for_coordinator(mut client: Client) {
    while coordinator(&mut client, BUSY).await.is_none() && !client.shared.is_over() {
        client.rest(400).await;
    }
}

pub(super) async fn coordinator(client: &mut Client, group: Group) -> Option<i32> {
    let request = FindCoordinatorRequest {
        coordinator_keys: vec![Text::from(group.name)],
        ..Default::default()
    };
    let found = client
        .ask_any(&request)
        .await
        .ok()?
        .coordinators
        .into_iter()
        .next()?;
    (found.error_code == 0).then_some(found.node_id)
}

pub(super) async fn send(
    client: &mut Client,
    group: Group,
    coordinator: i32,
    topic_id: Uuid,
    offset: i64,
) -> bool {
    let committed = OffsetCommitRequestPartition {
        partition_index: 0,
        committed_offset: offset,
        committed_metadata: Some(Text::default()),
        ..Default::default()
    };
    let topic = OffsetCommitRequestTopic {
        name: Text::from(TOPIC),
        topic_id,
        partitions: vec![committed],
    };
    let request = OffsetCommitRequest {
        group_id: Text::from(group.name),
        topics: vec![topic],
        ..Default::default()
    };
    let answer = client.ask(coordinator, &request).await;
    let is_done = |answer: protocol::OffsetCommitResponse| {
        answer
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .all(|partition| partition.error_code == 0)
    };
    answer.is_ok_and(is_done)
}

/// Returns the committed offset, or -1 if the coordinator knows none.
pub(super) async fn fetch(
    client: &mut Client,
    group: Group,
    coordinator: i32,
    topic_id: Uuid,
) -> Option<i64> {
    let topic = OffsetFetchRequestTopics {
        name: Text::from(TOPIC),
        topic_id,
        partition_indexes: vec![0],
    };
    let group = OffsetFetchRequestGroup {
        group_id: Text::from(group.name),
        topics: Some(vec![topic]),
        ..Default::default()
    };
    let request = OffsetFetchRequest {
        groups: vec![group],
        ..Default::default()
    };
    let group = client
        .ask(coordinator, &request)
        .await
        .ok()?
        .groups
        .into_iter()
        .next()?;

    let partition = group.topics.first()?.partitions.first()?;
    (group.error_code == 0 && partition.error_code == 0).then_some(partition.committed_offset)
}
