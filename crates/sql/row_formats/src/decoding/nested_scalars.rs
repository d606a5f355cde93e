//! Pure: puts the scalars in nested values of Avro and Protobuf into a `jsonb`.
use core::fmt::NumBuffer;
use query::{Json, JsonBuilder};
use schema::{
    RawField,
    json::{Dialect, Writer},
};

/// Adds a scalar to a `jsonb` as its JSON would. Returns `None` if that type cannot hold it.
pub(super) fn add_scalar(raw: RawField<'_>, builder: &mut JsonBuilder) -> Option<()> {
    match raw {
        RawField::Null => builder.null(),
        RawField::Boolean(truth) => builder.boolean(truth),
        RawField::Integer(number) => builder.number(&number.into()),
        RawField::QuotedInteger(number) => {
            builder.string(number.format_into(&mut NumBuffer::new()));
        }
        RawField::String(text) if !text.contains('\0') => builder.string(text),
        RawField::Float32(number) if builder.float(number).is_some() => {}
        RawField::Float64(number) if builder.float(number).is_some() => {}
        _ => {
            let mut text = String::new();
            raw.write_scalar(&mut Writer::new(&mut text, &Dialect::SQL));
            builder.document(&Json::parse(&text).ok()?);
        }
    }
    Some(())
}
