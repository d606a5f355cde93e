//! What stands for a large value that an update did not change, and that PostgreSQL's log therefore
//! leaves out.
//!
//! Debezium has placeholders for texts, bytes, vectors and a few arrays, and sends null for the
//! other types. A sink cannot tell that from a real null, so here those types carry the bytes of
//! the placeholder, too.

use super::{Kind, Modes, bytes, decimal};
use connect_api::placeholder::{AS_UUID, bits};
use schema::data::{Decimal, Value};

impl Kind {
    /// Returns `None` if the field has no room for a placeholder.
    pub(in super::super) fn placeholder(&self, modes: &Modes) -> Option<Value> {
        let marker = &modes.placeholder[..];
        let numbers = marker.iter().map(|byte| byte.cast_signed());
        Some(match self {
            Self::HexBytes | Self::Unknown => modes.binary.value(marker),
            Self::Vector(vector) => vector.placeholder(numbers),
            Self::Array(item) if **item == Self::Named("Uuid") => {
                Value::array([Value::string(AS_UUID)])
            }
            Self::Array(item) => {
                let element: fn(i8) -> Value = match item.value(item.zero(), modes)? {
                    Value::Boolean(_) => return Some(Value::array(bits(marker))),
                    Value::Int16(_) => |number| Value::Int16(number.into()),
                    Value::Int32(_) => |number| Value::Int32(number.into()),
                    Value::Int64(_) => |number| Value::Int64(number.into()),
                    Value::Float32(_) => |number| Value::Float32(number.into()),
                    Value::Float64(_) => |number| Value::Float64(number.into()),
                    Value::Date(_) => |number| Value::Date(number.into()),
                    Value::Time(_) => |number| Value::Time(number.unsigned_abs().into()),
                    Value::Timestamp(_) => |number| Value::Timestamp(number.into()),
                    _ => return Some(Value::array([item.placeholder(modes)?])),
                };
                Value::array(numbers.map(element))
            }
            _ => of_same_type(&self.value(self.zero(), modes)?, marker)?,
        })
    }
}

fn of_same_type(example: &Value, marker: &[u8]) -> Option<Value> {
    let text = || String::from_utf8_lossy(marker).into_owned();
    Some(match example {
        Value::String(_) => Value::string(text()),
        Value::Bytes(_) => bytes(marker.to_vec()),
        Value::Map(_) => Value::map([(text(), text())]),
        Value::Decimal(zero) => decimal(Decimal::from_signed_bytes(marker, zero.scale())),
        Value::Struct(fields) => Value::Struct(
            fields
                .iter()
                .map(|it| of_same_type(it, marker).unwrap_or_else(|| it.clone()))
                .collect(),
        ),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::{
        super::{BinaryMode, DecimalMode, Shape, TimeMode, Vector},
        *,
    };
    use connect_api::placeholder::{PLACEHOLDER, is_placeholder};
    use schema::data::Data;

    #[test]
    fn each_large_type_has_a_placeholder_that_fits_its_schema_and_is_recognised() {
        use Kind::*;
        let large = [
            Text,
            HexBytes,
            Hstore,
            VariableDecimal,
            Decimal {
                precision: 9,
                scale: 2,
            },
            BitDigits(99),
        ];

        let small = [
            Boolean,
            Int16,
            Int32,
            Int64,
            Float32,
            Float64,
            Money(2),
            Date,
            Time(6),
            Timestamp(3),
            ZonedTimestamp(6),
            ZonedTime,
            Interval,
            Named("Uuid"),
        ];

        let mut kinds: Vec<_> = large
            .iter()
            .chain(&small)
            .map(|item| Array(Box::new(item.clone())))
            .collect();
        kinds.extend(large);
        kinds.extend(
            [
                self::Shape::Path,
                self::Shape::Polygon,
                self::Shape::PostgisGeometry,
            ]
            .map(Kind::Shape),
        );
        kinds.extend([self::Vector::Floats, self::Vector::Sparse].map(Kind::Vector));

        let plain = Modes {
            placeholder: PLACEHOLDER.into(),
            money_scale: 2,
            ..Modes::default()
        };
        for modes in [
            Modes {
                binary: BinaryMode::Hex,
                time: TimeMode::Connect,
                hstore_as_map: true,
                ..plain.clone()
            },
            Modes {
                binary: BinaryMode::Base64UrlSafe,
                time: TimeMode::IsoText,
                decimal: DecimalMode::Text,
                ..plain.clone()
            },
            plain,
        ] {
            for kind in &kinds {
                let schema = kind.schema(&modes);
                let value = kind.placeholder(&modes).unwrap_or_default();
                assert!(
                    schema.validate(&value).is_ok()
                        && is_placeholder(Data::new(schema, value).view()),
                    "{kind:?}"
                );
                let zero = Data::new(
                    kind.schema(&modes),
                    kind.value(kind.zero(), &modes).unwrap(),
                );
                assert!(!is_placeholder(zero.view()), "{kind:?}");
            }
        }
    }
}
