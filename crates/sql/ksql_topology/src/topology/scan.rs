//! Reads some columns of many records, without allocating a row for each.
use super::{Host, Result, SourceReader, rows::TimestampAt};
use crate::{
    catalogue::Source,
    eval::RowError,
    format::{Codec, FractionLog},
};
use schema::data::Value;
use std::{fmt, sync::Arc};
use streams::InputRecord;

/// Reads the records of a stream or table. Which of them it refuses does not depend on the wanted
/// columns. Clones are cheap.
#[derive(Clone)]
pub struct RowScanner {
    decoder: Decoder,
    row: Vec<Value>,
    /// The index of ROWTIME, which ROWPARTITION and ROWOFFSET follow.
    time_index: usize,
}

#[derive(Clone)]
enum Decoder {
    Plain(Arc<PlainDecoder>),
    /// For a source with windows or with columns of headers.
    General(Arc<SourceReader>),
}

struct PlainDecoder {
    keys: Codec,
    values: Codec,
    timestamp: Option<TimestampAt>,
}

impl fmt::Debug for RowScanner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RowScanner")
    }
}

impl RowScanner {
    /// Returns a scanner that may read the columns as NULL whose names are not wanted.
    pub fn new(source: &Source, host: &Host, is_wanted: &dyn Fn(&str) -> bool) -> Result<Self> {
        Self::watching_fractions(source, host, is_wanted, Arc::new(drop))
    }

    /// The same, with a log for the fractions that integer columns cut off.
    pub fn watching_fractions(
        source: &Source,
        host: &Host,
        is_wanted: &dyn Fn(&str) -> bool,
        log: FractionLog,
    ) -> Result<Self> {
        let key = source.schema.key_fields();
        let value = source.schema.fields();
        let formats = &source.formats;
        let time_index = value.len() + source.schema.headers().count();
        if source.window.is_some() || time_index > value.len() {
            let decoder = Decoder::General(Arc::new(
                SourceReader::new(source, host)?.watching_fractions(log),
            ));
            return Ok(Self {
                decoder,
                row: Vec::new(),
                time_index,
            });
        }

        let row = vec![Value::Null; time_index + 3 + key.len()];
        let is_needed = |name: &str| {
            is_wanted(name)
                || source
                    .timestamp
                    .as_ref()
                    .is_some_and(|it| it.column == name)
        };

        let mut decoder = PlainDecoder {
            timestamp: TimestampAt::new(source.timestamp.as_ref(), &key, &value)?,
            keys: Codec::for_topic(
                &formats.key_format,
                &formats.key_features,
                key,
                host.topic(&source.topic, true),
            )?,
            values: Codec::for_topic(
                &formats.value_format,
                &formats.value_features,
                value,
                host.topic(&source.topic, false),
            )?,
        };
        decoder.values.watch_fractions(log);
        decoder.values = decoder.values.for_scan(&|column| is_needed(&column.name));
        Ok(Self {
            decoder: Decoder::Plain(Arc::new(decoder)),
            row,
            time_index,
        })
    }

    /// Returns the value columns of the source's processing schema, or `None` for a record without
    /// a value.
    pub fn read(
        &mut self,
        partition: i32,
        mut record: InputRecord,
    ) -> std::result::Result<Option<&mut [Value]>, RowError> {
        let Self {
            decoder,
            row,
            time_index,
        } = self;
        match decoder {
            Decoder::General(reader) => {
                let Some(found) = reader.row(&record).map_err(|error| error.to_string())? else {
                    return Ok(None);
                };
                *row = found.to_vec();
            }
            Decoder::Plain(decoder) => {
                let PlainDecoder {
                    keys,
                    values,
                    timestamp,
                } = &**decoder;
                if record.headers.iter().next().is_some() {
                    record = record
                        .with_schema_ids_in_front(keys.has_schema_id(), values.has_schema_id());
                }

                let (value, rest) = row.split_at_mut(*time_index);
                let (pseudocolumns, key) = rest.split_at_mut(3);
                keys.read_into(record.key.as_deref(), key)?;
                if !values.read_into(record.value.as_deref(), value)? {
                    return Ok(None);
                }

                let time = timestamp
                    .as_ref()
                    .map_or(Ok(record.timestamp), |it| it.read(key, value))?;
                (pseudocolumns[0], pseudocolumns[2]) =
                    (Value::Int64(time), Value::Int64(record.offset));
            }
        }

        row[*time_index + 1] = Value::Int32(partition);
        Ok(Some(row))
    }

    /// Returns the key columns of the record that [`read`](Self::read) has just taken, unless the
    /// source has windows or columns of headers.
    pub fn last_key(&self) -> Option<&[Value]> {
        matches!(self.decoder, Decoder::Plain(_)).then(|| &self.row[self.time_index + 3..])
    }

    /// Returns the row that [`read`](Self::read) has just returned.
    #[inline]
    pub fn last_row(&mut self) -> &mut [Value] {
        &mut self.row
    }
}
