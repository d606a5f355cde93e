//! Async calls: their order, their limits, their errors, and commits that wait for them.

use crate::{
    LIMIT, Place,
    rig::{Dice, Rig},
    wait_for,
};
use mainstem_streams::{
    AsyncProcessor, BoxError, Clock, Concurrency, Config, Decision, Error, ErrorPolicy, Guarantee,
    JoinWindows, Processor, ProcessorContext, Progress, Setup, StepLimit, StreamJoined,
    StreamRecord, TestDriver, Timer, Topology, Tumbling,
    prelude::*,
    serde::{Str, Unavailable},
};
use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::Semaphore;

type Stream = KStream<String, String>;
type Text = Result<String, BoxError>;

fn through(build: impl FnOnce(Stream) -> Stream) -> Topology {
    between(["in", "out"], build)
}

fn between([input, output]: [&str; 2], build: impl FnOnce(Stream) -> Stream) -> Topology {
    let builder = StreamsBuilder::new();
    build(builder.stream(input, Consumed::with(Str, Str))).to(output, Produced::with(Str, Str));
    builder.build().unwrap()
}

/// Tells the stream time with each record and each second.
struct Times;

impl Processor<String, String> for Times {
    type Key = String;
    type Value = String;

    fn init(&mut self, setup: &mut Setup<'_, '_>) {
        setup.schedule(Clock::StreamTime, Duration::from_secs(1));
    }

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, '_, String, String>,
        record: StreamRecord<String, String>,
    ) -> Result<(), BoxError> {
        let value = format!(
            "{:?} at {} from {:?}",
            record.value,
            context.stream_time(),
            context.origin()
        );
        context.forward(record.with_value(Some(value)))
    }

    fn punctuate(
        &mut self,
        context: &mut ProcessorContext<'_, '_, String, String>,
        _: Timer,
        time: i64,
    ) -> Result<(), BoxError> {
        context.forward(Record::new(None, Some(format!("timer at {time}")), time))
    }
}

/// Joins, windows and timers without any grace, behind and beside `map`.
fn sensitive(map: impl Fn(&Stream) -> Stream) -> Topology {
    let builder = StreamsBuilder::new();
    let read = |topic| builder.stream(topic, Consumed::with(Str, Str));
    let write = |stream: Stream, topic| stream.to(topic, Produced::with(Str, Str));
    let mapped = map(&read("a"));
    let second = Duration::from_secs(1);
    let table = builder.table("t", Consumed::with(Str, Str), Materialized::named("t"));
    let found = map(&mapped.left_join(&table, Joined::new(), |_, value, row| {
        format!("{value} {row:?}")
    }));
    let joined = StreamJoined::with(Str, Str, Str).name("both");
    let both = found.outer_join_stream(&read("b"), JoinWindows::of(second), joined, |_, a, b| {
        format!("{a:?} {b:?}")
    });
    write(both.clone(), "joined");
    write(both.process(&[], || Times), "times");

    let windows = mapped
        .merge(&read("b"))
        .group_by_key(Grouped::with(Str, Str))
        .windowed_by(Tumbling::of(second));
    let counts = windows.count(Materialized::named("counts")).to_stream();
    write(
        map(&counts.map(|window, count| (window.unwrap().key.clone(), count.to_string()))),
        "counts",
    );
    builder.build().unwrap()
}

#[test]
fn results_are_those_of_a_blocking_function_although_calls_end_in_any_order() {
    let blocking = sensitive(|stream| stream.map_values(|_, value| format!("{value}!")));
    let concurrent = sensitive(|stream| {
        stream.map_values_async(Concurrency::of(8), |_, value| async move {
            for _ in 0..value.bytes().map(usize::from).sum::<usize>() * 37 % 200 {
                tokio::task::yield_now().await;
            }
            Text::Ok(format!("{value}!"))
        })
    });

    for seed in 0..8 {
        let [blocking, concurrent] = [&blocking, &concurrent].map(|topology| {
            let mut rig = Rig::with(topology, seed % 2 == 0, ErrorPolicy::default());
            let mut dice = Dice(seed);
            for number in 0..300 {
                let topic = ["a", "a", "b", "t"][dice.below(4)];
                let key = dice.below(6).to_string();
                rig.offer(
                    topic,
                    &key,
                    Some(&number.to_string()),
                    number * 100 + dice.below(400) as i64,
                );
                if number % 100 == 99 {
                    rig.finish();
                }
            }
            rig
        });

        for topic in ["joined", "times", "counts"] {
            assert!(!blocking.records(topic).is_empty());
            assert_eq!(
                concurrent.records(topic),
                blocking.records(topic),
                "seed {seed}, {topic}"
            );
        }
        assert_eq!(concurrent.task.dropped(), blocking.task.dropped());
    }
}

#[test]
fn calls_of_a_key_run_one_after_the_other_and_all_within_the_limit() {
    let running = Arc::new(Mutex::new((BTreeSet::new(), Vec::new())));
    let shared = Arc::clone(&running);
    let mut rig = Rig::new(&through(|stream| {
        // One record makes more calls than may run.
        let many = stream
            .flat_map(|_, _| (0..100).map(|number| ((number % 7).to_string(), number.to_string())));
        many.map_values_async(Concurrency::of(3), move |key, value| {
            let running = Arc::clone(&shared);
            async move {
                {
                    let (keys, order) = &mut *running.lock().unwrap();
                    assert!(keys.insert(key.clone()) && keys.len() <= 3);
                    order.push(value.parse::<u32>()?);
                }
                tokio::task::yield_now().await;
                running.lock().unwrap().0.remove(&key);
                Text::Ok(value)
            }
        })
    }));
    rig.send("in", "k", Some(""));
    assert_eq!(
        rig.values("out"),
        Vec::from_iter((0..100).map(|number| number.to_string()))
    );

    let order = running.lock().unwrap().1.clone();
    assert!(
        (0..7).all(|key| order.iter().filter(|number| *number % 7 == key).is_sorted()),
        "{order:?}"
    );
}

/// Each call takes a permit of `gate`.
fn gated(
    topics: [&str; 2],
    concurrency: Concurrency,
    gate: &Arc<Semaphore>,
    started: &Arc<AtomicUsize>,
) -> Topology {
    let gate = Arc::clone(gate);
    let started = Arc::clone(started);
    between(topics, |stream| {
        stream.map_values_async(concurrency, move |_, value| {
            started.fetch_add(1, Ordering::Relaxed);
            let gate = Arc::clone(&gate);
            async move {
                gate.acquire().await?.forget();
                Text::Ok(value)
            }
        })
    })
}

#[test]
fn a_task_takes_no_input_beyond_the_limits_of_its_calls() {
    let many = Concurrency::of(100);
    let cases = [
        (Concurrency::of(4), 20, 4),
        (many.max_records(5), 20, 5),
        (many.max_bytes(25), 20, 3),
        // Until a call has ended, nobody knows how long a commit would wait for a queue behind one
        // key.
        (many, 1, 2),
        (Concurrency::of(6).overlapping_keys(), 1, 6),
    ];

    for (concurrency, keys, taken) in cases {
        let gate = Arc::new(Semaphore::new(0));
        let mut rig = Rig::new(&gated(["in", "out"], concurrency, &gate, &Arc::default()));
        for number in 0..20 {
            rig.offer(
                "in",
                &format!("{:02}", number % keys),
                Some("12345678"),
                number,
            );
        }

        let progress = rig
            .task
            .advance(0, StepLimit::records(1000), &mut rig.written)
            .unwrap();
        assert_eq!(progress, Progress::AwaitsCalls { until: None });
        assert_eq!(
            (rig.task.pending_calls(), rig.task.waiting()),
            (taken, 20 - taken),
            "{concurrency:?}"
        );
        assert_eq!(
            rig.task.drain(0, None, &mut rig.written).unwrap(),
            Progress::AwaitsCalls { until: None }
        );
        gate.add_permits(20);

        let commit = rig.task.prepare_commit().unwrap();
        assert_eq!(
            (commit.records.len(), commit.offsets[0].1),
            (taken, taken as i64)
        );
    }
}

#[tokio::test]
async fn errors_of_calls_go_to_the_policy_and_outages_do_not() {
    let topology = |timeout| {
        through(|stream| {
            stream.map_values_async(Concurrency::of(4).timeout(timeout), |_, value| async move {
                match value.as_str() {
                    "error" => Text::Err("refused".into()),
                    "panic" => panic!("a test"),
                    "away" => Err(Unavailable::new("away").into()),
                    "endless" => std::future::pending().await,
                    _ => Ok(value),
                }
            })
        })
    };

    let errors = ErrorPolicy::always(Decision::DeadLetter("dead".into()));
    let mut rig = Rig::with(&topology(LIMIT), true, errors.clone());
    for value in ["first", "error", "panic", "last"] {
        rig.offer("in", "k", Some(value), 0);
    }

    rig.finish();
    assert_eq!(rig.values("out"), ["first", "last"]);
    assert_eq!(rig.values("dead"), ["error", "panic"]);
    for value in ["away", "endless"] {
        let mut driver =
            TestDriver::with_errors(&topology(Duration::from_millis(10)), errors.clone()).unwrap();
        assert!(
            driver
                .input("in", Str, Str)
                .send("k", value, 0)
                .unwrap_err()
                .is_outage()
        );
    }

    let error = TestDriver::new(&topology(LIMIT))
        .unwrap()
        .input("in", Str, Str)
        .send("k", "error", 0)
        .unwrap_err();
    assert!(
        matches!(&error, Error::Record { place, .. } if place == "in-0 at offset 0"),
        "{error}"
    );
}

#[test]
fn the_siblings_treat_nulls_as_their_blocking_forms_do() {
    let one = Concurrency::of(1);
    let seen = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&seen);
    let mut rig = Rig::new(&through(|stream| {
        let same = stream.map_values_async(one, |_, value| async { Text::Ok(value) });
        same.to("same", Produced::with(Str, Str));
        same.for_each_async(one, move |_, _| {
            counted.fetch_add(1, Ordering::Relaxed);
            async { Ok::<_, BoxError>(()) }
        });
        same.flat_map_values_async(one, |_, value| async move {
            Ok::<_, BoxError>(Vec::from_iter(value.chars()))
        })
        .filter_async(
            one,
            |_, letter| async move { Ok::<_, BoxError>(letter != 'b') },
        )
        .map_async(one, |key, letter| async move {
            Ok::<_, BoxError>((letter.to_string(), key.unwrap_or_default()))
        })
    }));
    rig.send("in", "k", Some("abc"));
    rig.send("in", "k", None);
    assert_eq!(rig.values("same"), ["abc", "-"]);
    assert_eq!(
        rig.records("out"),
        ["a", "c"].map(|key| (key.to_owned(), Some("k".to_owned())))
    );
    assert_eq!(seen.load(Ordering::Relaxed), 1);

    let builder = StreamsBuilder::new();
    builder
        .stream("in", Consumed::with(Str, Str))
        .for_each_async(Concurrency::of(0), |_, _| async { Ok::<_, BoxError>(()) });
    assert!(
        builder
            .build()
            .unwrap_err()
            .to_string()
            .contains("must be above 0")
    );
}

struct Journal(Arc<Mutex<Vec<&'static str>>>);

impl AsyncProcessor<String, String> for Journal {
    type Key = String;
    type Value = String;

    async fn init(&self) -> Result<(), BoxError> {
        tokio::task::yield_now().await;
        self.0.lock().unwrap().push("init");
        Ok(())
    }

    async fn process(
        &self,
        record: StreamRecord<String, String>,
    ) -> Result<Vec<StreamRecord<String, String>>, BoxError> {
        self.0.lock().unwrap().push("process");
        Ok(vec![record])
    }

    async fn close(&self) {
        tokio::task::yield_now().await;
        self.0.lock().unwrap().push("close");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_async_processor_is_started_once_and_closed_by_a_stop() {
    let place = Place::new().await;
    for topic in ["in", "out"] {
        place.create(topic, 1).await;
    }

    place
        .send("in", ["a", "b"].map(|key| (key.to_owned(), String::new())))
        .await;
    let journal = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&journal);
    let topology = through(|stream| {
        stream.process_values_async(Concurrency::of(4), move || Journal(Arc::clone(&shared)))
    });
    let application = crate::start(&topology, place.config("app"), &[]).await;
    place.read_until("out", |records| records.len() == 2).await;
    application.stop().await.unwrap();
    wait_for("the end", || {
        (*journal.lock().unwrap() == ["init", "process", "process", "close"]).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_record_is_committed_before_its_call_has_ended() {
    end_while_calls_hang(&Place::new().await, Guarantee::AtLeastOnce).await;
}

/// Ends an instance without a commit while its calls hang, and lets another one do the rest.
pub(crate) async fn end_while_calls_hang(place: &Place, guarantee: Guarantee) {
    for topic in ["in", "out"] {
        place.create(topic, 1).await;
    }
    let numbers = || (0..200).map(|number| (number.to_string(), number.to_string()));
    place.send("in", numbers()).await;
    let input = place.name("in");
    let output = place.name("out");
    let started = Arc::new(AtomicUsize::new(0));
    let start = async |permits| {
        let gate = Arc::new(Semaphore::new(permits));
        let topology = gated([&input, &output], Concurrency::of(16), &gate, &started);
        crate::start(
            &topology,
            Config {
                guarantee,
                ..place.config("app")
            },
            &[],
        )
        .await
    };

    let first = start(50).await;
    wait_for("hanging calls", || {
        (started.load(Ordering::Relaxed) > 50).then_some(())
    })
    .await;
    drop(first);

    let second = start(10_000).await;
    let records = place
        .read_until("out", |records| {
            records.last().is_some_and(|(key, _)| key == "199")
        })
        .await;
    second.stop().await.unwrap();
    match guarantee {
        Guarantee::ExactlyOnce => assert_eq!(records, Vec::from_iter(numbers())),
        _ => assert_eq!(BTreeSet::from_iter(records), BTreeSet::from_iter(numbers())),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_calls_of_one_partition_make_no_record_late_behind_a_repartition() {
    const RECORDS: i64 = 600;
    let place = Place::new().await;
    place.create("in", 3).await;
    place.create("out", 1).await;

    let start = testkit::now_ms() / 1000 * 1000 - RECORDS * 1000;
    for number in 0..RECORDS {
        let key = number.to_string();
        let partition = (number % 3) as i32;
        let record = client::producer::Record {
            topic: "in",
            partition: Some(partition),
            key: Some(key.as_bytes()),
            value: Some(if partition == 0 { b"slow" } else { b"fast" }),
            timestamp: Some(start + number * 1000),
            ..Default::default()
        };
        place.producer.send(record).await.unwrap();
    }

    place.producer.flush().await.unwrap();
    let topology = through(|stream| {
        let moved = stream.map_async(Concurrency::of(16), |_, value| async move {
            if value == "slow" {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Ok::<_, BoxError>(("all".to_owned(), value))
        });
        let windows = moved
            .group_by_key(Grouped::with(Str, Str))
            .windowed_by(Tumbling::of(Duration::from_secs(1)));
        let counts = windows.count(Materialized::named("counts")).to_stream();
        counts.map(|key, count| (key.unwrap().window.start.to_string(), count.to_string()))
    });

    let application = crate::start(&topology, place.config("app"), &[]).await;
    let last = (start + (RECORDS - 1) * 1000).to_string();
    let records = place
        .read_until("out", |records| crate::last(records, &last).is_some())
        .await;
    application.stop().await.unwrap();
    assert_eq!(crate::table(&records).len(), RECORDS as usize);
}

#[tokio::test]
async fn a_call_that_always_times_out_goes_to_the_policy_after_its_attempts() {
    let short = Duration::from_millis(1);
    let concurrency = Concurrency::of(4)
        .timeout(short)
        .backoff(short, short)
        .max_attempts(3);
    let topology = through(|stream| {
        stream.map_values_async(concurrency, |_, value| async move {
            if value == "endless" {
                std::future::pending::<()>().await;
            }
            Text::Ok(value)
        })
    });
    let mut rig = Rig::with(
        &topology,
        true,
        ErrorPolicy::always(Decision::DeadLetter("dead".into())),
    );
    for value in ["endless", "last"] {
        rig.offer("in", "k", Some(value), 0);
    }

    rig.finish();
    assert_eq!(rig.values("dead"), ["endless"]);
    assert_eq!(rig.values("out"), ["last"]);
}
