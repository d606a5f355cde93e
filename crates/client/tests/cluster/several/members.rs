//! Members of groups that are not consumers, whose coordinator dies.
use super::{LIMIT, cluster, kill};
use crate::{environment::unique, streams};
use client::{
    Admin, Bytes,
    group::{Config, Event, JoinedMember, Member, Protocol, Round, StreamsConfig, StreamsMember},
};
use std::time::{Duration, Instant};

/// Each member is told how many there are.
#[derive(Debug)]
struct Count;

impl Protocol for Count {
    fn kind(&self) -> &str {
        "count"
    }

    fn metadata(&mut self) -> Vec<(String, Bytes)> {
        vec![("v1".to_owned(), Bytes::new())]
    }

    fn assign(&mut self, _: &Round, members: &[JoinedMember]) -> Vec<(String, Bytes)> {
        let count = Bytes::from(members.len().to_string());
        members
            .iter()
            .map(|member| (member.member_id.clone(), count.clone()))
            .collect()
    }
}

/// Lets all members go on until each was told last that there are all of them.
async fn all_know(members: &mut [&mut Member<Count>]) {
    let began = Instant::now();
    let expected = members.len().to_string();
    let mut know = vec![false; members.len()];
    while know.contains(&false) {
        assert!(began.elapsed() < LIMIT, "{know:?}");
        for (index, member) in members.iter_mut().enumerate() {
            match tokio::time::timeout(Duration::from_millis(20), member.next()).await {
                Ok(Event::Joined { assignment, .. }) => {
                    know[index] = assignment == expected.as_str();
                }
                Ok(Event::Rejoining) | Err(_) => {}
                Ok(event) => panic!("{event:?}"),
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_group_of_any_kind_outlives_its_coordinator() {
    let cluster = cluster().await;
    let group = unique("any");
    let config = Config {
        session_timeout: Duration::from_secs(15),
        heartbeat_interval: Duration::from_millis(300),
        ..Config::new(&group)
    };
    let join = || Member::join(&cluster, config.clone(), Count);
    let mut first = join();
    let mut second = join();
    all_know(&mut [&mut first, &mut second]).await;
    kill(Admin::new(&cluster).find_coordinator(&group).await.unwrap()).await;

    let mut third = join();
    all_know(&mut [&mut first, &mut second, &mut third]).await;
    first.leave().await;
    all_know(&mut [&mut second, &mut third]).await;
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_streams_group_outlives_its_coordinator() {
    let cluster = cluster().await;
    let group = unique("streams");
    let source = unique("words");
    streams::create(&cluster, &source, 4).await;
    let topology = streams::topology(&source, &format!("{group}-changelog"));
    let join = || StreamsMember::join(&cluster, StreamsConfig::new(&group, topology.clone()));
    let mut first = join();
    streams::share(&mut [&mut first], &[4]).await;
    kill(Admin::new(&cluster).find_coordinator(&group).await.unwrap()).await;
    let mut second = join();
    streams::share(&mut [&mut first, &mut second], &[2, 2]).await;
    first.leave().await;
    streams::share(&mut [&mut second], &[4]).await;
}
