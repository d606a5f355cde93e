//! Builds topologies from the statements that `StreamsOracle.java` also reads, with the same
//! functions.

use mainstem_streams::{
    BoxError, Clock, Error, GlobalTable, GroupedStream, GroupedTable, Hopping, JoinWindows,
    Processor, ProcessorContext, SessionStream, SessionWindows, Setup, SlidingWindows, Store,
    StreamJoined, StreamRecord, StreamsBuilder, Suppressed, Timer, Topology, Tumbling, Windowed,
    WindowedStream,
    prelude::*,
    serde::{DynSerde, I64, SessionWindowed, Str, TimeWindowed},
};
use std::{collections::HashMap, sync::Arc, time::Duration};

type Stream = KStream<String, String>;
type Table = KTable<String, String>;

#[derive(Debug)]
enum Part {
    Stream(Stream),
    Table(Table),
    Global(GlobalTable<String, String>),
    Grouped(GroupedStream<String, String>),
    GroupedTable(GroupedTable<String, String>),
    Windowed(WindowedStream<String, String>, Keys),
    Session(SessionStream<String, String>, Keys),
    WindowTable(KTable<Windowed<String>, String>, Keys),
    WindowStream(KStream<Windowed<String>, String>, Keys),
}

/// How the keys of a windowed table are written.
#[derive(Clone)]
struct Keys(DynSerde<Windowed<String>>);

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Keys")
    }
}

pub(crate) fn build(statements: &[&str]) -> Result<Topology, Error> {
    let builder = StreamsBuilder::new().generated_names();
    let mut parts = HashMap::new();
    for statement in statements {
        let words: Vec<&str> = statement.split(' ').collect();
        add(&builder, &mut parts, &words);
    }
    builder.build()
}

fn sum(text: &str) -> usize {
    text.bytes().map(usize::from).sum()
}

/// False for one in `n` values.
fn keep(value: &str, n: usize) -> bool {
    !sum(value).is_multiple_of(n)
}

fn first(value: &str) -> String {
    value.chars().take(1).collect()
}

fn parts(value: &str) -> Vec<String> {
    value.chars().map(String::from).collect()
}

fn append(all: String, value: &str) -> String {
    all + value
}

fn subtract(all: &str, value: &str) -> String {
    format!("{all}-{value}")
}

/// A null as Java prints it.
fn shown(text: Option<&String>) -> &str {
    text.map_or("null", String::as_str)
}

fn join(left: Option<&String>, right: Option<&String>) -> String {
    format!("{}/{}", shown(left), shown(right))
}

fn grouped(name: &str) -> Grouped<String, String> {
    let grouped = Grouped::with(Str, Str);
    if name == "-" {
        grouped
    } else {
        grouped.name(name)
    }
}

fn kept(store: &str) -> Materialized<String, String> {
    let materialized = if store == "-" {
        Materialized::unnamed()
    } else {
        Materialized::named(store)
    };
    materialized.keys(Str).values(Str)
}

fn counts(store: &str) -> Materialized<String, i64> {
    let materialized = if store == "-" {
        Materialized::unnamed()
    } else {
        Materialized::named(store)
    };
    materialized.keys(Str).values(I64)
}

/// The foreign key of a value; none for values that begin with `x`.
fn foreign(value: &str) -> Option<String> {
    (!value.starts_with('x')).then(|| first(value))
}

fn ms(number: &str) -> Duration {
    Duration::from_millis(number.parse().expect("a number"))
}

fn time_keys(size: &str) -> Keys {
    Keys(Arc::new(TimeWindowed::new(Str, ms(size))))
}

/// Appends values by key in a store, and tells all of them when a timer is due.
struct Sums {
    store: Store<String, String>,
    clock: Clock,
    interval: Duration,
}

impl Processor<String, String> for Sums {
    type Key = String;
    type Value = String;

    fn init(&mut self, setup: &mut Setup<'_, '_>) {
        setup.schedule(self.clock, self.interval);
    }

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, '_, String, String>,
        record: StreamRecord<String, String>,
    ) -> Result<(), BoxError> {
        let (Some(key), Some(value)) = (&record.key, &record.value) else {
            return Ok(());
        };
        let sum = append(self.store.get(context, key)?.unwrap_or_default(), value);
        self.store.put(context, key, Some(&sum))?;
        context.forward(record.with_value(Some(sum)))
    }

    fn punctuate(
        &mut self,
        context: &mut ProcessorContext<'_, '_, String, String>,
        _: Timer,
        time: i64,
    ) -> Result<(), BoxError> {
        for (key, sum) in self.store.all(context)? {
            context.forward(Record::new(Some(key), Some(format!("sum{sum}")), time))?;
        }
        Ok(())
    }
}

macro_rules! get {
    ($parts:expr, $name:expr, $kind:ident) => {
        match &$parts[$name] {
            Part::$kind(part) => part,
            other => panic!("{} is {other:?}", $name),
        }
    };
}

fn add(builder: &StreamsBuilder, parts_by_name: &mut HashMap<String, Part>, words: &[&str]) {
    let known = &*parts_by_name;
    if words[0] == "to" {
        match &known[words[1]] {
            Part::Stream(stream) => stream.to(words[2], Produced::with(Str, Str)),
            Part::WindowStream(stream, keys) => {
                stream.to(words[2], Produced::with(Arc::clone(&keys.0), Str));
            }
            other => panic!("{other:?} has no records"),
        }
        return;
    }

    // A last word with an at sign names the operator.
    let given = words.last().and_then(|word| word.strip_prefix('@'));
    let words = &words[..words.len() - usize::from(given.is_some())];
    let name = words[0];
    let operator = words[2];
    let a = &words[3..];
    let number = |at: usize| a[at].parse::<usize>().expect("a number");
    let stream = || {
        let stream = get!(known, a[0], Stream);
        given.map_or_else(|| stream.clone(), |given| stream.named(given))
    };
    let table = || {
        let table = get!(known, a[0], Table);
        given.map_or_else(|| table.clone(), |given| table.named(given))
    };
    let group = || get!(known, a[0], Grouped);
    let table_group = || get!(known, a[0], GroupedTable);
    let made = match operator {
        "stream" => Part::Stream(builder.stream(a[0], Consumed::with(Str, Str))),
        "table" => {
            let kept = kept(a[1]);
            let kept = if let Some(history) = a.get(2) {
                kept.versioned(ms(history))
            } else {
                kept
            };
            Part::Table(builder.table(a[0], Consumed::with(Str, Str), kept))
        }
        "global" => Part::Global(builder.global_table(a[0], Consumed::with(Str, Str), kept(a[1]))),
        "filter" => {
            let n = number(1);
            Part::Stream(stream().filter(move |_, value| keep(value, n)))
        }
        "mapValues" => {
            let suffix = a[1].to_owned();
            Part::Stream(stream().map_values(move |_, value| format!("{value}{suffix}")))
        }
        "map" => Part::Stream(
            stream().map(|key, value| (first(value), format!("{}{value}", shown(key)))),
        ),
        "flatMap" => Part::Stream(stream().flat_map(|key, value| {
            let key = shown(key).to_owned();
            parts(value)
                .into_iter()
                .map(move |part| (part.clone(), format!("{key}{part}")))
                .collect::<Vec<_>>()
        })),
        "flatMapValues" => Part::Stream(stream().flat_map_values(|_, value| parts(value))),
        "selectKey" => Part::Stream(stream().select_key(|_, value| first(value))),
        "peek" => Part::Stream(stream().peek(|_, _| {})),
        "merge" => Part::Stream(stream().merge(get!(known, a[1], Stream))),
        "split" => {
            let mut branches = stream().split();
            let mut made = Vec::new();
            for (index, condition) in a[1..].iter().enumerate() {
                let branch = format!("{name}{}", index + 1);
                if *condition == "rest" {
                    made.push((branch, branches.rest()));
                    break;
                }
                let n: usize = condition.parse().expect("a number");
                made.push((branch, branches.branch(move |_, value| keep(value, n))));
            }

            parts_by_name.extend(
                made.into_iter()
                    .map(|(name, stream)| (name, Part::Stream(stream))),
            );
            return;
        }
        "repartition" => {
            let repartitioned = Repartitioned::with(Str, Str);
            let named = if a[1] == "-" {
                repartitioned
            } else {
                repartitioned.name(a[1])
            };
            Part::Stream(stream().repartition(named))
        }
        "toTable" => Part::Table(stream().to_table(kept(a[1]))),
        "groupByKey" => Part::Grouped(stream().group_by_key(grouped(a[1]))),
        "groupBy" => Part::Grouped(stream().group_by(|_, value| first(value), grouped(a[1]))),
        "count" => Part::Table(
            group()
                .count(counts(a[1]))
                .map_values(|_, count| count.to_string()),
        ),
        "reduce" => Part::Table(group().reduce(|all, value| append(all, value), kept(a[1]))),
        "aggregate" => Part::Table(group().aggregate(
            String::new,
            |_, value, all| append(all, value),
            kept(a[1]),
        )),
        "cogroup" => {
            let (store, members) = a.split_last().expect("a store");
            let mut all = group().cogroup(|_, value, all: String| format!("{all}0{value}"));
            for (index, member) in members.iter().enumerate().skip(1) {
                let other = get!(known, *member, Grouped);
                all = all.cogroup(other, move |_, value, all| format!("{all}{index}{value}"));
            }
            Part::Table(all.aggregate(String::new, kept(store)))
        }
        "tableFilter" => {
            let n = number(1);
            let keep = move |_: &String, value: &String| keep(value, n);
            Part::Table(match a.get(2) {
                Some(store) => table().filter_into(kept(store), keep),
                None => table().filter(keep),
            })
        }
        "tableMapValues" => {
            let suffix = a[1].to_owned();
            let map = move |_: &String, value: &String| format!("{value}{suffix}");
            Part::Table(match a.get(2) {
                Some(store) => table().map_values_into(kept(store), map),
                None => table().map_values(map),
            })
        }
        "toStream" => match &known[a[0]] {
            Part::WindowTable(table, keys) => Part::WindowStream(table.to_stream(), keys.clone()),
            _ => Part::Stream(table().to_stream()),
        },
        "tableGroupBy" => Part::GroupedTable(
            table().group_by(|_, value| (first(value), value.clone()), grouped(a[1])),
        ),
        "tableCount" => Part::Table(
            table_group()
                .count(counts(a[1]))
                .map_values(|_, count| count.to_string()),
        ),
        "tableReduce" => Part::Table(table_group().reduce(
            |all, value| append(all, value),
            |all, value| subtract(&all, value),
            kept(a[1]),
        )),
        "tableAggregate" => Part::Table(table_group().aggregate(
            String::new,
            |_, value, all| append(all, value),
            |_, value, all| subtract(&all, value),
            kept(a[1]),
        )),
        "tableJoin" => {
            let table = table();
            let other = get!(known, a[1], Table);
            let join = |left: &String, right: &String| join(Some(left), Some(right));
            Part::Table(match a.get(2) {
                Some(store) => table.join_into(other, kept(store), join),
                None => table.join(other, join),
            })
        }
        "tableLeftJoin" => {
            let table = table();
            let other = get!(known, a[1], Table);
            let join = |left: &String, right: Option<&String>| join(Some(left), right);
            Part::Table(match a.get(2) {
                Some(store) => table.left_join_into(other, kept(store), join),
                None => table.left_join(other, join),
            })
        }
        "tableOuterJoin" => {
            let table = table();
            let other = get!(known, a[1], Table);
            Part::Table(match a.get(2) {
                Some(store) => table.outer_join_into(other, kept(store), join),
                None => table.outer_join(other, join),
            })
        }
        "lookup" | "leftLookup" => {
            let joined = Joined::with(Str, Str);
            let joined = if let Some(name) = a.get(2) {
                joined.name(*name)
            } else {
                joined
            };
            let joined = if let Some(grace) = a.get(3) {
                joined.grace(ms(grace))
            } else {
                joined
            };
            let other = get!(known, a[1], Table);
            Part::Stream(if operator == "lookup" {
                stream().join(other, joined, |_, left, right| {
                    join(Some(left), Some(right))
                })
            } else {
                stream().left_join(other, joined, |_, left, right| join(Some(left), right))
            })
        }
        "globalLookup" => Part::Stream(stream().join_global(
            get!(known, a[1], Global),
            |_, value| Some(first(value)),
            |_, left, right| join(Some(left), Some(right)),
        )),
        "globalLeftLookup" => Part::Stream(stream().left_join_global(
            get!(known, a[1], Global),
            |_, value| Some(first(value)),
            |_, left, right| join(Some(left), right),
        )),
        "foreignJoin" => Part::Table(table().join_foreign(
            get!(known, a[1], Table),
            |_, value| foreign(value),
            kept(a[2]),
            |left, right| join(Some(left), Some(right)),
        )),
        "foreignLeftJoin" => Part::Table(table().left_join_foreign(
            get!(known, a[1], Table),
            |_, value| foreign(value),
            kept(a[2]),
            |left, right| join(Some(left), right),
        )),
        "tumbling" => Part::Windowed(
            group().windowed_by(Tumbling::of(ms(a[1])).grace(ms(a[2]))),
            time_keys(a[1]),
        ),
        "hopping" => {
            let windows = Hopping::of(ms(a[1]), ms(a[2])).grace(ms(a[3]));
            Part::Windowed(group().windowed_by(windows), time_keys(a[1]))
        }
        "sliding" => Part::Windowed(
            group().windowed_by(SlidingWindows::of(ms(a[1])).grace(ms(a[2]))),
            time_keys(a[1]),
        ),
        "session" => {
            let windows = SessionWindows::of(ms(a[1])).grace(ms(a[2]));
            Part::Session(
                group().windowed_by(windows),
                Keys(Arc::new(SessionWindowed::new(Str))),
            )
        }
        "onClose" => match parts_by_name.remove(a[0]) {
            Some(Part::Windowed(windowed, keys)) => Part::Windowed(windowed.emit_on_close(), keys),
            Some(Part::Session(session, keys)) => Part::Session(session.emit_on_close(), keys),
            other => panic!("{other:?} has no windows"),
        },
        "windowCount" => {
            let (counts, keys) = match &known[a[0]] {
                Part::Windowed(windowed, keys) => (windowed.count(counts(a[1])), keys),
                Part::Session(session, keys) => (session.count(counts(a[1])), keys),
                other => panic!("{other:?} has no windows"),
            };
            Part::WindowTable(
                counts.map_values(|_, count| count.to_string()),
                keys.clone(),
            )
        }
        "windowReduce" => match &known[a[0]] {
            Part::Windowed(windowed, keys) => Part::WindowTable(
                windowed.reduce(|all, value| append(all, value), kept(a[1])),
                keys.clone(),
            ),
            Part::Session(session, keys) => Part::WindowTable(
                session.reduce(|all, value| append(all, value), kept(a[1])),
                keys.clone(),
            ),
            other => panic!("{other:?} has no windows"),
        },
        "windowAggregate" => match &known[a[0]] {
            Part::Windowed(windowed, keys) => {
                let add = |_: &String, value: &String, all| append(all, value);
                Part::WindowTable(
                    windowed.aggregate(String::new, add, kept(a[1])),
                    keys.clone(),
                )
            }
            Part::Session(session, keys) => {
                let add = |_: &String, value: &String, all| append(all, value);
                let merge = |_: &String, one: String, other: String| one + &other;
                Part::WindowTable(
                    session.aggregate(String::new, add, merge, kept(a[1])),
                    keys.clone(),
                )
            }
            other => panic!("{other:?} has no windows"),
        },
        "suppressClose" => match &known[a[0]] {
            Part::WindowTable(table, keys) => {
                Part::WindowTable(table.suppress_until_close(a[1]), keys.clone())
            }
            other => panic!("{other:?} has no windows"),
        },
        "suppressTime" => Part::Table(
            table().suppress(Suppressed::until_time(a[1], ms(a[2])).max_records(number(3))),
        ),
        "joinStream" | "leftJoinStream" | "outerJoinStream" => {
            let other = get!(known, a[1], Stream);
            let windows = JoinWindows::of(ms(a[2]))
                .after(ms(a[3]))
                .grace(ms(a[4]))
                .eager_in_grace();
            let joined = StreamJoined::with(Str, Str, Str);
            let joined = if a[5] == "-" {
                joined
            } else {
                joined.name(a[5])
            };
            Part::Stream(match operator {
                "joinStream" => stream().join_stream(other, windows, joined, |_, left, right| {
                    join(Some(left), Some(right))
                }),
                "leftJoinStream" => {
                    stream().left_join_stream(other, windows, joined, |_, left, right| {
                        join(Some(left), right)
                    })
                }
                _ => stream()
                    .outer_join_stream(other, windows, joined, |_, left, right| join(left, right)),
            })
        }
        "process" => {
            let store = Store::new(a[1], Str, Str);
            builder.add_store(&store);
            let clock = if a[2] == "wall" {
                Clock::WallTime
            } else {
                Clock::StreamTime
            };
            let interval = ms(a[3]);
            Part::Stream(stream().process(&[a[1]], move || Sums {
                store: store.clone(),
                clock,
                interval,
            }))
        }
        other => panic!("no statement {other}"),
    };
    parts_by_name.insert(name.to_owned(), made);
}
