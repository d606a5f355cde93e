//! Reads records as a member of a share group (KIP-932).
//!
//! A share group works like a queue. Several members can read the same partition, and each record
//! goes to one of them, which locks it until it is acknowledged.
//!
//! [`ShareConsumer::poll`] returns records of one partition. With [`Acknowledgement::Implicit`],
//! the next poll accepts them. With [`Acknowledgement::Explicit`], the program calls
//! [`ShareConsumer::acknowledge`] for each record. Acknowledgements are sent with the next fetch,
//! or at once with [`ShareConsumer::commit`]. If a record is not acknowledged before its lock ends,
//! another member gets it. That is also true for records that were fetched but not returned yet.
//! They are dropped then.
//!
//! A task sends heartbeats to the coordinator. Records are fetched only by polls, because their
//! locks begin then.
//!
//! `session` decides about requests, `in_flight` about acknowledgements, and `membership` about
//! heartbeats. This module has the requests and the waiting records.
mod in_flight;
mod member;
mod membership;
mod requests;
mod session;

use crate::{
    Cluster, Error, FOREVER, OnUnknownTopic, Topic, TopicPartition,
    cluster::RefreshClock,
    future::{BoxFuture, boxed},
    member_thread,
    metadata::{LeaderHint, TopicAnswer},
    setting::{INT, POSITIVE, Setting, setting},
};
use base::{ColdSort, CollectOrdered, NodeId};
pub use in_flight::AcknowledgeType;
use in_flight::{AcquiredRange, InFlight};
use member::{DesiredState, Member, MemberStatus};
use membership::Membership;
use records::{Batches, RecordBatch, Records};
use requests::{Acks, PartitionResponse, ShareResponse, loses_session};
use session::{IdPartition, Session};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::watch,
    task::{JoinHandle, JoinSet},
};

/// The settings of a share consumer. The defaults are those of Kafka's Java client.
#[derive(Clone, Debug)]
pub struct Config {
    /// The share group (`group.id`).
    pub group_id: String,
    /// Who acknowledges records (`share.acknowledgement.mode`).
    pub acknowledgement: Acknowledgement,
    /// Largest number of records in one fetch (`max.poll.records`).
    pub max_poll_records: i32,
    /// Whether a fetch can have more records than that (`share.acquire.mode`, KIP-1206).
    pub acquire: AcquireMode,
    /// How long a broker waits for `min_bytes` before it responds (`fetch.max.wait.ms`).
    pub max_wait: Duration,
    /// A broker responds as soon as it has this many bytes (`fetch.min.bytes`).
    pub min_bytes: i32,
    /// Largest response, in bytes (`fetch.max.bytes`).
    pub max_bytes: i32,
    /// Rack or zone of this consumer (`client.rack`).
    pub rack: Option<String>,
    /// Whether the checksum of each batch is verified (`check.crcs`).
    pub check_crcs: bool,
    /// Largest size of a batch after decompression, in bytes.
    pub max_inflated: usize,
}

/// Who acknowledges records (`share.acknowledgement.mode`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledgement {
    /// The next poll accepts all records of the last one, except those that the program has
    /// acknowledged in another way.
    Implicit,
    /// The program acknowledges each record before the next poll.
    Explicit,
}

/// Whether a fetch can have more than `max.poll.records` (`share.acquire.mode`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcquireMode {
    /// Yes, so that batches stay whole.
    BatchOptimized,
    /// No. It needs Kafka 4.2.
    RecordLimit,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            group_id: String::new(),
            acknowledgement: Acknowledgement::Implicit,
            max_poll_records: 500,
            acquire: AcquireMode::BatchOptimized,
            max_wait: Duration::from_millis(500),
            min_bytes: 1,
            max_bytes: 50 << 20,
            rack: None,
            check_crcs: true,
            max_inflated: records::DEFAULT_INFLATED_LIMIT,
        }
    }
}

pub(crate) const SETTINGS: &[Setting<Config>] = &[
    setting("group.id", &[], |c, v| v.text(&mut c.group_id)),
    setting("share.acknowledgement.mode", &[], |c, v| {
        let words = [
            ("implicit", Acknowledgement::Implicit),
            ("explicit", Acknowledgement::Explicit),
        ];
        v.choice(&mut c.acknowledgement, &words)
    }),
    setting("share.acquire.mode", &[], |c, v| {
        let words = [
            ("batch_optimized", AcquireMode::BatchOptimized),
            ("record_limit", AcquireMode::RecordLimit),
        ];
        v.choice(&mut c.acquire, &words)
    }),
    setting("max.poll.records", &[], |c, v| {
        v.number(&mut c.max_poll_records, POSITIVE)
    }),
    setting("fetch.max.wait.ms", &["fetch.wait.max.ms"], |c, v| {
        v.millis(&mut c.max_wait, INT)
    }),
    setting("fetch.min.bytes", &[], |c, v| {
        v.number(&mut c.min_bytes, INT)
    }),
    setting("fetch.max.bytes", &[], |c, v| {
        v.number(&mut c.max_bytes, INT)
    }),
    setting("client.rack", &[], |c, v| v.optional_text(&mut c.rack)),
    setting("check.crcs", &[], |c, v| v.flag(&mut c.check_crcs)),
];

/// The results of acknowledgements, by partition. An error means that at least one of them did not
/// count, because its lock had ended or the session with the broker was lost. Those records are
/// delivered again.
pub type Outcomes = BTreeMap<TopicPartition, Result<(), Error>>;

/// Reads records as a member of a share group. See the [module](self).
#[derive(Debug)]
pub struct ShareConsumer {
    cluster: Cluster,
    config: Config,
    member_id: String,
    desired_state: watch::Sender<DesiredState>,
    view: watch::Receiver<MemberStatus>,
    member: JoinHandle<()>,
    brokers: BTreeMap<NodeId, Link>,
    jobs: JoinSet<JobResult>,
    ready: VecDeque<Chunk>,
    held: Vec<DeliveredRecords>,
    outcomes: Outcomes,
    errors: VecDeque<Error>,
    /// How many errors of the membership the program was told.
    reported_errors: u64,
    lock: Option<Duration>,
    refresh: RefreshClock,
    refreshing: bool,
}

/// The state of the connection to a broker.
#[derive(Debug, Default)]
struct Link {
    session: Session,
    /// Whether a request is in progress.
    busy: bool,
    /// Acknowledgements that are to be sent.
    acks: Acks,
    /// Acknowledgements in the present request.
    sending: Acks,
    /// Whether to send them at once, and not with the next fetch.
    is_urgent: bool,
    failures: u32,
    blocked_until: Option<Instant>,
}

/// Records of a partition that were fetched but not returned yet.
#[derive(Debug)]
struct Chunk {
    node: NodeId,
    at: TopicPartition,
    id: IdPartition,
    acquired: Vec<AcquiredRange>,
    records: bytes::Bytes,
    locked_until: Instant,
}

/// Records that were returned to the program.
#[derive(Debug)]
struct DeliveredRecords {
    node: NodeId,
    at: TopicPartition,
    id: IdPartition,
    in_flight: InFlight,
}

#[derive(Debug)]
enum JobResult {
    Answered {
        node: NodeId,
        result: Result<ShareResponse, Error>,
    },
    Refreshed(Result<Vec<TopicAnswer>, Error>),
}

/// Records of a partition that are locked for this consumer.
#[derive(Debug)]
pub struct AcquiredBatch {
    /// The partition that the records come from.
    pub at: TopicPartition,
    /// When the locks end, as far as the client knows.
    pub locked_until: Instant,
    acquired: Vec<AcquiredRange>,
    batches: Vec<Records>,
}

/// A record, with the number of its deliveries, including this one.
#[derive(Clone, Copy, Debug)]
pub struct ShareRecord<'a> {
    /// The record as it is in the log.
    pub record: records::Record<'a>,
    /// How often the record was delivered, including this time.
    pub delivery_count: i16,
}

impl AcquiredBatch {
    /// Returns how the timestamp of the record at this offset was set. `None` if the batch has no
    /// such record.
    pub fn timestamp_type(&self, offset: i64) -> Option<records::TimestampType> {
        self.batches
            .iter()
            .find_map(|batch| batch.timestamp_type(offset))
    }

    /// Returns the records of the batch.
    pub fn records(&self) -> impl Iterator<Item = ShareRecord<'_>> {
        let records = self
            .batches
            .iter()
            .flat_map(|batch| batch.iter().filter_map(Result::ok));
        records.filter_map(|record| {
            let range = in_flight::range_of(&self.acquired, record.offset.0)?;
            Some(ShareRecord {
                record,
                delivery_count: range.delivery_count,
            })
        })
    }
}

impl ShareConsumer {
    /// Creates a member of a share group. It joins when it subscribes to a topic. Heartbeats come
    /// from a separate thread, even while the program computes.
    pub fn new(cluster: &Cluster, config: Config) -> Self {
        let member_id = member_id();
        let (desired_state, wished) = watch::channel(DesiredState::default());
        let (seen, view) = watch::channel(MemberStatus::default());
        let member = Member {
            cluster: cluster.for_members(),
            group: config.group_id.clone(),
            member_id: member_id.clone(),
            rack: config.rack.clone(),
            membership: Membership::new(cluster.config().backoff),
            coordinator: None,
        };
        Self {
            refresh: RefreshClock::new(Instant::now(), cluster.config()),
            // A broker holds a fetch back until it has records, so fetches need their own
            // connections.
            cluster: cluster.with_own_connections(),
            config,
            member_id,
            desired_state,
            view,
            member: member_thread::spawn(member.run(wished, seen)),
            brokers: BTreeMap::new(),
            jobs: JoinSet::new(),
            ready: VecDeque::new(),
            held: Vec::new(),
            outcomes: Outcomes::new(),
            errors: VecDeque::new(),
            reported_errors: 0,
            lock: None,
            refreshing: false,
        }
    }

    /// Reads these topics. It replaces an earlier subscription. Without topics, the consumer leaves
    /// the group.
    pub fn subscribe<T: Into<String>>(&mut self, topics: impl IntoIterator<Item = T>) {
        let topics: BTreeSet<String> = topics.into_iter().map(Into::into).collect_set();
        self.give_back_all_but(&topics);
        self.desired_state.send_modify(|desired| {
            desired.topics = topics;
            desired.subscribed += 1;
        });
        self.refresh.want();
    }

    /// Returns the partitions of this member.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        let topics = self.topics();
        let view = self.view.borrow();
        let named = view
            .assignment
            .iter()
            .filter_map(|(id, partitions)| Some((topics.get(id)?, partitions)));
        let all = named.flat_map(|(topic, partitions)| {
            partitions
                .iter()
                .map(|&partition| TopicPartition::new(topic.name.clone(), partition))
        });
        all.collect()
    }

    /// Returns how long a record stays locked (the group's setting
    /// `share.record.lock.duration.ms`). `None` until a broker has sent it.
    pub fn lock_duration(&self) -> Option<Duration> {
        self.lock
    }

    /// Returns the next records. `None` if `timeout` has passed.
    ///
    /// If a batch cannot be read, it is rejected and the call fails. The next call continues behind
    /// it. If this call is dropped, nothing is lost.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Option<AcquiredBatch>, Error> {
        let silent: usize = self.held.iter().map(|held| held.in_flight.silent()).sum();
        match self.config.acknowledgement {
            Acknowledgement::Implicit => {
                self.held
                    .iter_mut()
                    .for_each(|held| held.in_flight.accept_rest());
            }
            Acknowledgement::Explicit if silent > 0 => {
                return Err(Error::Unacknowledged { records: silent });
            }
            Acknowledgement::Explicit => {}
        }

        self.hand_over_acknowledgements();
        let deadline = Instant::now() + timeout.min(FOREVER);
        loop {
            if let Some(error) = self.errors.pop_front() {
                return Err(error);
            }
            if let Some(error) = self.refused() {
                return Err(error);
            }

            if let Some(batch) = self.next_ready() {
                // Send acknowledgements while the program works on records that were already
                // fetched.
                self.send_acknowledgements_now();
                self.work();
                return Ok(Some(batch));
            }

            self.work();
            if self.errors.is_empty() && self.ready.is_empty() && !self.wait(deadline).await {
                return Ok(None);
            }
        }
    }

    /// Returns an error of the membership. A final one is returned again and again, others once.
    fn refused(&mut self) -> Option<Error> {
        let view = self.view.borrow();
        let subscribed = self.desired_state.borrow().subscribed;
        if let Some((_, error)) = view.failed.as_ref().filter(|(at, _)| *at == subscribed) {
            return Some(error.clone());
        }
        let (number, error) = view
            .last_error
            .as_ref()
            .filter(|(number, _)| *number != self.reported_errors)?;
        self.reported_errors = *number;
        Some(error.clone())
    }

    /// Acknowledges a record. If you do that more than once, the last call counts.
    ///
    /// It is sent with the next poll or commit. A record with [`AcknowledgeType::Renew`] must be
    /// acknowledged again later.
    pub fn acknowledge(
        &mut self,
        at: &TopicPartition,
        offset: i64,
        kind: AcknowledgeType,
    ) -> Result<(), Error> {
        let mut those = self.held.iter_mut().filter(|held| held.at == *at);
        if those.any(|held| held.in_flight.acknowledge(offset, kind)) {
            return Ok(());
        }
        Err(Error::NotAcquired {
            partition: at.to_string(),
            offset,
        })
    }

    /// Sends all acknowledgements, and waits for the responses. With [`Acknowledgement::Implicit`],
    /// it accepts all returned records.
    ///
    /// If this call is dropped, the acknowledgements are still sent. [`ShareConsumer::outcomes`]
    /// then has the results.
    pub async fn commit(&mut self) -> Result<Outcomes, Error> {
        self.commit_soon();
        let deadline = Instant::now() + self.cluster.config().api_timeout.min(FOREVER);
        while self
            .brokers
            .values()
            .any(|link| !link.acks.is_empty() || !link.sending.is_empty())
        {
            if !self.wait(deadline).await {
                let last = Error::Awaited {
                    what: "the responses to all acknowledgements".to_owned(),
                };
                return Err(Error::GaveUp {
                    after: self.cluster.config().api_timeout,
                    last: Box::new(last),
                });
            }
            self.work();
        }
        Ok(self.outcomes())
    }

    /// As [`ShareConsumer::commit`], but does not wait. [`ShareConsumer::outcomes`] has the
    /// results.
    pub fn commit_soon(&mut self) {
        if self.config.acknowledgement == Acknowledgement::Implicit {
            self.held
                .iter_mut()
                .for_each(|held| held.in_flight.accept_rest());
        }
        self.hand_over_acknowledgements();
        self.send_acknowledgements_now();
        self.work();
    }

    /// Returns the results of acknowledgements since the previous call.
    pub fn outcomes(&mut self) -> Outcomes {
        std::mem::take(&mut self.outcomes)
    }

    /// Closes the consumer within `timeout`.
    ///
    /// It sends all acknowledgements, releases the other records and leaves the group. If this call
    /// is dropped, the consumer still leaves the group, but the last acknowledged records may be
    /// delivered again.
    pub async fn close(self, timeout: Duration) -> Result<Outcomes, Error> {
        self.close_boxed(timeout).await
    }

    fn close_boxed(mut self, timeout: Duration) -> BoxFuture<'static, Result<Outcomes, Error>> {
        Box::pin(async move {
            let deadline = Instant::now() + timeout.min(FOREVER);
            if self.config.acknowledgement == Acknowledgement::Implicit {
                self.held
                    .iter_mut()
                    .for_each(|held| held.in_flight.accept_rest());
            }

            self.hand_over_acknowledgements();
            // A session has one request at a time.
            while self.brokers.values().any(|link| link.busy) && self.wait(deadline).await {}
            let links: Vec<NodeId> = self.brokers.keys().copied().collect();
            for node in links {
                self.close_session(node);
            }

            while self.brokers.values().any(|link| link.busy) && self.wait(deadline).await {}
            self.desired_state
                .send_modify(|desired| desired.leave = true);
            let left = tokio::time::timeout_at(deadline.into(), &mut self.member).await;
            match left {
                Ok(_) => Ok(self.outcomes()),
                Err(_) => {
                    let last = Error::Awaited {
                        what: format!(
                            "the end of the membership in group `{}`",
                            self.config.group_id
                        ),
                    };
                    Err(Error::GaveUp {
                        after: timeout,
                        last: Box::new(last),
                    })
                }
            }
        })
    }

    /// Passes the acknowledgements to the connections.
    fn hand_over_acknowledgements(&mut self) {
        for held in &mut self.held {
            let runs = held.in_flight.take();
            if !runs.is_empty() {
                let link = self.brokers.entry(held.node).or_default();
                in_flight::merge(link.acks.entry(held.id).or_default(), runs);
            }
        }
        self.held.retain(|held| !held.in_flight.is_empty());
    }

    /// Releases waiting records of topics that are no longer read.
    fn give_back_all_but(&mut self, topics: &BTreeSet<String>) {
        let is_read = |chunk: &Chunk| topics.contains(&*chunk.at.topic);
        let (ready, left): (VecDeque<Chunk>, VecDeque<Chunk>) = std::mem::take(&mut self.ready)
            .into_iter()
            .partition(is_read);
        self.ready = ready;
        for chunk in left {
            let link = self.brokers.entry(chunk.node).or_default();
            let runs = chunk.acquired.iter().map(in_flight::released);
            in_flight::merge(link.acks.entry(chunk.id).or_default(), runs.collect());
        }
    }

    fn send_acknowledgements_now(&mut self) {
        for link in self
            .brokers
            .values_mut()
            .filter(|link| !link.acks.is_empty())
        {
            link.is_urgent = true;
        }
    }

    /// Returns fetched records, if there are some. Records whose lock has ended are dropped.
    fn next_ready(&mut self) -> Option<AcquiredBatch> {
        loop {
            let chunk = self.ready.pop_front()?;
            if chunk.locked_until <= Instant::now() {
                continue;
            }

            let (batches, unreadable) = self.open(&chunk);
            let offsets = batches
                .iter()
                .flat_map(|batch| batch.iter().filter_map(Result::ok));
            let offsets = offsets.map(|record| record.offset.0);
            let in_flight = InFlight::new(&chunk.acquired, offsets, &unreadable);
            let gives = in_flight.silent() > 0;
            let Chunk {
                node,
                at,
                id,
                acquired,
                locked_until,
                ..
            } = chunk;
            self.held.push(DeliveredRecords {
                node,
                at: at.clone(),
                id,
                in_flight,
            });

            if gives {
                return Some(AcquiredBatch {
                    at,
                    locked_until,
                    acquired,
                    batches,
                });
            }
            self.hand_over_acknowledgements();
        }
    }

    /// Returns the batches that can be read, and the ranges of those that cannot.
    fn open(&mut self, chunk: &Chunk) -> (Vec<Records>, Vec<(i64, i64)>) {
        let mut batches = Vec::new();
        let mut unreadable = Vec::new();
        let mut next = i64::MIN;
        for batch in Batches::new(chunk.records.clone()) {
            let (range, error) = match batch {
                Ok(batch) if batch.is_control() => {
                    next = batch.last_offset().0.saturating_add(1);
                    continue;
                }
                Ok(batch) => {
                    let range = (batch.base_offset.0, batch.last_offset().0);
                    next = range.1.saturating_add(1);
                    match read(&batch, &self.config) {
                        Ok(records) => {
                            batches.push(records);
                            continue;
                        }
                        Err(error) => (range, error),
                    }
                }
                Err(error) => ((next, i64::MAX), error),
            };

            // One of them is enough for an error message.
            if unreadable.is_empty() {
                self.errors.push_back(Error::Records {
                    partition: chunk.at.to_string(),
                    offset: range.0.max(0),
                    reason: crate::Chain(&error).to_string(),
                });
            }
            unreadable.push(range);
        }

        unreadable.cold_sort();
        (batches, unreadable)
    }

    /// Sends the requests that are possible now. Never waits.
    fn work(&mut self) {
        let now = Instant::now();
        while let Some(done) = self.jobs.try_join_next() {
            self.take(now, done);
        }

        let wanted = self.wanted();
        for node in wanted.keys() {
            self.brokers.entry(*node).or_default();
        }

        let nodes: Vec<NodeId> = self.brokers.keys().copied().collect();
        for node in nodes {
            let wanted = wanted.get(&node).cloned().unwrap_or_default();
            self.work_with(now, node, &wanted);
        }

        if !self.refreshing && self.refresh.due_at() <= now {
            self.refreshing = true;
            let topics: Vec<Arc<str>> = self
                .desired_state
                .borrow()
                .topics
                .iter()
                .map(|topic| topic.as_str().into())
                .collect();
            let cluster = self.cluster.clone();
            self.jobs.spawn(boxed(async move {
                JobResult::Refreshed(cluster.refresh(&topics, OnUnknownTopic::Fail).await)
            }));
        }
    }

    fn work_with(&mut self, now: Instant, node: NodeId, wanted: &BTreeSet<IdPartition>) {
        let Some(link) = self.brokers.get_mut(&node) else {
            return;
        };
        if link.busy || link.blocked_until.is_some_and(|until| until > now) {
            return;
        }

        let fetches = self.ready.is_empty() && !wanted.is_empty();
        let rides_along = fetches
            && !link.is_urgent
            && !requests::renews(&link.acks)
            && link.acks.keys().all(|at| wanted.contains(at));
        if !link.acks.is_empty() && !rides_along {
            link.is_urgent = false;
            let Some(epoch) = link.session.acknowledge() else {
                let acks = std::mem::take(&mut link.acks);
                self.lose(&acks, &Error::ShareSessionLost);
                return;
            };
            let acks = std::mem::take(&mut link.acks);
            self.send_heartbeat(node, epoch, acks);
        } else if fetches {
            let fetch = link.session.fetch(wanted);
            let acks = std::mem::take(&mut link.acks);
            if fetch.epoch == 0 && !acks.is_empty() {
                // Locks end with their session.
                self.lose(&acks, &Error::ShareSessionLost);
                return self.fetch(node, &fetch, Acks::new());
            }
            self.fetch(node, &fetch, acks);
        }
    }

    fn fetch(&mut self, node: NodeId, fetch: &session::Fetch, acks: Acks) {
        let request = requests::fetch_request(&self.config, &self.member_id, fetch, &acks);
        let cluster = self.cluster.clone();
        let max_wait = self.config.max_wait;
        self.spawn(node, acks, async move {
            let connection = cluster.node(node).await?;
            let version = connection.version_of::<protocol::ShareFetchRequest>(i16::MAX)?;
            let pending = connection.send(&request, version)?;
            requests::read_fetch(pending.expected_after(max_wait).response().await?)
        });
    }

    fn send_heartbeat(&mut self, node: NodeId, epoch: i32, acks: Acks) {
        let request = requests::acknowledge_request(&self.config, &self.member_id, epoch, &acks);
        let cluster = self.cluster.clone();
        self.spawn(node, acks, async move {
            requests::read_acknowledge(cluster.node(node).await?.request(&request).await?)
        });
    }

    fn close_session(&mut self, node: NodeId) {
        let Some(link) = self.brokers.get_mut(&node) else {
            return;
        };
        let acks = std::mem::take(&mut link.acks);
        match link.session.close() {
            Some(epoch) => self.send_heartbeat(node, epoch, acks),
            None => self.lose(&acks, &Error::ShareSessionLost),
        }
    }

    fn spawn(
        &mut self,
        node: NodeId,
        acks: Acks,
        request: impl Future<Output = Result<ShareResponse, Error>> + Send + 'static,
    ) {
        let link = self.brokers.entry(node).or_default();
        link.busy = true;
        link.sending = acks;
        self.jobs.spawn(boxed(async move {
            JobResult::Answered {
                node,
                result: request.await,
            }
        }));
    }

    /// Waits until something happens. Returns `false` if the deadline comes first.
    fn wait(&mut self, deadline: Instant) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let now = Instant::now();
            if now >= deadline {
                // Tasks do the work for polls. They must be able to run even if no poll waits.
                tokio::task::yield_now().await;
                return false;
            }

            let refresh_at = if self.refreshing {
                None
            } else {
                Some(self.refresh.due_at())
            };
            let blocked = self
                .brokers
                .values()
                .filter_map(|link| link.blocked_until)
                .filter(|until| *until > now);
            let wake_at = blocked
                .chain(refresh_at)
                .chain([deadline])
                .min()
                .unwrap_or(deadline);
            tokio::select! {
                Some(done) = self.jobs.join_next() => self.take(Instant::now(), done),
                Ok(()) = self.view.changed() => {}
                () = tokio::time::sleep_until(wake_at.into()) => {}
            }
            true
        })
    }

    fn take(&mut self, now: Instant, done: Result<JobResult, tokio::task::JoinError>) {
        // A job ends early only if the runtime does.
        let Ok(done) = done else { return };
        match done {
            JobResult::Answered { node, result } => self.take_response(now, node, result),
            JobResult::Refreshed(result) => {
                self.refreshing = false;
                self.refresh.done(now, result.is_ok(), rand::random());
                if let Err(error) = result {
                    tracing::debug!(error = %crate::Chain(&error), "cannot refresh metadata");
                }
            }
        }
    }

    fn take_response(&mut self, now: Instant, node: NodeId, result: Result<ShareResponse, Error>) {
        let link = self.brokers.entry(node).or_default();
        link.busy = false;
        let sent = std::mem::take(&mut link.sending);
        let response = match result {
            Ok(response) => response,
            Err(error) => {
                tracing::debug!(%node, error = %crate::Chain(&error), "share request failed");
                link.failures += 1;
                link.blocked_until = Some(
                    now + self
                        .cluster
                        .config()
                        .backoff
                        .wait(link.failures, rand::random()),
                );

                if matches!(error, Error::Encode { .. }) {
                    // Nothing was sent.
                    self.errors.push_back(error.clone());
                } else if loses_session(&error) {
                    link.session.reset();
                } else {
                    link.session.on_response();
                    if !error.is_retriable() {
                        self.errors.push_back(error.clone());
                    }
                }

                self.refresh.want();
                self.lose(&sent, &error);
                return;
            }
        };
        (link.failures, link.blocked_until) = (0, None);
        link.session.on_response();
        self.lock = response.lock.or(self.lock);

        let locked_until = now + self.lock.unwrap_or(Duration::from_secs(30));
        let topics = self.topics();
        let name =
            |at: IdPartition| Some(TopicPartition::new(topics.get(&at.0)?.name.clone(), at.1));
        let mut hints = Vec::new();
        let mut acknowledged: BTreeMap<IdPartition, Result<(), Error>> =
            sent.keys().map(|at| (*at, Ok(()))).collect_map();

        for partition in response.partitions {
            let Some(at) = name(partition.at) else {
                continue;
            };
            let PartitionResponse {
                at: id,
                fetched,
                acknowledged: outcome,
                leader,
                acquired,
                records,
            } = partition;

            if let Some((leader, leader_epoch)) = leader {
                hints.push(LeaderHint {
                    at: at.clone(),
                    leader,
                    leader_epoch,
                });
            }

            if let Some(known) = acknowledged.get_mut(&id) {
                *known = outcome;
            }
            match fetched {
                Err(error) if error.needs_metadata() || error.is_retriable() => self.refresh.want(),
                Err(error) => self.errors.push_back(error),
                Ok(()) if acquired.is_empty() => {}
                Ok(()) => self.ready.push_back(Chunk {
                    node,
                    at,
                    id,
                    acquired,
                    records,
                    locked_until,
                }),
            }
        }

        for (id, outcome) in acknowledged {
            if outcome.as_ref().is_err_and(Error::needs_metadata) {
                self.refresh.want();
            }
            if let Some(at) = name(id) {
                self.note(at, outcome);
            }
        }
        self.cluster.learn_leaders(node, &hints, &response.brokers);
    }

    /// Records that these acknowledgements have failed.
    fn lose(&mut self, acks: &Acks, error: &Error) {
        let topics = self.topics();
        for (id, partition) in acks.keys() {
            if let Some(topic) = topics.get(id) {
                self.note(
                    TopicPartition::new(topic.name.clone(), *partition),
                    Err(error.clone()),
                );
            }
        }
    }

    /// Records the result of acknowledgements. A later success does not replace an error.
    fn note(&mut self, at: TopicPartition, outcome: Result<(), Error>) {
        let known = self.outcomes.entry(at).or_insert(Ok(()));
        if known.is_ok() {
            *known = outcome;
        }
    }

    /// Returns the subscribed topics that are known, by id.
    fn topics(&self) -> BTreeMap<base::TopicId, Arc<Topic>> {
        let metadata = self.cluster.metadata();
        let desired = self.desired_state.borrow();
        let known = desired
            .topics
            .iter()
            .filter_map(|name| metadata.topics.get(name.as_str()));
        known.map(|topic| (topic.id, topic.clone())).collect_map()
    }

    /// Returns the assigned partitions by leader.
    fn wanted(&mut self) -> BTreeMap<NodeId, BTreeSet<IdPartition>> {
        let topics = self.topics();
        let assignment = self.view.borrow().assignment.clone();
        let mut wanted: BTreeMap<NodeId, BTreeSet<IdPartition>> = BTreeMap::new();
        for (id, partitions) in assignment {
            for partition in partitions {
                let leader = topics
                    .get(&id)
                    .and_then(|topic| topic.partition(partition)?.leader);
                match leader {
                    Some(leader) => {
                        wanted.entry(leader).or_default().insert((id, partition));
                    }
                    None => self.refresh.want(),
                }
            }
        }
        wanted
    }
}

fn read(batch: &RecordBatch, config: &Config) -> Result<Records, records::Error> {
    if config.check_crcs {
        batch.verify_crc()?;
    }
    let records = batch.records(config.max_inflated)?;
    // If one record cannot be read, none of the batch is returned.
    records.iter().try_for_each(|record| record.map(drop))?;
    Ok(records)
}

/// Returns a new member id, in the form of Kafka's ids.
fn member_id() -> String {
    base::TopicId(uuid::Uuid::new_v4()).to_string()
}

#[cfg(test)]
mod tests;
