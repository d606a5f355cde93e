//! A cluster in memory: for tests, and for trying SQL without Kafka.
//!
//! It also runs persistent queries. A record is in all topics that queries make of it before the
//! call returns that wrote it, so nobody has to wait for results.
use super::applications::{Queries, QueryChange};
use crate::{
    runner::Runner,
    runtime::{failure_policy::FailurePolicy, observer::Observer},
    state::aggregate_options,
};
use base::CollectOrdered;
use ksql_plan::{functions::Functions, plan::QueryPlan};
use ksql_topology::topology::{Host, Layout, laid_out};
use parking_lot::{Mutex, MutexGuard};
use sql_catalog::engine::{Insertion, NewTopic, TopicInfo, Topics, starts_at_latest};
use sql_runtime::{
    cluster::interface::{
        BoxFuture, Cluster, ClusterError, READ_AHEAD, Read, Reader, Replay, StartAt, TopicRecord,
    },
    runtime::outage::RegistryWait,
};
use std::{collections::BTreeMap, fmt, sync::Arc};
use streams::{InputRecord, OutputRecord};
use tokio::sync::{Mutex as AsyncMutex, mpsc, watch};

/// Topics whose records all lie in partition 0, in the order in which they came.
#[derive(Clone)]
pub struct MemoryCluster(Arc<Inner>);

struct Inner {
    state: Mutex<State>,
    host: Arc<Host>,
    /// The number of records of all topics.
    length: watch::Sender<usize>,
    failed: mpsc::UnboundedSender<QueryChange>,
    failures: AsyncMutex<mpsc::UnboundedReceiver<QueryChange>>,
}

#[derive(Default)]
struct State {
    topics: BTreeMap<String, (TopicInfo, i64)>,
    /// Of all topics, so that readers of several see them in one order.
    records: Vec<TopicRecord>,
    queries: BTreeMap<String, Query>,
}

struct Query {
    runner: Runner,
    is_paused: bool,
    /// The first record that it has not read.
    next: usize,
}

impl fmt::Debug for MemoryCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryCluster")
            .field("records", &*self.0.length.borrow())
            .finish()
    }
}

impl State {
    fn append(&mut self, topic: &str, record: InputRecord) -> Result<i64, ClusterError> {
        let Some((_, end)) = self.topics.get_mut(topic) else {
            return Err(ClusterError(format!("topic {topic} does not exist")));
        };
        let offset = *end;
        *end += 1;
        let record = InputRecord { offset, ..record };
        self.records.push(TopicRecord {
            topic: topic.into(),
            partition: 0,
            record,
        });
        Ok(offset)
    }

    /// The query that reads next, and its record: the oldest that any of them has not read.
    fn next(&self) -> Option<(String, usize)> {
        let has_more = |query: &Query| !query.is_paused && query.next < self.records.len();
        let waiting = self.queries.iter().filter(|(_, query)| has_more(query));
        waiting
            .map(|(id, query)| (id.clone(), query.next))
            .min_by_key(|(_, index)| *index)
    }

    /// Lets queries read until none has anything left. Returns those that have failed.
    fn settle(&mut self, now_ms: i64) -> Vec<QueryChange> {
        let mut failed = Vec::new();
        while let Some((id, index)) = self.next() {
            let TopicRecord { topic, record, .. } = self.records[index].clone();
            let Some(query) = self.queries.get_mut(&id) else {
                break;
            };

            query.next += 1;
            let results = query
                .runner
                .process(&topic, record, now_ms)
                .map_err(|error| error.to_string());
            let written = results.and_then(|results| {
                results.into_iter().try_for_each(|result| {
                    let OutputRecord {
                        topic,
                        timestamp,
                        key,
                        value,
                        headers,
                        ..
                    } = result;

                    let record = InputRecord {
                        offset: 0,
                        timestamp,
                        key,
                        value,
                        headers,
                    };
                    self.append(&topic, record)
                        .map(drop)
                        .map_err(|problem| problem.0)
                })
            });

            if let Err(error) = written {
                self.queries.remove(&id);
                failed.push(QueryChange {
                    id,
                    error: Some(error),
                });
            }
        }
        failed
    }
}

impl MemoryCluster {
    /// Returns a cluster without topics.
    pub fn new(host: Arc<Host>) -> Self {
        let (failed, failures) = mpsc::unbounded_channel();
        let length = watch::Sender::new(0);
        Self(Arc::new(Inner {
            state: Mutex::default(),
            host,
            length,
            failed,
            failures: AsyncMutex::new(failures),
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    /// Changes the state, lets queries read what is new, and tells readers.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state();
        let result = change(&mut state);
        let failed = state.settle((self.0.host.now)());
        let length = state.records.len();
        drop(state);
        self.0.length.send_replace(length);
        failed
            .into_iter()
            .for_each(|change| drop(self.0.failed.send(change)));
        result
    }

    /// Appends a record, and returns its offset.
    pub fn append(&self, topic: &str, record: InputRecord) -> Result<i64, ClusterError> {
        self.change(|state| state.append(topic, record))
    }

    /// The records of a topic.
    pub fn records(&self, topic: &str) -> Vec<InputRecord> {
        let state = self.state();
        state
            .records
            .iter()
            .filter(|it| &*it.topic == topic)
            .map(|it| it.record.clone())
            .collect()
    }

    /// Creates a topic unless it exists.
    pub fn add_topic(&self, name: &str, partitions: i32) {
        self.state().topics.entry(name.to_owned()).or_insert((
            TopicInfo {
                partitions,
                replicas: 1,
            },
            0,
        ));
    }

    fn pause_or_resume(&self, id: &str, is_paused: bool) {
        self.change(|state| {
            if let Some(query) = state.queries.get_mut(id) {
                query.is_paused = is_paused;
            }
        });
    }
}

impl Queries for MemoryCluster {
    fn start(&self, query: &Arc<QueryPlan>, settings: BTreeMap<String, String>) {
        // The caller of a write runs the queries, so they cannot wait.
        let observer = Observer::new(&query.query_id, &self.0.host);
        let wait = RegistryWait::new(|_| false, drop);
        let application_id = query.query_id.clone();
        let aggregate_options = aggregate_options(&settings);
        let layout = Layout {
            application_id,
            aggregate_options,
            ..Layout::default()
        };
        let topology = laid_out(
            &query.physical_plan,
            Functions::built_in(),
            observer.host(&wait),
            layout,
        );
        let errors = observer.policy(&wait, FailurePolicy::new(&settings, &query.physical_plan));
        let runner = topology
            .map_err(|error| error.to_string())
            .and_then(|(topology, _)| {
                Runner::new(&topology, &query.query_id, errors).map_err(|error| error.to_string())
            });

        match runner {
            Ok(runner) => self.change(|state| {
                let next = if starts_at_latest(&settings) == Some(true) {
                    state.records.len()
                } else {
                    0
                };
                let query = (
                    query.query_id.clone(),
                    Query {
                        runner,
                        is_paused: false,
                        next,
                    },
                );
                state.queries.extend([query]);
            }),
            Err(error) => {
                drop(self.0.failed.send(QueryChange {
                    id: query.query_id.clone(),
                    error: Some(error),
                }));
            }
        }
    }

    fn stop(&self, id: &str) {
        self.state().queries.remove(id);
    }

    fn pause(&self, id: &str) {
        self.pause_or_resume(id, true);
    }

    fn resume(&self, id: &str) {
        self.pause_or_resume(id, false);
    }

    fn changed(&self) -> BoxFuture<'_, QueryChange> {
        Box::pin(async {
            let change = self.0.failures.lock().await.recv().await;
            change.expect("the sender is in the same struct")
        })
    }
}

impl Cluster for MemoryCluster {
    fn id(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(async { Some("in-memory".to_owned()) })
    }

    fn topics(&self) -> BoxFuture<'_, Result<Topics, ClusterError>> {
        let topics = self
            .state()
            .topics
            .iter()
            .map(|(name, (info, _))| (name.clone(), *info))
            .collect_map();
        Box::pin(async { Ok(topics) })
    }

    fn create_topic<'a>(&'a self, topic: &'a NewTopic) -> BoxFuture<'a, Result<(), ClusterError>> {
        self.add_topic(&topic.name, topic.partitions);
        Box::pin(async { Ok(()) })
    }

    fn delete_topic<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), ClusterError>> {
        self.state().topics.remove(name);
        Box::pin(async { Ok(()) })
    }

    fn write(&self, record: Insertion) -> BoxFuture<'_, Result<Option<i64>, ClusterError>> {
        let Insertion {
            topic,
            timestamp,
            key,
            value,
        } = record;
        let key = key.map(Into::into);
        let value = value.map(Into::into);
        let written = self.append(
            &topic,
            InputRecord {
                timestamp,
                key,
                value,
                ..InputRecord::default()
            },
        );
        Box::pin(async { written.map(Some) })
    }

    fn read(&self, topics: Vec<String>, from: StartAt) -> Reader {
        let (sender, reader) = mpsc::channel(READ_AHEAD);
        let cluster = self.clone();
        let mut lengths = self.0.length.subscribe();
        let end = self.state().records.len();
        tokio::spawn(async move {
            let mut index = if from == StartAt::Beginning { 0 } else { end };
            let mut told_end = false;
            loop {
                if index == end && !told_end {
                    told_end = true;
                    if sender.send(Ok(Read::End)).await.is_err() {
                        return;
                    }
                }

                if index == *lengths.borrow_and_update() {
                    tokio::select! {
                        () = sender.closed() => return,
                        changed = lengths.changed() => if changed.is_err() { return },
                    }
                    continue;
                }

                let received = cluster.state().records[index].clone();
                index += 1;
                let is_wanted = topics.iter().any(|topic| **topic == *received.topic);
                if is_wanted && sender.send(Ok(Read::Record(received))).await.is_err() {
                    return;
                }
            }
        });
        reader
    }

    fn replay<'a>(
        &'a self,
        topic: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn Replay>, ClusterError>> {
        let replay = MemoryReplay {
            cluster: self.clone(),
            topic: topic.to_owned(),
            next: 0,
        };
        Box::pin(async move { Ok(Box::new(replay) as Box<dyn Replay>) })
    }
}

#[derive(Debug)]
struct MemoryReplay {
    cluster: MemoryCluster,
    topic: String,
    /// The first record of the cluster that it has not read.
    next: usize,
}

impl Replay for MemoryReplay {
    fn catch_up<'a>(
        &'a mut self,
        take: &'a mut (dyn FnMut(TopicRecord) + Send),
    ) -> BoxFuture<'a, Result<(), ClusterError>> {
        let new: Vec<TopicRecord> = self.cluster.state().records[self.next..].to_vec();
        self.next += new.len();
        new.into_iter()
            .filter(|received| *received.topic == *self.topic)
            .for_each(take);
        Box::pin(async { Ok(()) })
    }
}
