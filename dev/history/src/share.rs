//! Finds out whether a share group got every acknowledged record, and none again after it had
//! accepted it.
use crate::{Event, History, Outcome, Record};
use std::collections::BTreeSet;

/// What the only member of a share group got.
#[derive(Clone, Debug, Default)]
pub struct Deliveries {
    delivered: BTreeSet<Record>,
    accepted: BTreeSet<Record>,
    repeated: Vec<Record>,
}

impl Deliveries {
    pub fn deliver(&mut self, records: &[Record]) {
        self.repeated.extend(
            records
                .iter()
                .filter(|record| self.accepted.contains(record)),
        );
        self.delivered.extend(records);
    }

    /// Notes that the broker has confirmed the acceptance of these records.
    pub fn accept(&mut self, records: &[Record]) {
        self.accepted.extend(records);
    }

    /// Allows all records so far to come again, as they may after a log has lost its tail.
    pub fn forget_acceptances(&mut self) {
        self.accepted.clear();
    }

    /// Returns the records that were delivered after their acceptance.
    pub fn repeated(&self) -> &[Record] {
        &self.repeated
    }

    /// Returns the acknowledged records that the group has not got.
    pub fn skipped(&self, history: &History) -> Vec<Record> {
        let acknowledged = history.events.iter().filter_map(|event| match event {
            Event::Sent {
                record,
                outcome: Outcome::Acknowledged { .. },
                ..
            } => Some(*record),
            _ => None,
        });
        acknowledged
            .filter(|record| !self.delivered.contains(record))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_and_repeated_records_are_found() {
        let records @ [first, second, third] = [1, 2, 3].map(|number| Record {
            producer: 1,
            number,
        });
        let outcome = Outcome::Acknowledged { offset: None };
        let events = records
            .map(|record| Event::Sent {
                record,
                partition: 0,
                outcome,
            })
            .into();

        let mut deliveries = Deliveries::default();
        deliveries.deliver(&[first, second]);
        deliveries.accept(&[first]);
        deliveries.deliver(&[first, second]);
        assert_eq!(deliveries.repeated(), [first]);
        assert_eq!(
            deliveries.skipped(&History {
                events,
                logs: Vec::new()
            }),
            [third]
        );
    }
}
