//! Writes structs as the rows of a Parquet file, with the standard forms of lists and maps.

use super::{
    Precision,
    leaf::DECIMAL_PRECISION,
    tree::{self, Node, Shape},
};
use crate::format::{Writer, or_default};
use bytes::Bytes;
use parquet::{
    basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical},
    column::writer::ColumnWriter,
    data_type::ByteArray,
    errors::ParquetError,
    file::{properties::WriterProperties, writer::SerializedFileWriter},
    schema::types::Type,
};
use schema::data::{Kind, Logical, Schema, Value};
use std::sync::Arc;

/// The size in memory at which a row group is written.
const ROW_GROUP_SIZE: usize = 32 << 20;
/// For decimals whose schema names none. It is the largest that Spark, Hive and DuckDB read.
const DEFAULT_PRECISION: i32 = 38;

pub(crate) struct ParquetWriter {
    file: SerializedFileWriter<Vec<u8>>,
    root: Node,
    schema: Arc<Schema>,
    columns: Vec<Column>,
    buffered: usize,
}

impl ParquetWriter {
    pub(crate) fn new(schema: &Arc<Schema>, codec: Compression) -> Result<Self, String> {
        let fields = schema
            .fields()
            .ok_or_else(|| format!("Parquet needs structs, but the value is {}", schema.kind().name()))?;
        let open = || {
            let fields = fields
                .iter()
                .map(|field| column_type(&field.name, &field.schema, field.schema.is_optional()));
            let root = Type::group_type_builder(schema.name().unwrap_or("ConnectDefault"));
            let root = root.with_fields(fields.collect::<Result<_, _>>()?).build()?;
            SerializedFileWriter::new(
                Vec::new(),
                root.into(),
                WriterProperties::builder().set_compression(codec).build().into(),
            )
        };
        let file = open().map_err(|error| error.to_string())?;
        let (root, leaves) = tree::build(file.schema_descr().root_schema(), Precision::Exact)?;
        let columns = leaves.iter().map(|_| Column::default()).collect();
        Ok(Self { file, root, schema: schema.clone(), columns, buffered: 0 })
    }

    fn write_row_group(&mut self) -> Result<(), ParquetError> {
        if std::mem::take(&mut self.buffered) == 0 {
            return Ok(());
        }
        let mut group = self.file.next_row_group()?;
        for column in &mut self.columns {
            let mut writer = group.next_column()?.expect("the columns are those of the schema");
            std::mem::take(column).write(writer.untyped())?;
            writer.close()?;
        }
        group.close().map(drop)
    }
}

impl Writer for ParquetWriter {
    fn write(&mut self, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
        if let Err(reason) = shred(&self.root, &self.schema, value, (0, 0), &mut self.columns) {
            self.columns.iter_mut().for_each(Column::drop_row);
            return Err(format!("the value{reason}"));
        }
        self.buffered = self.columns.iter_mut().map(Column::end_row).sum();
        if self.buffered >= ROW_GROUP_SIZE { self.flush(out) } else { Ok(()) }
    }

    fn buffered(&self) -> usize {
        self.buffered
    }

    fn flush(&mut self, out: &mut Vec<u8>) -> Result<(), String> {
        self.write_row_group().map_err(|error| error.to_string())?;
        out.append(&mut std::mem::take(self.file.inner_mut()));
        Ok(())
    }

    fn finish(&mut self, out: &mut Vec<u8>) -> Result<(), String> {
        self.write_row_group().and_then(|()| self.file.finish()).map_err(|error| error.to_string())?;
        self.flush(out)
    }
}

fn column_type(name: &str, schema: &Schema, is_optional: bool) -> Result<Arc<Type>, ParquetError> {
    let repetition = if is_optional { Repetition::OPTIONAL } else { Repetition::REQUIRED };
    let group = |name, repetition, logical, fields| {
        let builder = Type::group_type_builder(name).with_repetition(repetition).with_logical_type(logical);
        builder.with_fields(fields).build().map(Arc::new)
    };
    let (physical, logical) = match (schema.logical(), schema.kind()) {
        (Some(Logical::Decimal { scale }), _) => {
            let precision = precision(schema, scale);
            let builder =
                Type::primitive_type_builder(name, Physical::BYTE_ARRAY).with_repetition(repetition);
            let builder = builder.with_logical_type(Some(LogicalType::decimal(scale, precision)));
            return builder.with_scale(scale).with_precision(precision).build().map(Arc::new);
        }
        (Some(Logical::Date), _) => (Physical::INT32, Some(LogicalType::Date)),
        (Some(Logical::Time), _) => (Physical::INT32, Some(LogicalType::time(true, TimeUnit::MILLIS))),
        (Some(Logical::Timestamp), _) => {
            (Physical::INT64, Some(LogicalType::timestamp(true, TimeUnit::MILLIS)))
        }
        (_, Kind::Int8) => (Physical::INT32, Some(LogicalType::integer(8, true))),
        (_, Kind::Int16) => (Physical::INT32, Some(LogicalType::integer(16, true))),
        (_, Kind::Int32) => (Physical::INT32, None),
        (_, Kind::Int64) => (Physical::INT64, None),
        (_, Kind::Float32) => (Physical::FLOAT, None),
        (_, Kind::Float64) => (Physical::DOUBLE, None),
        (_, Kind::Boolean) => (Physical::BOOLEAN, None),
        (_, Kind::String) => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
        (_, Kind::Bytes) => (Physical::BYTE_ARRAY, None),
        (_, Kind::Array(items)) => {
            let list = group(
                "list",
                Repetition::REPEATED,
                None,
                vec![column_type("element", items, items.is_optional())?],
            )?;
            return group(name, repetition, Some(LogicalType::List), vec![list]);
        }
        (_, Kind::Map(keys, values)) => {
            let parts =
                vec![column_type("key", keys, false)?, column_type("value", values, values.is_optional())?];
            return group(
                name,
                repetition,
                Some(LogicalType::Map),
                vec![group("key_value", Repetition::REPEATED, None, parts)?],
            );
        }
        (_, Kind::Struct(fields)) => {
            let fields = fields
                .iter()
                .map(|field| column_type(&field.name, &field.schema, field.schema.is_optional()));
            return group(name, repetition, None, fields.collect::<Result<_, _>>()?);
        }
    };
    Type::primitive_type_builder(name, physical)
        .with_repetition(repetition)
        .with_logical_type(logical)
        .build()
        .map(Arc::new)
}

fn precision(schema: &Schema, scale: i32) -> i32 {
    schema
        .parameter(DECIMAL_PRECISION)
        .and_then(|text| text.parse().ok())
        .unwrap_or(DEFAULT_PRECISION)
        .max(scale)
}

/// Appends a value to the columns of its node. `levels` are the definition level of its parent, and the repetition level of its first
/// entry. The error begins with the path to the wrong value.
fn shred(
    node: &Node,
    schema: &Schema,
    value: &Value,
    levels: (i16, i16),
    columns: &mut [Column],
) -> Result<(), String> {
    let mut mark = |definition| {
        columns[node.columns.clone()].iter_mut().for_each(|column| column.mark(definition, levels.1));
    };
    let element =
        |index: usize, repetition: i16| (node.definition + 1, if index == 0 { levels.1 } else { repetition });
    match (&node.shape, schema.kind(), or_default(Some(schema), value)) {
        (_, _, Value::Null) if node.definition > levels.0 => mark(levels.0),
        (_, _, Value::Null) => return Err(" is null, but not optional".to_owned()),
        (Shape::Leaf, _, value) => {
            mark(node.definition);
            columns[node.columns.start].push(schema, value)?;
        }
        (Shape::Struct(nodes), Kind::Struct(fields), Value::Struct(values))
            if values.len() == nodes.len() =>
        {
            for ((child, field), value) in nodes.iter().zip(fields).zip(values) {
                shred(child, &field.schema, value, (node.definition, levels.1), columns)
                    .map_err(|reason| format!(".{}{reason}", field.name))?;
            }
        }
        (Shape::Repeated { repetition, parts }, Kind::Array(items), Value::Array(values)) => {
            if values.is_empty() {
                mark(node.definition);
            }
            for (index, value) in values.iter().enumerate() {
                shred(&parts[0], items, value, element(index, *repetition), columns)?;
            }
        }
        (Shape::Repeated { repetition, parts }, Kind::Map(keys, values), Value::Map(entries)) => {
            if entries.is_empty() {
                mark(node.definition);
            }
            for (index, (key, value)) in entries.iter().enumerate() {
                shred(&parts[0], keys, key, element(index, *repetition), columns)?;
                shred(&parts[1], values, value, element(index, *repetition), columns)?;
            }
        }
        (_, kind, _) => return Err(format!(" is no {}", kind.name())),
    }
    Ok(())
}

#[derive(Default)]
struct Column {
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    /// For each value its bits, or where it ends in `bytes`.
    words: Vec<u64>,
    bytes: Vec<u8>,
    /// The lengths of the levels, the words and the bytes behind the last whole row.
    whole: [usize; 3],
}

impl Column {
    fn mark(&mut self, definition: i16, repetition: i16) {
        self.definitions.push(definition);
        self.repetitions.push(repetition);
    }

    fn push(&mut self, schema: &Schema, value: &Value) -> Result<(), String> {
        let mut append = |bytes: &[u8]| {
            self.bytes.extend_from_slice(bytes);
            self.bytes.len() as u64
        };
        let word = match (schema.logical(), schema.kind(), value) {
            (_, Kind::String, Value::String(text)) => append(text.as_utf8()),
            (None, Kind::Bytes, Value::Bytes(bytes)) => append(bytes),
            (_, Kind::Boolean, Value::Boolean(value)) => (*value).into(),
            (_, Kind::Int8, Value::Int8(number)) => *number as u64,
            (_, Kind::Int16, Value::Int16(number)) => *number as u64,
            (_, Kind::Int32, Value::Int32(number) | Value::Date(number) | Value::Time(number)) => {
                *number as u64
            }
            (_, Kind::Int64, Value::Int64(number) | Value::Timestamp(number)) => *number as u64,
            (_, Kind::Float32, Value::Float32(number)) => number.to_bits().into(),
            (_, Kind::Float64, Value::Float64(number)) => number.to_bits(),
            (Some(Logical::Decimal { scale }), _, Value::Decimal(number)) => {
                let precision = precision(schema, scale);
                let scaled = number.with_scale(scale).filter(|it| it.precision() <= precision as usize);
                append(
                    &scaled
                        .ok_or_else(|| format!(" is {number}, which is no DECIMAL({precision}, {scale})"))?
                        .to_signed_bytes(),
                )
            }
            (_, kind, _) => return Err(format!(" is no {}", kind.name())),
        };
        self.words.push(word);
        Ok(())
    }

    /// Returns the size of the column in memory.
    fn end_row(&mut self) -> usize {
        self.whole = [self.definitions.len(), self.words.len(), self.bytes.len()];
        4 * self.whole[0] + 8 * self.whole[1] + self.whole[2]
    }

    fn drop_row(&mut self) {
        self.definitions.truncate(self.whole[0]);
        self.repetitions.truncate(self.whole[0]);
        self.words.truncate(self.whole[1]);
        self.bytes.truncate(self.whole[2]);
    }

    fn write(self, writer: &mut ColumnWriter<'_>) -> Result<usize, ParquetError> {
        fn all<T>(words: &[u64], convert: impl FnMut(u64) -> T) -> Vec<T> {
            words.iter().copied().map(convert).collect()
        }
        let (words, definitions, repetitions) =
            (&self.words, Some(&self.definitions[..]), Some(&self.repetitions[..]));
        match writer {
            ColumnWriter::BoolColumnWriter(it) => {
                it.write_batch(&all(words, |word| word != 0), definitions, repetitions)
            }
            ColumnWriter::Int32ColumnWriter(it) => {
                it.write_batch(&all(words, |word| word as i32), definitions, repetitions)
            }
            ColumnWriter::Int64ColumnWriter(it) => {
                it.write_batch(&all(words, u64::cast_signed), definitions, repetitions)
            }
            ColumnWriter::FloatColumnWriter(it) => {
                it.write_batch(&all(words, |word| f32::from_bits(word as u32)), definitions, repetitions)
            }
            ColumnWriter::DoubleColumnWriter(it) => {
                it.write_batch(&all(words, f64::from_bits), definitions, repetitions)
            }
            ColumnWriter::ByteArrayColumnWriter(it) => {
                let (mut rest, mut start) = (Bytes::from(self.bytes), 0);
                let next =
                    |end| ByteArray::from(rest.split_to((end - std::mem::replace(&mut start, end)) as usize));
                it.write_batch(&all(words, next), definitions, repetitions)
            }
            _ => Err(ParquetError::General("no column is written with this type".to_owned())),
        }
    }
}
