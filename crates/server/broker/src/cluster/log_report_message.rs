//! Pure: how a report about logs is written in an Envelope. Later releases may append fields.
use ::metadata::{
    PartitionKey,
    controller::{LeaderlessLog, LogReport, LogSummary, UncleanStart},
};
use base::{BrokerEpoch, LeaderEpoch, NodeId, Offset, TopicId};
use bytes::Bytes;
use wire::{DecodeError, Reader, Sink};

/// The API keys after that of keepalives.
const UNCLEAN_START: i16 = 10_002;
const LEADERLESS: i16 = 10_003;

pub(crate) fn encode(report: &LogReport) -> Bytes {
    let mut bytes = Vec::new();
    match report {
        LogReport::UncleanStart(start) => {
            bytes.put_i16(UNCLEAN_START);
            bytes.put_i32(start.broker.0);
            bytes.put_uuid(start.incarnation_id);
            put_count(&mut bytes, start.flushed.len());
            for (partition, epoch) in &start.flushed {
                put_partition(&mut bytes, *partition);
                bytes.put_i64(epoch.0);
            }
        }
        LogReport::Leaderless {
            broker,
            epoch,
            logs,
        } => {
            bytes.put_i16(LEADERLESS);
            bytes.put_i32(broker.0);
            bytes.put_i64(epoch.0);
            put_count(&mut bytes, logs.len());
            for log in logs {
                put_log(&mut bytes, log);
            }
        }
    }
    bytes.into()
}

/// Returns the report, if that is what an Envelope holds.
pub(crate) fn decode(bytes: Bytes) -> Option<LogReport> {
    let mut reader = Reader::new(bytes);
    match reader.read_i16().ok()? {
        UNCLEAN_START => read_unclean_start(&mut reader).ok(),
        LEADERLESS => read_leaderless(&mut reader).ok(),
        _ => None,
    }
}

fn put_log(bytes: &mut Vec<u8>, log: &LeaderlessLog) {
    put_partition(bytes, log.partition);
    bytes.put_i32(log.leader_epoch.0);

    let summary = &log.summary;
    put_count(bytes, summary.epochs.len());
    for (epoch, start) in &summary.epochs {
        bytes.put_i32(epoch.0);
        bytes.put_i64(start.0);
    }
    bytes.put_i64(summary.records_end.0);
    bytes.put_i64(summary.end.0);
    bytes.put_bool(summary.has_inner_gap);
    bytes.put_bool(summary.is_recovered);
}

fn put_partition(bytes: &mut Vec<u8>, (topic, index): PartitionKey) {
    bytes.put_uuid(topic.0);
    bytes.put_i32(index);
}

fn put_count(bytes: &mut Vec<u8>, count: usize) {
    bytes.put_i32(i32::try_from(count).expect("a broker has fewer logs than that"));
}

fn read_unclean_start(reader: &mut Reader) -> Result<LogReport, DecodeError> {
    let read_entry =
        |reader: &mut Reader| Ok((read_partition(reader)?, BrokerEpoch(reader.read_i64()?)));
    Ok(LogReport::UncleanStart(UncleanStart {
        broker: NodeId(reader.read_i32()?),
        incarnation_id: reader.read_uuid()?,
        flushed: reader.read_array(false, read_entry)?.into_iter().collect(),
    }))
}

fn read_leaderless(reader: &mut Reader) -> Result<LogReport, DecodeError> {
    Ok(LogReport::Leaderless {
        broker: NodeId(reader.read_i32()?),
        epoch: BrokerEpoch(reader.read_i64()?),
        logs: reader.read_array(false, read_log)?,
    })
}

fn read_log(reader: &mut Reader) -> Result<LeaderlessLog, DecodeError> {
    let read_epoch =
        |reader: &mut Reader| Ok((LeaderEpoch(reader.read_i32()?), Offset(reader.read_i64()?)));
    Ok(LeaderlessLog {
        partition: read_partition(reader)?,
        leader_epoch: LeaderEpoch(reader.read_i32()?),
        summary: LogSummary {
            epochs: reader.read_array(false, read_epoch)?,
            records_end: Offset(reader.read_i64()?),
            end: Offset(reader.read_i64()?),
            has_inner_gap: reader.read_bool()?,
            is_recovered: reader.read_bool()?,
        },
    })
}

fn read_partition(reader: &mut Reader) -> Result<PartitionKey, DecodeError> {
    Ok((TopicId(reader.read_uuid()?), reader.read_i32()?))
}
