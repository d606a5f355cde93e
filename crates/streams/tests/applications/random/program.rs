//! A random topology, and beside each of its operators the same computation on complete lists and
//! maps.
use super::{
    Random,
    inputs::{self, Inputs, VALUES, key_of},
};
use mainstem_streams::{
    Concurrency, GlobalTable, Hopping, JoinWindows, SessionWindows, StreamJoined, Topology,
    Windowed,
    prelude::*,
    serde::{I64, Str},
};
use std::{collections::BTreeMap, time::Duration};

/// All results go here. A key begins with the name of its operator.
pub(super) const OUTPUT: &str = "out";
const GRACE: Duration = Duration::from_secs(10);
const JOIN_MS: i64 = 3000;
const WINDOW_MS: i64 = 20_000;
const GAP_MS: i64 = 8000;
/// A stream with more records is not joined or merged, because both multiply.
const MAX_JOINED: usize = 800;

type Rows = BTreeMap<String, i64>;

#[derive(Clone)]
struct Event {
    key: String,
    value: i64,
    time: i64,
}

#[derive(Clone)]
struct Stream {
    name: String,
    dsl: KStream<String, i64>,
    events: Vec<Event>,
}

#[derive(Clone)]
struct Table {
    name: String,
    dsl: KTable<String, i64>,
    rows: Rows,
}

enum Expected {
    /// Exactly these records, in any order.
    Records(Vec<(String, i64)>),
    /// Some of these records. A left join holds back the last ones until stream time moves on.
    Subset(Vec<(String, i64)>),
    /// The last value of each key.
    Rows(Rows),
}

pub(super) struct Program {
    pub(super) topology: Topology,
    /// The topics that the group reads.
    pub(super) sources: Vec<&'static str>,
    pub(super) text: Vec<String>,
    expected: BTreeMap<String, Expected>,
}

impl Program {
    pub(super) fn generate(random: &mut Random, inputs: &Inputs) -> Self {
        let builder = StreamsBuilder::new();
        let table = |topic: &str| Table {
            name: topic.to_owned(),
            dsl: builder.table(topic, Consumed::with(Str, I64), store(topic)),
            rows: inputs.table(topic),
        };
        let stream = |topic: &str| {
            let event = |it: &inputs::Input| Event {
                key: it.key.clone(),
                value: it.value.unwrap(),
                time: it.timestamp,
            };
            let dsl = builder.stream(topic, Consumed::with(Str, I64));
            Stream {
                name: topic.to_owned(),
                dsl,
                events: inputs.of(topic).map(event).collect(),
            }
        };

        let global = builder.global_table(
            inputs::GLOBAL,
            Consumed::with(Str, I64),
            store(inputs::GLOBAL),
        );
        let mut graph = Graph {
            streams: inputs::STREAMS.map(stream).into(),
            tables: inputs::TABLES.map(table).into(),
            dimension: table(inputs::DIMENSION),
            global: (global, inputs.table(inputs::GLOBAL)),
            text: Vec::new(),
            expected: BTreeMap::new(),
        };

        for index in 0..4 + random.below(6) {
            let name = format!("n{index}");
            let text = if random.chance(2) {
                graph.grow_stream(random, &name)
            } else {
                graph.grow_table(random, &name)
            };
            graph.text.push(format!("{name} = {text}"));
        }

        let Graph { text, expected, .. } = graph;
        let sources = inputs::TOPICS
            .into_iter()
            .filter(|topic| *topic != inputs::GLOBAL)
            .collect();
        Self {
            topology: builder.build().unwrap(),
            sources,
            text,
            expected,
        }
    }

    /// Compares the records of [`OUTPUT`] with the batch computation. An empty value is a
    /// tombstone.
    pub(super) fn compare(&self, output: &[(String, String)]) -> Result<(), String> {
        for (name, expected) in &self.expected {
            let prefix = format!("{name} ");
            let records = output
                .iter()
                .filter_map(|(key, value)| Some((key.strip_prefix(&prefix)?, value)));
            let values = |records: Vec<(&str, &String)>| -> Vec<(String, i64)> {
                records
                    .into_iter()
                    .filter_map(|(key, value)| Some((key.to_owned(), value.parse().ok()?)))
                    .collect()
            };
            let (found, wanted) = match expected {
                Expected::Records(wanted) | Expected::Subset(wanted) => {
                    (values(records.collect()), wanted.clone())
                }
                Expected::Rows(rows) => {
                    let last: BTreeMap<&str, &String> = records.collect();
                    (
                        values(last.into_iter().collect()),
                        rows.clone().into_iter().collect(),
                    )
                }
            };

            let extra = difference(&found, &wanted);
            let missing = if matches!(expected, Expected::Subset(_)) {
                Vec::new()
            } else {
                difference(&wanted, &found)
            };

            if !extra.is_empty() || !missing.is_empty() {
                return Err(format!(
                    "of the {} results of {name}, {missing:?} are missing, and {extra:?} are wrong",
                    wanted.len()
                ));
            }
        }
        Ok(())
    }
}

/// The first records that `all` has more often than `without`.
fn difference(all: &[(String, i64)], without: &[(String, i64)]) -> Vec<(String, i64)> {
    let mut counts: BTreeMap<&(String, i64), i64> = BTreeMap::new();
    all.iter()
        .for_each(|record| *counts.entry(record).or_default() += 1);
    without
        .iter()
        .for_each(|record| *counts.entry(record).or_default() -= 1);
    counts
        .into_iter()
        .filter(|(_, count)| *count > 0)
        .map(|(record, _)| record.clone())
        .take(10)
        .collect()
}

struct Graph {
    streams: Vec<Stream>,
    tables: Vec<Table>,
    dimension: Table,
    global: (GlobalTable<String, i64>, Rows),
    text: Vec<String>,
    expected: BTreeMap<String, Expected>,
}

impl Graph {
    /// Adds an operator on a stream, and returns its description.
    fn grow_stream(&mut self, random: &mut Random, name: &str) -> String {
        let a = pick_recent(random, &self.streams);
        let b = random.pick(&self.streams);
        let each =
            |change: &dyn Fn(&Event) -> Option<Event>| a.events.iter().filter_map(change).collect();
        let with = |event: &Event, value: i64| {
            Some(Event {
                value,
                ..event.clone()
            })
        };
        let is_small = a.events.len().max(b.events.len()) <= MAX_JOINED;
        let windows = JoinWindows::of(duration(JOIN_MS)).grace(GRACE);
        let joined = || StreamJoined::with(Str, I64, I64).name(name);
        let (text, dsl, events) = match random.below(12) {
            0 => (
                "filter",
                a.dsl.filter(|_, value| value % 3 != 0),
                each(&|it| (it.value % 3 != 0).then(|| it.clone())),
            ),
            1 | 2 => {
                let events = each(&|it| {
                    Some(Event {
                        key: key_of(it.value),
                        ..it.clone()
                    })
                });
                (
                    "select_key",
                    a.dsl.select_key(|_, value| key_of(*value)),
                    events,
                )
            }
            3 => {
                let dsl = a.dsl.left_join_global(
                    &self.global.0,
                    |_, value| Some(key_of(*value)),
                    |_, a, b| mix(Some(a), b),
                );
                (
                    "join_global",
                    dsl,
                    each(&|it| {
                        with(
                            it,
                            mix(Some(&it.value), self.global.1.get(&key_of(it.value))),
                        )
                    }),
                )
            }
            4 => {
                let dsl = a.dsl.left_join(
                    &self.dimension.dsl,
                    Joined::with(Str, I64).name(name),
                    |_, a, b| mix(Some(a), b),
                );
                (
                    "join_table",
                    dsl,
                    each(&|it| with(it, mix(Some(&it.value), self.dimension.rows.get(&it.key)))),
                )
            }
            5 if is_small && a.name != b.name => (
                "merge",
                a.dsl.merge(&b.dsl),
                [a.events.clone(), b.events.clone()].concat(),
            ),
            6 if is_small => {
                let dsl = a
                    .dsl
                    .join_stream(&b.dsl, windows, joined(), |_, a, b| mix(Some(a), Some(b)));
                ("join_stream", dsl, pairs(&a, &b))
            }
            7 if is_small => {
                self.left_join(name, &a, &b, windows);
                return format!("left_join_stream({}, {})", a.name, b.name);
            }
            10 => {
                let dsl = a
                    .dsl
                    .map_values_async(Concurrency::of(50), |_, value| async move {
                        tokio::time::sleep(duration(value % 7)).await;
                        Ok::<_, !>(value / 2)
                    });
                ("map_values_async", dsl, each(&|it| with(it, it.value / 2)))
            }
            8 => return self.hopping(name, &a),
            9 => return self.sessions(name, &a),
            _ => {
                let grouped = a.dsl.group_by_key(Grouped::with(Str, I64));
                let dsl = grouped.aggregate(
                    || 0,
                    |_, value, sum| (sum + value) % VALUES,
                    materialized(random, name),
                );
                let mut rows = sums(a.events.iter().map(|it| (it.key.clone(), it.value)));
                rows.values_mut().for_each(|sum| *sum %= VALUES);
                self.add_table(Table {
                    name: name.to_owned(),
                    dsl,
                    rows,
                });
                return format!("sum({})", a.name);
            }
        };
        sink(name, &dsl);
        self.expected
            .insert(name.to_owned(), Expected::Records(records(&events)));
        self.streams.push(Stream {
            name: name.to_owned(),
            dsl,
            events,
        });

        let other = if matches!(text, "merge" | "join_stream") {
            format!(", {}", b.name)
        } else {
            String::new()
        };
        format!("{text}({}{other})", a.name)
    }

    /// Records without a partner get a negative value.
    fn left_join(&mut self, name: &str, a: &Stream, b: &Stream, windows: JoinWindows) {
        let joined = StreamJoined::with(Str, I64, I64).name(name);
        let dsl = a.dsl.left_join_stream(&b.dsl, windows, joined, |_, a, b| {
            if b.is_some() { mix(Some(a), b) } else { -1 - a }
        });
        let alone = format!("{name}-alone");
        sink(name, &dsl.filter(|_, value| *value >= 0));
        sink(&alone, &dsl.filter(|_, value| *value < 0));

        let unmatched = a
            .events
            .iter()
            .filter(|left| !b.events.iter().any(|right| is_pair(left, right)));
        self.expected
            .insert(name.to_owned(), Expected::Records(records(&pairs(a, b))));
        self.expected.insert(
            alone,
            Expected::Subset(
                unmatched
                    .map(|it| (it.key.clone(), -1 - it.value))
                    .collect(),
            ),
        );
    }

    fn hopping(&mut self, name: &str, a: &Stream) -> String {
        let advance = WINDOW_MS / 2;
        let windows = Hopping::of(duration(WINDOW_MS), duration(advance)).grace(GRACE);
        let grouped = a
            .dsl
            .group_by_key(Grouped::with(Str, I64))
            .windowed_by(windows);
        sink_windows(
            name,
            &grouped.aggregate(|| 0, |_, value, sum| sum + value, store(name)),
        );

        let windows = a.events.iter().flat_map(|it| {
            let start = it.time / advance * advance;
            [start, start - advance]
                .map(|start| (window_key(&it.key, start, start + WINDOW_MS), it.value))
        });
        self.expected
            .insert(name.to_owned(), Expected::Rows(sums(windows)));
        format!("hopping({})", a.name)
    }

    fn sessions(&mut self, name: &str, a: &Stream) -> String {
        let windows = SessionWindows::of(duration(GAP_MS)).grace(GRACE);
        sink_windows(
            name,
            &a.dsl
                .group_by_key(Grouped::with(Str, I64))
                .windowed_by(windows)
                .count(store(name)),
        );

        let mut times: Vec<(&str, i64)> = a
            .events
            .iter()
            .map(|it| (it.key.as_str(), it.time))
            .collect();
        times.sort_unstable();

        let sessions = times
            .chunk_by(|a, b| a.0 == b.0 && b.1 - a.1 <= GAP_MS)
            .map(|session| {
                let ((key, start), (_, end)) = (session[0], session[session.len() - 1]);
                (
                    window_key(key, start, end),
                    i64::try_from(session.len()).unwrap(),
                )
            });
        self.expected
            .insert(name.to_owned(), Expected::Rows(sessions.collect()));
        format!("sessions({})", a.name)
    }

    /// Adds an operator on a table, and returns its description.
    fn grow_table(&mut self, random: &mut Random, name: &str) -> String {
        let a = pick_recent(random, &self.tables);
        let b = random.pick(&self.tables);
        let each = |change: &dyn Fn(&String, &i64) -> Option<i64>| -> Rows {
            a.rows
                .iter()
                .filter_map(|(key, value)| Some((key.clone(), change(key, value)?)))
                .collect()
        };
        let foreign = |value: &i64| (value % 5 != 0).then(|| key_of(*value));
        let partner = |value: &i64| b.rows.get(&foreign(value)?);
        let stored = materialized(random, name);
        let (text, dsl, rows) = match random.below(9) {
            0 => (
                "filter",
                a.dsl.filter(|_, value| value % 3 != 0),
                each(&|_, value| (value % 3 != 0).then_some(*value)),
            ),
            1 => (
                "map_values",
                a.dsl.map_values_into(stored, |_, value| value / 2),
                each(&|_, value| Some(value / 2)),
            ),
            2 => {
                let dsl = a
                    .dsl
                    .join_into(&b.dsl, stored, |a, b| mix(Some(a), Some(b)));
                (
                    "join",
                    dsl,
                    each(&|key, value| Some(mix(Some(value), Some(b.rows.get(key)?)))),
                )
            }
            3 => {
                let dsl = a.dsl.left_join_into(&b.dsl, stored, |a, b| mix(Some(a), b));
                (
                    "left_join",
                    dsl,
                    each(&|key, value| Some(mix(Some(value), b.rows.get(key)))),
                )
            }
            4 => {
                let rows = a
                    .rows
                    .keys()
                    .chain(b.rows.keys())
                    .map(|key| (key.clone(), mix(a.rows.get(key), b.rows.get(key))));
                (
                    "outer_join",
                    a.dsl.outer_join_into(&b.dsl, stored, mix),
                    rows.collect(),
                )
            }
            5 => {
                let dsl = a.dsl.named(format!("{name}-join"));
                let dsl = dsl.join_foreign(
                    &b.dsl,
                    move |_, value| foreign(value),
                    stored,
                    |a, b| mix(Some(a), Some(b)),
                );
                (
                    "join_foreign",
                    dsl,
                    each(&|_, value| Some(mix(Some(value), Some(partner(value)?)))),
                )
            }
            6 => {
                let dsl = a.dsl.named(format!("{name}-join"));
                let dsl = dsl.left_join_foreign(
                    &b.dsl,
                    move |_, value| foreign(value),
                    stored,
                    |a, b| mix(Some(a), b),
                );
                (
                    "left_join_foreign",
                    dsl,
                    each(&|_, value| Some(mix(Some(value), partner(value)))),
                )
            }
            _ => {
                // Each row adds at least 1, so a sum of 0 is a group without rows.
                let grouped = a.dsl.group_by(
                    |_, value| (key_of(value % 4), value + 1),
                    Grouped::with(Str, I64),
                );
                let dsl = grouped.aggregate(
                    || 0,
                    |_, value, sum| sum + value,
                    |_, value, sum| sum - value,
                    stored,
                );
                (
                    "regroup",
                    dsl.filter(|_, sum| *sum != 0),
                    sums(a.rows.values().map(|value| (key_of(value % 4), value + 1))),
                )
            }
        };
        self.add_table(Table {
            name: name.to_owned(),
            dsl,
            rows,
        });

        let other = if text.contains("join") {
            format!(", {}", b.name)
        } else {
            String::new()
        };
        format!("{text}({}{other})", a.name)
    }

    fn add_table(&mut self, table: Table) {
        sink(&table.name, &table.dsl.to_stream());
        self.expected
            .insert(table.name.clone(), Expected::Rows(table.rows.clone()));
        self.tables.push(table);
    }
}

/// Prefers the last one, which makes chains.
fn pick_recent<T: Clone>(random: &mut Random, choices: &[T]) -> T {
    if random.chance(2) {
        choices[choices.len() - 1].clone()
    } else {
        random.pick(choices)
    }
}

fn store(name: &str) -> Materialized<String, i64> {
    Materialized::named(name).keys(Str).values(I64)
}

fn materialized(random: &mut Random, name: &str) -> Materialized<String, i64> {
    if random.chance(4) {
        store(name).without_cache()
    } else {
        store(name)
    }
}

fn mix(a: Option<&i64>, b: Option<&i64>) -> i64 {
    (a.unwrap_or(&5) * 7 + b.unwrap_or(&3) * 13).rem_euclid(VALUES)
}

fn is_pair(left: &Event, right: &Event) -> bool {
    left.key == right.key && (left.time - right.time).abs() <= JOIN_MS
}

fn pairs(a: &Stream, b: &Stream) -> Vec<Event> {
    let partners = |left: &Event| -> Vec<Event> {
        let pair = |right: &Event| Event {
            key: left.key.clone(),
            value: mix(Some(&left.value), Some(&right.value)),
            time: left.time.max(right.time),
        };
        b.events
            .iter()
            .filter(|right| is_pair(left, right))
            .map(pair)
            .collect()
    };
    a.events.iter().flat_map(partners).collect()
}

fn records(events: &[Event]) -> Vec<(String, i64)> {
    events
        .iter()
        .map(|event| (event.key.clone(), event.value))
        .collect()
}

fn sums(values: impl Iterator<Item = (String, i64)>) -> Rows {
    let mut sums = Rows::new();
    values.for_each(|(key, value)| *sums.entry(key).or_default() += value);
    sums
}

fn duration(ms: i64) -> Duration {
    Duration::from_millis(ms.cast_unsigned())
}

fn window_key(key: &str, start: i64, end: i64) -> String {
    format!("{key} {start} {end}")
}

fn sink(name: &str, stream: &KStream<String, i64>) {
    sink_as(name, stream, String::clone);
}

fn sink_windows(name: &str, table: &KTable<Windowed<String>, i64>) {
    sink_as(name, &table.to_stream(), |it| {
        window_key(&it.key, it.window.start, it.window.end)
    });
}

fn sink_as<K: mainstem_streams::Datum>(
    name: &str,
    stream: &KStream<K, i64>,
    text: fn(&K) -> String,
) {
    let name = name.to_owned();
    let texts = stream.flat_map_records(move |record| {
        let key = record.key.map(|key| format!("{name} {}", text(&key)));
        let value = record.value.map(|value| value.to_string());
        vec![Record {
            key,
            value,
            timestamp: record.timestamp,
            headers: record.headers,
        }]
    });
    texts.to(OUTPUT, Produced::with(Str, Str));
}
