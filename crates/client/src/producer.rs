//! Sends records in batches to the leaders of their partitions.
//!
//! [`Producer::send`] copies a record into the open batch of its partition and returns. A task sends each batch when
//! it is full or has waited for [`Config::linger`], repeats failed requests, and completes the [`Delivery`] of each
//! record. If [`Config::buffer_memory`] is used up, `send` waits. Callers get memory in the order in which they came.
//!
//! Because records are copied, a buffer is never changed while a request still reads it (CVE-2026-35554).
//!
//! A producer with a [`Config::transactional_id`] sends records only in transactions. See
//! [`Producer::init_transactions`].
//!
//! The modules `accumulator`, `queue` and `transactions` make all decisions. This one has the lock, the task and the
//! requests.
mod accumulator;
mod batch;
mod codecs;
mod config;
mod coordinator;
mod delivery;
mod flights;
mod memory;
mod queue;
mod stats;
mod transactional;
mod transactions;

pub(crate) use self::config::SETTINGS;
pub use self::config::{Acks, Config};
use crate::{
    Address, Broker, Cluster, Connection, Error, FOREVER, Metadata, OnUnknownTopic, Partitioner,
    PartitionerInput, TopicPartition,
    cluster::RefreshClock,
    connection::{PendingResponse, PendingWrite},
    future::{BoxFuture, boxed},
    group::Session,
    metadata::{LeaderHint, TopicAnswer},
    retry::Retry,
};
use accumulator::{Accumulator, AddressedRecord, AppendError, DrainedBatches};
use base::{NodeId, ProducerEpoch, ProducerId, TopicId};
use batch::{Batch, Identity};
pub use codecs::TopicCodecs;
use coordinator::RequestContext;
use delivery::Ack;
pub use delivery::{Delivery, RecordMetadata};
use flights::Flights;
use memory::Ticket;
use protocol::{
    ErrorCode, InitProducerIdRequest, ProduceRequest, ProduceResponse,
    produce::{
        request::{PartitionProduceData, TopicProduceData},
        response::TopicProduceResponse,
    },
};
use records::NewRecord;
pub use records::{Codec, Compression, Header};
pub use stats::Stats;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use tokio::{sync::Notify, task::JoinSet};
pub use transactional::{OwnedTransaction, Transaction, TransactionalProducer};
use transactions::{BrokerFeatures, CoordinatorRequest, CoordinatorResponse};

// Earlier names, which programs still use.
#[doc(hidden)]
pub use self::RecordMetadata as Delivered;

/// How often a producer with `acks=0` asks for the leaders while it writes. No response tells it that one has fallen silent.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A record to send. `send` copies it, so you can use your buffers again when it returns.
#[derive(Clone, Copy, Debug, Default)]
pub struct Record<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// `None` lets the [`Partitioner`] choose, by default by the key.
    pub partition: Option<i32>,
    /// Milliseconds since 1970. `None` is the time of the call.
    pub timestamp: Option<i64>,
    /// The key. `None` is Kafka's null.
    pub key: Option<&'a [u8]>,
    /// The value. `None` is Kafka's null, which marks a tombstone.
    pub value: Option<&'a [u8]>,
    /// The headers, in their order.
    pub headers: &'a [Header<'a>],
}

/// Sends records.
///
/// Call [`Producer::flush`] or [`Producer::close`] before you drop it. Otherwise records that are not delivered yet
/// are lost.
///
/// Tasks can share a producer by reference or in an [`Arc`].
#[derive(Debug)]
pub struct Producer {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    cluster: Cluster,
    config: Config,
    accumulator: Mutex<Accumulator>,
    /// Signals that the sender has something to do.
    wake: Notify,
    /// Signals that a transaction may have ended.
    settled: Notify,
    /// Records are sent only while this is alive.
    session: Mutex<Option<Session>>,
}

impl Shared {
    fn session(&self) -> MutexGuard<'_, Option<Session>> {
        self.session
            .lock()
            .expect("nothing panics while it holds this lock")
    }

    fn lock(&self) -> MutexGuard<'_, Accumulator> {
        self.accumulator.lock().unwrap_or_else(|poisoned| {
            // A thread panicked while it held the lock. The state cannot be trusted, so all records fail.
            let mut accumulator = poisoned.into_inner();
            accumulator.abandon(&Error::Closed);
            accumulator
        })
    }
}

impl Producer {
    /// Creates a producer. Its task runs on the current tokio runtime.
    pub fn new(cluster: &Cluster, config: Config) -> Self {
        let config = config.resolved();
        let shared = Arc::new(Shared {
            // Other clients close a shared connection to a silent broker early. A retry could then write records twice.
            cluster: if config.idempotent {
                cluster.clone()
            } else {
                cluster.with_own_connections()
            },
            accumulator: Mutex::new(Accumulator::new(
                config.clone(),
                cluster.config().backoff,
                rand::random(),
            )),
            config,
            wake: Notify::new(),
            settled: Notify::new(),
            session: Mutex::new(None),
        });
        tokio::spawn(boxed(Sender::new(shared.clone()).run()));
        Self { shared }
    }

    /// Holds records back while the session of a group member is not alive, also those that are queued or repeated.
    ///
    /// So a member that was paused or cut off does not write over the results of its successor. Drop the producer when
    /// the member has lost its work, before it joins again. A request that is already on its way still arrives.
    pub fn send_only_during(&self, session: Session) {
        *self.shared.session() = Some(session);
        self.shared.wake.notify_one();
    }

    /// Compresses each topic as `codecs` says, if [`Config::compression`] is none.
    pub fn use_topic_codecs(&self, codecs: TopicCodecs) {
        self.shared.lock().use_topic_codecs(codecs);
    }

    /// Lets batches grow beyond [`Config::batch_size`], until a broker refuses one as too large. That one is split and
    /// sent again. Records without a key still change their partition after [`Config::batch_size`] bytes.
    /// It has no effect with [`Acks::None`].
    pub fn allow_batches_up_to(&self, bytes: usize) {
        self.shared.lock().allow_batches_up_to(bytes);
    }

    /// Queues a record for sending.
    ///
    /// It returns before the record is delivered. Call [`Delivery::wait`] to learn the result, or [`Producer::flush`]
    /// for all records.
    ///
    /// It waits for the metadata of the topic, and for memory if [`Config::buffer_memory`] is used up, at most for
    /// [`Config::max_block`]. If this call is dropped, the record is not sent.
    pub async fn send(&self, record: Record<'_>) -> Result<Delivery, Error> {
        let mut addressed = addressed(&record);
        let mut waited = Duration::ZERO;
        if let Partitioner::Custom(choose) = &self.shared.config.partitioner
            && record.partition.is_none()
        {
            let partitions = self.shared.lock().partitions_of(record.topic);
            let partitions = match partitions {
                Some(partitions) => partitions,
                None => {
                    let started = Instant::now();
                    let partitions = self
                        .learn(record.topic, 1, self.shared.config.max_block)
                        .await?;
                    waited = started.elapsed();
                    partitions
                }
            };
            addressed.partition = Some(chosen(
                choose(&unplaced(&record, partitions)),
                record.topic,
                partitions,
            )?);
        }

        match self.try_append(None, &addressed) {
            Ok(delivery) => Ok(delivery),
            Err(reason) => self.append_or_wait(&addressed, reason, waited).await,
        }
    }

    /// Queues records without waiting, and returns how many.
    ///
    /// It stops at the first record that would have to wait for metadata or memory. Pass that one to
    /// [`Producer::send`]. It is meant for many small records. [`Producer::flush`] and [`Producer::failure`] tell
    /// whether they were delivered.
    ///
    /// If a record is refused, this returns the error. The records before it are queued.
    pub fn try_send_all(&self, records: &[Record<'_>]) -> Result<usize, Error> {
        if let Partitioner::Custom(choose) = &self.shared.config.partitioner {
            return self.try_send_each(records, |record, partitions| {
                choose(&unplaced(record, partitions))
            });
        }

        let mut wake = false;
        let mut stopped = None;
        let mut taken = 0;
        {
            let mut accumulator = self.shared.lock();
            for record in records {
                match accumulator.append(Instant::now, &addressed(record)) {
                    Ok(appended) => wake |= appended.wake,
                    Err(reason) => {
                        stopped = Some(reason);
                        break;
                    }
                }
                taken += 1;
            }
        }

        if wake {
            self.shared.wake.notify_one();
        }
        match stopped {
            Some(AppendError::Failed(error)) => Err(error),
            Some(AppendError::Unknown | AppendError::Full { .. }) | None => Ok(taken),
        }
    }

    /// Queues records one by one, because the program's own partitioner must not be called under the lock. It can
    /// wait or panic.
    fn try_send_each(
        &self,
        records: &[Record<'_>],
        choose: impl Fn(&Record<'_>, usize) -> usize,
    ) -> Result<usize, Error> {
        for (taken, record) in records.iter().enumerate() {
            let mut addressed = addressed(record);
            if record.partition.is_none() {
                let partitions = self.shared.lock().partitions_of(record.topic);
                let Some(partitions) = partitions else {
                    return Ok(taken);
                };
                addressed.partition = Some(chosen(
                    choose(record, partitions),
                    record.topic,
                    partitions,
                )?);
            }

            match self.try_append(None, &addressed) {
                Ok(_) => {}
                Err(AppendError::Failed(error)) => return Err(error),
                Err(AppendError::Unknown | AppendError::Full { .. }) => return Ok(taken),
            }
        }
        Ok(records.len())
    }

    fn try_append(
        &self,
        entry: Option<u64>,
        addressed: &AddressedRecord<'_>,
    ) -> Result<Delivery, AppendError> {
        let appended = self
            .shared
            .lock()
            .append_from(entry, Instant::now, addressed)?;
        if appended.wake {
            self.shared.wake.notify_one();
        }
        Ok(appended.delivery)
    }

    /// `waited` is the part of [`Config::max_block`] that is already used up.
    fn append_or_wait<'a>(
        &'a self,
        addressed: &'a AddressedRecord<'a>,
        mut reason: AppendError,
        waited: Duration,
    ) -> BoxFuture<'a, Result<Delivery, Error>> {
        Box::pin(async move {
            let started = Instant::now();
            let limit = self.shared.config.max_block;
            let mut entry: Option<QueueEntry<'_>> = None;
            loop {
                let left = limit.saturating_sub(waited + started.elapsed());
                match reason {
                    AppendError::Failed(error) => return Err(error),
                    AppendError::Unknown => {
                        let partitions = addressed
                            .partition
                            .map_or(0, |at| usize::try_from(at).unwrap_or(0))
                            + 1;
                        self.learn(addressed.topic, partitions, left).await?;
                    }
                    AppendError::Full { size } => {
                        let entry =
                            entry.get_or_insert_with(|| QueueEntry::new(&self.shared, size));
                        if tokio::time::timeout(left, entry.ticket.called.notified())
                            .await
                            .is_err()
                        {
                            let last = Error::Awaited {
                                what: "free memory in the producer (`buffer.memory`)".to_owned(),
                            };
                            return Err(Error::GaveUp {
                                after: limit,
                                last: Box::new(last),
                            });
                        }
                    }
                }

                match self.try_append(entry.as_ref().map(|entry| entry.ticket.number), addressed) {
                    Ok(delivery) => return Ok(delivery),
                    Err(again) => reason = again,
                }
            }
        })
    }

    /// Waits until the topic has this number of partitions. Returns how many it has.
    fn learn<'a>(
        &'a self,
        topic: &'a str,
        partitions: usize,
        limit: Duration,
    ) -> BoxFuture<'a, Result<usize, Error>> {
        Box::pin(async move {
            let topic = self
                .shared
                .cluster
                .topic_with(topic, partitions, OnUnknownTopic::Create, limit)
                .await?;
            let partitions = topic.partitions.len();
            self.shared.lock().set_topic(topic);
            Ok(partitions)
        })
    }

    /// Sends all queued records now, and waits until each one is delivered or has failed.
    ///
    /// Returns the first error since the last flush. If this call is dropped, the records are still sent.
    pub async fn flush(&self) -> Result<(), Error> {
        self.flush_boxed().await
    }

    fn flush_boxed(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let outstanding = {
                let mut accumulator = self.shared.lock();
                accumulator.close_open();
                accumulator.outstanding()
            };
            self.shared.wake.notify_one();
            let mut all = Ok(());
            for delivery in outstanding {
                all = all.and(delivery.wait().await);
            }
            // Another flush may have taken the failure, so it is not enough to ask for it.
            self.failure().map_or(all, Err)
        })
    }

    /// Sends all queued records, and closes the producer. Records that are not delivered within `timeout` are
    /// dropped.
    ///
    /// Returns the same errors as [`Producer::flush`]. If this call is dropped, the remaining records are dropped at
    /// once.
    pub async fn close(self, timeout: Duration) -> Result<(), Error> {
        match tokio::time::timeout(timeout, self.flush()).await {
            Ok(flushed) => flushed,
            Err(_) => Err(Error::GaveUp {
                after: timeout,
                last: Box::new(Error::Closed),
            }),
        }
    }

    /// Returns counters of what this producer has done.
    ///
    /// ```no_run
    /// # fn show(producer: &mainstem_client::Producer) {
    /// let stats = producer.stats();
    /// println!("{} records in {} requests", stats.records, stats.requests);
    /// # }
    /// ```
    pub fn stats(&self) -> Stats {
        self.shared.lock().stats()
    }

    /// Returns the first failure of a record since the last call. It is for programs that do not keep each
    /// [`Delivery`].
    pub fn failure(&self) -> Option<Error> {
        self.shared.lock().take_failure()
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        let limit = self.shared.cluster.config().request_timeout.min(FOREVER);
        self.shared.lock().close(Instant::now() + limit);
        self.shared.wake.notify_one();
    }
}

/// A place in the queue for memory. Dropping it gives it up.
struct QueueEntry<'p> {
    shared: &'p Shared,
    ticket: Ticket,
}

impl<'p> QueueEntry<'p> {
    fn new(shared: &'p Shared, size: usize) -> Self {
        let ticket = shared.lock().queue_up(size);
        // Batches that wait for more records may have to be sent now.
        shared.wake.notify_one();
        Self { shared, ticket }
    }
}

impl Drop for QueueEntry<'_> {
    fn drop(&mut self) {
        self.shared.lock().leave_queue(self.ticket.number);
    }
}

/// Waits until a session is alive again, or for ever if there is none.
async fn renewal(session: Option<&Session>) {
    match session {
        Some(session) => session.alive().await,
        None => std::future::pending().await,
    }
}

fn unplaced<'a>(record: &Record<'a>, partitions: usize) -> PartitionerInput<'a> {
    PartitionerInput {
        topic: record.topic,
        key: record.key,
        value: record.value,
        partitions,
    }
}

/// Returns the partition that the program's own partitioner has chosen, if it exists.
fn chosen(choice: usize, topic: &str, partitions: usize) -> Result<i32, Error> {
    let partition = i32::try_from(choice).unwrap_or(i32::MAX);
    match choice < partitions {
        true => Ok(partition),
        false => Err(Error::UnknownPartition {
            topic: topic.to_owned(),
            partition,
            partitions,
        }),
    }
}

fn addressed<'a>(record: &Record<'a>) -> AddressedRecord<'a> {
    AddressedRecord {
        topic: record.topic,
        partition: record.partition,
        record: NewRecord {
            timestamp: record.timestamp.unwrap_or_else(now_ms),
            key: record.key,
            value: record.value,
            headers: record.headers,
        },
    }
}

/// The task of a producer. It does what the accumulator decides.
struct Sender {
    shared: Arc<Shared>,
    jobs: JoinSet<JobResult>,
    connections: HashMap<NodeId, Connection>,
    /// Brokers that connections are being opened to, with the time at which their partitions may have moved to another one.
    connecting: HashMap<NodeId, Instant>,
    /// Brokers that could not be reached, with the number of failures in a row and the time of the next attempt.
    unreachable: HashMap<NodeId, (u32, Instant)>,
    /// Requests in flight. Empty where records could be repeated.
    flights: Flights,
    asking_identity: bool,
    refreshing: bool,
    refresh: RefreshClock,
    /// The metadata that the accumulator has.
    metadata: Arc<Metadata>,
}

/// However the task ends, no caller may wait for it. Its runtime may have ended, or it may have panicked.
impl Drop for Sender {
    fn drop(&mut self) {
        self.shared.lock().abandon(&Error::Closed);
        self.shared.settled.notify_waiters();
    }
}

/// A request that was sent.
enum SentRequest {
    Pending(PendingResponse<ProduceRequest>),
    WithoutResponse(PendingWrite<ProduceRequest>),
}

/// A batch, and the broker's response about it.
type Outcome = (Batch, Result<Ack, Error>);

/// The result of a job.
enum JobResult {
    Produced {
        node: NodeId,
        flight: Option<u64>,
        outcomes: Vec<Outcome>,
        /// New leaders that the broker named with its errors (KIP-951).
        hints: Vec<LeaderHint>,
        brokers: Vec<Broker>,
        latency: Duration,
        /// How long the broker slows the producer down. `None` if there was no response.
        throttled: Option<Duration>,
    },
    Connected {
        node: NodeId,
        result: Result<Connection, Error>,
    },
    Identity(Result<Identity, Error>),
    Coordinator {
        request: CoordinatorRequest,
        response: Result<CoordinatorResponse, Error>,
        learned: Option<BrokerFeatures>,
    },
    Refreshed(Result<Vec<TopicAnswer>, Error>),
}

impl Sender {
    fn new(shared: Arc<Shared>) -> Self {
        let refresh = RefreshClock::new(Instant::now(), shared.cluster.config());
        let flights = Flights::new(shared.cluster.config().backoff.max.min(FOREVER));
        Self {
            flights,
            shared,
            jobs: JoinSet::new(),
            connections: HashMap::new(),
            connecting: HashMap::new(),
            unreachable: HashMap::new(),
            asking_identity: false,
            refreshing: false,
            refresh,
            metadata: Arc::default(),
        }
    }

    async fn run(mut self) {
        loop {
            let now = Instant::now();
            for node in self.flights.deposed(now, &self.shared.cluster.metadata()) {
                // Its requests end now, and their batches go to the next leader.
                if let Some(connection) = self.connections.remove(&node) {
                    connection.hang_up();
                }
            }

            let connected = self.connections.len();
            self.connections
                .retain(|_, connection| connection.is_open());
            if self.connections.len() < connected {
                // With `acks=0`, nothing else shows that a broker is not the leader.
                self.refresh.want();
            }

            let lapsed = self
                .shared
                .session()
                .as_ref()
                .filter(|session| !session.is_alive())
                .cloned();
            let (drained, request, wake_at) = {
                let mut accumulator = self.shared.lock();
                if accumulator.is_finished(now) {
                    return;
                }
                follow(&mut self.metadata, &self.shared.cluster, &mut accumulator);
                accumulator.expire(now);
                let request = accumulator.next_coordinator_request(now);
                let drained = match lapsed {
                    None => accumulator.drain(now, |node| self.connections.contains_key(&node)),
                    Some(_) => DrainedBatches::default(),
                };
                (drained, request, accumulator.wake_at(now))
            };

            // An empty transaction ends without a request.
            self.shared.settled.notify_waiters();
            if let Some(request) = request {
                self.send_to_coordinator(request);
            }

            self.start(now, drained);
            let doubtful_at = self.flights.doubtful_at(self.refresh.last());
            if doubtful_at.is_some_and(|at| at <= now) {
                self.refresh.want();
            }

            let refresh_at = if self.refreshing {
                None
            } else {
                Some(self.refresh.due_at())
            };
            let connect_at = self.unreachable.values().map(|(_, until)| until);
            let connect_at = connect_at
                .chain(self.connecting.values())
                .copied()
                .filter(|at| *at > now);
            let wake_at = wake_at
                .into_iter()
                .chain(refresh_at)
                .chain(connect_at)
                .chain(doubtful_at.filter(|at| *at > now))
                .min()
                .map(tokio::time::Instant::from_std);
            tokio::select! {
                () = self.shared.wake.notified() => {}
                Some(done) = self.jobs.join_next() => self.take(done),
                () = renewal(lapsed.as_ref()) => {}
                () = sleep_until(wake_at) => {}
            }
            while let Some(done) = self.jobs.try_join_next() {
                self.take(done);
            }
        }
    }

    /// Whether to ask for metadata only because of [`LEADER_CHECK_INTERVAL`]. False if a refresh is already due,
    /// because that one may expect changed metadata.
    fn is_leader_check_due(&self, now: Instant) -> bool {
        self.shared.config.acks == Acks::None
            && self.metadata.brokers.len() > 1
            && !self.refreshing
            && (self.refresh.last() + LEADER_CHECK_INTERVAL..self.refresh.due_at()).contains(&now)
    }

    fn start(&mut self, now: Instant, drained: DrainedBatches) {
        if !drained.requests.is_empty() && self.is_leader_check_due(now) {
            self.shared.cluster.staleness().expect_no_news();
            self.refresh.want();
        }

        for (node, batches) in drained.requests {
            self.produce(node, batches);
        }
        for node in drained.unconnected {
            if self.unreachable.contains_key(&node)
                || self
                    .connecting
                    .get(&node)
                    .is_some_and(|doubtful| *doubtful <= now)
            {
                self.refresh.want();
            }

            let waits = self
                .unreachable
                .get(&node)
                .is_some_and(|(_, until)| *until > now);
            if !waits && !self.connecting.contains_key(&node) {
                self.connecting
                    .insert(node, now + self.shared.cluster.config().backoff.initial);
                let cluster = self.shared.cluster.clone();
                self.jobs.spawn(boxed(async move {
                    JobResult::Connected {
                        node,
                        result: cluster.node(node).await,
                    }
                }));
            }
        }

        if drained.wants_identity && !self.asking_identity {
            self.asking_identity = true;
            let cluster = self.shared.cluster.clone();
            self.jobs.spawn(boxed(async move {
                JobResult::Identity(request_producer_id(&cluster).await)
            }));
        }

        if !drained.leaderless.is_empty() {
            self.refresh.want();
        }
        if !self.refreshing && self.refresh.due_at() <= now {
            self.refreshing = true;
            let (topics, needed) = {
                let accumulator = self.shared.lock();
                (accumulator.topics(now), accumulator.topics_in_use())
            };
            let cluster = self.shared.cluster.clone();
            self.jobs.spawn(boxed(async move {
                JobResult::Refreshed(refresh(&cluster, &topics, &needed).await)
            }));
        }
    }

    fn send_to_coordinator(&mut self, request: CoordinatorRequest) {
        let context = RequestContext {
            cluster: self.shared.cluster.clone(),
            transactional_id: self
                .shared
                .config
                .transactional_id
                .as_deref()
                .unwrap_or_default()
                .into(),
            timeout: self.shared.config.transaction_timeout,
        };
        self.jobs.spawn(boxed(async move {
            let mut learned = None;
            let response = context.ask(&request, &mut learned).await;
            JobResult::Coordinator {
                request,
                response,
                learned,
            }
        }));
    }

    /// Encodes and sends a request. It does so here and not in a job, so that requests leave in the order of their
    /// batches. Only waiting for the response is a job.
    fn produce(&mut self, node: NodeId, mut batches: Vec<Batch>) {
        let connection = self
            .connections
            .get(&node)
            .expect("only connected brokers are drained for")
            .clone();
        let acks = self.shared.config.acks;
        let metadata = self.shared.cluster.metadata();
        let last = last_version_for(&batches, &metadata).min(self.last_version_of_protocol());
        let sent = connection
            .version_of::<ProduceRequest>(last)
            .and_then(|version| {
                let request = self.produce_request(&mut batches, version, &metadata);
                if acks == Acks::None {
                    return connection
                        .send_without_response(&request, version)
                        .map(SentRequest::WithoutResponse);
                }
                let mut pending = connection.send(&request, version)?;
                // Without idempotence, giving a request up early could write its records twice.
                if self.shared.config.idempotent {
                    pending = pending.expected_after(Duration::ZERO);
                }
                Ok(SentRequest::Pending(pending))
            });

        let sent_at = Instant::now();
        let flight = (self.shared.config.idempotent || acks == Acks::None).then(|| {
            let partitions = batches
                .iter()
                .map(|batch| (batch.topic().clone(), batch.partition()));
            self.flights.sent(sent_at, node, partitions.collect())
        });
        self.jobs.spawn(boxed(async move {
            let done = |outcomes, throttled| {
                let hints = Vec::new();
                let brokers = Vec::new();
                let latency = sent_at.elapsed();
                JobResult::Produced {
                    node,
                    flight,
                    outcomes,
                    hints,
                    brokers,
                    latency,
                    throttled,
                }
            };

            match sent {
                Ok(SentRequest::WithoutResponse(request)) => {
                    let written = request.written().await;
                    let unknown = Ack {
                        base_offset: None,
                        log_append_time: None,
                    };
                    let throttled = written.is_ok().then_some(Duration::ZERO);
                    done(same_for_all(batches, &written.map(|()| unknown)), throttled)
                }
                Ok(SentRequest::Pending(pending)) => match pending.response().await {
                    Ok(response) => {
                        let latency = sent_at.elapsed();
                        let (outcomes, hints) = match_responses(batches, &response, &metadata);
                        let throttled = u64::try_from(response.throttle_time_ms).unwrap_or(0);
                        let throttled = Some(Duration::from_millis(throttled));
                        let brokers = brokers_in(&response);
                        JobResult::Produced {
                            node,
                            flight,
                            outcomes,
                            hints,
                            brokers,
                            latency,
                            throttled,
                        }
                    }
                    Err(error) => done(same_for_all(batches, &Err(error)), None),
                },
                Err(error) => done(same_for_all(batches, &Err(error)), None),
            }
        }));
    }

    /// Returns the last version of Produce for the protocol of the transaction. In the first protocol, Produce must
    /// not add partitions, which version 12 does.
    fn last_version_of_protocol(&self) -> i16 {
        const LAST_OF_FIRST: i16 = 11;
        let mut accumulator = self.shared.lock();
        match accumulator.transactions() {
            Some(transactions) if !transactions.is_second_protocol() => LAST_OF_FIRST,
            _ => i16::MAX,
        }
    }

    fn produce_request(
        &self,
        batches: &mut [Batch],
        version: i16,
        metadata: &Metadata,
    ) -> ProduceRequest {
        let mut topics: Vec<TopicProduceData> = Vec::new();
        let mut indexes: HashMap<Arc<str>, usize> = HashMap::new();
        for batch in batches {
            let index = *indexes.entry(batch.topic().clone()).or_insert_with(|| {
                let id = metadata
                    .topics
                    .get(batch.topic())
                    .map_or(TopicId::NONE, |topic| topic.id);
                let mut topic = TopicProduceData::default();
                if version >= 13 {
                    topic.topic_id = id.0;
                } else {
                    topic.name = batch.topic().as_ref().into();
                }
                topics.push(topic);
                topics.len() - 1
            });
            topics[index].partition_data.push(PartitionProduceData {
                index: batch.partition(),
                records: Some(batch.encode()),
            });
        }

        let timeout = self
            .shared
            .cluster
            .config()
            .request_timeout
            .min(self.shared.config.delivery_timeout);
        ProduceRequest {
            transactional_id: self
                .shared
                .config
                .transactional_id
                .as_deref()
                .map(Into::into),
            acks: self.shared.config.acks.to_wire(),
            timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            topic_data: topics,
        }
    }

    fn take(&mut self, done: Result<JobResult, tokio::task::JoinError>) {
        let now = Instant::now();
        // A job ends early only if the runtime ends.
        let Ok(done) = done else { return };
        match done {
            JobResult::Produced {
                node,
                flight,
                outcomes,
                hints,
                brokers,
                latency,
                throttled,
            } => {
                flight
                    .into_iter()
                    .for_each(|flight| self.flights.ended(flight));
                self.shared.cluster.learn_leaders(node, &hints, &brokers);
                let mut accumulator = self.shared.lock();
                follow(&mut self.metadata, &self.shared.cluster, &mut accumulator);
                accumulator.request_ended(node);
                accumulator.stats_mut().request_ended(latency, throttled);
                for (batch, outcome) in outcomes {
                    if accumulator.batch_ended(now, node, batch, outcome) {
                        self.refresh.want();
                    }
                }
            }
            JobResult::Connected { node, result } => {
                self.connecting.remove(&node);
                match result {
                    Ok(connection) => {
                        self.unreachable.remove(&node);
                        self.connections.insert(node, connection);
                    }
                    Err(error) => {
                        tracing::debug!(%node, error = %crate::Chain(&error), "cannot connect to a broker");
                        self.shared.lock().note_error(Some(node), &error);
                        let (failures, until) = self.unreachable.entry(node).or_insert((0, now));
                        *failures += 1;
                        *until = now
                            + self
                                .shared
                                .cluster
                                .config()
                                .backoff
                                .wait(*failures, rand::random());
                        self.refresh.want();
                    }
                }
            }
            JobResult::Identity(result) => {
                self.asking_identity = false;
                let mut accumulator = self.shared.lock();
                match result {
                    Ok(identity) => accumulator.set_identity(identity),
                    Err(error) if error.is_retriable() || error.is_timeout() => {
                        accumulator.note_error(None, &error);
                    }
                    Err(error) => accumulator.fail_all(&error),
                }
            }
            JobResult::Coordinator {
                request,
                response,
                learned,
            } => {
                if let Err(error) = &response {
                    tracing::debug!(?request, error = %crate::Chain(error), "a request of the transaction has failed");
                }
                let mut accumulator = self.shared.lock();
                if let (Some(features), Some(transactions)) = (learned, accumulator.transactions())
                {
                    transactions.learn(features);
                }
                accumulator.on_response(now, &request, response);
            }
            JobResult::Refreshed(result) => {
                self.refreshing = false;
                self.refresh.done(now, result.is_ok(), rand::random());
                if let Err(error) = result {
                    tracing::debug!(error = %crate::Chain(&error), "cannot refresh metadata");
                }
            }
        }
    }
}

/// Passes new metadata of the cluster to the accumulator, whoever asked for it.
fn follow(known: &mut Arc<Metadata>, cluster: &Cluster, accumulator: &mut Accumulator) {
    let metadata = cluster.metadata();
    if !Arc::ptr_eq(known, &metadata) {
        accumulator.follow(&metadata);
        *known = metadata;
    }
}

/// From version 13 on, Produce names topics by id (KIP-516). Old brokers do not have ids.
fn last_version_for(batches: &[Batch], metadata: &Metadata) -> i16 {
    let has_id = |batch: &Batch| {
        metadata
            .topics
            .get(batch.topic())
            .is_some_and(|topic| !topic.id.is_none())
    };
    if batches.iter().all(has_id) {
        i16::MAX
    } else {
        12
    }
}

async fn sleep_until(at: Option<tokio::time::Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Asks for the metadata of all topics. A topic that is gone can be created again if there are records for it.
async fn refresh(
    cluster: &Cluster,
    topics: &[Arc<str>],
    needed: &[Arc<str>],
) -> Result<Vec<TopicAnswer>, Error> {
    let mut responses = cluster.refresh(topics, OnUnknownTopic::Fail).await?;
    let is_gone = |(name, response): &TopicAnswer| {
        matches!(response, Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)) && needed.contains(name)
    };
    let gone: Vec<Arc<str>> = responses
        .iter()
        .filter(|response| is_gone(response))
        .map(|(name, _)| name.clone())
        .collect();
    if !gone.is_empty() {
        responses.extend(cluster.refresh(&gone, OnUnknownTopic::Create).await?);
    }
    Ok(responses)
}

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

fn same_for_all(batches: Vec<Batch>, outcome: &Result<Ack, Error>) -> Vec<Outcome> {
    batches
        .into_iter()
        .map(|batch| (batch, outcome.clone()))
        .collect()
}

/// Finds the response about each batch, by the id of the topic or by its name, and the leaders that the broker named.
fn match_responses(
    batches: Vec<Batch>,
    response: &ProduceResponse,
    metadata: &Metadata,
) -> (Vec<Outcome>, Vec<LeaderHint>) {
    let mut hints = Vec::new();
    let mut outcome_of = |batch: &Batch| {
        let id = metadata
            .topics
            .get(batch.topic())
            .map_or(TopicId::NONE, |topic| topic.id);
        let is_topic = |responded: &&TopicProduceResponse| match TopicId(responded.topic_id) {
            TopicId::NONE => *responded.name == **batch.topic(),
            answered_id => answered_id == id,
        };
        let topic = response.responses.iter().find(is_topic);
        let partition = topic.and_then(|t| {
            t.partition_responses
                .iter()
                .find(|p| p.index == batch.partition())
        });
        let subject = format!("{}-{}", batch.topic(), batch.partition());

        let Some(p) = partition else {
            return Err(Error::refused(
                subject,
                ErrorCode::UNKNOWN_SERVER_ERROR.0,
                Some("the response leaves it out"),
            ));
        };

        if p.current_leader.leader_id >= 0 {
            hints.push(LeaderHint {
                at: TopicPartition {
                    topic: batch.topic().clone(),
                    partition: batch.partition(),
                },
                leader: NodeId(p.current_leader.leader_id),
                leader_epoch: p.current_leader.leader_epoch,
            });
        }

        crate::admin::check(subject, p.error_code, p.error_message.as_deref())?;
        Ok(Ack {
            base_offset: (p.base_offset >= 0).then_some(p.base_offset),
            log_append_time: (p.log_append_time_ms >= 0).then_some(p.log_append_time_ms),
        })
    };

    let outcomes: Vec<_> = batches.iter().map(&mut outcome_of).collect();
    (batches.into_iter().zip(outcomes).collect(), hints)
}

fn brokers_in(response: &ProduceResponse) -> Vec<Broker> {
    let brokers = response.node_endpoints.iter().filter_map(|endpoint| {
        let address = Address {
            host: endpoint.host.as_str().to_owned(),
            port: u16::try_from(endpoint.port).ok()?,
        };
        let rack = endpoint.rack.as_ref().map(String::from);
        Some(Broker {
            id: NodeId(endpoint.node_id),
            address,
            rack,
        })
    });
    brokers.collect()
}

fn now_ms() -> i64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
