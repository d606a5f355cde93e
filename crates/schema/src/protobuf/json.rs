//! Records in Protobuf's standard JSON mapping, as Confluent's console consumer and producer have
//! them.
//!
//! Names are in `lowerCamelCase`, integers of 64 bits are strings, and Google's well-known types
//! have their own forms.

mod encode;
mod print;
#[cfg(test)]
mod tests;
mod visit;

pub use self::visit::Visitor;
pub(super) use self::{
    encode::encode,
    print::{print, print_field, scan},
    visit::visit_field,
};

use super::tree::{File, Message, Scalar, Type};

/// The messages of `google.protobuf` that are not written as objects with their fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WellKnown {
    Any,
    Duration,
    FieldMask,
    Timestamp,
    /// `StringValue` and its like.
    Wrapper,
    /// `Struct` and `ListValue`.
    Collection,
    Value,
}

/// A reference may define a message of such a name with other fields, so they are checked too.
fn well_known(message: &Message) -> Option<WellKnown> {
    use Type::Scalar as Is;
    let name = message.full_name().strip_prefix("google.protobuf.")?;
    let fields = &message.fields;
    if !fields
        .iter()
        .zip(1..)
        .all(|(field, number)| field.number == number)
    {
        return None;
    }

    let shape: Vec<(Type, bool)> = fields
        .iter()
        .map(|field| (field.type_, field.is_repeated))
        .collect();
    Some(match (name, &shape[..]) {
        ("Any", [(Is(Scalar::String), false), (Is(Scalar::Bytes), false)]) => WellKnown::Any,
        ("Duration", [(Is(Scalar::Int64), false), (Is(Scalar::Int32), false)]) => {
            WellKnown::Duration
        }
        ("Timestamp", [(Is(Scalar::Int64), false), (Is(Scalar::Int32), false)]) => {
            WellKnown::Timestamp
        }
        ("FieldMask", [(Is(Scalar::String), true)]) => WellKnown::FieldMask,
        ("Struct" | "ListValue", [(Type::Message(_), true)]) => WellKnown::Collection,
        ("Value", [_, _, _, _, _, _]) if fields.iter().all(|field| field.oneof == Some(0)) => {
            WellKnown::Value
        }
        (_, [(Is(_), false)]) if name.ends_with("Value") => WellKnown::Wrapper,
        _ => return None,
    })
}

/// Whether this is a message such as `google.protobuf.StringValue`, whose only field is a scalar.
pub(super) fn is_wrapper(message: &Message) -> bool {
    well_known(message) == Some(WellKnown::Wrapper)
}

/// Whether the message is written as an object of its fields.
pub(super) fn is_object(message: &Message) -> bool {
    well_known(message).is_none()
}

/// Whether the message stands for JSON without a schema.
pub(super) fn is_dynamic(message: &Message) -> bool {
    matches!(
        well_known(message),
        Some(WellKnown::Collection | WellKnown::Value)
    )
}

/// Whether `null` is a value of the message, and not its absence.
pub(super) fn takes_null(file: &File, message: usize) -> bool {
    well_known(&file.messages[message]) == Some(WellKnown::Value)
}

fn is_null_value(file: &File, enumeration: usize) -> bool {
    file.enums[enumeration].full_name == "google.protobuf.NullValue"
}

/// Returns the message that the `@type` of an `Any` names, if the schema has it.
fn message_of_url(file: &File, url: &str) -> Option<usize> {
    if let Type::Message(index) = file.types.get(url.rsplit('/').next()?)? {
        Some(*index)
    } else {
        None
    }
}
