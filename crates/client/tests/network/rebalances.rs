//! Groups while the network is slow, silent or breaks, and while their programs are busy: on a
//! broker in this process, behind a proxy that does harm on purpose.

mod busy;
mod early_leave;
mod events;
mod members;
mod slow;
mod turmoil;

use client::{
    Admin, Backoff, Cluster, Consumer, Producer, TopicPartition,
    admin::NewTopic,
    consumer::{Assignor, Config, ListenerFuture, OnOutOfRange, RebalanceListener},
    producer::{self, Record},
};
use std::{
    collections::BTreeSet,
    ops::Range,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use testkit::{Proxy, TestBroker};

/// How long anything may take here.
const LIMIT: Duration = Duration::from_secs(60);
/// Far less than an answer takes.
const TICK: Duration = Duration::from_millis(2);
const TOPIC: &str = "t";

/// A broker with topic `t`, and a proxy in front of it.
struct Place {
    broker: TestBroker,
    proxy: Proxy,
    /// Through the proxy.
    cluster: Cluster,
}

impl Place {
    async fn new(partitions: i32) -> Self {
        let broker = TestBroker::with(&[("group.min.session.timeout.ms", "100")]);
        let proxy = Proxy::start(broker.address());
        let backoff = Backoff {
            initial: Duration::from_millis(5),
            max: Duration::from_millis(50),
        };
        let config = client::Config {
            backoff,
            reconnect_backoff: backoff,
            request_timeout: Duration::from_secs(2),
            ..client::Config::new(vec![proxy.address().to_string().parse().unwrap()])
        };
        let place = Self {
            cluster: Cluster::connect(config).await.unwrap(),
            broker,
            proxy,
        };
        place.create(partitions).await;
        place
    }

    /// Not through the proxy.
    async fn direct(&self) -> Cluster {
        let address = self.broker.address().to_string().parse().unwrap();
        Cluster::connect(client::Config::new(vec![address]))
            .await
            .unwrap()
    }

    async fn create(&self, partitions: i32) {
        let topic = NewTopic {
            name: TOPIC.to_owned(),
            partitions: Some(partitions),
            replication_factor: Some(1),
            ..Default::default()
        };
        Admin::new(&self.direct().await)
            .create_topic(&topic, Default::default())
            .await
            .unwrap();
    }

    /// Numbered records, one after the other over the partitions.
    async fn fill(&self, partitions: i32, numbers: Range<i32>) {
        let producer = Producer::new(&self.direct().await, producer::Config::default());
        for number in numbers {
            let value = number.to_string();
            let record = Record {
                topic: TOPIC,
                partition: Some(number % partitions),
                value: Some(value.as_bytes()),
                ..Default::default()
            };
            producer.send(record).await.unwrap();
        }
        producer.flush().await.unwrap();
    }

    /// A subscribed member.
    fn member(&self, config: Config) -> Consumer {
        let mut member = Consumer::new(&self.cluster, config);
        member.subscribe([TOPIC]).unwrap();
        member
    }
}

/// Commits only where partitions go.
fn config(assignor: Assignor) -> Config {
    Config {
        group_id: Some("g".to_owned()),
        assignors: vec![assignor],
        heartbeat_interval: Duration::from_millis(20),
        auto_commit_interval: Some(LIMIT * 10),
        on_out_of_range: OnOutOfRange::Earliest,
        ..Default::default()
    }
}

fn sizes(members: &[&Consumer]) -> Vec<usize> {
    members
        .iter()
        .map(|member| member.assignment().len())
        .collect()
}

/// Polls until so many records have come, and returns their numbers.
async fn read(member: &mut Consumer, count: usize) -> BTreeSet<i32> {
    let began = Instant::now();
    let mut numbers = BTreeSet::new();
    while numbers.len() < count {
        assert!(began.elapsed() < LIMIT, "{} of {count} came", numbers.len());
        numbers.extend(poll(member).await);
    }
    numbers
}

async fn poll(member: &mut Consumer) -> Vec<i32> {
    let batch = member.poll(TICK * 10).await.unwrap();
    let number = |value: Option<&[u8]>| {
        std::str::from_utf8(value.unwrap())
            .unwrap()
            .parse()
            .unwrap()
    };
    batch
        .iter()
        .flat_map(|batch| batch.records().map(|record| number(record.unwrap().value)))
        .collect()
}

/// What a listener heard: partitions by number. It commits before partitions go, which is a round
/// trip.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    fn note(&self, what: &str, partitions: &[TopicPartition]) {
        let numbers: String = partitions
            .iter()
            .map(|at| format!(" {}", at.partition))
            .collect();
        self.0.lock().unwrap().push(format!("{what}{numbers}"));
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

impl RebalanceListener for Log {
    fn assigned<'a>(
        &'a mut self,
        _: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> ListenerFuture<'a> {
        self.note("assigned", partitions);
        Box::pin(async {})
    }

    fn revoked<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> ListenerFuture<'a> {
        self.note("revoking", partitions);
        Box::pin(async move {
            consumer.commit().await.unwrap();
            self.note("revoked", partitions);
        })
    }

    fn lost<'a>(
        &'a mut self,
        _: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> ListenerFuture<'a> {
        self.note("lost", partitions);
        Box::pin(async {})
    }
}
