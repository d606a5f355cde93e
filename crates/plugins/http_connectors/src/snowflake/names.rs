//! Pure: the names of tables, columns and channels. They equal those of Snowflake's connector, so
//! that a pipeline can move over.

use client::TopicPartition;
use regex::Regex;

/// Chooses the table for a topic.
pub(super) struct Tables {
    /// Each topic as it is written and as a pattern, with its table.
    mapping: Vec<(String, Regex, String)>,
    naming: Naming,
}

/// How a table is named after its topic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    /// With the topic's case, so that queries need quotes.
    Verbatim,
    /// As by version 3 of Snowflake's connector; see [`sanitize`].
    Sanitized,
    /// A name that needs no quotes in PostgreSQL needs none in Snowflake either.
    Folded,
}

/// The rest of a sentence about the setting that maps topics to tables.
#[derive(Debug, thiserror::Error)]
pub(super) enum MappingError {
    #[error("has `{0}`, which is not TOPIC:TABLE")]
    NoPair(String),
    #[error("has the topic `{0}`, which is no regular expression")]
    NoPattern(String),
}

impl Tables {
    /// Parses `snowflake.topic2table.map`.
    pub(super) fn parse(mapping: &str, naming: Naming) -> Result<Self, MappingError> {
        let pair = |pair: &str| {
            let [topic, table] = split(pair, ':')[..] else {
                return Err(MappingError::NoPair(pair.to_owned()));
            };
            let topic = topic.trim_matches('"');
            match Regex::new(&format!("^(?:{topic})$")) {
                Ok(pattern) if !topic.is_empty() && !table.is_empty() => {
                    Ok((topic.to_owned(), pattern, identifier(table)))
                }
                Ok(_) => Err(MappingError::NoPair(pair.to_owned())),
                Err(_) => Err(MappingError::NoPattern(topic.to_owned())),
            }
        };

        let mapping = split(mapping, ',')
            .into_iter()
            .filter(|pair| !pair.is_empty())
            .map(pair);
        Ok(Self {
            mapping: mapping.collect::<Result<_, _>>()?,
            naming,
        })
    }

    pub(super) fn of(&self, topic: &str) -> String {
        let named = self.mapping.iter().find(|(name, ..)| name == topic);
        match named.or_else(|| {
            self.mapping
                .iter()
                .find(|(_, pattern, _)| pattern.is_match(topic))
        }) {
            Some((.., table)) => table.clone(),
            None if self.naming == Naming::Sanitized => sanitize(topic),
            None if self.naming == Naming::Folded && is_plain(topic) => topic.to_ascii_uppercase(),
            None => topic.to_owned(),
        }
    }
}

/// Whether a name is what PostgreSQL makes of an identifier without quotes.
fn is_plain(name: &str) -> bool {
    let is_start = |character: char| character == '_' || character.is_ascii_lowercase();
    name.starts_with(is_start) && name.chars().all(|it| is_start(it) || it.is_ascii_digit())
}

/// Splits a text at each separator that is not in double quotes.
fn split(text: &str, separator: char) -> Vec<&str> {
    let mut is_quoted = false;
    let is_separator = |character| {
        is_quoted ^= character == '"';
        character == separator && !is_quoted
    };
    text.split(is_separator).map(str::trim).collect()
}

/// Returns the name that SQL means by an identifier: upper case, unless it is in double quotes.
pub(super) fn identifier(text: &str) -> String {
    match text
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
    {
        Some(quoted) => quoted.replace("\"\"", "\""),
        None => text.to_uppercase(),
    }
}

/// Returns a name as an identifier of SQL.
pub(super) fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Returns a text as a literal of SQL.
pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}

pub(super) fn channel(connector: &str, at: &TopicPartition) -> String {
    format!("{}_{}_{}", sanitize(connector), at.topic, at.partition)
}

/// Returns an identifier that needs no quotes. A hash keeps names apart that differ only in the
/// replaced characters.
pub(super) fn sanitize(name: &str) -> String {
    let is_start = |character: char| character == '_' || character.is_ascii_alphabetic();
    let is_part =
        |character: char| is_start(character) || character == '$' || character.is_ascii_digit();
    if name.len() > 1 && name.starts_with(is_start) && name.chars().all(is_part) {
        return name.to_ascii_uppercase();
    }
    let prefix = if name.starts_with(is_start) { "" } else { "_" };
    let replaced = name
        .replace(|character| !is_part(character), "_")
        .to_ascii_uppercase();
    format!(
        "{prefix}{replaced}_{}",
        java::hash_code(name).wrapping_abs()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_find_their_tables() {
        let tables = Tables::parse(
            r#" orders:all_orders, "logs-\d{1,3}":"Logs, old" ,"#,
            Naming::Sanitized,
        )
        .unwrap();
        let topics = ["orders", "logs-12", "orders2", "a.b", "1st"];
        assert_eq!(
            topics.map(|topic| tables.of(topic)),
            [
                "ALL_ORDERS",
                "Logs, old",
                "ORDERS2",
                "A_B_94741",
                "_1ST_50770"
            ]
        );
        assert_eq!(
            Tables::parse("", Naming::Verbatim).unwrap().of("a.b"),
            "a.b"
        );
        assert_eq!(
            Tables::parse("a.*:rest,a.b:own", Naming::Verbatim)
                .unwrap()
                .of("a.b"),
            "OWN"
        );
        assert_eq!(
            channel("a.b", &TopicPartition::new("orders", 3)),
            "A_B_94741_orders_3"
        );
    }

    #[test]
    fn a_plain_name_of_sql_needs_no_quotes() {
        let tables = Tables::parse("", Naming::Folded).unwrap();
        let names = ["sales", "t", "Sales", "a-b"];
        assert_eq!(
            names.map(|it| tables.of(it)),
            ["SALES", "T", "Sales", "a-b"]
        );
    }

    #[test]
    fn a_wrong_pair_is_named() {
        for pair in ["orders", "orders:", "a:b:c", "(:x"] {
            let error = Tables::parse(pair, Naming::Verbatim)
                .err()
                .unwrap()
                .to_string();
            assert!(error.contains(pair.trim_end_matches(":x")), "{error}");
        }
    }
}
