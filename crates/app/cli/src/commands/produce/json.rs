//! Reads records as JSON, one object per line, as `mainstem consume -o json` writes them.
//!
//! `value` is required, so that a typing error never becomes a tombstone. The other fields are
//! optional. A value that is an object, an array, a number or a boolean is sent as its JSON text,
//! unchanged. kcat's names `payload` and `ts` work too. Fields such as `offset`, which say where a
//! record was found, are ignored. Any other field is an error.
use crate::text;
use client::producer::Header;
use serde::{
    Deserialize, Deserializer,
    de::{self, IgnoredAny},
};
use serde_json::value::RawValue;
use std::{borrow::Cow, fmt, str::FromStr};

/// Name and value.
pub(super) type ParsedHeader<'a> = (Cow<'a, [u8]>, Option<Cow<'a, [u8]>>);

#[derive(Debug, Default)]
pub(super) struct ParsedRecord<'a> {
    pub(super) key: Option<Cow<'a, [u8]>>,
    pub(super) value: Option<Cow<'a, [u8]>>,
    pub(super) partition: Option<i32>,
    /// Milliseconds since 1970.
    pub(super) timestamp: Option<i64>,
    pub(super) headers: Vec<ParsedHeader<'a>>,
}

impl ParsedRecord<'_> {
    pub(super) fn headers(&self) -> Vec<Header<'_>> {
        self.headers
            .iter()
            .map(|(key, value)| Header {
                key,
                value: value.as_deref(),
            })
            .collect()
    }
}

/// One line. Values are kept as their text, because a number or an object must arrive as it was
/// written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Line<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    key_base64: Option<&'a RawValue>,
    /// `None` if the field is missing. That is not the same as `null`.
    #[serde(borrow, default, alias = "payload", deserialize_with = "present")]
    value: Option<&'a RawValue>,
    #[serde(borrow)]
    value_base64: Option<&'a RawValue>,
    #[serde(borrow)]
    partition: Option<&'a RawValue>,
    #[serde(borrow, alias = "ts")]
    timestamp: Option<&'a RawValue>,
    #[serde(borrow)]
    headers: Option<&'a RawValue>,
    // What `consume -o json` adds for a schema. Only `--schema` and `--key-schema` read it.
    #[serde(borrow, default, deserialize_with = "present")]
    key_decoded: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "present")]
    value_decoded: Option<&'a RawValue>,
    #[serde(rename = "key_schema_id")]
    _key_schema_id: Option<IgnoredAny>,
    #[serde(rename = "value_schema_id")]
    _value_schema_id: Option<IgnoredAny>,
    // Where the record was found, in the words of `consume -o json`, kcat and rpk.
    #[serde(rename = "topic")]
    _topic: Option<IgnoredAny>,
    #[serde(rename = "offset")]
    _offset: Option<IgnoredAny>,
    #[serde(rename = "time")]
    _time: Option<IgnoredAny>,
    #[serde(rename = "tstype")]
    _timestamp_type: Option<IgnoredAny>,
    #[serde(rename = "broker")]
    _broker: Option<IgnoredAny>,
}

fn present<'de: 'a, 'a, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<&'a RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OneHeader<'a> {
    key: String,
    #[serde(borrow)]
    key_base64: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    #[serde(borrow)]
    value_base64: Option<&'a RawValue>,
}

/// The fields of an object, in their order. A name can come twice.
struct Fields<'a>(Vec<(String, &'a RawValue)>);

impl<'de: 'a, 'a> Deserialize<'de> for Fields<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;

        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Fields<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: de::MapAccess<'de>>(self, mut map: A) -> Result<Fields<'de>, A::Error> {
                let mut fields = Vec::new();
                while let Some(field) = map.next_entry()? {
                    fields.push(field);
                }
                Ok(Fields(fields))
            }
        }

        deserializer.deserialize_map(Visitor)
    }
}

/// The next step for a line of JSON that was not meant as a record in this form.
const SEND_LINE: &str = "to send the line itself, remove --json";

/// `have_schemas` tells for the key and the value whether they will be encoded. A string then keeps
/// its quotes.
pub(super) fn parse(line: &[u8], have_schemas: [bool; 2]) -> Result<ParsedRecord<'_>, String> {
    match line.trim_ascii_start().first() {
        Some(b'{') => {}
        Some(b'[') => {
            let what = "it is an array, and each line must be one object";
            return Err(format!(
                "{what}; `jq -c '.[]'` splits an array into lines; {SEND_LINE}"
            ));
        }
        _ => {
            return Err(format!(
                "it is not an object such as {{\"value\":\"text\"}}; {SEND_LINE}"
            ));
        }
    }

    let line: Line<'_> = serde_json::from_slice(line).map_err(|error| explain(&error))?;
    if line.value.is_none()
        && line.value_base64.is_none()
        && !(have_schemas[1] && line.value_decoded.is_some())
    {
        return Err(format!(
            "it has no `value`; write `\"value\":null` for a tombstone; {SEND_LINE}"
        ));
    }

    let key = if have_schemas[0] {
        json_text("key", line.key_decoded, line.key, line.key_base64)
    } else {
        bytes("key", line.key, line.key_base64)
    };
    let value = if have_schemas[1] {
        json_text("value", line.value_decoded, line.value, line.value_base64)
    } else {
        bytes("value", line.value, line.value_base64)
    };
    Ok(ParsedRecord {
        key: key?,
        value: value?,
        partition: line
            .partition
            .map(|raw| number("partition", raw))
            .transpose()?,
        timestamp: line
            .timestamp
            .map(|raw| number("timestamp", raw))
            .transpose()?,
        headers: line
            .headers
            .map_or(Ok(Vec::new()), |raw| headers(raw.get()))?,
    })
}

/// Returns the JSON that a schema will encode. Only a plain `null` is a tombstone, and not a
/// decoded one.
fn json_text<'a>(
    name: &str,
    decoded: Option<&'a RawValue>,
    raw: Option<&'a RawValue>,
    base64: Option<&'a RawValue>,
) -> Result<Option<Cow<'a, [u8]>>, String> {
    if decoded.is_none() && base64.is_some() {
        return Err(format!(
            "it has `{name}_base64`, and a schema needs JSON in `{name}` or `{name}_decoded`"
        ));
    }
    Ok(decoded
        .or(raw.filter(|raw| raw.get() != "null"))
        .map(|json| json.get().as_bytes().into()))
}

/// Returns the bytes to send. If there is `base64`, they come from there.
fn bytes<'a>(
    name: &str,
    raw: Option<&'a RawValue>,
    base64: Option<&'a RawValue>,
) -> Result<Option<Cow<'a, [u8]>>, String> {
    if let Some(base64) = base64 {
        let decoded = string(base64.get())
            .ok()
            .and_then(|base64| text::from_base64(&base64));
        let decoded = decoded.ok_or_else(|| format!("`{name}_base64` is not valid base64"))?;
        return Ok(Some(decoded.into()));
    }
    match raw.map(RawValue::get) {
        None | Some("null") => Ok(None),
        Some(raw) if raw.starts_with('"') => string(raw)
            .map(Some)
            .map_err(|reason| format!("`{name}` {reason}")),
        Some(raw) => Ok(Some(raw.as_bytes().into())),
    }
}

/// Returns the text of a JSON string. Without escapes it is borrowed from the line.
fn string(raw: &str) -> Result<Cow<'_, [u8]>, &'static str> {
    let inner = raw
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
        .ok_or("must be text")?;
    if !inner.contains('\\') {
        return Ok(inner.as_bytes().into());
    }
    let unescaped = serde_json::from_str::<String>(raw);
    Ok(unescaped
        .map_err(|_| "has an escape `\\u` that stands for no character")?
        .into_bytes()
        .into())
}

fn number<T: FromStr>(name: &str, raw: &RawValue) -> Result<T, String> {
    let number = raw.get().parse();
    number.map_err(|_| {
        format!(
            "`{name}` is {}, and must be a whole number",
            shortened(raw.get())
        )
    })
}

fn headers<'a>(raw: &'a str) -> Result<Vec<ParsedHeader<'a>>, String> {
    let wrong = |_| {
        r#"`headers` is neither {"name":"value"} nor [{"key":"name","value":"value"}]"#.to_owned()
    };
    if raw.starts_with('{') {
        let Fields(fields) = serde_json::from_str(raw).map_err(wrong)?;
        let header = |(key, raw): (String, _)| {
            Ok((key.into_bytes().into(), bytes("headers", Some(raw), None)?))
        };
        return fields.into_iter().map(header).collect();
    }

    let items: Vec<&'a RawValue> = serde_json::from_str(raw).map_err(wrong)?;
    if items
        .first()
        .is_some_and(|item| item.get().starts_with('{'))
    {
        let header = |item: &&'a RawValue| {
            let header: OneHeader<'_> = serde_json::from_str(item.get()).map_err(wrong)?;
            let key = bytes("key", None, header.key_base64)?
                .unwrap_or_else(|| header.key.into_bytes().into());
            Ok((key, bytes("value", header.value, header.value_base64)?))
        };
        return items.iter().map(header).collect();
    }

    // kcat's form: a name, its value, the next name.
    let header = |pair: &[&'a RawValue]| match pair {
        [key, value] => {
            let key =
                string(key.get()).map_err(|reason| format!("the name of a header {reason}"))?;
            Ok((key, bytes("headers", Some(value), None)?))
        }
        _ => Err("a header has no name or no value".to_owned()),
    };
    items.chunks(2).map(header).collect()
}

/// Returns the beginning of a value, for a message.
fn shortened(raw: &str) -> Cow<'_, str> {
    const MAX_CHARACTERS: usize = 40;
    match raw.char_indices().nth(MAX_CHARACTERS) {
        Some((end, _)) => format!("{}...", &raw[..end]).into(),
        None => raw.into(),
    }
}

/// Returns the parser's message in the words of JSON, not of Rust.
fn explain(error: &serde_json::Error) -> String {
    if error.is_eof() {
        return "it ends in the middle of an object, and each line must be a whole one; `jq -c .` \
             writes every object on one line"
            .to_owned();
    }

    let text = error.to_string();
    let (what, _) = text.rsplit_once(" at line ").unwrap_or((&text, ""));
    if let Some((field, _)) = what
        .strip_prefix("unknown field `")
        .and_then(|rest| rest.split_once('`'))
    {
        return format!(
            "unknown field `{field}`: a record can have `value`, `key`, `headers`, `timestamp` \
             and `partition`; {SEND_LINE}"
        );
    }

    let what = match what {
        "expected value" | "expected ident" => "expected a value",
        "trailing characters" => "there is more text after the object",
        what => what,
    };
    format!("{what} (column {})", error.column())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Key, value and headers as text.
    fn shown(line: &str) -> Result<String, String> {
        let parsed = parse(line.as_bytes(), [false; 2])?;
        let text = |bytes: &Option<Cow<'_, [u8]>>| {
            bytes
                .as_ref()
                .map_or("null".to_owned(), |bytes| bytes.escape_ascii().to_string())
        };
        let headers = parsed
            .headers
            .iter()
            .map(|(key, value)| format!("{}={}", key.escape_ascii(), text(value)));
        let headers: Vec<String> = headers.collect();
        let at = (parsed.partition, parsed.timestamp);
        Ok(format!(
            "{} {} {} {at:?}",
            text(&parsed.key),
            text(&parsed.value),
            headers.join(",")
        ))
    }

    #[test]
    fn lines_are_read() {
        for (line, expected) in [
            (r#"{"value":"a"}"#, "null a  (None, None)"),
            (
                r#"{"key":"k","value":"a\nb","partition":2,"timestamp":5}"#,
                r"k a\nb  (Some(2), Some(5))",
            ),
            (
                r#"{"topic":"t","offset":3,"tstype":"create","broker":1,"key":null,"payload":"p","ts":7,"headers":["a","1","b",null]}"#,
                "null p a=1,b=null (None, Some(7))",
            ),
            (
                r#"{"value":{"b":1,"a":[true,null,1.5]}}"#,
                r#"null {\"b\":1,\"a\":[true,null,1.5]}  (None, None)"#,
            ),
            (r#"{"value":12,"key":false}"#, "false 12  (None, None)"),
            // Numbers that no type holds, fields that come twice, and spaces stay.
            (
                r#"{"value": {"id":12345678901234567890123,"price":1.10, "a":1,"a":2,"e":1E3} ,"key":1.0}"#,
                r#"1.0 {\"id\":12345678901234567890123,\"price\":1.10, \"a\":1,\"a\":2,\"e\":1E3}  (None, None)"#,
            ),
            (
                r#"{"value":null,"headers":{"a":1.10,"a":[1, 2]}}"#,
                "null null a=1.10,a=[1, 2] (None, None)",
            ),
            (
                r#"{"key_base64":"//4=","value":null}"#,
                r"\xff\xfe null  (None, None)",
            ),
            (
                r#"{"value":null,"headers":[{"key":"a","value":"1"},{"key":"a","value":null},{"key":"b","value_base64":"/w=="}]}"#,
                r"null null a=1,a=null,b=\xff (None, None)",
            ),
            (
                r#"{"value":"","headers":{"a":"1","b":2,"c":null}}"#,
                "null  a=1,b=2,c=null (None, None)",
            ),
            (
                r#"{"value":null,"headers":null}"#,
                "null null  (None, None)",
            ),
        ] {
            assert_eq!(shown(line).as_deref(), Ok(expected), "{line}");
        }
    }

    #[test]
    fn other_lines_are_refused() {
        for (line, reason) in [
            ("", "it is not an object"),
            ("5", "it is not an object"),
            ("nonsense", "it is not an object"),
            ("{", "`jq -c .`"),
            (r#"{"value":"a"#, "`jq -c .`"),
            (r#"{"value":tru}"#, "expected a value (column 13)"),
            (
                r#"{"value":1}{"value":2}"#,
                "more text after the object (column 12)",
            ),
            (r#"["a","b"]"#, "it is an array"),
            (r#"[{"value":"a"}]"#, "jq -c"),
            (
                r#"{"value":"a","partition":"x"}"#,
                r#"`partition` is "x", and must be a whole number"#,
            ),
            (r#"{"value":"a","timestamp":1.5}"#, "`timestamp` is 1.5"),
            (r#"{"value":"\ud800"}"#, "`value` has an escape"),
            (
                r#"{"value_base64":"?"}"#,
                "`value_base64` is not valid base64",
            ),
            (r#"{"value":"a","headers":7}"#, "headers"),
            (
                r#"{"value":"a","headers":["a"]}"#,
                "a header has no name or no value",
            ),
            // A typing error, and JSON that is not in this form, must not become tombstones.
            ("{}", "it has no `value`"),
            (r#"{"key":"alice"}"#, "it has no `value`"),
            (r#"{"key":"alice","vaule":"3"}"#, "unknown field `vaule`"),
            (r#"{"Key":"a","Value":"b"}"#, "unknown field `Key`"),
            (r#"{"id":1,"name":"a"}"#, "remove --json"),
            (
                r#"{"value":"a","headers":[{"name":"a","value":"b"}]}"#,
                "headers",
            ),
        ] {
            let error = shown(line).unwrap_err();
            assert!(error.contains(reason), "{line}: {error}");
        }
    }
}
