//! Pure: how far a table has been read, in the form in which Confluent's connector stores it in the
//! offset topic.
//!
//! ```text
//! {"protocol":"1","table":"public.users"}     {"incrementing":3,"timestamp":1790818723729,"timestamp_nanos":729000000}
//! {"query":"query"}                           {"incrementing":3}
//! ```
//! So a connector that ran in Java goes on here, and the reverse. Java's driver for PostgreSQL
//! names the table without its database until version 42.7.4 and with it since then, and very old
//! connectors stored the table's name alone. All of these are found.
//!
//! MySQL's `TIMESTAMP` is stored as the session's clock shows it, read in `db.timezone`. Earlier
//! releases stored the true instant, in the same form. So of the two readings the earlier one
//! counts, unless the offset has `"session_time":1`. Java ignores that key.

use crate::database::names::TableName;
use connect_api::record::{Document, SourceOffset, SourceOffsets, SourcePartition, document};
use serde_json::Value;
use std::sync::Arc;

/// The row that was read last. What the mode does not use is `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    /// The value of the incrementing column.
    pub(crate) incrementing: Option<i64>,
    /// The value of the timestamp column in microseconds since 1970.
    pub(crate) timestamp: Option<i64>,
    /// Whether that is known to be what the session's clock showed.
    pub(crate) is_session_time: bool,
}

impl Position {
    pub(crate) fn to_offset(self) -> SourceOffset {
        let mut offset = SourceOffset::new();
        if let Some(value) = self.incrementing {
            offset.insert("incrementing".to_owned(), value.into());
        }
        if let Some(micros) = self.timestamp {
            offset.insert("timestamp".to_owned(), micros.div_euclid(1000).into());
            offset.insert(
                "timestamp_nanos".to_owned(),
                (micros.rem_euclid(1_000_000) * 1000).into(),
            );
        }
        if self.is_session_time {
            offset.insert("session_time".to_owned(), 1.into());
        }
        offset
    }

    pub(crate) fn from_offset(offset: &SourceOffset) -> Self {
        let number = |key: &str| offset.get(key).and_then(Value::as_i64);
        let timestamp = number("timestamp").map(|millis| match number("timestamp_nanos") {
            Some(nanos) => millis
                .div_euclid(1000)
                .saturating_mul(1_000_000)
                .saturating_add(nanos / 1000),
            None => millis.saturating_mul(1000),
        });
        Self {
            incrementing: number("incrementing"),
            timestamp,
            is_session_time: number("session_time") == Some(1),
        }
    }
}

/// The names under which the positions of a table may be stored. The first is the one for a table
/// that has none.
pub(crate) fn partitions_of_table(table: &TableName) -> Vec<SourcePartition> {
    let without_database = match &table.schema {
        Some(_) => TableName {
            catalog: None,
            ..table.clone()
        },
        None => table.clone(),
    };
    let named = |name: String| partition(&[("protocol", "1"), ("table", &name)]);
    let mut names = vec![named(without_database.to_string())];
    if without_database != *table {
        names.push(named(table.to_string()));
    }
    names.push(partition(&[("table", &table.name)]));
    names
}

pub(crate) fn partition_of_query() -> SourcePartition {
    partition(&[("query", "query")])
}

fn partition(pairs: &[(&str, &str)]) -> SourcePartition {
    Arc::new(document(
        pairs.iter().map(|&(key, value)| (key, value.into())),
    ))
}

/// Finds the stored position of a table and the name under which to store the next one.
pub(crate) fn find(
    partitions: Vec<SourcePartition>,
    stored: &SourceOffsets,
) -> (SourcePartition, Position) {
    let known = partitions
        .iter()
        .find_map(|partition| Some((partition, stored.get(partition)?)));
    match known {
        Some((partition, offset)) => (Arc::clone(partition), Position::from_offset(offset)),
        None => (
            partitions.into_iter().next().unwrap_or_default(),
            Position::default(),
        ),
    }
}

/// Checks a position that somebody wants to set by hand.
pub(crate) fn check(partition: &Document, offset: Option<&Document>) -> Result<(), String> {
    if !["table", "query"]
        .iter()
        .any(|key| partition.get(*key).is_some_and(Value::is_string))
    {
        return Err(r#"a partition of this connector is {"protocol":"1","table":"SCHEMA.TABLE"} or {"query":"query"}"#.to_owned());
    }

    let known = [
        "incrementing",
        "timestamp",
        "timestamp_nanos",
        "session_time",
    ];
    let wrong = offset
        .into_iter()
        .flatten()
        .filter(|(key, _)| *key != super::witness::KEY)
        .find(|(key, value)| !known.contains(&key.as_str()) || !value.is_i64());

    match wrong {
        Some((key, value)) => Err(format!(
            "`{key}`: {value} is not one of the integers {}",
            known.join(", ")
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::address::Dialect;

    fn json(document: &SourceOffset) -> String {
        serde_json::to_string(document).expect("it is JSON")
    }

    #[test]
    fn positions_are_stored_as_java_does() {
        let check = |position: Position, expected: &str| {
            assert_eq!(json(&position.to_offset()), expected);
            assert_eq!(Position::from_offset(&position.to_offset()), position);
        };
        check(
            Position {
                incrementing: Some(3),
                timestamp: None,
                is_session_time: false,
            },
            r#"{"incrementing":3}"#,
        );
        check(
            Position {
                incrementing: Some(3),
                timestamp: Some(1_790_818_723_729_123),
                is_session_time: false,
            },
            r#"{"incrementing":3,"timestamp":1790818723729,"timestamp_nanos":729123000}"#,
        );
        check(
            Position {
                incrementing: None,
                timestamp: Some(-1),
                is_session_time: true,
            },
            r#"{"session_time":1,"timestamp":-1,"timestamp_nanos":999999000}"#,
        );
    }

    #[test]
    fn positions_by_hand_are_checked() {
        let check = |partition: &str, offset: &str| {
            let parse = |text: &str| serde_json::from_str::<Document>(text).expect("it is JSON");
            super::check(&parse(partition), Some(&parse(offset))).is_ok()
        };
        assert!(check(
            r#"{"protocol":"1","table":"a.b"}"#,
            r#"{"incrementing":5}"#
        ));
        assert!(!check(r#"{"file":"a"}"#, r#"{"incrementing":5}"#));
        assert!(!check(r#"{"query":"query"}"#, r#"{"incrementing":"5"}"#));
        assert!(!check(r#"{"query":"query"}"#, r#"{"increment":5}"#));
    }

    #[test]
    fn positions_of_other_versions_are_found() {
        let table = TableName::parse(Dialect::Postgres, "shop.public.users");
        let position = Position {
            incrementing: Some(7),
            timestamp: None,
            is_session_time: false,
        };

        for name in [
            r#"{"protocol":"1","table":"public.users"}"#,
            r#"{"protocol":"1","table":"shop.public.users"}"#,
            r#"{"table":"users"}"#,
        ] {
            let partition: SourcePartition =
                Arc::new(serde_json::from_str(name).expect("it is JSON"));
            let stored = SourceOffsets::from([(Arc::clone(&partition), position.to_offset())]);
            assert_eq!(
                find(partitions_of_table(&table), &stored),
                (partition, position),
                "{name}"
            );
        }

        let (partition, position) = find(partitions_of_table(&table), &SourceOffsets::new());
        assert_eq!(
            (json(&partition).as_str(), position),
            (
                r#"{"protocol":"1","table":"public.users"}"#,
                Position::default()
            )
        );

        let mysql = TableName::parse(Dialect::Mysql, "shop.users");
        assert_eq!(
            json(&partitions_of_table(&mysql)[0]),
            r#"{"protocol":"1","table":"shop.users"}"#
        );
    }
}
