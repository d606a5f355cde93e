//! Runs the mirror. Each duty has its own loop, so an outage of the source stops no report.
use super::{
    OffsetMirror,
    lane::{Assignment, Clusters, Lane, SharedProgress},
    now_ms, one_line,
    pairs::{Pair, copied_sources},
    preparation::Cleanup,
    progress::PartitionProgress,
    requests::{self, Leader, Offsets},
    roles::Role,
};
use crate::clusters::{self, Side};
use client::{ErrorCode, NodeId, Topic, TopicId, TopicPartition};
use connect_api::{Error, Result};
use copies::ledger::{Entry, PROGRESS_INTERVAL_MS, Progress};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

const INTERVAL: Duration = Duration::from_secs(2);
/// Time between two copies of settings, ACLs and quotas.
const SETUP_INTERVAL: Duration = Duration::from_secs(30);
/// No transaction holds a copy back for longer, with the default `transaction.max.timeout.ms`.
const MAX_STANDSTILL: Duration = Duration::from_mins(15);
const SHORT_PAUSE: Duration = Duration::from_millis(100);

/// What the mirror knows about a topic that it copies.
struct ActiveCopy {
    /// The id of the copy, and the reversals of its link.
    identity: (TopicId, u32),
    partitions: BTreeMap<i32, SharedProgress>,
    cleanup: Cleanup,
    reported: Progress,
}

struct Supervisor<'a> {
    mirror: &'a OffsetMirror,
    accepts_loss: bool,
    /// Connections for the lanes alone, so that no other request waits behind a fetch.
    clusters: Clusters,
    copies: RefCell<BTreeMap<Arc<str>, ActiveCopy>>,
    lanes: RefCell<BTreeMap<NodeId, watch::Sender<Vec<Assignment>>>>,
    /// The last error of each duty that fails now.
    failures: RefCell<BTreeMap<&'static str, String>>,
}

impl OffsetMirror {
    /// Copies until it is dropped, which is safe at any time. With `accepts_loss`, partitions go on
    /// after the loss that has stopped them.
    pub async fn run(&self, accepts_loss: bool) -> Result<!> {
        let target = clusters::admin(&self.comparison.config, Side::Target).await?;
        let supervisor = Supervisor {
            mirror: self,
            accepts_loss,
            clusters: Clusters {
                source: self.comparison.source.cluster.clone(),
                target: target.cluster().clone(),
            },
            copies: RefCell::default(),
            lanes: RefCell::default(),
            failures: RefCell::default(),
        };
        self.standby.ledger.write(&[]).await?;

        // The cluster's defaults come first, so that the copies need no settings in their place.
        supervisor.note("settings", Box::pin(self.copy_cluster_setup()).await);
        tokio::select! {
            never = supervisor.repeat("topics", INTERVAL, Supervisor::discover) => never,
            never = supervisor.repeat("groups", INTERVAL, Supervisor::copy_groups) => never,
            never = supervisor.repeat("deletions", INTERVAL, Supervisor::follow_deletions) => never,
            never = supervisor.repeat("orphans", INTERVAL, Supervisor::mark_orphans) => never,
            never = supervisor.repeat("settings", SETUP_INTERVAL, Supervisor::copy_setup) => never,
            never = supervisor.repeat("reports", INTERVAL / 2, Supervisor::report) => never,
        }
    }
}

impl Supervisor<'_> {
    async fn repeat(
        &self,
        duty: &'static str,
        pause: Duration,
        work: impl AsyncFn(&Self) -> Result<()>,
    ) -> ! {
        loop {
            self.note(duty, Box::pin(work(self)).await);
            sleep(pause).await;
        }
    }

    fn note(&self, duty: &'static str, result: Result<()>) {
        let mut failures = self.failures.borrow_mut();
        let former = failures.remove(duty);
        if let Err(error) = result {
            let error = one_line(&error);
            if former.as_ref() != Some(&error) {
                tracing::warn!(
                    duty,
                    error,
                    "a duty of the mirror fails, and is tried again"
                );
            }
            failures.insert(duty, error);
        }
    }

    /// Prepares new copies, and tells each lane its partitions.
    async fn discover(&self) -> Result<()> {
        loop {
            let pairs = self.mirror.pairs().await?;
            let mut result = Ok(());
            let mut has_advanced = false;
            for pair in &pairs {
                match self.prepare(pair).await {
                    Ok(has_changed) => has_advanced |= has_changed,
                    Err(error) => {
                        result = Err(Error::new(format!(
                            "{} is not copied: {}",
                            pair.source.name,
                            one_line(&error)
                        )));
                    }
                }
            }

            self.assign(&pairs);
            if !has_advanced {
                return result;
            }
            sleep(SHORT_PAUSE).await;
        }
    }

    /// Returns whether the target was changed, and must be read again.
    async fn prepare(&self, pair: &Pair) -> Result<bool> {
        if let Role::Conflict(conflict) = pair.role {
            return Err(Error::new(format!("it {}", conflict.message())));
        }
        if self.mirror.advance(pair).await? {
            return Ok(true);
        }

        let Some(copy) = pair.copy() else {
            return Ok(false);
        };
        let identity = (copy.id, pair.link.reversals);
        let is_active = self
            .copies
            .borrow()
            .get(&copy.name)
            .is_some_and(|it| it.identity == identity);
        if !is_active {
            self.mirror.copy_settings(&copy.name).await?;
            let active = ActiveCopy {
                identity,
                partitions: BTreeMap::new(),
                cleanup: self.mirror.cleanup(&copy.name).await?,
                reported: pair.progress.clone().unwrap_or_default(),
            };
            self.copies.borrow_mut().insert(copy.name.clone(), active);
        }
        Ok(false)
    }

    fn assign(&self, pairs: &[Pair]) {
        let mut former = self.copies.take();
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for pair in pairs {
            if let Some(copy) = pair.copy()
                && let Some(mut active) = former.remove(&copy.name)
                && active.identity == (copy.id, pair.link.reversals)
            {
                for assignment in active.assignments(pair, copy, self.accepts_loss) {
                    by_leader
                        .entry(assignment.source.node)
                        .or_default()
                        .push(assignment);
                }
                self.copies.borrow_mut().insert(copy.name.clone(), active);
            }
        }

        let mut lanes = self.lanes.borrow_mut();
        lanes.retain(|node, lane| by_leader.contains_key(node) && !lane.is_closed());
        for (node, assignments) in by_leader {
            let lane = lanes.entry(node).or_insert_with(|| {
                let (sender, receiver) = watch::channel(Vec::new());
                tokio::spawn(Lane::new(self.clusters.clone(), node).run(receiver));
                sender
            });
            if *lane.borrow() != assignments {
                lane.send_replace(assignments);
            }
        }
    }

    fn progress(&self, at: &TopicPartition) -> Option<SharedProgress> {
        self.copies
            .borrow()
            .get(&at.topic)?
            .partitions
            .get(&at.partition)
            .cloned()
    }

    /// A program writes its results before it commits. So offsets wait for all records that the
    /// source had after they were read, or a failover would skip input whose results it lacks.
    async fn copy_groups(&self) -> Result<()> {
        let groups = self.mirror.source_groups().await?;
        if groups.is_empty() {
            return Ok(());
        }

        let pairs = self.mirror.pairs().await?;
        if pairs
            .iter()
            .any(|it| matches!(it.role, Role::Missing | Role::Candidate(_)))
        {
            return Ok(());
        }
        let ends = requests::ends(&self.mirror.topics().source, &copied_sources(&pairs)).await?;
        for (at, end) in ends {
            if !self.wait_for(&at, end).await {
                return Ok(());
            }
        }

        // A topic may have been promoted meanwhile.
        let pairs = self.mirror.pairs().await?;
        self.mirror.copy_groups(&groups, &pairs).await
    }

    /// Returns whether a copy has reached an offset. It gives up on one that stands still.
    async fn wait_for(&self, at: &TopicPartition, offset: i64) -> bool {
        let mut last_move = (0, Instant::now());
        while let Some(end) = self.progress(at).map(|it| it.lock().copy.end) {
            if end >= offset {
                return true;
            }
            if end != last_move.0 {
                last_move = (end, Instant::now());
            } else if last_move.1.elapsed() > MAX_STANDSTILL {
                break;
            }
            sleep(SHORT_PAUSE).await;
        }
        false
    }

    /// Asks the target which topics are still copies. Unlike a write, a deletion or a new setting
    /// would not be refused after a promotion.
    async fn confirmed_copies(&self) -> Result<BTreeSet<Arc<str>>> {
        let listed = self.mirror.standby.copies().await?;
        let active = self.copies.borrow();
        let confirmed = listed.iter().filter(|(topic, link)| {
            active
                .get(&topic.name)
                .is_some_and(|it| it.identity == (topic.id, link.reversals))
        });
        Ok(confirmed.map(|(topic, _)| topic.name.clone()).collect())
    }

    async fn follow_deletions(&self) -> Result<()> {
        let mut starts = Offsets::new();
        for (name, copy) in self.copies.borrow().iter() {
            for (index, progress) in &copy.partitions {
                starts.extend(
                    progress
                        .lock()
                        .deletable()
                        .map(|start| (TopicPartition::new(name.clone(), *index), start)),
                );
            }
        }

        if starts.is_empty() {
            return Ok(());
        }
        let names = self.confirmed_copies().await?;
        starts.retain(|at, _| names.contains(&at.topic));

        for (at, deleted) in self.mirror.topics().target.delete_records(&starts).await {
            match (deleted, self.progress(&at)) {
                // Apache Kafka deletes nothing of a topic that is only compacted.
                (Err(error), _) if error.code() != Some(ErrorCode::POLICY_VIOLATION) => {
                    return Err(error.into());
                }
                (_, Some(progress)) => progress.lock().copy.start = starts[&at],
                _ => {}
            }
        }
        Ok(())
    }

    async fn mark_orphans(&self) -> Result<()> {
        self.mirror.mark_orphans().await
    }

    async fn copy_setup(&self) -> Result<()> {
        let names = self.confirmed_copies().await?;
        if names.is_empty() {
            return Ok(());
        }

        let mut result = self.mirror.copy_cluster_setup().await;
        for name in names {
            result = result.and(self.mirror.copy_settings(&name).await);
            let cleanup = self.mirror.cleanup(&name).await?;
            if let Some(copy) = self.copies.borrow_mut().get_mut(&name) {
                copy.cleanup = cleanup;
            }
        }
        result
    }

    async fn report(&self) -> Result<()> {
        let failure = self.failures.borrow().values().next().cloned();
        let mut entries = Vec::new();
        for copy in self.copies.borrow_mut().values_mut() {
            entries.extend(copy.due_report(failure.as_deref()));
        }
        self.mirror.standby.ledger.write(&entries).await
    }
}

impl ActiveCopy {
    /// Returns the partitions that have a leader on both sides.
    fn assignments(&mut self, pair: &Pair, copy: &Topic, accepts_loss: bool) -> Vec<Assignment> {
        let mut assignments = Vec::new();
        for at in requests::partitions(&pair.source) {
            let resume = || {
                SharedProgress::new(PartitionProgress::resume(
                    &self.reported,
                    at.partition,
                    accepts_loss,
                ))
            };
            let progress = self
                .partitions
                .entry(at.partition)
                .or_insert_with(resume)
                .clone();

            match (
                Leader::of(&pair.source, at.partition),
                Leader::of(copy, at.partition),
            ) {
                (Ok(source), Ok(target)) => assignments.push(Assignment {
                    source,
                    target,
                    link: pair.link.clone(),
                    cleanup: self.cleanup,
                    progress,
                }),
                (Err(error), _) | (_, Err(error)) => progress.halt(&at, error.into()),
            }
        }
        assignments
    }

    fn due_report(&mut self, mirror_failure: Option<&str>) -> Option<Entry> {
        // Until its partitions have taken over the stored losses, a report would erase those.
        if self.partitions.is_empty() {
            return None;
        }

        let now_ms = now_ms();
        let mut progress = Progress {
            written_ms: now_ms,
            complete_ms: now_ms,
            ..Progress::default()
        };
        for (index, partition) in &self.partitions {
            partition.lock().add_to(&mut progress, *index);
        }
        progress.failure = progress.failure.or(mirror_failure.map(str::to_owned));

        let last = &self.reported;
        let is_due = (now_ms - last.written_ms).abs() >= PROGRESS_INTERVAL_MS
            || progress.complete_ms - last.complete_ms >= PROGRESS_INTERVAL_MS
            || progress.losses != last.losses
            || progress.failure.is_some() != last.failure.is_some();
        is_due.then(|| {
            self.reported = progress.clone();
            Entry::Progress(self.identity.0.to_string(), progress)
        })
    }
}
