//! Where the cluster is: environment variables that `cargo xtask interop client` sets.
use client::{Cluster, Config, Properties};
use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

/// `HOST:PORT` of brokers without security.
const BOOTSTRAP: &str = "MAINSTEM_TEST_BOOTSTRAP";

/// The cluster under test.
pub(crate) async fn cluster() -> Cluster {
    Cluster::connect(config())
        .await
        .expect("the cluster under test answers")
}

/// For a test that builds its own cluster handle.
pub(crate) fn config() -> Config {
    let mut config = Config::new(Vec::new());
    let properties = Properties::from_iter([("bootstrap.servers", variable(BOOTSTRAP))]);
    properties
        .apply(&mut config)
        .expect("the environment names an address");
    config.bootstrap_timeout = Duration::from_secs(10);
    config
}

/// Returns a variable of the environment. A test fails without it.
pub(crate) fn variable(name: &str) -> String {
    std::env::var(name)
        .unwrap_or_else(|_| panic!("{name} is not set; run `cargo xtask interop client`"))
}

/// A name that no other test or run of a test has.
pub(crate) fn unique(name: &str) -> String {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let since = std::time::UNIX_EPOCH
        .elapsed()
        .expect("the clock is past 1970");
    format!(
        "{name}-{}-{}-{}",
        std::process::id(),
        since.as_nanos(),
        COUNT.fetch_add(1, Ordering::Relaxed)
    )
}
