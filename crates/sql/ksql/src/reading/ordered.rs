//! Reads the inputs of a push query or pull query in the order of their times, over all topics and
//! partitions.
//!
//! A record waits while another partition has records on the broker that may come before it. So a
//! query over a history sees what it would have seen at the time.
use base::{ColdSort, CollectOrdered};
use client::{
    Consumer, TopicPartition,
    admin::OffsetSpec,
    consumer::{ConsumedRecord, End, OnOutOfRange, Start},
};
use ksql_topology::topology::SourceReader;
use sql_runtime::cluster::{
    interface::{Cluster, ClusterError, READ_AHEAD, Read, Reader, StartAt, TopicRecord},
    kafka::{offsets, partitions_of, reader_with, received},
};
use std::{
    cmp::Reverse,
    collections::{BTreeSet, BinaryHeap, HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};
use streams::{Watermark, WatermarkTracker};
use tokio::sync::mpsc;

/// A partition is not fetched while it has this many records waiting. Further ones stay in their
/// batch, where they are smaller.
const MAX_WAITING: usize = 500;
/// About what a decoded record takes beside its batch.
const RECORD_OVERHEAD: usize = size_of::<TopicRecord>();
/// Markers of transactions move a position without a record. While something waits for that, it is
/// looked at so often.
const RECHECK_INTERVAL: Duration = Duration::from_millis(10);
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const FAILS_ON_GAP: &str = "mainstem.sql.fail.on.gap";

/// A topic that a query reads.
pub(crate) struct Input {
    pub topic: String,
    pub from: StartAt,
    /// At equal times, the rows of tables come first.
    pub is_table: bool,
    /// Set if the time is in a column.
    pub times: Option<SourceReader>,
    /// Whether it is an error if retention deletes records before they are read.
    pub fails_on_gap: bool,
}

impl Input {
    pub(crate) fn stream(topic: &str, from: StartAt) -> Self {
        Self {
            topic: topic.to_owned(),
            from,
            is_table: false,
            times: None,
            fails_on_gap: false,
        }
    }
}

/// Hands a watermark on when the records before it are sent. A further [`Read::End`] marks its
/// place among them.
pub(crate) struct WatermarkGate {
    coming: mpsc::Receiver<Arc<Watermark>>,
    next: Option<Arc<Watermark>>,
    passed: mpsc::UnboundedSender<Arc<Watermark>>,
}

impl WatermarkGate {
    pub(crate) fn new(
        coming: mpsc::Receiver<Arc<Watermark>>,
    ) -> (Self, mpsc::UnboundedReceiver<Arc<Watermark>>) {
        let (passed, receiver) = mpsc::unbounded_channel();
        (
            Self {
                coming,
                next: None,
                passed,
            },
            receiver,
        )
    }
}

/// How far a query reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    /// Up to the offsets that the partitions have when the reader is opened.
    UntilEnd,
    /// Also every record that is written after that.
    Endless,
}

/// Begins to read. The end offsets are known when this returns, so an endless reader misses no
/// later record.
pub(crate) async fn read(
    cluster: &Arc<dyn Cluster>,
    mut inputs: Vec<Input>,
    extent: Extent,
    buffer_bytes: usize,
    gate: Option<WatermarkGate>,
) -> Result<Reader, ClusterError> {
    let Some(client) = cluster.client() else {
        return Ok(read_as_written(&**cluster, inputs));
    };
    inputs.cold_sort_by_key(|input| !input.is_table);

    let partitions = partitions_with_ends(client, &inputs).await?;
    let start = |partition: &Partition| match inputs[partition.input].from {
        StartAt::Beginning => (partition.at.clone(), Start::Earliest),
        StartAt::End => (partition.at.clone(), Start::Offset(partition.end)),
    };
    let on_gap = if inputs.iter().any(|input| input.fails_on_gap) {
        OnOutOfRange::Fail
    } else {
        OnOutOfRange::Earliest
    };
    let mut consumer = reader_with(client, buffer_bytes, on_gap);
    let starts: Vec<_> = partitions.iter().map(start).collect();
    consumer.assign(&starts, End::Never).await?;

    let (sender, reader) = mpsc::channel(READ_AHEAD);
    let mut feed = Feed {
        merge: Merge::new(partitions.len()),
        consumer,
        inputs,
        partitions,
        until_end: extent == Extent::UntilEnd,
        history: 0,
        buffer_bytes,
        gate,
    };
    tokio::spawn(async move {
        tokio::select! {
            Err(error) = feed.run(&sender) => drop(sender.send(Err(error.into())).await),
            () = sender.closed() => {}
        }
    });
    Ok(reader)
}

async fn partitions_with_ends(
    client: &client::Cluster,
    inputs: &[Input],
) -> Result<Vec<Partition>, ClusterError> {
    let mut found = Vec::new();
    for (index, input) in inputs.iter().enumerate() {
        let (_, partitions) = partitions_of(client, &input.topic).await?;
        found.extend(partitions.into_iter().map(|at| (at, index)));
    }

    let names: Vec<_> = found.iter().map(|(at, _)| at.clone()).collect();
    let ends = offsets(client, &names, OffsetSpec::Latest).await?;

    let partitions = found.into_iter().map(|(at, input)| Partition {
        end: ends.get(&at).copied().unwrap_or(0),
        at,
        input,
        is_paused: false,
        batches: VecDeque::new(),
    });
    Ok(partitions.collect())
}

/// For a cluster that has all its records in one order, as the one in memory does.
fn read_as_written(cluster: &dyn Cluster, inputs: Vec<Input>) -> Reader {
    let topics = inputs.iter().map(|input| input.topic.clone()).collect();
    let first = inputs.first().map_or(StartAt::End, |input| input.from);
    if inputs.iter().all(|input| input.from == first) {
        return cluster.read(topics, first);
    }

    let mut all = cluster.read(topics, StartAt::Beginning);
    let (sender, reader) = mpsc::channel(READ_AHEAD);
    tokio::spawn(async move {
        let mut is_history = true;
        let is_wanted = |topic: &str| {
            inputs
                .iter()
                .any(|it| it.topic == topic && it.from == StartAt::Beginning)
        };

        loop {
            let read = tokio::select! {
                Some(read) = all.recv() => read,
                () = sender.closed() => return,
            };
            is_history &= !matches!(read, Ok(Read::End));
            let is_skipped = is_history
                && matches!(&read, Ok(Read::Record(record)) if !is_wanted(&record.topic));
            if !is_skipped && sender.send(read).await.is_err() {
                return;
            }
        }
    });
    reader
}

struct Partition {
    at: TopicPartition,
    /// The index of its topic among the inputs.
    input: usize,
    /// The last stable offset when the query began.
    end: i64,
    is_paused: bool,
    /// The fetched records that are not yet decoded and in the merge.
    batches: VecDeque<Box<dyn Iterator<Item = Result<ConsumedRecord, client::Error>> + Send>>,
}

/// Fetches all partitions, and sends their records on in the order of time.
struct Feed {
    consumer: Consumer,
    inputs: Vec<Input>,
    partitions: Vec<Partition>,
    merge: Merge<TopicRecord>,
    /// How many of the waiting records are from before the start.
    history: usize,
    until_end: bool,
    buffer_bytes: usize,
    gate: Option<WatermarkGate>,
}

impl Feed {
    async fn run(
        &mut self,
        sender: &mpsc::Sender<Result<Read, ClusterError>>,
    ) -> Result<(), client::Error> {
        let numbers: HashMap<TopicPartition, usize> = self
            .partitions
            .iter()
            .enumerate()
            .map(|(number, it)| (it.at.clone(), number))
            .collect();
        let mut sent_bytes = 0;
        let mut has_ended = false;

        loop {
            // The earliest record is known only while no empty queue still expects records.
            let mut may_go_on = !self
                .merge
                .empty
                .iter()
                .any(|number| self.expects_records(*number));
            while may_go_on && let Some((number, record)) = self.merge.pop() {
                self.history -= usize::from(record.record.offset < self.partitions[number].end);
                sent_bytes +=
                    RECORD_OVERHEAD + record.record.value.as_ref().map_or(0, bytes::Bytes::len);
                if sent_bytes > self.buffer_bytes {
                    // The channel counts only records, so large ones wait until it is empty.
                    drop(sender.reserve_many(sender.max_capacity()).await);
                    sent_bytes = 0;
                }
                if sender.send(Ok(Read::Record(record))).await.is_err() {
                    return Ok(());
                }
                self.regulate(number)?;
                may_go_on = self.merge.waiting(number) > 0 || !self.expects_records(number);
            }

            // The first `Read::End` says that all records from before the start were sent.
            if !has_ended
                && self.history == 0
                && self.partitions.iter().all(|it| !self.lacks_history(it))
            {
                has_ended = true;
                if sender.send(Ok(Read::End)).await.is_err() || self.until_end {
                    return Ok(());
                }
            }

            if has_ended && self.pass_watermark() && sender.send(Ok(Read::End)).await.is_err() {
                return Ok(());
            }

            let idle = if self.gate.is_some() {
                WatermarkTracker::INTERVAL
            } else {
                IDLE_TIMEOUT
            };
            let timeout = if has_ended && self.merge.heads.is_empty() {
                idle
            } else {
                RECHECK_INTERVAL
            };
            let Some(batch) = self.consumer.poll(timeout).await? else {
                continue;
            };
            let Some(&number) = numbers.get(&batch.at) else {
                continue;
            };

            self.partitions[number]
                .batches
                .push_back(Box::new(batch.into_records()));
            self.regulate(number)?;
        }
    }

    /// Returns whether a watermark has passed the gate.
    fn pass_watermark(&mut self) -> bool {
        let Some(WatermarkGate {
            coming,
            next,
            passed,
        }) = &mut self.gate
        else {
            return false;
        };

        *next = next.take().or_else(|| coming.try_recv().ok());
        let is_reached = |watermark: &mut Arc<Watermark>| {
            self.partitions
                .iter()
                .zip(&self.merge.queues)
                .all(|(Partition { at, .. }, queue)| {
                    let head = queue.front().map(|(_, head)| head.record.offset);
                    head.or_else(|| Some(self.consumer.position(at)?.offset))
                        >= Some(watermark.end_of(at))
                })
        };
        next.take_if(is_reached)
            .is_some_and(|watermark| passed.send(watermark).is_ok())
    }

    fn lacks_history(&self, partition: &Partition) -> bool {
        self.consumer
            .position(&partition.at)
            .is_none_or(|position| position.offset < partition.end)
    }

    /// Whether the broker has more records of a partition.
    fn expects_records(&self, number: usize) -> bool {
        let partition = &self.partitions[number];
        self.lacks_history(partition)
            || (!self.until_end
                && self
                    .consumer
                    .current_lag(&partition.at)
                    .is_some_and(|lag| lag > 0))
    }

    /// Decodes further records of a partition, and pauses or resumes it by how many wait.
    fn regulate(&mut self, number: usize) -> Result<(), client::Error> {
        let partition = &mut self.partitions[number];
        while self.merge.waiting(number) < MAX_WAITING
            && let Some(batch) = partition.batches.front_mut()
        {
            let Some(record) = batch.next() else {
                partition.batches.pop_front();
                continue;
            };
            let record = received(record?);
            let is_history = record.record.offset < partition.end;
            if is_history || !self.until_end {
                self.history += usize::from(is_history);
                let times = self.inputs[partition.input].times.as_ref();
                // A record without a time is skipped as soon as possible.
                let time = times.map_or(record.record.timestamp, |it| {
                    it.time(&record.record).unwrap_or(-1)
                });
                self.merge.push(number, time, record);
            }
        }

        let is_full = self.merge.waiting(number) >= MAX_WAITING;
        let at = std::slice::from_ref(&partition.at);
        match (
            std::mem::replace(&mut partition.is_paused, is_full),
            is_full,
        ) {
            (false, true) => self.consumer.pause(at),
            (true, false) => self.consumer.resume(at),
            _ => Ok(()),
        }
    }
}

/// Merges queues by the times of their heads. At equal times, the one with the lower number comes
/// first.
struct Merge<T> {
    queues: Vec<VecDeque<(i64, T)>>,
    heads: BinaryHeap<Reverse<(i64, usize)>>,
    empty: BTreeSet<usize>,
}

impl<T> Merge<T> {
    fn new(count: usize) -> Self {
        let queues = (0..count).map(|_| VecDeque::new()).collect();
        Self {
            queues,
            heads: BinaryHeap::new(),
            empty: (0..count).collect_set(),
        }
    }

    fn waiting(&self, number: usize) -> usize {
        self.queues[number].len()
    }

    fn push(&mut self, number: usize, time: i64, item: T) {
        if self.queues[number].is_empty() {
            self.empty.remove(&number);
            self.heads.push(Reverse((time, number)));
        }
        self.queues[number].push_back((time, item));
    }

    fn pop(&mut self) -> Option<(usize, T)> {
        let Reverse((_, number)) = self.heads.pop()?;
        let (_, item) = self.queues[number].pop_front()?;
        match self.queues[number].front() {
            Some((time, _)) => self.heads.push(Reverse((*time, number))),
            None => drop(self.empty.insert(number)),
        }
        Some((number, item))
    }
}
