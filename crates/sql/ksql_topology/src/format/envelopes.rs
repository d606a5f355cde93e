//! Decides whether the columns of the format JSON mean the payload of Connect's envelope, or the
//! envelope itself.
use crate::text::{Field, SqlType};
use ksql_plan::{envelope::Envelope, json::Json};

/// Whether a key or a value of this type can mean a payload. Otherwise it reads an envelope as it
/// is.
pub fn may_mean_payload(kind: &SqlType) -> bool {
    match kind {
        SqlType::Struct(fields) => !fields.iter().all(is_of_envelope),
        SqlType::String | SqlType::Map(..) => false,
        _ => true,
    }
}

/// Returns the envelope in the bytes, unless the columns read it as it is.
pub(super) fn to_unwrap<'a>(bytes: &'a [u8], kind: &SqlType) -> Option<Envelope<'a>> {
    let envelope = Envelope::parse(bytes)?;
    let SqlType::Struct(columns) = kind else {
        return Some(envelope);
    };

    // A table, such as an outbox, may have a column `payload` of its own beside others.
    let is_in_payload = |column: &Field| match (envelope.field(&column.name), &column.kind) {
        (None, _) | (Some(Json::String(_)), SqlType::Struct(_) | SqlType::Map(..)) => false,
        (_, SqlType::Struct(fields)) => !fields.iter().any(is_of_envelope),
        _ => true,
    };
    let is_table = || {
        columns
            .iter()
            .filter(|column| is_of_envelope(column))
            .all(is_in_payload)
            && columns
                .iter()
                .filter(|column| !is_of_envelope(column))
                .any(is_in_payload)
    };
    (!columns.iter().any(is_of_envelope) || is_table()).then_some(envelope)
}

fn is_of_envelope(field: &Field) -> bool {
    ["schema", "payload"]
        .iter()
        .any(|name| field.name.eq_ignore_ascii_case(name))
}
