//! `JdbcSinkConnector`: writes the records of topics into tables.
//!
//! A call of `put` returns when all rows are committed, so everything that it took is safe. Records
//! that the database refuses for their values are found and rejected. The others are written with
//! `errors.tolerance=all`. Without it the task fails, so nothing after the first rejected record is
//! written: it would come again at each restart.

use super::{
    change_event::ChangeEvent,
    evolution::Evolution,
    group::{Group, append},
    lost_rows::{self, Occasion, Verdict},
    plan::{Coordinates, InsertMode, KeyMode, Reason, Row, Tables},
    settings::{Sink, Vendor},
    source::{explain, finding},
    statements::statements,
    stored_row::{Comparison, StoredRow},
    target::Target,
    write::{NewColumn, Shape, add_column, create_table},
};
use crate::database::{
    address::Dialect,
    cell::Cell,
    column::Kind,
    driver::{self, Database, Error as DatabaseError, ErrorClass},
    names::{Quoting, TableName},
    table::Table,
};
use base::CollectOrdered;
use client::TopicPartition;
use connect_api::{
    Error,
    config_def::{Config, Settings, tolerates_errors},
    connector::{Connector, Finding, SinkReply, SinkTask, Step},
    loss::{AcceptedLosses, CommittedPosition},
    payload::Parts,
    progress::Progress,
    record::SinkRecord,
    table_sink::{TARGETS, TableTarget},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, btree_map::Entry},
    sync::Arc,
    time::Instant,
};
use tokio::time::sleep;

type Result<T, E = Error> = std::result::Result<T, E>;

/// How often a batch is planned again at once because a table was changed.
const MAX_TABLE_CHANGES: u32 = 3;
const MAX_COMPARISONS: u32 = 20;
const MAX_WARNINGS: usize = 20;

/// All tasks of a sink are equal: they share the partitions of the topics.
pub(crate) struct SinkConnector {
    settings: Sink,
    written: Settings,
}

impl SinkConnector {
    pub(crate) fn new(config: &Config, vendor: Vendor) -> Result<Self> {
        Ok(Self {
            settings: vendor.sink(config)?,
            written: config.settings().clone(),
        })
    }

    fn target(&self) -> Target {
        Target::new(&self.settings.access.address, &self.written)
    }

    /// Connects, and looks for the tables that the topics need.
    async fn examine(&self) -> Result<Vec<Finding>, DatabaseError> {
        if let Some(targets) = self.written.get(TARGETS) {
            let names: Vec<String> = serde_json::from_str(targets).unwrap_or_default();
            return self.target().examine(&self.written, &names).await;
        }

        let mut database =
            driver::connect(&self.settings.access.address, self.settings.auto_create).await?;
        let mut findings = Vec::new();

        // Transformations can change the topic, and so the table.
        let topics = self
            .written
            .get("topics")
            .filter(|_| !self.written.contains_key("transforms"));
        for topic in topics
            .into_iter()
            .flat_map(|topics| topics.split(','))
            .map(str::trim)
        {
            let Ok(table) = self.settings.rules.table(topic) else {
                continue;
            };
            match database.describe(&table).await? {
                // Columns that are missing come with the first record.
                Some(_) if self.settings.auto_evolve => {}
                Some(found) => findings.extend(self.settings.rules.mismatches(&table, &found)),
                None if self.settings.auto_create => {}
                None => findings.push(Finding::new("auto.create", no_table(&table))),
            }
        }
        Ok(findings)
    }
}

fn no_table(table: &TableName) -> String {
    format!(
        "there is no table `{table}`; create it, or set auto.create=true{}",
        advice_on_dots(table)
    )
}

/// Topics often have dots in their names, which divide names of tables.
fn advice_on_dots(table: &TableName) -> &'static str {
    if table.catalog.is_none() && table.schema.is_none() {
        return "";
    }
    "; if the dots belong to its name, put `${topic}` into quotes in table.name.format"
}

impl Connector for SinkConnector {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async move { Ok(vec![self.written.clone(); max_tasks]) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async {
            self.examine()
                .await
                .unwrap_or_else(|error| vec![finding(&error)])
        })
    }

    fn table_target(&mut self) -> Option<Box<dyn TableTarget>> {
        Some(Box::new(self.target()))
    }

    fn check_record(&self, record: &SinkRecord) -> Vec<Finding> {
        let rules = &self.settings.rules;
        let place = Coordinates::new(record, self.settings.rules.key_mode);
        let Ok(table) = rules.table(&record.record.topic) else {
            return Vec::new();
        };

        let event = rules.event(record, None);
        // Without the table, it is not known whether an event is stored whole.
        let fits =
            rules.skips(record, event).is_some() || rules.row(&table, record, None, &place).is_ok();
        let (Err(reason), false) = (rules.row(&table, record, event, &place), fits) else {
            return Vec::new();
        };

        let key = if rules.key_mode == KeyMode::None {
            "topics"
        } else {
            "pk.fields"
        };
        vec![Finding::new(key, reason.to_string())]
    }
}

pub(crate) struct Task {
    settings: Sink,
    /// Whether records after a rejected one are written.
    is_tolerant: bool,
    database: Option<Box<dyn Database>>,
    /// The tables that were written to.
    tables: Tables,
    /// Whether somebody else has changed a table while the last plan was made. Its first rows then
    /// rest on the old description.
    has_changed: bool,
    /// Whether rows go as arrays where a table allows it. That ends when a server refuses such a
    /// statement.
    uses_arrays: bool,
    /// Calls that failed in a row because the database was unavailable or busy.
    failures: u32,
    /// When the next attempt may begin.
    pause: Option<Instant>,
    /// Where to go on in each partition if the same records come again, as only some of them were
    /// written.
    written: HashMap<TopicPartition, i64>,
    /// Records that can never be written, by partition and offset, until the worker hears of them.
    refused: HashMap<(TopicPartition, i64), Error>,
    /// The settings because of which records were skipped. Each is logged once.
    skipping: BTreeSet<&'static str>,
    /// The last row of each partition that has ended a transaction. They are looked up with each
    /// new connection.
    last_rows: HashMap<TopicPartition, StoredRow>,
    /// The partition of the last record that was written. Its row is looked up before each write.
    last_partition: Option<TopicPartition>,
    accepted: AcceptedLosses,
    /// With `pk.mode=kafka`: how many more of each partition's first records are compared with the
    /// rows of their offsets.
    comparisons: HashMap<TopicPartition, u32>,
    progress: Progress,
}

/// What some records do.
struct Plan<'a> {
    groups: Vec<Group>,
    tables: BTreeSet<TableName>,
    /// The records that do not fit, each with the reason.
    refused: Vec<(&'a SinkRecord, String)>,
    /// How many records the settings leave out.
    skipped: u64,
}

/// Why records were not written.
enum Failure {
    Database(DatabaseError),
    Settings(String),
    Loss(Error),
}

impl From<DatabaseError> for Failure {
    fn from(error: DatabaseError) -> Self {
        Self::Database(error)
    }
}

impl Task {
    pub(crate) fn new(config: &Config, vendor: Vendor) -> Result<Self> {
        Ok(Self {
            settings: vendor.sink(config)?,
            is_tolerant: tolerates_errors(config.settings()),
            database: None,
            tables: Tables::new(),
            has_changed: false,
            uses_arrays: true,
            failures: 0,
            pause: None,
            written: HashMap::new(),
            refused: HashMap::new(),
            skipping: BTreeSet::new(),
            last_rows: HashMap::new(),
            last_partition: None,
            accepted: AcceptedLosses::default(),
            comparisons: HashMap::new(),
            progress: Progress::default(),
        })
    }

    async fn connect(&mut self) -> Result<Box<dyn Database>, Failure> {
        let mut database =
            driver::connect(&self.settings.access.address, self.settings.auto_create).await?;
        self.check_last_rows(&mut *database).await?;
        Ok(database)
    }

    /// Whether the table of the last write has lost its rows since.
    async fn has_lost_last_row(&mut self, database: &mut dyn Database) -> Result<bool, Failure> {
        let last = self.last_partition.as_ref();
        let Some(row) = last.and_then(|at| self.last_rows.get(at)) else {
            return Ok(false);
        };
        let verdict = lost_rows::look_for(row, Occasion::NextWrite, &self.settings, database);
        Ok(verdict.await? == Verdict::Lost)
    }

    /// Looks for the last row of each partition, as a new task would, and reports those that are
    /// gone. One decision covers them all.
    async fn check_last_rows(&mut self, database: &mut dyn Database) -> Result<(), Failure> {
        let mut gone = Vec::new();
        for (at, row) in &self.last_rows {
            let verdict =
                lost_rows::look_for(row, Occasion::NewConnection, &self.settings, database).await?;
            if verdict != Verdict::Kept {
                gone.push((at.clone(), verdict));
            }
        }

        let lost = gone.iter().filter(|(_, verdict)| *verdict == Verdict::Lost);
        let lost = Vec::from_iter(lost.map(|(at, _)| &self.last_rows[at]));
        if let Some(first) = lost.first() {
            let hash = lost.iter().map(|it| it.hash()).fold(0, u64::wrapping_add);
            self.check_loss(&format!("rows {hash:x}"), &first.table)?;
        }

        for (at, _) in gone {
            let row = self.last_rows.remove(&at).expect("it was just looked for");
            self.warn_of_lost_rows(&row.table);
        }
        Ok(())
    }

    /// Fails because a table has lost rows, unless that is accepted or the settings allow it.
    fn check_loss(&self, id: &str, table: &TableName) -> Result<(), Failure> {
        if !self.settings.fails_on_restore {
            return Ok(());
        }

        let message = format!(
            "rows that were written to `{table}` are gone, as if it was dropped, emptied or \
             restored. Reset the offsets to write them again. If the loss is accepted, the sink \
             goes on without them; with mainstem.fail.on.restore=false it always does"
        );
        self.accepted.check(id, &message).map_err(Failure::Loss)
    }

    fn warn(&mut self, message: String) {
        if !self.progress.warnings.contains(&message) && self.progress.warnings.len() < MAX_WARNINGS
        {
            tracing::warn!("{message}");
            self.progress.warnings.push(message);
        }
    }

    fn warn_of_lost_rows(&mut self, table: &TableName) {
        self.warn(format!(
            "rows that were written to `{table}` are gone; if it was restored or dropped, reset \
             the offsets to write them again"
        ));
    }

    /// Makes sure that a row with the offset of a record is that record, and not one of another
    /// topic with the same name.
    async fn compare_offset(
        &mut self,
        database: &mut dyn Database,
        record: &SinkRecord,
        shape: &Shape,
        parameters: &[Cell],
    ) -> Result<(), Failure> {
        let left = self
            .comparisons
            .get(&record.at)
            .copied()
            .unwrap_or(MAX_COMPARISONS);
        let table = self
            .tables
            .get(&shape.table)
            .filter(|table| left > 0 && table.is_unique(&shape.keys));
        let Some(table) = table else { return Ok(()) };
        let Some(row) = StoredRow::new(self.settings.access.quoting, shape, parameters) else {
            return Ok(());
        };

        let has_text: Vec<_> = shape
            .others
            .iter()
            .map(|name| table.column(name).is_some_and(|it| it.kind == Kind::String))
            .collect();
        let comparison = row.compare(database, &has_text).await?;

        if comparison == Comparison::Different {
            let problem = format!(
                "`{}` has other values for the offset {} of {}, as from a topic that was created \
                 again or from another cluster",
                shape.table, record.offset, record.at
            );
            if self.settings.rules.insert_mode == InsertMode::Insert {
                return Err(Failure::Settings(format!(
                    "{problem}; write to another table, or replace such rows with \
                     insert.mode=upsert"
                )));
            }
            self.warn(format!("{problem}; such rows are replaced"));
        }

        self.comparisons.insert(
            record.at.clone(),
            if comparison == Comparison::Equal {
                left - 1
            } else {
                0
            },
        );
        Ok(())
    }

    async fn write(&mut self, records: &[SinkRecord]) -> Result<SinkReply, Failure> {
        let mut database = match self.database.take() {
            Some(mut database) => {
                if self.settings.fails_on_restore && self.has_lost_last_row(&mut *database).await? {
                    self.check_last_rows(&mut *database).await?;
                }
                database
            }
            None => self.connect().await?,
        };
        let is_new = |record: &&SinkRecord| {
            self.written
                .get(&record.at)
                .is_none_or(|next| record.offset >= *next)
        };
        let new: Vec<&SinkRecord> = records.iter().filter(is_new).collect();

        for batch in new.chunks(self.settings.batch_rows) {
            self.write_batch(&mut *database, batch).await?;
            if self.ends_here() {
                break;
            }
        }

        self.database = Some(database);
        self.written.clear();
        let mut rejected = Vec::new();
        if !self.refused.is_empty() {
            for (index, record) in records.iter().enumerate() {
                let refused = self.refused.remove(&(record.at.clone(), record.offset));
                rejected.extend(refused.map(|error| (index, error)));
            }
        }

        Ok(SinkReply {
            rejected,
            ..SinkReply::default()
        })
    }

    /// Writes records in one transaction. If some cannot be written, it finds them by halves.
    ///
    /// Neither a value nor a refusal may rest on an old description of a table. So the first
    /// transaction on each table compares it, and refusals count only after that.
    async fn write_batch(
        &mut self,
        database: &mut dyn Database,
        batch: &[&SinkRecord],
    ) -> Result<(), Failure> {
        let mut parts = vec![batch];
        let mut compared = BTreeSet::new();
        let mut changes = 0;
        while let Some(part) = parts.pop() {
            let Plan {
                mut groups,
                tables,
                refused,
                skipped,
            } = self.plan(database, part).await?;
            if std::mem::take(&mut self.has_changed) {
                parts.push(part);
                continue;
            }

            let mut tables: Vec<_> = tables
                .iter()
                .filter_map(|name| self.tables.get_key_value(name))
                .collect();

            // What a failed attempt has written would stay, and be written again.
            if part.len() > 1 && tables.iter().any(|(_, table)| table.cannot_roll_back) {
                parts.extend(part.chunks(1).rev());
                continue;
            }

            tables.retain(|(name, _)| compared.insert((*name).clone()));
            if self.settings.reduces_upserts {
                groups.iter_mut().for_each(Group::keep_last);
            }

            let last_row = groups.last().and_then(|group| {
                // Without an index, the lookup would read the whole table.
                self.tables
                    .get(&group.shape.table)
                    .filter(|table| table.is_unique(&group.shape.keys))?;
                StoredRow::new(
                    self.settings.access.quoting,
                    &group.shape,
                    group.rows.last()?,
                )
            });

            let writes = statements(
                groups,
                self.settings.access.quoting,
                self.uses_arrays.then_some(&self.tables),
            );
            let written = database.write(&tables, &writes).await;
            let refused = match (written, part) {
                (Ok(()), _) => {
                    for run in part.chunk_by(|a, b| a.at == b.at) {
                        self.last_rows.remove(&run[0].at);
                    }
                    self.last_partition = part.last().map(|record| record.at.clone());
                    self.last_rows
                        .extend(self.last_partition.clone().zip(last_row));
                    self.progress.dropped_records += skipped;
                    refused
                }
                (Err(error), _)
                    if matches!(error.class, ErrorClass::Changed | ErrorClass::NoTable)
                        && changes < MAX_TABLE_CHANGES =>
                {
                    changes += 1;
                    if let (ErrorClass::NoTable, [(table, _)]) = (error.class, &tables[..]) {
                        let table = (*table).clone();
                        let id = format!("{table} before {} {}", part[0].at, part[0].offset);
                        self.check_loss(&id, &table)?;
                        self.warn_of_lost_rows(&table);
                    }
                    compared.clear();
                    self.tables.clear();
                    parts.push(part);
                    continue;
                }
                // Not every server with PostgreSQL's protocol has `unnest`, or lets this user call
                // it.
                (Err(error), _)
                    if error.class == ErrorClass::Statement
                        && writes.iter().any(|write| !write.arrays.is_empty()) =>
                {
                    tracing::info!("{error}; writing rows as lists of values instead of arrays");
                    self.uses_arrays = false;
                    compared.clear();
                    parts.push(part);
                    continue;
                }
                (Err(error), _)
                    if !matches!(error.class, ErrorClass::Data | ErrorClass::Duplicate) =>
                {
                    return Err(error.into());
                }
                (Err(error), [record]) => {
                    if Box::pin(self.evolve(database, record)).await? {
                        parts.push(part);
                        continue;
                    }

                    let is_repeated = error.class == ErrorClass::Duplicate
                        && self.settings.rules.insert_mode == InsertMode::Insert;
                    let advice = if is_repeated {
                        "; insert.mode=upsert replaces rows that are there"
                    } else {
                        ""
                    };
                    vec![(*record, format!("{error}{advice}"))]
                }
                (Err(_), _) => {
                    let (first, second) = part.split_at(part.len() / 2);
                    parts.extend([second, first]);
                    continue;
                }
            };
            refused
                .iter()
                .for_each(|(record, reason)| self.refuse(record, reason));
            if self.ends_here() {
                break;
            }

            let last = part.chunk_by(|a, b| a.at == b.at).filter_map(<[_]>::last);
            self.written
                .extend(last.map(|record| (record.at.clone(), record.offset + 1)));
        }
        Ok(())
    }

    /// Whether a record was rejected that will make the task fail.
    fn ends_here(&self) -> bool {
        !self.is_tolerant && !self.refused.is_empty()
    }

    fn refuse(&mut self, record: &SinkRecord, reason: &str) {
        let SinkRecord { at, offset, .. } = record;
        let error = Error::new(format!(
            "record {offset} of {}-{}: {reason}",
            at.topic, at.partition
        ));
        self.refused.insert((at.clone(), *offset), error);
    }

    /// Decides what the records do, and makes tables and columns that they need.
    async fn plan<'a>(
        &mut self,
        database: &mut dyn Database,
        batch: &[&'a SinkRecord],
    ) -> Result<Plan<'a>, Failure> {
        let mut refused = Vec::new();
        let mut skipped = 0;
        let mut groups = Vec::<Group>::new();
        let rules = Arc::clone(&self.settings.rules);
        let mut names = BTreeMap::new();
        let names_by_source = rules.names_by_source();
        for record in batch {
            // A tombstone has no source, and only repeats the delete event before it.
            if names_by_source && record.record.value.value.is_null() {
                continue;
            }

            let topic = &*record.record.topic;
            let format = rules
                .format_for(record)
                .map_err(|reason| Failure::Settings(reason.to_string()))?;
            let table = &*match names.entry((topic, format.clone())) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(
                    rules
                        .table_by(&format, topic)
                        .map_err(|reason| Failure::Settings(reason.to_string()))?,
                ),
            };

            let coordinates = Coordinates::new(record, rules.key_mode);
            let value = record.record.value.view();
            let is_event = ChangeEvent::of(value).is_some();
            if (value.value.is_null() || is_event) && !self.tables.contains_key(table) {
                self.tables.extend(
                    database
                        .describe(table)
                        .await?
                        .map(|found| (table.clone(), found)),
                );
            }

            let event = if is_event {
                rules.event(record, self.tables.get(table))
            } else {
                None
            };
            if let Some(setting) = rules.skips(record, event) {
                skipped += 1;
                if self.skipping.insert(setting) {
                    tracing::warn!(
                        "records of `{topic}` that remove rows are skipped, because {setting} is \
                         false"
                    );
                }
                continue;
            }

            let fitted = match rules.row(table, record, event, &coordinates) {
                // A table that the sink has yet to create has no rows. The key of a delete does not
                // say which columns it needs.
                Ok(row)
                    if row.is_delete()
                        && self.settings.auto_create
                        && !self.tables.contains_key(table) =>
                {
                    continue;
                }
                Ok(row) => {
                    self.fit_exactly(
                        database,
                        record,
                        &row,
                        groups.last().map(|group| &group.shape),
                    )
                    .await?
                }
                Err(reason) => Err(reason),
            };

            match fitted {
                Ok((shape, parameters)) => {
                    if rules.key_mode == KeyMode::Kafka
                        && let Some(shape) =
                            shape.as_ref().or(groups.last().map(|group| &group.shape))
                    {
                        self.compare_offset(database, record, shape, &parameters)
                            .await?;
                    }
                    append(&mut groups, shape, parameters);
                }
                Err(reason) => refused.push((*record, reason.to_string())),
            }

            if self.has_changed || !self.is_tolerant && !refused.is_empty() {
                break;
            }
        }

        Ok(Plan {
            groups,
            tables: names.into_values().collect_set(),
            refused,
            skipped,
        })
    }

    /// Like [`Task::fit`], but first lets the table evolve if it would refuse or round the row.
    async fn fit_exactly(
        &mut self,
        database: &mut dyn Database,
        record: &SinkRecord,
        row: &Row<'_>,
        last: Option<&Shape>,
    ) -> Result<Result<(Option<Shape>, Vec<Cell>), Reason>, Failure> {
        let fitted = self.fit(database, row, last).await;
        let (shape, parameters) = match &fitted {
            Ok(Ok((shape, parameters))) => (shape.as_ref().or(last), parameters),
            Err(Failure::Database(_)) => return fitted,
            _ if Box::pin(self.evolve(database, record)).await? => {
                self.has_changed = true;
                return self.fit(database, row, None).await;
            }
            _ => return fitted,
        };

        let table = self
            .tables
            .get(row.table)
            .filter(|_| self.settings.rules.dialect != Dialect::Sqlite);
        let Some(column) = shape
            .zip(table)
            .and_then(|(shape, table)| shape.rounded_column(table, parameters))
        else {
            return fitted;
        };
        let warning = format!(
            "the column `{column}` of `{}` has fewer places than its values, which are \
             rounded; widen it, or let CREATE SINK keep the table",
            row.table
        );
        if !self.progress.warnings.contains(&warning)
            && Box::pin(self.evolve(database, record)).await?
        {
            self.has_changed = true;
        } else {
            self.warn(warning);
        }
        fitted
    }

    /// Returns whether the table of a change event was altered for it.
    async fn evolve(
        &mut self,
        database: &mut dyn Database,
        record: &SinkRecord,
    ) -> Result<bool, Failure> {
        let rules = Arc::clone(&self.settings.rules);
        let name = rules
            .format_for(record)
            .and_then(|format| rules.table_by(&format, &record.record.topic));
        let Some((name, table)) = name
            .ok()
            .filter(|_| self.settings.auto_evolve)
            .and_then(|it| self.tables.get_key_value(&it))
        else {
            return Ok(false);
        };
        let coordinates = Coordinates::new(record, rules.key_mode);
        let row = rules.row(name, record, rules.event(record, Some(table)), &coordinates);
        let Some(fields) = row
            .ok()
            .filter(Row::is_captured_upsert)
            .and_then(|it| it.columns())
        else {
            return Ok(false);
        };

        let evolution = Evolution {
            quoting: Quoting {
                dialect: rules.dialect,
                always: true,
            },
            name,
            table,
            fields: &fields,
            follows_key: self.settings.auto_create
                && rules.key_mode == KeyMode::RecordKey
                && rules.key_fields.is_empty(),
        };
        let Some(sql) = evolution.statement(database).await? else {
            return Ok(false);
        };

        tracing::info!("{sql}");
        let name = name.clone();
        match database.define(&sql).await {
            Ok(()) => {}
            Err(error) if error.is_retriable() => return Err(error.into()),
            Err(error) => self.warn(format!(
                "`{name}` cannot follow a migration, as it would with \
                 CREATE SOURCE and CREATE SINK: {error}"
            )),
        }

        let before = self.tables.remove(&name);
        let after = database.describe(&name).await?;
        let has_changed = before != after;
        self.tables.extend(after.map(|table| (name, table)));
        Ok(has_changed)
    }

    /// Fits a row to its table. The inner error is about this record alone.
    async fn fit(
        &mut self,
        database: &mut dyn Database,
        row: &Row<'_>,
        last: Option<&Shape>,
    ) -> Result<Result<(Option<Shape>, Vec<Cell>), Reason>, Failure> {
        let zone = &self.settings.rules.zone;
        let fitted = row.fit(self.tables.get(row.table), zone, last);
        if !matches!(
            fitted,
            Err(Reason::NoTable(_) | Reason::NoColumns { .. } | Reason::Table(_))
        ) {
            return Ok(fitted);
        }

        // What is known of the table may be old.
        let mut table = database.describe(row.table).await?;
        self.has_changed |= self
            .tables
            .get(row.table)
            .is_some_and(|known| Some(known) != table.as_ref());

        let fitted = row.fit(table.as_ref(), zone, last);
        if matches!(fitted, Err(Reason::NoTable(_) | Reason::NoColumns { .. })) {
            table = self.define(database, row, table).await?;
        }

        self.tables.remove(row.table);
        self.tables
            .extend(table.map(|table| (row.table.clone(), table)));
        match row.fit(self.tables.get(row.table), zone, last) {
            Err(Reason::NoTable(table)) => Err(Failure::Settings(no_table(&table))),
            Err(reason @ Reason::NoColumns { .. }) => {
                let advice =
                    "add them, or set auto.evolve=true, or choose fields with fields.whitelist";
                Ok(Err(Reason::Record(format!("{reason}; {advice}"))))
            }
            Err(reason @ Reason::Table(_)) => Err(Failure::Settings(reason.to_string())),
            fitted => Ok(fitted),
        }
    }

    /// Creates the table of a row, or adds the columns that it lacks, if the settings allow that.
    async fn define(
        &self,
        database: &mut dyn Database,
        row: &Row<'_>,
        table: Option<Table>,
    ) -> Result<Option<Table>, Failure> {
        let allowed = if table.is_none() {
            self.settings.auto_create
        } else {
            self.settings.auto_evolve
        };
        if !allowed {
            return Ok(table);
        }

        let Some(columns) = row.columns() else {
            return Err(Failure::Settings(format!(
                "table `{}` cannot be {}, as the records have no schema that tells the types; do \
                 it by hand, or use a converter with schemas",
                row.table,
                if table.is_none() {
                    "created"
                } else {
                    "extended"
                },
            )));
        };

        let quoting = self.settings.access.quoting;
        let refused = |error: super::write::NoType| Failure::Settings(error.to_string());
        let statements = match &table {
            None => vec![create_table(quoting, row.table, &columns).map_err(refused)?],
            Some(table) => {
                let missing = |column: &&NewColumn<'_>| table.column(column.name).is_none();
                let add = |column| add_column(quoting, row.table, column).map_err(refused);
                columns
                    .iter()
                    .filter(missing)
                    .map(add)
                    .collect::<Result<_, _>>()?
            }
        };

        let mut failure = None;
        for sql in statements {
            tracing::info!("{sql}");
            failure = database.define(&sql).await.err().or(failure);
        }

        // Another task may have done it at the same time.
        let changed = database.describe(row.table).await?;
        match failure {
            Some(mut error) if changed == table => {
                if table.is_none() {
                    error.message.push_str(advice_on_dots(row.table));
                }
                Err(error.into())
            }
            _ => Ok(changed),
        }
    }
}

impl SinkTask for Task {
    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn progress(&self) -> Progress {
        self.progress.clone()
    }

    fn restore(&mut self, at: &TopicPartition, committed: &CommittedPosition) {
        let row = committed
            .bookmark
            .as_ref()
            .and_then(|it| StoredRow::of_bookmark(self.settings.access.quoting, it));
        self.last_rows.extend(row.map(|row| (at.clone(), row)));
    }

    fn bookmark(&self, at: &TopicPartition) -> Option<String> {
        self.last_rows.get(at)?.bookmark(&at.topic)
    }

    fn looks_at(&self) -> Parts {
        let has_key = self.settings.rules.key_mode == KeyMode::RecordKey;
        Parts {
            key: has_key,
            value: true,
            headers: false,
        }
    }

    fn wants_exact_numbers(&self) -> bool {
        true
    }

    fn max_batch_records(&self) -> usize {
        self.settings.batch_rows
    }

    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async move {
            if let Some(until) = self.pause.take() {
                sleep(until.saturating_duration_since(Instant::now())).await;
            }
            let was_idle = self.database.is_some();
            let mut written = self.write(records).await;

            // Servers and firewalls close idle connections. That costs no attempt.
            if was_idle
                && matches!(&written, Err(Failure::Database(error)) if error.class == ErrorClass::Unavailable)
            {
                written = self.write(records).await;
            }

            let error = match written {
                Ok(reply) => {
                    self.failures = 0;
                    return Ok(reply);
                }
                Err(Failure::Settings(message)) => return Err(Error::new(message)),
                Err(Failure::Loss(loss)) => return Err(loss),
                Err(Failure::Database(error)) => error,
            };

            if !error.is_retriable() {
                return Err(explain(error));
            }
            self.failures += 1;
            if self.failures > self.settings.retries {
                let attempts = std::mem::take(&mut self.failures);
                return Err(Error::new(format!(
                    "{error}; gave up after {attempts} attempts (max.retries)"
                )));
            }

            self.pause = Some(Instant::now() + self.settings.retry_backoff);
            Err(explain(error))
        })
    }

    fn revoked<'a>(&'a mut self, partitions: &'a [TopicPartition]) -> Step<'a, Result<()>> {
        self.last_rows
            .retain(|partition, _| !partitions.contains(partition));
        self.comparisons
            .retain(|partition, _| !partitions.contains(partition));
        self.written
            .retain(|partition, _| !partitions.contains(partition));
        self.refused
            .retain(|(partition, _), _| !partitions.contains(partition));
        Box::pin(async { Ok(()) })
    }
}
