//! From bytes to values.
use super::{
    Field, JsonMessage, Message, Shape, Type, json,
    wire::{Input, early, from_zigzag, prefixed, split_tag},
};
use crate::{
    Error,
    budget::ValueBudget,
    data::{Decimal, RecordBuffer, Value},
};
use std::collections::BTreeMap;

type Result<T> = std::result::Result<T, Error>;

pub(super) fn read(message: &Message, buffer: &RecordBuffer<'_>, start: usize) -> Result<Value> {
    Reader::new(buffer, start, &mut ValueBudget::of(buffer.bytes)).message(message)
}

/// Reads the fields of a message, each into its column if it has one.
pub(super) fn fields(
    (message, columns): (&Message, &[Option<usize>]),
    buffer: &RecordBuffer<'_>,
    start: usize,
    row: &mut [Value],
) -> Result<()> {
    let mut budget = ValueBudget::of(buffer.bytes);
    let mut reader = Reader::new(buffer, start, &mut budget);
    reader.count(message.empty.len() + 1)?;
    for (empty, column) in message.empty.iter().zip(columns) {
        if let Some(column) = column {
            row[*column] = empty.clone();
        }
    }
    reader.fields(message, row, |index| columns[index])
}

/// Reads one message, which may be a part of another.
struct Reader<'a, 'b> {
    buffer: &'a RecordBuffer<'a>,
    at: usize,
    end: usize,
    budget: &'b mut ValueBudget,
    /// If not, values are checked like any other, but returned incomplete.
    builds: bool,
}

/// The values of a field that can come several times.
enum RepeatedValues {
    Items(Vec<Value>),
    Entries(Vec<(Value, Value)>),
}

impl<'a, 'b> Reader<'a, 'b> {
    fn new(buffer: &'a RecordBuffer<'a>, start: usize, budget: &'b mut ValueBudget) -> Self {
        Self {
            buffer,
            at: start,
            end: buffer.bytes.len(),
            budget,
            builds: true,
        }
    }

    fn message(&mut self, message: &Message) -> Result<Value> {
        self.count(message.empty.len() + 1)?;
        let builds = self.builds;
        let mut row = if builds {
            message.empty.clone()
        } else {
            Box::default()
        };
        self.fields(message, &mut row, |index| builds.then_some(index))?;
        Ok(Value::Struct(row))
    }

    /// `column_of` says where in `row` the field with an index belongs.
    fn fields(
        &mut self,
        message: &Message,
        row: &mut [Value],
        column_of: impl Fn(usize) -> Option<usize>,
    ) -> Result<()> {
        let mut many: Vec<(usize, RepeatedValues)> = Vec::new();
        // A bit for each field with a message that has come. Fields can share a bit.
        let start = self.at;
        let mut seen = 0_u64;
        let mut may_be_split = false;
        while self.at < self.end {
            let (number, wire) = split_tag(self.varint()?)?;
            let found = message
                .fields
                .binary_search_by_key(&number, |field| field.number);
            let Ok(found) = found else {
                self.skip(wire)?;
                continue;
            };

            let field = &message.fields[found];
            let column = column_of(field.index);
            self.builds = column.is_some();
            match &field.shape {
                Shape::Plain(type_) | Shape::Present(type_) => {
                    let value = self.typed(type_, wire)?;
                    if is_message(type_) {
                        let bit = 1 << (found % 64);
                        may_be_split |= seen & bit != 0;
                        seen |= bit;
                    }
                    if let Some(column) = column {
                        row[column] = in_field(field, value);
                    }
                }
                Shape::Repeated { type_, .. } => {
                    let RepeatedValues::Items(items) =
                        entry(&mut many, field.index, || RepeatedValues::Items(Vec::new()))
                    else {
                        continue;
                    };
                    if wire == 2 && type_.wire() != 2 {
                        let mut part = self.part()?;
                        while part.at < part.end {
                            part.count(1)?;
                            items.extend(column.and(Some(part.value(type_)?)));
                        }
                    } else {
                        self.count(1)?;
                        items.extend(column.and(Some(self.typed(type_, wire)?)));
                    }
                }
                Shape::Map(..) if wire != 2 => return Err(wrong_type()),
                Shape::Map(key, value) => {
                    let RepeatedValues::Entries(entries) = entry(&mut many, field.index, || {
                        RepeatedValues::Entries(Vec::new())
                    }) else {
                        continue;
                    };
                    self.count(2)?;
                    entries.extend(column.and(Some(self.part()?.entry(key, value)?)));
                }
            }
        }

        for (index, values) in many {
            let Some(column) = column_of(index) else {
                continue;
            };
            row[column] = match values {
                RepeatedValues::Items(items) => Value::Array(items.into()),
                RepeatedValues::Entries(entries) => Value::unique_map(entries.into()),
            };
        }

        if may_be_split {
            self.at = start;
            self.merge(message, row, &column_of)?;
        }
        Ok(())
    }

    /// Reads those fields again whose message comes in several parts, as when two records were
    /// concatenated. The parts together are the message.
    #[cold]
    fn merge(
        &mut self,
        message: &Message,
        row: &mut [Value],
        column_of: &dyn Fn(usize) -> Option<usize>,
    ) -> Result<()> {
        let mut latest = BTreeMap::new();
        self.each(|number, _, reader| {
            let found = message
                .fields
                .binary_search_by_key(&number, |field| field.number.into());
            let Ok(field) = found.map(|found| &message.fields[found]) else {
                return Ok(false);
            };
            let (Shape::Plain(type_) | Shape::Present(type_)) = &field.shape else {
                return Ok(false);
            };

            let entry = latest
                .entry(field.index)
                .or_insert((field, type_, Vec::new()));

            // Another member of a `oneof` begins anew.
            if entry.0.number != field.number {
                *entry = (field, type_, Vec::new());
            }

            if is_message(type_) {
                let part = reader.part()?;
                entry.2.push(part.at..part.end);
            }
            Ok(is_message(type_))
        })?;

        for (field, type_, parts) in latest.into_values().filter(|(_, _, parts)| parts.len() > 1) {
            let parts: Vec<&[u8]> = parts
                .into_iter()
                .map(|part| &self.buffer.bytes[part])
                .collect();
            let mut bytes = Vec::new();
            prefixed(&parts.concat(), &mut bytes);
            // Parts within parts are read again at each level.
            self.count(bytes.len())?;
            let value =
                Reader::new(&RecordBuffer::borrowed(&bytes), 0, self.budget).value(type_)?;
            if let Some(column) = column_of(field.index) {
                row[column] = in_field(field, value);
            }
        }
        Ok(())
    }

    fn entry(&mut self, key: &Type, value: &Type) -> Result<(Value, Value)> {
        let mut entry = (key.default(), value.default());
        while self.at < self.end {
            let tag = self.varint()?;
            let wire = u32::try_from(tag & 7).unwrap_or_default();
            match tag >> 3 {
                1 => entry.0 = self.typed(key, wire)?,
                2 => entry.1 = self.typed(value, wire)?,
                _ => self.skip(wire)?,
            }
        }
        Ok(entry)
    }

    fn count(&mut self, values: usize) -> Result<()> {
        self.budget.spend(values)
    }

    fn typed(&mut self, type_: &Type, wire: u32) -> Result<Value> {
        if type_.wire() != wire {
            return Err(wrong_type());
        }
        self.value(type_)
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "Protobuf cuts integers that are too long"
    )]
    fn value(&mut self, type_: &Type) -> Result<Value> {
        Ok(match type_ {
            Type::Int32 => Value::Int32(self.varint()? as i32),
            Type::Int16 => Value::Int16(self.varint()? as i16),
            Type::Int8 => Value::Int8(self.varint()? as i8),
            Type::Int64 | Type::Uint64 => Value::Int64(self.varint()?.cast_signed()),
            Type::Uint32 => Value::Int64((self.varint()? as u32).into()),
            Type::Sint32 => Value::Int32(from_zigzag(self.varint()?) as i32),
            Type::Sint64 => Value::Int64(from_zigzag(self.varint()?)),
            Type::Fixed32 => Value::Int64(u32::from_le_bytes(self.array()?).into()),
            Type::Fixed64 | Type::Sfixed64 => Value::Int64(i64::from_le_bytes(self.array()?)),
            Type::Sfixed32 => Value::Int32(i32::from_le_bytes(self.array()?)),
            Type::Float => Value::Float32(f32::from_le_bytes(self.array()?)),
            Type::Double => Value::Float64(f64::from_le_bytes(self.array()?)),
            Type::Boolean => Value::Boolean(self.varint()? != 0),
            Type::String => {
                let part = self.part()?;
                let text = part.buffer.text(part.at..part.end, part.builds);
                Value::String(text.ok_or_else(|| Error::data("a string is not UTF-8"))?)
            }
            Type::Bytes => {
                let part = self.part()?;
                if part.builds {
                    Value::Bytes(part.buffer.blob(part.at..part.end))
                } else {
                    Value::Null
                }
            }
            Type::Enum(names) if names.is_number => Value::Int32(self.varint()? as i32),
            Type::Enum(names) => {
                let number = self.varint()? as i32;
                let name = names.values.iter().find(|(known, _)| *known == number);
                let unknown = || format!("{}{number}", names.unknown_prefix()).into();
                Value::String(name.map_or_else(unknown, |(_, name)| name.clone()))
            }
            Type::Json(JsonMessage { file, message }) => {
                let mut part = self.part()?;
                let mut text = String::new();
                json::print(
                    file,
                    *message,
                    &part.buffer.bytes[part.at..part.end],
                    &mut text,
                )?;
                part.count(text.len() / size_of::<Value>())?;
                Value::String(text.into())
            }
            Type::Message(message) => self.part()?.message(message)?,
            Type::Wrapper(inner) => {
                let mut value = inner.default();
                self.part()?.each(|number, wire, part| {
                    if number == 1 {
                        value = part.typed(inner, wire)?;
                        return Ok(true);
                    }
                    Ok(false)
                })?;
                value
            }
            Type::Timestamp => {
                let [seconds, nanos, ..] = self.integers()?;
                Value::Timestamp(
                    seconds
                        .saturating_mul(1_000)
                        .saturating_add(nanos / 1_000_000),
                )
            }
            Type::Date => {
                let [year, month, day, _] = self.integers()?;
                let days = days(year, month, day).and_then(|days| i32::try_from(days).ok());
                Value::Date(
                    days.ok_or_else(|| Error::data(format!("{year}-{month}-{day} is not a date")))?,
                )
            }
            Type::Time => {
                let [hours, minutes, seconds, nanos] = self.integers()?;
                let in_range = [hours, minutes, seconds]
                    .iter()
                    .all(|part| (0..=60).contains(part))
                    && (0..1_000_000_000).contains(&nanos);
                let milliseconds = if in_range {
                    ((hours * 60 + minutes) * 60 + seconds) * 1_000
                } else {
                    -1
                };
                let time = i32::try_from(milliseconds + nanos / 1_000_000)
                    .ok()
                    .filter(|_| in_range);
                Value::Time(time.ok_or_else(|| Error::data("a time of day is out of range"))?)
            }
            Type::Decimal { scale, .. } => {
                let mut digits = 0..0;
                let mut own = 0;
                self.part()?.each(|number, wire, part| {
                    match (number, wire) {
                        (1, 2) => {
                            let part = part.part()?;
                            digits = part.at..part.end;
                        }
                        (3, 0) => own = part.varint()? as i32,
                        _ => return Ok(false),
                    }
                    Ok(true)
                })?;
                self.budget.spend_on_scale(own, *scale)?;

                let decimal = Decimal::from_signed_bytes(&self.buffer.bytes[digits], own);
                decimal.with_scale(*scale).unwrap_or(decimal).into()
            }
        })
    }

    /// Calls `take` for each field. What it does not take is skipped.
    fn each(&mut self, mut take: impl FnMut(u64, u32, &mut Self) -> Result<bool>) -> Result<()> {
        while self.at < self.end {
            let tag = self.varint()?;
            let wire = u32::try_from(tag & 7).unwrap_or_default();
            if !take(tag >> 3, wire, self)? {
                self.skip(wire)?;
            }
        }
        Ok(())
    }

    /// The first four fields of a message that has only integers.
    fn integers(&mut self) -> Result<[i64; 4]> {
        let mut integers = [0; 4];
        self.part()?.each(|number, wire, part| {
            let index = usize::try_from(number)
                .ok()
                .and_then(|number| integers.get_mut(number.checked_sub(1)?));
            match index {
                Some(index) if wire == 0 => {
                    *index = part.varint()?.cast_signed();
                    Ok(true)
                }
                _ => Ok(false),
            }
        })?;
        Ok(integers)
    }

    /// What follows its own length.
    fn part(&mut self) -> Result<Reader<'_, '_>> {
        let length = usize::try_from(self.varint()?).map_err(|_| early())?;
        let start = self.at;
        self.take(length)?;
        let buffer = self.buffer;
        let builds = self.builds;
        Ok(Reader {
            buffer,
            at: start,
            end: start + length,
            budget: &mut *self.budget,
            builds,
        })
    }

    fn take(&mut self, length: usize) -> Result<&[u8]> {
        let end = self
            .at
            .checked_add(length)
            .filter(|end| *end <= self.end)
            .ok_or_else(early)?;
        let bytes = &self.buffer.bytes[self.at..end];
        self.at = end;
        Ok(bytes)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(self
            .take(N)?
            .try_into()
            .expect("it has the length that was asked for"))
    }

    fn varint(&mut self) -> Result<u64> {
        let mut input = Input(&self.buffer.bytes[self.at..self.end]);
        let number = input.varint()?;
        self.at = self.end - input.0.len();
        Ok(number)
    }

    fn skip(&mut self, wire: u32) -> Result<()> {
        let mut input = Input(&self.buffer.bytes[self.at..self.end]);
        input.value(wire)?;
        self.at = self.end - input.0.len();
        Ok(())
    }
}

fn wrong_type() -> Error {
    Error::data("a field does not have the type of the schema")
}

fn is_message(type_: &Type) -> bool {
    type_.wire() == 2 && !matches!(type_, Type::String | Type::Bytes)
}

fn entry(
    many: &mut Vec<(usize, RepeatedValues)>,
    index: usize,
    new: impl FnOnce() -> RepeatedValues,
) -> &mut RepeatedValues {
    let found = many
        .iter()
        .position(|(known, _)| *known == index)
        .unwrap_or_else(|| {
            many.push((index, new()));
            many.len() - 1
        });
    &mut many[found].1
}

/// Returns what the struct has for the value of a field.
fn in_field(field: &Field, value: Value) -> Value {
    match field.member {
        None => value,
        // Of several members, the last one counts.
        Some((index, members)) => {
            let mut union = vec![Value::Null; members];
            union[index] = value;
            Value::Struct(union.into())
        }
    }
}

/// Returns the days since 1970-01-01 of a `google.type.Date`, or `None` if a field is out of range.
fn days(year: i64, month: i64, day: i64) -> Option<i64> {
    let is_valid =
        (1..=9_999).contains(&year) && (1..=12).contains(&month) && (1..=31).contains(&day);
    let days = is_valid.then(|| java::calendar::days_from_date(year, month, day))?;
    (day <= 28 || java::calendar::date_from_days(days) == (year, month, day)).then_some(days)
}
