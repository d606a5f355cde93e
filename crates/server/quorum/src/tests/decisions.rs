//! What the controller decides, who is told, and when it decides nothing any more.
use super::*;
use base::BrokerEpoch;
use metadata::{ConfigResource, controller::ElectionIntervals};
use protocol::metadata_records::{NoOpRecord, PartitionRecord};

#[tokio::test]
async fn a_proposal_on_an_old_image_conflicts() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    let seen = quorum.image().last_offset();
    let offset = quorum.propose(vec![topic(1)], seen).await.unwrap();
    assert_eq!(offset, Offset(seen.0 + 1));
    let late = quorum.propose(vec![topic(2)], seen).await;
    assert!(
        matches!(late, Err(Error::Conflict { expected, actual }) if expected == seen && actual == offset)
    );
    assert!(quorum.image().topic_named("topic-2").is_none());
    quorum.shutdown().await;
}

#[tokio::test]
async fn decisions_that_wait_together_see_each_other_and_share_a_batch() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    let create_unless_there = |number| {
        quorum.decide(move |image: &MetadataImage| {
            match image.topic_named(&format!("topic-{number}")) {
                Some(_) => Err(metadata::Error::TopicExists(format!("topic-{number}"))),
                None => Ok(Decision {
                    records: vec![topic(number)],
                    reply: BrokerEpoch(image.next_offset().0),
                }),
            }
        })
    };

    let before = quorum.image().next_offset();
    let (a, b, again) = tokio::join!(
        create_unless_there(1),
        create_unless_there(2),
        create_unless_there(1)
    );
    assert_eq!(a.unwrap().reply, BrokerEpoch(before.0));
    assert_eq!(
        b.unwrap().reply,
        BrokerEpoch(before.0 + 1),
        "it saw the first as done"
    );
    assert!(matches!(
        again,
        Err(Error::Metadata(metadata::Error::TopicExists(_)))
    ));
    assert_eq!(quorum.image().next_offset(), Offset(before.0 + 2));
    quorum.shutdown().await;
}

#[tokio::test]
async fn a_decision_that_does_not_fit_or_panics_hurts_nobody_else() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    let twice = quorum.decide(|_: &MetadataImage| {
        Ok(Decision {
            records: vec![topic(1), topic(1)],
            reply: (),
        })
    });
    let panics =
        quorum.decide(|_: &MetadataImage| -> Result<Decision<()>, _> { panic!("a test panics") });
    let fine = quorum.decide(|_: &MetadataImage| {
        Ok(Decision {
            records: vec![topic(2)],
            reply: (),
        })
    });
    let (twice, panics, fine) = tokio::join!(twice, panics, fine);
    assert!(matches!(
        twice,
        Err(Error::Metadata(metadata::Error::TopicExists(_)))
    ));
    assert!(matches!(panics, Err(Error::Stopped)));
    fine.unwrap();
    assert!(quorum.image().topic_named("topic-1").is_none());
    assert!(quorum.image().topic_named("topic-2").is_some());
    quorum.shutdown().await;
}

/// The partition's first replica is in sync, and another one leads.
#[tokio::test]
async fn the_first_replica_leads_again_without_being_asked() {
    let dir = tempfile::tempdir().unwrap();
    let preferred = Some(Duration::from_millis(50));
    let election_intervals = ElectionIntervals {
        preferred,
        ..ElectionIntervals::default()
    };
    let quorum = Quorum::start(QuorumConfig {
        election_intervals,
        ..config(dir.path())
    })
    .await
    .unwrap();
    let broker = |broker_id| RegisterBrokerRecord {
        broker_id,
        fenced: false,
        ..Default::default()
    };
    let partition = PartitionRecord {
        partition_id: 0,
        topic_id: Uuid::from_u128(1001),
        replicas: vec![1, 2],
        isr: vec![1, 2],
        leader: 2,
        leader_epoch: 0,
        partition_epoch: 0,
        ..Default::default()
    };
    commit(
        &quorum,
        vec![
            broker(1).into(),
            broker(2).into(),
            topic(1),
            partition.into(),
        ],
    )
    .await;

    let leads = |image: &std::sync::Arc<MetadataImage>| {
        let partition = image.topic_named("topic-1").unwrap().partition(0).unwrap();
        partition.leader == Some(NodeId(1)) && partition.leader_epoch == LeaderEpoch(1)
    };
    let mut images = quorum.images();
    let elected = tokio::time::timeout(
        Duration::from_secs(20),
        images.wait_for(|image| leads(image)),
    )
    .await;
    elected.expect("an election").unwrap();
}

#[tokio::test]
async fn subscribers_are_told_what_changed() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    let mut changes = quorum.feed().changes();
    commit(&quorum, vec![topic(1)]).await;
    commit(&quorum, vec![topic(2), setting("a", "1")]).await;

    let update = changes.next().await.unwrap();
    assert_eq!(
        update.changes.topics_created.len(),
        2,
        "both at once, for one who slept"
    );
    assert_eq!(update.changes.configs, [ConfigResource::CLUSTER]);
    assert_eq!(*update.image, *quorum.image());

    let mut everything = quorum.feed().changes().from_the_beginning();
    let update = everything.next().await.unwrap();
    assert_eq!(update.changes.topics_created.len(), 2);
    assert!(update.changes.features);
    quorum.shutdown().await;
    drop(quorum);
    assert!(changes.next().await.is_none(), "the quorum has stopped");
}

#[tokio::test]
async fn when_the_log_cannot_be_written_nothing_is_acknowledged_any_more() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = Quorum::start(QuorumConfig {
        segment_bytes: 1,
        ..config(dir.path())
    })
    .await
    .unwrap();
    commit(&quorum, vec![topic(1)]).await;

    // Each batch begins a segment, for which there is no folder now.
    fs::remove_dir_all(log_dir(dir.path())).unwrap();
    for number in 2..4 {
        let lost = quorum.decide(move |_: &MetadataImage| {
            Ok(Decision {
                records: vec![topic(number)],
                reply: (),
            })
        });
        let lost = tokio::time::timeout(Duration::from_secs(5), lost)
            .await
            .expect("an answer, even so");
        assert!(lost.is_err());
    }

    let end = tokio::time::timeout(Duration::from_secs(5), quorum.stopped())
        .await
        .expect("it has stopped");
    assert!(matches!(end, Error::Raft(_)), "{end}");
    assert!(quorum.image().topic_named("topic-2").is_none());
    quorum.shutdown().await;
}

#[tokio::test]
async fn after_a_shutdown_nothing_is_decided() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    quorum.shutdown().await;
    let late = quorum.decide(|_: &MetadataImage| {
        Ok(Decision {
            records: vec![NoOpRecord::default().into()],
            reply: (),
        })
    });
    let late = tokio::time::timeout(Duration::from_secs(5), late)
        .await
        .expect("an answer, even so");
    assert!(late.is_err());
}
