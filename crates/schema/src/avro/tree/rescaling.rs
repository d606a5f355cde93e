//! Keeps the value of a decimal or a time whose scale or unit differs between two versions of a
//! schema.
//!
//! A registry takes such versions for compatible, because it does not look at logical types. Java's
//! library keeps the digits, so that 1.50 becomes 0.150.

use super::{Kind, Node, times::TimeType};
use crate::{
    Error,
    avro::binary::{Input, long, prefixed},
    data::Decimal,
    document::Json,
};

/// From the writer's scale or unit to the reader's.
#[derive(Debug)]
pub(super) enum Rescaling {
    Decimal {
        from: i32,
        to: i32,
        fixed_size: Option<usize>,
    },
    Time {
        from_nanos: i128,
        to_nanos: i128,
    },
}

impl Rescaling {
    /// Returns `None` if the bytes mean the same in both types. The reader's type must be able to
    /// read the writer's.
    pub(super) fn between(reader: &Node, writer: &Node) -> Option<Self> {
        if let Some((from, to)) = scale(writer).zip(scale(reader)) {
            let fixed_size = if let Kind::Fixed(size) = writer.kind {
                Some(size)
            } else {
                None
            };
            return (from != to).then_some(Self::Decimal {
                from,
                to,
                fixed_size,
            });
        }

        let from_nanos = TimeType::of(writer)?.unit_nanos;
        let to_nanos = TimeType::of(reader)?.unit_nanos;
        (from_nanos != to_nanos).then_some(Self::Time {
            from_nanos,
            to_nanos,
        })
    }

    /// Translates one value. Fails if the reader's type cannot hold it exactly.
    pub(super) fn translate(&self, input: &mut Input<'_>, out: &mut Vec<u8>) -> Result<(), Error> {
        match *self {
            Self::Decimal {
                from,
                to,
                fixed_size,
            } => {
                input.budget.spend_on_scale(from, to)?;
                let length = fixed_size.map_or_else(|| input.length(), Ok)?;
                let rescaled = Decimal::from_signed_bytes(input.take(length)?, from).with_scale(to);
                rescaled
                    .and_then(|decimal| write_decimal(&decimal, fixed_size, out))
                    .ok_or_else(|| {
                        loss(
                            &format!("a decimal of the scale {from}"),
                            &format!("scale {to}"),
                        )
                    })
            }
            Self::Time {
                from_nanos,
                to_nanos,
            } => {
                let nanos = i128::from(input.long()?) * from_nanos;
                let number = i64::try_from(nanos / to_nanos)
                    .ok()
                    .filter(|_| nanos % to_nanos == 0);
                let inexact = || {
                    loss(
                        &format!("a time of {nanos} ns"),
                        &format!("unit of {to_nanos} ns"),
                    )
                };
                long(out, number.ok_or_else(inexact)?);
                Ok(())
            }
        }
    }
}

fn scale(node: &Node) -> Option<i32> {
    let is_decimal = matches!(node.kind, Kind::Bytes | Kind::Fixed(_))
        && node.properties.text("logicalType") == Some("decimal");
    is_decimal.then(|| {
        node.properties
            .get("scale")
            .and_then(Json::as_number)
            .unwrap_or(0)
    })
}

/// Returns `None` if the decimal needs more than the fixed size.
fn write_decimal(decimal: &Decimal, fixed_size: Option<usize>, out: &mut Vec<u8>) -> Option<()> {
    let bytes = decimal.to_signed_bytes();
    match fixed_size {
        None => prefixed(out, &bytes),
        Some(size) => {
            let sign = if decimal.is_negative() { 0xff } else { 0 };
            out.extend(std::iter::repeat_n(sign, size.checked_sub(bytes.len())?).chain(bytes));
        }
    }
    Some(())
}

fn loss(value: &str, wanted: &str) -> Error {
    Error::data(format!(
        "{value} does not fit the reader's {wanted}; read the record with the schema that wrote it"
    ))
}
