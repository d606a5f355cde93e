//! Makes Debezium's records of changes, transactions, messages and heartbeats.

use super::{
    database::{Database, Operation, Origin, now},
    field::{Kind, named, structure},
    flavor::Flavor,
    names::{self, TableId},
    settings::{OnFailure, Settings},
    table::{Raw, Row, Table, transaction_block},
};
use base::ColdSort;
use base::hex::uuid;
use connect_api::{
    Result,
    record::{Header, Record, SourcePartition, SourceRecord},
};
use schema::data::{Data, Schema, Text, Value};
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

/// A record for the worker.
#[derive(Debug)]
pub(super) struct Event {
    pub(super) record: SourceRecord,
    /// Why the change cannot be captured. The record then only says where it is.
    pub(super) failure: Option<String>,
}

struct Transaction {
    /// Its id and time at the beginning, in milliseconds.
    began: (String, i64),
    count: i64,
    by_table: HashMap<TableId, i64>,
}

/// The schemas of the records that are not about rows.
struct Schemas {
    heartbeat: [Arc<Schema>; 2],
    transaction: [Arc<Schema>; 2],
    message: [Arc<Schema>; 2],
    schema_change: [Arc<Schema>; 2],
}

pub(super) struct Events {
    settings: Arc<Settings>,
    partition: SourcePartition,
    /// The first fields of `source`.
    connector: [Value; 3],
    headers: Vec<Header>,
    schemas: Schemas,
    transaction: Option<Transaction>,
    pub(super) ready: VecDeque<Event>,
}

impl Events {
    pub(super) fn new(settings: &Arc<Settings>) -> Self {
        let flavor = settings.flavor.name();
        let prefix = settings.prefix.as_str();
        Self {
            partition: settings.partition(),
            connector: [
                concat!("mainstem-", env!("CARGO_PKG_VERSION")),
                flavor,
                prefix,
            ]
            .map(Value::string),
            headers: if settings.context_headers {
                context_headers(flavor, prefix)
            } else {
                Vec::new()
            },
            schemas: Schemas::new(settings),
            transaction: None,
            ready: VecDeque::new(),
            settings: Arc::clone(settings),
        }
    }

    /// Adds the record for a row of a snapshot. `marker` becomes `source.snapshot`.
    pub(super) fn read(
        &mut self,
        database: &mut dyn Database,
        table: &mut Table,
        row: &Row,
        marker: &str,
    ) -> Result<()> {
        table.admit(row)?;
        let source = self.source(database.origin(table.id(), true), Value::string(marker));
        match table.key(row).and_then(|key| Ok((key, table.value(row)?))) {
            Ok((key, after)) => {
                self.push_row(
                    table,
                    key,
                    [Value::Null, after, source, Value::Null],
                    "r",
                    None,
                );
            }
            Err(reason) => self.fail(table, source, reason),
        }
        Ok(())
    }

    /// Adds the records for an insert, update or delete.
    pub(super) fn change(
        &mut self,
        database: &mut dyn Database,
        table: &mut Table,
        before: Option<&Row>,
        after: Option<&Row>,
        operation: Operation,
    ) -> Result<()> {
        if self.settings.skipped.contains(&operation) {
            return Ok(());
        }
        before
            .into_iter()
            .chain(after)
            .try_for_each(|row| table.admit(row))?;

        let source = self.source_of_change(database, table.id());
        let converted = || {
            let value = |row: Option<&Row>| row.map_or(Ok(Value::Null), |row| table.value(row));
            let key = after
                .or(before)
                .map_or(Ok(Data::null()), |row| table.key(row))?;
            Ok((key, value(before)?, value(after)?))
        };

        let (key, old, new) = match converted() {
            Ok(converted) => converted,
            Err(reason) => {
                self.fail(table, source, reason);
                return Ok(());
            }
        };

        if operation != Operation::Update {
            self.push_change(database, table, key, [old, new, source], None);
            return Ok(());
        }

        match before
            .and_then(|row| table.key(row).ok())
            .filter(|old_key| old_key.value != key.value)
        {
            Some(old_key) => {
                let header = |name: &str, key: &Data| {
                    Some(Header {
                        key: name.into(),
                        value: key.clone(),
                    })
                };
                let to = header("__debezium.newkey", &key);
                let from = header("__debezium.oldkey", &old_key);
                self.push_change(
                    database,
                    table,
                    old_key,
                    [old, Value::Null, source.clone()],
                    to,
                );
                self.push_change(database, table, key, [Value::Null, new, source], from);
            }
            None if self.settings.skip_unchanged && old == new && !is_partial(before) => {}
            None => {
                let transaction = self.count(database, Some(table.id()));
                self.push_row(table, key, [old, new, source, transaction], "u", None);
            }
        }
        Ok(())
    }

    /// Adds a create, or a delete with its tombstone.
    fn push_change(
        &mut self,
        database: &dyn Database,
        table: &Table,
        key: Data,
        [before, after, source]: [Value; 3],
        header: Option<Header>,
    ) {
        let transaction = self.count(database, Some(table.id()));
        let is_delete = after.is_null();
        let tombstone =
            (is_delete && self.settings.tombstones).then(|| (key.clone(), header.clone()));
        self.push_row(
            table,
            key,
            [before, after, source, transaction],
            if is_delete { "d" } else { "c" },
            header,
        );

        if let Some((key, header)) = tombstone {
            let headers = header
                .into_iter()
                .chain(self.headers.iter().cloned())
                .collect();
            self.push(
                Record {
                    key,
                    headers,
                    ..Record::new(Arc::clone(&table.topic), Data::null())
                },
                None,
            );
        }
    }

    pub(super) fn truncate(&mut self, database: &mut dyn Database, table: &Table) {
        if !self.settings.skipped.contains(&Operation::Truncate) {
            let source = self.source_of_change(database, table.id());
            let transaction = self.count(database, Some(table.id()));
            self.push_row(
                table,
                Data::null(),
                [Value::Null, Value::Null, source, transaction],
                "t",
                None,
            );
        } else if !database.is_repeated() {
            self.settings.report.count_dropped();
            self.settings.report.note_divergence(format!(
                "`{}` was truncated, which gives an event only with skipped.operations=none",
                table.id()
            ));
        }
    }

    fn push_row(
        &mut self,
        table: &Table,
        key: Data,
        parts: [Value; 4],
        operation: &str,
        header: Option<Header>,
    ) {
        let [before, after, source, transaction] = parts;
        let [millis, micros, nanos] = times(now());
        let fields = [
            before,
            after,
            source,
            transaction,
            Value::string(operation),
            millis,
            micros,
            nanos,
        ];

        let value = Data::new(Arc::clone(&table.envelope), Value::Struct(fields.into()));
        let headers = header
            .into_iter()
            .chain(self.headers.iter().cloned())
            .collect();
        self.push(
            Record {
                key,
                headers,
                ..Record::new(Arc::clone(&table.topic), value)
            },
            None,
        );
    }

    fn fail(&mut self, table: &Table, source: Value, reason: String) {
        match self.settings.on_bad_event {
            OnFailure::Fail => {
                let value = Data::new(self.settings.flavor.source_schema(), source);
                self.push(Record::new(Arc::clone(&table.topic), value), Some(reason));
            }
            mode => {
                self.settings.report.count_dropped();
                mode.log(&format!("a change is skipped: {reason}"));
            }
        }
    }

    fn push(&mut self, record: Record, failure: Option<String>) {
        let record = SourceRecord {
            record,
            partition: Arc::clone(&self.partition),
            offset: None,
        };
        self.ready.push_back(Event { record, failure });
    }

    /// Adds a record whose key has one field.
    fn push_other(
        &mut self,
        topic: &str,
        schemas: [Arc<Schema>; 2],
        key: &str,
        fields: Vec<Value>,
    ) {
        let [key_schema, schema] = schemas;
        let key = Data::new(key_schema, Value::Struct([Value::string(key)].into()));
        self.push(
            Record {
                key,
                ..Record::new(topic, Data::new(schema, Value::Struct(fields.into())))
            },
            None,
        );
    }

    /// Debezium leaves `snapshot` null, and relies on the converter to write its default.
    fn source_of_change(&self, database: &mut dyn Database, table: &TableId) -> Value {
        self.source(database.origin(table, false), Value::string("false"))
    }

    fn source(&self, origin: Origin, snapshot: Value) -> Value {
        let Origin {
            micros,
            database,
            sequence,
            rest,
        } = origin;
        let [millis, micros, nanos] = times(micros);
        let own = if self.settings.flavor == Flavor::Postgres {
            7
        } else {
            8
        };
        let mut fields = Vec::with_capacity(9 + own);
        fields.extend_from_slice(&self.connector);
        fields.extend([
            millis,
            snapshot,
            Value::String(database),
            sequence,
            micros,
            nanos,
        ]);
        fields.extend(rest.into_iter().take(own));
        Value::Struct(fields.into())
    }

    pub(super) fn begin(&mut self, database: &mut dyn Database) {
        self.transaction = self
            .settings
            .transaction_topic
            .is_some()
            .then(|| Transaction {
                began: (
                    database.transaction_id(),
                    database.origin(&TableId::default(), false).micros / 1000,
                ),
                count: 0,
                by_table: HashMap::new(),
            });
    }

    /// Counts an event of the transaction, and returns its field `transaction`. `BEGIN` is sent
    /// with the first one.
    fn count(&mut self, database: &dyn Database, table: Option<&TableId>) -> Value {
        let Some(transaction) = &mut self.transaction else {
            return Value::Null;
        };
        transaction.count += 1;

        let of_table = table.map_or(1, |id| {
            *transaction
                .by_table
                .entry(id.clone())
                .and_modify(|count| *count += 1)
                .or_insert(1)
        });

        let total = transaction.count;
        if total == 1 {
            let (id, millis) = transaction.began.clone();
            self.push_transaction(&id, "BEGIN", [Value::Null, Value::Null], millis);
        }

        Value::Struct(
            [
                database.transaction_id().into(),
                total.into(),
                of_table.into(),
            ]
            .into(),
        )
    }

    pub(super) fn commit(&mut self, database: &dyn Database) {
        let Some(Transaction {
            began,
            count,
            by_table,
        }) = self.transaction.take().filter(|it| it.count > 0)
        else {
            return;
        };

        let mut tables: Vec<_> = by_table
            .into_iter()
            .map(|(id, count)| (id.to_string(), count))
            .collect();
        tables.cold_sort();
        java::sort_in_hash_order(&mut tables, |(name, _)| name);

        let tables = tables
            .into_iter()
            .map(|(name, count)| Value::Struct([name.into(), count.into()].into()));
        self.push_transaction(
            &database.transaction_id(),
            "END",
            [count.into(), Value::array(tables)],
            began.1,
        );
    }

    fn push_transaction(
        &mut self,
        id: &str,
        status: &str,
        [count, tables]: [Value; 2],
        millis: i64,
    ) {
        let topic = self.settings.transaction_topic.clone().unwrap_or_default();
        let fields = vec![status.into(), id.into(), count, tables, millis.into()];
        self.push_other(&topic, self.schemas.transaction.clone(), id, fields);
    }

    pub(super) fn message(&mut self, database: &mut dyn Database, prefix: &str, content: &[u8]) {
        let source = self.source_of_change(database, &TableId::default());
        let content = Kind::Bytes.value(content, &self.settings.modes);
        let message = Value::Struct([prefix.into(), content.into()].into());
        let fields = vec![
            "m".into(),
            (now() / 1000).into(),
            source,
            self.count(database, None),
            message,
        ];
        let topic = names::topic(
            &[&self.settings.prefix, "message"],
            &self.settings.delimiter,
        );
        self.push_other(&topic, self.schemas.message.clone(), prefix, fields);
    }

    pub(super) fn schema_change(
        &mut self,
        database: &mut dyn Database,
        table: &TableId,
        ddl: &str,
    ) {
        let source = self.source_of_change(database, table);
        let name = Value::String(Text::clone(&table.namespace));
        let fields = vec![source, (now() / 1000).into(), name, Value::Null, ddl.into()];
        let topic = self.settings.prefix.clone();
        self.push_other(
            &topic,
            self.schemas.schema_change.clone(),
            &table.namespace,
            fields,
        );
    }

    pub(super) fn heartbeat(&mut self) {
        let settings = Arc::clone(&self.settings);
        let fields = vec![(now() / 1000).into()];
        self.push_other(
            &settings.heartbeat_topic,
            self.schemas.heartbeat.clone(),
            &settings.prefix,
            fields,
        );
    }
}

fn is_partial(row: Option<&Row>) -> bool {
    row.is_some_and(|row| row.contains(&Raw::Absent))
}

/// Returns a time as `ts_ms`, `ts_us` and `ts_ns`.
pub fn times(micros: i64) -> [Value; 3] {
    [micros.div_euclid(1000), micros, micros.saturating_mul(1000)].map(Value::Int64)
}

impl Schemas {
    fn new(settings: &Settings) -> Self {
        let flavor = settings.flavor;
        let pair = |package: &str, names: [&str; 2], key, value: Vec<(&'static str, Schema)>| {
            let name =
                |schema, name| Arc::new(named(schema, &format!("connector.{package}.{name}")));
            [
                name(structure([key]), names[0]),
                name(structure(value), names[1]),
            ]
        };

        let text = |name| (name, Schema::string());
        let optional_text = |name| (name, Schema::string().optional());
        let time = ("ts_ms", Schema::int64());
        let source = ("source", flavor.source_schema());
        let table = structure([text("data_collection"), ("event_count", Schema::int64())]);
        let tables = Schema::array(
            table
                .with_name("event.collection")
                .with_version(1)
                .optional(),
        );
        let counts = [
            ("event_count", Schema::int64().optional()),
            ("data_collections", tables.optional()),
        ];
        let transaction = [
            &[text("status"), text("id")][..],
            &counts,
            std::slice::from_ref(&time),
        ]
        .concat();
        let content = Kind::Bytes.schema(&settings.modes).optional();
        let message = structure([optional_text("prefix"), ("content", content)]);
        let message = vec![
            text("op"),
            ("ts_ms", Schema::int64().optional()),
            source.clone(),
            ("transaction", transaction_block()),
            ("message", named(message, "connector.postgresql.Message")),
        ];

        let mut schema_change = vec![source, time.clone()];
        schema_change.extend(["databaseName", "schemaName", "ddl"].map(optional_text));
        let transaction_names = ["TransactionMetadataKey", "TransactionMetadataValue"];
        let change_names = ["SchemaChangeKey", "SchemaChangeValue"];
        Self {
            heartbeat: pair(
                "common",
                ["ServerNameKey", "Heartbeat"],
                text("serverName"),
                vec![time],
            ),
            transaction: pair("common", transaction_names, text("id"), transaction),
            message: pair(
                "postgresql",
                ["MessageKey", "MessageValue"],
                optional_text("prefix"),
                message,
            ),
            schema_change: pair(
                flavor.name(),
                change_names,
                text("databaseName"),
                schema_change,
            ),
        }
    }
}

/// Returns the headers that name the connector and this run of it.
pub fn context_headers(flavor: &str, prefix: &str) -> Vec<Header> {
    let run = uuid(rand::random());
    let context = [
        ("connectorLogicalName", prefix),
        ("taskId", "0"),
        ("connectorName", flavor),
        ("runId", &run),
    ];
    let header = |(name, value): (&str, &str)| Header {
        key: format!("__debezium.context.{name}").into(),
        value: Data::new(Schema::string(), value),
    };
    context.into_iter().map(header).collect()
}
