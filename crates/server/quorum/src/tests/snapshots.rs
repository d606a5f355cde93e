//! Snapshots: when they are taken, what they stand for, and what helps when one is damaged.
use super::*;

#[tokio::test]
async fn two_snapshots_stand_for_the_log_before_them() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    commit(&quorum, (0..50).map(topic).collect()).await;
    let covered = quorum.image();
    quorum.snapshot_now().await.unwrap();

    let names: Vec<_> = files(dir.path(), ".checkpoint");
    let expected = format!(
        "{:020}-{:010}.checkpoint",
        covered.next_offset().0,
        covered.epoch().0
    );
    assert_eq!(names, [log_dir(dir.path()).join(expected)]);
    assert_eq!(
        files(dir.path(), ".log").len(),
        1,
        "should the only snapshot be damaged"
    );

    // Nothing after the snapshot.
    let killed = copy(dir.path());
    let again = start(killed.path()).await;
    assert_eq!(contents(&again.image()), contents(&covered));
    assert!(
        again.image().next_offset() > covered.next_offset(),
        "offsets go on"
    );
    again.shutdown().await;

    // Something after it, and then more.
    for (number, snapshots) in [(100, 2), (101, 2), (102, 2)] {
        commit(&quorum, vec![topic(number)]).await;
        let killed = copy(dir.path());
        let again = start(killed.path()).await;
        assert_eq!(contents(&again.image()), contents(&quorum.image()));
        again.shutdown().await;
        let older = quorum.image();
        quorum.snapshot_now().await.unwrap();
        assert_eq!(files(dir.path(), ".checkpoint").len(), snapshots);
        let logs = files(dir.path(), ".log");
        assert_eq!(
            logs.len(),
            1,
            "{logs:?}: only what came after the older snapshot"
        );
        assert!(older.next_offset() > covered.next_offset());
    }
    quorum.shutdown().await;
}

#[tokio::test]
async fn a_crash_between_snapshot_and_purge_is_harmless() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    commit(&quorum, vec![topic(1)]).await;
    quorum.snapshot_now().await.unwrap();
    commit(&quorum, vec![topic(2)]).await;

    let before_snapshot = copy(dir.path());
    quorum.snapshot_now().await.unwrap();
    let expected = contents(&quorum.image());
    quorum.shutdown().await;

    // The snapshot is there and the log that it stands for is too.
    let checkpoint = files(dir.path(), ".checkpoint").pop().unwrap();
    let both = log_dir(before_snapshot.path());
    fs::copy(&checkpoint, both.join(checkpoint.file_name().unwrap())).unwrap();
    for number in 3..5 {
        let again = start(before_snapshot.path()).await;
        assert!(contents(&again.image()).starts_with(&expected[..1]));
        assert_eq!(again.image().topics().count(), number - 1);
        commit(&again, vec![topic(number as u128)]).await;
        again.shutdown().await;
    }
}

#[tokio::test]
async fn the_older_snapshot_and_the_log_stand_in_for_a_damaged_one() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    for number in 0..3 {
        commit(&quorum, vec![topic(number)]).await;
        quorum.snapshot_now().await.unwrap();
    }

    commit(&quorum, vec![topic(3)]).await;
    let expected = contents(&quorum.image());
    quorum.shutdown().await;
    let flip = |path: &Path| {
        let mut bytes = fs::read(path).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(path, &bytes).unwrap();
    };
    let [older, newer] = &files(dir.path(), ".checkpoint")[..] else {
        panic!("two are kept")
    };

    flip(newer);
    let one_damaged = copy(dir.path());
    for _ in 0..2 {
        let again = start(one_damaged.path()).await;
        assert_eq!(contents(&again.image()), expected);
        again.shutdown().await;
    }

    assert_eq!(files(one_damaged.path(), ".checkpoint.damaged").len(), 1);
    // Without either there is nothing else: refuse, and do not begin an empty cluster.
    flip(older);
    let before = folder(dir.path());
    let refused = Quorum::start(config(dir.path())).await.unwrap_err();
    let why = std::error::Error::source(&refused).unwrap().to_string();
    assert!(
        why.starts_with(&format!("{} is damaged", newer.display())),
        "{why}"
    );
    assert_eq!(folder(dir.path()), before);
}

#[tokio::test]
async fn no_flipped_bit_of_a_snapshot_changes_what_it_says() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    commit(&quorum, vec![topic(1), setting("a", "1")]).await;
    quorum.snapshot_now().await.unwrap();
    quorum.shutdown().await;

    let (expected, contents) = checkpoints::load(&OsFileSystem, &log_dir(dir.path()))
        .unwrap()
        .newest
        .unwrap();
    for byte in 0..contents.len() {
        let mut damaged = contents.to_vec();
        damaged[byte] ^= 0x04;
        if let Ok(read) = snapshot::decode(damaged.into()) {
            assert_eq!(read.image, expected.image, "byte {byte}");
            assert_eq!(read.meta, expected.meta, "byte {byte}");
        }
        assert!(
            snapshot::decode(contents.slice(..byte)).is_err(),
            "cut at {byte}"
        );
    }
}

#[tokio::test]
async fn snapshots_are_taken_when_enough_time_has_passed() {
    let dir = tempfile::tempdir().unwrap();
    let snapshot_after = Duration::from_millis(1);
    let quorum = Quorum::start(QuorumConfig {
        snapshot_after,
        ..config(dir.path())
    })
    .await
    .unwrap();
    let begun = Instant::now();

    while files(dir.path(), ".checkpoint").is_empty() {
        assert!(
            begun.elapsed() < Duration::from_secs(60),
            "no snapshot was taken"
        );
        tokio::task::yield_now().await;
    }
    quorum.shutdown().await;
}

#[tokio::test]
async fn snapshots_are_taken_when_enough_was_logged() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = Quorum::start(QuorumConfig {
        snapshot_after_bytes: 2000,
        ..config(dir.path())
    })
    .await
    .unwrap();
    let mut number = 0;
    while files(dir.path(), ".checkpoint").is_empty() {
        commit(&quorum, vec![topic(number)]).await;
        number += 1;
        assert!(number < 1000, "no snapshot was taken");
    }
    quorum.shutdown().await;
}

#[test]
fn unclean_elections_outlive_the_snapshots_of_voters_and_brokers() {
    let mut image = MetadataImage::default();
    for epoch in 1..=6 {
        let leader_epoch = LeaderEpoch(epoch);
        let timestamp_ms = (epoch % 4).into();
        let election = metadata::UncleanElection {
            leader_epoch,
            timestamp_ms,
            is_same_leader: epoch == 5,
        };
        image.add_unclean_election(base::TopicId(Uuid::from_u128(1000)), 2, election);
    }

    let elections: Vec<_> = image.all_unclean_elections().collect();
    assert_eq!(
        elections
            .iter()
            .map(|(.., one)| one.leader_epoch.0)
            .collect::<Vec<_>>(),
        [3, 4, 5, 6]
    );

    let key = VoterKey {
        id: NodeId(1),
        directory: Uuid::from_u128(0xd1),
    };
    let voters = raft_types::Membership::new(
        vec![[key].into()],
        BTreeMap::from([(key, raft_types::Voter::default())]),
    );
    let last_membership = raft_types::StoredMembership::new(None, voters.unwrap());
    let written = snapshot::Snapshot {
        image,
        meta: raft_types::SnapshotMeta {
            last_log_id: None,
            last_membership,
        },
    };

    let of_voter = snapshot::decode(snapshot::encode(&written).unwrap()).unwrap();
    let id = checkpoints::SnapshotId {
        end_offset: Offset::ZERO,
        epoch: LeaderEpoch::ZERO,
    };
    let of_broker =
        snapshot::decode_observed(snapshot::encode_observed(&of_voter).unwrap(), id).unwrap();
    assert_eq!(
        of_broker.image.all_unclean_elections().collect::<Vec<_>>(),
        elections
    );
}
