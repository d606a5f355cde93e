//! Functions of `bytea`, and conversions between bytes and text.
use super::{Call, Entries, adapter::strict};
use crate::{
    Result, Type, Value,
    data::decode_hex,
    error::{error, fail},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use md5::{Digest, Md5};
use ring::{
    digest::{SHA256, SHA384, SHA512, digest},
    hmac,
};

pub(super) const FUNCTIONS: Entries = &[
    ("to_hex(int4) text", strict!(int4_to_hex)),
    ("to_hex(int8) text", strict!(int8_to_hex)),
    ("md5(T) text for text bytea", strict!(md5)),
    ("sha256(bytea) bytea", strict!(sha256)),
    ("sha384(bytea) bytea", strict!(sha384)),
    ("sha512(bytea) bytea", strict!(sha512)),
    (
        "verify_hmac(T, bytea, text, text[]) bool for text bytea",
        strict!(verify_hmac),
    ),
    ("gen_random_uuid() uuid", strict!(random_uuid)),
    ("||(bytea, bytea) bytea", strict!(concatenate)),
    ("length(bytea) int4", strict!(length)),
    ("get_byte(bytea, int4) int4", strict!(get_byte)),
    ("encode(bytea, text) text", strict!(encode)),
    ("decode(text, text) bytea", strict!(decode)),
    (
        "convert_to(text, name) bytea; convert_from(bytea, name) text",
        strict!(convert),
    ),
];

/// The number of bytes that fill a line of 76 characters in Base64.
const BASE64_LINE_BYTES: usize = 57;

/// A format of `encode` and `decode`.
enum Encoding {
    Hex,
    Base64,
    Escape,
}

impl Encoding {
    fn parse(name: &str) -> Result<Self> {
        match name.to_ascii_lowercase().as_str() {
            "hex" => Ok(Self::Hex),
            "base64" => Ok(Self::Base64),
            "escape" => Ok(Self::Escape),
            other => fail!(
                INVALID_PARAMETER_VALUE,
                "unrecognized encoding: \"{other}\""
            ),
        }
    }
}

fn int4_to_hex(number: i64) -> String {
    format!("{:x}", number as u32)
}

fn int8_to_hex(number: i64) -> String {
    format!("{number:x}")
}

fn md5(bytes: &[u8]) -> String {
    base::hex::to_hex(&Md5::digest(bytes))
}

fn sha256(bytes: &[u8]) -> Vec<u8> {
    digest(&SHA256, bytes).as_ref().to_vec()
}

fn sha384(bytes: &[u8]) -> Vec<u8> {
    digest(&SHA384, bytes).as_ref().to_vec()
}

fn sha512(bytes: &[u8]) -> Vec<u8> {
    digest(&SHA512, bytes).as_ref().to_vec()
}

/// Whether one of the signatures is the HMAC of the data, in hexadecimal digits or in Base64. The
/// time that it takes does not tell how much of a signature is right.
fn verify_hmac(data: &[u8], key: &[u8], algorithm: &str, signatures: &[Value]) -> Result<bool> {
    let algorithm = match algorithm.to_ascii_lowercase().as_str() {
        "sha1" => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        "sha256" => hmac::HMAC_SHA256,
        "sha384" => hmac::HMAC_SHA384,
        "sha512" => hmac::HMAC_SHA512,
        other => fail!(
            INVALID_PARAMETER_VALUE,
            "unrecognized algorithm: \"{other}\"; use sha1, sha256, sha384 or sha512"
        ),
    };
    let key = hmac::Key::new(algorithm, key);

    // `verify` compares in constant time, but signs again. So it gets the short signatures, and the
    // data is hashed only once, however many there are.
    let expected = hmac::sign(&key, hmac::sign(&key, data).as_ref());
    Ok(signatures.iter().map(Value::as_str).any(|text| {
        let bytes = base::hex::from_hex(text).or_else(|| STANDARD.decode(text).ok());
        bytes.is_some_and(|it| hmac::verify(&key, &it, expected.as_ref()).is_ok())
    }))
}

/// Returns a UUID of version 4, in which all bits are random but those of the version and the
/// variant.
fn random_uuid(call: &Call<'_>) -> Result<Value> {
    let with_version = (call.random() & !0xf000) | 0x4000;
    let with_variant = (call.random() >> 2) | (1 << 63);
    Value::parse(
        &format!("{with_version:016x}{with_variant:016x}"),
        Type::Uuid,
        call.zone(),
    )
}

fn concatenate(left: &[u8], right: &[u8]) -> Vec<u8> {
    [left, right].concat()
}

fn length(bytes: &[u8]) -> usize {
    bytes.len()
}

fn get_byte(bytes: &[u8], index: i64) -> Result<i64> {
    match bytes.get(index as usize) {
        Some(byte) => Ok(i64::from(*byte)),
        None => fail!(ARRAY_SUBSCRIPT_ERROR, "index {index} out of valid range"),
    }
}

fn encode(call: &Call<'_>, bytes: &[u8], encoding: &str) -> Result<String> {
    match Encoding::parse(encoding)? {
        Encoding::Hex => Ok(base::hex::to_hex(bytes)),
        Encoding::Base64 => call.join(&mut bytes.chunks(BASE64_LINE_BYTES).map(base64_line), ""),
        Encoding::Escape => call.join(&mut bytes.iter().copied().map(escape_byte), ""),
    }
}

fn base64_line(bytes: &[u8]) -> String {
    let mut line = STANDARD.encode(bytes);
    if bytes.len() == BASE64_LINE_BYTES {
        line.push('\n');
    }
    line
}

fn escape_byte(byte: u8) -> String {
    match byte {
        0 | 128.. => format!("\\{byte:03o}"),
        b'\\' => "\\\\".to_owned(),
        _ => char::from(byte).into(),
    }
}

fn decode(call: &Call<'_>, text: &str, encoding: &str) -> Result<Value> {
    let bytes = match Encoding::parse(encoding)? {
        Encoding::Hex => decode_hex(text)?,
        Encoding::Base64 => STANDARD
            .decode(text.replace(char::is_whitespace, ""))
            .map_err(|cause| error!(INVALID_PARAMETER_VALUE, "invalid base64: {cause}"))?,
        Encoding::Escape => return Value::parse(text, Type::Bytea, call.zone()),
    };
    Ok(Value::Bytes(bytes.into()))
}

/// Converts text to its bytes, or bytes to text. The result type tells which.
fn convert(call: &Call<'_>, bytes: &[u8], charset: &str) -> Result<Value> {
    if !charset.replace('-', "").eq_ignore_ascii_case("utf8") {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "encoding \"{charset}\" is not supported: only UTF8 is"
        );
    }
    if call.result_kind() == Type::Bytea {
        return Ok(Value::Bytes(bytes.into()));
    }

    match str::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => Ok(text.into()),
        _ => fail!(
            CHARACTER_NOT_IN_REPERTOIRE,
            "invalid byte sequence for encoding \"UTF8\""
        ),
    }
}
