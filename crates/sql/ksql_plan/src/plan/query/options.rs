//! What the settings and the queries around it say about a query.
use super::{
    Result,
    times::{MAX_LENGTH_MS, has_waited, integer},
};
use crate::{
    analyse::{QueryOptions, conjuncts},
    plan::{Settings, Step},
    text::{Comparison, Emit, Error, Expression, Query, SelectItem},
};

const GRACE_PERIOD: &str = "mainstem.sql.grace.period.ms";
const RETENTION: &str = "mainstem.sql.state.retention.ms";

/// Tells how to give state a retention.
pub(super) const SET_RETENTION: &str = "SET 'mainstem.sql.state.retention.ms' to how long rows are remembered, such as '86400000', \
     or to '-1' for ever.";

impl QueryOptions {
    pub(super) fn new(settings: &Settings) -> Result<Self> {
        let read = |name: &str| {
            let parse = |text: &str| {
                text.parse::<i64>()
                    .map_err(|_| Error::new(format!("{name} must be a number, and not '{text}'.")))
            };
            settings.get(name).map(parse).transpose()
        };
        let retention = read(RETENTION)?;
        Ok(Self {
            grace_ms: read(GRACE_PERIOD)?.map(|grace| grace.clamp(0, MAX_LENGTH_MS)),
            has_retention: retention.is_some(),
            retention_ms: retention.filter(|ms| (0..=MAX_LENGTH_MS).contains(ms)),
            ..Self::default()
        })
    }

    /// Returns the options for a subquery of `query`. `is_combined` says whether that does more
    /// than filter and project.
    pub(super) fn for_subquery(&self, query: &Query, alias: &str, is_combined: bool) -> Self {
        let limit = |condition: &Expression| {
            let (Expression::Column { source, name, .. }, limit) = upper_bound(condition)? else {
                return None;
            };
            source
                .as_ref()
                .is_none_or(|source| source == alias)
                .then(|| (name.clone(), limit))
        };
        Self {
            is_final: self.is_final
                || query.emit == Some(Emit::Final)
                || query.window.is_some()
                || super::windows::table_function(query).is_some(),
            wants_table: self.wants_table && !is_combined,
            limits: query
                .filter
                .iter()
                .flat_map(conjuncts)
                .filter_map(limit)
                .collect(),
            read: self.read_of_subqueries(query),
            ..*self
        }
    }

    fn read_of_subqueries(&self, query: &Query) -> Option<Vec<String>> {
        let mut read = column_names(query);
        if query
            .select
            .iter()
            .any(|item| matches!(item, SelectItem::All { .. }))
        {
            // Behind a join, the columns have other names.
            read.extend(self.read.clone().filter(|_| query.joins.is_empty())?);
        }
        Some(read)
    }

    /// Returns the grace period for the rows of a step. No row waits twice.
    pub(super) fn grace_behind(&self, input: &Step) -> i64 {
        self.grace_ms.filter(|_| !has_waited(input)).unwrap_or(0)
    }
}

/// Returns the columns that a query names.
pub(super) fn column_names(query: &Query) -> Vec<String> {
    let mut names = Vec::new();
    for value in query.selected_values().chain(query.clause_values()) {
        names.extend(value.column_names().map(str::to_owned));
    }
    names
}

/// Returns an expression, and the largest integer for which a condition on it holds.
fn upper_bound(condition: &Expression) -> Option<(&Expression, i64)> {
    use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
    Some(match condition {
        Expression::Comparison {
            operator,
            left,
            right,
            ..
        } => match (integer(left), operator, integer(right)) {
            (_, Equal | LessOrEqual, Some(limit)) => (&**left, limit),
            (_, Less, Some(limit)) => (&**left, limit.saturating_sub(1)),
            (Some(limit), Equal | GreaterOrEqual, _) => (&**right, limit),
            (Some(limit), Greater, _) => (&**right, limit.saturating_sub(1)),
            _ => return None,
        },
        Expression::Between { value, to, .. } => (&**value, integer(to)?),
        Expression::In { value, list } => (
            &**value,
            list.iter()
                .try_fold(0, |largest, it| Some(integer(it)?.max(largest)))?,
        ),
        _ => return None,
    })
}
