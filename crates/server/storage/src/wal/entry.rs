//! The format of the write-ahead log. `docs/reference/storage.md` describes it field by field.
//!
//! Each entry begins with the marker of its file, a random number that is also in the file's name.
//! So a reader finds the next entry after a damaged one, and takes neither a producer's bytes nor
//! those of an earlier file for an entry.
use crate::{batch_check::crc32c, names};
use base::{Offset, TopicId};
use bytes::{Buf, BufMut, Bytes};
use std::path::{Path, PathBuf};
use uuid::Uuid;

const VERSION: u8 = 1;
/// Marker, length and checksum.
const FRAME_LEN: usize = 8 + 4 + 4;
/// Version, topic id, base offset, position, and the length of the folder's name.
const FIELDS_LEN: usize = 1 + 16 + 8 + 4 + 2;

/// `mainstem-NUMBER-MARKER.wal`
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileName {
    pub(super) number: u64,
    pub(super) marker: u64,
}

impl FileName {
    pub(super) fn random(number: u64) -> Self {
        // This half of a UUID is never zero, as unwritten bytes are.
        Self {
            number,
            marker: Uuid::new_v4().as_u64_pair().1,
        }
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        let (number, marker) = name
            .strip_prefix("mainstem-")?
            .strip_suffix(".wal")?
            .split_once('-')?;
        let parsed = Self {
            number: number.parse().ok()?,
            marker: u64::from_str_radix(marker, 16).ok()?,
        };
        (parsed.path_in(Path::new("")) == Path::new(name)).then_some(parsed)
    }

    pub(super) fn path_in(self, directory: &Path) -> PathBuf {
        directory.join(format!("mainstem-{}-{:016x}.wal", self.number, self.marker))
    }
}

/// Whole batches, and where they lie in a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The name of the log's folder.
    pub(crate) folder: String,
    pub(crate) topic_id: Option<TopicId>,
    /// The base offset of the segment.
    pub(crate) base: Offset,
    pub(crate) position: u32,
    pub(crate) batches: Bytes,
}

impl Entry {
    pub(super) fn encoded_len(&self) -> usize {
        FRAME_LEN + FIELDS_LEN + self.folder.len() + self.batches.len()
    }

    pub(super) fn encode(&self, marker: u64, bytes: &mut Vec<u8>) {
        bytes.put_u64(marker);
        bytes.put_u32(u32::try_from(self.encoded_len() - FRAME_LEN).expect("an entry is small"));
        bytes.put_u32(0);
        let body = bytes.len();
        bytes.put_u8(VERSION);
        bytes.put_u128(self.topic_id.map_or(0, |id| id.0.as_u128()));
        bytes.put_i64(self.base.0);
        bytes.put_u32(self.position);
        bytes.put_u16(u16::try_from(self.folder.len()).expect("a file name is short"));
        bytes.put_slice(self.folder.as_bytes());
        bytes.put_slice(&self.batches);
        let crc = crc32c(&bytes[body..]);
        bytes[body - 4..body].copy_from_slice(&crc.to_be_bytes());
    }

    fn decode(mut body: Bytes) -> Option<Self> {
        body.try_get_u8()
            .ok()
            .filter(|version| *version == VERSION)?;
        let topic_id = Some(body.try_get_u128().ok()?).filter(|id| *id != 0);
        let base = Offset(body.try_get_i64().ok()?);
        let position = body.try_get_u32().ok()?;
        let length = usize::from(body.try_get_u16().ok()?);
        let folder = str::from_utf8(body.get(..length)?).ok()?.to_owned();
        let batches = body.slice(length..);
        let is_possible = names::parse_log_folder(&folder).is_some()
            && i32::try_from(u64::from(position) + batches.len() as u64).is_ok();
        let topic_id = topic_id.map(|id| TopicId(Uuid::from_u128(id)));
        is_possible.then_some(Self {
            folder,
            topic_id,
            base,
            position,
            batches,
        })
    }
}

/// What a reader finds next in a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Item {
    Entry(Entry),
    /// Bytes from this position on that are no entry, and that an entry follows. What is unreadable
    /// at the end of a file is a torn write.
    Unreadable(usize),
    /// An entry at this position that matches its checksum, and that this version cannot have
    /// written.
    Unknown(usize),
}

/// Reads all of a file.
pub(super) fn read(marker: u64, file: &Bytes) -> impl Iterator<Item = Item> {
    let mut at = 0;
    std::iter::from_fn(move || {
        // Most of a spare file can be without entries.
        let (found, body) = memchr::memchr_iter(marker.to_be_bytes()[0], &file[at..])
            .find_map(|skipped| Some((at + skipped, body_at(marker, file, at + skipped)?)))?;
        if found > at {
            return Some(Item::Unreadable(std::mem::replace(&mut at, found)));
        }
        at += FRAME_LEN + body.len();
        Some(Entry::decode(body).map_or(Item::Unknown(found), Item::Entry))
    })
}

fn body_at(marker: u64, file: &Bytes, at: usize) -> Option<Bytes> {
    let mut rest = file[at..].strip_prefix(&marker.to_be_bytes())?;
    let length = rest.try_get_u32().ok()?;
    let crc = rest.try_get_u32().ok()?;
    let body = rest
        .get(..length as usize)
        .filter(|body| !body.is_empty() && crc32c(body) == crc)?;
    Some(file.slice_ref(body))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARKER: u64 = 0x8122_3344_5566_7788;

    fn entry(batches: &[u8]) -> Entry {
        let folder = "t-0".to_owned();
        let batches = Bytes::copy_from_slice(batches);
        Entry {
            folder,
            topic_id: Some(TopicId(Uuid::from_u128(7))),
            base: Offset(5),
            position: 9,
            batches,
        }
    }

    fn encoded(marker: u64, entries: &[Entry]) -> Vec<u8> {
        let mut bytes = Vec::new();
        entries
            .iter()
            .for_each(|entry| entry.encode(marker, &mut bytes));
        bytes
    }

    fn items(bytes: Vec<u8>) -> Vec<Item> {
        read(MARKER, &bytes.into()).collect()
    }

    #[test]
    fn the_format_stays() {
        let body = [
            &[1][..],
            &7_u128.to_be_bytes(),
            &[0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 9, 0, 3],
            b"t-0ab",
        ]
        .concat();

        let frame = [
            &MARKER.to_be_bytes()[..],
            &[0, 0, 0, 36],
            &crc32c(&body).to_be_bytes(),
        ]
        .concat();
        assert_eq!(encoded(MARKER, &[entry(b"ab")]), [frame, body].concat());
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);

        let name = FileName::parse("mainstem-12-8122334455667788.wal");
        assert_eq!(
            name,
            Some(FileName {
                number: 12,
                marker: MARKER
            })
        );
        assert_eq!(
            FileName::parse("mainstem-12-8122334455667788.wal.set-aside"),
            None
        );
    }

    #[test]
    fn a_changed_byte_costs_one_entry() {
        let entries = [entry(b"a"), entry(b"b"), entry(b"c")];
        let length = entries[0].encoded_len();
        for at in 0..3 * length {
            let mut bytes = encoded(MARKER, &entries);
            bytes[at] ^= 0x10;
            bytes.resize(4 * length, 0);
            let mut expected = Vec::from(entries.clone().map(Item::Entry));
            expected[at / length] = Item::Unreadable(at / length * length);
            expected.truncate(if at / length == 2 { 2 } else { 3 });
            assert_eq!(items(bytes), expected, "{at}");
        }
    }

    #[test]
    fn a_record_that_looks_like_an_entry_is_none() {
        let mut bytes = encoded(MARKER, &[entry(&encoded(MARKER + 1, &[entry(b"forged")]))]);
        bytes[..FRAME_LEN].fill(0);
        assert_eq!(items(bytes), []);
    }

    #[test]
    fn an_entry_stays_within_its_directory_and_its_segment() {
        for odd in [
            Entry {
                folder: "../t-0".to_owned(),
                ..entry(b"a")
            },
            Entry {
                position: u32::MAX,
                ..entry(b"a")
            },
        ] {
            assert_eq!(items(encoded(MARKER, &[odd])), [Item::Unknown(0)]);
        }
    }
}
