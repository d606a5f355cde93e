//! Three workers in one process: they crash, return, read late and get other connectors, by chance
//! and by the seed that is printed. Whatever happens, nothing runs twice, and in the end everything
//! runs.
use crate::{
    distributed::{
        balance::{
            Leader, Membership,
            leader::{JoinResult, configured},
            membership::Step,
            messages::{Assignment, Metadata, Protocol},
        },
        part::Part,
        state::{
            TopicRecord,
            configs::{ConfigRecord, Configs},
        },
    },
    herder::TaskId,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

const MAX_DELAY: Duration = Duration::from_secs(300);

/// Small numbers by chance (xorshift).
struct Chance(u64);

impl Chance {
    fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 32) as usize % end
    }

    fn is_one_of(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }
}

struct Worker {
    /// Its member id. A worker that returns has another one.
    id: String,
    configs: Configs,
    membership: Membership,
    leader: Leader,
    last_completed: Option<i32>,
    running: BTreeSet<Part>,
}

struct Group {
    chance: Chance,
    now: Instant,
    topic: Vec<TopicRecord>,
    workers: BTreeMap<usize, Worker>,
    best: BTreeMap<usize, Protocol>,
    leader: String,
    generation: i32,
    started: usize,
}

impl Group {
    fn new(seed: u64) -> Self {
        let mut chance = Chance(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
        // Now and then one of them is old, and then the group stops everything before each round.
        let is_old = chance.is_one_of(5);
        let best = (0..3).map(|worker| match worker {
            0 if is_old => (worker, Protocol::Eager),
            1 => (worker, Protocol::Compatible),
            _ => (worker, Protocol::Sessioned),
        });
        Self {
            best: best.collect(),
            chance,
            now: Instant::now(),
            topic: Vec::new(),
            workers: BTreeMap::new(),
            leader: String::new(),
            generation: 0,
            started: 0,
        }
    }

    fn start(&mut self, number: usize) {
        self.started += 1;
        let worker = Worker {
            id: format!("worker{number}-{}", self.started),
            configs: Configs::default(),
            membership: Membership::default(),
            leader: Leader::new(MAX_DELAY),
            last_completed: None,
            running: BTreeSet::new(),
        };
        self.workers.insert(number, worker);
        self.read(number, self.topic.len());
    }

    fn write(&mut self, record: &ConfigRecord) {
        self.topic.push(record.encode());
    }

    fn read(&mut self, number: usize, end: usize) {
        let configs = &mut self.workers.get_mut(&number).unwrap().configs;
        let start = configs.offset().max(0) as usize;
        for (offset, record) in self.topic[..end].iter().enumerate().skip(start) {
            let TopicRecord { key, value } = record;
            configs.read(offset as i64, key, value.as_deref()).unwrap();
        }
    }

    /// Creates a connector, changes the number of its tasks, or deletes it.
    fn reconfigure(&mut self) {
        let name = ["a", "b", "c", "d"][self.chance.below(4)].to_owned();
        if self.chance.is_one_of(4) {
            return self.write(&ConfigRecord::Connector { name, config: None });
        }

        let tasks = self.chance.below(6);
        self.write(&ConfigRecord::Connector {
            name: name.clone(),
            config: Some(BTreeMap::new()),
        });
        for task in 0..tasks {
            let id = TaskId {
                connector: name.clone(),
                task,
            };
            self.write(&ConfigRecord::Task {
                id,
                config: BTreeMap::new(),
            });
        }

        self.write(&ConfigRecord::Commit {
            connector: name,
            tasks,
        });
    }

    /// Lets the group agree on who runs what.
    fn rebalance(&mut self) {
        let Some(first) = self.workers.values().next() else {
            return;
        };
        if !self.workers.values().any(|worker| worker.id == self.leader) {
            self.leader.clone_from(&first.id);
        }

        self.generation += 1;
        let mut offers: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for (number, worker) in &mut self.workers {
            for part in worker.membership.prepare() {
                worker.running.remove(&part);
            }
            let url = format!("http://{}/", worker.id);
            let offered =
                worker
                    .membership
                    .offers(self.best[number], &url, worker.configs.offset());
            offers.insert(worker.id.clone(), offered.into_iter().collect());
        }

        self.check();
        let protocol = self
            .workers
            .keys()
            .map(|number| self.best[number])
            .min()
            .unwrap();
        let said = |offers: &BTreeMap<String, Bytes>| {
            Metadata::decode(offers[protocol.name()].clone()).unwrap()
        };
        let members = offers
            .iter()
            .map(|(member, offers)| (member.clone(), said(offers)))
            .collect();
        let leader = self
            .workers
            .values_mut()
            .find(|worker| worker.id == self.leader)
            .unwrap();
        let joined = JoinResult {
            generation: self.generation,
            last_completed: leader.last_completed,
            protocol,
            leader: leader.id.clone(),
            members,
        };

        let mut told = leader.leader.decide(self.now, joined, &leader.configs);
        for worker in self.workers.values_mut() {
            let bytes = told.remove(&worker.id).unwrap().encode(protocol);
            let assignment = Assignment::decode(bytes).unwrap();
            for part in worker.membership.receive(self.now, protocol, assignment) {
                worker.running.remove(&part);
            }
            worker.last_completed = Some(self.generation);
        }
    }

    /// Lets a worker act on the last round. Returns whether it wants another one.
    fn step(&mut self, number: usize) -> bool {
        loop {
            let worker = self.workers.get_mut(&number).unwrap();
            match worker.membership.step(self.now, worker.configs.offset()) {
                Step::CatchUp(offset) => self.read(number, offset as usize),
                Step::Rejoin => return true,
                Step::Run { rejoins } => {
                    let configured = configured(&worker.configs);
                    let parts = worker
                        .membership
                        .parts()
                        .iter()
                        .filter(|part| configured.contains(part));
                    worker.running = parts.cloned().collect();
                    self.check();
                    return rejoins;
                }
            }
        }
    }

    fn check(&self) {
        let mut owners = BTreeMap::new();
        for worker in self.workers.values() {
            for part in &worker.running {
                let other = owners.insert(part, &worker.id);
                assert_eq!(
                    other, None,
                    "{part} also runs on {} in generation {}",
                    worker.id, self.generation
                );
            }
        }
    }

    fn trouble(&mut self) {
        let number = self.chance.below(3);
        match self.chance.below(6) {
            0 if self.workers.len() > 1 => drop(self.workers.remove(&number)),
            // The group has not heard from it for too long.
            1 => {
                if let Some(worker) = self.workers.get_mut(&number) {
                    worker.membership.leave();
                    worker.running.clear();
                }
            }
            0 | 2 if !self.workers.contains_key(&number) => self.start(number),
            3 => self.reconfigure(),
            4 if self.workers.contains_key(&number) => {
                let end = self.topic.len();
                self.read(number, end);
            }
            _ => self.now += Duration::from_secs(self.chance.below(200) as u64),
        }
    }

    /// Waits until nobody wants another round.
    fn settle(&mut self) {
        for number in 0..3 {
            if !self.workers.contains_key(&number) {
                self.start(number);
            }
            self.read(number, self.topic.len());
        }

        // The first round may still be about what was deleted, and the second about what was
        // revoked then.
        for _ in 0..2 {
            self.rebalance();
        }

        for _ in 0..100 {
            let wishes: Vec<_> = (0..3).map(|number| self.step(number)).collect();
            if wishes.contains(&true) {
                self.rebalance();
                continue;
            }
            let Some(due) = self
                .workers
                .values()
                .filter_map(|worker| worker.membership.due())
                .min()
            else {
                return;
            };
            self.now = due;
        }
        panic!("the workers never agree");
    }
}

#[test]
fn nothing_runs_twice_and_in_the_end_everything_runs() {
    let seed = testkit::seed();
    for seed in seed..seed.saturating_add(300) {
        let mut group = Group::new(seed);
        group.start(0);
        for _ in 0..80 {
            group.trouble();
            if group.chance.is_one_of(2) {
                group.rebalance();
            }
            let number = group.chance.below(3);
            if group.workers.contains_key(&number) && group.step(number) {
                group.rebalance();
            }
        }

        group.settle();
        let running: BTreeSet<_> = group
            .workers
            .values()
            .flat_map(|worker| worker.running.clone())
            .collect();
        assert_eq!(
            running,
            configured(&group.workers[&0].configs),
            "seed {seed}"
        );

        for is_task in [false, true] {
            let count = |worker: &Worker| {
                worker
                    .running
                    .iter()
                    .filter(|part| matches!(part, Part::Task(_)) == is_task)
                    .count()
            };
            let counts: Vec<_> = group.workers.values().map(count).collect();
            let least = counts.iter().min().unwrap();
            let most = counts.iter().max().unwrap();
            assert!(
                most - least <= 1,
                "seed {seed}: the workers have {counts:?}"
            );
        }
    }
}
