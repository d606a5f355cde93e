//! Pure: reads the changes of a table that is not captured, but whose foreign keys change captured
//! ones.

use super::{
    super::{cascades, names::TableId, settings::Settings},
    Input,
    table_map::{self, Server},
    values::RowDecoder,
};

/// The types of the events with deleted rows.
const DELETIONS: [u8; 4] = [25, 32, 168, 171];
/// The types of the events with updated rows that are neither compressed nor partial.
const UPDATES: [u8; 2] = [24, 31];

#[derive(Debug)]
pub(super) struct Parent {
    pub(super) id: TableId,
    /// What follows the name in the event that describes it.
    pub(super) described_by: Vec<u8>,
}

impl Parent {
    /// Takes an event with rows, from after its flags.
    pub(super) fn note_rows(
        &self,
        kind: u8,
        input: Input<'_>,
        server: &Server,
        settings: &Settings,
    ) {
        if DELETIONS.contains(&kind) {
            cascades::note_deletion(settings, &self.id);
        } else if UPDATES.contains(&kind) && cascades::follows_updates(settings, &self.id) {
            let outcome = self.note_updates(kind, input, server, settings);

            // Most updates leave the key alone, so an unreadable one is no reason to stop.
            if outcome.is_none() {
                settings.report.warn(format!(
                    "an update of `{}` cannot be read, so its cascades may go unnoticed",
                    self.id
                ));
            }
        }
    }

    /// Returns `None` if the rows cannot be decoded, or lack columns.
    fn note_updates(
        &self,
        kind: u8,
        mut input: Input<'_>,
        server: &Server,
        settings: &Settings,
    ) -> Option<()> {
        let described_by = Input(self.described_by.as_slice());
        let (description, encodings) = table_map::columns(&self.id, described_by, server).ok()?;
        if kind >= 30 {
            let extra = input.size(2)?.checked_sub(2)?;
            input.take(extra)?;
        }

        // One bitmap has the columns of the old rows, and one those of the new ones.
        let count = input.packed().filter(|count| *count == encodings.len())?;
        for _ in 0..2 {
            let present = input.take(count.div_ceil(8))?;
            if (0..count).any(|index| present[index / 8] >> (index % 8) & 1 == 0) {
                return None;
            }
        }

        let mut decoder = RowDecoder::default();
        while !input.0.is_empty() {
            let before = decoder.row(&encodings, &mut input)?;
            let after = decoder.row(&encodings, &mut input)?;
            cascades::note_update(settings, &description, &before, &after);
        }
        Some(())
    }
}
