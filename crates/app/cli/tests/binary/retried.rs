//! Commands that change something, when the response is late or lost.
use crate::node::{CommandOutput, binary, finish};
use protocol::ApiKey;
use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};
use testkit::{Fate, Proxy, TestBroker};

/// Runs a command whose first request of this API meets this fate.
fn run(proxy: &Proxy, line: &str, api: ApiKey, fate: Fate) -> CommandOutput {
    let has_met = AtomicBool::new(false);
    proxy.set_rule(move |exchange| {
        if exchange.key == api && !has_met.swap(true, Relaxed) {
            fate
        } else {
            Fate::Pass
        }
    });
    let mut command = binary();
    command
        .args(line.split(' '))
        .args(["--bootstrap-server", &proxy.address().to_string()]);
    finish(command, b"")
}

#[test]
fn a_command_waits_for_a_slow_response() {
    let broker = TestBroker::start();
    let late = Fate::DelayAnswer(Duration::from_millis(4500));
    let created = run(
        &Proxy::start(broker.address()),
        "topic create t",
        ApiKey::CreateTopics,
        late,
    );
    assert_eq!(created.text(), "created topic `t` with 1 partition\n");
}

#[test]
fn after_a_lost_response_only_the_commands_own_change_is_a_success() {
    let broker = TestBroker::start();
    let proxy = Proxy::start(broker.address());
    for (line, api, again) in [
        ("topic create t", ApiKey::CreateTopics, 6),
        ("topic alter t --partitions 3", ApiKey::CreatePartitions, 2),
        (
            "group reset g --topic t --to-earliest --execute",
            ApiKey::OffsetCommit,
            0,
        ),
        ("group delete g", ApiKey::DeleteGroups, 5),
        (
            "config set topic t retention.ms=5",
            ApiKey::IncrementalAlterConfigs,
            0,
        ),
        ("topic delete t", ApiKey::DeleteTopics, 5),
    ] {
        for expected in [0, again] {
            let faults = proxy.faults();
            let ran = run(&proxy, line, api, Fate::LoseAnswer);
            assert_eq!(
                (ran.code, proxy.faults()),
                (Some(expected), faults + 1),
                "{line}: {ran:?}"
            );
        }
    }
}
