use super::{Fixture, eventually, record};
use crate::Error;
use client::{
    Admin,
    admin::{DescribeGroupsOptions, MemberRef},
    protocol::ApiKey,
};
use serde_json::{Value::Null, json};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
};
use testkit::{Fate, Proxy};

const LEADS: &str = "mainstem_registry_leader 1";

#[test]
fn followers_forward_and_take_over() {
    let fixture = Fixture::new();
    // This URL is the smaller one.
    let first = fixture.start("host.name=127.0.0.1");
    let second = fixture.start("host.name=localhost");
    let reader = fixture.start("leader.eligibility=false");
    eventually("the first server leads", || {
        first.has_metric(LEADS) && !second.has_metric(LEADS)
    });
    reader.register("s", record("a"), 1);
    reader.get("/subjects", json!(["s"]));
    second.get("/schemas/ids/1/subjects", json!(["s"]));
    reader.refuses(
        "POST /subjects/s/versions",
        record("b"),
        409,
        "incompatible",
    );
    first.stop().unwrap();
    reader.register("s", record("aB"), 2);
    assert!(second.has_metric(LEADS) && !reader.has_metric(LEADS));

    let twin = fixture.start(&format!(
        "host.name=localhost\nhost.port={}",
        second.url.authority().split(':').nth(1).unwrap()
    ));
    assert!(matches!(
        fixture.runtime.block_on(twin.task).unwrap(),
        Err(Error::DuplicateUrl(_))
    ));
    second.check("DELETE /subjects/s", Null, json!([1, 2]));
}

#[test]
fn a_leader_that_is_removed_in_a_write_gives_it_up_and_joins_again() {
    let fixture = Fixture::new();
    let proxy = Proxy::start(fixture.broker.address());
    let server = fixture.start(&format!("kafkastore.bootstrap.servers={}", proxy.address()));
    server.register("s", record("a"), 1);

    let is_writing = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&is_writing);
    proxy.set_rule(move |exchange| {
        seen.fetch_or(exchange.key == ApiKey::Produce, Relaxed);
        if exchange.key == ApiKey::Produce {
            Fate::LoseRequest
        } else {
            Fate::Pass
        }
    });
    thread::scope(|scope| {
        scope.spawn(|| {
            server.refuses(
                "POST /subjects/t/versions",
                record("b"),
                50002,
                "lost contact",
            );
        });
        eventually("the server writes", || is_writing.load(Relaxed));
        fixture.runtime.block_on(async {
            let admin = Admin::new(&fixture.cluster().await);
            let groups = ["schema-registry".to_owned()];
            let group = admin
                .describe_classic_groups(&groups, DescribeGroupsOptions::default())
                .await
                .only()
                .unwrap();
            let member = MemberRef::Member(group.members[0].member_id.clone());
            admin
                .remove_members(&groups[0], &[member], "a test")
                .await
                .only()
                .unwrap();
        });
    });
    proxy.behave();
    server.register("t", record("b"), 2);
}
