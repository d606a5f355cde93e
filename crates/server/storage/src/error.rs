use base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use std::{path::PathBuf, sync::Arc};

/// Why a log or a log directory could not do what was asked.
///
/// Can be cloned, because one failed write fails every append that it carried.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The offset is not in the log.
    #[error("offset {requested} is outside of the log, {start} to {end}")]
    OffsetOutOfRange {
        /// The offset in the request.
        requested: Offset,
        /// The log start offset.
        start: Offset,
        /// The log end offset.
        end: Offset,
    },
    /// The bytes are not exactly one valid record batch.
    #[error("not exactly one record batch was sent")]
    InvalidBatch(#[source] Arc<records::Error>),
    /// The batch does not fit a segment.
    #[error("a batch of {size} bytes does not fit a segment of {segment_bytes}")]
    BatchTooLarge {
        /// The size of the batch.
        size: usize,
        /// The maximum size of a segment.
        segment_bytes: u64,
    },
    /// A batch that has its offsets already does not follow the end of the log.
    #[error("batch at offset {base} to {last} does not follow the log end offset {end}")]
    UnexpectedOffset {
        /// The first offset of the batch.
        base: Offset,
        /// The last offset of the batch.
        last: Offset,
        /// The log end offset.
        end: Offset,
    },
    /// The log has a newer leader epoch than the batch.
    #[error("leader epoch {sent} is older than {current}, the last in the log")]
    StaleLeaderEpoch {
        /// The value in the request.
        sent: LeaderEpoch,
        /// The value that holds now.
        current: LeaderEpoch,
    },
    /// The batch does not fit the state of its producer.
    #[error(transparent)]
    Producer(#[from] ProducerError),

    /// The disk is full or the process has no file descriptor left. Nothing was written and the log
    /// is whole; the next append may succeed.
    #[error("no disk space or no file descriptor is left for {}", .0.display())]
    NoSpace(PathBuf),
    /// After an I/O error nothing in the directory is trusted any more. Until the server restarts
    /// with it repaired.
    #[error("log directory {} is offline: {reason}", .directory.display())]
    DirectoryOffline {
        /// The path of the log directory.
        directory: PathBuf,
        /// The failure that took it offline.
        reason: Arc<str>,
    },
    /// Bytes that were good once no longer are. They are not served.
    #[error("{} is corrupt at byte {position}: {what}", .path.display())]
    Corrupt {
        /// The damaged file.
        path: PathBuf,
        /// The byte at which the damage was found.
        position: u64,
        /// What is wrong there.
        what: String,
    },

    /// A segment's file is not there, because the segment was removed or by somebody's mistake.
    /// Never leaves this crate.
    #[doc(hidden)]
    #[error("{} is gone", .0.display())]
    SegmentGone(PathBuf),
    /// The log is closed.
    #[error("the log of {0} is closed")]
    Closed(TopicPartition),
    /// This partition has no log here.
    #[error("there is no log of {0}")]
    NoLog(TopicPartition),
    /// The log belongs to another topic with the same name.
    #[error("the log of {partition} belongs to topic id {on_disk}, not {asked}")]
    InconsistentTopicId {
        /// The topic and the index of the partition.
        partition: TopicPartition,
        /// The topic id of the log.
        on_disk: base::TopicId,
        /// The topic id in the request.
        asked: base::TopicId,
    },

    /// Another server uses this log directory.
    #[error("another server uses the log directory {}", .0.display())]
    Locked(PathBuf),
    /// A file or folder cannot be used.
    #[error("{} is no usable {what}: {why}", .path.display())]
    Malformed {
        /// The file or folder.
        path: PathBuf,
        /// What it should be.
        what: &'static str,
        /// What is wrong with it.
        why: String,
    },
    /// A partition has a log in two log directories.
    #[error("{partition} lies in two log directories, {} and {}", .first.display(), .second.display())]
    Duplicate {
        /// The topic and the index of the partition.
        partition: TopicPartition,
        /// One of the places.
        first: PathBuf,
        /// The other place.
        second: PathBuf,
    },
    /// No log directory is online.
    #[error("no log directory is online")]
    NoDirectory,
}

/// Why a batch does not fit what is known about its producer (KIP-98, KIP-360, KIP-890).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProducerError {
    /// The batch does not follow the producer's last one.
    #[error("producer {producer_id} sent sequence {sent}, expected {expected}")]
    OutOfOrderSequence {
        /// The id of the producer.
        producer_id: ProducerId,
        /// The value in the request.
        sent: i32,
        /// The next sequence number.
        expected: i32,
    },
    /// The producer has been fenced by a newer epoch.
    #[error("producer {producer_id} sent epoch {sent}, the last one seen is {current}")]
    InvalidProducerEpoch {
        /// The id of the producer.
        producer_id: ProducerId,
        /// The value in the request.
        sent: ProducerEpoch,
        /// The value that holds now.
        current: ProducerEpoch,
    },
    /// The producer sent a plain batch while its transaction is open, or a transactional one after
    /// it has ended.
    #[error("producer {producer_id} sent a batch outside of its transaction")]
    InvalidTxnState {
        /// The id of the producer.
        producer_id: ProducerId,
    },
    /// The marker is from an earlier transaction coordinator.
    #[error(
        "marker for producer {producer_id} has coordinator epoch {sent}, the last one seen is \
         {current}"
    )]
    TransactionCoordinatorFenced {
        /// The id of the producer.
        producer_id: ProducerId,
        /// The value in the request.
        sent: i32,
        /// The value that holds now.
        current: i32,
    },
    /// A control batch has no transaction marker.
    #[error("a control batch of producer {producer_id} holds no end of a transaction")]
    MalformedMarker {
        /// The id of the producer.
        producer_id: ProducerId,
    },
}

use crate::TopicPartition;
