//! A backlog gives the same results as records that come one by one, however far time jumps between
//! two commits.

use bytes::Bytes;
use mainstem_streams::{
    Hopping, InputRecord, JoinWindows, KTable, OutputRecord, Part, SessionWindows, SlidingWindows,
    Step, StreamJoined, Task, TaskOptions, Topology, Tumbling, Windowed, WindowedStream,
    prelude::*,
    serde::{DynSerde, I64, SessionWindowed, Str, TimeWindowed},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

const MINUTE: Duration = Duration::from_secs(60);
const GRACE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Windows {
    Tumbling,
    Hopping,
    Sliding,
    Sessions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Results {
    /// Every change. Caches leave some out, but not the last one of a window.
    Changes,
    /// The last changes of two tables that are joined.
    Joined,
    OnClose,
    Suppressed,
}

/// Counts the records of a topic in windows.
fn counts(
    builder: &StreamsBuilder,
    topic: &str,
    windows: Windows,
    on_close: bool,
) -> KTable<Windowed<String>, i64> {
    let grouped = builder
        .stream(topic, Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str));
    let store = Materialized::named(format!("{topic}-counts"));
    let fixed = |windows: WindowedStream<String, String>| {
        if on_close {
            windows.emit_on_close()
        } else {
            windows
        }
    };

    match windows {
        Windows::Tumbling => {
            fixed(grouped.windowed_by(Tumbling::of(MINUTE).grace(GRACE))).count(store)
        }
        Windows::Hopping => {
            fixed(grouped.windowed_by(Hopping::of(MINUTE, MINUTE / 3).grace(GRACE))).count(store)
        }
        Windows::Sliding => {
            fixed(grouped.windowed_by(SlidingWindows::of(MINUTE).grace(GRACE))).count(store)
        }
        Windows::Sessions => {
            let sessions = grouped.windowed_by(SessionWindows::of(MINUTE / 2).grace(GRACE));
            if on_close {
                sessions.emit_on_close()
            } else {
                sessions
            }
            .count(store)
        }
    }
}

fn windowed(windows: Windows, results: Results) -> Topology {
    let builder = StreamsBuilder::new();
    let clicks = counts(&builder, "clicks", windows, results == Results::OnClose);
    let table = match results {
        Results::Changes | Results::OnClose => clicks,
        Results::Suppressed => clicks.suppress_until_close("final"),
        Results::Joined => clicks.join(
            &counts(&builder, "views", windows, false),
            |clicks, views| clicks * 1000 + views,
        ),
    };

    let keys: DynSerde<Windowed<String>> = match windows {
        Windows::Sessions => Arc::new(SessionWindowed::new(Str)),
        _ => Arc::new(TimeWindowed::new(Str, MINUTE)),
    };
    table.to_stream().to("out", Produced::with(keys, I64));
    builder.build().unwrap()
}

/// Numbers by chance, the same for the same seed.
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }
}

type Inputs = BTreeMap<&'static str, Vec<InputRecord>>;

/// Records of a few keys. Most follow each other closely, some are late, and now and then nothing
/// comes for a long time. The last ones close all windows before them.
fn inputs(dice: &mut Dice, count: usize) -> Inputs {
    let mut inputs = Inputs::new();
    let mut add = |topic, time: u64, key: String| {
        let records = inputs.entry(topic).or_default();
        records.push(InputRecord {
            offset: i64::try_from(records.len()).unwrap(),
            timestamp: i64::try_from(time).unwrap(),
            value: Some(Bytes::from(format!("{topic} {}", records.len()))),
            key: Some(Bytes::from(key)),
            ..InputRecord::default()
        });
    };

    let mut now = 0;
    for _ in 0..count {
        now += match dice.below(20) {
            0 => dice.below(200_000),
            1 if dice.below(10) == 0 => dice.below(200_000_000),
            _ => dice.below(2_000),
        };

        let late = if dice.below(4) == 0 {
            dice.below(4_000)
        } else {
            0
        };
        let topic = if dice.below(2) == 0 {
            "clicks"
        } else {
            "views"
        };
        add(
            topic,
            now.saturating_sub(late),
            format!("user-{}", dice.below(4)),
        );
    }

    for topic in ["clicks", "views"] {
        add(topic, now + 1_000_000_000, "end".to_owned());
    }
    inputs
}

/// How a task goes on until its next commit.
struct Pace {
    /// How many records there are in a step.
    limit: usize,
    steps: usize,
    /// Whether a new task takes over after the commit.
    ends: bool,
}

/// A task that has everything before it that was not committed.
fn open(topology: &Topology, inputs: &Inputs, options: &TaskOptions) -> Task {
    let mut task = Task::open(topology, Part::Whole, 0, options.clone()).unwrap();
    for (at, position) in task.positions() {
        let done = usize::try_from(position.unwrap_or(0)).unwrap();
        task.offer(&at, inputs[&*at.topic][done..].to_vec())
            .unwrap();
    }
    task
}

/// What a topology writes to `out`.
fn run(
    topology: &Topology,
    inputs: &Inputs,
    options: &TaskOptions,
    mut pace: impl FnMut() -> Pace,
) -> Vec<OutputRecord> {
    let mut task = open(topology, inputs, options);
    let mut written = Vec::new();
    while task.waiting() > 0 {
        let Pace { limit, steps, ends } = pace();
        for _ in 0..steps {
            if task.step(0, limit, &mut written).unwrap() != Step::Again {
                break;
            }
        }
        let mut commit = task.prepare_commit().unwrap();
        written.append(&mut commit.records);
        task.committed(commit, &BTreeMap::new()).unwrap();
        if ends {
            task = open(topology, inputs, options);
        }
    }

    written.retain(|record| &*record.topic == "out");
    written
}

type Entry = (Option<Bytes>, Option<Bytes>);

/// The last value of each key, without those that were deleted.
fn last_values(records: &[OutputRecord]) -> Vec<Entry> {
    let values: BTreeMap<_, _> = records
        .iter()
        .map(|record| (record.key.clone(), record.value.clone()))
        .collect();
    values
        .into_iter()
        .filter(|(_, value)| value.is_some())
        .collect()
}

fn sorted(records: &[OutputRecord]) -> Vec<Entry> {
    let mut entries: Vec<_> = records
        .iter()
        .map(|record| (record.key.clone(), record.value.clone()))
        .collect();
    entries.sort();
    entries
}

/// Compares a backlog in large and small steps with single records, each with a commit of its own.
#[track_caller]
fn compare(
    case: &str,
    topology: &Topology,
    dice: &mut Dice,
    entries: fn(&[OutputRecord]) -> Vec<Entry>,
) {
    let inputs = inputs(dice, 600);
    let one_by_one = TaskOptions {
        emit_interval: Duration::ZERO,
        ..TaskOptions::new("app")
    };
    let expected = entries(&run(topology, &inputs, &one_by_one, || Pace {
        limit: 1,
        steps: 1,
        ends: false,
    }));
    assert!(!expected.is_empty(), "{case}: no results");

    for caches in [false, true] {
        let options = TaskOptions {
            caches,
            ..TaskOptions::new("app")
        };
        let mut upto = |end| 1 + usize::try_from(dice.below(end)).unwrap();
        let pace = || Pace {
            limit: upto(50),
            steps: upto(50),
            ends: upto(4) == 1,
        };
        let found = entries(&run(topology, &inputs, &options, pace));
        let [missing, surplus] =
            [(&expected, &found), (&found, &expected)].map(|(these, others)| {
                let others: BTreeSet<_> = others.iter().collect();
                these.iter().filter(|entry| !others.contains(entry)).count()
            });
        assert!(
            found == expected,
            "{case}, caches {caches}: {missing} of {} results are missing, {surplus} of {} are \
             wrong",
            expected.len(),
            found.len()
        );
    }
}

#[test]
fn no_result_of_a_window_is_lost_in_a_backlog() {
    let mut dice = Dice(testkit::seed());
    for _ in 0..2 {
        for windows in [
            Windows::Tumbling,
            Windows::Hopping,
            Windows::Sliding,
            Windows::Sessions,
        ] {
            for results in [
                Results::Changes,
                Results::Joined,
                Results::OnClose,
                Results::Suppressed,
            ] {
                // Only these have the same windows in both tables.
                if results == Results::Joined
                    && !matches!(windows, Windows::Tumbling | Windows::Hopping)
                {
                    continue;
                }
                let entries = match results {
                    Results::Changes | Results::Joined => last_values,
                    Results::OnClose | Results::Suppressed => sorted,
                };
                let case = format!("{windows:?} {results:?}");
                compare(&case, &windowed(windows, results), &mut dice, entries);
            }
        }
    }
}

#[test]
fn no_record_without_a_partner_is_lost_in_a_backlog() {
    let mut dice = Dice(testkit::seed());
    let builder = StreamsBuilder::new();
    let read = |topic| builder.stream(topic, Consumed::with(Str, Str));
    let windows = JoinWindows::of(Duration::from_secs(2)).grace(GRACE);
    let joined = StreamJoined::with(Str, Str, Str).name("both");
    read("clicks")
        .outer_join_stream(&read("views"), windows, joined, |_, click, view| {
            format!("{click:?} {view:?}")
        })
        .to("out", Produced::with(Str, Str));
    let topology = builder.build().unwrap();
    for _ in 0..20 {
        compare("an outer join", &topology, &mut dice, sorted);
    }
}

/// Counts by hand, so that this does not depend on what the library says of single records.
#[test]
fn a_backlog_gives_each_closed_window_once() {
    let inputs = inputs(&mut Dice(testkit::seed()), 5_000);
    let minute = i64::try_from(MINUTE.as_millis()).unwrap();
    let mut expected: BTreeMap<(Bytes, i64), i64> = BTreeMap::new();
    let clicks = &inputs["clicks"];
    for click in clicks {
        *expected
            .entry((click.key.clone().unwrap(), click.timestamp / minute))
            .or_default() += 1;
    }

    let last = clicks.iter().map(|click| click.timestamp).max().unwrap();
    let closed = last - i64::try_from(GRACE.as_millis()).unwrap();
    expected.retain(|(_, window), _| (window + 1) * minute <= closed);
    let mut expected: Vec<i64> = expected.into_values().collect();
    expected.sort_unstable();
    for results in [Results::OnClose, Results::Suppressed] {
        let options = TaskOptions {
            caches: true,
            ..TaskOptions::new("app")
        };
        let written = run(
            &windowed(Windows::Tumbling, results),
            &inputs,
            &options,
            || Pace {
                limit: 1000,
                steps: 2,
                ends: false,
            },
        );

        let count = |record: &OutputRecord| {
            i64::from_be_bytes(record.value.as_deref().unwrap().try_into().unwrap())
        };
        let mut found: Vec<i64> = written.iter().map(count).collect();
        found.sort_unstable();
        assert_eq!(found, expected, "{results:?}");
    }
}
