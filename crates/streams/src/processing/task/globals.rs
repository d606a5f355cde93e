//! Fills global tables, by the rules of every other input.

use crate::{
    model::{
        drops::DropReason,
        error::{Error, ErrorKind, ErrorPolicy, Failure},
        record::{InputRecord, OutputRecord},
        windows::LONGEST,
    },
    processing::{
        engine::{ErrorHandler, Subject},
        topology::{GlobalSource, Topology},
    },
    state::store::{Globals, State},
};
use client::TopicPartition;
use std::{fmt, sync::Arc};

/// The global tables of a topology. One place in an application fills them for all tasks.
pub struct GlobalTables {
    pub(super) globals: Globals,
    tables: Vec<GlobalTable>,
    errors: ErrorHandler,
}

struct GlobalTable {
    source: GlobalSource,
    store: u32,
    /// Largest timestamp of any record so far; -1 before the first.
    time: i64,
}

impl GlobalTables {
    /// Opens the tables in the state that the tasks also use.
    pub fn open(topology: &Topology, state: &State) -> Result<Self, Error> {
        let sources = &topology.0.globals;
        let names: Vec<Arc<str>> = sources
            .iter()
            .map(|source| Arc::clone(&source.store))
            .collect();
        let globals = Globals::open(state.clone(), &names)?;
        let table = |source: &GlobalSource| {
            Ok(GlobalTable {
                source: source.clone(),
                store: globals.find(&source.store)?,
                time: -1,
            })
        };

        let tables: Result<_, Error> = sources.iter().map(table).collect();
        Ok(Self {
            tables: tables?,
            globals,
            errors: ErrorHandler::default(),
        })
    }

    /// Lets a policy decide about records that cannot be read. Without this call they are errors.
    #[must_use]
    pub fn with_errors(mut self, policy: ErrorPolicy) -> Self {
        self.errors.policy = policy;
        self
    }

    /// Takes a record of a topic into the tables that are made from it. Returns how many these are.
    ///
    /// A record that the policy skips leaves the value before it. For dead letters use
    /// [`update_from`](Self::update_from); here they are errors.
    pub fn update(&mut self, topic: &str, record: &InputRecord) -> Result<usize, Error> {
        let mut dead_letters = Vec::new();
        let updated =
            self.update_from(&TopicPartition::new(topic, 0), record, 0, &mut dead_letters)?;
        if dead_letters.is_empty() {
            return Ok(updated);
        }
        let error = "only `GlobalTables::update_from` can return its dead letter";
        Err(Failure::Record(ErrorKind::Deserialize, error.into()).into_error("global table", topic))
    }

    /// The same for a record of a known partition. Dead letters are added to `dead_letters`.
    ///
    /// After an [outage](Error::is_outage) the same record can be given again.
    pub fn update_from(
        &mut self,
        at: &TopicPartition,
        record: &InputRecord,
        wall_time: i64,
        dead_letters: &mut Vec<OutputRecord>,
    ) -> Result<usize, Error> {
        self.errors.drops.report(wall_time);
        let mut updated = 0;
        for table in self
            .tables
            .iter_mut()
            .filter(|table| table.source.topic == at.topic)
        {
            updated += 1;
            let outcome = table.update(&self.globals, at, record);
            let position = Some((at, record.offset));
            let timestamp = record.timestamp;
            let subject = Subject {
                node: &table.source.store,
                position,
                record: Some(record),
                timestamp,
            };

            match outcome {
                Ok(None) => {}
                Ok(Some(reason)) => {
                    self.errors
                        .drops
                        .add(reason, wall_time, format_args!("{subject}"));
                }
                Err(failure) => {
                    dead_letters.extend(self.errors.handle(subject, failure, wall_time)?);
                }
            }
        }
        Ok(updated)
    }

    /// How many records were dropped since the previous call, by reason. They have been logged.
    pub fn take_drops(&mut self) -> Vec<(DropReason, u64)> {
        self.errors.drops.take()
    }
}

impl GlobalTable {
    /// Returns the reason if the record is dropped.
    fn update(
        &mut self,
        globals: &Globals,
        at: &TopicPartition,
        record: &InputRecord,
    ) -> Result<Option<DropReason>, Failure> {
        let GlobalSource {
            topic,
            timestamps,
            check,
            ..
        } = &self.source;
        let extracted = timestamps
            .as_ref()
            .map(|extract| extract(at, record, self.time))
            .transpose()?;
        let timestamp = extracted
            .as_ref()
            .map_or(record.timestamp, |(time, _)| *time);
        match timestamp {
            ..0 if extracted.is_some() => return Ok(Some(DropReason::NegativeTimestamp)),
            0..=LONGEST => self.time = self.time.max(timestamp),
            _ => return Err(Failure::invalid_timestamp(timestamp)),
        }

        let record = check(topic, record)?;
        let Some(key) = &record.key else {
            return Ok(Some(DropReason::NullKey));
        };

        globals.put(self.store, key, record.value.as_deref(), timestamp)?;
        Ok(None)
    }
}

impl fmt::Debug for GlobalTables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topics: Vec<&str> = self
            .tables
            .iter()
            .map(|table| &*table.source.topic)
            .collect();
        f.debug_struct("GlobalTables")
            .field("topics", &topics)
            .finish()
    }
}
