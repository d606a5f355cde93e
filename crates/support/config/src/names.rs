//! Patterns for the names of topics and groups, and the topics that a broker knows by their names.

/// The topics with schemas, connectors, SQL statements and modules, under their usual names.
const DEFINITION_TOPICS: [&str; 6] = [
    "_schemas",
    "*connect-configs",
    "_confluent-ksql-*_command_topic",
    "_confluent-ksql-*_headless_queries",
    "_confluent-ksql-*_headless_rebuilds",
    "_mainstem-modules",
];

/// The other topics in which the parts keep their state, under their usual names.
const STATE_TOPICS: [&str; 7] = [
    "__schema_ids",
    "*connect-offsets",
    "*connect-status",
    "*connect-statuses",
    "_connect-config",
    "_connect-offset",
    "_confluent-ksql-*",
];

/// Whether the name of a topic says that the registry, Connect or SQL keeps its state there.
pub fn is_part_topic(name: &str) -> bool {
    is_definition_topic(name)
        || STATE_TOPICS
            .iter()
            .any(|pattern| matches_name(pattern, name))
}

/// Whether brokers flush each record of this topic, because its name says that it has definitions.
pub fn is_definition_topic(name: &str) -> bool {
    DEFINITION_TOPICS
        .iter()
        .any(|pattern| matches_name(pattern, name))
}

/// Whether a whole name fits a pattern, in which each `*` stands for any text.
pub fn matches_name(pattern: &str, name: &str) -> bool {
    let Some((head, suffix)) = pattern.rsplit_once('*') else {
        return pattern == name;
    };
    let (prefix, middle) = head.split_once('*').unwrap_or((head, ""));

    let between = name
        .strip_prefix(prefix)
        .and_then(|rest| rest.strip_suffix(suffix));
    between.is_some_and(|between| {
        middle
            .split('*')
            .try_fold(between, |rest, part| Some(rest.split_once(part)?.1))
            .is_some()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        for (pattern, name, expected) in [
            ("a", "a", true),
            ("a", "ab", false),
            ("*", "", true),
            ("a*", "ba", false),
            ("a*a", "a", false),
            ("a*b*c", "aébbc", true),
            ("a*b*c*", "acb", false),
        ] {
            assert_eq!(matches_name(pattern, name), expected, "{pattern} {name}");
        }
    }
}
