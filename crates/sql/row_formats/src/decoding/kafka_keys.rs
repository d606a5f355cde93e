//! Pure: reads a key as the serializers of Kafka's Java client write it.
use super::values::{misfit, parse_text};
use query::{Result, Type, Value};

/// The type of the column tells which serializer has written the bytes.
pub(super) fn value_of(bytes: &[u8], kind: Type) -> Result<Value> {
    Ok(match kind {
        Type::Int2 => Value::Int(i16::from_be_bytes(exactly(bytes, kind)?).into()),
        Type::Int4 => Value::Int(i32::from_be_bytes(exactly(bytes, kind)?).into()),
        Type::Int8 => Value::Int(i64::from_be_bytes(exactly(bytes, kind)?)),
        Type::Float4 => Value::Float(f32::from_be_bytes(exactly(bytes, kind)?).into()),
        Type::Float8 => Value::Float(f64::from_be_bytes(exactly(bytes, kind)?)),
        Type::Bytea => Value::Bytes(bytes.into()),
        // `UUIDSerializer` writes text too.
        _ => parse_text(str::from_utf8(bytes).map_err(misfit)?, kind)?,
    })
}

/// Returns advice for a key that another format has refused, if it looks like a number of Java.
pub(super) fn advice_for(bytes: &[u8]) -> Option<String> {
    let is_text = str::from_utf8(bytes).is_ok_and(|it| !it.contains(char::is_control));
    let (serializer, kind) = integer_of_length(bytes.len()).filter(|_| !is_text)?;
    Some(format!(
        "if Java's {serializer} has written it, declare {kind} with key_format = 'kafka'"
    ))
}

fn exactly<const N: usize>(bytes: &[u8], kind: Type) -> Result<[u8; N]> {
    bytes.try_into().map_err(|_| {
        let advice = match integer_of_length(bytes.len()) {
            Some((serializer, kind)) => format!("for Java's {serializer}, declare {kind}"),
            None => "check key_format".to_owned(),
        };
        misfit(format!(
            "the key has {} bytes, and {kind} has {N}; {advice}",
            bytes.len()
        ))
    })
}

fn integer_of_length(length: usize) -> Option<(&'static str, Type)> {
    match length {
        2 => Some(("ShortSerializer", Type::Int2)),
        4 => Some(("IntegerSerializer", Type::Int4)),
        8 => Some(("LongSerializer", Type::Int8)),
        _ => None,
    }
}
