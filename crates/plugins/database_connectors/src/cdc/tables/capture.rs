//! Follows the log, and decides between two transactions whether readers get a moment.
//!
//! `changes` writes the log's rows, and `migrations` compares the catalog with the stored shapes.
//! Either can find a table *stale*. Its changes are then skipped, and there is no moment until
//! `snapshots` has replaced it. `requests` has the statements that wait for all that.

mod cascades;
mod changes;
mod migrations;
mod requests;
mod snapshots;
mod table;

use self::{changes::LoggedTable, requests::OpenRequests, table::Followed};
use super::{
    Source,
    task::{Context, write_failure},
};
use crate::cdc::{
    database::{self, Database, GAP, now},
    names::TableId,
    shape::Cascade,
};
use ::table::source::SourceWriter;
use connect_api::{
    Error, Result, managed::PendingRequest, progress::SILENCE_TIMEOUT, record::Document,
};
use futures_util::FutureExt;
use std::{
    collections::{BTreeMap, HashMap},
    convert::Infallible,
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

/// Readers get at most one moment in this time.
const MOMENT_INTERVAL: Duration = Duration::from_millis(100);
/// How long the log is awaited before other work gets its turn.
const IDLE_TIME: Duration = Duration::from_millis(25);
const MAX_SILENCE_TIMEOUT: Duration = Duration::from_secs(3600);
/// The catalog is read this often, and less often if that takes more than a twentieth of the time.
const MIN_REVIEW_INTERVAL: Duration = Duration::from_secs(2);
const REVIEW_PAUSE_FACTOR: u32 = 20;
/// How often the topics and the server are checked, and a position without changes is stored.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(10);
/// A query may have to wait for a lock, and a new snapshot for open transactions.
const QUERY_TIMEOUT_FACTOR: u32 = 6;

pub(super) struct Capture<'a> {
    context: &'a mut Context,
    database: Box<dyn Database>,
    writer: SourceWriter,
    tables: BTreeMap<TableId, Followed>,
    log: LogState,
    requests: OpenRequests,
    schedule: Schedule,
}

/// What belongs to one connection.
#[derive(Default)]
struct LogState {
    /// By the log's numbers.
    tables: HashMap<u32, LoggedTable>,
    /// The table that was described since the last change. PostgreSQL describes a partition
    /// before its first row, which has the number of the whole table.
    just_described: Option<u32>,
    cascades: Vec<Cascade>,
    is_following: bool,
    is_in_transaction: bool,
    /// How long it was awaited since its last message.
    silence: Duration,
}

struct Schedule {
    moment: Instant,
    position: Instant,
    review: Instant,
    upkeep: Instant,
}

impl<'a> Capture<'a> {
    /// `refresh` is the request that has accepted a loss.
    pub(super) async fn run(
        context: &'a mut Context,
        writer: SourceWriter,
        refresh: Option<PendingRequest>,
    ) -> Result<Infallible> {
        let now = Instant::now();
        let mut capture = Self {
            database: within(
                context.silence_timeout,
                database::connect(&context.settings),
            )
            .await?,
            tables: Followed::all(&writer)?,
            context,
            writer,
            log: LogState::default(),
            requests: OpenRequests::default(),
            schedule: Schedule {
                moment: now,
                position: now,
                review: now,
                upkeep: now,
            },
        };

        let Err(error) = capture.work(refresh).await;
        capture.requests.fail(&error);
        Err(error)
    }

    async fn work(&mut self, refresh: Option<PendingRequest>) -> Result<Infallible> {
        let mut offset = serde_json::from_value::<Document>(self.writer.position().clone()).ok();
        if let Some(request) = refresh {
            offset = None;
            self.take_request(request);
            self.database.skip_log().await?;
        }

        self.find_damage().await?;
        if offset.is_some() {
            self.start(offset.as_ref(), false).await?;
        } else {
            self.review_catalog().await?;
            Box::pin(self.take_snapshot(None)).await?;
        }

        loop {
            if !self.log.is_in_transaction {
                Box::pin(self.between_transactions()).await?;
            }
            self.read_log().await?;
        }
    }

    /// Goes to an offset, on a connection that has not read the log yet.
    async fn start(&mut self, offset: Option<&Document>, takes_snapshot: bool) -> Result<()> {
        let limit = self.query_timeout();
        if let Some(offset) = offset
            && let Some(gap) = within(limit, self.database.gap(offset)).await?
        {
            return Err(Error::loss(GAP, gap));
        }

        self.log = LogState::default();
        self.read_cascades().await?;
        within(limit, self.database.start(offset, takes_snapshot)).await?;
        within(limit, self.database.mark_end()).await
    }

    async fn reconnect(&mut self, offset: Option<&Document>, takes_snapshot: bool) -> Result<()> {
        self.database = within(
            self.query_timeout(),
            database::connect(&self.context.settings),
        )
        .await?;
        self.start(offset, takes_snapshot).await
    }

    /// Opens the log. The server needs a moment to notice that its last reader has left the slot.
    async fn follow(&mut self) -> Result<()> {
        let began = Instant::now();
        while !self.log.is_following {
            match within(self.query_timeout(), self.database.follow()).await {
                Ok(()) => self.log.is_following = true,
                Err(error) if error.is_retriable() && began.elapsed() < Duration::from_secs(3) => {
                    sleep(MOMENT_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Reads for a short time, if possible up to the end of a transaction. It stops at a snapshot.
    async fn read_log(&mut self) -> Result<()> {
        const ENTRIES_PER_TURN: u32 = 4096;

        self.follow().await?;
        let until = self.schedule.moment.max(Instant::now() + IDLE_TIME / 5);
        let ends_at_snapshot = self.database.is_before_snapshot();

        for _ in 0..ENTRIES_PER_TURN {
            if !self.await_entry().await? {
                break;
            }
            self.read_entry().await?;

            let is_due = || {
                self.writer.is_half_full()
                    || until <= Instant::now()
                    || ends_at_snapshot && !self.database.is_before_snapshot()
            };
            if !self.log.is_in_transaction && is_due() {
                break;
            }
        }

        self.context.status.lock().last_contact =
            std::time::Instant::now().checked_sub(self.log.silence);
        tokio::task::yield_now().await;
        Ok(())
    }

    async fn await_entry(&mut self) -> Result<bool> {
        let arrived = match self.database.wait().now_or_never() {
            None => timeout(IDLE_TIME, self.database.wait()).await.ok(),
            arrived => arrived,
        };
        if arrived.transpose()?.is_some() {
            self.log.silence = Duration::ZERO;
            return Ok(true);
        }

        self.log.silence += IDLE_TIME;
        let limit = self.context.silence_timeout;
        if self.log.silence < limit {
            return Ok(false);
        }
        self.context.silence_timeout = MAX_SILENCE_TIMEOUT.min(limit * 2);
        Err(silence(limit))
    }

    async fn between_transactions(&mut self) -> Result<()> {
        let began = Instant::now();
        self.take_requests().await?;
        if self.context.guard.take_news() || self.schedule.review <= began {
            self.review_unasked().await?;
        }
        if self.schedule.upkeep <= began {
            self.find_damage().await?;
            let review = within(self.query_timeout(), self.database.review()).await?;
            self.context.status.lock().review = review;
            self.schedule.upkeep = Instant::now() + UPKEEP_INTERVAL;
        }

        while self.needs_snapshot() {
            let offset = self.database.offset();
            Box::pin(self.take_snapshot(Some(&offset))).await?;
        }

        if self.database.is_at_mark() {
            self.settle();
        }
        let is_due = self.schedule.moment <= began || self.writer.is_half_full();
        if is_due && self.tables.values().all(Followed::is_settled) {
            self.publish().await?;
        }
        Ok(())
    }

    async fn publish(&mut self) -> Result<()> {
        let began = Instant::now();
        let has_news = self.writer.has_news();
        // Only the log itself shows that the server is still the one whose history was read.
        if !self.log.is_following {
            return Ok(());
        }

        if has_news || self.schedule.position <= began {
            let offset = self.database.offset();
            let position = serde_json::json!(offset);
            if has_news || position != *self.writer.position() {
                let time_ms = self.database.commit_time() / 1000;
                self.writer
                    .publish(position, Some(time_ms))
                    .await
                    .map_err(write_failure)?;
            }
            self.database.confirm(&offset);
            self.report_tables();

            self.schedule.moment = began + MOMENT_INTERVAL;
            self.schedule.position = began + UPKEEP_INTERVAL;
        }

        let is_busy = has_news && self.log.silence.is_zero();
        if is_busy {
            self.context.silence_timeout = SILENCE_TIMEOUT;
        }
        {
            let mut status = self.context.status.lock();
            status.failure = None;
            status.behind_since = is_busy.then(|| self.database.commit_time());
        }
        self.answer_requests().await
    }

    async fn find_damage(&mut self) -> Result<()> {
        let damaged = self.writer.find_damage().await.map_err(write_failure)?;
        for table in self
            .tables
            .values_mut()
            .filter(|it| damaged.contains(&it.name))
        {
            table.make_stale("its topic has lost records");
        }
        Ok(())
    }

    fn report_tables(&self) {
        let mut status = self.context.status.lock();
        status.tables = self
            .tables
            .values()
            .map(|it| it.status(&self.writer))
            .collect();
        status.behind_since.get_or_insert_with(now);
    }

    fn source(&self) -> &Source {
        Source::of(&self.context.settings)
    }

    fn query_timeout(&self) -> Duration {
        self.context.silence_timeout * QUERY_TIMEOUT_FACTOR
    }
}

/// Gives up on a connection that has gone silent.
async fn within<T>(limit: Duration, call: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, call)
        .await
        .unwrap_or_else(|_| Err(silence(limit)))
}

fn silence(limit: Duration) -> Error {
    Error::retriable(format!(
        "the database has sent nothing for {} s",
        limit.as_secs()
    ))
}
