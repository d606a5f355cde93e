//! The records of the input topics. None of them is late in a live run.
use super::Random;
use std::collections::BTreeMap;

pub(super) const STREAMS: [&str; 2] = ["s0", "s1"];
pub(super) const TABLES: [&str; 2] = ["t0", "t1"];
/// These two are complete before the first record of a stream, so that a lookup has one right
/// result.
pub(super) const DIMENSION: &str = "dimension";
pub(super) const GLOBAL: &str = "global";
pub(super) const TOPICS: [&str; 6] = [
    STREAMS[0], STREAMS[1], TABLES[0], TABLES[1], DIMENSION, GLOBAL,
];

/// Values are below this.
pub(super) const VALUES: i64 = 1000;
const KEYS: i64 = 12;
/// How far a timestamp may be behind earlier ones.
const DISORDER_MS: i64 = 1000;

pub(super) struct Input {
    pub(super) topic: &'static str,
    pub(super) key: String,
    pub(super) value: Option<i64>,
    pub(super) timestamp: i64,
}

/// What is written before instances start, and while they run.
pub(super) struct Round {
    /// Spans minutes, far more than the grace period.
    pub(super) history: Vec<Input>,
    /// Spans less than the grace period, since partitions get their records in any order.
    pub(super) live: Vec<Input>,
}

pub(super) struct Inputs {
    pub(super) rounds: Vec<Round>,
}

pub(super) fn key_of(number: i64) -> String {
    format!("k{}", number % KEYS)
}

impl Inputs {
    pub(super) fn generate(random: &mut Random, mut now: i64) -> Self {
        let mut records =
            |random: &mut Random, topics: &[&'static str], count: u64, step: i64| -> Vec<Input> {
                now += DISORDER_MS;
                let record = |_| {
                    now += random.number(step);
                    let topic = random.pick(topics);
                    let is_tombstone = !STREAMS.contains(&topic) && random.chance(4);
                    let value = (!is_tombstone).then(|| random.number(VALUES));
                    Input {
                        topic,
                        key: key_of(random.number(KEYS)),
                        value,
                        timestamp: now - random.number(DISORDER_MS),
                    }
                };
                (0..count).map(record).collect()
            };

        let mut lookups = records(random, &[DIMENSION, GLOBAL], 40, 10);
        let topics = [STREAMS, TABLES].concat();
        let round = |_| {
            let history = random.pick(&[20, 300, 600]);
            let live = random.pick(&[0, 60]);
            let mut round = Round {
                history: std::mem::take(&mut lookups),
                live: Vec::new(),
            };
            round.history.extend(records(random, &topics, history, 600));
            round.live = records(random, &topics, live, 50);
            round
        };
        Self {
            rounds: (0..3).map(round).collect(),
        }
    }

    pub(super) fn of(&self, topic: &str) -> impl Iterator<Item = &Input> {
        let all = self
            .rounds
            .iter()
            .flat_map(|round| round.history.iter().chain(&round.live));
        all.filter(move |input| input.topic == topic)
    }

    /// The last value of each key that was not deleted.
    pub(super) fn table(&self, topic: &str) -> BTreeMap<String, i64> {
        let last: BTreeMap<_, _> = self
            .of(topic)
            .map(|input| (input.key.clone(), input.value))
            .collect();
        last.into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect()
    }
}
