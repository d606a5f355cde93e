//! The follower's side: replaces the extents of a response by their records.
use super::{Error, Relay, encoding, health::Transfer, within_timeout};
use crate::partitions::Key;
use base::{NodeId, Offset, TopicId};
use bytes::Bytes;
use protocol::FetchResponse;
use records::Batches;
use replication::relay::{Extent, RangeRead, plan_reads};
use tokio::task::JoinSet;
use wire::RecordBytes;

/// Maximum number of concurrent reads for one response.
const MAX_READS: usize = 32;

/// A partition for which the leader has sent extents.
struct Download<'a> {
    encoded_extents: Bytes,
    fetch_offset: Offset,
    records: &'a mut RecordBytes,
}

impl Relay {
    /// Downloads what a response refers to. After a failure, partitions are left without records,
    /// so they are fetched again from the same offsets.
    pub(crate) async fn download(
        &self,
        leader: NodeId,
        response: &mut FetchResponse,
        fetch_offset: impl Fn(Key) -> Option<Offset>,
    ) {
        let mut downloads = Vec::new();
        for topic in &mut response.responses {
            for partition in &mut topic.partitions {
                let key = (TopicId(topic.topic_id), partition.partition_index);
                if let Some(records) = &mut partition.records
                    && encoding::has_extents(&records.to_bytes())
                    && let Some(fetch_offset) = fetch_offset(key)
                {
                    let encoded_extents = std::mem::take(records).into_bytes();
                    downloads.push(Download {
                        encoded_extents,
                        fetch_offset,
                        records,
                    });
                }
            }
        }

        if !downloads.is_empty() {
            let outcome = within_timeout(self.download_all(downloads)).await;
            self.health.record(Transfer::Download(leader), outcome);
        }
    }

    /// Returns the number of bytes that were read.
    async fn download_all(&self, downloads: Vec<Download<'_>>) -> Result<usize, Error> {
        let mut extents = Vec::new();
        for download in &downloads {
            extents.push(encoding::decode(download.encoded_extents.clone())?);
        }
        let reads = plan_reads(extents.iter().flatten().collect());
        let ranges = self.read_ranges(reads).await?;

        for (download, extents) in downloads.into_iter().zip(extents) {
            for extent in &extents {
                let batches = verified_batches(extent, &ranges)?;
                download
                    .records
                    .push(skip_batches_before(download.fetch_offset, batches));
            }
        }
        Ok(ranges.iter().map(|(_, content)| content.len()).sum())
    }

    async fn read_ranges(&self, reads: Vec<RangeRead>) -> Result<Vec<(RangeRead, Bytes)>, Error> {
        let mut waiting = reads.into_iter();
        let mut running = JoinSet::new();
        let mut ranges = Vec::new();
        loop {
            for read in waiting.by_ref().take(MAX_READS - running.len()) {
                let store = self.store.clone();
                let key = format!("{}/{}", self.folder(), read.object);
                let bytes = read.bytes.start as u64..read.bytes.end as u64;
                running.spawn(async move { (read, store.read(&key, bytes).await) });
            }

            match running.join_next().await {
                Some(Ok((read, content))) => ranges.push((read, content?)),
                // The thread is stopping.
                Some(Err(_)) => return Err(Error::Timeout),
                None => return Ok(ranges),
            }
        }
    }
}

fn verified_batches(extent: &Extent, ranges: &[(RangeRead, Bytes)]) -> Result<Bytes, Error> {
    let verify = |(read, content): &(RangeRead, Bytes)| {
        let batches = content.get(read.locate(extent)?)?;
        (tier::crc32c(batches) == extent.checksum).then(|| content.slice_ref(batches))
    };
    ranges
        .iter()
        .find_map(verify)
        .ok_or_else(|| Error::Damaged(extent.object.clone()))
}

/// After a direct fetch, a follower can have the first batches of an extent.
fn skip_batches_before(offset: Offset, mut batches: Bytes) -> Bytes {
    let known_bytes = Batches::new(batches.clone())
        .map_while(Result::ok)
        .take_while(|batch| batch.next_offset() <= offset)
        .map(|batch| batch.size_in_bytes())
        .sum();
    batches.split_off(known_bytes)
}
