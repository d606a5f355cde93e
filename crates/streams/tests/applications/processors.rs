//! Processors and their stores, the limits of a step, partitioners, patterns and windows of
//! cogrouped streams.

use crate::{Place, rig::Rig};
use mainstem_streams::{
    BoxError, DropReason, Error, Partitioning, Processor, ProcessorContext, Progress, SessionStore,
    SessionWindows, SlidingWindows, StepLimit, Store, StreamRecord, TaskHost, TestDriver, Topology,
    Tumbling, Window, WindowStore,
    prelude::*,
    serde::{I64, Str},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

type Context<'a, 'b> = ProcessorContext<'a, 'b, String, String>;
type Text = Result<String, BoxError>;

const MINUTE: Duration = Duration::from_secs(60);

/// Calls a function with the key of each record, and forwards what it returns.
struct Script<F>(F);

impl<F: Fn(&mut Context<'_, '_>, String) -> Text + Send + 'static> Processor<String, String>
    for Script<F>
{
    type Key = String;
    type Value = String;

    fn process(
        &mut self,
        context: &mut Context<'_, '_>,
        record: StreamRecord<String, String>,
    ) -> Result<(), BoxError> {
        let text = (self.0)(context, record.key.clone().unwrap_or_default())?;
        context.forward(record.with_value(Some(text)))
    }
}

fn scripted(
    builder: StreamsBuilder,
    stores: &[&str],
    script: impl Fn(&mut Context<'_, '_>, String) -> Text + Clone + Send + Sync + 'static,
) -> Topology {
    let stream = builder.stream("in", Consumed::with(Str, Str));
    stream
        .process(stores, move || Script(script.clone()))
        .to("out", Produced::with(Str, Str));
    builder.build().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_processor_reads_the_values_of_tables() {
    let place = Place::new().await;
    for topic in ["in", "plain", "versioned", "global", "out"] {
        place.create(topic, 1).await;
    }

    for topic in ["plain", "versioned", "global"] {
        place
            .send(
                topic,
                ["Bergen", "Oslo"].map(|city| ("ann".to_owned(), city.to_owned())),
            )
            .await;
    }

    let builder = StreamsBuilder::new();
    builder.table(
        "plain",
        Consumed::with(Str, Str),
        Materialized::named("plain"),
    );
    builder.table(
        "versioned",
        Consumed::with(Str, Str),
        Materialized::named("versioned").versioned(MINUTE),
    );
    builder.global_table(
        "global",
        Consumed::with(Str, Str),
        Materialized::named("global"),
    );

    let topology = scripted(builder, &["plain", "versioned"], |context, key| {
        let mut found = Vec::new();
        for name in ["plain", "versioned", "global"] {
            found.extend(Store::new(name, Str, Str).get(context, &key)?);
        }
        for name in ["plain", "versioned"] {
            found.extend(
                Store::new(name, Str, Str)
                    .all(context)?
                    .into_iter()
                    .map(|(_, city)| city),
            );
        }
        Ok(found.join(" "))
    });

    // The question must be later than the rows.
    let sent = testkit::now_ms();
    crate::wait_for("a later time", || (testkit::now_ms() > sent).then_some(())).await;
    place.send("in", [("ann".to_owned(), String::new())]).await;

    let application = crate::start(&topology, place.config("app"), &[]).await;
    let records = place.read_until("out", |records| !records.is_empty()).await;
    assert_eq!(records[0].1, ["Oslo"; 5].join(" "));
    application.stop().await.unwrap();
}

#[test]
fn a_store_of_another_kind_is_an_error() {
    let builder = StreamsBuilder::new();
    let grouped = builder
        .stream("clicks", Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str));
    grouped
        .windowed_by(Tumbling::of(MINUTE))
        .count(Materialized::named("counts"));

    let topology = scripted(builder, &["counts"], |context, key| {
        Ok(match key.as_str() {
            "ann" => format!(
                "{:?}",
                WindowStore::new("counts", Str, I64, MINUTE).get(context, &key, 0)?
            ),
            _ => format!("{:?}", Store::new("counts", Str, I64).get(context, &key)?),
        })
    });

    let mut rig = Rig::new(&topology);
    rig.send("clicks", "ann", Some(""));
    rig.send("in", "ann", None);
    assert_eq!(rig.values("out"), ["Some(1)"]);
    rig.offer("in", "bob", None, 0);
    assert!(matches!(rig.run(), Err(Error::UnknownStore(_))));
}

#[test]
fn ranges_see_committed_and_uncommitted_entries_and_allow_deletions() {
    let builder = StreamsBuilder::new();
    let store = Store::new("numbers", Str, I64);
    builder.add_store(&store);
    let mut rig = Rig::new(&scripted(builder, &["numbers"], move |context, step| {
        let key = |number: i64| format!("{number:04}");
        let mut entries = match step.as_str() {
            "even" | "odd" => {
                for number in (i64::from(step == "odd")..1000).step_by(2) {
                    store.put(context, &key(number), Some(&number))?;
                }
                return Ok(step);
            }
            "range" => store.range(key(8)..key(11)),
            "back" => store.range(key(997)..).descending(),
            "prefix" => store.prefix("012"),
            _ => store.entries(),
        };

        let mut found = Vec::new();
        while let Some((key, number)) = entries.next(context)? {
            if step == "delete" && number > 1 {
                store.delete(context, &key)?;
            } else {
                found.push(number);
            }
        }
        Ok(format!("{found:?}"))
    }));
    rig.send("in", "even", None);
    rig.commit();
    for step in ["odd", "range", "back", "prefix", "delete", "all"] {
        rig.send("in", step, None);
    }

    let prefixed = format!("{:?}", Vec::from_iter(120..130));
    assert_eq!(
        rig.values("out")[2..],
        [
            "[8, 9, 10]",
            "[999, 998, 997]",
            &prefixed,
            "[0, 1]",
            "[0, 1]"
        ]
    );
}

#[test]
fn window_and_session_stores_find_times_and_forget_old_ones() {
    let builder = StreamsBuilder::new();
    let windows = WindowStore::new("w", Str, I64, MINUTE);
    let sessions = SessionStore::new("s", Str, I64, MINUTE);
    builder.add_window_store(&windows);
    builder.add_session_store(&sessions);

    let mut rig = Rig::new(&scripted(builder, &["w", "s"], move |context, time| {
        let key = "k".to_owned();
        let time = time.parse::<i64>()?;
        windows.put(context, &key, time, Some(&time))?;
        sessions.put(
            context,
            &key,
            Window {
                start: time,
                end: time + 5,
            },
            Some(&time),
        )?;

        let near = windows
            .windows_of(&key, time - 10..=time)
            .to_vec(context)?
            .len();
        let overlapping = sessions
            .sessions_of(&key, time - 5..=time)
            .to_vec(context)?
            .len();
        let all = (
            windows.windows(..).to_vec(context)?.len(),
            sessions.sessions(..).to_vec(context)?.len(),
        );
        Ok(format!("{near} {overlapping} {all:?}"))
    }));

    for time in ["0", "10", "20", "600000", "30"] {
        rig.send("in", time, None);
        if time == "10" {
            rig.commit();
        }
    }

    assert_eq!(
        rig.values("out"),
        [
            "1 1 (1, 1)",
            "2 2 (2, 2)",
            "2 2 (3, 3)",
            "1 1 (1, 1)",
            "0 0 (1, 1)"
        ]
    );
    assert_eq!(rig.task.take_drops(), [(DropReason::Late, 2)]);
    rig.offer("in", "-1", None, 0);
    assert!(matches!(rig.run(), Err(Error::Record { .. })));
}

#[test]
fn a_step_takes_many_records_of_a_processor_and_ends_at_its_limit() {
    let mut rig = Rig::new(&scripted(StreamsBuilder::new(), &[], |context, _| {
        Ok(context.stream_time().to_string())
    }));
    (0..100).for_each(|time| rig.offer("in", "k", None, time));

    let mut advance = |limit| {
        (
            rig.task.advance(0, limit, &mut rig.written).unwrap(),
            rig.task.waiting(),
        )
    };
    let all = StepLimit::records(1000);
    assert_eq!(advance(StepLimit::records(0)), (Progress::Again, 100));
    assert_eq!(advance(all.until(Instant::now())), (Progress::Again, 99));
    assert_eq!(advance(StepLimit::records(9)), (Progress::Again, 90));
    assert_eq!(advance(all.up_to(49)), (Progress::Again, 50));

    let mut small = all;
    small.result_bytes = Some(1);
    assert_eq!(advance(small), (Progress::Again, 49));
    assert_eq!(advance(all), (Progress::NeedsInput { until: None }, 0));
    assert_eq!(
        rig.values("out"),
        Vec::from_iter((0..100).map(|time| time.to_string()))
    );
}

#[tokio::test]
async fn a_flush_ends_at_its_deadline_and_an_interrupt_before_the_next_call() {
    let calls = Arc::new(AtomicUsize::new(0));
    let interrupt = Arc::new(AtomicBool::new(false));
    let builder = StreamsBuilder::new();
    let grouped = builder
        .stream("in", Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str));
    let counted = Arc::clone(&calls);
    let flag = Arc::clone(&interrupt);
    grouped
        .count(Materialized::named("counts"))
        .to_stream()
        .for_each(move |_, _| {
            flag.store(
                counted.fetch_add(1, Ordering::Relaxed) == 4,
                Ordering::Relaxed,
            );
        });

    let mut rig = Rig::new(&builder.build().unwrap());
    rig.task.attach(
        TaskHost::new(tokio::runtime::Handle::current(), Arc::default()).interrupt(interrupt),
    );
    (0..100).for_each(|key| rig.send("in", &key.to_string(), Some("")));
    while calls.load(Ordering::Relaxed) == 0 {
        assert_eq!(
            rig.task
                .drain(0, Some(Instant::now()), &mut rig.written)
                .unwrap(),
            Progress::Again
        );
    }

    assert_eq!(calls.load(Ordering::Relaxed), 1);
    assert!(rig.task.drain(0, None, &mut rig.written).is_err());
    assert_eq!(calls.load(Ordering::Relaxed), 5);
}

fn partitioned() -> Topology {
    let builder = StreamsBuilder::new();
    let from_the_end = |record: &StreamRecord<String, String>, partitions: u32| {
        partitions
            - record
                .value
                .as_ref()
                .map_or(0, |value| value.parse().unwrap())
    };
    builder
        .stream("in", Consumed::with(Str, Str))
        .to("out", Produced::with(Str, Str).partitioner(from_the_end));
    builder.build().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partitioner_knows_the_partitions_of_its_topic() {
    let mut driver = TestDriver::new(&partitioned()).unwrap();
    driver.input("in", Str, Str).send("k", "1", 0).unwrap();
    assert_eq!(driver.take("out")[0].partition, Partitioning::To(0));
    assert!(matches!(
        driver.input("in", Str, Str).send("k", "0", 0),
        Err(Error::Record { .. })
    ));

    let place = Place::new().await;
    place.create("in", 1).await;
    place.create("out", 5).await;
    place
        .send(
            "in",
            (1..=5).map(|number| ("k".to_owned(), number.to_string())),
        )
        .await;
    let application = crate::start(&partitioned(), place.config("app"), &[]).await;
    place.read_until("out", |records| records.len() == 5).await;
    application.stop().await.unwrap();
    let mut consumer = client::Consumer::new(&place.cluster, Default::default());
    let start = client::consumer::Start::Earliest;
    let end = client::consumer::End::Latest;
    consumer
        .assign_topic("out", &[3], start, end)
        .await
        .unwrap();
    assert_eq!(consumer.next().await.unwrap().unwrap().value.unwrap(), "2");
}

#[test]
fn a_pattern_matches_whole_names_and_none_of_the_applications_own() {
    let build = |pattern| {
        let builder = StreamsBuilder::new();
        let grouped = builder
            .stream_matching(pattern, Consumed::with(Str, Str))
            .group_by_key(Grouped::with(Str, Str));
        grouped.count(Materialized::named("counts"));
        builder.stream("named", Consumed::with(Str, Str));
        builder.build()
    };

    let topics = ["a", "ab", "ba", "__a", "app-counts-changelog", "named"].map(Arc::<str>::from);
    let sources = |pattern| {
        Ok::<_, Error>(
            build(pattern)?
                .matching("app", &topics)?
                .subtopologies("app")
                .remove(0)
                .sources,
        )
    };
    assert_eq!(sources("_*a.*").unwrap(), topics[..2]);
    assert!(sources("c").unwrap().is_empty());
    assert!(
        sources(".*")
            .unwrap_err()
            .to_string()
            .contains("two sources read the topic `named`")
    );
    assert!(
        build("(")
            .unwrap_err()
            .to_string()
            .contains("the topic pattern `(` is not valid")
    );
}

#[test]
fn cogrouped_streams_share_their_windows() {
    for (kind, expected) in [
        (0, ["0 ab", "60000 c"].as_slice()),
        (1, &["0 ab", "1001 b", "40000 c"]),
        (2, &["1000 ab", "100000 c"]),
    ] {
        let builder = StreamsBuilder::new();
        let read = |topic| {
            builder
                .stream(topic, Consumed::with(Str, Str))
                .group_by_key(Grouped::with(Str, Str))
        };
        let add = |_: &String, value: &String, all: String| all + value;
        let both = read("x").cogroup(add).cogroup(&read("y"), add);
        let store = Materialized::named("all").values(Str);
        let table = match kind {
            0 => both
                .windowed_by(Tumbling::of(MINUTE))
                .aggregate(String::new, store),
            1 => both
                .windowed_by(SlidingWindows::of(MINUTE))
                .aggregate(String::new, store),
            _ => both.windowed_by(SessionWindows::of(MINUTE)).aggregate(
                String::new,
                |_, one, other| one + &other,
                store,
            ),
        };

        let rows = table
            .to_stream()
            .flat_map(|key, all| Some((String::new(), format!("{} {all}", key?.window.start))));
        rows.to("out", Produced::with(Str, Str));

        let mut rig = Rig::new(&builder.build().unwrap());
        for (topic, value, time) in [("x", "a", 1_000), ("y", "b", 2_000), ("x", "c", 100_000)] {
            rig.offer(topic, "k", Some(value), time);
        }

        rig.finish();
        let mut found = rig.values("out");
        found.sort_by_key(|row| row.split(' ').next().unwrap().parse::<i64>().unwrap());
        assert_eq!(found, expected, "kind {kind}");
    }
}
