//! Notices that Kafka has lost records which it had acknowledged to a source without transactions.
//!
//! After a power cut on all brokers or an unclean election, the positions can be ahead of the topics.
//! So a task stores how far it has written each partition, and in which leader epoch. A later leader
//! tells where that epoch has ended (KIP-320), also when the log has grown again.
mod fetch;
mod holes;
mod recent;

use crate::{
    Error, Result,
    herder::TaskId,
    loss::AcceptedLosses,
    runtime::{
        losses::{Losses, Tail},
        offsets::OffsetStore,
        task::Context,
    },
};
use base::{CollectOrdered, NodeId};
use client::{
    Admin, Cluster, TopicId, TopicPartition,
    admin::{DescribeTopicsOptions, TopicRef},
    producer::RecordMetadata,
    protocol::{
        OffsetForLeaderEpochRequest,
        offset_for_leader_epoch::request::{OffsetForLeaderPartition, OffsetForLeaderTopic},
    },
    restores::restores_between,
};
use recent::{Presence, RecentRecords, Sample};
use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, timeout, timeout_at};

const INTERVAL: Duration = Duration::from_secs(5);
/// An outage must not hold up a commit. A later check tries again.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

type Tails = BTreeMap<TopicPartition, Tail>;
type Leaders = BTreeMap<TopicPartition, Leader>;

pub(crate) struct TailCheck {
    id: TaskId,
    admin: Admin,
    /// The worker's own store, also for a connector with another topic for its offsets.
    store: Arc<dyn OffsetStore>,
    accepted: AcceptedLosses,
    /// The records whose leader epoch is not confirmed yet. A producer does not learn it.
    recent: BTreeMap<TopicPartition, RecentRecords>,
    /// The records whose positions are not committed yet.
    uncommitted: Tails,
    committed: Tails,
    next_check: Instant,
    has_failed: bool,
}

struct Leader {
    node: NodeId,
    topic_id: TopicId,
    epoch: i32,
}

impl Leader {
    /// Whether the offsets still mean the same. Restores have checks of their own.
    fn has_log_of(&self, tail: &Tail) -> bool {
        self.topic_id == tail.topic_id && restores_between(tail.leader_epoch, self.epoch) == 0
    }
}

impl TailCheck {
    pub(crate) fn new(
        context: &Context,
        cluster: &Cluster,
        store: Arc<dyn OffsetStore>,
        accepted: AcceptedLosses,
    ) -> Self {
        Self {
            id: context.id.clone(),
            admin: Admin::new(cluster),
            store,
            accepted,
            recent: BTreeMap::new(),
            uncommitted: Tails::new(),
            committed: Tails::new(),
            next_check: Instant::now(),
            has_failed: false,
        }
    }

    /// Fails if records of an earlier run of this task are lost.
    pub(super) async fn start(&mut self) -> Result<()> {
        self.committed = self.losses().tails(self.id.task).await?;
        self.check().await
    }

    pub(super) fn next_check(&self) -> Instant {
        self.next_check
    }

    /// Whether a check has failed. After that, no position may be committed.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    pub(super) fn note_delivery(&mut self, record: &RecordMetadata, timestamp: i64) {
        let Some(offset) = record.offset else { return };
        let known_tail = || known_tail(self.admin.cluster(), record);

        let at = TopicPartition::new(record.topic.clone(), record.partition);
        let recent = match self.recent.entry(at) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let Some(tail) = known_tail() else { return };
                entry.insert(RecentRecords::new(tail))
            }
        };
        let sample = Sample {
            offset,
            timestamp: record.log_append_time.unwrap_or(timestamp),
        };
        recent.push(sample, || Some(known_tail()?.leader_epoch));
    }

    /// Checks the delivered records, and stores where they end. Their positions must follow.
    pub(super) async fn commit(&mut self) -> Result<()> {
        self.check().await?;
        for recent in self.recent.values_mut() {
            recent.is_committed = true;
        }

        let tails = self.uncommitted.iter().map(|(at, tail)| (at, Some(tail)));
        self.store_tails(tails.collect()).await;
        self.committed.append(&mut self.uncommitted);
        Ok(())
    }

    /// Fails if delivered records are lost.
    pub(super) async fn check(&mut self) -> Result<()> {
        let outcome = Box::pin(self.compare()).await;
        self.next_check = Instant::now() + INTERVAL;
        self.has_failed |= outcome.is_err();
        outcome
    }

    async fn compare(&mut self) -> Result<()> {
        let mut leaders = self.find_leaders().await;
        self.forget_replaced_logs(&leaders).await;

        let lost = find_lost(&self.admin, &mut self.committed, &mut leaders).await;
        // One decision covers all partitions.
        let is_accepted = lost
            .iter()
            .any(|(at, tail)| self.accepted.contains(&loss_id(at, tail)));
        if let Some((at, tail)) = lost.first_key_value().filter(|_| !is_accepted) {
            return Err(loss(at, tail));
        }
        self.forget(&lost).await;

        let lost = find_lost(&self.admin, &mut self.uncommitted, &mut leaders).await;
        if let Some(at) = lost.keys().next() {
            return Err(must_rewind(at));
        }
        self.confirm_recent(&leaders).await
    }

    /// Gives the recent records the present epoch, if the log still has them.
    async fn confirm_recent(&mut self, leaders: &Leaders) -> Result<()> {
        let epochs = self
            .recent
            .keys()
            .filter_map(|at| Some((at, leaders.get(at)?.epoch)))
            .collect();
        let mut ends = epoch_ends(self.admin.cluster(), epochs, leaders).await;
        ends.retain(|_, end| *end >= 0);

        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        let mut committed = Tails::new();
        for (at, end) in ends {
            let Some((mut recent, leader)) = self.recent.remove(&at).zip(leaders.get(&at)) else {
                continue;
            };
            let lookup = lacks_recent(self.admin.cluster(), (&at, end), &mut recent, leaders);
            let Ok(Some(is_lost)) = timeout_at(deadline, Box::pin(lookup)).await else {
                self.recent.insert(at, recent);
                continue;
            };
            if is_lost {
                return Err(if recent.is_committed {
                    loss(&at, &recent.tail)
                } else {
                    must_rewind(&at)
                });
            }

            recent.tail.leader_epoch = leader.epoch;
            recent.tail.end = recent.tail.end.min(end);
            if recent.is_committed {
                committed.insert(at, recent.tail);
            } else {
                self.uncommitted.insert(at, recent.tail);
            }
        }

        let tails = committed.iter().map(|(at, tail)| (at, Some(tail)));
        self.store_tails(tails.collect()).await;
        self.committed.append(&mut committed);
        Ok(())
    }

    /// The module `restored_topics` reports those.
    async fn forget_replaced_logs(&mut self, leaders: &Leaders) {
        let is_current = |at: &TopicPartition, tail: &Tail| {
            leaders.get(at).is_none_or(|leader| leader.has_log_of(tail))
        };
        self.recent
            .retain(|at, recent| is_current(at, &recent.tail));
        self.uncommitted.retain(|at, tail| is_current(at, tail));
        let mut replaced = self.committed.clone();
        replaced.retain(|at, tail| !is_current(at, tail));
        self.forget(&replaced).await;
    }

    async fn forget(&mut self, tails: &Tails) {
        self.committed.retain(|at, _| !tails.contains_key(at));
        self.store_tails(tails.keys().map(|at| (at, None)).collect())
            .await;
    }

    async fn store_tails(&self, tails: Vec<(&TopicPartition, Option<&Tail>)>) {
        if let Err(error) = self.losses().store_tails(self.id.task, &tails).await {
            tracing::warn!(task = %self.id, %error, "a loss of the source's newest records could go unnoticed");
        }
    }

    fn losses(&self) -> Losses<'_> {
        Losses::new(&*self.store, &self.id.connector)
    }

    async fn find_leaders(&self) -> Leaders {
        let partitions = self
            .recent
            .keys()
            .chain(self.uncommitted.keys())
            .chain(self.committed.keys());
        let names = partitions.map(|at| at.topic.to_string()).collect_set();
        let topics: Vec<_> = names.into_iter().map(TopicRef::Name).collect();
        let mut leaders = Leaders::new();
        if topics.is_empty() {
            return leaders;
        }

        let lookup = self
            .admin
            .describe_topics(&topics, DescribeTopicsOptions::default());
        for (_, described) in timeout(LOOKUP_TIMEOUT, lookup).await.into_iter().flatten() {
            let Ok(topic) = described else { continue };
            for partition in &topic.partitions {
                if let Some(node) = partition.leader.filter(|_| partition.leader_epoch >= 0) {
                    let leader = Leader {
                        node,
                        topic_id: topic.id,
                        epoch: partition.leader_epoch,
                    };
                    leaders.insert(
                        TopicPartition::new(topic.name.as_str(), partition.index),
                        leader,
                    );
                }
            }
        }
        leaders
    }
}

/// Returns the tail before a record, as the client's metadata has it.
fn known_tail(cluster: &Cluster, record: &RecordMetadata) -> Option<Tail> {
    // Without ids, a topic that was created again would look like one that has lost its end.
    let metadata = cluster.metadata();
    let topic = metadata
        .topics
        .get(&record.topic)
        .filter(|it| !it.id.is_none())?;
    let partition = topic
        .partitions
        .get(usize::try_from(record.partition).ok()?)?;
    Some(Tail {
        topic_id: topic.id,
        leader_epoch: partition.leader_epoch,
        end: record.offset?,
    })
}

/// Whether an election has cost recent records. `None` if the leader cannot tell yet.
async fn lacks_recent(
    cluster: &Cluster,
    (at, log_end): (&TopicPartition, i64),
    recent: &mut RecentRecords,
    leaders: &Leaders,
) -> Option<bool> {
    let first_epoch = recent.tail.leader_epoch;
    if leaders[at].epoch <= first_epoch {
        return Some(false);
    }
    if recent.exceed(log_end) {
        return Some(true);
    }

    match recent.read_back(cluster, at, &leaders[at]).await? {
        Presence::Complete => Some(false),
        Presence::Incomplete => Some(true),
        // If the client's metadata was outdated, this repeats records that are not lost.
        Presence::Unreadable => {
            let ends = epoch_ends(cluster, vec![(at, first_epoch)], leaders).await;
            Some((0..recent.end_in_first_epoch).contains(ends.get(at)?))
        }
    }
}

/// Returns the tails that a new leader lacks. A leader that does not respond is taken out of
/// `leaders`, so that no newer tail replaces one that is not checked.
async fn find_lost(admin: &Admin, tails: &mut Tails, leaders: &mut Leaders) -> Tails {
    let mut doubtful = tails.clone();
    doubtful.retain(|at, tail| {
        leaders
            .get(at)
            .is_some_and(|it| it.epoch > tail.leader_epoch)
    });
    let epochs = doubtful
        .iter()
        .map(|(at, tail)| (at, tail.leader_epoch))
        .collect();
    let mut ends = epoch_ends(admin.cluster(), epochs, leaders).await;

    // A log that has nothing from that epoch or a later one does not know it. Then its end counts.
    let unknown = doubtful
        .keys()
        .filter(|at| ends.get(*at).is_some_and(|end| *end < 0));
    let present = unknown.map(|at| (at, leaders[at].epoch)).collect();
    ends.extend(epoch_ends(admin.cluster(), present, leaders).await);
    ends.retain(|_, end| *end >= 0);
    holes::correct_ends(admin, &doubtful, leaders, &mut ends).await;

    let mut lost = Tails::new();
    for (at, mut tail) in doubtful {
        match ends.get(&at) {
            None => drop(leaders.remove(&at)),
            Some(end) if *end < tail.end => drop(lost.insert(at, tail)),
            Some(_) => {
                tail.leader_epoch = leaders[&at].epoch;
                tails.insert(at, tail);
            }
        }
    }
    lost
}

/// Asks where these epochs end. A leader responds only if its own epoch is the one in `leaders`.
async fn epoch_ends(
    cluster: &Cluster,
    epochs: Vec<(&TopicPartition, i32)>,
    leaders: &Leaders,
) -> BTreeMap<TopicPartition, i64> {
    let mut requests = BTreeMap::<NodeId, Vec<OffsetForLeaderTopic>>::new();
    for (at, leader_epoch) in epochs {
        let partition = OffsetForLeaderPartition {
            partition: at.partition,
            current_leader_epoch: leaders[at].epoch,
            leader_epoch,
        };
        let topics = requests.entry(leaders[at].node).or_default();
        match topics.last_mut().filter(|last| *last.topic == *at.topic) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(OffsetForLeaderTopic {
                topic: at.topic.as_ref().into(),
                partitions: vec![partition],
            }),
        }
    }

    let mut ends = BTreeMap::new();
    for (node, topics) in requests {
        let request = OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics,
        };
        let lookup = async { cluster.node(node).await.ok()?.request(&request).await.ok() };
        let Ok(Some(response)) = timeout(LOOKUP_TIMEOUT, lookup).await else {
            continue;
        };

        for topic in &response.topics {
            for found in topic.partitions.iter().filter(|it| it.error_code == 0) {
                ends.insert(
                    TopicPartition::new(&*topic.topic, found.partition),
                    found.end_offset,
                );
            }
        }
    }
    ends
}

fn loss_id(at: &TopicPartition, tail: &Tail) -> String {
    format!("lost tail:{}:{}:{}", tail.topic_id, at.partition, tail.end)
}

fn loss(at: &TopicPartition, tail: &Tail) -> Error {
    let message = format!(
        "the log of {at} has lost its end, as after a power cut on all brokers: it lacks records \
         that the source wrote before offset {}, and whose positions are committed",
        tail.end
    );
    Error::loss(&loss_id(at, tail), message)
}

fn must_rewind(at: &TopicPartition) -> Error {
    Error::new(format!(
        "the log of {at} has lost its end, so the task must start again from its stored offsets"
    ))
}
