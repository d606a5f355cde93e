//! Keeps statements from writing or deleting the topics of SQL itself, and the audit trail.
//!
//! A row in the command topic would be a command that nobody has validated, and a row in a
//! changelog would be wrong state.
use sql_catalog::engine::{Engine, Outcome};
use sql_plan::text::Error;

/// Begins the names of the command topics, changelogs and repartition topics of every service.
pub(crate) const INTERNAL_PREFIX: &str = "_confluent-ksql-";

const BROKER_TOPICS: [&str; 3] = [
    "__consumer_offsets",
    "__share_group_state",
    "__transaction_state",
];

/// Checks every topic that a statement writes, creates or deletes.
pub fn check_writable(outcome: &Outcome, engine: &Engine) -> Result<(), Error> {
    let check_topic =
        |topic: &str| check_topic(topic).and_then(|()| check_not_stored(topic, engine));
    match outcome {
        Outcome::Insert(record) => check_topic(&record.topic),
        Outcome::InsertAll(records) => records
            .iter()
            .try_for_each(|record| check_topic(&record.topic)),
        Outcome::Write(write) => {
            if let Some(query) = write.query() {
                let flow = engine.check_query_flow(&query.physical_plan);
                flow.map_err(|it| Error::new(it.message()).advise(it.hint().unwrap_or_default()))?;
            }

            let sink = write.query().and_then(|query| match write.created() {
                Some(create) => Some(&create.topic_name),
                None => engine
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

/// A record that no transaction of a stored table has written makes that table unreadable.
pub fn check_not_stored(topic: &str, engine: &Engine) -> Result<(), Error> {
    if engine
        .objects()
        .by_topic(topic)
        .is_none_or(|it| !it.is_stored_table())
    {
        return Ok(());
    }

    let message = format!("Cannot write to or delete read-only topic: {topic}");
    Err(Error::new(message).advise("It has the rows of a table in PostgreSQL's dialect."))
}

pub fn check_topic(topic: &str) -> Result<(), Error> {
    let hint = if topic == telemetry::audit::TOPIC {
        // The brokers would not refuse it, because the server's own user may write it.
        "It holds the audit trail.".to_owned()
    } else if topic == wasm::TOPIC {
        "Use `mainstem module`.".to_owned()
    } else if BROKER_TOPICS.contains(&topic) {
        "Only the brokers write it.".to_owned()
    } else if topic.starts_with(INTERNAL_PREFIX) {
        format!(
            "Topics that begin with {INTERNAL_PREFIX} hold the commands and the state of SQL. \
             Use another topic."
        )
    } else {
        return Ok(());
    };

    let message = format!("Cannot write to or delete read-only topic: {topic}");
    Err(Error::new(message).advise(&hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_statement_writes_the_audit_trail() {
        assert!(check_topic(telemetry::audit::TOPIC).is_err() && check_topic("audit").is_ok());
    }
}
