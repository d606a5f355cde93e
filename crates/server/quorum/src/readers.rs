//! Pure: which nodes read the log of this controller without a vote, for DescribeQuorum.
use crate::VoterKey;
use base::Offset;
use std::collections::BTreeMap;

/// A node that has not read for so long is forgotten, as in Kafka.
const FORGOTTEN_AFTER_MS: i64 = 5 * 60 * 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reader {
    /// The offset that it has not read yet.
    pub(crate) offset: Offset,
    pub(crate) read_at_ms: i64,
    /// When it last had everything; `-1` if it never had.
    pub(crate) caught_up_at_ms: i64,
}

#[derive(Debug, Default)]
pub(crate) struct Readers(BTreeMap<VoterKey, Reader>);

impl Readers {
    /// Notes that a node reads from `offset` on, while the log ends at `end`.
    pub(crate) fn note(&mut self, key: VoterKey, offset: Offset, end: Offset, now_ms: i64) {
        let before = self.0.get(&key).map_or(-1, |reader| reader.caught_up_at_ms);
        let caught_up_at_ms = if offset >= end { now_ms } else { before };
        self.0.insert(
            key,
            Reader {
                offset,
                read_at_ms: now_ms,
                caught_up_at_ms,
            },
        );
    }

    /// Returns those who have read lately.
    pub(crate) fn list(&mut self, now_ms: i64) -> Vec<(VoterKey, Reader)> {
        self.0
            .retain(|_, reader| now_ms - reader.read_at_ms < FORGOTTEN_AFTER_MS);
        self.0.iter().map(|(key, reader)| (*key, *reader)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::NodeId;
    use uuid::Uuid;

    #[test]
    fn readers_are_known_while_they_read() {
        let key = |id| VoterKey {
            id: NodeId(id),
            directory: Uuid::nil(),
        };
        let reader = |offset, read_at_ms, caught_up_at_ms| Reader {
            offset: Offset(offset),
            read_at_ms,
            caught_up_at_ms,
        };
        let mut readers = Readers::default();
        readers.note(key(4), Offset(5), Offset(9), 100);
        assert_eq!(readers.list(100), [(key(4), reader(5, 100, -1))]);
        readers.note(key(4), Offset(9), Offset(9), 200);
        readers.note(key(4), Offset(9), Offset(12), 300);
        readers.note(key(5), Offset(12), Offset(12), 400);
        assert_eq!(
            readers.list(400),
            [
                (key(4), reader(9, 300, 200)),
                (key(5), reader(12, 400, 400))
            ]
        );
        assert_eq!(
            readers.list(300 + FORGOTTEN_AFTER_MS),
            [(key(5), reader(12, 400, 400))]
        );
    }
}
