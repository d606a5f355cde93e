//! What does not fit, and records that nobody can process.
use crate::{Place, last, wait_for};
use mainstem_streams::{
    Application, BoxError, Config, Decision, Error, ErrorPolicy, JoinWindows, State, Status,
    StreamJoined, Topology,
    backend::{Backend, Entry, Memory, Order, Snapshot, WriteBatch},
    prelude::*,
    serde::{I64, Str},
};
use std::{
    io,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

async fn start_error(place: &Place, topology: &Topology) -> String {
    let started = Application::start(topology, place.config("app")).await;
    started
        .expect_err("the application cannot start")
        .to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_that_do_not_fit_are_named_at_the_start() {
    let place = Place::new().await;
    let error = start_error(&place, &place.word_count()).await;
    assert!(
        error.contains("the input topic `lines` does not exist"),
        "{error}"
    );

    place.create("left", 2).await;
    place.create("right", 3).await;
    let builder = StreamsBuilder::new();
    let read = |topic| builder.stream(topic, Consumed::with(Str, Str));
    let windows = JoinWindows::of(Duration::from_secs(1));
    let joined = StreamJoined::with(Str, Str, Str).name("both");
    read("left").join_stream(&read("right"), windows, joined, |_, left, _| left.clone());
    let error = start_error(&place, &builder.build().unwrap()).await;
    assert!(error.contains("`left` has 2, `right` has 3"), "{error}");
}

fn numbers() -> Topology {
    let builder = StreamsBuilder::new();
    builder
        .stream("in", Consumed::with(Str, I64))
        .to("out", Produced::with(Str, I64));
    builder.build().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_cannot_be_read_stops_the_application_or_goes_to_the_dead_letters() {
    let place = Place::new().await;
    for topic in ["in", "out", "dead"] {
        place.create(topic, 1).await;
    }
    place
        .send(
            "in",
            [
                ("a".into(), "no number".into()),
                ("b".into(), "12345678".into()),
            ],
        )
        .await;

    let failing = crate::start(&numbers(), place.config("failing"), &[]).await;
    let error = failing
        .run_until(std::future::pending::<()>())
        .await
        .unwrap_err();
    assert!(
        matches!(&error, Error::Record { place, .. } if place == "in-0 at offset 0"),
        "{error}"
    );
    assert!(place.read("out").await.is_empty());

    let errors = ErrorPolicy::always(Decision::DeadLetter("dead".into()));
    let config = Config {
        errors,
        ..place.config("going-on")
    };
    let going_on = crate::start(&numbers(), config, &[]).await;
    place
        .read_until("out", |records| {
            records == [("b".to_owned(), "12345678".to_owned())]
        })
        .await;
    place
        .read_until("dead", |records| {
            records == [("a".to_owned(), "no number".to_owned())]
        })
        .await;
    wait_for("the status", || {
        (going_on.status() == Status::Running).then_some(())
    })
    .await;
    going_on.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_function_that_panics_stops_the_application_and_names_the_record() {
    let place = Place::new().await;
    place.create("in", 1).await;
    place.create("out", 1).await;
    let builder = StreamsBuilder::new();
    builder
        .stream("in", Consumed::with(Str, Str))
        .map_values(|_, text| text.parse::<u32>().expect("a number").to_string())
        .to("out", Produced::with(Str, Str));

    let topology = builder.build().unwrap();
    place
        .send(
            "in",
            ["1", "two"].map(|text| ("a".to_owned(), text.to_owned())),
        )
        .await;

    // The second start fails at the same record.
    for _ in 0..2 {
        let application = crate::start(&topology, place.config("app"), &[]).await;
        let error = application
            .run_until(std::future::pending::<()>())
            .await
            .unwrap_err();
        let Error::Record { place, source, .. } = &error else {
            panic!("{error}")
        };
        assert_eq!(place, "in-0 at offset 1");
        assert!(source.to_string().contains("a number"), "{source}");
    }

    let errors = ErrorPolicy::always(Decision::Skip);
    let going_on = crate::start(
        &topology,
        Config {
            errors,
            ..place.config("app")
        },
        &[],
    )
    .await;
    place
        .read_until("out", |records| last(records, "a") == Some("1"))
        .await;
    going_on.stop().await.unwrap();
}

/// A disk with room for a few writes.
#[derive(Debug)]
struct SmallDisk {
    memory: Memory,
    room: AtomicUsize,
}

impl Backend for SmallDisk {
    fn get(&self, key: &[u8]) -> Result<Option<client::Bytes>, BoxError> {
        self.memory.get(key)
    }

    fn scan(
        &self,
        from: client::Bytes,
        to: client::Bytes,
        order: Order,
    ) -> Box<dyn Iterator<Item = Entry> + '_> {
        self.memory.scan(from, to, order)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), BoxError> {
        let took = self
            .room
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |room| {
                room.checked_sub(1)
            });
        took.map_err(|_| io::Error::from(io::ErrorKind::StorageFull))?;
        self.memory.write(batch)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.memory.snapshot()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_stops_the_instance_and_another_one_goes_on() {
    let place = Place::new().await;
    place.create("lines", 1).await;
    place.create("counts", 1).await;
    let state = State::new(SmallDisk {
        memory: Memory::default(),
        room: AtomicUsize::new(6),
    });
    let config = Config {
        state,
        ..place.config("app")
    };
    let full = crate::start(&place.word_count(), config, &[]).await;
    let mut sent = 0;
    let failed = full.run_until(std::future::pending::<()>());
    tokio::pin!(failed);
    let error = loop {
        place
            .send("lines", [(String::new(), "word".to_owned())])
            .await;
        sent += 1;
        let soon = Duration::from_millis(150);
        if let Ok(ended) = tokio::time::timeout(soon, &mut failed).await {
            break ended.unwrap_err();
        }
    };
    let Error::State(source) = &error else {
        panic!("{error}")
    };
    assert_eq!(
        source.to_string(),
        io::Error::from(io::ErrorKind::StorageFull).to_string()
    );

    let other = crate::start(&place.word_count(), place.config("app"), &[]).await;
    place
        .send("lines", [(String::new(), "word".to_owned())])
        .await;
    // The disk can also fill up while a task opens. Another task then repeats what it has not
    // committed.
    let count = |counts: &[(String, String)]| {
        last(counts, "word").map(|count| count.parse::<u32>().unwrap())
    };
    place
        .read_until("counts", |counts| count(counts) > Some(sent))
        .await;
    other.stop().await.unwrap();
}
