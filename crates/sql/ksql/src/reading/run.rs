//! Feeds the records of a push query or pull query through its topology, for as long as its client
//! wants rows.
use super::{watermarks::TransientWatermarks, workers::TimeSlice};
use crate::{
    reading::{ordered::WatermarkGate, shared_readers::SharedRecord},
    runner::Runner,
    runtime::results::{Results, Stop, memory_of_row},
    state::Scope,
    tables::{errors::ReadError, reader::TableRead},
};
use ksql_topology::topology::{Host, Projection, ResultRow};
use parking_lot::Mutex;
use sql_catalog::catalog::errors::explain;
use sql_runtime::{
    cluster::interface::{Read, Reader, TopicRecord},
    runtime::{
        row_memory::{Reservation, RowMemory},
        storage::Temporary,
    },
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use streams::{InputRecord, TopicPartition, Watermark};
use tokio::{
    sync::{
        broadcast::{self, error::RecvError},
        mpsc,
    },
    time::{Instant, timeout_at},
};

/// The commit interval while a push query reads a history. The totals of a short one come out once.
const HISTORY_COMMIT_INTERVAL: Duration = Duration::from_secs(10);

pub(super) type Produced = Arc<Mutex<ProducedRows>>;

/// Rows, each with its key if it replaces earlier ones.
#[derive(Default)]
pub(super) struct ProducedRows {
    rows: Vec<(Option<String>, ResultRow)>,
    bytes: usize,
    reservation: Reservation,
    is_incomplete: bool,
}

impl ProducedRows {
    /// After a row for which there is no room, none is kept, and the query fails.
    pub(super) fn push(&mut self, key: Option<String>, row: ResultRow, memory: &Arc<RowMemory>) {
        self.bytes = self.bytes.saturating_add(memory_of_row(&row));
        self.is_incomplete = self.is_incomplete || !self.reservation.resize(memory, self.bytes);
        if !self.is_incomplete {
            self.rows.push((key, row));
        }
    }
}

/// Where the records of a query come from.
pub(super) enum Records {
    Own(Reader),
    /// From a reader that others follow, too.
    Shared(broadcast::Receiver<SharedRecord>),
    /// The present rows of a table, as records of its topic.
    Table(TopicPartition, TableRead),
}

/// What makes rows of records.
pub(super) enum Steps {
    Topology(Runner),
    /// For the rows of a table, which are known to be readable.
    Projection(Box<Projection>),
}

pub(super) struct Run {
    pub steps: Steps,
    pub host: Arc<Host>,
    /// What the topology has handed over since the last look.
    pub produced: Produced,
    pub results: Results,
    pub slice: TimeSlice,
    /// Set if the caller limits the input.
    pub read_bytes: Option<Arc<AtomicU64>>,
    /// `None` without caches.
    pub commit_interval: Option<Duration>,
    #[expect(dead_code, reason = "the state goes when it is dropped")]
    pub state: Option<Temporary>,
    /// Set if the windows of a push query wait for watermarks.
    pub watermarks: Option<mpsc::UnboundedReceiver<Arc<Watermark>>>,
}

impl Run {
    /// Returns a run without state, caches or watermarks.
    pub(super) fn new(steps: Steps, host: Arc<Host>, produced: Produced, results: Results) -> Self {
        Self {
            steps,
            host,
            produced,
            results,
            slice: TimeSlice::default(),
            read_bytes: None,
            commit_interval: None,
            state: None,
            watermarks: None,
        }
    }

    /// Keeps windows open until the writers have passed them. For a pull query that is the end of
    /// its input, so it needs no gate.
    pub(super) fn wait_for(
        &mut self,
        watermarks: TransientWatermarks,
        scope: Scope,
    ) -> Option<WatermarkGate> {
        let Steps::Topology(runner) = &mut self.steps else {
            return None;
        };
        if watermarks.covers_history {
            runner.wait_for_watermarks();
        }
        let (gate, passed) = (scope == Scope::Changes).then(|| watermarks.spawn())?;
        self.watermarks = Some(passed);
        Some(gate)
    }

    pub(super) async fn until_end(mut self, records: Records, scope: Scope) -> Result<(), Stop> {
        self.results.check_limit()?;
        match records {
            Records::Shared(shared) => self.follow(shared).await?,
            Records::Own(reader) if scope == Scope::Changes => self.push(reader).await?,
            Records::Own(mut reader) => {
                while let Read::Record(received) = next(&mut reader).await? {
                    self.take_received(received).await?;
                }
            }
            Records::Table(at, mut read) => {
                let failed = |error: ReadError| Stop::Failed(explain(&error));
                while let Some(records) = read.next().await.map_err(failed)? {
                    for record in records {
                        self.take(&at, record).await?;
                    }
                }
            }
        }

        self.pass(Arc::new(Watermark::end_of_input())).await?;
        self.commit().await?;
        self.results.finish().await
    }

    /// Reads for ever. With caches, it sends one row for a key at each commit.
    async fn push(&mut self, mut reader: Reader) -> Result<(), Stop> {
        let mut is_history = true;
        let mut due = None;
        loop {
            let read = match due {
                Some(due) if due <= Instant::now() => None,
                Some(due) => timeout_at(due, next(&mut reader)).await.ok(),
                None => Some(next(&mut reader).await),
            };
            match read.transpose()? {
                Some(Read::Record(received)) => {
                    self.take_received(received).await?;
                    let minimum = if is_history {
                        HISTORY_COMMIT_INTERVAL
                    } else {
                        Duration::ZERO
                    };
                    due = due.or_else(|| {
                        self.commit_interval
                            .map(|interval| Instant::now() + interval.max(minimum))
                    });
                }
                // After the history, this marks the place of a watermark among the records.
                Some(Read::End) if !is_history && self.watermarks.is_some() => {
                    if let Some(watermark) = self
                        .watermarks
                        .as_mut()
                        .and_then(|passed| passed.try_recv().ok())
                    {
                        self.pass(watermark).await?;
                    }
                }
                // The history has been read.
                Some(Read::End) => {
                    is_history = false;
                    due = None;
                    self.commit().await?;

                    if self.watermarks.is_some()
                        && let Steps::Topology(runner) = &mut self.steps
                    {
                        runner.wait_for_watermarks();
                    }
                }
                // The commit is due.
                None => {
                    due = None;
                    self.commit().await?;
                }
            }
        }
    }

    /// Follows a topic together with others.
    async fn follow(&mut self, mut shared: broadcast::Receiver<SharedRecord>) -> Result<(), Stop> {
        loop {
            match shared.recv().await {
                Ok(received) => self.take_received(received?).await?,
                Err(RecvError::Lagged(missed)) => {
                    return Err(Stop::Failed(format!(
                        "The client reads too slowly: {missed} records came and went. Select \
                         fewer rows, or set 'auto.offset.reset' to 'earliest' for a query that \
                         waits."
                    )));
                }
                Err(RecvError::Closed) => return Err(reader_ended()),
            }
        }
    }

    async fn take_received(
        &mut self,
        TopicRecord {
            topic,
            partition,
            record,
        }: TopicRecord,
    ) -> Result<(), Stop> {
        self.take(&TopicPartition::new(topic, partition), record)
            .await
    }

    async fn take(&mut self, at: &TopicPartition, record: InputRecord) -> Result<(), Stop> {
        if let Some(total) = &self.read_bytes {
            let bytes: usize = record
                .key
                .iter()
                .chain(&record.value)
                .map(|part| part.len())
                .sum();
            total.fetch_add(bytes as u64, Relaxed);
        }

        self.slice.yield_if_over().await;
        let processed = match &mut self.steps {
            Steps::Topology(runner) => runner.process_from(at, record, (self.host.now)()),
            Steps::Projection(projection) => {
                let row = projection
                    .row(&record)
                    .map_err(|error| Stop::Failed(error.to_string()))?;
                self.results.check_budget()?;
                let Some(row) = row else { return Ok(()) };
                return self.results.add(None, row).await;
            }
        };
        self.hand_over(processed.map(drop)).await
    }

    async fn commit(&mut self) -> Result<(), Stop> {
        let (Steps::Topology(runner), Some(_)) = (&mut self.steps, self.commit_interval) else {
            return Ok(());
        };
        let committed = runner.commit((self.host.now)());
        self.hand_over(committed.map(drop)).await
    }

    async fn pass(&mut self, watermark: Arc<Watermark>) -> Result<(), Stop> {
        let Steps::Topology(runner) = &mut self.steps else {
            return Ok(());
        };
        let passed = runner.pass(watermark, (self.host.now)());
        self.hand_over(passed).await
    }

    async fn hand_over(&mut self, outcome: Result<(), streams::Error>) -> Result<(), Stop> {
        outcome?;
        self.results.check_budget()?;
        let mut produced = std::mem::take(&mut *self.produced.lock());
        if produced.is_incomplete {
            return Err(Stop::Failed(self.results.memory.refusal()));
        }

        for (key, row) in produced.rows {
            // The results account for the rows that they keep.
            if key.is_some() || self.results.is_sorted() {
                produced.bytes -= memory_of_row(&row);
                produced
                    .reservation
                    .resize(&self.results.memory, produced.bytes);
            }
            self.results.add(key, row).await?;
        }
        Ok(())
    }
}

async fn next(reader: &mut Reader) -> Result<Read, Stop> {
    Ok(reader.recv().await.ok_or_else(reader_ended)??)
}

fn reader_ended() -> Stop {
    Stop::Failed("the reader of the topic has ended".to_owned())
}
