//! Translates `SESSION`.
use super::{
    Operation, Session, TimeValue,
    expiry::has_frontier,
    frontier::Calendar,
    planner::{Planner, Relation},
    scalar::{check_padding, refusal},
};
use crate::{Result, plan::Plan};

impl Planner<'_> {
    /// Translates the input of a [`Timing::Sessions`](crate::plan::Timing::Sessions).
    pub(super) fn sessions(&mut self, last_times: &Plan, gap_micros: i64) -> Result<Relation> {
        // A result that is computed only once has no watermark, and needs none.
        if self.catalog.time_value() == TimeValue::Fixed {
            return self.lower(last_times, Vec::new(), None);
        }
        if !self.emits_on_close {
            return Err(refusal(
                "show open sessions, which a later row can merge",
                "Add EMIT ON WINDOW CLOSE at the end of the query.",
            ));
        }

        let first_times = &last_times.inputs[0];
        let neighbours = &first_times.inputs[0].inputs[0];
        let (keys_and_time, _) = neighbours.exprs[0].window_keys();
        check_padding(keys_and_time)?;

        let mut rows = self.lower(&neighbours.inputs[0], Vec::new(), None)?;
        let slots = self.slots_for(&mut rows, keys_and_time.to_vec())?;
        let mut keys = rows.positions(&slots);
        let time = keys.pop().expect("the binder puts the time last");

        let calendar = Calendar::new(self.evaluator.zone(), self.rules);
        if !has_frontier(&self.nodes[..=rows.node], &self.sources, time, calendar) {
            return Err(refusal(
                "close sessions by a time that has no watermark",
                "Give SESSION the column of a source's WATERMARK FOR. Read that source directly or \
                 through plain views, and join tables with FOR SYSTEM_TIME AS OF PROCTIME().",
            ));
        }

        // As in an ad-hoc query, an aggregate such as `array_agg` gets a session's rows by time.
        rows.order = vec![(slots[keys.len()], <_>::default())];
        let session = Operation::Session(Session {
            keys,
            time,
            gap_micros,
        });
        let bounds = [first_times.slots[0], last_times.slots[0]];
        self.apply(&mut rows, session, &bounds)?;
        Ok(rows)
    }
}
