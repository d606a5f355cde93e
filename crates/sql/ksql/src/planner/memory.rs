//! What queries may take of `mainstem.sql.state.memory.bytes` outside their stores.
use super::{KsqlPlanner, Result};
use ksql_plan::{
    plan::Step,
    text::{Error, WindowShape, parse_window},
};
use sql_catalog::engine::{Session, find_setting};
use sql_runtime::runtime::services::state_memory_bytes;

const BUDGET: &str = "mainstem.sql.state.memory.bytes";
/// What a changed window takes until it is committed.
const WINDOW_BYTES: i64 = 1000;
/// The limit of a server that has not set a budget. Earlier releases ran statements beyond the default budget.
const MAX_RECORD_BYTES: i64 = 2 << 30;

impl KsqlPlanner<'_> {
    /// Refuses hopping windows of which one record changes more than fit into the budget. No commit divides a record.
    pub(crate) fn check_memory(&self, plan: &Step) -> Result<()> {
        let budget = find_setting(self.engine.server_settings(), BUDGET)
            .and_then(|it| it.parse().ok())
            .unwrap_or(MAX_RECORD_BYTES);
        for step in plan.steps() {
            if let Step::StreamWindowedAggregate(it) = step
                && let Some(window) = &it.window_expression
                && let WindowShape::Hopping { size, advance } = parse_window(window)?.shape
                && let count = size.milliseconds() / advance.milliseconds().max(1)
                && count > budget / WINDOW_BYTES
            {
                let bytes = count.saturating_mul(WINDOW_BYTES);
                return Err(Error::new(format!(
                    "Each record would be in {count} windows, which need {bytes} bytes of at most {budget}."
                ))
                .advise(&format!("Choose a larger ADVANCE BY, or raise {BUDGET}.")));
            }
        }
        Ok(())
    }

    /// Returns how many bytes of records a push query reads ahead of its client, in each of its buffers.
    pub(crate) fn push_buffer_bytes(&self) -> usize {
        let query_count: Option<usize> = self
            .engine
            .number(&Session::default(), "ksql.max.push.queries");
        (state_memory_bytes(self.engine) / query_count.unwrap_or(1).max(1) / 4)
            .clamp(64 << 10, 16 << 20)
    }
}
