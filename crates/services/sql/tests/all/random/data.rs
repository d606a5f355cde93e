//! Random records, which go to the topics and into SQLite.
use super::Table;
use client::Partitioner;
use rusqlite::{Connection, types::ValueRef};
use serde_json::json;
use streams::InputRecord;

/// A sequence that its seed decides (SplitMix64).
pub(super) struct Random(pub u64);

impl Random {
    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) >> 32) as usize % limit
    }

    pub(super) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }
}

/// The streams `a` and `b`, and the tables `t` and `u`. Each has a key `k`, a text `g`, a number `x` and a foreign key `f`.
const TOPICS: [&str; 4] = ["a", "b", "t", "u"];
const KEYS: usize = 9;
const COLOURS: [&str; 3] = ["red", "green", "blue"];
/// The `x` of the records that close windows, and of no others.
pub(super) const CLOSING: i64 = 1000;
/// The grace period of windows that must close. All other records come within it.
pub(super) const GRACE: &str = "GRACE PERIOD 10 MINUTES";

type Record = (&'static str, Partitioner, InputRecord);

/// The columns `k`, `g`, `x` and `f`.
type Row = (
    Option<String>,
    Option<&'static str>,
    Option<i64>,
    Option<String>,
);

/// `t_rows` has each version of a row, with the time until which it was valid.
const SCHEMA: &str = "
    CREATE TABLE log (topic TEXT, k TEXT, g TEXT, x INTEGER, f TEXT, ts INTEGER, is_tombstone INTEGER);
    CREATE VIEW versions AS SELECT *, LEAD(ts, 1, 9e18) OVER (PARTITION BY topic, k ORDER BY ts) AS until FROM log;
    CREATE VIEW a AS SELECT * FROM log WHERE topic = 'a' AND NOT is_tombstone;
    CREATE VIEW b AS SELECT * FROM log WHERE topic = 'b' AND NOT is_tombstone;
    CREATE VIEW t_rows AS SELECT * FROM versions WHERE topic = 't' AND NOT is_tombstone;
    CREATE VIEW t AS SELECT * FROM t_rows WHERE until = 9e18;
    CREATE VIEW u AS SELECT * FROM versions WHERE topic = 'u' AND NOT is_tombstone AND until = 9e18;";

pub(super) struct Data {
    /// Else values are DELIMITED.
    pub is_json: bool,
    /// The partition count and the partitioner of each topic.
    layouts: [(usize, Partitioner); 4],
    sqlite: Connection,
    /// Grows with each record.
    time: i64,
}

impl Data {
    pub(super) fn new(random: &mut Random) -> Self {
        let partitioners = [
            Partitioner::Murmur2,
            Partitioner::Murmur2,
            Partitioner::Consistent,
            Partitioner::Fnv1a,
        ];
        let layouts = TOPICS.map(|_| (random.pick(&[3, 3, 3, 2, 1]), random.pick(&partitioners)));
        let sqlite = Connection::open_in_memory().unwrap();
        sqlite.execute_batch(SCHEMA).unwrap();
        Self {
            is_json: !random.one_in(3),
            layouts,
            sqlite,
            time: 1_700_000_000_000,
        }
    }

    pub(super) fn description(&self) -> String {
        format!(
            "{TOPICS:?} have {:?}, and JSON is {}",
            self.layouts, self.is_json
        )
    }

    pub(super) fn statements(&self) -> String {
        let format = if self.is_json { "JSON" } else { "DELIMITED" };
        let create = |(name, (partitions, _)): (&&str, &(usize, Partitioner))| {
            let (kind, key) = if *name < "t" {
                ("STREAM", "KEY")
            } else {
                ("TABLE", "PRIMARY KEY")
            };
            format!(
                "CREATE {kind} {name} (k STRING {key}, g STRING, x INT, f STRING) \
                 WITH (kafka_topic='{name}', partitions={partitions}, value_format='{format}');"
            )
        };
        TOPICS.iter().zip(&self.layouts).map(create).collect()
    }

    /// Chooses a stream, and a larger number of partitions for it.
    pub(super) fn grow(&mut self, random: &mut Random) -> (&'static str, usize) {
        let index = random.below(2);
        self.layouts[index].0 += 1 + random.below(2);
        (TOPICS[index], self.layouts[index].0)
    }

    /// Returns new records for the topics whose names are in `topics`.
    pub(super) fn write(&mut self, random: &mut Random, count: usize, topics: &str) -> Vec<Record> {
        let indexes: Vec<usize> = (0..TOPICS.len())
            .filter(|index| topics.contains(TOPICS[*index]))
            .collect();
        let mut records = Vec::new();
        for _ in 0..count {
            let index = random.pick(&indexes);
            let is_table = index >= 2;
            self.time += 1 + random.below(600) as i64;
            let k = (is_table || !random.one_in(12)).then(|| format!("key{}", random.below(KEYS)));
            let g = (!random.one_in(6)).then(|| random.pick(&COLOURS));
            let x = (!random.one_in(6)).then(|| random.below(12) as i64 - 3);
            let f = (!random.one_in(6)).then(|| format!("key{}", random.below(KEYS)));
            let is_tombstone = random.one_in(if is_table { 5 } else { 20 });
            records.push(self.record(index, (k, g, x, f), is_tombstone));
        }
        records
    }

    /// Returns records of the stream `a` that close all windows so far. They reach every task that has a key.
    pub(super) fn close_windows(&mut self) -> Vec<Record> {
        self.time += 3_600_000;
        let mut records = Vec::new();
        for (key, colour) in (0..KEYS).flat_map(|key| COLOURS.map(|colour| (key, colour))) {
            self.time += 1;
            let key = Some(format!("key{key}"));
            records.push(self.record(0, (key.clone(), Some(colour), Some(CLOSING), key), false));
        }
        records
    }

    fn record(&self, index: usize, (k, g, x, f): Row, is_tombstone: bool) -> Record {
        let row = (TOPICS[index], &k, g, x, &f, self.time, is_tombstone);
        self.sqlite
            .execute("INSERT INTO log VALUES (?, ?, ?, ?, ?, ?, ?)", row)
            .unwrap();

        let value = if self.is_json {
            json!({ "g": g, "x": x, "f": f }).to_string()
        } else {
            let x = x.map(|x| x.to_string());
            format!(
                "{},{},{}",
                g.unwrap_or_default(),
                x.unwrap_or_default(),
                f.unwrap_or_default()
            )
        };

        let key = k.map(Into::into);
        let value = (!is_tombstone).then(|| value.into());
        let record = InputRecord {
            timestamp: self.time,
            key,
            value,
            ..InputRecord::default()
        };
        (TOPICS[index], self.layouts[index].1.clone(), record)
    }

    pub(super) fn rows(&self, query: &str) -> Table {
        let mut statement = self
            .sqlite
            .prepare(query)
            .unwrap_or_else(|error| panic!("{query}: {error}"));
        let width = statement.column_count();
        let text = |value: ValueRef<'_>| match value {
            ValueRef::Null => "NULL".to_owned(),
            ValueRef::Integer(number) => number.to_string(),
            other => other.as_str().unwrap().to_owned(),
        };
        let rows = statement.query_map([], |row| {
            (0..width)
                .map(|index| row.get_ref(index).map(text))
                .collect()
        });
        rows.unwrap().map(Result::unwrap).collect()
    }
}
