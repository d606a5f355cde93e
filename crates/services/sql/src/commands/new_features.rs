//! What the cluster must offer before a statement may use a feature that ksqlDB and earlier
//! releases lack.
use crate::{
    cluster::topic_settings::topic_settings,
    context::environment::Environment,
    engine::{
        CURRENT_TABLES, DEAD_LETTER_TOPIC, Engine, KEEPS_HISTORIES, Write, find_setting, to_text,
    },
    plan::{OperatorKind, Plan, Step},
    request::failure::Failure,
    rights::access::Access,
    runtime::member::{PLAN_VERSION, ServiceMember, earlier_release},
    text::Error,
};
use std::sync::Arc;

/// The first [`PLAN_VERSION`] with operators, views, functions and envelopes.
const OPERATORS_VERSION: u64 = 2;
/// The first one with rebuilds and declared timings.
const REBUILDS_VERSION: u64 = 3;
/// The first one with schemas and views in PostgreSQL's dialect.
const VIEWS_VERSION: u64 = 4;
/// The first one with tables, sources and sinks in that dialect.
const TABLES_VERSION: u64 = 5;

/// Checks a command against the other servers and the settings of its topics.
pub(crate) struct FeatureChecks {
    pub environment: Arc<Environment>,
    pub member: Arc<dyn ServiceMember>,
}

impl FeatureChecks {
    /// Refuses a command that another server cannot apply. Servers know each other once they share
    /// a query.
    pub(crate) async fn check_releases(
        &self,
        access: &Access,
        piece: &str,
        write: &Write,
    ) -> Result<(), Failure> {
        let Some(feature) = new_feature(write) else {
            return Ok(());
        };
        self.require(access, piece, feature, OPERATORS_VERSION)
            .await
    }

    /// Does the same for the newest features. A query that the release before them can run
    /// keeps the rules of that release, so that all servers build one topology.
    pub(crate) async fn fit_releases(
        &self,
        access: &Access,
        engine: &Engine,
        piece: &str,
        write: &mut Write,
    ) -> Result<(), Failure> {
        if let Some(feature) = engine.newest_feature(write) {
            return self.require(access, piece, feature, REBUILDS_VERSION).await;
        }

        let Some(query) = write.query() else {
            return Ok(());
        };
        let command = &write.command;
        let has_dead_letters =
            |settings| find_setting(&to_text(settings), DEAD_LETTER_TOPIC).is_some();
        let differs = query
            .physical_plan
            .with_stored_groups()
            .steps()
            .into_iter()
            .any(Step::is_unrepeatable)
            || command.stored(CURRENT_TABLES).is_some()
            || has_dead_letters(&command.streams_properties)
            || has_dead_letters(&command.original_properties);
        if differs
            && let Some(host) =
                earlier_release(&self.member.statuses(access).await, REBUILDS_VERSION)
        {
            tracing::warn!(
                "query {} has the rules of the earlier release on {host} until it is rebuilt",
                query.query_id
            );
            for name in [KEEPS_HISTORIES, CURRENT_TABLES] {
                write.command.original_properties.remove(name);
            }
        }
        Ok(())
    }

    /// Refuses schemas and views in PostgreSQL's dialect while another server lacks them.
    pub(crate) async fn require_views(&self, access: &Access) -> Result<(), Failure> {
        self.require(
            access,
            "",
            "schemas and views in PostgreSQL's dialect",
            VIEWS_VERSION,
        )
        .await
    }

    /// The same for stored tables.
    pub(crate) async fn require_tables(&self, access: &Access) -> Result<(), Failure> {
        self.require(access, "", "tables in PostgreSQL's dialect", TABLES_VERSION)
            .await
    }

    /// The same for a feature of sources and sinks of events.
    pub(crate) async fn require_events(
        &self,
        access: &Access,
        feature: &str,
    ) -> Result<(), Failure> {
        self.require(access, "", feature, PLAN_VERSION).await
    }

    async fn require(
        &self,
        access: &Access,
        piece: &str,
        feature: &str,
        version: u64,
    ) -> Result<(), Failure> {
        let Some(host) = earlier_release(&self.member.statuses(access).await, version) else {
            return Ok(());
        };
        let error = Error::new(format!(
            "The server {host} runs an earlier release, which lacks a feature of this \
             statement: {feature}.\nUpgrade all servers first."
        ));
        Err(Failure::statement(piece, &error))
    }

    /// Warns of topics whose compaction can remove versions that a temporal join needs.
    pub(crate) async fn compaction_risks(&self, write: &Write) -> Vec<String> {
        let mut risks = Vec::new();
        let (Some(query), Some(client)) = (write.query(), self.environment.cluster.client()) else {
            return risks;
        };

        for step in query.physical_plan.steps() {
            let Some((join, _)) = step
                .operator()
                .filter(|(it, _)| matches!(it.kind, OperatorKind::TemporalJoin(_)))
            else {
                continue;
            };

            for topic in step
                .operands()
                .last()
                .map(|table| table.topics())
                .unwrap_or_default()
            {
                let history_ms = join.retention_ms.unwrap_or(i64::MAX);
                risks.extend(compaction_risk(client, topic, history_ms).await);
            }
        }
        risks
    }
}

/// Warns if a topic can be compacted within the history that a temporal join keeps.
async fn compaction_risk(client: &client::Cluster, topic: &str, history_ms: i64) -> Option<String> {
    let settings = topic_settings(client, topic).await.ok()?;
    let value = |name: &str| settings.get(name).map_or("", String::as_str);

    let lag_ms = value("min.compaction.lag.ms").parse().unwrap_or(0_i64);
    if !value("cleanup.policy").contains("compact") || lag_ms >= history_ms {
        return None;
    }

    Some(format!(
        "Compaction can remove a replaced version from {topic} after {lag_ms} ms, before the \
         temporal join has read it. Set min.compaction.lag.ms={history_ms} on that topic."
    ))
}

/// Warns that a retention, which may have been set for another query, deletes rows of a result.
pub(crate) fn retention_risk(write: &Write) -> Option<String> {
    let mut operators = write
        .query()?
        .physical_plan
        .steps()
        .into_iter()
        .filter_map(|step| step.operator());
    let retention = operators.find_map(|(it, _)| it.retention_ms.filter(|_| it.is_table))?;
    Some(format!(
        "ROW_NUMBER deletes the results of a partition that gets no row for {retention} ms. To \
         keep them, create the query with mainstem.sql.state.retention.ms=-1."
    ))
}

/// Warns of what events with Debezium's default settings do not say.
pub(crate) fn envelope_risk(write: &Write) -> Option<String> {
    const RISK: &str = "Change events that do not fit the columns are skipped and logged. Give \
        a table in PostgreSQL REPLICA IDENTITY FULL. In JSON without schemas and in PROTOBUF, \
        declare the units of times and the scales of decimals with ENCODINGS.";
    write
        .created()?
        .formats
        .value_format
        .is_debezium()
        .then(|| RISK.to_owned())
}

fn new_feature(write: &Write) -> Option<&'static str> {
    let kinds = [("view/", "a view"), ("function/", "a user's function")];
    let by_kind = kinds
        .iter()
        .find(|(kind, _)| write.id.0.starts_with(kind))
        .map(|(_, feature)| *feature);
    by_kind.or_else(|| write.command.plan.as_ref().and_then(Plan::new_feature))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        engine::{Engine, Outcome, Session, TopicInfo},
        text::parse,
    };
    use serde_json::{Value, json};

    #[test]
    fn only_a_live_server_without_the_version_is_an_earlier_release() {
        let mut statuses = json!({ "new": { "hostAlive": true, "planVersion": 2 }, "old": { "hostAlive": false } });
        assert_eq!(earlier_release(&statuses, OPERATORS_VERSION), None);
        statuses["old"]["hostAlive"] = true.into();
        assert_eq!(
            earlier_release(&statuses, OPERATORS_VERSION).as_deref(),
            Some("old")
        );
    }

    #[test]
    fn a_retention_that_deletes_results_is_a_warning() {
        let mut engine = Engine::default();
        let topics = [(
            "a".to_owned(),
            TopicInfo {
                partitions: 1,
                replicas: 1,
            },
        )]
        .into();

        let top = "AS SELECT x, ROW_NUMBER() OVER (ORDER BY x) AS n FROM a QUALIFY n < 3";
        let statements = format!(
            "CREATE STREAM a (x INT) WITH (kafka_topic='a', format='JSON'); CREATE TABLE b {top};
             SET 'mainstem.sql.state.retention.ms'='5'; CREATE TABLE c {top};"
        );
        let mut session = Session::default();
        let mut warnings = Vec::new();

        for parsed in parse(&statements).unwrap() {
            if let Outcome::Write(write) =
                engine.prepare(&parsed, &mut session, &topics, 0).unwrap()
            {
                warnings.push(retention_risk(&write).is_some());
                engine.apply_next(&write);
            }
        }
        assert_eq!(warnings, [false, false, true]);
    }

    #[test]
    fn commands_name_what_an_earlier_release_lacks() {
        let mut engine = Engine::default();
        let topics = [(
            "a".to_owned(),
            TopicInfo {
                partitions: 1,
                replicas: 1,
            },
        )]
        .into();

        for (statement, feature) in [
            (
                "CREATE STREAM a (x INT) WITH (kafka_topic='a', format='JSON');",
                None,
            ),
            (
                "CREATE TABLE b AS SELECT x, COUNT(*) FROM a GROUP BY x;",
                None,
            ),
            (
                "CREATE STREAM c AS SELECT LAG(x) OVER (ORDER BY ROWTIME) FROM a;",
                Some("OVER"),
            ),
            (
                "CREATE STREAM d AS SELECT MOD(x, 2) FROM a;",
                Some("a new function"),
            ),
            ("CREATE VIEW e AS SELECT * FROM a;", Some("a view")),
            (
                "CREATE TABLE f (k INT PRIMARY KEY, x INT) WITH (kafka_topic='a', format='JSON', envelope='debezium');",
                Some("ENVELOPE"),
            ),
            ("CREATE TABLE g AS SELECT * FROM f;", Some("ENVELOPE")),
        ] {
            let outcome = engine.prepare(
                &parse(statement).unwrap()[0],
                &mut Session::default(),
                &topics,
                0,
            );
            let Ok(Outcome::Write(write)) = outcome else {
                panic!("{statement}: {outcome:?}")
            };

            assert_eq!(new_feature(&write), feature, "{statement}");
            let stored: Value = serde_json::from_slice(&write.value()).unwrap();
            assert_eq!(stored.get("planV2").is_some(), feature == Some("ENVELOPE"));
            assert_eq!(
                envelope_risk(&write).is_some(),
                statement.contains("envelope")
            );
            engine.apply_next(&write);
        }
    }
}
