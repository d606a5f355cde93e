//! Members that stop at any step of their join leave nothing behind that the group waits for.
use super::{LIMIT, Place, TICK, TOPIC, config};
use client::{
    Admin, Bytes, Error, ErrorCode,
    consumer::{self, Assignor, GroupProtocol},
    group::{
        self, Event, JoinedMember, Member, Protocol, Round, StreamsConfig, StreamsMember,
        Subtopology, Topology,
    },
    share::{self, ShareConsumer},
};
use protocol::ApiKey;
use std::time::{Duration, Instant};
use testkit::Fate;
use tokio::time::{sleep, timeout};

/// Longer than the test waits, so no session ends by itself.
const SESSION: Duration = Duration::from_secs(600);
/// The requests of a classic member up to its assignment: the join for an id, the join with it, and
/// the sync.
const CLASSIC_STEPS: u64 = 3;
/// The requests of the other kinds of members up to their join: the search for the coordinator, and
/// a heartbeat.
const HEARTBEAT_STEPS: u64 = 2;

#[derive(Debug)]
struct Empty;

impl Protocol for Empty {
    fn kind(&self) -> &str {
        "empty"
    }

    fn metadata(&mut self) -> Vec<(String, Bytes)> {
        vec![("v1".to_owned(), Bytes::new())]
    }

    fn assign(&mut self, _: &Round, members: &[JoinedMember]) -> Vec<(String, Bytes)> {
        members
            .iter()
            .map(|member| (member.member_id.clone(), Bytes::new()))
            .collect()
    }
}

/// Returns a broker whose responses to these requests are late. The proxy counts each of them as a
/// fault.
async fn slow_place(keys: [ApiKey; 2]) -> Place {
    let place = Place::new(1).await;
    place.proxy.set_rule(move |exchange| {
        if keys.contains(&exchange.key) {
            Fate::DelayAnswer(Duration::from_millis(50))
        } else {
            Fate::Pass
        }
    });
    place
}

/// Waits until the proxy has seen this many requests of joins in all.
async fn requests(place: &Place, count: u64) {
    let began = Instant::now();
    while place.proxy.faults() < count {
        assert!(
            began.elapsed() < LIMIT,
            "{} of {count} requests came",
            place.proxy.faults()
        );
        sleep(TICK).await;
    }
}

async fn joined(member: &mut Member<Empty>) {
    while !matches!(member.next().await, Event::Joined { .. }) {}
}

#[tokio::test]
async fn a_classic_member_leaves_at_any_step() {
    let place = slow_place([ApiKey::JoinGroup, ApiKey::SyncGroup]).await;
    let config = group::Config {
        session_timeout: SESSION,
        rebalance_timeout: SESSION,
        ..group::Config::new("g")
    };

    for step in 0..=CLASSIC_STEPS {
        let count = place.proxy.faults() + step;
        let mut first = Member::join(&place.cluster, config.clone(), Empty);
        tokio::select! {
            () = requests(&place, count) => {}
            () = joined(&mut first) => {}
        }
        first.leave().await;
        let mut next = Member::join(&place.cluster, config.clone(), Empty);
        timeout(LIMIT, joined(&mut next))
            .await
            .unwrap_or_else(|_| panic!("the group waits after step {step}"));
        next.leave().await;
    }
}

#[tokio::test]
async fn a_classic_consumer_leaves_at_any_step() {
    let place = slow_place([ApiKey::JoinGroup, ApiKey::SyncGroup]).await;
    let config = consumer::Config {
        session_timeout: SESSION,
        max_poll_interval: SESSION,
        ..config(Assignor::Range)
    };

    for step in 0..=CLASSIC_STEPS {
        let count = place.proxy.faults() + step;
        let first = place.member(config.clone());
        requests(&place, count).await;
        first.close(LIMIT).await.unwrap();
        let mut next = place.member(config.clone());
        let began = Instant::now();
        while next.assignment().is_empty() {
            assert!(began.elapsed() < LIMIT, "the group waits after step {step}");
            next.poll(TICK).await.unwrap();
        }
        next.close(LIMIT).await.unwrap();
    }
}

/// Fails unless the group is empty, or was never created.
#[track_caller]
fn has_no_members(members: Result<usize, Error>, step: u64) {
    match members {
        Ok(members) => assert_eq!(members, 0, "after step {step}"),
        Err(error) => assert_eq!(error.code(), Some(ErrorCode::GROUP_ID_NOT_FOUND), "{error}"),
    }
}

#[tokio::test]
async fn a_member_of_a_consumer_group_leaves_at_any_step() {
    let place = slow_place([ApiKey::FindCoordinator, ApiKey::ConsumerGroupHeartbeat]).await;
    let admin = Admin::new(&place.direct().await);
    for step in 0..=HEARTBEAT_STEPS {
        let count = place.proxy.faults() + step;
        let member = place.member(consumer::Config {
            group_id: Some("g".to_owned()),
            group_protocol: GroupProtocol::Consumer,
            ..Default::default()
        });
        requests(&place, count).await;
        member.close(LIMIT).await.unwrap();
        has_no_members(
            admin
                .describe_group("g")
                .await
                .map(|group| group.members.len()),
            step,
        );
    }
}

#[tokio::test]
async fn a_streams_member_leaves_at_any_step() {
    let place = slow_place([ApiKey::FindCoordinator, ApiKey::StreamsGroupHeartbeat]).await;
    let admin = Admin::new(&place.direct().await);
    let part = Subtopology {
        id: "0".to_owned(),
        source_topics: [TOPIC.to_owned()].into(),
        ..Default::default()
    };
    let topology = Topology {
        epoch: 0,
        subtopologies: vec![part],
    };

    for step in 0..=HEARTBEAT_STEPS {
        let count = place.proxy.faults() + step;
        let member = StreamsMember::join(&place.cluster, StreamsConfig::new("g", topology.clone()));
        requests(&place, count).await;
        member.leave().await;
        let group = admin
            .describe_streams_groups(&["g".to_owned()], Default::default())
            .await
            .only();
        has_no_members(group.map(|group| group.members.len()), step);
    }
}

#[tokio::test]
async fn a_share_consumer_leaves_at_any_step() {
    let place = slow_place([ApiKey::FindCoordinator, ApiKey::ShareGroupHeartbeat]).await;
    let admin = Admin::new(&place.direct().await);
    for step in 0..=HEARTBEAT_STEPS {
        let count = place.proxy.faults() + step;
        let mut member = ShareConsumer::new(
            &place.cluster,
            share::Config {
                group_id: "g".to_owned(),
                ..Default::default()
            },
        );
        member.subscribe([TOPIC]);
        requests(&place, count).await;
        member.close(LIMIT).await.unwrap();

        let group = admin
            .describe_share_groups(&["g".to_owned()], Default::default())
            .await
            .only();
        has_no_members(group.map(|group| group.members.len()), step);
    }
}
