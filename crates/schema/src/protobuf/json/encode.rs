//! From JSON to a record. Fields are written in the order of their numbers, so that equal keys have
//! equal bytes.
use super::{WellKnown, is_null_value, message_of_url, takes_null, well_known};
use crate::{
    Error,
    json::{Dialect, Reader, Token},
    protobuf::{
        syntax::{MAX_DEPTH, snake_case},
        tree::{Field, File, Message, Scalar, Type},
        wire::{Encoded, to_zigzag},
    },
    time_text,
};
use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use std::collections::{BTreeMap, HashMap, HashSet};

type Result<T> = std::result::Result<T, Error>;

pub(in crate::protobuf) fn encode(file: &File, message: usize, json: &str) -> Result<Vec<u8>> {
    let mut encoder = Encoder {
        file,
        reader: Reader::from_text(json, &Dialect::STANDARD),
        path: Vec::new(),
        depth: 0,
    };
    let bytes = encoder.message(message).map_err(|error| match error {
        Error::Data(text) if !encoder.path.is_empty() => {
            Error::Data(format!("field `{}`: {text}", encoder.path.join(".")))
        }
        other => other,
    })?;
    encoder.reader.finish()?;
    Ok(bytes)
}

struct Encoder<'a> {
    file: &'a File,
    reader: Reader<'a>,
    /// The names of the fields that are being read. An error leaves them.
    path: Vec<&'a str>,
    depth: usize,
}

impl<'a> Encoder<'a> {
    fn peek(&self) -> Result<Token<'a>> {
        Ok(self.reader.clone().token()?)
    }

    fn open(&mut self, wanted: &Token<'_>) -> Result<()> {
        let token = self.reader.token()?;
        let name = if *wanted == Token::Object {
            "an object"
        } else {
            "an array"
        };
        if token == *wanted {
            Ok(())
        } else {
            Err(unexpected(name, &token))
        }
    }

    fn message(&mut self, index: usize) -> Result<Vec<u8>> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            self.path.truncate(3);
            return Err(Error::data(format!(
                "the value is nested more than {MAX_DEPTH} levels deep"
            )));
        }

        let message = &self.file.messages[index];
        let mut bytes = Vec::new();
        match (well_known(message), self.peek()?) {
            (Some(WellKnown::Wrapper | WellKnown::Collection), _) => {
                self.field(&message.fields[0], &mut bytes)?;
            }
            (Some(WellKnown::Value), token) => {
                let member = match token {
                    Token::Null => 0,
                    Token::Number(_) => 1,
                    Token::String(_) => 2,
                    Token::Boolean(_) => 3,
                    Token::Object => 4,
                    Token::Array => 5,
                };
                self.field(&message.fields[member], &mut bytes)?;
            }
            (Some(WellKnown::Any), _) => self.any(&mut bytes)?,
            (None, _) | (_, Token::Object) => bytes = self.members(message, None)?,
            (Some(kind), _) => special_string(kind, &self.reader.token()?, &mut bytes)?,
        }

        self.depth -= 1;
        Ok(bytes)
    }

    fn members(&mut self, message: &'a Message, skipped: Option<&str>) -> Result<Vec<u8>> {
        self.open(&Token::Object)?;
        let mut fields = BTreeMap::new();
        let mut oneofs = HashMap::new();
        let mut first = true;
        while let Some(name) = self.reader.key(&mut first)? {
            if Some(&*name) == skipped {
                self.reader.skip()?;
                continue;
            }

            let field = &message.fields[*message
                .by_name
                .get(&*name)
                .ok_or_else(|| unknown_field(message, &name))?];
            self.path.push(field.name());

            let mut bytes = Vec::new();
            if self.peek()? == Token::Null && (field.is_repeated || !self.takes_null(field.type_)) {
                self.reader.token()?;
            } else {
                if let Some(other) = field
                    .oneof
                    .and_then(|oneof| oneofs.insert(oneof, field.name()))
                {
                    return Err(Error::data(format!(
                        "it is in a oneof with `{other}`, so only one of them can be set"
                    )));
                }
                self.field(field, &mut bytes)?;
            }

            if fields.insert(field.number, bytes).is_some() {
                return Err(Error::data("it is set twice"));
            }
            self.path.pop();
        }

        let is_missing =
            |it: &&Field| it.is_required() && fields.get(&it.number).is_none_or(Vec::is_empty);
        match message.fields.iter().find(is_missing) {
            Some(field) => Err(Error::data(format!(
                "the required field `{}` is missing",
                field.name()
            ))),
            None => Ok(fields.into_values().flatten().collect()),
        }
    }

    fn takes_null(&self, type_: Type) -> bool {
        match type_ {
            Type::Message(index) => takes_null(self.file, index),
            Type::Enum(index) => is_null_value(self.file, index),
            Type::Scalar(_) => false,
        }
    }

    fn field(&mut self, field: &Field, bytes: &mut Vec<u8>) -> Result<()> {
        let mut first = true;
        let mut buffer = Vec::new();
        if let Some((key, value)) = self.file.map_entry(field) {
            self.open(&Token::Object)?;
            let mut keys = HashSet::new();
            while let Some(name) = self.reader.key(&mut first)? {
                let token = match (key.type_, name.parse()) {
                    (Type::Scalar(Scalar::Bool), Ok(flag)) => Token::Boolean(flag),
                    _ => Token::String(name.clone()),
                };
                let mut entry = Vec::new();
                self.scalar(key.type_, &token, &mut buffer)?
                    .write(1, &mut entry);
                if !keys.insert(entry.clone()) {
                    return Err(Error::data(format!("the key `{name:.60}` comes twice")));
                }
                self.value(value.type_, &mut buffer)?.write(2, &mut entry);
                Encoded::Bytes(&entry).write(field.number, bytes);
            }
        } else if field.is_repeated {
            self.open(&Token::Array)?;
            let mut packed = Vec::new();
            while self.reader.element(&mut first)? {
                match self.value(field.type_, &mut buffer)? {
                    value if field.is_packed => value.write_untagged(&mut packed),
                    value => value.write(field.number, bytes),
                }
            }
            if !packed.is_empty() {
                Encoded::Bytes(&packed).write(field.number, bytes);
            }
        } else {
            match self.value(field.type_, &mut buffer)? {
                Encoded::Varint(0)
                | Encoded::Fixed32(0)
                | Encoded::Fixed64(0)
                | Encoded::Bytes([])
                    if !field.has_presence => {}
                value => value.write(field.number, bytes),
            }
        }
        Ok(())
    }

    /// Reads one value. If it has a length, its bytes are in `buffer`.
    fn value<'b>(&mut self, type_: Type, buffer: &'b mut Vec<u8>) -> Result<Encoded<'b>> {
        if let Type::Message(index) = type_ {
            *buffer = self.message(index)?;
            return Ok(Encoded::Bytes(buffer));
        }
        let token = self.reader.token()?;
        self.scalar(type_, &token, buffer)
    }

    fn scalar<'b>(
        &self,
        type_: Type,
        token: &Token<'_>,
        buffer: &'b mut Vec<u8>,
    ) -> Result<Encoded<'b>> {
        let varint = |number: i64| Encoded::Varint(number.cast_unsigned());
        let encoded = match (type_, token) {
            (Type::Scalar(Scalar::String), Token::String(text)) => {
                text.as_bytes().clone_into(buffer);
                Some(Encoded::Bytes(buffer))
            }
            (Type::Scalar(Scalar::Bytes), _) => {
                *buffer = base64(token)?;
                Some(Encoded::Bytes(buffer))
            }
            (Type::Scalar(Scalar::Bool), Token::Boolean(flag)) => Some(varint((*flag).into())),
            (Type::Scalar(scalar), Token::Number(text)) => number(scalar, text),
            (Type::Scalar(scalar), Token::String(text)) => number(scalar, text),
            (Type::Enum(index), Token::Null) if is_null_value(self.file, index) => Some(varint(0)),
            (Type::Enum(_), Token::Number(text)) => number(Scalar::Int32, text),
            (Type::Enum(index), _) => {
                let found = &self.file.enums[index];
                let number = if let Token::String(name) = token {
                    found.by_name.get(&**name)
                } else {
                    None
                };
                let names = || listed(found.syntax.values.iter().map(|value| value.name.as_str()));
                Some(varint(
                    (*number.ok_or_else(|| unexpected(&format!("one of {}", names()), token))?)
                        .into(),
                ))
            }
            _ => None,
        };
        encoded.ok_or_else(|| {
            unexpected(
                &format!("a value of the type {}", self.file.type_name(type_)),
                token,
            )
        })
    }

    /// The message of a type that the schema lacks is read in Base64.
    fn any(&mut self, bytes: &mut Vec<u8>) -> Result<()> {
        let start = self.reader.clone();
        let mut first = true;
        let mut url = None;
        let mut value = None;
        let mut count = 0;
        self.open(&Token::Object)?;

        while let Some(name) = self.reader.key(&mut first)? {
            match (&*name, self.peek()?) {
                ("@type", Token::String(text)) => url = Some(text),
                ("value", _) => value = Some(self.reader.clone()),
                _ => {}
            }
            self.reader.skip()?;
            count += 1;
        }

        if count == 0 {
            return Ok(());
        }
        let url = url.ok_or_else(|| Error::data("an `Any` needs the member `@type`"))?;
        let end = self.reader.clone();
        let message =
            message_of_url(self.file, &url).map(|index| (index, &self.file.messages[index]));
        let packed = match (message, value.filter(|_| count == 2)) {
            (Some((_, message)), _) if well_known(message).is_none() => {
                self.reader = start;
                self.members(message, Some("@type"))?
            }
            (Some((index, _)), Some(value)) => {
                self.reader = value;
                self.message(index)?
            }
            (None, Some(mut value)) => base64(&value.token()?)?,
            (Some(_), None) => {
                return Err(Error::data(format!(
                    "`{url:.200}` needs the member `value`, and no other"
                )));
            }
            (None, None) => {
                return Err(Error::data(format!(
                    "the schema lacks `{url:.200}`; give its bytes as `value`, in Base64"
                )));
            }
        };
        self.reader = end;

        for (number, part) in [(1, url.as_bytes()), (2, &packed)]
            .into_iter()
            .filter(|(_, part)| !part.is_empty())
        {
            Encoded::Bytes(part).write(number, bytes);
        }
        Ok(())
    }
}

/// Encodes a timestamp, a duration or a field mask.
fn special_string(kind: WellKnown, token: &Token<'_>, bytes: &mut Vec<u8>) -> Result<()> {
    let text = if let Token::String(text) = token {
        Some(&**text)
    } else {
        None
    };
    let (parts, expected) = match kind {
        WellKnown::Timestamp => (
            text.and_then(time_text::timestamp),
            "a timestamp such as \"2024-02-29T10:00:00Z\"",
        ),
        WellKnown::Duration => (
            text.and_then(time_text::duration),
            "a duration such as \"1.5s\"",
        ),
        _ => {
            let paths = text
                .ok_or_else(|| unexpected("a string with paths", token))?
                .split(',')
                .filter(|path| !path.is_empty());
            paths.for_each(|path| Encoded::Bytes(snake_case(path).as_bytes()).write(1, bytes));
            return Ok(());
        }
    };

    let (seconds, nanos) = parts.ok_or_else(|| unexpected(expected, token))?;
    for (number, part) in [(1, seconds), (2, nanos)]
        .into_iter()
        .filter(|(_, part)| *part != 0)
    {
        Encoded::Varint(part.cast_unsigned()).write(number, bytes);
    }
    Ok(())
}

/// Returns `None` if the type has no such number.
fn number(scalar: Scalar, text: &str) -> Option<Encoded<'static>> {
    let is_special = matches!(text, "NaN" | "Infinity" | "-Infinity");
    let signed = || i64::try_from(integer(text)?).ok();
    let narrow = || i32::try_from(integer(text)?).ok();
    Some(match scalar {
        Scalar::Float => Encoded::Fixed32(
            text.parse()
                .ok()
                .filter(|it: &f32| it.is_finite() || is_special)?
                .to_bits(),
        ),
        Scalar::Double => Encoded::Fixed64(
            text.parse()
                .ok()
                .filter(|it: &f64| it.is_finite() || is_special)?
                .to_bits(),
        ),
        Scalar::Int32 => Encoded::Varint(i64::from(narrow()?).cast_unsigned()),
        Scalar::Int64 => Encoded::Varint(signed()?.cast_unsigned()),
        Scalar::Uint32 => Encoded::Varint(u32::try_from(integer(text)?).ok()?.into()),
        Scalar::Uint64 => Encoded::Varint(integer(text)?.try_into().ok()?),
        Scalar::Sint32 => Encoded::Varint(to_zigzag(narrow()?.into())),
        Scalar::Sint64 => Encoded::Varint(to_zigzag(signed()?)),
        Scalar::Fixed32 => Encoded::Fixed32(integer(text)?.try_into().ok()?),
        Scalar::Fixed64 => Encoded::Fixed64(integer(text)?.try_into().ok()?),
        Scalar::Sfixed32 => Encoded::Fixed32(narrow()?.cast_unsigned()),
        Scalar::Sfixed64 => Encoded::Fixed64(signed()?.cast_unsigned()),
        Scalar::Bool | Scalar::String | Scalar::Bytes => return None,
    })
}

/// Reads an integer exactly. It may be written as `1.0` or `1e3`.
fn integer(text: &str) -> Option<i128> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let fraction = fraction.trim_end_matches('0');
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let exponent = exponent
        .parse::<i32>()
        .ok()?
        .checked_sub(fraction.len().try_into().ok()?)?;
    let power = 10_i128.checked_pow(exponent.unsigned_abs())?;
    if exponent < 0 {
        (digits % power == 0).then_some(digits / power)
    } else {
        digits.checked_mul(power)
    }
}

/// Reads both alphabets, with or without padding.
fn base64(token: &Token<'_>) -> Result<Vec<u8>> {
    let standard = |text: &str| {
        text.trim_end_matches('=')
            .replace('-', "+")
            .replace('_', "/")
    };
    let bytes = if let Token::String(text) = token {
        STANDARD_NO_PAD.decode(standard(text)).ok()
    } else {
        None
    };
    bytes.ok_or_else(|| unexpected("bytes in Base64", token))
}

fn unexpected(expected: &str, token: &Token<'_>) -> Error {
    let found = match token {
        Token::Null => "null".to_owned(),
        Token::Boolean(flag) => flag.to_string(),
        Token::Number(number) => format!("{number:.60}"),
        Token::String(text) => format!("\"{text:.60}\""),
        Token::Array => "an array".to_owned(),
        Token::Object => "an object".to_owned(),
    };
    Error::data(format!("expected {expected}, but found {found}"))
}

fn unknown_field(message: &Message, name: &str) -> Error {
    let names = listed(message.fields.iter().map(Field::name));
    Error::data(format!(
        "{} has no field `{name:.60}`; it has {names}",
        message.full_name()
    ))
}

fn listed<'n>(names: impl ExactSizeIterator<Item = &'n str>) -> String {
    const MAX_NAMES: usize = 20;
    let end = match names.len() {
        0 => "none",
        1..=MAX_NAMES => "",
        _ => " and more",
    };
    names.take(MAX_NAMES).collect::<Vec<_>>().join(", ") + end
}
