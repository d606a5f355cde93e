//! Finds out which rows of a file a topic has, from the headers of its records.

use crate::{Error, Observer, Plan, Result, plan::Record, rows::Rows};
use client::{
    Cluster, Consumer,
    admin::IsolationLevel,
    consumer::{Config, End, Start},
};
use std::{collections::BTreeMap, fmt, time::Duration};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Its value is a [`Mark`].
pub(crate) const HEADER: &str = "mainstem.load";
/// The first record of a file has this too. Its value is a [`FileName`].
pub(crate) const NAME_HEADER: &str = "mainstem.load.name";
/// Every record of a stored table has it.
const TABLE_HEADER: &str = "mainstem.table.version";
const PREFETCH_BYTES: usize = 4 << 20;
/// The records of further files count as those of another program.
const MAX_FILES: usize = 100_000;

/// Says that a record is the row `number` of a file. Topics store it, so its form must not change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    /// Random. A load that continues another takes it over.
    pub file_id: u64,
    pub number: u64,
    /// Of the keys and values up to this one.
    checksum: u64,
}

impl Mark {
    pub(crate) fn start() -> Self {
        Self {
            file_id: rand::random(),
            number: 0,
            checksum: 0,
        }
    }

    pub(crate) fn advance(&mut self, record: &Record) {
        self.number += 1;
        for part in record.key.iter().chain([&record.value]) {
            self.checksum = xxh3_64_with_seed(part.as_bytes(), self.checksum);
        }
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let mut parts = str::from_utf8(bytes).ok()?.split(':');
        let mut next = |radix| u64::from_str_radix(parts.next()?, radix).ok();
        Some(Self {
            file_id: next(16)?,
            number: next(10)?,
            checksum: next(16)?,
        })
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}:{}:{:x}", self.file_id, self.number, self.checksum)
    }
}

/// Checksums of a file's name and path, which the topic's readers need not see.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct FileName {
    name: u64,
    path: u64,
}

impl FileName {
    pub(crate) fn of(plan: &Plan) -> Self {
        Self {
            name: xxh3_64(plan.source.name.as_bytes()),
            path: xxh3_64(plan.path.as_os_str().as_encoded_bytes()),
        }
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let (name, path) = str::from_utf8(bytes).ok()?.split_once(':')?;
        Some(Self {
            name: u64::from_str_radix(name, 16).ok()?,
            path: u64::from_str_radix(path, 16).ok()?,
        })
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}:{:x}", self.name, self.path)
    }
}

/// Whether a topic has other rows from a file of the same name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Namesake {
    Absent,
    /// That file was in another folder, or its name was not stored.
    Possible,
    Present,
}

/// What a topic has.
#[derive(Default)]
pub(crate) struct History {
    pub records: u64,
    /// The records that no load has written.
    pub foreign_records: u64,
    /// The last mark of each file, and the number of its records.
    files: BTreeMap<u64, (Mark, u64)>,
    names: BTreeMap<u64, FileName>,
}

impl History {
    pub(crate) async fn read(cluster: &Cluster, topic: &str) -> Result<Self> {
        let config = Config {
            isolation: IsolationLevel::ReadUncommitted,
            prefetch: PREFETCH_BYTES,
            ..Config::default()
        };
        let mut consumer = Consumer::new(cluster, config);
        consumer
            .assign_topic(topic, &[], Start::Earliest, End::Latest)
            .await?;

        let mut history = Self::default();
        while !consumer.is_finished() {
            let Some(batch) = consumer.poll(Duration::from_secs(1)).await? else {
                continue;
            };
            for record in batch.into_records() {
                let headers = record?.headers;
                let value_of = |key: &str| {
                    let header = headers.iter().find(|it| it.key[..] == *key.as_bytes())?;
                    header.value.as_deref()
                };
                if value_of(TABLE_HEADER).is_some() {
                    // One further record, or the deletion of the topic, would destroy the table.
                    return Err(Error::Invalid(format!(
                        "the topic {topic} has the rows of a table; load the file as a table, or choose a --name"
                    )));
                }

                let name = value_of(NAME_HEADER).and_then(FileName::parse);
                history.add(value_of(HEADER).and_then(Mark::parse), name);
            }
        }
        Ok(history)
    }

    fn add(&mut self, mark: Option<Mark>, name: Option<FileName>) {
        self.records += 1;
        let Some(mark) = mark.filter(|_| self.files.len() < MAX_FILES) else {
            self.foreign_records += 1;
            return;
        };

        self.names.extend(name.map(|name| (mark.file_id, name)));
        let (last, count) = self.files.entry(mark.file_id).or_insert((mark, 0));
        *count += 1;
        if mark.number > last.number {
            *last = mark;
        }
    }

    /// Looks for an earlier version of a file, among the files that its command has not yet named.
    pub(crate) fn namesake(&self, plan: &Plan) -> Namesake {
        let own = FileName::of(plan);
        let others = self.files.keys().filter(|id| !plan.companions.contains(id));
        let verdicts = others.map(|id| match self.names.get(id) {
            Some(other) if *other == own && plan.path.is_absolute() => Namesake::Present,
            Some(other) if other.name != own.name => Namesake::Absent,
            _ => Namesake::Possible,
        });
        verdicts.max().unwrap_or(Namesake::Absent)
    }

    /// Whether another load has written the rows up to this mark, too.
    pub(crate) fn has_twice(&self, end: Mark) -> bool {
        self.files.values().any(|(last, count)| {
            if last.file_id == end.file_id {
                *count > last.number
            } else {
                *count == end.number && last.checksum == end.checksum
            }
        })
    }

    /// Returns the last mark of the longest earlier load that is a beginning of this file.
    pub(crate) fn loaded_part(
        &self,
        plan: &Plan,
        observer: &mut dyn Observer,
    ) -> Result<Option<Mark>> {
        // A load with gaps or duplicates says nothing certain.
        let whole = self
            .files
            .values()
            .filter(|(last, count)| last.number == *count);
        let ends =
            BTreeMap::from_iter(whole.map(|(last, _)| ((last.number, last.checksum), *last)));
        let longest = ends.keys().next_back().map_or(0, |(number, _)| *number);

        let mut rows = Rows::open(&plan.source, &plan.options)?;
        let mut mark = Mark::start();
        let mut found = None;
        while mark.number < longest
            && let Some(row) = rows.next_row()?
        {
            if let Ok(record) = row.and_then(|row| plan.record(&row)) {
                mark.advance(&record);
                found = ends.get(&(mark.number, mark.checksum)).copied().or(found);
            }
            observer.advance(rows.count, rows.bookmark().map(|it| it.position));
        }
        Ok(found)
    }
}
