//! Pure: finds out whether two versions of a Protobuf message give their numbers different names.
use crate::{
    data::{Kind, Schema},
    protobuf::TAG,
    typed::shapes::enum_values,
};

/// A field or a value of an enum.
struct Numbered<'a> {
    number: i32,
    /// The name of the enclosing `oneof`, and its own.
    name: (Option<&'a str>, &'a str),
    schema: Option<&'a Schema>,
}

/// Whether matching by name gives another result than matching by number, at any depth.
pub(super) fn has_renames(writer: &Schema, reader: &Schema) -> bool {
    if let (Kind::Array(written) | Kind::Map(_, written), Kind::Array(read) | Kind::Map(_, read)) =
        (writer.kind(), reader.kind())
    {
        return has_renames(written, read);
    }

    let expected = numbered(reader, None);
    numbered(writer, None).iter().any(|written| {
        expected.iter().any(|read| {
            match (written.number == read.number, written.name == read.name) {
                (true, true) => written
                    .schema
                    .zip(read.schema)
                    .is_some_and(|(written, read)| has_renames(written, read)),
                (false, false) => false,
                _ => true,
            }
        })
    })
}

fn numbered<'a>(schema: &'a Schema, oneof: Option<&'a str>) -> Vec<Numbered<'a>> {
    let mut all: Vec<_> = enum_values(schema)
        .map(|(name, number)| Numbered {
            number,
            name: (None, name),
            schema: None,
        })
        .collect();
    for field in schema.fields().into_iter().flatten() {
        match field.schema.parameter(TAG).and_then(|tag| tag.parse().ok()) {
            Some(number) => all.push(Numbered {
                number,
                name: (oneof, field.name.as_str()),
                schema: Some(&field.schema),
            }),
            None => all.extend(numbered(&field.schema, Some(field.name.as_str()))),
        }
    }
    all
}
