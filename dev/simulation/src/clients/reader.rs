//! Reads all partitions of the main topic from their beginning.
use super::{Client, PARTITIONS, of_value};
use history::Event;
use protocol::{
    ErrorCode, FetchRequest,
    fetch::{
        request::{FetchPartition, FetchTopic},
        response::PartitionData,
    },
};
use records::Batches;
use std::collections::BTreeMap;

const READ_UNCOMMITTED: i8 = 0;

pub(super) async fn read(mut client: Client) {
    let mut positions = [Position::default(); PARTITIONS as usize];
    while !client.shared.is_over() {
        for (partition, position) in (0..).zip(&mut positions) {
            let Some(data) = fetch(&mut client, partition, position, READ_UNCOMMITTED).await else {
                continue;
            };
            match ErrorCode(data.error_code) {
                ErrorCode::NONE => take(&client, partition, position, data),
                // No record goes away here, so every leader has all that was read before.
                ErrorCode::OFFSET_OUT_OF_RANGE => client.shared.violation(format!(
                    "offset {} of partition {partition} is out of range after all before it were \
                     read",
                    position.offset
                )),
                _ => {}
            }
        }
        client.rest(300).await;
    }
}

/// Reads from the beginning again and again, which soon lies in the remote tier. No offset may be
/// skipped or change.
pub(super) async fn read_again(mut client: Client) {
    let mut positions = [Position::default(); PARTITIONS as usize];
    let mut first_seen = BTreeMap::new();
    while !client.shared.is_over() {
        client.rest(200).await;
        let partition = client.random.below(PARTITIONS as u64) as i32;
        let position = &mut positions[partition as usize];
        let Some(data) = fetch(&mut client, partition, position, READ_UNCOMMITTED).await else {
            continue;
        };

        let mut is_right = ![ErrorCode::OFFSET_OUT_OF_RANGE, ErrorCode::CORRUPT_MESSAGE]
            .contains(&ErrorCode(data.error_code));
        let from = position.offset;
        for batch in Batches::new(data.records.unwrap_or_default().into_bytes()).flatten() {
            is_right &= batch.base_offset.0 == position.offset
                && *first_seen
                    .entry((partition, position.offset))
                    .or_insert(batch.crc)
                    == batch.crc;
            position.offset = batch.next_offset().0;
        }

        if !is_right {
            client.shared.violation(format!(
                "partition {partition} lacks records from offset {from} on; the error code is {}",
                data.error_code
            ));
        }

        if position.offset == data.high_watermark {
            position.offset = 0;
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position {
    pub(super) offset: i64,
    /// The highest epoch that a node has named.
    leader_epoch: i32,
}

pub(super) async fn fetch(
    client: &mut Client,
    partition: i32,
    position: &mut Position,
    isolation_level: i8,
) -> Option<PartitionData> {
    let place = client.place(partition).await?;
    // A node that is cut off names an earlier leader, which has less than was read from the current
    // one (KIP-320).
    position.leader_epoch = place.epoch.max(position.leader_epoch);
    let wanted = FetchPartition {
        partition,
        fetch_offset: position.offset,
        current_leader_epoch: position.leader_epoch,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };

    let topic = FetchTopic {
        topic_id: place.topic_id,
        partitions: vec![wanted],
        ..FetchTopic::default()
    };
    let request = FetchRequest {
        isolation_level,
        max_bytes: 1 << 20,
        topics: vec![topic],
        ..FetchRequest::default()
    };
    let answer = client.ask(place.leader, &request).await.ok()?;
    answer
        .responses
        .into_iter()
        .next()?
        .partitions
        .into_iter()
        .next()
}

fn take(client: &Client, partition: i32, position: &mut Position, data: PartitionData) {
    for batch in Batches::new(data.records.unwrap_or_default().into_bytes()) {
        let read = batch.and_then(|batch| {
            batch.verify_crc()?;
            batch.records(1 << 20)
        });
        let records = match read {
            Ok(records) => records,
            Err(error) => {
                client.shared.violation(format!(
                    "partition {partition} has a damaged batch: {error}"
                ));
                return;
            }
        };

        for record in records.iter().flatten() {
            // A batch is sent whole, with what lies before the position.
            if record.offset.0 < position.offset {
                continue;
            }
            position.offset = record.offset.0 + 1;
            if let Some(found) = record.value.and_then(of_value) {
                client.shared.event(Event::Read {
                    partition: partition as u32,
                    offset: record.offset.0,
                    record: found,
                });
            }
        }
    }
}
