//! Reads and writes the fields of Avro and Protobuf records without a struct around them, as the
//! columns of a row.
use super::{Codec, Form, split_prefix};
use crate::{
    Error, SchemaId,
    data::{RecordBuffer, Schema, Value},
    protobuf::{self, Protobuf},
};
use std::sync::Arc;

/// Reads chosen fields of the records of one schema, in one pass. The others are checked, but not
/// built.
///
/// ```
/// use mainstem_schema::{Codec, Options, data::{Schema, Value}, registry::{Format, Memory}};
/// use std::sync::Arc;
///
/// let codec = Codec::new(Arc::new(Memory::default()), Format::Avro, false, Options::default());
/// let schema = Schema::structure().field("item", Schema::string()).field("price", Schema::int64()).build()?;
/// let record = codec.encode_fields("bids", &schema.into(), &["tea".into(), Value::Int64(7)])?;
/// codec.decode(&record.clone().into())?;
///
/// let mut row = [Value::Null];
/// assert!(codec.field_reader(&record).unwrap().read(&record, &[None, Some(0)], &mut row));
/// assert_eq!(row, [Value::Int64(7)]);
/// # Ok::<(), mainstem_schema::Error>(())
/// ```
#[derive(Debug)]
pub struct FieldReader {
    /// The id of the schema and the message indexes.
    prefix: Box<[u8]>,
    form: Arc<Form>,
}

impl FieldReader {
    /// Kafka Connect's schema of the records.
    pub fn schema(&self) -> &Arc<Schema> {
        self.form.schema()
    }

    /// Returns whether a record has this schema.
    pub fn accepts(&self, record: &[u8]) -> bool {
        record.starts_with(&self.prefix)
    }

    /// Reads a record. `columns` has an entry for each field of the schema: the index in `row` that
    /// gets its value, if any.
    ///
    /// Returns `false` if the record is invalid, has another schema, or is no Avro record and no
    /// Protobuf message. Some columns may have been set by then. [`Codec::decode`] reads such a
    /// record, or says what is wrong with it.
    ///
    /// # Panics
    /// If an index is beyond the end of `row`.
    #[must_use]
    pub fn read(&self, record: &[u8], columns: &[Option<usize>], row: &mut [Value]) -> bool {
        let buffer = RecordBuffer::borrowed(record);
        let start = self.prefix.len();
        self.accepts(record)
            && match &*self.form {
                Form::Avro(avro) => avro.read_fields(&buffer, start, columns, row),
                Form::Protobuf(message) => message.read_fields(&buffer, start, columns, row),
                Form::Resolved(..) | Form::Json(..) => false,
            }
    }
}

/// For messages without the id of a schema in front.
impl From<Protobuf> for FieldReader {
    fn from(message: Protobuf) -> Self {
        Self {
            prefix: Box::default(),
            form: Arc::new(Form::Protobuf(message)),
        }
    }
}

impl Codec {
    /// Returns a reader for the records that have the schema of this one.
    ///
    /// It never asks the registry, and returns `None` until [`decode`](Self::decode) has seen the
    /// schema.
    pub fn field_reader(&self, record: &[u8]) -> Option<FieldReader> {
        let (id, rest) = split_prefix(record).ok()?;
        let (path, payload) = self.split_indexes(rest).ok()?;
        let form = self.parsed.get(&self.key_for_reading(id, path))?;
        Some(FieldReader {
            prefix: record[..record.len() - payload.len()].into(),
            form,
        })
    }

    /// As [`encode`](Self::encode) for a struct with these values.
    pub fn encode_fields(
        &self,
        topic: &str,
        schema: &Arc<Schema>,
        fields: &[Value],
    ) -> Result<Vec<u8>, Error> {
        let writer = self.writer(topic, schema)?;
        let mut bytes = Vec::with_capacity(expected_size(fields));
        SchemaId::Id(writer.id).write(&mut bytes);
        let written = match &*writer.parsed {
            _ if !writer.fits || writer.filler.is_some() => None,
            Form::Avro(avro) => avro.write_fields(fields, self.mapping.defaults(), &mut bytes),
            Form::Protobuf(message) => {
                protobuf::write_indexes(message.path(), &mut bytes);
                Some(message.write_fields(fields, &mut bytes))
            }
            _ => None,
        };

        match written {
            Some(written) => written.map(|()| bytes),
            None => self.encode(topic, schema, &Value::Struct(fields.into())),
        }
    }
}

/// Enough for most records without nested values.
fn expected_size(fields: &[Value]) -> usize {
    let content = |value: &Value| match value {
        Value::String(text) => text.as_utf8().len(),
        Value::Bytes(bytes) => bytes.len(),
        _ => 0,
    };
    8 + fields.iter().map(|value| 8 + content(value)).sum::<usize>()
}
