//! From Kafka Connect's schemas to `.proto` files.
//!
//! Names and numbers are those that Confluent's converter chooses, so that both can write to one
//! subject.
use super::{
    DEFAULT_NAME, ENUM, INTEGER_TYPE, Nulls, PRECISION, TAG, WRAPPER,
    descriptor::has_value_first,
    printer,
    syntax::{
        self, Constant, Definitions, EnumValue, Label, Message, Oneof, ProtoOption, Source, Syntax,
        camel_case, is_identifier, qualified,
    },
    tree::{Scalar, built_in_files},
};
use crate::{
    Error, Mapping,
    data::{Fields, Kind, Logical, Schema},
    fit::{is_oneof, oneof_name},
};
use base::{ColdSort, CollectOrdered};
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

type Result<T> = std::result::Result<T, Error>;

const WRAPPERS: &str = "google/protobuf/wrappers.proto";

/// Returns the text of a `.proto` file whose first message has the values of a schema of Kafka
/// Connect.
pub fn from_connect(schema: &Schema, nulls: Nulls) -> Result<String> {
    generate(schema, nulls, Mapping::default())
}

/// Returns the name of the message for the values of a schema.
pub(crate) fn message_name(schema: &Schema) -> Option<String> {
    scalar(schema)
        .map(|it| format!("google.protobuf.{}", wrapper(it)))
        .or_else(|| schema.name().map(str::to_owned))
}

pub(crate) fn generate(schema: &Schema, nulls: Nulls, mapping: Mapping) -> Result<String> {
    let mut source = Source {
        syntax: Some(Syntax::Proto3),
        ..Source::default()
    };
    let Some(fields) = schema.fields() else {
        let scalar = scalar(schema).filter(|_| schema.logical().is_none());
        let scalar = scalar.ok_or_else(|| {
            Error::schema(format!(
                "Protobuf has no record for a {schema}; put it into a struct"
            ))
        })?;
        let wrappers = built_in_files()
            .iter()
            .filter(|(name, _)| **name == *WRAPPERS);
        source.definitions.messages = wrappers
            .flat_map(|(_, it)| it.definitions.messages.clone())
            .collect();

        if mapping.confluent_text {
            source.options = options_of_wrappers();
            source
                .definitions
                .messages
                .iter_mut()
                .for_each(|message| *message = with_json_names(message));
        } else {
            source
                .definitions
                .messages
                .cold_sort_by_key(|message| message.name != wrapper(scalar));
        }

        source.package = "google.protobuf".to_owned();
        return Ok(printer::print(&source, None));
    };

    let mut generator = Generator {
        nulls,
        confluent_text: mapping.confluent_text,
        imports: Vec::new(),
        anonymous: 0,
        types: HashMap::new(),
    };

    if let Some((package, _)) = schema.name().and_then(|name| name.rsplit_once('.')) {
        package
            .split('.')
            .try_for_each(|part| checked(part).map(drop))?;
        package.clone_into(&mut source.package);
    }

    let name = generator.name(schema);
    source
        .definitions
        .messages
        .push(generator.message(&source.package, &name, fields)?);
    source.imports = generator.imports.into_iter().map(str::to_owned).collect();
    Ok(printer::print(&source, None))
}

fn with_json_names(wrapper: &Message) -> Arc<Message> {
    let named = |field: &Arc<syntax::Field>| {
        Arc::new(syntax::Field {
            json_name: Some(field.name.clone()),
            ..(**field).clone()
        })
    };
    Arc::new(Message {
        name: wrapper.name.clone(),
        fields: wrapper.fields.iter().map(named).collect(),
        ..Message::default()
    })
}

/// Returns the options of Google's file, in the order in which Confluent's converter prints them.
fn options_of_wrappers() -> Vec<ProtoOption> {
    let options = [
        ("java_package", "com.google.protobuf"),
        ("java_outer_classname", "WrappersProto"),
        ("java_multiple_files", "true"),
        (
            "go_package",
            "google.golang.org/protobuf/types/known/wrapperspb",
        ),
        ("cc_enable_arenas", "true"),
        ("objc_class_prefix", "GPB"),
        ("csharp_namespace", "Google.Protobuf.WellKnownTypes"),
    ];

    let constant = |value: &str| {
        if value == "true" {
            Constant::Word(value.into())
        } else {
            Constant::String(value.into())
        }
    };
    options
        .iter()
        .map(|(name, value)| ProtoOption::new(name, false, constant(value)))
        .collect()
}

struct Generator {
    nulls: Nulls,
    confluent_text: bool,
    imports: Vec<&'static str>,
    anonymous: usize,
    /// The schemas of the messages and enums so far, by their full names.
    types: HashMap<String, Arc<Schema>>,
}

/// The message that is being generated.
struct Parent<'a> {
    full_name: &'a str,
    definitions: &'a mut Definitions,
}

impl Generator {
    fn name(&mut self, schema: &Schema) -> String {
        match schema.name().filter(|name| !name.is_empty()) {
            Some(name) => name.rsplit('.').next().unwrap_or_default().to_owned(),
            None => {
                self.anonymous += 1;
                format!("{DEFAULT_NAME}{}", self.anonymous)
            }
        }
    }

    fn message(&mut self, scope: &str, name: &str, fields: &Fields) -> Result<Arc<Message>> {
        let mut message = Message {
            name: checked(name)?,
            ..Message::default()
        };
        let mut parent = Parent {
            full_name: &qualified(scope, name),
            definitions: &mut message.definitions,
        };
        let mut numbers = Numbers::of(fields);

        for field in fields {
            let Some(members) = union_members(&field.schema) else {
                let number = numbers.of_field(&field.schema);
                message
                    .fields
                    .push(self.field(&mut parent, field, number, false)?);
                continue;
            };

            let declared = field
                .schema
                .name()
                .filter(|_| self.confluent_text)
                .and_then(|name| name.rsplit('.').next());
            let mut oneof = Oneof {
                name: checked(declared.unwrap_or(oneof_name(&field.name)))?,
                ..Oneof::default()
            };

            for member in members {
                let number = numbers.of_field(&member.schema);
                oneof
                    .fields
                    .push(self.field(&mut parent, member, number, true)?);
            }
            message.oneofs.push(oneof);
        }
        Ok(Arc::new(message))
    }

    fn field(
        &mut self,
        parent: &mut Parent<'_>,
        field: &crate::data::Field,
        number: i32,
        is_member: bool,
    ) -> Result<Arc<syntax::Field>> {
        let name = checked(&field.name)?;
        let is_optional = field.schema.is_optional() && !is_member;
        let (label, schema) = match field.schema.kind() {
            Kind::Array(items) => (Some(Label::Repeated), items),
            Kind::Map(..) => (Some(Label::Repeated), &field.schema),
            _ => (
                (self.nulls == Nulls::Optional && is_optional).then_some(Label::Optional),
                &field.schema,
            ),
        };

        let is_collection =
            |schema: &Schema| matches!(schema.kind(), Kind::Array(_) | Kind::Map(..));
        let has_nested_collection = match field.schema.kind() {
            Kind::Array(items) => is_member || is_collection(items),
            Kind::Map(keys, values) => {
                is_member || is_collection(keys) || is_collection(values) && !self.confluent_text
            }
            _ => false,
        };

        if has_nested_collection {
            let limit = "Protobuf has no lists or maps directly inside a list, a map or a `oneof`";
            return Err(Error::schema(format!(
                "{limit}, as the field `{name}` would need"
            )));
        }

        let is_wrapped = if is_member {
            schema.parameter(WRAPPER).is_some()
        } else {
            schema.is_optional()
        };
        let type_name = self.type_name(
            parent,
            &name,
            schema,
            is_wrapped && self.nulls == Nulls::Wrapper,
        )?;
        let options = meta(schema).into_iter().collect();
        Ok(Arc::new(syntax::Field {
            name,
            label,
            type_name,
            number,
            options,
            ..syntax::Field::default()
        }))
    }

    fn type_name(
        &mut self,
        parent: &mut Parent<'_>,
        field: &str,
        schema: &Arc<Schema>,
        is_wrapped: bool,
    ) -> Result<String> {
        let (file, name) = match (schema.logical(), scalar(schema)) {
            (Some(Logical::Date), _) => ("google/type/date.proto", "google.type.Date".to_owned()),
            (Some(Logical::Time), _) => (
                "google/type/timeofday.proto",
                "google.type.TimeOfDay".to_owned(),
            ),
            (Some(Logical::Timestamp), _) => (
                "google/protobuf/timestamp.proto",
                "google.protobuf.Timestamp".to_owned(),
            ),
            (Some(Logical::Decimal { .. }), _) => (
                "confluent/type/decimal.proto",
                "confluent.type.Decimal".to_owned(),
            ),
            (None, Some(Scalar::String | Scalar::Int32)) if schema.parameter(ENUM).is_some() => {
                return self.define(parent, field, schema);
            }
            (None, Some(scalar)) if is_wrapped => {
                (WRAPPERS, format!("google.protobuf.{}", wrapper(scalar)))
            }
            (None, Some(scalar)) => return Ok(scalar.name().to_owned()),
            (None, None) => return self.define(parent, field, schema),
        };

        if !self.imports.contains(&file) {
            self.imports.push(file);
        }
        Ok(name)
    }

    /// Defines the message or the enum of a field in its parent, unless an earlier field has done
    /// so. Returns its name.
    fn define(
        &mut self,
        parent: &mut Parent<'_>,
        field: &str,
        schema: &Arc<Schema>,
    ) -> Result<String> {
        let mut name = schema
            .parameter(ENUM)
            .map_or_else(|| self.name(schema), str::to_owned);
        if let Kind::Map(..) = schema.kind() {
            name = match (self.confluent_text, name.contains('_')) {
                (true, true) => camel_case(&name.to_ascii_lowercase(), true),
                (true, false) => name,
                (false, _) => camel_case(&name, true),
            } + "Entry";
        } else if name == field {
            name += "Message";
        }

        let base = name.clone();
        let mut count = 1;
        while let Some(known) = self.types.get(&qualified(parent.full_name, &name)) {
            if known.kind() == schema.kind() && symbols(known).eq(symbols(schema)) {
                return Ok(name);
            }
            count += 1;
            name = format!("{DEFAULT_NAME}{count}{base}");
        }

        self.types
            .insert(qualified(parent.full_name, &name), Arc::clone(schema));
        let entry;
        let fields = match schema.kind() {
            Kind::Map(keys, values) => {
                let has_labels = !(self.confluent_text && self.nulls == Nulls::Optional);
                let numbered = |schema: &Schema, number| {
                    schema
                        .clone()
                        .with_optional(schema.is_optional() && has_labels)
                        .with_parameter(TAG, number)
                };
                entry = Schema::structure()
                    .field("key", numbered(keys, "1"))
                    .field("value", numbered(values, "2"))
                    .build()?;
                entry.fields()
            }
            _ => schema.fields(),
        };

        match fields {
            Some(fields) => {
                parent
                    .definitions
                    .messages
                    .push(self.message(parent.full_name, &name, fields)?);
            }
            None => {
                let value = |(name, number)| {
                    Ok(EnumValue {
                        name: checked(name)?,
                        number,
                        options: Vec::new(),
                    })
                };
                let values = symbols(schema).map(value).collect::<Result<_>>()?;
                parent.definitions.enums.push(Arc::new(syntax::Enum {
                    name: checked(&name)?,
                    values,
                    ..Default::default()
                }));
            }
        }
        Ok(name)
    }
}

/// Returns the names and numbers of an enum.
fn symbols(schema: &Schema) -> impl Iterator<Item = (&str, i32)> {
    let parameters = schema.parameters().iter();
    parameters.filter_map(|(key, number)| {
        Some((
            key.strip_prefix(ENUM)?.strip_prefix('.')?,
            number.parse().ok()?,
        ))
    })
}

fn union_members(schema: &Schema) -> Option<&Fields> {
    schema.fields().filter(|_| is_oneof(schema))
}

fn scalar(schema: &Schema) -> Option<Scalar> {
    use Scalar::{Fixed32, Fixed64, Sfixed32, Sfixed64, Sint32, Sint64, Uint32, Uint64};
    Some(
        match (
            schema.kind(),
            schema.parameter(INTEGER_TYPE).and_then(Scalar::named),
        ) {
            (Kind::Int32, Some(named @ (Sint32 | Sfixed32)))
            | (
                Kind::Int64,
                Some(named @ (Uint32 | Fixed32 | Uint64 | Sint64 | Fixed64 | Sfixed64)),
            ) => named,
            (Kind::Int8 | Kind::Int16 | Kind::Int32, _) => Scalar::Int32,
            (Kind::Int64, _) => Scalar::Int64,
            (Kind::Float32, _) => Scalar::Float,
            (Kind::Float64, _) => Scalar::Double,
            (Kind::Boolean, _) => Scalar::Bool,
            (Kind::String, _) => Scalar::String,
            (Kind::Bytes, _) => Scalar::Bytes,
            (Kind::Array(_) | Kind::Map(..) | Kind::Struct(_), _) => return None,
        },
    )
}

fn wrapper(scalar: Scalar) -> &'static str {
    match scalar {
        Scalar::Int32 | Scalar::Sint32 | Scalar::Sfixed32 => "Int32Value",
        Scalar::Int64 | Scalar::Sint64 | Scalar::Sfixed64 => "Int64Value",
        Scalar::Uint32 | Scalar::Fixed32 => "UInt32Value",
        Scalar::Uint64 | Scalar::Fixed64 => "UInt64Value",
        Scalar::Float => "FloatValue",
        Scalar::Double => "DoubleValue",
        Scalar::Bool => "BoolValue",
        Scalar::String => "StringValue",
        Scalar::Bytes => "BytesValue",
    }
}

/// Returns the option with what Protobuf's type does not say.
fn meta(schema: &Schema) -> Option<ProtoOption> {
    let parameters = match (schema.logical(), schema.kind()) {
        (Some(Logical::Decimal { scale }), _) => {
            let precision = schema
                .parameter(PRECISION)
                .map(|precision| ("precision", precision.to_owned()));
            precision
                .into_iter()
                .chain([("scale", scale.to_string())])
                .collect()
        }
        (_, Kind::Int8) => vec![("connect.type", "int8".to_owned())],
        (_, Kind::Int16) => vec![("connect.type", "int16".to_owned())],
        _ => return None,
    };

    let pair = |(key, value): (&str, String)| {
        let mut pair = [("key", key.to_owned()), ("value", value)];
        if has_value_first(key) {
            pair.reverse();
        }
        Constant::Message(
            pair.map(|(name, text)| (name.to_owned(), Constant::String(text)))
                .into(),
        )
    };

    let params = (
        "params".to_owned(),
        Constant::List(parameters.into_iter().map(pair).collect()),
    );
    Some(ProtoOption::new(
        "confluent.field_meta",
        true,
        Constant::Message(vec![params]),
    ))
}

/// Numbers for fields: those that schemas from Protobuf have as a parameter, and else the next free
/// one.
pub(super) struct Numbers {
    /// The numbers in parameters.
    reserved: BTreeSet<i32>,
    taken: BTreeSet<i32>,
    next: i32,
}

impl Numbers {
    pub(super) fn of(fields: &Fields) -> Self {
        let members = fields
            .iter()
            .filter_map(|field| union_members(&field.schema))
            .flatten();
        let reserved = fields
            .iter()
            .chain(members)
            .filter_map(|field| tag(&field.schema))
            .collect_set();
        Self {
            reserved,
            taken: BTreeSet::new(),
            next: 1,
        }
    }

    /// Two fields have one number in their parameters if a transformation has flattened a struct.
    pub(super) fn of_field(&mut self, schema: &Schema) -> i32 {
        tag(schema)
            .filter(|number| self.taken.insert(*number))
            .unwrap_or_else(|| {
                while self.reserved.contains(&self.next) {
                    self.next += 1;
                }
                self.next += 1;
                self.next - 1
            })
    }
}

fn tag(schema: &Schema) -> Option<i32> {
    schema.parameter(TAG)?.parse().ok()
}

pub(super) fn checked(name: &str) -> Result<String> {
    if is_identifier(name) {
        return Ok(name.to_owned());
    }
    Err(Error::schema(format!(
        "`{name}` is not a valid name in Protobuf"
    )))
}
