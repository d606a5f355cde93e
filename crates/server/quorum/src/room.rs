//! Decides which changes are still possible on a machine that has no room left, or cannot open
//! another file.
//!
//! What makes room must be possible then: deleting topics, keeping records for a shorter time. So
//! must a start. For these some room is kept free behind the metadata log. Whatever makes something
//! new is refused, before it is decided.
use crate::disk::{Shortage, shortage};
use metadata::Record;
use std::io;

/// New things are made only while the disk has so much free.
const MIN_FREE_BYTES: u64 = 1 << 20;
/// What an empty log takes: its folder and a few files of one block each.
const BYTES_OF_A_LOG: u64 = 32 << 10;

/// What a batch of decisions may still use.
pub(crate) struct SpaceBudget {
    /// Bytes that are left, or why nothing new can be made.
    free: Result<u64, io::Error>,
}

impl SpaceBudget {
    /// `free` is what the disk says. Where it does not answer for another reason than a shortage,
    /// the write will find out.
    pub(crate) fn new(free: io::Result<u64>) -> Self {
        match free {
            Err(error) if shortage(&error).is_none() => Self { free: Ok(u64::MAX) },
            free => Self { free },
        }
    }

    /// Takes the room for these records, or says what is short.
    pub(crate) fn take(&mut self, records: &[Record]) -> Result<(), io::Error> {
        if records.iter().all(may_use_reserve) {
            return Ok(());
        }
        let free = match &mut self.free {
            Ok(free) => free,
            Err(error) => return Err(shortage(error).unwrap_or(Shortage::OpenFiles).into()),
        };
        let logs = records
            .iter()
            .filter(|record| matches!(record, Record::Partition(_)))
            .count() as u64;
        let needed = logs.saturating_mul(BYTES_OF_A_LOG);
        if *free < needed.saturating_add(MIN_FREE_BYTES) {
            return Err(Shortage::Room.into());
        }

        *free -= needed;
        Ok(())
    }
}

/// Whether the record belongs to a start, or to something that makes room.
pub(crate) fn may_use_reserve(record: &Record) -> bool {
    matches!(
        record,
        Record::RegisterBroker(_)
            | Record::UnregisterBroker(_)
            | Record::BrokerRegistrationChange(_)
            | Record::FenceBroker(_)
            | Record::UnfenceBroker(_)
            | Record::RegisterController(_)
            | Record::UnregisterController(_)
            | Record::FeatureLevel(_)
            | Record::RemoveTopic(_)
            | Record::PartitionChange(_)
            | Record::Config(_)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::metadata_records::{
        ConfigRecord, PartitionRecord, RemoveTopicRecord, TopicRecord,
    };

    #[test]
    fn what_makes_room_is_possible_without_any() {
        let topic = Record::from(TopicRecord::default());
        let partition = Record::from(PartitionRecord::default());
        let removal = Record::from(RemoveTopicRecord::default());
        let config = Record::from(ConfigRecord::default());
        let full = || Err(Shortage::Room.into());
        for (free, records, is_possible) in [
            (
                Ok(MIN_FREE_BYTES + BYTES_OF_A_LOG),
                vec![topic.clone(), partition.clone()],
                true,
            ),
            (
                Ok(MIN_FREE_BYTES + BYTES_OF_A_LOG),
                vec![topic.clone(), partition.clone(), partition.clone()],
                false,
            ),
            (Ok(0), vec![topic.clone()], false),
            (Ok(0), vec![removal.clone(), config.clone()], true),
            (full(), vec![removal], true),
            (full(), vec![config, topic], false),
            (
                Err(Shortage::OpenFiles.into()),
                vec![partition.clone()],
                false,
            ),
            (
                Err(io::ErrorKind::Other.into()),
                vec![partition.clone()],
                true,
            ),
        ] {
            let what = format!("{free:?} {records:?}");
            assert_eq!(
                SpaceBudget::new(free).take(&records).is_ok(),
                is_possible,
                "{what}"
            );
        }

        // Those that are decided together share what there is.
        let mut room = SpaceBudget::new(Ok(MIN_FREE_BYTES + BYTES_OF_A_LOG));
        let one = [partition];
        assert!(room.take(&one).is_ok() && room.take(&one).is_err());
    }
}
