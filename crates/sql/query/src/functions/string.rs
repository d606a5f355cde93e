//! Functions of strings and bytes. Positions count characters from 1.
use super::{
    Body::{CalledOnNull, Strict},
    Call, Entries,
    session::count,
};
use crate::{
    Result, Type, Value,
    data::{decode_hex, encode_hex},
    error::{error, fail},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use md5::{Digest, Md5};
use std::collections::BTreeSet;

pub(super) const FUNCTIONS: Entries = &[
    (
        "||(text, text) text; ||(text, anynonarray) text; ||(anynonarray, text) text",
        Strict(concatenate),
    ),
    ("concat(any...) text", CalledOnNull(|c| concat(c, 0, ""))),
    (
        "concat_ws(text, any...) text",
        CalledOnNull(|c| {
            if c[0].is_null() {
                Ok(Value::Null)
            } else {
                concat(c, 1, c.text(0))
            }
        }),
    ),
    (
        "length char_length character_length(text) int4",
        Strict(|c| count(c.text(0).chars().count())),
    ),
    (
        "octet_length(T) int4 for text bpchar bytea",
        Strict(|c| count(c[0].as_bytes().len())),
    ),
    (
        "bit_length(T) int4 for text bytea",
        Strict(|c| count(8 * c[0].as_bytes().len())),
    ),
    (
        "lower(text) text",
        Strict(|c| Ok(lowercase(c.text(0)).into())),
    ),
    (
        "upper(text) text",
        Strict(|c| Ok(c.text(0).chars().map(upper).collect::<String>().into())),
    ),
    ("initcap(text) text", Strict(initcap)),
    (
        "btrim(text, text?) text",
        Strict(|c| Ok(c.text(0).trim_matches(is_trimmed(c)).into())),
    ),
    (
        "ltrim(text, text?) text",
        Strict(|c| Ok(c.text(0).trim_start_matches(is_trimmed(c)).into())),
    ),
    (
        "rtrim(text, text?) text",
        Strict(|c| Ok(c.text(0).trim_end_matches(is_trimmed(c)).into())),
    ),
    (
        "lpad(text, int4, text?) text",
        Strict(|c| pad(c).map(|(text, padding)| (padding + text).into())),
    ),
    (
        "rpad(text, int4, text?) text",
        Strict(|c| pad(c).map(|(text, padding)| [text, &padding].concat().into())),
    ),
    (
        "substring substr(T, int4, int4?) T for text bytea",
        Strict(substring),
    ),
    (
        "[](name, int4) char",
        Strict(|c| {
            Ok(c.text(0)
                .chars()
                .nth(c.int(1) as usize)
                .map(String::from)
                .into())
        }),
    ),
    (
        "left(text, int4) text",
        Strict(|c| Ok(split_signed(c.text(0), c.int(1)).0.into())),
    ),
    (
        "right(text, int4) text",
        Strict(|c| {
            Ok(if c.int(1) == 0 {
                ""
            } else {
                split_signed(c.text(0), -c.int(1)).1
            }
            .into())
        }),
    ),
    ("overlay(text, text, int4, int4?) text", Strict(overlay)),
    (
        "position strpos(text, text) int4",
        Strict(|c| {
            count(
                c.text(0)
                    .split_once(c.text(1))
                    .map_or(0, |(before, _)| before.chars().count() + 1),
            )
        }),
    ),
    (
        "^@ starts_with(text, text) bool",
        Strict(|c| Ok(c.text(0).starts_with(c.text(1)).into())),
    ),
    (
        "replace(text, text, text) text",
        Strict(|c| {
            c.join(
                &mut split(c.text(0), c.text(1)).map(String::from),
                c.text(2),
            )
            .map(Value::from)
        }),
    ),
    ("translate(text, text, text) text", Strict(translate)),
    ("repeat(text, int4) text", Strict(repeat)),
    (
        "reverse(text) text",
        Strict(|c| Ok(c.text(0).chars().rev().collect::<String>().into())),
    ),
    ("split_part(text, text, int4) text", Strict(split_part)),
    (
        "string_to_array(text, text, text?) text[]; string_to_table(text, text, text?) setof text",
        CalledOnNull(string_to_array),
    ),
    (
        "ascii(text) int4",
        Strict(|c| count(c.text(0).chars().next().unwrap_or('\0') as usize)),
    ),
    ("chr(int4) text", Strict(chr)),
    (
        "to_hex(int4) text",
        Strict(|c| Ok(format!("{:x}", c.int(0) as u32).into())),
    ),
    (
        "to_hex(int8) text",
        Strict(|c| Ok(format!("{:x}", c.int(0)).into())),
    ),
    (
        "md5(T) text for text bytea",
        Strict(|c| Ok(encode_hex(&Md5::digest(c[0].as_bytes())).into())),
    ),
    ("gen_random_uuid() uuid", Strict(random_uuid)),
    (
        "||(bytea, bytea) bytea",
        Strict(|c| {
            Ok(Value::Bytes(
                [c[0].as_bytes(), c[1].as_bytes()].concat().into(),
            ))
        }),
    ),
    (
        "length(bytea) int4",
        Strict(|c| count(c[0].as_bytes().len())),
    ),
    ("get_byte(bytea, int4) int4", Strict(get_byte)),
    ("encode(bytea, text) text", Strict(encode)),
    ("decode(text, text) bytea", Strict(decode)),
    (
        "convert_to(text, name) bytea; convert_from(bytea, name) text",
        Strict(convert),
    ),
];

/// A character always maps to one character, as in C.
pub(super) fn lowercase(text: &str) -> String {
    text.chars().map(lower).collect()
}

fn lower(letter: char) -> char {
    letter.to_lowercase().next().unwrap_or(letter)
}

fn upper(letter: char) -> char {
    let mut letters = letter.to_uppercase();
    letters
        .next()
        .filter(|_| letters.len() == 0)
        .unwrap_or(letter)
}

fn initcap(call: &Call<'_>) -> Result<Value> {
    let mut is_in_word = false;
    let convert = |next: char| {
        if std::mem::replace(&mut is_in_word, next.is_alphanumeric()) {
            lower(next)
        } else {
            upper(next)
        }
    };
    Ok(call.text(0).chars().map(convert).collect::<String>().into())
}

fn is_trimmed(call: &Call<'_>) -> impl Fn(char) -> bool {
    /// Searching a longer list for each character would take quadratic time.
    const MAX_SEARCHED_BYTES: usize = 256;
    let characters = call.text_or(1, " ");
    let mut set = BTreeSet::<char>::new();
    if characters.len() > MAX_SEARCHED_BYTES {
        set.extend(characters.chars());
    }
    move |next| {
        if set.is_empty() {
            characters.contains(next)
        } else {
            set.contains(&next)
        }
    }
}

fn concatenate(call: &Call<'_>) -> Result<Value> {
    let text = |index: usize| {
        call.session
            .cast(&call[index], call.kind(index), Type::Text, -1)
    };
    Ok([text(0)?.as_str(), text(1)?.as_str()].concat().into())
}

fn concat(call: &Call<'_>, first: usize, separator: &str) -> Result<Value> {
    call.join(
        &mut (first..call.len())
            .filter(|index| !call[*index].is_null())
            .map(|index| call.output(index)),
        separator,
    )
    .map(Value::from)
}

/// Splits after a number of characters, or at the nearest end.
fn split_after(text: &str, count: i64) -> (&str, &str) {
    text.split_at(
        text.char_indices()
            .nth(count.max(0) as usize)
            .map_or(text.len(), |(index, _)| index),
    )
}

/// A negative number counts from the end.
fn split_signed(text: &str, count: i64) -> (&str, &str) {
    split_after(
        text,
        if count < 0 {
            text.chars().count() as i64 + count
        } else {
            count
        },
    )
}

/// An empty separator splits nothing.
fn split<'t>(text: &'t str, separator: &'t str) -> impl Iterator<Item = &'t str> {
    text.splitn(if separator.is_empty() { 1 } else { usize::MAX }, separator)
}

fn pad<'a>(call: &Call<'a>) -> Result<(&'a str, String)> {
    let text = split_after(call.text(0), call.int(1)).0;
    let length = call.int(1).max(0) as usize;
    call.check_size(4 * length)?;
    Ok((
        text,
        call.text_or(2, " ")
            .chars()
            .cycle()
            .take(length - text.chars().count())
            .collect(),
    ))
}

fn substring(call: &Call<'_>) -> Result<Value> {
    let start = call.int(1) - 1;
    let length = call.int_or(2, i64::MAX / 2);
    if length < 0 {
        fail!(SUBSTRING_ERROR, "negative substring length not allowed");
    }
    if let Value::Bytes(bytes) = &call[0] {
        let [start, end] =
            [start, start + length].map(|index| index.clamp(0, bytes.len() as i64) as usize);
        return Ok(Value::Bytes(bytes[start..end].into()));
    }
    Ok(
        split_after(split_after(call.text(0), start + length).0, start)
            .1
            .into(),
    )
}

fn overlay(call: &Call<'_>) -> Result<Value> {
    let text = call.text(0);
    let start = call.int(2) - 1;
    let length = call.int_or(3, call.text(1).chars().count() as i64);
    if start < 0 {
        fail!(SUBSTRING_ERROR, "negative substring length not allowed");
    }
    Ok([
        split_after(text, start).0,
        call.text(1),
        split_after(text, start + length).1,
    ]
    .concat()
    .into())
}

fn translate(call: &Call<'_>) -> Result<Value> {
    let mut out = String::new();
    let from = call.text(1);
    let to = call.text(2);
    for next in call.text(0).chars() {
        call.session.steps(from.len() / 16)?;
        out.extend(
            from.chars()
                .position(|known| known == next)
                .map_or(Some(next), |index| to.chars().nth(index)),
        );
    }
    Ok(out.into())
}

fn repeat(call: &Call<'_>) -> Result<Value> {
    let times = call.int(1).max(0) as usize;
    call.check_size(call.text(0).len().saturating_mul(times))?;
    Ok(call.text(0).repeat(times).into())
}

fn split_part(call: &Call<'_>) -> Result<Value> {
    let parts = || split(call.text(0), call.text(1));
    let index = match call.int(2) {
        0 => fail!(INVALID_PARAMETER_VALUE, "field position must not be zero"),
        position @ 1.. => position - 1,
        position => parts().count() as i64 + position,
    };
    Ok(usize::try_from(index)
        .ok()
        .and_then(|index| parts().nth(index))
        .unwrap_or("")
        .into())
}

fn string_to_array(call: &Call<'_>) -> Result<Value> {
    let item = |part: &str| {
        Ok(Some(Value::text(part))
            .filter(|item| call.get(2) != Some(item))
            .into())
    };
    match call.text(0) {
        _ if call[0].is_null() => Ok(Value::Null),
        text if text.is_empty() || call[1].is_null() => {
            call.session.collect(&mut text.matches(|_| true).map(item))
        }
        text => call
            .session
            .collect(&mut split(text, call.text(1)).map(item)),
    }
}

fn chr(call: &Call<'_>) -> Result<Value> {
    match u32::try_from(call.int(0)).map(char::from_u32) {
        Err(_) => fail!(INVALID_PARAMETER_VALUE, "character number must be positive"),
        Ok(None | Some('\0')) => {
            fail!(
                PROGRAM_LIMIT_EXCEEDED,
                "requested character not valid for encoding: {}",
                call.int(0)
            )
        }
        Ok(Some(character)) => Ok(String::from(character).into()),
    }
}

fn random_uuid(call: &Call<'_>) -> Result<Value> {
    let with_version = (call.random() & !0xf000) | 0x4000;
    let with_variant = (call.random() >> 2) | (1 << 63);
    Value::parse(
        &format!("{with_version:016x}{with_variant:016x}"),
        Type::Uuid,
        call.zone(),
    )
}

fn get_byte(call: &Call<'_>) -> Result<Value> {
    let Some(byte) = call[0].as_bytes().get(call.int(1) as usize) else {
        fail!(
            ARRAY_SUBSCRIPT_ERROR,
            "index {} out of valid range",
            call.int(1)
        )
    };
    count((*byte).into())
}

fn encode(call: &Call<'_>) -> Result<Value> {
    /// The bytes of a full line of Base64.
    const LINE: usize = 57;
    let bytes = call[0].as_bytes();
    let escape = |byte: &u8| match byte {
        0 | 128.. => format!("\\{byte:03o}"),
        b'\\' => "\\\\".to_owned(),
        _ => char::from(*byte).into(),
    };
    match call.text(1).to_ascii_lowercase().as_str() {
        "hex" => Ok(encode_hex(bytes)),
        "base64" => call.join(
            &mut bytes
                .chunks(LINE)
                .map(|line| STANDARD.encode(line) + if line.len() == LINE { "\n" } else { "" }),
            "",
        ),
        "escape" => call.join(&mut bytes.iter().map(escape), ""),
        other => fail!(
            INVALID_PARAMETER_VALUE,
            "unrecognized encoding: \"{other}\""
        ),
    }
    .map(Value::from)
}

fn decode(call: &Call<'_>) -> Result<Value> {
    let bytes = match call.text(1).to_ascii_lowercase().as_str() {
        "hex" => decode_hex(call.text(0)),
        "base64" => STANDARD
            .decode(call.text(0).replace(char::is_whitespace, ""))
            .map_err(|cause| error!(INVALID_PARAMETER_VALUE, "invalid base64: {cause}")),
        "escape" => return Value::parse(call.text(0), Type::Bytea, call.zone()),
        other => fail!(
            INVALID_PARAMETER_VALUE,
            "unrecognized encoding: \"{other}\""
        ),
    };
    Ok(Value::Bytes(bytes?.into()))
}

fn convert(call: &Call<'_>) -> Result<Value> {
    if !call.text(1).replace('-', "").eq_ignore_ascii_case("utf8") {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "encoding \"{}\" is not supported: only UTF8 is",
            call.text(1)
        );
    }
    match str::from_utf8(call[0].as_bytes()) {
        _ if call.expr.kind == Type::Bytea => Ok(Value::Bytes(call[0].as_bytes().into())),
        Ok(text) if !text.contains('\0') => Ok(text.into()),
        _ => fail!(
            CHARACTER_NOT_IN_REPERTOIRE,
            "invalid byte sequence for encoding \"UTF8\""
        ),
    }
}
