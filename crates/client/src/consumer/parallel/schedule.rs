//! Pure: holds the unfinished records, and decides which one is handled next.
//!
//! Records that must keep their order share a queue, and only its first one can run. Retries take turns
//! with the oldest new record, so that the committed offsets advance.
use super::{
    Order,
    progress::{NO_EPOCH, Progress},
};
use crate::{TopicPartition, attempts::Attempts, consumer::ConsumedRecord};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    time::{Duration, Instant},
};

/// After so many outages without a success in between, the service counts as down.
const OUTAGES_UNTIL_DOWN: u32 = 100;
/// A service that is down gets only one retry in this time. First attempts go on, because it may
/// be down for only some records.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

/// Numbers the records in the order in which they were read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct JobId(u64);

pub(super) struct Job {
    pub(super) record: ConsumedRecord,
    pub(super) attempts: Attempts,
    /// The last error of a record that was given up, and now goes to the dead letter queue.
    pub(super) final_error: Option<String>,
}

/// The unfinished records of one partition.
pub(super) struct Backlog {
    pub(super) progress: Progress,
    pub(super) bytes: usize,
    /// Whether the partition is about to go, so that no more calls begin.
    pub(super) is_draining: bool,
    queues: HashMap<Bytes, VecDeque<JobId>>,
}

impl Backlog {
    pub(super) fn new(progress: Progress) -> Self {
        Self {
            progress,
            bytes: 0,
            is_draining: false,
            queues: HashMap::new(),
        }
    }
}

#[derive(Default)]
pub(super) struct Schedule {
    pub(super) partitions: BTreeMap<TopicPartition, Backlog>,
    order: Order,
    jobs: HashMap<JobId, Job>,
    newest: JobId,
    ready: BTreeSet<JobId>,
    /// The records that wait for their next attempt, by its time.
    delayed: BTreeSet<(Instant, JobId)>,
    running_retries: BTreeSet<JobId>,
    was_last_a_retry: bool,
    outages_in_a_row: u32,
    /// The earliest time of the next retry, while the service is down.
    next_probe: Option<Instant>,
}

impl Schedule {
    pub(super) fn new(order: Order) -> Self {
        Self {
            order,
            ..Self::default()
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    pub(super) fn job(&mut self, id: JobId) -> &mut Job {
        self.jobs
            .get_mut(&id)
            .expect("a partition is removed only after its calls have ended")
    }

    pub(super) fn add(&mut self, record: ConsumedRecord) {
        let backlog = self
            .partitions
            .get_mut(&record.at)
            .expect("a partition is added before its records");
        if !backlog
            .progress
            .read(record.offset, record.leader_epoch.unwrap_or(NO_EPOCH))
        {
            return;
        }
        let record = detached(record);
        backlog.bytes += size(&record);
        self.newest.0 += 1;

        let is_first = queue_key(self.order, &record).is_none_or(|key| {
            let queue = backlog.queues.entry(key).or_default();
            queue.push_back(self.newest);
            queue.len() == 1
        });
        if is_first {
            self.ready.insert(self.newest);
        }
        self.jobs.insert(
            self.newest,
            Job {
                record,
                attempts: Attempts::default(),
                final_error: None,
            },
        );
    }

    /// Takes the record whose call begins next.
    pub(super) fn take_next(&mut self, now: Instant, workers: usize) -> Option<JobId> {
        loop {
            // Calls that fail slowly would otherwise come to occupy all workers.
            let is_turn_of_retries =
                !self.was_last_a_retry && self.running_retries.len() * 2 < workers;
            let retry = if is_turn_of_retries || self.ready.is_empty() {
                self.take_retry(now)
            } else {
                None
            };
            self.was_last_a_retry = retry.is_some();
            self.running_retries.extend(retry);

            let id = retry.or_else(|| self.ready.pop_first())?;
            if !self.partitions[&self.jobs[&id].record.at].is_draining {
                return Some(id);
            }
        }
    }

    fn take_retry(&mut self, now: Instant) -> Option<JobId> {
        if now < self.wake_at()? {
            return None;
        }
        if self.outages_in_a_row >= OUTAGES_UNTIL_DOWN {
            self.next_probe = Some(now + PROBE_INTERVAL);
        }
        self.delayed.pop_first().map(|(_, id)| id)
    }

    /// Returns when the next retry is due.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        let (due, _) = self.delayed.first()?;
        self.next_probe.max(Some(*due))
    }

    pub(super) fn retry_at(&mut self, id: JobId, due: Instant) {
        self.running_retries.remove(&id);
        self.delayed.insert((due, id));
    }

    pub(super) fn note_outage(&mut self) {
        self.outages_in_a_row = self.outages_in_a_row.saturating_add(1);
    }

    /// Marks a record as finished, and lets the next one of its key run.
    pub(super) fn finish(&mut self, id: JobId) {
        self.running_retries.remove(&id);
        self.outages_in_a_row = 0;
        self.next_probe = None;

        let Job { record, .. } = self.jobs.remove(&id).expect("a record is finished once");
        let backlog = self
            .partitions
            .get_mut(&record.at)
            .expect("records are removed with their partition");
        backlog.progress.finish(record.offset);
        backlog.bytes -= size(&record);

        if let Some(key) = queue_key(self.order, &record)
            && let Some(queue) = backlog.queues.get_mut(&key)
        {
            queue.pop_front();
            self.ready.extend(queue.front());
            if queue.is_empty() {
                backlog.queues.remove(&key);
            }
        }
    }

    /// Forgets the draining partitions and their records. None of their calls may be running.
    pub(super) fn remove_drained(&mut self) {
        self.partitions.retain(|_, backlog| !backlog.is_draining);
        self.jobs
            .retain(|_, job| self.partitions.contains_key(&job.record.at));
        self.running_retries.retain(|id| self.jobs.contains_key(id));
        self.ready.retain(|id| self.jobs.contains_key(id));
        self.delayed.retain(|(_, id)| self.jobs.contains_key(id));
    }
}

fn queue_key(order: Order, record: &ConsumedRecord) -> Option<Bytes> {
    match order {
        Order::Key => record.key.clone(),
        Order::Partition => Some(Bytes::new()),
        Order::Unordered => None,
    }
}

/// Copies a record, because one that waits would keep the broker's whole response in memory.
fn detached(mut record: ConsumedRecord) -> ConsumedRecord {
    let headers = record
        .headers
        .iter_mut()
        .flat_map(|header| header.value.iter_mut().chain([&mut header.key]));
    for part in headers.chain(&mut record.key).chain(&mut record.value) {
        *part = Bytes::copy_from_slice(part);
    }
    record
}

fn size(record: &ConsumedRecord) -> usize {
    let headers = record
        .headers
        .iter()
        .flat_map(|header| header.value.iter().chain([&header.key]));
    let parts = headers.chain(&record.key).chain(&record.value);
    parts.map(|part| size_of::<Bytes>() + part.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consumer::TimestampType;

    #[test]
    fn retries_leave_half_of_the_workers_to_new_records() {
        let now = Instant::now();
        let at = TopicPartition::new("t", 0);
        let mut schedule = Schedule::new(Order::Key);
        schedule
            .partitions
            .insert(at.clone(), Backlog::new(Progress::new(0, None)));
        for offset in 0..8 {
            schedule.add(ConsumedRecord {
                at: at.clone(),
                offset,
                leader_epoch: None,
                timestamp: 0,
                timestamp_type: TimestampType::CreateTime,
                key: None,
                value: None,
                headers: Vec::new(),
            });
        }
        for failed in [(); 4].map(|()| schedule.take_next(now, 4).unwrap()) {
            schedule.retry_at(failed, now);
        }

        let order = [(); 8].map(|()| schedule.take_next(now, 4).unwrap().0);
        assert_eq!(order, [1, 5, 2, 6, 7, 8, 3, 4]);
    }
}
