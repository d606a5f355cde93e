//! Connects the tasks of `incremental` with a worker's store and its exchange.
use super::{
    encoding::Area,
    error::{Error, Result},
    exchange::Exchange,
    job::ViewJob,
    results::{Failure, FailureOrigin, LoggedRow, ResultChange, failure_change, row_key},
};
use bytes::Bytes;
use incremental::{Output, Progress, Sink, State, Task};
use query::Value;
use std::{
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};
use streams::{BoxError, WorkerContext, backend::Order};

type OperatorResult<T> = std::result::Result<T, incremental::Error>;
type Page = Vec<(Vec<u8>, Vec<u8>)>;

/// A task pauses after so much output or time, so that its worker can commit.
const MAX_RUN_BYTES: usize = 4 << 20;
const MAX_RUN_TIME: Duration = Duration::from_millis(500);

/// One worker's task of a stage.
pub(super) struct Stage {
    job: Arc<ViewJob>,
    number: usize,
    /// It must run after each change, and before the step ends.
    pub task: Task,
    /// Whether it must run again before it takes more rows.
    pub is_paused: bool,
    /// Whether it has run since it was last saved.
    has_run: bool,
    /// The values that did not fit the view's topic, since the worker last took this count.
    pub unfit_values: i64,
}

impl Stage {
    pub(super) fn open(
        job: &Arc<ViewJob>,
        number: usize,
        context: &mut WorkerContext<'_>,
    ) -> Result<Self> {
        let partition = context.number();
        let mut state = StageState { number, context };
        Ok(Self {
            job: Arc::clone(job),
            number,
            task: Task::open(
                &job.plan,
                number,
                partition,
                job.max_memory_bytes,
                &mut state,
            )?,
            is_paused: true,
            has_run: false,
            unfit_values: 0,
        })
    }

    pub(super) fn run(
        &mut self,
        context: &mut WorkerContext<'_>,
        exchange: &mut Exchange,
    ) -> Result<()> {
        let number = self.number;
        let mut sink = StageSink {
            job: &self.job,
            worker: context.number(),
            exchange,
            unfit_values: &mut self.unfit_values,
            bytes: 0,
            began: Instant::now(),
        };
        let progress = self
            .task
            .run(&mut StageState { number, context }, &mut sink)?;
        self.is_paused = matches!(progress, Progress::Paused);
        self.has_run = true;
        Ok(())
    }

    /// Stores its unfinished work, because the worker commits.
    pub(super) fn save(&mut self, context: &mut WorkerContext<'_>) -> Result<()> {
        if std::mem::take(&mut self.has_run) {
            let number = self.number;
            self.task.save(&mut StageState { number, context })?;
        }
        Ok(())
    }

    /// Returns the first millisecond in which `now()` changes one of its rows.
    pub(super) fn due_ms(&self) -> Option<i64> {
        Some(self.task.next_due()?.saturating_add(999).div_euclid(1000))
    }
}

fn host_error(error: impl Into<BoxError>) -> incremental::Error {
    incremental::Error::Host(error.into())
}

struct StageState<'a, 'b> {
    number: usize,
    context: &'a mut WorkerContext<'b>,
}

impl State for StageState<'_, '_> {
    fn get(&mut self, key: &[u8]) -> OperatorResult<Option<Vec<u8>>> {
        let found = self.context.get(&Area::Stage.key(self.number, key));
        Ok(found.map_err(host_error)?.map(Vec::from))
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> OperatorResult<()> {
        let key = Area::Stage.key(self.number, key);
        let value = Bytes::copy_from_slice(value);
        self.context.put(&key, Some(value)).map_err(host_error)
    }

    fn delete(&mut self, key: &[u8]) -> OperatorResult<()> {
        let key = Area::Stage.key(self.number, key);
        self.context.put(&key, None).map_err(host_error)
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> OperatorResult<Page> {
        self.page(from..to, limit, Order::Ascending)
    }

    fn scan_backward(&mut self, from: &[u8], to: &[u8], limit: usize) -> OperatorResult<Page> {
        self.page(from..to, limit, Order::Descending)
    }
}

impl StageState<'_, '_> {
    fn page(&self, keys: Range<&[u8]>, limit: usize, order: Order) -> OperatorResult<Page> {
        let [start, end] =
            [keys.start, keys.end].map(|key| Bytes::from(Area::Stage.key(self.number, key)));
        let prefix = start.len() - keys.start.len();
        let scan = match order {
            Order::Ascending => self.context.scan(&start, &end),
            Order::Descending => self.context.scan_backward(&start, &end),
        };

        let mut entries = Vec::new();
        for entry in scan.take(limit) {
            let (key, value) = entry.map_err(host_error)?;
            entries.push((key[prefix..].to_vec(), value.into()));
        }
        Ok(entries)
    }
}

struct StageSink<'a> {
    job: &'a ViewJob,
    worker: u32,
    exchange: &'a mut Exchange,
    unfit_values: &'a mut i64,
    bytes: usize,
    began: Instant,
}

impl StageSink<'_> {
    fn row_change(&mut self, key: &[Value], row: Option<&[Value]>) -> Result<Vec<u8>> {
        let public_key = self.job.codec.key(key).map_err(Error::Unwritable)?;
        let (value, public_value) = match row {
            Some(row) => (
                LoggedRow::write(self.job.layout, &public_key, row),
                self.job.codec.value(row, self.unfit_values)?,
            ),
            None => (Vec::new(), Vec::new()),
        };

        let change = ResultChange {
            key: &row_key(key),
            value: &value,
            public_key: &public_key,
            public_value: &public_value,
        };
        Ok(change.to_bytes())
    }
}

impl Sink for StageSink<'_> {
    fn emit(&mut self, output: Output) -> OperatorResult<()> {
        let change = match output {
            Output::Send {
                stage,
                partition,
                row,
                weight,
            } => {
                self.bytes += row.len();
                self.exchange.add(partition, stage, &row, weight);
                return Ok(());
            }
            Output::Row { key, new, .. } => {
                self.row_change(&key, new.as_deref()).map_err(host_error)?
            }
            Output::Failure {
                code,
                message,
                count,
            } => {
                let name = format!("{code}{message}/{}", self.worker);
                let key = FailureOrigin::Operator.key(name.as_bytes());
                let failure = Failure {
                    code,
                    message,
                    count,
                    is_warning: self.job.skips_errors,
                };
                failure_change(&key, (count != 0).then_some(&failure))
            }
        };

        self.bytes += change.len();
        self.exchange.add_result(&change);
        Ok(())
    }

    fn should_pause(&mut self) -> bool {
        self.bytes >= MAX_RUN_BYTES || self.began.elapsed() >= MAX_RUN_TIME
    }
}
