//! Confirms the topics of a read, and lists the end of their journal, with one Fetch for each leader.
//!
//! A Fetch names a topic by its id, and a partition by its leader epoch, which every restore raises.
//! So an answer without an error proves all that [`Log::check_identity`] does. A probe decides
//! nothing else: after any surprise, the reader asks in the usual way, which finds the cause.
use crate::{log::Log, log_id};
use client::{
    NodeId, OnUnknownTopic, Topic,
    protocol::{
        FetchRequest,
        fetch::request::{FetchPartition, FetchTopic},
    },
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The cached leader of a table may be gone without a sign, and a reader can do without it.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(2);

const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 13;
const READ_COMMITTED: i8 = 1;

/// What a reader knows of one log.
#[derive(Debug)]
pub(crate) struct KnownLog {
    pub log: Log,
    /// The reader still needs the records from here on.
    pub position: i64,
    /// Where it probably ends, so that the answer has no records.
    pub end: i64,
}

/// Returns the leader epoch of a log in the client's metadata.
pub(crate) async fn leader_epoch(log: &Log) -> Option<i32> {
    Some(cached_topic(log).await?.partition(0)?.leader_epoch)
}

/// Returns the journal's last stable offset, if all logs are still the known ones.
///
/// A new leader can answer a Fetch with an earlier offset than its predecessor has, while it refuses
/// ListOffsets (KIP-207). So the journal must be in `listed_epoch`, in which a listing has succeeded.
pub(crate) async fn stable_end(
    journal: KnownLog,
    listed_epoch: i32,
    tables: Vec<KnownLog>,
) -> Option<i64> {
    let cluster = journal.log.cluster.clone();
    let journal_topic = latest_topic(&journal.log).await?;
    if journal_topic.partition(0)?.leader_epoch != listed_epoch {
        return None;
    }

    let journal_id = journal_topic.id.0;
    let mut logs = vec![(journal_topic, journal)];
    for table in tables {
        logs.push((cached_topic(&table.log).await?, table));
    }

    let mut end = None;
    for (leader, request) in requests(&logs)? {
        let broker = cluster.node(leader).await.ok()?;
        let version = broker.version_of::<FetchRequest>(i16::MAX).ok()?;
        if version < FIRST_VERSION_WITH_TOPIC_IDS {
            return None;
        }

        let response = broker.request_in(&request, version).await.ok()?;
        for asked in &request.topics {
            let id = asked.topic_id;
            let answer = response.responses.iter().find(|it| it.topic_id == id)?;
            let data = answer.partitions.first()?;
            let (_, known) = logs.iter().find(|(topic, _)| topic.id.0 == id)?;
            if data.error_code != 0 || data.log_start_offset > known.position {
                return None;
            }
            if id == journal_id {
                end = Some(data.last_stable_offset);
            }
        }
    }
    end.filter(|it| *it >= 0)
}

async fn cached_topic(log: &Log) -> Option<Arc<Topic>> {
    let found = log.cluster.topic(&log.topic.name, OnUnknownTopic::Fail);
    let topic = found.await.ok()?;
    (log_id::of(&topic) == log.topic.id).then_some(topic)
}

/// A leader that was replaced may not know it, and would hide later commits. That needs a second replica.
async fn latest_topic(log: &Log) -> Option<Arc<Topic>> {
    let cached = cached_topic(log).await?;
    if cached.partition(0)?.replicas.len() == 1 {
        return Some(cached);
    }

    let found = log
        .cluster
        .fresh_topic(&log.topic.name, OnUnknownTopic::Fail);
    let topic = found.await.ok()?;
    (log_id::of(&topic) == log.topic.id).then_some(topic)
}

/// Returns the request for each leader, unless a leader or its epoch is not known.
fn requests(logs: &[(Arc<Topic>, KnownLog)]) -> Option<BTreeMap<NodeId, FetchRequest>> {
    let mut requests = BTreeMap::new();
    for (topic, known) in logs {
        let partition = topic.partition(0).filter(|it| it.leader_epoch >= 0)?;
        let request = requests
            .entry(partition.leader?)
            .or_insert_with(|| FetchRequest {
                isolation_level: READ_COMMITTED,
                ..FetchRequest::default()
            });
        request.topics.push(FetchTopic {
            topic: (&*topic.name).into(),
            topic_id: topic.id.0,
            partitions: vec![FetchPartition {
                current_leader_epoch: partition.leader_epoch,
                fetch_offset: known.end,
                partition_max_bytes: 1,
                ..FetchPartition::default()
            }],
        });
    }
    Some(requests)
}
