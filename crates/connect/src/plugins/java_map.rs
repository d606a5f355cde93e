//! Pure: the file in which Kafka Connect's standalone worker keeps the offsets of sources: a
//! `HashMap<byte[], byte[]>` in Java's serialization.
//!
//! Only what Java writes for such a map is understood. The order of the entries has no meaning.

use crate::{Error, Result};

/// The stream's magic and version, and the class `java.util.HashMap` with its two fields.
const MAP: &[u8] =
    b"\xac\xed\x00\x05\x73\x72\x00\x11java.util.HashMap\x05\x07\xda\xc1\xc3\x16\x60\xd1\x03\x00\x02\
    F\x00\x0aloadFactorI\x00\x09thresholdxp";
/// An array of a class that follows: `byte[]`.
const FIRST_ARRAY: &[u8] =
    b"\x75\x72\x00\x02[B\xac\xf3\x17\xf8\x06\x08\x54\xe0\x02\x00\x00\x78\x70";
/// An array of the class that was written as the third thing in the stream: `byte[]` again.
const NEXT_ARRAY: &[u8] = b"\x75\x71\x00\x7e\x00\x02";
/// A null.
const NULL: u8 = 0x70;
/// Java's default, 0.75.
const LOAD_FACTOR: [u8; 4] = [0x3f, 0x40, 0, 0];
/// Eight bytes of data that belong to no field.
const BLOCK: [u8; 2] = [0x77, 8];
const END: u8 = 0x78;

/// A key and its value, which can be null.
type Entry = (Vec<u8>, Option<Vec<u8>>);

/// Returns the entries of a map.
pub(crate) fn read(bytes: &[u8]) -> Result<Vec<Entry>> {
    let mut reader = Reader {
        rest: bytes,
        has_class: false,
        ends_early: false,
    };
    let entries = reader.map();
    entries.ok_or_else(|| {
        if reader.ends_early {
            let length = bytes.len();
            return Error::new(format!(
                "the file was cut off after {length} bytes; bring back a copy, or delete it so \
                 that all sources begin anew"
            ));
        }
        let at = bytes.len() - reader.rest.len();
        Error::new(format!(
            "this is no file of source offsets that Kafka Connect wrote: byte {at} is unexpected"
        ))
    })
}

struct Reader<'a> {
    rest: &'a [u8],
    has_class: bool,
    /// Whether the bytes end where more must come.
    ends_early: bool,
}

impl<'a> Reader<'a> {
    fn map(&mut self) -> Option<Vec<Entry>> {
        self.skip(MAP)?;
        let _load_factor_and_threshold = self.take(8)?;
        self.skip(&BLOCK)?;
        let _capacity = self.take(4)?;
        let size = self.number()?;
        let mut entries = Vec::new();
        for _ in 0..size {
            entries.push((self.array()??, self.array()?));
        }
        self.skip(&[END])?;
        self.rest.is_empty().then_some(entries)
    }

    /// The inner `None` is a null.
    fn array(&mut self) -> Option<Option<Vec<u8>>> {
        if self.rest.first() == Some(&NULL) {
            self.rest = &self.rest[1..];
            return Some(None);
        }
        self.skip(if self.has_class {
            NEXT_ARRAY
        } else {
            FIRST_ARRAY
        })?;
        self.has_class = true;
        let length = self.number()?;
        Some(Some(self.take(length)?.to_vec()))
    }

    fn skip(&mut self, expected: &[u8]) -> Option<()> {
        self.ends_early = expected.len() > self.rest.len() && expected.starts_with(self.rest);
        self.rest = self.rest.strip_prefix(expected)?;
        Some(())
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.ends_early = length > self.rest.len();
        let (taken, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(taken)
    }

    fn number(&mut self) -> Option<usize> {
        let bytes = self.take(4)?.try_into().ok()?;
        usize::try_from(i32::from_be_bytes(bytes)).ok()
    }
}

/// Writes a map as Java does.
pub(crate) fn write<'a>(entries: impl ExactSizeIterator<Item = (&'a [u8], &'a [u8])>) -> Vec<u8> {
    let number = |number: usize| {
        i32::try_from(number)
            .expect("the offsets of a source are few")
            .to_be_bytes()
    };
    let size = entries.len();

    // The smallest capacity that Java chooses for so many entries.
    let capacity = (size + size / 3 + 1).next_power_of_two().max(16);
    let mut bytes = MAP.to_vec();
    bytes.extend(LOAD_FACTOR);
    bytes.extend(number(capacity / 4 * 3));
    bytes.extend(BLOCK);
    bytes.extend(number(capacity));
    bytes.extend(number(size));

    let mut class = FIRST_ARRAY;
    for part in entries.flat_map(|(key, value)| [key, value]) {
        bytes.extend(class);
        bytes.extend(number(part.len()));
        bytes.extend(part);
        class = NEXT_ARRAY;
    }

    bytes.push(END);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by Apache Kafka Connect 4.3.1. The names of the files in it were made shorter.
    const WRITTEN_BY_KAFKA: &[u8] = include_bytes!("../../tests/data/connect.offsets");

    #[test]
    fn kafkas_file_is_understood_and_written_alike() {
        let entries = read(WRITTEN_BY_KAFKA).unwrap();
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let texts: Vec<_> = entries
            .iter()
            .map(|(key, value)| (text(key), text(value.as_ref().unwrap())))
            .collect();
        assert_eq!(texts.len(), 3);
        assert_eq!(
            texts[1],
            (
                "[\"s2\",{\"filename\":\"/data/in.txt\"}]".to_owned(),
                "{\"position\":13}".to_owned()
            )
        );

        let entries = entries
            .iter()
            .map(|(key, value)| (&key[..], value.as_deref().unwrap()));
        assert_eq!(
            write(entries.collect::<Vec<_>>().into_iter()),
            WRITTEN_BY_KAFKA
        );
    }

    #[test]
    fn other_bytes_are_an_error() {
        assert!(read(b"").is_err());
        for length in 0..WRITTEN_BY_KAFKA.len() {
            assert!(read(&WRITTEN_BY_KAFKA[..length]).is_err(), "{length}");
        }
        let mut longer = WRITTEN_BY_KAFKA.to_vec();
        longer.push(0);
        assert!(read(&longer).is_err());
        assert_eq!(read(&write([].into_iter())).unwrap(), []);
    }
}
