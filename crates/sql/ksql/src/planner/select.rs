//! Plans push queries and pull queries.
use super::{KsqlPlanner, pull};
use crate::state::{KsqlEngine, Refusal, Scope, Selection};
use ksql_plan::{
    catalogue::Source,
    plan::Reads,
    text::{ColumnRole, Emit, Error, Query, SourceKind},
};
use sql_catalog::engine::{Session, starts_at_latest};

impl KsqlPlanner<'_> {
    /// Plans a push query or pull query.
    pub fn select(
        &self,
        query: &Query,
        session: &Session,
    ) -> std::result::Result<Selection, Refusal> {
        let mut selection = self.select_without_key(query, session)?;
        if selection.scope != Scope::Changes && query.joins.is_empty() && query.window.is_none() {
            let source = self.engine.ksql().catalogue().source(&query.from.name);
            selection.key = source
                .zip(query.filter.as_ref())
                .and_then(|(source, filter)| pull::lookup_key(filter, source));
        }
        Ok(selection)
    }

    /// The same without calling a function of the query, for a caller whose rights are not known.
    pub fn select_without_key(
        &self,
        query: &Query,
        session: &Session,
    ) -> std::result::Result<Selection, Refusal> {
        let is_pull = query.emit.is_none();
        let refused = |error: Error| Refusal {
            error,
            names_statement: is_pull,
        };
        let settings = self.engine.settings_for(session);
        let planner = self.engine.ksql().planner(&settings);
        let limit = limit_of(query).map_err(refused)?;

        if !is_pull {
            let plan = planner.transient(query, Reads::Changes).map_err(refused)?;
            self.check_memory(&plan.physical_plan).map_err(refused)?;
            let from_beginning = starts_at_latest(&settings.0) == Some(false);
            let is_simple = query.joins.is_empty()
                && query.group_by.is_none()
                && query.partition_by.is_none()
                && query.emit == Some(Emit::Changes);

            // A table is read from its beginning, unless a setting asks for its changes only.
            let starts_now = |source: &Source| {
                source.kind == SourceKind::Stream || starts_at_latest(&settings.0).is_some()
            };
            let is_derived = self
                .engine
                .ksql()
                .catalogue()
                .source(&query.from.name)
                .is_some_and(|it| it.derived && starts_now(it));
            return Ok(Selection {
                schema: plan.schema.clone(),
                plan,
                scope: Scope::Changes,
                limit,
                key: None,
                from_beginning,
                is_shared: is_simple && is_derived && !from_beginning,
            });
        }

        pull::check(self.engine, query, session).map_err(refused)?;
        // Joins and windows need the history of a table.
        let source = self
            .engine
            .ksql()
            .catalogue()
            .source(&query.from.name)
            .filter(|_| query.joins.is_empty() && query.window.is_none());
        let is_table = source.is_some_and(|source| source.kind == SourceKind::Table);
        let (reads, scope) = if is_table {
            (Reads::Latest, Scope::Latest)
        } else {
            (Reads::Changes, Scope::UntilEnd)
        };
        let plan = planner.transient(query, reads).map_err(refused)?;
        self.check_memory(&plan.physical_plan).map_err(refused)?;

        let mut schema = plan.schema.clone();
        for (column, part) in schema.0.iter_mut().zip(&plan.key_parts) {
            if is_table && part.is_some() {
                column.role = ColumnRole::Key;
            }
        }

        Ok(Selection {
            plan,
            schema,
            scope,
            limit,
            key: None,
            from_beginning: true,
            is_shared: false,
        })
    }
}

/// Returns the LIMIT of a query, unless it is negative.
pub(crate) fn limit_of(query: &Query) -> Result<Option<u64>, Error> {
    let kind = if query.emit.is_none() { "Pull" } else { "Push" };
    let negative = |_| {
        Error::new(format!(
            "{kind} queries don't support negative integers in the LIMIT clause."
        ))
    };
    query.limit.map(u64::try_from).transpose().map_err(negative)
}
