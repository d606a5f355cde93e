//! State on disk that belongs to another past, has missed deletions, or was written by an earlier
//! version.
use crate::{Place, last, wait_for};
use bytes::Bytes;
use client::{
    Admin, TopicPartition,
    admin::{CommittedOffset, ConfigChange, IsolationLevel, NewPartitions, OffsetSpec, Resource},
    producer::Record,
};
use mainstem_streams::{
    Application, Config, Decision, ErrorPolicy, State, Topology, Tumbling,
    backend::{Backend as _, Disk, WriteBatch},
    prelude::*,
    serde::{I64, Str},
};
use std::{
    path::Path,
    time::{Duration, Instant},
};

const MEMORY: u64 = 16 << 20;

pub(crate) async fn start(place: &Place, topology: &Topology, folder: &Path) -> Application {
    let config = Config {
        state: State::on_disk(folder, MEMORY).unwrap(),
        ..place.config("app")
    };
    crate::start(topology, config, &[]).await
}

async fn send(place: &Place, topic: &str, timestamp: i64, records: &[(&str, Option<&[u8]>)]) {
    for (key, value) in records {
        let record = Record {
            topic,
            key: Some(key.as_bytes()),
            value: *value,
            timestamp: Some(timestamp),
            ..Record::default()
        };
        place.producer.send(record).await.unwrap();
    }
    place.producer.flush().await.unwrap();
}

/// Sends words, and returns their last results once each has had one.
async fn count(place: &Place, timestamp: i64, words: &[&str]) -> Vec<String> {
    let before = place.read("out").await.len();
    send(
        place,
        "in",
        timestamp,
        &words
            .iter()
            .map(|word| (*word, Some(&b"x"[..])))
            .collect::<Vec<_>>(),
    )
    .await;

    let out = place
        .read_until("out", |out| out.len() >= before + words.len())
        .await;
    words
        .iter()
        .map(|word| last(&out, word).unwrap().to_owned())
        .collect()
}

fn counts(store: Materialized<String, i64>) -> Topology {
    let builder = StreamsBuilder::new();
    let words = builder
        .stream("in", Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str));
    let counts = words.count(store.without_cache()).to_stream();
    counts
        .map_values(|_, count| count.to_string())
        .to("out", Produced::with(Str, Str));
    builder.build().unwrap()
}

fn counts_per_second(retention: Duration) -> Topology {
    let builder = StreamsBuilder::new();
    builder
        .stream("in", Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str))
        .windowed_by(Tumbling::of(Duration::from_secs(1)))
        .count(
            Materialized::named("counts")
                .without_cache()
                .retention(retention),
        )
        .to_stream()
        .flat_map(|window, count| Some((window?.key.clone(), count.to_string())))
        .to("out", Produced::with(Str, Str));
    builder.build().unwrap()
}

async fn place() -> (Place, Admin, tempfile::TempDir) {
    let place = Place::new().await;
    place.create("in", 1).await;
    place.create("out", 1).await;
    let admin = Admin::new(&place.cluster);
    (place, admin, tempfile::tempdir().unwrap())
}

pub(crate) fn restored(application: &Application) -> u64 {
    let metrics = application.metrics();
    let lines = metrics
        .lines()
        .filter(|line| line.starts_with("kafka_streams_stream_task_metrics_restore_total"));
    lines
        .map(|line| line.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap())
        .sum()
}

/// Deletes the group, the changelog and the records of the input.
async fn reset(admin: &Admin) {
    admin.delete_group("app").await.unwrap();
    admin.delete_topic("app-counts-changelog").await.unwrap();
    admin
        .delete_records(&[(TopicPartition::new("in", 0), -1)].into())
        .await
        .only()
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_from_before_a_reset_is_rebuilt() {
    // The windows would also be dropped as late if the folder's stream time stayed.
    for topology in [
        counts(Materialized::named("counts")),
        counts_per_second(Duration::from_secs(1)),
    ] {
        let (place, admin, old) = place().await;
        let now = testkit::now_ms();
        let application = start(&place, &topology, old.path()).await;
        assert_eq!(count(&place, now, &["a", "a", "a"]).await, ["3"; 3]);
        application.stop().await.unwrap();
        reset(&admin).await;

        let new = tempfile::tempdir().unwrap();
        let application = start(&place, &topology, new.path()).await;
        assert_eq!(
            count(&place, now - 60_000, &["b", "c", "c", "c", "c"]).await[0],
            "1"
        );
        application.stop().await.unwrap();

        let application = start(&place, &topology, old.path()).await;
        assert_eq!(
            count(&place, now - 60_000, &["a", "b", "c"]).await,
            ["1", "2", "5"]
        );
        application.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_without_a_changelog_does_not_count_its_input_twice_after_a_reset() {
    let (place, admin, folder) = place().await;
    let topology = counts(Materialized::named("counts").without_changelog());
    for expected in ["1", "2"] {
        let application = start(&place, &topology, folder.path()).await;
        assert_eq!(count(&place, testkit::now_ms(), &["a"]).await, [expected]);
        application.stop().await.unwrap();
    }
    admin.delete_group("app").await.unwrap();
    let application = start(&place, &topology, folder.path()).await;
    assert_eq!(
        last(&place.read_until("out", |out| out.len() == 4).await, "a"),
        Some("2")
    );
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn windows_are_found_after_their_retention_has_changed() {
    let (place, _, folder) = place().await;
    let now = testkit::now_ms();
    for (minutes, expected) in [(10, "1"), (60, "2")] {
        let application = start(
            &place,
            &counts_per_second(Duration::from_secs(minutes * 60)),
            folder.path(),
        )
        .await;
        assert_eq!(count(&place, now, &["a"]).await, [expected]);
        application.stop().await.unwrap();
    }
}

/// Writes the rows that version a18ffc9 leaves for a count of the key `a`, with one record of its
/// changelog.
fn write_earlier_folder(folder: &Path, count: i64, now: i64) {
    let row = |key: &[u8], parts: &[&[u8]]| {
        (
            Bytes::copy_from_slice(key),
            Some(Bytes::from(parts.concat())),
        )
    };
    let one = &1_i64.to_be_bytes();
    let now = &now.to_be_bytes();
    let entries = vec![
        row(b"\0\0\0\0changelog\0counts\x000\0", &[one, now]),
        row(b"\0\0\0\0input\0in\x000\0", &[one, now]),
        row(b"\0\0\0\0next\0", &[&[0, 0, 0, 2]]),
        row(b"\0\0\0\0store\0counts\x000\0", &[&[1, 0, 0, 0, 1]]),
        row(b"\0\0\0\x01a", &[now, &count.to_be_bytes()]),
    ];
    Disk::open(folder, MEMORY)
        .unwrap()
        .write(WriteBatch {
            cleared: Vec::new(),
            entries,
        })
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_without_topic_ids_goes_on_if_it_agrees_with_its_changelog() {
    for (stored, expected_restored) in [(5, 0), (77, 1)] {
        let (place, admin, folder) = place().await;
        let now = testkit::now_ms();
        place.create("app-counts-changelog", 1).await;
        send(
            &place,
            "app-counts-changelog",
            now,
            &[("a", Some(&5_i64.to_be_bytes()))],
        )
        .await;
        write_earlier_folder(folder.path(), stored, now);

        // State without committed offsets would be a lost position.
        let start_of_input = CommittedOffset {
            offset: 0,
            leader_epoch: -1,
            metadata: String::new(),
        };
        let offsets = [(TopicPartition::new("in", 0), start_of_input)].into();
        admin
            .alter_group_offsets("app", &offsets)
            .await
            .only()
            .unwrap();

        for (expected, expected_restored) in [("6", expected_restored), ("7", 0)] {
            let application = start(
                &place,
                &counts(Materialized::named("counts")),
                folder.path(),
            )
            .await;
            assert_eq!(count(&place, now, &["a"]).await, [expected]);
            assert_eq!(restored(&application), expected_restored);
            application.stop().await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_may_have_missed_deletions_is_rebuilt() {
    let (place, admin, folder) = place().await;
    let topology = counts(Materialized::named("counts"));
    let application = start(&place, &topology, folder.path()).await;
    count(&place, testkit::now_ms(), &["a", "b"]).await;
    application.stop().await.unwrap();

    let changes = [
        ("delete.retention.ms", "0"),
        ("min.compaction.lag.ms", "3600000"),
    ];
    let changes = changes
        .map(|(key, value)| ConfigChange::Set(key.into(), value.into()))
        .into();
    admin
        .alter_configs(
            &[(Resource::Topic("app-counts-changelog".into()), changes)],
            false,
        )
        .await
        .only()
        .unwrap();
    send(
        &place,
        "app-counts-changelog",
        testkit::now_ms(),
        &[("c", Some(&1_i64.to_be_bytes()))],
    )
    .await;

    let application = start(&place, &topology, folder.path()).await;
    assert_eq!(count(&place, testkit::now_ms(), &["a"]).await, ["2"]);
    assert_eq!(restored(&application), 3, "the whole changelog");
    application.stop().await.unwrap();
}

/// Joins `in` with the global table of `prices`.
fn prices() -> Topology {
    let builder = StreamsBuilder::new();
    let prices = builder.global_table(
        "prices",
        Consumed::with(Str, Str),
        Materialized::named("prices"),
    );
    builder
        .stream("in", Consumed::with(Str, Str))
        .left_join_global(
            &prices,
            |key, _| key.cloned(),
            |_, _, price| price.cloned().unwrap_or("none".into()),
        )
        .to("out", Produced::with(Str, Str));
    builder.build().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_global_table_loses_the_keys_that_left_its_topic_while_the_instance_was_down() {
    let (place, admin, folder) = place().await;
    let now = testkit::now_ms();
    let look_up = async || {
        let application = start(&place, &prices(), folder.path()).await;
        let found = count(&place, now, &["tea", "milk"]).await;
        application.stop().await.unwrap();
        found
    };
    place.create("prices", 1).await;
    send(&place, "prices", now, &[("tea", Some(b"3"))]).await;
    assert_eq!(look_up().await, ["3", "none"]);
    send(&place, "prices", now, &[("milk", Some(b"1"))]).await;
    assert_eq!(look_up().await, ["3", "1"]);

    send(
        &place,
        "prices",
        now,
        &[("tea", None), ("milk", Some(b"2"))],
    )
    .await;
    admin
        .delete_records(&[(TopicPartition::new("prices", 0), 3)].into())
        .await
        .only()
        .unwrap();
    assert_eq!(look_up().await, ["none", "2"]);

    admin.delete_topic("prices").await.unwrap();
    place.create("prices", 1).await;
    send(&place, "prices", now, &[("tea", Some(&b"4"[..])); 6]).await;
    assert_eq!(look_up().await, ["4", "none"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_global_table_reads_new_partitions_and_fails_when_its_topic_is_deleted() {
    let (place, admin, folder) = place().await;
    place.create("prices", 1).await;
    let application = start(&place, &prices(), folder.path()).await;
    let more = NewPartitions {
        topic: "prices".into(),
        total: 2,
        assignment: None,
    };
    admin
        .create_partitions(&[more], false)
        .await
        .only()
        .unwrap();

    while place
        .cluster
        .fresh_topic("prices", client::OnUnknownTopic::Fail)
        .await
        .unwrap()
        .partitions
        .len()
        < 2
    {}

    let record = Record {
        topic: "prices",
        partition: Some(1),
        key: Some(b"tea"),
        value: Some(b"3"),
        ..Record::default()
    };
    place.producer.send(record).await.unwrap();

    let began = Instant::now();
    while count(&place, testkit::now_ms(), &["tea"]).await != ["3"] {
        assert!(
            began.elapsed() < crate::LIMIT,
            "the new partition is not read"
        );
    }

    admin.delete_topic("prices").await.unwrap();
    let error = application
        .run_until(tokio::time::sleep(crate::LIMIT))
        .await
        .unwrap_err();
    assert!(error.to_string().contains("`prices`"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_of_any_length_are_counted_on_disk() {
    let (place, _, folder) = place().await;
    let keys = [65_531, 65_532, 70_000].map(|length| "k".repeat(length));
    for expected in [1, 2] {
        let application = start(
            &place,
            &counts(Materialized::named("counts")),
            folder.path(),
        )
        .await;
        let found = count(
            &place,
            testkit::now_ms(),
            &keys.each_ref().map(String::as_str),
        )
        .await;
        assert_eq!(found, vec![expected.to_string(); 3]);

        let store = application.store("counts", Str, I64).unwrap();
        wait_for("the commit", || {
            (store.get(&keys[2]).ok()? == Some(expected)).then_some(())
        })
        .await;
        drop(store);
        application.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_record_of_a_global_table_becomes_one_dead_letter() {
    let (place, _, folder) = place().await;
    place.create("prices", 1).await;
    place.create("dead", 1).await;
    send(
        &place,
        "prices",
        testkit::now_ms(),
        &[("tea", Some(&3_i64.to_be_bytes())), ("tea", Some(b"free"))],
    )
    .await;

    let builder = StreamsBuilder::new();
    let prices = builder.global_table(
        "prices",
        Consumed::with(Str, I64),
        Materialized::named("prices"),
    );
    builder
        .stream("in", Consumed::with(Str, Str))
        .join_global(
            &prices,
            |key, _| key.cloned(),
            |_, _, price| price.to_string(),
        )
        .to("out", Produced::with(Str, Str));

    let topology = builder.build().unwrap();
    for _ in 0..2 {
        let errors = ErrorPolicy::always(Decision::DeadLetter("dead".into()));
        let config = Config {
            errors,
            state: State::on_disk(folder.path(), MEMORY).unwrap(),
            ..place.config("app")
        };
        let application = crate::start(&topology, config, &[]).await;
        assert_eq!(count(&place, testkit::now_ms(), &["tea"]).await, ["3"]);
        application.stop().await.unwrap();
    }

    let dead = [(TopicPartition::new("dead", 0), OffsetSpec::Latest)].into();
    let end = Admin::new(&place.cluster)
        .list_offsets(&dead, IsolationLevel::ReadUncommitted)
        .await
        .only();
    assert_eq!(end.unwrap().offset, Some(1));
}
