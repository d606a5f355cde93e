//! Takes back what an aggregation has emitted, so that its next epoch emits each group again.
use super::group::{Group, Outcome};
use crate::{
    ViewPlan,
    change::{BUFFER_BYTES, Change},
    host::{Result, State},
    table::{Scan, Table, after, after_prefix},
};
use query::algebra::{Aggregation, Moments, Totals};

/// The retractions for some groups.
#[derive(Default)]
pub(crate) struct Withdrawal {
    pub rows: Vec<Change>,
    pub failures: Vec<Change>,
    /// The key of the next page, if there may be one.
    pub next: Option<Vec<u8>>,
}

/// Withdraws a page of groups, from a key on. Only an operator that is opened later sees that.
pub(crate) fn withdraw(
    number: usize,
    aggregation: &Aggregation,
    successor: &ViewPlan,
    from: &[u8],
    state: &mut dyn State,
) -> Result<Withdrawal> {
    let [groups, _values, changed] = Table::of(number);
    let mut scan = Scan::range(
        from.max(groups.prefix()).to_vec(),
        after_prefix(groups.prefix()),
    );
    let mut page = Withdrawal::default();
    let mut bytes = 0;

    let row_count = successor.row_count_slot();
    let slot_count = row_count.map_or(aggregation.aggregates.len(), |it| it.slot + 1);

    while page.next.is_none()
        && let Some((key, stored)) = scan.next(state)?
    {
        let mut group = Group::decode(&stored, slot_count)?;
        if let Some(count) = row_count {
            let rows = group.row_count() - count.placeholders;
            group.totals[count.slot] = Totals::default();
            if rows > 0 {
                group.totals[count.slot].add(Moments::Count, &[], rows);
            }
        }

        match std::mem::take(&mut group.outcome) {
            Outcome::Nothing => {}
            Outcome::Row(row) => page.rows.push(Change::new(row, -1)),
            Outcome::Failure(failure) => page.failures.push(Change::new(failure, -1)),
        }
        state.put(&key, &group.encode())?;
        state.set_count(&changed.adopt(&key), 1)?;

        bytes += key.len() + stored.len();
        page.next = (bytes > BUFFER_BYTES / 8).then(|| after(&key));
    }
    Ok(page)
}
