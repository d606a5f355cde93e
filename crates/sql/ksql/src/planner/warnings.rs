//! Warns of statements that are valid, and probably do not do what their author wants.
use super::KsqlPlanner;
use crate::state::{KsqlEngine, Write, flows::copies};
use ksql_plan::{plan::Step, text::quoted_if_needed};
use sql_catalog::engine::START_OFFSETS;

impl KsqlPlanner<'_> {
    /// Returns the warnings about a command that is not applied yet.
    pub(crate) fn warnings(&self, write: &Write) -> Vec<String> {
        let Some(query) = write.query() else {
            return Vec::from_iter(self.outdated_readers(write));
        };

        let caveats = query.physical_plan.caveats().into_iter();
        let mut warnings: Vec<String> = caveats.map(str::to_owned).collect();
        warnings.extend(self.repeated_history(write));
        warnings.extend(self.users_left_behind(write));
        for writer in self.engine.ksql().version_writers(query) {
            warnings.push(format!(
                "The query of {} writes every version from now on. Until now it may have written \
                 only the last one of each commit, so older rows can miss theirs. To join a \
                 history, put its SELECT into this query as a subquery.",
                quoted_if_needed(&writer.sink)
            ));
        }
        warnings
    }

    fn repeated_history(&self, write: &Write) -> Option<String> {
        let query = write.query()?;
        if write.creates.is_some()
            || write.command.rebuild_request().is_some()
            || write.command.stored(START_OFFSETS).is_some()
            || self.engine.ksql().has_query(&query.query_id)
        {
            return None;
        }

        // Running queries with other plans are the branches of a union.
        let is_repeated = |copy: &(String, String)| {
            let plans = self.engine.ksql().plans().map(|plan| &plan.physical_plan);
            let running: Vec<&Step> = plans.filter(|plan| copies(plan).contains(copy)).collect();
            let as_stored = |plan: &Step| serde_json::to_string(plan).ok();
            let is_same = |plan: &&Step| as_stored(plan) == as_stored(&query.physical_plan);
            self.engine.ksql().has_copied(copy)
                && (running.is_empty() || running.iter().any(is_same))
        };
        let (source, sink) = copies(&query.physical_plan).into_iter().find(is_repeated)?;
        Some(format!(
            "An earlier query has written the history of the topic {source} into {sink}. This one \
             writes it again beside the old results, so readers can count both. To change a \
             query, keep it and use ALTER QUERY name REBUILD AS SELECT ..."
        ))
    }

    /// Whether a command changes the value columns of a source other than by appending some.
    fn evolves_source(&self, write: &Write) -> bool {
        let Some(new) = write.created().filter(|_| write.query().is_none()) else {
            return false;
        };
        let mut columns = new.schema.value();
        let old = self.engine.ksql().catalogue().source(&new.source_name);
        old.is_some_and(|old| {
            old.schema
                .value()
                .any(|column| columns.next() != Some(column))
        })
    }

    fn outdated_readers(&self, write: &Write) -> Option<String> {
        let name = &write
            .created()
            .filter(|_| self.evolves_source(write))?
            .source_name;
        self.engine
            .ksql()
            .plans()
            .find(|plan| plan.sources.contains(name))?;
        Some(format!(
            "The queries that read {} keep its old columns, and skip the records that do not fit \
             them. ALTER QUERY name REBUILD plans a query again.",
            quoted_if_needed(name)
        ))
    }
}
