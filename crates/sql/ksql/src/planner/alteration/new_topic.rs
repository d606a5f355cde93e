//! Lists the statements that move a result to a new topic, together with the queries that use it.
use crate::{
    planner::KsqlPlanner,
    state::{KsqlEngine, QueryState, Write, rebuild::Handover},
};
use ksql_plan::{
    plan::{QueryPlan, Step},
    text::{Expression, Property, RebuildClause, quoted_if_needed},
};
use sql_catalog::engine::Topics;
use std::collections::BTreeSet;

const TOPIC: &str = "KAFKA_TOPIC";

impl KsqlPlanner<'_> {
    /// Returns the other queries that write the result of a query, and then those that read it.
    pub(in crate::planner) fn users_of(&self, query: &QueryPlan) -> Vec<&QueryPlan> {
        let others = self
            .engine
            .ksql()
            .plans()
            .filter(|it| it.query_id != query.query_id);
        let mut users: Vec<_> = others
            .filter(|it| it.sink == query.sink || it.sources.contains(&query.sink))
            .collect();
        users.sort_by_key(|it| it.sink != query.sink);
        users
    }

    /// Whether a query shows that it makes no progress.
    pub(super) fn is_halted(&self, id: &str) -> bool {
        self.engine
            .ksql()
            .query(id)
            .is_some_and(|query| query.state != QueryState::Running)
    }

    /// Returns the advice for a rebuild that cannot stay in its topic.
    pub(super) fn steps_to_new_topic(
        &self,
        old: &QueryPlan,
        clause: &RebuildClause,
        topics: &Topics,
    ) -> String {
        let followers = self.followers_of(old);
        let ids = followers.iter().map(|it| it.query_id.as_str());
        let running: Vec<&str> = ids.filter(|id| !self.is_halted(id)).collect();

        let mut lines = vec![
            "These statements move it to a new topic. After each REBUILD, wait until SHOW QUERIES \
             no longer lists that rebuild."
                .to_owned(),
        ];
        lines.extend(
            running
                .iter()
                .map(|id| format!("PAUSE {};", quoted_if_needed(id))),
        );
        lines.push(rebuild_statement(
            old,
            &self.with_new_topic(old, clause, topics),
        ));

        let unchanged = RebuildClause::default();
        for follower in &followers {
            let clause = if self.creates_stream(follower) {
                self.with_new_topic(follower, &unchanged, topics)
            } else {
                unchanged.clone()
            };
            lines.push(rebuild_statement(follower, &clause));
        }
        lines.extend(
            running
                .iter()
                .map(|id| format!("RESUME {};", quoted_if_needed(id))),
        );

        if followers
            .iter()
            .any(|it| !self.is_creator(it) && it.sink != old.sink)
        {
            lines.push(
                "Stop the producers first: an INSERT INTO reads a new topic only from its own \
                 swap on."
                    .to_owned(),
            );
        }
        lines.join("\n")
    }

    /// Warns of the queries that stay with the old topic of a rebuild.
    pub(in crate::planner) fn users_left_behind(&self, write: &Write) -> Option<String> {
        write.created()?;
        let request = write.command.rebuild_request()?;
        let users = self.users_of(&self.engine.ksql().query(&request.replaces)?.plan);
        let ids: Vec<&str> = users.iter().map(|it| it.query_id.as_str()).collect();
        (request.handover == Handover::NewTopic && !ids.is_empty()).then(|| {
            format!(
                "These queries keep the old topic. REBUILD them after the swap, before you resume \
                 them: {}.",
                ids.join(", ")
            )
        })
    }

    /// Returns the queries that must be rebuilt after this one, each behind those that it reads.
    fn followers_of<'a>(&'a self, query: &'a QueryPlan) -> Vec<&'a QueryPlan> {
        let mut order = Vec::new();
        let mut seen = BTreeSet::from([query.query_id.as_str()]);
        self.visit_users(query, &mut seen, &mut order);
        order.reverse();
        order
    }

    fn visit_users<'a>(
        &'a self,
        query: &QueryPlan,
        seen: &mut BTreeSet<&'a str>,
        order: &mut Vec<&'a QueryPlan>,
    ) {
        for user in self.users_of(query).into_iter().rev() {
            if !self.engine.ksql().has_query(&user.query_id) || !seen.insert(&user.query_id) {
                continue;
            }
            // A stream cannot take its rows back, so it moves too.
            if self.creates_stream(user) {
                self.visit_users(user, seen, order);
            }
            order.push(user);
        }
    }

    fn is_creator(&self, query: &QueryPlan) -> bool {
        self.engine.ksql().creating_query(&query.sink).as_ref() == Some(&query.query_id)
    }

    fn creates_stream(&self, query: &QueryPlan) -> bool {
        matches!(query.physical_plan, Step::StreamSink(_)) && self.is_creator(query)
    }

    /// Returns the clause with a topic that does not exist, unless it names such a one.
    fn with_new_topic(
        &self,
        query: &QueryPlan,
        clause: &RebuildClause,
        topics: &Topics,
    ) -> RebuildClause {
        let mut clause = clause.clone();
        clause.properties.retain(|it| {
            it.name != TOPIC
                || matches!(&it.value, Expression::String(name) if !topics.contains_key(name))
        });
        if clause.properties.iter().any(|it| it.name == TOPIC) {
            return clause;
        }

        let sink = self.engine.ksql().catalogue().source(&query.sink);
        let present = sink.map_or(&query.sink, |sink| &sink.topic);
        let mut names = (2_u64..).map(|number| format!("{present}-{number}"));
        let free = names.find(|name| !topics.contains_key(name));
        clause.properties.extend(free.map(|name| Property {
            name: TOPIC.to_owned(),
            value: Expression::String(name),
        }));
        clause
    }
}

fn rebuild_statement(query: &QueryPlan, clause: &RebuildClause) -> String {
    format!(
        "ALTER QUERY {} {clause};",
        quoted_if_needed(&query.query_id)
    )
}
