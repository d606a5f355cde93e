//! Pure: the bytes of the operators' keys and rows. They are stored, and must never change.
use crate::{plan::SortColumn, topology::rows::Row};
use base::varint::{from_zigzag, split_varint, to_zigzag, write_varint};
use bytes::{Buf as _, Bytes};
use schema::data::{Decimal, Value};
use streams::OperatorError;

/// No type is nested deeper.
const MAX_DEPTH: usize = 600;

pub(super) fn damaged() -> OperatorError {
    OperatorError::state("an entry of the operator's state is damaged")
}

/// Returns bytes that sort as the numbers do.
pub(super) fn sortable(number: i64) -> [u8; 8] {
    (number ^ i64::MIN).to_be_bytes()
}

/// Reads what [`sortable`] has written at the start of these bytes.
pub(super) fn from_sortable(bytes: &[u8]) -> Result<i64, OperatorError> {
    Ok(i64::from_be_bytes(*bytes.first_chunk().ok_or_else(damaged)?) ^ i64::MIN)
}

/// Returns a tag and these columns of a row. No such key begins with another one.
pub(super) fn key_of(tag: u8, row: &[Value], columns: &[usize]) -> Vec<u8> {
    let mut key = Vec::with_capacity(48);
    key.push(tag);
    columns
        .iter()
        .for_each(|column| write_sorted(&mut key, &row[*column], false, false));
    key
}

/// Returns the first key behind all that begin with a prefix. Its tag is a letter.
pub(super) fn behind(prefix: &[u8]) -> Bytes {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX).unwrap_or(0);
    [&prefix[..last], &[prefix[last] + 1]].concat().into()
}

pub(super) fn write_order(bytes: &mut Vec<u8>, row: &[Value], order: &[SortColumn]) {
    order
        .iter()
        .for_each(|key| write_sorted(bytes, &row[key.column], key.descending, key.nulls_first));
}

/// Appends bytes that sort as the values of a type do, and that are equal for equal values.
pub(super) fn write_sorted(
    bytes: &mut Vec<u8>,
    value: &Value,
    descending: bool,
    nulls_first: bool,
) {
    if value.is_null() {
        return bytes.push(if nulls_first { 0 } else { 2 });
    }
    bytes.push(1);

    let start = bytes.len();
    match value {
        Value::Boolean(value) => bytes.push(u8::from(*value)),
        Value::String(text) => write_terminated(bytes, text.as_utf8()),
        Value::Bytes(content) => write_terminated(bytes, content),
        Value::Date(number) | Value::Time(number) => bytes.extend(sortable(i64::from(*number))),
        Value::Timestamp(number) => bytes.extend(sortable(*number)),
        Value::Float64(number) => {
            // The addition turns -0 into 0. NaN is the largest number.
            let bits = if number.is_nan() {
                i64::MAX
            } else {
                (number + 0.0).to_bits().cast_signed()
            };
            bytes.extend(sortable(if bits < 0 { bits ^ i64::MAX } else { bits }));
        }
        Value::Decimal(number) => {
            let text = number.to_plain_string();
            let digits = text.trim_start_matches(['-', '0']);
            let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
            bytes.extend(sortable(whole.len() as i64));
            bytes.extend(
                [whole, fraction.trim_end_matches('0'), "\0"]
                    .concat()
                    .as_bytes(),
            );
            if number.is_negative() {
                invert(&mut bytes[start..]);
            }
        }
        Value::Array(items) | Value::Struct(items) => {
            items
                .iter()
                .for_each(|item| write_sorted(bytes, item, false, false));
            bytes.push(0);
        }
        Value::Map(_) => write_terminated(bytes, &crate::topology::distinct::encoded(value)),
        other => bytes.extend(sortable(other.as_i64().unwrap_or_default())),
    }

    if descending {
        invert(&mut bytes[start..]);
    }
}

fn invert(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
}

fn write_terminated(bytes: &mut Vec<u8>, content: &[u8]) {
    if !content.contains(&0) {
        bytes.extend_from_slice(content);
        return bytes.extend_from_slice(&[0, 0]);
    }
    for piece in content.split(|byte| *byte == 0) {
        bytes.extend_from_slice(piece);
        bytes.extend([0, 1]);
    }
    bytes.pop();
    bytes.push(0);
}

/// Appends a number in zigzag encoding, with seven bits in each byte.
pub(super) fn write_number(bytes: &mut Vec<u8>, number: i64) {
    write_varint(to_zigzag(number), bytes);
}

pub(super) fn write_bytes(bytes: &mut Vec<u8>, content: &[u8]) {
    write_number(bytes, content.len() as i64);
    bytes.extend_from_slice(content);
}

pub(super) fn write_row(bytes: &mut Vec<u8>, row: &[Value]) {
    write_number(bytes, row.len() as i64);
    row.iter().for_each(|value| write_value(bytes, value));
}

/// Appends a tag, a number, and the content whose length that is.
pub(super) fn write_value(bytes: &mut Vec<u8>, value: &Value) {
    let (tag, number) = match value {
        Value::Null => (0, 0),
        Value::Boolean(value) => (1, i64::from(*value)),
        Value::Int8(_) | Value::Int16(_) | Value::Int32(_) => {
            (2, value.as_i64().unwrap_or_default())
        }
        Value::Int64(number) => (3, *number),
        Value::Float32(_) | Value::Float64(_) => (
            4,
            value.as_f64().unwrap_or_default().to_bits().cast_signed(),
        ),
        Value::Date(number) => (5, i64::from(*number)),
        Value::Time(number) => (6, i64::from(*number)),
        Value::Timestamp(number) => (7, *number),
        Value::Decimal(number) => (8, i64::from(number.scale())),
        Value::String(text) => (9, text.as_utf8().len() as i64),
        Value::Bytes(content) => (10, content.len() as i64),
        Value::Array(items) => (11, items.len() as i64),
        Value::Struct(items) => (12, items.len() as i64),
        Value::Map(entries) => (13, entries.len() as i64),
    };
    bytes.push(tag);
    write_number(bytes, number);

    match value {
        Value::Decimal(number) => write_bytes(bytes, &number.to_signed_bytes()),
        Value::String(text) => bytes.extend_from_slice(text.as_utf8()),
        Value::Bytes(content) => bytes.extend_from_slice(content),
        Value::Array(items) | Value::Struct(items) => {
            items.iter().for_each(|item| write_value(bytes, item));
        }
        Value::Map(entries) => {
            entries
                .iter()
                .flat_map(|(key, value)| [key, value])
                .for_each(|it| write_value(bytes, it));
        }
        _ => {}
    }
}

/// Reads what the functions above have written, other than sort keys.
pub(super) struct Decoder<'a>(pub &'a [u8]);

impl<'a> Decoder<'a> {
    pub(super) fn number(&mut self) -> Result<i64, OperatorError> {
        self.try_number().ok_or_else(damaged)
    }

    pub(super) fn bytes(&mut self) -> Result<&'a [u8], OperatorError> {
        self.try_number()
            .and_then(|length| self.take(length))
            .ok_or_else(damaged)
    }

    pub(super) fn value(&mut self) -> Result<Value, OperatorError> {
        self.try_value(0).ok_or_else(damaged)
    }

    pub(super) fn row(&mut self) -> Result<Row, OperatorError> {
        self.row_with(0)
    }

    /// Reads a row, and appends so many NULLs.
    pub(super) fn row_with(&mut self, extra: usize) -> Result<Row, OperatorError> {
        let length = usize::try_from(self.number()?)
            .ok()
            .filter(|length| *length <= self.0.len())
            .ok_or_else(damaged)?;
        let mut row: Row = (0..length + extra).map(|_| Value::Null).collect();
        let slots = Row::get_mut(&mut row).expect("the row is new");
        slots[..length]
            .iter_mut()
            .try_for_each(|slot| self.read_into(slot))
            .ok_or_else(damaged)?;
        Ok(row)
    }

    /// As [`try_value`](Self::try_value), but builds the most frequent values in their place.
    #[inline]
    fn read_into(&mut self, slot: &mut Value) -> Option<()> {
        let [tag @ (3 | 7 | 9), rest @ ..] = self.0 else {
            return self.try_value(0).map(|value| *slot = value);
        };
        self.0 = rest;
        match (tag, self.try_number()?) {
            (3, number) => slot.set_with(|| Value::Int64(number)),
            (7, number) => slot.set_with(|| Value::Timestamp(number)),
            (_, length) => slot.set_text(self.take(length)?).then_some(())?,
        }
        Some(())
    }

    fn take(&mut self, length: i64) -> Option<&'a [u8]> {
        self.0.split_off(..usize::try_from(length).ok()?)
    }

    #[inline]
    fn try_number(&mut self) -> Option<i64> {
        split_varint(&mut self.0).map(from_zigzag)
    }

    fn try_value(&mut self, depth: usize) -> Option<Value> {
        let tag = self.0.try_get_u8().ok().filter(|_| depth < MAX_DEPTH)?;
        let number = self.try_number()?;
        Some(match tag {
            0 => Value::Null,
            1 => Value::Boolean(number != 0),
            2 => Value::Int32(number.try_into().ok()?),
            3 => Value::Int64(number),
            4 => Value::Float64(f64::from_bits(number.cast_unsigned())),
            5 => Value::Date(number.try_into().ok()?),
            6 => Value::Time(number.try_into().ok()?),
            7 => Value::Timestamp(number),
            8 => Decimal::from_signed_bytes(self.bytes().ok()?, number.try_into().ok()?).into(),
            9 => Value::string(std::str::from_utf8(self.take(number)?).ok()?),
            10 => Value::Bytes(self.take(number)?.into()),
            11 | 12 => {
                let items = (0..number)
                    .map(|_| self.try_value(depth + 1))
                    .collect::<Option<_>>()?;
                if tag == 11 {
                    Value::Array(items)
                } else {
                    Value::Struct(items)
                }
            }
            13 => Value::Map(
                (0..number)
                    .map(|_| self.try_value(depth + 1).zip(self.try_value(depth + 1)))
                    .collect::<Option<_>>()?,
            ),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Expects that the values are in ascending order, whatever follows them, and that a row of
    /// them is read back.
    #[track_caller]
    fn check(values: &[Value]) {
        for pair in values.windows(2) {
            for (descending, ends) in [(false, [255, 0]), (true, [0, 255])] {
                let [first, second] = [0, 1].map(|index| {
                    let mut bytes = Vec::new();
                    write_sorted(&mut bytes, &pair[index], descending, descending);
                    bytes.push(ends[index]);
                    bytes
                });
                assert_eq!(first > second, descending, "{pair:?}");
            }
        }

        let mut bytes = Vec::new();
        write_row(&mut bytes, values);
        assert_eq!(
            format!("{:?}", Decoder(&bytes).row().unwrap()),
            format!("{values:?}")
        );
        assert!((0..bytes.len()).all(|length| Decoder(&bytes[..length]).row().is_err()));
    }

    #[test]
    fn keys_sort_as_their_values_do() {
        check(&[i64::MIN, -1, 0, 255, 256, i64::MAX].map(Value::Int64));
        check(
            &[
                f64::NEG_INFINITY,
                -2.0,
                -1e-300,
                0.0,
                1.5,
                f64::INFINITY,
                f64::NAN,
            ]
            .map(Value::Float64),
        );
        check(&["", "\0", "\0\0", "\x01", "a", "a\0", "ab", "é"].map(Value::from));
        check(
            &[
                "-100", "-9.51", "-9.5", "-0.01", "0.00", "0.01", "0.1", "9", "9.01", "10",
            ]
            .map(|it| it.parse::<Decimal>().unwrap().into()),
        );
        check(&[
            Value::array([]),
            Value::array([Value::Date(1)]),
            Value::array([Value::Date(1), Value::Null]),
            Value::Null,
        ]);
        check(&[Value::map([("a", "b")]), Value::Null]);
    }
}
