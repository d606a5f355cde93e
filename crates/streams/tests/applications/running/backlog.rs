//! A run over a history gives what a live run would have given, also through repartition topics.

use super::{becomes, metric, place, send_at, start};
use crate::{Place, RECENTLY, table, wait_for};
use mainstem_streams::{
    Config, Guarantee, Health, JoinWindows, StreamJoined, Topology, Tumbling, prelude::*,
    serde::Str,
};
use std::time::Duration;

const ORDERS: i64 = 3000;
const MINUTE: Duration = Duration::from_secs(60);

/// Gives orders their number as the key, so many times, and looks for their payments.
fn paid(place: &Place, repartitions: usize) -> Topology {
    let builder = StreamsBuilder::new();
    let read = |topic| builder.stream(&place.name(topic), Consumed::with(Str, Str));
    let mut orders = read("in");
    for hop in 1..repartitions {
        orders = orders
            .select_key(|_, order| format!("by {order}"))
            .repartition(Repartitioned::with(Str, Str).name(format!("hop{hop}")));
    }

    let windows = JoinWindows::of(MINUTE).grace(MINUTE);
    let joined = StreamJoined::with(Str, Str, Str).name("paid");
    orders
        .select_key(|_, order| order.clone())
        .left_join_stream(&read("payments"), windows, joined, |_, _, payment| {
            payment.map_or("unpaid", |_| "paid").to_owned()
        })
        .to(&place.name("out"), Produced::with(Str, Str));
    builder.build().unwrap()
}

async fn with_payments() -> Place {
    let place = place(3).await;
    place.create("payments", 2).await;
    place
}

/// Each order is paid two seconds later.
async fn send_history(place: &Place) {
    let payments = (0..ORDERS).map(|order| {
        (
            Some(format!("o{order}")),
            "x".to_owned(),
            *RECENTLY + order * 500 + 2000,
        )
    });
    send_at(place, "payments", payments).await;

    let orders = (0..ORDERS).map(|order| {
        (
            Some(format!("c{}", order % 50)),
            format!("o{order}"),
            *RECENTLY + order * 500,
        )
    });
    send_at(place, "in", orders).await;
}

async fn all_are_paid(place: &Place) {
    let is_unpaid = |(_, result): &(String, String)| result != "paid";
    let results = place
        .read_until("out", |all| {
            table(all).len() as i64 == ORDERS || all.iter().any(is_unpaid)
        })
        .await;
    assert_eq!(results.iter().filter(|result| is_unpaid(result)).count(), 0);
}

fn config(place: &Place, threads: usize) -> Config {
    Config {
        threads,
        commit_interval: None,
        ..place.config("app")
    }
}

pub(crate) async fn history_is_joined(
    place: &Place,
    repartitions: usize,
    threads: usize,
    guarantee: Guarantee,
) {
    send_history(place).await;
    let application = start(
        &paid(place, repartitions),
        Config {
            guarantee,
            ..config(place, threads)
        },
        &[],
    )
    .await;
    all_are_paid(place).await;
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_waits_for_the_side_that_is_repartitioned() {
    for (repartitions, threads) in [(1, 1), (2, 1), (1, 3), (2, 3)] {
        history_is_joined(
            &with_payments().await,
            repartitions,
            threads,
            Guarantee::AtLeastOnce,
        )
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_waits_for_writers_in_other_instances() {
    let place = with_payments().await;
    send_history(&place).await;
    let topology = paid(&place, 1);
    let (one, other) = tokio::join!(
        start(&topology, config(&place, 1), &[]),
        start(&topology, config(&place, 1), &[])
    );
    all_are_paid(&place).await;
    one.stop().await.unwrap();
    other.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_waits_for_a_backlog_that_arises_later() {
    let place = with_payments().await;
    let application = start(&paid(&place, 1), config(&place, 1), &[]).await;
    application.pause();
    becomes(&application, Health::Paused).await;
    send_history(&place).await;

    // Each partition has told that it is not idle.
    let lags = || {
        application
            .metrics()
            .lines()
            .filter(|line| line.starts_with("mainstem_streams_input_lag") && !line.ends_with(" 0"))
            .count()
    };
    wait_for("the lag of five partitions", || (lags() == 5).then_some(())).await;
    application.resume();
    all_are_paid(&place).await;
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_goes_on_when_nothing_comes_through_the_repartition_topic() {
    let place = with_payments().await;
    let application = start(&paid(&place, 1), config(&place, 1), &[]).await;
    for round in 1..=2 {
        send_at(
            &place,
            "payments",
            [(Some("o".to_owned()), "x".to_owned(), *RECENTLY + round)],
        )
        .await;
        wait_for("the payment", || {
            (metric(&application, "process_total") == round).then_some(())
        })
        .await;
    }
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_does_not_run_ahead_of_its_own_repartition_topic() {
    for threads in [1, 2] {
        let place = place(3).await;
        let order = |order| {
            (
                Some(format!("c{}", order % 50)),
                format!("o{order}"),
                *RECENTLY + order * 500,
            )
        };

        let payment = |order| {
            (
                Some(format!("o{order}")),
                "payment".to_owned(),
                *RECENTLY + order * 500 + 100,
            )
        };
        send_at(
            &place,
            "in",
            (0..ORDERS).flat_map(|number| [order(number), payment(number)]),
        )
        .await;

        let builder = StreamsBuilder::new();
        let events = builder.stream("in", Consumed::with(Str, Str));
        let windows = JoinWindows::of(MINUTE).grace(MINUTE);
        let joined = StreamJoined::with(Str, Str, Str).name("paid");
        let paid = |_: Option<&String>, _: &String, payment: Option<&String>| {
            payment.map_or("unpaid", |_| "paid").to_owned()
        };
        events
            .filter(|_, event| event != "payment")
            .select_key(|_, order| order.clone())
            .left_join_stream(
                &events.filter(|_, event| event == "payment"),
                windows,
                joined,
                paid,
            )
            .to("out", Produced::with(Str, Str));

        let application = start(&builder.build().unwrap(), config(&place, threads), &[]).await;
        all_are_paid(&place).await;
        application.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn several_threads_make_no_record_late_and_share_the_tasks_afterwards() {
    let place = place(4).await;
    // The keys, and so the partitions, have very different numbers of records.
    let visit = |number: i64| {
        (
            Some(format!("u{}", number.trailing_zeros())),
            "home".to_owned(),
            *RECENTLY + number * 10_000,
        )
    };
    send_at(&place, "in", (1..=6000).map(visit)).await;

    let builder = StreamsBuilder::new();
    builder
        .stream("in", Consumed::with(Str, Str))
        .group_by(|_, page| page.clone(), Grouped::with(Str, Str))
        .windowed_by(Tumbling::of(MINUTE))
        .count(Materialized::named("minutes"))
        .to_stream()
        .flat_map(|page, count| page.map(|page| (page.window.start.to_string(), count.to_string())))
        .to("out", Produced::with(Str, Str));

    let topology = builder.build().unwrap();
    let config = || Config {
        commit_interval: Some(Duration::from_millis(100)),
        ..config(&place, 2)
    };
    let (one, other) = tokio::join!(
        start(&topology, config(), &[]),
        start(&topology, config(), &[])
    );
    let dropped =
        || [&one, &other].map(|instance| metric(instance, "task_metrics_dropped_records_total"));
    let sum = |counts: &[(String, String)]| {
        table(counts)
            .values()
            .map(|count| count.parse::<i64>().unwrap())
            .sum::<i64>()
    };
    let counts = place
        .read_until("out", |counts| sum(counts) >= 6000 || dropped() != [0, 0])
        .await;
    assert_eq!((sum(&counts), dropped()), (6000, [0, 0]));
    wait_for("equal shares", || {
        (one.active_tasks().len() == 4 && other.active_tasks().len() == 4).then_some(())
    })
    .await;
    one.stop().await.unwrap();
    other.stop().await.unwrap();
}
