//! Lets a materialized view read a stream or a table as an ad-hoc query does. A view of an earlier
//! release also reads an undeclared topic in this way.
use super::{
    stream_decoder::convert_columns,
    tables::{Origin, Part, SourceField, SourceTable},
    topic_rows::PartReader,
};
use client::partition_for_key;
use incremental::SourceFilter;
use ksql_plan::{
    catalogue::{Schema, Source},
    eval::RowError,
    postgres::KsqlType,
    text::SourceKind,
};
use ksql_topology::{
    format::Codec,
    topology::{Host, RowScanner, SourceReader},
};
use parking_lot::Mutex;
use query::{Error, SqlState, Table, Value};
use schema::data::Value as Datum;
use serde::{Serialize, de::DeserializeOwned};
use sql_catalog::catalog::{
    definition::ViewSource,
    record_source::{RecordKind, RecordSource, StoredField, StoredPart},
};
use sql_relations::views::context::DecoderRequest;
use sql_runtime::runtime::outage::RegistryWait;
use sql_views::{Decoded, Fault, RowDecoder, SourceRow};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};
use streams::{BoxError, InputRecord};

/// Returns what a materialized view stores about one of its sources.
pub(super) fn stored(table: &SourceTable) -> query::Result<ViewSource> {
    let source = &table.source;
    let kind = match table.origin {
        Origin::Declaration if source.kind == SourceKind::Table => RecordKind::Table,
        Origin::Declaration => RecordKind::Stream,
        _ => {
            let name = &table.table.name;
            let message = format!(
                "a materialized view cannot read {name}, which is a view in ksqlDB's dialect"
            );
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_hint("Drop that view, and create it again in PostgreSQL's dialect."));
        }
    };

    let unstorable = |error| Error::new(SqlState::DATA_EXCEPTION, error);
    let fields = table.fields.iter().map(|field| StoredField {
        index: Some(field.index),
        is_time: field.is_time,
        is_json: false,
        part: None,
    });
    Ok(ViewSource::Records(Box::new(RecordSource {
        kind,
        topic: source.topic.clone(),
        schema: source.schema.to_string(),
        formats: by_json(&source.formats).map_err(unstorable)?,
        window: by_json(&source.window).map_err(unstorable)?,
        timestamp: by_json(&source.timestamp).map_err(unstorable)?,
        fields: fields.collect(),
    })))
}

/// The catalog and ksqlDB's dialect each have their own type for the same stored JSON.
fn by_json<T: DeserializeOwned>(value: &impl Serialize) -> serde_json::Result<T> {
    serde_json::from_str(&serde_json::to_string(value)?)
}

fn default_codec(schema: &Schema, index: usize) -> Codec {
    Codec::internal(Vec::from_iter(schema.fields().get(index).cloned()))
}

fn restore_part(part: &StoredPart, schema: &Schema) -> Result<Part, RowError> {
    Ok(match part {
        StoredPart::Member(name) => Part::Member(name.clone()),
        StoredPart::Decoded(index, json) => {
            let row = default_codec(schema, *index).read(Some(json.as_bytes()))?;
            Part::Decoded(
                *index,
                row.and_then(|mut row| row.pop()).unwrap_or_default(),
            )
        }
        StoredPart::Key(index) => Part::Key(*index),
        StoredPart::Value => Part::Value,
        StoredPart::Headers => Part::Headers,
        StoredPart::Time => Part::Time,
        StoredPart::Partition => Part::Partition,
        StoredPart::Offset => Part::Offset,
        StoredPart::IsDeleted => Part::IsDeleted,
    })
}

fn restore(stored: &RecordSource, table: &Table) -> Result<SourceTable, BoxError> {
    let schema: Schema = by_json(&stored.schema)?;
    let processing = schema.processing(stored.window.is_some()).fields();
    let mut fields = Vec::new();
    for (field, column) in stored.fields.iter().zip(&table.columns) {
        let scanned = field.index.and_then(|index| processing.get(index));
        let part = field.part.as_ref().map(|it| restore_part(it, &schema));
        fields.push(SourceField {
            name: scanned.map(|it| it.name.clone()).unwrap_or_default(),
            kind: scanned.map_or_else(|| column.kind.to_sql(column.modifier), |it| it.kind.clone()),
            index: field.index.unwrap_or(0),
            is_time: field.is_time,
            is_json: field.is_json,
            is_scanned: scanned.is_some(),
            part: part.transpose()?,
        });
    }

    let (kind, origin) = match stored.kind {
        RecordKind::Stream => (SourceKind::Stream, Origin::Declaration),
        RecordKind::Table => (SourceKind::Table, Origin::Declaration),
        RecordKind::InferredStream => (SourceKind::Stream, Origin::Topic),
        RecordKind::Topic => (SourceKind::Stream, Origin::Records),
    };
    let source = Source {
        name: table.name.clone(),
        kind,
        schema,
        topic: stored.topic.clone(),
        formats: by_json(&stored.formats)?,
        window: by_json(&stored.window)?,
        timestamp: by_json(&stored.timestamp)?,
        read_only: true,
        derived: false,
    };
    Ok(SourceTable {
        source: Arc::new(source),
        table: Arc::new(table.clone()),
        fields,
        origin,
        topics: vec![stored.topic.clone()],
        scanner: Mutex::default(),
    })
}

/// Returns the decoder of one worker for one source.
pub(crate) fn decoder(request: &DecoderRequest) -> Result<Box<dyn RowDecoder>, BoxError> {
    let planned = &request.plan.sources()[request.source_index];
    let table = Arc::new(restore(&request.source, &planned.table)?);
    let columns = &planned.columns;
    let host = Host {
        now: Box::new(|| 0),
        log: Box::new(drop),
        registry: request.registry.clone(),
    };

    let has_cut_fraction = Arc::new(AtomicBool::default());
    let noted = Arc::clone(&has_cut_fraction);
    let is_wanted = |name: &str| columns.iter().any(|it| table.fields[*it].name == name);
    let scanner = RowScanner::watching_fractions(
        &table.source,
        &host,
        &is_wanted,
        Arc::new(move |_| noted.store(true, Relaxed)),
    )?;
    let keys =
        (table.source.kind == SourceKind::Table).then(|| SourceReader::new(&table.source, &host));
    let parts = (table.origin != Origin::Declaration)
        .then(|| PartReader::new(&table, columns, host.registry.clone()));

    let filter = SourceFilter::new(&request.plan, request.source_index, request.row_limits);
    let (scanned, unscanned): (Vec<usize>, _) =
        columns.iter().partition(|it| table.fields[**it].is_scanned);
    let (eager_columns, lazy_columns) = scanned.iter().partition(|&&column| {
        let field = &table.fields[column];
        field.is_json
            || field.may_lack_members()
            || filter.as_ref().is_none_or(|it| it.reads(column))
    });
    Ok(Box::new(SourceDecoder {
        row: vec![Value::Null; table.fields.len()],
        table,
        columns: columns.clone(),
        scanned,
        unscanned,
        eager_columns,
        lazy_columns,
        filter,
        scanner,
        has_cut_fraction,
        misfit: match request.source.kind {
            RecordKind::InferredStream => Fault::Inexact,
            RecordKind::Stream | RecordKind::Table | RecordKind::Topic => Fault::Skipped,
        },
        keys: keys.transpose()?,
        scanned_key: None,
        parts: parts.transpose()?,
        partitions: request.partitions.max(1),
        wait: Arc::clone(&request.wait),
    }))
}

struct SourceDecoder {
    table: Arc<SourceTable>,
    /// The columns that the view reads.
    columns: Vec<usize>,
    /// Those of them that the scanner reads, and the others.
    scanned: Vec<usize>,
    unscanned: Vec<usize>,
    /// The scanned columns that the filter reads, or that can have a fault.
    eager_columns: Vec<usize>,
    /// The other scanned columns. They are converted only for a row that the filter keeps.
    lazy_columns: Vec<usize>,
    filter: Option<SourceFilter>,
    /// Has a place for each column of the table.
    row: Vec<Value>,
    scanner: RowScanner,
    has_cut_fraction: Arc<AtomicBool>,
    /// The fault of a row with a value that does not fit its column.
    misfit: Fault,
    /// Set for a table.
    keys: Option<SourceReader>,
    /// The key of the current record, if the scanner has read it.
    scanned_key: Option<Vec<u8>>,
    /// Set for an undeclared topic.
    parts: Option<PartReader>,
    partitions: usize,
    wait: Arc<RegistryWait>,
}

/// How much of a record's scanned columns is in the row.
#[derive(Clone, Copy, PartialEq)]
enum FilledColumns {
    NoRow,
    Eager,
    All,
}

impl RowDecoder for SourceDecoder {
    fn decode(&mut self, partition: i32, record: &InputRecord) -> Result<Decoded, BoxError> {
        let decoded = self
            .read(partition, record)
            .unwrap_or_else(|fault| Decoded {
                row: None,
                fault: Some(fault),
            });

        // An outage of the registry is no fault of a record.
        match self.wait.failure() {
            Some(failure) => Err(format!("the schema registry has failed: {failure}").into()),
            None => Ok(decoded),
        }
    }
}

impl SourceDecoder {
    fn read(&mut self, partition: i32, record: &InputRecord) -> Result<Decoded, Fault> {
        self.scanned_key = None;
        let filled = self.scan(partition, record)?;
        let mut has_row = filled != FilledColumns::NoRow;
        let mut has_misfits = self.has_cut_fraction.swap(false, Relaxed);
        if let Some(parts) = &self.parts
            && has_row
            && !self.unscanned.is_empty()
        {
            has_misfits |= !parts.read((partition, record), &self.unscanned, &mut self.row);
        }

        if has_row && let Some(filter) = &mut self.filter {
            has_row = !filter.rejects(&mut self.row);
        }
        if has_row && filled == FilledColumns::Eager {
            convert_columns(
                &self.table,
                &self.lazy_columns,
                self.scanner.last_row(),
                &mut self.row,
            )
            .map_err(|_| Fault::Rejected)?;
        }

        let values = self
            .columns
            .iter()
            .map(|it| std::mem::take(&mut self.row[*it]));
        let row: Option<Vec<Value>> = has_row.then(|| values.collect());
        let row = match (&self.keys, self.scanned_key.take().zip(record.key.as_ref())) {
            (_, Some((key, bytes))) => Some(SourceRow::Upsert {
                key,
                row: row.map(Into::into),
                is_stray: self.is_stray(partition, bytes),
            }),
            (Some(keys), None) => Some(self.upsert(keys, (partition, record), row)?),
            (None, None) => row.map(SourceRow::Append),
        };
        Ok(Decoded {
            row,
            fault: has_misfits.then_some(self.misfit),
        })
    }

    /// Fills at least the eager columns, if the record has a row.
    fn scan(&mut self, partition: i32, record: &InputRecord) -> Result<FilledColumns, Fault> {
        if self.table.origin == Origin::Records {
            return Ok(FilledColumns::All);
        }

        let Ok(found) = self.scanner.read(partition, record.clone()) else {
            // A record that does not fit inferred columns is not a bad one.
            let parts = self.parts.as_ref().ok_or(Fault::Skipped)?;
            let fits = parts.has_object(record)
                && parts.read((partition, record), &self.scanned, &mut self.row);
            return if fits {
                Ok(FilledColumns::All)
            } else {
                Err(Fault::Rejected)
            };
        };
        let has_row = found.is_some();
        if let (Some(keys), Some(columns)) = (&self.keys, self.scanner.last_key()) {
            self.scanned_key = keys.key_bytes(columns).map(Vec::from);
        }
        if !has_row {
            return Ok(FilledColumns::NoRow);
        }

        // The plan relies on unique keys, and replacing a zero byte can make two of them equal.
        let values = self.scanner.last_row();
        let mut key = self.table.table.key.iter();
        if key.any(|column| has_zero_byte(&values[self.table.fields[*column].index])) {
            return Err(Fault::Skipped);
        }

        convert_columns(&self.table, &self.eager_columns, values, &mut self.row)
            .map_err(|_| Fault::Rejected)?;
        if let Some(parts) = &self.parts {
            parts.add_unlisted_members((partition, record), &mut self.row);
        }
        Ok(FilledColumns::Eager)
    }

    fn is_stray(&self, partition: i32, key: &[u8]) -> bool {
        match self.partitions {
            1 => partition != 0,
            count => usize::try_from(partition) != Ok(partition_for_key(key, count)),
        }
    }

    /// Skips a record without a key, which no table has.
    fn upsert(
        &self,
        keys: &SourceReader,
        (partition, record): (i32, &InputRecord),
        row: Option<Vec<Value>>,
    ) -> Result<SourceRow, Fault> {
        // The value has been read already.
        let mut only_key = record.clone();
        only_key.value = None;
        let change = keys.change(&only_key).map_err(|_| Fault::Skipped)?;
        let (Some(change), Some(bytes)) = (change, &record.key) else {
            return Err(Fault::Skipped);
        };

        let window = &bytes[change.partition_key.len()..];
        Ok(SourceRow::Upsert {
            key: [&change.key[..], window].concat(),
            row: row.map(Into::into),
            is_stray: self.is_stray(partition, &change.partition_key),
        })
    }
}

fn has_zero_byte(value: &Datum) -> bool {
    match value {
        Datum::String(text) => text.as_utf8().contains(&0),
        Datum::Array(items) => items.iter().any(has_zero_byte),
        _ => false,
    }
}
