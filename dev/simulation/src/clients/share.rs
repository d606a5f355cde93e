//! The only member of a share group, which accepts every record of the main topic.
use super::{Client, MS, PARTITIONS, TOPIC, coordinators::Key, of_value, topics};
use history::Record;
use protocol::{
    ShareFetchRequest, ShareGroupHeartbeatRequest,
    share_fetch::{
        request::{AcknowledgementBatch, FetchPartition, FetchTopic},
        response::PartitionData,
    },
};
use records::Batches;
use tokio::time::Instant;
use wire::Text;

const GROUP: &str = "sharing";
const MEMBER: &str = "member";
const GROUP_RESOURCE: i8 = 32;
const ACCEPT: i8 = 1;
/// The epochs that open and close a share session.
const OPEN: i32 = 0;
const CLOSE: i32 = -1;

pub(super) async fn consume(mut client: Client) {
    while !topics::set(
        &mut client,
        (GROUP_RESOURCE, GROUP),
        "share.auto.offset.reset",
        "earliest",
    )
    .await
    {
        client.rest(300).await;
    }

    // Every broker must know the setting before it starts a partition.
    tokio::time::sleep(500 * MS).await;
    let mut deadline = None;
    loop {
        join(&mut client).await;
        for partition in 0..PARTITIONS {
            poll(&mut client, partition).await;
        }
        client.rest(400).await;
        let seen = client.shared.seen();
        // It is the last client to end.
        if seen.is_over && seen.working == 1 {
            let is_late = *deadline.get_or_insert(Instant::now() + 12_000 * MS) < Instant::now();
            if is_late || seen.deliveries.skipped(&seen.history).is_empty() {
                return;
            }
        }
    }
}

async fn join(client: &mut Client) {
    let request = ShareGroupHeartbeatRequest {
        group_id: Text::from(GROUP),
        member_id: Text::from(MEMBER),
        subscribed_topic_names: Some(vec![Text::from(TOPIC)]),
        ..Default::default()
    };
    client
        .ask_coordinator(
            &Key::Group(GROUP.to_owned()),
            (&request, i16::MAX),
            |response| response.error_code,
        )
        .await;
}

/// Acquires and accepts records in a session of its own.
async fn poll(client: &mut Client, partition_index: i32) -> Option<()> {
    let place = client.place(partition_index).await?;
    let request = |share_session_epoch, acknowledgement_batches| ShareFetchRequest {
        group_id: Some(Text::from(GROUP)),
        member_id: Some(Text::from(MEMBER)),
        share_session_epoch,
        // A new session waits for a response of the share coordinator, which may be far away.
        max_wait_ms: 500,
        max_records: 500,
        batch_size: 500,
        topics: vec![FetchTopic {
            topic_id: place.topic_id,
            partitions: vec![FetchPartition {
                partition_index,
                acknowledgement_batches,
            }],
        }],
        ..Default::default()
    };

    let data = client
        .ask(place.leader, &request(OPEN, Vec::new()))
        .await
        .ok()?
        .responses
        .pop()?
        .partitions
        .pop()?;

    let records = acquired(&data)
        .map_err(|error| {
            client
                .shared
                .violation(format!("a share group got a damaged batch: {error}"));
        })
        .ok()?;
    client.shared.seen().deliveries.deliver(&records);

    let accepted = data
        .acquired_records
        .iter()
        .map(|range| AcknowledgementBatch {
            first_offset: range.first_offset,
            last_offset: range.last_offset,
            acknowledge_types: vec![ACCEPT],
        });

    let closing = request(CLOSE, accepted.collect());
    let data = client
        .ask(place.leader, &closing)
        .await
        .ok()?
        .responses
        .pop()?
        .partitions
        .pop()?;
    (data.error_code == 0 && data.acknowledge_error_code == 0)
        .then(|| client.shared.seen().deliveries.accept(&records))
}

fn acquired(data: &PartitionData) -> Result<Vec<Record>, records::Error> {
    let mut found = Vec::new();
    for batch in Batches::new(data.records.clone().into_bytes()) {
        for record in batch?.records(1 << 20)?.iter() {
            let record = record?;
            if data
                .acquired_records
                .iter()
                .any(|range| (range.first_offset..=range.last_offset).contains(&record.offset.0))
            {
                found.extend(record.value.and_then(of_value));
            }
        }
    }
    Ok(found)
}
