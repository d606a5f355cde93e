//! A file as a `FileDescriptorProto`, in which Confluent's clients for Python and .NET send and
//! fetch schemas.
//!
//! The numbers of fields in these modules are those of `google/protobuf/descriptor.proto`. Custom
//! options other than Confluent's are left out in both directions, as its registry does.

mod options;
mod read;
mod write;

pub(super) use self::{options::has_value_first, read::read, write::write};

use super::wire::{Encoded, Input};
use crate::Error;

/// The fields of an encoded message.
struct Decoded<'a>(Vec<(u32, Encoded<'a>)>);

impl<'a> Decoded<'a> {
    fn new(bytes: &'a [u8]) -> Result<Self, Error> {
        Input(bytes).fields().map(Self)
    }

    fn all(&self, number: u32) -> impl Iterator<Item = Encoded<'a>> {
        self.0
            .iter()
            .filter(move |(known, _)| *known == number)
            .map(|(_, value)| *value)
    }

    fn parts(&self, number: u32) -> impl Iterator<Item = &'a [u8]> {
        self.all(number).filter_map(|value| {
            if let Encoded::Bytes(part) = value {
                Some(part)
            } else {
                None
            }
        })
    }

    fn texts(&self, number: u32) -> impl Iterator<Item = String> {
        self.parts(number)
            .map(|part| String::from_utf8_lossy(part).into_owned())
    }

    fn text(&self, number: u32) -> Option<String> {
        self.texts(number).last()
    }

    /// Returns the values of an `int32`, packed or not.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "Protobuf cuts integers that are too long"
    )]
    fn integers(&self, number: u32) -> Vec<i32> {
        let mut values: Vec<Encoded<'a>> = self.all(number).collect();
        for mut packed in self.parts(number).map(Input) {
            values.extend(std::iter::from_fn(|| packed.value(0).ok()));
        }
        values
            .into_iter()
            .filter_map(|it| {
                if let Encoded::Varint(it) = it {
                    Some(it as i32)
                } else {
                    None
                }
            })
            .collect()
    }

    fn integer(&self, number: u32) -> Option<i32> {
        self.integers(number).pop()
    }

    fn messages(&self, number: u32) -> Result<Vec<Self>, Error> {
        self.parts(number).map(Self::new).collect()
    }
}

/// A message that is being encoded.
#[derive(Default)]
struct Encoder(Vec<u8>);

impl Encoder {
    /// Begins a message whose first field is its name.
    fn named(name: &str) -> Self {
        let mut encoder = Self::default();
        encoder.text(1, name);
        encoder
    }

    fn text(&mut self, number: u32, text: &str) {
        Encoded::Bytes(text.as_bytes()).write(number, &mut self.0);
    }

    fn integer(&mut self, number: u32, value: i32) {
        Encoded::Varint(i64::from(value).cast_unsigned()).write(number, &mut self.0);
    }

    fn message(&mut self, number: u32, message: &Self) {
        Encoded::Bytes(&message.0).write(number, &mut self.0);
    }
}
