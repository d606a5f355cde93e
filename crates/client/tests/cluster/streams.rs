//! Members of groups of Kafka Streams, and of groups of other kinds.
use crate::environment::{self, unique};
use client::{
    Admin, Cluster, TopicPartition,
    admin::{CommittedOffset, NewTopic, StreamsTasks, TopicInfo},
    group::{StreamsConfig, StreamsEvent, StreamsMember, StreamsStatusKind, Subtopology, Topology},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const LIMIT: Duration = Duration::from_secs(60);

/// Counts the records of a topic in a store.
pub(crate) fn topology(source: &str, changelog: &str) -> Topology {
    let changelog = TopicInfo {
        name: changelog.to_owned(),
        partitions: 0,
        replication_factor: 1,
        configs: [("cleanup.policy".to_owned(), "compact".to_owned())].into(),
    };
    let subtopology = Subtopology {
        id: "0".to_owned(),
        source_topics: [source.to_owned()].into(),
        state_changelog_topics: vec![changelog],
        ..Default::default()
    };
    Topology {
        epoch: 0,
        subtopologies: vec![subtopology],
    }
}

pub(crate) async fn create(cluster: &Cluster, name: &str, partitions: i32) {
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(partitions),
        replication_factor: Some(1),
        ..Default::default()
    };
    Admin::new(cluster)
        .create_topic(&topic, Default::default())
        .await
        .unwrap();
}

fn active(tasks: &StreamsTasks) -> Vec<i32> {
    tasks.active.values().flatten().copied().collect()
}

/// Lets all members go on until they have so many tasks.
pub(crate) async fn share(
    members: &mut [&mut StreamsMember],
    expected: &[usize],
) -> BTreeMap<usize, Vec<i32>> {
    let began = Instant::now();
    let mut owned = BTreeMap::new();
    loop {
        let sizes: Vec<usize> = (0..members.len())
            .map(|at| owned.get(&at).map_or(usize::MAX, Vec::len))
            .collect();
        if sizes == expected {
            return owned;
        }
        assert!(began.elapsed() < LIMIT, "{owned:?}");
        for (at, member) in members.iter_mut().enumerate() {
            match tokio::time::timeout(Duration::from_millis(20), member.next()).await {
                Ok(StreamsEvent::Tasks(tasks)) => drop(owned.insert(at, active(&tasks))),
                Ok(StreamsEvent::Failed(error)) => panic!("{error}"),
                Ok(_) | Err(_) => {}
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn members_share_the_tasks_of_an_application() {
    let cluster = environment::cluster().await;
    let group = unique("counts");
    let source = unique("words");
    let changelog = format!("{group}-store-changelog");
    create(&cluster, &source, 4).await;
    let member = || {
        StreamsMember::join(
            &cluster,
            StreamsConfig::new(&group, topology(&source, &changelog)),
        )
    };
    let mut first = member();
    assert_eq!(share(&mut [&mut first], &[4]).await[&0], [0, 1, 2, 3]);
    // The broker creates what the topology needs.
    let admin = Admin::new(&cluster);
    assert_eq!(
        admin
            .describe_topic(&changelog)
            .await
            .unwrap()
            .partitions
            .len(),
        4
    );

    let offset = CommittedOffset {
        offset: 7,
        leader_epoch: -1,
        metadata: String::new(),
    };
    let offsets = [(TopicPartition::new(source.as_str(), 0), offset)].into();
    admin
        .commit_as(&first.metadata(), &offsets)
        .await
        .only()
        .unwrap();
    assert_eq!(admin.group_offsets(&group).await.unwrap(), offsets);

    let mut second = member();
    // The first keeps two of its tasks, and learns that before the second gets the others.
    let began = Instant::now();
    let mut kept = Vec::new();
    while kept.len() != 2 {
        assert!(began.elapsed() < LIMIT, "{kept:?}");
        tokio::select! {
            event = first.next() => if let StreamsEvent::Tasks(tasks) = event { kept = active(&tasks) },
            event = second.next() => {
                assert!(!matches!(&event, StreamsEvent::Tasks(tasks) if !active(tasks).is_empty()), "{event:?}");
            }
        }
    }
    let given = loop {
        assert!(began.elapsed() < LIMIT, "the second gets nothing");
        tokio::select! {
            // This call says that the first has given up the others.
            _ = first.next() => {}
            event = second.next() => match event {
                StreamsEvent::Tasks(tasks) if !active(&tasks).is_empty() => break active(&tasks),
                _ => {}
            }
        }
    };
    assert!(
        given.iter().all(|partition| !kept.contains(partition)),
        "{kept:?} {given:?}"
    );
    first.leave().await;
    assert_eq!(share(&mut [&mut second], &[4]).await[&0], [0, 1, 2, 3]);
    second.leave().await;
    assert!(
        admin
            .describe_streams_groups(&[group], Default::default())
            .await
            .only()
            .unwrap()
            .members
            .is_empty()
    );
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_member_learns_what_its_application_lacks() {
    let cluster = environment::cluster().await;
    let group = unique("lacks");
    let source = unique("later");
    let config = StreamsConfig::new(&group, topology(&source, &format!("{group}-changelog")));
    let mut member = StreamsMember::join(&cluster, config);
    let began = Instant::now();
    let mut is_created = false;

    loop {
        assert!(began.elapsed() < LIMIT, "created: {is_created}");
        match tokio::time::timeout(LIMIT, member.next()).await.unwrap() {
            StreamsEvent::Statuses(statuses)
                if statuses
                    .iter()
                    .any(|status| status.kind == StreamsStatusKind::MissingSourceTopics) =>
            {
                create(&cluster, &source, 1).await;
                is_created = true;
            }
            StreamsEvent::Tasks(tasks) if is_created && active(&tasks) == [0] => break,
            StreamsEvent::Failed(error) => panic!("{error}"),
            _ => {}
        }
    }
}
