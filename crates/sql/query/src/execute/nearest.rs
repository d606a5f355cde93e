//! Finds the partners of an `ASOF JOIN` in a *timeline*: its right side, sorted by key and time.
use super::{
    Execution, Rows, no_rows,
    spill::{Access, BlockStore, FIND_STEPS, Sorter},
};
use crate::{
    Result, Value,
    algebra::encode_key,
    plan::{Comparison, Plan},
};
use std::sync::Arc;

impl Execution {
    pub(super) fn nearest(
        &mut self,
        plan: Arc<Plan>,
        id: usize,
        comparison: Comparison,
    ) -> Result<Rows> {
        let (_, probes) = plan.index_keys();
        let probe = self.evaluate_all(probes)?;
        if probe.iter().any(Value::is_null) {
            return Ok(no_rows());
        }

        let timeline = match self.timelines.get(&id) {
            Some(known) => known,
            None => {
                let built = self.build_timeline(&plan)?;
                &*self.timelines.entry(id).or_insert(built)
            }
        };
        let mut partner = partner_in(timeline, &probe, comparison)?;
        self.session.steps(FIND_STEPS)?;

        Ok(Box::new(move |run| match partner.take() {
            Some(row) => run.write(&plan.live, &row).map(|()| true),
            None => Ok(false),
        }))
    }

    fn build_timeline(&mut self, plan: &Plan) -> Result<BlockStore> {
        let (keys, _) = plan.index_keys();
        let mut input = self.open(&plan.inputs[0], None)?;
        let mut sorter = Sorter::new(&self.session.memory);
        while self.next_or_close(&mut input)? {
            let key = self.evaluate_all(keys)?;
            if !key.iter().any(Value::is_null) {
                sorter.push(&encoded(&key), &self.read(&plan.live))?;
            }
        }

        let mut timeline = BlockStore::new(&self.session.memory, Access::ByKey);
        sorter
            .finish(&self.session)?
            .write_to(&mut timeline, &self.session)?;
        Ok(timeline)
    }
}

/// `probe` has the key and then the time of a left row.
fn partner_in(
    timeline: &BlockStore,
    probe: &[Value],
    comparison: Comparison,
) -> Result<Option<Vec<Value>>> {
    // A further byte puts the boundary behind the rows of the same time.
    let mut boundary = encoded(probe);
    if matches!(comparison, Comparison::AtLeast | Comparison::Less) {
        boundary.push(0);
    }

    let (earlier_rows, _) = timeline.search(&boundary)?;
    let neighbour = match comparison {
        Comparison::AtLeast | Comparison::Greater => earlier_rows.checked_sub(1),
        _ => (earlier_rows < timeline.count()).then_some(earlier_rows),
    };
    let Some(neighbour) = neighbour else {
        return Ok(None);
    };

    let key = encoded(&probe[..probe.len() - 1]);
    timeline.with_entry(neighbour, |entry| {
        entry
            .key
            .starts_with(&key)
            .then(|| entry.values())
            .transpose()
    })
}

fn encoded(values: &[Value]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_key(values, &mut bytes);
    bytes
}
