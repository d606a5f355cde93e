//! Keeps the meaning of the windows of a headless query that an earlier release has started.
//!
//! There, EMIT FINAL had a grace period of a day, closed sessions could reopen, and joins did not
//! wait for their slower source. Headless mode plans its statements at each start. So an empty
//! topic among the query's own says that it began with the present rules.
use super::HeadlessScript;
use sql_catalog::engine::{
    AWAITS_ALL_SOURCES, NewTopic, Outcome, REOPENS_SESSIONS, Session, Topics, Write, find_setting,
};
use sql_plan::{
    plan::Step,
    text::{Emit, ParsedStatement, Span, Statement, TimeUnit, WindowShape, parse_window},
};
use sql_runtime::{request::failure::Failure, rights::access::Access};
use std::collections::BTreeMap;

impl HeadlessScript {
    /// Gives a query the earlier rules if it has run with them. Returns the topic to create if it
    /// is new.
    pub(crate) async fn keep_headless_windows(
        &self,
        access: &Access,
        write: &mut Box<Write>,
        mut parsed: ParsedStatement,
        session: &Session,
        topics: &Topics,
    ) -> Result<Option<NewTopic>, Failure> {
        let Some(query) = write.query() else {
            return Ok(None);
        };
        let without_grace = match &mut parsed.statement {
            Statement::CreateAs(create) if create.query.emit == Some(Emit::Final) => create
                .query
                .window
                .as_mut()
                .filter(|window| window.grace.is_none()),
            _ => None,
        };

        let has_one_source = query.physical_plan.topics().len() < 2;
        let has_sessions = query
            .physical_plan
            .steps()
            .into_iter()
            .any(is_session_aggregate);
        let prefix = format!("{}-", self.guarantees.application_id(&query.query_id));
        let name = format!("{prefix}window-rules");
        if (without_grace.is_none() && !has_sessions && has_one_source)
            || topics.contains_key(&name)
        {
            return Ok(None);
        }

        let settings = self.engine.current().settings_for(session).0;
        if !topics
            .keys()
            .any(|topic| topic.starts_with(&prefix) && topic.ends_with("-changelog"))
        {
            let replicas = find_setting(&settings, "ksql.internal.topic.replicas")
                .and_then(|it| it.parse().ok());
            return Ok(Some(NewTopic {
                name,
                partitions: 1,
                replicas,
                configs: BTreeMap::new(),
            }));
        }

        if let Some(window) = without_grace {
            tracing::warn!(
                "query {} has state from before, so its final results wait for a day; GRACE \
                 PERIOD changes that",
                query.query_id
            );
            window.grace = Some(Span {
                count: 1,
                unit: TimeUnit::Days,
            });

            let Ok(Outcome::Write(planned)) = self
                .validator
                .prepare(access, parsed, &mut session.clone(), topics.clone())
                .await?
            else {
                return Err(Failure::internal(
                    "the query cannot keep its grace period; name one with GRACE PERIOD",
                ));
            };
            *write = planned;
        }

        write.command.original_properties.remove(AWAITS_ALL_SOURCES);
        if has_sessions && find_setting(&settings, REOPENS_SESSIONS).is_none() {
            write
                .command
                .streams_properties
                .insert(REOPENS_SESSIONS.to_owned(), "true".into());
        }
        Ok(None)
    }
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

/// Takes a negative grace period or gap as positive, as earlier releases did. A refusal would stop
/// all queries of the file.
pub(crate) fn ignore_window_signs(statement: &mut Statement) {
    let Statement::CreateAs(create) = statement else {
        return;
    };
    let Some(window) = &mut create.query.window else {
        return;
    };

    let gap = if let WindowShape::Session { gap } = &mut window.shape {
        Some(gap)
    } else {
        None
    };
    for span in window
        .grace
        .iter_mut()
        .chain(gap)
        .filter(|span| span.count < 0)
    {
        tracing::warn!(
            "a grace period or gap of {} ms counts as positive; remove its sign",
            span.milliseconds()
        );
        span.count = span.count.saturating_abs();
    }
}
