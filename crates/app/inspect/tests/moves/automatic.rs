//! What the cluster does by itself.
use super::*;

const OFFSETS: &str = "__consumer_offsets";

#[tokio::test]
async fn the_balancer_fills_a_new_broker_and_replaces_one_that_stays_away() {
    let mut nodes = Nodes::start(2, &[("mainstem.balancer.interval.ms", "50")]).await;
    nodes.create("t", &[&[1, 2], &[2, 1], &[1, 2]], 1000).await;
    nodes
        .set(
            Resource::Broker(String::new()),
            "mainstem.balancer.enable",
            "true",
        )
        .await;
    nodes.add(3).await;
    nodes.until_replicas(&[(1, 2), (2, 2), (3, 2)]).await;
    nodes.until_throttles(0).await;
    nodes.stop(2).await;
    nodes
        .set(
            Resource::Broker(String::new()),
            "mainstem.balancer.broker.timeout.ms",
            "100",
        )
        .await;
    nodes.until_replicas(&[(1, 3), (2, 0), (3, 3)]).await;
    nodes.until_throttles(0).await;
}

#[tokio::test]
async fn groups_wait_for_as_many_brokers_as_the_setting_asks_for() {
    let mut nodes = Nodes::start(2, &[("offsets.topic.replication.factor", "3")]).await;
    let find = protocol::FindCoordinatorRequest {
        coordinator_keys: vec![testkit::text("g")],
        ..Default::default()
    };
    let refused = nodes.brokers[&1]
        .connect()
        .latest(&find)
        .coordinators
        .remove(0);
    assert_eq!(
        refused.error_code,
        client::ErrorCode::COORDINATOR_NOT_AVAILABLE.0
    );
    nodes.until_replicas(&[(1, 0), (2, 0)]).await;
    nodes.add(3).await;
    nodes.admin.find_coordinator("g").await.unwrap();
    nodes.until_replicas(&[(1, 1), (2, 1), (3, 1)]).await;
}

#[tokio::test]
async fn without_the_setting_the_offsets_get_their_replicas_when_brokers_join() {
    let mut nodes = Nodes::start(1, &[]).await;
    nodes.admin.find_coordinator("g").await.unwrap();
    nodes.until_replicas(&[(1, 1)]).await;
    nodes.add(2).await;
    nodes.until_replicas(&[(1, 1), (2, 1)]).await;
    nodes.add(3).await;
    nodes.until_replicas(&[(1, 1), (2, 1), (3, 1)]).await;
}

#[tokio::test]
async fn one_operation_gives_the_offsets_more_replicas() {
    let nodes = Nodes::start(3, &[("offsets.topic.replication.factor", "1")]).await;
    nodes.create(OFFSETS, &[], 0).await;
    nodes
        .run(Operation::Replicate([OFFSETS.into()].into(), 3))
        .await
        .unwrap();
    nodes.until_replicas(&[(1, 1), (2, 1), (3, 1)]).await;
    let refusal = nodes
        .run(Operation::Replicate([OFFSETS.into()].into(), 4))
        .await
        .unwrap_err();
    assert_eq!(
        refusal.to_string(),
        "partition __consumer_offsets-0 needs 4 replicas, and only 3 would be possible"
    );
}
