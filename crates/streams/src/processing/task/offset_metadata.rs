//! Pure: the text that is committed with an offset. It has the largest timestamp of the partition
//! so far, so that time goes on where it was when a task moves, and up to where closed windows were
//! sent, so that they are not sent again. The bytes are those of Kafka Streams. It passes over the
//! entries for clocks, which it does not store.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::{Buf as _, BufMut as _};

const VERSION: u8 = 2;
/// Stands before the name of a clock. No store can have it in its name.
const CLOCK: char = '@';
const RETENTION: char = '#';
const SKIPPED: char = '!';
/// What fits into the default of `offset.metadata.max.bytes` as Base64. A broker refuses a commit
/// with more.
const MAX_BYTES: usize = 4096 / 4 * 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OffsetMetadata {
    /// -1 if it is not known.
    pub(crate) time: i64,
    /// The stores whose closed windows are sent, with the time before which all have been.
    pub(crate) closed: Vec<(String, i64)>,
    /// Times by the names of their [`TimeEntry`]. Those for which the text has no room are left
    /// out.
    pub(crate) clocks: Vec<(String, i64)>,
}

/// What an entry of [`OffsetMetadata::clocks`] means. Earlier releases know only the first kind,
/// and pass over the others.
#[derive(Clone, Copy)]
pub(crate) enum TimeEntry<'a> {
    /// The stream time of a clock.
    StreamTime(&'a str),
    /// Its largest timestamp, if that is later.
    Latest(&'a str),
    /// The time by which the entries of a store expire, in a task that waits for watermarks.
    Retention(&'a str),
    /// The earliest timestamp of the results that wait in the task.
    Pending,
    /// Present if the task gives results other timestamps than their inputs have.
    RetimedResults,
    /// Present if the partition's time is not that of its records' timestamps.
    RetimedInput,
    /// No time, but a count of the records that the task has skipped.
    Skipped(&'a str),
    /// When the task last found a loss of input or of its position, by the wall clock.
    LastLoss,
    /// How much earlier than their records the retimed results can be, if that is known.
    ResultLag,
    /// Present until the task has closed its windows up to its [`Cut`](crate::Cut).
    BeforeCut,
    /// No time, but the fingerprint of the topic that the offset belongs to.
    Log,
    /// What `mainstem mirror finish --force` renames [`Self::Log`] to.
    ForcedLog,
    /// No time, but how often the outputs were restored from a backup. Absent for none.
    OutputRestores,
}

impl TimeEntry<'_> {
    pub(crate) fn name(self) -> String {
        match self {
            Self::StreamTime(clock) => clock.to_owned(),
            Self::Latest(clock) => format!(">{clock}"),
            Self::Retention(store) => format!("{RETENTION}{store}"),
            Self::Pending => "<".to_owned(),
            Self::RetimedResults => "~out".to_owned(),
            Self::RetimedInput => "~in".to_owned(),
            Self::LastLoss => "~lost".to_owned(),
            Self::ResultLag => "~lag".to_owned(),
            Self::Log => "~log".to_owned(),
            Self::ForcedLog => "~frc".to_owned(),
            Self::OutputRestores => "~res".to_owned(),
            Self::BeforeCut => "~cut".to_owned(),
            Self::Skipped(name) => format!("{SKIPPED}{name}"),
        }
    }
}

impl OffsetMetadata {
    pub(crate) fn get(&self, entry: TimeEntry<'_>) -> Option<i64> {
        let wanted = entry.name();
        self.clocks
            .iter()
            .find(|(name, _)| *name == wanted)
            .map(|(_, time)| *time)
    }

    /// The clocks that have a [`TimeEntry::StreamTime`], with its time.
    pub(crate) fn stream_times(&self) -> impl Iterator<Item = (&str, i64)> {
        let entries = self
            .clocks
            .iter()
            .map(|(name, time)| (name.as_str(), *time));
        entries.filter(|(name, _)| !name.starts_with(['>', '<', '~', RETENTION, SKIPPED]))
    }

    /// The stores that have a [`TimeEntry::Retention`], with its time.
    pub(crate) fn retention_times(&self) -> impl Iterator<Item = (&str, i64)> {
        self.clocks
            .iter()
            .filter_map(|(name, time)| Some((name.strip_prefix(RETENTION)?, *time)))
    }

    /// The counts of [`TimeEntry::Skipped`], with their names.
    pub(crate) fn skipped_records(&self) -> impl Iterator<Item = (&str, u64)> {
        self.clocks
            .iter()
            .filter_map(|(name, count)| Some((name.strip_prefix(SKIPPED)?, count.cast_unsigned())))
    }

    pub(crate) fn encode(&self) -> String {
        let mut entries = self.closed.clone();
        let size = |name: &str| 4 + name.len() + 8;
        let mut length = 1 + 8 + 4 + entries.iter().map(|(name, _)| size(name)).sum::<usize>();
        let clocks = self
            .clocks
            .iter()
            .map(|(name, time)| (format!("{CLOCK}{name}"), *time));
        entries.extend(clocks.take_while(|(name, _)| {
            length += size(name);
            length <= MAX_BYTES
        }));

        let mut bytes = vec![VERSION];
        bytes.put_i64(self.time);
        if !entries.is_empty() {
            bytes.put_i32(i32::try_from(entries.len()).unwrap_or(i32::MAX));
        }

        for (name, time) in &entries {
            bytes.put_i32(i32::try_from(name.len()).unwrap_or(i32::MAX));
            bytes.put_slice(name.as_bytes());
            bytes.put_i64(*time);
        }
        STANDARD.encode(bytes)
    }

    /// What such a text says, as far as it can be read.
    pub(crate) fn decode(text: &str) -> Self {
        let bytes = STANDARD.decode(text).unwrap_or_default();
        let mut position = Self {
            time: -1,
            closed: Vec::new(),
            clocks: Vec::new(),
        };
        let Some((1..=VERSION, mut rest)) = bytes.split_first() else {
            return position;
        };

        position.time = rest.try_get_i64().unwrap_or(-1);
        for _ in 0..rest.try_get_i32().unwrap_or(0) {
            let Some((name, time)) = read_entry(&mut rest) else {
                break;
            };
            match name.strip_prefix(CLOCK) {
                Some(name) => position.clocks.push((name.to_owned(), time)),
                None => position.closed.push((name, time)),
            }
        }
        position
    }
}

fn read_entry(bytes: &mut &[u8]) -> Option<(String, i64)> {
    let length = usize::try_from(bytes.try_get_i32().ok()?).ok()?;
    let store = String::from_utf8(bytes.split_off(..length)?.to_vec()).ok()?;
    Some((store, bytes.try_get_i64().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(time: i64, closed: Vec<(String, i64)>) -> OffsetMetadata {
        OffsetMetadata {
            time,
            closed,
            clocks: Vec::new(),
        }
    }

    #[test]
    fn clocks_are_kept_as_far_as_a_broker_takes_them() {
        let clocks: Vec<_> = (0..200)
            .map(|number| (format!("store-{number:03}"), number))
            .collect();
        let closed = vec![("store-000".to_owned(), 7)];
        let text = OffsetMetadata {
            time: 9,
            closed: closed.clone(),
            clocks: clocks.clone(),
        }
        .encode();
        assert!(text.len() <= 4096);
        assert_eq!(
            OffsetMetadata::decode(&text),
            OffsetMetadata {
                time: 9,
                closed,
                clocks: clocks[..138].to_vec()
            }
        );
    }

    #[test]
    fn positions_are_those_of_java() {
        assert_eq!(position(1, Vec::new()).encode(), "AgAAAAAAAAAB");
        for time in [-1, 0, 1_700_000_000_000] {
            for closed in [
                Vec::new(),
                vec![("minutes".to_owned(), 7), ("hours".to_owned(), time)],
            ] {
                let position = position(time, closed);
                assert_eq!(OffsetMetadata::decode(&position.encode()), position);
            }
        }

        for text in ["", "?", "Ag==", "CQAAAAAAAAAB"] {
            assert_eq!(
                OffsetMetadata::decode(text),
                position(-1, Vec::new()),
                "{text}"
            );
        }

        // The second entry is missing, and the length of the first is wrong.
        let [cut, long] = [
            &[0, 0, 0, 2, 0, 0, 0, 1, b'a', 0, 0, 0, 0, 0, 0, 0, 5][..],
            &[0, 0, 0, 1, 9, 9, 9, 9],
        ]
        .map(|rest| {
            OffsetMetadata::decode(
                &STANDARD.encode([&[2, 0, 0, 0, 0, 0, 0, 0, 3][..], rest].concat()),
            )
        });
        assert_eq!(cut, position(3, vec![("a".to_owned(), 5)]));
        assert_eq!(long, position(3, Vec::new()));
    }
}
