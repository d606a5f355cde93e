//! Takes a rebuild from phase to phase. [`crate::state::rebuild`] has the phases.
//!
//! Every server does this for every rebuild, and goes only by what the brokers show. The first
//! command that ends a phase counts, so no server needs to lead, and any of them may die.
//!
//! # The life of a rebuild
//!
//! 1. A command stores the new plan. The engine derives the role of both queries from the phase.
//! 2. Every server watches the committed offsets, and writes the command that ends the phase. The
//!    first one counts.
//! 3. A table is built in a staging topic, and its topic gets the difference. A stream's new query
//!    stops at the old one's offsets and watermarks (`streams::Cut`), and goes on from there.
//! 4. A headless server stores an edited query with its predecessor. Each start begins that rebuild
//!    anew, and replays its phases from a topic of their own.
mod difference;
mod preconditions;
mod stream_swap;
mod table_swap;

pub use preconditions::check_rebuild;
pub(crate) use preconditions::find_obstacle;

use crate::{
    commands::write_command,
    persistent::applications::belongs_to,
    state::{
        KsqlEngine,
        rebuild::{Handover, Phase, Rebuild},
    },
};
use client::{
    Admin,
    admin::{GroupFilter, GroupState},
};
use ksql_plan::plan::QueryPlan;
use sql_runtime::{
    cluster::interface::{BoxFuture, ClusterError},
    commands::log::CommandLog,
    context::shared_engine::SharedEngine,
    rights::access::Access,
    runtime::{applications::REBUILT, storage::Storage},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use streams::GroupProgress;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const INITIAL_BACKOFF: Duration = Duration::from_secs(2);
const MAX_BACKOFF: Duration = Duration::from_secs(300);
/// The old query runs on until the new one is behind by at most so many offsets, or gets no nearer.
const NEAR_OFFSETS: i64 = 10_000;

type Result<T> = std::result::Result<T, ClusterError>;

/// Attends to one rebuild until it is complete or cancelled.
pub struct Rebuilder {
    /// The id of the new query.
    pub id: String,
    /// Begins the names of all applications.
    pub prefix: String,
    pub cluster: client::Cluster,
    pub engine: Arc<SharedEngine>,
    pub commands: Arc<CommandLog>,
    pub storage: Arc<Storage>,
}

impl Rebuilder {
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut backoff = INITIAL_BACKOFF;
            while let Some(rebuild) = self.current() {
                let next = tokio::select! {
                    next = Box::pin(self.complete_phase(&rebuild)) => next,
                    () = self.until_step_ends(&rebuild) => continue,
                };
                let written = match next {
                    Ok(next) => Box::pin(self.write(&rebuild, next)).await,
                    Err(error) => Err(error),
                };
                let Err(ClusterError(reason)) = written else {
                    backoff = INITIAL_BACKOFF;
                    continue;
                };

                tracing::warn!("the rebuild of {} waits: {reason}", rebuild.old.query_id);
                self.note(|rebuild| rebuild.obstacle = Some(reason));
                let _ = tokio::time::timeout(backoff, self.until_step_ends(&rebuild)).await;
                // Servers fence each other during a swap, until one pause is long enough for it.
                if matches!(rebuild.phase, Phase::Swapping(None)) {
                    backoff = (backoff * 2).min(MAX_BACKOFF);
                }
            }
        })
    }

    /// Waits until the phase is complete, and returns the next one.
    async fn complete_phase(&self, rebuild: &Rebuild) -> Result<Option<Phase>> {
        match rebuild.request.handover {
            Handover::Cut => Box::pin(self.complete_for_stream(rebuild)).await,
            Handover::Difference => Box::pin(self.complete_for_table(rebuild)).await,
            Handover::NewTopic => self.approach(rebuild).await.map(|()| None),
        }
    }

    async fn write(&self, rebuild: &Rebuild, next: Option<Phase>) -> Result<()> {
        let access = Access::unrestricted(&self.engine);
        let _writing = self.commands.lock_for_writing().await;
        while self.is_current(rebuild) {
            let engine = self.engine.current();
            let write = engine.transition(rebuild, next.clone());
            let written =
                write_command(&self.commands, &access, "", write, engine.next_offset()).await;
            written.map_err(|failure| ClusterError(failure.message))?;
        }

        let phase = self
            .current()
            .map_or("over", |rebuild| rebuild.phase.name());
        tracing::info!("the rebuild of {} is {phase}", rebuild.old.query_id);
        Ok(())
    }

    fn current(&self) -> Option<Rebuild> {
        let engine = self.engine.current();
        engine
            .ksql()
            .rebuilds()
            .find(|rebuild| rebuild.new.query_id == self.id)
            .cloned()
    }

    fn is_current(&self, rebuild: &Rebuild) -> bool {
        self.current()
            .is_some_and(|current| current.step == rebuild.step)
    }

    async fn until_step_ends(&self, rebuild: &Rebuild) {
        while self.is_current(rebuild) {
            sleep(POLL_INTERVAL).await;
        }
    }

    fn note(&self, change: impl FnOnce(&mut Rebuild)) {
        self.engine
            .change(|engine| engine.ksql_mut().rebuild_into(&self.id).map(change));
    }

    fn note_backlog(&self, backlog: i64) {
        self.note(|rebuild| (rebuild.backlog, rebuild.obstacle) = (Some(backlog), None));
    }

    /// A query that could not continue ksqlDB's state has another group than its id says.
    async fn group_of(&self, query: &QueryPlan) -> Result<String> {
        let usual = format!("{}{}", self.prefix, query.query_id);
        let other = format!("{usual}{REBUILT}");
        let topics = Admin::new(&self.cluster).list_topics().await?;
        let has_other = topics.iter().any(|topic| topic.name.starts_with(&other));
        Ok(if has_other { other } else { usual })
    }

    async fn progress_of(&self, query: &QueryPlan) -> Result<GroupProgress> {
        let group = self.group_of(query).await?;
        let sources = query.physical_plan.topics();

        let engine = self.engine.current();
        let groups: BTreeSet<String> = engine
            .ksql()
            .plans()
            .map(|plan| format!("{}{}", self.prefix, plan.query_id))
            .collect();
        let is_internal = |topic: &str| {
            belongs_to(topic, &group, &groups)
                && (topic.ends_with("-repartition") || topic.ends_with("-topic"))
        };

        Ok(Box::pin(GroupProgress::look_up(
            &Admin::new(&self.cluster),
            &group,
            &sources,
            &is_internal,
        ))
        .await?)
    }

    /// Waits until no server is a member of a query's group, so that none can commit for it.
    async fn until_stopped(&self, query: &QueryPlan) -> Result<()> {
        let group = self.group_of(query).await?;
        // A server that has just started the query may still be about to join.
        let mut empty_looks = 0;
        while empty_looks < 2 {
            sleep(POLL_INTERVAL).await;
            let groups = Admin::new(&self.cluster)
                .list_groups(&GroupFilter::default())
                .await?
                .all()?;
            let found = groups.iter().find(|listed| listed.group_id == group);
            let is_empty = found
                .is_none_or(|it| matches!(it.state, Some(GroupState::Empty | GroupState::Dead)));
            empty_looks = if is_empty { empty_looks + 1 } else { 0 };
        }
        Ok(())
    }
}
