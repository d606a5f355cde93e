//! Carries writes to copies in a tagged field of Produce.
//!
//! The request names no topic in Kafka's fields. So Apache Kafka and earlier releases write
//! nothing, and respond without a topic.
use bytes::Bytes;
use protocol::{ApiKey, ErrorCode, Message, ProduceResponse, Request};
use std::ops::RangeInclusive;
use wire::{DecodeError, EncodeError, LengthCounter, Reader, SegmentWriter, Sink};

const VERSION: i16 = 9;
const WRITES_TAG: u32 = 10_000;
/// The compact encodings of a null string and of an empty array.
const NO_TRANSACTION: u32 = 0;
const NO_TOPICS: u32 = 1;
const ALL_REPLICAS: i16 = -1;

/// The error for batches that do not begin at the log end offset.
pub const WRONG_END: ErrorCode = ErrorCode::OFFSET_OUT_OF_RANGE;
/// The error for a topic that is no copy of the write's origin.
pub const NOT_A_COPY: ErrorCode = ErrorCode::POLICY_VIOLATION;

/// Appends to copies. The response has one topic with one partition for each write, in order, and
/// comes when all in-sync replicas have the batches.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CopyRequest {
    /// At most [`Self::MAX_WRITES`].
    pub writes: Vec<PartitionWrite>,
}

/// What a [`CopyRequest`] has for one partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PartitionWrite {
    /// The name of the copy.
    pub topic: String,
    /// The index of the partition.
    pub partition: i32,
    /// The value that the topic must have for [`COPY_OF`](crate::COPY_OF).
    pub origin: String,
    /// The bytes of a [`Run`](crate::Run). Without any, the write only checks the topic.
    pub batches: Bytes,
}

impl CopyRequest {
    /// Bounds the memory for the parsed form of a request.
    pub const MAX_WRITES: usize = 10_000;
    /// How long a broker waits for its followers.
    pub const TIMEOUT_MS: u16 = 20_000;

    /// Whether the body of a request is one of these.
    pub fn is_in(key: ApiKey, version: i16, body: &Reader) -> bool {
        key == ApiKey::Produce
            && version == VERSION
            && read_field(&mut body.clone()).is_ok_and(|field| !field.is_empty())
    }

    fn write(&self, sink: &mut impl Sink) -> Result<(), EncodeError> {
        sink.put_varint(NO_TRANSACTION);
        sink.put_i16(ALL_REPLICAS);
        sink.put_i32(Self::TIMEOUT_MS.into());
        sink.put_varint(NO_TOPICS);

        let mut length = LengthCounter::default();
        self.write_field(&mut length)?;
        let tagged_fields = 1;
        sink.put_varint(tagged_fields);
        sink.put_varint(WRITES_TAG);
        write_length(sink, length.0)?;
        self.write_field(sink)
    }

    fn write_field(&self, sink: &mut impl Sink) -> Result<(), EncodeError> {
        for write in &self.writes {
            sink.put_i32(write.partition);
            for bytes in [
                write.topic.as_bytes(),
                write.origin.as_bytes(),
                &write.batches[..],
            ] {
                write_length(sink, bytes.len())?;
                sink.put_slice(bytes);
            }
        }
        Ok(())
    }
}

fn write_length(sink: &mut impl Sink, length: usize) -> Result<(), EncodeError> {
    sink.put_varint(u32::try_from(length).map_err(|_| EncodeError::TooManyBytes(length))?);
    Ok(())
}

/// Returns the tagged field, which is empty in an ordinary Produce.
fn read_field(reader: &mut Reader) -> Result<Bytes, DecodeError> {
    let mut field = Bytes::new();
    if reader.read_varint()? != NO_TRANSACTION {
        return Ok(field);
    }
    let _acks = reader.read_i16()?;
    let _timeout_ms = reader.read_i32()?;
    if reader.read_varint()? != NO_TOPICS {
        return Ok(field);
    }

    reader.read_tagged_fields(|tag, value| {
        if tag == WRITES_TAG {
            field = value.take(value.remaining())?;
        }
        Ok(tag == WRITES_TAG)
    })?;
    Ok(field)
}

fn read_bytes(reader: &mut Reader) -> Result<Bytes, DecodeError> {
    let length = reader.read_varint()?;
    reader.take(length as usize)
}

impl Message for CopyRequest {
    const NAME: &'static str = "CopyRequest";
    const VERSIONS: RangeInclusive<i16> = VERSION..=VERSION;

    fn decode(reader: &mut Reader, _: i16) -> Result<Self, DecodeError> {
        let mut field = Reader::new(read_field(reader)?);
        let mut writes = Vec::new();

        // Further writes get no entry in the response, which tells their sender.
        while field.remaining() > 0 && writes.len() < Self::MAX_WRITES {
            writes.push(PartitionWrite {
                partition: field.read_i32()?,
                topic: String::from_utf8_lossy(&read_bytes(&mut field)?).into_owned(),
                origin: String::from_utf8_lossy(&read_bytes(&mut field)?).into_owned(),
                batches: read_bytes(&mut field)?,
            });
        }
        Ok(Self { writes })
    }

    fn encode(&self, writer: &mut SegmentWriter, _: i16) -> Result<(), EncodeError> {
        self.write(writer)
    }

    fn encoded_len(&self, _: i16) -> Result<usize, EncodeError> {
        let mut counter = LengthCounter::default();
        self.write(&mut counter)?;
        Ok(counter.0)
    }
}

impl Request for CopyRequest {
    const KEY: ApiKey = ApiKey::Produce;
    type Response = ProduceResponse;
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::ProduceRequest;

    #[test]
    fn other_brokers_see_a_produce_without_topics() {
        let write = PartitionWrite {
            topic: "orders".into(),
            partition: 3,
            origin: "a:b".into(),
            batches: Bytes::from_static(b"batches"),
        };
        let request = CopyRequest {
            writes: vec![write; 2],
        };
        let bytes = request.to_bytes(VERSION).unwrap();
        assert_eq!(
            CopyRequest::from_bytes(bytes.clone(), VERSION).unwrap(),
            request
        );

        let plain = ProduceRequest::from_bytes(bytes, VERSION).unwrap();
        assert!(plain.topic_data.is_empty());
        let body = Reader::new(plain.to_bytes(VERSION).unwrap());
        assert!(!CopyRequest::is_in(ApiKey::Produce, VERSION, &body));
    }
}
