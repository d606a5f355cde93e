//! Asks all nodes for their topics, and checks that each epoch of a partition has one leader.
use super::{BROKERS, Client, MS, Shared, TOPIC};
use protocol::{MetadataRequest, MetadataResponse, metadata::request::MetadataRequestTopic};
use tokio::time::sleep;
use uuid::Uuid;
use wire::Text;

/// Where a partition is.
#[derive(Clone, Copy, Debug)]
pub(super) struct PartitionLocation {
    pub(super) topic_id: Uuid,
    pub(super) leader: i32,
    pub(super) epoch: i32,
}

impl Client {
    /// Returns who leads a partition of the main topic, as some node knows it.
    pub(super) async fn place(&mut self, partition: i32) -> Option<PartitionLocation> {
        self.place_in(TOPIC, partition).await
    }

    pub(super) async fn place_in(
        &mut self,
        topic: &str,
        partition: i32,
    ) -> Option<PartitionLocation> {
        let topic = MetadataRequestTopic {
            name: Some(Text::from(topic)),
            ..Default::default()
        };
        let request = MetadataRequest {
            topics: Some(vec![topic]),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let answer = self.ask_any(&request).await.ok()?;
        note_leaders(&self.shared, &answer);

        let topic = answer
            .topics
            .first()
            .filter(|topic| topic.error_code == 0)?;
        let found = topic
            .partitions
            .iter()
            .find(|found| found.partition_index == partition)?;
        let place = PartitionLocation {
            topic_id: topic.topic_id,
            leader: found.leader_id,
            epoch: found.leader_epoch,
        };
        (place.leader >= 0).then_some(place)
    }
}

/// Keeps the views of all nodes current, until the simulation ends.
pub(super) async fn watch(mut client: Client) {
    let request = MetadataRequest {
        topics: None,
        ..Default::default()
    };
    loop {
        for node in BROKERS {
            let answer = client.ask(node, &request).await;
            let mut topics = match answer {
                Ok(answer) => {
                    note_leaders(&client.shared, &answer);
                    answer.topics
                }
                Err(_) => {
                    client.shared.seen().views.remove(&node);
                    continue;
                }
            };
            topics.sort_by(|a, b| a.name.cmp(&b.name));
            topics
                .iter_mut()
                .for_each(|topic| topic.partitions.sort_by_key(|found| found.partition_index));
            client.shared.seen().views.insert(node, topics);
        }
        sleep(250 * MS).await;
    }
}

fn note_leaders(shared: &Shared, answer: &MetadataResponse) {
    let mut seen = shared.seen();
    for topic in &answer.topics {
        // A broker that is cut off names a likely leader, without an epoch.
        for found in topic
            .partitions
            .iter()
            .filter(|found| found.leader_id >= 0 && found.leader_epoch >= 0)
        {
            let key = (topic.topic_id, found.partition_index, found.leader_epoch);
            let before = *seen.leaders.entry(key).or_insert(found.leader_id);
            if before != found.leader_id {
                let text = format!(
                    "partition {} of {:?} had the leaders {before} and {} in epoch {}",
                    found.partition_index, topic.name, found.leader_id, found.leader_epoch
                );
                seen.violations.push(text);
            }
        }
    }
}
