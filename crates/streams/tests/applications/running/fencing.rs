//! An instance that was cut off does not write over the results of its successor.

use super::{becomes, count, metric, place, start};
use crate::{LIMIT, Place, SHORT_SESSION, last, wait_for};
use client::{
    Bytes, Producer,
    group::{self, Event, JoinedMember, Member, Protocol, Round},
    producer::{self, Record},
};
use mainstem_streams::{Config, Health};
use std::{iter::repeat_n, time::Duration};

async fn send(place: &Place, count: usize) {
    place
        .send("in", repeat_n(("k".to_owned(), "x".to_owned()), count))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_without_a_session_does_not_turn_counts_back() {
    let place = place(1).await;
    let (proxy, config) = place.behind_proxy();
    let never = Some(Duration::from_secs(3600));
    let old = start(
        &count(),
        Config {
            session_timeout: SHORT_SESSION,
            commit_interval: never,
            ..config
        },
        &[],
    )
    .await;
    // The producer of the old instance knows its topics after this.
    send(&place, 1).await;
    wait_for("a record", || {
        (metric(&old, "process_total") >= 1).then_some(())
    })
    .await;
    old.pause();
    place
        .read_until("out", |counts| last(counts, "k") == Some("1"))
        .await;
    old.resume();
    send(&place, 10).await;
    wait_for("ten more", || {
        (metric(&old, "process_total") >= 11).then_some(())
    })
    .await;

    proxy.freeze();
    let new = start(&count(), place.config("app"), &[]).await;
    send(&place, 1000).await;
    place
        .read_until("out", |counts| last(counts, "k") == Some("1011"))
        .await;
    becomes(&old, Health::Unavailable).await;
    assert_eq!(old.active_tasks(), []);
    // A pause commits at once.
    old.pause();
    proxy.thaw();
    becomes(&old, Health::Paused).await;
    new.stop().await.unwrap();
    let counted = metric(&old, "process_total");
    old.resume();
    send(&place, 1).await;
    wait_for("the last record", || {
        (metric(&old, "process_total") > counted).then_some(())
    })
    .await;
    old.stop().await.unwrap();
    let counts: Vec<u32> = place
        .read("out")
        .await
        .iter()
        .map(|(_, count)| count.parse().unwrap())
        .collect();
    assert!(
        counts.is_sorted() && counts.last() >= Some(&1012),
        "{counts:?}"
    );
}

struct Nothing;

impl Protocol for Nothing {
    fn kind(&self) -> &str {
        "nothing"
    }

    fn metadata(&mut self) -> Vec<(String, Bytes)> {
        vec![("v1".to_owned(), Bytes::new())]
    }

    fn assign(&mut self, _: &Round, _: &[JoinedMember]) -> Vec<(String, Bytes)> {
        Vec::new()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_holds_records_back_without_a_session() {
    let place = place(1).await;
    let mut member = Member::join(&place.cluster, group::Config::new("group"), Nothing);
    let producer = Producer::new(
        &place.cluster,
        producer::Config {
            linger: Duration::ZERO,
            ..Default::default()
        },
    );
    producer.send_only_during(member.session());

    let held = producer
        .send(Record {
            topic: "out",
            key: Some(b"held"),
            ..Record::default()
        })
        .await
        .unwrap();
    place
        .send("out", [("free".to_owned(), String::new())])
        .await;
    assert!(matches!(member.next().await, Event::Joined { .. }));

    let delivered = tokio::time::timeout(LIMIT, held.wait())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(delivered.offset, Some(1));
}
