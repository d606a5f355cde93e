//! Keeps offsets in a target that gives them out itself, as Apache Kafka does.
//!
//! Ordinary writes land on the right offsets until the first gap. Markers of a transaction that
//! never began fill the gaps, because each takes one offset and no consumer sees it.
//!
//! All mirrors of a topic share one producer id. So the sequence number rejects a write that
//! another has overtaken. Nothing keeps other producers out, so each offset is checked afterwards.
use super::{
    batches::unreadable,
    history::not_committed,
    progress::Halt,
    requests::{self, Bound, Leader},
};
use bytes::Bytes;
use client::{
    Admin, Cluster, Offset, ProducerEpoch, ProducerId,
    protocol::{
        InitProducerIdRequest, ProduceRequest, WriteTxnMarkersRequest,
        produce::request::{PartitionProduceData, TopicProduceData},
        write_txn_markers::request::{WritableTxnMarker, WritableTxnMarkerTopic},
    },
};
use connect_api::{Error, Result};
use copies::{CopyRequest, Run, ledger::Loss};
use records::{
    BatchBuilder, BatchHeader, Batches, DEFAULT_INFLATED_LIMIT, RecordBatch, TimestampType,
    sequence_after,
};
use std::cmp::Ordering;

const MARKERS_PER_REQUEST: i64 = 1_000;
/// The markers for this gap take about 800 MB.
const MAX_GAP: i64 = 10_000_000;
const ALL_REPLICAS: i16 = -1;

pub(super) async fn new_producer_id(cluster: &Cluster) -> Result<i64> {
    let request = InitProducerIdRequest {
        transactional_id: None,
        ..Default::default()
    };
    let response = cluster.any().await?.request(&request).await?;
    requests::check("get a producer id", response.error_code)?;
    Ok(response.producer_id)
}

/// Writes to one partition, until its first error.
pub(super) struct PlainWriter {
    cluster: Cluster,
    leader: Leader,
    producer_id: i64,
    sequence: i32,
    end: i64,
}

impl PlainWriter {
    /// Fails unless the log ends at `end`.
    pub(super) async fn open(
        cluster: &Cluster,
        leader: &Leader,
        producer_id: i64,
        end: i64,
    ) -> Result<Self> {
        // The sequence is read first, so that a write which arrives in between outdates it.
        let partitions = [leader.at.clone()];
        let producers = Admin::new(cluster)
            .describe_producers(&partitions, None)
            .await
            .only()?;
        let own = producers.iter().find(|it| it.producer_id == producer_id);
        let sequence = own
            .and_then(|it| it.last_sequence)
            .map_or(0, |last| sequence_after(last, 1));

        if leader.offset(cluster, Bound::LogEnd).await? != end {
            return Err(not_committed(end));
        }
        Ok(Self {
            cluster: cluster.clone(),
            leader: leader.clone(),
            producer_id,
            sequence,
            end,
        })
    }

    pub(super) async fn write(&mut self, run: Run) -> Result<(), Halt> {
        let end = run.offsets().end;
        for batch in Batches::new(run.into_bytes()) {
            for dense in without_holes(batch.map_err(unreadable)?)? {
                self.fill_to(dense.base_offset.0).await?;
                self.produce(&dense).await?;
            }
        }
        self.fill_to(end.0).await
    }

    async fn produce(&mut self, batch: &RecordBatch) -> Result<(), Halt> {
        let mut header = BatchHeader {
            base_offset: Offset::ZERO,
            producer_id: ProducerId(self.producer_id),
            producer_epoch: ProducerEpoch(0),
            base_sequence: self.sequence,
            ..*batch.header()
        };
        header.set_crc(batch.body_slice());
        let chunks = [Bytes::copy_from_slice(&header.to_bytes()), batch.body()];

        let at = &self.leader.at;
        let data = PartitionProduceData {
            index: at.partition,
            records: Some(chunks.into_iter().collect()),
        };
        let topic = TopicProduceData {
            name: (&*at.topic).into(),
            topic_id: self.leader.topic_id.0,
            partition_data: vec![data],
        };
        let request = ProduceRequest {
            transactional_id: None,
            acks: ALL_REPLICAS,
            timeout_ms: CopyRequest::TIMEOUT_MS.into(),
            topic_data: vec![topic],
        };
        let response = self
            .cluster
            .node(self.leader.node)
            .await?
            .request(&request)
            .await?;
        self.expect_end(requests::write_result(&response, 0)?)?;

        self.sequence = sequence_after(self.sequence, batch.record_count);
        self.end = batch.next_offset().0;
        Ok(())
    }

    async fn fill_to(&mut self, end: i64) -> Result<(), Halt> {
        let gap = end - self.end;
        if gap > MAX_GAP {
            return Err(Error::new(format!(
                "this target cannot skip {gap} offsets, but only {MAX_GAP}; mirror the topic \
                 without --keep-offsets"
            ))
            .into());
        }

        while self.end < end {
            // Markers have no sequence, so this is all that guards them against a second mirror.
            if self.leader.offset(&self.cluster, Bound::LogEnd).await? != self.end {
                return Err(overtaken());
            }
            let count = MARKERS_PER_REQUEST.min(end - self.end);
            self.write_markers(count as usize).await?;
            self.end += count;
            self.expect_end(self.leader.offset(&self.cluster, Bound::LogEnd).await?)?;
        }
        Ok(())
    }

    async fn write_markers(&self, count: usize) -> Result<()> {
        let at = &self.leader.at;
        let topic = WritableTxnMarkerTopic {
            name: (&*at.topic).into(),
            partition_indexes: vec![at.partition],
        };
        let marker = WritableTxnMarker {
            producer_id: self.producer_id,
            topics: vec![topic],
            ..Default::default()
        };
        let request = WriteTxnMarkersRequest {
            markers: vec![marker; count],
        };
        let response = self
            .cluster
            .node(self.leader.node)
            .await?
            .request(&request)
            .await?;

        let topics = response.markers.iter().flat_map(|marker| &marker.topics);
        topics
            .flat_map(|topic| &topic.partitions)
            .try_for_each(|it| requests::check("fill a gap with markers", it.error_code))
    }

    fn expect_end(&self, found: i64) -> Result<(), Halt> {
        match found.cmp(&self.end) {
            Ordering::Equal => Ok(()),
            Ordering::Less => Err(overtaken()),
            Ordering::Greater => Err(Halt::Loss(Loss::Diverged(self.end))),
        }
    }
}

fn overtaken() -> Halt {
    Error::retriable("the copy does not end where the mirror has left it").into()
}

/// Splits a batch into such as a producer can send: with consecutive offsets and own timestamps.
fn without_holes(batch: RecordBatch) -> Result<Vec<RecordBatch>> {
    let is_as_produced = batch.record_count > batch.last_offset_delta
        && batch.timestamp_type() == TimestampType::CreateTime
        && batch.delete_horizon().is_none();
    if is_as_produced {
        return Ok(vec![batch]);
    }

    let compression = batch.compression().map_err(unreadable)?;
    let inflated = batch.records(DEFAULT_INFLATED_LIMIT).map_err(unreadable)?;
    let records = inflated
        .iter()
        .collect::<Result<Vec<_>, _>>()
        .map_err(unreadable)?;

    let mut batches = Vec::new();
    for consecutive in records.chunk_by(|one, next| one.offset.next() == next.offset) {
        let mut builder = BatchBuilder::new(compression).base_offset(consecutive[0].offset);
        for record in consecutive {
            builder.keep(record).map_err(unreadable)?;
        }
        batches.push(RecordBatch::parse(builder.build()).map_err(unreadable)?);
    }
    Ok(batches)
}
