//! Pure: turns the events of the binary log into entries, and keeps the position.
//!
//! Sources: "Replication Protocol" in the documentation of MySQL's source and of MariaDB.

pub(crate) use super::table_map::Server;
use super::{
    super::{
        database::{Change, Entry, Operation},
        hiding::revealing_rename,
        names::TableId,
        settings::{OnFailure, Settings},
        table::{Column, Description},
    },
    Input,
    gtid::Gtid,
    parent::Parent,
    position::{Position, RowId},
    statement::{Query, Statement, alteration, classify, moved_tables},
    table_map,
    values::{Charset, Encoding, Labels, RowDecoder},
};
use schema::data::Text;
use std::{collections::HashMap, sync::Arc};

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Header {
    pub(crate) kind: u8,
    pub(crate) seconds: u32,
    pub(crate) server_id: u32,
    pub(crate) size: u32,
    /// Where the event ends. 0 if it is not in the file.
    pub(crate) end: u32,
}

/// Where the last entry comes from.
#[derive(Debug, Default)]
pub(super) struct Source {
    pub(super) micros: i64,
    pub(super) server_id: u32,
    pub(super) gtid: Option<Text>,
    pub(super) pos: u64,
    pub(super) row: u64,
    pub(super) thread: Option<u64>,
    pub(super) query: Option<Text>,
}

#[derive(Debug)]
struct KnownTable {
    /// The event that described it. Empty if it must be read again.
    described_by: Vec<u8>,
    encodings: Vec<Encoding>,
}

#[derive(Debug, Default)]
struct Transaction {
    gtid: Option<Gtid>,
    /// The time of its commit, if the log has it.
    micros: Option<i64>,
    /// How many events it has had, with its `BEGIN`. 0 for a single statement.
    events: u64,
    end: u64,
    /// Whether it comes from a server whose changes are not captured.
    is_left_out: bool,
    /// Whether it has changed a captured table.
    has_rows: bool,
    xid: Option<String>,
    /// By the log's numbers. `None` for a table that is not captured.
    tables: HashMap<u64, Option<u32>>,
    /// Those that are not captured, and whose foreign keys change captured ones.
    other_parents: HashMap<u64, Parent>,
}

/// The unread rows of an event.
#[derive(Debug)]
struct Rows {
    table: u32,
    operation: Operation,
    body: Vec<u8>,
    at: usize,
    /// The last one that was read.
    id: RowId,
    has_logged_cascades: bool,
}

pub(crate) struct Log {
    settings: Arc<Settings>,
    server: Server,
    /// The position behind the last entry.
    pub(super) position: Position,
    pub(super) source: Source,
    pub(super) is_repeated: bool,
    /// The position of the start, until its transaction is found.
    resumed: Option<Position>,
    transaction: Option<Transaction>,
    numbers: HashMap<TableId, Option<u32>>,
    tables: Vec<KnownTable>,
    rows: Option<Rows>,
    decoder: RowDecoder,
    has_format: bool,
    /// The prepared XA transactions, and whether each has changed a captured table.
    prepared: HashMap<String, bool>,
    /// Whether the log begins at a snapshot, which lacks the transactions that were prepared then.
    pub(super) follows_snapshot: bool,
}

const COMPRESSED: &str = "it has compressed events; keep log_bin_compress at OFF";

type Outcome = Result<Entry, String>;

impl Log {
    pub(crate) fn new(settings: &Arc<Settings>, server: Server) -> Self {
        Self {
            settings: Arc::clone(settings),
            server,
            position: Position::default(),
            source: Source::default(),
            is_repeated: false,
            resumed: None,
            transaction: None,
            numbers: HashMap::new(),
            tables: Vec::new(),
            rows: None,
            decoder: RowDecoder::default(),
            has_format: false,
            prepared: HashMap::new(),
            follows_snapshot: false,
        }
    }

    pub(super) fn start_at(&mut self, position: Position) {
        self.resumed = position.row.is_some().then(|| position.clone());
        self.position = position;
    }

    /// Whether it has read rows of an XA transaction that is not committed yet.
    pub(super) fn has_prepared_rows(&self) -> bool {
        self.prepared.values().any(|has_rows| *has_rows)
    }

    /// Whether [`Log::next_row`] must be called before the next event.
    pub(crate) fn has_rows(&self) -> bool {
        self.rows.is_some()
    }

    /// Returns the position of the start while it lies in a transaction that has not come yet. It
    /// is the offset until then.
    pub(super) fn resumed(&self) -> Option<&Position> {
        self.resumed.as_ref()
    }

    pub(crate) fn read(&mut self, header: Header, body: &[u8]) -> Outcome {
        const HEARTBEATS: [u8; 2] = [27, 41];
        self.is_repeated = false;
        if HEARTBEATS.contains(&header.kind) {
            return Ok(Entry::Nothing);
        }
        if header.end != 0 {
            self.source.pos = header.end.saturating_sub(header.size).into();
        }

        let before = self
            .transaction
            .as_ref()
            .map_or(0, |transaction| transaction.events);
        if let Some(transaction) = &mut self.transaction {
            transaction.end = transaction.end.max(header.end.into());
            transaction.events += u64::from(before > 0);
        } else if header.kind != 4 && header.end != 0 {
            let begins = matches!(header.kind, 2 | 33 | 34 | 42 | 162);
            self.position.pos = self.position.pos.max(if begins {
                self.source.pos
            } else {
                header.end.into()
            });
        }

        if header.seconds != 0 {
            let commit = self
                .transaction
                .as_ref()
                .and_then(|transaction| transaction.micros);
            (self.source.micros, self.source.server_id) = (
                commit.unwrap_or(i64::from(header.seconds) * 1_000_000),
                header.server_id,
            );
        }

        self.decode(header, Input(body), before)
            .unwrap_or_else(|| Err(format!("an event of the type {} is malformed", header.kind)))
    }

    /// `index` is the number of the transaction's events before this one.
    fn decode(&mut self, header: Header, mut input: Input<'_>, index: u64) -> Option<Outcome> {
        match header.kind {
            2 | 18 => return self.statement(header, input),
            4 => self.rotate(input)?,
            15 => (self.has_format, self.position.file_time) = (true, Some(header.seconds)),
            38 => {
                let is_one_phase = input.byte()? != 0;
                let transaction = self.transaction.as_mut().filter(|_| !is_one_phase);
                self.prepared
                    .extend(transaction.and_then(|it| Some((it.xid.take()?, it.has_rows))));
                return Some(Ok(self.commit(index)));
            }
            16 => return Some(Ok(self.commit(index))),
            19 => return self.table(input),
            23..=25 | 30..=32 | 39 | 166..=171 => {
                return self.begin_rows(header.kind, input, index);
            }
            26 => {
                return self.refuse_statement(
                    header,
                    "the server reports that it could not log some changes",
                );
            }
            29 if self.settings.includes_query => {
                self.source.query = Some(String::from_utf8_lossy(input.0.get(1..)?).into());
            }
            33 | 34 => {
                let (_, server, number) = (
                    input.byte()?,
                    u128::from_be_bytes(input.take(16)?.try_into().ok()?),
                    input.little(8)?,
                );
                let micros = input
                    .take(17)
                    .and_then(|_| input.little(7))
                    .map(|time| (time & ((1 << 55) - 1)).cast_signed());
                self.open(
                    header,
                    (header.kind == 33).then_some(Gtid::Mysql {
                        server,
                        tag: String::new(),
                        number,
                    }),
                    micros,
                );
            }
            42 => {
                let (gtid, micros) = Gtid::read_tagged(input)?;
                self.open(header, Some(gtid), Some(micros));
            }
            162 => {
                let number = input.little(8)?;
                let domain = input.little(4)?.try_into().ok()?;
                self.open(
                    header,
                    Some(Gtid::Mariadb {
                        domain,
                        server: header.server_id,
                        number,
                    }),
                    None,
                );
                if input.byte()? & 1 == 0 {
                    return Some(Ok(self.begin(header)));
                }
            }
            165 => return self.refuse_statement(header, COMPRESSED),
            _ => {}
        }
        Some(Ok(Entry::Nothing))
    }

    fn rotate(&mut self, mut input: Input<'_>) -> Option<()> {
        let pos = input.little(8)?;
        let mut name = input.0;

        // Before the first format description, nobody has removed the checksum.
        if !self.has_format {
            if self.position.gtids.is_none() {
                return Some(());
            }
            let (shorter, end) = name.split_last_chunk::<4>()?;
            if !end.iter().all(u8::is_ascii_digit) {
                name = shorter;
            }
        }

        // A stream that begins at GTIDs names the start of the file, although it skips what was
        // read.
        let name = str::from_utf8(name).ok()?;
        if self.position.file.as_str() != name || self.position.file_time.is_none() {
            (
                self.position.file,
                self.position.pos,
                self.position.file_time,
            ) = (name.into(), pos, None);
        }
        Some(())
    }

    fn open(&mut self, header: Header, gtid: Option<Gtid>, micros: Option<i64>) {
        let sources = Some(&self.settings.gtid_sources)
            .filter(|it| self.settings.filters_sources && !it.is_open());
        let is_left_out = gtid
            .as_ref()
            .zip(sources)
            .is_some_and(|(gtid, sources)| !sources.allows(&gtid.source()));
        (self.source.gtid, self.source.thread, self.source.query) = (
            gtid.as_ref().map(|gtid| gtid.to_string().into()),
            None,
            None,
        );
        self.transaction = Some(Transaction {
            gtid,
            micros,
            is_left_out,
            end: header.end.into(),
            ..Transaction::default()
        });
        self.position.row = None;
    }

    fn begin(&mut self, header: Header) -> Entry {
        self.transaction
            .get_or_insert_with(|| Transaction {
                end: header.end.into(),
                ..Transaction::default()
            })
            .events = 1;

        // Another server can divide the same transaction into other events. Its rows are then sent
        // again.
        let is_same = |resumed: &Position| {
            resumed.gtids.is_none()
                || resumed.file == self.position.file
                    && [self.position.pos, self.source.pos].contains(&resumed.pos)
        };
        self.position.row = self
            .resumed
            .take()
            .filter(is_same)
            .and_then(|resumed| resumed.row);
        Entry::Begin
    }

    fn commit(&mut self, index: u64) -> Entry {
        let transaction = self.transaction.take().unwrap_or_default();
        self.is_repeated = self
            .position
            .row
            .take()
            .is_some_and(|(event, _)| index <= event);
        self.position.pos = self.position.pos.max(transaction.end);
        match (&mut self.position.gtids, transaction.gtid) {
            (Some(gtids), Some(gtid)) => gtids.add(gtid),
            _ => self.position.gtids = None,
        }
        Entry::Commit
    }

    /// Fails because the log lacks changes, unless the settings say otherwise.
    fn refuse(&self, reason: &str) -> Option<Outcome> {
        if self.settings.source.is_some() {
            self.settings
                .report
                .note_divergence(format!("the log cannot be followed: {reason}"));
            return Some(Ok(Entry::Nothing));
        }

        if self.settings.on_bad_event == OnFailure::Fail {
            return Some(Err(format!(
                "{reason}. event.processing.failure.handling.mode=warn goes on without these \
                 changes"
            )));
        }
        self.settings.report.count_dropped();
        self.settings
            .on_bad_event
            .log(&format!("changes in the binary log are skipped: {reason}"));
        Some(Ok(Entry::Nothing))
    }

    /// Refuses an event that can be a transaction by itself.
    fn refuse_statement(&mut self, header: Header, reason: &str) -> Option<Outcome> {
        if let Some(transaction) = self.transaction.as_mut().filter(|it| it.events == 0) {
            transaction.end = header.end.into();
            self.commit(0);
        }
        self.refuse(reason)
    }

    /// Handles a rollback whose first rows have left the lookahead. Debezium goes on there, too.
    fn warn_of_rollback(&self) {
        if self
            .transaction
            .as_ref()
            .is_some_and(|transaction| transaction.has_rows)
        {
            let Position { file, pos, .. } = &self.position;
            self.settings.report.note_divergence(format!(
                "the transaction at {file}:{pos} has rolled back changes whose events were sent \
                 and stay; raise binlog.buffer.size"
            ));
        }
    }

    /// Triggers, views and functions can lead from any table to a captured one.
    fn warn_of_statement(&self, table: Option<&TableId>) {
        if table.is_none_or(|table| table.namespace.as_str() != "mysql") {
            let subject = table.map_or("that calls a function".to_owned(), |table| {
                format!("on `{table}`")
            });
            // Tools write such statements every second, which is too often for a new snapshot.
            self.settings.report.warn(format!(
                "the log has a statement {subject} in place of its rows, and lacks what that has \
                 changed in captured tables; keep binlog_format at ROW in all sessions"
            ));
        }
    }

    fn end_prepared(&mut self, xid: &str, commits: bool) {
        let problem = match (self.prepared.remove(xid), commits) {
            (None, true) if self.follows_snapshot => {
                "was prepared before the snapshot, which lacks its changes; take an incremental \
                 snapshot"
            }
            (Some(true) | None, false) => "was rolled back, and the events of its changes stay",
            _ => return,
        };
        self.settings
            .report
            .note_divergence(format!("the XA transaction {xid} {problem}"));
    }

    fn statement(&mut self, header: Header, input: Input<'_>) -> Option<Outcome> {
        let Query {
            thread,
            database,
            sql,
        } = Query::read(header.kind, input.0)?;
        let [database, sql] = [database, sql].map(String::from_utf8_lossy);
        let index = self
            .transaction
            .as_ref()
            .map_or(0, |transaction| transaction.events);
        let entry = match classify(&database, &sql) {
            Statement::Begin if index == 0 => {
                self.source.thread = (!self.server.is_mariadb).then_some(thread);
                return Some(Ok(self.begin(header)));
            }
            Statement::End => return Some(Ok(self.commit(index.saturating_sub(1)))),
            Statement::Change(ref tables)
                if let Some(table) = tables.iter().find(|it| self.settings.captures(it)) =>
            {
                return self.refuse(&format!(
                    "it has a statement on `{table}` in place of its rows; keep binlog_format at \
                     ROW in all sessions"
                ));
            }
            Statement::Change(tables) => {
                self.warn_of_statement(tables.first());
                Entry::Nothing
            }
            Statement::Rollback => {
                self.warn_of_rollback();
                return Some(Ok(self.commit(index.saturating_sub(1))));
            }
            Statement::RollbackToSavepoint => {
                self.warn_of_rollback();
                Entry::Nothing
            }
            Statement::XaEnd(xid) => {
                self.transaction.as_mut()?.xid = Some(xid);
                Entry::Nothing
            }
            Statement::XaCommit(xid) => {
                self.end_prepared(&xid, true);
                Entry::Nothing
            }
            Statement::XaRollback(xid) => {
                self.end_prepared(&xid, false);
                Entry::Nothing
            }
            Statement::Truncate(table) if self.settings.captures(&table) => {
                self.number(&table).map_or(Entry::Nothing, Entry::Truncate)
            }
            Statement::Definition(table) if self.settings.source.is_some() => {
                for known in &mut self.tables {
                    known.described_by.clear();
                }
                Entry::Alteration(Box::new(alteration(table, &database, &sql)))
            }
            Statement::Definition(table) => {
                // Its defaults may have changed, which the log does not have.
                if let Some(Some(number)) = self.numbers.get(&table) {
                    self.tables[*number as usize].described_by.clear();
                }

                let is_captured = if table.name.is_empty() {
                    self.settings.namespaces.allows(&table.namespace)
                } else {
                    self.settings.captures(&table)
                };
                if is_captured {
                    let renamed = alteration(table.clone(), &database, &sql).renamed;
                    if let Some(problem) = revealing_rename(&table, &renamed, &self.settings) {
                        return Some(Err(problem));
                    }
                }

                for moved in moved_tables(&database, &sql) {
                    if moved.name.is_empty()
                        && is_captured
                        && self.settings.tables.may_allow_in(&moved.namespace)
                    {
                        self.settings.report.note_divergence(format!(
                            "the database `{}` was dropped, which gives no events for its rows",
                            moved.namespace
                        ));
                    } else if !moved.name.is_empty() && self.settings.captures(&moved) {
                        self.settings.report.note_moved_rows(&moved);
                    }
                }

                if is_captured && self.settings.schema_changes {
                    Entry::SchemaChange {
                        table,
                        ddl: sql.into_owned(),
                    }
                } else {
                    Entry::Nothing
                }
            }
            _ => Entry::Nothing,
        };

        if index == 0 {
            self.transaction.get_or_insert_with(|| Transaction {
                end: header.end.into(),
                ..Transaction::default()
            });
            self.commit(0);
        } else {
            self.is_repeated = self.position.row.is_some_and(|last| (index - 1, 0) <= last);
            self.position.row = self.position.row.max(Some((index - 1, 0)));
        }
        Some(Ok(entry))
    }

    /// Returns the number of a table in entries, or `None` if it is not captured.
    fn number(&mut self, id: &TableId) -> Option<u32> {
        *self.numbers.entry(id.clone()).or_insert_with(|| {
            let number = u32::try_from(self.tables.len())
                .ok()
                .filter(|_| self.settings.reads(id))?;
            self.tables.push(KnownTable {
                described_by: Vec::new(),
                encodings: Vec::new(),
            });
            Some(number)
        })
    }

    /// Returns the name of a table whose columns the last entries have not described.
    pub(super) fn undescribed(&self, number: u32) -> Option<&TableId> {
        let (id, _) = self
            .numbers
            .iter()
            .find(|(_, known)| **known == Some(number))?;
        self.tables[number as usize]
            .described_by
            .is_empty()
            .then_some(id)
    }

    /// Returns the columns of a table whose texts only the server can decode, each with its
    /// character set.
    pub(super) fn foreign_texts(&self, number: u32) -> impl Iterator<Item = (usize, &str)> {
        self.tables[number as usize]
            .encodings
            .iter()
            .enumerate()
            .filter_map(|(index, encoding)| match encoding {
                Encoding::String {
                    charset: Charset::Other(collation),
                    ..
                } => Some((
                    index,
                    self.server
                        .charsets
                        .get(collation)
                        .map_or("", String::as_str),
                )),
                _ => None,
            })
    }

    pub(super) fn labels(&mut self, number: u32, column: usize) -> Option<&mut Labels> {
        match &mut self.tables[number as usize].encodings[column] {
            Encoding::Enum { labels, .. } | Encoding::Set { labels, .. } => Some(labels),
            _ => None,
        }
    }

    fn table(&mut self, mut input: Input<'_>) -> Option<Outcome> {
        let logged = input.little(6)?;
        let _flags = input.take(2)?;
        let id = table_map::name(&mut input)?;
        let number = if self.transaction.as_ref()?.is_left_out {
            None
        } else {
            self.number(&id)
        };
        let transaction = self.transaction.as_mut()?;
        transaction.tables.insert(logged, number);
        if number.is_none() && !transaction.is_left_out {
            let cascades = self.settings.report.cascades();
            if cascades.iter().any(|it| it.parent == id) {
                let parent = Parent {
                    id: id.clone(),
                    described_by: input.0.to_vec(),
                };
                transaction.other_parents.insert(logged, parent);
            }
        }

        let Some(number) =
            number.filter(|number| self.tables[*number as usize].described_by != input.0)
        else {
            return Some(Ok(Entry::Nothing));
        };

        Some(match table_map::columns(&id, input, &self.server) {
            Ok((description, encodings)) => {
                self.tables[number as usize] = KnownTable {
                    described_by: input.0.to_vec(),
                    encodings,
                };
                Ok(Entry::Table(number, Box::new(description)))
            }
            Err(problem) => {
                self.transaction.as_mut()?.tables.insert(logged, None);
                if self.settings.source.is_some() {
                    return Some(Ok(Entry::Unreadable(id)));
                }
                self.refuse(&format!("the table `{id}` {problem}"))?
            }
        })
    }

    /// Adds to a table of the log what only the catalog has, for the columns that are still of the
    /// same type.
    pub(super) fn complete(&mut self, number: u32, logged: &mut Description, today: &Description) {
        for (column, encoding) in logged
            .columns
            .iter_mut()
            .zip(&mut self.tables[number as usize].encodings)
        {
            let Some(known) = today
                .position(&column.name)
                .map(|index| &today.columns[index])
            else {
                continue;
            };

            if let Encoding::String {
                charset: charset @ Charset::Binary,
                padded: 4 | 16,
                ..
            } = encoding
                && matches!(known.type_name.as_str(), "uuid" | "inet4" | "inet6")
            {
                *charset = if known.type_name == "uuid" {
                    Charset::Uuid
                } else {
                    Charset::Address
                };
                column.kind = known.kind.clone();
            }

            if known.kind == column.kind {
                *column = Column {
                    optional: column.optional,
                    ..known.clone()
                };
            }
        }
    }

    fn begin_rows(&mut self, kind: u8, mut input: Input<'_>, index: u64) -> Option<Outcome> {
        /// The number of the table in an event that only ends a statement.
        const NO_TABLE: u64 = 0xff_ffff;
        /// `USE_SQL_FOREIGN_KEY_F`, which MySQL sets from 9.6 on unless InnoDB does the cascades.
        const LOGGED_CASCADES: u64 = 1 << 4;

        let logged = input.little(6)?;
        let flags = input.little(2)?;
        let table = self
            .transaction
            .as_ref()?
            .tables
            .get(&logged)
            .copied()
            .or((logged == NO_TABLE).then_some(None))?;

        let has_logged_cascades = !self.server.is_mariadb && flags & LOGGED_CASCADES != 0;
        let Some(table) = table else {
            if !has_logged_cascades
                && let Some(parent) = self.transaction.as_ref()?.other_parents.get(&logged)
            {
                parent.note_rows(kind, input, &self.server, &self.settings);
            }
            return Some(Ok(Entry::Nothing));
        };
        match kind {
            39 => {
                return self.refuse(
                    "it has partial updates of JSON; keep binlog_row_value_options empty in all \
                     sessions",
                );
            }
            166.. => return self.refuse(COMPRESSED),
            _ => self.transaction.as_mut()?.has_rows = true,
        }

        if kind >= 30 {
            let extra = input.size(2)?.checked_sub(2)?;
            input.take(extra)?;
        }

        let operation = [Operation::Create, Operation::Update, Operation::Delete]
            [usize::from(if kind >= 30 { kind - 30 } else { kind - 23 })];
        let count = input
            .packed()
            .filter(|count| *count > 0 && *count == self.tables[table as usize].encodings.len())?;
        for _ in 0..=u8::from(operation == Operation::Update) {
            let present = input.take(count.div_ceil(8))?;
            if (0..count).any(|index| present[index / 8] >> (index % 8) & 1 == 0) {
                return self.refuse(
                    "it has rows without all of their columns; keep binlog_row_image at FULL in \
                     all sessions",
                );
            }
        }

        self.rows = (!input.0.is_empty()).then(|| Rows {
            table,
            operation,
            body: input.0.to_vec(),
            at: 0,
            id: (index, 0),
            has_logged_cascades,
        });
        Some(Ok(Entry::Nothing))
    }

    pub(crate) fn next_row(&mut self) -> Outcome {
        let Some(rows) = &mut self.rows else {
            return Ok(Entry::Nothing);
        };
        let encodings = &self.tables[rows.table as usize].encodings;
        let mut input = Input(&rows.body[rows.at..]);
        let mut row = |is_there: bool| {
            is_there
                .then(|| {
                    self.decoder
                        .row(encodings, &mut input)
                        .ok_or("a row is malformed")
                })
                .transpose()
        };

        let before = row(rows.operation != Operation::Create)?;
        let after = row(rows.operation != Operation::Delete)?;
        let change = Change {
            table: rows.table,
            operation: rows.operation,
            before,
            after,
            has_logged_cascades: rows.has_logged_cascades,
        };
        (self.source.row, rows.at) = (rows.id.1, rows.body.len() - input.0.len());
        rows.id.1 += 1;
        self.is_repeated = self.position.row >= Some(rows.id);
        self.position.row = self.position.row.max(Some(rows.id));
        self.rows.take_if(|rows| rows.at == rows.body.len());
        Ok(Entry::Change(change))
    }
}
