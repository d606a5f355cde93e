//! Reads one table or query: asks for its newest row, waits until no earlier one can come any more
//! ([`Gate`]), and then reads up to it.

use super::{
    Stop,
    clock::{self, Clock},
    history::{History, LastRow},
    innodb, select, sequence,
};
use crate::{
    database::{
        address::Dialect,
        cell::{Cell, DAY, Zone},
        column::{Column, Kind, RowSchema},
        driver::{self, Database, Row, RowStream},
    },
    jdbc::{
        gate::{Gate, Next, Transactions, rest_of_unit},
        position::{self, Position},
        select::{Last, Order, Rows, Select},
        settings::{Mode, Source},
        transactions::{Writers, transactions},
    },
};
use connect_api::{
    Error,
    loss::AcceptedLosses,
    record::{Record, SourceOffset, SourceOffsets, SourcePartition, SourceRecord},
};
use schema::data::{Data, Value};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// What a task knows of one table or query.
pub(super) struct Reader {
    pub(super) name: String,
    pub(super) rows: Rows,
    pub(super) topic: Arc<str>,
    partition: SourcePartition,
    /// The position that was stored when the task began. It is used once.
    begin: Option<Position>,
    /// An offset without a record, until the worker has it: the time of `timestamp.initial=-1`, or
    /// a new witness.
    pending_offset: Option<SourceOffset>,
    /// How to read it, once the database has been asked for its columns.
    select: Option<Select>,
    writers: Writers,
    clock: Clock,
    /// The time zone in which MySQL shows a `TIMESTAMP`, if that is known.
    session_zone: Option<Zone>,
    /// Whether its positions would be taken for earlier ones without a mark; see [`position`].
    marks_session_time: bool,
    last: Last,
    pub(super) history: Option<History>,
    gate: Gate,
    /// What rows wait for whose time is in the future.
    ahead: Option<String>,
    /// The open transactions that rows have waited for since a while.
    held: Option<String>,
    /// Why it could not be read the last time.
    pub(super) retry: Option<RetryState>,
    /// Whether it was read to its end once.
    pub(super) is_read: bool,
    /// Rows that are being read.
    stream: Option<OpenQuery>,
    schema: Option<(Vec<Column>, Arc<RowSchema>)>,
    /// When to look for new rows.
    pub(super) due: Instant,
}

pub(super) struct RetryState {
    pub(super) reason: String,
    /// Whether it lasts until somebody does something.
    pub(super) is_permanent: bool,
    /// Polls that have failed in a row.
    failures: u32,
}

struct OpenQuery {
    stream: RowStream,
    schema: Arc<RowSchema>,
    /// The positions of the ordering columns.
    timestamps: Vec<usize>,
    incrementing: Option<usize>,
    /// The row whose successor is not known yet.
    held: Option<Row>,
}

impl Reader {
    pub(super) fn new(
        settings: &Source,
        rows: Rows,
        stored: &SourceOffsets,
        accepted: &AcceptedLosses,
    ) -> Self {
        let bulk = settings.mode == Mode::Bulk;
        let (name, topic, partitions) = match &rows {
            Rows::Table(table) => {
                let topic = format!("{}{}", settings.topic_prefix, table.name);
                let partitions = position::partitions_of_table(table);
                // Whole tables have no position. Java names them without a version of the protocol.
                let partitions = if bulk {
                    partitions.into_iter().rev().take(1).collect()
                } else {
                    partitions
                };
                (format!("table `{table}`"), topic, partitions)
            }
            Rows::Query(_) => (
                "the query".to_owned(),
                settings.topic_prefix.clone(),
                vec![position::partition_of_query()],
            ),
        };

        let (partition, begin) = position::find(partitions, stored);
        // With a timestamp, new rows come behind the position also after a restore.
        let accepted = settings.fails_on_restore.then(|| accepted.clone());
        let history = (settings.mode == Mode::Incrementing)
            .then(|| History::new(name.clone(), stored.get(&partition), accepted));
        Self {
            name,
            rows,
            history,
            topic: topic.into(),
            partition,
            begin: Some(begin),
            pending_offset: None,
            select: None,
            writers: if settings.mode.has_timestamp() {
                Writers::Any
            } else {
                Writers::OfDatabase
            },
            clock: Clock::Utc,
            session_zone: None,
            marks_session_time: false,
            last: Last::default(),
            gate: Gate::default(),
            ahead: None,
            held: None,
            retry: None,
            is_read: false,
            stream: None,
            schema: None,
            due: Instant::now(),
        }
    }

    pub(super) fn is_reading(&self) -> bool {
        self.stream.is_some()
    }

    /// Whether the last poll has left no rows behind.
    pub(super) fn is_caught_up(&self) -> bool {
        let has_limit = self
            .select
            .as_ref()
            .is_some_and(|select| !select.suffix.trim().is_empty());
        self.is_read
            && !has_limit
            && !self.is_reading()
            && !self.gate.is_waiting()
            && self.ahead.is_none()
            && self.retry.is_none()
    }

    pub(super) fn take_position(&mut self) -> Option<(SourcePartition, SourceOffset)> {
        self.pending_offset
            .take()
            .map(|offset| (Arc::clone(&self.partition), offset))
    }

    /// Whether the last attempt to read the table has failed.
    pub(super) fn is_retrying(&self) -> bool {
        self.retry.is_some()
    }

    /// Whether new rows have waited for open transactions for more than a minute.
    pub(super) fn is_held_back(&self) -> bool {
        self.held.is_some()
    }

    pub(super) fn waits_for(&self) -> impl Iterator<Item = String> {
        let retry = self
            .retry
            .iter()
            .map(|retry| format!("{}, which cannot be read: {}", self.name, retry.reason));
        retry.chain(self.ahead.iter().chain(&self.held).cloned())
    }

    /// Forgets what was under way. Reading goes on after the last row that was handed over.
    pub(super) fn abandon(&mut self) {
        (self.stream, self.gate) = (None, Gate::default());
    }

    /// Notes a failure. The pause before the next attempt doubles up to the interval of polls, as
    /// each can repeat the rows of a whole table.
    pub(super) fn failed(&mut self, reason: String, is_permanent: bool, settings: &Source) {
        let before = self.retry.take();
        if before.as_ref().is_none_or(|before| before.reason != reason) {
            tracing::error!("{} cannot be read: {reason}", self.name);
        }

        let failures = before.map_or(0, |before| before.failures);
        let backoff = settings.access.backoff;
        self.due = Instant::now()
            + backoff
                .saturating_mul(2_u32.saturating_pow(failures))
                .min(settings.poll_interval.max(backoff));
        self.retry = Some(RetryState {
            reason,
            is_permanent,
            failures: failures.saturating_add(1),
        });

        // Its columns may have changed.
        self.select = None;
        self.abandon();
    }

    /// Begins to read, if there are rows that can be read now.
    pub(super) async fn open(
        &mut self,
        database: &mut dyn Database,
        settings: &Source,
    ) -> Result<(), Stop> {
        if self.select.is_none() {
            self.select = self.prepare(database, settings).await?;
        }
        let Some(select) = self.select.clone() else {
            self.finish(settings);
            return Err(Stop::Later);
        };

        if let Some(history) = &mut self.history
            && let Some(offset) = history
                .check(database, &select, &mut self.last.incrementing)
                .await?
        {
            self.pending_offset = Some(offset);
        }

        let statement = match settings.mode {
            Mode::Bulk => select.all(),
            _ => {
                let mut newest = self.wait_for_others(database, &select, settings).await?;
                if let Some(statement) = select.last_within_limit(&self.last, newest.clone()) {
                    newest = one(database.query(&statement).await?);
                }
                select.next(&self.last, newest)
            }
        };

        let stream = database.read(&statement).await?;
        self.stream = Some(self.open_query(stream, settings)?);
        Ok(())
    }

    /// Asks for the columns. `None` if there is nothing to read yet, or if the table is gone, which
    /// the connector will notice.
    async fn prepare(
        &mut self,
        database: &mut dyn Database,
        settings: &Source,
    ) -> Result<Option<Select>, Stop> {
        let is_mysql = settings.access.address.dialect == Dialect::Mysql;
        if is_mysql && settings.waits_for_others && settings.mode != Mode::Bulk {
            innodb::check_is_primary(database).await?;
        }
        self.session_zone = if is_mysql && !settings.access.is_zone_set {
            clock::session_zone(database).await?
        } else {
            Some(settings.access.zone.clone())
        };

        let order = match &self.rows {
            Rows::Query(_) => settings.order(None)?,
            Rows::Table(table) if !settings.may_be_topic(&table.name) => {
                return Err(Stop::Unreadable(
                    "its name cannot be that of a topic; change it with RegexRouter".to_owned(),
                ));
            }
            Rows::Table(_) if settings.mode == Mode::Bulk => Order::default(),
            Rows::Table(table) => {
                let Some(about) = database.describe(table).await? else {
                    tracing::warn!("{} is gone", self.name);
                    return Ok(None);
                };

                let order = settings.order(Some(table))?.resolve(
                    settings.mode.has_incrementing(),
                    &about,
                    settings.validate_non_null,
                );
                let order = order.map_err(|reason| Stop::Unreadable(format!("it {reason}")))?;

                if settings.mode == Mode::Incrementing && order.incrementing == about.generated {
                    let table = settings.access.quoting.table(table);
                    if let (Dialect::Postgres, Some(column)) =
                        (settings.access.address.dialect, &about.generated)
                    {
                        sequence::check_order(database, &table, column).await?;
                    }
                    self.writers = Writers::OfTable(table);
                }
                order
            }
        };

        let select = select(settings, self.rows.clone(), order);
        if let Some(position) = self.begin {
            self.last.incrementing = position.incrementing.map(Cell::Integer);
            if settings.mode.has_timestamp()
                && let Some(instant) = self.first_time(database, &select, settings).await?
            {
                // The newest row shows how the column stores times.
                let newest = one(database
                    .query(&select.newest(&Last::default(), None))
                    .await?);
                if newest == Cell::Null {
                    return Ok(None);
                }
                self.last.timestamp = Some(newest.alike(instant, &settings.access.zone));
            }
            self.begin = None;
        }
        Ok(Some(select))
    }

    /// Finds out which clock the rows have, and returns the time after which to begin.
    async fn first_time(
        &mut self,
        database: &mut dyn Database,
        select: &Select,
        settings: &Source,
    ) -> Result<Option<i64>, Stop> {
        let dialect = settings.access.address.dialect;
        let zone = &settings.access.zone;
        let mut empty = database.read(&select.columns()).await?;
        empty.next().await?;

        let is_zoned = |name: &String| {
            let is_it = |column: &Column| {
                column.name.eq_ignore_ascii_case(name)
                    && column.kind == Kind::Timestamp { zoned: true }
            };
            empty.columns.iter().any(is_it)
        };
        self.clock = match (select.order.timestamps.iter().all(is_zoned), dialect) {
            (true, Dialect::Mysql) => Clock::Session,
            (true, _) => Clock::Utc,
            (false, _) => Clock::Local,
        };
        self.marks_session_time =
            self.clock == Clock::Session && clock::is_session_behind(database, zone).await?;

        let stored = self.begin.unwrap_or_default();
        Ok(match (stored.timestamp, settings.timestamp_initial) {
            (Some(time), _) if self.clock == Clock::Session && !stored.is_session_time => {
                Some(time.min(clock::session_time(database, time, zone).await?))
            }
            (Some(time), _) => Some(time),
            (None, Some(-1)) => {
                let timestamp = Some(self.clock.now(database, dialect, zone).await?.earliest);
                let first = Position {
                    timestamp,
                    is_session_time: self.marks_session_time,
                    ..stored
                };
                (self.begin, self.pending_offset) = (Some(first), Some(first.to_offset()));
                timestamp
            }
            (None, initial) => initial.map(|millis| millis.saturating_mul(1000)),
        })
    }

    /// Returns the newest value that is not in the future, and how long more rows may come below
    /// it.
    async fn newest_value(
        &mut self,
        database: &mut dyn Database,
        select: &Select,
        settings: &Source,
    ) -> Result<(Cell, Duration), Stop> {
        let zone = &settings.access.zone;
        let mut newest = one(database.query(&select.newest(&self.last, None)).await?);
        let Some(instant) = newest
            .instant(zone)
            .filter(|_| settings.mode.has_timestamp())
        else {
            self.ahead = None;
            return Ok((newest, settings.delay));
        };

        // After a row from the future, all others would seem to be old. It has to wait for its
        // time, or for the end of its day.
        let now = self
            .clock
            .now(database, settings.access.address.dialect, zone)
            .await?;
        let limit =
            now.latest.saturating_add(settings.ahead) - if newest.is_day() { DAY } else { 0 };
        let awaited = awaited(&self.name, &newest, instant.saturating_sub(limit));
        if let (Some(awaited), None) = (&awaited, &self.ahead) {
            tracing::warn!("rows wait for {awaited}");
        }

        self.ahead = awaited;
        if instant > limit {
            newest = one(database
                .query(&select.newest(&self.last, Some(newest.alike(limit, zone))))
                .await?);
        }

        let rest = newest
            .instant(zone)
            .map_or(Duration::ZERO, |at| rest_of_unit(at, now.earliest));
        Ok((newest, settings.delay.max(rest)))
    }

    /// Returns the value up to which all rows are there. Stops if there is none yet.
    async fn wait_for_others(
        &mut self,
        database: &mut dyn Database,
        select: &Select,
        settings: &Source,
    ) -> Result<Cell, Stop> {
        let found = if self.gate.is_waiting() {
            None
        } else {
            Some(self.newest_value(database, select, settings).await?)
        };
        if let Some((Cell::Null, _)) = found {
            self.finish(settings);
            return Err(Stop::Later);
        }

        let open = match settings.access.address.dialect {
            _ if !settings.waits_for_others => Transactions::default(),
            Dialect::Mysql => innodb::writers(database).await?,
            _ => transactions(database.query(&self.writers.statement()).await?),
        };

        let now = Instant::now();
        if let Some((newest, delay)) = found {
            self.gate.look(now, newest, open.clone(), delay);
            self.held = None;
        }

        let next = self.gate.next(now, &open);
        if let Some((time, transactions)) = self
            .gate
            .held_back(now)
            .filter(|(time, _)| time.as_secs() >= 60 && self.held.is_none())
        {
            self.held = Some(format!(
                "transactions that may add earlier rows to {}: {transactions}",
                self.name
            ));
            tracing::warn!(
                "new rows of {} have waited for {} s, as transactions are open that may add \
                 earlier ones: {transactions}",
                self.name,
                time.as_secs()
            );
        }

        match next {
            Next::Read(newest) => {
                self.held = None;
                Ok(newest)
            }
            Next::Wait(at) => {
                self.due = at;
                Err(Stop::Later)
            }
            Next::Look => Err(Stop::Later),
        }
    }

    fn open_query(&mut self, mut stream: RowStream, settings: &Source) -> Result<OpenQuery, Stop> {
        // MySQL knows that itself.
        if self.rows.may_add_nulls() && settings.access.address.dialect != Dialect::Mysql {
            stream
                .columns
                .iter_mut()
                .for_each(|column| column.optional = true);
        }

        let known = self
            .schema
            .as_ref()
            .filter(|(columns, _)| *columns == stream.columns);
        let schema = match known {
            Some((_, schema)) => Arc::clone(schema),
            None => {
                let schema = Arc::new(self.row_schema(&stream.columns, settings)?);
                self.schema = Some((stream.columns.clone(), Arc::clone(&schema)));
                schema
            }
        };

        let find = |name: &String| {
            column_index(&stream.columns, name)
                .ok_or_else(|| Stop::Unreadable(format!("it has no column `{name}`")))
        };
        let order = self
            .select
            .as_ref()
            .map(|select| select.order.clone())
            .unwrap_or_default();
        Ok(OpenQuery {
            schema,
            timestamps: order
                .timestamps
                .iter()
                .map(find)
                .collect::<Result<_, _>>()?,
            incrementing: order.incrementing.iter().map(find).next().transpose()?,
            stream,
            held: None,
        })
    }

    fn row_schema(&self, columns: &[Column], settings: &Source) -> Result<RowSchema, Stop> {
        let schema = RowSchema::new(self.rows.schema_name(), columns, &settings.mapping)
            .map_err(|error| Stop::Unreadable(error.to_string()))?;
        let instant = columns
            .iter()
            .find(|column| column.kind == Kind::Timestamp { zoned: true });

        match (&self.session_zone, instant) {
            (Some(zone), _) => Ok(schema.with_instants_in(zone, columns)),
            (None, None) => Ok(schema),
            (None, Some(Column { name, .. })) => Err(Stop::Unreadable(format!(
                "the server does not name the time zone in which it shows `{name}`; set \
                 db.timezone to that zone, as in Europe/Berlin"
            ))),
        }
    }

    /// Takes the next rows of the response.
    pub(super) async fn take(
        &mut self,
        settings: &Source,
        room: usize,
        ready: &mut Vec<SourceRecord>,
    ) -> Result<(), Stop> {
        let mut bytes = 0;
        let mut previous = None::<Row>;
        while let Some(reading) = &mut self.stream
            && ready.len() < settings.batch_rows
            && bytes < room.max(1)
        {
            let next = reading.stream.next().await?;
            let ended = next.is_none();
            if let Some(row) = std::mem::replace(&mut reading.held, next) {
                bytes += driver::size(&row);
                let ends_poll = ended || ready.len() + 1 >= settings.batch_rows || bytes >= room;
                let mut record = self.record(&row, settings);
                if ends_poll
                    && let Ok(record) = &mut record
                    && record.offset.is_some()
                {
                    self.add_witness(record, &row, previous.as_deref());
                }
                if ended {
                    self.finish(settings);
                }
                ready.push(record?);
                previous = Some(row);
            } else if ended {
                self.finish(settings);
            }
        }
        Ok(())
    }

    fn add_witness(
        &mut self,
        record: &mut SourceRecord,
        cells: &[Cell],
        previous: Option<&[Cell]>,
    ) {
        if let (Some(history), Some(select), Some(reading)) =
            (&mut self.history, &self.select, &self.stream)
            && let Some(number) = self.last.incrementing.as_ref().and_then(number_of)
        {
            let row = LastRow {
                number,
                columns: &reading.stream.columns,
                cells,
                previous,
            };
            record.offset = Some(history.advance(select, &row));
        }
    }

    /// Ends a poll of the table that has found no more rows.
    fn finish(&mut self, settings: &Source) {
        self.stream = None;
        (self.is_read, self.retry) = (true, None);
        self.due = Instant::now() + settings.poll_interval;
    }

    /// Makes a record, and notes its position if reading can go on after it.
    fn record(&mut self, row: &[Cell], settings: &Source) -> Result<SourceRecord, Stop> {
        let reading = self.stream.as_ref().expect("the row came from it");
        let time = |row: &[Cell]| {
            let mut cells = reading
                .timestamps
                .iter()
                .filter_map(|&index| row.get(index));
            cells.find(|cell| **cell != Cell::Null).cloned()
        };

        let number = reading
            .incrementing
            .and_then(|index| row.get(index))
            .cloned();
        let place = || match (&number, time(row)) {
            (Some(number), _) => format!("the row with the number {number}"),
            (None, Some(time)) => format!("the row of {time}"),
            (None, None) => "a row".to_owned(),
        };
        let failed = |reason: String| Stop::Unreadable(format!("{}: {reason}", place()));
        let mut position = Position {
            is_session_time: self.marks_session_time,
            ..Position::default()
        };
        if let Some(number) = &number {
            position.incrementing = Some(number_of(number).ok_or_else(|| {
                failed("incrementing.column.name needs a column of 64-bit integers".to_owned())
            })?);
        }

        let timestamp = time(row);
        if let Some(time) = &timestamp {
            let instant = time.instant(&settings.access.zone);
            position.timestamp =
                Some(instant.ok_or_else(|| failed(format!("`{time}` is not a time")))?);
        }

        // Rows with the same time and number belong together, as those of a join: after a restart,
        // all of them come again.
        let complete = reading.held.as_ref().is_none_or(|next| {
            reading.incrementing.and_then(|index| next.get(index)) != number.as_ref()
                || time(next) != timestamp
        });
        let has_position = number.is_some() || timestamp.is_some();
        let record = |data: Data| SourceRecord {
            record: Record::new(Arc::clone(&self.topic), data),
            partition: Arc::clone(&self.partition),
            offset: (has_position && complete).then(|| position.to_offset()),
        };
        let record = match reading.schema.value(row, &settings.mapping) {
            Ok(value) => Ok(record(Data {
                schema: Some(Arc::clone(&reading.schema.schema)),
                value,
            })),
            Err(mismatch) => {
                let message = format!("{}, {}: {mismatch}", self.name, place());
                Err(Stop::Failure(
                    Error::new(message).about(record(texts(&reading.stream.columns, row))),
                ))
            }
        };

        if has_position && complete {
            self.last = Last {
                timestamp,
                incrementing: number,
            };
            self.pending_offset = None;
        }
        record
    }
}

/// Says what rows wait for whose time is so many microseconds in the future.
fn awaited(table: &str, newest: &Cell, ahead: i64) -> Option<String> {
    /// Clocks can differ by so much.
    const MAX_CLOCK_SKEW: i64 = 10_000_000;
    if newest.is_day() {
        return (ahead > 0).then(|| {
            format!("the end of the day {newest}, as more rows of {table} can come with this date")
        });
    }
    let advice = match newest {
        Cell::Instant(_) => "",
        _ => "; if the column has local times, set db.timezone to their time zone",
    };
    (ahead > MAX_CLOCK_SKEW).then(|| {
        format!("the time of the newest row of {table}, {newest}, which is in the future{advice}")
    })
}

/// Returns a row as texts, for people who look for an error.
fn texts(columns: &[Column], row: &[Cell]) -> Data {
    let text = |cell: &Cell| {
        if *cell == Cell::Null {
            Value::Null
        } else {
            Value::string(cell.to_string())
        }
    };
    let cells = columns
        .iter()
        .zip(row)
        .map(|(column, cell)| (column.name.as_str(), text(cell)));
    Data::schemaless(Value::map(cells))
}

/// The only value of a response.
fn one(rows: Vec<Row>) -> Cell {
    rows.into_iter().flatten().next().unwrap_or(Cell::Null)
}

/// Finds a column by its exact name, or else whatever its case.
pub(super) fn column_index(columns: &[Column], name: &str) -> Option<usize> {
    let exact = columns.iter().position(|column| column.name == name);
    exact.or_else(|| {
        columns
            .iter()
            .position(|column| column.name.eq_ignore_ascii_case(name))
    })
}

/// Returns the value of an incrementing column.
pub(super) fn number_of(cell: &Cell) -> Option<i64> {
    match cell {
        Cell::Integer(value) => Some(*value),
        Cell::Decimal(value) => value.with_scale(0)?.unscaled_i128()?.try_into().ok(),
        _ => None,
    }
}
