//! From a record to JSON.
use super::{
    WellKnown, is_null_value, message_of_url,
    visit::{Ignoring, Walk},
    well_known,
};
use crate::{
    Error, RawField,
    json::{Dialect, Writer},
    protobuf::{
        syntax::{MAX_DEPTH, camel_case},
        tree::{Field, File, Message, Scalar, Type},
        wire::{Encoded, Input, from_zigzag},
    },
    time_text,
};
use std::collections::HashMap;

type Result<T> = std::result::Result<T, Error>;

/// The values of a message's fields with their numbers.
type Values<'a> = [(u32, Encoded<'a>)];

/// How long the JSON may be: this many bytes, and some for each byte of the record. Two bytes can
/// stand for a message with a thousand fields.
const MAX_BYTES: usize = 16 << 20;
const MAX_BYTES_PER_BYTE: usize = 256;

pub(in crate::protobuf) fn print(
    file: &File,
    message: usize,
    bytes: &[u8],
    out: &mut String,
) -> Result<()> {
    Printer::new(file, bytes, out).message(message, bytes)
}

/// Appends one field of a message that a scan has checked.
pub(in crate::protobuf) fn print_field(
    file: &File,
    field: &Field,
    bytes: &[u8],
    out: &mut String,
) -> Result<()> {
    let mut own = Input(bytes).fields()?;
    own.retain(|(number, _)| *number == field.number);
    Printer::new(file, bytes, out).field(field, &own)
}

/// See [`MessageType::scan`](crate::protobuf::MessageType::scan).
pub(in crate::protobuf) fn scan<'a>(
    file: &'a File,
    message: usize,
    bytes: &'a [u8],
    row: &mut [RawField<'a>],
    out: &mut String,
) -> Result<Vec<u32>> {
    let message = &file.messages[message];
    let values = values(message, bytes)?;
    let mut printer = Printer::new(file, bytes, out);
    printer.depth = 1;
    let mut visitor = Ignoring;
    let mut check = Walk::new(file, &mut visitor);

    for (position, index) in message.by_number.iter().enumerate() {
        let field = &message.fields[*index];
        let own = values_of(&values, field.number);
        if !own.is_empty() || !field.has_presence {
            let raw = raw_field(file, field, own, &mut check, &mut printer);
            row[position] = raw.map_err(|error| error.in_field(field.name()))?;
        }
    }

    let numbers = values.iter().map(|(number, _)| *number);
    Ok(numbers.filter(|it| message.field(*it).is_none()).collect())
}

struct Printer<'a> {
    file: &'a File,
    out: &'a mut String,
    /// The maximum length of `out`. Fields that are looked at and not written lower it.
    limit: usize,
    depth: usize,
}

impl<'a> Printer<'a> {
    fn new(file: &'a File, bytes: &[u8], out: &'a mut String) -> Self {
        let limit = bytes
            .len()
            .saturating_mul(MAX_BYTES_PER_BYTE)
            .saturating_add(MAX_BYTES + out.len());
        Self {
            file,
            out,
            limit,
            depth: 0,
        }
    }

    fn writer(&mut self) -> Writer<'_, String> {
        Writer::new(self.out, &Dialect::STANDARD)
    }

    /// Begins the next element or member.
    fn separate(&mut self) -> Result<()> {
        if !self.out.ends_with(['{', '[']) {
            self.out.push(',');
        }
        if self.out.len() > self.limit {
            Err(Error::data("the record has too many values"))
        } else {
            Ok(())
        }
    }

    fn key(&mut self, name: &str) -> Result<()> {
        self.separate()?;
        self.writer().key(name);
        Ok(())
    }

    fn message(&mut self, index: usize, bytes: &[u8]) -> Result<()> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(Error::data(format!(
                "the record is nested more than {MAX_DEPTH} levels deep"
            )));
        }

        let message = &self.file.messages[index];
        let values = values(message, bytes)?;
        let is_complete = || {
            values
                .iter()
                .all(|(number, _)| message.field(*number).is_some())
        };

        match well_known(message).filter(|_| is_complete()) {
            Some(kind) if self.well_known(kind, message, &values)? => {}
            _ => {
                self.out.push('{');
                self.members(message, &values)?;
                self.out.push('}');
            }
        }

        self.depth -= 1;
        Ok(())
    }

    fn members(&mut self, message: &Message, values: &Values<'_>) -> Result<()> {
        self.limit = self.limit.saturating_sub(message.fields.len());
        for field in message
            .by_number
            .iter()
            .map(|index| &message.fields[*index])
        {
            let own = values_of(values, field.number);
            if !own.is_empty() || !field.has_presence {
                self.key(&field.json_name)?;
                self.field(field, own)
                    .map_err(|error| error.in_field(field.name()))?;
            }
        }

        let groups = values.chunk_by(|left, right| left.0 == right.0);
        for unknown in groups.filter(|group| message.field(group[0].0).is_none()) {
            self.key(&unknown[0].0.to_string())?;
            self.out.push('[');
            for (_, value) in unknown {
                self.separate()?;
                match *value {
                    Encoded::Varint(number) | Encoded::Fixed64(number) => {
                        self.writer().string(&number.to_string());
                    }
                    Encoded::Fixed32(number) => self.writer().string(&number.to_string()),
                    Encoded::Bytes(bytes) | Encoded::Group(bytes) => self.writer().base64(bytes),
                }
            }
            self.out.push(']');
        }
        Ok(())
    }

    fn field(&mut self, field: &Field, own: &Values<'_>) -> Result<()> {
        if let Some((key, value)) = self.file.map_entry(field) {
            return self.map(key, value, own);
        }
        if !field.is_repeated {
            return self.single(field.type_, own);
        }

        self.out.push('[');
        for (_, value) in own {
            match (*value, field.type_.wire()) {
                (Encoded::Bytes(packed), wire) if wire != 2 => {
                    let mut packed = Input(packed);
                    while !packed.0.is_empty() {
                        self.separate()?;
                        self.value(field.type_, packed.value(wire)?)?;
                    }
                }
                (value, _) => {
                    self.separate()?;
                    self.value(field.type_, value)?;
                }
            }
        }

        self.out.push(']');
        Ok(())
    }

    /// Of several values the last one counts, but messages are merged.
    fn single(&mut self, type_: Type, own: &Values<'_>) -> Result<()> {
        let merged: Vec<u8>;
        let value = match (type_, own) {
            (Type::Message(_), [_, _, ..]) => {
                merged = own
                    .iter()
                    .map(|(_, value)| content(*value))
                    .collect::<Result<Vec<_>>>()?
                    .concat();
                Encoded::Bytes(&merged)
            }
            _ => last_or_default(type_, own),
        };
        self.value(type_, value)
    }

    fn map(&mut self, key: &Field, value: &Field, own: &Values<'_>) -> Result<()> {
        let mut entries = Vec::new();
        let mut indexes = HashMap::new();
        for (_, entry) in own {
            let mut fields = Input(content(*entry)?).fields()?;
            fields.sort_by_key(|(number, _)| *number);
            let start = self.out.len();
            self.single(key.type_, values_of(&fields, 1))?;
            let key = self.out.split_off(start);
            // Of two entries with one key, the last one counts.
            match *indexes.entry(key.clone()).or_insert(entries.len()) {
                index if index < entries.len() => entries[index] = (key, fields),
                _ => entries.push((key, fields)),
            }
        }

        self.out.push('{');
        for (key, fields) in entries {
            self.separate()?;
            let quote = if key.starts_with('"') { "" } else { "\"" };
            self.out.extend([quote, &key, quote, ":"]);
            self.single(value.type_, values_of(&fields, 2))?;
        }

        self.out.push('}');
        Ok(())
    }

    fn value(&mut self, type_: Type, value: Encoded<'_>) -> Result<()> {
        match (scalar(self.file, type_, value)?, type_, value) {
            (Some(raw), ..) => raw.write_scalar(&mut self.writer()),
            (None, Type::Message(index), _) => self.message(index, content(value)?)?,
            (None, _, Encoded::Varint(bits) | Encoded::Fixed64(bits)) => {
                self.writer().string(&bits.to_string());
            }
            (None, ..) => return Err(wrong_type()),
        }
        Ok(())
    }

    /// Returns `false` if the value has no special form, such as a timestamp beyond the year 9999.
    fn well_known(
        &mut self,
        kind: WellKnown,
        message: &Message,
        values: &Values<'_>,
    ) -> Result<bool> {
        let last = |number| values_of(values, number).last().map(|(_, value)| *value);
        let integer = |number| match last(number) {
            Some(Encoded::Varint(bits)) => Ok(bits.cast_signed().max(-i64::MAX)),
            Some(_) => Err(wrong_type()),
            None => Ok(0),
        };
        let string = match kind {
            WellKnown::Wrapper | WellKnown::Collection => {
                return self.field(&message.fields[0], values).map(|()| true);
            }
            WellKnown::Value => {
                match values
                    .first()
                    .and_then(|(number, _)| message.field(*number))
                {
                    Some(field) => self.field(field, values)?,
                    None => self.out.push_str("null"),
                }
                return Ok(true);
            }
            WellKnown::Any => {
                let [url, packed] =
                    [1, 2].map(|number| last(number).unwrap_or(Encoded::Bytes(&[])));
                return self.any(text(url)?, content(packed)?).map(|()| true);
            }
            WellKnown::Timestamp => time_text::timestamp_text(integer(1)?, integer(2)?),
            WellKnown::Duration => time_text::duration_text(integer(1)?, integer(2)?),
            WellKnown::FieldMask => {
                let paths = values
                    .iter()
                    .map(|(_, path)| text(*path).map(|path| camel_case(path, false)));
                Some(paths.collect::<Result<Vec<_>>>()?.join(","))
            }
        };
        Ok(string
            .inspect(|string| self.writer().string(string))
            .is_some())
    }

    /// The message of a type that the schema lacks is written in Base64.
    fn any(&mut self, url: &str, packed: &[u8]) -> Result<()> {
        self.out.push('{');
        if !url.is_empty() || !packed.is_empty() {
            self.key("@type")?;
            self.writer().string(url);
            match message_of_url(self.file, url).map(|index| (index, &self.file.messages[index])) {
                Some((_, message)) if well_known(message).is_none() => {
                    self.members(message, &values(message, packed)?)?;
                }
                Some((index, _)) => self
                    .key("value")
                    .and_then(|()| self.message(index, packed))?,
                None => self.key("value").map(|()| self.writer().base64(packed))?,
            }
        }

        self.out.push('}');
        Ok(())
    }
}

/// Returns a scalar as it is. It checks any other value, and prints it only if that gives up.
fn raw_field<'a>(
    file: &'a File,
    field: &Field,
    own: &Values<'a>,
    check: &mut Walk<'_, Ignoring>,
    printer: &mut Printer<'_>,
) -> Result<RawField<'a>> {
    if !field.is_repeated
        && let Some(raw) = scalar(file, field.type_, last_or_default(field.type_, own))?
    {
        return Ok(raw);
    }

    let values = own.iter().map(|(_, value)| *value);
    if check.field(field, values).is_some() {
        return Ok(RawField::Nested);
    }

    let start = printer.out.len();
    printer.field(field, own)?;
    let end = printer.out.len();
    Ok(RawField::Json { start, end })
}

pub(super) fn last_or_default<'a>(type_: Type, own: &Values<'a>) -> Encoded<'a> {
    match (own.last(), type_.wire()) {
        (Some((_, last)), _) => *last,
        (None, 0) => Encoded::Varint(0),
        (None, 1) => Encoded::Fixed64(0),
        (None, 5) => Encoded::Fixed32(0),
        (None, _) => Encoded::Bytes(&[]),
    }
}

/// Returns `None` for a message, and for an unsigned number beyond the range of an `i64`.
#[expect(
    clippy::cast_possible_truncation,
    reason = "Protobuf cuts integers that are too long"
)]
pub(super) fn scalar<'a>(
    file: &'a File,
    type_: Type,
    value: Encoded<'a>,
) -> Result<Option<RawField<'a>>> {
    if type_.wire() != value.wire() {
        return Err(wrong_type());
    }
    let bits = match value {
        Encoded::Varint(bits) | Encoded::Fixed64(bits) => bits,
        Encoded::Fixed32(bits) => bits.into(),
        Encoded::Bytes(_) | Encoded::Group(_) => 0,
    };
    let int32 = RawField::Integer((bits as i32).into());

    Ok(Some(match type_ {
        Type::Message(_) => return Ok(None),
        Type::Enum(index) if is_null_value(file, index) => RawField::Null,
        Type::Enum(index) => file.enums[index]
            .name_of(bits as i32)
            .map_or(int32, RawField::String),
        Type::Scalar(Scalar::Int32 | Scalar::Sfixed32) => int32,
        Type::Scalar(Scalar::Uint32 | Scalar::Fixed32) => RawField::Integer((bits as u32).into()),
        Type::Scalar(Scalar::Sint32) => RawField::Integer(from_zigzag((bits as u32).into())),
        Type::Scalar(Scalar::Int64 | Scalar::Sfixed64) => {
            RawField::QuotedInteger(bits.cast_signed())
        }
        Type::Scalar(Scalar::Uint64 | Scalar::Fixed64) => {
            return Ok(i64::try_from(bits).ok().map(RawField::QuotedInteger));
        }
        Type::Scalar(Scalar::Sint64) => RawField::QuotedInteger(from_zigzag(bits)),
        Type::Scalar(Scalar::Float) => RawField::Float32(f32::from_bits(bits as u32)),
        Type::Scalar(Scalar::Double) => RawField::Float64(f64::from_bits(bits)),
        Type::Scalar(Scalar::Bool) => RawField::Boolean(bits != 0),
        Type::Scalar(Scalar::String) => RawField::String(text(value)?),
        Type::Scalar(Scalar::Bytes) => RawField::Bytes(content(value)?),
    }))
}

/// Returns the values in the order of their numbers. Of the members of a `oneof`, only the last one
/// is left.
fn values<'a>(message: &Message, bytes: &'a [u8]) -> Result<Vec<(u32, Encoded<'a>)>> {
    let mut values = Input(bytes).fields()?;
    if !message.syntax.oneofs.is_empty() {
        let oneof = |number: u32| message.field(number)?.oneof;
        let last: HashMap<usize, u32> = values
            .iter()
            .filter_map(|(it, _)| Some((oneof(*it)?, *it)))
            .collect();
        values.retain(|(number, _)| oneof(*number).is_none_or(|oneof| last[&oneof] == *number));
    }
    values.sort_by_key(|(number, _)| *number);
    Ok(values)
}

fn values_of<'v, 'a>(values: &'v Values<'a>, number: u32) -> &'v Values<'a> {
    &values[values.partition_point(|it| it.0 < number)..values.partition_point(|it| it.0 <= number)]
}

fn content(value: Encoded<'_>) -> Result<&[u8]> {
    if let Encoded::Bytes(bytes) = value {
        Ok(bytes)
    } else {
        Err(wrong_type())
    }
}

fn text(value: Encoded<'_>) -> Result<&str> {
    str::from_utf8(content(value)?).map_err(|_| Error::data("a string is not UTF-8"))
}

fn wrong_type() -> Error {
    Error::data("the value does not have the type of the schema")
}
