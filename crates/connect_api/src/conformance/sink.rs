//! Checks that a sink loses no record, and that one which promises exactly once repeats none.

use super::{MAX_DROPPED_TASKS, Random, TIMEOUT, task};
use crate::{
    Result,
    config_def::Settings,
    connector::{Durable, SinkTask},
    plugin::{ConnectorPlugin, Task},
    record::{Record, SinkRecord},
};
use base::ColdSort;
use client::TopicPartition;
use schema::data::{Data, Schema, Value};
use std::{
    future::poll_fn,
    ops::Range,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::Poll,
    time::{Duration, Instant},
};
use tokio::{
    task::yield_now,
    time::{sleep, timeout},
};

/// How many tasks become zombies.
const ZOMBIES: usize = 8;
/// How long a successor runs alone at most. It may wait for a lock that the zombie holds.
const HEAD_START: Duration = Duration::from_millis(500);
/// The pause after a retriable error, and between two flushes that wait for the other system.
const BACKOFF: Duration = Duration::from_millis(10);

/// Checks a sink with these records, which come from partition 0 of the topic `conformance` and
/// have the offsets from 0 on. `holds` tells whether the other system has all that it is asked for.
///
/// # Panics
/// If a record is not there although the sink said that it is durable.
pub async fn check_sink(
    plugin: &ConnectorPlugin,
    settings: &Settings,
    records: Vec<Record>,
    mut holds: impl AsyncFnMut(&[SinkRecord]) -> bool,
    seed: u64,
) {
    let check = Check::new(plugin, settings, records);
    let mut random = Random(seed);
    let mut durable = 0;
    for number in 0..=MAX_DROPPED_TASKS {
        let run = check.run(durable..check.records.len());
        let limit = random.call_timeout(number);
        let mut task = check.task().await;
        if let Ok(outcome) = timeout(
            limit.saturating_mul(4).min(TIMEOUT),
            run.write(&mut *task, random.fork()),
        )
        .await
        {
            outcome.expect("the task takes records");
        }

        drop(task);
        durable = run.durable.load(Relaxed);
        assert!(
            holds(&check.records[..durable]).await,
            "a record before offset {durable} was lost"
        );
        if durable == check.records.len() {
            return;
        }
    }
    panic!("the sink does not take all records");
}

/// Checks that a sink writes each record exactly once, although tasks are dropped, and although
/// replaced tasks go on writing.
///
/// The records come from partition 0 of the topic `conformance`, and have the offsets from 0 on.
/// `stored` returns the offset of each record that a reader of the other system sees, as often as
/// it is there. Either of two tasks that run at once may fail.
///
/// # Panics
/// If a record is there twice, or is not there although a task said that it is durable.
pub async fn check_sink_exactly_once(
    plugin: &ConnectorPlugin,
    settings: &Settings,
    records: Vec<Record>,
    mut stored: impl AsyncFnMut() -> Vec<i64>,
    seed: u64,
) {
    let check = Check::new(plugin, settings, records);
    let mut random = Random(seed);
    let mut committed = 0;
    let count = check.records.len();
    for round in 1..=ZOMBIES {
        let range = committed..(count * round / (ZOMBIES + 1)).max(committed);
        let zombie = check.run(range.clone());
        let successor = check.run(range);
        check.replace(&zombie, &successor, &mut random).await;
        // The consumer group refuses the commits of a zombie, but what it calls durable must be so.
        committed = successor.durable.load(Relaxed);
        judge(stored().await, committed.max(zombie.durable.load(Relaxed)));
    }

    let last = check.run(committed..count);
    let written = timeout(TIMEOUT, last.write(&mut *check.task().await, random)).await;
    written
        .expect("the sink takes all records")
        .expect("a task that runs alone does not fail");
    judge(stored().await, count);
}

/// Checks that a null stays null, although its field has a default value.
///
/// The sink gets two records of the topic `orders`, with the number `n` and the text `note`.
/// `stored` returns the values that a reader of the other system sees, as any text.
///
/// # Panics
/// If the default has arrived, or the other record's text has not.
pub async fn check_sink_nulls(
    plugin: &ConnectorPlugin,
    settings: &Settings,
    stored: impl AsyncFnOnce() -> String,
) {
    const DEFAULT: &str = "default-note";
    const WRITTEN: &str = "written-note";

    let note = Schema::string()
        .optional()
        .with_default(DEFAULT)
        .expect("the default is a text");
    let row = Schema::structure()
        .field("n", Schema::int64())
        .field("note", note)
        .build();
    let row = Arc::new(row.expect("the fields have different names"));
    let record = |(number, note): (i64, Value)| {
        let value = Value::Struct([Value::from(number), note].into());
        Record::new("orders", Data::new(Arc::clone(&row), value))
    };

    let records = [(0, Value::Null), (1, Value::from(WRITTEN))].map(record);
    let check = Check::new(plugin, settings, records.into());
    let run = check.run(0..check.records.len());
    let written = timeout(TIMEOUT, run.write(&mut *check.task().await, Random(0))).await;
    written
        .expect("the sink takes both records")
        .expect("a task that runs alone does not fail");

    let stored = stored().await;
    assert!(stored.contains(WRITTEN), "a value was lost: {stored}");
    assert!(
        !stored.contains(DEFAULT),
        "a null became the default: {stored}"
    );
}

pub(super) async fn sink_task(plugin: &ConnectorPlugin, settings: &Settings) -> Box<dyn SinkTask> {
    match task(plugin, settings).await {
        Task::Sink(task) => task,
        Task::Source(_) => panic!("{} is no sink", plugin.connector.class),
    }
}

fn judge(mut stored: Vec<i64>, durable: usize) {
    stored.cold_sort();
    if let Some(pair) = stored.windows(2).find(|pair| pair[0] == pair[1]) {
        panic!("the record at offset {} was written twice", pair[0]);
    }
    if let Some(lost) = (0..)
        .take(durable)
        .find(|offset| stored.binary_search(offset).is_err())
    {
        panic!("the record at offset {lost} was lost");
    }
}

struct Check<'a> {
    plugin: &'a ConnectorPlugin,
    settings: &'a Settings,
    at: TopicPartition,
    records: Vec<SinkRecord>,
}

impl<'a> Check<'a> {
    fn new(plugin: &'a ConnectorPlugin, settings: &'a Settings, records: Vec<Record>) -> Self {
        let at = TopicPartition::new("conformance", 0);
        let record = |(offset, record)| SinkRecord {
            record,
            at: at.clone(),
            offset,
        };
        let records = (0..).zip(records).map(record).collect();
        Self {
            plugin,
            settings,
            at,
            records,
        }
    }

    async fn task(&self) -> Box<dyn SinkTask> {
        sink_task(self.plugin, self.settings).await
    }

    fn run(&self, range: Range<usize>) -> Run<'_> {
        Run {
            check: self,
            next: range.start.into(),
            durable: range.start.into(),
            end: range.end,
        }
    }

    /// Freezes a task, also within a call, and starts its successor. Then both go on, and the
    /// successor may be dropped.
    async fn replace(&self, zombie: &Run<'_>, successor: &Run<'_>, random: &mut Random) {
        let mut old_task = self.task().await;
        let mut new_task = self.task().await;
        let old_random = random.fork();
        let new_random = random.fork();

        // Each owns its task, so that its locks end with it.
        let mut old = Box::pin(async move { zombie.write(&mut *old_task, old_random).await });
        let mut new = Box::pin(async move { successor.write(&mut *new_task, new_random).await });
        let frozen = timeout(TIMEOUT, zombie.partly(old.as_mut(), random)).await;
        let has_old_ended = frozen.expect("the sink takes records");
        let has_new_ended =
            timeout(HEAD_START, successor.partly(new.as_mut(), random)).await == Ok(true);
        let is_dropped = random.below(4) == 0;
        let old = async move {
            if !has_old_ended {
                drop(old.await);
            }
        };
        let new = async move {
            if !has_new_ended && is_dropped {
                successor.partly(new.as_mut(), random).await;
            } else if !has_new_ended {
                drop(new.await);
            }
        };

        // A zombie may try again for ever.
        let _ = tokio::join!(timeout(HEAD_START * 4, old), timeout(TIMEOUT, new));
    }
}

/// How far one task has come.
struct Run<'a> {
    check: &'a Check<'a>,
    /// The index of the next record that it gets.
    next: AtomicUsize,
    durable: AtomicUsize,
    end: usize,
}

impl Run<'_> {
    /// Does what the worker does, until the task has all records of its range. If these are the
    /// last, it waits until they are durable.
    async fn write(&self, task: &mut dyn SinkTask, mut random: Random) -> Result<()> {
        let Check { at, records, .. } = self.check;
        task.start().await?;
        if let Some(begin) = task.assigned(std::slice::from_ref(at)).await?.get(at) {
            self.next.store(self.index(*begin), Relaxed);
        }

        let max_batch = (self.end.saturating_sub(self.next.load(Relaxed)) / 4).clamp(1, 100);
        loop {
            yield_now().await;
            let next = self.next.load(Relaxed);
            let batch = &records[next..self.end.min(next + 1 + random.index(max_batch)).max(next)];
            if !batch.is_empty() || task.call_again_at().is_some_and(|at| at <= Instant::now()) {
                self.put(task, batch).await?;
            }

            let has_all = self.next.load(Relaxed) >= self.end;
            if has_all || random.below(4) == 0 {
                self.flush(task).await?;
            }

            if has_all {
                if self.end < records.len() || self.durable.load(Relaxed) == records.len() {
                    return Ok(());
                }
                sleep(BACKOFF).await;
            }
        }
    }

    async fn put(&self, task: &mut dyn SinkTask, batch: &[SinkRecord]) -> Result<()> {
        let reply = loop {
            match task.put(batch).await {
                Err(error) if error.is_retriable() => sleep(BACKOFF).await,
                reply => break reply?,
            }
        };
        assert!(
            reply.rejected.is_empty(),
            "the sink rejects a record: {:?}",
            reply.rejected[0]
        );
        self.next.fetch_add(batch.len(), Relaxed);
        if let Some(offset) = reply.rewind.get(&self.check.at) {
            self.next.store(self.index(*offset), Relaxed);
        }
        if let Some(pause) = reply.pause {
            sleep(pause).await;
        }
        Ok(())
    }

    async fn flush(&self, task: &mut dyn SinkTask) -> Result<()> {
        let durable = match task.flush().await {
            Ok(Durable::Everything) => Some(self.next.load(Relaxed)),
            Ok(Durable::Before(offsets)) => offsets
                .get(&self.check.at)
                .map(|offset| self.index(*offset)),
            Err(error) if error.is_retriable() => None,
            Err(error) => return Err(error),
        };
        durable.inspect(|durable| self.durable.store(*durable, Relaxed));
        Ok(())
    }

    /// Lets `write` run to a random record, and a few `await`s further. Returns whether it has
    /// ended.
    async fn partly(
        &self,
        mut write: Pin<&mut impl Future<Output = Result<()>>>,
        random: &mut Random,
    ) -> bool {
        let next = self.next.load(Relaxed);
        let goal = next + random.index(self.end.saturating_sub(next).max(1));
        let mut further = random.below(4);
        poll_fn(|context| {
            if write.as_mut().poll(context).is_ready() {
                return Poll::Ready(true);
            }
            if self.next.load(Relaxed) >= goal {
                let Some(left) = further.checked_sub(1) else {
                    return Poll::Ready(false);
                };
                further = left;
            }
            Poll::Pending
        })
        .await
    }

    fn index(&self, offset: i64) -> usize {
        let index = usize::try_from(offset)
            .ok()
            .filter(|index| *index <= self.check.records.len());
        index.unwrap_or_else(|| {
            panic!("the sink names the offset {offset}, which is outside its partition")
        })
    }
}
