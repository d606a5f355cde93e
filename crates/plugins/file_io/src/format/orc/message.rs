//! Pure: the Protobuf messages in which ORC has its metadata.

use super::{Result, damaged};

/// A message whose fields are known to be whole.
#[derive(Clone, Copy)]
pub(super) struct Message<'a>(&'a [u8]);

enum Field<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl<'a> Message<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self> {
        let mut rest = Self(bytes);
        while !rest.0.is_empty() {
            rest.field()
                .ok_or_else(|| damaged("its metadata is no Protobuf"))?;
        }
        Ok(Self(bytes))
    }

    /// Returns an integer, which is 0 if it is absent.
    pub(super) fn number(mut self, wanted: u64) -> u64 {
        let found = std::iter::from_fn(|| self.field()).find(|(number, _)| *number == wanted);
        if let Some((_, Field::Number(value))) = found {
            value
        } else {
            0
        }
    }

    /// Returns the strings or messages of a field.
    pub(super) fn parts(mut self, wanted: u64) -> impl Iterator<Item = &'a [u8]> {
        std::iter::from_fn(move || self.field()).filter_map(move |field| match field {
            (number, Field::Bytes(bytes)) if number == wanted => Some(bytes),
            _ => None,
        })
    }

    /// Returns the integers of a repeated field, whether it is packed or not.
    pub(super) fn numbers(mut self, wanted: u64) -> impl Iterator<Item = u64> {
        let mut packed = Self(&[]);
        std::iter::from_fn(move || {
            while packed.0.is_empty() {
                match self.field()? {
                    (number, _) if number != wanted => {}
                    (_, Field::Number(value)) => return Some(value),
                    (_, Field::Bytes(bytes)) => packed = Self(bytes),
                }
            }
            packed.varint()
        })
    }

    fn field(&mut self) -> Option<(u64, Field<'a>)> {
        let tag = self.varint()?;
        let length = match tag & 7 {
            0 => return Some((tag >> 3, Field::Number(self.varint()?))),
            1 => 8,
            2 => self.varint()?.try_into().ok()?,
            5 => 4,
            _ => return None,
        };
        Some((tag >> 3, Field::Bytes(self.0.split_off(..length)?)))
    }

    fn varint(&mut self) -> Option<u64> {
        crate::format::split_varint(&mut self.0)
    }
}
