//! A producer that knows which node is silent, and so measures the cluster and not its own
//! timeouts.
use super::{Client, PARTITIONS, Shared, TOPIC, producer::batch};
use history::{Outcome, Record};
use host::network::Member;
use mainstem_simulation::Random;
use records::{BatchBuilder, Compression};
use tokio::task::JoinSet;

/// Returns when each partition has acknowledged a record with `acks=all`.
pub(crate) async fn write_without(silent: i32, member: Member, shared: Shared) {
    let mut writes = JoinSet::new();
    for partition in 0..PARTITIONS {
        let mut client = Client::new(member.clone(), Random::new(0), shared.clone());
        // A second broker might still name the silent one.
        client.brokers.retain(|id| *id != silent);
        client.brokers = vec![client.brokers[partition as usize % client.brokers.len()]];
        writes.spawn(write(client, partition, Some(silent)));
    }
    writes.join_all().await;
}

/// Returns the offset of the record that is acknowledged.
pub(super) async fn write(mut client: Client, partition: i32, silent: Option<i32>) -> i64 {
    loop {
        client.rest(40).await;
        if client
            .place(partition)
            .await
            .is_none_or(|place| Some(place.leader) == silent)
        {
            continue;
        }

        let records = [Record {
            producer: client.shared.new_producer(),
            number: 0,
        }];
        let batch = batch(BatchBuilder::new(Compression::None), &records);
        let response = client
            .produce((TOPIC, partition), &batch, None, i16::MAX)
            .await;

        if let Some(response) = response.filter(|response| response.error_code == 0) {
            client.shared.sent(
                partition,
                &records,
                Outcome::Acknowledged {
                    offset: Some(response.base_offset),
                },
            );
            return response.base_offset;
        }
        client.shared.sent(partition, &records, Outcome::Unknown);
    }
}
