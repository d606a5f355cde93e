//! Plans push queries and pull queries.
use super::{Engine, LookupKey, Session, pull, starts_at_latest};
use crate::{
    catalogue::{Schema, Source},
    plan::{Reads, TransientPlan},
    text::{ColumnRole, Emit, Error, Query, SourceKind},
};

/// The plan of a push query or pull query, and how to run it.
#[derive(Clone, Debug, PartialEq)]
pub struct Selection {
    /// The steps that compute the rows.
    pub plan: TransientPlan,
    /// Key columns are marked in rows of tables.
    pub schema: Schema,
    /// Whether it is a push query, or which kind of pull query.
    pub scope: Scope,
    /// The maximum number of rows.
    pub limit: Option<u64>,
    /// The only key that is asked for.
    pub key: Option<LookupKey>,
    /// Where the query begins to read.
    pub from_beginning: bool,
    /// Whether one reader of the topic is enough for all such queries.
    pub is_shared: bool,
}

/// Which rows a SELECT sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Those that are there and all that come.
    Changes,
    /// What the topics hold now.
    UntilEnd,
    /// The latest row of each key.
    Latest,
}

/// Why a SELECT has no rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// What is wrong with the query.
    pub error: Error,
    /// ksqlDB names the statement for pull queries only.
    pub names_statement: bool,
}

impl Engine {
    /// Plans a push query or pull query.
    pub fn select(
        &self,
        query: &Query,
        session: &Session,
    ) -> std::result::Result<Selection, Refusal> {
        let mut selection = self.select_without_key(query, session)?;
        if selection.scope != Scope::Changes && query.joins.is_empty() && query.window.is_none() {
            let source = self.catalogue.source(&query.from.name);
            selection.key = source
                .zip(query.filter.as_ref())
                .and_then(|(source, filter)| pull::lookup_key(filter, source));
        }
        Ok(selection)
    }

    /// The same without calling a function of the query, for a caller whose rights are not known.
    pub(crate) fn select_without_key(
        &self,
        query: &Query,
        session: &Session,
    ) -> std::result::Result<Selection, Refusal> {
        let is_pull = query.emit.is_none();
        let refused = |error: Error| Refusal {
            error,
            names_statement: is_pull,
        };
        let settings = self.settings_for(session);
        let planner = self.planner(&settings);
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
                .catalogue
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

        pull::check(self, query, session).map_err(refused)?;
        // Joins and windows need the history of a table.
        let source = self
            .catalogue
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
