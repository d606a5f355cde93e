//! Finds what a server of the previous plan version would ignore in a command, or fail at.
use super::{KsqlPlanner, describe::inert_host};
use sql_catalog::engine::{Write, find_setting, times::declared_timing, to_text};
use sql_plan::{functions::Functions, plan::Step};
use sql_topology::topology::topology;

const NEW_SETTINGS: [&str; 3] = [
    "mainstem.fail.on.lost.input",
    "mainstem.sql.skip.failed.rows",
    "mainstem.watermark.follow.sources",
];

impl KsqlPlanner<'_> {
    /// Names the feature for which all servers must have the present plan version.
    pub(crate) fn newest_feature(&self, write: &Write) -> Option<&'static str> {
        if write.id.0.starts_with("query/") {
            return Some("ALTER QUERY");
        }
        if self.evolves_source(write) {
            return Some("changed columns");
        }
        let Some(query) = write.query() else {
            write.created()?;
            return declared_timing(&write.command.statement).map(|_| "LATENESS and IDLE_TIMEOUT");
        };
        if widens_case(&query.physical_plan) {
            return Some("CASE with numbers of different types");
        }

        let settings = to_text(&write.command.streams_properties);
        NEW_SETTINGS
            .into_iter()
            .find(|name| find_setting(&settings, name).is_some())
    }
}

/// A plan has no types, so only compiling it tells.
fn widens_case(plan: &Step) -> bool {
    let compiles = |functions: &Functions| topology(plan, functions, inert_host()).is_ok();
    plan.has_case() && !compiles(&Functions::with_strict_case()) && compiles(Functions::built_in())
}
