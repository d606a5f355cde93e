//! What a plan says about the times of its results, for the queries that read or replace it.
use super::times::time_columns;
use crate::{
    catalogue::TimestampColumn,
    plan::{JoinType, OperatorKind, Step},
    text::{Span, parse_window},
};

impl Step {
    /// Returns a column of this sink that equals the timestamps of its records. `of_topic` returns
    /// the same for a source that declares none.
    pub fn event_time_column(&self, of_topic: &dyn Fn(&str) -> Option<String>) -> Option<String> {
        let Self::StreamSink(sink) = self else {
            return None;
        };
        let mut rows = (*sink.source).clone();
        rows.declare_event_times(of_topic);
        let mut times = time_columns(&rows).into_iter();
        times
            .find(|time| time.is_event_time())
            .map(|time| time.name)
    }

    fn declare_event_times(&mut self, of_topic: &dyn Fn(&str) -> Option<String>) {
        if let Self::StreamSource(source) = self
            && source.timestamp_column.is_none()
        {
            source.timestamp_column = of_topic(&source.topic_name).map(|column| TimestampColumn {
                column,
                format: None,
            });
        }
        for input in self.parts_mut().1 {
            input.declare_event_times(of_topic);
        }
    }

    /// Returns how much earlier than its record the TIMESTAMP column of an outer join's result can
    /// be, if the join's range limits that.
    pub fn result_lag_ms(&self) -> Option<i64> {
        let Self::StreamSink(sink) = self else {
            return None;
        };
        let column = &sink.timestamp_column.as_ref()?.column;
        self.steps().into_iter().find_map(outer_join_delay)?;
        let time = time_columns(&sink.source)
            .into_iter()
            .find(|time| time.name == *column)?;
        (time.latest == 0).then_some(-time.earliest)
    }

    /// Returns how far time must pass a result before it is sent. `None` if no result waits.
    pub fn closing_delay_ms(&self) -> Option<i64> {
        let delay = |step: &Self| match (step, step.operator()) {
            (_, Some((operator, _))) if operator.waits() => Some(operator.grace_ms),
            (Self::StreamWindowedAggregate(it), _) => {
                let window = parse_window(it.window_expression.as_deref()?).ok()?;
                window.grace.map(Span::milliseconds)
            }
            _ => outer_join_delay(step),
        };
        self.steps().into_iter().filter_map(delay).max()
    }
}

/// Returns how long an outer join of streams keeps a row that has no partner.
fn outer_join_delay(step: &Step) -> Option<i64> {
    if let Step::StreamStreamJoin(join) = step {
        let reach = if join.join_type == JoinType::Right {
            join.before_millis
        } else {
            join.after_millis
        };
        let grace = join
            .grace_millis
            .filter(|_| join.join_type != JoinType::Inner)?;
        return Some(reach.milliseconds.saturating_add(grace.milliseconds));
    }

    let (operator, _) = step.operator()?;
    let OperatorKind::StreamJoin(join) = &operator.kind else {
        return None;
    };
    let reach = join.reach_ms[usize::from(join.join_type == JoinType::Right)]?;
    (join.join_type != JoinType::Inner).then_some(reach + operator.grace_ms)
}
