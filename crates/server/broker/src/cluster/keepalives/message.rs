//! Pure: how a keepalive and its response are written in an Envelope. Later releases may append
//! fields to both.
use ::metadata::controller::Keepalive;
use base::{BrokerEpoch, LeaderEpoch, NodeId};
use bytes::Bytes;
use std::{collections::BTreeSet, time::Duration};
use wire::{Reader, Sink};

/// The API key after that of messages between controllers.
const KEEPALIVE: i16 = 10_001;

pub(crate) fn encode(keepalive: &Keepalive) -> Bytes {
    let mut bytes = Vec::new();
    bytes.put_i16(KEEPALIVE);
    bytes.put_i32(keepalive.node.0);
    bytes.put_i64(keepalive.broker_epoch.0);
    bytes.put_i32(i32::try_from(keepalive.timeout.as_millis()).unwrap_or(i32::MAX));
    bytes.put_i32(i32::try_from(keepalive.suspects.len()).unwrap_or(i32::MAX));
    for suspect in &keepalive.suspects {
        bytes.put_i32(suspect.0);
    }
    bytes.into()
}

/// Returns the keepalive, if that is what an Envelope holds.
pub(crate) fn decode(bytes: Bytes) -> Option<Keepalive> {
    let mut reader = Reader::new(bytes);
    reader.read_i16().ok().filter(|key| *key == KEEPALIVE)?;
    let node = NodeId(reader.read_i32().ok()?);
    let broker_epoch = BrokerEpoch(reader.read_i64().ok()?);
    let timeout = Duration::from_millis(reader.read_i32().ok()?.try_into().ok()?);
    let mut suspects = BTreeSet::new();
    for _ in 0..reader.read_i32().ok()? {
        suspects.insert(NodeId(reader.read_i32().ok()?));
    }
    Some(Keepalive {
        node,
        broker_epoch,
        timeout,
        suspects,
    })
}

/// The response is the epoch in which the controller leads, if it does.
pub(crate) fn encode_response(led_epoch: Option<LeaderEpoch>) -> Bytes {
    Bytes::copy_from_slice(&led_epoch.unwrap_or(LeaderEpoch::NONE).0.to_be_bytes())
}

pub(crate) fn decode_response(bytes: Bytes) -> Option<LeaderEpoch> {
    Reader::new(bytes)
        .read_i32()
        .ok()
        .filter(|epoch| *epoch >= 0)
        .map(LeaderEpoch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_messages_are_read() {
        let keepalive = Keepalive {
            node: NodeId(2),
            broker_epoch: BrokerEpoch(70),
            timeout: Duration::from_millis(1600),
            suspects: [NodeId(1), NodeId(5)].into(),
        };
        let bytes = encode(&keepalive);
        assert!((0..bytes.len()).all(|length| decode(bytes.slice(..length)).is_none()));
        assert_eq!(decode(bytes), Some(keepalive));
        for epoch in [None, Some(LeaderEpoch(3))] {
            assert_eq!(decode_response(encode_response(epoch)), epoch);
        }
    }
}
