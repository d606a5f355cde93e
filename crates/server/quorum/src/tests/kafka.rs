//! Folders that Apache Kafka wrote, or went on with.
use super::*;

/// A folder as Kafka leaves it: a leader, what was committed, a transaction that ended, one that
/// did not, a torn end.
fn write_like_kafka(dir: &Path) {
    use records::{BatchBuilder, Compression, NewRecord, control};
    let epoch = base::LeaderEpoch(1);
    let placement = control::Placement {
        base_offset: Offset::ZERO,
        partition_leader_epoch: epoch,
        timestamp: 0,
    };
    let mut log = control::leader_change(placement, NodeId(1), &[NodeId(1)], &[NodeId(1)]).to_vec();
    let begin = || Record::from(protocol::metadata_records::BeginTransactionRecord::default());
    let end = || Record::from(protocol::metadata_records::EndTransactionRecord::default());
    let batches = [
        [bootstrap(&[]), vec![topic(1), begin(), topic(2), end()]].concat(),
        vec![topic(3), begin(), topic(4)],
    ];
    let mut base_offset = 1;

    for records in batches {
        let mut batch = BatchBuilder::new(Compression::None)
            .base_offset(Offset(base_offset))
            .partition_leader_epoch(epoch);
        base_offset += records.len() as i64;
        for record in records {
            let value = metadata::record::encode(&record).unwrap();
            batch
                .append(&NewRecord {
                    value: Some(&value),
                    ..NewRecord::default()
                })
                .unwrap();
        }
        log.extend_from_slice(&batch.build());
    }

    log.extend_from_slice(&[0; 30]);
    fs::create_dir(log_dir(dir)).unwrap();
    fs::write(log_dir(dir).join("00000000000000000000.log"), log).unwrap();
}

#[tokio::test]
async fn a_log_of_kafkas_is_taken_over_and_put_aside() {
    let dir = tempfile::tempdir().unwrap();
    write_like_kafka(dir.path());
    let names = |quorum: &Quorum| {
        quorum
            .image()
            .topics()
            .map(|topic| topic.name.to_string())
            .collect::<Vec<_>>()
    };
    let quorum = start(dir.path()).await;
    assert_eq!(names(&quorum), ["topic-1", "topic-2", "topic-3"]);
    commit(&quorum, vec![topic(5)]).await;
    quorum.shutdown().await;
    let quorum = start(dir.path()).await;
    assert_eq!(
        names(&quorum),
        ["topic-1", "topic-2", "topic-3", "topic-5"],
        "ours goes on, Kafka's is not read again"
    );
    quorum.shutdown().await;

    // A kill between putting aside and the first commit.
    fs::remove_dir_all(log_dir(dir.path())).unwrap();
    assert_eq!(
        names(&start(dir.path()).await),
        ["topic-1", "topic-2", "topic-3"]
    );
}

#[tokio::test]
async fn what_is_damaged_of_kafkas_is_not_taken_for_less() {
    let names = |quorum: &Quorum| {
        quorum
            .image()
            .topics()
            .map(|topic| topic.name.to_string())
            .collect::<Vec<_>>()
    };

    let records = [bootstrap(&[]), vec![topic(7), topic(8)]].concat();
    let whole = snapshot::encode_kafkas(0, None, &records).unwrap();
    let mut flipped = whole.to_vec();
    flipped[whole.len() / 2] ^= 1;

    let log = "00000000000000000000.log";
    let checkpoint = "00000000000000000006-0000000001.checkpoint";
    type Case<'a> = (&'a str, &'a [u8], bool, Result<&'a [&'a str], &'a str>);
    let from_log: &[&str] = &["topic-1", "topic-2", "topic-3"];
    let cases: [Case<'_>; 7] = [
        (
            "an empty checkpoint beside the whole log",
            b"",
            true,
            Ok(from_log),
        ),
        ("half of one", &whole[..whole.len() / 2], true, Ok(from_log)),
        ("a flipped bit", &flipped, true, Ok(from_log)),
        (
            "a whole one, and what the log has behind it",
            &whole,
            true,
            Ok(&["topic-3", "topic-7", "topic-8"]),
        ),
        (
            "a whole one alone",
            &whole,
            false,
            Ok(&["topic-7", "topic-8"]),
        ),
        (
            "an empty one alone",
            b"",
            false,
            Err("neither its log nor a snapshot can be read"),
        ),
        (
            "a flipped bit and no log",
            &flipped,
            false,
            Err("neither its log nor a snapshot can be read"),
        ),
    ];

    for (what, contents, with_log, expected) in cases {
        let dir = tempfile::tempdir().unwrap();
        write_like_kafka(dir.path());
        if !with_log {
            fs::remove_file(log_dir(dir.path()).join(log)).unwrap();
        }

        fs::write(log_dir(dir.path()).join(checkpoint), contents).unwrap();
        match (Quorum::start(config(dir.path())).await, expected) {
            (Ok(quorum), Ok(expected)) => {
                assert_eq!(names(&quorum), expected, "{what}");
                quorum.shutdown().await;
            }
            (Err(error), Err(expected)) => {
                let why = std::error::Error::source(&error).unwrap().to_string();
                assert!(why.contains(expected), "{what}: {why}");
                assert!(
                    import::newest_aside(&OsFileSystem, &log_dir(dir.path()))
                        .unwrap()
                        .is_none(),
                    "{what}: nothing is put aside"
                );
            }
            (started, _) => panic!("{what}: {started:?}"),
        }
    }
}

#[tokio::test]
async fn a_log_of_kafkas_that_lacks_its_beginning_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    write_like_kafka(dir.path());
    let [first, later] = ["00000000000000000000.log", "00000000000000000006.log"]
        .map(|name| log_dir(dir.path()).join(name));
    let log = fs::read(&first).unwrap();
    let lengths: Vec<usize> = records::Batches::new(log.clone().into())
        .map_while(|batch| batch.ok().map(|batch| batch.size_in_bytes()))
        .collect();
    let second = lengths[0] + lengths[1];
    fs::write(&first, &log[..lengths[0]]).unwrap();
    fs::write(&later, &log[second..]).unwrap();

    let refused = Quorum::start(config(dir.path())).await.unwrap_err();
    let why = std::error::Error::source(&refused).unwrap().to_string();
    let place = format!(
        "{} begins with offset 6, but {} ends at byte",
        later.display(),
        first.display()
    );
    assert!(why.starts_with(&place), "{why}");
    assert!(
        import::newest_aside(&OsFileSystem, &log_dir(dir.path()))
            .unwrap()
            .is_none()
    );
}

#[tokio::test]
async fn what_cannot_be_adopted_stays_as_it_is() {
    let refuse = |config: QuorumConfig| QuorumConfig {
        adopt: |_, _| Err(metadata::Error::UnsupportedVersion("too old".into())),
        ..config
    };
    let kafkas = tempfile::tempdir().unwrap();
    write_like_kafka(kafkas.path());

    let formatted = tempfile::tempdir().unwrap();
    bootstrap::write_records(formatted.path(), &bootstrap(&[])).unwrap();
    for dir in [kafkas.path(), formatted.path()] {
        for _ in 0..2 {
            let refused = Quorum::start(refuse(config(dir))).await.unwrap_err();
            assert!(refused.to_string().contains("too old"), "{refused}");
        }
        let quorum = start(dir).await;
        assert_eq!(
            quorum.image().feature_level("metadata.version"),
            30,
            "nothing was written before"
        );
        quorum.shutdown().await;
    }
}

/// Once ours has what Kafka's said, that is of no consequence.
#[tokio::test]
async fn what_is_aside_is_not_read_again() {
    let dir = tempfile::tempdir().unwrap();
    write_like_kafka(dir.path());
    start(dir.path()).await.shutdown().await;
    let aside = import::newest_aside(&OsFileSystem, &log_dir(dir.path()))
        .unwrap()
        .unwrap();
    let keys: BTreeSet<VoterKey> = voters(&[1, 2]).into_keys().collect();
    let nodes = keys
        .iter()
        .map(|key| (*key, raft_types::Voter::default()))
        .collect::<BTreeMap<_, _>>();
    let membership = raft_types::Membership::new(vec![keys], nodes).unwrap();
    let contents = snapshot::encode_kafkas(0, Some(&membership), &bootstrap(&[])).unwrap();
    fs::write(
        aside.join("00000000000000000100-0000000001.checkpoint"),
        contents,
    )
    .unwrap();
    start(dir.path()).await.shutdown().await;
    fs::remove_dir_all(log_dir(dir.path())).unwrap();

    let refused = Quorum::start(config(dir.path())).await.unwrap_err();
    assert!(
        matches!(&refused, Error::OtherVoters { dir, .. } if *dir == aside),
        "{refused}"
    );
}

/// Kafka opens a folder of ours, changes things, and leaves it to us again. The second time there
/// is a folder aside already.
#[tokio::test]
async fn a_log_that_kafka_went_on_with_is_taken_over() {
    let dir = tempfile::tempdir().unwrap();
    let mut expected = Vec::new();
    for round in 0..3 {
        let quorum = start(dir.path()).await;
        commit(&quorum, vec![topic(2 * round)]).await;
        expected.extend([2 * round, 2 * round + 1].map(|number| format!("topic-{number}")));
        let next_offset = quorum.image().next_offset();
        let epoch = quorum.image().epoch();
        quorum.shutdown().await;
        drop(quorum);

        let log = files(dir.path(), ".log").pop().unwrap();
        let mut bytes = fs::read(&log).unwrap();
        let value = metadata::record::encode(&topic(2 * round + 1)).unwrap();
        let mut batch = records::BatchBuilder::new(records::Compression::None)
            .base_offset(next_offset)
            .partition_leader_epoch(base::LeaderEpoch(epoch.0 + 1));
        batch
            .append(&records::NewRecord {
                value: Some(&value),
                ..Default::default()
            })
            .unwrap();
        bytes.extend_from_slice(&batch.build());
        fs::write(&log, bytes).unwrap();
        fs::write(log.with_extension("index"), b"").unwrap();
    }

    let quorum = start(dir.path()).await;
    let found: Vec<_> = quorum
        .image()
        .topics()
        .map(|topic| topic.name.to_string())
        .collect();
    assert_eq!(found, expected);
    quorum.shutdown().await;

    for number in 1..=3 {
        // Kafka passes over a folder with such a name, and stops at any other.
        assert!(
            dir.path()
                .join(format!("__cluster_metadata-0.kafka{number}-stray"))
                .is_dir()
        );
    }
}

/// Kafka's log, with one checkpoint at offset 5000 and epoch 7.
fn write_checkpoint_like_kafka(
    dir: &Path,
    voters: Option<&raft_types::Membership>,
    records: &[Record],
) {
    fs::create_dir(log_dir(dir)).unwrap();
    let contents =
        snapshot::encode_kafkas(0, voters, &[&bootstrap(&[]), records].concat()).unwrap();
    fs::write(
        log_dir(dir).join("00000000000000005000-0000000007.checkpoint"),
        contents,
    )
    .unwrap();
}

/// The epoch of a broker is the offset of its registration.
#[tokio::test]
async fn offsets_and_epochs_go_on_from_kafkas() {
    let dir = tempfile::tempdir().unwrap();
    let broker = |broker_epoch| {
        Record::from(RegisterBrokerRecord {
            broker_id: 1,
            broker_epoch,
            fenced: true,
            ..Default::default()
        })
    };
    write_checkpoint_like_kafka(dir.path(), None, &[broker(4000)]);

    for epoch in [8, 9] {
        let quorum = start(dir.path()).await;
        let image = quorum.image();
        assert!(image.next_offset() > Offset(5000));
        assert_eq!(image.epoch(), LeaderEpoch(epoch));
        commit(&quorum, vec![broker(image.next_offset().0)]).await;
        quorum.shutdown().await;
    }
}

fn has_control_record(dir: &Path, control: records::ControlType) -> bool {
    let paths = [files(dir, ".log"), files(dir, ".checkpoint")].concat();
    let mut batches = paths
        .iter()
        .flat_map(|path| records::Batches::new(fs::read(path).unwrap().into()).flatten());
    batches.any(|batch| {
        let records = batch.records(records::DEFAULT_INFLATED_LIMIT).unwrap();
        batch.is_control()
            && records
                .iter()
                .any(|record| record.unwrap().key == Some(&control.to_key()[..]))
    })
}

#[tokio::test]
async fn a_log_of_kafkas_keeps_its_kraft_version_until_that_is_raised() {
    use records::ControlType::{KraftVersion, KraftVoters};
    let keys: BTreeSet<VoterKey> = voters(&[1]).into_keys().collect();
    let nodes: BTreeMap<_, _> = keys
        .iter()
        .map(|key| (*key, raft_types::Voter::default()))
        .collect();
    let membership = raft_types::Membership::new(vec![keys], nodes).unwrap();

    for (voters, expected) in [
        (None, VoterSet::InSettings),
        (Some(&membership), VoterSet::Dynamic),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let in_log =
            || [KraftVersion, KraftVoters].map(|control| has_control_record(dir.path(), control));
        write_checkpoint_like_kafka(dir.path(), voters, &[]);
        for port in [1000, 1001] {
            let endpoints = vec![VoterEndpoint { port, ..endpoint() }];
            let quorum = Quorum::start(QuorumConfig {
                endpoints: endpoints.clone(),
                ..config(dir.path())
            })
            .await
            .unwrap();
            assert_eq!(
                (quorum.voter_set(), quorum.quorum_leader().endpoints),
                (expected, endpoints)
            );
            commit(&quorum, vec![topic(port.into())]).await;
            quorum.snapshot_now().await.unwrap();
            quorum.shutdown().await;
            assert_eq!(in_log(), [voters.is_some(); 2]);
        }

        let quorum = start(dir.path()).await;
        quorum.record_static_voter().await.unwrap();
        quorum.shutdown().await;
        let quorum = start(dir.path()).await;
        assert_eq!(
            (quorum.voter_set(), in_log()),
            (VoterSet::Dynamic, [true; 2])
        );
        assert_eq!(quorum.image().topic_count(), 2);
        quorum.shutdown().await;
    }
}

/// What only Kafka needs of our log.
#[tokio::test]
async fn kafka_is_told_where_the_controller_listens() {
    let dir = tempfile::tempdir().unwrap();
    // As an earlier release: no endpoint.
    let without = QuorumConfig {
        endpoints: Vec::new(),
        ..config(dir.path())
    };
    let quorum = Quorum::start(without.clone()).await.unwrap();
    assert_eq!(quorum.describe().voters[0].endpoints, []);
    quorum.shutdown().await;
    drop(quorum);

    let moved = vec![VoterEndpoint {
        port: 1234,
        ..endpoint()
    }];
    for (endpoints, changes) in [(vec![endpoint()], 1), (vec![endpoint()], 0), (moved, 1)] {
        let before = recovered(dir.path());
        let config = QuorumConfig {
            endpoints: endpoints.clone(),
            ..config(dir.path())
        };
        let quorum = Quorum::start(config).await.unwrap();
        assert_eq!(quorum.describe().voters[0].endpoints, endpoints);
        // One more for the leader.
        assert_eq!(quorum.image().next_offset(), before.plus(1 + changes));
        quorum.shutdown().await;
    }
}

/// Byte for byte, in the log and in a snapshot: the level of `kraft.version`, and a voter with its
/// directory and its address.
#[tokio::test]
async fn kafka_reads_who_votes() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    quorum.snapshot_now().await.unwrap();
    quorum.shutdown().await;

    let directory = config(dir.path()).directory_id;
    let voter = [
        &[0, 0, 2, 0, 0, 0, 1][..],
        directory.as_bytes(),
        b"\x02\x0bCONTROLLER\x0alocalhost",
        &9093u16.to_be_bytes(),
        &[0, 0, 0, 0, 1, 0, 0, 0],
    ];

    for suffix in [".log", ".checkpoint"] {
        let contents: Vec<u8> = files(dir.path(), suffix)
            .iter()
            .flat_map(|file| fs::read(file).unwrap())
            .collect();
        let mut found = BTreeMap::new();
        for batch in records::Batches::new(contents.into()) {
            let batch = batch.unwrap();
            if batch.is_control() {
                for record in &batch.records(records::DEFAULT_INFLATED_LIMIT).unwrap() {
                    let record = record.unwrap();
                    found.insert(record.key.unwrap().to_vec(), record.value.unwrap().to_vec());
                }
            }
        }

        let mut value =
            |control: records::ControlType| found.remove(&control.to_key()[..]).unwrap();
        assert_eq!(
            value(records::ControlType::KraftVersion),
            [0, 0, 0, 1, 0],
            "{suffix}"
        );
        assert_eq!(
            value(records::ControlType::KraftVoters),
            voter.concat(),
            "{suffix}"
        );
    }
}

fn recovered(dir: &Path) -> Offset {
    let recovered = RecoveredLog::read(&OsFileSystem, &log_dir(dir), None, false).unwrap();
    assert!(recovered.has_kraft_version);
    drop(recovered);
    log_end(dir).unwrap()
}

/// Earlier releases put Kafka's log aside under a name at which Kafka stops, and forgot the
/// features that they lacked.
#[tokio::test]
async fn what_an_earlier_release_put_aside_gets_a_better_name() {
    let dir = tempfile::tempdir().unwrap();
    start(dir.path()).await.shutdown().await;
    let kafkas = tempfile::tempdir().unwrap();
    write_like_kafka(kafkas.path());

    let level = protocol::metadata_records::FeatureLevelRecord {
        name: "group.version".into(),
        feature_level: 1,
    };
    let records = [bootstrap(&[]), vec![level.into()]].concat();
    let snapshot = snapshot::encode_kafkas(0, None, &records).unwrap();
    fs::write(
        log_dir(kafkas.path()).join("00000000000000000100-0000000001.checkpoint"),
        snapshot,
    )
    .unwrap();

    let aside = dir.path().join("__cluster_metadata-0.kafka");
    fs::rename(log_dir(kafkas.path()), &aside).unwrap();
    for _ in 0..2 {
        let quorum = start(dir.path()).await;
        assert_eq!(quorum.image().feature_level("group.version"), 1);
        assert_eq!(quorum.image().feature_level("transaction.version"), 2);
        assert_eq!(quorum.image().topics().count(), 0);
        quorum.shutdown().await;
    }

    assert!(
        !aside.exists()
            && dir
                .path()
                .join("__cluster_metadata-0.kafka1-stray")
                .is_dir()
    );
}

/// Leaves a folder for other programs to read.
#[tokio::test]
#[ignore = "needs a folder: MAINSTEM_METADATA_DIR=... cargo test -p mainstem-quorum -- --ignored"]
async fn writes_a_folder_for_kafkas_tools() {
    let dir = PathBuf::from(std::env::var("MAINSTEM_METADATA_DIR").expect("a folder to write to"));
    let quorum = start(&dir).await;
    commit(&quorum, vec![topic(1), setting("log.retention.ms", "5")]).await;
    quorum.snapshot_now().await.unwrap();
    commit(&quorum, vec![topic(2), topic(3)]).await;
    quorum.shutdown().await;
    drop(quorum);
    let quorum = start(&dir).await;
    quorum.shutdown().await;
}
