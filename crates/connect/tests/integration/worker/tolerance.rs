//! `errors.tolerance=all` does not hide a task that cannot work.

use super::*;
use client::{
    Admin,
    admin::{
        AclBinding, AclOperation, AclPermission, AclResourceType, PatternType, ResourcePattern,
    },
};

const TOLERANT: (&str, &str) = ("errors.tolerance", "all");

/// The first ACL of the topic `t` denies all other operations on it.
async fn allow(admin: &Admin, operation: AclOperation) {
    let acl = AclBinding {
        pattern: ResourcePattern {
            resource_type: AclResourceType::Topic,
            name: "t".into(),
            pattern_type: PatternType::Literal,
        },
        principal: "User:*".into(),
        host: "*".into(),
        operation,
        permission: AclPermission::Allow,
    };
    admin.create_acls(&[acl]).await.only().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_may_not_write_yet_loses_nothing() {
    let place = Fixture::with_broker(&[
        ("group.initial.rebalance.delay.ms", "0"),
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("allow.everyone.if.no.acl.found", "true"),
    ]);
    let admin = Admin::new(&place.cluster().await);
    allow(&admin, AclOperation::Read).await;

    let config = [
        ("topic", "t"),
        ("count", "20"),
        TOLERANT,
        ("errors.restart.delay.ms", "500"),
    ];
    place.put("numbers", "Numbers", &config).await.unwrap();
    let trace = place.state("numbers", State::Failed).await;
    assert!(trace.contains("TOPIC_AUTHORIZATION_FAILED"), "{trace}");

    allow(&admin, AclOperation::Write).await;
    place.collect("t", &[]).await;
    place.has_taken(0..20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sink_that_skips_everything_is_unhealthy_until_it_writes_a_record() {
    let place = Fixture::new();
    place.world.bad.lock().unwrap().extend(0..100);
    place.numbers("t", 100).await;
    place.collect("t", &[TOLERANT]).await;
    place.has_metric("healthy", "collect", 0).await;

    place.numbers("t", 101).await;
    place.has_taken(100..101).await;
    place.has_metric("healthy", "collect", 1).await;
}
