//! A database changes at random while its table is read. Queries see any allowed time, the log lags,
//! and the reader is killed. In the end, the topic must equal the table at the log's position.

use super::*;
use crate::{Description, TableColumn, TableState, Versions, source::RowFilter};
use sql_values::{
    Type,
    choice::{Comparison, RowCondition},
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const KEYS: u64 = 24;
/// A filter takes the rows whose small value is below this.
const LIMIT: u64 = 700;

/// A small and a large value for each key.
type Rows = BTreeMap<u64, [u64; 2]>;
type Cells = Vec<Cell<'static>>;

struct World {
    seed: u64,
    throws: u64,
    goal: Goal,
    /// The table after each number of changes.
    history: Vec<Rows>,
    log: Vec<[Option<Cells>; 2]>,
    applied: usize,
    merge_start: usize,
    table: SourceTable,
    /// The first key that no chunk has covered, and the one below which only keys are read.
    cursor: u64,
    known_below: u64,
    mismatches: usize,
}

fn cells(key: u64, [small, large]: [u64; 2]) -> Cells {
    [key, small, large]
        .map(|it| Cell::Text(it.to_string().into()))
        .into()
}

impl World {
    fn new(seed: u64, goal: Goal) -> Self {
        let columns = (1..).zip(["id", "small", "large"]);
        let versions = Versions::new(Description {
            columns: columns
                .map(|(id, name)| TableColumn::new(id, name, Type::Int4))
                .collect(),
            key: vec![1],
            ..Description::default()
        });
        let mut table = SourceTable::new(1.into(), TableState::default(), &versions);
        let condition =
            RowCondition::Compare("small".to_owned(), Comparison::Less, LIMIT.to_string());
        table.filter = seed
            .is_multiple_of(3)
            .then(|| RowFilter::new(&condition, versions.current()).unwrap());
        table.keeps_copy = goal == Goal::Repair;

        Self {
            seed,
            throws: 0,
            goal,
            history: vec![Rows::new()],
            log: Vec::new(),
            applied: 0,
            merge_start: 0,
            table,
            cursor: 0,
            known_below: 0,
            mismatches: 0,
        }
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.throws += 1;
        xxh3_64_with_seed(&self.throws.to_be_bytes(), self.seed) % limit
    }

    /// Fills the database, and gives the topic the faults that the goal allows.
    fn fill(&mut self) {
        for key in 0..KEYS {
            let right = (self.below(4) > 0).then(|| [self.below(1000), self.below(1000)]);
            self.history[0].extend(right.map(|it| (key, it)));
            let stored = match (self.goal, self.below(3)) {
                (Goal::Replace | Goal::Complete, 0) => None,
                (Goal::Replace | Goal::Repair, 1) => Some([0, 0]),
                _ => right,
            };
            self.apply(&[None, stored.map(|it| cells(key, it))]);
        }
    }

    fn change_database(&mut self) {
        let mut rows = self.history[self.log.len()].clone();
        let key = self.below(KEYS);
        let old = rows.remove(&key);
        let other_key = self.below(KEYS);
        let moves = self.below(3) == 0 && !rows.contains_key(&other_key);
        let new_key = if moves { other_key } else { key };

        let kept = old.filter(|_| self.goal.holds() && self.below(2) == 0);
        let new = [self.below(1000), kept.map_or(self.below(1000), |it| it[1])];
        let mut after = cells(new_key, new);
        if kept.is_some() {
            after[2] = Cell::Unchanged;
        }

        let stays = self.below(5) > 0;
        rows.extend(stays.then_some((new_key, new)));
        self.history.push(rows);
        self.log
            .push([old.map(|_| cells(key, [0, 0])), stays.then_some(after)]);
    }

    fn apply(&mut self, [before, after]: &[Option<Cells>; 2]) {
        let change = RowChange {
            before: before.as_deref(),
            after: after.as_deref(),
        };
        if self.table.lacks_copy(change) {
            self.table.copy = Some(self.load());
        }
        self.table.apply(change).unwrap();
    }

    /// Lets the database go on, and applies its log at least up to a position.
    fn pass_time(&mut self, position: usize) {
        for _ in 0..self.below(4) {
            self.change_database();
        }
        while self.applied < position || self.applied < self.log.len() && self.below(3) > 0 {
            self.apply(&self.log[self.applied].clone());
            self.applied += 1;
        }
    }

    fn topic(&self) -> BTreeMap<Bytes, Bytes> {
        let latest = BTreeMap::from_iter(self.table.pending.iter().map(|it| (&it.key, &it.value)));
        latest
            .into_iter()
            .filter_map(|(key, row)| Some((key.clone(), row.clone()?)))
            .collect()
    }

    fn load(&self) -> TableCopy {
        let mut copy = TableCopy::in_memory();
        for (key, row) in self.topic() {
            copy.set(&key, 1, Some(&row)).unwrap();
        }
        copy
    }

    fn begin_merge(&mut self) {
        self.table.merge = Some(Merge {
            touched: Scratch::in_memory(),
            read: KeySet::in_memory(),
            ..Merge::new(self.goal)
        });
        self.merge_start = self.applied;
        self.pass_time(0);
        self.table.merge.as_mut().unwrap().old = Some(self.load());
    }

    fn read_chunk(&mut self) {
        let seen =
            self.merge_start + self.below((self.log.len() - self.merge_start) as u64 + 1) as usize;
        let end = self.cursor + 1 + self.below(5);
        let encoder = self.table.encoder();
        let mut chunk = Vec::new();
        for (&key, &row) in self.history[seen].range(self.cursor..end) {
            if key < self.known_below {
                chunk.push(encoder.key(&cells(key, row)).unwrap());
            } else {
                chunk.extend(encoder.row(&cells(key, row)).unwrap());
            }
        }

        self.pass_time(seen);
        self.table
            .put(chunk, &mut |_| self.mismatches += 1)
            .unwrap();
        self.cursor = end;
    }

    /// Returns whether there were any.
    fn read_lost_rows(&mut self) -> bool {
        let keys = self.table.take_lost_keys().unwrap();
        let earliest = self.applied;
        self.pass_time(0);
        let seen = earliest + self.below((self.log.len() - earliest) as u64 + 1) as usize;

        let mut chunk = Vec::new();
        for (&key, &row) in &self.history[seen] {
            if keys.contains(&vec![Some(key.to_string())]) {
                chunk.extend(self.table.encoder().row(&cells(key, row)).unwrap());
            }
        }
        self.pass_time(seen);
        self.table.put(chunk, &mut drop).unwrap();
        !keys.is_empty()
    }

    fn kill(&mut self) {
        if !self.table.can_resume(self.cursor < self.known_below) {
            self.goal = Goal::Replace;
            self.known_below = 0;
            self.cursor = 0;
        } else if self.goal == Goal::Replace {
            self.known_below = self.known_below.max(self.cursor);
            self.cursor = 0;
        }
        self.table.copy = None;
        self.begin_merge();
    }

    fn run(&mut self) {
        self.fill();
        self.begin_merge();
        loop {
            if self.goal.holds() && self.below(15) == 0 {
                self.kill();
            } else if self.cursor < KEYS {
                self.read_chunk();
            } else {
                match self.table.sweep(&mut |_| self.mismatches += 1).unwrap() {
                    Sweep::Unfinished => self.pass_time(0),
                    Sweep::Finished => return,
                    Sweep::LacksRows if self.read_lost_rows() => {}
                    Sweep::LacksRows => {
                        self.goal = Goal::Complete;
                        self.cursor = 0;
                        self.known_below = 0;
                        self.begin_merge();
                    }
                }
            }
        }
    }
}

#[test]
fn a_merge_ends_with_the_table_at_the_position_of_the_log() {
    for seed in 0..500 {
        for goal in [Goal::Replace, Goal::Complete, Goal::Repair, Goal::Check] {
            let mut world = World::new(seed, goal);
            world.run();

            let mut expected = BTreeMap::new();
            for (id, [small, large]) in &world.history[world.applied] {
                if world.table.filter.is_none() || *small < LIMIT {
                    let row = format!(r#"{{"id":{id},"small":{small},"large":{large}}}"#);
                    expected.insert(Bytes::from(format!(r#"{{"id":{id}}}"#)), Bytes::from(row));
                }
            }
            let found = (world.topic(), world.table.state.partition().rows as usize);
            assert_eq!(
                found,
                (expected.clone(), expected.len()),
                "{goal:?}, seed {seed}"
            );
            assert!(goal != Goal::Check || world.mismatches == 0, "seed {seed}");
        }
    }
}
