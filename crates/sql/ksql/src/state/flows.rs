//! The topics that a plan reads and writes.
use ksql_plan::plan::Step;

/// Returns the topic that a persistent query writes.
pub fn sink_topic(plan: &Step) -> Option<&str> {
    match plan {
        Step::StreamSink(sink) | Step::TableSink(sink) => Some(&sink.topic_name),
        _ => None,
    }
}

/// Returns each topic that a plan reads, with the topic that it writes.
pub fn copies(plan: &Step) -> Vec<(String, String)> {
    let (Step::StreamSink(sink) | Step::TableSink(sink)) = plan else {
        return Vec::new();
    };
    let sources = plan.topics().into_iter();
    sources
        .map(|source| (source.to_owned(), sink.topic_name.clone()))
        .collect()
}
