//! Fails a transaction with `REPEATABLE READ` or `SERIALIZABLE` whose read would not repeat.
//!
//! A transaction holds no snapshot. It notes the version of what it reads, and compares that with
//! the version of each later read.
use super::Execution;
use crate::adhoc::{control::ReadTarget, topic_ends::TopicEnds};
use postgres_wire::codes;
use query::{Error, Result};
use sql_catalog::catalog::relation::Relation;
use std::{fmt::Display, pin::pin};

impl Execution {
    /// `version` has numbers that change whenever the rows of the relation do.
    pub(super) fn check_relation_repeats(
        &self,
        relation: &Relation,
        version: &[i64],
    ) -> Result<()> {
        let target = ReadTarget::Relation(relation.id);
        if self.control.note_read(target, version) {
            return Ok(());
        }
        Err(changed(relation.full_name()))
    }

    /// The same for a topic, also for that of a stream or a table of ksqlDB's dialect.
    pub(super) fn check_topic_repeats(&self, topic: &str) -> Result<()> {
        if !self.control.has_repeatable_reads() {
            return Ok(());
        }

        let offsets = |ends: &TopicEnds| Vec::from_iter(ends.offsets.values().copied());
        let version = if let Some(ends) = self.admission.get().and_then(|it| it.ends.get(topic)) {
            offsets(ends)
        } else {
            let cluster = &*self.runner.service.environment.cluster;
            let look_up = async { Ok(Box::pin(TopicEnds::look_up(cluster, topic)).await?) };
            offsets(&self.wait(pin!(look_up))?)
        };

        let target = ReadTarget::Topic(topic.to_owned());
        if self.control.note_read(target, &version) {
            return Ok(());
        }
        Err(changed(format!("the topic {topic}")))
    }
}

fn changed(what: impl Display) -> Error {
    let message = format!(
        "could not serialize access, because {what} has changed since this transaction first read it"
    );
    Error::new(codes::SERIALIZATION_FAILURE, message)
        .with_hint("Run the transaction again, read it in one statement, or use READ COMMITTED.")
}
