//! Manifests and manifest lists. Their Avro schemas are fixed text, because readers go by its names
//! and field ids.

use super::{
    bounds::{Bounds, detached},
    column::{Type, decimal_size, unscaled},
    invalid,
    metadata::Metadata,
    partition::{Field, Partition, Spec},
};
use connect_api::Result;
use file_io::format::avro::{container, read_long, write_bytes, write_long};
use schema::data::{Value, View};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;

/// The optional fields at the end of `data_file`.
const DETAILS: [&str; 11] = [
    "column_sizes",
    "value_counts",
    "null_value_counts",
    "nan_value_counts",
    "lower_bounds",
    "upper_bounds",
    "key_metadata",
    "split_offsets",
    "equality_ids",
    "sort_order_id",
    "referenced_data_file",
];
/// Each status, with its name in the counts of a manifest list.
const COUNTS: [(Status, &str); 3] = [
    (Status::Added, "added"),
    (Status::Existing, "existing"),
    (Status::Deleted, "deleted"),
];
pub(crate) const PARQUET: &str = "PARQUET";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    Data,
    PositionDeletes,
    EqualityDeletes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Existing,
    Added,
    Deleted,
}

/// A file of rows or of deletes.
#[derive(Clone)]
pub(crate) struct ContentFile {
    pub(crate) content: Content,
    pub(crate) path: String,
    pub(crate) format: String,
    pub(crate) partition: Partition,
    pub(crate) rows: i64,
    pub(crate) size: i64,
    /// The [`DETAILS`] in Avro. The sink only passes them on.
    pub(crate) details: Vec<u8>,
}

pub(crate) struct Entry {
    pub(crate) status: Status,
    pub(crate) snapshot_id: i64,
    /// The sequence numbers of the data and of the file.
    pub(crate) sequences: [i64; 2],
    pub(crate) file: ContentFile,
}

/// An entry of a manifest list.
pub(crate) struct Manifest {
    pub(crate) path: String,
    pub(crate) size: i64,
    pub(crate) spec_id: i32,
    pub(crate) has_deletes: bool,
    pub(crate) first_row_id: Option<i64>,
    sequence: i64,
    min_sequence: i64,
    snapshot_id: i64,
    /// In the order of [`COUNTS`].
    files: [i64; 3],
    rows: [i64; 3],
    /// The summaries of the partition fields, in Avro.
    partitions: Vec<u8>,
}

/// What names a new snapshot.
#[derive(Clone, Copy)]
pub(crate) struct Stamp {
    pub(crate) snapshot_id: i64,
    pub(crate) sequence: i64,
}

impl Entry {
    pub(crate) fn parse(record: View<'_>, manifest: &Manifest, spec: &Spec) -> Result<Self> {
        let file = record
            .get("data_file")
            .ok_or_else(|| invalid("data_file"))?;
        let values = spec.promote(field(file, "partition").as_struct().unwrap_or_default())?;
        let mut details = Vec::new();
        DETAILS
            .iter()
            .for_each(|name| write_optional(field(file, name), &mut details));

        let content = match field(file, "content").as_i64() {
            None | Some(0) => Content::Data,
            Some(1) => Content::PositionDeletes,
            _ => Content::EqualityDeletes,
        };
        let status = long(record, "status")?;
        Ok(Self {
            status: COUNTS
                .iter()
                .find(|it| it.0 as i64 == status)
                .ok_or_else(|| invalid("status"))?
                .0,
            snapshot_id: field(record, "snapshot_id")
                .as_i64()
                .unwrap_or(manifest.snapshot_id),
            sequences: ["sequence_number", "file_sequence_number"]
                .map(|name| field(record, name).as_i64().unwrap_or(manifest.sequence)),
            file: ContentFile {
                content,
                path: string(file, "file_path")?,
                format: string(file, "file_format")?.to_ascii_uppercase(),
                partition: Partition {
                    spec_id: spec.id,
                    values: values.iter().map(detached).collect(),
                },
                rows: long(file, "record_count")?,
                size: long(file, "file_size_in_bytes")?,
                details,
            },
        })
    }

    fn write(&self, spec: &Spec, bounds: &mut [Bounds], out: &mut Vec<u8>) -> Result<()> {
        let Self {
            status,
            snapshot_id,
            sequences,
            file,
        } = self;
        write_long(*status as i64, out);
        for number in [*snapshot_id, sequences[0], sequences[1]] {
            write_optional(&number.into(), out);
        }

        write_long(file.content as i64, out);
        write_bytes(file.path.as_bytes(), out);
        write_bytes(file.format.as_bytes(), out);
        for ((value, field), bounds) in spec
            .promote(&file.partition.values)?
            .iter()
            .zip(&spec.fields)
            .zip(bounds)
        {
            bounds.add(value);
            write_long((!value.is_null()).into(), out);
            match (&field.kind, value) {
                (Type::Decimal { precision, .. }, Value::Decimal(number)) => {
                    out.extend_from_slice(
                        &unscaled(number).to_be_bytes()[16 - decimal_size(*precision)..],
                    );
                }
                (Type::Uuid | Type::Fixed(_), Value::Bytes(bytes)) => out.extend_from_slice(bytes),
                _ => write_value(value, out),
            }
        }

        write_long(file.rows, out);
        write_long(file.size, out);
        out.extend_from_slice(&file.details);
        Ok(())
    }
}

impl Manifest {
    pub(crate) fn parse(record: View<'_>) -> Result<Self> {
        let mut files = [0; 3];
        let mut rows = [0; 3];
        for (index, (_, name)) in COUNTS.iter().enumerate() {
            // Earlier releases of the Java library wrote the second name.
            files[index] = long(record, &format!("{name}_files_count"))
                .or_else(|_| long(record, &format!("{name}_data_files_count")))?;
            rows[index] = long(record, &format!("{name}_rows_count"))?;
        }

        let summary = |value: &Value| <&[Value; 4]>::try_from(value.as_struct()?).ok().cloned();
        let summaries: Option<Vec<_>> = field(record, "partitions")
            .as_array()
            .and_then(|all| all.iter().map(summary).collect());
        let or_zero = |name| field(record, name).as_i64().unwrap_or(0);
        Ok(Self {
            path: string(record, "manifest_path")?,
            size: long(record, "manifest_length")?,
            spec_id: long(record, "partition_spec_id")? as i32,
            has_deletes: or_zero("content") != 0,
            first_row_id: field(record, "first_row_id").as_i64(),
            sequence: or_zero("sequence_number"),
            min_sequence: or_zero("min_sequence_number"),
            snapshot_id: long(record, "added_snapshot_id")?,
            files,
            rows,
            partitions: summaries.map_or_else(|| vec![0], |summaries| encode_summaries(&summaries)),
        })
    }

    /// Returns a manifest with its bytes. There is at least one entry, all have the same spec, and
    /// all or none are deletes.
    pub(crate) fn encode(
        path: String,
        entries: &[Entry],
        metadata: &Metadata,
        stamp: Stamp,
    ) -> Result<(Self, Vec<u8>)> {
        let spec = metadata.spec(entries[0].file.partition.spec_id)?;
        let has_deletes = entries[0].file.content != Content::Data;
        let mut bounds = vec![Bounds::default(); spec.fields.len()];
        let mut records = Vec::new();
        for entry in entries {
            let mut record = Vec::new();
            entry.write(&spec, &mut bounds, &mut record)?;
            records.push(record);
        }

        let partition_fields: Json = spec.fields.iter().map(avro_field).collect();
        let header = [
            (
                "avro.schema",
                include_str!("manifest_entry.avsc").replace("[]", &partition_fields.to_string()),
            ),
            ("schema", metadata.schema_json().to_string()),
            (
                "schema-id",
                metadata.counter("current-schema-id").to_string(),
            ),
            ("partition-spec", spec.text),
            ("partition-spec-id", spec.id.to_string()),
            ("format-version", metadata.version.to_string()),
            (
                "content",
                if has_deletes { "deletes" } else { "data" }.to_owned(),
            ),
        ];

        let bytes = container(&header, &records, stamp.sync_marker())?;
        let with = |status: Status| entries.iter().filter(move |entry| entry.status == status);
        let summary = |it: &Bounds| -> [Value; 4] {
            [
                (it.nulls > 0).into(),
                (it.nans > 0).into(),
                it.lower(usize::MAX).into(),
                it.upper(usize::MAX).into(),
            ]
        };

        let manifest = Self {
            path,
            size: bytes.len() as i64,
            spec_id: spec.id,
            has_deletes,
            first_row_id: None,
            sequence: stamp.sequence,
            min_sequence: with(Status::Existing)
                .map(|entry| entry.sequences[0])
                .min()
                .unwrap_or(stamp.sequence),
            snapshot_id: stamp.snapshot_id,
            files: COUNTS.map(|(status, _)| with(status).count() as i64),
            rows: COUNTS.map(|(status, _)| with(status).map(|entry| entry.file.rows).sum()),
            partitions: encode_summaries(&bounds.iter().map(summary).collect::<Vec<_>>()),
        };
        Ok((manifest, bytes))
    }

    pub(crate) fn live_files(&self) -> i64 {
        self.files[0] + self.files[1]
    }

    pub(crate) fn live_rows(&self) -> i64 {
        self.rows[0] + self.rows[1]
    }

    fn to_record(&self) -> Vec<u8> {
        let mut out = Vec::new();
        write_bytes(self.path.as_bytes(), &mut out);
        let numbers = [
            self.size,
            self.spec_id.into(),
            self.has_deletes.into(),
            self.sequence,
            self.min_sequence,
            self.snapshot_id,
        ];
        numbers
            .iter()
            .chain(&self.files)
            .chain(&self.rows)
            .for_each(|number| write_long(*number, &mut out));
        out.extend_from_slice(&self.partitions);
        write_optional(&Value::Null, &mut out);
        write_optional(&self.first_row_id.into(), &mut out);
        out
    }
}

impl Stamp {
    fn sync_marker(self) -> [u8; 16] {
        ((i128::from(self.snapshot_id) << 64) | i128::from(self.sequence)).to_le_bytes()
    }
}

pub(crate) fn encode_list(manifests: &[Manifest], version: i32, stamp: Stamp) -> Result<Vec<u8>> {
    let header = [
        ("avro.schema", include_str!("manifest_file.avsc").to_owned()),
        ("snapshot-id", stamp.snapshot_id.to_string()),
        ("sequence-number", stamp.sequence.to_string()),
        ("format-version", version.to_string()),
    ];
    Ok(container(
        &header,
        &manifests
            .iter()
            .map(Manifest::to_record)
            .collect::<Vec<_>>(),
        stamp.sync_marker(),
    )?)
}

/// Returns the details of a new file. Each column has its id, and its counts of values, nulls and
/// NaNs and its bounds, or nulls.
pub(crate) fn encode_details(columns: &[(i32, [Value; 5])]) -> Vec<u8> {
    let mut details = vec![Value::Null; DETAILS.len()];
    for (index, detail) in details[1..=5].iter_mut().enumerate() {
        let known = columns
            .iter()
            .filter(|(_, metrics)| !metrics[index].is_null());
        *detail = Value::map(known.map(|(id, metrics)| (*id, metrics[index].clone())));
    }
    let mut out = Vec::new();
    details
        .iter()
        .for_each(|detail| write_optional(detail, &mut out));
    out
}

/// What [`encode_details`] has for each column id.
pub(crate) type Metrics = BTreeMap<i32, [Value; 5]>;

pub(crate) fn decode_details(mut details: &[u8]) -> Option<Metrics> {
    let mut metrics = Metrics::new();
    let long = |rest: &mut &[u8]| read_long(rest).ok();
    for (index, name) in DETAILS[..=5].iter().enumerate() {
        let is_present = long(&mut details)? == 1;
        while is_present && let count @ 1.. = long(&mut details)? {
            for _ in 0..count {
                let id = i32::try_from(long(&mut details)?).ok()?;
                let number = long(&mut details)?;
                let value = if name.ends_with("bounds") {
                    Value::from(details.split_off(..usize::try_from(number).ok()?)?)
                } else {
                    number.into()
                };
                if index > 0 {
                    metrics.entry(id).or_default()[index - 1] = value;
                }
            }
        }
    }
    Some(metrics)
}

fn encode_summaries(summaries: &[[Value; 4]]) -> Vec<u8> {
    let mut out = Vec::new();
    write_long(1, &mut out);
    write_array(summaries.len(), &mut out, &|index, out| {
        write_value(&summaries[index][0], out);
        summaries[index][1..]
            .iter()
            .for_each(|value| write_optional(value, out));
    });
    out
}

fn avro_field(field: &Field) -> Json {
    let fixed = |size: usize| json!({ "type": "fixed", "name": format!("fixed_{}", field.id), "size": size });
    let logical = |mut base: Json, name: &str| {
        base["logicalType"] = name.into();
        base
    };
    let kind = match field.kind {
        Type::Date => logical(json!({ "type": "int" }), "date"),
        Type::Time => logical(json!({ "type": "long" }), "time-micros"),
        Type::Timestamp | Type::TimestampTz => logical(
            json!({ "type": "long", "adjust-to-utc": field.kind == Type::TimestampTz }),
            "timestamp-micros",
        ),
        Type::Uuid => logical(fixed(16), "uuid"),
        Type::Fixed(length) => fixed(length as usize),
        Type::Binary => "bytes".into(),
        Type::Decimal { precision, scale } => {
            let mut decimal = logical(fixed(decimal_size(precision)), "decimal");
            decimal["precision"] = precision.into();
            decimal["scale"] = scale.into();
            decimal
        }
        _ => field.kind.name().into(),
    };

    let escape = |(at, character): (usize, char)| match character {
        '0'..='9' if at == 0 => format!("_{character}"),
        '0'..='9' | 'a'..='z' | 'A'..='Z' | '_' => character.to_string(),
        _ => format!("_x{:X}", u32::from(character)),
    };
    let name: String = field.name.char_indices().map(escape).collect();
    json!({ "name": name, "type": ["null", kind], "default": null, "field-id": field.id })
}

fn write_optional(value: &Value, out: &mut Vec<u8>) {
    write_long((!value.is_null()).into(), out);
    write_value(value, out);
}

/// Writes a value that has no union inside.
fn write_value(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Boolean(value) => out.push((*value).into()),
        Value::Float32(number) => out.extend_from_slice(&number.to_le_bytes()),
        Value::Float64(number) => out.extend_from_slice(&number.to_le_bytes()),
        Value::String(text) => write_bytes(text.as_utf8(), out),
        Value::Bytes(bytes) => write_bytes(bytes, out),
        Value::Struct(values) => values.iter().for_each(|value| write_value(value, out)),
        Value::Array(values) => {
            write_array(values.len(), out, &|index, out| {
                write_value(&values[index], out);
            });
        }
        Value::Map(entries) => write_array(entries.len(), out, &|index, out| {
            write_value(&entries[index].0, out);
            write_value(&entries[index].1, out);
        }),
        other => other
            .as_i64()
            .into_iter()
            .for_each(|number| write_long(number, out)),
    }
}

fn write_array(length: usize, out: &mut Vec<u8>, write: &dyn Fn(usize, &mut Vec<u8>)) {
    if length > 0 {
        write_long(length as i64, out);
        (0..length).for_each(|index| write(index, out));
    }
    write_long(0, out);
}

fn field<'a>(record: View<'a>, name: &str) -> &'a Value {
    record.get(name).map_or(&Value::Null, |field| field.value)
}

fn long(record: View<'_>, name: &str) -> Result<i64> {
    field(record, name).as_i64().ok_or_else(|| invalid(name))
}

fn string(record: View<'_>, name: &str) -> Result<String> {
    field(record, name)
        .as_str()
        .map(str::to_owned)
        .ok_or_else(|| invalid(name))
}
