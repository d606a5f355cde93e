//! Members of a group in a bad network: somebody reads each record, and each member reads a
//! partition in its order.
use crate::{
    Network, STORM,
    log::{Number, missing, number, value},
    soon,
};
use client::{
    Cluster, Consumer, TopicPartition,
    consumer::{Config, ListenerFuture, OnOutOfRange, RebalanceListener},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use testkit::{FaultPlan, seed};

const TOPIC: &str = "storm";
const PARTITIONS: i32 = 4;
const MEMBERS: usize = 3;

/// What the members have read together.
#[derive(Debug, Default)]
struct Seen {
    numbers: BTreeSet<Number>,
    repeated: usize,
    reordered: usize,
}

/// The last offset that a member read of each partition since it got it.
#[derive(Clone, Debug, Default)]
struct Last(Arc<Mutex<BTreeMap<TopicPartition, i64>>>);

impl RebalanceListener for Last {
    fn assigned<'a>(
        &'a mut self,
        _: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> ListenerFuture<'a> {
        self.0
            .lock()
            .unwrap()
            .retain(|at, _| !partitions.contains(at));
        Box::pin(async {})
    }
}

/// Reads until it is told to stop.
async fn read(cluster: Cluster, seen: Arc<Mutex<Seen>>, stop: Arc<tokio::sync::SetOnce<()>>) {
    let config = Config {
        group_id: Some("readers".to_owned()),
        on_out_of_range: OnOutOfRange::Earliest,
        auto_commit_interval: None,
        heartbeat_interval: Duration::from_millis(200),
        // So long a group waits for a member whose id was lost on the way.
        session_timeout: Duration::from_secs(6),
        ..Default::default()
    };

    let last = Last::default();
    let mut consumer = Consumer::new(&cluster, config);
    consumer.on_rebalance(last.clone());
    consumer.subscribe([TOPIC]).unwrap();
    while stop.get().is_none() {
        let batch = match consumer.poll(Duration::from_millis(100)).await {
            Ok(Some(batch)) => batch,
            Ok(None) => continue,
            // The next poll goes on.
            Err(error) => {
                println!("a poll failed: {error}");
                tokio::time::sleep(Duration::from_millis(20)).await;
                continue;
            }
        };

        for record in batch.records() {
            let record = record.unwrap();
            let number = number(std::str::from_utf8(record.value.unwrap()).unwrap());
            let before = last
                .0
                .lock()
                .unwrap()
                .insert(batch.at.clone(), record.offset.0);
            let mut seen = seen.lock().unwrap();
            seen.reordered += usize::from(before.is_some_and(|before| record.offset.0 <= before));
            seen.repeated += usize::from(!seen.numbers.insert(number));
        }

        // One that fails is made up for by the next, or another member reads again.
        let _ = consumer.commit().await;
    }
    consumer.close(Duration::from_secs(5)).await.unwrap();
}

#[tokio::test]
async fn a_group_misses_nothing() {
    let seed = seed();
    let network = Network::new(TOPIC, PARTITIONS);
    let cluster = network.cluster().await;
    network.proxy.follow(FaultPlan::new(seed));

    let seen = Arc::new(Mutex::new(Seen::default()));
    let stop = Arc::new(tokio::sync::SetOnce::new());
    let members: Vec<_> = (0..MEMBERS)
        .map(|_| tokio::spawn(read(cluster.clone(), seen.clone(), stop.clone())))
        .collect();
    let until = Instant::now() + STORM;
    let mut wire = network.broker.connect();
    let mut written = 0;

    for nth in 0.. {
        if Instant::now() >= until {
            break;
        }
        let values: Vec<String> = (0..5).map(|more| value((0, written + more))).collect();
        let values: Vec<&str> = values.iter().map(String::as_str).collect();
        wire.append(TOPIC, nth % PARTITIONS, &values);
        written += 5;
        if nth % 100 == 99 {
            network.proxy.cut();
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }

    network.proxy.behave();
    // Requests that were swallowed in the storm would be waited for.
    network.proxy.cut();
    let expected = || (0..written).map(|nth| (0, nth));
    let all = async {
        while seen.lock().unwrap().numbers.len() < written as usize {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let is_complete = tokio::time::timeout(testkit::TIMEOUT, all).await.is_ok();
    stop.set(()).unwrap();
    for member in members {
        soon(member).await.unwrap();
    }

    let seen = seen.lock().unwrap();
    let lost = missing(expected(), &seen.numbers);
    println!(
        "{written} written, {} lost, {} repeated, {} reordered, {} requests harmed",
        lost.len(),
        seen.repeated,
        seen.reordered,
        network.proxy.faults()
    );
    assert!(
        is_complete && lost.is_empty(),
        "seed {seed}: nobody read {lost:?}"
    );
    assert_eq!(seen.reordered, 0, "seed {seed}");
    assert!(network.proxy.faults() > 0);
}
