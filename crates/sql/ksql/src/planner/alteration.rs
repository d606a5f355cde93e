//! Validates `ALTER QUERY`, and plans the query that a rebuild puts in the place of another.
mod new_topic;

use super::{KsqlPlanner, Result, topics};
use crate::state::{
    KsqlEngine, PersistentQuery, StatementError, Write,
    alteration::ACCEPTED_UNTIL,
    rebuild::{Handover, Request},
    rebuilt_id,
};
use ksql_plan::{
    eval::parse_timestamp,
    plan::{DdlCommand, Plan, Step},
    text::{
        self, Alteration, Error, Expression, ParsedStatement, Property, QueryAlteration,
        QuerySelection, RebuildClause, SourceKind, Statement, quoted,
    },
};
use sql_catalog::engine::{CommandId, Session, Topics, settings, to_text};
use std::collections::BTreeSet;

impl KsqlPlanner<'_> {
    pub(super) fn prepare_alteration(
        &self,
        alteration: &QueryAlteration,
        text: &str,
        session: &Session,
        topics: &Topics,
        now_ms: i64,
    ) -> std::result::Result<Write, StatementError> {
        let id = self.engine.ksql().altered_id(alteration);
        self.engine
            .chosen(&QuerySelection::Id(id.clone()))
            .map_err(StatementError::NotFound)?;
        let mut write = Write {
            id: CommandId::new("query", &id, "alter"),
            command: self.engine.command(text, session, None),
            creates: None,
            deletes: None,
        };

        match &alteration.action {
            Alteration::AcceptLoss => write.command.store(ACCEPTED_UNTIL, now_ms.to_string()),
            Alteration::CancelRebuild => self.engine.ksql().check_cancel(&id)?,
            Alteration::Rebuild(clause) => {
                let old = self
                    .engine
                    .ksql()
                    .query(&id)
                    .expect("`chosen` has found the query");
                self.plan_rebuild(old, clause, session, topics, &mut write)?;
            }
        }
        Ok(write)
    }

    fn plan_rebuild(
        &self,
        old: &PersistentQuery,
        clause: &RebuildClause,
        session: &Session,
        topics: &Topics,
        write: &mut Write,
    ) -> std::result::Result<(), StatementError> {
        if !self.engine.ksql().can_rebuild {
            return Err(Error::new(
                "A rebuild needs a server with a command topic on a Kafka cluster.",
            )
            .into());
        }
        self.engine.ksql().check_no_rebuild(&old.plan.query_id)?;
        let from_ms = clause.from.as_deref().map(start_time).transpose()?;

        // The query keeps its settings, unless this session has others.
        let mut properties = to_text(&old.properties);
        properties.retain(|name, value| settings::check_setting(name, value).is_ok());
        settings::override_with(&mut properties, &session.properties);
        settings::override_with(
            &mut properties,
            &[("auto.offset.reset".to_owned(), "earliest".to_owned())].into(),
        );
        let session = Session {
            properties,
            ..session.clone()
        };

        let parsed = self.rewritten(old, clause, topics)?;
        let planned = self
            .engine
            .ksql()
            .with_event_times(&self.engine.settings_for(&session), &|planner| {
                planner.rebuild(&parsed, self.engine.ksql().next_number())
            });
        let mut plan = planned?.ok_or_else(|| Error::new("the statement starts no query"))?;
        if let Some(query) = &mut plan.query_plan {
            query.query_id = rebuilt_id(&query.query_id, self.engine.ksql().next_number());
        }
        self.complete(&mut plan)?;
        self.check_no_cycle(&plan)?;
        self.engine.ksql().check_beside_rebuilds(&plan)?;
        write.creates = topics::needed(
            &parsed.statement,
            &plan,
            self.engine.ksql().catalogue(),
            topics,
        )?;

        let advise =
            |error: Error| error.advise(&self.steps_to_new_topic(&old.plan, clause, topics));
        let chosen = self.choose_handover(old, &plan, write.creates.is_some());
        let (handover, suits_readers) = chosen.map_err(advise)?;
        write.command = self
            .engine
            .command(&write.command.statement, &session, Some(plan));
        self.engine
            .ksql()
            .note_current_tables(&parsed.statement, &mut write.command);
        write.command.set_rebuild_request(&Request {
            replaces: old.plan.query_id.clone(),
            handover,
            suits_readers,
            from_ms,
            accepts_loss: clause.accepts_loss,
        });
        Ok(())
    }

    /// Returns the statement of a query with the text and the properties of the clause.
    fn rewritten(
        &self,
        old: &PersistentQuery,
        clause: &RebuildClause,
        topics: &Topics,
    ) -> Result<ParsedStatement> {
        let no_query = || Error::new("the stored statement has no query");
        let mut parsed = text::parse(&old.statement)?.pop().ok_or_else(no_query)?;
        let sink = self
            .engine
            .ksql()
            .catalogue()
            .source(&old.plan.sink)
            .ok_or_else(no_query)?;

        let query = match &mut parsed.statement {
            Statement::CreateAs(create) => {
                (create.or_replace, create.if_not_exists) = (true, false);
                // The topic may have changed since, and a new source must not change the defaults.
                let mut present = vec![("KAFKA_TOPIC", Expression::String(sink.topic.clone()))];
                if let Some(topic) = topics.get(&sink.topic) {
                    present.push(("PARTITIONS", Expression::Integer(topic.partitions)));
                    present.push(("REPLICAS", Expression::Integer(topic.replicas)));
                }
                let present = present.into_iter().map(|(name, value)| Property {
                    name: name.to_owned(),
                    value,
                });
                for property in present.chain(clause.properties.iter().cloned()) {
                    create
                        .properties
                        .retain(|known| known.name != property.name);
                    create.properties.push(property);
                }
                &mut create.query
            }
            Statement::InsertInto { query, .. } if clause.properties.is_empty() => query,
            _ => {
                return Err(Error::new(
                    "The rebuild of INSERT INTO takes no WITH clause.",
                ));
            }
        };
        if let Some(new) = &clause.query {
            query.clone_from(new);
        }
        Ok(parsed)
    }

    /// A query that reads its own results would never catch up.
    fn check_no_cycle(&self, plan: &Plan) -> Result<()> {
        let Some(query) = plan
            .query_plan
            .as_ref()
            .filter(|_| plan.created().is_some())
        else {
            return Ok(());
        };
        let mut upstream = BTreeSet::new();
        let mut next: Vec<&String> = query.sources.iter().collect();
        while let Some(name) = next.pop() {
            if upstream.insert(name) {
                let writers = self.engine.ksql().plans().filter(|plan| plan.sink == *name);
                next.extend(writers.flat_map(|plan| &plan.sources));
            }
        }

        if upstream.contains(&query.sink) {
            return Err(Error::new(format!(
                "The new query of {} would read its own results.",
                quoted(&query.sink)
            )));
        }
        Ok(())
    }

    /// Says so if another query writes the topic of a table. The swap would delete its rows.
    pub(super) fn shared_table(&self, old: &PersistentQuery) -> Option<String> {
        let Step::TableSink(own) = &old.plan.physical_plan else {
            return None;
        };
        let other = self
            .engine
            .ksql()
            .plans()
            .find(|plan| match &plan.physical_plan {
                Step::StreamSink(sink) | Step::TableSink(sink) => {
                    sink.topic_name == own.topic_name && plan.query_id != old.plan.query_id
                }
                _ => false,
            })?;
        Some(format!("that would delete the rows of {}", other.query_id))
    }

    /// Also returns whether queries that were planned for the old result can read the new one.
    fn choose_handover(
        &self,
        old: &PersistentQuery,
        plan: &Plan,
        creates_topic: bool,
    ) -> Result<(Handover, bool)> {
        let name = &old.plan.sink;
        let new = plan
            .ddl_command
            .as_ref()
            .and_then(DdlCommand::created_source);
        let (Some(was), Some(new)) = (self.engine.ksql().catalogue().source(name), new) else {
            // The stream of an INSERT INTO may have moved to a topic that lacks its history.
            let handover = match (
                &old.plan.physical_plan,
                self.engine.ksql().catalogue().source(name),
            ) {
                (Step::StreamSink(was), Some(is)) if was.topic_name != is.topic => {
                    Handover::NewTopic
                }
                _ => Handover::Cut,
            };
            return Ok((handover, true));
        };

        let users = self.users_of(&old.plan);
        let refusal = |reason: &str| {
            Err(Error::new(format!(
                "{} cannot be rebuilt in the topic {}, because {reason}.",
                quoted(name),
                new.topic
            )))
        };

        if was.topic != new.topic {
            // A reader that ran on would look healthy, and never get another row.
            let is_running = users.iter().any(|user| !self.is_halted(&user.query_id));
            return match (is_running, creates_topic) {
                (false, true) => Ok((Handover::NewTopic, false)),
                (true, _) => refusal("running queries use its old topic"),
                (_, false) => refusal("that topic exists"),
            };
        }
        let obstacle = was.obstacle_to(&new, !users.is_empty());
        if let Some(reason) = obstacle.or_else(|| self.shared_table(old)) {
            return refusal(&reason);
        }

        let handover = match new.kind {
            SourceKind::Stream => Handover::Cut,
            SourceKind::Table => Handover::Difference,
        };
        Ok((handover, was.obstacle_to(&new, true).is_none()))
    }

    /// Says why the other queries of a headless server's file keep this one from taking over.
    pub(crate) fn obstacle_in_file(&self, id: &str, handover: Handover) -> Option<String> {
        let query = self.engine.ksql().query(id)?;
        if handover != Handover::NewTopic {
            return self.shared_table(query);
        }
        let users = self.users_of(&query.plan);
        Some(format!(
            "{} uses the old topic of {}",
            users.first()?.query_id,
            quoted(&query.plan.sink)
        ))
    }
}

fn start_time(text: &str) -> Result<i64> {
    let time = parse_timestamp(text).map_err(|_| {
        Error::new(format!("'{text}' is no time."))
            .advise("Write it as '2026-01-31T12:00:00', in UTC.")
    })?;
    Ok(time.max(0))
}
