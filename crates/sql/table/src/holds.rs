//! Pure: lets some tables of a source stay at an earlier moment while the others go on.
//!
//! A source *holds* a table while it reads that again. Each moment then repeats the table's last
//! whole state. For every other table, it also has the state of that time. So whoever reads a held
//! table gets all tables as they were then, and never half a transaction.
//!
//! ```text
//! offset of the moment   10      12           14           16
//! orders                 end 5   held at 10   held at 10   end 90
//! payments               end 7   end 8        end 9        end 9
//!   earlier                      10: end 7    10: end 7
//! ```
use crate::{Moment, TableId, TableState};
use std::collections::{BTreeMap, BTreeSet};

impl Moment {
    /// Returns the offset of the earlier moment at which a reader of these tables must stay.
    pub fn hold_of<'a>(&self, tables: impl IntoIterator<Item = &'a TableId>) -> Option<i64> {
        tables
            .into_iter()
            .filter_map(|id| self.tables.get(id)?.held_at)
            .min()
    }

    /// Gives each table its states at the holds, from the previous moment.
    pub(crate) fn keep_earlier_states(&mut self, previous: &Self) {
        let holds = BTreeSet::from_iter(self.tables.values().filter_map(|it| it.held_at));
        for (id, state) in &mut self.tables {
            let mut earlier = BTreeMap::new();
            for &hold in &holds {
                // The rows from before a rewrite do not fit the new columns.
                let then = previous
                    .tables
                    .get(id)
                    .filter(|it| it.error.is_none())
                    .filter(|it| it.held_at.is_none() || it.version == state.version)
                    .and_then(|it| it.at_hold(Some(hold)))
                    .map(|it| it.partition());
                if then != Some(state.partition()) {
                    earlier.insert(hold, then);
                }
            }
            state.earlier = earlier;
        }
    }
}

impl TableState {
    /// Returns its state for a reader with this hold, unless it had no whole one then.
    pub fn at_hold(&self, hold: Option<i64>) -> Option<Self> {
        let mut state = self.clone();
        let earlier = std::mem::take(&mut state.earlier);
        let Some(hold) = hold else {
            return Some(state);
        };
        if self.held_at.is_some_and(|own| own < hold) {
            return None;
        }

        if let Some(then) = earlier.get(&hold) {
            state.partitions = [(*then)?];
            state.has_later_rows = true;
        }
        Some(state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each transaction writes all tables, so their ends are equal unless one is shown in half.
    #[test]
    fn any_tables_are_read_at_one_transaction_whichever_are_held() {
        let ids = [0, 1, 2].map(TableId::from);
        for schedule in 0..1 << 12 {
            let mut moment = Moment {
                tables: ids
                    .iter()
                    .map(|id| (id.clone(), TableState::default()))
                    .collect(),
                ..Moment::default()
            };

            for offset in 1..=4 {
                let previous = moment.clone();
                for (bit, state) in (3 * (offset - 1)..).zip(moment.tables.values_mut()) {
                    if schedule >> bit & 1 == 1 {
                        state.held_at.get_or_insert(offset - 1);
                    } else {
                        state.held_at = None;
                        state.partitions[0].end = offset;
                    }
                }
                moment.keep_earlier_states(&previous);

                for read in [&ids[..1], &ids[..2], &ids[1..], &ids[..]] {
                    let hold = moment.hold_of(read);
                    let wanted = hold.unwrap_or(offset);
                    for id in read {
                        let index = ids.iter().position(|it| it == id).unwrap() as i64;
                        let was_held =
                            wanted > 0 && schedule >> (3 * (wanted - 1) + index) & 1 == 1;
                        let end = moment.tables[id].at_hold(hold).map(|it| it.partition().end);
                        assert_eq!(end, (!was_held).then_some(wanted), "{schedule:b}");
                    }
                }
            }
        }
    }
}
