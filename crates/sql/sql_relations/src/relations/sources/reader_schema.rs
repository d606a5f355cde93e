//! Pure: takes what a source must remember from a registered schema.
use super::{
    avro::{Reading, Shape, aliases_of},
    field_names::FieldNames,
    protobuf::stable_number,
    writer_schema::ParsedSchema,
};
use query::{Column, Json};
use schema::{
    Codec, Options,
    data::{Kind, Schema},
    protobuf::MessageType,
    registry::{Format, Registry, Version},
};
use sql_catalog::catalog::{
    reader_schema::{ReaderColumn, ReaderContent, ReaderField, ReaderSchema, short_name},
    source::RecordFormat,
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
        has_defaults: format == RecordFormat::Avro,
    };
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
                    let (first, _) = file.split_message(&[0])?;
                    let fields = outline.of_message(first, 0)?;
                    (short_name(first.full_name()).to_owned(), fields)
                }
            }
        }
        _ => return Ok(ReaderSchema::default()),
    };

    let names = FieldNames::new(columns, format);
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

struct Outline {
    fields_left: usize,
    /// The deserializers of JSON Schema fill in no defaults.
    has_defaults: bool,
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
                default: default_text(&field.schema).filter(|_| self.has_defaults),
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
        let defaults = Json::parse(&empty).unwrap_or(Json::Null);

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
                default: defaults.get(field.json_name()).map(Json::to_string),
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
    let shape = Shape::new(field, None, Reading::Resolved);
    shape.write(&mut text, default).ok().map(|()| text)
}
