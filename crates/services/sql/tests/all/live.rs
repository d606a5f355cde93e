//! A server with a real broker, for tests that use only the public interface.
use client::{
    Admin, Consumer, Partitioner, Producer, TopicPartition,
    admin::{IsolationLevel, NewPartitions, OffsetSpec, TransactionFilter},
    consumer::{self, End, Start},
    producer,
};
use ksql::state::{KsqlEngine, new_engine};
use ksql_topology::topology::Host;
use mainstem_sql::server::{Applications, Cluster, KafkaCluster, Parts, Rows, Server};
use schema::registry::Registry;
use serde_json::Value;
use sql_catalog::engine::{NewTopic, Session};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};
use streams::InputRecord;
use testkit::TestBroker;
use tokio::runtime::{Builder, Runtime};

/// The id under which ksqlDB's cases name internal topics.
pub(crate) const SERVICE: &str = "some.ksql.service.id";

/// The source topics of each query, by its application id.
pub(crate) type Queries = BTreeMap<String, Vec<String>>;

/// Returns a broker whose groups form at once, and which keeps records of any age.
pub(crate) fn broker() -> TestBroker {
    TestBroker::with(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.min.session.timeout.ms", "100"),
        ("log.retention.ms", "-1"),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
    ])
}

/// A server on a runtime of its own. Dropping it is like `kill -9`.
pub(crate) struct LiveServer {
    pub server: Server,
    runtime: Option<Runtime>,
}

impl LiveServer {
    /// Starts a server. Its state folder is empty unless the settings name one.
    pub(crate) fn start(
        broker: &TestBroker,
        registry: Option<Arc<dyn Registry>>,
        mut settings: BTreeMap<String, String>,
    ) -> Result<Self, String> {
        static STARTS: AtomicU32 = AtomicU32::new(0);
        let state = broker
            .folder()
            .path()
            .join(format!("sql-{}", STARTS.fetch_add(1, Ordering::Relaxed)));
        settings
            .entry("ksql.streams.state.dir".to_owned())
            .or_insert_with(|| state.display().to_string());
        settings.insert("ksql.service.id".to_owned(), SERVICE.to_owned());

        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .unwrap();
        let server = runtime.block_on(async {
            let client = client::Cluster::connect(broker.address().to_string())
                .await
                .unwrap();
            let host = Arc::new(Host {
                registry,
                ..Host::of_this_machine()
            });
            let queries = Arc::new(Applications::new(
                client.clone(),
                SERVICE,
                Arc::clone(&host),
            ));
            let parts = Parts {
                cluster: Arc::new(KafkaCluster::new(client)),
                queries,
                host,
                settings,
            };
            Server::start_with(parts, None, drop).await
        });
        Ok(Self {
            server: server.map_err(|failure| failure.message)?,
            runtime: Some(runtime),
        })
    }

    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.as_ref().unwrap().block_on(work)
    }

    pub(crate) fn execute(
        &self,
        statements: &str,
        session: &mut Session,
    ) -> Result<Vec<Value>, String> {
        self.block_on(self.server.execute(statements, session))
            .map_err(|failure| failure.message)
    }

    /// Returns the errors of the persistent queries.
    pub(crate) fn errors(&self) -> Vec<String> {
        let listed = self
            .execute("SHOW QUERIES EXTENDED;", &mut Session::default())
            .unwrap();
        let queries = listed[0]["queryDescriptions"]
            .as_array()
            .into_iter()
            .flatten();
        let failed = queries.filter(|query| query["queryErrors"][0].is_object());
        failed
            .map(|query| format!("{}: {}", query["id"], query["queryErrors"]))
            .collect()
    }

    /// Starts a query. A push query reads its topics from their beginning.
    pub(crate) fn select(&self, query: &str) -> Result<Rows, String> {
        let properties = [("auto.offset.reset".to_owned(), "earliest".to_owned())].into();
        let session = Session {
            properties,
            ..Session::default()
        };
        self.block_on(self.server.select(query, &session))
            .map_err(|failure| failure.message)
    }
}

impl Drop for LiveServer {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Reads and writes the broker's topics, whether a server runs or not.
pub(crate) struct Client {
    cluster: client::Cluster,
    runtime: Runtime,
}

impl Client {
    pub(crate) fn connect(broker: &TestBroker) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        Self {
            cluster: runtime
                .block_on(client::Cluster::connect(broker.address().to_string()))
                .unwrap(),
            runtime,
        }
    }

    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(work)
    }

    pub(crate) fn admin(&self) -> Admin {
        self.block_on(async { Admin::new(&self.cluster) })
    }

    pub(crate) fn create_topic(&self, name: &str, partitions: i32) {
        let topic = NewTopic {
            name: name.to_owned(),
            partitions,
            replicas: None,
            configs: BTreeMap::new(),
        };
        self.block_on(async {
            KafkaCluster::new(self.cluster.clone())
                .create_topic(&topic)
                .await
        })
        .unwrap();
    }

    /// Adds partitions to a topic, and waits until this client knows them.
    pub(crate) fn grow(&self, topic: &str, total: usize) {
        let more = NewPartitions {
            topic: topic.to_owned(),
            total: total.try_into().unwrap(),
            assignment: None,
        };
        self.block_on(self.admin().create_partitions(&[more], false))
            .only()
            .unwrap();
        testkit::eventually("the new partitions", || {
            let found = self
                .block_on(
                    self.cluster
                        .fresh_topic(topic, client::OnUnknownTopic::Fail),
                )
                .ok()?;
            (found.partitions.len() == total).then_some(())
        });
    }

    pub(crate) fn running_queries(&self) -> Queries {
        let mut engine = new_engine(Default::default());
        for command in self.records(&format!("_confluent-ksql-{SERVICE}_command_topic")) {
            engine.apply_record(
                command.offset,
                command.key.as_deref(),
                command.value.as_deref(),
            );
        }

        let queries = engine.ksql().queries().map(|(id, query)| {
            let topics = query
                .plan
                .physical_plan
                .topics()
                .into_iter()
                .map(str::to_owned)
                .collect();
            (format!("_confluent-ksql-{SERVICE}query_{id}"), topics)
        });
        queries.collect()
    }

    /// Returns a query that has not committed all records of its sources.
    pub(crate) fn lagging_query(&self, queries: &Queries) -> Result<Option<String>, client::Error> {
        let admin = self.admin();
        self.block_on(async {
            for (id, sources) in queries {
                let mut wanted = BTreeMap::new();
                for topic in sources {
                    let partitions = &admin.describe_topic(topic).await?.partitions;
                    wanted.extend(
                        partitions.iter().map(|it| {
                            (TopicPartition::new(&**topic, it.index), OffsetSpec::Latest)
                        }),
                    );
                }

                let ends = admin
                    .list_offsets(&wanted, IsolationLevel::ReadUncommitted)
                    .await
                    .all::<Vec<_>>()?;
                let committed = admin
                    .list_group_offsets(&[id.as_str().into()], false)
                    .await
                    .only()?
                    .committed;
                if ends.iter().any(|(at, end)| {
                    committed.get(at).map_or(0, |it| it.offset) < end.offset.unwrap_or(0)
                }) {
                    return Ok(Some(id.clone()));
                }
            }
            Ok(None)
        })
    }

    /// Writes records, each after the broker has the one before.
    pub(crate) fn produce<'a>(
        &self,
        records: impl IntoIterator<Item = (&'a str, Partitioner, InputRecord)>,
    ) {
        self.block_on(async {
            let mut producers = BTreeMap::new();
            for (topic, partitioner, record) in records {
                let config = || producer::Config {
                    partitioner,
                    ..producer::Config::default()
                };
                let producer = producers
                    .entry(topic)
                    .or_insert_with(|| Producer::new(&self.cluster, config()));
                let headers = record.headers.iter();
                let headers = headers.map(|(name, value)| producer::Header {
                    key: name.as_bytes(),
                    value: value.as_deref(),
                });
                let headers: Vec<_> = headers.collect();
                let key = record.key.as_deref();
                let value = record.value.as_deref();
                let timestamp = Some(record.timestamp);
                let record = producer::Record {
                    topic,
                    partition: None,
                    timestamp,
                    key,
                    value,
                    headers: &headers,
                };

                let delivery = producer.send(record).await.unwrap();
                producer.flush().await.unwrap();
                delivery.wait().await.unwrap();
            }
        });
    }

    /// Returns the committed records of a topic.
    pub(crate) fn records(&self, topic: &str) -> Vec<InputRecord> {
        self.block_on(async {
            let Ok(described) = Admin::new(&self.cluster).describe_topic(topic).await else {
                return Vec::new();
            };
            let start = |partition: &client::Partition| {
                (TopicPartition::new(topic, partition.index), Start::Earliest)
            };
            let starts: Vec<_> = described.partitions.iter().map(start).collect();
            let config = consumer::Config {
                isolation: IsolationLevel::ReadCommitted,
                ..consumer::Config::default()
            };
            let mut consumer = Consumer::new(&self.cluster, config);
            let mut records = Vec::new();
            consumer.assign(&starts, End::Latest).await.unwrap();

            while let Some(record) = consumer.next().await.unwrap() {
                let header = |it: consumer::ConsumedHeader| {
                    (String::from_utf8_lossy(&it.key).into_owned(), it.value)
                };
                let headers = record.headers.into_iter().map(header).collect();
                let offset = record.offset;
                let timestamp = record.timestamp;
                records.push(InputRecord {
                    offset,
                    timestamp,
                    headers,
                    key: record.key,
                    value: record.value,
                });
            }
            records
        })
    }

    /// Returns the transactional ids of the queries that run.
    pub(crate) fn transactional_ids(&self) -> Vec<String> {
        let admin = self.admin();
        let listed = self
            .block_on(admin.list_transactions(&TransactionFilter::default()))
            .unwrap();
        listed
            .found
            .into_iter()
            .map(|listing| listing.transactional_id)
            .filter(|id| id != SERVICE)
            .collect()
    }
}
