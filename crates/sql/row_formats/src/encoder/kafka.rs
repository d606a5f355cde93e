//! Pure: writes a key as the serializers of Kafka's Java client do. Numbers are big-endian.
use query::{Column, Error, Result, SqlState, Type, Value, Zone};

#[derive(Clone, Copy, Debug)]
pub(super) enum KafkaSerializer {
    Short,
    Integer,
    Long,
    Float,
    Double,
    ByteArray,
    /// `UUIDSerializer` writes text too.
    String(Type),
}

impl KafkaSerializer {
    pub(super) fn of(Column { name, kind, .. }: &Column) -> Result<Self> {
        Ok(match kind {
            Type::Int2 => Self::Short,
            Type::Int4 => Self::Integer,
            Type::Int8 => Self::Long,
            Type::Float4 => Self::Float,
            Type::Float8 => Self::Double,
            Type::Bytea => Self::ByteArray,
            _ if kind.is_string() || *kind == Type::Uuid => Self::String(*kind),
            _ => {
                let message = format!("the format kafka has no form for \"{name}\" of type {kind}");
                return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).with_hint(
                    "Cast it to smallint, integer, bigint, real, double precision, text, uuid or \
                     bytea, whichever the consumers' deserializer reads.",
                ));
            }
        })
    }

    /// The value has the type of the column, so no cast here changes it. It is not NULL.
    pub(super) fn write(self, value: &Value, out: &mut Vec<u8>) {
        match self {
            Self::Short => out.extend((value.as_int() as i16).to_be_bytes()),
            Self::Integer => out.extend((value.as_int() as i32).to_be_bytes()),
            Self::Long => out.extend(value.as_int().to_be_bytes()),
            Self::Float => out.extend((value.as_float() as f32).to_be_bytes()),
            Self::Double => out.extend(value.as_float().to_be_bytes()),
            Self::ByteArray => out.extend_from_slice(value.as_bytes()),
            Self::String(kind) => out.extend(value.to_text(kind, &Zone::utc()).into_bytes()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CASES: &[(Type, &str, &[u8])] = &[
        (Type::Int2, "-2", b"\xff\xfe"),
        (Type::Int4, "294", b"\0\0\x01\x26"),
        (Type::Int8, "294", b"\0\0\0\0\0\0\x01\x26"),
        (Type::Float4, "0.1", b"\x3d\xcc\xcc\xcd"),
        (Type::Float8, "1.5", b"\x3f\xf8\0\0\0\0\0\0"),
        (Type::Text, "é", b"\xc3\xa9"),
        (Type::Bytea, "\\x00ff", b"\0\xff"),
    ];

    #[test]
    fn keys_have_the_bytes_of_java() {
        for &(kind, text, expected) in CASES {
            let value = Value::parse(text, kind, &Zone::utc()).unwrap();
            let mut bytes = Vec::new();
            let serializer = KafkaSerializer::of(&Column::new("id", kind)).unwrap();
            serializer.write(&value, &mut bytes);
            assert_eq!(bytes, expected, "{kind}");
        }
        assert!(KafkaSerializer::of(&Column::new("id", Type::Numeric)).is_err());
    }
}
