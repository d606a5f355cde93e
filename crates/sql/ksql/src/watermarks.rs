//! What the plan of a query means for watermarks.
//!
//! Persistent queries get theirs from Streams. The server only tells it which query writes which
//! topic.
use ksql_plan::plan::Step;

/// Whether a query only moves rows to other partitions, as a repartition topic does.
pub(crate) fn only_repartitions(plan: &Step) -> bool {
    let has_new_key =
        |step: &&Step| matches!(step, Step::StreamSelectKey(_) | Step::StreamSelectKeyV1(_));
    !plan.has_state() && plan.steps().iter().any(has_new_key)
}

/// Whether the results of a query take their timestamps from a column.
pub(crate) fn retimes_results(plan: &Step) -> bool {
    match plan {
        Step::StreamSink(sink) | Step::TableSink(sink) => sink.timestamp_column.is_some(),
        _ => false,
    }
}

fn has_clock(step: &Step) -> bool {
    step.operator()
        .is_some_and(|(operator, _)| operator.has_clock())
}

/// Whether a plan has an operator that sorts its rows by time, so that it always needs watermarks.
pub(crate) fn sorts_by_time(plan: &Step) -> bool {
    plan.steps().into_iter().any(has_clock)
}

/// The steps whose rows reach windows.
pub(crate) fn before_windows(plan: &Step) -> Vec<&Step> {
    let has_windows = |step: &&Step| {
        matches!(
            step,
            Step::StreamWindowedAggregate(_) | Step::StreamStreamJoin(_)
        ) || has_clock(step)
    };
    plan.steps()
        .into_iter()
        .filter(has_windows)
        .flat_map(Step::inputs)
        .flat_map(Step::steps)
        .collect()
}
