//! Programs that get records and changes of their partitions in one sequence.
use super::{LIMIT, Log, Place, TICK, config, sizes};
use client::{
    Consumer, TopicPartition,
    consumer::{Assignor, Config, Event},
};
use std::time::Instant;

/// Waits a moment for the next event, and shows it. Of records, only their partition.
async fn next(member: &mut Consumer) -> Option<String> {
    let event = tokio::time::timeout(TICK * 10, member.next_event())
        .await
        .ok()?;
    let (what, partitions) = match event.unwrap().expect("a subscription has no end") {
        Event::Records(batch) => ("records", vec![batch.at]),
        Event::Assigned(partitions) => ("assigned", partitions),
        Event::Revoked(partitions) => ("revoked", partitions),
        Event::Lost(partitions) => ("lost", partitions),
    };
    let numbers: String = partitions
        .iter()
        .map(|at| format!(" {}", at.partition))
        .collect();
    Some(format!("{what}{numbers}"))
}

/// Waits for an event that begins so. Returns those before it.
async fn until(member: &mut Consumer, expected: &str) -> Vec<String> {
    let began = Instant::now();
    let mut before = Vec::new();
    loop {
        assert!(
            began.elapsed() < LIMIT,
            "{expected} does not come: {before:?}"
        );
        match next(member).await {
            Some(event) if event.starts_with(expected) => return before,
            event => before.extend(event),
        }
    }
}

#[tokio::test]
async fn partitions_go_when_the_program_has_carried_out_the_event() {
    for assignor in [Assignor::Range, Assignor::CooperativeSticky] {
        let place = Place::new(2).await;
        let config = Config {
            auto_commit_interval: None,
            ..config(assignor)
        };
        let mut first = place.member(config.clone());
        assert_eq!(until(&mut first, "assigned 0 1").await, [""; 0]);
        assert_eq!(sizes(&[&first]), [2]);
        place.fill(2, 0..10).await;
        let is_read = |first: &Consumer| {
            first
                .positions()
                .values()
                .all(|position| position.offset == 5)
        };
        while first.positions().len() < 2 || !is_read(&first) {
            let event = next(&mut first).await;
            assert!(event.is_none_or(|event| event.starts_with("records")));
        }

        let mut second = place.member(config);
        let began = Instant::now();
        let revoked = loop {
            assert!(began.elapsed() < LIMIT, "nothing is revoked");
            if let Some(event) = next(&mut first).await {
                break event;
            }
            assert!(
                next(&mut second)
                    .await
                    .is_none_or(|event| event == "assigned")
            );
        };
        assert!(revoked.starts_with("revoked"), "{revoked}");
        // It has time to finish its work.
        for _ in 0..5 {
            assert!(
                next(&mut second)
                    .await
                    .is_none_or(|event| event == "assigned")
            );
        }
        assert_eq!(sizes(&[&first, &second]), [2, 0]);
        first.commit().await.unwrap();
        while sizes(&[&first, &second]) != [1, 1] {
            assert!(began.elapsed() < LIMIT, "{assignor:?}");
            for member in [&mut first, &mut second] {
                assert!(
                    next(member)
                        .await
                        .is_none_or(|event| event.starts_with("assigned"))
                );
            }
        }
        // What was committed is not read again.
        assert_eq!(next(&mut second).await, None);
    }
}

#[tokio::test]
async fn another_call_or_a_listener_carries_changes_out() {
    let place = Place::new(1).await;
    place.fill(1, 0..1).await;
    let mut member = place.member(config(Assignor::Range));
    until(&mut member, "assigned").await;
    let at = TopicPartition::new(super::TOPIC, 0);
    member.seek(&at, 1).unwrap();
    assert!(
        member.poll(TICK * 10).await.unwrap().is_none(),
        "it begins where the program said"
    );
    member.seek(&at, 0).unwrap();
    until(&mut member, "records").await;

    let log = Log::default();
    member.on_rebalance(log.clone());
    member.enforce_rebalance();
    let began = Instant::now();
    while !log.take().iter().any(|line| line.starts_with("assigned")) {
        assert!(began.elapsed() < LIMIT, "the listener hears nothing");
        assert!(
            next(&mut member)
                .await
                .is_none_or(|event| event.starts_with("records"))
        );
    }
}
