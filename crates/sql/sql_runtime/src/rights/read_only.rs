//! Keeps statements from writing or deleting the topics of SQL itself, and the audit trail.
//!
//! A row in the command topic would be a command that nobody has validated, and a row in a
//! changelog would be wrong state.
use sql_catalog::engine::Engine;
use sql_values::shared::{rejection::Rejection, service::MODULES_TOPIC};

/// Begins the names of the command topics, changelogs and repartition topics of every service.
pub(crate) const INTERNAL_PREFIX: &str = "_confluent-ksql-";

const BROKER_TOPICS: [&str; 3] = [
    "__consumer_offsets",
    "__share_group_state",
    "__transaction_state",
];

/// A record that no transaction of a stored table has written makes that table unreadable.
pub fn check_not_stored(topic: &str, engine: &Engine) -> Result<(), Rejection> {
    if engine
        .objects()
        .by_topic(topic)
        .is_none_or(|it| !it.is_stored_table())
    {
        return Ok(());
    }

    let message = format!("Cannot write to or delete read-only topic: {topic}");
    Err(Rejection::new(message).advise("It has the rows of a table in PostgreSQL's dialect."))
}

pub fn check_topic(topic: &str) -> Result<(), Rejection> {
    let hint = if topic == telemetry::audit::TOPIC {
        // The brokers would not refuse it, because the server's own user may write it.
        "It holds the audit trail.".to_owned()
    } else if topic == MODULES_TOPIC {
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
    Err(Rejection::new(message).advise(&hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_statement_writes_the_audit_trail() {
        assert!(check_topic(telemetry::audit::TOPIC).is_err() && check_topic("audit").is_ok());
    }

    #[test]
    fn no_statement_writes_the_modules() {
        assert!(check_topic(MODULES_TOPIC).is_err());
    }
}
