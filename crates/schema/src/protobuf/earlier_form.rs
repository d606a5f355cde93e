//! The `.proto` files that the release with data format 2 generated. They must never change.
//!
//! Their maps, decimals and names differ from Confluent's. A subject that has such a file keeps
//! getting it where today's would be refused or would give keys other bytes.
use super::{
    DEFAULT_NAME, META, Nulls, PRECISION, UNION,
    from_connect::{Numbers, checked},
};
use crate::{
    Error,
    data::{Kind, Logical, Schema},
};
use std::{collections::BTreeSet, fmt::Write};

type Result<T> = std::result::Result<T, Error>;

/// Returns what [`from_connect`](super::from_connect()) returned in the release with data format 2.
pub fn earlier_form(schema: &Schema, nulls: Nulls) -> Result<String> {
    let mut generator = Generator {
        nulls,
        imports: BTreeSet::new(),
        anonymous: 0,
    };
    let (package, name) = match schema.name().and_then(|name| name.rsplit_once('.')) {
        Some((package, name)) => (Some(package), name.to_owned()),
        None => (None, generator.name(schema)),
    };
    let mut message = String::new();
    generator.message(schema, &name, "", &mut message)?;

    let mut text = "syntax = \"proto3\";\n".to_owned();
    if let Some(package) = package {
        text += &format!("package {package};\n");
    }
    if !generator.imports.is_empty() {
        text.push('\n');
    }
    for import in &generator.imports {
        text += &format!("import \"{import}\";\n");
    }
    Ok(format!("{text}\n{message}"))
}

struct Generator {
    nulls: Nulls,
    imports: BTreeSet<&'static str>,
    anonymous: usize,
}

/// A type in a `.proto` file.
struct FieldType {
    name: String,
    /// Parameters for the option `(confluent.field_meta)`.
    parameters: Vec<(&'static str, String)>,
    /// Its own message, if it has one.
    message: String,
}

impl FieldType {
    fn simple(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            parameters: Vec::new(),
            message: String::new(),
        }
    }
}

impl Generator {
    fn name(&mut self, schema: &Schema) -> String {
        self.anonymous += 1;
        match schema.name() {
            Some(name) if !name.starts_with(UNION) => {
                name.rsplit('.').next().unwrap_or_default().to_owned()
            }
            _ => format!("{DEFAULT_NAME}{}", self.anonymous),
        }
    }

    fn message(
        &mut self,
        schema: &Schema,
        name: &str,
        indent: &str,
        text: &mut String,
    ) -> Result<()> {
        let Some(fields) = schema.fields() else {
            return Err(Error::schema(format!(
                "{schema} is no struct, and Protobuf has only messages"
            )));
        };

        checked(name)?;
        let inner = format!("{indent}  ");
        let mut lines = String::new();
        let mut messages = Vec::<String>::new();

        // Two fields can have the same message.
        let mut add = |message: &str| {
            if !message.is_empty() && messages.iter().all(|known| known != message) {
                messages.push(message.to_owned());
            }
        };
        let mut numbers = Numbers::of(fields);

        for field in fields {
            if field
                .schema
                .name()
                .is_some_and(|name| name.starts_with(UNION))
            {
                // The name has the place of the `oneof` behind it.
                let name = field
                    .name
                    .rsplit_once('_')
                    .map_or(field.name.as_str(), |(name, _)| name);
                checked(name)?;
                lines += &format!("{inner}oneof {name} {{\n");

                for member in field.schema.fields().into_iter().flatten() {
                    let type_ = self.type_of(&member.schema, &inner)?;
                    add(&type_.message);
                    lines += &line(
                        &format!("{inner}  "),
                        "",
                        &type_,
                        &member.name,
                        numbers.of_field(&member.schema),
                    )?;
                }

                lines += &format!("{inner}}}\n");
                continue;
            }

            let (label, type_) = self.field(&field.schema, &inner)?;
            add(&type_.message);
            lines += &line(
                &inner,
                label,
                &type_,
                &field.name,
                numbers.of_field(&field.schema),
            )?;
        }

        write!(text, "{indent}message {name} {{\n{lines}").expect("a string takes everything");
        if !messages.is_empty() {
            text.push('\n');
            text.push_str(&messages.concat());
        }

        text.push_str(indent);
        text.push_str("}\n");
        Ok(())
    }

    /// The type of a field, and the word before it.
    fn field(&mut self, schema: &Schema, indent: &str) -> Result<(&'static str, FieldType)> {
        match schema.kind() {
            Kind::Array(items) => {
                if matches!(items.kind(), Kind::Array(_) | Kind::Map(..)) {
                    return Err(Error::schema("Protobuf has no lists of lists or of maps"));
                }
                Ok(("repeated ", self.type_of(items, indent)?))
            }
            Kind::Map(keys, values) => {
                if matches!(values.kind(), Kind::Array(_) | Kind::Map(..)) {
                    return Err(Error::schema("Protobuf has no maps of lists or of maps"));
                }
                let key = self.type_of(keys, indent)?;
                let value = self.type_of(values, indent)?;
                if key.parameters.is_empty()
                    && matches!(key.name.as_str(), "string" | "int32" | "int64" | "bool")
                {
                    return Ok((
                        "",
                        FieldType {
                            name: format!("map<{}, {}>", key.name, value.name),
                            ..value
                        },
                    ));
                }

                self.anonymous += 1;
                let name = format!("{DEFAULT_NAME}{}", self.anonymous);
                let entry = Schema::structure()
                    .field("key", keys.clone())
                    .field("value", values.clone());
                let mut message = String::new();
                self.message(&entry.build()?, &name, indent, &mut message)?;
                Ok((
                    "repeated ",
                    FieldType {
                        name,
                        parameters: vec![("connect.type", "map".to_owned())],
                        message,
                    },
                ))
            }
            kind => {
                let type_ = self.type_of(schema, indent)?;
                let is_message = matches!(kind, Kind::Struct(_)) || schema.logical().is_some();
                let nulls = if schema.is_optional() && !is_message {
                    self.nulls
                } else {
                    Nulls::Default
                };

                match nulls {
                    Nulls::Default => Ok(("", type_)),
                    Nulls::Optional => Ok(("optional ", type_)),
                    Nulls::Wrapper => {
                        self.imports.insert("google/protobuf/wrappers.proto");
                        let name = match kind {
                            Kind::Int8 | Kind::Int16 | Kind::Int32 => "Int32Value",
                            Kind::Int64 => "Int64Value",
                            Kind::Float32 => "FloatValue",
                            Kind::Float64 => "DoubleValue",
                            Kind::Boolean => "BoolValue",
                            Kind::Bytes => "BytesValue",
                            _ => "StringValue",
                        };
                        Ok((
                            "",
                            FieldType {
                                name: format!("google.protobuf.{name}"),
                                ..type_
                            },
                        ))
                    }
                }
            }
        }
    }

    fn type_of(&mut self, schema: &Schema, indent: &str) -> Result<FieldType> {
        let mut imported = |file, name| {
            self.imports.insert(file);
            FieldType::simple(name)
        };
        Ok(match schema.logical() {
            Some(Logical::Date) => imported("google/type/date.proto", "google.type.Date"),
            Some(Logical::Time) => imported("google/type/timeofday.proto", "google.type.TimeOfDay"),
            Some(Logical::Timestamp) => imported(
                "google/protobuf/timestamp.proto",
                "google.protobuf.Timestamp",
            ),
            Some(Logical::Decimal { scale }) => {
                let type_ = imported("confluent/type/decimal.proto", "confluent.type.Decimal");
                self.imports.insert(META);
                let precision = schema.parameter(PRECISION).unwrap_or("64").to_owned();
                let parameters = vec![("precision", precision), ("scale", scale.to_string())];
                FieldType {
                    parameters,
                    ..type_
                }
            }
            None => match schema.kind() {
                kind @ (Kind::Int8 | Kind::Int16) => {
                    self.imports.insert(META);
                    let name = if *kind == Kind::Int8 { "int8" } else { "int16" };
                    FieldType {
                        parameters: vec![("connect.type", name.to_owned())],
                        ..FieldType::simple("int32")
                    }
                }
                Kind::Int32 => FieldType::simple("int32"),
                Kind::Int64 => FieldType::simple("int64"),
                Kind::Float32 => FieldType::simple("float"),
                Kind::Float64 => FieldType::simple("double"),
                Kind::Boolean => FieldType::simple("bool"),
                Kind::String => FieldType::simple("string"),
                Kind::Bytes => FieldType::simple("bytes"),
                Kind::Struct(_) => {
                    let name = self.name(schema);
                    let mut message = String::new();
                    self.message(schema, &name, indent, &mut message)?;
                    FieldType {
                        name,
                        parameters: Vec::new(),
                        message,
                    }
                }
                Kind::Array(_) | Kind::Map(..) => {
                    return Err(Error::schema("Protobuf has no lists or maps inside others"));
                }
            },
        })
    }
}

fn line(indent: &str, label: &str, type_: &FieldType, name: &str, number: i32) -> Result<String> {
    checked(name)?;
    let FieldType {
        name: type_,
        parameters,
        ..
    } = type_;
    let options = if parameters.is_empty() {
        String::new()
    } else {
        let parameters: Vec<String> = parameters
            .iter()
            .map(|(key, value)| format!("{{ key: \"{key}\", value: \"{value}\" }}"))
            .collect();
        format!(
            " [(confluent.field_meta) = {{ params: [{}] }}]",
            parameters.join(", ")
        )
    };
    Ok(format!(
        "{indent}{label}{type_} {name} = {number}{options};\n"
    ))
}
