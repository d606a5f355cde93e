//! Pure: tells which stored formats all workers of a group read.
//!
//! A worker appends its release level to its join metadata. Only the leader sees those, so it
//! appends the lowest one to each assignment. Apache Kafka's workers and those of earlier releases
//! stop reading before it.
use super::balance::messages::Protocol;
use bytes::{BufMut, Bytes};
use client::protocol::release::{OWN_LEVEL, UNNAMED_LEVEL};

/// Precedes the level, so that no other end of a message is taken for one.
const MARK: &[u8] = b"mainstem";

/// A null in place of what the worker runs.
const METADATA_DEFAULTS: &[i32] = &[-1];
/// A null in place of what is revoked, and no delay.
const ASSIGNMENT_DEFAULTS: &[i32] = &[-1, 0];

/// Appends this worker's level to its join metadata.
pub(super) fn add_to_metadata(metadata: &[u8], protocol: Protocol) -> Bytes {
    append(metadata, protocol, METADATA_DEFAULTS, OWN_LEVEL)
}

/// Appends the level of the group to an assignment.
pub(super) fn add_to_assignment(assignment: &[u8], protocol: Protocol, level: i16) -> Bytes {
    append(assignment, protocol, ASSIGNMENT_DEFAULTS, level)
}

/// Returns the level at the end of a message, or else the highest that its sender can have.
pub(super) fn read(message: &[u8]) -> i16 {
    match message.split_last_chunk() {
        Some((rest, level)) if rest.ends_with(MARK) => i16::from_be_bytes(*level),
        _ => UNNAMED_LEVEL,
    }
}

fn append(message: &[u8], protocol: Protocol, later_fields: &[i32], level: i16) -> Bytes {
    let mut bytes = message.to_vec();

    // Kafka's workers read an eager message with the schema of the later protocols, as far as it has
    // bytes. Without the fields of those, they would fail at the mark.
    if protocol == Protocol::Eager {
        for field in later_fields {
            bytes.put_i32(*field);
        }
    }

    bytes.put(MARK);
    bytes.put_i16(level);
    bytes.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::distributed::balance::messages::{Assignment, Metadata};
    use std::time::Duration;

    #[test]
    fn a_level_changes_nothing_for_a_reader_that_does_not_know_it() {
        let metadata = Metadata {
            url: "http://mainstem:1/".to_owned(),
            config_offset: 5,
            runs: None,
        };
        let assignment = Assignment {
            is_mismatch: false,
            leader: "a".to_owned(),
            leader_url: metadata.url.clone(),
            config_offset: 5,
            assigned: Vec::new(),
            revoked: Vec::new(),
            delay: Duration::ZERO,
        };

        for protocol in Protocol::Sessioned.and_older() {
            let plain = metadata.encode(protocol);
            let joined = add_to_metadata(&plain, protocol);
            assert_eq!((read(&plain), read(&joined)), (UNNAMED_LEVEL, OWN_LEVEL));

            let plain = assignment.encode(protocol);
            let assigned = add_to_assignment(&plain, protocol, 9);
            assert_eq!((read(&plain), read(&assigned)), (UNNAMED_LEVEL, 9));

            // Kafka's workers do not go by the version, so they read as we do for version 2.
            for version in [joined[1], 2] {
                let in_version = |bytes: &[u8]| Bytes::from([&[0, version], &bytes[2..]].concat());
                let decoded = Metadata::decode(in_version(&joined));
                assert_eq!(decoded.as_ref(), Ok(&metadata));
                let decoded = Assignment::decode(in_version(&assigned));
                assert_eq!(decoded.as_ref(), Ok(&assignment));
            }
        }
    }
}
