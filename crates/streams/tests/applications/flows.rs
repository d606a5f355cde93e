//! Topologies whose results can be told exactly from their input.

use crate::{LIMIT, Place, RECENTLY, table};
use mainstem_streams::{
    BoxError, JoinWindows, Processor, ProcessorContext, SessionWindows, Store, StreamJoined,
    StreamRecord, Topology,
    prelude::*,
    serde::{I64, Str},
};
use std::time::{Duration, Instant};

/// Records of a topic, as text.
pub(crate) type Records = Vec<(String, String)>;

pub(crate) struct Flow {
    pub(crate) name: &'static str,
    /// Reads the first two topics and writes to the third one.
    pub(crate) topology: fn([&str; 3]) -> Topology,
    /// What the first two topics get in a round.
    pub(crate) input: fn(usize) -> [Records; 2],
    /// What the third topic must have after so many rounds, in any order.
    pub(crate) results: fn(usize) -> Records,
    /// Whether the results are a table: only the last value of each key counts.
    pub(crate) is_table: bool,
}

impl Flow {
    /// Waits for the results of so many rounds, and fails as soon as one is there that does not
    /// belong to them.
    pub(crate) async fn has_results(&self, place: &Place, topic: &str, rounds: usize) {
        let mut expected = (self.results)(rounds);
        expected.sort();
        let began = Instant::now();
        loop {
            let mut found = place.read(topic).await;
            if self.is_table {
                if table(&found) == table(&expected) {
                    return;
                }
            } else {
                found.sort();
                if found == expected {
                    return;
                }
                let twice = found.windows(2).find(|pair| pair[0] == pair[1]);
                assert!(twice.is_none(), "{:?} is there twice", twice.unwrap()[0]);
                let wrong = found
                    .iter()
                    .find(|record| expected.binary_search(record).is_err());
                assert!(wrong.is_none(), "{wrong:?} is wrong");
            }

            let missing: Vec<_> = expected
                .iter()
                .filter(|record| !found.contains(record))
                .take(10)
                .collect();
            assert!(
                began.elapsed() < LIMIT,
                "{} of {} results are there, and these are missing: {missing:?}",
                found.len(),
                expected.len()
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// How many keys a round has.
const KEYS: usize = 40;
/// How many records of each key a round has.
const REPEATS: usize = 5;

pub(crate) const FLOWS: [Flow; 5] = [
    Flow {
        name: "counts",
        topology: counts,
        input: words,
        results: numbers,
        is_table: false,
    },
    Flow {
        name: "sessions",
        topology: sessions,
        input: clicks,
        results: visits,
        is_table: false,
    },
    Flow {
        name: "pairs",
        topology: pairs,
        input: halves,
        results: wholes,
        is_table: false,
    },
    Flow {
        name: "names",
        topology: names,
        input: people,
        results: homes,
        is_table: true,
    },
    Flow {
        name: "firsts",
        topology: firsts,
        input: repeated,
        results: single,
        is_table: false,
    },
];

fn strings(pairs: impl IntoIterator<Item = (String, String)>) -> Records {
    pairs.into_iter().collect()
}

/// Writes every count of every word.
fn counts([words, _, out]: [&str; 3]) -> Topology {
    let builder = StreamsBuilder::new();
    builder
        .stream(words, Consumed::with(Str, Str))
        .group_by(|_, word| word.clone(), Grouped::with(Str, Str))
        .count(Materialized::named("counts").without_cache())
        .to_stream()
        .map_values(|_, count| count.to_string())
        .to(out, Produced::with(Str, Str));
    builder.build().unwrap()
}

fn words(round: usize) -> [Records; 2] {
    let word = |number| (format!("{round}-{number}"), format!("w{}", number % KEYS));
    [strings((0..KEYS * REPEATS).map(word)), Records::new()]
}

fn numbers(rounds: usize) -> Records {
    let counts =
        |word| (1..=rounds * REPEATS).map(move |count| (format!("w{word}"), count.to_string()));
    strings((0..KEYS).flat_map(counts))
}

const GAP: i64 = 1000;

/// Counts clicks in sessions. A click says when it was.
fn sessions([clicks, _, out]: [&str; 3]) -> Topology {
    let builder = StreamsBuilder::new();
    builder
        .stream(
            clicks,
            Consumed::with(Str, Str).timestamps(|click, _| {
                click
                    .value
                    .as_ref()
                    .and_then(|time| time.parse().ok())
                    .unwrap_or(-1)
            }),
        )
        .group_by_key(Grouped::with(Str, Str))
        .windowed_by(SessionWindows::of(Duration::from_millis(
            GAP.unsigned_abs(),
        )))
        .count(Materialized::named("sessions").without_cache())
        .to_stream()
        // Sessions that were merged into others have no value.
        .flat_map(|session, count| {
            let (key, window) = session.map(|session| (session.key.clone(), session.window))?;
            Some((
                key,
                format!("{count} from {} to {}", window.start, window.end),
            ))
        })
        .to(out, Produced::with(Str, Str));
    builder.build().unwrap()
}

/// When a session of a round begins.
fn begin(round: usize) -> i64 {
    *RECENTLY + i64::try_from(round + 1).unwrap() * 100 * GAP
}

fn clicks(round: usize) -> [Records; 2] {
    let click = |number: i64| {
        (0..KEYS).map(move |user| {
            (
                format!("u{user}"),
                (begin(round) + number * GAP / 2).to_string(),
            )
        })
    };
    [strings((0..REPEATS as i64).flat_map(click)), Records::new()]
}

fn visits(rounds: usize) -> Records {
    let mut visits = Records::new();
    for (round, user) in (0..rounds).flat_map(|round| (0..KEYS).map(move |user| (round, user))) {
        for number in 0..REPEATS as i64 {
            let start = begin(round);
            let visit = format!(
                "{} from {start} to {}",
                number + 1,
                start + number * GAP / 2
            );
            visits.push((format!("u{user}"), visit));
        }
    }
    visits
}

/// Joins two streams. Each record has one partner.
fn pairs([left, right, out]: [&str; 3]) -> Topology {
    let builder = StreamsBuilder::new();
    let right = builder.stream(right, Consumed::with(Str, Str));
    let windows = JoinWindows::of(Duration::from_secs(3600));
    builder
        .stream(left, Consumed::with(Str, Str))
        .join_stream(
            &right,
            windows,
            StreamJoined::with(Str, Str, Str).name("pairs"),
            |_, left, right| format!("{left}{right}"),
        )
        .to(out, Produced::with(Str, Str));
    builder.build().unwrap()
}

fn halves(round: usize) -> [Records; 2] {
    // The partners of a round come in this round and in the next one.
    let half = |side: &'static str, from: usize| {
        let number = move |number: usize| {
            (
                (from + number).to_string(),
                format!("{side}{}", from + number),
            )
        };
        strings((0..KEYS * REPEATS).map(number))
    };
    let first = round * KEYS * REPEATS;
    [half("l", first), half("r", first)]
}

fn wholes(rounds: usize) -> Records {
    strings(
        (0..rounds * KEYS * REPEATS)
            .map(|number| (number.to_string(), format!("l{number}r{number}"))),
    )
}

/// Joins people with the names of their cities.
fn names([people, cities, out]: [&str; 3]) -> Topology {
    let builder = StreamsBuilder::new();
    let cities = builder.table(
        cities,
        Consumed::with(Str, Str),
        Materialized::named("cities"),
    );
    builder
        .table(
            people,
            Consumed::with(Str, Str),
            Materialized::named("people"),
        )
        .named("homes")
        .join_foreign(
            &cities,
            |_, city| Some(city.clone()),
            Materialized::named("homes").values(Str),
            |city, name| format!("{city}={name}"),
        )
        .to_stream()
        .to(out, Produced::with(Str, Str));
    builder.build().unwrap()
}

/// Each round adds people, and gives all cities new names.
fn people(round: usize) -> [Records; 2] {
    let person = |number| {
        (
            format!("p{round}-{number}"),
            format!("c{}", number % REPEATS),
        )
    };
    let city = |number| (format!("c{number}"), format!("name{round}"));
    [
        strings((0..KEYS).map(person)),
        strings((0..REPEATS).map(city)),
    ]
}

fn homes(rounds: usize) -> Records {
    let person = |round| {
        let name = rounds - 1;
        (0..KEYS).map(move |number| {
            (
                format!("p{round}-{number}"),
                format!("c{}=name{name}", number % REPEATS),
            )
        })
    };
    strings((0..rounds).flat_map(person))
}

/// Lets the first record of each key through.
struct Firsts {
    seen: Store<String, i64>,
}

impl Processor<String, String> for Firsts {
    type Key = String;
    type Value = String;

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, '_, String, String>,
        record: StreamRecord<String, String>,
    ) -> Result<(), BoxError> {
        let Some(key) = &record.key else {
            return Ok(());
        };
        let seen = self.seen.get(context, key)?.unwrap_or_default();
        self.seen.put(context, key, Some(&(seen + 1)))?;
        if seen == 0 {
            context.forward(record)
        } else {
            Ok(())
        }
    }
}

fn firsts([all, _, out]: [&str; 3]) -> Topology {
    let builder = StreamsBuilder::new();
    let seen = Store::new("seen", Str, I64);
    builder.add_store(&seen);
    builder
        .stream(all, Consumed::with(Str, Str))
        .process(&["seen"], move || Firsts { seen: seen.clone() })
        .to(out, Produced::with(Str, Str));
    builder.build().unwrap()
}

/// Half of the keys of a round were in the one before.
fn repeated(round: usize) -> [Records; 2] {
    let number = |number: usize| {
        (
            (round * KEYS + number % (2 * KEYS)).to_string(),
            "first".to_owned(),
        )
    };
    [strings((0..KEYS * REPEATS).map(number)), Records::new()]
}

fn single(rounds: usize) -> Records {
    strings((0..(rounds + 1) * KEYS).map(|number| (number.to_string(), "first".to_owned())))
}
