//! Finds the parts of a plan that do not mean what a reader of standard SQL expects.
use super::{GroupByStep, Step};
use crate::text::{Call, Expression};

const VARIANCE: &str = "STDDEV_SAMP returns the variance, as in ksqlDB. STDDEV_SAMPLE returns the \
    standard deviation.";
const PATTERN_FIRST: &str = "REGEXP_EXTRACT and REGEXP_EXTRACT_ALL take the pattern first and the \
    text second, as in ksqlDB. This query seems to have them the other way round.";
const MILLISECONDS: &str = "FROM_UNIXTIME takes milliseconds, as in ksqlDB. Multiply seconds by \
    1000, as a BIGINT.";
const EMPTY_GROUPS: &str = "A group whose last row is deleted stays in the result with a count of \
    0, as in ksqlDB. HAVING COUNT(*) > 0 removes it.";
const NULL_GROUPS: &str = "GROUP BY leaves out the rows whose group is NULL, as in ksqlDB. To keep \
    them, group by COALESCE(column, default).";
const UNSTORED_CLOCK: &str = "A key or an argument reads the clock, so a changed row of the table \
    may not be taken back correctly. Compute it as a column of a subquery, which stores it.";
const FROZEN_CLOCK: &str = "A condition that reads the clock is checked only when a row changes. \
    Rows do not leave the table as time passes, so put the condition into the pull query.";

impl Step {
    /// Returns the warnings for whoever creates a query with this plan.
    pub fn caveats(&self) -> Vec<&'static str> {
        let steps = self.steps();
        let sources = steps.iter().filter_map(|step| step.as_source());
        let declared = sources.filter_map(|it| Some(it.timestamp_column.as_ref()?.column.as_str()));
        let times: Vec<&str> = declared
            .chain(["ROWTIME", "WINDOWSTART", "WINDOWEND"])
            .collect();

        let mut caveats = Vec::new();
        self.clone().for_each_expression(&mut |expression| {
            caveats.extend(expression.calls().filter_map(|call| of_call(call, &times)));
        });
        caveats.extend(steps.iter().filter_map(|step| match step {
            Self::TableSelect(it) if matches!(*it.source, Self::TableAggregate(_)) => {
                Some(EMPTY_GROUPS)
            }
            Self::TableFilter(_) if step.is_unrepeatable() => Some(FROZEN_CLOCK),
            Self::StreamGroupBy(it) | Self::TableGroupBy(it) if drops_null_groups(it) => {
                Some(NULL_GROUPS)
            }
            _ => None,
        }));
        caveats.extend(
            self.with_stored_groups()
                .reads_clock_twice()
                .then_some(UNSTORED_CLOCK),
        );
        caveats.sort_unstable();
        caveats.dedup();
        caveats
    }

    /// Whether this step of a table could give another result when its row is taken back.
    pub fn is_unrepeatable(&self) -> bool {
        match self {
            Self::TableFilter(it) => it.filter_expression.reads_clock(),
            Self::TableSelect(it) => it
                .select_expressions
                .iter()
                .any(|it| it.expression.reads_clock()),
            _ => false,
        }
    }

    /// Whether taking back a row of a table reads the clock again.
    fn reads_clock_twice(&self) -> bool {
        let mut repeated = self.steps().into_iter().flat_map(|step| match step {
            Self::TableGroupBy(it) => &it.group_by_expressions[..],
            Self::TableAggregate(it) => &it.aggregation_functions[..],
            Self::ForeignKeyJoin(it) => it.left_join_expression.as_slice(),
            _ => &[],
        });
        repeated.any(Expression::reads_clock)
    }
}

/// Whether a group can be NULL, and the query does not show that its author has thought of it.
fn drops_null_groups(group_by: &GroupByStep) -> bool {
    let steps = group_by.source.steps();
    let is_tested = |group: &Expression| {
        let is_test = |part: &Expression| match part {
            Expression::IsNull { value, .. } => value.to_string() == group.to_string(),
            _ => false,
        };
        steps.iter().any(|step| match step {
            Step::StreamFilter(it) | Step::TableFilter(it) => it.filter_expression.any(&is_test),
            _ => false,
        })
    };
    let can_be_null = |group: &Expression| match group {
        Expression::Call(call) if matches!(call.name.as_str(), "COALESCE" | "IFNULL") => false,
        _ => group.any(&|part| matches!(part, Expression::Column { .. })),
    };

    let mut groups = group_by.group_by_expressions.iter();
    groups.any(|group| can_be_null(group) && !is_tested(group))
}

/// `times` has the names of the columns that are known to count milliseconds.
fn of_call(call: &Call, times: &[&str]) -> Option<&'static str> {
    let is_text = |it: &Expression| matches!(it, Expression::String(_));
    // A join puts the alias of its source before a name.
    let is_time = |name: &str| {
        times
            .iter()
            .any(|time| name == *time || name.ends_with(&format!("_{time}")))
    };
    match (call.name.to_uppercase().as_str(), &call.arguments[..]) {
        ("STDDEV_SAMP", _) => Some(VARIANCE),
        ("REGEXP_EXTRACT" | "REGEXP_EXTRACT_ALL", [first, second, ..]) => {
            (!is_text(first) && is_text(second)).then_some(PATTERN_FIRST)
        }
        ("FROM_UNIXTIME", [Expression::Column { name, .. }]) if !is_time(name) => {
            Some(MILLISECONDS)
        }
        _ => None,
    }
}
