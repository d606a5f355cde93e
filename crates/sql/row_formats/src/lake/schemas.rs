//! Reads the shape of a field from the registered schemas of its topic. Calls block on the registry.
use super::SourceField;
use crate::{
    connect_codec::connect_codec,
    decoding::{avro::converted_type, reader_schema::message_path, writer_schema::ParsedSchema},
    encoder::subject_by_topic,
    inference::registered::{connect_type, oneof_members},
    source::{RecordFormat, reader_schema::short_name},
};
use query::Type;
use schema::{
    Error,
    avro::LOGICAL_TYPE,
    data::{Kind, Logical, Schema},
    protobuf::{FieldType, MessageType},
    registry::{Format, Registry, Version},
};
use sql_values::shape::{Member, Shape};
use std::sync::Arc;

/// Each event carries its shapes, so what lies beyond these limits stays JSON.
const MAX_MEMBERS: usize = 1000;
const MAX_DEPTH: usize = 12;
/// The largest that Iceberg has.
const MAX_PRECISION: i32 = 38;
/// The digits of the largest `uint64`.
const UNSIGNED_DIGITS: i32 = 20;
const PRECISION: &str = "connect.decimal.precision";

/// The shape of a value for which a lake has no type.
const DOCUMENT: Shape = Shape::Scalar(Type::Jsonb);

#[derive(Clone, Copy)]
pub(super) enum Versions {
    Latest,
    All,
}

/// Returns the shape of a field in each of these versions that has it.
pub(super) fn shapes(
    registry: &Arc<dyn Registry>,
    field: &SourceField,
    versions: Versions,
) -> Result<Vec<Shape>, Error> {
    let subject = subject_by_topic(&field.topic, false);
    let found = match versions {
        Versions::Latest => registry.latest(&subject).map(|it| vec![it]),
        Versions::All => registry.versions(&subject).and_then(|numbers| {
            let each = numbers.into_iter().map(|it| registry.version(&subject, it));
            each.collect()
        }),
    };

    let mut shapes = Vec::new();
    for version in unless_unusable(found)?.unwrap_or_default() {
        shapes.extend(unless_unusable(shape_in(registry, &version, field))?.flatten());
    }
    Ok(shapes)
}

/// A topic can lack a subject, and Connect's model cannot express every schema. An outage must not
/// look like either, because it would decide the types of a table.
fn unless_unusable<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::NotFound(_) | Error::Schema(_) | Error::Data(_)) => Ok(None),
        other => other.map(Some),
    }
}

fn shape_in(
    registry: &Arc<dyn Registry>,
    version: &Version,
    field: &SourceField,
) -> Result<Option<Shape>, Error> {
    let format = version.definition.format;
    let codec = connect_codec(registry, format, false);
    let record = field.reader.record.as_str();
    let key = field.reader.field.name.as_str();
    let mut outline = Outline {
        members_left: MAX_MEMBERS,
    };

    match (field.format, format) {
        (RecordFormat::Avro, Format::Avro) => {
            let root = codec.schema(version.id)?;
            let is_same_record = short_name(root.name().unwrap_or_default()) == record;
            let found = root.field(key).filter(|_| is_same_record);
            Ok(found.map(|it| outline.of_avro(&it.schema, 0)))
        }
        (RecordFormat::Protobuf, Format::Protobuf) => {
            let ParsedSchema::Protobuf(file) = ParsedSchema::new(&**registry, &version.definition)?
            else {
                return Ok(None);
            };

            // The search ends with an error after the last outermost message.
            let mut index = 0;
            let message = loop {
                let message = file.split_message(&message_path(index))?.0;
                if short_name(message.full_name()) == record {
                    break message;
                }
                index += 1;
            };

            let empty = [&[0][..], &version.id.to_be_bytes(), &message_path(index)].concat();
            let root = match index {
                0 => Some(codec.schema(version.id)?),
                _ => codec.decode(&empty.into())?.schema,
            };
            let found = message.fields().find(|it| it.json_name() == key);
            Ok(found
                .zip(root)
                .map(|(found, root)| outline.of_protobuf_field(found, &root, 0)))
        }
        _ => Ok(None),
    }
}

/// Describes the `jsonb` that a source makes of a value.
struct Outline {
    members_left: usize,
}

impl Outline {
    fn of_avro(&mut self, schema: &Schema, depth: usize) -> Shape {
        match schema.kind() {
            _ if depth > MAX_DEPTH => DOCUMENT,
            Kind::Array(items) => list_of(self.of_avro(items, depth + 1)),
            Kind::Map(_, values) => map_of(self.of_avro(values, depth + 1)),
            // Debezium's struct for a decimal is a number of any scale.
            Kind::Struct(_) if converted_type(schema).is_some() => DOCUMENT,
            Kind::Struct(fields) if self.admits(fields.len()) => {
                let members = fields.iter().map(|field| {
                    let shape = self.of_avro(&field.schema, depth + 1);
                    Member::new(&field.name, &field.name, shape)
                });
                Shape::Struct {
                    members: members.collect(),
                }
            }
            Kind::Struct(_) => DOCUMENT,
            // Its text has all nine places, and a lake's times have six.
            _ if counts_nanos(schema) => Shape::Scalar(Type::Text),
            _ => converted_type(schema).map_or_else(|| scalar(schema), Shape::Scalar),
        }
    }

    /// `parent` is Connect's model of the field's message, which alone tells the types of scalars.
    fn of_protobuf_field(&mut self, field: FieldType<'_>, parent: &Schema, depth: usize) -> Shape {
        let Some(schema) = member_schema(parent, field.name()).filter(|_| depth <= MAX_DEPTH)
        else {
            return DOCUMENT;
        };

        let message = field.message();
        match schema.kind() {
            Kind::Array(items) => list_of(self.of_protobuf_value(message, items, depth + 1)),
            // Connect's model also takes a plain list of such pairs for a map.
            Kind::Map(..) if message.is_some_and(is_pair) => DOCUMENT,
            Kind::Map(_, values) => map_of(self.of_protobuf_value(message, values, depth + 1)),
            _ => self.of_protobuf_value(message, schema, depth),
        }
    }

    fn of_protobuf_value(
        &mut self,
        message: Option<MessageType<'_>>,
        schema: &Schema,
        depth: usize,
    ) -> Shape {
        // Without the field's options, each of Confluent's decimals has a scale of its own.
        if matches!(schema.logical(), Some(Logical::Decimal { .. }))
            && schema.parameter(PRECISION).is_none()
        {
            return DOCUMENT;
        }
        let Some((message, fields)) = message.zip(schema.fields()) else {
            return scalar(schema);
        };

        if !message.is_object() {
            return match (short_name(message.full_name()), fields.named("value")) {
                ("Duration" | "FieldMask", _) => Shape::Scalar(Type::Text),
                (_, Some(wrapped)) if fields.len() == 1 => scalar(&wrapped.schema),
                _ => DOCUMENT,
            };
        }
        if !self.admits(message.fields().len()) {
            return DOCUMENT;
        }

        let members = message.fields().map(|field| {
            let shape = self.of_protobuf_field(field, schema, depth + 1);
            Member::new(field.name(), field.json_name(), shape)
        });
        Shape::Struct {
            members: members.collect(),
        }
    }

    /// Parquet has no empty struct.
    fn admits(&mut self, member_count: usize) -> bool {
        let fits = (1..=self.members_left).contains(&member_count);
        if fits {
            self.members_left -= member_count;
        }
        fits
    }
}

fn scalar(schema: &Schema) -> Shape {
    if let Some(Logical::Decimal { scale }) = schema.logical() {
        let declared = schema.parameter(PRECISION).and_then(|it| it.parse().ok());
        let precision = declared.map_or(MAX_PRECISION, |it: i32| it.min(MAX_PRECISION));
        return if (0..=precision).contains(&scale) {
            Shape::Decimal { precision, scale }
        } else {
            DOCUMENT
        };
    }

    match connect_type(schema) {
        // A type that contains itself, or one of Protobuf's documents.
        _ if schema.is_json() => DOCUMENT,
        Type::Numeric => Shape::Decimal {
            precision: UNSIGNED_DIGITS,
            scale: 0,
        },
        Type::Array(_) => DOCUMENT,
        kind => Shape::Scalar(kind),
    }
}

fn list_of(items: Shape) -> Shape {
    Shape::List {
        items: Box::new(items),
    }
}

fn map_of(values: Shape) -> Shape {
    Shape::Map {
        values: Box::new(values),
    }
}

fn counts_nanos(schema: &Schema) -> bool {
    schema
        .parameter(LOGICAL_TYPE)
        .is_some_and(|it| it.ends_with("-nanos"))
        || schema
            .name()
            .is_some_and(|it| it.starts_with("io.debezium.time.Nano"))
}

fn is_pair(message: MessageType<'_>) -> bool {
    message.fields().map(FieldType::name).eq(["key", "value"])
}

/// Also finds a member of a `oneof`, for which Connect's model has a struct.
fn member_schema<'a>(message: &'a Schema, name: &str) -> Option<&'a Schema> {
    let fields = message.fields()?;
    let mut oneofs = fields.iter().filter_map(|it| oneof_members(&it.schema));
    let found = oneofs
        .find_map(|it| it.named(name))
        .or(fields.named(name))?;
    Some(&found.schema)
}

/// Lets a shape hold the values of another version too, as far as a lake's column can change.
pub(super) fn widen(shape: &mut Shape, other: Shape) {
    match (shape, other) {
        (Shape::Struct { members }, Shape::Struct { members: others }) => {
            for other in others {
                match members.iter().position(|it| it.key() == other.key()) {
                    Some(position) => widen(&mut members[position].shape, other.shape),
                    None => members.push(other),
                }
            }
        }
        (Shape::List { items: own }, Shape::List { items: other })
        | (Shape::Map { values: own }, Shape::Map { values: other }) => widen(own, *other),
        (Shape::Scalar(kind @ Type::Int4), Shape::Scalar(Type::Int8)) => *kind = Type::Int8,
        (
            Shape::Decimal { precision, scale },
            Shape::Decimal {
                precision: other_precision,
                scale: other_scale,
            },
        ) => {
            let needed = other_precision - other_scale + *scale;
            *precision = needed.clamp(*precision, MAX_PRECISION);
        }
        _ => {}
    }
}
