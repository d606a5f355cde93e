//! One task with caches, where the test decides when it commits and when the records of its own
//! topics arrive.

use bytes::Bytes;
use mainstem_streams::{
    Error, ErrorPolicy, InputRecord, OutputRecord, Part, Step, Task, TaskOptions, TopicPartition,
    Topology,
};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

pub(crate) struct Rig {
    pub(crate) task: Task,
    /// What the task has written to topics that it reads itself.
    on_the_way: BTreeMap<String, VecDeque<InputRecord>>,
    pub(crate) written: Vec<OutputRecord>,
    offsets: BTreeMap<String, i64>,
}

impl Rig {
    pub(crate) fn new(topology: &Topology) -> Self {
        Self::with(topology, true, ErrorPolicy::default())
    }

    pub(crate) fn with(topology: &Topology, caches: bool, errors: ErrorPolicy) -> Self {
        let options = TaskOptions {
            caches,
            errors,
            emit_interval: Duration::ZERO,
            ..TaskOptions::new("app")
        };
        let task = Task::open(topology, Part::Whole, 0, options).unwrap();
        Self {
            task,
            on_the_way: BTreeMap::new(),
            written: Vec::new(),
            offsets: BTreeMap::new(),
        }
    }

    /// Adds a record without processing it.
    pub(crate) fn offer(&mut self, topic: &str, key: &str, value: Option<&str>, timestamp: i64) {
        let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
        let offset = self.offsets.entry(topic.to_owned()).or_default();
        let key = Some(bytes(key));
        let value = value.map(bytes);
        let record = InputRecord {
            offset: *offset,
            timestamp,
            key,
            value,
            ..InputRecord::default()
        };
        *offset += 1;
        self.task
            .offer(&TopicPartition::new(topic, 0), vec![record])
            .unwrap();
    }

    pub(crate) fn send(&mut self, topic: &str, key: &str, value: Option<&str>) {
        self.offer(topic, key, value, 0);
        self.run().unwrap();
    }

    /// Processes all that waits, without a commit.
    pub(crate) fn run(&mut self) -> Result<(), Error> {
        let mut records = Vec::new();
        while self.task.step(0, 1000, &mut records)? == Step::Again {}
        self.sort(records);
        Ok(())
    }

    pub(crate) fn commit(&mut self) {
        let mut commit = self.task.prepare_commit().unwrap();
        let records = std::mem::take(&mut commit.records);
        self.task.committed(commit, &BTreeMap::new()).unwrap();
        self.sort(records);
    }

    fn sort(&mut self, records: Vec<OutputRecord>) {
        for record in records {
            if !self.task.reads(&TopicPartition::new(&*record.topic, 0)) {
                self.written.push(record);
                continue;
            }

            let OutputRecord {
                topic,
                timestamp,
                key,
                value,
                headers,
                ..
            } = record;

            let record = InputRecord {
                offset: 0,
                timestamp,
                key,
                value,
                headers,
            };
            self.on_the_way
                .entry(topic.to_string())
                .or_default()
                .push_back(record);
        }
    }

    /// Lets one record arrive, of the topic that `choice` selects. Returns whether one was on its
    /// way.
    pub(crate) fn deliver(&mut self, choice: usize) -> bool {
        self.on_the_way.retain(|_, records| !records.is_empty());
        let Some(choice) = choice.checked_rem(self.on_the_way.len()) else {
            return false;
        };
        let (topic, records) = self.on_the_way.iter_mut().nth(choice).unwrap();
        self.task
            .offer(
                &TopicPartition::new(topic.as_str(), 0),
                Vec::from_iter(records.pop_front()),
            )
            .unwrap();
        self.run().unwrap();
        true
    }

    /// Commits and delivers until nothing happens any more.
    pub(crate) fn finish(&mut self) {
        self.run().unwrap();
        self.commit();
        while self.deliver(0) {
            while self.deliver(0) {}
            self.commit();
        }
    }

    /// Keys and values that a topic has got.
    pub(crate) fn records(&self, topic: &str) -> Vec<(String, Option<String>)> {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let records = self.written.iter().filter(|record| &*record.topic == topic);
        records
            .map(|record| {
                (
                    record.key.as_ref().map(text).unwrap_or_default(),
                    record.value.as_ref().map(text),
                )
            })
            .collect()
    }

    /// The values that a topic has got, with `-` for a deletion.
    pub(crate) fn values(&self, topic: &str) -> Vec<String> {
        self.records(topic)
            .into_iter()
            .map(|(_, value)| value.unwrap_or_else(|| "-".to_owned()))
            .collect()
    }

    /// The rows that a topic's records leave.
    pub(crate) fn table(&self, topic: &str) -> BTreeMap<String, String> {
        let last: BTreeMap<_, _> = self.records(topic).into_iter().collect();
        last.into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect()
    }
}

/// Numbers that depend on the seed alone.
pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}
