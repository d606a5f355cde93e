//! A writer, a log cleaner and a reader take turns as a seed decides. Whatever the reader shows
//! must be a state that the writer has committed, and not older than the reader's request.
use super::{Follower, Step};
use crate::{Moment, TableId, TableState};
use client::admin::IsolationLevel::{ReadCommitted, ReadUncommitted};
use std::collections::BTreeMap;

const TABLES: usize = 2;
const KEYS: u64 = 4;
const SEEDS: u64 = 150;
const STEPS: usize = 2000;

type Rows = BTreeMap<u64, u64>;

#[test]
fn a_reader_shows_only_committed_states() {
    let mut shown = 0;
    for seed in 0..SEEDS {
        shown += run(seed, None).unwrap_or_else(|step| panic!("seed {seed} fails at step {step}"));
    }
    assert!(
        shown > 20 * SEEDS,
        "the reader has shown only {shown} states"
    );
}

#[test]
fn each_rule_is_needed() {
    for fault in [
        Fault::IgnoresGaps,
        Fault::IgnoresOpenTransactions,
        Fault::IgnoresRowCounts,
    ] {
        assert!(
            (0..10 * SEEDS).any(|seed| run(seed, Some(fault)).is_err()),
            "{fault:?} goes unnoticed"
        );
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
#[expect(clippy::enum_variant_names, reason = "each leaves out one rule")]
enum Fault {
    IgnoresGaps,
    IgnoresOpenTransactions,
    IgnoresRowCounts,
}

/// Returns how many states were shown, or the step at which one was wrong.
fn run(seed: u64, fault: Option<Fault>) -> Result<u64, usize> {
    let mut random = Random(seed);
    let mut world = World::new();
    let mut reader = Reader::new(&world, fault);
    let mut shown = 0;

    for step in 0..STEPS {
        match random.below(100) {
            0..8 => world.write(&mut random),
            8..24 => world.write_marker(&mut random),
            24..36 => world.compact(&mut random),
            // A server without its disk starts anew, and a view goes on from its checkpoint.
            36 => reader = Reader::new(&world, fault),
            37 => {
                reader.follower =
                    serde_json::from_value(serde_json::to_value(&reader.follower).unwrap())
                        .unwrap();
            }
            _ if reader.advance(&world, &mut random) => {
                let number = reader.moment.number as usize;
                if reader.rows != world.history[number] || number < reader.oldest_allowed {
                    return Err(step);
                }
                shown += 1;
                reader.ask_again(&world);
            }
            _ => {}
        }
    }
    Ok(shown)
}

struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.0 >> 33) % end
    }
}

fn id(table: usize) -> TableId {
    TableId::from(table as u64)
}

/// Markers and aborted records take offsets, and have no entry.
#[derive(Default)]
struct Log<V> {
    records: BTreeMap<i64, (u64, Option<V>)>,
    end: i64,
    stable: i64,
}

impl<V: Clone> Log<V> {
    fn append(&mut self, key: u64, value: Option<V>) {
        self.records.insert(self.end, (key, value));
        self.end += 1;
    }

    fn end_transaction(&mut self) {
        self.end += i64::from(self.stable < self.end);
        self.stable = self.end;
    }

    /// Cleans a prefix of the log. A tombstone goes only with all earlier records of its key.
    fn compact(&mut self, random: &mut Random) {
        let limit = self.stable - random.below(3) as i64;
        let expires = random.below(3) == 0;
        let latest = BTreeMap::from_iter(
            self.records
                .range(..limit)
                .map(|(offset, (key, _))| (*key, *offset)),
        );
        self.records.retain(|offset, (key, value)| {
            *offset >= limit || (latest[key] == *offset && (value.is_some() || !expires))
        });
    }

    /// Takes the next record, however far that is, or else passes one offset that has none.
    fn fetch(&self, position: &mut i64, random: &mut Random) -> Option<(u64, Option<V>)> {
        let reach = if random.below(2) == 0 {
            self.stable
        } else {
            self.stable.min(*position + 1)
        };
        let found = self.records.range(*position..reach).next();
        *position = found.map_or(reach, |(offset, _)| offset + 1);
        found.map(|(_, record)| record.clone())
    }
}

#[derive(Default)]
struct World {
    journal: Log<Moment>,
    tables: [Log<u64>; TABLES],
    moment: Moment,
    /// The rows at each moment.
    history: Vec<[Rows; TABLES]>,
    /// The last moment that has all its markers.
    acknowledged: usize,
}

impl World {
    fn new() -> Self {
        let mut world = Self::default();
        world.moment.tables = (0..TABLES)
            .map(|it| (id(it), TableState::default()))
            .collect();
        world.history.push(Default::default());
        world.journal.append(0, Some(world.moment.clone()));
        world.journal.end_transaction();
        world
    }

    fn is_settled(&self) -> bool {
        self.journal.stable == self.journal.end && self.tables.iter().all(|it| it.stable == it.end)
    }

    fn write(&mut self, random: &mut Random) {
        if !self.is_settled() {
            return;
        }

        // The writer is killed, and its transaction will be aborted.
        if random.below(5) == 0 {
            self.tables[random.below(TABLES as u64) as usize].end += 2;
            self.journal.end += random.below(2) as i64;
            return;
        }

        let mut rows = self.history[self.moment.number as usize].clone();
        self.moment.number += 1;
        for _ in 0..=random.below(4) {
            let table = random.below(TABLES as u64) as usize;
            let key = random.below(KEYS);
            let value = (random.below(3) > 0).then_some(self.moment.number);
            apply(&mut rows[table], key, value);
            self.tables[table].append(key, value);

            let state = &mut self.moment.tables.get_mut(&id(table)).unwrap().partitions[0];
            state.end = self.tables[table].end;
            state.records += 1;
            state.rows = rows[table].len() as u64;
        }
        self.history.push(rows);
        self.journal.append(0, Some(self.moment.clone()));
    }

    /// The markers of a transaction reach its partitions in any order.
    fn write_marker(&mut self, random: &mut Random) {
        match self
            .tables
            .get_mut(random.below(TABLES as u64 + 1) as usize)
        {
            Some(table) => table.end_transaction(),
            None => self.journal.end_transaction(),
        }
        if self.is_settled() {
            self.acknowledged = self.moment.number as usize;
        }
    }

    fn compact(&mut self, random: &mut Random) {
        match self
            .tables
            .get_mut(random.below(TABLES as u64 + 1) as usize)
        {
            Some(table) => table.compact(random),
            None => self.journal.compact(random),
        }
    }
}

fn apply(rows: &mut Rows, key: u64, value: Option<u64>) {
    match value {
        Some(value) => rows.insert(key, value),
        None => rows.remove(&key),
    };
}

#[derive(Default)]
struct Reader {
    follower: Follower,
    journal_position: i64,
    moment: Moment,
    positions: [i64; TABLES],
    rows: [Rows; TABLES],
    oldest_allowed: usize,
    fault: Option<Fault>,
}

impl Reader {
    fn new(world: &World, fault: Option<Fault>) -> Self {
        let mut reader = Self {
            fault,
            ..Self::default()
        };
        reader.ask_again(world);
        reader
    }

    fn ask_again(&mut self, world: &World) {
        self.oldest_allowed = world.acknowledged;
        self.follower = Follower::default();
        for table in (0..TABLES).map(id) {
            let counted = self
                .moment
                .tables
                .get(&table)
                .map_or(0, |it| it.partition().records);
            self.follower.follow(table, counted);
        }
        self.follower.take_moment(0, &self.moment);
    }

    /// Takes one step, and returns whether it shows its rows.
    fn advance(&mut self, world: &World, random: &mut Random) -> bool {
        let position =
            |table: &TableId| self.positions[(0..TABLES).position(|it| id(it) == *table).unwrap()];
        match self
            .follower
            .step(self.journal_position, &position)
            .unwrap()
        {
            Step::ListJournalEnd(isolation) => {
                let end = match (isolation, self.fault) {
                    (ReadUncommitted, Some(Fault::IgnoresGaps)) => 0,
                    (ReadCommitted, _) | (_, Some(Fault::IgnoresOpenTransactions)) => {
                        world.journal.stable
                    }
                    (ReadUncommitted, _) => world.journal.end,
                };
                self.follower.take_journal_end(end, self.journal_position);
            }
            Step::ReadJournal { .. } => self.read_journal(world, random),
            // A view takes further moments while it reads rows.
            Step::ReadRows if random.below(8) == 0 => self.read_journal(world, random),
            Step::ReadRows => self.read_row(world, random),
            Step::Show
                if self.has_right_row_counts() || self.fault == Some(Fault::IgnoresRowCounts) =>
            {
                return true;
            }
            Step::Show => *self = Self::new(world, self.fault),
        }
        false
    }

    fn read_journal(&mut self, world: &World, random: &mut Random) {
        if let Some((_, Some(moment))) = world.journal.fetch(&mut self.journal_position, random) {
            self.follower
                .take_moment(self.journal_position - 1, &moment);
            self.moment = moment;
        }
    }

    fn read_row(&mut self, world: &World, random: &mut Random) {
        let table = random.below(TABLES as u64) as usize;
        if self.follower.lacks_rows(&id(table), self.positions[table])
            && let Some((key, value)) =
                world.tables[table].fetch(&mut self.positions[table], random)
        {
            self.follower
                .count_record(&id(table), self.positions[table] - 1);
            apply(&mut self.rows[table], key, value);
        }
    }

    fn has_right_row_counts(&self) -> bool {
        (0..TABLES)
            .all(|it| self.rows[it].len() as u64 == self.moment.tables[&id(it)].partition().rows)
    }
}
