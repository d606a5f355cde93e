//! Runs a topology in a test: no cluster, and a clock that only the test moves.
//!
//! The driver uses the same [`Task`] as an application. It commits after every record, and feeds
//! what the topology writes to its own topics back into it, as Kafka's `TopologyTestDriver` does.
//! Async calls run on a thread of the library, and a call of the driver returns when they have
//! ended.

use crate::{
    model::{
        drops::DropReason,
        error::{Error, ErrorPolicy, Failure},
        record::{Datum, InputRecord, OutputRecord, Record, StreamRecord},
        serde::{DynSerde, Serde},
        windows::millis,
    },
    processing::{
        task::{GlobalTables, Part, Task, TaskOptions},
        topology::Topology,
        typed_stores::KeyValues,
    },
    state::store::{Format, State, StoreKind, decode, encode},
};
use bytes::Bytes;
use client::TopicPartition;
use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

/// The application's id in topics that belong to it.
const APPLICATION_ID: &str = "test";

/// A topology with one partition of everything.
///
/// ```
/// use mainstem_streams::{prelude::*, serde::Str, TestDriver};
///
/// let builder = StreamsBuilder::new();
/// builder.stream("in", Consumed::with(Str, Str)).map_values(|_, text| text.to_uppercase()).to("out", Produced::with(Str, Str));
///
/// let mut driver = TestDriver::new(&builder.build()?)?;
/// driver.input("in", Str, Str).send("key", "value", 0)?;
/// assert_eq!(driver.output("out", Str, Str).values()?, ["VALUE"]);
/// # Ok::<(), mainstem_streams::Error>(())
/// ```
#[derive(Debug)]
pub struct TestDriver {
    topology: Topology,
    application_id: String,
    task: Task,
    globals: GlobalTables,
    drops: HashMap<DropReason, u64>,
    wall_time: i64,
    offsets: HashMap<Arc<str>, i64>,
    outputs: BTreeMap<Arc<str>, VecDeque<OutputRecord>>,
}

impl TestDriver {
    /// A driver without caches, whose errors fail the call that sent the record.
    pub fn new(topology: &Topology) -> Result<Self, Error> {
        Self::with_errors(topology, ErrorPolicy::default())
    }

    /// A driver whose errors go to a policy.
    pub fn with_errors(topology: &Topology, errors: ErrorPolicy) -> Result<Self, Error> {
        let options = TaskOptions {
            errors,
            emit_interval: Duration::ZERO,
            ..TaskOptions::new(APPLICATION_ID)
        };
        Self::with_options(topology, options)
    }

    /// A driver with caches, a state or an application's id of one's own.
    pub fn with_options(topology: &Topology, options: TaskOptions) -> Result<Self, Error> {
        let state: State = options.state.clone();
        Ok(Self {
            topology: topology.clone(),
            application_id: options.application_id.clone(),
            globals: GlobalTables::open(topology, &state)?.with_errors(options.errors.clone()),
            drops: HashMap::new(),
            task: Task::open(topology, Part::Whole, 0, options)?,
            wall_time: 0,
            offsets: HashMap::new(),
            outputs: BTreeMap::new(),
        })
    }

    /// A topic to send records to.
    pub fn input<K: Datum, V: Datum>(
        &mut self,
        topic: &str,
        keys: impl Serde<K>,
        values: impl Serde<V>,
    ) -> TestInput<'_, K, V> {
        TestInput {
            topic: topic.into(),
            keys: Arc::new(keys),
            values: Arc::new(values),
            driver: self,
        }
    }

    /// A topic to read results from.
    pub fn output<K: Datum, V: Datum>(
        &mut self,
        topic: &str,
        keys: impl Serde<K>,
        values: impl Serde<V>,
    ) -> TestOutput<K, V> {
        let records = self.take(topic);
        let keys = Arc::new(keys);
        let values = Arc::new(values);
        TestOutput {
            topic: topic.into(),
            keys,
            values,
            records,
        }
    }

    /// Sends a record as bytes, and runs the topology until nothing waits.
    pub fn send(&mut self, topic: &str, record: &InputRecord) -> Result<(), Error> {
        let topic: Arc<str> = topic.into();
        let read = self.enqueue(&topic, record)?;
        self.settle()?;
        let updated = self.update_globals(&topic, record)?;
        if read || updated > 0 {
            Ok(())
        } else {
            Err(Error::UnknownTopic(topic))
        }
    }

    fn update_globals(&mut self, topic: &Arc<str>, record: &InputRecord) -> Result<usize, Error> {
        let at = TopicPartition::new(Arc::clone(topic), 0);
        let mut dead_letters = Vec::new();
        let updated = self
            .globals
            .update_from(&at, record, self.wall_time, &mut dead_letters)?;
        for letter in dead_letters {
            self.outputs
                .entry(Arc::clone(&letter.topic))
                .or_default()
                .push_back(letter);
        }
        self.count_drops();
        Ok(updated)
    }

    fn count_drops(&mut self) {
        for (reason, count) in self
            .globals
            .take_drops()
            .into_iter()
            .chain(self.task.take_drops())
        {
            *self.drops.entry(reason).or_default() += count;
        }
    }

    fn enqueue(&mut self, topic: &Arc<str>, record: &InputRecord) -> Result<bool, Error> {
        let at = TopicPartition::new(Arc::clone(topic), 0);
        if !self.task.reads(&at) && self.topology.has_patterns() {
            self.task.add_inputs(
                &self
                    .topology
                    .matching(&self.application_id, std::slice::from_ref(topic))?,
            );
        }

        if !self.task.reads(&at) {
            return Ok(false);
        }
        let offset = self.offsets.entry(Arc::clone(topic)).or_default();
        let record = InputRecord {
            offset: *offset,
            ..record.clone()
        };
        *offset += 1;
        self.task.offer(&at, vec![record])?;
        Ok(true)
    }

    /// Moves the wall clock, and runs the timers that are due.
    pub fn advance(&mut self, by: Duration) -> Result<(), Error> {
        self.wall_time = self.wall_time.saturating_add(millis(by));
        self.step()?;
        self.settle()
    }

    fn settle(&mut self) -> Result<(), Error> {
        while self.task.waiting() > 0 {
            self.step()?;
        }
        Ok(())
    }

    fn step(&mut self) -> Result<(), Error> {
        let mut records = Vec::new();
        self.task.step(self.wall_time, 1, &mut records)?;
        let mut commit = self.task.prepare_commit()?;
        records.append(&mut commit.records);
        self.count_drops();
        self.task.committed(commit, &BTreeMap::new())?;

        for record in records {
            let OutputRecord {
                topic,
                timestamp,
                key,
                value,
                headers,
                ..
            } = record.clone();

            let again = InputRecord {
                offset: 0,
                timestamp,
                key,
                value,
                headers,
            };
            self.enqueue(&topic, &again)?;
            self.update_globals(&topic, &again)?;
            self.outputs.entry(topic).or_default().push_back(record);
        }
        Ok(())
    }

    /// All records that were written to a topic since the last look, as bytes.
    pub fn take(&mut self, topic: &str) -> Vec<OutputRecord> {
        self.outputs.remove(topic).into_iter().flatten().collect()
    }

    /// The topics that have records which nobody has read, changelogs and repartition topics among
    /// them.
    pub fn topics(&self) -> Vec<Arc<str>> {
        self.outputs.keys().cloned().collect()
    }

    /// The value of a key in a store.
    ///
    /// ```
    /// # use mainstem_streams::{prelude::*, serde::{I64, Str}, TestDriver};
    /// let builder = StreamsBuilder::new();
    /// builder.table("prices", Consumed::with(Str, I64), Materialized::named("prices"));
    /// let mut driver = TestDriver::new(&builder.build()?)?;
    /// driver.input("prices", Str, I64).send("tea", 250, 0)?;
    /// assert_eq!(driver.value("prices", Str, I64, &"tea".to_owned())?, Some(250));
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    pub fn value<K: Datum, V: Datum>(
        &self,
        store: &str,
        keys: impl Serde<K>,
        values: impl Serde<V>,
        key: &K,
    ) -> Result<Option<V>, Error> {
        let stores = &self.task.engine().stores;
        let format = Format {
            name: store.into(),
            keys: Arc::new(keys),
            values: Arc::new(values),
        };
        let store = KeyValues {
            id: stores.find(store)?,
            format,
        };

        if stores.kind(store.id) == StoreKind::Plain {
            let bytes = stores.get(store.id, &store.format.key(key).map_err(to_error)?)?;
            return bytes
                .map(|bytes| store.format.read_value(&bytes))
                .transpose()
                .map_err(to_error);
        }

        Ok(store
            .get(stores, key)
            .map_err(to_error)?
            .map(|found| found.value))
    }

    /// How many records were dropped, for any reason.
    pub fn dropped(&self) -> u64 {
        self.drops.values().sum()
    }

    /// How many records were dropped for this reason.
    pub fn dropped_for(&self, reason: DropReason) -> u64 {
        self.drops.get(&reason).copied().unwrap_or(0)
    }
}

fn to_error(failure: Failure) -> Error {
    failure.into_error("test", "the test")
}

/// A topic that a test sends records to. Made by [`TestDriver::input`].
pub struct TestInput<'a, K, V> {
    driver: &'a mut TestDriver,
    topic: Arc<str>,
    keys: DynSerde<K>,
    values: DynSerde<V>,
}

impl<K, V> std::fmt::Debug for TestInput<'_, K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TestInput({})", self.topic)
    }
}

impl<K: Datum, V: Datum> TestInput<'_, K, V> {
    /// Sends a key and a value.
    pub fn send(
        &mut self,
        key: impl Into<K>,
        value: impl Into<V>,
        timestamp: i64,
    ) -> Result<(), Error> {
        self.send_record(Record::new(Some(key.into()), Some(value.into()), timestamp))
    }

    /// Sends a key with a null value, which deletes it from a table.
    pub fn delete(&mut self, key: impl Into<K>, timestamp: i64) -> Result<(), Error> {
        self.send_record(Record::new(Some(key.into()), None, timestamp))
    }

    /// Sends a record with anything in it.
    pub fn send_record(&mut self, record: StreamRecord<K, V>) -> Result<(), Error> {
        let write = || -> Result<(Option<Bytes>, Option<Bytes>), Failure> {
            let key = record
                .key
                .as_ref()
                .map(|key| encode(&self.keys, &self.topic, key))
                .transpose()?;
            let value = record
                .value
                .as_ref()
                .map(|value| encode(&self.values, &self.topic, value))
                .transpose()?;
            Ok((key, value))
        };

        let (key, value) = write().map_err(to_error)?;
        let timestamp = record.timestamp;
        let headers = record.headers;
        self.driver.send(
            &self.topic,
            &InputRecord {
                offset: 0,
                timestamp,
                key,
                value,
                headers,
            },
        )
    }
}

/// The records that a topic had when [`TestDriver::output`] was called.
pub struct TestOutput<K, V> {
    topic: Arc<str>,
    keys: DynSerde<K>,
    values: DynSerde<V>,
    records: Vec<OutputRecord>,
}

impl<K, V> std::fmt::Debug for TestOutput<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TestOutput")
            .field("topic", &self.topic)
            .field("records", &self.records)
            .finish()
    }
}

impl<K: Datum, V: Datum> TestOutput<K, V> {
    /// The records in their order.
    pub fn records(self) -> Result<Vec<StreamRecord<K, V>>, Error> {
        let read = |record: OutputRecord| -> Result<StreamRecord<K, V>, Failure> {
            let key = record
                .key
                .map(|key| decode(&self.keys, &self.topic, &key))
                .transpose()?;
            let value = record
                .value
                .map(|value| decode(&self.values, &self.topic, &value))
                .transpose()?;
            Ok(Record {
                key,
                value,
                timestamp: record.timestamp,
                headers: record.headers,
            })
        };
        self.records
            .into_iter()
            .map(read)
            .collect::<Result<_, _>>()
            .map_err(to_error)
    }

    /// The values in their order, without nulls.
    pub fn values(self) -> Result<Vec<V>, Error> {
        Ok(self
            .records()?
            .into_iter()
            .filter_map(|record| record.value)
            .collect())
    }

    /// Keys and values in their order, without records that have a null.
    pub fn pairs(self) -> Result<Vec<(K, V)>, Error> {
        Ok(self
            .records()?
            .into_iter()
            .filter_map(|record| record.key.zip(record.value))
            .collect())
    }
}
