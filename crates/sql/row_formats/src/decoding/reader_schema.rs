//! Pure: takes what a source must remember from a registered schema.
use super::{
    avro::{
        Reading, Shape, aliases_of,
        promotion::{Expected, type_names},
    },
    field_names::FieldNames,
    protobuf::stable_number,
    writer_schema::ParsedSchema,
};
use crate::source::{
    RecordFormat,
    reader_schema::{ReaderColumn, ReaderContent, ReaderField, ReaderSchema, short_name},
};
use base::varint::{to_zigzag, write_varint};
use query::{Column, Json};
use schema::{
    Codec, Options,
    data::{Kind, Schema},
    protobuf::{FieldType, MessageType, tree::File},
    registry::{Format, Registry, Version},
};
use std::sync::Arc;

/// Each plan that reads a source has a copy of it, and is parsed with a limit on its depth. Nested
/// fields beyond these limits are read as they were written.
const MAX_NESTED_FIELDS: usize = 2000;
const MAX_DEPTH: usize = 12;

/// Returns what a version of a schema says about some columns. It blocks on the registry for
/// references. A schema of another format says nothing.
pub fn of_version(
    registry: &Arc<dyn Registry>,
    version: &Version,
    format: RecordFormat,
    columns: &[Column],
) -> Result<ReaderSchema, schema::Error> {
    let mut outline = Outline {
        fields_left: MAX_NESTED_FIELDS,
        is_avro: format == RecordFormat::Avro,
    };
    let names = FieldNames::new(columns, format);
    let (record, fields) = match (format, version.definition.format) {
        (RecordFormat::JsonSchema, Format::Json) => {
            let codec = Codec::new(
                Arc::clone(registry),
                Format::Json,
                false,
                Options::default(),
            );
            outline.of_root(&*codec.schema(version.id)?)
        }
        (RecordFormat::Avro, Format::Avro) | (RecordFormat::Protobuf, Format::Protobuf) => {
            match ParsedSchema::new(&**registry, &version.definition)? {
                ParsedSchema::Avro(_, schema) => outline.of_root(&schema),
                ParsedSchema::Protobuf(file) => {
                    let message = message_of_columns(&file, &names)?;
                    let fields = outline.of_message(message, 0)?;
                    (short_name(message.full_name()).to_owned(), fields)
                }
            }
        }
        _ => return Ok(ReaderSchema::default()),
    };

    let by_name = names.best_fields(fields.iter().map(|it| it.name.as_str()).enumerate());
    let aliases = fields
        .iter()
        .enumerate()
        .flat_map(|(index, field)| field.aliases.iter().map(move |it| (index, it.as_str())));
    let by_alias = names.best_fields(aliases);

    let mut reader = ReaderSchema::default();
    for (index, column) in columns.iter().enumerate() {
        if let Some(found) = by_name[index].or(by_alias[index]) {
            let entry = ReaderColumn {
                record: record.clone(),
                field: fields[found].clone(),
            };
            reader.columns.insert(column.name.clone(), entry);
        }
    }
    Ok(reader)
}

/// Returns the first outermost message that has fields for most columns. A subject does not say
/// which one its topic has.
fn message_of_columns<'a>(
    file: &'a File,
    names: &FieldNames,
) -> Result<MessageType<'a>, schema::Error> {
    let matches = |message: MessageType<'_>| {
        let found = names.best_fields(message.fields().map(FieldType::name).enumerate());
        found.iter().flatten().count()
    };

    let (mut best, _) = file.split_message(&[0])?;
    for index in 1.. {
        let Ok((message, _)) = file.split_message(&message_path(index)) else {
            break;
        };
        if matches(message) > matches(best) {
            best = message;
        }
    }
    Ok(best)
}

/// Returns the bytes after a schema's id that name an outermost message of Protobuf.
pub fn message_path(index: i64) -> Vec<u8> {
    let mut path = Vec::new();
    write_varint(to_zigzag(1), &mut path);
    write_varint(to_zigzag(index), &mut path);
    path
}

struct Outline {
    fields_left: usize,
    /// The deserializers of JSON Schema fill in no defaults, and promote no types.
    is_avro: bool,
}

impl Outline {
    fn of_root(&mut self, schema: &Schema) -> (String, Vec<ReaderField>) {
        let name = short_name(schema.name().unwrap_or_default());
        (name.to_owned(), self.of_struct(schema, 0))
    }

    fn of_struct(&mut self, schema: &Schema, depth: usize) -> Vec<ReaderField> {
        let mut fields = Vec::new();
        for field in schema.fields().into_iter().flatten() {
            let aliases = aliases_of(&field.schema).into_iter();
            fields.push(ReaderField {
                name: field.name.to_string(),
                aliases: aliases.map(str::to_owned).collect(),
                number: None,
                types: if self.is_avro {
                    type_names(&field.schema)
                } else {
                    let logical = field.schema.logical().and(field.schema.name());
                    Vec::from_iter(logical.map(str::to_owned))
                },
                default: default_text(&field.schema).filter(|_| self.is_avro),
                content: self.content(&field.schema, depth + 1),
            });
        }
        fields
    }

    fn content(&mut self, schema: &Schema, depth: usize) -> Option<ReaderContent> {
        match schema.kind() {
            Kind::Array(inner) | Kind::Map(_, inner) => {
                let items = self.content(inner, depth + 1)?;
                Some(ReaderContent::Items(Box::new(items)))
            }
            Kind::Struct(fields) if self.admits(fields.len(), depth) => {
                Some(ReaderContent::Record(self.of_struct(schema, depth)))
            }
            _ => None,
        }
    }

    fn of_message(
        &mut self,
        message: MessageType<'_>,
        depth: usize,
    ) -> Result<Vec<ReaderField>, schema::Error> {
        let mut empty = String::new();
        message.to_json(&[], &mut empty)?;
        let defaults = Json::parse(&empty).unwrap_or_else(|_| Json::null());

        let mut fields = Vec::new();
        for field in message.fields() {
            // A message that contains itself is outlined once.
            let nested = field.message().filter(|it| {
                it.is_object()
                    && it.id() != message.id()
                    && self.admits(it.fields().len(), depth + 1)
            });
            let content = match nested {
                Some(nested) => Some(ReaderContent::Record(self.of_message(nested, depth + 2)?)),
                None => None,
            };

            let declared_name = Some(field.name()).filter(|it| *it != field.json_name());
            fields.push(ReaderField {
                name: field.json_name().to_owned(),
                aliases: Vec::from_iter(declared_name.map(str::to_owned)),
                number: stable_number(message, field),
                types: Vec::new(),
                default: defaults.get(field.json_name()).map(|it| it.to_string()),
                content: match content {
                    Some(record) if field.is_repeated() => {
                        Some(ReaderContent::Items(Box::new(record)))
                    }
                    other => other,
                },
            });
        }
        Ok(fields)
    }

    fn admits(&mut self, field_count: usize, depth: usize) -> bool {
        let fits = depth <= MAX_DEPTH && field_count <= self.fields_left;
        if fits {
            self.fields_left -= field_count;
        }
        fits
    }
}

fn default_text(field: &Schema) -> Option<String> {
    let Some(default) = field.default() else {
        return field.is_optional().then(|| "null".to_owned());
    };

    let mut text = String::new();
    let shape = Shape::new(field, Expected::default(), Reading::Resolved);
    shape.write(&mut text, default).ok().map(|()| text)
}
