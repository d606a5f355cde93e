//! Pure: the names under which records are stored.

use base::hex::to_hex;
use connect_api::{Error, Result, record::SinkRecord};
use connector_support::service::json;
use ring::digest::{SHA256, digest};
use schema::data::{Value, View};
use std::fmt::Write;

/// Returns a record's key as text, or `None` if it has none. A struct with one field counts as that
/// field.
pub(super) fn key_text(key: View<'_>) -> Result<Option<String>> {
    let only_field = json::members(key)
        .filter(|members| members.len() == 1)
        .map(|members| members[0].1);
    let text = match (key.value, only_field) {
        (Value::Null, _) => return Ok(None),
        (Value::Bytes(bytes), _) => String::from_utf8(bytes.as_slice().to_vec()).map_err(|_| {
            Error::new("the key is not text; choose a key.converter that can read it")
        })?,
        (_, Some(field)) => return key_text(field),
        _ => json::name(key).into_owned(),
    };

    if text.is_empty() {
        return Err(Error::new(
            "the key is empty, so it cannot be a name; set another one with ValueToKey",
        ));
    }
    Ok(Some(text))
}

/// Returns a name for a record without a key. Such names do not rise, because rising ones all go to
/// one of Firestore's servers.
///
/// The timestamp keeps a topic that was created again from overwriting the records of the old one.
pub(super) fn of_place(record: &SinkRecord) -> String {
    let place = format!(
        "{} {} {:?}",
        record.at, record.offset, record.record.timestamp
    );
    to_hex(&digest(&SHA256, place.as_bytes()).as_ref()[..16])
}

/// Writes `%` and each forbidden ASCII character as `%XX`. Different texts stay different.
pub(super) fn escape(text: &str, is_forbidden: impl Fn(usize, char) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (index, character) in text.char_indices() {
        if character == '%' || is_forbidden(index, character) {
            let _ = write!(escaped, "%{:02X}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Rejects a name that is too long.
pub(super) fn check_length(name: &str, max_bytes: usize) -> Result<()> {
    if name.len() <= max_bytes {
        return Ok(());
    }
    let start = &name[..name.floor_char_boundary(40)];
    let length = name.len();
    Err(Error::new(format!(
        "the name `{start}…` has {length} bytes, but at most {max_bytes} are allowed"
    )))
}
