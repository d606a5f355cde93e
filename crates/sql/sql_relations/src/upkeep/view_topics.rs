//! Marks the topics of materialized views for tools, and finds other producers' records in them.
//!
//! A view writes only in transactions, so any other record is a stray one.
use super::{job::Job, problems::Problem, table_checks::STRAY_WARNING_MS};
use crate::running::Relations;
use client::{
    Admin, Cluster, Topic, TopicPartition,
    admin::{IsolationLevel::ReadCommitted, OffsetSpec},
};
use query::Result;
use sql_catalog::catalog::{errors::system_error, objects::Objects, relation::Relation};
use sql_runtime::cluster::brokers::Offsets;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use table::{TopicIdentity, gaps::last_plain_record_ms, log_id, reservation};

const INTERVAL_MS: i64 = 15_000;
/// A round reads only the end of a busy partition, so that no server reads all results again.
const MAX_OFFSETS: i64 = 5000;

#[derive(Default)]
pub(super) struct ViewTopics {
    checks: BTreeMap<TopicIdentity, TopicCheck>,
    /// When a round has last looked at all topics.
    listed_at: Option<Instant>,
}

impl ViewTopics {
    /// Returns the topics of a round. Between the regular ones, these are only the `changed` ones,
    /// so that a new view costs nothing for each of the others.
    async fn due_topics(
        &mut self,
        admin: &Admin,
        changed: &BTreeSet<String>,
    ) -> Result<Vec<Arc<Topic>>> {
        let interval = Duration::from_millis(INTERVAL_MS.unsigned_abs());
        if changed.is_empty() || self.listed_at.is_none_or(|it| it.elapsed() >= interval) {
            let all = admin.list_topics().await.map_err(system_error)?;
            self.listed_at = Some(Instant::now());
            return Ok(all);
        }

        let mut topics = Vec::new();
        for name in changed {
            match admin.describe_topic(name).await {
                Ok(topic) => topics.push(topic),
                Err(client::Error::UnknownTopic(_)) => {}
                Err(error) => return Err(system_error(error)),
            }
        }
        Ok(topics)
    }
}

impl Job for ViewTopics {
    const PURPOSE: &'static str = "check the topics of its views";

    fn interval_ms(&self, relations: &Relations) -> i64 {
        let engine = relations.service.engine.current();
        let views = views_by_topic(engine.objects());
        if !views.keys().eq(self.checks.keys()) {
            // A view was created or dropped.
            return 0;
        }
        INTERVAL_MS
    }

    async fn round(&mut self, relations: &Relations) -> Result<Vec<Problem>> {
        let engine = relations.service.engine.current();
        let views = views_by_topic(engine.objects());
        let created = views.keys().filter(|it| !self.checks.contains_key(it));
        let dropped = self.checks.keys().filter(|it| !views.contains_key(it));
        let changed = BTreeSet::from_iter(created.chain(dropped).map(|it| it.name.clone()));

        for topic in views.keys() {
            self.checks.entry(topic.clone()).or_default();
        }
        if self.checks.is_empty() {
            return Ok(Vec::new());
        }

        let admin = Admin::new(relations.sources.cluster()?);
        let mut present = Vec::new();
        for topic in Box::pin(self.due_topics(&admin, &changed)).await? {
            let identity = identity_of(&topic);
            if views.contains_key(&identity) {
                present.push(topic);
            } else if self.checks.contains_key(&identity) {
                // The view was dropped, and has left its topic to others.
                Box::pin(reservation::release(admin.cluster(), &identity)).await?;
            }
        }
        self.checks.retain(|topic, _| views.contains_key(topic));

        let starts = offsets(&admin, &present, OffsetSpec::Earliest).await;
        let ends = offsets(&admin, &present, OffsetSpec::Latest).await;
        for topic in &present {
            let identity = identity_of(topic);
            let check = self.checks.entry(identity.clone()).or_default();
            check.mark(admin.cluster(), &identity).await;
            check.read(admin.cluster(), topic, &starts, &ends).await;
        }

        let mut problems = Vec::new();
        for (identity, check) in &self.checks {
            if check.last_stray_ms > Some(relations.service.environment.now() - STRAY_WARNING_MS) {
                problems.push(stray_warning(views[identity], &identity.name));
            }
        }
        Ok(problems)
    }
}

#[derive(Default)]
struct TopicCheck {
    is_marked: bool,
    positions: BTreeMap<i32, i64>,
    last_stray_ms: Option<i64>,
}

impl TopicCheck {
    async fn mark(&mut self, cluster: &Cluster, topic: &TopicIdentity) {
        if self.is_marked {
            return;
        }
        match Box::pin(reservation::mark(cluster, topic)).await {
            Ok(()) => self.is_marked = true,
            Err(error) => tracing::debug!("cannot mark the topic {}: {error}", topic.name),
        }
    }

    async fn read(&mut self, cluster: &Cluster, topic: &Topic, starts: &Offsets, ends: &Offsets) {
        for at in partitions_of(topic) {
            let (Some(&start), Some(&end)) = (starts.get(&at), ends.get(&at)) else {
                continue;
            };
            let position = self.positions.entry(at.partition).or_default();
            let mut unread = start.max(*position).max(end - MAX_OFFSETS)..end;

            let found = last_plain_record_ms(cluster, topic, at.partition, &mut unread).await;
            *position = unread.start;
            self.last_stray_ms = self.last_stray_ms.max(found);
        }
    }
}

fn stray_warning(view: &Relation, topic: &str) -> Problem {
    Problem::of(
        view,
        format!(
            "has records of another producer in its topic {topic}, which consumers take for its rows"
        ),
        "stop that producer; then drop it with DELETE TOPIC, and create it again",
    )
}

fn views_by_topic(objects: &Objects) -> BTreeMap<TopicIdentity, &Relation> {
    let mut views = BTreeMap::new();
    for view in objects.relations.values() {
        if let Some(definition) = view.definition()
            && (view.is_materialized_view() || view.is_frozen_table())
        {
            let topic = TopicIdentity {
                name: definition.topic.clone(),
                id: definition.topic_id.clone(),
            };
            views.insert(topic, &**view);
        }
    }
    views
}

fn identity_of(topic: &Topic) -> TopicIdentity {
    TopicIdentity {
        name: topic.name.to_string(),
        id: log_id::of(topic),
    }
}

fn partitions_of(topic: &Topic) -> Vec<TopicPartition> {
    let partitions = topic.partitions.iter();
    partitions
        .map(|it| TopicPartition::new(&*topic.name, it.index))
        .collect()
}

/// Leaves out the partitions that are offline, which other checks report.
async fn offsets(admin: &Admin, topics: &[Arc<Topic>], spec: OffsetSpec) -> Offsets {
    let partitions = Vec::from_iter(topics.iter().flat_map(|it| partitions_of(it)));
    let requested = BTreeMap::from_iter(partitions.into_iter().map(|at| (at, spec)));

    let listed = admin.list_offsets(&requested, ReadCommitted).await;
    listed
        .into_iter()
        .filter_map(|(at, listed)| Some((at, listed.ok()?.offset?)))
        .collect()
}
