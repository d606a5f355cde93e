//! The work that goes on beside the transactions of all tables, each on a connection of its own.

use super::{
    comparison::Snapshot,
    delivery::{Aim, Delivery},
    session::Session,
    tickets::RequestId,
};
use crate::Result;
use connect_api::{managed::TableComparison, table_sink::JointTarget};
use std::{
    collections::{BTreeMap, HashMap},
    time::{Duration, Instant},
};
use table::manifest::Relation;
use tokio::{
    sync::oneshot,
    task::{self, AbortHandle, JoinError, JoinSet},
};

const MAX_JOBS: usize = 4;
/// First copies and comparisons leave a connection for the tables that the others wait for.
const MAX_LONG_JOBS: usize = 3;
const MAX_COMPARISONS: usize = 2;
/// A job without a sign of life for so long counts as an outage.
const MAX_SILENCE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Jobs {
    tasks: JoinSet<Outcome>,
    running: HashMap<task::Id, Job>,
}

struct Job {
    relation: Relation,
    kind: JobKind,
    /// The job's own.
    session: Session,
    handle: AbortHandle,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum JobKind {
    /// It finds a table's bookmark, and may alter the table.
    Opening,
    /// It copies a table while the others go on.
    Copy,
    /// It copies a table again, for which the others wait.
    AwaitedCopy,
    Comparison,
}

pub(super) enum Outcome {
    /// It has the start of the job, and whether the target has reached a moment.
    Delivery(Box<Delivery>, Instant, Result<bool>),
    Comparison(RequestId, String, Result<TableComparison>),
}

impl Jobs {
    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    fn count(&self, kind: JobKind) -> usize {
        self.running.values().filter(|it| it.kind == kind).count()
    }

    pub(super) fn has_room_for(&self, kind: JobKind) -> bool {
        let comparisons = self.count(JobKind::Comparison);
        let is_long = matches!(kind, JobKind::Copy | JobKind::Comparison);
        self.running.len() < MAX_JOBS
            && (!is_long || comparisons + self.count(JobKind::Copy) < MAX_LONG_JOBS)
            && (kind != JobKind::Comparison || comparisons < MAX_COMPARISONS)
    }

    /// Whether a job may write a table of this name. Some databases ignore the case of names.
    pub(super) fn writes(&self, table: &str) -> bool {
        let mut writers = self
            .running
            .values()
            .filter(|it| it.kind != JobKind::Comparison);
        writers.any(|it| it.relation.name.eq_ignore_ascii_case(table))
    }

    /// Opens or copies a table.
    pub(super) fn start_delivery(
        &mut self,
        kind: JobKind,
        session: &Session,
        mut target: Box<dyn JointTarget>,
        mut delivery: Delivery,
        aim: Aim,
    ) {
        let relation = delivery.relation.clone();
        let own = session.for_job();
        let began = Instant::now();

        self.start(relation, kind, own.clone(), async move {
            let outcome = if kind == JobKind::Opening {
                Box::pin(delivery.open(&own, &mut *target))
                    .await
                    .map(|()| false)
            } else {
                Box::pin(delivery.copy(&own, &mut *target, &aim)).await
            };
            Outcome::Delivery(Box::new(delivery), began, outcome)
        });
    }

    /// Returns when the target has fixed the state that it reads, so that the table can go on.
    pub(super) async fn start_comparison(
        &mut self,
        session: &Session,
        mut target: Box<dyn JointTarget>,
        (request, relation): (RequestId, Relation),
        snapshot: Snapshot,
    ) {
        let (has_begun, beginning) = oneshot::channel();
        let own = session.for_job();
        let table = relation.name.clone();

        self.start(relation, JobKind::Comparison, own.clone(), async move {
            let outcome = Box::pin(snapshot.compare(&own, &mut *target, Some(has_begun))).await;
            Outcome::Comparison(request, table, outcome)
        });
        // If the job fails before that, its outcome says why.
        let _ = beginning.await;
    }

    /// Ends the work on the tables that the sink no longer has.
    pub(super) fn abort_unlisted(&self, listed: &BTreeMap<String, Relation>) {
        for job in self
            .running
            .values()
            .filter(|it| it.kind != JobKind::Comparison)
        {
            if listed.get(&job.relation.name) != Some(&job.relation) {
                job.handle.abort();
            }
        }
    }

    /// Names a table for which the target has not answered for long.
    pub(super) fn silence(&self) -> Option<String> {
        let mut jobs = self.running.values();
        let job = jobs.find(|it| it.session.since_last_step() > MAX_SILENCE)?;
        Some(format!(
            "the target has not answered for {} seconds about the table {}",
            job.session.since_last_step().as_secs(),
            job.relation.name
        ))
    }

    /// Waits until a job ends, and returns `None` if that was aborted. It can be dropped.
    pub(super) async fn next(&mut self) -> Option<Outcome> {
        match self.tasks.join_next_with_id().await {
            Some(ended) => self.forget(ended),
            None => std::future::pending().await,
        }
    }

    pub(super) fn take_ended(&mut self) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        while let Some(ended) = self.tasks.try_join_next_with_id() {
            outcomes.extend(self.forget(ended));
        }
        outcomes
    }

    pub(super) async fn stop(&mut self) {
        self.tasks.shutdown().await;
    }

    fn start(
        &mut self,
        relation: Relation,
        kind: JobKind,
        session: Session,
        work: impl Future<Output = Outcome> + Send + 'static,
    ) {
        let handle = self.tasks.spawn(work);
        self.running.insert(
            handle.id(),
            Job {
                relation,
                kind,
                session,
                handle,
            },
        );
    }

    fn forget(&mut self, ended: Result<(task::Id, Outcome), JoinError>) -> Option<Outcome> {
        let (id, outcome) = match ended {
            Ok((id, outcome)) => (id, Some(outcome)),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(error) => (error.id(), None),
        };
        self.running.remove(&id);
        outcome
    }
}
