//! The primitives of Avro's binary encoding.
//!
//! A length in the bytes is believed only as far as there are bytes. What takes no bytes, such as a
//! record without fields, can be repeated without end; so the values of one record are counted.

use crate::{Error, budget::ValueBudget};
use base::varint::{to_zigzag, write_varint};

type Result<T> = std::result::Result<T, Error>;

/// A position in the bytes of one record.
pub(super) struct Input<'a> {
    bytes: &'a [u8],
    pub(super) at: usize,
    pub(super) budget: ValueBudget,
}

impl<'a> Input<'a> {
    pub(super) fn new(bytes: &'a [u8], at: usize) -> Self {
        Self {
            bytes,
            at,
            budget: ValueBudget::of(bytes),
        }
    }

    /// Returns how many bytes are left.
    pub(super) fn left(&self) -> usize {
        self.bytes.len().saturating_sub(self.at)
    }

    #[inline]
    pub(super) fn count(&mut self, values: usize) -> Result<()> {
        self.budget.spend(values)
    }

    #[inline]
    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        let bytes = self
            .at
            .checked_add(length)
            .and_then(|end| self.bytes.get(self.at..end));
        let bytes = bytes.ok_or_else(|| Error::data("the record ends too early"))?;
        self.at += length;
        Ok(bytes)
    }

    #[inline]
    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(self
            .take(N)?
            .try_into()
            .expect("it has the length that was asked for"))
    }

    #[inline]
    pub(super) fn boolean(&mut self) -> Result<bool> {
        match self.take(1)? {
            [0] => Ok(false),
            [1] => Ok(true),
            other => Err(Error::data(format!("{other:?} is not a boolean"))),
        }
    }

    #[inline]
    pub(super) fn long(&mut self) -> Result<i64> {
        let mut number = 0_u64;
        for shift in (0..70).step_by(7) {
            let byte = self.take(1)?[0];
            number |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed());
            }
        }
        Err(Error::data("an integer is too long"))
    }

    #[inline]
    pub(super) fn int(&mut self) -> Result<i32> {
        i32::try_from(self.long()?).map_err(|_| too_large())
    }

    #[inline]
    pub(super) fn length(&mut self) -> Result<usize> {
        usize::try_from(self.long()?).map_err(|_| Error::data("a length is negative"))
    }

    /// Reads bytes that have their length in front.
    #[inline]
    pub(super) fn prefixed(&mut self) -> Result<&'a [u8]> {
        let length = self.length()?;
        self.take(length)
    }

    #[inline]
    pub(super) fn text(&mut self) -> Result<&'a str> {
        std::str::from_utf8(self.prefixed()?).map_err(|_| Error::data("a string is not UTF-8"))
    }

    /// Reads the index of a symbol or of a branch, of which there are `count`.
    #[inline]
    pub(super) fn index(&mut self, count: usize) -> Result<usize> {
        let number = self.long()?;
        let index = usize::try_from(number).ok().filter(|index| *index < count);
        index.ok_or_else(|| {
            Error::data(format!(
                "an enum or union with {count} members has no member {number}"
            ))
        })
    }

    /// Advances to the next item of an array or a map. `left` counts the items of the block, and
    /// begins as 0.
    #[inline]
    pub(super) fn has_item(&mut self, left: &mut u64) -> Result<bool> {
        if *left == 0 {
            let count = self.long()?;
            if count < 0 {
                // The length in bytes, for readers that want to skip the block.
                self.long()?;
            }
            *left = count.unsigned_abs();
        }
        Ok(left.checked_sub(1).map(|rest| *left = rest).is_some())
    }
}

pub(super) fn too_large() -> Error {
    Error::data("an integer is too large for its type")
}

pub(super) fn long(bytes: &mut Vec<u8>, number: i64) {
    write_varint(to_zigzag(number), bytes);
}

pub(super) fn count(bytes: &mut Vec<u8>, number: usize) {
    long(
        bytes,
        i64::try_from(number).expect("nothing in memory is that long"),
    );
}

pub(super) fn prefixed(bytes: &mut Vec<u8>, content: &[u8]) {
    count(bytes, content.len());
    bytes.extend(content);
}

/// Removes the length from the value of the type `bytes` that begins at `start`.
pub(super) fn remove_length(bytes: &mut Vec<u8>, start: usize) {
    let length = bytes[start..]
        .iter()
        .position(|byte| byte & 0x80 == 0)
        .map_or(0, |last| last + 1);
    bytes.drain(start..start + length);
}

/// Returns a value of the type `bytes` with its length in front.
pub(crate) fn with_length(content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(content.len() + 5);
    prefixed(&mut bytes, content);
    bytes
}

/// Returns the size of the length in front of a payload, if it begins with the length of its rest.
pub(crate) fn size_of_length(payload: &[u8]) -> Option<usize> {
    let size = payload.iter().take(5).position(|byte| byte & 0x80 == 0)? + 1;
    let mut length = Vec::with_capacity(5);
    count(&mut length, payload.len() - size);
    (length == payload[..size]).then_some(size)
}
