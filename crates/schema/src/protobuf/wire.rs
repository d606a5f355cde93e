//! Protobuf's binary encoding, and the message indexes that Confluent's serializers put in front of
//! it.
use super::syntax::MAX_DEPTH;
use crate::Error;
use base::varint::{MAX_VARINT_LENGTH, split_varint};
pub(super) use base::varint::{from_zigzag, to_zigzag, write_varint};

const USUAL_FIELDS: usize = 32;

type Result<T> = std::result::Result<T, Error>;

/// One value of a field, before its type is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoded<'a> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'a [u8]),
    Group(&'a [u8]),
    Fixed32(u32),
}

/// The part of a message that has not been read.
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    /// Returns all fields with their numbers, in the order of the bytes.
    pub(super) fn fields(mut self) -> Result<Vec<(u32, Encoded<'a>)>> {
        // A field takes at least two bytes.
        let mut fields = Vec::with_capacity((self.0.len() / 2).min(USUAL_FIELDS));
        while !self.0.is_empty() {
            let (number, wire) = self.tag()?;
            fields.push((number, self.value(wire)?));
        }
        Ok(fields)
    }

    /// Reads the next field. At the end or at an error, it returns `None`.
    pub(super) fn next_field(&mut self) -> Option<(u32, Encoded<'a>)> {
        if self.0.is_empty() {
            return None;
        }
        let (number, wire) = self.tag().ok()?;
        Some((number, self.value(wire).ok()?))
    }

    /// Reads the next field if it is valid and has this number. Otherwise nothing changes.
    pub(super) fn next_value_of(&mut self, wanted: u32) -> Option<Encoded<'a>> {
        let mut ahead = Input(self.0);
        let (_, value) = ahead.next_field().filter(|(number, _)| *number == wanted)?;
        *self = ahead;
        Some(value)
    }

    fn tag(&mut self) -> Result<(u32, u32)> {
        split_tag(self.varint()?)
    }

    pub(super) fn value(&mut self, wire: u32) -> Result<Encoded<'a>> {
        Ok(match wire {
            0 => Encoded::Varint(self.varint()?),
            1 => Encoded::Fixed64(u64::from_le_bytes(self.array()?)),
            2 => {
                let length = usize::try_from(self.varint()?).map_err(|_| early())?;
                Encoded::Bytes(self.0.split_off(..length).ok_or_else(early)?)
            }
            3 => Encoded::Group(self.group()?),
            5 => Encoded::Fixed32(u32::from_le_bytes(self.array()?)),
            _ => return Err(Error::data("a field has no valid type")),
        })
    }

    fn group(&mut self) -> Result<&'a [u8]> {
        let start = self.0;
        let mut depth = 1_usize;
        loop {
            let length = start.len() - self.0.len();
            match self.tag()?.1 {
                3 => depth += 1,
                4 if depth == 1 => return Ok(&start[..length]),
                4 => depth -= 1,
                wire => _ = self.value(wire)?,
            }
        }
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk().ok_or_else(early)?;
        self.0 = rest;
        Ok(*array)
    }

    #[inline]
    pub(super) fn varint(&mut self) -> Result<u64> {
        split_varint(&mut self.0).ok_or_else(|| match self.0.len() {
            ..MAX_VARINT_LENGTH => early(),
            _ => Error::data("an integer is too long"),
        })
    }
}

pub(super) fn early() -> Error {
    Error::data("the record ends too early")
}

impl Encoded<'_> {
    pub(super) fn wire(self) -> u32 {
        match self {
            Self::Varint(_) => 0,
            Self::Fixed64(_) => 1,
            Self::Bytes(_) => 2,
            Self::Group(_) => 3,
            Self::Fixed32(_) => 5,
        }
    }

    /// Appends the value with the tag of a field.
    pub(super) fn write(self, number: u32, bytes: &mut Vec<u8>) {
        tag(number, self.wire(), bytes);
        self.write_untagged(bytes);
    }

    pub(super) fn write_untagged(self, bytes: &mut Vec<u8>) {
        match self {
            Self::Varint(number) => write_varint(number, bytes),
            Self::Fixed64(number) => bytes.extend(number.to_le_bytes()),
            Self::Fixed32(number) => bytes.extend(number.to_le_bytes()),
            Self::Bytes(content) => prefixed(content, bytes),
            Self::Group(content) => bytes.extend(content),
        }
    }
}

pub(super) fn tag(number: u32, wire: u32, bytes: &mut Vec<u8>) {
    write_varint(((number << 3) | wire).into(), bytes);
}

pub(super) fn prefixed(content: &[u8], bytes: &mut Vec<u8>) {
    write_varint(content.len() as u64, bytes);
    bytes.extend(content);
}

/// Returns the number and the wire type of a field.
#[inline]
pub(super) fn split_tag(tag: u64) -> Result<(u32, u32)> {
    let tag = u32::try_from(tag).ok().filter(|tag| tag >> 3 != 0);
    tag.map(|tag| (tag >> 3, tag & 7))
        .ok_or_else(|| Error::data("a field has no valid number"))
}

/// Splits what follows the id of a schema into the message indexes and the message.
pub(crate) fn read_indexes(payload: &[u8]) -> Result<(Vec<usize>, &[u8])> {
    let mut input = Input(payload);
    let invalid = || Error::data("the message indexes are invalid");
    let mut next = || usize::try_from(from_zigzag(input.varint()?)).map_err(|_| invalid());
    let indexes = match next()? {
        // The first message takes one byte.
        0 => vec![0],
        count @ 1..=MAX_DEPTH => (0..count).map(|_| next()).collect::<Result<_>>()?,
        _ => return Err(invalid()),
    };
    Ok((indexes, input.0))
}

pub(crate) fn write_indexes(indexes: &[usize], bytes: &mut Vec<u8>) {
    if *indexes == [0] {
        bytes.push(0);
        return;
    }
    for number in std::iter::once(indexes.len()).chain(indexes.iter().copied()) {
        write_varint((number as u64) << 1, bytes);
    }
}
