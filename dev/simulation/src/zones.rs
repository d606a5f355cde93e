//! The settings of a simulation in which replication goes through the bucket.
use crate::{bucket::BUCKET_URL, scenario::Scenario};

pub(crate) fn broker_settings(id: i32, scenario: Scenario) -> [(String, String); 5] {
    let sweep_ms = match scenario {
        // Outdated extents do harm only while their objects exist.
        Scenario::Extents => "3600000",
        // So the sweep of a machine with a wrong clock deletes objects that are in use.
        _ => "2000",
    };

    [
        ("broker.rack", format!("zone-{id}").as_str()),
        ("mainstem.replication.url", BUCKET_URL),
        ("mainstem.replication.interval.ms", "40"),
        // The clients write little.
        ("mainstem.replication.min.bytes", "0"),
        ("mainstem.replication.sweep.ms", sweep_ms),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()))
}
