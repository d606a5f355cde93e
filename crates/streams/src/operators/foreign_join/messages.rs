//! The messages between the two sides of a foreign-key join, in the bytes of Kafka Streams.

use crate::model::serde::{DynSerde, Serde, SerdeError};
use bytes::{BufMut, Bytes, BytesMut};
use std::sync::Arc;

pub(super) type Hash = [u8; 16];

/// What the right side shall do with a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Instruction {
    /// Forget it.
    Delete = 0,
    /// Forget it, and answer that there is no value.
    DeleteAndAnswer = 1,
    /// Keep it, and answer even if there is no value.
    AnswerAlways = 2,
    /// Keep it, and answer if there is a value.
    AnswerValue = 3,
}

#[derive(Clone, Debug)]
pub(crate) struct Subscription<K> {
    /// Of the left value; `None` if it was deleted.
    pub(super) hash: Option<Hash>,
    pub(super) instruction: Instruction,
    pub(super) key: K,
    /// The left partition, to which the response goes.
    pub(super) partition: i32,
}

/// The value of the right side for a left key.
#[derive(Clone, Debug)]
pub(crate) struct SubscriptionResponse<V> {
    pub(super) hash: Option<Hash>,
    pub(super) value: Option<V>,
    pub(super) partition: i32,
}

impl<V> SubscriptionResponse<V> {
    pub(crate) fn partition(&self) -> Option<i32> {
        Some(self.partition)
    }
}

/// A version byte whose highest bit says that the hash is missing, and the hash.
fn put_hash(bytes: &mut BytesMut, version: u8, hash: Option<&Hash>, between: &[u8]) {
    bytes.put_u8(if hash.is_some() {
        version
    } else {
        version | 0x80
    });
    bytes.put_slice(between);
    bytes.put_slice(hash.map_or(&[], Hash::as_slice));
}

fn take_hash(bytes: &Bytes, version: u8, at: usize) -> Result<(Option<Hash>, Bytes), SerdeError> {
    let too_short = || SerdeError::from("a message of a foreign-key join is too short");
    let first = *bytes.first().ok_or_else(too_short)?;
    if first & 0x7f != version {
        return Err(format!(
            "a message of a foreign-key join has the unknown version {}",
            first & 0x7f
        )
        .into());
    }

    if first & 0x80 != 0 {
        return Ok((
            None,
            bytes
                .get(at..)
                .map(|_| bytes.slice(at..))
                .ok_or_else(too_short)?,
        ));
    }

    let hash = bytes.get(at..at + 16).ok_or_else(too_short)?.try_into()?;
    Ok((Some(hash), bytes.slice(at + 16..)))
}

/// Java's `SubscriptionWrapperSerde`, version 1.
pub(crate) struct SubscriptionSerde<K> {
    pub(crate) keys: DynSerde<K>,
    /// The topic that their serde is told. The real one has the foreign keys, whose schema may be
    /// another.
    pub(crate) topic: Arc<str>,
}

impl<K: 'static> Serde<Subscription<K>> for SubscriptionSerde<K> {
    fn serialize(&self, _topic: &str, value: &Subscription<K>) -> Result<Bytes, SerdeError> {
        let mut bytes = BytesMut::new();
        put_hash(
            &mut bytes,
            1,
            value.hash.as_ref(),
            &[value.instruction as u8],
        );
        bytes.put_slice(&self.keys.serialize(&self.topic, &value.key)?);
        bytes.put_i32(value.partition);
        Ok(bytes.freeze())
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<Subscription<K>, SerdeError> {
        let (hash, rest) = take_hash(bytes, 1, 2)?;
        let instruction = match bytes[1] {
            0 => Instruction::Delete,
            1 => Instruction::DeleteAndAnswer,
            2 => Instruction::AnswerAlways,
            3 => Instruction::AnswerValue,
            other => {
                return Err(format!("a subscription has the unknown instruction {other}").into());
            }
        };

        let (key, partition) = rest
            .split_last_chunk::<4>()
            .ok_or("a subscription is too short")?;
        let key = self
            .keys
            .deserialize(&self.topic, &rest.slice(..key.len()))?;
        Ok(Subscription {
            hash,
            instruction,
            key,
            partition: i32::from_be_bytes(*partition),
        })
    }
}

/// Java's `SubscriptionResponseWrapperSerde`.
pub(crate) struct ResponseSerde<V>(pub(crate) DynSerde<V>);

impl<V: 'static> Serde<SubscriptionResponse<V>> for ResponseSerde<V> {
    fn serialize(
        &self,
        topic: &str,
        response: &SubscriptionResponse<V>,
    ) -> Result<Bytes, SerdeError> {
        let mut bytes = BytesMut::new();
        put_hash(&mut bytes, 0, response.hash.as_ref(), &[]);
        if let Some(value) = &response.value {
            bytes.put_slice(&self.0.serialize(topic, value)?);
        }
        Ok(bytes.freeze())
    }

    fn deserialize(
        &self,
        topic: &str,
        bytes: &Bytes,
    ) -> Result<SubscriptionResponse<V>, SerdeError> {
        let (hash, rest) = take_hash(bytes, 0, 1)?;
        // As in Java, an empty value is no value.
        let value = if rest.is_empty() {
            None
        } else {
            Some(self.0.deserialize(topic, &rest)?)
        };
        Ok(SubscriptionResponse {
            hash,
            value,
            partition: -1,
        })
    }
}

/// MurmurHash3 for x64 with 128 bits and Kafka's seed.
pub(super) fn murmur3(bytes: &[u8]) -> Hash {
    const C1: u64 = 0x87c3_7b91_1142_53d5;
    const C2: u64 = 0x4cf5_ad43_2745_937f;
    let mix1 = |k: u64| k.wrapping_mul(C1).rotate_left(31).wrapping_mul(C2);
    let mix2 = |k: u64| k.wrapping_mul(C2).rotate_left(33).wrapping_mul(C1);
    let finish = |mut h: u64| {
        h = (h ^ (h >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
        h = (h ^ (h >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
        h ^ (h >> 33)
    };
    let word = |bytes: &[u8]| {
        bytes
            .iter()
            .take(8)
            .enumerate()
            .fold(0, |word, (at, byte)| word | u64::from(*byte) << (8 * at))
    };

    let mut h1 = 104_729_u64;
    let mut h2 = 104_729_u64;
    let (blocks, tail) = bytes.as_chunks::<16>();
    for block in blocks {
        h1 = (h1 ^ mix1(word(&block[..8])))
            .rotate_left(27)
            .wrapping_add(h2);
        h1 = h1.wrapping_mul(5).wrapping_add(0x52dc_e729);
        h2 = (h2 ^ mix2(word(&block[8..])))
            .rotate_left(31)
            .wrapping_add(h1);
        h2 = h2.wrapping_mul(5).wrapping_add(0x3849_5ab5);
    }

    h2 ^= mix2(word(tail.get(8..).unwrap_or_default()));
    h1 ^= mix1(word(tail));
    h1 ^= bytes.len() as u64;
    h2 ^= bytes.len() as u64;
    h1 = h1.wrapping_add(h2);
    h2 = h2.wrapping_add(h1);
    (h1, h2) = (finish(h1), finish(h2));
    h1 = h1.wrapping_add(h2);
    h2 = h2.wrapping_add(h1);

    let mut hash = [0; 16];
    hash[..8].copy_from_slice(&h1.to_be_bytes());
    hash[8..].copy_from_slice(&h2.to_be_bytes());
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn hashes_are_those_of_java() {
        assert_eq!(hex(&murmur3(b"avalue")), "6cc0ea75318138488169d651655b44de");
    }

    #[test]
    fn broken_messages_are_errors() {
        let serde = SubscriptionSerde {
            keys: Arc::new(crate::serde::Str),
            topic: Arc::default(),
        };
        let whole = Subscription {
            hash: Some([7; 16]),
            instruction: Instruction::AnswerValue,
            key: "key".to_owned(),
            partition: 3,
        };
        let bytes = serde.serialize("", &whole).unwrap();
        assert_eq!(serde.deserialize("", &bytes).unwrap().key, "key");

        for end in 0..22 {
            assert!(
                serde.deserialize("", &bytes.slice(..end)).is_err(),
                "{end} bytes"
            );
        }
    }
}
