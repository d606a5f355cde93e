//! Reads the small files beside a segment: indexes, snapshots of producers, checkpoints.
use crc_fast::CrcAlgorithm::Crc32Iscsi;
use serde::Serialize;
use std::path::Path;

/// An entry of an offset index: the position of a batch in its segment.
#[derive(Debug, PartialEq, Serialize)]
pub struct OffsetEntry {
    /// The last offset of the batch.
    pub offset: i64,
    /// The position of the batch in the segment, in bytes.
    pub position: u32,
}

/// The largest timestamp up to an offset.
#[derive(Debug, PartialEq, Serialize)]
pub struct TimeEntry {
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// The offset of the batch with this timestamp.
    pub offset: i64,
}

/// An aborted transaction.
#[derive(Debug, PartialEq, Serialize)]
pub struct AbortedEntry {
    /// The format version of the entry.
    pub version: i16,
    /// The producer of the transaction.
    pub producer_id: i64,
    /// The offset of its first record.
    pub first_offset: i64,
    /// The offset of its abort marker.
    pub last_offset: i64,
    /// The last stable offset after the abort.
    pub last_stable_offset: i64,
}

/// The state of a producer in a snapshot.
#[derive(Debug, PartialEq, Serialize)]
pub struct Producer {
    /// The id that the cluster gave the producer.
    pub producer_id: i64,
    /// Its current epoch.
    pub producer_epoch: i16,
    /// The sequence number of its last record.
    pub last_sequence: i32,
    /// The offset of its last record.
    pub last_offset: i64,
    /// The distance between the first and the last offset of its last batch.
    pub offset_delta: i32,
    /// The time of its last write, in milliseconds since 1970.
    pub timestamp: i64,
    /// The epoch of the coordinator that wrote its last marker, or -1.
    pub coordinator_epoch: i32,
    /// The first offset of its open transaction, if it has one.
    pub transaction_start_offset: Option<i64>,
}

/// Where a leader epoch begins.
#[derive(Debug, PartialEq, Serialize)]
pub struct EpochEntry {
    /// The leader epoch.
    pub epoch: i32,
    /// The first offset of this epoch.
    pub start_offset: i64,
}

/// A partition's offset in a checkpoint.
#[derive(Debug, PartialEq, Serialize)]
pub struct PartitionOffset {
    /// The name of the topic.
    pub topic: String,
    /// The partition index.
    pub partition: i32,
    /// The offset. Its meaning depends on the checkpoint file.
    pub offset: i64,
}

/// A line of a properties file.
#[derive(Debug, PartialEq, Serialize)]
pub struct Property {
    /// The text before the separator.
    pub key: String,
    /// The text after the separator.
    pub value: String,
}

/// Returns the offset in a file's name.
pub fn base_offset(path: &Path) -> i64 {
    path.file_stem()
        .and_then(|stem| stem.to_str())
        .and_then(|stem| stem.parse().ok())
        .unwrap_or(0)
}

fn int<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N]
        .try_into()
        .expect("the caller has so many bytes")
}

/// Reads an offset index. Kafka fills an index it writes to with zeros behind the last entry; such
/// an entry is the end.
pub fn offset_index(path: &Path, bytes: &[u8]) -> Vec<OffsetEntry> {
    let base = base_offset(path);
    let (entries, _) = bytes.as_chunks::<8>();
    let entries = entries.iter().enumerate().map(|(index, entry)| {
        let relative = u32::from_be_bytes(int(entry, 0));
        let position = u32::from_be_bytes(int(entry, 4));
        (index, relative, position)
    });
    entries
        .take_while(|(index, relative, position)| *index == 0 || *relative != 0 || *position != 0)
        .map(|(_, relative, position)| OffsetEntry {
            offset: base.saturating_add(i64::from(relative)),
            position,
        })
        .collect()
}

/// Reads a time index; like an offset index it ends where zeros begin.
pub fn time_index(path: &Path, bytes: &[u8]) -> Vec<TimeEntry> {
    let base = base_offset(path);
    let (entries, _) = bytes.as_chunks::<12>();
    let entries = entries.iter().enumerate().map(|(index, entry)| {
        (
            index,
            i64::from_be_bytes(int(entry, 0)),
            u32::from_be_bytes(int(entry, 8)),
        )
    });
    entries
        .take_while(|(index, timestamp, relative)| *index == 0 || *timestamp != 0 || *relative != 0)
        .map(|(_, timestamp, relative)| TimeEntry {
            timestamp,
            offset: base.saturating_add(i64::from(relative)),
        })
        .collect()
}

/// Reads the aborted transactions of a segment.
pub fn transaction_index(bytes: &[u8]) -> Vec<AbortedEntry> {
    let field = |entry: &[u8], index: usize| i64::from_be_bytes(int(entry, 2 + 8 * index));
    let entry = |entry: &[u8; 34]| AbortedEntry {
        version: i16::from_be_bytes(int(entry, 0)),
        producer_id: field(entry, 0),
        first_offset: field(entry, 1),
        last_offset: field(entry, 2),
        last_stable_offset: field(entry, 3),
    };
    bytes.as_chunks().0.iter().map(entry).collect()
}

/// Reads the state of producers; the error is worded as Kafka words it.
pub fn producer_snapshot(bytes: &[u8]) -> Result<Vec<Producer>, String> {
    const COUNT_AT: usize = 6;
    const HEADER_LEN: usize = 10;
    const ENTRY_LEN: usize = 46;
    if bytes.len() < HEADER_LEN {
        return Err(format!(
            "{} bytes are too few for a snapshot of producers",
            bytes.len()
        ));
    }

    let version = i16::from_be_bytes(int(bytes, 0));
    if version != 1 {
        let reason = format!("Snapshot contained an unknown file version {version}");
        return Err(format!("Snapshot failed schema validation: {reason}"));
    }

    let stored = u32::from_be_bytes(int(bytes, 2));
    let computed = crc_fast::checksum(Crc32Iscsi, &bytes[COUNT_AT..]);
    if u64::from(stored) != computed {
        return Err(format!(
            "Snapshot is corrupt (CRC is no longer valid). Stored crc: {stored}. Computed crc: \
             {computed}"
        ));
    }

    let count = i32::from_be_bytes(int(bytes, COUNT_AT));
    let entries = &bytes[HEADER_LEN..];
    if usize::try_from(count)
        .ok()
        .and_then(|count| count.checked_mul(ENTRY_LEN))
        != Some(entries.len())
    {
        return Err(format!(
            "{count} producers do not fill {} bytes",
            entries.len()
        ));
    }

    let producer = |entry: &[u8; ENTRY_LEN]| Producer {
        producer_id: i64::from_be_bytes(int(entry, 0)),
        producer_epoch: i16::from_be_bytes(int(entry, 8)),
        last_sequence: i32::from_be_bytes(int(entry, 10)),
        last_offset: i64::from_be_bytes(int(entry, 14)),
        offset_delta: i32::from_be_bytes(int(entry, 22)),
        timestamp: i64::from_be_bytes(int(entry, 26)),
        coordinator_epoch: i32::from_be_bytes(int(entry, 34)),
        transaction_start_offset: Some(i64::from_be_bytes(int(entry, 38)))
            .filter(|offset| *offset >= 0),
    };
    Ok(entries.as_chunks().0.iter().map(producer).collect())
}

/// The lines of a checkpoint below its version and its count, as words.
fn checkpoint<T>(text: &str, entry: impl Fn(&[&str]) -> Option<T>) -> Result<Vec<T>, String> {
    let mut lines = text.lines();
    match lines.next() {
        None => return Ok(Vec::new()),
        Some("0") => {}
        Some(version) => return Err(format!("version `{version}` of a checkpoint is not 0")),
    }

    let count: usize = lines
        .next()
        .unwrap_or("0")
        .parse()
        .map_err(|_| "the number of entries is no number".to_owned())?;
    let parse = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        entry(&words).ok_or_else(|| format!("`{line}` is no entry"))
    };
    let entries: Vec<T> = lines.map(parse).collect::<Result<_, _>>()?;

    if entries.len() != count {
        return Err(format!(
            "{count} entries were announced, {} are there",
            entries.len()
        ));
    }
    Ok(entries)
}

/// Reads `leader-epoch-checkpoint`.
pub fn epoch_checkpoint(text: &str) -> Result<Vec<EpochEntry>, String> {
    checkpoint(text, |words| match words {
        [epoch, start] => Some(EpochEntry {
            epoch: epoch.parse().ok()?,
            start_offset: start.parse().ok()?,
        }),
        _ => None,
    })
}

/// Reads a checkpoint with an offset for each partition.
pub fn offset_checkpoint(text: &str) -> Result<Vec<PartitionOffset>, String> {
    checkpoint(text, |words| match words {
        [topic, partition, offset] => Some(PartitionOffset {
            topic: (*topic).to_owned(),
            partition: partition.parse().ok()?,
            offset: offset.parse().ok()?,
        }),
        _ => None,
    })
}

/// Reads `meta.properties`; and `partition.metadata`, whose lines have a colon.
pub fn properties(text: &str) -> Result<Vec<Property>, String> {
    let properties = config::parse_properties(text).map_err(|error| error.to_string())?;
    Ok(properties
        .into_iter()
        .map(|(key, value)| Property { key, value })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexes_end_where_zeros_begin() {
        let path = Path::new("00000000000000000100.index");
        let bytes = [[0, 0, 0, 5, 0, 0, 0, 9].as_slice(), &[0; 16]].concat();
        assert_eq!(
            offset_index(path, &bytes),
            [OffsetEntry {
                offset: 105,
                position: 9
            }]
        );

        let bytes = [[0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 2].as_slice(), &[0; 12]].concat();
        assert_eq!(
            time_index(path, &bytes),
            [TimeEntry {
                timestamp: 7,
                offset: 102
            }]
        );
    }

    #[test]
    fn checkpoints_are_counted() {
        for (text, expected) in [
            ("", Some(vec![])),
            ("0\n0\n", Some(vec![])),
            (
                "0\n1\n3 42\n",
                Some(vec![EpochEntry {
                    epoch: 3,
                    start_offset: 42,
                }]),
            ),
            ("0\n2\n3 42\n", None),
            ("1\n0\n", None),
            ("0\nx\n", None),
            ("0\n1\n3 42 7\n", None),
        ] {
            assert_eq!(epoch_checkpoint(text).ok(), expected, "{text:?}");
        }

        let offsets = offset_checkpoint("0\n1\nt 3 9\n").unwrap();
        assert_eq!(
            offsets,
            [PartitionOffset {
                topic: "t".to_owned(),
                partition: 3,
                offset: 9
            }]
        );
    }

    #[test]
    fn a_snapshot_that_is_cut_is_said() {
        assert!(producer_snapshot(&[0; 9]).unwrap_err().contains("too few"));
        assert!(
            producer_snapshot(&[0; 10])
                .unwrap_err()
                .contains("version 0")
        );

        let whole = [0, 1, 0x48, 0x67, 0x4b, 0xc7, 0, 0, 0, 0];
        assert_eq!(producer_snapshot(&whole).unwrap(), []);
        let damaged = producer_snapshot(&[0, 1, 0, 0, 0, 7, 0, 0, 0, 0]).unwrap_err();
        assert!(
            damaged.ends_with("Stored crc: 7. Computed crc: 1214729159"),
            "{damaged}"
        );

        let mut more = [0, 1, 0, 0, 0, 0, 0, 0, 0, 1];
        let crc = crc_fast::checksum(Crc32Iscsi, &more[6..]) as u32;
        more[2..6].copy_from_slice(&crc.to_be_bytes());
        assert!(
            producer_snapshot(&more)
                .unwrap_err()
                .contains("1 producers")
        );
    }
}
