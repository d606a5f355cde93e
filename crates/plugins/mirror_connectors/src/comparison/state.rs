//! Pure: names the state that a mirror cannot move, by the topics that hold it.
//!
//! SQL stores positions with the ids of their cluster and topic, and copies have other ids. And a
//! mirror copies each topic and group in its own time, so only stopped programs have state that
//! fits their offsets.
use super::{Area, Finding, Report, Severity};
use std::collections::BTreeSet;

const SQL_PREFIX: &str = "_confluent-ksql-";
const USE_RESTORE: &str = "only a restore point moves them";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State<'a> {
    Tables {
        service: &'a str,
        schema: &'a str,
    },
    Views {
        service: &'a str,
    },
    Sinks {
        service: &'a str,
    },
    /// A state store of Streams, or of a query in ksqlDB's dialect.
    Changelog {
        topic: &'a str,
    },
}

/// Returns a note for each state in these topics.
pub(crate) fn findings<'a>(topics: impl IntoIterator<Item = &'a str>) -> Vec<Finding> {
    let states: BTreeSet<_> = topics.into_iter().filter_map(State::of).collect();
    let mut report = Report::new(Area::State);
    for state in states {
        let (name, message) = state.describe();
        report.add(Severity::Note, name, &message);
    }
    report.findings
}

impl<'a> State<'a> {
    fn of(topic: &'a str) -> Option<Self> {
        let changelog = topic
            .ends_with("-changelog")
            .then_some(Self::Changelog { topic });
        Self::of_sql(topic).or(changelog)
    }

    fn of_sql(topic: &'a str) -> Option<Self> {
        let name = topic.strip_prefix(SQL_PREFIX)?;
        if let Some((service, schema)) = name.split_once("query_journal.") {
            return Some(Self::Tables { service, schema });
        }
        if let Some((service, _)) = name.split_once("query_view.") {
            return Some(Self::Views { service });
        }
        let service = name.strip_suffix("query_sinks.manifest")?;
        Some(Self::Sinks { service })
    }

    fn describe(self) -> (&'a str, String) {
        match self {
            Self::Tables { service, schema } => (
                service,
                format!(
                    "is a SQL service whose tables in the schema {schema} can be neither read nor \
                     written in the target; {USE_RESTORE}"
                ),
            ),
            Self::Views { service } => (
                service,
                format!(
                    "is a SQL service whose materialized views all stop in the target; \
                     {USE_RESTORE}"
                ),
            ),
            Self::Sinks { service } => (
                service,
                format!("is a SQL service whose sinks cannot go on in the target; {USE_RESTORE}"),
            ),
            Self::Changelog { topic } => (
                topic,
                "fits the offsets of its query only if that was stopped before the last copy; \
                 otherwise rebuild the state, or even an exactly-once query counts records twice"
                    .to_owned(),
            ),
        }
    }
}
