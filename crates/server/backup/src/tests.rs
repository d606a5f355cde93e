//! Logs on a real disk go to a folder, and come back.
mod standby;

use crate::{
    Error, LogCut, Point, Repository, RestoreOptions, Uploader, check_finished, repository::DATA,
    restore,
};
use base::{LeaderEpoch, NodeId, Offset, TopicId};
use bucket::Store;
use config::{ServerConfig, TopicConfig};
use host::Host;
use metadata::MetadataImage;
use protocol::metadata_records::{PartitionRecord, TopicRecord};
use records::{BatchBuilder, Batches, Compression, NewRecord};
use std::{fs, ops::ControlFlow, path::Path, sync::Arc, time::Duration};
use storage::{
    Append, CreateLog, Log, LogConfig, LogManager, Read, StorageOptions, TopicPartition,
    cleaner::{Candidate, Cleaner, CompactionConfig},
};
use tempfile::TempDir;

const TOPIC: TopicId = TopicId(uuid::Uuid::from_u128(77));
const LARGE: usize = 1 << 20;

/// The start, the end, and the offset and key of each record.
type Content = (Offset, Offset, Vec<(i64, u8)>);

/// A broker with one log. Point N has the time N.
struct Fixture {
    log: Arc<Log>,
    epoch: LeaderEpoch,
    repository: Repository,
    uploader: Uploader,
    image: MetadataImage,
    _storage: LogManager,
    folder: TempDir,
}

fn open(path: &Path, compact: bool) -> (LogManager, Arc<Log>) {
    let config = LogConfig {
        compact,
        ..LogConfig::new(&TopicConfig::default(), 3)
    };
    let storage = LogManager::open(StorageOptions::new(vec![path.to_owned()])).unwrap();
    storage.format("cluster", NodeId(1)).unwrap();
    storage.load(0, &|_| config).unwrap();
    let create = CreateLog {
        partition: TopicPartition::new("t", 0),
        topic_id: Some(TOPIC),
        config,
        directory: None,
    };
    let log = storage.get_or_create(create, 0).unwrap();
    (storage, log)
}

fn content(log: &Log) -> Content {
    let start = log.log_start_offset();
    let end = log.high_watermark();
    let mut records = Vec::new();
    let mut from = start;
    loop {
        let found = log
            .read(Read {
                from,
                max_bytes: LARGE,
                upper_bound: end,
                min_one_batch: true,
            })
            .unwrap();

        if found.size == 0 {
            return (start, end, records);
        }
        for batch in Batches::new(found.chunks.concat().into()) {
            let all = batch.unwrap().records(8 * LARGE).unwrap();
            records.extend(
                all.iter()
                    .flatten()
                    .map(|record| (record.offset.0, record.key.unwrap()[0])),
            );
        }
        from = found.next_offset;
    }
}

impl Fixture {
    async fn new(compact: bool) -> Self {
        let folder = TempDir::new().unwrap();
        let host = Host::default();
        let mut image = MetadataImage::default();
        let (storage, log) = open(&folder.path().join("data"), compact);
        let repository = Repository::new(
            Store::in_folder(&host, folder.path().join("bucket")),
            "main",
        );
        repository.claim("cluster").await.unwrap();

        let partition = PartitionRecord {
            partition_id: 0,
            topic_id: TOPIC.0,
            replicas: vec![4, 5],
            ..Default::default()
        };
        image
            .apply_all(&[
                TopicRecord {
                    name: "t".into(),
                    topic_id: TOPIC.0,
                }
                .into(),
                partition.into(),
            ])
            .unwrap();

        let uploader = Uploader::new(repository.clone(), host.threads, NodeId(1));
        Self {
            log,
            epoch: LeaderEpoch::ZERO,
            repository,
            uploader,
            image,
            _storage: storage,
            folder,
        }
    }

    /// Commits a batch. The size 0 makes tombstones.
    fn write(&self, keys: &[u8], size: usize) {
        let mut builder = BatchBuilder::new(Compression::None);
        let value = vec![7; size];
        for key in keys {
            builder
                .append(&NewRecord {
                    timestamp: 0,
                    key: Some(&[*key]),
                    value: (size > 0).then_some(&value[..]),
                    headers: &[],
                })
                .unwrap();
        }

        self.log
            .append_as_leader(Append::new(builder.build(), self.epoch, 0))
            .unwrap();
        self.log.set_high_watermark(Offset::MAX);
    }

    fn clean(&self, now_ms: i64) -> bool {
        self.log.roll(0).unwrap();
        let config = CompactionConfig {
            delete_retention: Duration::ZERO,
            ..CompactionConfig::new(&TopicConfig::default())
        };
        let candidate = Candidate::of(&self.log, config, now_ms).unwrap().unwrap();
        Cleaner::new(base::ByteCount::mib(1), 0.9)
            .clean(&candidate, now_ms, &mut |_| ControlFlow::Continue(()))
            .is_ok()
    }

    fn cut(&self) -> LogCut {
        let start = self.log.log_start_offset();
        let end = self.log.high_watermark();
        LogCut {
            partition: (TOPIC, 0),
            pin: Arc::new(self.log.pin()),
            leader_epoch: self.epoch,
            start,
            end,
            tiered: None,
        }
    }

    async fn commit(&mut self, cut: LogCut) -> Result<Point, Error> {
        let number = self
            .repository
            .numbers()
            .await?
            .last()
            .map_or(1, |last| last + 1);
        let index = self
            .uploader
            .upload(number, vec![cut], 0..number as i64)
            .await?;
        self.repository
            .commit(
                (number, number as i64),
                ("cluster", &self.image, &ServerConfig::default()),
                vec![(NodeId(1), index)],
            )
            .await
    }

    async fn point(&mut self) -> Point {
        self.commit(self.cut()).await.unwrap()
    }

    async fn restore_to(
        &self,
        path: &Path,
        point: &Point,
        choose: fn(&mut RestoreOptions),
    ) -> Result<Content, Error> {
        let mut options = RestoreOptions {
            name: "new".to_owned(),
            brokers: vec![1],
            ..RestoreOptions::default()
        };
        choose(&mut options);
        Box::pin(restore(
            &Host::default(),
            &settings(path),
            (&self.repository, point),
            &options,
        ))
        .await?;
        let (_storage, log) = open(path, self.log.config().compact);
        Ok(content(&log))
    }

    async fn restored(&self, point: &Point) -> Content {
        self.restore_to(TempDir::new().unwrap().path(), point, |_| ())
            .await
            .unwrap()
    }

    /// Makes a point, which must give the log back.
    async fn check(&mut self) -> Point {
        let point = self.point().await;
        assert_eq!(self.restored(&point).await, content(&self.log));
        point
    }

    async fn chunks(&self, point: &Point) -> Vec<crate::ObjectId> {
        self.repository.logs(point).await.unwrap()[&(TOPIC, 0)]
            .chunks
            .iter()
            .map(|chunk| chunk.object)
            .collect()
    }

    fn path(&self, key: &str) -> std::path::PathBuf {
        self.folder.path().join("bucket").join(key)
    }
}

fn settings(path: &Path) -> ServerConfig {
    ServerConfig::from_properties([("log.dirs", path.to_str().unwrap())]).unwrap()
}

#[tokio::test]
async fn only_new_records_are_uploaded_and_small_chunks_merge() {
    let mut fixture = Fixture::new(false).await;
    fixture.check().await;
    fixture.write(&[0], LARGE);
    let first = fixture.check().await;
    for key in 1..40 {
        fixture.write(&[key], 100);
        fixture.point().await;
    }

    let last = fixture.check().await;
    let chunks = fixture.chunks(&last).await;
    assert_eq!(chunks[..1], fixture.chunks(&first).await);
    assert!(chunks.len() <= 17, "{chunks:?}");
    assert_eq!(
        fixture
            .restored(&fixture.repository.point_at(Some(3)).await.unwrap())
            .await
            .2,
        [(0, 0), (1, 1)]
    );
    assert!(matches!(
        fixture.repository.point_at(Some(0)).await,
        Err(Error::NotFound(_))
    ));
}

#[tokio::test]
async fn a_point_has_what_is_deleted_or_compacted_during_its_upload() {
    let mut fixture = Fixture::new(true).await;
    fixture.write(&[1, 2, 3], 10);
    let cut = fixture.cut();
    let expected = content(&fixture.log);
    fixture.write(&[1, 2, 3], 10);
    assert!(!fixture.clean(1));
    fixture.log.increment_log_start_offset(Offset(6)).unwrap();
    assert_eq!(fixture.log.delete_old_segments(0).unwrap(), 0);
    let point = fixture.commit(cut).await.unwrap();
    assert_eq!(fixture.restored(&point).await, expected);
    assert_eq!(fixture.log.delete_old_segments(0).unwrap(), 1);
}

#[tokio::test]
async fn a_log_keeps_its_start_also_inside_a_batch_and_at_its_end() {
    let mut fixture = Fixture::new(false).await;
    (0..3).for_each(|_| fixture.write(&[1, 2, 3], 10));
    for start in [0, 3, 4, 9] {
        fixture
            .log
            .increment_log_start_offset(Offset(start))
            .unwrap();
        fixture.check().await;
    }
}

async fn restore_after_a_tombstone_is_gone() -> Vec<(i64, u8)> {
    let mut fixture = Fixture::new(true).await;
    fixture.write(&[1, 2], 10);
    fixture.check().await;
    fixture.write(&[1], 0);
    for key in [3, 4] {
        fixture.write(&[key], 10);
        assert!(fixture.clean(key.into()));
    }
    let point = fixture.point().await;
    fixture.restored(&point).await.2
}

#[tokio::test]
async fn a_key_whose_tombstone_came_and_went_between_two_points_stays_deleted() {
    assert_eq!(
        restore_after_a_tombstone_is_gone().await,
        [(1, 2), (3, 3), (4, 4)]
    );
    planted::StorageBug::BackupMissesTombstones.plant();
    assert_eq!(
        restore_after_a_tombstone_is_gone().await.contains(&(0, 1)),
        cfg!(debug_assertions)
    );
}

#[tokio::test]
async fn a_compacted_log_is_uploaded_anew_when_its_copy_is_twice_its_size() {
    let mut fixture = Fixture::new(true).await;
    (0..3).for_each(|_| fixture.write(&[1], 1000));
    let before = fixture.point().await;
    assert!(fixture.clean(1));
    assert_eq!(fixture.check().await.bytes, before.bytes / 3);
}

#[tokio::test]
async fn a_lost_tail_leaves_the_copy() {
    let mut fixture = Fixture::new(false).await;
    for key in 0..3 {
        fixture.write(&[key], 10);
        fixture.point().await;
    }
    fixture.log.truncate_to(Offset(1)).unwrap();
    fixture.epoch = LeaderEpoch(1);
    (7..10).for_each(|key| fixture.write(&[key], 10));
    fixture.check().await;
}

#[tokio::test]
async fn expiry_deletes_exactly_what_no_point_needs() {
    let mut fixture = Fixture::new(false).await;
    for key in 0..4 {
        fixture.write(&[key], 10);
        fixture
            .log
            .increment_log_start_offset(Offset(i64::from(key) - 1))
            .unwrap();
        fixture.point().await;
    }

    let newest = fixture.point().await;
    let repository = &fixture.repository;
    repository.expire(&newest, 3).await.unwrap();
    assert_eq!(repository.numbers().await.unwrap(), [3, 4, 5]);
    assert_eq!(
        fixture
            .restored(&repository.point(3).await.unwrap())
            .await
            .2,
        [(1, 1), (2, 2)]
    );
    repository.expire(&newest, i64::MAX).await.unwrap();
    assert_eq!(
        repository.objects(DATA).await.unwrap().len(),
        4,
        "two chunks, an index and the metadata"
    );
    fixture.check().await;
}

#[tokio::test]
async fn a_damaged_object_is_found_costs_only_its_records_and_is_uploaded_again() {
    let mut fixture = Fixture::new(false).await;
    for key in 0..3 {
        fixture.write(&[key], 10);
        fixture.point().await;
    }
    let point = fixture.point().await;
    let target = TempDir::new().unwrap();
    let host = Host::default();
    let object = fixture.chunks(&point).await[1];
    let config = settings(target.path());
    let path = fixture.path(&fixture.repository.key(DATA, &object));
    let mut bytes = fs::read(&path).unwrap();
    // The checksum of a batch does not cover its offset.
    bytes[7] ^= 4;
    fs::write(&path, bytes).unwrap();
    let found = fixture
        .repository
        .verify(&host, &config, &point)
        .await
        .unwrap();
    assert!(
        matches!(&found[..], [damage] if damage.to_string().starts_with("t-0, offsets 1 to 1")),
        "{found:?}"
    );
    assert!(matches!(
        fixture.restore_to(target.path(), &point, |_| ()).await,
        Err(Error::Damaged(..))
    ));
    assert!(
        fixture
            .restore_to(target.path(), &point, |options| options.adopts = true)
            .await
            .is_err()
    );
    assert!(
        fixture.repository.check_owner(&fixture.image).await.is_ok(),
        "a failed restore fences nobody"
    );
    assert!(check_finished(&*host.files, &config).is_err());
    let rest = fixture
        .restore_to(target.path(), &point, |options| options.skips_damage = true)
        .await
        .unwrap();
    assert_eq!(rest.2, [(0, 0), (2, 2)]);
    fixture.repository.mark_damaged(object).await.unwrap();
    let point = fixture.check().await;

    fs::remove_file(
        fixture.path(
            &fixture
                .repository
                .key(DATA, &fixture.chunks(&point).await[0]),
        ),
    )
    .unwrap();
    fixture.repository.expire(&point, 0).await.unwrap();
    let point = fixture.check().await;

    fs::write(
        fixture.path(&fixture.repository.point_key(point.number)),
        "rubbish",
    )
    .unwrap();
    assert!(matches!(
        fixture.repository.point_at(None).await,
        Err(Error::Damaged(..))
    ));
    fixture.check().await;
}

#[tokio::test]
async fn a_resumed_restore_writes_a_log_anew_that_has_lost_records() {
    let mut fixture = Fixture::new(false).await;
    fixture.write(&[0, 1, 2], 10);
    let point = fixture.point().await;
    let folder = TempDir::new().unwrap();
    let target = folder.path();
    fixture.restore_to(target, &point, |_| ()).await.unwrap();

    fs::write(target.join(crate::marker::FILE), crate::marker::UNFINISHED).unwrap();
    fs::write(target.join("t-0/00000000000000000000.log"), "").unwrap();

    let resumed = fixture.restore_to(target, &point, |_| ()).await.unwrap();
    assert_eq!(resumed, content(&fixture.log));
}

#[tokio::test]
async fn other_clusters_and_used_folders_are_refused() {
    let mut fixture = Fixture::new(false).await;
    let point = fixture.point().await;
    let target = TempDir::new().unwrap();
    assert!(
        fixture
            .repository
            .claim("another")
            .await
            .unwrap_err()
            .is_refusal()
    );
    assert!(
        fixture
            .repository
            .check_lineage(&point, &fixture.image)
            .is_ok()
    );
    assert!(
        fixture
            .repository
            .check_lineage(&point, &MetadataImage::default())
            .is_err()
    );
    fixture
        .restore_to(target.path(), &point, |options| options.adopts = true)
        .await
        .unwrap();
    assert!(
        fixture
            .commit(fixture.cut())
            .await
            .unwrap_err()
            .to_string()
            .contains("`new` has adopted")
    );
    assert!(
        fixture
            .restore_to(target.path(), &point, |_| ())
            .await
            .unwrap_err()
            .to_string()
            .contains("is not empty")
    );
}

#[tokio::test]
async fn the_last_complete_point_stays_until_another_one_follows() {
    let mut fixture = Fixture::new(false).await;
    fixture.write(&[0], 10);
    let complete = fixture.point().await;

    let repository = fixture.repository.clone();
    let config = ServerConfig::default();
    for number in 2..5 {
        let cluster = ("cluster", &fixture.image, &config);
        let leaderless = repository
            .commit((number, 2), cluster, Vec::new())
            .await
            .unwrap();
        repository.expire(&leaderless, i64::MAX).await.unwrap();
        assert_eq!(repository.numbers().await.unwrap(), [1, number]);
    }
    assert_eq!(fixture.restored(&complete).await, content(&fixture.log));

    let newest = fixture.check().await;
    repository.expire(&newest, i64::MAX).await.unwrap();
    assert_eq!(repository.numbers().await.unwrap(), [5]);
}

#[tokio::test]
async fn the_copy_of_a_damaged_log_keeps_the_new_manifest_and_is_named() {
    let mut fixture = Fixture::new(false).await;
    fixture.write(&[0], 10);
    let point = fixture.point().await;
    let mut logs = fixture.repository.logs(&point).await.unwrap();

    let copy = logs.get_mut(&(TOPIC, 0)).unwrap();
    let earlier = copy.clone();
    copy.truncate(0);
    copy.tiered = "new".into();
    copy.recover_chunks(earlier, Offset(1));
    assert_eq!((copy.end, copy.chunks.len()), (Offset(1), 1));
    assert_eq!(copy.tiered, "new");

    copy.writer = crate::copy::INCOMPLETE;
    assert_eq!(
        point.with_lacks_of(&fixture.image, &logs).incomplete,
        ["t-0"]
    );
}
