//! How the settings become limits. `dev/e2e/tests/compaction.rs` shows the cleaner at work.
use super::*;
use crate::testing::TestServer;
use protocol::{DescribeConfigsRequest, describe_configs::request::DescribeConfigsResource};
use records::{BatchBuilder, Compression, NewRecord};
use storage::Append;
use testkit::{batch_of, eventually, now_ms};
use wire::Text;

/// The threads, and the memory of each round in KiB.
#[track_caller]
fn check(enable: bool, threads: i32, memory: ByteCount, expected: (usize, u64)) {
    let config = CleanerConfig {
        log_cleaner_enable: enable,
        log_cleaner_threads: threads,
        log_cleaner_dedupe_buffer_size: memory,
        ..CleanerConfig::default()
    };
    let settings = Settings::of(&config);
    assert_eq!((settings.threads, settings.memory.0 >> 10), expected);
}

#[test]
fn threads_share_the_memory() {
    check(true, 1, ByteCount::mib(128), (1, 128 << 10));
    check(true, 4, ByteCount::mib(128), (4, 32 << 10));
    check(true, 4, ByteCount(0), (4, 64));
    check(true, 0, ByteCount::mib(128), (0, 128 << 10));
    check(false, 4, ByteCount::mib(128), (0, 128 << 10));
}

#[test]
fn a_round_with_the_old_memory_stops() {
    let config = CleanerConfig::default();
    let cleaning = Cleaning::new(&config, &Threads::Own, Arc::default());
    let cleaner = || cleaning.shared.lock().cleaner.clone();
    let first = cleaner();
    cleaning.configure(&CleanerConfig {
        log_cleaner_io_max_bytes_per_second: 1.0,
        ..config
    });
    assert!(Arc::ptr_eq(&first, &cleaner()));
    cleaning.configure(&CleanerConfig {
        log_cleaner_threads: 2,
        ..config
    });
    assert!(!Arc::ptr_eq(&first, &cleaner()));
}

/// What the coordinator of share groups writes are changes, so older records of a key are needed.
#[tokio::test(flavor = "multi_thread")]
async fn the_state_of_share_groups_is_left_alone() {
    let server = TestServer::start(&[("log.cleaner.backoff.ms", "5")]).await;
    let mut wire = server.connect();
    let settings = [
        ("cleanup.policy", "compact"),
        ("internal.segment.bytes", "2000"),
        ("min.cleanable.dirty.ratio", "0"),
    ];
    let [kept, cleaned] = [SHARE_TOPIC, "t"].map(|topic| {
        wire.create_with(topic, 1, &settings);
        let partition = server.services().topics.partition(topic, 0).unwrap();
        for _ in 0..200 {
            let record = NewRecord {
                timestamp: now_ms(),
                key: Some(b"k"),
                value: Some(b"v"),
                headers: &[],
            };
            let batch = batch_of(BatchBuilder::new(Compression::None), &[record]);
            partition
                .append(Append::new(batch, partition.leader_epoch(), now_ms()))
                .unwrap();
        }
        partition
    });

    let size = kept.log.size_in_bytes();
    eventually("the other topic is compacted", || {
        (cleaned.log.size_in_bytes() < size / 3).then_some(())
    });
    assert!(size > 200 * 60 && kept.log.size_in_bytes() == size);
}

/// `mainstem doctor` asks for the problems by name. Nobody else gets them.
#[tokio::test(flavor = "multi_thread")]
async fn problems_are_told_to_whoever_asks() {
    let server = TestServer::start(&[]).await;
    let mut wire = server.connect();
    let mut ask = |names: Option<Vec<Text>>| {
        let resource = DescribeConfigsResource {
            resource_type: 4,
            resource_name: Text::from_static("1"),
            configuration_keys: names,
        };
        let request = DescribeConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        };
        let entries = wire.latest(&request).results.remove(0).configs;
        entries
            .into_iter()
            .find(|entry| entry.name.as_str() == "mainstem.cleaner.problems")
            .map(|entry| entry.value)
    };

    let by_name = || Some(vec![Text::from_static("mainstem.cleaner.problems")]);
    assert_eq!(ask(by_name()), Some(Some(Text::default())));
    let failed = Outcome::Failed("no\nluck".to_owned());
    server
        .services()
        .cleaning
        .end_round(&TopicPartition::new("t", 3), failed, None);
    assert_eq!(
        ask(by_name()),
        Some(Some(Text::from_static("t-3 failed no luck")))
    );
    assert_eq!(ask(None), None);
}
