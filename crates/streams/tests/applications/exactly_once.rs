//! Exactly once while instances crash, or wake up after others have taken their tasks.

use crate::{
    Place,
    calls::end_while_calls_hang,
    flows::FLOWS,
    groups::Group,
    last,
    running::{backlog, place, refusals},
    start, wait_for,
};
use client::{
    Producer,
    producer::{self, Record},
    protocol::ApiKey,
};
use mainstem_streams::{Config, GroupProtocol, Guarantee, prelude::*, serde::Str};
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, Ordering},
    mpsc,
};
use testkit::{Fate, Proxy};

/// What becomes of an instance that has stalled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Crashes,
    /// Its requests arrive after all, and it goes on as a zombie.
    Wakes,
}

/// Holds the thread of a proxy, and so all its connections, at one request of a transaction with
/// records.
struct Stall {
    /// The fate of that request and all later ones.
    fate: mpsc::Sender<Fate>,
    has_begun: Arc<AtomicBool>,
}

impl Stall {
    /// It must be dropped before the proxy, which waits for its thread.
    fn at(proxy: &Proxy, key: ApiKey) -> Self {
        let (fate, decision) = mpsc::channel();
        let has_begun = Arc::new(AtomicBool::new(false));
        let begun = Arc::clone(&has_begun);
        let state = Mutex::new((decision, false, Fate::Pass));
        proxy.set_rule(move |exchange| {
            let (decision, has_records, fate) = &mut *state.lock().unwrap();
            *has_records |= exchange.key == ApiKey::Produce;
            // A transaction's offsets can overtake its records. They would open it, and the
            // successor would wait for its timeout.
            let overtakes = key == ApiKey::Produce && exchange.key == ApiKey::TxnOffsetCommit;
            let is_due = overtakes || (*has_records && exchange.key == key);
            if is_due && !begun.swap(true, Ordering::Relaxed) {
                *fate = decision.recv().unwrap_or(Fate::LoseRequest);
            }
            *fate
        });
        Self { fate, has_begun }
    }
}

/// Stalls an instance at a request, and lets another one take over. Each count must be there once.
pub(crate) async fn stall(place: &Place, protocol: GroupProtocol, key: ApiKey, ending: Ending) {
    let flow = FLOWS.iter().find(|flow| flow.name == "counts").unwrap();
    place.create("in", 2).await;
    place.create("out", 1).await;
    let topology = (flow.topology)([&place.name("in"), "", &place.name("out")]);
    let send = async |round| {
        let [words, _] = (flow.input)(round);
        place.send("in", words).await;
    };
    let exactly_once = |config| Config {
        protocol,
        guarantee: Guarantee::ExactlyOnce,
        ..config
    };
    // The successor waits for the timeout of an open transaction. Without one, only the group can
    // fence the zombie.
    let timeout = if key == ApiKey::Produce {
        "240000"
    } else {
        "2000"
    };
    let (proxy, config) = place.behind_proxy();
    let old = start(
        &topology,
        exactly_once(config),
        &[("transaction.timeout.ms", timeout)],
    )
    .await;
    send(0).await;
    flow.has_results(place, "out", 1).await;

    let stall = Stall::at(&proxy, key);
    send(1).await;
    wait_for("the request", || {
        stall.has_begun.load(Ordering::Relaxed).then_some(())
    })
    .await;
    let group = Group::of(place, protocol);
    group.remove(&group.members().await).await;
    let new = start(&topology, exactly_once(place.config("app")), &[]).await;
    flow.has_results(place, "out", 2).await;

    let mut instances = vec![new];
    if ending == Ending::Wakes {
        stall.fate.send(Fate::Pass).unwrap();
        let is_shared = || {
            [&old, &instances[0]]
                .iter()
                .all(|instance| instance.active_tasks().len() == 2)
        };
        wait_for("the return of the zombie", || is_shared().then_some(())).await;
        instances.push(old);
    } else {
        drop((old, stall));
    }
    send(2).await;
    flow.has_results(place, "out", 3).await;
    for instance in instances {
        instance.stop().await.unwrap();
    }
    flow.has_results(place, "out", 3).await;
}

async fn stall_with_both_protocols(key: ApiKey, ending: Ending) {
    let run = async |protocol| stall(&Place::new().await, protocol, key, ending).await;
    tokio::join!(run(GroupProtocol::Classic), run(GroupProtocol::Streams));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_before_the_offsets_are_sent_counts_nothing_twice() {
    stall_with_both_protocols(ApiKey::TxnOffsetCommit, Ending::Crashes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_after_the_offsets_are_sent_loses_nothing() {
    stall_with_both_protocols(ApiKey::EndTxn, Ending::Crashes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zombie_commits_none_of_its_late_records() {
    stall_with_both_protocols(ApiKey::Produce, Ending::Wakes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_zombie_cannot_commit_a_transaction_that_has_timed_out() {
    stall_with_both_protocols(ApiKey::EndTxn, Ending::Wakes).await;
}

/// `place` has the topics `in` and `out`.
pub(crate) async fn global_table_has_no_aborted_records(place: &Place) {
    place.create("prices", 1).await;
    let config = producer::Config {
        transactional_id: Some(place.name("pricing")),
        ..Default::default()
    };
    let mut producer = Producer::new(&place.cluster, config)
        .init_transactions()
        .await
        .unwrap();

    for (price, commits) in [("3", true), ("999", false)] {
        let transaction = producer.begin().await.unwrap();
        let record = Record {
            topic: &place.name("prices"),
            key: Some(b"tea"),
            value: Some(price.as_bytes()),
            ..Record::default()
        };
        transaction
            .send(record)
            .await
            .unwrap()
            .wait()
            .await
            .unwrap();
        if commits {
            transaction.commit().await
        } else {
            transaction.abort().await
        }
        .unwrap();
    }

    // A commit returns before its marker is written, and the instance fills the table only up to
    // the last stable offset.
    place
        .read_until("prices", |prices| !prices.is_empty())
        .await;

    let builder = StreamsBuilder::new();
    let prices = builder.global_table(
        &place.name("prices"),
        Consumed::with(Str, Str),
        Materialized::named("prices"),
    );
    builder
        .stream(&place.name("in"), Consumed::with(Str, Str))
        .join_global(
            &prices,
            |_, item| Some(item.clone()),
            |_, _, price| price.clone(),
        )
        .to(&place.name("out"), Produced::with(Str, Str));

    let config = Config {
        guarantee: Guarantee::ExactlyOnce,
        ..place.config("app")
    };
    let application = start(&builder.build().unwrap(), config, &[]).await;
    place
        .send("in", [("order".to_owned(), "tea".to_owned())])
        .await;

    let joined = place.read_until("out", |records| !records.is_empty()).await;
    assert_eq!(last(&joined, "order"), Some("3"));
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_global_table_has_no_aborted_records() {
    global_table_has_no_aborted_records(&place(1).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_record_does_not_end_every_transaction() {
    refusals::refused_records_go_to_the_policy(&place(1).await, Guarantee::ExactlyOnce).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_waits_for_the_transactions_of_its_writers() {
    let place = place(3).await;
    place.create("payments", 2).await;
    backlog::history_is_joined(&place, 2, 2, Guarantee::ExactlyOnce).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn async_calls_give_each_result_once() {
    end_while_calls_hang(&Place::new().await, Guarantee::ExactlyOnce).await;
}
