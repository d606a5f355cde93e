//! The options in descriptors: the standard ones, and Confluent's `Meta`.
use super::{Decoded, Encoder};
use crate::{
    Error,
    protobuf::{
        syntax::{Constant, ProtoOption, integer},
        tree::{Field, File, Message, Scalar, Type},
    },
};
use std::sync::LazyLock;

/// What options belong to: the name of their message without `Options`, and the name of Confluent's
/// extension of it.
#[derive(Clone, Copy)]
pub(super) struct Target(&'static str, Option<&'static str>);

pub(super) const FILE: Target = Target("File", Some("confluent.file_meta"));
pub(super) const MESSAGE: Target = Target("Message", Some("confluent.message_meta"));
pub(super) const FIELD: Target = Target("Field", Some("confluent.field_meta"));
pub(super) const ENUM: Target = Target("Enum", Some("confluent.enum_meta"));
pub(super) const ENUM_VALUE: Target = Target("EnumValue", Some("confluent.enum_value_meta"));
pub(super) const ONEOF: Target = Target("Oneof", None);
pub(super) const EXTENSION_RANGE: Target = Target("ExtensionRange", None);
pub(super) const SERVICE: Target = Target("Service", None);
pub(super) const METHOD: Target = Target("Method", None);

const META_NUMBER: u32 = 1088;

/// Standard options that Confluent's clients leave out of a schema's text.
const OMITTED: [&str; 6] = [
    "lazy",
    "unverified_lazy",
    "weak",
    "message_set_wire_format",
    "deprecated_legacy_json_field_conflicts",
    "uninterpreted_option",
];

/// A file that uses the types of all options. None of them contains itself.
static TYPES: LazyLock<File> = LazyLock::new(|| {
    let targets = [
        FILE,
        MESSAGE,
        FIELD,
        ENUM,
        ENUM_VALUE,
        ONEOF,
        EXTENSION_RANGE,
        SERVICE,
        METHOD,
    ];

    let field =
        |(Target(name, _), number)| format!("google.protobuf.{name}Options f{number} = {number};");
    let fields: String = targets.into_iter().zip(2_u32..).map(field).collect();
    let text =
        format!("syntax = \"proto3\"; message Options {{ confluent.Meta meta = 1; {fields} }}");
    File::parse(&text, &[]).expect("the built-in files have these types")
});

fn message_named(name: &str) -> &'static Message {
    match TYPES.types.get(name) {
        Some(Type::Message(index)) => &TYPES.messages[*index],
        _ => unreachable!("the built-in files have {name}"),
    }
}

impl Target {
    fn message(self) -> &'static Message {
        message_named(&format!("google.protobuf.{}Options", self.0))
    }

    /// Reads the options in a field of a descriptor.
    pub(super) fn read(self, owner: &Decoded<'_>, number: u32) -> Result<Vec<ProtoOption>, Error> {
        let Some(encoded) = owner.messages(number)?.pop() else {
            return Ok(Vec::new());
        };
        let mut options = Vec::new();
        for field in self
            .message()
            .fields
            .iter()
            .filter(|field| !OMITTED.contains(&field.name()))
        {
            let values = read_values(&encoded, field)?.into_iter();
            options.extend(values.map(|value| ProtoOption::new(field.name(), false, value)));
        }

        if let (Some(name), Some(meta)) = (self.1, encoded.messages(META_NUMBER)?.pop()) {
            let meta = read_message(&meta, message_named("confluent.Meta"))?;
            options.extend(
                (!meta.is_empty()).then(|| ProtoOption::new(name, true, Constant::Message(meta))),
            );
        }
        Ok(options)
    }

    /// Writes options into a field of a descriptor, unless there are none.
    pub(super) fn write(self, options: &[ProtoOption], owner: &mut Encoder, number: u32) {
        let mut encoder = Encoder::default();
        let mut meta = Encoder::default();
        for option in options {
            if !option.is_custom {
                let message = self.message();
                if let Some(index) = message.by_name.get(&option.name) {
                    write_values(
                        &message.fields[*index],
                        &option.nested_value(),
                        &mut encoder,
                    );
                }
            } else if Some(option.name.trim_start_matches('.')) == self.1 {
                write_message(
                    message_named("confluent.Meta"),
                    &option.nested_value(),
                    &mut meta,
                );
            }
        }

        if !meta.0.is_empty() {
            encoder.message(META_NUMBER, &meta);
        }
        if !encoder.0.is_empty() {
            owner.message(number, &encoder);
        }
    }
}

fn read_message(
    encoded: &Decoded<'_>,
    message: &Message,
) -> Result<Vec<(String, Constant)>, Error> {
    let mut fields = Vec::new();
    for field in &message.fields {
        let mut values = read_values(encoded, field)?;
        let value = match values.len() {
            0 if message.is_map_entry => Constant::String(String::new()),
            0 => continue,
            count if !field.is_repeated => values.swap_remove(count - 1),
            _ => Constant::List(values),
        };
        fields.push((field.name().to_owned(), value));
    }
    if message.is_map_entry && has_value_first(fields[0].1.text().unwrap_or_default()) {
        fields.reverse();
    }
    Ok(fields)
}

/// Whether Confluent's clients print the value of this parameter before its key.
pub(in crate::protobuf) fn has_value_first(key: &str) -> bool {
    matches!(key, "precision" | "scale")
}

fn read_values(encoded: &Decoded<'_>, field: &Field) -> Result<Vec<Constant>, Error> {
    let words = |word: &dyn Fn(i32) -> Option<String>| -> Vec<Constant> {
        encoded
            .integers(field.number)
            .into_iter()
            .filter_map(word)
            .map(Constant::Word)
            .collect()
    };
    Ok(match field.type_ {
        Type::Scalar(Scalar::String) => encoded.texts(field.number).map(Constant::String).collect(),
        Type::Scalar(Scalar::Bool) => words(&|value| Some((value != 0).to_string())),
        Type::Scalar(_) => words(&|value| Some(value.to_string())),
        Type::Enum(index) => words(&|value| TYPES.enums[index].name_of(value).map(str::to_owned)),
        Type::Message(index) => {
            let read = |inner| read_message(inner, &TYPES.messages[index]).map(Constant::Message);
            encoded
                .messages(field.number)?
                .iter()
                .map(read)
                .collect::<Result<_, _>>()?
        }
    })
}

fn write_message(message: &Message, value: &Constant, encoder: &mut Encoder) {
    for field in message
        .by_number
        .iter()
        .map(|index| &message.fields[*index])
    {
        if let Some(value) = value.field(field.name()) {
            write_values(field, value, encoder);
        }
    }
}

/// Leaves out a value of the wrong type. The text of the schema still has it.
fn write_values(field: &Field, values: &Constant, encoder: &mut Encoder) {
    for value in values.items() {
        let text = value.text().unwrap_or_default();
        let number = match field.type_ {
            Type::Message(index) => {
                let mut inner = Encoder::default();
                write_message(&TYPES.messages[index], value, &mut inner);
                encoder.message(field.number, &inner);
                continue;
            }
            Type::Scalar(Scalar::String) => {
                encoder.text(field.number, text);
                continue;
            }
            Type::Scalar(Scalar::Bool) => text.parse::<bool>().ok().map(i32::from),
            Type::Scalar(_) => integer(text).and_then(|number| i32::try_from(number).ok()),
            Type::Enum(index) => TYPES.enums[index].by_name.get(text).copied(),
        };

        if let Some(number) = number {
            encoder.integer(field.number, number);
        }
    }
}
