//! Values that stay decoded give the results of those that do not, with fewer calls of their
//! serdes.
use mainstem_streams::{
    BoxError, Bytes, Decision, ErrorPolicy, Hopping, InputRecord, OutputRecord, Part,
    SessionWindows, Task, TaskOptions, TopicPartition, Windowed,
    prelude::*,
    serde::{Serde, Str},
};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

/// Counts its calls.
#[derive(Clone)]
struct Texts {
    stays_decoded: bool,
    calls: Arc<AtomicUsize>,
}

impl Serde<String> for Texts {
    fn serialize(&self, topic: &str, value: &String) -> Result<Bytes, BoxError> {
        self.calls.fetch_add(1, Relaxed);
        Str.serialize(topic, value)
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<String, BoxError> {
        self.calls.fetch_add(1, Relaxed);
        Str.deserialize(topic, bytes)
    }

    fn size_in_memory(&self) -> Option<fn(&String) -> usize> {
        self.stays_decoded.then_some(String::len)
    }
}

type Stream = KStream<String, String>;
type Build = fn(&StreamsBuilder, &Stream, Materialized<String, String>) -> Stream;

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Its result depends on the order of the records.
#[expect(clippy::ptr_arg, reason = "the signature is that of an aggregator")]
fn add(_: &String, value: &String, all: String) -> String {
    all + value
}

fn flat(table: &KTable<Windowed<String>, String>) -> Stream {
    table.to_stream().flat_map_records(|record| {
        let key = record.key.as_ref().map(|key| format!("{key:?}"));
        vec![record.with_key(key)]
    })
}

/// Returns the records of each commit, and the number of calls of the store's serde.
fn run(build: Build, stays_decoded: bool) -> (Vec<Vec<OutputRecord>>, usize) {
    let builder = StreamsBuilder::new();
    let texts = Texts {
        stays_decoded,
        calls: Arc::default(),
    };
    let store = Materialized::named("store").keys(Str).values(texts.clone());
    build(
        &builder,
        &builder.stream("in", Consumed::with(Str, Str)),
        store,
    )
    .to("out", Produced::with(Str, Str));

    let options = TaskOptions {
        caches: true,
        errors: ErrorPolicy::always(Decision::Skip),
        ..TaskOptions::new("app")
    };
    let mut task = Task::open(&builder.build().unwrap(), Part::Whole, 0, options).unwrap();
    let mut commits = Vec::new();
    let mut outputs = Vec::new();
    let mut random = 1_u64;

    for offset in 0..3000 {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        let key = (random >> 60) % 5;
        let delay = ((random >> 32) % 60).cast_signed();
        let value = (offset % 97 != 0).then(|| Bytes::from(format!("{}", offset % 10)));
        let key = Some(Bytes::from(key.to_string()));
        let record = InputRecord {
            offset,
            timestamp: 100 + 2 * offset - delay,
            key,
            value,
            ..InputRecord::default()
        };

        let table = TopicPartition::new("table", 0);
        let at = if random.is_multiple_of(11) && task.reads(&table) {
            table
        } else {
            TopicPartition::new("in", 0)
        };
        task.offer(&at, vec![record]).unwrap();
        task.step(0, 10, &mut outputs).unwrap();

        if offset % 200 == 199 {
            assert!(task.uncommitted() > 0 && task.uncommitted_bytes() > 0);
            let mut commit = task.prepare_commit().unwrap();
            outputs.append(&mut commit.records);
            commits.push(std::mem::take(&mut outputs));
            task.committed(commit, &BTreeMap::new()).unwrap();
            assert_eq!((task.uncommitted(), task.uncommitted_bytes()), (0, 0));
        }
    }
    (commits, texts.calls.load(Relaxed))
}

#[track_caller]
fn check(build: Build, normalize: fn(&mut Vec<OutputRecord>)) {
    let [(mut expected, before), (mut found, after)] =
        [false, true].map(|stays_decoded| run(build, stays_decoded));
    expected.iter_mut().chain(&mut found).for_each(normalize);
    assert!(expected.iter().all(|records| !records.is_empty()));
    assert_eq!(found, expected);
    assert!(after < before / 10 * 7, "{after} calls instead of {before}");
}

#[test]
fn aggregates_by_key() {
    check(
        |_, stream, store| {
            stream
                .group_by_key(Grouped::with(Str, Str))
                .aggregate(String::new, add, store)
                .to_stream()
        },
        |_| {},
    );
}

#[test]
fn hopping_windows_with_late_records() {
    let build: Build = |_, stream, store| {
        let windows = Hopping::of(ms(100), ms(20)).grace(ms(10));
        flat(
            &stream
                .group_by_key(Grouped::with(Str, Str))
                .windowed_by(windows)
                .aggregate(String::new, add, store),
        )
    };
    check(build, |_| {});
}

#[test]
fn aggregates_that_change_in_place() {
    fn windows(stream: &Stream) -> mainstem_streams::WindowedStream<String, String> {
        stream
            .group_by_key(Grouped::with(Str, Str))
            .windowed_by(Hopping::of(ms(100), ms(20)).grace(ms(10)))
    }
    let pairs: [[Build; 2]; 2] = [
        [
            |_, stream, store| {
                stream
                    .group_by_key(Grouped::with(Str, Str))
                    .aggregate(String::new, add, store)
                    .to_stream()
            },
            |_, stream, store| {
                let groups = stream.group_by_key(Grouped::with(Str, Str));
                groups
                    .aggregate_in_place(String::new, |_, value, all| all.push_str(value), store)
                    .to_stream()
            },
        ],
        [
            |_, stream, store| flat(&windows(stream).aggregate(String::new, add, store)),
            |_, stream, store| {
                flat(&windows(stream).aggregate_in_place(
                    String::new,
                    |_, value, all| all.push_str(value),
                    store,
                ))
            },
        ],
    ];

    for [by_value, in_place] in pairs {
        assert_eq!(run(in_place, true).0, run(by_value, false).0);
    }
}

#[test]
fn a_policy_without_copies_still_knows_the_offset_of_a_failed_result() {
    let builder = StreamsBuilder::new();
    let (sender, failures) = std::sync::mpsc::channel();
    let counts = builder
        .stream("in", Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str));
    counts
        .count(Materialized::named("store"))
        .to_stream()
        .try_map_values(|_, _| Err::<String, _>("refused"));

    let errors = ErrorPolicy::new(move |failed| {
        sender
            .send(
                failed
                    .record
                    .map(|record| (record.offset, record.value.clone())),
            )
            .unwrap();
        Decision::Skip
    });

    let options = TaskOptions {
        caches: true,
        errors: errors.without_copies(),
        ..TaskOptions::new("app")
    };
    let mut task = Task::open(&builder.build().unwrap(), Part::Whole, 0, options).unwrap();
    let record = |offset| InputRecord {
        offset,
        key: Some("a".into()),
        value: Some("b".into()),
        ..InputRecord::default()
    };
    task.offer(&TopicPartition::new("in", 0), vec![record(6), record(7)])
        .unwrap();
    task.step(0, 10, &mut Vec::new()).unwrap();
    task.prepare_commit().unwrap();
    assert_eq!(failures.try_iter().collect::<Vec<_>>(), [Some((7, None))]);
}

#[test]
fn sessions_that_grow_and_merge() {
    let build: Build = |_, stream, store| {
        let sessions = stream
            .group_by_key(Grouped::with(Str, Str))
            .windowed_by(SessionWindows::of(ms(25)).grace(ms(20)));
        flat(&sessions.aggregate(String::new, add, |_, left, right| left + &right, store))
    };

    // The tombstones of a commit come before its other records. Those in a changelog have the time
    // of their cause.
    check(build, |records| {
        records
            .iter_mut()
            .filter(|record| record.value.is_none())
            .for_each(|record| record.timestamp = 0);
        records.sort_by_key(|record| {
            (
                record.topic.clone(),
                record.value.is_none().then(|| record.key.clone()),
            )
        });
    });
}

#[test]
fn lookups_in_a_table_that_changes() {
    let build: Build = |builder, stream, store| {
        let table = builder.table("table", Consumed::with(Str, Str), store);
        stream.left_join(&table, Joined::with(Str, Str), |_, value, found| {
            format!("{value} {found:?}")
        })
    };
    check(build, |_| {});
}

#[test]
fn a_record_whose_time_is_in_its_value_is_decoded_once() {
    let builder = StreamsBuilder::new();
    let texts = Texts {
        stays_decoded: false,
        calls: Arc::default(),
    };
    let time =
        |record: &Record<_, Option<String>>, _| record.value.as_ref().unwrap().parse().unwrap();
    builder
        .stream(
            "in",
            Consumed::with(Str, texts.clone()).decoded_timestamps(time),
        )
        .to("out", Produced::with(Str, Str));

    let mut task = Task::open(
        &builder.build().unwrap(),
        Part::Whole,
        0,
        TaskOptions::new("app"),
    )
    .unwrap();

    let record = |time: &'static str| InputRecord {
        value: Some(Bytes::from(time)),
        ..InputRecord::default()
    };
    task.offer(
        &TopicPartition::new("in", 0),
        ["5", "-1", "7", "6", "9"].map(record).into(),
    )
    .unwrap();

    let mut outputs = Vec::new();
    while task.waiting() > 0 {
        task.step(0, 3, &mut outputs).unwrap();
    }

    let found: Vec<_> = outputs
        .iter()
        .map(|record| (record.timestamp, record.value.clone().unwrap()))
        .collect();
    assert_eq!(
        found,
        [5, 7, 6, 9].map(|time| (time, Bytes::from(time.to_string())))
    );
    assert_eq!(texts.calls.load(Relaxed), 5);
}

#[test]
fn slices_give_the_records_of_whole_windows_in_the_same_order() {
    static COMBINED: AtomicUsize = AtomicUsize::new(0);
    fn build<const SIZE: u64, const ADVANCE: u64>(
        _: &StreamsBuilder,
        stream: &Stream,
        store: Materialized<String, String>,
    ) -> Stream {
        let windows = Hopping::of(ms(SIZE), ms(ADVANCE)).grace(ms(10));
        let combine = |all: &mut String, later: &String| {
            COMBINED.fetch_add(1, Relaxed);
            all.push_str(later);
        };
        let windows = stream
            .group_by_key(Grouped::with(Str, Str))
            .windowed_by(windows);
        flat(&windows.aggregate_in_slices(
            String::new,
            |_, value, all| all.push_str(value),
            combine,
            store,
        ))
    }

    let builds: [Build; 4] = [
        build::<100, 20>,
        build::<900, 300>,
        build::<250, 170>,
        build::<30, 20>,
    ];

    for build in builds {
        let expected = run(build, false).0;
        assert_eq!(COMBINED.load(Relaxed), 0);
        assert_eq!(run(build, true).0, expected);
        assert!(COMBINED.swap(0, Relaxed) > 50);
    }
}

#[test]
fn sessions_that_grow_in_place() {
    fn build<const GAP: u64, const IN_PLACE: bool>(
        _: &StreamsBuilder,
        stream: &Stream,
        store: Materialized<String, String>,
    ) -> Stream {
        let windows = SessionWindows::of(ms(GAP)).grace(ms(10));
        let windows = if GAP < 10 {
            windows.never_reopen()
        } else {
            windows
        };
        let sessions = stream
            .group_by_key(Grouped::with(Str, Str))
            .windowed_by(windows);
        let merge = |_: &String, left: String, right: String| left + &right;
        flat(&if IN_PLACE {
            sessions.aggregate_in_place(
                String::new,
                |_, value, all| all.push_str(value),
                merge,
                store,
            )
        } else {
            sessions.aggregate(String::new, add, merge, store)
        })
    }
    assert_eq!(
        run(build::<8, true>, true).0,
        run(build::<8, false>, true).0
    );
    assert_eq!(
        run(build::<25, true>, true).0,
        run(build::<25, false>, true).0
    );
}

#[test]
fn results_that_are_flushed_together_each_keep_their_input_record() {
    let builder = StreamsBuilder::new();
    let counts = builder
        .stream("in", Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str));
    let results = counts
        .count(Materialized::named("store"))
        .to_stream()
        .try_map_records(|record, context| {
            let offset = context
                .origin
                .map(|(_, offset)| offset)
                .filter(|offset| offset % 7 != 0)
                .ok_or("refused")?;
            Ok(record.with_value(Some(offset.to_string())))
        });
    results.to("out", Produced::with(Str, Str));

    let errors = ErrorPolicy::always(Decision::DeadLetter("dead".into()));
    let options = TaskOptions {
        caches: true,
        errors,
        ..TaskOptions::new("app")
    };
    let mut task = Task::open(&builder.build().unwrap(), Part::Whole, 0, options).unwrap();
    let text = |offset: i64| Some(Bytes::from(offset.to_string()));
    let record = |offset| InputRecord {
        offset,
        key: text(offset),
        value: text(offset),
        ..InputRecord::default()
    };
    task.offer(
        &TopicPartition::new("in", 0),
        (0..300).map(record).collect(),
    )
    .unwrap();

    let mut outputs = Vec::new();
    task.step(0, 300, &mut outputs).unwrap();
    task.drain(
        0,
        Some(Instant::now() + Duration::from_secs(3600)),
        &mut outputs,
    )
    .unwrap();

    for (topic, is_refused) in [("out", false), ("dead", true)] {
        let found = outputs
            .iter()
            .filter(|it| &*it.topic == topic)
            .map(|it| (it.key.clone(), it.value.clone()));
        let expected = (0..300)
            .filter(|offset| (offset % 7 == 0) == is_refused)
            .map(|it| (text(it), text(it)));
        assert_eq!(found.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
    }
}
