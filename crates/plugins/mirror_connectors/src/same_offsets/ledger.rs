//! Reads and writes the [ledger](copies::ledger) of a cluster.
use super::{
    batches::{CommittedBatches, unreadable},
    history::not_committed,
    requests::{Bound, Leader},
};
use client::{
    Admin, Cluster, ErrorCode, Producer, Topic, TopicId,
    admin::{CreateOptions, NewTopic},
    producer,
};
use connect_api::Result;
use connector_support::kafka::failure;
use copies::ledger::{Entry, Ledger, TOPIC};
use records::{DEFAULT_INFLATED_LIMIT, Record};
use std::sync::Arc;
use tokio::sync::{Mutex, OnceCell};

const MAX_REPLICAS: usize = 3;
const SETTINGS: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("segment.bytes", "1048576")];

pub(super) struct LedgerTopic {
    admin: Admin,
    replay: Mutex<Replay>,
    producer: OnceCell<Producer>,
}

#[derive(Default)]
struct Replay {
    /// The topic id and the leader epoch in which `next` is valid.
    log: Option<(TopicId, i32)>,
    next: i64,
    ledger: Ledger,
}

impl LedgerTopic {
    pub(super) fn new(admin: &Admin) -> Self {
        Self {
            admin: admin.clone(),
            replay: Mutex::default(),
            producer: OnceCell::new(),
        }
    }

    /// Returns the latest entries. `topics` are all that the cluster has.
    pub(super) async fn read(&self, topics: &[Arc<Topic>]) -> Result<Ledger> {
        let Some(topic) = topics.iter().find(|it| *it.name == *TOPIC) else {
            return Ok(Ledger::default());
        };
        let leader = Leader::of(topic, 0)?;
        let log = Some((leader.topic_id, leader.epoch));

        let mut replay = self.replay.lock().await;
        if replay.log != log {
            *replay = Replay {
                log,
                ..Replay::default()
            };
        }
        let Replay { next, ledger, .. } = &mut *replay;
        let apply = |record: Record<'_>| ledger.apply(record.value.unwrap_or_default());
        *next = read_to_end(self.admin.cluster(), &leader, *next, apply).await?;
        Ok(ledger.clone())
    }

    pub(super) async fn write(&self, entries: &[Entry]) -> Result<()> {
        let producer = self.producer.get_or_try_init(|| self.create()).await?;
        let mut deliveries = Vec::new();
        for entry in entries {
            let (key, value) = entry.to_record();
            let record = producer::Record {
                topic: TOPIC,
                partition: Some(0),
                timestamp: None,
                key: Some(key.as_bytes()),
                value: Some(&value),
                headers: &[],
            };
            deliveries.push(producer.send(record).await?);
        }

        for delivery in deliveries {
            delivery.wait().await?;
        }
        Ok(())
    }

    async fn create(&self) -> Result<Producer> {
        let cluster = self.admin.cluster();
        let replicas = cluster.metadata().brokers.len().min(MAX_REPLICAS);
        let topic = NewTopic {
            name: TOPIC.to_owned(),
            partitions: Some(1),
            replication_factor: replicas.try_into().ok(),
            configs: SETTINGS
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            ..NewTopic::default()
        };

        match self
            .admin
            .create_topic(&topic, CreateOptions::default())
            .await
        {
            Err(error) if error.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS) => {
                Err(failure(&format!("create the topic {TOPIC}"), error))
            }
            _ => Ok(Producer::new(cluster, producer::Config::default())),
        }
    }
}

/// Reads the batches of a partition from an offset on, and returns the offset after them.
pub(super) async fn read_to_end(
    cluster: &Cluster,
    leader: &Leader,
    from: i64,
    mut apply: impl FnMut(Record<'_>),
) -> Result<i64> {
    let mut next = from.max(leader.offset(cluster, Bound::LogStart).await?);
    let end = leader.offset(cluster, Bound::HighWatermark).await?;
    while next < end {
        let fetched = CommittedBatches::read(leader.fetch(cluster, next).await?, next)?;
        if fetched.next == next {
            return Err(not_committed(next));
        }

        for batch in &fetched.batches {
            for record in &batch.records(DEFAULT_INFLATED_LIMIT).map_err(unreadable)? {
                apply(record.map_err(unreadable)?);
            }
        }
        next = fetched.next;
    }
    Ok(next)
}
