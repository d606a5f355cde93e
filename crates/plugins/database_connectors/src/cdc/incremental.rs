//! Incremental snapshots, which a signal starts while the log is read.
//!
//! A chunk of rows is selected between two watermarks, which are rows in the signal table. A change
//! that the log has between them replaces its row in the chunk. The rest of the chunk is sent at
//! the second watermark, so no row overwrites a newer change.
//!
//! A connector that may not write has the positions in the log before and after the query as its
//! watermarks.
//!
//! Source: "DBLog: A Watermark Based Change-Data-Capture Framework" by Andreakis and
//! Papapanagiotou.

use super::{
    database::{Database, rows},
    drift,
    events::Events,
    names::{Patterns, TableId},
    order::Key,
    scan::{Scan, find_order, key_from_json, key_to_json},
    settings::Settings,
    signals::Signal,
    table::{Description, Raw, Row, Table},
};
use connect_api::{Result, record::Document};
use serde_json::{Value as Json, json};
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

const TABLES: &str = "incremental_snapshot_collections";
const ID: &str = "incremental_snapshot_collections_id";
const CONDITION: &str = "incremental_snapshot_collections_additional_condition";
const SURROGATE_KEY: &str = "incremental_snapshot_collections_surrogate_key";
const KEY: &str = "mainstem_incremental_key";
const PAUSED: &str = "mainstem_incremental_paused";
const LAST_REQUEST: &str = "mainstem_snapshot_request";
/// The ids of watermarks begin with it.
const WATERMARK: &str = "mainstem-";
const POSTPONEMENT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
struct Request {
    table: String,
    condition: Option<String>,
    surrogate_key: Option<String>,
}

struct Chunk {
    id: String,
    is_open: bool,
    scan: Scan,
    /// `None` in place of each row that a change has replaced.
    rows: Vec<Option<Row>>,
    indexes: HashMap<Key, usize>,
    /// The position of the last row, or `None` if the table ends in this chunk.
    end: Option<Key>,
}

pub(super) struct Incremental {
    settings: Arc<Settings>,
    requests: VecDeque<Request>,
    /// The highest number in `mainstem.snapshot.requests` that was obeyed.
    last_request: Option<u64>,
    /// Where the first request goes on.
    after: Option<Key>,
    is_paused: bool,
    /// No chunk is selected before this time.
    postponed_until: Option<Instant>,
    chunk: Option<Chunk>,
}

/// Whether a row of the signal table is a watermark.
pub(super) fn is_watermark(row: &Row) -> bool {
    matches!(row.first(), Some(Raw::Text(id)) if id.starts_with(WATERMARK.as_bytes()))
}

fn text(json: &Json) -> Option<String> {
    json.as_str()
        .filter(|text| !text.trim().is_empty())
        .map(str::to_owned)
}

impl Incremental {
    pub(super) fn new(settings: &Arc<Settings>, offset: Option<&Document>) -> Self {
        let get = |key: &str| offset.and_then(|offset| offset.get(key));
        let stored = get(TABLES)
            .and_then(Json::as_str)
            .and_then(|list| serde_json::from_str(list).ok());
        let request = |stored: Json| {
            let condition = text(&stored[CONDITION]);
            let surrogate_key = text(&stored[SURROGATE_KEY]);
            Some(Request {
                table: text(&stored[ID])?,
                condition,
                surrogate_key,
            })
        };

        // A connector without an offset reads all tables anyway, if it may.
        let obeyed = get(LAST_REQUEST).and_then(Json::as_u64);
        let numbers = settings.snapshot_requests.iter().map(|(_, number)| *number);
        let new = settings
            .snapshot_requests
            .iter()
            .filter(|(_, number)| offset.is_some() && Some(*number) > obeyed)
            .map(|(table, _)| Request {
                table: table.clone(),
                condition: None,
                surrogate_key: None,
            });

        Self {
            last_request: numbers.max().max(obeyed),
            settings: Arc::clone(settings),
            requests: stored
                .into_iter()
                .flat_map(Vec::<Json>::into_iter)
                .filter_map(request)
                .chain(new)
                .collect(),
            after: key_from_json(get(KEY)),
            is_paused: get(PAUSED).is_some(),
            chunk: None,
            postponed_until: None,
        }
    }

    pub(super) fn store(&self, offset: &mut Document) {
        if let Some(number) = self.last_request {
            offset.insert(LAST_REQUEST.to_owned(), number.into());
        }
        if self.requests.is_empty() {
            return;
        }
        let stored = |it: &Request| json!({ID: it.table, CONDITION: it.condition, SURROGATE_KEY: it.surrogate_key});
        offset.insert(
            TABLES.to_owned(),
            self.requests
                .iter()
                .map(stored)
                .collect::<Json>()
                .to_string()
                .into(),
        );
        offset.extend(
            self.after
                .as_ref()
                .map(|key| (KEY.to_owned(), key_to_json(key))),
        );
        offset.extend(self.is_paused.then(|| (PAUSED.to_owned(), true.into())));
    }

    pub(super) async fn signal(
        &mut self,
        database: &mut dyn Database,
        events: &mut Events,
        Signal { id, kind, data }: Signal,
    ) -> Result<()> {
        let is_own = self
            .chunk
            .as_ref()
            .is_some_and(|chunk| id.starts_with(&chunk.id));
        let name = self.settings.name.clone();
        let report = Arc::clone(&self.settings.report);
        let refuse = |reason: &str| report.warn(format!("the signal `{id}` is ignored: {reason}"));
        let Some(data) = data else {
            refuse("its data is not JSON");
            return Ok(());
        };

        let names = data["data-collections"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(text);
        let names = names
            .map(|name| name.replace('"', ""))
            .collect::<Vec<_>>()
            .join(",");

        match (kind.as_str(), Patterns::parse("data-collections", &names)) {
            ("snapshot-window-open", _) => self
                .chunk
                .iter_mut()
                .for_each(|chunk| chunk.is_open |= is_own),
            ("snapshot-window-close", _) if is_own => self.send_chunk(database, events)?,
            ("snapshot-window-close", _) => {}
            (_, Err(finding)) => refuse(&format!("{} {}", finding.key, finding.message)),
            ("execute-snapshot", Ok(patterns)) => {
                // A migration that is noticed later would count as one that the snapshot lacks.
                drift::note_migrations(database, &self.settings).await?;

                let tables = database.tables().await?;
                let tables = tables
                    .iter()
                    .map(TableId::to_string)
                    .filter(|table| patterns.matches(table));
                let before = self.requests.len();
                self.requests
                    .extend(tables.map(|table| request(table, &data)));
                if self.requests.len() == before {
                    refuse(&format!("no captured table matches `{names}`"));
                }
            }
            ("stop-snapshot", Ok(patterns)) => {
                let stays =
                    |request: &Request| !patterns.is_empty() && !patterns.matches(&request.table);
                if !self.requests.front().is_some_and(stays) {
                    (self.chunk, self.after) = (None, None);
                }
                self.requests.retain(stays);
                self.is_paused &= !self.requests.is_empty();
            }
            ("pause-snapshot", _) => self.is_paused = !self.requests.is_empty(),
            ("resume-snapshot", _) => self.is_paused = false,
            ("log", _) => {
                tracing::info!(connector = name, "{}", data["message"]);
            }
            _ => refuse(&format!("its type `{kind}` is unknown")),
        }
        Ok(())
    }

    /// Asks for all rows of these tables.
    pub(super) fn add_tables(&mut self, tables: &[TableId]) {
        self.requests.extend(tables.iter().map(|id| Request {
            table: id.to_string(),
            condition: None,
            surrogate_key: None,
        }));
    }

    pub(super) fn remaining_tables(&self) -> usize {
        self.requests.len()
    }

    pub(super) fn wants_chunk(&self) -> bool {
        self.chunk.is_none()
            && !self.is_paused
            && !self.requests.is_empty()
            && self.postponed_until.is_none_or(|at| at <= Instant::now())
    }

    /// Selects the next chunk. A request that the database refuses is dropped with a warning, so
    /// that changes go on.
    pub(super) async fn select_chunk(&mut self, database: &mut dyn Database) -> Result<()> {
        let Some(request) = self.requests.front().cloned() else {
            return Ok(());
        };

        // The chunk could have an older row than one that was sent.
        if self.watermark_table().is_none() && !database.sees_log().await? {
            return Ok(());
        }

        match self.select(database, &request).await {
            Ok(None) => self.postponed_until = Some(Instant::now() + POSTPONEMENT),
            Ok(chunk) => self.chunk = chunk,
            Err(error) if error.is_retriable() => return Err(error),
            Err(error) => {
                let table = request.table;
                self.settings
                    .report
                    .warn(format!("the snapshot of `{table}` has failed: {error}"));
                self.requests.pop_front();
                self.after = None;
            }
        }
        Ok(())
    }

    fn watermark_table(&self) -> Option<&TableId> {
        self.settings
            .signal_table
            .as_ref()
            .filter(|_| !self.settings.is_read_only)
    }

    /// Sends a chunk without watermark rows once the log has reached it. Returns whether it did.
    pub(super) fn send_if_due(
        &mut self,
        database: &mut dyn Database,
        events: &mut Events,
    ) -> Result<bool> {
        let is_due =
            self.chunk.is_some() && self.watermark_table().is_none() && database.is_at_mark();
        if is_due {
            self.send_chunk(database, events)?;
        }
        Ok(is_due)
    }

    /// Returns `None` if the chunk must wait.
    async fn select(
        &self,
        database: &mut dyn Database,
        request: &Request,
    ) -> Result<Option<Chunk>> {
        let flavor = self.settings.flavor;
        let size = self.settings.chunk_rows;
        let missing = |what: &str| connect_api::Error::new(what);
        let id = database
            .tables()
            .await?
            .into_iter()
            .find(|id| id.to_string() == request.table);
        let description = database
            .describe(&id.ok_or_else(|| missing("it is not captured"))?)
            .await?;
        let description = description.ok_or_else(|| missing("it is gone"))?;
        let table = Table::new(description, &self.settings)?;
        let mut scan = Scan::new(database, &self.settings, table).await?;

        if scan.order.is_empty() {
            let table = &scan.table.description;
            let column = request
                .surrogate_key
                .as_ref()
                .and_then(|name| table.position(name));
            let column = column.filter(|index| !table.columns[*index].optional);
            let advice = "it has no primary key that orders its rows; name a unique column with NOT NULL \
                 in the signal's `surrogate-key`";
            let columns = Vec::from_iter(column);
            scan.order = find_order(database, &self.settings, table, columns, false).await?;
            if scan.order.is_empty() {
                return Err(missing(advice));
            }
        }

        let id = format!("{WATERMARK}{:016x}", rand::random::<u64>());
        let signals = self.watermark_table().map(|table| flavor.table(table));
        let mark = |signals: &str, side: &str| {
            format!(
                "INSERT INTO {signals} VALUES ('{id}-{side}', 'snapshot-window-{side}', '{{}}')"
            )
        };
        if let Some(signals) = &signals {
            rows(database, &mark(signals, "open")).await?;
        }

        if let Some(transaction) = database.await_prepared().await? {
            self.settings.report.warn(format!(
                "the snapshot of `{}` had to wait for the prepared XA transaction `{transaction}`",
                request.table
            ));
            return Ok(None);
        }

        if self.after.is_none() && request.condition.is_none() {
            self.settings
                .report
                .migrated()
                .begin_snapshot(scan.table.id());
        }

        let condition = request.condition.as_deref();
        let sql = scan.select(flavor, self.after.as_ref(), condition, Some(size));
        scan.begin(database, &sql).await?;
        let mut found = Vec::new();
        let mut indexes = HashMap::new();
        let mut end = None;
        while let Some(row) = scan.next(database).await? {
            indexes.insert(scan.canonical_key(flavor, &row), found.len());
            end = Some(scan.position(&row));
            found.push(Some(row));
        }

        match &signals {
            Some(signals) => drop(rows(database, &mark(signals, "close")).await?),
            None => database.mark_end().await?,
        }

        if let Some(signals) = signals
            .as_ref()
            .filter(|_| self.settings.deletes_watermarks)
        {
            rows(
                database,
                &format!("DELETE FROM {signals} WHERE id IN ('{id}-open', '{id}-close')"),
            )
            .await?;
        }

        let is_open = signals.is_none();
        let end = end.filter(|_| found.len() == size);
        Ok(Some(Chunk {
            id,
            is_open,
            scan,
            end,
            rows: found,
            indexes,
        }))
    }

    fn open_chunk(&mut self, table: &TableId) -> Option<&mut Chunk> {
        self.chunk
            .as_mut()
            .filter(|chunk| chunk.is_open && chunk.scan.table.id() == table)
    }

    /// Takes a changed row out of the chunk. If the change lacks a large value, or is not sent, the
    /// row stays and gets the new values.
    pub(super) fn replace(
        &mut self,
        table: &Description,
        before: Option<&Row>,
        after: Option<&Row>,
        is_sent: bool,
    ) {
        let flavor = self.settings.flavor;
        let Some(Chunk {
            scan,
            rows,
            indexes,
            ..
        }) = self.open_chunk(&table.id)
        else {
            return;
        };

        let in_chunk = |row: &Row| -> Row {
            let value = |name: &str| {
                table
                    .position(name)
                    .map_or(Raw::Unchanged, |index| row[index].clone())
            };
            scan.table
                .description
                .columns
                .iter()
                .map(|column| value(&column.name))
                .collect()
        };

        let old = before.and_then(|row| {
            rows[*indexes.get(&scan.canonical_key(flavor, &in_chunk(row)))?].take()
        });
        let Some(changed) = after else { return };
        let new = in_chunk(changed);
        let Some(index) = indexes.get(&scan.canonical_key(flavor, &new)) else {
            return;
        };

        let kept = rows[*index]
            .take()
            .or(old)
            .filter(|_| !is_sent || changed.contains(&Raw::Unchanged));
        let newer = |(old, new)| if new == Raw::Unchanged { old } else { new };
        rows[*index] = kept.map(|old| old.into_iter().zip(new).map(newer).collect());
    }

    pub(super) fn truncate(&mut self, table: &TableId) {
        if let Some(chunk) = self.open_chunk(table) {
            chunk.rows.fill(None);
        }
    }

    fn send_chunk(&mut self, database: &mut dyn Database, events: &mut Events) -> Result<()> {
        let Some(Chunk {
            mut scan,
            rows,
            end,
            ..
        }) = self.chunk.take()
        else {
            return Ok(());
        };

        for row in rows.iter().flatten() {
            events.read(database, &mut scan.table, row, "incremental")?;
        }
        if end.is_none() {
            tracing::info!(
                connector = self.settings.name,
                "the snapshot of `{}` is complete",
                scan.table.id()
            );
            if self
                .requests
                .pop_front()
                .is_some_and(|it| it.condition.is_none())
            {
                self.settings
                    .report
                    .migrated()
                    .end_snapshot(scan.table.id());
            }
        }

        self.after = end;
        Ok(())
    }
}

fn request(table: String, data: &Json) -> Request {
    let applies = |condition: &&Json| {
        let tables = text(&condition["data-collection"])
            .unwrap_or_default()
            .replace('"', "");
        Patterns::parse("", &tables).is_ok_and(|patterns| patterns.matches(&table))
    };
    let condition = data["additional-conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .find(applies);
    let condition = condition
        .and_then(|it| text(&it["filter"]))
        .or_else(|| text(&data["additional-condition"]));
    Request {
        table,
        condition,
        surrogate_key: text(&data["surrogate-key"]),
    }
}
