//! Lets an `ASOF JOIN` search its sorted right side, and not read all rows of a key for each left row.
use super::{
    Op, Plan, Program, Step,
    conditions::{extract, extract_keys},
};
use std::sync::Arc;

impl Program {
    /// Rewrites the input of a [`Timing::AsOf`](super::Timing::AsOf), where that is possible.
    pub(super) fn search_partners(&mut self, mut join: Plan) -> Plan {
        let sort = &join.inputs[1].inputs[0];
        if let Some(search) = nearest(&sort.inputs[0], self.index_count) {
            self.index_count += 1;
            join.inputs[1] = Arc::new(search);
        }
        join
    }
}

/// Returns `None` if the rows or their order can differ from one search to the next.
fn nearest(filter: &Plan, id: usize) -> Option<Plan> {
    let rows = &filter.inputs[0];
    let own = rows.written_slots();
    let (inequality, others) = filter.exprs.split_last()?;
    let (&Op::Compare(comparison), [outer_time, time]) = (&inequality.op, &inequality.operands[..])
    else {
        return None;
    };

    let mut others = others.to_vec();
    let local = extract(&mut others, &|condition| condition.reads_only(&own));
    let mut keys = extract_keys(&mut others, &own);
    keys.insert(keys.len() / 2, time.clone());
    keys.push(outer_time.clone());

    let is_fixed = others.is_empty()
        && time.reads_only(&own)
        && rows.outer_slots().is_empty()
        && !filter.is_volatile();
    is_fixed.then(|| {
        Plan::clone(rows)
            .filtered(local)
            .then(Step::Nearest { id, comparison }, keys)
    })
}
