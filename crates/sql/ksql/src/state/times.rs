//! What streams, tables and queries tell each other about time.
use super::{Action, Command, KsqlState, Result};
use ksql_plan::{
    catalogue::DeclaredTiming,
    plan::{OperatorKind, Plan, Planner, QueryPlan, Settings, Step},
    text::{self, Expression, Query, Statement},
};
use sql_catalog::engine::{CURRENT_TABLES, KEEPS_HISTORIES, settings};
use std::collections::BTreeMap;

/// An event-time column is followed back through at most so many queries, which may form a cycle.
const MAX_CHAIN: usize = 8;

impl KsqlState {
    /// Takes LATENESS and IDLE_TIMEOUT from the statement that declares a source.
    pub(super) fn note_timing(&mut self, name: &str, statement: &str) {
        self.timings.remove(name);
        if let Some(timing) = declared_timing(statement) {
            self.timings.insert(name.to_owned(), timing);
        }
    }

    /// Returns the declared timings by topic. Of two sources over one, the longer times count.
    pub fn timings_by_topic(&self) -> BTreeMap<String, DeclaredTiming> {
        let mut timings = BTreeMap::<_, DeclaredTiming>::new();
        for (name, timing) in &self.timings {
            if let Some(source) = self.catalogue.source(name) {
                let known = timings.entry(source.topic.clone()).or_default();
                known.lateness = known.lateness.max(timing.lateness);
                known.idle_timeout = known.idle_timeout.max(timing.idle_timeout);
            }
        }
        timings
    }

    /// Plans a statement. If that fails, the columns that queries have copied from the event time
    /// of their sources count as event times, too.
    pub fn with_event_times(
        &self,
        settings: &Settings,
        plan: &dyn Fn(Planner<'_>) -> Result<Option<Plan>>,
    ) -> Result<Option<Plan>> {
        let planner = self.planner(settings);
        plan(planner).or_else(|error| {
            let mut catalogue = self.catalogue.clone();
            for source in self.catalogue.sources().filter(|it| it.timestamp.is_none()) {
                if let Some(column) = self.copied_event_time(&source.topic, MAX_CHAIN) {
                    catalogue.set_event_time(&source.name, column);
                }
            }

            // The replaced source itself must be judged as it was declared.
            let is_new = |plan: &Plan| {
                plan.created().is_none_or(|new| {
                    self.catalogue
                        .source(&new.source_name)
                        .is_none_or(|old| old.timestamp == new.timestamp_column)
                })
            };
            match plan(Planner {
                catalogue: &catalogue,
                ..planner
            }) {
                Ok(Some(plan)) if is_new(&plan) => Ok(Some(plan)),
                _ => Err(error),
            }
        })
    }

    fn copied_event_time(&self, topic: &str, depth: usize) -> Option<String> {
        let depth = depth.checked_sub(1)?;
        let plans = self.queries.values().map(|query| &query.plan.physical_plan);
        let mut writers =
            plans.filter(|plan| matches!(plan, Step::StreamSink(it) if it.topic_name == topic));
        let only = writers.next().filter(|_| writers.next().is_none())?;
        only.event_time_column(&|topic| self.copied_event_time(topic, depth))
    }

    /// Stores which topics a query joins FOR SYSTEM_TIME AS OF PROCTIME().
    pub fn note_current_tables(&self, statement: &Statement, command: &mut Command) {
        let query = match statement {
            Statement::CreateAs(create) => self.catalogue.without_views(&create.query),
            Statement::InsertInto { query, .. } => self.catalogue.without_views(query),
            _ => return,
        };
        let names = query.as_ref().map(current_tables).unwrap_or_default();
        let sources = names.iter().filter_map(|name| self.catalogue.source(name));
        let topics: Vec<&str> = sources.map(|source| source.topic.as_str()).collect();
        if !topics.is_empty() {
            command.store(CURRENT_TABLES, topics.join(","));
        }
    }

    /// Returns the queries whose tables a plan reads in a temporal join.
    pub fn version_writers(&self, reader: &QueryPlan) -> Vec<&QueryPlan> {
        let is_temporal = |step: &&Step| {
            step.operator()
                .is_some_and(|(it, _)| matches!(it.kind, OperatorKind::TemporalJoin(_)))
        };
        let joins = reader.physical_plan.steps().into_iter().filter(is_temporal);
        let topics: Vec<&str> = joins
            .filter_map(|join| join.operands().pop())
            .flat_map(Step::table_topics)
            .collect();

        let plans = self.queries.values().map(|query| &*query.plan);
        let writers = plans.filter(|plan| match &plan.physical_plan {
            Step::TableSink(it) => topics.contains(&&*it.topic_name),
            _ => false,
        });
        writers.collect()
    }

    pub(super) fn restart_version_writers(&self, reader: &QueryPlan) -> Vec<Action> {
        let writers = self.version_writers(reader).into_iter();
        writers
            .flat_map(|writer| self.restart(&writer.query_id))
            .collect()
    }

    /// Turns off the cache of a table that a temporal join reads. It would leave versions out.
    pub(super) fn keep_versions(&self, id: &str, settings: &mut BTreeMap<String, String>) {
        let Some(writer) = self.queries.get(id) else {
            return;
        };
        let needs_versions = |reader: &QueryPlan| {
            reader.sources.contains(&writer.plan.sink)
                && self
                    .overrides
                    .get(&reader.query_id)
                    .is_some_and(|it| it.contains_key(KEEPS_HISTORIES))
                && self
                    .version_writers(reader)
                    .iter()
                    .any(|it| it.query_id == id)
        };
        if self.plans().any(needs_versions) {
            let no_cache = [("statestore.cache.max.bytes".to_owned(), "0".to_owned())];
            settings::override_with(settings, &no_cache.into());
        }
    }
}

/// Returns LATENESS and IDLE_TIMEOUT of a statement, if it has either.
pub fn declared_timing(statement: &str) -> Option<DeclaredTiming> {
    let Statement::CreateSource(create) = text::parse(statement).ok()?.pop()?.statement else {
        return None;
    };
    let timing = DeclaredTiming::read(&create.properties).ok()?;
    (timing != DeclaredTiming::default()).then_some(timing)
}

/// Returns the names of the sources behind the joins AS OF PROCTIME(), also those of subqueries.
fn current_tables(query: &Query) -> Vec<String> {
    let subqueries = query
        .relations()
        .filter_map(text::Relation::subquery)
        .flatten();
    let mut names: Vec<String> = subqueries.flat_map(|it| current_tables(&it)).collect();
    for join in &query.joins {
        if matches!(join.system_time(), Some(Expression::Call(call)) if call.name == "PROCTIME") {
            match join.right.subquery() {
                Some(queries) => names.extend(queries.iter().flat_map(Query::sources)),
                None => names.push(join.right.name.clone()),
            }
        }
    }
    names
}
