//! Notices a view that has input and commits no work, whatever the cause and wherever it runs.
//!
//! Only the server of a worker knows why that fails, and a worker that hangs says nothing. So each
//! server compares the ends of the inputs with the committed offsets. For idle views, a round costs
//! one request to each broker.
use crate::views::{
    context::input_topics,
    progress::Progress,
    run::{generation::Generation, service::MaterializedViews, stall_watch::Commit},
};
use client::{
    TopicPartition,
    admin::{IsolationLevel::ReadCommitted, OffsetSpec},
};
use query::Result;
use sql_catalog::{catalog::definition::Definition, views::family::captured};
use sql_runtime::cluster::brokers::Offsets;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

impl MaterializedViews {
    /// Looks once whether the views get on with their inputs.
    pub(crate) async fn look_for_stalls(&self) -> Result<()> {
        let watched = self.active(|it| !it.is_paused && !it.definition.is_frozen());
        let views = Vec::from_iter(watched.iter().map(|(it, _)| &*it.definition));
        let present = self.input_ends(&views).await;

        let mut groups = Vec::new();
        let mut moved = Vec::<(Arc<Generation>, Offsets)>::new();
        for (wanted, generation) in watched {
            let topics = input_topics(&wanted.definition);
            let ends = topics.iter().filter_map(|it| present.get(*it)).flatten();
            let ends = Offsets::from_iter(ends.cloned());

            if generation.stall.lock().reached != ends {
                groups.push(self.context.application_id(&generation.view));
                moved.push((generation, ends));
            }
        }
        if groups.is_empty() {
            return Ok(());
        }

        let mut all = Progress::of_groups(&self.context, &groups).await?;
        for (group, (generation, ends)) in groups.iter().zip(moved) {
            if let Some(progress) = all.remove(group) {
                let commit = last_commit(&generation.view, &progress, &ends);
                let mut watch = generation.stall.lock();
                watch.observe(ends, &progress.offsets, commit, Instant::now());
            }
        }
        Ok(())
    }

    /// Returns for how long, at least, a generation or its trunk has had unread input.
    pub(crate) fn known_delay(&self, view: &Definition) -> Duration {
        let delay = |generation: &Generation| generation.stall.lock().delay(Instant::now());

        let generation = self.known(view);
        let own = generation.as_deref().and_then(delay);
        let of_trunk = generation.and_then(|it| delay(it.trunk.as_ref()?));
        own.max(of_trunk).unwrap_or_default()
    }

    /// Returns the ends of the partitions by their topics. Other checks report those that are missing.
    async fn input_ends(
        &self,
        views: &[&Definition],
    ) -> BTreeMap<String, Vec<(TopicPartition, i64)>> {
        let cluster = self.context.cluster();
        let mut topics = Vec::from_iter(views.iter().flat_map(|it| input_topics(it)));
        topics.sort_unstable();
        topics.dedup();

        let mut requested = BTreeMap::new();
        for name in topics {
            if let Ok(topic) = cluster.topic(name, client::OnUnknownTopic::Fail).await {
                for partition in &topic.partitions {
                    requested.insert(
                        TopicPartition::new(name, partition.index),
                        OffsetSpec::Latest,
                    );
                }
            }
        }

        let mut ends = BTreeMap::<String, Vec<_>>::new();
        for (at, listed) in self
            .context
            .admin()
            .list_offsets(&requested, ReadCommitted)
            .await
        {
            if let Some(end) = listed.ok().and_then(|it| it.offset) {
                ends.entry(at.topic.to_string())
                    .or_default()
                    .push((at, end));
            }
        }
        ends
    }
}

/// Returns `None` for a view that has yet to begin, or whose lookups wait for a database.
fn last_commit(view: &Definition, progress: &Progress, ends: &Offsets) -> Option<Commit> {
    if progress.reports.is_empty() || progress.sum(|it| it.waiting_lookups) > 0 {
        return None;
    }

    let is_captured = |topic: &str| {
        let mut tables = view.sources.iter().filter_map(captured);
        tables.any(|it| it.topics.rows.name == topic)
    };
    let mut captured_ends = ends.clone();
    captured_ends.retain(|at, _| is_captured(&at.topic));

    Some(Commit {
        offsets: progress.offsets.clone(),
        busy_micros: progress.sum(|it| it.busy_micros.cast_signed()),
        captured_ends,
    })
}
