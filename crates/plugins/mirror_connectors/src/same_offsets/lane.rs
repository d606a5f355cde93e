//! Copies the partitions that one broker of the source leads.
//!
//! A partition has a cursor only while its copy is known to be a prefix of the source. Each error
//! and each election drops the cursor, and the logs are compared again.
use super::{
    batches::CommittedBatches,
    history::LogView,
    now_ms, one_line,
    plain_target::PlainWriter,
    preparation::Cleanup,
    progress::{Halt, PartitionProgress},
    requests::{self, Leader},
};
use client::{Cluster, NodeId, TopicPartition, protocol::fetch::response::PartitionData};
use connect_api::{Error, Result};
use copies::{
    PartitionWrite, Run,
    ledger::{Link, Loss},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};

const MAX_WAIT_MS: i32 = 500;
const BACKOFF: Duration = Duration::from_millis(500);
/// How many partitions are compared between two fetches for the others.
const COMPARISONS_PER_ROUND: usize = 16;

/// The progress of a partition. It outlives the lanes that copy it.
#[derive(Clone)]
pub(super) struct SharedProgress(Arc<Mutex<PartitionProgress>>);

impl SharedProgress {
    pub(super) fn new(progress: PartitionProgress) -> Self {
        Self(Arc::new(Mutex::new(progress)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, PartitionProgress> {
        self.0.lock().expect("nothing panics with this lock")
    }

    /// Records why a partition has stopped, and logs each reason once.
    pub(super) fn halt(&self, partition: &TopicPartition, halt: Halt) {
        let mut progress = self.lock();
        match halt {
            Halt::Loss(loss) => {
                tracing::error!(%partition, "{loss}; {}", loss.next_step());
                progress.loss = Some(loss);
            }
            Halt::Failure(error) => {
                let error = one_line(&error);
                if progress.failure.as_ref() != Some(&error) {
                    tracing::warn!(%partition, error, "copying is tried again");
                }
                progress.failure = Some(error);
            }
        }
    }
}

impl PartialEq for SharedProgress {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

#[derive(Clone, PartialEq)]
pub(super) struct Assignment {
    pub source: Leader,
    pub target: Leader,
    pub link: Link,
    pub cleanup: Cleanup,
    pub progress: SharedProgress,
}

#[derive(Clone)]
pub(super) struct Clusters {
    pub source: Cluster,
    pub target: Cluster,
}

struct Cursor {
    assignment: Assignment,
    /// The end of the copy.
    end: i64,
    /// The next offset of the source. It is above `end` if the source has deleted those between.
    from: i64,
    /// When the last fetch was sent.
    asked_ms: i64,
    /// The last round in which it got batches.
    served_in: u64,
    plain_writer: Option<PlainWriter>,
}

/// A cursor after a step, or its assignment and the reason why it has none.
type Outcome = (Assignment, Result<Cursor, Halt>);

pub(super) struct Lane {
    clusters: Clusters,
    node: NodeId,
    cursors: BTreeMap<TopicPartition, Cursor>,
    /// The partitions without a cursor, in the order in which they are due.
    waiting: Vec<(Instant, Assignment)>,
    round: u64,
}

impl Lane {
    pub(super) fn new(clusters: Clusters, node: NodeId) -> Self {
        Self {
            clusters,
            node,
            cursors: BTreeMap::new(),
            waiting: Vec::new(),
            round: 0,
        }
    }

    /// Copies until the sender is dropped.
    pub(super) async fn run(mut self, mut assignments: watch::Receiver<Vec<Assignment>>) {
        while let Ok(has_changed) = assignments.has_changed() {
            if has_changed {
                self.assign(&assignments.borrow_and_update());
            }

            self.open_cursors().await;
            if self.cursors.is_empty() {
                sleep(BACKOFF).await;
            } else {
                self.copy().await;
            }
        }
    }

    fn assign(&mut self, assignments: &[Assignment]) {
        let mut former = std::mem::take(&mut self.cursors);
        self.waiting.clear();
        for assignment in assignments {
            match former.remove_entry(&assignment.source.at) {
                Some((at, cursor)) if cursor.assignment == *assignment => {
                    _ = self.cursors.insert(at, cursor);
                }
                _ => self.waiting.push((Instant::now(), assignment.clone())),
            }
        }
    }

    fn due_count(&self) -> usize {
        self.waiting
            .partition_point(|(due, _)| *due <= Instant::now())
    }

    async fn open_cursors(&mut self) {
        self.waiting
            .retain(|(_, it)| it.progress.lock().loss.is_none());
        let count = self.due_count().min(COMPARISONS_PER_ROUND);

        let mut comparisons = JoinSet::new();
        for (_, assignment) in self.waiting.drain(..count) {
            let clusters = self.clusters.clone();
            comparisons.spawn(async move {
                (
                    assignment.clone(),
                    Cursor::open(&clusters, assignment).await,
                )
            });
        }
        for outcome in comparisons.join_all().await {
            self.settle(outcome);
        }
    }

    async fn copy(&mut self) {
        self.round += 1;
        let asked_ms = now_ms();
        let max_wait_ms = if self.due_count() > 0 { 0 } else { MAX_WAIT_MS };
        let fetched = requests::fetch(
            &self.clusters.source,
            self.node,
            &self.positions(),
            max_wait_ms,
        )
        .await;

        let runs = match fetched {
            Ok(fetched) => self.take_runs(fetched, asked_ms),
            Err(error) => {
                for cursor in std::mem::take(&mut self.cursors).into_values() {
                    self.settle((cursor.assignment, Err(repeat(&error).into())));
                }
                return;
            }
        };

        let mut writes = JoinSet::new();
        for (node, runs) in runs {
            writes.spawn(write(self.clusters.target.clone(), node, runs));
        }
        for outcome in writes.join_all().await.into_iter().flatten() {
            self.settle(outcome);
        }
    }

    /// A broker fills its response in order, so the partitions that have waited longest come first.
    fn positions(&self) -> Vec<(Leader, i64)> {
        let mut cursors: Vec<_> = self.cursors.values().collect();
        cursors.sort_by_key(|cursor| cursor.served_in);
        cursors
            .iter()
            .map(|it| (it.assignment.source.clone(), it.from))
            .collect()
    }

    /// Takes out the cursors that have something to write, by the leader of their copy.
    fn take_runs(
        &mut self,
        fetched: BTreeMap<TopicPartition, PartitionData>,
        asked_ms: i64,
    ) -> BTreeMap<NodeId, Vec<(Cursor, Run)>> {
        let mut runs = BTreeMap::<_, Vec<_>>::new();
        for (at, data) in fetched {
            let Some(mut cursor) = self.cursors.remove(&at) else {
                continue;
            };
            cursor.asked_ms = asked_ms;

            match cursor.read(data) {
                Ok(run) if run.offsets().is_empty() => {
                    cursor.advance(cursor.end);
                    self.cursors.insert(at, cursor);
                }
                Ok(run) => {
                    cursor.served_in = self.round;
                    runs.entry(cursor.assignment.target.node)
                        .or_default()
                        .push((cursor, run));
                }
                Err(halt) => self.settle((cursor.assignment, Err(halt))),
            }
        }
        runs
    }

    fn settle(&mut self, (assignment, result): Outcome) {
        match result {
            Ok(cursor) => _ = self.cursors.insert(assignment.source.at, cursor),
            Err(halt) => {
                assignment.progress.halt(&assignment.source.at, halt);
                self.waiting.push((Instant::now() + BACKOFF, assignment));
            }
        }
    }
}

impl Cursor {
    async fn open(clusters: &Clusters, assignment: Assignment) -> Result<Self, Halt> {
        // The copy comes first, so that a second mirror cannot move it past the source.
        let copy = LogView::open(&clusters.target, &assignment.target).await?;
        let source = LogView::open(&clusters.source, &assignment.source).await?;
        let is_compacted = assignment.cleanup.tombstone_retention_ms.is_some();
        if let Some(offset) = copy.divergence(&source, is_compacted).await? {
            return Err(Halt::Loss(Loss::Diverged(offset)));
        }

        let end = copy.offsets.end;
        let from = end.max(source.offsets.start);
        {
            let mut progress = assignment.progress.lock();
            progress.copy = copy.offsets;
            progress.source = source.offsets;
            if !assignment.cleanup.is_purged {
                progress.check_start().map_err(Halt::Loss)?;
            }
        }

        let plain_writer = match assignment.link.producer_id {
            Some(id) => {
                Some(PlainWriter::open(&clusters.target, &assignment.target, id, end).await?)
            }
            None => None,
        };
        Ok(Self {
            assignment,
            end,
            from,
            asked_ms: 0,
            served_in: 0,
            plain_writer,
        })
    }

    fn read(&self, data: PartitionData) -> Result<Run, Halt> {
        let source = data.log_start_offset..data.high_watermark;
        let fetched = CommittedBatches::read(data, self.from)?;
        let run = fetched.to_run(self.end)?;

        let mut progress = self.assignment.progress.lock();
        progress.source = source;
        if let Some((hole, retention_ms)) = fetched
            .first_hole
            .zip(self.assignment.cleanup.tombstone_retention_ms)
        {
            progress
                .check_hole(hole, retention_ms, now_ms())
                .map_err(Halt::Loss)?;
        }
        Ok(run)
    }

    fn advance(&mut self, end: i64) {
        self.end = end;
        self.from = end;
        self.assignment.progress.lock().advance(end, self.asked_ms);
    }

    fn after_write(mut self, end: i64, result: Result<(), Halt>) -> Outcome {
        if result.is_ok() {
            self.advance(end);
        }
        (self.assignment.clone(), result.map(|()| self))
    }
}

/// Writes to the copies that one broker of the target leads.
async fn write(target: Cluster, node: NodeId, runs: Vec<(Cursor, Run)>) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    let mut writes: Vec<PartitionWrite> = Vec::new();
    let mut senders = Vec::new();
    for (mut cursor, run) in runs {
        let end = run.offsets().end.0;
        if let Some(writer) = &mut cursor.plain_writer {
            let result = writer.write(run).await;
            outcomes.push(cursor.after_write(end, result));
        } else {
            let Assignment { target, link, .. } = &cursor.assignment;
            writes.push(target.write(&link.origin, run.into_bytes()));
            senders.push((cursor, end));
        }
    }
    if writes.is_empty() {
        return outcomes;
    }

    let response = requests::send_writes(&target, node, writes).await;
    for (index, (cursor, end)) in senders.into_iter().enumerate() {
        let result = response
            .as_ref()
            .map_err(repeat)
            .and_then(|it| requests::write_result(it, index));
        outcomes.push(cursor.after_write(end, result.map(drop).map_err(Halt::Failure)));
    }
    outcomes
}

/// Gives the error of a request to one of its partitions.
fn repeat(error: &Error) -> Error {
    Error::retriable(one_line(error))
}
