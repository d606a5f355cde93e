//! Writes Parquet files with field ids. Rows wait in a local spool, and are encoded during the
//! upload.

use super::{
    scan::Deletes,
    spec::{
        bounds::Bounds,
        column::{Column, Type, decimal_size, unscaled},
        manifest::{Content, ContentFile, Metrics, PARQUET, encode_details},
        partition::Partition,
    },
    table::Table,
};
use connect_api::{Error, Result, config_def::Settings};
use file_io::format::parquet::{Cell, Encoder, MAX_COLUMNS, spool};
use parquet::{
    basic::{Compression, GzipLevel, ZstdLevel},
    errors::ParquetError,
    file::{properties::WriterProperties, writer::SerializedFileWriter},
    schema::types::Type as ParquetType,
};
use schema::data::Value;
use std::{
    fs::File,
    io::{Read, Seek, SeekFrom, Write},
    sync::Arc,
};

pub(super) const CODEC: &str = "write.parquet.compression-codec";
pub(super) const TARGET_SIZE: &str = "write.target-file-size-bytes";
pub(super) const METRICS: &str = "write.metadata.metrics.";
const DEFAULT_TARGET_SIZE: i64 = 128 << 20;
/// A file takes about so many times its size in the spool.
const SPOOL_FACTOR: i64 = 4;
/// Its size in the spool. Encoding it takes three times as much memory.
const ROW_GROUP_SIZE: usize = 16 << 20;
/// The part of a spool that stays in memory.
const BUFFER_SIZE: usize = 32 << 10;

/// How the files of one schema are written.
pub(super) struct Layout {
    pub(super) schema: Type,
    pub(super) target_size: i64,
    content: Content,
    message: Arc<ParquetType>,
    properties: Arc<WriterProperties>,
    /// One for each column of the file. `None` if it has no metrics.
    leaves: Vec<Option<Leaf>>,
}

struct Leaf {
    id: i32,
    kind: Type,
    /// 0 if the column has only counts.
    bound_length: usize,
}

/// Returns the schema of position deletes, with the ids that the specification reserves.
pub(super) fn delete_schema() -> Type {
    Type::Struct(vec![
        Column::new(i32::MAX - 101, "file_path", true, Type::String),
        Column::new(i32::MAX - 102, "pos", true, Type::Long),
    ])
}

impl Layout {
    /// `overrides` replace the table's properties.
    pub(super) fn new(table: &Table, content: Content, overrides: &Settings) -> Result<Arc<Self>> {
        let property = |key: &str| {
            overrides
                .get(key)
                .map(String::as_str)
                .or(table.metadata().property(key))
                .map(str::to_ascii_lowercase)
        };

        let codec = match property(CODEC).as_deref() {
            None | Some("zstd") => Compression::ZSTD(ZstdLevel::default()),
            Some("gzip") => Compression::GZIP(GzipLevel::default()),
            Some("snappy") => Compression::SNAPPY,
            Some("lz4" | "lz4_raw") => Compression::LZ4_RAW,
            Some("uncompressed") => Compression::UNCOMPRESSED,
            Some(other) => {
                return Err(Error::new(format!(
                    "{CODEC} is {other}; use zstd, gzip, snappy, lz4 or uncompressed"
                )));
            }
        };

        let target_size = property(TARGET_SIZE).map_or(Ok(DEFAULT_TARGET_SIZE), |text| {
            text.parse()
                .ok()
                .filter(|size: &i64| *size > 0)
                .ok_or_else(|| {
                    Error::new(format!("{TARGET_SIZE} is {text}; give a number of bytes"))
                })
        })?;

        let schema = if content == Content::Data {
            table.metadata().schema.clone()
        } else {
            delete_schema()
        };
        let bound_length = |name: &str| match property(&format!("{METRICS}column{name}"))
            .or_else(|| property(&format!("{METRICS}default")))
            .as_deref()
        {
            _ if content != Content::Data => Some(usize::MAX),
            None => Some(16),
            Some("counts") => Some(0),
            Some("full") => Some(usize::MAX),
            Some(mode) => mode
                .strip_prefix("truncate(")?
                .strip_suffix(')')?
                .parse()
                .ok(),
        };

        let mut leaves = Vec::new();
        add_leaves(&schema, "", &bound_length, &mut leaves);
        if leaves.len() > MAX_COLUMNS {
            return Err(Error::new(format!(
                "the table {} has more than {MAX_COLUMNS} columns",
                table.name
            )));
        }

        let message = schema.parquet_fields().and_then(|fields| {
            ParquetType::group_type_builder("table")
                .with_fields(fields)
                .build()
        });
        let properties = WriterProperties::builder()
            .set_compression(codec)
            .build()
            .into();
        Ok(Arc::new(Self {
            schema,
            target_size,
            content,
            message: message.map_err(unwritable)?.into(),
            properties,
            leaves,
        }))
    }

    pub(super) fn writer(&self) -> Result<SerializedFileWriter<Vec<u8>>> {
        SerializedFileWriter::new(Vec::new(), self.message.clone(), self.properties.clone())
            .map_err(unwritable)
    }

    pub(super) fn empty_bounds(&self) -> Vec<Bounds> {
        vec![Bounds::default(); self.leaves.len()]
    }

    /// Returns the bounds of a file with this schema, unless its manifest lacks some.
    pub(super) fn bounds_of(&self, metrics: &Metrics) -> Option<Vec<Bounds>> {
        let restore = |leaf: &Leaf| {
            let bounds = Bounds::restore(&leaf.kind, metrics.get(&leaf.id)?)?;
            (leaf.bound_length == 0
                || bounds.nans > 0
                || bounds.nulls == bounds.values
                || bounds.lower(1).is_some())
            .then_some(bounds)
        };
        self.leaves
            .iter()
            .map(|leaf| leaf.as_ref().map_or(Some(Bounds::default()), restore))
            .collect()
    }

    pub(super) fn upload(
        &self,
        table: &Table,
        partition: &Partition,
        (rows, bounds): (i64, &[Bounds]),
        bytes: &mut dyn Read,
    ) -> Result<ContentFile> {
        let content = self.content;
        let format = PARQUET.to_owned();
        let partition = partition.clone();
        let path = table.new_path(
            "data",
            "",
            if content == Content::Data {
                ".parquet"
            } else {
                "-deletes.parquet"
            },
        );

        let size = table.version.storage.write(&path, bytes)?;
        Ok(ContentFile {
            content,
            path,
            format,
            partition,
            rows,
            size,
            details: self.details(bounds),
        })
    }

    fn details(&self, bounds: &[Bounds]) -> Vec<u8> {
        let mut columns = Vec::new();
        for (leaf, bounds) in self.leaves.iter().zip(bounds) {
            let Some(Leaf {
                id,
                ref kind,
                bound_length,
            }) = *leaf
            else {
                continue;
            };

            // Some readers order NaN above all numbers, and still trust the upper bound.
            let is_bounded = bound_length > 0 && bounds.nans == 0;
            let (lower, upper) = bounds
                .lower(bound_length)
                .zip(bounds.upper(bound_length))
                .filter(|_| is_bounded)
                .unzip();
            let metrics: [Value; 5] = [
                bounds.values.into(),
                bounds.nulls.into(),
                matches!(kind, Type::Float | Type::Double)
                    .then_some(bounds.nans)
                    .into(),
                lower.into(),
                upper.into(),
            ];
            columns.push((id, metrics));
        }
        encode_details(&columns)
    }
}

fn add_leaves(
    parent: &Type,
    path: &str,
    bound_length: &dyn Fn(&str) -> Option<usize>,
    leaves: &mut Vec<Option<Leaf>>,
) {
    for Column { id, name, kind, .. } in parent.children() {
        let path = format!("{path}.{name}");
        match kind {
            Type::Struct(_) => add_leaves(kind, &path, bound_length, leaves),
            Type::List(_) | Type::Map(_) => add_leaves(kind, &path, &|_| None, leaves),
            _ => leaves.push(bound_length(&path).map(|length| Leaf {
                id: *id,
                kind: kind.clone(),
                // Readers disagree on the order of UUIDs, and expect fixed values whole.
                bound_length: if matches!(kind, Type::Uuid | Type::Fixed(_)) {
                    0
                } else {
                    length
                },
            })),
        }
    }
}

fn unwritable(error: ParquetError) -> Error {
    Error::new("cannot write the table's schema as Parquet").because(error)
}

pub(super) struct OpenFile {
    layout: Arc<Layout>,
    partition: Partition,
    bounds: Vec<Bounds>,
    pub(super) rows: i64,
    spool: Option<File>,
    spooled: i64,
    buffer: Vec<u8>,
}

impl OpenFile {
    pub(super) fn new(layout: &Arc<Layout>, partition: Partition) -> Self {
        let bounds = layout.empty_bounds();
        Self {
            layout: layout.clone(),
            partition,
            bounds,
            rows: 0,
            spool: None,
            spooled: 0,
            buffer: Vec::new(),
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.spooled / SPOOL_FACTOR >= self.layout.target_size
    }

    /// Appends a row of the layout's schema. An error is fatal.
    pub(super) fn write(&mut self, row: &[Value]) -> Result<()> {
        let start = self.buffer.len();
        self.buffer.extend_from_slice(&[0; 4]);
        let mut shredder = Shredder {
            out: &mut self.buffer,
            bounds: &mut self.bounds,
            leaf: 0,
        };
        for (column, value) in self.layout.schema.children().iter().zip(row) {
            shredder.column(column, value, Levels::default())?;
        }

        let length = u32::try_from(self.buffer.len() - start - 4)
            .map_err(|_| Error::new("a row has more than 4 GiB"))?;
        self.buffer[start..start + 4].copy_from_slice(&length.to_le_bytes());
        self.rows += 1;
        if self.buffer.len() >= BUFFER_SIZE {
            self.spill().map_err(|error| {
                Error::new("cannot write a temporary file; check the space in TMPDIR")
                    .because(error)
            })?;
        }
        Ok(())
    }

    /// Returns the size of the rows so far, before they become Parquet.
    pub(super) fn row_bytes(&self) -> u64 {
        self.spooled.cast_unsigned() + self.buffer.len() as u64
    }

    /// Takes each row's range in [`OpenFile::row_bytes`], in the order that they are to have.
    pub(super) fn reorder(
        &mut self,
        rows: impl Iterator<Item = std::ops::Range<u64>>,
    ) -> std::io::Result<()> {
        self.spill()?;
        let mut unsorted = self.spool.take().expect("the rows were just spilled");
        self.spooled = 0;

        for bytes in rows {
            let start = self.buffer.len();
            self.buffer
                .resize(start + (bytes.end - bytes.start) as usize, 0);
            unsorted.seek(SeekFrom::Start(bytes.start))?;
            unsorted.read_exact(&mut self.buffer[start..])?;
            if self.buffer.len() >= BUFFER_SIZE {
                self.spill()?;
            }
        }
        Ok(())
    }

    fn spill(&mut self) -> std::io::Result<()> {
        let file = self.spool.take().map_or_else(tempfile::tempfile, Ok)?;
        let file = self.spool.insert(file);
        // An upload that failed has moved the position.
        file.seek(SeekFrom::End(0))?;
        file.write_all(&self.buffer)?;
        self.spooled += self.buffer.len() as i64;
        self.buffer.clear();
        self.buffer.shrink_to(2 * BUFFER_SIZE);
        Ok(())
    }

    /// Writes the file to the table's store. It can be repeated.
    pub(super) fn upload(&self, table: &Table) -> Result<ContentFile> {
        let rows: Box<dyn Read + '_> = match self.spool.as_ref() {
            Some(mut file) => {
                file.rewind()?;
                Box::new(file.chain(self.buffer.as_slice()))
            }
            None => Box::new(self.buffer.as_slice()),
        };
        let mut encoder = Encoder::new(rows, self.layout.writer()?);
        encoder.row_group_size = ROW_GROUP_SIZE;
        self.layout.upload(
            table,
            &self.partition,
            (self.rows, &self.bounds),
            &mut encoder,
        )
    }
}

/// Uploads position deletes for files of one partition. They are sorted by path and position.
pub(super) fn upload_deletes(
    table: &Table,
    layout: &Arc<Layout>,
    partition: &Partition,
    deletes: &Deletes,
) -> Result<ContentFile> {
    let mut file = OpenFile::new(layout, partition.clone());
    for (path, positions) in deletes {
        let path = Value::from(path);
        positions
            .iter()
            .try_for_each(|position| file.write(&[path.clone(), (*position).into()]))?;
    }
    file.upload(table)
}

#[derive(Clone, Copy, Default)]
struct Levels {
    definition: i16,
    repetition: i16,
    /// The number of lists and maps around the value.
    depth: i16,
}

/// Takes a row apart into the entries of its columns.
struct Shredder<'a> {
    out: &'a mut Vec<u8>,
    bounds: &'a mut [Bounds],
    /// The index of the next column of the file.
    leaf: usize,
}

impl Shredder<'_> {
    fn column(&mut self, column: &Column, value: &Value, parent: Levels) -> Result<()> {
        let kind = &column.kind;
        let first = self.leaf;
        let levels = Levels {
            definition: parent.definition + i16::from(!column.is_required),
            ..parent
        };
        let element = |index: usize| Levels {
            definition: levels.definition + 1,
            repetition: if index == 0 {
                levels.repetition
            } else {
                levels.depth + 1
            },
            depth: levels.depth + 1,
        };

        match (kind, value) {
            (_, Value::Null) if !column.is_required => self.absent(kind, parent),
            (_, Value::Boolean(flag)) => self.cell(value, Cell::Word((*flag).into()), levels),
            (_, Value::Int32(number)) => self.cell(value, Cell::Word(*number as u64), levels),
            (_, Value::Int64(number)) => self.cell(value, Cell::Word(*number as u64), levels),
            (_, Value::Float32(number)) => {
                self.cell(value, Cell::Word(number.to_bits().into()), levels);
            }
            (_, Value::Float64(number)) => self.cell(value, Cell::Word(number.to_bits()), levels),
            (_, Value::String(text)) => self.cell(value, Cell::Bytes(text.as_utf8()), levels),
            (_, Value::Bytes(bytes)) => self.cell(value, Cell::Bytes(bytes), levels),
            (
                Type::Decimal {
                    precision: ..=18, ..
                },
                Value::Decimal(number),
            ) => {
                self.cell(value, Cell::Word(unscaled(number) as u64), levels);
            }
            (Type::Decimal { precision, .. }, Value::Decimal(number)) => {
                self.cell(
                    value,
                    Cell::Bytes(&unscaled(number).to_be_bytes()[16 - decimal_size(*precision)..]),
                    levels,
                );
            }
            (Type::Struct(columns), Value::Struct(values)) => {
                columns
                    .iter()
                    .zip(values)
                    .try_for_each(|(column, value)| self.column(column, value, levels))?;
            }
            (Type::List(parts), Value::Array(items)) if !items.is_empty() => {
                for (index, item) in items.iter().enumerate() {
                    self.leaf = first;
                    self.column(&parts[0], item, element(index))?;
                }
            }
            (Type::Map(parts), Value::Map(entries)) if !entries.is_empty() => {
                for (index, (key, value)) in entries.iter().enumerate() {
                    self.leaf = first;
                    self.column(&parts[0], key, element(index))?;
                    self.column(&parts[1], value, element(index))?;
                }
            }
            (_, Value::Array(_) | Value::Map(_)) => self.absent(kind, levels),
            _ => {
                return Err(Error::new(format!(
                    "a row has no value for the required column {}; make it optional",
                    column.name
                )));
            }
        }
        Ok(())
    }

    fn absent(&mut self, kind: &Type, levels: Levels) {
        if kind.is_primitive() {
            self.cell(&Value::Null, Cell::Absent, levels);
        }
        kind.children()
            .iter()
            .for_each(|child| self.absent(&child.kind, levels));
    }

    fn cell(&mut self, value: &Value, cell: Cell<'_>, levels: Levels) {
        spool(
            self.leaf,
            (levels.definition, levels.repetition),
            cell,
            self.out,
        );
        if levels.depth == 0 {
            self.bounds[self.leaf].add(value);
        }
        self.leaf += 1;
    }
}
