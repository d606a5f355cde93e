//! The entries in the buffers of suppressions and of joins with a grace period.

use crate::{
    model::{
        error::Error,
        record::{Headers, InputRecord, Origin, RecordOrigin},
        serde::SerdeError,
    },
    processing::engine::Engine,
};
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use client::TopicPartition;
use std::sync::Arc;

/// A change that is held back, as Java keeps it in the changelog (format 3).
pub(crate) struct BufferedChange {
    pub(crate) timestamp: i64,
    offset: i64,
    topic: String,
    partition: i32,
    pub(crate) headers: Headers,
    /// The value before the first of the changes that this one stands for.
    pub(crate) prior: Option<Bytes>,
    pub(crate) old: Option<Bytes>,
    pub(crate) new: Option<Bytes>,
    /// When it counts from.
    pub(crate) time: i64,
}

const NULL: i32 = -1;
/// Stands for an old value that is the prior one.
const SAME: i32 = -2;

fn put(bytes: &mut BytesMut, part: &[u8]) {
    bytes.put_i32(i32::try_from(part.len()).unwrap_or(i32::MAX));
    bytes.put_slice(part);
}

fn put_nullable(bytes: &mut BytesMut, part: Option<&Bytes>) {
    match part {
        Some(part) => put(bytes, part),
        None => bytes.put_i32(NULL),
    }
}

fn take(bytes: &mut Bytes) -> Result<Option<Bytes>, SerdeError> {
    let Ok(length) = usize::try_from(bytes.try_get_i32()?) else {
        return Ok(None);
    };
    if length > bytes.len() {
        return Err("a held change is too short".into());
    }
    Ok(Some(bytes.split_to(length)))
}

impl BufferedChange {
    /// A record that is held back, with the values before the first and the last change.
    pub(crate) fn new(
        engine: &Engine,
        timestamp: i64,
        headers: Headers,
        [prior, old, new]: [Option<Bytes>; 3],
        time: i64,
    ) -> Self {
        let (topic, partition, offset) = match engine.current.position() {
            Some((at, offset)) => (at.topic.to_string(), at.partition, offset),
            None => (String::new(), -1, -1),
        };
        Self {
            timestamp,
            offset,
            topic,
            partition,
            headers,
            prior,
            old,
            new,
            time,
        }
    }

    /// Partition and offset of the record that has caused it.
    pub(crate) fn position(&self) -> Option<(TopicPartition, i64)> {
        (self.partition >= 0).then(|| {
            (
                TopicPartition::new(self.topic.as_str(), self.partition),
                self.offset,
            )
        })
    }

    /// The change as a record, for the policy. The record that has caused it is gone.
    pub(crate) fn record(&self, key: Bytes) -> InputRecord {
        let value = self.new.clone();
        let headers = self.headers.clone();
        InputRecord {
            offset: self.offset,
            timestamp: self.timestamp,
            key: Some(key),
            value,
            headers,
        }
    }

    /// Both together.
    pub(crate) fn origin(&self, key: Bytes) -> Origin {
        let (partition, offset) = self.position()?;
        Some(RecordOrigin {
            partition,
            offset,
            record: Some(Arc::new(self.record(key))),
        })
    }

    pub(crate) fn write(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        bytes.put_i64(self.timestamp);
        bytes.put_i64(self.offset);
        put(&mut bytes, self.topic.as_bytes());
        bytes.put_i32(self.partition);
        bytes.put_i32(i32::try_from(self.headers.iter().count()).unwrap_or(i32::MAX));
        for (name, value) in self.headers.iter() {
            put(&mut bytes, name.as_bytes());
            put_nullable(&mut bytes, value.as_ref());
        }

        put_nullable(&mut bytes, self.prior.as_ref());
        match &self.old {
            Some(old) if self.prior.as_ref() == Some(old) => bytes.put_i32(SAME),
            old => put_nullable(&mut bytes, old.as_ref()),
        }

        put_nullable(&mut bytes, self.new.as_ref());
        bytes.put_i64(self.time);
        bytes.freeze()
    }

    pub(crate) fn read(bytes: &Bytes) -> Result<Self, Error> {
        Self::parse(bytes.clone()).map_err(Error::State)
    }

    fn parse(mut bytes: Bytes) -> Result<Self, SerdeError> {
        let timestamp = bytes.try_get_i64()?;
        let offset = bytes.try_get_i64()?;
        let topic = take(&mut bytes)?.unwrap_or_default();
        let partition = bytes.try_get_i32()?;
        let mut headers = Vec::new();
        for _ in 0..bytes.try_get_i32()? {
            let name = take(&mut bytes)?.unwrap_or_default();
            headers.push((
                String::from_utf8_lossy(&name).into_owned(),
                take(&mut bytes)?,
            ));
        }

        let prior = take(&mut bytes)?;
        let old = if bytes.starts_with(&SAME.to_be_bytes()) {
            bytes.advance(4);
            prior.clone()
        } else {
            take(&mut bytes)?
        };
        let new = take(&mut bytes)?;
        let topic = String::from_utf8_lossy(&topic).into_owned();
        let headers = headers.into_iter().collect();
        Ok(Self {
            timestamp,
            offset,
            topic,
            partition,
            headers,
            prior,
            old,
            new,
            time: bytes.try_get_i64()?,
        })
    }
}
