//! Fixes where a query with `auto.offset.reset=latest` starts: at the ends that its streams have
//! when it is created. The same goes for a rebuild from a time.
//!
//! The offsets are in its command. So the query has every record that is written after its
//! statement has returned, however long the servers take to start it.
use crate::state::{KsqlEngine, Write, rebuild::Offsets};
use client::{TopicPartition, admin::OffsetSpec};
use sql_catalog::engine::{Engine, START_OFFSETS, Session, starts_at_latest};
use sql_runtime::{
    cluster::{first_offsets::first_offsets, interface::ClusterError},
    context::environment::Environment,
};
use std::collections::BTreeMap;

/// Adds the start offsets to the command of a query that needs them.
pub(crate) async fn fix_start_offsets(
    environment: &Environment,
    engine: &Engine,
    write: &mut Write,
    session: &Session,
) -> Result<(), ClusterError> {
    let Some((query, client)) = write.query().zip(environment.cluster.client()) else {
        return Ok(());
    };

    let start = match write.command.rebuild_request() {
        Some(request) => request.from_ms.map(OffsetSpec::Timestamp),
        None => (starts_at_latest(&engine.settings_for(session).0) == Some(true))
            .then_some(OffsetSpec::Latest),
    };
    let fixed = if engine.ksql().queries().any(|(id, _)| id == query.query_id) {
        // CREATE OR REPLACE continues a query, which may not have committed yet.
        engine.settings_of(&query.query_id).remove(START_OFFSETS)
    } else if let Some(start) = start {
        let tables = query.physical_plan.table_topics();
        let mut ends = Offsets::new();
        for topic in query
            .physical_plan
            .topics()
            .into_iter()
            .filter(|topic| !tables.contains(topic))
        {
            ends.insert(
                topic.to_owned(),
                first_offsets(client, topic, start, "FROM").await?,
            );
        }
        serde_json::to_string(&ends).ok()
    } else {
        None
    };
    write
        .command
        .original_properties
        .extend(fixed.map(|fixed| (START_OFFSETS.to_owned(), fixed.into())));
    Ok(())
}

/// Returns the start offsets among the settings of a query.
pub(crate) fn stored(settings: &BTreeMap<String, String>) -> Offsets {
    let fixed = settings
        .get(START_OFFSETS)
        .and_then(|fixed| serde_json::from_str(fixed).ok());
    fixed.unwrap_or_default()
}

/// Hands the start offsets of a query to its application.
pub(crate) fn apply(settings: &BTreeMap<String, String>, application: &mut streams::Settings) {
    for (topic, offsets) in stored(settings) {
        for (partition, offset) in (0..).zip(offsets) {
            application.start_at(TopicPartition::new(topic.as_str(), partition), offset);
        }
        // All records of a partition that is added later are new.
        application.read_from_start(topic);
    }
}
