//! The task of a producer, which does what the accumulator decides.
//!
//! Each pass of its loop takes the ready batches, sends them, and sleeps until there is more to do.
//! Whatever waits for the network is a job, so that a slow broker does not delay the others. A job
//! returns its result to the loop, and never locks the accumulator itself.
mod connections;
mod produce;

use super::{
    Acks, Shared,
    accumulator::{Accumulator, DrainedBatches},
    batch::{Batch, Identity},
    coordinator::RequestContext,
    in_flight::InFlightRequests,
    transactions::{BrokerFeatures, CoordinatorRequest, CoordinatorResponse},
};
use crate::{
    Chain, Cluster, Connection, Error, FOREVER, Metadata, OnUnknownTopic, cluster::RefreshClock,
    future::boxed, group::Session, retry::Retry,
};
use base::{NodeId, ProducerEpoch, ProducerId};
use connections::Connections;
use produce::ProduceResult;
use protocol::{ErrorCode, InitProducerIdRequest};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::{JoinError, JoinSet};

/// How often a producer with `acks=0` asks for the leaders while it writes. No response tells it
/// that one has fallen silent.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Sender {
    shared: Arc<Shared>,
    jobs: JoinSet<JobResult>,
    connections: Connections,
    /// Stays empty if giving up on a request could write its records twice.
    in_flight: InFlightRequests,
    is_requesting_producer_id: bool,
    is_refreshing: bool,
    refresh: RefreshClock,
    /// The metadata that the accumulator has.
    metadata: Arc<Metadata>,
}

/// What the accumulator has decided for one pass of the loop.
struct Work {
    batches: DrainedBatches,
    coordinator_request: Option<CoordinatorRequest>,
    /// When the accumulator's next timer ends.
    deadline: Option<Instant>,
}

enum JobResult {
    Produced {
        node: NodeId,
        /// The request's number in [`InFlightRequests`], if it is tracked.
        request_number: Option<u64>,
        result: ProduceResult,
    },
    Connected {
        node: NodeId,
        result: Result<Connection, Error>,
    },
    ProducerId(Result<Identity, Error>),
    Coordinator {
        request: CoordinatorRequest,
        response: Result<CoordinatorResponse, Error>,
        features: Option<BrokerFeatures>,
    },
    Refreshed(Result<(), Error>),
}

impl Sender {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let config = shared.cluster.config();
        Self {
            jobs: JoinSet::new(),
            connections: Connections::new(config.backoff),
            in_flight: InFlightRequests::new(config.backoff.max.min(FOREVER)),
            is_requesting_producer_id: false,
            is_refreshing: false,
            refresh: RefreshClock::new(Instant::now(), config),
            metadata: Arc::default(),
            shared,
        }
    }

    /// Runs until the producer is dropped and the accumulator has finished.
    pub(super) async fn run(mut self) {
        loop {
            let now = Instant::now();
            self.drop_stale_connections(now);

            let expired_session = self.expired_session();
            let Some(work) = self.next_work(now, expired_session.as_ref()) else {
                return;
            };

            // An empty transaction ends without a request.
            self.shared.settled.notify_waiters();
            if let Some(request) = work.coordinator_request {
                self.send_to_coordinator(request);
            }
            self.send_batches(now, work.batches);
            self.refresh_if_due(now);

            let late_request_at = self.in_flight.refresh_due_at(self.refresh.last());
            if late_request_at.is_some_and(|at| at <= now) {
                self.refresh.want();
            }

            let deadlines = [
                work.deadline,
                (!self.is_refreshing).then(|| self.refresh.due_at()),
                self.connections.next_deadline(now),
                late_request_at.filter(|at| *at > now),
            ];
            let wake_at = deadlines.into_iter().flatten().min();

            tokio::select! {
                () = self.shared.wake.notified() => {}
                Some(job) = self.jobs.join_next() => self.on_job_ended(job),
                () = renewal(expired_session.as_ref()) => {}
                () = sleep_until(wake_at) => {}
            }
            while let Some(job) = self.jobs.try_join_next() {
                self.on_job_ended(job);
            }
        }
    }

    fn drop_stale_connections(&mut self, now: Instant) {
        let metadata = self.shared.cluster.metadata();
        for node in self.in_flight.former_leaders(now, &metadata) {
            // Its requests end now, and their batches go to the next leader.
            self.connections.close(node);
        }

        if self.connections.remove_closed() > 0 {
            // With `acks=0`, nothing else shows that a broker is not the leader.
            self.refresh.want();
        }
    }

    /// Returns the session of a group member for whose renewal all batches must wait.
    fn expired_session(&self) -> Option<Session> {
        let session = self.shared.session();
        session
            .as_ref()
            .filter(|session| !session.is_alive())
            .cloned()
    }

    /// Asks the accumulator what to do, under one lock. Returns `None` when it has finished.
    fn next_work(&mut self, now: Instant, expired_session: Option<&Session>) -> Option<Work> {
        let mut accumulator = self.shared.lock();
        if accumulator.is_finished(now) {
            return None;
        }

        update_metadata(&mut self.metadata, &self.shared.cluster, &mut accumulator);
        accumulator.expire(now);

        let coordinator_request = accumulator.next_coordinator_request(now);
        let batches = match expired_session {
            None => accumulator.drain(now, |node| self.connections.get(node).is_some()),
            Some(_) => DrainedBatches::default(),
        };
        Some(Work {
            batches,
            coordinator_request,
            deadline: accumulator.wake_at(now),
        })
    }

    /// Sends the ready batches, and asks for what the others lack: a connection, a producer id or a
    /// leader.
    fn send_batches(&mut self, now: Instant, drained: DrainedBatches) {
        if !drained.requests.is_empty() && self.is_leader_check_due(now) {
            self.shared.cluster.staleness().expect_no_news();
            self.refresh.want();
        }

        for (node, batches) in drained.requests {
            self.produce(node, batches);
        }
        for node in drained.unconnected {
            self.connect(now, node);
        }

        if drained.wants_identity && !self.is_requesting_producer_id {
            self.is_requesting_producer_id = true;
            let cluster = self.shared.cluster.clone();
            self.jobs.spawn(boxed(async move {
                JobResult::ProducerId(request_producer_id(&cluster).await)
            }));
        }

        if !drained.leaderless.is_empty() {
            self.refresh.want();
        }
    }

    /// Whether to ask for metadata only because of [`LEADER_CHECK_INTERVAL`]. False if a refresh is
    /// already due, because that one may expect changed metadata.
    fn is_leader_check_due(&self, now: Instant) -> bool {
        self.shared.config.acks == Acks::None
            && self.metadata.brokers.len() > 1
            && !self.is_refreshing
            && (self.refresh.last() + LEADER_CHECK_INTERVAL..self.refresh.due_at()).contains(&now)
    }

    fn produce(&mut self, node: NodeId, batches: Vec<Batch>) {
        let connection = self
            .connections
            .get(node)
            .expect("only connected brokers are drained for");

        // The request is sent here and not in the job, so that requests leave in the order of their
        // batches.
        let request = produce::send(&self.shared, connection, batches);

        let config = &self.shared.config;
        let can_resend_safely = config.idempotent || config.acks == Acks::None;
        let request_number = can_resend_safely.then(|| {
            self.in_flight
                .sent(request.sent_at, node, request.partitions())
        });

        self.jobs.spawn(boxed(async move {
            JobResult::Produced {
                node,
                request_number,
                result: request.result().await,
            }
        }));
    }

    fn connect(&mut self, now: Instant, node: NodeId) {
        if self.connections.may_be_down(now, node) {
            // Its partitions may have other leaders by now.
            self.refresh.want();
        }

        if self.connections.try_begin_attempt(now, node) {
            let cluster = self.shared.cluster.clone();
            self.jobs.spawn(boxed(async move {
                JobResult::Connected {
                    node,
                    result: cluster.node(node).await,
                }
            }));
        }
    }

    fn refresh_if_due(&mut self, now: Instant) {
        if self.is_refreshing || now < self.refresh.due_at() {
            return;
        }
        self.is_refreshing = true;

        let accumulator = self.shared.lock();
        let topics = accumulator.topics(now);
        let topics_in_use = accumulator.topics_in_use();
        drop(accumulator);

        let cluster = self.shared.cluster.clone();
        self.jobs.spawn(boxed(async move {
            JobResult::Refreshed(refresh_metadata(&cluster, &topics, &topics_in_use).await)
        }));
    }

    fn send_to_coordinator(&mut self, request: CoordinatorRequest) {
        let config = &self.shared.config;
        let transactional_id = config.transactional_id.as_deref().unwrap_or_default();
        let context = RequestContext {
            cluster: self.shared.cluster.clone(),
            transactional_id: transactional_id.into(),
            timeout: config.transaction_timeout,
        };

        self.jobs.spawn(boxed(async move {
            let mut features = None;
            let response = context.ask(&request, &mut features).await;
            JobResult::Coordinator {
                request,
                response,
                features,
            }
        }));
    }

    fn on_job_ended(&mut self, job: Result<JobResult, JoinError>) {
        // A job ends early only if the runtime ends.
        let Ok(job) = job else { return };

        let now = Instant::now();
        match job {
            JobResult::Produced {
                node,
                request_number,
                result,
            } => {
                if let Some(number) = request_number {
                    self.in_flight.ended(number);
                }
                self.on_produced(now, node, result);
            }
            JobResult::Connected { node, result } => self.on_connected(now, node, result),
            JobResult::ProducerId(result) => self.on_producer_id(result),
            JobResult::Coordinator {
                request,
                response,
                features,
            } => self.on_coordinator_response(now, &request, response, features),
            JobResult::Refreshed(result) => {
                self.is_refreshing = false;
                self.refresh.done(now, result.is_ok(), rand::random());
                if let Err(error) = result {
                    tracing::debug!(error = %Chain(&error), "cannot refresh metadata");
                }
            }
        }
    }

    fn on_produced(&mut self, now: Instant, node: NodeId, result: ProduceResult) {
        // New leaders come first, so that a refused batch is retried at the right broker.
        let cluster = &self.shared.cluster;
        cluster.learn_leaders(node, &result.leader_hints, &result.brokers);
        let mut accumulator = self.shared.lock();
        update_metadata(&mut self.metadata, cluster, &mut accumulator);

        accumulator.request_ended(node);
        accumulator
            .stats_mut()
            .request_ended(result.latency, result.throttle_time);

        for (batch, outcome) in result.outcomes {
            let needs_metadata = accumulator.batch_ended(now, node, batch, outcome);
            if needs_metadata {
                self.refresh.want();
            }
        }
    }

    fn on_connected(&mut self, now: Instant, node: NodeId, result: Result<Connection, Error>) {
        match result {
            Ok(connection) => self.connections.attempt_succeeded(node, connection),
            Err(error) => {
                tracing::debug!(%node, error = %Chain(&error), "cannot connect to a broker");
                self.shared.lock().note_error(Some(node), &error);
                self.connections.attempt_failed(now, node);
                self.refresh.want();
            }
        }
    }

    fn on_producer_id(&mut self, result: Result<Identity, Error>) {
        self.is_requesting_producer_id = false;

        let mut accumulator = self.shared.lock();
        match result {
            Ok(identity) => accumulator.set_identity(identity),
            Err(error) if error.is_retriable() || error.is_timeout() => {
                accumulator.note_error(None, &error);
            }
            Err(error) => accumulator.fail_all(&error),
        }
    }

    fn on_coordinator_response(
        &self,
        now: Instant,
        request: &CoordinatorRequest,
        response: Result<CoordinatorResponse, Error>,
        features: Option<BrokerFeatures>,
    ) {
        if let Err(error) = &response {
            tracing::debug!(
                ?request,
                error = %Chain(error),
                "a request of the transaction has failed"
            );
        }

        let mut accumulator = self.shared.lock();
        if let Some(features) = features
            && let Some(transactions) = accumulator.transactions()
        {
            transactions.learn(features);
        }
        accumulator.on_response(now, request, response);
    }
}

/// Fails all waiting callers, also if the task panics or its runtime ends.
impl Drop for Sender {
    fn drop(&mut self) {
        self.shared.lock().abandon(&Error::Closed);
        self.shared.settled.notify_waiters();
    }
}

/// Passes new metadata of the cluster to the accumulator, whichever client asked for it.
fn update_metadata(known: &mut Arc<Metadata>, cluster: &Cluster, accumulator: &mut Accumulator) {
    let metadata = cluster.metadata();
    if !Arc::ptr_eq(known, &metadata) {
        accumulator.follow(&metadata);
        *known = metadata;
    }
}

/// Waits until a session is alive again, or for ever if there is none.
async fn renewal(session: Option<&Session>) {
    match session {
        Some(session) => session.alive().await,
        None => std::future::pending().await,
    }
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

/// Asks for the metadata of all topics. A topic that is gone can be created again if there are
/// records for it.
async fn refresh_metadata(
    cluster: &Cluster,
    topics: &[Arc<str>],
    topics_in_use: &[Arc<str>],
) -> Result<(), Error> {
    let mut to_create = Vec::new();
    for (name, response) in cluster.refresh(topics, OnUnknownTopic::Fail).await? {
        let is_unknown = matches!(response, Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        if is_unknown && topics_in_use.contains(&name) {
            to_create.push(name);
        }
    }

    if !to_create.is_empty() {
        cluster.refresh(&to_create, OnUnknownTopic::Create).await?;
    }
    Ok(())
}

/// Asks any broker for the producer id of an idempotent producer without transactions.
async fn request_producer_id(cluster: &Cluster) -> Result<Identity, Error> {
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: i32::MAX,
        ..Default::default()
    };
    let mut retry = Retry::new(cluster.config());

    loop {
        let result = async {
            let response = cluster.any().await?.request(&request).await?;
            crate::admin::check("a producer id", response.error_code, None)?;
            Ok(Identity {
                id: ProducerId(response.producer_id),
                epoch: ProducerEpoch(response.producer_epoch),
            })
        };
        match result.await {
            Ok(identity) => return Ok(identity),
            Err(error) => retry.after(error).await?,
        }
    }
}
