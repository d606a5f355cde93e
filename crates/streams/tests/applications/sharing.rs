//! Instances that come and go in order.
use crate::{Place, last, wait_for};
use mainstem_streams::{
    Application, Config, Error, GroupProtocol, Status,
    serde::{I64, Str},
};

/// Lines for many partitions. Each has the word `all` once.
fn lines(numbers: std::ops::Range<usize>) -> impl Iterator<Item = (String, String)> {
    numbers.map(|number| (number.to_string(), format!("all w{}", number % 10)))
}

/// Starts and stops three instances while records come.
pub(crate) async fn come_and_go(place: &Place, protocol: GroupProtocol) {
    place.create("lines", 12).await;
    place.create("counts", 3).await;
    let config = || Config {
        protocol,
        ..place.config("app")
    };
    let start = || async { crate::start(&place.word_count(), config(), &[]).await };
    let first = start().await;
    place.send("lines", lines(0..500)).await;

    let second = start().await;
    place.send("lines", lines(500..1000)).await;
    let third = start().await;
    for application in [&first, &second, &third] {
        // Another round can begin at any time.
        wait_for("the status", || {
            (application.status() == Status::Running).then_some(())
        })
        .await;
    }

    place.send("lines", lines(1000..1500)).await;
    first.stop().await.unwrap();
    place.send("lines", lines(1500..2000)).await;
    second.stop().await.unwrap();

    let counts = place
        .read_until("counts", |counts| last(counts, "all") == Some("2000"))
        .await;
    for word in 0..10 {
        place
            .read_until("counts", |counts| {
                last(counts, &format!("w{word}")) == Some("200")
            })
            .await;
    }

    // Nobody has died, so nothing was counted twice: no count is too large.
    assert!(
        counts
            .iter()
            .all(|(_, count)| count.parse::<u32>().unwrap() <= 2000)
    );
    third.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn instances_come_and_go_and_the_counts_are_right() {
    come_and_go(&Place::new().await, GroupProtocol::Classic).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn instances_of_a_streams_group_come_and_go() {
    come_and_go(&Place::new().await, GroupProtocol::Streams).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_tells_what_it_has_counted_and_who_has_the_rest() {
    let place = Place::new().await;
    place.create("lines", 4).await;
    place.create("counts", 1).await;
    let with_host = |host: &str| Config {
        host: Some(host.parse().unwrap()),
        ..place.config("app")
    };
    let one = crate::start(&place.word_count(), with_host("one:1"), &[]).await;
    let other = crate::start(&place.word_count(), with_host("other:2"), &[]).await;
    place.send("lines", lines(0..100)).await;
    place
        .read_until("counts", |counts| last(counts, "all") == Some("100"))
        .await;
    one.running().await;
    other.running().await;

    let word = "all".to_owned();
    let ask = |application: &Application| application.store("words", Str, I64).unwrap().get(&word);

    // The state follows the results.
    let host = wait_for("the count and who has it", || {
        match (ask(&one), ask(&other)) {
            (Ok(Some(100)), Err(Error::Elsewhere { host, .. }))
            | (Err(Error::Elsewhere { host, .. }), Ok(Some(100))) => host,
            _ => None,
        }
    });

    let host = host.await;
    assert!(["one:1", "other:2"].contains(&host.to_string().as_str()));
    wait_for("both hosts", || (one.hosts().len() == 2).then_some(())).await;
    let entries = |application: &Application| {
        application
            .store("words", Str, I64)
            .unwrap()
            .entries()
            .unwrap()
    };

    let has_all = || (entries(&one).len() + entries(&other).len() == 11).then_some(());
    wait_for("all words", has_all).await;
    assert!(
        one.metrics()
            .contains("kafka_streams_stream_thread_metrics_process_total")
    );
    one.stop().await.unwrap();
    other.stop().await.unwrap();
}
