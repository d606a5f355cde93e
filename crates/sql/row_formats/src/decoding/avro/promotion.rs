//! Pure: converts a value of Avro whose type in the reader's schema has another form in JSON.
//!
//! Avro lets a later version put a type into a union or take it out, and exchange strings and bytes.
//! Wider numbers need no conversion.
use super::{Reading, RecordShape, Shape};
use crate::source::reader_schema::{ReaderContent, ReaderField, short_name};
use schema::{
    RawField,
    data::{Decimal, Kind, Schema, Value as Datum},
};

/// The name of the struct that stands for a union of several types besides null.
const UNION: &str = "io.confluent.connect.avro.Union";

/// Each of these can be read as those after it.
const NUMBERS: [&str; 4] = ["int", "long", "float", "double"];

/// What the reader's schema has in the place of a written value.
#[derive(Clone, Copy, Default)]
pub(in crate::decoding) struct Expected<'a> {
    /// See [`ReaderField::types`].
    types: &'a [String],
    pub content: Option<&'a ReaderContent>,
}

pub(in crate::decoding) enum Promotion {
    /// With the shape of the reader's union.
    IntoUnion(Shape),
    /// A branch that the reader cannot take has no shape, and its value stays in the whole union.
    OutOfUnion {
        branches: Vec<Option<Shape>>,
        whole: Shape,
    },
    /// From bytes to a string or back.
    Recoded,
}

impl<'a> Expected<'a> {
    pub(in crate::decoding) fn of(field: Option<&'a ReaderField>) -> Self {
        field.map_or_else(Self::default, |it| Self {
            types: &it.types,
            content: it.content.as_ref(),
        })
    }

    pub(in crate::decoding) fn items(self) -> Self {
        Self {
            types: self.types.get(1..).unwrap_or_default(),
            content: ReaderContent::items(self.content),
        }
    }

    fn type_name(self) -> Option<&'a str> {
        self.types.first().map(String::as_str)
    }
}

impl Promotion {
    pub(in crate::decoding) fn new(
        schema: &Schema,
        expected: Expected<'_>,
        reading: Reading,
    ) -> Option<Self> {
        let wanted = expected.type_name()?;
        match (type_name(schema)?, wanted) {
            (UNION, UNION) => None,
            (written, UNION) => {
                let branches = ReaderContent::fields(expected.content);
                let name_of = |branch| Expected::of(Some(branch)).type_name().unwrap_or_default();
                let same = branches.iter().find(|it| name_of(*it) == written);
                let wider = || branches.iter().find(|it| can_read(name_of(*it), written));
                let branch = same.or_else(wider)?;

                let shape = Shape::new(schema, Expected::of(Some(branch)), reading);
                let union = RecordShape::of_branch(&branch.name, shape, branches);
                Some(Self::IntoUnion(Shape::Record(union)))
            }
            (UNION, _) => {
                let branches = schema.fields()?.iter().map(|branch| {
                    can_read(wanted, type_name(&branch.schema)?)
                        .then(|| Shape::new(&branch.schema, expected, reading))
                });
                Some(Self::OutOfUnion {
                    branches: branches.collect(),
                    whole: Shape::new(schema, Expected::default(), reading),
                })
            }
            ("string", "bytes") | ("bytes", "string") => Some(Self::Recoded),
            _ => None,
        }
    }

    /// Builds a scalar that a scan has left in the record's bytes.
    pub(in crate::decoding) fn written_scalar(&self, raw: RawField<'_>) -> Option<Datum> {
        Some(match raw {
            RawField::Boolean(truth) => truth.into(),
            RawField::Integer(number) => number.into(),
            RawField::Float32(number) => number.into(),
            RawField::Float64(number) => number.into(),
            RawField::String(text) => text.into(),
            RawField::Bytes(bytes)
                if let Self::IntoUnion(Shape::Record(union)) = self
                    && let Some(&Shape::Decimal { scale }) = union.first_written() =>
            {
                Decimal::from_signed_bytes(bytes, scale).into()
            }
            RawField::Bytes(bytes) => bytes.into(),
            _ => return None,
        })
    }

    /// Returns the value as the reader has it, with its shape.
    pub(in crate::decoding) fn apply(&self, value: &Datum) -> (&Shape, Datum) {
        match (self, value) {
            (Self::IntoUnion(union), Datum::Null) => (union, Datum::Null),
            (Self::IntoUnion(union), _) => (union, Datum::Struct([value.clone()].into())),
            (Self::OutOfUnion { branches, whole }, _) => {
                let members = value.as_struct().unwrap_or_default();
                match branches.iter().zip(members).find(|(_, it)| !it.is_null()) {
                    Some((Some(shape), member)) => (shape, member.clone()),
                    _ => (whole, value.clone()),
                }
            }
            (Self::Recoded, _) if let Some(text) = value.as_str() => {
                (&Shape::Scalar, text.as_bytes().into())
            }
            (Self::Recoded, _) => {
                let text = value.as_bytes().map(String::from_utf8_lossy);
                (&Shape::Scalar, text.as_deref().into())
            }
        }
    }
}

/// Returns what [`ReaderField::types`] has for a field.
pub(in crate::decoding) fn type_names(schema: &Schema) -> Vec<String> {
    let mut names = Vec::from_iter(type_name(schema).map(str::to_owned));
    if let Kind::Array(items) | Kind::Map(_, items) = schema.kind() {
        names.extend(type_names(items));
    }
    names
}

/// A record inside itself has no name in Connect's model.
fn type_name(schema: &Schema) -> Option<&str> {
    Some(match (schema.kind(), schema.name()) {
        _ if schema.is_json() => return None,
        (Kind::Struct(_), Some(UNION)) => UNION,
        (Kind::Struct(_), None) => "record",
        // These also are enums, decimals and `fixed`.
        (Kind::Struct(_) | Kind::String | Kind::Bytes, Some(name)) => short_name(name),
        (Kind::String, None) => "string",
        (Kind::Bytes, None) => "bytes",
        (Kind::Boolean, _) => "boolean",
        (Kind::Int8 | Kind::Int16 | Kind::Int32, _) => "int",
        (Kind::Int64, _) => "long",
        (Kind::Float32, _) => "float",
        (Kind::Float64, _) => "double",
        (Kind::Array(_), _) => "array",
        (Kind::Map(..), _) => "map",
    })
}

fn can_read(reader: &str, writer: &str) -> bool {
    let rank = |name| NUMBERS.iter().position(|it| *it == name);
    reader == writer
        || (rank(writer).is_some() && rank(writer) < rank(reader))
        || matches!((reader, writer), ("string", "bytes") | ("bytes", "string"))
}
