//! Decides whether the columns of the format JSON mean the payload of Connect's envelope, or the envelope itself.
use crate::text::{Field, SqlType};
use sql_plan::envelope::Envelope;

/// Returns the envelope in the bytes, unless the columns read it as it is.
pub(super) fn to_unwrap<'a>(bytes: &'a [u8], columns: &[Field], is_bare: bool) -> Option<Envelope<'a>> {
    let mut outer = payload_fields(columns, is_bare)?.iter().filter(|field| is_of_envelope(field));
    // A table may have a column `payload` of its own.
    Envelope::parse(bytes).filter(|envelope| outer.all(|field| envelope.has_field(&field.name)))
}

/// Returns the fields that a payload would fill, or `None` if the columns never mean a payload.
pub(super) fn payload_fields(columns: &[Field], is_bare: bool) -> Option<&[Field]> {
    let fields = match (is_bare, &columns.first()?.kind) {
        (false, _) => columns,
        (true, SqlType::Struct(fields)) => &fields[..],
        (true, SqlType::String | SqlType::Map(..)) => return None,
        (true, _) => return Some(&[]),
    };
    (!fields.iter().all(is_of_envelope)).then_some(fields)
}

fn is_of_envelope(field: &Field) -> bool {
    ["schema", "payload"].iter().any(|name| field.name.eq_ignore_ascii_case(name))
}
