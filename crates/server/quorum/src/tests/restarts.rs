//! How a quorum of one starts: on nothing, after a stop or a kill, and not on the folder of another
//! voter.
use super::*;

#[tokio::test]
async fn a_new_cluster_has_its_bootstrap_records_and_a_leader() {
    let dir = tempfile::tempdir().unwrap();
    let started = Instant::now();
    let quorum = start(dir.path()).await;
    println!("leading after {:?}", started.elapsed());

    let image = quorum.image();
    assert_eq!(image.feature_level("metadata.version"), 30);
    assert_eq!(image.feature_level("transaction.version"), 2);
    let description = quorum.describe();
    assert_eq!(description.leader, Some(NodeId(1)));
    assert_eq!(description.leader_epoch, image.epoch());
    assert_eq!(description.high_watermark, image.next_offset());
    assert_eq!(description.voters.len(), 1);
    assert_eq!(description.voters[0].log_end_offset, image.next_offset());
    assert_eq!(
        description.voters[0].endpoints,
        config(dir.path()).endpoints
    );
    assert_eq!(*quorum.linearizable().await.unwrap(), *image);
    quorum.shutdown().await;
}

#[tokio::test]
async fn what_was_answered_is_there_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    commit(&quorum, vec![topic(1), topic(2)]).await;
    commit(&quorum, vec![setting("a", "1")]).await;

    let before = quorum.image();
    quorum.shutdown().await;
    drop(quorum);
    let quorum = start(dir.path()).await;
    let after = quorum.image();
    assert_eq!(contents(&after), contents(&before));
    assert!(after.epoch() > before.epoch(), "each start is a new epoch");
    assert_eq!(
        after.next_offset(),
        before.next_offset().next(),
        "one leader change"
    );
    quorum.shutdown().await;
}

#[tokio::test]
async fn what_was_answered_survives_a_kill_at_any_moment() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    let mut killed = Vec::new();
    for number in 0..20 {
        commit(&quorum, vec![topic(number)]).await;
        if number == 12 {
            quorum.snapshot_now().await.unwrap();
        }
        if number % 3 == 0 {
            killed.push((copy(dir.path()), contents(&quorum.image())));
        }
    }

    for (copy, expected) in killed {
        let quorum = start(copy.path()).await;
        assert_eq!(contents(&quorum.image()), expected);
        quorum.shutdown().await;
    }
    quorum.shutdown().await;
}

#[tokio::test]
async fn another_voters_folder_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    start(dir.path()).await.shutdown().await;
    for other in [
        QuorumConfig {
            node_id: NodeId(2),
            ..config(dir.path())
        },
        QuorumConfig {
            directory_id: Uuid::from_u128(9),
            ..config(dir.path())
        },
    ] {
        let refused = Quorum::start(other).await;
        assert!(
            matches!(refused, Err(Error::AnotherVoter { .. })),
            "{refused:?}"
        );
    }
    start(dir.path()).await.shutdown().await;
}
