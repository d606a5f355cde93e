//! What EXPLAIN says about each step: its kind, and what bounds its state.
use super::{Operator, OperatorKind, Step};
use crate::text::{Expression, Span, TimeUnit, parse_window};

const DAY_MS: i64 = 86_400_000;

impl Step {
    /// Returns the name of the step's kind, also for those that ksqlDB lacks.
    pub fn label(&self) -> &'static str {
        let Some((operator, _)) = self.operator() else {
            return self.kind();
        };
        match operator.kind {
            OperatorKind::Windows(_) => "window table function",
            OperatorKind::WindowResults => "window results",
            OperatorKind::TopN(_) | OperatorKind::Rank(_) => "Top-N",
            OperatorKind::LastRow | OperatorKind::FirstRow => "deduplication",
            OperatorKind::Over(_) => "OVER",
            OperatorKind::Aggregate if operator.reads_table => "sorted aggregate",
            OperatorKind::Aggregate => "window aggregate",
            OperatorKind::StreamJoin(_) => "interval join",
            OperatorKind::TemporalJoin(_) => "temporal join",
        }
    }

    /// Says what the step stores, and for how long. `None` if it stores nothing.
    pub fn state(&self) -> Option<String> {
        if let Some((operator, calls)) = self.operator() {
            let state = of_operator(&operator, calls)?;
            return Some(if operator.has_clock() {
                format!("{state}; grace period {}", span(operator.grace_ms))
            } else {
                state
            });
        }

        Some(match self {
            Self::TableSource(_) | Self::TableSourceV1(_) | Self::TableSelectKey(_) => {
                "at most 1 row for each key of the table".to_owned()
            }
            Self::ForeignKeyJoin(_) => "1 row for each key of both tables".to_owned(),
            Self::StreamAggregate(it) | Self::TableAggregate(it) => {
                format!(
                    "1 row for each group{}, kept for ever",
                    values(&it.aggregation_functions)
                )
            }
            Self::StreamWindowedAggregate(it) => {
                let window = parse_window(it.window_expression.as_deref()?).ok()?;
                let values = values(&it.aggregation_functions);
                let grace = span(window.grace.map_or(DAY_MS, Span::milliseconds));
                let end = window
                    .retention
                    .map_or("until it closes".to_owned(), |retention| {
                        format!("for {retention}")
                    });
                format!("1 row for each group and window{values}, kept {end}; grace period {grace}")
            }
            Self::StreamStreamJoin(it) => {
                let grace = it.grace_millis.map_or(DAY_MS, |grace| grace.milliseconds);
                format!(
                    "the rows of both sides, {}",
                    kept(Some(
                        it.before_millis.milliseconds + it.after_millis.milliseconds + grace
                    ))
                )
            }
            _ => return None,
        })
    }
}

fn of_operator(operator: &Operator, calls: &[Expression]) -> Option<String> {
    let retention = kept(operator.retention_ms);
    let values = values(calls);
    Some(match &operator.kind {
        OperatorKind::WindowResults if operator.is_table => {
            "1 row for each group and window, kept for ever; EMIT FINAL keeps none".to_owned()
        }
        OperatorKind::Windows(_) | OperatorKind::WindowResults => return None,
        OperatorKind::TopN(_) | OperatorKind::Rank(_) if operator.reads_table => {
            "1 row for each row of the table".to_owned()
        }
        OperatorKind::Rank(_) => "all rows, kept until their window closes".to_owned(),
        OperatorKind::TopN(limit) if operator.window.is_some() => {
            format!("the top {limit} of each partition, kept until its window closes")
        }
        OperatorKind::TopN(limit) => format!("the top {limit} of each partition, {retention}"),
        OperatorKind::LastRow => format!("1 row for each partition, {retention}"),
        OperatorKind::FirstRow => format!("1 key for each partition, {retention}"),
        OperatorKind::Over(_) => {
            format!("the totals and the bounded frames of each partition{values}, {retention}")
        }
        OperatorKind::Aggregate if operator.reads_table => {
            "1 row for each group, and the values that the table has".to_owned()
        }
        OperatorKind::Aggregate => {
            format!("1 row for each group{values}, kept until its window closes")
        }
        OperatorKind::StreamJoin(join) => {
            let [left, right] = join
                .reach_ms
                .map(|reach| kept(reach.map(|reach| reach.max(0))));
            format!(
                "left rows {left}, right rows {right}, and {} more for late rows",
                span(join.lateness_ms)
            )
        }
        OperatorKind::TemporalJoin(_) => {
            format!("1 row for each key of the table, and replaced versions {retention}")
        }
    })
}

fn values(calls: &[Expression]) -> &'static str {
    let collects = |name: &str| {
        ["COUNT_DISTINCT_EXACT", "COLLECT_", "HISTOGRAM"]
            .iter()
            .any(|start| name.starts_with(start))
    };
    if calls
        .iter()
        .flat_map(Expression::calls)
        .any(|call| collects(&call.name))
    {
        " with its collected values"
    } else {
        ""
    }
}

fn kept(retention_ms: Option<i64>) -> String {
    retention_ms.map_or("kept for ever".to_owned(), |ms| {
        format!("kept for {}", span(ms))
    })
}

fn span(ms: i64) -> Span {
    let units = [
        TimeUnit::Days,
        TimeUnit::Hours,
        TimeUnit::Minutes,
        TimeUnit::Seconds,
    ];
    let unit = units
        .into_iter()
        .find(|unit| ms != 0 && ms % unit.milliseconds() == 0)
        .unwrap_or(TimeUnit::Milliseconds);
    Span {
        count: ms / unit.milliseconds(),
        unit,
    }
}
