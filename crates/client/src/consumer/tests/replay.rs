//! Replays of a log with gaps, markers and ends that are never reached.
use super::*;
use base::{ProducerEpoch, ProducerId};
use records::RecordBatch;

/// Offsets 5 to 9, of which compaction has left the first.
fn compacted() -> Bytes {
    let whole = RecordBatch::parse(batch(5)).unwrap();
    let mut kept = BatchBuilder::replacing(whole.header());
    kept.keep(&whole.records(1000).unwrap().iter().next().unwrap().unwrap())
        .unwrap();
    kept.build()
}

/// The end of a transaction, at offset 10.
fn marker() -> Bytes {
    let id = ProducerId(1);
    let epoch = ProducerEpoch(0);
    let mut builder = BatchBuilder::new(Compression::None)
        .base_offset(Offset(10))
        .producer(id, epoch, -1)
        .transactional();
    builder = builder.control();
    let commit = NewRecord {
        key: Some(&[0, 0, 0, 1]),
        value: Some(&[0; 6]),
        ..Default::default()
    };
    builder.append(&commit).unwrap();
    builder.build()
}

/// A replay of partition 0 with offsets 0 to 10. `ends` are told one after the other.
async fn replay(ends: &[i64]) -> Replay {
    let script = Shared::default();
    {
        let log = &mut script.lock().unwrap().log;
        log.extend(
            [(0, batch(0)), (5, compacted()), (10, marker())]
                .map(|(offset, batch)| (offset, [batch].into())),
        );
        log.insert(11, VecDeque::new());
    }
    replay_of(&script, ends).await
}

async fn replay_of(script: &Shared, ends: &[i64]) -> Replay {
    {
        let mut script = script.lock().unwrap();
        script.leader_epoch = 1;
        script.ends.extend(ends);
    }
    let address = broker(script.clone(), LATEST).await;
    let cluster = Cluster::connect(ClientConfig::new(vec![address]))
        .await
        .unwrap();
    Replay::open(&cluster, ["t"], Config::default())
        .await
        .unwrap()
}

#[track_caller]
fn check(ends: &[i64], expected: &[i64], position: i64) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let mut replay = replay(ends).await;
        let mut offsets = Vec::new();
        let caught_up = replay.catch_up(|record| offsets.push(record.offset));
        tokio::time::timeout(Duration::from_secs(30), caught_up)
            .await
            .expect("the end is reached")
            .unwrap();
        assert_eq!(offsets, expected);
        assert_eq!(replay.positions()[&at(0)].offset, position);
    });
}

#[test]
fn an_end_is_reached_by_the_position_and_not_by_a_record() {
    check(&[0], &[], 0);
    check(&[3], &[0, 1, 2], 3);
    check(&[5], &[0, 1, 2, 3, 4], 5);
    check(&[10], &[0, 1, 2, 3, 4, 5], 10);
    check(&[11], &[0, 1, 2, 3, 4, 5], 11);
}

#[test]
fn an_end_that_was_cut_off_is_not_waited_for() {
    check(&[20, 11], &[0, 1, 2, 3, 4, 5], 11);
}

/// The next leader has a shorter log, which ends at offset 3.
#[tokio::test]
async fn a_position_behind_the_end_is_no_end() {
    let script = Shared::default();
    script
        .lock()
        .unwrap()
        .log
        .extend([(0, [batch(0)].into()), (5, VecDeque::new())]);

    let mut replay = replay_of(&script, &[5, 3]).await;
    let mut offsets = Vec::new();
    replay
        .catch_up(|record| offsets.push(record.offset))
        .await
        .unwrap();
    script.lock().unwrap().leader_epoch = 2;
    replay
        .catch_up(|record| offsets.push(record.offset))
        .await
        .unwrap();
    assert_eq!(replay.positions()[&at(0)].offset, 3);
    offsets.push(replay.next().await.unwrap().offset);
    assert_eq!(offsets, [0, 1, 2, 3, 4, 3]);
}

#[tokio::test]
async fn what_follows_the_end_comes_next_and_only_once() {
    let mut replay = replay(&[2, 4]).await;
    let mut offsets = Vec::new();
    replay
        .catch_up(|record| offsets.push(record.offset))
        .await
        .unwrap();
    offsets.push(replay.next().await.unwrap().offset);
    replay
        .catch_up(|record| offsets.push(record.offset))
        .await
        .unwrap();
    replay
        .catch_up(|record| offsets.push(record.offset))
        .await
        .unwrap();
    offsets.push(replay.next().await.unwrap().offset);
    assert_eq!(offsets, [0, 1, 2, 3, 4]);
}
