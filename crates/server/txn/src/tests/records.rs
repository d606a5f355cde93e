//! The bytes of records, field by field as Kafka's schema orders them.
use super::player::*;
use crate::Shard;
use base::Offset;
use coordinator::{Coordinator, CoordinatorRecord, Position, ReplayResult};

const KEY: &[u8] = b"\0\0\0\x02id";

fn record(key: &'static [u8], value: &[&[u8]]) -> CoordinatorRecord {
    CoordinatorRecord {
        key: key.into(),
        value: Some(value.concat().into()),
    }
}

#[test]
fn version_1_is_written() {
    let mut player = Player::at_epoch(5);
    assert_eq!(player.act(add(5, V2)), DONE);
    let one = 1_i64.to_be_bytes();
    let now = player.now.unix_ms.to_be_bytes();
    let epoch = b"\0\x05";
    let timeout = TIMEOUT_MS.to_be_bytes();
    let status = b"\x01";
    let topics = b"\x02\x02t\x02\0\0\0\0\0";

    // Two tagged fields: the previous producer id, and the client's version.
    let tags = [b"\x02\0\x08", &one[..], b"\x02\x02\0\x02"].concat();
    let expected = record(
        KEY,
        &[
            b"\0\x01", &one, epoch, &timeout, status, topics, &now, &now, &tags,
        ],
    );
    assert_eq!(player.log.records.last(), Some(&expected));
}

fn version_0(status: u8) -> CoordinatorRecord {
    let id = 1_i64.to_be_bytes();
    let time = 7_i64.to_be_bytes();
    let topics = b"\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x03";
    record(
        KEY,
        &[
            b"\0\0",
            &id,
            b"\0\x05",
            &TIMEOUT_MS.to_be_bytes(),
            &[status],
            topics,
            &time,
            &time,
        ],
    )
}

#[test]
fn version_0_is_read() {
    let mut player = Player::new();
    player.log.records.push(version_0(2));
    player.reload();
    assert_eq!(player.state(), (State::Prepare(Commit), 5));
    assert_eq!(
        (player.markers[0].version, &player.markers[0].partitions),
        (V1, &partitions(&[3]))
    );
}

#[test]
fn other_records_change_nothing() {
    let mut shard = Shard::new(Default::default());
    let mut replay = |record| {
        shard
            .replay(Position::at(Offset::ZERO), &record)
            .map_err(|error| error.part)
    };
    assert_eq!(
        replay(record(b"\0\x09", &[])),
        Ok(ReplayResult::Unknown { record_type: 9 })
    );
    assert_eq!(replay(record(b"\0\0\0\x09id", &[])), Err("key"));
    assert_eq!(replay(record(KEY, &[b"\0\x01\0"])), Err("value"));
    assert_eq!(replay(version_0(9)), Err("value"));
    assert_eq!(replay(version_0(6)), Ok(ReplayResult::Applied));
    assert_eq!(shard.counts().ids, 0);
}

#[test]
fn ids_have_kafkas_partitions() {
    for (id, expected) in [("a", 47), ("hello", 22), ("polygenelubricants", 0)] {
        assert_eq!(crate::partition_for(id, 50), expected);
    }
}
