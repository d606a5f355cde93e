//! From a message of a [`File`] to Kafka Connect's schema, and to the tables with which its records
//! are read.
use super::{
    DEFAULT_NAME, ENUM, Enum, Field, INTEGER_TYPE, JsonMessage, META, Message, MessageSelector,
    Nulls, PRECISION, Protobuf, Shape, TAG, TIMESTAMP, Type, UNION, WRAPPER, json,
    syntax::{MAX_DEPTH, qualified, snake_case},
    tree::{self, File, Scalar},
};
use crate::{
    Error, Mapping,
    data::{Schema, Text, Value},
};
use base::ColdSort;
use std::{collections::HashMap, sync::Arc};

type Result<T> = std::result::Result<T, Error>;

/// Maximum number of fields and values of enums, after expanding nested messages.
const MAX_NODES: usize = 200_000;

pub(super) fn convert(
    file: &Arc<File>,
    message: MessageSelector<'_>,
    nulls: Nulls,
    mapping: Mapping,
) -> Result<Protobuf> {
    let (index, path) = match message {
        MessageSelector::At(path) => (
            file.message_at(path)
                .ok_or_else(|| Error::schema("it has no such message"))?,
            path.to_vec(),
        ),
        MessageSelector::Named(name) => file.message_named(name)?,
    };

    let mut converter = Converter {
        file,
        known: HashMap::new(),
        open: Vec::new(),
        enum_values: 0,
        nulls,
        mapping,
    };

    let message = converter.message(index)?;
    let wrapped = match &*message.fields {
        [
            Field {
                shape: Shape::Plain(type_),
                ..
            },
        ] if json::is_wrapper(&file.messages[index]) => Some(schema_of(type_).into()),
        _ => None,
    };
    Ok(Protobuf {
        message,
        wrapped,
        unwrapped: None,
        path,
        full_name: file.messages[index].full_name().into(),
    })
}

struct Converter<'a> {
    file: &'a Arc<File>,
    known: HashMap<usize, Arc<Message>>,
    /// The messages that are being converted, from the outermost on.
    open: Vec<usize>,
    /// Each field of an enum has all its values as parameters.
    enum_values: usize,
    nulls: Nulls,
    mapping: Mapping,
}

impl<'a> Converter<'a> {
    fn message(&mut self, index: usize) -> Result<Arc<Message>> {
        if let Some(known) = self.known.get(&index) {
            return Ok(Arc::clone(known));
        }
        if self.open.len() >= MAX_DEPTH {
            return Err(too_large());
        }
        self.open.push(index);
        let converted = Arc::new(self.fields(&self.file.messages[index])?);
        self.open.pop();
        self.known.insert(index, Arc::clone(&converted));
        Ok(converted)
    }

    fn fields(&mut self, message: &tree::Message) -> Result<Message> {
        let mut structure = Schema::structure();
        let mut fields = Vec::new();
        let mut empty = Vec::new();
        let is_flat = self.mapping.flatten_unions;
        let oneof_of = |field: &tree::Field| field.oneof.filter(|_| !is_flat);
        for group in message
            .fields
            .chunk_by(|left, right| oneof_of(left).is_some() && left.oneof == right.oneof)
        {
            let field = &group[0];
            let index = empty.len();
            if let Some(oneof) = oneof_of(field) {
                let name = &message.syntax.oneofs[oneof].name;
                let schema_name = format!("{UNION}.{}", self.name(message.full_name(), name));
                let union = self
                    .oneof(group, index, &mut fields)?
                    .with_name(schema_name);
                let name = if self.mapping.index_for_unions {
                    format!("{name}_{oneof}")
                } else {
                    name.clone()
                };
                structure = structure.field(name, union.optional());
                empty.push(Value::Null);
                continue;
            }

            let (shape, schema) = self.field(field)?;
            structure = structure.field(
                field.name(),
                schema.with_parameter(TAG, field.number.to_string()),
            );
            empty.push(match &shape {
                Shape::Plain(type_) => type_.default(),
                Shape::Present(_) => Value::Null,
                Shape::Repeated { .. } => Value::Array(Box::default()),
                Shape::Map(..) => Value::Map(Box::default()),
            });
            fields.push(Field {
                number: field.number,
                index,
                member: None,
                shape,
            });
        }

        let inner: Vec<&Message> = fields.iter().flat_map(Field::messages).collect();
        let node_count = inner.iter().fold(fields.len(), |sum: usize, message| {
            sum.saturating_add(message.node_count)
        });
        let depth = inner
            .iter()
            .map(|message| message.depth)
            .max()
            .unwrap_or_default()
            + 1;
        if node_count > MAX_NODES || depth > MAX_DEPTH {
            return Err(too_large());
        }

        fields.cold_sort_by_key(|field| field.number);
        let mut schema = structure.build()?;
        if self.mapping.exact_timestamps && message.full_name() == TIMESTAMP {
            schema = schema.with_name(TIMESTAMP);
        } else if !message.syntax.name.starts_with(DEFAULT_NAME) {
            schema =
                schema.with_name(self.name(scope_of(message.full_name()), &message.syntax.name));
        }

        Ok(Message {
            schema: schema.optional().into(),
            fields: fields.into(),
            empty: empty.into(),
            node_count,
            depth,
        })
    }

    /// Returns the name of the schema for something that is declared in `scope`.
    fn name(&self, scope: &str, name: &str) -> String {
        qualified(
            if self.mapping.full_protobuf_names {
                scope
            } else {
                ""
            },
            name,
        )
    }

    /// Returns the struct for a `oneof`. Its members are added to the fields of the message.
    fn oneof(
        &mut self,
        members: &[tree::Field],
        index: usize,
        fields: &mut Vec<Field>,
    ) -> Result<Schema> {
        let mut structure = Schema::structure();
        for (member, field) in members.iter().enumerate() {
            let type_ = self.type_of(field)?;
            let mut schema = schema_of(&type_).optional();
            if matches!(type_, Type::Wrapper(_)) {
                schema = schema.with_parameter(WRAPPER, "true");
            }

            structure = structure.field(
                field.name(),
                schema.with_parameter(TAG, field.number.to_string()),
            );

            let member = Some((member, members.len()));
            fields.push(Field {
                number: field.number,
                index,
                member,
                shape: Shape::Present(type_),
            });
        }
        Ok(structure.build()?)
    }

    fn field(&mut self, field: &tree::Field) -> Result<(Shape, Schema)> {
        if let Some((index, entry)) = self.entry(field) {
            self.open.push(index);
            let key = self.type_of(&entry.fields[0])?;
            let value = self.type_of(&entry.fields[1])?;
            self.open.pop();
            let mut schema = Schema::map(schema_of(&key), schema_of(&value).optional());
            let name = entry
                .syntax
                .name
                .strip_suffix("Entry")
                .filter(|name| !name.starts_with(DEFAULT_NAME));
            if let Some(name) = name {
                schema =
                    schema.with_name(self.name(scope_of(entry.full_name()), &snake_case(name)));
            }
            return Ok((Shape::Map(key, value), schema.optional()));
        }

        let type_ = self.type_of(field)?;
        let schema = schema_of(&type_).optional();
        Ok(if field.is_repeated {
            (
                Shape::Repeated {
                    packed: field.is_packed,
                    type_,
                },
                Schema::array(schema).optional(),
            )
        } else if field.has_presence {
            (Shape::Present(type_), schema)
        } else {
            (Shape::Plain(type_), schema)
        })
    }

    /// Returns the type of the entries, if a field is a map: one of Protobuf, or a list as
    /// Confluent's converter writes maps. Earlier versions marked such a list with a parameter.
    fn entry(&self, field: &tree::Field) -> Option<(usize, &'a tree::Message)> {
        let tree::Type::Message(index) = field.type_ else {
            return None;
        };
        let entry = &self.file.messages[index];
        let [key, value] = &entry.fields[..] else {
            return None;
        };
        let is_entry = entry.is_map_entry
            || (entry.syntax.name.ends_with("Entry")
                && (key.name(), value.name()) == ("key", "value"))
            || parameter(field, "connect.type").as_deref() == Some("map");
        let has_pairs =
            (key.number, value.number) == (1, 2) && !key.is_repeated && !value.is_repeated;
        (field.is_repeated && is_entry && has_pairs).then_some((index, entry))
    }

    fn type_of(&mut self, field: &tree::Field) -> Result<Type> {
        let index = match field.type_ {
            tree::Type::Scalar(scalar) => return Ok(scalar_type(scalar, field)),
            tree::Type::Enum(index) => return self.enumeration(&self.file.enums[index]),
            tree::Type::Message(index) => index,
        };
        let message = &self.file.messages[index];
        Ok(match message.full_name() {
            TIMESTAMP if !self.mapping.exact_timestamps => Type::Timestamp,
            "google.type.Date" => Type::Date,
            "google.type.TimeOfDay" => Type::Time,
            "confluent.type.Decimal" => {
                let precision = parameter(field, "precision").and_then(|text| text.parse().ok());
                let imports_meta = self.file.source.imports.iter().any(|import| import == META);
                Type::Decimal {
                    scale: parameter(field, "scale")
                        .and_then(|text| text.parse().ok())
                        .unwrap_or_default(),
                    precision,
                    least_precision: precision.filter(|_| imports_meta).unwrap_or_default(),
                }
            }
            _ if self.open.contains(&index) || json::is_dynamic(message) => {
                Type::Json(JsonMessage {
                    file: Arc::clone(self.file),
                    message: index,
                })
            }
            _ if self.nulls == Nulls::Wrapper && json::is_wrapper(message) => {
                let tree::Type::Scalar(scalar) = message.fields[0].type_ else {
                    return Err(too_large());
                };
                Type::Wrapper(scalar_type(scalar, field).into())
            }
            _ => Type::Message(self.message(index)?),
        })
    }

    fn enumeration(&mut self, found: &tree::Enum) -> Result<Type> {
        let values = &found.syntax.values;
        self.enum_values += values.len();
        if self.enum_values > 5 * MAX_NODES {
            return Err(too_large());
        }

        let values = values
            .iter()
            .map(|value| (value.number, Text::from(value.name.as_str())))
            .collect();
        Ok(Type::Enum(Arc::new(Enum {
            name: found.syntax.name.as_str().into(),
            schema_name: self
                .name(scope_of(&found.full_name), &found.syntax.name)
                .into(),
            values,
            is_number: self.mapping.int_for_enums,
        })))
    }
}

fn scope_of(full_name: &str) -> &str {
    full_name.rsplit_once('.').map_or("", |(scope, _)| scope)
}

fn scalar_type(scalar: Scalar, field: &tree::Field) -> Type {
    match scalar {
        Scalar::Int32 => match parameter(field, "connect.type").as_deref() {
            Some("int8") => Type::Int8,
            Some("int16") => Type::Int16,
            _ => Type::Int32,
        },
        Scalar::Int64 => Type::Int64,
        Scalar::Uint32 => Type::Uint32,
        Scalar::Uint64 => Type::Uint64,
        Scalar::Sint32 => Type::Sint32,
        Scalar::Sint64 => Type::Sint64,
        Scalar::Fixed32 => Type::Fixed32,
        Scalar::Fixed64 => Type::Fixed64,
        Scalar::Sfixed32 => Type::Sfixed32,
        Scalar::Sfixed64 => Type::Sfixed64,
        Scalar::Float => Type::Float,
        Scalar::Double => Type::Double,
        Scalar::Bool => Type::Boolean,
        Scalar::String => Type::String,
        Scalar::Bytes => Type::Bytes,
    }
}

fn too_large() -> Error {
    Error::schema(format!(
        "it has more than {MAX_NODES} fields or {MAX_DEPTH} levels after expanding its messages"
    ))
}

impl Field {
    /// Returns the messages inside the field.
    fn messages(&self) -> impl Iterator<Item = &Message> {
        let types = match &self.shape {
            Shape::Plain(type_) | Shape::Present(type_) | Shape::Repeated { type_, .. } => {
                [Some(type_), None]
            }
            Shape::Map(key, value) => [Some(key), Some(value)],
        };
        types.into_iter().filter_map(|it| {
            if let Some(Type::Message(it)) = it {
                Some(&**it)
            } else {
                None
            }
        })
    }
}

/// Returns a parameter in the option `(confluent.field_meta)`.
fn parameter(field: &tree::Field, name: &str) -> Option<String> {
    let options = field.syntax.options.iter().rev();
    let mut metas = options
        .filter(|it| it.is_custom && it.name.trim_start_matches('.') == "confluent.field_meta");
    metas.find_map(|option| {
        let meta = option.nested_value();
        let mut pairs = meta.field("params")?.items().iter();
        let pair = pairs.find(|pair| pair.field("key").and_then(|key| key.text()) == Some(name))?;
        pair.field("value")?.text().map(str::to_owned)
    })
}

fn schema_of(type_: &Type) -> Schema {
    let int32 = |scalar: Scalar| Schema::int32().with_parameter(INTEGER_TYPE, scalar.name());
    let int64 = |scalar: Scalar| Schema::int64().with_parameter(INTEGER_TYPE, scalar.name());
    match type_ {
        Type::Int32 => Schema::int32(),
        Type::Sint32 => int32(Scalar::Sint32),
        Type::Sfixed32 => int32(Scalar::Sfixed32),
        Type::Int16 => Schema::int16(),
        Type::Int8 => Schema::int8(),
        Type::Int64 => Schema::int64(),
        Type::Uint32 => int64(Scalar::Uint32),
        Type::Uint64 => int64(Scalar::Uint64),
        Type::Sint64 => int64(Scalar::Sint64),
        Type::Fixed32 => int64(Scalar::Fixed32),
        Type::Fixed64 => int64(Scalar::Fixed64),
        Type::Sfixed64 => int64(Scalar::Sfixed64),
        Type::Float => Schema::float32(),
        Type::Double => Schema::float64(),
        Type::Boolean => Schema::boolean(),
        Type::String => Schema::string(),
        Type::Bytes => Schema::bytes(),
        Type::Enum(found) => {
            let parameter = |(number, name): &(i32, Text)| {
                (format!("{ENUM}.{name}").into(), number.to_string().into())
            };
            let plain = if found.is_number {
                Schema::int32()
            } else {
                Schema::string()
            };
            let named = plain
                .with_name(found.schema_name.clone())
                .with_parameter(ENUM, found.name.clone());
            named.with_new_parameters(found.values.iter().map(parameter))
        }
        Type::Message(message) => Schema::clone(&message.schema),
        Type::Wrapper(inner) => schema_of(inner),
        Type::Json(_) => Schema::json(),
        Type::Timestamp => Schema::timestamp(),
        Type::Date => Schema::date(),
        Type::Time => Schema::time(),
        Type::Decimal {
            scale,
            precision: None,
            ..
        } => Schema::decimal(*scale),
        Type::Decimal {
            scale,
            precision: Some(precision),
            ..
        } => Schema::decimal(*scale).with_parameter(PRECISION, precision.to_string()),
    }
}
