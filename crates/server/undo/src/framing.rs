//! Carries the [messages](crate::messages) in tagged fields of DeleteTopics.
//!
//! The request names no topic. So Apache Kafka and earlier releases do nothing, and respond without
//! the field. A key of our own could collide with a later one of Kafka.
use crate::{
    Error,
    messages::{Call, Reply},
};
use bytes::Bytes;
use protocol::{ApiKey, ErrorCode, Message, Request, Response};
use serde::{Serialize, de::DeserializeOwned};
use std::ops::RangeInclusive;
use wire::{DecodeError, EncodeError, LengthCounter, Reader, SegmentWriter, Sink};

const VERSION: i16 = 6;
/// The message, as JSON.
const MESSAGE_TAG: u32 = 10_000;
const BATCHES_TAG: u32 = 10_001;
/// The compact encoding of an empty array.
const NO_TOPICS: u32 = 1;
/// Bounds the memory for the parsed form of a request.
const MAX_CALL_BYTES: usize = 16 << 20;

/// A request about deleted data.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UndoRequest {
    /// `None` if this release does not understand it.
    pub call: Option<Call>,
    /// The record batches of [`Command::Fill`](crate::messages::Command::Fill).
    pub batches: Bytes,
}

/// The response to an [`UndoRequest`].
#[derive(Clone, Debug, PartialEq)]
pub struct UndoResponse(pub Result<Reply, Error>);

impl UndoRequest {
    /// Returns a request without batches.
    pub fn new(call: Call) -> Self {
        Self {
            call: Some(call),
            batches: Bytes::new(),
        }
    }

    /// Whether the body of a request is one of these.
    pub fn is_in(key: ApiKey, version: i16, body: &Reader) -> bool {
        if key != ApiKey::DeleteTopics || version != VERSION {
            return false;
        }
        let mut body = body.clone();
        matches!(body.read_varint(), Ok(NO_TOPICS))
            && body.read_i32().is_ok()
            && read_fields(&mut body).is_ok_and(|(message, _)| !message.is_empty())
    }

    fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
        let _topics = reader.read_varint()?;
        let _timeout_ms = reader.read_i32()?;
        let (message, batches) = read_fields(reader)?;
        let call = if message.len() <= MAX_CALL_BYTES {
            parse(&message)
        } else {
            None
        };
        Ok(Self { call, batches })
    }

    fn write(&self, sink: &mut impl Sink) -> Result<(), EncodeError> {
        const TIMEOUT_MS: i32 = 30_000;
        sink.put_varint(NO_TOPICS);
        sink.put_i32(TIMEOUT_MS);
        write_fields(sink, &self.call, &self.batches)
    }
}

impl UndoResponse {
    /// Returns the nearest of Kafka's error codes.
    pub fn code(&self) -> ErrorCode {
        self.0.as_ref().err().map_or(ErrorCode::NONE, Error::code)
    }

    fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
        let _throttle_time_ms = reader.read_i32()?;
        let _topics = reader.read_varint()?;
        let (message, _) = read_fields(reader)?;
        Ok(parse(&message).map(Self).unwrap_or_default())
    }

    fn write(&self, sink: &mut impl Sink) -> Result<(), EncodeError> {
        sink.put_i32(0);
        sink.put_varint(NO_TOPICS);
        write_fields(sink, &self.0, &Bytes::new())
    }
}

impl Default for UndoResponse {
    fn default() -> Self {
        Self(Err(Error::Unsupported))
    }
}

fn parse<T: DeserializeOwned>(message: &[u8]) -> Option<T> {
    serde_json::from_slice(message).ok()
}

/// Returns the message and the batches.
fn read_fields(reader: &mut Reader) -> Result<(Bytes, Bytes), DecodeError> {
    let mut message = Bytes::new();
    let mut batches = Bytes::new();
    reader.read_tagged_fields(|tag, value| {
        match tag {
            MESSAGE_TAG => message = value.take(value.remaining())?,
            BATCHES_TAG => batches = value.take(value.remaining())?,
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    Ok((message, batches))
}

fn write_fields(
    sink: &mut impl Sink,
    message: &impl Serialize,
    batches: &Bytes,
) -> Result<(), EncodeError> {
    let message = Bytes::from(serde_json::to_vec(message).expect("messages are plain data"));
    let fields = [(MESSAGE_TAG, &message), (BATCHES_TAG, batches)];

    sink.put_varint(fields.len() as u32);
    for (tag, value) in fields {
        let length =
            u32::try_from(value.len()).map_err(|_| EncodeError::TooManyBytes(value.len()))?;
        sink.put_varint(tag);
        sink.put_varint(length);
        sink.put_slice(value);
    }
    Ok(())
}

macro_rules! message {
    ($name:ident) => {
        impl Message for $name {
            const NAME: &'static str = stringify!($name);
            const VERSIONS: RangeInclusive<i16> = VERSION..=VERSION;

            fn decode(reader: &mut Reader, _: i16) -> Result<Self, DecodeError> {
                Self::read(reader)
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
    };
}

message!(UndoRequest);
message!(UndoResponse);

impl Request for UndoRequest {
    const KEY: ApiKey = ApiKey::DeleteTopics;
    type Response = UndoResponse;
}

impl Response for UndoResponse {
    const KEY: ApiKey = ApiKey::DeleteTopics;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::Command;
    use protocol::{DeleteTopicsRequest, DeleteTopicsResponse};

    #[test]
    fn another_broker_deletes_nothing_and_is_recognised() {
        let request = UndoRequest::new(Call::Client(Command::List));
        let bytes = request.to_bytes(VERSION).unwrap();
        assert_eq!(
            UndoRequest::from_bytes(bytes.clone(), VERSION).unwrap(),
            request
        );

        let plain = DeleteTopicsRequest::from_bytes(bytes, VERSION).unwrap();
        assert!(plain.topics.is_empty());
        let body = Reader::new(plain.to_bytes(VERSION).unwrap());
        assert!(!UndoRequest::is_in(ApiKey::DeleteTopics, VERSION, &body));

        let response = DeleteTopicsResponse::default().to_bytes(VERSION).unwrap();
        assert_eq!(
            UndoResponse::from_bytes(response, VERSION).unwrap().0,
            Err(Error::Unsupported)
        );
    }
}
