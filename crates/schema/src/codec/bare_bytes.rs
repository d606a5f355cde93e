//! Decides whether a whole Avro key or value of bytes or a decimal has its length in front.
//!
//! The release with data format 2 wrote that length, and Confluent's serializers do not. Without a
//! setting, a record is read in the only form that it can have. One that fits both forms is an
//! error, unless all records of its schema so far had no length: about one in 256 of those begins
//! with its own length by chance.
use super::{Codec, Form};
use crate::{
    Error, SchemaId, avro,
    data::{Decimal, Logical, Schema},
};
use std::{
    collections::HashMap,
    sync::{Mutex, Once, PoisonError},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Length {
    Absent,
    Present,
    Unknown,
}

/// Remembers what the records of each schema have shown.
#[derive(Debug)]
pub(super) struct Detector {
    seen: Mutex<HashMap<SchemaId, Length>>,
    warning: Once,
}

impl Default for Detector {
    fn default() -> Self {
        Self {
            seen: Mutex::default(),
            warning: Once::new(),
        }
    }
}

const ADVICE: &str = "Set the converter's `mainstem.bytes.with.length` to true if Mainstem with data format 2 \
     wrote the topic, and to false otherwise. In a program, use `bytes_with_length` or \
     `bytes_without_length`";

impl Detector {
    fn has_length(&self, id: SchemaId, found: Length) -> Result<bool, Error> {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let doubt = || format!("a record with the Avro schema {id} may have its length in front");
        match found {
            Length::Absent => _ = seen.entry(id).or_insert(found),
            Length::Present => _ = seen.insert(id, found),
            Length::Unknown if seen.get(&id) == Some(&Length::Absent) => {
                self.warning.call_once(|| {
                    tracing::warn!(
                        "{}, and is read without one, like those before it. {ADVICE}",
                        doubt()
                    );
                });
            }
            Length::Unknown => return Err(Error::Setting(format!("{}. {ADVICE}", doubt()))),
        }
        Ok(found == Length::Present)
    }
}

impl Codec {
    /// Returns how many bytes in front of a payload are no part of its value.
    pub(super) fn length_to_skip(
        &self,
        form: &Form,
        id: SchemaId,
        payload: &[u8],
    ) -> Result<usize, Error> {
        if !form.is_bare_bytes()
            || (self.mapping.bytes_without_length && !self.mapping.bytes_with_length)
        {
            return Ok(0);
        }
        let size = avro::size_of_length(payload);
        let found = || size.map_or(Length::Absent, |size| examine(form.schema(), payload, size));
        let has_length =
            self.mapping.bytes_with_length || self.bare_bytes.has_length(id, found())?;
        Ok(size.filter(|_| has_length).unwrap_or(0))
    }
}

/// Examines a payload whose first `size` bytes are the length of its rest.
fn examine(schema: &Schema, payload: &[u8], size: usize) -> Length {
    if !matches!(schema.logical(), Some(Logical::Decimal { .. })) {
        return Length::Unknown;
    }
    let whole = Decimal::from_signed_bytes(payload, 0);
    let rest = Decimal::from_signed_bytes(&payload[size..], 0);

    // That release wrote at least one byte, and never more than the number needs.
    if rest.to_signed_bytes() != payload[size..] {
        return Length::Absent;
    }

    match schema
        .parameter(avro::PRECISION)
        .and_then(|digits| digits.parse::<usize>().ok())
    {
        Some(digits) if rest.precision() <= digits && digits < whole.precision() => Length::Present,
        _ => Length::Unknown,
    }
}

impl Form {
    pub(super) fn is_bare_bytes(&self) -> bool {
        match self {
            Self::Avro(avro) => avro.is_bare_bytes(),
            Self::Resolved(_, resolver) => resolver.reads_bare_bytes(),
            Self::Json(..) | Self::Protobuf(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Mapping, Options,
        data::Value,
        registry::{Format, Memory},
    };
    use std::sync::Arc;

    /// Reads the payloads in order. `None` stands for the error that names the setting.
    #[track_caller]
    fn check(schema: Schema, mapping: Mapping, records: &[(&[u8], Option<Value>)]) {
        let registry = Arc::new(Memory::default());
        let codec =
            Codec::new(registry, Format::Avro, false, Options::default()).with_mapping(mapping);
        codec.register("t", &schema.into()).unwrap();
        for (payload, expected) in records {
            let read = match codec.decode(&[&[0, 0, 0, 0, 1], *payload].concat().into()) {
                Err(Error::Setting(text)) if text.contains("mainstem.bytes.with.length") => None,
                read => Some(read.unwrap().value),
            };
            assert_eq!(read, *expected, "{payload:?}");
        }
    }

    #[test]
    fn bytes_that_fit_both_forms_need_a_setting_or_other_records() {
        let doubtful = &[4, 7, 7][..];
        let unset = Mapping::default();
        let whole = |payload: &'static [u8]| (payload, Some(Value::from(payload)));
        check(
            Schema::bytes(),
            unset,
            &[(doubtful, None), (doubtful, None)],
        );
        check(Schema::bytes(), unset, &[whole(&[7, 7]), whole(doubtful)]);
        check(
            Schema::bytes(),
            Mapping {
                bytes_without_length: true,
                ..unset
            },
            &[whole(doubtful)],
        );
    }

    #[test]
    fn the_precision_of_a_decimal_can_show_its_form() {
        let schema = || Schema::decimal(2).with_parameter(avro::PRECISION, "4");
        let unset = Mapping::default();
        let cents = |cents| Some(Value::from(Decimal::new(cents, 2)));
        check(schema(), unset, &[(&[2, 5], None)]);
        check(schema(), unset, &[(&[0], cents(0)), (&[2, 5], cents(517))]);
        check(
            schema(),
            unset,
            &[
                (&[4, 4, 210], cents(1234)),
                (&[4, 210], cents(1234)),
                (&[2, 5], None),
            ],
        );
    }

    #[test]
    fn whole_avro_bytes_have_a_length_on_request() {
        let registry = Arc::new(Memory::default());
        let schema = Arc::new(Schema::bytes());
        let plain = Codec::new(registry.clone(), Format::Avro, true, Options::default());
        let mapping = Mapping {
            bytes_with_length: true,
            ..Mapping::default()
        };
        let earlier =
            Codec::new(registry, Format::Avro, true, Options::default()).with_mapping(mapping);

        for (size, length) in [(0, &[0][..]), (3, &[6]), (64, &[0x80, 1])] {
            let value = Value::from(vec![7_u8; size]);
            let written = earlier.encode("t", &schema, &value).unwrap();
            assert_eq!(
                written,
                [&[0, 0, 0, 0, 1][..], length, &vec![7; size]].concat()
            );
            assert_eq!(earlier.decode(&written.into()).unwrap().value, value);
            let written = plain.encode("t", &schema, &value).unwrap();
            assert_eq!(written.len(), 5 + size);
            assert_eq!(earlier.decode(&written.into()).unwrap().value, value);
        }
    }
}
