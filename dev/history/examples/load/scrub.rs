//! Reads everything that each node has. Only who reads a batch notices that a disk has changed it, and then it is repaired.

use anyhow::{Result, ensure};
use protocol::{
    ErrorCode, FetchRequest,
    fetch::request::{FetchPartition, FetchTopic},
};
use records::Batches;
use std::time::{Duration, Instant};
use transport::{Address, Config, Connection, Dialer};
use wire::Text;

/// How long the repair of a partition may take.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);
/// The last version that names topics and not their ids.
const VERSION: i16 = 12;
const SIZE: i32 = 8 << 20;

/// Reads all partitions of the topic from each of these nodes, and again while one cannot give what it should have.
pub(crate) async fn run(addresses: &str, topic: &str, partitions: i32) -> Result<()> {
    let dialer = Dialer::new(Config::default())?;
    for address in Address::parse_list(addresses)? {
        let mut node = dialer.open(&address).await?;
        for partition in 0..partitions {
            while !read(&node, topic, partition).await? {
                node = dialer.open(&address).await?;
            }
        }
    }
    Ok(())
}

/// Returns whether everything was there. A node that finds damage while it sends ends the connection.
async fn read(node: &Connection, topic: &str, partition: i32) -> Result<bool> {
    let (started, mut next) = (Instant::now(), 0);
    loop {
        let wanted = FetchPartition {
            partition,
            fetch_offset: next,
            partition_max_bytes: SIZE,
            ..Default::default()
        };
        let request = FetchRequest {
            replica_id: -1,
            max_bytes: SIZE,
            session_epoch: -1,
            topics: vec![FetchTopic {
                topic: Text::from(topic),
                partitions: vec![wanted],
                ..Default::default()
            }],
            ..Default::default()
        };
        let Ok(mut answer) = node.request_in(&request, VERSION).await else {
            return Ok(false);
        };
        let found = answer.responses.remove(0).partitions.remove(0);
        let code = ErrorCode(found.error_code);
        let before = next;
        for batch in Batches::new(found.records.unwrap_or_default().into_bytes()) {
            let batch = batch?;
            batch.verify_crc()?;
            next = batch.next_offset().0;
        }
        let is_over = code == ErrorCode::NONE && next >= found.high_watermark;
        if is_over {
            return Ok(true);
        }
        if next == before {
            ensure!(
                started.elapsed() < REPAIR_TIMEOUT,
                "{}: partition {partition} cannot be read from offset {next} on: {code}",
                node.address()
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}
