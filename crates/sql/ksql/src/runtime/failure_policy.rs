//! Pure: what a query's settings say about the records that give no result: stop, dead letter
//! queue, or skip.
use super::processing_log::Problem;
use crate::state::flows::sink_topic;
use ksql_plan::plan::Step;
use sql_catalog::engine::{DEAD_LETTER_TOPIC, find_setting};
use sql_runtime::rights::owner::ProtectedQueue;
use std::{collections::BTreeMap, sync::Arc};
use streams::Decision;

#[derive(Clone, Debug)]
pub struct FailurePolicy {
    fails_on_late: bool,
    fails_on_unreadable: bool,
    fails_on_timestamp: bool,
    fails_on_unwritable: bool,
    /// Set if a client waits for the rows. A persistent query has its processing log.
    pub fails_on_panic: bool,
    pub dead_letter_topic: Option<Arc<str>>,
    pub(crate) source_topics: Vec<String>,
}

impl FailurePolicy {
    pub fn new(settings: &BTreeMap<String, String>, plan: &Step) -> Self {
        let setting = |name| find_setting(settings, name);
        let is_on = |name| setting(name).map(|value| value.eq_ignore_ascii_case("true"));
        let reading = setting("deserialization.exception.handler")
            .or_else(|| setting("default.deserialization.exception.handler"));

        // The only such handler that is accepted continues.
        let writing = setting("production.exception.handler")
            .or_else(|| setting("default.production.exception.handler"));

        // Only a persistent query writes topics. One that reads the queue would meet its own dead
        // letters again.
        let may_write = |topic: &&str| {
            sink_topic(plan).is_some_and(|sink| sink != *topic) && !plan.topics().contains(topic)
        };
        Self {
            fails_on_late: is_on("mainstem.sql.fail.on.late.record") == Some(true),
            fails_on_unreadable: is_on("ksql.fail.on.deserialization.error")
                .unwrap_or(reading.is_some_and(|class| class.contains("AndFail"))),
            fails_on_timestamp: is_on("ksql.timestamp.throw.on.invalid") == Some(true),
            fails_on_unwritable: is_on("ksql.fail.on.production.error")
                .unwrap_or(writing.is_none()),
            fails_on_panic: false,
            dead_letter_topic: setting(DEAD_LETTER_TOPIC).filter(may_write).map(Arc::from),
            source_topics: plan.topics().into_iter().map(str::to_owned).collect(),
        }
    }

    /// Returns the dead letter queue, which must have no further readers than the sources.
    pub fn protected_queue(&self) -> Option<ProtectedQueue> {
        let topic = self.dead_letter_topic.as_deref()?;
        Some(ProtectedQueue {
            topic: topic.to_owned(),
            sources: self.source_topics.clone(),
        })
    }

    pub(crate) fn decide(&self, problem: &Problem) -> Decision {
        let fails = match problem {
            Problem::Late => self.fails_on_late,
            Problem::Deserialization { .. } => self.fails_on_unreadable,
            Problem::Timestamp => self.fails_on_timestamp,
            Problem::Serialization { .. } | Problem::Production => self.fails_on_unwritable,
            Problem::Processing | Problem::Thread => false,
        };
        match &self.dead_letter_topic {
            _ if fails => Decision::Fail,
            // The brokers would refuse the dead letter of a result that they have refused.
            Some(topic) if !matches!(problem, Problem::Production) => {
                Decision::DeadLetter(Arc::clone(topic))
            }
            _ => Decision::Skip,
        }
    }
}
