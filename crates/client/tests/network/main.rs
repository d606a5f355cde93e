//! The client and our broker, in this process, with a network between them that delays, cuts and
//! drops.
//!
//! No test depends on how fast the machine is. What happens at random follows from a seed, which is
//! printed; set `MAINSTEM_TEST_SEED` to have the same faults again.
#![allow(clippy::unwrap_used, reason = "tests")]

extern crate mainstem_client as client;

mod first_example;
mod groups;
mod log;
mod nameable;
mod parallel;
mod producers;
mod rebalances;
mod replay;
mod stats;
mod timeouts;
#[cfg(feature = "prost")]
mod typed;

use client::{Cluster, Config};
use std::time::Duration;
use testkit::{Proxy, TIMEOUT, TestBroker};

/// How long the network is bad. After that everything must come to its end.
const STORM: Duration = Duration::from_secs(5);

/// A broker, a proxy in front of it, and a topic.
struct Network {
    broker: TestBroker,
    proxy: Proxy,
}

impl Network {
    fn new(topic: &str, partitions: i32) -> Self {
        let broker = TestBroker::start();
        broker.connect().create(topic, partitions);
        let proxy = Proxy::start(broker.address());
        Self { broker, proxy }
    }

    /// A client behind the proxy, that soon gives a silent connection up.
    async fn cluster(&self) -> Cluster {
        let request_timeout = Duration::from_secs(1);
        let front = self.proxy.address().to_string().parse().unwrap();
        Cluster::connect(Config {
            request_timeout,
            ..Config::new(vec![front])
        })
        .await
        .unwrap()
    }
}

/// Long for a test, so that it ends where something hangs.
async fn soon<T>(what: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, what)
        .await
        .expect("it happens soon")
}
