//! Keeps the statements of this dialect from writing the topics of SQL itself.
use crate::state::{KsqlEngine, Outcome, flows::sink_topic};
use ksql_plan::text::Error;
use sql_catalog::engine::Engine;
use sql_runtime::rights::read_only::{check_not_stored, check_topic};

/// Checks every topic that a statement writes, creates or deletes.
pub fn check_writable(outcome: &Outcome, engine: &Engine) -> Result<(), Error> {
    let check_topic = |topic: &str| {
        check_topic(topic)
            .and_then(|()| check_not_stored(topic, engine))
            .map_err(Error::from)
    };
    match outcome {
        Outcome::Insert(record) => check_topic(&record.topic),
        Outcome::InsertAll(records) => records
            .iter()
            .try_for_each(|record| check_topic(&record.topic)),
        Outcome::Write(write) => {
            if let Some(query) = write.query()
                && let Some(sink) = sink_topic(&query.physical_plan)
            {
                let flow = engine.check_query_flow(query.physical_plan.topics(), sink);
                flow.map_err(|it| Error::new(it.message()).advise(it.hint().unwrap_or_default()))?;
            }

            let sink = write.query().and_then(|query| match write.created() {
                Some(create) => Some(&create.topic_name),
                None => engine
                    .ksql()
                    .catalogue()
                    .source(&query.sink)
                    .map(|sink| &sink.topic),
            });
            let created = write.creates.as_ref().map(|topic| &topic.name);
            [sink, created, write.deletes.as_ref()]
                .into_iter()
                .flatten()
                .try_for_each(|topic| check_topic(topic))
        }
        _ => Ok(()),
    }
}
