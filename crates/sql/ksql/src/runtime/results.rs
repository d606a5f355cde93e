//! What becomes of the rows of a query on their way to the client: the last one of each key, ORDER
//! BY and LIMIT.
use super::observer::Observer;
use crate::request::reply::Item;
use ksql_plan::{
    eval::{OVER_BUDGET, memory_of},
    plan::Sorting,
};
use ksql_topology::topology::ResultRow;
use sql_catalog::catalog::errors::explain;
use sql_runtime::{
    cluster::interface::ClusterError,
    request::reply::LARGE_ROW_BYTES,
    runtime::row_memory::{Reservation, RowMemory},
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::mpsc;

/// Maximum number of rows that a pull query keeps until its end.
const MAX_HELD_ROWS: usize = 1_000_000;
/// Such a row is then in this task, in the channel, and as text in the response.
const LARGE_ROW_COPIES: usize = 4;

pub fn memory_of_row(row: &ResultRow) -> usize {
    size_of::<(String, ResultRow)>() + row.columns.iter().map(memory_of).sum::<usize>()
}

/// Why a query sends nothing more.
pub enum Stop {
    /// The client has gone.
    Disconnected,
    LimitReached,
    /// A record could not be processed, and the settings do not let the query skip it.
    BadRecord(String),
    Failed(String),
}

impl From<streams::Error> for Stop {
    fn from(error: streams::Error) -> Self {
        let reason = explain(&error);
        match error {
            streams::Error::Record {
                kind: streams::ErrorKind::Process,
                ..
            } => Self::BadRecord(reason),
            _ => Self::Failed(reason),
        }
    }
}

impl From<ClusterError> for Stop {
    fn from(problem: ClusterError) -> Self {
        Self::Failed(problem.0)
    }
}

pub struct Results {
    sender: mpsc::Sender<Item>,
    /// Rows that may still be sent.
    left: Option<u64>,
    /// The present row of each key, if the result is a table that changes until the end.
    latest: BTreeMap<String, ResultRow>,
    sorting: Option<Sorting>,
    unsorted: Vec<ResultRow>,
    /// The result of aggregates over no rows.
    if_empty: Option<ResultRow>,
    /// The memory of `latest` and `unsorted`.
    held_bytes: usize,
    reservation: Reservation,
    pub memory: Arc<RowMemory>,
    observer: Arc<Observer>,
}

impl Results {
    pub fn new(
        sender: mpsc::Sender<Item>,
        limit: Option<u64>,
        sorting: Option<Sorting>,
        if_empty: Option<ResultRow>,
        memory: Arc<RowMemory>,
        observer: Arc<Observer>,
    ) -> Self {
        Self {
            sender,
            left: limit,
            latest: BTreeMap::new(),
            sorting,
            unsorted: Vec::new(),
            if_empty,
            held_bytes: 0,
            reservation: Reservation::default(),
            memory,
            observer,
        }
    }

    pub fn is_sorted(&self) -> bool {
        self.sorting.is_some()
    }

    pub fn check_limit(&self) -> Result<(), Stop> {
        if self.left == Some(0) {
            Err(Stop::LimitReached)
        } else {
            Ok(())
        }
    }

    /// A client reads no processing log, so it would take an incomplete result for the whole.
    pub fn check_budget(&self) -> Result<(), Stop> {
        if self.observer.is_over_budget() {
            Err(Stop::Failed(OVER_BUDGET.to_owned()))
        } else {
            Ok(())
        }
    }

    fn reserve(&mut self, bytes_in_flight: usize) -> Result<(), Stop> {
        let has_room = self
            .reservation
            .resize(&self.memory, self.held_bytes + bytes_in_flight);
        if has_room {
            Ok(())
        } else {
            Err(Stop::Failed(self.memory.refusal()))
        }
    }

    /// Takes a row. With a key, it replaces the earlier rows of that key.
    pub async fn add(&mut self, key: Option<String>, row: ResultRow) -> Result<(), Stop> {
        self.if_empty = None;
        match key {
            Some(key) if row.is_tombstone => {
                self.held_bytes -= self.latest.remove(&key).as_ref().map_or(0, memory_of_row);
            }
            Some(key) => {
                self.held_bytes += memory_of_row(&row);
                self.held_bytes -= self
                    .latest
                    .insert(key, row)
                    .as_ref()
                    .map_or(0, memory_of_row);
            }
            None if self.sorting.is_some() => self.hold(row),
            None => return self.send(row).await,
        }

        if self.latest.len().max(self.unsorted.len()) <= MAX_HELD_ROWS {
            return self.reserve(0);
        }
        Err(Stop::Failed(format!(
            "The query must keep more than {MAX_HELD_ROWS} rows until its end. Select fewer \
             with WHERE, add a LIMIT of at most {} to ORDER BY, or create a table with the \
             result.",
            MAX_HELD_ROWS / 2
        )))
    }

    /// Sends what was held until the end.
    pub async fn finish(&mut self) -> Result<(), Stop> {
        self.held_bytes += self.if_empty.as_ref().map_or(0, memory_of_row);
        for row in std::mem::take(&mut self.latest)
            .into_values()
            .chain(self.if_empty.take())
        {
            self.held_bytes -= memory_of_row(&row);
            self.add(None, row).await?;
        }

        self.sort();
        let hidden = self.sorting.as_ref().map_or(0, Sorting::hidden_columns);
        for mut row in std::mem::take(&mut self.unsorted) {
            row.columns
                .truncate(row.columns.len().saturating_sub(hidden));
            self.send(row).await?;
        }
        Ok(())
    }

    /// With a LIMIT, only twice as many rows are kept.
    fn hold(&mut self, row: ResultRow) {
        self.held_bytes += memory_of_row(&row);
        self.unsorted.push(row);
        let limit = self
            .left
            .and_then(|left| usize::try_from(left).ok())
            .unwrap_or(usize::MAX);
        if self.unsorted.len() >= limit.saturating_mul(2) {
            self.sort();
            self.held_bytes -= self
                .unsorted
                .drain(limit..)
                .map(|row| memory_of_row(&row))
                .sum::<usize>();
        }
    }

    fn sort(&mut self) {
        if let Some(sorting) = &self.sorting {
            self.unsorted
                .sort_by(|left, right| sorting.compare(&left.columns, &right.columns));
        }
    }

    async fn send(&mut self, row: ResultRow) -> Result<(), Stop> {
        let bytes = memory_of_row(&row);
        self.reserve(LARGE_ROW_COPIES * bytes)?;
        if bytes > LARGE_ROW_BYTES {
            drop(self.sender.reserve_many(self.sender.max_capacity()).await);
        }
        self.sender
            .send(Item::Row(row))
            .await
            .map_err(|_| Stop::Disconnected)?;
        self.left = self.left.map(|left| left.saturating_sub(1));
        self.check_limit()
    }
}
