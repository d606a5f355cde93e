//! Puts together what answers say about the partitions of each topic.
use std::collections::HashMap;
use wire::Text;

/// Gathers what belongs to one topic. Topics stand in the order in which they were first named.
pub(super) fn by_topic<T>(parts: impl IntoIterator<Item = (Text, T)>) -> Vec<(Text, Vec<T>)> {
    let mut topics: Vec<(Text, Vec<T>)> = Vec::new();
    let mut places = HashMap::new();
    for (topic, part) in parts {
        let place = *places.entry(topic.clone()).or_insert_with(|| {
            topics.push((topic, Vec::new()));
            topics.len() - 1
        });
        topics[place].1.push(part);
    }
    topics
}
