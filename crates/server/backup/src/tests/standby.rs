//! A standby follows a log through all that can happen to it, and thinning keeps whole points.
use super::*;
use crate::standby::follower::Follower;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::collections::BTreeMap;

impl Fixture {
    /// Writes points as a site with a standby does.
    fn make_incremental(&mut self) {
        let uploads = self.repository.incremental();
        self.uploader = Uploader::new(uploads, Host::default().threads, NodeId(1));
        self.repository = self.repository.incremental();
    }

    fn change_at_random(&mut self, random: &mut StdRng, step: u8) {
        let start = self.log.log_start_offset().0;
        let offset = Offset(random.random_range(start..=self.log.log_end_offset().0));
        match random.random_range(0..20) {
            0..3 if self.log.config().compact => {
                self.write(&[step % 5], 0);
                self.clean(i64::from(step) * 10);
                self.write(&[9], 1);
                self.clean(i64::from(step) * 10 + 5);
            }
            0 => {
                self.log.truncate_to(offset).unwrap();
                self.epoch = LeaderEpoch(self.epoch.0 + 1);
                (0..20).for_each(|_| self.write(&[step], 10));
            }
            1 => _ = self.log.increment_log_start_offset(offset).unwrap(),
            3 => self.write(&[step], LARGE),
            _ => self.write(&[step % 5], 10),
        }
    }
}

/// Returns the log of the standby's node, after that has applied these points.
async fn follow(fixture: &Fixture, points: &[Point]) -> Content {
    let host = Host::default();
    let path = fixture.folder.path().join("standby");
    let config = settings(&path);
    let mut follower = Follower::open(&host, &config, &fixture.repository, "cluster").unwrap();
    for point in points {
        Box::pin(follower.apply(point)).await.unwrap();
    }
    follower.close().unwrap();

    let (storage, log) = open(&path, false);
    let found = content(&log);
    storage.shutdown(base::BrokerEpoch::NONE).unwrap();
    found
}

async fn restored(fixture: &Fixture, point: &Point) -> Content {
    let folder = TempDir::new().unwrap();
    fixture
        .restore_to(folder.path(), point, |_| {})
        .await
        .unwrap()
}

#[test]
fn a_standby_and_thinned_points_have_what_a_restore_had() {
    // A history mostly waits for the disk, so each has its own thread.
    std::thread::scope(|scope| {
        for (seed, policy) in (0..6).zip(["delete", "compact"].into_iter().cycle()) {
            scope.spawn(move || check_history(seed, policy));
        }
    });
}

#[tokio::main(flavor = "current_thread")]
async fn check_history(seed: u64, policy: &str) {
    let mut random = StdRng::seed_from_u64(seed);
    let mut fixture = Fixture::new(policy == "compact").await;
    let partition = PartitionRecord {
        partition_id: 0,
        topic_id: TOPIC.0,
        replicas: vec![1],
        ..Default::default()
    };
    let topic = metadata::ConfigResource::topic("t");
    let setting = crate::retention::setting(&topic, "cleanup.policy", policy);
    fixture
        .image
        .apply_all(&[partition.into(), setting])
        .unwrap();

    let plain = fixture.repository.clone();
    let is_incremental = seed >= 4;
    if is_incremental {
        fixture.make_incremental();
    }

    let mut expected = BTreeMap::new();
    let mut seen = Vec::new();
    for step in 1..=60 {
        fixture.change_at_random(&mut random, step);
        let point = fixture.point().await;
        if step % 5 == 4 {
            seen.push(point.clone());
            let found = follow(&fixture, &std::mem::take(&mut seen)).await;
            assert_eq!(
                found,
                restored(&fixture, &point).await,
                "seed {seed}, step {step}"
            );
            expected.insert(point.number, found);
        } else if random.random() {
            seen.push(point);
        }
    }

    // Without a cache, each restore shows that the bucket has all that it needs.
    fixture.repository = plain;
    let repository = &fixture.repository;
    let objects = repository.objects(DATA).await.unwrap().len();
    repository.thin(Duration::from_millis(10)).await.unwrap();
    let kept: Vec<_> = [1, 9, 19, 29, 39, 49].into_iter().chain(51..=60).collect();
    assert_eq!(repository.numbers().await.unwrap(), kept);

    // Incremental points have fewer objects of their own.
    let limit = if is_incremental {
        objects * 3 / 4
    } else {
        objects / 2
    };
    assert!(repository.objects(DATA).await.unwrap().len() < limit);

    for number in kept.iter().filter(|it| expected.contains_key(it)) {
        let point = repository.point(*number).await.unwrap();
        assert_eq!(restored(&fixture, &point).await, expected[number]);
    }
}

/// Returns a fixture with a long index, a repository without a cache, and the first point.
async fn with_long_index() -> (Fixture, Repository, Point) {
    let mut fixture = Fixture::new(false).await;
    let plain = fixture.repository.clone();
    fixture.make_incremental();
    for key in 0..12 {
        fixture.write(&[key], 10);
        fixture.point().await;
    }
    let point = fixture.point().await;
    (fixture, plain, point)
}

#[tokio::test]
async fn points_share_what_has_not_changed_and_expiry_keeps_that() {
    let (mut fixture, plain, earlier) = with_long_index().await;
    let objects = plain.objects(DATA).await.unwrap();
    let unchanged = fixture.point().await;
    assert_eq!(plain.objects(DATA).await.unwrap(), objects);
    assert_ne!(unchanged.id(), earlier.id());

    fixture.write(&[20], 10);
    let newest = fixture.point().await;
    assert!(plain.stack(newest.indexes[0].1).await.unwrap().len() > 1);

    plain.expire(&newest, newest.time_ms).await.unwrap();
    assert_eq!(plain.numbers().await.unwrap(), [newest.number]);
    fixture.repository = plain;
    let stored = fixture.repository.point_at(None).await.unwrap();
    assert_eq!(restored(&fixture, &stored).await, content(&fixture.log));
}

#[tokio::test]
async fn a_damaged_layer_is_written_again_once_it_is_found() {
    let (mut fixture, plain, point) = with_long_index().await;
    let lowest = plain.stack(point.indexes[0].1).await.unwrap()[0].id;
    fs::write(fixture.path(&plain.key(DATA, &lowest)), "damaged").unwrap();
    assert!(plain.expire(&point, 0).await.is_err());

    let next = fixture.point().await;
    fixture.repository = plain;
    assert_eq!(restored(&fixture, &next).await, content(&fixture.log));
}

#[tokio::test]
async fn thinning_in_steps_leaves_the_same_points() {
    let mut fixture = Fixture::new(false).await;
    let mut first = 0;
    for step in 1..=60 {
        fixture.point().await;
        if step % 7 == 0 || step == 60 {
            let thinning = fixture
                .repository
                .thin_from(first, Duration::from_millis(10));
            first = thinning.await.unwrap();
        }
    }

    let kept: Vec<_> = [1, 9, 19, 29, 39, 49].into_iter().chain(51..=60).collect();
    assert_eq!(fixture.repository.numbers().await.unwrap(), kept);
    assert_eq!(first, 49);
}

/// Returns the metadata of a cluster that began with empty disks, and that this broker has joined.
fn begun_anew(broker: &metadata::Record) -> MetadataImage {
    let origin: quorum::Origin = "2".parse().unwrap();
    let mut image = MetadataImage::default();
    image
        .apply_all(&[origin.to_record(), broker.clone()])
        .unwrap();
    image
}

#[tokio::test]
async fn a_cluster_that_began_anew_gets_neither_the_points_nor_the_standby() {
    for origin in ["none", "1"] {
        let broker = protocol::metadata_records::RegisterBrokerRecord {
            broker_id: 1,
            log_dirs: vec![uuid::Uuid::from_u128(1000)],
            ..Default::default()
        }
        .into();
        let partition = PartitionRecord {
            topic_id: TOPIC.0,
            replicas: vec![1],
            ..Default::default()
        };
        let origin = origin.parse::<quorum::Origin>().unwrap().to_record();
        let empty = begun_anew(&broker);

        let mut fixture = Fixture::new(false).await;
        let records = [origin, broker, partition.into()];
        fixture.image.apply_all(&records).unwrap();
        fixture.write(&[1], 10);
        let point = fixture.point().await;
        let followed = follow(&fixture, std::slice::from_ref(&point)).await;

        let repository = &fixture.repository;
        assert!(repository.check_lineage(&point, &fixture.image).is_ok());
        assert!(repository.check_lineage(&point, &empty).is_err());

        // In a bucket that was emptied, nothing would have refused this point.
        let config = settings(&fixture.folder.path().join("standby"));
        let foreign = repository.commit((2, 2), ("cluster", &empty, &config), Vec::new());
        let foreign = foreign.await.unwrap();
        let host = Host::default();
        let mut follower = Follower::open(&host, &config, repository, "cluster").unwrap();
        let refusal = Box::pin(follower.apply(&foreign)).await.unwrap_err();
        follower.close().unwrap();

        assert!(refusal.to_string().contains("began anew"), "{refusal}");
        assert_eq!(follow(&fixture, &[point]).await, followed);
    }
}
