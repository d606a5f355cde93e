//! Names the state that a mirror cannot move.
//!
//! SQL stores positions with the ids of their cluster and topic, and copies have other ids. And a
//! mirror copies each topic and group in its own time, so only stopped programs have state that
//! fits their offsets.
mod catalog;

use super::{Area, Finding, Report, Severity};
use catalog::Catalog;
use client::{
    Admin,
    admin::IsolationLevel,
    consumer::{self, Replay},
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;

const SQL_PREFIX: &str = "_confluent-ksql-";
const USE_RESTORE: &str = "only a restore point moves that";
const CATALOG_TIMEOUT: Duration = Duration::from_secs(20);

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

/// Returns a note for each state in these topics of a cluster.
pub(crate) async fn findings(admin: &Admin, topics: &BTreeSet<&str>) -> Vec<Finding> {
    let mut states: BTreeSet<_> = topics.iter().copied().filter_map(State::of).collect();
    let mut report = Report::new(Area::State);

    for topic in topics {
        let name = topic.strip_prefix(SQL_PREFIX);
        let Some(service) = name.and_then(|it| it.strip_suffix("_command_topic")) else {
            continue;
        };

        // Without its catalog, the service's other topics still tell what kinds of state it has.
        let read = timeout(CATALOG_TIMEOUT, Box::pin(read_catalog(admin, topic))).await;
        let Ok(Ok(catalog)) = read else { continue };
        for (name, kind) in catalog.objects() {
            let message = format!(
                "is a {kind} of the SQL service {service}, and stops in the target; {USE_RESTORE}"
            );
            report.add(Severity::Note, name, &message);
            states.retain(|state| state.service() != Some(service));
        }
    }

    for state in states {
        let (name, message) = state.describe();
        report.add(Severity::Note, name, &message);
    }
    report.findings
}

async fn read_catalog(admin: &Admin, topic: &str) -> Result<Catalog, client::Error> {
    let config = consumer::Config {
        isolation: IsolationLevel::ReadCommitted,
        allow_auto_create_topics: false,
        ..consumer::Config::default()
    };
    let mut replay = Replay::open(admin.cluster(), [topic], config).await?;

    let mut catalog = Catalog::default();
    replay
        .catch_up(|record| catalog.apply(&record.value.unwrap_or_default()))
        .await?;
    Ok(catalog)
}

impl<'a> State<'a> {
    fn service(self) -> Option<&'a str> {
        match self {
            Self::Tables { service, .. } | Self::Views { service } | Self::Sinks { service } => {
                Some(service)
            }
            Self::Changelog { .. } => None,
        }
    }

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
