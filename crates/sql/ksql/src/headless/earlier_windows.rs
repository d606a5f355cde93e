//! Converts a headless query whose state is from ksqlDB, or from before the present rules for windows.
//!
//! There, EMIT FINAL had a grace period of a day, closed sessions could reopen, and joins did not
//! wait for their slower source. Headless mode plans its statements at each start. So an empty
//! topic among the query's own says that it began with the present rules.
use super::HeadlessScript;
use crate::state::{KsqlEngine, Write};
use ksql_plan::{
    plan::Step,
    text::{Emit, Error, Statement, WindowShape, parse_window},
};
use sql_catalog::engine::{
    AWAITS_ALL_SOURCES, NewTopic, REOPENS_SESSIONS, Session, Topics, find_setting,
    old_defaults::CLOSES_SESSIONS,
};
use std::collections::BTreeMap;

impl HeadlessScript {
    /// Gives a query the old defaults if it has run with them. Returns the topic to create if it is
    /// new.
    pub(super) fn keep_earlier_windows(
        &self,
        write: &mut Write,
        statement: &Statement,
        session: &Session,
        topics: &Topics,
    ) -> Result<Option<NewTopic>, Error> {
        let Some(query) = write.query() else {
            return Ok(None);
        };
        let plan = &query.physical_plan;
        let lacks_grace = is_final_without_grace(statement);
        let has_sessions = plan.steps().into_iter().any(is_session_aggregate);
        let is_affected = lacks_grace || has_sessions || plan.topics().len() > 1;

        let prefix = format!("{}-", self.guarantees.application_id(&query.query_id));
        let marker = format!("{prefix}window-rules");
        if !is_affected || topics.contains_key(&marker) {
            return Ok(None);
        }

        let settings = self.engine.current().settings_for(session).0;
        let has_state = topics
            .keys()
            .any(|topic| topic.starts_with(&prefix) && topic.ends_with("-changelog"));
        if !has_state {
            let replicas = find_setting(&settings, "ksql.internal.topic.replicas");
            return Ok(Some(NewTopic {
                name: marker,
                partitions: 1,
                replicas: replicas.and_then(|it| it.parse().ok()),
                configs: BTreeMap::new(),
            }));
        }

        if lacks_grace {
            return Err(Error::new(format!(
                "Query {} has state from a release in which EMIT FINAL waited for a day. Add \
                 GRACE PERIOD 1 DAY to its WINDOW to keep that.",
                query.query_id
            )));
        }

        // A command without these marks is read as one of that release.
        let marks = &mut write.command.original_properties;
        marks.remove(AWAITS_ALL_SOURCES);
        if has_sessions && find_setting(&settings, REOPENS_SESSIONS).is_none() {
            marks.remove(CLOSES_SESSIONS);
        }
        Ok(None)
    }
}

fn is_final_without_grace(statement: &Statement) -> bool {
    let Statement::CreateAs(create) = statement else {
        return false;
    };
    let window = create.query.window.as_ref();
    create.query.emit == Some(Emit::Final) && window.is_some_and(|it| it.grace.is_none())
}

fn is_session_aggregate(step: &Step) -> bool {
    let Step::StreamWindowedAggregate(aggregate) = step else {
        return false;
    };
    let window = aggregate
        .window_expression
        .as_deref()
        .and_then(|text| parse_window(text).ok());
    window.is_some_and(|window| matches!(window.shape, WindowShape::Session { .. }))
}
