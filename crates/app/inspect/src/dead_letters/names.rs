//! Pure: tells from the name of a retry topic or a dead letter queue whose records it has.
//!
//! Some frameworks write no header with the topic, and others replace it at each retry. A name is
//! only a hint, so masks follow it and replays do not.

const SEPARATORS: [char; 3] = ['-', '_', '.'];
/// The words that follow the topic, as in `orders-retry-200` and `orders.DLT`.
const SUFFIXES: &[&str] = &["retry", "dlt", "dlq", "dead", "deadletter"];
/// The defaults of share groups and of SmallRye.
const PREFIXES: &[&str] = &["dlq.", "dead-letter-topic-"];
/// Kafka's limit. The name may come from a header, which can be much longer.
const MAX_NAME_BYTES: usize = 249;

/// Returns the topics for which `name` is a usual name of a retry topic or a dead letter queue.
pub fn origins_by_name(name: &str) -> Vec<&str> {
    if name.len() > MAX_NAME_BYTES {
        return Vec::new();
    }

    let mut origins: Vec<_> = PREFIXES
        .iter()
        .filter_map(|prefix| name.strip_prefix(prefix))
        .collect();
    for (at, _) in name.match_indices(SEPARATORS) {
        let word = name[at + 1..].split(SEPARATORS).next().unwrap_or_default();
        let word = word.trim_end_matches(|it: char| it.is_ascii_digit());
        if SUFFIXES.iter().any(|it| word.eq_ignore_ascii_case(it)) {
            origins.push(&name[..at]);
        }
    }
    origins
}

/// Whether the name ends like that of a retry topic, such as `orders-retry` or `orders-retry-200`.
pub fn is_retry_topic(name: &str) -> bool {
    let stem = name.trim_end_matches(|it: char| it.is_ascii_digit() || SEPARATORS.contains(&it));
    stem.rsplit_once(SEPARATORS)
        .is_some_and(|(_, word)| word.eq_ignore_ascii_case("retry"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_names_have_their_origin() {
        for (name, origins) in [
            ("orders-retry-200", &["orders"][..]),
            ("shop.orders_retry_200", &["shop.orders"]),
            ("orders.DLT", &["orders"]),
            ("orders-retry2-dlq", &["orders", "orders-retry2"]),
            ("orders-dead-letters", &["orders"]),
            ("dlq.orders", &["orders"]),
            ("dead-letter-topic-orders", &["orders"]),
            ("orders-deadlines", &[]),
            ("retry-", &[]),
        ] {
            assert_eq!(origins_by_name(name), origins, "{name}");
        }
    }
}
