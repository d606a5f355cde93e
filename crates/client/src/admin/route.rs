//! Sends the requests of a [`Fanout`]: finds leaders and coordinators, asks all brokers at once,
//! and waits between attempts.
use super::{
    Admin, Each, check,
    fanout::{CoordinatorKind, Destination, Fanout, ItemResults, Items, Outcomes, Target, batches},
    missing_result,
};
use crate::{
    Connection, Error, OnUnknownTopic, TopicPartition,
    cluster::no_known_brokers,
    connection::PendingFrame,
    future::BoxFuture,
    retry::{Retry, within},
};
use base::{CollectOrdered, NodeId};
use protocol::{ApiKey, ErrorCode, FindCoordinatorRequest, Request};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    future::poll_fn,
    ops::RangeInclusive,
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::Poll,
};
use transport::ResponseFrame;

/// The items of a call, with their target, and the form of its requests.
pub(super) struct Call<K> {
    requested: Vec<(K, Target)>,
    form: RequestFormat,
    /// The attempts so far, if the call has begun with other requests.
    retry: Option<Retry>,
}

/// The form of the requests of a call.
#[derive(Clone)]
struct RequestFormat {
    versions: RangeInclusive<i16>,
    /// How many items a request can have, by version.
    batch: fn(i16) -> usize,
}

impl<K> Call<K> {
    pub(super) fn new(keys: impl IntoIterator<Item = K>, target: impl Fn(&K) -> Target) -> Self {
        let requested = keys.into_iter().map(|key| {
            let target = target(&key);
            (key, target)
        });
        Self {
            requested: requested.collect(),
            form: RequestFormat {
                versions: 0..=i16::MAX,
                batch: |_| usize::MAX,
            },
            retry: None,
        }
    }

    pub(super) fn max_version(self, version_cap: i16) -> Self {
        let versions = *self.form.versions.start()..=version_cap;
        Self {
            form: RequestFormat {
                versions,
                ..self.form
            },
            ..self
        }
    }

    /// Sets the lowest version. In an older one, the request would have another meaning.
    pub(super) fn min_version(self, version_floor: i16) -> Self {
        let versions = version_floor..=*self.form.versions.end();
        Self {
            form: RequestFormat {
                versions,
                ..self.form
            },
            ..self
        }
    }

    /// Sets how many items a request can have, by version.
    pub(super) fn batch(self, batch: fn(i16) -> usize) -> Self {
        Self {
            form: RequestFormat { batch, ..self.form },
            ..self
        }
    }
}

/// The items that a response is about.
pub(super) struct RequestedItems<'a, K> {
    pub(super) keys: &'a [K],
    /// [`NodeId::NONE`] if any broker could answer.
    pub(super) broker: NodeId,
}

/// The brokers that were found for the targets of a call.
#[derive(Default)]
struct KnownBrokers {
    coordinators: BTreeMap<(CoordinatorKind, String), NodeId>,
    stale_topics: BTreeSet<Arc<str>>,
    stale_brokers: bool,
}

impl KnownBrokers {
    /// Forgets a broker if the error says that it is no longer the right one.
    fn forget(&mut self, target: &Target, error: &Error) {
        let has_moved = matches!(
            error,
            Error::RequestTimeout { .. } | Error::UnknownBroker(_)
        );
        self.stale_brokers |=
            has_moved || error.is_connection() || error.code() == Some(ErrorCode::NOT_CONTROLLER);

        match target {
            Target::Leader(at) if error.needs_metadata() => {
                self.stale_topics.insert(at.topic.clone());
            }
            Target::Coordinator(kind, key)
                if error.code() != Some(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) =>
            {
                self.coordinators.remove(&(*kind, key.clone()));
            }
            _ => {}
        }
    }
}

/// What is specific to a type of request. Everything else of a call is compiled once.
trait Exchange: Send + Sync {
    fn api(&self) -> ApiKey;

    /// Sends a request about these items.
    fn send(
        &self,
        connection: &Connection,
        items: &[usize],
        version: i16,
    ) -> Result<PendingFrame, Error>;

    /// Reads the response to a request about these items.
    fn read(
        &mut self,
        items: &[usize],
        broker: NodeId,
        frame: ResponseFrame,
    ) -> Result<Outcomes, Error>;
}

struct TypedExchange<K, V, Build, Read> {
    items: Items<K, V>,
    request: Build,
    read: Read,
}

impl<K, V, R, Build, Read> Exchange for TypedExchange<K, V, Build, Read>
where
    K: Ord + Clone + fmt::Display + Send + Sync,
    V: Send + Sync,
    R: Request,
    Build: Fn(&[K], i16) -> R + Send + Sync,
    Read: Fn(RequestedItems<'_, K>, R::Response) -> Result<ItemResults<K, V>, Error> + Send + Sync,
{
    fn api(&self) -> ApiKey {
        R::KEY
    }

    fn send(
        &self,
        connection: &Connection,
        items: &[usize],
        version: i16,
    ) -> Result<PendingFrame, Error> {
        Ok(connection
            .send(&(self.request)(&self.items.keys(items), version), version)?
            .untyped())
    }

    fn read(
        &mut self,
        items: &[usize],
        broker: NodeId,
        frame: ResponseFrame,
    ) -> Result<Outcomes, Error> {
        let results = (self.read)(
            RequestedItems {
                keys: &self.items.keys(items),
                broker,
            },
            frame.decode::<R>()?,
        )?;
        Ok(self.items.accept(items, results))
    }
}

/// The response to a request about some items.
struct Reply {
    items: Vec<usize>,
    broker: NodeId,
    frame: Result<ResponseFrame, Error>,
}

impl Reply {
    fn record(self, exchange: &mut dyn Exchange, fanout: &mut Fanout) {
        let outcomes = self
            .frame
            .and_then(|frame| exchange.read(&self.items, self.broker, frame));
        fanout.record(&self.items, outcomes);
    }
}

impl Admin {
    /// Sends a request about each item to the right broker. `read` returns the results in a
    /// response.
    pub(super) async fn each<K, V, R>(
        &self,
        call: Call<K>,
        request: impl Fn(&[K], i16) -> R + Send + Sync,
        read: impl Fn(RequestedItems<'_, K>, R::Response) -> Result<ItemResults<K, V>, Error>
        + Send
        + Sync,
    ) -> Each<K, V>
    where
        K: Ord + Clone + fmt::Display + Send + Sync,
        V: Send + Sync,
        R: Request,
    {
        let (items, targets) = Items::new(call.requested);
        let mut exchange = TypedExchange {
            items,
            request,
            read,
        };
        let outcomes = self
            .run(call.retry, targets, call.form, &mut exchange)
            .await;
        Each(exchange.items.finish(outcomes))
    }

    /// Sends requests until each item has a result, or the time is up.
    fn run<'a>(
        &'a self,
        retry: Option<Retry>,
        targets: Vec<Target>,
        form: RequestFormat,
        exchange: &'a mut dyn Exchange,
    ) -> BoxFuture<'a, Outcomes> {
        Box::pin(async move {
            let mut retry = retry.unwrap_or_else(|| self.cluster.retry());
            let mut fanout = Fanout::new(targets);
            let mut known = KnownBrokers::default();
            loop {
                self.attempt(&mut fanout, &mut known, &form, &retry, exchange)
                    .await;
                let failures = fanout.failures();
                for (target, error) in &failures {
                    known.forget(target, error);
                }
                let Some(first) = failures.first().map(|(_, error)| (*error).clone()) else {
                    return fanout.finish(None);
                };
                match retry.after(first).await {
                    Ok(()) => {}
                    Err(Error::GaveUp { after, .. }) => return fanout.finish(Some(after)),
                    Err(_) => return fanout.finish(None),
                }
            }
        })
    }

    /// Makes one attempt for all open items.
    async fn attempt(
        &self,
        fanout: &mut Fanout,
        known: &mut KnownBrokers,
        form: &RequestFormat,
        retry: &Retry,
        exchange: &mut dyn Exchange,
    ) {
        let (open, targets): (Vec<usize>, Vec<Target>) = fanout.open().into_iter().unzip();
        let mut routed = Vec::with_capacity(open.len());
        let destinations = self.destinations(&targets, known, retry).await;
        for (item, destination) in open.into_iter().zip(destinations) {
            match destination {
                Ok(destination) => routed.push((item, destination)),
                Err(error) => fanout.record(&[item], Err(error)),
            }
        }

        let mut sending = Vec::new();
        for (destination, items) in batches(routed) {
            sending.push(self.send_to(destination, items, form, retry, &*exchange));
        }
        for reply in together(sending).await.into_iter().flatten() {
            reply.record(exchange, fanout);
        }
    }

    /// Sends the requests for a broker without waiting between them. If the broker has not
    /// responded when the time is up, the connection is closed, as after
    /// [`crate::Config::request_timeout`].
    async fn send_to(
        &self,
        destination: Destination,
        items: Vec<usize>,
        form: &RequestFormat,
        retry: &Retry,
        exchange: &dyn Exchange,
    ) -> Vec<Reply> {
        let broker = match destination {
            Destination::Broker(id) => id,
            Destination::Any | Destination::Controller => NodeId::NONE,
        };
        let connected = within(
            retry.remaining(),
            "a connection to a broker",
            self.connection(destination),
        )
        .await;
        let agreed =
            connected.and_then(|it| Ok((it.version_for(exchange.api(), &form.versions)?, it)));
        let (version, connection) = match agreed {
            Ok(agreed) => agreed,
            Err(error) => {
                return vec![Reply {
                    items,
                    broker,
                    frame: Err(error),
                }];
            }
        };

        let mut pending = Vec::new();
        for items in items.chunks((form.batch)(version).max(1)) {
            pending.push((items.to_vec(), exchange.send(&connection, items, version)));
        }

        let mut replies = Vec::with_capacity(pending.len());
        for (items, sent) in pending {
            let frame = match sent {
                Ok(pending) => {
                    pending.limit_timeout(retry.remaining());
                    let frame = pending.frame().await;
                    self.lost_responses
                        .fetch_add(frame.is_err().into(), Ordering::Relaxed);
                    frame
                }
                Err(error) => Err(error),
            };
            replies.push(Reply {
                items,
                broker,
                frame,
            });
        }
        replies
    }

    async fn connection(&self, destination: Destination) -> Result<Connection, Error> {
        match destination {
            // Among controllers, only the active one answers these requests.
            Destination::Any if self.cluster.config().controllers => {
                self.cluster.controller().await
            }
            Destination::Any => self.cluster.any().await,
            Destination::Controller => self.cluster.controller().await,
            Destination::Broker(id) => self.cluster.node(id).await,
        }
    }

    /// Sends one request, which has one response.
    pub(super) async fn one<V: Send + Sync, R: Request>(
        &self,
        target: Target,
        subject: impl Into<String>,
        request: impl Fn(i16) -> R + Send + Sync,
        read: impl Fn(R::Response) -> Result<V, Error> + Send + Sync,
    ) -> Result<V, Error> {
        let subject = subject.into();
        let call = Call::new([subject], |_| target.clone());
        let responses = self.each(
            call,
            |_, version| request(version),
            |requested: RequestedItems<'_, String>, response| {
                Ok(vec![(requested.keys[0].clone(), Ok(read(response)?))])
            },
        );
        responses.await.only()
    }

    /// Sends a request to every broker, and collects the responses in a list. Fails if the list of
    /// brokers cannot be fetched.
    pub(super) async fn gather<T: Send + Sync, R: Request>(
        &self,
        request: impl Fn(i16) -> R + Send + Sync,
        read: impl Fn(NodeId, R::Response) -> Result<Vec<T>, Error> + Send + Sync,
    ) -> Result<BrokerResults<T>, Error> {
        let mut retry = self.cluster.retry();
        let brokers = self.fresh_brokers(&mut retry).await?;
        let call = Call::new(brokers.into_iter().map(BrokerKey), |broker| {
            Target::Broker(broker.0)
        });
        let responses = self.each(
            Call {
                retry: Some(retry),
                ..call
            },
            |_, version| request(version),
            |requested, response| {
                Ok(vec![(
                    BrokerKey(requested.broker),
                    Ok(read(requested.broker, response)?),
                )])
            },
        );
        Ok(BrokerResults::from(responses.await))
    }

    fn fresh_brokers<'a>(
        &'a self,
        retry: &'a mut Retry,
    ) -> BoxFuture<'a, Result<Vec<NodeId>, Error>> {
        Box::pin(async move {
            loop {
                match self
                    .cluster
                    .refresh_within(retry.remaining(), &[], OnUnknownTopic::Fail)
                    .await
                {
                    Ok(_) => {
                        let brokers: Vec<NodeId> =
                            self.cluster.metadata().brokers.keys().copied().collect();
                        if !brokers.is_empty() {
                            return Ok(brokers);
                        }
                        retry.after(no_known_brokers()).await?;
                    }
                    Err(error) => retry.after(error).await?,
                }
            }
        })
    }

    /// Returns the present broker for each target. Looks up the unknown ones, all at once.
    async fn destinations(
        &self,
        targets: &[Target],
        known: &mut KnownBrokers,
        retry: &Retry,
    ) -> Vec<Result<Destination, Error>> {
        let topic_failures = self.look_up_topics(targets, known, retry).await;
        let coordinator_failures = self.look_up_coordinators(targets, known, retry).await;
        let broker_failure = self.look_up_brokers(targets, known, retry).await.err();
        let metadata = self.cluster.metadata();
        let destination = |target: &Target| match target {
            Target::Any => Ok(Destination::Any),
            Target::Controller => Ok(Destination::Controller),
            Target::Broker(id) if metadata.brokers.contains_key(id) => Ok(Destination::Broker(*id)),
            Target::Broker(id) => Err(broker_failure.clone().unwrap_or_else(|| {
                let code = ErrorCode::BROKER_ID_NOT_REGISTERED;
                Error::Refused {
                    subject: format!("broker {id}"),
                    code,
                    message: None,
                }
            })),
            Target::Leader(at) => match topic_failures.get(&at.topic) {
                Some(error) => Err(error.clone()),
                None => self.leader_now(at).map(Destination::Broker),
            },
            Target::Coordinator(kind, key) => match known.coordinators.get(&(*kind, key.clone())) {
                Some(id) if metadata.brokers.contains_key(id) => Ok(Destination::Broker(*id)),
                // The coordinator is a new broker that is not in the metadata yet.
                Some(_) => Err(Error::NoLeader {
                    subject: kind.subject(key),
                }),
                None => {
                    let failure = coordinator_failures.get(&(*kind, key.clone()));
                    Err(failure
                        .cloned()
                        .unwrap_or_else(|| missing_result(kind.subject(key))))
                }
            },
        };
        targets.iter().map(destination).collect()
    }

    fn leader_now(&self, at: &TopicPartition) -> Result<NodeId, Error> {
        let metadata = self.cluster.metadata();
        let topic = metadata.topics.get(&at.topic);
        let topic = topic.ok_or_else(|| Error::UnknownTopic(at.topic.to_string()))?;
        let leader = self.cluster.partition_of(topic, at.partition)?.leader;
        leader.ok_or_else(|| Error::NoLeader {
            subject: at.to_string(),
        })
    }

    async fn look_up_topics(
        &self,
        targets: &[Target],
        known: &mut KnownBrokers,
        retry: &Retry,
    ) -> BTreeMap<Arc<str>, Error> {
        let metadata = self.cluster.metadata();
        let wanted: BTreeSet<Arc<str>> = targets
            .iter()
            .filter_map(|target| match target {
                Target::Leader(at) => Some(at),
                _ => None,
            })
            .filter(|at| {
                known.stale_topics.contains(&at.topic)
                    || metadata.leader(&at.topic, at.partition).is_none()
            })
            .map(|at| at.topic.clone())
            .collect_set();

        if wanted.is_empty() {
            return BTreeMap::new();
        }
        let wanted: Vec<Arc<str>> = wanted.into_iter().collect();
        match self
            .cluster
            .refresh_within(retry.remaining(), &wanted, OnUnknownTopic::Fail)
            .await
        {
            Err(error) => wanted
                .into_iter()
                .map(|topic| (topic, error.clone()))
                .collect_map(),
            Ok(responses) => {
                known.stale_topics.clear();
                known.stale_brokers = false;
                let failed = responses.into_iter().filter_map(|(topic, response)| {
                    let error = match response.err()? {
                        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
                            Error::UnknownTopic(topic.to_string())
                        }
                        code => Error::refused(format!("topic `{topic}`"), code.0, None),
                    };
                    Some((topic, error))
                });
                failed.collect_map()
            }
        }
    }

    async fn look_up_coordinators(
        &self,
        targets: &[Target],
        known: &mut KnownBrokers,
        retry: &Retry,
    ) -> BTreeMap<(CoordinatorKind, String), Error> {
        let mut wanted: BTreeMap<CoordinatorKind, Vec<String>> = BTreeMap::new();
        for target in targets {
            if let Target::Coordinator(kind, key) = target
                && !known.coordinators.contains_key(&(*kind, key.clone()))
            {
                wanted.entry(*kind).or_default().push(key.clone());
            }
        }

        let mut failures = BTreeMap::new();
        for (kind, keys) in wanted {
            for (key, response) in self.request_coordinators(kind, &keys, retry).await {
                match response {
                    Ok(id) => {
                        known.coordinators.insert((kind, key), id);
                    }
                    Err(error) => {
                        failures.insert((kind, key), error);
                    }
                }
            }
        }
        failures
    }

    /// Looks up coordinators, with one attempt.
    async fn request_coordinators(
        &self,
        kind: CoordinatorKind,
        keys: &[String],
        retry: &Retry,
    ) -> ItemResults<String, NodeId> {
        let request = |keys: &[String], version| coordinator_request(kind, keys, version);
        let read = |requested: RequestedItems<'_, String>,
                    response: protocol::FindCoordinatorResponse| {
            Ok(read_coordinators(kind, requested.keys, &response))
        };
        let form = RequestFormat {
            versions: 0..=i16::MAX,
            batch: coordinators_in_one,
        };
        let (items, targets) = Items::new(Call::new(keys.to_vec(), |_| Target::Any).requested);
        let all = (0..targets.len()).collect();
        let mut fanout = Fanout::new(targets);
        let mut exchange = TypedExchange {
            items,
            request,
            read,
        };

        for reply in self
            .send_to(Destination::Any, all, &form, retry, &exchange)
            .await
        {
            reply.record(&mut exchange, &mut fanout);
        }
        exchange.items.finish(fanout.finish(None))
    }

    /// Refreshes metadata for brokers that are missing in it, and for addresses after a failure.
    async fn look_up_brokers(
        &self,
        targets: &[Target],
        known: &mut KnownBrokers,
        retry: &Retry,
    ) -> Result<(), Error> {
        let metadata = self.cluster.metadata();
        let is_missing = |target: &Target| match target {
            Target::Broker(id) => !metadata.brokers.contains_key(id),
            Target::Coordinator(kind, key) => {
                let id = known.coordinators.get(&(*kind, key.clone()));
                id.is_some_and(|id| !metadata.brokers.contains_key(id))
            }
            _ => false,
        };

        if known.stale_brokers || targets.iter().any(is_missing) {
            self.cluster
                .refresh_within(retry.remaining(), &[], OnUnknownTopic::Fail)
                .await?;
            known.stale_brokers = false;
        }
        Ok(())
    }

    /// Returns the brokers that coordinate groups or transactions. It can be dropped at any time.
    pub async fn find_coordinators(
        &self,
        kind: CoordinatorKind,
        keys: &[String],
    ) -> Each<String, NodeId> {
        let call = Call::new(keys.iter().cloned(), |_| Target::Any).batch(coordinators_in_one);
        self.each(
            call,
            |keys, version| coordinator_request(kind, keys, version),
            |requested, response| Ok(read_coordinators(kind, requested.keys, &response)),
        )
        .await
    }

    /// Returns the broker that coordinates a group. It can be dropped at any time.
    pub async fn find_coordinator(&self, group: &str) -> Result<NodeId, Error> {
        self.find_coordinators(CoordinatorKind::Group, &[group.to_owned()])
            .await
            .only()
    }

    /// Returns how long a broker may take for the work, in milliseconds.
    pub(super) fn timeout_ms(&self) -> i32 {
        let config = self.cluster.config();
        i32::try_from(config.request_timeout.min(config.api_timeout).as_millis())
            .unwrap_or(i32::MAX)
    }
}

/// From version 4 on, a request can have many (KIP-699).
fn coordinators_in_one(version: i16) -> usize {
    if version < 4 { 1 } else { usize::MAX }
}

fn coordinator_request(
    kind: CoordinatorKind,
    keys: &[String],
    version: i16,
) -> FindCoordinatorRequest {
    let key_type = kind.code();
    match keys {
        [key] if version < 4 => FindCoordinatorRequest {
            key: key.into(),
            key_type,
            ..Default::default()
        },
        keys => FindCoordinatorRequest {
            coordinator_keys: keys.iter().map(Into::into).collect(),
            key_type,
            ..Default::default()
        },
    }
}

fn read_coordinators(
    kind: CoordinatorKind,
    keys: &[String],
    response: &protocol::FindCoordinatorResponse,
) -> ItemResults<String, NodeId> {
    let node = |key: &str, id: i32, code: i16, message: Option<&str>| {
        check(kind.subject(key), code, message).map(|()| NodeId(id))
    };
    if let ([key], true) = (keys, response.coordinators.is_empty()) {
        let message = response.error_message.as_deref();
        return vec![(
            key.clone(),
            node(key, response.node_id, response.error_code, message),
        )];
    }

    let responded = response.coordinators.iter().map(|found| {
        let key = found.key.to_string();
        let result = node(
            &key,
            found.node_id,
            found.error_code,
            found.error_message.as_deref(),
        );
        (key, result)
    });
    responded.collect()
}

/// The responses of all brokers, in one list.
#[derive(Clone, Debug)]
pub struct BrokerResults<T> {
    /// The results of the brokers that have responded.
    pub found: Vec<T>,
    /// Brokers that did not answer, with the error.
    pub failed: Vec<(NodeId, Error)>,
}

impl<T> BrokerResults<T> {
    /// Returns the whole list, or the first error of a broker.
    pub fn all(self) -> Result<Vec<T>, Error> {
        match self.failed.into_iter().next() {
            Some((_, error)) => Err(error),
            None => Ok(self.found),
        }
    }
}

impl<T> From<Each<BrokerKey, Vec<T>>> for BrokerResults<T> {
    fn from(responses: Each<BrokerKey, Vec<T>>) -> Self {
        let mut gathered = Self {
            found: Vec::new(),
            failed: Vec::new(),
        };
        for (BrokerKey(broker), response) in responses {
            match response {
                Ok(part) => gathered.found.extend(part),
                Err(error) => gathered.failed.push((broker, error)),
            }
        }
        gathered
    }
}

/// A broker as an item of a call, with a readable name for messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BrokerKey(pub(super) NodeId);

impl fmt::Display for BrokerKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broker {}", self.0)
    }
}

/// Runs futures at the same time in this task. Returns their results in the same order.
async fn together<F: Future>(futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let mut running: Vec<Pin<Box<F>>> = futures.into_iter().map(Box::pin).collect();
    let mut outputs: Vec<Option<F::Output>> = running.iter().map(|_| None).collect();
    poll_fn(|context| {
        let mut waiting = false;
        for (future, output) in running.iter_mut().zip(&mut outputs) {
            if output.is_none() {
                match future.as_mut().poll(context) {
                    Poll::Ready(ready) => *output = Some(ready),
                    Poll::Pending => waiting = true,
                }
            }
        }
        if waiting {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    })
    .await;
    outputs.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests;
