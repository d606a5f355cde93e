//! What consumers of the classic protocol put into their metadata and assignments.
//!
//! Both begin with a version, and a later version only adds fields at the end. A consumer may send
//! anything; then the broker does not know what the group reads.
//! Source: ConsumerProtocolSubscription and ConsumerProtocolAssignment, versions 0 to 3.

use bytes::Bytes;
use protocol::Message;
use wire::{DecodeError, Reader, SegmentWriter, Sink, Text};

/// The topics of a subscription, in buffers of their own. Later fields are left alone.
pub(crate) fn topics(metadata: Bytes) -> Result<Vec<Text>, DecodeError> {
    let mut reader = Reader::new(metadata);
    read_version(&mut reader)?;
    reader.read_array(false, |reader| Ok(reader.read_string(false)?.detached()))
}

pub(crate) fn version(bytes: &Bytes) -> Result<i16, DecodeError> {
    read_version(&mut Reader::new(bytes.clone()))
}

/// Reads the fields of the newest version that both sides know.
pub(crate) fn decode<M: Message>(bytes: &Bytes) -> Result<M, DecodeError> {
    let mut reader = Reader::new(bytes.clone());
    let version = read_version(&mut reader)?;
    M::decode(&mut reader, version.min(*M::VERSIONS.end()))
}

/// Writes `version`, or the newest one that is known here.
pub(crate) fn encode<M: Message>(message: &M, version: i16) -> Bytes {
    let version = version.min(*M::VERSIONS.end());
    let mut writer = SegmentWriter::new();
    writer.put_i16(version);
    let encoded = message
        .encode(&mut writer, version)
        .and_then(|()| writer.into_bytes());
    encoded.expect("the only texts are names of topics")
}

fn read_version(reader: &mut Reader) -> Result<i16, DecodeError> {
    match reader.read_i16()? {
        version @ 0.. => Ok(version),
        version => Err(DecodeError::UnsupportedVersion {
            message: "ConsumerProtocolSubscription",
            version,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_topics_of_any_version_and_refuses_the_rest() {
        let two = b"\0\0\0\x02\0\x01a\0\x01b";
        for (name, bytes, expected) in [
            (
                "version 0",
                [b"\0\0".as_slice(), two, b"\xff\xff\xff\xff"].concat(),
                Some(vec!["a", "b"]),
            ),
            (
                "version 3 with more fields",
                [b"\0\x03".as_slice(), two, b"\0\0\0\0\0\0\0\0\0\0\0\x07"].concat(),
                Some(vec!["a", "b"]),
            ),
            (
                "a version to come",
                [b"\x7f\xff".as_slice(), two].concat(),
                Some(vec!["a", "b"]),
            ),
            ("no topics", b"\0\0\0\0\0\0".to_vec(), Some(vec![])),
            ("nothing", vec![], None),
            (
                "a negative version",
                [b"\xff\xff".as_slice(), two].concat(),
                None,
            ),
            ("a null array", b"\0\0\xff\xff\xff\xff".to_vec(), None),
            (
                "more topics than bytes",
                b"\0\0\x7f\xff\xff\xff\0\x01a".to_vec(),
                None,
            ),
            ("a topic cut off", b"\0\0\0\0\0\x01\0\x05a".to_vec(), None),
            (
                "a topic that is no text",
                b"\0\0\0\0\0\x01\0\x01\xff".to_vec(),
                Some(vec!["\u{fffd}"]),
            ),
        ] {
            let topics = topics(Bytes::from(bytes)).ok();
            let topics = topics
                .as_ref()
                .map(|topics| topics.iter().map(Text::as_str).collect::<Vec<_>>());
            assert_eq!(topics, expected, "{name}");
        }
    }
}
