//! Consumers with `read_committed`: one that reads while faults happen, and one that reads
//! everything again afterwards.
use super::{
    Client, PARTITIONS, TOPIC,
    coordinators::Key,
    of_value,
    reader::{Position, fetch},
    transactions::{GROUPS, group_name},
};
use history::Record;
use protocol::{
    OffsetFetchRequest,
    fetch::response::PartitionData,
    offset_fetch::request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics},
};
use records::{Batches, ControlRecord};
use std::collections::BTreeSet;
use wire::Text;

const READ_COMMITTED: i8 = 1;
/// The numbers of the readers in the history.
const FOLLOWER: u32 = 1;
const AUDITOR: u32 = 2;

/// Reads until the last transaction has ended, and asks for the offsets of the groups now and then.
pub(super) async fn follow(mut client: Client) {
    let mut reader = Reader::default();
    while !reader.read_once(&mut client).await {
        if client.random.one_in(4) {
            let group = client.random.pick(&GROUPS);
            if let Some(Some(offset)) = fetch_offset(&mut client, group, false).await {
                client
                    .shared
                    .seen()
                    .transactions
                    .fetched_offsets
                    .push((group, offset));
            }
        }
        client.rest(500).await;
    }

    client
        .shared
        .seen()
        .transactions
        .readers
        .insert(FOLLOWER, reader.records);
}

/// Reads all records and offsets once the cluster is whole again. By then, many partitions have
/// another leader.
pub(super) async fn audit(mut client: Client) {
    while !client.shared.seen().is_settled {
        client.rest(100).await;
    }
    let mut reader = Reader::default();
    while !reader.read_once(&mut client).await {
        client.rest(100).await;
    }

    for group in GROUPS {
        let offset = loop {
            if let Some(offset) = fetch_offset(&mut client, group, true).await {
                break offset;
            }
        };
        client
            .shared
            .seen()
            .transactions
            .final_offsets
            .insert(group, offset);
    }

    let mut seen = client.shared.seen();
    seen.transactions.readers.insert(AUDITOR, reader.records);
    seen.is_audited = true;
}

/// Returns the offset of a group, if it has one. `None` if the coordinator does not say.
async fn fetch_offset(
    client: &mut Client,
    group: u32,
    require_stable: bool,
) -> Option<Option<i64>> {
    let topic = OffsetFetchRequestTopics {
        name: Text::from(TOPIC),
        partition_indexes: vec![0],
        ..Default::default()
    };
    let wanted = OffsetFetchRequestGroup {
        group_id: Text::from(group_name(group)),
        topics: Some(vec![topic]),
        ..Default::default()
    };
    let request = OffsetFetchRequest {
        groups: vec![wanted],
        require_stable,
        ..Default::default()
    };
    let key = Key::Group(group_name(group));

    // Later versions name topics by their ids.
    let reply = client.ask_coordinator(&key, (&request, 9), |response| match &response.groups[0] {
        group if group.error_code != 0 => group.error_code,
        group => group.topics[0].partitions[0].error_code,
    });
    let offset = reply.await.success?.groups[0].topics[0].partitions[0].committed_offset;
    Some((offset >= 0).then_some(offset))
}

#[derive(Default)]
struct Reader {
    positions: [Position; PARTITIONS as usize],
    records: Vec<Record>,
}

impl Reader {
    /// Fetches from each partition. Returns whether all transactions that there will ever be have
    /// been read.
    async fn read_once(&mut self, client: &mut Client) -> bool {
        let mut is_at_end = client.shared.seen().transacting == 0;
        for (partition, position) in (0..).zip(&mut self.positions) {
            let data = fetch(client, partition, position, READ_COMMITTED).await;
            let Some(data) = data.filter(|data| data.error_code == 0) else {
                is_at_end = false;
                continue;
            };

            let stable = data.last_stable_offset;
            let high_watermark = data.high_watermark;
            if let Err(error) = take(data, position, &mut self.records) {
                client.shared.violation(format!(
                    "partition {partition} has a damaged batch: {error}"
                ));
            }

            let mut seen = client.shared.seen();
            if stable < high_watermark {
                seen.unstable.insert(partition, stable);
            } else {
                seen.unstable.remove(&partition);
            }

            // A new leader may not know yet how far its log is committed.
            is_at_end &=
                position.offset >= high_watermark.max(seen.transactional_ends[partition as usize]);
        }
        is_at_end
    }
}

/// Adds the records of a response to `found`, without those of the transactions that it names as
/// aborted (KIP-98).
fn take(
    data: PartitionData,
    position: &mut Position,
    found: &mut Vec<Record>,
) -> Result<(), records::Error> {
    let mut ahead = data.aborted_transactions.unwrap_or_default();
    let mut aborting = BTreeSet::new();
    for batch in Batches::new(data.records.unwrap_or_default().into_bytes()) {
        let batch = batch?;
        let begun = ahead.extract_if(.., |aborted| aborted.first_offset <= batch.last_offset().0);
        aborting.extend(begun.map(|aborted| aborted.producer_id));
        let producer = batch.producer_id.0;
        for record in batch.records(1 << 20)?.iter() {
            let record = record?;
            if batch.is_control() {
                if matches!(ControlRecord::read(&record)?, ControlRecord::EndTransaction(end) if !end.committed)
                {
                    aborting.remove(&producer);
                }
            } else if record.offset.0 >= position.offset && !aborting.contains(&producer) {
                found.extend(record.value.and_then(of_value));
            }
        }
        position.offset = position.offset.max(batch.next_offset().0);
    }
    Ok(())
}
