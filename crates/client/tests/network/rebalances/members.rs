//! Members of a group that shares something else than partitions.
use super::{LIMIT, Place, TICK};
use client::{
    Admin, Bytes, Cluster, ErrorCode, GroupMetadata, TopicPartition,
    admin::CommittedOffset,
    group::{Config, Event, JoinedMember, Leave, Member, Protocol, Round},
};
use protocol::ApiKey;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use testkit::{Fate, eventually};

/// Each member says a word, and the leader tells the words of all to each of them.
#[derive(Debug)]
struct Words(&'static str);

impl Protocol for Words {
    fn kind(&self) -> &str {
        "words"
    }

    fn metadata(&mut self) -> Vec<(String, Bytes)> {
        ["v2", "v1"]
            .map(|name| (name.to_owned(), Bytes::from_static(self.0.as_bytes())))
            .into()
    }

    fn assign(&mut self, round: &Round, members: &[JoinedMember]) -> Vec<(String, Bytes)> {
        assert_eq!(round.protocol, "v2");
        let mut words: Vec<&str> = members
            .iter()
            .map(|one| std::str::from_utf8(&one.metadata).unwrap())
            .collect();
        words.sort_unstable();
        let all = Bytes::from(words.join(" "));
        members
            .iter()
            .map(|member| (member.member_id.clone(), all.clone()))
            .collect()
    }
}

fn member(cluster: &Cluster, word: &'static str) -> Member<Words> {
    let heartbeat_interval = Duration::from_millis(20);
    Member::join(
        cluster,
        Config {
            heartbeat_interval,
            ..Config::new("g")
        },
        Words(word),
    )
}

/// Lets all members go on until each was told these words last. Returns the last event of another
/// kind, and who leads.
async fn agree(members: &mut [&mut Member<Words>], expected: &str) -> (&'static str, usize) {
    let began = Instant::now();
    let mut other = "";
    let mut heard = vec![false; members.len()];
    let mut leads = 0;
    while heard.contains(&false) {
        assert!(began.elapsed() < LIMIT, "{expected}: {heard:?}, {other}");
        for (index, member) in members.iter_mut().enumerate() {
            match tokio::time::timeout(TICK, member.next()).await {
                Err(_) => {}
                Ok(Event::Joined {
                    assignment,
                    member_id,
                    leader,
                    generation,
                    ..
                }) => {
                    heard[index] = assignment == expected;
                    leads = if member_id == leader { index } else { leads };
                    assert_eq!(
                        (member.metadata().generation, &member.metadata().member_id),
                        (generation, &member_id)
                    );
                }
                Ok(Event::Rejoining) => other = "rejoining",
                Ok(Event::Lost) => other = "lost",
                Ok(Event::Failed(error)) => panic!("{error}"),
            }
        }
    }
    (other, leads)
}

#[tokio::test]
async fn members_come_change_and_go() {
    let place = Place::new(1).await;
    let mut a = member(&place.cluster, "a");
    assert_eq!(agree(&mut [&mut a], "a").await, ("", 0));
    let mut b = member(&place.cluster, "b");
    assert_eq!(agree(&mut [&mut a, &mut b], "a b").await, ("rejoining", 0));

    // What a member says changes.
    b.protocol_mut().0 = "c";
    b.rejoin("a new word");
    assert_eq!(agree(&mut [&mut a, &mut b], "a c").await, ("rejoining", 0));

    // The leader goes.
    a.leave().await;
    assert_eq!(agree(&mut [&mut b], "c").await, ("rejoining", 0));
    drop(b);

    let admin = Admin::new(&place.cluster);
    let began = Instant::now();
    while !admin
        .describe_classic_groups(&["g".to_owned()], Default::default())
        .await
        .only()
        .unwrap()
        .members
        .is_empty()
    {
        assert!(began.elapsed() < LIMIT, "a member that was dropped stays");
    }
}

#[tokio::test]
async fn only_present_members_commit_offsets() {
    let place = Place::new(1).await;
    let mut a = member(&place.cluster, "a");
    agree(&mut [&mut a], "a").await;
    let admin = Admin::new(&place.cluster);
    let offset = |offset| CommittedOffset {
        offset,
        leader_epoch: -1,
        metadata: "m".to_owned(),
    };
    let at = TopicPartition::new(super::TOPIC, 0);
    let offsets = |number| [(at.clone(), offset(number))].into();
    admin
        .commit_as(a.metadata(), &offsets(1))
        .await
        .only()
        .unwrap();

    let stranger = GroupMetadata {
        member_id: "b".to_owned(),
        ..a.metadata().clone()
    };
    let past = GroupMetadata {
        generation: a.metadata().generation - 1,
        ..a.metadata().clone()
    };

    for (member, code) in [
        (stranger, ErrorCode::UNKNOWN_MEMBER_ID),
        (past, ErrorCode::ILLEGAL_GENERATION),
    ] {
        let error = admin
            .commit_as(&member, &offsets(2))
            .await
            .only()
            .unwrap_err();
        assert_eq!(error.code(), Some(code), "{error}");
    }

    let error = admin
        .alter_group_offsets("g", &offsets(2))
        .await
        .only()
        .unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::UNKNOWN_MEMBER_ID));
    assert_eq!(admin.group_offsets("g").await.unwrap(), offsets(1));
}

#[tokio::test]
async fn a_member_that_was_removed_learns_it_and_comes_back() {
    let place = Place::new(1).await;
    let mut a = member(&place.cluster, "a");
    agree(&mut [&mut a], "a").await;
    Admin::new(&place.cluster)
        .remove_all_members("g", "a test")
        .await
        .unwrap();
    assert_eq!(agree(&mut [&mut a], "a").await.0, "lost");
}

#[tokio::test]
async fn a_consumer_that_closes_leaves_its_group_or_stays() {
    let place = Place::new(1).await;
    let admin = Admin::new(&place.cluster);
    for (leave, stay) in [(Leave::No, 1), (Leave::Yes, 0)] {
        let mut consumer = place.member(super::config(client::consumer::Assignor::Range));
        let began = Instant::now();
        while consumer.assignment().is_empty() {
            assert!(began.elapsed() < LIMIT, "{leave:?}");
            super::poll(&mut consumer).await;
        }
        consumer.close_with(leave, LIMIT).await.unwrap();
        assert_eq!(
            admin.describe_group("g").await.unwrap().members.len(),
            stay,
            "{leave:?}"
        );
        // Nobody waits for the one that stays.
        admin.remove_all_members("g", "a test").await.unwrap();
    }
}

/// This runtime has one thread, which the program keeps for itself.
#[tokio::test]
async fn heartbeats_go_on_while_the_program_computes() {
    let place = Place::new(1).await;
    let mut a = member(&place.cluster, "a");
    agree(&mut [&mut a], "a").await;
    let heartbeats = Arc::new(AtomicU64::new(0));
    let counted = heartbeats.clone();
    place.proxy.set_rule(move |exchange| {
        counted.fetch_add(
            u64::from(exchange.key == ApiKey::Heartbeat),
            Ordering::Relaxed,
        );
        Fate::Pass
    });
    eventually("heartbeats", || {
        (heartbeats.load(Ordering::Relaxed) >= 5).then_some(())
    });
}

#[tokio::test]
async fn a_group_of_another_kind_refuses_the_member_until_it_is_gone() {
    let place = Place::new(1).await;
    let mut consumer = place.member(super::config(client::consumer::Assignor::Range));
    super::poll(&mut consumer).await;
    while consumer.assignment().is_empty() {
        super::poll(&mut consumer).await;
    }
    let mut a = member(&place.cluster, "a");
    let event = tokio::time::timeout(LIMIT, a.next()).await.unwrap();
    assert!(
        matches!(&event, Event::Failed(error) if error.code().is_some()),
        "{event:?}"
    );
    consumer.close(LIMIT).await.unwrap();
    assert_eq!(agree(&mut [&mut a], "a").await, ("", 0));
}

/// Each answer may take long or be lost, and connections break.
#[tokio::test]
async fn members_agree_after_a_bad_network() {
    let place = Place::new(1).await;
    let mut a = member(&place.cluster, "a");
    let mut b = member(&place.cluster, "b");
    let count = Arc::new(AtomicU64::new(0));
    place
        .proxy
        .set_rule(move |_| match count.fetch_add(1, Ordering::Relaxed) % 5 {
            0 => Fate::DelayAnswer(Duration::from_millis(50)),
            3 => Fate::Silence,
            _ => Fate::Pass,
        });

    for _ in 0..20 {
        for member in [&mut a, &mut b] {
            let _ = tokio::time::timeout(TICK * 10, member.next()).await;
        }
        place.proxy.cut();
    }

    place.proxy.behave();
    place.proxy.cut();

    // One of them may have agreed before.
    a.rejoin("the network is good again");
    b.rejoin("the network is good again");
    agree(&mut [&mut a, &mut b], "a b").await;
}
