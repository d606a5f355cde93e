//! Keeps commands within what all servers of a service can apply.
use crate::planner::KsqlPlanner;
use sql_catalog::engine::{
    CURRENT_TABLES, DEAD_LETTER_TOPIC, Engine, KEEPS_HISTORIES, Write, find_setting, to_text,
};
use sql_plan::plan::{Plan, Step};
use sql_runtime::{
    commands::new_features::FeatureChecks, releases::level::Level, request::failure::Failure,
    rights::access::Access,
};

/// Refuses a command that another server cannot apply. Servers know each other once they share
/// a query.
pub(crate) async fn check_releases(
    features: &FeatureChecks,
    access: &Access,
    piece: &str,
    write: &Write,
) -> Result<(), Failure> {
    let Some(feature) = new_feature(write) else {
        return Ok(());
    };
    features
        .require(access, piece, feature, Level::OPERATORS)
        .await
}

/// Does the same for the newest features. A query that the release before them can run
/// keeps the rules of that release, so that all servers build one topology.
pub(crate) async fn fit_releases(
    features: &FeatureChecks,
    access: &Access,
    engine: &Engine,
    piece: &str,
    write: &mut Write,
) -> Result<(), Failure> {
    if let Some(feature) = KsqlPlanner::new(engine).newest_feature(write) {
        return features
            .require(access, piece, feature, Level::REBUILDS)
            .await;
    }

    let Some(query) = write.query() else {
        return Ok(());
    };
    let command = &write.command;
    let has_dead_letters = |settings| find_setting(&to_text(settings), DEAD_LETTER_TOPIC).is_some();
    let differs = query
        .physical_plan
        .with_stored_groups()
        .steps()
        .into_iter()
        .any(Step::is_unrepeatable)
        || command.stored(CURRENT_TABLES).is_some()
        || has_dead_letters(&command.streams_properties)
        || has_dead_letters(&command.original_properties);
    if differs && let Some(host) = features.server_below(access, Level::REBUILDS).await {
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
    use crate::{planner::KsqlPlanner, statements::risks::envelope_risk};
    use serde_json::Value;
    use sql_catalog::engine::{Engine, Outcome, Session, TopicInfo};
    use sql_plan::text::parse;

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
            let outcome = KsqlPlanner::new(&engine).prepare(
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
