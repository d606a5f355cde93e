//! Warns of commands whose topics or settings can lose rows.
use crate::state::Write;
use ksql_plan::plan::OperatorKind;
use sql_runtime::{cluster::topic_settings::topic_settings, context::environment::Environment};

/// Warns of topics whose compaction can remove versions that a temporal join needs.
pub(crate) async fn compaction_risks(environment: &Environment, write: &Write) -> Vec<String> {
    let mut risks = Vec::new();
    let (Some(query), Some(client)) = (write.query(), environment.cluster.client()) else {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        planner::KsqlPlanner,
        state::{KsqlEngine, Outcome, new_engine},
    };
    use ksql_plan::text::parse;
    use sql_catalog::engine::{Session, TopicInfo};

    #[test]
    fn a_retention_that_deletes_results_is_a_warning() {
        let mut engine = new_engine(Default::default());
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
            if let Outcome::Write(write) = KsqlPlanner::new(&engine)
                .prepare(&parsed, &mut session, &topics, 0)
                .unwrap()
            {
                warnings.push(retention_risk(&write).is_some());
                engine.apply_next(&write);
            }
        }
        assert_eq!(warnings, [false, false, true]);
    }

    #[test]
    fn only_the_declaration_of_an_envelope_is_a_risk() {
        let mut engine = new_engine(Default::default());
        let topic = TopicInfo {
            partitions: 1,
            replicas: 1,
        };
        let topics = [("a".to_owned(), topic)].into();
        let statements = "CREATE STREAM a (x INT) WITH (kafka_topic='a', format='JSON');
            CREATE TABLE b (k INT PRIMARY KEY, x INT)
                WITH (kafka_topic='a', format='JSON', envelope='debezium');
            CREATE TABLE c AS SELECT * FROM b;";

        let mut risks = Vec::new();
        for parsed in parse(statements).unwrap() {
            let planner = KsqlPlanner::new(&engine);
            let outcome = planner.prepare(&parsed, &mut Session::default(), &topics, 0);
            let Ok(Outcome::Write(write)) = outcome else {
                panic!("{outcome:?}")
            };
            risks.push(envelope_risk(&write).is_some());
            engine.apply_next(&write);
        }
        assert_eq!(risks, [false, true, false]);
    }
}
