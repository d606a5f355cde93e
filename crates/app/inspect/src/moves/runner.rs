//! Sends the requests of an [`Execution`], and outlasts brokers and controllers that restart
//! meanwhile.
use super::{
    Error, Event, Listener, Options, is_deleted, is_transient, observer::Observer,
    throttles::Throttles,
};
use balance::{Cluster, DRAINING, Execution, Goal, Move, PartitionId, Plan, Progress, Step};
use base::{CollectOrdered, NodeId};
use client::{
    Admin, ErrorCode, TopicPartition,
    admin::{ConfigChange, Each, ElectionType, Resource},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// The shortest and the longest pause between two descriptions of the cluster, unless a description
/// takes longer.
const MIN_INTERVAL: Duration = Duration::from_millis(50);
const MAX_INTERVAL: Duration = Duration::from_millis(500);
/// After this time without progress, the operator is told that the throttle may be too low.
const SLOW: Duration = Duration::from_secs(60);

/// The value of a mark.
pub(super) const ON: Option<&str> = Some("true");

pub(super) struct Runner<'a> {
    pub observer: Observer,
    pub goal: Goal,
    pub options: Options,
    /// The sum of the plans that are complete.
    pub total: Progress,
    listener: Listener<'a>,
    /// The reasons to wait that the listener has got, and that still hold.
    reasons: BTreeSet<String>,
    interval: Duration,
    /// How long the last description took.
    latency: Duration,
    /// Whether a reassignment can forbid a change of the replication factor (KIP-860).
    can_guard_factor: bool,
}

impl<'a> Runner<'a> {
    pub(super) fn new(
        observer: Observer,
        goal: Goal,
        options: Options,
        listener: Listener<'a>,
    ) -> Self {
        let total = Progress::default();
        let reasons = BTreeSet::new();
        let interval = MIN_INTERVAL;
        let latency = Duration::ZERO;
        Self {
            observer,
            goal,
            options,
            total,
            listener,
            reasons,
            interval,
            latency,
            can_guard_factor: true,
        }
    }

    /// Describes the cluster. While it does not respond, tries again until the timeout.
    pub(super) async fn cluster(&mut self) -> Result<Cluster, Error> {
        let start = Instant::now();
        loop {
            let attempt = Instant::now();
            match self.observer.cluster().await {
                Err(error) if is_transient(&error) && start.elapsed() < self.options.timeout => {
                    self.wait(["the cluster does not respond".to_owned()]).await;
                }
                described => {
                    self.latency = attempt.elapsed();
                    return Ok(described?);
                }
            }
        }
    }

    /// Reports the reasons that are new, and pauses. The pauses grow, and leave a large cluster
    /// most of its time.
    pub(super) async fn wait(&mut self, reasons: impl IntoIterator<Item = String>) {
        let reasons: BTreeSet<String> = reasons.into_iter().collect_set();
        for reason in reasons.difference(&self.reasons) {
            (self.listener)(Event::Waiting(reason.clone()));
        }
        self.reasons = reasons;
        tokio::time::sleep(self.interval.max(self.latency.min(MAX_INTERVAL * 4))).await;
        self.interval = (self.interval * 2).min(MAX_INTERVAL);
    }

    /// Sets or removes a setting that marks a broker. While it does not respond, tries again until
    /// the timeout.
    pub(super) async fn mark(
        &mut self,
        broker: NodeId,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), Error> {
        let start = Instant::now();
        loop {
            let marked = mark(&self.observer.admin, broker, name, value).await;
            match marked {
                // Earlier releases refuse settings that they do not know.
                Err(error)
                    if matches!(
                        error.code(),
                        Some(ErrorCode::INVALID_CONFIG | ErrorCode::INVALID_REQUEST)
                    ) =>
                {
                    if value == ON {
                        (self.listener)(Event::Unmarked(broker, error));
                    }
                    return Ok(());
                }
                Err(error) if is_transient(&error) => {
                    // A broker that is gone can be emptied without a mark.
                    if self.goal.drain.contains(&broker) && !self.cluster().await?.is_alive(broker)
                    {
                        return Ok(());
                    }
                    if start.elapsed() >= self.options.timeout {
                        return Err(error.into());
                    }
                    self.wait([format!("broker {broker} does not respond")])
                        .await;
                }
                marked => return Ok(marked?),
            }
        }
    }

    /// Makes the cluster forget a broker. While the controllers do not respond, tries again until
    /// the timeout.
    pub(super) async fn unregister(&mut self, broker: NodeId) -> Result<(), Error> {
        let start = Instant::now();
        loop {
            let unregistered = self.observer.admin.unregister_broker(broker).await;
            match unregistered {
                Err(error) if error.code() == Some(ErrorCode::BROKER_ID_NOT_REGISTERED) => {
                    return Ok(());
                }
                Err(error) if is_transient(&error) && start.elapsed() < self.options.timeout => {
                    self.wait(["the controllers do not respond".to_owned()])
                        .await;
                }
                unregistered => return Ok(unregistered?),
            }
        }
    }

    /// Carries out a plan, elects the preferred leaders, and removes the throttles.
    pub(super) async fn execute(&mut self, plan: Plan) -> Result<(), Error> {
        let mut execution = Execution::new(plan, self.options.limits, Instant::now());
        let mut throttles = None;
        loop {
            let cluster = self.cluster().await?;
            let step = execution.step(&cluster, Instant::now());
            (self.listener)(Event::Progress(execution.progress()));
            let mut reasons: Vec<String> = step.pauses.iter().map(ToString::to_string).collect();
            let stalled = execution.stalled_for(Instant::now());
            match self.send(&cluster, &step, &mut throttles).await {
                Ok(()) if step.is_done => break,
                Ok(()) => {}
                Err(Error::Client(error) | Error::Throttle(error))
                    if is_transient(&error) && stalled < self.options.timeout =>
                {
                    reasons.push("a request has failed, and is repeated".to_owned());
                }
                Err(error) => return Err(error),
            }

            let is_waiting =
                step.start.is_empty() && (step.elect.is_empty() || !step.pauses.is_empty());
            if is_waiting && stalled >= self.options.timeout {
                return Err(Error::Stalled {
                    after: self.options.timeout,
                    pause: step.pauses.first().cloned(),
                });
            }

            if stalled >= SLOW && reasons.is_empty() {
                reasons.push(
                    "the new replicas do not catch up; producers may write faster than the \
                     throttle allows"
                        .to_owned(),
                );
            }

            if !step.start.is_empty() {
                self.interval = MIN_INTERVAL;
            }
            self.wait(reasons).await;
        }

        let total = &mut self.total;
        let done = execution.progress();
        total.moves += done.moves;
        total.completed += done.completed;
        total.skipped += done.skipped;
        total.bytes += done.bytes;
        total.copied += done.copied;
        Ok(())
    }

    async fn send(
        &mut self,
        cluster: &Cluster,
        step: &Step,
        throttles: &mut Option<Throttles>,
    ) -> Result<(), Error> {
        let admin = self.observer.admin.clone();
        cancel_reassignments(&admin, &step.cancel).await?;
        if self.goal.copies() {
            let throttles = match throttles {
                Some(throttles) => throttles,
                None => throttles
                    .insert(Throttles::read(&self.observer, cluster, self.options.throttle).await?),
            };
            match step.is_done {
                true => throttles.remove(cluster).await?,
                false => throttles
                    .apply(cluster, &step.start)
                    .await
                    .map_err(Error::Throttle)?,
            }
        }

        self.start(&step.start).await?;
        let due: Vec<TopicPartition> = step.elect.iter().map(at).collect();
        let harmless = [
            ErrorCode::ELECTION_NOT_NEEDED,
            ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
        ];
        Ok(first_failure(
            admin.elect_leaders(ElectionType::Preferred, &due).await,
            &harmless,
        )?)
    }

    async fn start(&mut self, moves: &[Move]) -> Result<(), client::Error> {
        for changes_factor in [false, true] {
            let chosen = moves
                .iter()
                .filter(|planned| planned.changes_replication_factor() == changes_factor);
            let targets: BTreeMap<_, _> = chosen
                .map(|planned| (at(&planned.partition), Some(planned.to.clone())))
                .collect_map();
            let admin = &self.observer.admin;
            let may_change = changes_factor || !self.can_guard_factor;

            match first_failure(admin.alter_reassignments(&targets, may_change).await, &[]) {
                // Before Kafka 4.1, the request cannot even be written.
                Err(error)
                    if !may_change
                        && !is_transient(&error)
                        && !matches!(error, client::Error::Refused { .. }) =>
                {
                    self.can_guard_factor = false;
                    first_failure(admin.alter_reassignments(&targets, true).await, &[])?;
                }
                started => started?,
            }
        }
        Ok(())
    }
}

/// Cancels reassignments, and returns their number. Their partitions keep the former replicas.
///
/// Without `brokers`, it cancels all. Otherwise it cancels those that empty these brokers, and lets
/// the brokers take replicas again. The throttles are removed if no reassignment is left.
pub async fn cancel(admin: &Admin, brokers: &BTreeSet<NodeId>) -> Result<usize, Error> {
    let observer = Observer::new(admin);
    let mut cluster = observer.cluster().await?;
    for id in brokers {
        match cluster.brokers.get(id) {
            None => return Err(Error::UnknownBroker(*id)),
            Some(broker) if !broker.is_alive => return Err(Error::BrokerAway(*id)),
            Some(broker) if broker.is_draining => mark(admin, *id, DRAINING, None).await?,
            Some(_) => {}
        }
    }

    let mut cancelled = Vec::new();
    for (id, partition) in cluster
        .partitions
        .iter_mut()
        .filter(|(_, partition)| partition.is_reassigning())
    {
        if brokers.is_empty() || partition.removing.iter().any(|id| brokers.contains(id)) {
            cancelled.push(id.clone());
            partition.adding.clear();
            partition.removing.clear();
        }
    }

    cancel_reassignments(admin, &cancelled).await?;
    Throttles::read(&observer, &cluster, None)
        .await?
        .remove(&cluster)
        .await?;
    Ok(cancelled.len())
}

async fn cancel_reassignments(
    admin: &Admin,
    partitions: &[PartitionId],
) -> Result<(), client::Error> {
    let targets = partitions.iter().map(|id| (at(id), None)).collect_map();
    first_failure(
        admin.alter_reassignments(&targets, true).await,
        &[ErrorCode::NO_REASSIGNMENT_IN_PROGRESS],
    )
}

async fn mark(
    admin: &Admin,
    broker: NodeId,
    name: &str,
    value: Option<&str>,
) -> Result<(), client::Error> {
    let name = name.to_owned();
    let change = match value {
        Some(value) => ConfigChange::Set(name, value.to_owned()),
        None => ConfigChange::Delete(name),
    };
    admin
        .alter_configs(
            &[(Resource::Broker(broker.to_string()), vec![change])],
            false,
        )
        .await
        .only()
}

fn at(id: &PartitionId) -> TopicPartition {
    TopicPartition::new(id.topic.clone(), id.index)
}

fn first_failure(
    results: Each<TopicPartition, ()>,
    harmless: &[ErrorCode],
) -> Result<(), client::Error> {
    let matters = |error: &client::Error| {
        !is_deleted(error) && !error.code().is_some_and(|code| harmless.contains(&code))
    };
    results
        .into_iter()
        .filter_map(|(_, result)| result.err())
        .find(matters)
        .map_or(Ok(()), Err)
}
