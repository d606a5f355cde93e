//! From a `.proto` file to its [`Message`]s.
use super::{
    DEFAULT_NAME, Field, Message, MessageSelector, NAMESPACE, Nulls, PRECISION, Protobuf, Shape, Type, UNION,
    files::{MAIN, resolver},
};
use crate::{
    Error,
    data::{Schema, Text, Value},
};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, OneofDescriptor};
use std::{collections::HashMap, sync::Arc};

type Result<T> = std::result::Result<T, Error>;

/// Maximum number of fields and maximum depth, after expanding nested messages.
const MAX_NODES: usize = 200_000;
const MAX_DEPTH: usize = 100;

pub(super) fn parse<'a>(
    text: &'a str,
    used: impl IntoIterator<Item = (&'a str, &'a str)>,
    message: MessageSelector<'_>,
    nulls: Nulls,
) -> Result<Protobuf> {
    let mut compiler = protox::Compiler::with_file_resolver(resolver(text, used));
    compiler.open_file(MAIN).map_err(|error| Error::schema(error.to_string()))?;
    let pool = compiler.descriptor_pool();
    let file = pool.get_file_by_name(MAIN).ok_or_else(|| Error::schema("it has no messages"))?;
    let descriptor = match message {
        MessageSelector::At(path) => {
            let mut path = path.iter();
            let mut found = path.next().and_then(|index| file.messages().nth(*index));
            for index in path {
                found = found.and_then(|message| message.child_messages().nth(*index));
            }
            found.ok_or_else(|| Error::schema("it has no such message"))?
        }
        MessageSelector::Named(name) => {
            let full = format!("{}.{name}", file.package_name());
            let found = pool.get_message_by_name(name).or_else(|| pool.get_message_by_name(&full));
            let found = found.filter(|found| found.parent_file() == file);
            found.ok_or_else(|| Error::schema(format!("it has no message {name}")))?
        }
    };
    let mut path = Vec::new();
    let mut at = descriptor.clone();
    while let Some(parent) = at.parent_message() {
        path.insert(0, parent.child_messages().position(|child| child == at).unwrap_or_default());
        at = parent;
    }
    path.insert(0, file.messages().position(|message| message == at).unwrap_or_default());
    let mut parser = Parser { known: HashMap::new(), open: Vec::new(), nulls };
    Ok(Protobuf { message: parser.message(&descriptor)?, path })
}

struct Parser {
    known: HashMap<String, Arc<Message>>,
    /// The messages that are being read, from the outermost on.
    open: Vec<String>,
    nulls: Nulls,
}

impl Parser {
    fn message(&mut self, message: &MessageDescriptor) -> Result<Arc<Message>> {
        let name = message.full_name();
        if let Some(known) = self.known.get(name) {
            return Ok(Arc::clone(known));
        }
        if self.open.iter().any(|open| open == name) {
            return Err(Error::schema(format!(
                "{name} contains itself, and Kafka Connect has no such schemas"
            )));
        }
        if self.open.len() >= MAX_DEPTH {
            return Err(too_large());
        }
        self.open.push(name.to_owned());
        let read = self.fields(message);
        self.open.pop();
        let read = Arc::new(read?);
        self.known.insert(name.to_owned(), Arc::clone(&read));
        Ok(read)
    }

    fn fields(&mut self, message: &MessageDescriptor) -> Result<Message> {
        let mut structure = Schema::structure();
        let (mut fields, mut empty) = (Vec::new(), Vec::new());
        for (index, oneof) in message.oneofs().filter(|oneof| !oneof.is_synthetic()).enumerate() {
            let schema = self.oneof(&oneof, empty.len(), &mut fields)?;
            structure = structure.field(format!("{}_{index}", oneof.name()), schema);
            empty.push(Value::Null);
        }
        // As they stand in the file.
        for proto in &message.descriptor_proto().field {
            let Some(field) = message.get_field_by_name(proto.name()) else { continue };
            if field.containing_oneof().is_some_and(|oneof| !oneof.is_synthetic()) {
                continue;
            }
            let (shape, schema) = self.field(&field)?;
            structure =
                structure.field(field.name(), schema.with_parameter(tag(), field.number().to_string()));
            let absent = match &shape {
                Shape::Plain(type_) => type_.default(),
                Shape::Present(_) => Value::Null,
                Shape::Repeated { .. } => Value::Array(Box::default()),
                Shape::Map(..) => Value::Map(Box::default()),
            };
            fields.push(Field { number: field.number(), index: empty.len(), member: None, shape });
            empty.push(absent);
        }
        let inner: Vec<&Message> = fields.iter().filter_map(Field::message).collect();
        let node_count =
            inner.iter().fold(fields.len(), |sum: usize, message| sum.saturating_add(message.node_count));
        let depth = inner.iter().map(|message| message.depth).max().unwrap_or_default() + 1;
        if node_count > MAX_NODES || depth > MAX_DEPTH {
            return Err(too_large());
        }
        fields.sort_unstable_by_key(|field| field.number);
        let mut schema = structure.build()?;
        if !message.name().starts_with(DEFAULT_NAME) {
            schema = schema.with_name(message.name());
        }
        Ok(Message {
            schema: schema.optional().into(),
            fields: fields.into(),
            empty: empty.into(),
            node_count,
            depth,
        })
    }

    /// The struct for a `oneof`. Its fields are added to those of the message.
    fn oneof(&mut self, oneof: &OneofDescriptor, index: usize, fields: &mut Vec<Field>) -> Result<Schema> {
        let mut structure = Schema::structure();
        let members = oneof.fields().len();
        for (member, field) in oneof.fields().enumerate() {
            let type_ = self.type_of(&field)?;
            let schema = schema_of(&type_).optional().with_parameter(tag(), field.number().to_string());
            structure = structure.field(field.name(), schema);
            let member = Some((member, members));
            fields.push(Field { number: field.number(), index, member, shape: Shape::Present(type_) });
        }
        Ok(structure.build()?.with_name(format!("{UNION}.{}", oneof.name())).optional())
    }

    fn field(&mut self, field: &FieldDescriptor) -> Result<(Shape, Schema)> {
        if let (true, Kind::Message(entry)) = (field.is_map(), field.kind()) {
            let (key, value) = (entry.map_entry_key_field(), entry.map_entry_value_field());
            let (key, value) = (self.type_of(&key)?, self.type_of(&value)?);
            let schema = Schema::map(schema_of(&key), schema_of(&value).optional());
            return Ok((Shape::Map(key, value), schema.optional()));
        }
        let type_ = self.type_of(field)?;
        let schema = schema_of(&type_).optional();
        Ok(if field.is_list() {
            if let Some((key, value)) = entry(&type_, field) {
                let schema = Schema::map(schema_of(&key), schema_of(&value).optional());
                return Ok((Shape::Map(key, value), schema.optional()));
            }
            (Shape::Repeated { packed: field.is_packed(), type_ }, Schema::array(schema).optional())
        } else if field.supports_presence()
            || type_.wire() == 2 && !matches!(type_, Type::String | Type::Bytes)
        {
            (Shape::Present(type_), schema)
        } else {
            (Shape::Plain(type_), schema)
        })
    }

    fn type_of(&mut self, field: &FieldDescriptor) -> Result<Type> {
        Ok(match field.kind() {
            Kind::Int32 => match parameter(field, "connect.type").as_deref() {
                Some("int8") => Type::Int8,
                Some("int16") => Type::Int16,
                _ => Type::Int32,
            },
            Kind::Int64 => Type::Int64,
            Kind::Uint32 => Type::Uint32,
            Kind::Uint64 => Type::Uint64,
            Kind::Sint32 => Type::Sint32,
            Kind::Sint64 => Type::Sint64,
            Kind::Fixed32 => Type::Fixed32,
            Kind::Fixed64 => Type::Fixed64,
            Kind::Sfixed32 => Type::Sfixed32,
            Kind::Sfixed64 => Type::Sfixed64,
            Kind::Float => Type::Float,
            Kind::Double => Type::Double,
            Kind::Bool => Type::Boolean,
            Kind::String => Type::String,
            Kind::Bytes => Type::Bytes,
            Kind::Enum(names) => {
                Type::Enum(names.values().map(|value| (value.number(), Text::from(value.name()))).collect())
            }
            Kind::Message(message) => match message.full_name() {
                "google.protobuf.Timestamp" => Type::Timestamp,
                "google.type.Date" => Type::Date,
                "google.type.TimeOfDay" => Type::Time,
                "confluent.type.Decimal" => {
                    let number = |name: &str| parameter(field, name).and_then(|text| text.parse().ok());
                    Type::Decimal {
                        scale: number("scale").unwrap_or_default(),
                        precision: number("precision").and_then(|it| it.try_into().ok()).unwrap_or(64),
                    }
                }
                name if self.nulls == Nulls::Wrapper && is_wrapper(name) => {
                    let value =
                        message.get_field(1).ok_or_else(|| Error::schema("a wrapper has no value"))?;
                    Type::Wrapper(self.type_of(&value)?.into())
                }
                _ => Type::Message(self.message(&message)?),
            },
        })
    }
}

fn too_large() -> Error {
    Error::schema(format!(
        "it has more than {MAX_NODES} fields or {MAX_DEPTH} levels after expanding its messages"
    ))
}

impl Field {
    /// The message inside the field, if it has one.
    fn message(&self) -> Option<&Message> {
        match &self.shape {
            Shape::Plain(Type::Message(message))
            | Shape::Present(Type::Message(message))
            | Shape::Repeated { type_: Type::Message(message), .. }
            | Shape::Map(_, Type::Message(message)) => Some(message),
            _ => None,
        }
    }
}

fn is_wrapper(name: &str) -> bool {
    matches!(
        name.strip_prefix("google.protobuf."),
        Some(
            "DoubleValue"
                | "FloatValue"
                | "Int64Value"
                | "UInt64Value"
                | "Int32Value"
                | "UInt32Value"
                | "BoolValue"
                | "StringValue"
                | "BytesValue"
        )
    )
}

fn tag() -> String {
    format!("{NAMESPACE}.Tag")
}

/// Key and value, if a repeated field is a map: as Confluent's converter writes maps, or as
/// [`from_connect`](super::from_connect) writes those whose keys Protobuf does not allow.
fn entry(type_: &Type, field: &FieldDescriptor) -> Option<(Type, Type)> {
    let Type::Message(message) = type_ else { return None };
    let is_entry = field.kind().as_message().is_some_and(|entry| {
        entry.name().ends_with("Entry") && entry.fields().map(|it| it.name().to_owned()).eq(["key", "value"])
    });
    let is_map = is_entry || parameter(field, "connect.type").as_deref() == Some("map");
    let inner = |field: &Field| match &field.shape {
        Shape::Plain(type_) | Shape::Present(type_) => Some(type_.clone()),
        _ => None,
    };
    match &*message.fields {
        [key, value] if is_map => Some((inner(key)?, inner(value)?)),
        _ => None,
    }
}

/// A parameter in the option `(confluent.field_meta)`.
fn parameter(field: &FieldDescriptor, name: &str) -> Option<String> {
    let extension = field.parent_pool().get_extension_by_name("confluent.field_meta")?;
    let options: DynamicMessage = field.options();
    let meta = options.get_extension(&extension);
    let parameters = meta.as_message()?.get_field_by_name("params")?;
    let value = parameters.as_map()?.get(&MapKey::String(name.to_owned()))?;
    value.as_str().map(str::to_owned)
}

fn schema_of(type_: &Type) -> Schema {
    match type_ {
        Type::Int32 | Type::Sint32 | Type::Sfixed32 => Schema::int32(),
        Type::Int16 => Schema::int16(),
        Type::Int8 => Schema::int8(),
        Type::Int64
        | Type::Uint32
        | Type::Uint64
        | Type::Sint64
        | Type::Fixed32
        | Type::Fixed64
        | Type::Sfixed64 => Schema::int64(),
        Type::Float => Schema::float32(),
        Type::Double => Schema::float64(),
        Type::Boolean => Schema::boolean(),
        Type::String => Schema::string(),
        Type::Bytes => Schema::bytes(),
        Type::Enum(names) => {
            let parameter = |(number, name): &(i32, Text)| {
                (format!("{NAMESPACE}.Enum.{name}").into(), number.to_string().into())
            };
            Schema::string().with_new_parameters(names.iter().map(parameter))
        }
        Type::Message(message) => Schema::clone(&message.schema),
        Type::Wrapper(inner) => schema_of(inner),
        Type::Timestamp => Schema::timestamp(),
        Type::Date => Schema::date(),
        Type::Time => Schema::time(),
        Type::Decimal { scale, precision } => {
            Schema::decimal(*scale).with_parameter(PRECISION, precision.to_string())
        }
    }
}
