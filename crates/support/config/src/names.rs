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

/// The other topics in which the registry and SQL keep their state, under their usual names.
const STATE_TOPICS: [&str; 3] = ["_schemas*", "__schema_ids", "_confluent-ksql-*"];

/// What follows `connect` in the names that the usual images, charts and operators give to the
/// topics of a worker. Debezium's examples have `_` in place of `-`.
const CONNECT_ENDINGS: [&str; 9] = [
    "-config",
    "-configs",
    "-offset",
    "-offsets",
    "-status",
    "-statuses",
    "-cluster-configs",
    "-cluster-offsets",
    "-cluster-status",
];

/// Whether the name of a topic says that the registry, Connect or SQL keeps its state there.
pub fn is_part_topic(name: &str) -> bool {
    is_definition_topic(name)
        || is_connect_topic(name)
        || STATE_TOPICS
            .iter()
            .any(|pattern| matches_name(pattern, name))
}

fn is_connect_topic(name: &str) -> bool {
    let Some((head, ending)) = name.rsplit_once("connect") else {
        return false;
    };
    let is_whole_word = !head.ends_with(char::is_alphanumeric);

    is_whole_word && CONNECT_ENDINGS.contains(&ending.replace('_', "-").as_str())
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
    fn the_topics_of_the_parts_are_known_by_their_usual_names() {
        for (name, expected) in [
            ("_schemas", true),
            ("_schemas_test", true),
            ("_connect-offset", true),
            ("docker-connect-status", true),
            ("connect-cluster-configs", true),
            ("my_connect_offsets", true),
            ("disconnect-status", false),
            ("connect-test", false),
            ("schemas", false),
        ] {
            assert_eq!(is_part_topic(name), expected, "{name}");
        }
    }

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
