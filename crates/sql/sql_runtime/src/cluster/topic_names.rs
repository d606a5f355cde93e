//! Finds the topic that a name in a statement means.
use sql_catalog::engine::Topics;

/// Returns the topic with this name, or else the only one that has it in upper case, as names
/// without quotes are.
pub fn topic_named<'a>(name: &str, topics: &'a Topics) -> Option<&'a String> {
    let mut similar = topics
        .keys()
        .filter(|topic| topic.to_ascii_uppercase() == name);
    let only = similar.next().filter(|_| similar.next().is_none());
    topics.get_key_value(name).map(|(exact, _)| exact).or(only)
}
