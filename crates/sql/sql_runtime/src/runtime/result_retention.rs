//! Keeps the results of a stream for as long as their input.
//!
//! Brokers judge a record by its timestamp, and a result has that of its event. So the results of
//! last month's events would go within minutes. A topic that can get such results has a retention
//! that is never reached. Instead, its query notes from time to time where the sink and the
//! sources end. The results before such a checkpoint are deleted when it is older than the brokers'
//! default retention, and the sources no longer have the records before it.
use crate::cluster::{
    interface::{Cluster as _, ClusterError},
    kafka::{KafkaCluster, committed_reader, offsets, partitions_of},
    topic_settings::{prospective_settings, topic_settings, visible_settings},
};
use client::{
    Admin, Cluster, TopicPartition,
    admin::OffsetSpec,
    consumer::{End, Start},
};
use serde::{Deserialize, Serialize};
use sql_catalog::{
    catalog::sink::RETENTION,
    engine::{Insertion, NewTopic},
};
use std::collections::BTreeMap;

/// A thousand years. It is not -1, because whoever sets that wants to keep all results.
pub const LEFT_TO_QUERY: &str = "31536000000000";
/// Kafka's default, for brokers that do not tell theirs.
const WEEK_MS: i64 = 7 * 24 * 3_600_000;
/// How many checkpoints there are within the retention.
const CHECKPOINTS: i64 = 20;

/// Lifts the limit of a new topic if its results could expire before their input.
/// Returns the retention that its writer must then apply.
pub async fn protect_topic(
    cluster: &Cluster,
    topic: &mut NewTopic,
    sources: &[String],
    has_event_times: bool,
) -> Result<Option<i64>, ClusterError> {
    if topic.configs.contains_key(RETENTION) || topic.configs.contains_key("cleanup.policy") {
        return Ok(None);
    }

    let settings = prospective_settings(cluster, topic).await?;
    let default = retention_ms(&topic.name, &settings).unwrap_or(WEEK_MS);
    let mut is_at_risk = has_event_times;
    for source in sources {
        is_at_risk |= may_keep_longer(cluster, source, default).await;
    }
    if !is_at_risk || default < 0 {
        return Ok(None);
    }

    topic
        .configs
        .insert(RETENTION.to_owned(), LEFT_TO_QUERY.to_owned());
    Ok(Some(default))
}

/// Whether a topic can have records that are older than this.
pub async fn may_keep_longer(cluster: &Cluster, topic: &str, age_ms: i64) -> bool {
    match visible_settings(cluster, topic).await {
        // A server that sees no settings could not remove old results either.
        Ok(settings) => {
            retention_ms(topic, &settings).is_some_and(|it| !(0..=age_ms).contains(&it))
        }
        // A broker may not yet know the sink of the previous statement.
        Err(_) => true,
    }
}

/// Warns if the settings do not have the retention.
fn retention_ms(topic: &str, settings: &BTreeMap<String, String>) -> Option<i64> {
    let retention = settings.get(RETENTION).and_then(|it| it.parse().ok());
    if retention.is_none() {
        tracing::warn!(
            "the cluster does not tell the retention of {topic}, so that of a new stream which reads or \
             writes this topic is guessed; RETENTION_MS in its statement chooses one"
        );
    }
    retention
}

/// Removes the old results of one query.
pub struct ResultRetention {
    pub checkpoint_topic: String,
    pub replicas: Option<i16>,
    pub sink: String,
    pub sources: Vec<String>,
    pub retention_ms: i64,
}

/// The value of a record in the topic of checkpoints. Its timestamp says when it was taken.
#[derive(PartialEq, Serialize, Deserialize)]
struct Checkpoint {
    sink: TopicOffsets,
    sources: Vec<TopicOffsets>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct TopicOffsets {
    id: String,
    offsets: Vec<i64>,
}

impl Checkpoint {
    /// Whether the input of all its results is gone, if the topics begin at `starts`.
    fn has_lost_input(&self, starts: &Self) -> bool {
        self.sources
            .iter()
            .zip(&starts.sources)
            .all(|(end, start)| {
                end.id != start.id
                    || end
                        .offsets
                        .iter()
                        .zip(&start.offsets)
                        .all(|(end, start)| end <= start)
            })
    }
}

impl ResultRetention {
    /// Deletes the results that are due, and adds a checkpoint if it is time for one.
    pub async fn check(&self, cluster: &Cluster, now_ms: i64) -> Result<(), ClusterError> {
        let settings = topic_settings(cluster, &self.sink).await?;
        if settings
            .get(RETENTION)
            .is_none_or(|retention| retention != LEFT_TO_QUERY)
        {
            // Somebody has given the topic a retention of its own since.
            return Ok(());
        }

        let kafka = KafkaCluster::new(cluster.clone());
        let configs = [(RETENTION.to_owned(), LEFT_TO_QUERY.to_owned())].into();
        let name = self.checkpoint_topic.clone();
        kafka
            .create_topic(&NewTopic {
                name,
                partitions: 1,
                replicas: self.replicas,
                configs,
            })
            .await?;

        let starts = self.look_up(cluster, OffsetSpec::Earliest).await?;
        let mut consumer = committed_reader(cluster);
        consumer
            .assign_topic(&self.checkpoint_topic, &[], Start::Earliest, End::Latest)
            .await?;
        let mut due = BTreeMap::new();
        let mut last = None;
        while let Some(record) = consumer.next().await? {
            let checkpoint: Checkpoint = serde_json::from_slice(&record.value.unwrap_or_default())
                .map_err(|error| ClusterError(format!("{} is damaged: {error}", record.at)))?;
            if now_ms - record.timestamp >= self.retention_ms
                && checkpoint.sink.id == starts.sink.id
                && checkpoint.has_lost_input(&starts)
            {
                let ends = (0..).zip(&checkpoint.sink.offsets);
                due.extend(
                    ends.map(|(index, end)| (TopicPartition::new(self.sink.as_str(), index), *end)),
                );
                due.insert(record.at, record.offset + 1);
            }
            last = Some((record.timestamp, checkpoint));
        }
        for (_, deleted) in Admin::new(cluster).delete_records(&due).await {
            deleted?;
        }

        let ends = self.look_up(cluster, OffsetSpec::Latest).await?;
        if last.is_none_or(|(time, known)| {
            known != ends && now_ms - time >= self.retention_ms / CHECKPOINTS
        }) {
            let topic = self.checkpoint_topic.clone();
            kafka
                .write(Insertion {
                    topic,
                    timestamp: now_ms,
                    key: None,
                    value: serde_json::to_vec(&ends).ok(),
                })
                .await?;
        }
        Ok(())
    }

    /// The sink comes first, so that the ends of the sources cover the input of all its results.
    async fn look_up(
        &self,
        cluster: &Cluster,
        spec: OffsetSpec,
    ) -> Result<Checkpoint, client::Error> {
        let mut found = Vec::new();
        for topic in std::iter::once(&self.sink).chain(&self.sources) {
            let (id, partitions) = partitions_of(cluster, topic).await?;
            let offsets = offsets(cluster, &partitions, spec)
                .await?
                .into_values()
                .collect();
            found.push(TopicOffsets { id, offsets });
        }
        Ok(Checkpoint {
            sink: found.remove(0),
            sources: found,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use testkit::TestBroker;

    #[tokio::test]
    async fn a_result_goes_when_it_is_old_and_its_input_is_gone() {
        let broker = TestBroker::start();
        let cluster = Cluster::connect(broker.address().to_string())
            .await
            .unwrap();
        let kafka = KafkaCluster::new(cluster.clone());
        let retention = ResultRetention {
            checkpoint_topic: "checkpoints".to_owned(),
            replicas: None,
            sink: "out".to_owned(),
            sources: vec!["in".to_owned()],
            retention_ms: 1000,
        };
        let check = async |now_ms| {
            Box::pin(retention.check(&cluster, now_ms)).await.unwrap();
            retention
                .look_up(&cluster, OffsetSpec::Earliest)
                .await
                .unwrap()
                .sink
                .offsets
        };
        let delete_input = async |before| {
            let offsets = [(TopicPartition::new("in", 0), before)].into();
            Admin::new(&cluster)
                .delete_records(&offsets)
                .await
                .only()
                .unwrap();
        };

        for now_ms in [0, 500] {
            for name in ["in", "out"] {
                let configs = [(RETENTION.to_owned(), LEFT_TO_QUERY.to_owned())].into();
                kafka
                    .create_topic(&NewTopic {
                        name: name.to_owned(),
                        partitions: 1,
                        replicas: None,
                        configs,
                    })
                    .await
                    .unwrap();
                kafka
                    .write(Insertion {
                        topic: name.to_owned(),
                        timestamp: 1,
                        key: None,
                        value: None,
                    })
                    .await
                    .unwrap();
            }
            assert_eq!(check(now_ms).await, [0]);
        }

        delete_input(1).await;
        assert_eq!(check(999).await, [0]);
        assert_eq!(check(9000).await, [1]);
        delete_input(2).await;
        assert_eq!(check(9001).await, [2]);
    }

    #[tokio::test]
    async fn a_source_that_the_broker_does_not_know_yet_may_have_old_records() {
        let broker = TestBroker::start();
        broker.connect().create("usual", 1);

        let cluster = Cluster::connect(broker.address().to_string())
            .await
            .unwrap();
        assert!(!may_keep_longer(&cluster, "usual", WEEK_MS).await);
        assert!(may_keep_longer(&cluster, "unknown", WEEK_MS).await);
    }
}
