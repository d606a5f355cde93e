//! Functions between bytes, numbers and text.
use super::{Call, Function, form, function};
use crate::eval::RowError;
use base::hex::to_hex;
use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use md5::{Digest, Md5};
use schema::data::Value;

/// Reads text with or without padding, as Java does.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

pub(super) fn functions() -> Vec<Function> {
    let number = |name, kind: &str, about, body: super::Scalar| {
        let short = format!("(bytes BYTES) -> {kind}");
        let long = format!("(bytes BYTES, order STRING) -> {kind}");
        function(
            "CONVERSIONS",
            name,
            about,
            vec![form(&short, body), form(&long, body)],
        )
    };
    vec![
        number(
            "INT_FROM_BYTES",
            "INTEGER",
            "The number in 4 bytes, BIG_ENDIAN or LITTLE_ENDIAN.",
            |call| Ok(Value::Int32(i32::from_be_bytes(ordered(call)?))),
        ),
        number(
            "BIGINT_FROM_BYTES",
            "BIGINT",
            "The number in 8 bytes, BIG_ENDIAN or LITTLE_ENDIAN.",
            |call| Ok(Value::Int64(i64::from_be_bytes(ordered(call)?))),
        ),
        number(
            "DOUBLE_FROM_BYTES",
            "DOUBLE",
            "The number in 8 bytes, BIG_ENDIAN or LITTLE_ENDIAN.",
            |call| Ok(Value::Float64(f64::from_be_bytes(ordered(call)?))),
        ),
        function(
            "STRING",
            "ENCODE",
            "Text in another encoding: hex, utf8, ascii or base64.",
            vec![form(
                "(text STRING, from STRING, to STRING) -> STRING",
                |call| {
                    let bytes = decoded(call.text(0)?, call.text(1)?)?;
                    Ok(encoded(&bytes, call.text(2)?)?.into())
                },
            )],
        ),
        function(
            "STRING",
            "FROM_BYTES",
            "Bytes as text in an encoding: hex, utf8, ascii or base64.",
            vec![form("(bytes BYTES, encoding STRING) -> STRING", |call| {
                let (bytes, encoding) = (call.bytes(0)?, call.text(1)?);
                let text = encoded(bytes, encoding)?;
                Ok(if encoding.eq_ignore_ascii_case("hex") {
                    text.to_uppercase()
                } else {
                    text
                }
                .into())
            })],
        ),
        function(
            "STRING",
            "TO_BYTES",
            "The bytes of text in an encoding: hex, utf8, ascii or base64.",
            vec![form("(text STRING, encoding STRING) -> BYTES", |call| {
                Ok(decoded(call.text(0)?, call.text(1)?)?.into())
            })],
        ),
        function(
            "STRING",
            "MD5",
            "The MD5 hash of text, in hexadecimal digits.",
            vec![form("(text STRING) -> STRING", |call| {
                Ok(to_hex(&Md5::digest(call.text(0)?.as_bytes())).into())
            })],
        ),
    ]
}

fn ordered<const N: usize>(call: &Call<'_>) -> std::result::Result<[u8; N], RowError> {
    let bytes = call.bytes(0)?;
    let wrong = || {
        RowError::from(format!(
            "Number of bytes must be equal to {N}, but found {}",
            bytes.len()
        ))
    };
    let mut bytes = <[u8; N]>::try_from(bytes).map_err(|_| wrong())?;
    let order = if call.values.len() > 1 {
        call.text(1)?
    } else {
        "BIG_ENDIAN"
    };
    match order.to_ascii_uppercase().as_str() {
        "BIG_ENDIAN" => {}
        "LITTLE_ENDIAN" => bytes.reverse(),
        _ => return Err("Byte order must be BIG_ENDIAN or LITTLE_ENDIAN".into()),
    }
    Ok(bytes)
}

fn decoded(text: &str, encoding: &str) -> std::result::Result<Vec<u8>, RowError> {
    match encoding.to_ascii_lowercase().as_str() {
        "utf8" => Ok(text.as_bytes().to_vec()),
        "ascii" => Ok(text
            .chars()
            .map(|character| {
                u8::try_from(character)
                    .ok()
                    .filter(u8::is_ascii)
                    .unwrap_or(b'?')
            })
            .collect()),
        "base64" => BASE64
            .decode(text)
            .map_err(|error| format!("{text} is not base64: {error}").into()),
        "hex" => from_hexadecimal(text),
        _ => Err(unknown(encoding)),
    }
}

/// Reads digits as `4578`, `0x4578` or `X'4578'`.
fn from_hexadecimal(text: &str) -> std::result::Result<Vec<u8>, RowError> {
    let quoted = text
        .strip_prefix(['X', 'x'])
        .and_then(|text| text.strip_prefix('\'')?.strip_suffix('\''));
    let digits = match (quoted, text.strip_prefix("0x")) {
        (None, Some(digits)) if digits.len() % 2 == 1 => format!("0{digits}"),
        (None, digits) => digits.unwrap_or(text).to_owned(),
        (Some(digits), _) => digits.to_owned(),
    };
    let byte = |pair: &[u8]| {
        std::str::from_utf8(pair)
            .ok()
            .and_then(|pair| u8::from_str_radix(pair, 16).ok())
    };
    let valid = digits.bytes().all(|digit| digit.is_ascii_hexdigit()) && digits.len() % 2 == 0;
    let bytes = valid
        .then(|| digits.as_bytes().chunks(2).map(byte).collect::<Option<_>>())
        .flatten();
    bytes.ok_or_else(|| format!("{text} is not hexadecimal").into())
}

fn encoded(bytes: &[u8], encoding: &str) -> std::result::Result<String, RowError> {
    match encoding.to_ascii_lowercase().as_str() {
        "utf8" => Ok(String::from_utf8_lossy(bytes).into_owned()),
        "ascii" => Ok(bytes
            .iter()
            .map(|byte| {
                if byte.is_ascii() {
                    char::from(*byte)
                } else {
                    '\u{fffd}'
                }
            })
            .collect()),
        "base64" => Ok(BASE64.encode(bytes)),
        "hex" => Ok(to_hex(bytes)),
        _ => Err(unknown(encoding)),
    }
}

fn unknown(encoding: &str) -> RowError {
    format!(
        "Supported input and output encodings are: hex, utf8, ascii, and base64, and not \
         {encoding}"
    )
    .into()
}
