//! Runs a topology inside this process, with its state in memory.
//!
//! Push queries run so, and pull queries for as long as they read. They need no topics of their own and no group, and
//! nothing is left of them.
use crate::{
    eval::LogEntry,
    topology::{Host, MisplacedKey},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use streams::{
    Decision, Error, ErrorPolicy, InputRecord, OutputRecord, Part, Step, Task, TaskOptions, TopicPartition,
    Topology,
};

/// Records between two clean-ups of what the task would write to changelogs.
const COMMIT_AFTER: u32 = 1000;

/// One Streams task that runs a whole topology.
#[derive(Debug)]
pub struct Runner {
    task: Task,
    /// Begins the names of topics between parts of the topology.
    internal: String,
    since_commit: u32,
}

impl Runner {
    /// Records that cannot be read or processed go to `errors`.
    pub fn new(topology: &Topology, id: &str, errors: ErrorPolicy) -> Result<Self, Error> {
        // Results of closed windows must not wait, as the query may end with the next record.
        let options = TaskOptions { errors, emit_interval: Duration::ZERO, ..TaskOptions::new(id) };
        Ok(Self {
            task: Task::open(topology, Part::Whole, 0, options)?,
            internal: format!("{id}-"),
            since_commit: 0,
        })
    }

    /// Processes one record to its end, and returns what the topology writes to topics.
    ///
    /// All partitions count as one. Their records keep their offsets.
    pub fn process(
        &mut self,
        topic: &str,
        record: InputRecord,
        now_ms: i64,
    ) -> Result<Vec<OutputRecord>, Error> {
        let at = TopicPartition::new(topic, 0);
        if self.task.reads(&at) {
            self.task.offer(&at, vec![record])?;
        }
        let mut results = Vec::new();
        self.settle(now_ms, &mut results)?;
        self.since_commit += 1;
        if self.since_commit >= COMMIT_AFTER {
            self.since_commit = 0;
            let mut commit = self.task.prepare_commit()?;
            let records = std::mem::take(&mut commit.records);
            self.task.committed(commit, &BTreeMap::new())?;
            self.sort(records, &mut results)?;
            self.settle(now_ms, &mut results)?;
        }
        Ok(results)
    }

    fn settle(&mut self, now_ms: i64, results: &mut Vec<OutputRecord>) -> Result<(), Error> {
        loop {
            let mut outputs = Vec::new();
            let step = self.task.step(now_ms, 1, &mut outputs)?;
            let has_more = !outputs.is_empty();
            self.sort(outputs, results)?;
            if !has_more && matches!(step, Step::NeedsInput { .. }) {
                return Ok(());
            }
        }
    }

    /// Feeds records between parts of the topology back, and forgets those for changelogs.
    fn sort(&mut self, outputs: Vec<OutputRecord>, results: &mut Vec<OutputRecord>) -> Result<(), Error> {
        for output in outputs {
            if !output.topic.starts_with(&self.internal) {
                results.push(output);
                continue;
            }
            let at = TopicPartition::new(Arc::clone(&output.topic), 0);
            if self.task.reads(&at) {
                let OutputRecord { timestamp, key, value, headers, .. } = output;
                self.task.offer(&at, vec![InputRecord { offset: 0, timestamp, key, value, headers }])?;
            }
        }
        Ok(())
    }
}

/// Records that cannot be read or written are skipped, as by ksqlDB, and told in the processing log.
pub(crate) fn skip_and_log(host: Arc<Host>) -> ErrorPolicy {
    ErrorPolicy::new(move |failed| {
        if failed.error.is::<MisplacedKey>() {
            return Decision::Fail;
        }
        let cause = failed.error.to_string();
        let message = format!("{} failed to {} a record: {cause}", failed.node, failed.kind);
        (host.log)(LogEntry { message, cause });
        Decision::Skip
    })
}
