//! The vectors of pgvector and of MySQL.

use super::{named, structure};
use schema::data::{Schema, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Vector {
    /// pgvector's `vector`, as `[1,2.5]`.
    Doubles,
    /// Its `halfvec`, in the same form.
    Floats,
    /// Its `sparsevec`, as `{1:2.5,4:1}/9`.
    Sparse,
    /// MySQL's `VECTOR`, as little-endian floats.
    Binary,
}

impl Vector {
    pub(super) fn schema(self) -> Schema {
        match self {
            Self::Doubles => named(Schema::array(Schema::float64()), "data.DoubleVector"),
            Self::Floats | Self::Binary => {
                named(Schema::array(Schema::float32()), "data.FloatVector")
            }
            Self::Sparse => {
                let entries = Schema::map(Schema::int16(), Schema::float64());
                let parts = structure([("dimensions", Schema::int16()), ("vector", entries)]);
                named(parts, "data.SparseDoubleVector").with_doc("Sparse double vector")
            }
        }
    }

    pub(super) fn value(self, raw: &[u8]) -> Option<Value> {
        let text = || str::from_utf8(raw).ok();
        let list = |number: fn(&str) -> Option<Value>| {
            let items = text()?
                .strip_prefix('[')?
                .strip_suffix(']')?
                .split_terminator(',');
            items.map(number).collect::<Option<_>>().map(Value::Array)
        };

        match self {
            Self::Doubles => list(|text| text.parse().ok().map(Value::Float64)),
            Self::Floats => list(|text| text.parse().ok().map(Value::Float32)),
            Self::Sparse => {
                let (entries, dimensions) = text()?.strip_prefix('{')?.split_once("}/")?;
                let entry = |entry: &str| {
                    let (index, number) = entry.split_once(':')?;
                    Some((
                        Value::Int16(index.parse().ok()?),
                        Value::Float64(number.parse().ok()?),
                    ))
                };
                let entries = entries
                    .split_terminator(',')
                    .map(entry)
                    .collect::<Option<_>>()?;
                Some(Value::Struct(
                    [Value::Int16(dimensions.parse().ok()?), Value::Map(entries)].into(),
                ))
            }
            Self::Binary => {
                let (floats, []) = raw.as_chunks() else {
                    return None;
                };
                Some(Value::array(
                    floats
                        .iter()
                        .map(|bytes| Value::Float32(f32::from_le_bytes(*bytes))),
                ))
            }
        }
    }

    /// Returns a vector of the placeholder's bytes. An embedding is large, so the log leaves out
    /// one that did not change.
    pub(super) fn placeholder(self, bytes: impl Iterator<Item = i8>) -> Value {
        match self {
            Self::Doubles => Value::array(bytes.map(|byte| Value::Float64(byte.into()))),
            Self::Floats | Self::Binary => {
                Value::array(bytes.map(|byte| Value::Float32(byte.into())))
            }
            Self::Sparse => {
                let entries = (1..i16::MAX)
                    .map(Value::Int16)
                    .zip(bytes.map(|byte| Value::Float64(byte.into())));
                Value::Struct([Value::Int16(0), Value::map(entries)].into())
            }
        }
    }

    pub(super) fn zero(self) -> &'static [u8] {
        match self {
            Self::Doubles | Self::Floats => b"[]",
            Self::Sparse => b"{}/0",
            Self::Binary => b"",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_becomes_numbers() {
        for (vector, raw, expected) in [
            (Vector::Doubles, &b"[1,-2.5e-1]"[..], Some("[1.0, -0.25]")),
            (Vector::Floats, b"[0.5]", Some("[0.5]")),
            (Vector::Binary, b"\0\0\x80\x3f", Some("[1.0]")),
            (
                Vector::Sparse,
                b"{1:2.5,4:1}/9",
                Some("Struct{dimensions=9,vector={1=2.5, 4=1.0}}"),
            ),
            (Vector::Sparse, b"{1:1}/40000", None),
            (Vector::Binary, b"\0", None),
        ] {
            let shown = vector
                .value(raw)
                .map(|value| schema::data::Data::new(vector.schema(), value).to_string());
            assert_eq!(shown.as_deref(), expected);
            vector
                .schema()
                .validate(&vector.placeholder([95, 100].into_iter()))
                .unwrap();
        }
    }
}
