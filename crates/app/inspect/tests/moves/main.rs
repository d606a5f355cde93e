//! Moves of replicas and leaders on real brokers: those of an operator, and those that the cluster
//! makes by itself.
#![allow(clippy::unwrap_used)]

mod automatic;
mod commands;

use balance::{Cluster, Progress};
use base::NodeId;
use client::{
    Admin, Producer,
    admin::{
        ConfigChange, ConfigSource, CreateOptions, DescribeConfigsOptions, NewTopic, Resource,
    },
    producer,
};
use mainstem_inspect::moves::{Error, Operation, Options, Proposal};
use std::{collections::BTreeMap, num::NonZeroU64, time::Duration};
use testkit::{TIMEOUT, TestBroker, free_port};
use tokio::time::{Instant, sleep};

/// A controller by itself, and brokers that come and go.
struct Nodes {
    brokers: BTreeMap<i32, TestBroker>,
    admin: Admin,
    settings: Vec<(&'static str, String)>,
    _controller: TestBroker,
}

const CONTROLLER: i32 = 100;

impl Nodes {
    /// Starts the brokers from 1 to `count`. All nodes have these settings.
    async fn start(count: i32, settings: &[(&'static str, &str)]) -> Self {
        let address = format!("127.0.0.1:{}", free_port());
        let common = [
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.bootstrap.servers", &address),
            ("broker.heartbeat.interval.ms", "200"),
            ("replica.fetch.wait.max.ms", "50"),
            ("mainstem.durability", "os"),
        ];

        let listeners = format!("CONTROLLER://{address}");
        let id = CONTROLLER.to_string();
        let own = [
            ("node.id", &*id),
            ("process.roles", "controller"),
            ("listeners", &listeners),
        ];
        let controller = TestBroker::with(&[&common[..], settings, &own].concat());
        let settings: Vec<_> = common
            .iter()
            .chain(settings)
            .map(|(key, value)| (*key, (*value).to_owned()))
            .collect();
        let first = broker(1, &settings);
        let admin = Admin::new(
            &client::Cluster::connect(first.address().to_string())
                .await
                .unwrap(),
        );
        let mut nodes = Self {
            brokers: BTreeMap::from([(1, first)]),
            admin,
            settings,
            _controller: controller,
        };
        for id in 2..=count {
            nodes.add(id).await;
        }
        nodes
    }

    async fn add(&mut self, id: i32) {
        self.brokers.insert(id, broker(id, &self.settings));
        self.until("the broker is known", |cluster| {
            cluster.is_alive(NodeId(id))
        })
        .await;
    }

    async fn stop(&mut self, id: i32) {
        self.brokers.get_mut(&id).unwrap().stop();
        self.until("the broker is fenced", |cluster| {
            !cluster.is_alive(NodeId(id))
                && cluster
                    .partitions
                    .values()
                    .all(|partition| partition.leader != Some(NodeId(id)))
        })
        .await;
    }

    /// Creates a topic with these replicas, and writes a record of this size to each partition.
    async fn create(&self, name: &str, replicas: &[&[i32]], bytes: usize) {
        let assignment = replicas
            .iter()
            .map(|ids| ids.iter().copied().map(NodeId).collect())
            .collect();
        let topic = NewTopic {
            name: name.to_owned(),
            assignment,
            ..NewTopic::default()
        };
        self.admin
            .create_topic(&topic, CreateOptions::default())
            .await
            .unwrap();

        for broker in self.brokers.values() {
            testkit::eventually("each broker knows the topic", || {
                let request = protocol::MetadataRequest {
                    topics: None,
                    ..Default::default()
                };
                broker
                    .connect()
                    .latest(&request)
                    .topics
                    .into_iter()
                    .find(|topic| topic.name.as_deref() == Some(name))
            });
        }
        self.write(name, replicas.len(), bytes).await;
    }

    async fn write(&self, topic: &str, partitions: usize, bytes: usize) {
        let producer = Producer::new(self.admin.cluster(), producer::Config::default());
        let value = vec![b'x'; bytes];
        for partition in (0..).take(partitions) {
            let record = producer::Record {
                topic,
                partition: Some(partition),
                value: Some(&value),
                ..Default::default()
            };
            producer.send(record).await.unwrap().wait().await.unwrap();
        }
    }

    async fn set(&self, resource: Resource, key: &str, value: &str) {
        let change = ConfigChange::Set(key.to_owned(), value.to_owned());
        self.admin
            .alter_configs(&[(resource, vec![change])], false)
            .await
            .only()
            .unwrap();
    }

    /// Waits until the cluster meets a condition, and returns it.
    async fn until(&self, what: &str, condition: impl Fn(&Cluster) -> bool) -> Cluster {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let seen = self
                .propose(Operation::BalanceLeaders, options())
                .await
                .map(|proposal| proposal.cluster().clone());
            match seen {
                Ok(cluster) if condition(&cluster) => return cluster,
                seen => assert!(Instant::now() < deadline, "never seen: {what}: {seen:?}"),
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until nothing moves, and the brokers have so many replicas.
    async fn until_replicas(&self, expected: &[(i32, usize)]) -> Cluster {
        let counts = |cluster: &Cluster| {
            cluster
                .loads()
                .iter()
                .map(|(id, load)| (id.0, load.replicas))
                .collect::<Vec<_>>()
        };
        self.until(&format!("{expected:?}"), |cluster| {
            !cluster.is_reassigning() && counts(cluster) == expected
        })
        .await
    }

    /// Waits until the topic `t` and broker 1 have so many settings of their own about throttles.
    async fn until_throttles(&self, expected: usize) {
        let resources = [
            Resource::Topic("t".to_owned()),
            Resource::Broker("1".to_owned()),
        ];
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let described = self
                .admin
                .describe_configs(&resources, &DescribeConfigsOptions::default())
                .await;
            let entries = described
                .into_iter()
                .flat_map(|(_, entries)| entries.unwrap());
            let own = entries.filter(|entry| {
                matches!(
                    entry.source,
                    ConfigSource::Topic | ConfigSource::DynamicBroker
                )
            });
            let names: Vec<String> = own
                .map(|entry| entry.name)
                .filter(|name| name.contains(".throttled."))
                .collect();
            if names.len() == expected {
                return;
            }

            assert!(Instant::now() < deadline, "{names:?}");
            sleep(Duration::from_millis(20)).await;
        }
    }

    async fn propose(&self, operation: Operation, options: Options) -> Result<Proposal, Error> {
        Proposal::new(&self.admin, operation, options).await
    }

    async fn run(&self, operation: Operation) -> Result<Progress, Error> {
        self.propose(operation, options())
            .await?
            .execute(&mut drop)
            .await
    }
}

fn broker(id: i32, settings: &[(&'static str, String)]) -> TestBroker {
    let id = id.to_string();
    let settings = settings.iter().map(|(key, value)| (*key, value.as_str()));
    TestBroker::with(
        &settings
            .chain([("node.id", &*id), ("process.roles", "broker")])
            .collect::<Vec<_>>(),
    )
}

fn options() -> Options {
    let mut options = Options::default();
    (options.throttle, options.timeout, options.limits.min_free) =
        (NonZeroU64::new(1 << 30), TIMEOUT, Some(0));
    options
}
