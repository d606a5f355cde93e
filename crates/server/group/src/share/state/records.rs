//! The records of `__share_group_state`, in Kafka's format.

use super::ShareState;
use crate::{
    GroupId,
    records::{decode, encode},
    share::{ShareKey, StateBatch},
};
use base::{LeaderEpoch, Offset, TopicId};
use coordinator::{CoordinatorRecord, ReplayError};
use protocol::{
    Record as _, read_record_kind,
    share_records::{
        ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue,
        share_snapshot_value, share_update_value,
    },
};
use wire::Reader;

pub(super) enum Record {
    Snapshot {
        key: ShareKey,
        snapshot_epoch: i32,
        state: ShareState,
        created_ms: i64,
        written_ms: i64,
    },
    Update {
        key: ShareKey,
        state: ShareState,
    },
    Tombstone(ShareKey),
    Unknown(i16),
}

/// Snapshots and updates have the same fields in different types.
macro_rules! convert {
    (key $key:expr => $name:ident) => {
        $name {
            group_id: $key.group_id.0.clone(),
            topic_id: $key.topic_id.0,
            partition: $key.partition,
        }
    };
    (key $key:expr) => {
        ShareKey {
            group_id: GroupId($key.group_id),
            topic_id: TopicId($key.topic_id),
            partition: $key.partition,
        }
    };
    (batches $state:expr => $module:ident) => {{
        let batches = $state.batches.iter().map(|batch| $module::StateBatch {
            first_offset: batch.first.0,
            last_offset: batch.last.0,
            delivery_state: batch.state,
            delivery_count: batch.delivery_count,
        });
        batches.collect()
    }};
    (state $value:expr, $state_epoch:expr) => {{
        let batches = $value.state_batches.iter().map(|batch| StateBatch {
            first: Offset(batch.first_offset),
            last: Offset(batch.last_offset),
            state: batch.delivery_state,
            delivery_count: batch.delivery_count,
        });
        ShareState {
            state_epoch: $state_epoch,
            leader_epoch: LeaderEpoch($value.leader_epoch),
            start_offset: Offset($value.start_offset),
            complete_count: $value.delivery_complete_count,
            batches: batches.collect(),
        }
    }};
}

pub(super) fn snapshot(
    key: &ShareKey,
    snapshot_epoch: i32,
    state: &ShareState,
    (create_timestamp, write_timestamp): (i64, i64),
) -> CoordinatorRecord {
    let value = ShareSnapshotValue {
        snapshot_epoch,
        state_epoch: state.state_epoch,
        leader_epoch: state.leader_epoch.0,
        start_offset: state.start_offset.0,
        delivery_complete_count: state.complete_count,
        create_timestamp,
        write_timestamp,
        state_batches: convert!(batches state => share_snapshot_value),
    };
    encode(&convert!(key key => ShareSnapshotKey), &value)
}

pub(super) fn update(key: &ShareKey, snapshot_epoch: i32, state: &ShareState) -> CoordinatorRecord {
    let value = ShareUpdateValue {
        snapshot_epoch,
        leader_epoch: state.leader_epoch.0,
        start_offset: state.start_offset.0,
        delivery_complete_count: state.complete_count,
        state_batches: convert!(batches state => share_update_value),
    };
    encode(&convert!(key key => ShareUpdateKey), &value)
}

pub(super) fn tombstone(key: &ShareKey) -> CoordinatorRecord {
    crate::records::tombstone(&convert!(key key => ShareSnapshotKey))
}

pub(super) fn parse(record: &CoordinatorRecord) -> Result<Record, ReplayError> {
    let record_type =
        read_record_kind(&mut Reader::new(record.key.clone())).map_err(|source| ReplayError {
            record_type: -1,
            part: "key",
            source: source.into(),
        })?;
    Ok(match record_type {
        ShareSnapshotKey::KEY => match decode::<ShareSnapshotKey, ShareSnapshotValue>(record)? {
            (key, None) => Record::Tombstone(convert!(key key)),
            (key, Some(value)) => Record::Snapshot {
                key: convert!(key key),
                snapshot_epoch: value.snapshot_epoch,
                state: convert!(state value, value.state_epoch),
                created_ms: value.create_timestamp,
                written_ms: value.write_timestamp,
            },
        },
        ShareUpdateKey::KEY => match decode::<ShareUpdateKey, ShareUpdateValue>(record)? {
            (_, None) => Record::Unknown(record_type),
            (key, Some(value)) => Record::Update {
                key: convert!(key key),
                state: convert!(state value, 0),
            },
        },
        _ => Record::Unknown(record_type),
    })
}
