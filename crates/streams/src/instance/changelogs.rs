//! One consumer reads the changelogs for all restores and standbys of an instance, so that their
//! number does not multiply connections and fetch buffers.

use super::connections::ConnectedClient;
use crate::model::{
    ids::TaskId,
    sync::{boxed, lock},
};
use client::{
    Cluster, Consumer, Error, TopicPartition,
    admin::IsolationLevel,
    consumer::{self, End, FetchedBatch, OnOutOfRange, Start},
};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, OnceLock},
    time::{Duration, Instant},
};
use tokio::sync::mpsc;

/// How often positions are reported that have moved without a record, as over the marker of a
/// transaction.
const REPORT_INTERVAL: Duration = Duration::from_millis(25);
/// How many events wait for a subscriber at most.
const QUEUE_LENGTH: usize = 4;
/// A lag is unknown when the brokers have not confirmed the ends of the changelogs for this long.
const LAG_LIFETIME: Duration = Duration::from_secs(3);

/// Hands out subscriptions to changelogs, and knows how far the tasks that follow them are behind.
#[derive(Default)]
pub(crate) struct ChangelogReader {
    /// The consumer starts with the first subscription, and ends when this is dropped.
    requests: OnceLock<mpsc::UnboundedSender<Request>>,
    /// Each subscription has a clone.
    subscriptions: Arc<()>,
    /// Records that the saved state lacks, and when the brokers last confirmed the ends.
    lags: Mutex<HashMap<TaskId, (u64, Instant)>>,
}

struct Request {
    starts: Vec<(TopicPartition, i64)>,
    events: mpsc::Sender<Result<Event, Error>>,
}

pub(crate) enum Event {
    Batch(Box<FetchedBatch>),
    /// All records before this offset have been delivered.
    Reached(TopicPartition, i64),
}

/// The committed records of some changelog partitions. They are no longer read when this is
/// dropped.
pub(crate) struct Subscription {
    events: mpsc::Receiver<Result<Event, Error>>,
    count: Arc<()>,
}

impl Subscription {
    /// Nothing is lost if this call is dropped. An error ends the subscription.
    pub(crate) async fn next(&mut self) -> Result<Event, Error> {
        self.events.recv().await.unwrap_or(Err(Error::Closed))
    }

    /// This subscription's part of something that all of them share.
    pub(crate) fn share_of(&self, bytes: usize) -> usize {
        bytes / (Arc::strong_count(&self.count) - 1).max(1)
    }
}

impl ChangelogReader {
    /// Reads partitions from these offsets. It replaces earlier subscriptions to them.
    pub(crate) fn subscribe(
        &self,
        client: &ConnectedClient<consumer::Config>,
        starts: Vec<(TopicPartition, i64)>,
    ) -> Subscription {
        let requests = self.requests.get_or_init(|| {
            // State must have neither aborted records nor a gap.
            let isolation = IsolationLevel::ReadCommitted;
            let on_out_of_range = OnOutOfRange::Fail;
            let config = consumer::Config {
                isolation,
                on_out_of_range,
                ..client.config.clone()
            };
            let (requests, received) = mpsc::unbounded_channel();
            tokio::spawn(boxed(serve(client.cluster.clone(), config, received)));
            requests
        });

        let (events, received) = mpsc::channel(QUEUE_LENGTH);
        // If the consumer is gone, the subscription says so.
        let _ = requests.send(Request { starts, events });
        Subscription {
            events: received,
            count: Arc::clone(&self.subscriptions),
        }
    }

    /// How many records the saved state of a task lacks. `None` unless it has followed its
    /// changelogs a moment ago.
    pub(crate) fn lag(&self, task: TaskId) -> Option<u64> {
        lock(&self.lags)
            .get(&task)
            .filter(|(_, confirmed)| confirmed.elapsed() < LAG_LIFETIME)
            .map(|(lag, _)| *lag)
    }

    /// Returns whether the lag counts as known.
    pub(crate) fn set_lag(&self, task: TaskId, lag: u64, confirmed: Instant) -> bool {
        lock(&self.lags).insert(task, (lag, confirmed));
        confirmed.elapsed() < LAG_LIFETIME
    }

    pub(crate) fn forget_lag(&self, task: TaskId) {
        lock(&self.lags).remove(&task);
    }
}

/// There is a consumer while there are subscriptions.
async fn serve(
    cluster: Cluster,
    config: consumer::Config,
    mut requests: mpsc::UnboundedReceiver<Request>,
) {
    while let Some(request) = requests.recv().await {
        let consumer = Consumer::new(&cluster, config.clone());
        let mut reader = Reader {
            consumer,
            subscribers: HashMap::new(),
            reported: Instant::now(),
        };
        reader.add(request).await;

        while !reader.subscribers.is_empty() {
            tokio::select! {
                biased;
                request = requests.recv() => match request {
                    Some(request) => reader.add(request).await,
                    None => return,
                },
                polled = reader.consumer.poll(REPORT_INTERVAL) => reader.deliver(polled).await,
            }
        }
    }
}

struct Reader {
    consumer: Consumer,
    subscribers: HashMap<TopicPartition, Subscriber>,
    reported: Instant,
}

struct Subscriber {
    events: mpsc::Sender<Result<Event, Error>>,
    /// The position that it was told last.
    position: i64,
}

impl Reader {
    async fn add(&mut self, Request { starts, events }: Request) {
        for (at, _) in &starts {
            self.remove(at);
        }
        let offsets: Vec<_> = starts
            .iter()
            .map(|(at, offset)| (at.clone(), Start::Offset(*offset)))
            .collect();
        if let Err(error) = self.consumer.assign(&offsets, End::Never).await {
            let _ = events.send(Err(error)).await;
            return;
        }

        let subscriber = |(at, position)| {
            (
                at,
                Subscriber {
                    events: events.clone(),
                    position,
                },
            )
        };
        self.subscribers.extend(starts.into_iter().map(subscriber));
    }

    fn remove(&mut self, at: &TopicPartition) -> Option<Subscriber> {
        self.consumer.unassign(at);
        self.subscribers.remove(at)
    }

    async fn deliver(&mut self, polled: Result<Option<FetchedBatch>, Error>) {
        match polled {
            Ok(Some(batch)) => {
                if let Some(subscriber) = self.subscribers.get(&batch.at) {
                    let _ = subscriber
                        .events
                        .send(Ok(Event::Batch(Box::new(batch))))
                        .await;
                }
            }
            Ok(None) => {}
            Err(error) => self.fail(error).await,
        }

        if self.reported.elapsed() >= REPORT_INTERVAL {
            self.report().await;
            self.reported = Instant::now();
        }
    }

    /// Ends the subscription that an error is about, or all of them if it names no partition.
    async fn fail(&mut self, error: Error) {
        let named = match &error {
            Error::OffsetOutOfRange { partition, .. }
            | Error::LogTruncated { partition, .. }
            | Error::Records { partition, .. } => Some(partition),
            _ => None,
        };
        let is_affected = |at: &&TopicPartition| named.is_none_or(|named| *named == at.to_string());

        for at in self
            .subscribers
            .keys()
            .filter(is_affected)
            .cloned()
            .collect::<Vec<_>>()
        {
            if let Some(subscriber) = self.remove(&at) {
                let _ = subscriber.events.send(Err(error.clone())).await;
            }
        }
    }

    /// Reports positions, and forgets subscriptions that were dropped.
    async fn report(&mut self) {
        let mut ended = Vec::new();
        for (at, subscriber) in &mut self.subscribers {
            let position = self.consumer.position(at).map(|position| position.offset);
            if let Some(position) = position.filter(|position| *position > subscriber.position) {
                subscriber.position = position;
                let _ = subscriber
                    .events
                    .send(Ok(Event::Reached(at.clone(), position)))
                    .await;
            }
            if subscriber.events.is_closed() {
                ended.push(at.clone());
            }
        }

        for at in ended {
            self.remove(&at);
        }
    }
}
