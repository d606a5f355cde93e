//! Records that come out of order: a restart does not change which are late, and none counts twice.

use super::{place, send_at, start};
use crate::{last, rig::Rig, table};
use mainstem_streams::{
    Decision, ErrorPolicy, Hopping, JoinWindows, KTable, SessionWindows, SlidingWindows,
    StreamJoined, Tumbling, Windowed,
    prelude::*,
    serde::{SessionWindowed, Str},
};
use std::time::Duration;

const HOUR: i64 = 3_600_000;

#[tokio::test(flavor = "multi_thread")]
async fn closed_windows_stay_closed_after_a_restart() {
    let place = place(1).await;
    let builder = StreamsBuilder::new();
    let counted = builder
        .stream("in", Consumed::with(Str, Str))
        .filter(|_, value| value == "count");
    let groups = counted.group_by_key(Grouped::with(Str, Str));
    let second = Duration::from_secs(1);
    let send = |kind: &'static str, counts: KTable<Windowed<String>, i64>| {
        let named = counts
            .to_stream()
            .map(move |key, count| (format!("{kind} {}", key.unwrap().key), count.to_string()));
        named.to("out", Produced::with(Str, Str));
    };
    send(
        "tumbling",
        groups
            .windowed_by(Tumbling::of(second))
            .count(Materialized::named("tumbling")),
    );
    send(
        "sliding",
        groups
            .windowed_by(SlidingWindows::of(second))
            .count(Materialized::named("sliding")),
    );
    send(
        "session",
        groups
            .windowed_by(SessionWindows::of(second))
            .count(Materialized::named("session")),
    );

    let topology = builder.build().unwrap();
    let kinds = ["session", "sliding", "tumbling"];

    // The filter keeps the latest record from the windows, so that `c` is in time.
    let before = [
        ("a", "count", HOUR),
        ("a", "count", HOUR),
        ("b", "count", 2 * HOUR),
        ("x", "skip", 9 * HOUR),
    ];
    let after = [("a", "count", HOUR), ("c", "count", 2 * HOUR)];

    for (records, awaited) in [(&before[..], "b"), (&after[..], "c")] {
        let records = records
            .iter()
            .map(|(key, value, time)| (Some((*key).into()), (*value).into(), *time));
        send_at(&place, "in", records).await;
        let application = start(&topology, place.config("app"), &[]).await;
        let has_all = |out: &[_]| {
            kinds
                .iter()
                .all(|kind| last(out, &format!("{kind} {awaited}")).is_some())
        };
        place.read_until("out", has_all).await;
        application.stop().await.unwrap();
    }

    let out = place.read("out").await;
    let counts: Vec<_> = table(&out).into_values().collect();
    assert_eq!(counts, ["2", "1", "1"].repeat(kinds.len()), "{out:?}");
}

#[test]
fn a_closed_session_is_deleted_when_it_is_merged_into_an_open_one() {
    let builder = StreamsBuilder::new();
    let groups = builder
        .stream("in", Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str));
    let sessions = groups.windowed_by(SessionWindows::of(Duration::from_millis(10)));
    let counts = sessions.count(Materialized::named("sessions")).to_stream();
    counts
        .map_values(|_, count| count.to_string())
        .to("out", Produced::with(SessionWindowed::new(Str), Str));

    let mut rig = Rig::new(&builder.build().unwrap());
    for (key, time) in [("a", 100), ("b", 115), ("a", 108)] {
        rig.offer("in", key, Some("x"), time);
        rig.run().unwrap();
        rig.commit();
    }

    assert_eq!(rig.values("out"), ["1", "1", "-", "2"]);
    assert_eq!(rig.table("app-sessions-changelog").len(), 2);
}

#[test]
fn sessions_that_never_reopen_do_not_depend_on_the_cache() {
    let builder = StreamsBuilder::new();
    let groups = builder
        .stream("in", Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str));
    let windows = SessionWindows::of(Duration::from_millis(10))
        .grace(Duration::from_millis(30))
        .never_reopen();
    let counts = groups
        .windowed_by(windows)
        .count(Materialized::named("sessions"))
        .to_stream();
    counts
        .map_values(|_, count| count.to_string())
        .to("out", Produced::with(SessionWindowed::new(Str), Str));

    let topology = builder.build().unwrap();
    for caches in [false, true] {
        for (other, expected) in [(40, &["3", "1"][..]), (41, &["1", "2", "1"])] {
            let mut rig = Rig::with(&topology, caches, ErrorPolicy::default());
            for (key, time) in [("a", 0), ("b", other), ("a", 16), ("a", 8)] {
                rig.offer("in", key, Some("x"), time);
            }
            rig.finish();
            assert_eq!(
                Vec::from_iter(rig.table("out").into_values()),
                expected,
                "{caches} {other}"
            );
        }
    }
}

#[test]
fn an_outer_join_waits_for_a_partner_during_the_grace_period() {
    let builder = StreamsBuilder::new();
    let read = |topic| builder.stream(topic, Consumed::with(Str, Str));
    let windows = JoinWindows::of(Duration::from_millis(1)).grace(Duration::from_millis(60));
    let joined = StreamJoined::with(Str, Str, Str).name("paid");
    read("orders")
        .left_join_stream(&read("payments"), windows, joined, |_, order, payment| {
            format!("{order} {}", payment.is_some())
        })
        .to("out", Produced::with(Str, Str));

    let mut rig = Rig::new(&builder.build().unwrap());
    for (topic, key, time) in [
        ("orders", "x", 5),
        ("orders", "a", 0),
        ("orders", "b", 0),
        ("payments", "a", 1),
        ("orders", "y", 62),
    ] {
        rig.offer(topic, key, Some(key), time);
        rig.finish();
    }
    assert_eq!(rig.values("out"), ["a true", "b false"]);
}

#[test]
fn the_policy_decides_once_about_a_late_record() {
    let builder = StreamsBuilder::new();
    let groups = builder
        .stream("in", Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str));
    groups
        .windowed_by(Hopping::of(Duration::from_secs(3), Duration::from_secs(1)))
        .count(Materialized::named("n"));

    let topology = builder.build().unwrap();
    let run = |decision: Decision| {
        let mut rig = Rig::with(
            &topology,
            true,
            ErrorPolicy::default().on_late(move |_| decision.clone()),
        );
        rig.offer("in", "a", Some("new"), 2 * HOUR);
        rig.offer("in", "a", Some("old"), HOUR);
        rig.run()
            .map(|()| rig.values("late"))
            .map_err(|error| error.to_string())
    };
    assert_eq!(run(Decision::Skip), Ok(Vec::new()));
    assert_eq!(
        run(Decision::DeadLetter("late".into())),
        Ok(vec!["old".to_owned()])
    );
    assert!(
        run(Decision::Fail)
            .unwrap_err()
            .contains("in-0 at offset 1")
    );
}
