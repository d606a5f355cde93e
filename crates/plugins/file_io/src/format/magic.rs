//! Recognises files that are not text, so that their bytes never become records.

use super::{Fault, Input};
use std::io;

const SIGNATURES: [(&[u8], &str); 14] = [
    (b"PAR1\x15", "Parquet"),
    (b"Obj\x01", "Avro"),
    (b"SEQ\x06", "a SequenceFile or RCFile of Hadoop"),
    (b"RCF\x01", "an RCFile of Hive"),
    (b"DATABLK*", "an HFile of HBase"),
    (b"ARROW1\0", "Arrow"),
    (b"PK\x03\x04", "ZIP or Excel"),
    (b"\xd0\xcf\x11\xe0", "Excel"),
    (b"%PDF-", "PDF"),
    (b"7z\xbc\xaf", "7-Zip"),
    (b"\x1f\x8b", "gzip within another codec"),
    (b"\x1f\x9d", "the output of compress"),
    (b"\x82SNAPPY\0", "a stream of snappy-java"),
    (b"LZ4Block", "a stream of lz4-java"),
];
/// Where tar has its magic number.
const TAR_OFFSET: usize = 257;
/// How many bytes [`refuse_known`] needs.
pub(super) const HEAD_SIZE: u64 = 512;

/// A format whose files have their own schema.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Container {
    Avro,
    Orc,
    Parquet,
}

impl Container {
    pub fn detect(input: &Input) -> io::Result<Option<Self>> {
        Ok(match &input.read(0..HEAD_SIZE)?[..] {
            [b'O', b'b', b'j', 1, ..] => Some(Self::Avro),
            [b'P', b'A', b'R', b'1', 0x15, ..] => Some(Self::Parquet),
            head => is_orc(head).then_some(Self::Orc),
        })
    }
}

/// Text can begin with `ORC` too, but not go on with zeros or the tags of Protobuf.
fn is_orc(head: &[u8]) -> bool {
    head.strip_prefix(b"ORC")
        .is_some_and(|rest| rest.iter().any(|byte| is_binary(*byte)))
}

/// Fails if the first bytes of a file are those of another format than text.
pub(super) fn refuse_known(head: &[u8]) -> Result<(), Fault> {
    let name = match SIGNATURES.iter().find(|(magic, _)| head.starts_with(magic)) {
        Some((_, name)) => name,
        None if is_orc(head) => "ORC",
        None if head
            .get(TAR_OFFSET - 1..)
            .is_some_and(|rest| rest.starts_with(b"\0ustar")) =>
        {
            "tar"
        }
        None => return Ok(()),
    };
    Err(Fault::Invalid(format!(
        "the file is not text, but {name}; use a reader for that format, or convert the file"
    )))
}

/// Fails if decoded text begins with many control characters of several kinds.
pub(super) fn refuse_binary(text: &[u8]) -> Result<(), Fault> {
    let sample = &text[..text.len().min(8 << 10)];
    let controls = sample.iter().filter(|byte| is_binary(**byte));
    let (count, kinds) = controls.fold((0, 0_u32), |(count, kinds), byte| {
        (count + 1, kinds | (1 << byte))
    });

    // A log that was truncated under its writer has one long run of zeros.
    let runs_of_zeros = sample
        .windows(2)
        .filter(|pair| pair[0] == 0 && pair[1] != 0)
        .count();
    if runs_of_zeros > 4 && 3 * runs_of_zeros > sample.len() {
        return Err(Fault::Invalid(
            "the text has many zero bytes; set its character set, such as UTF-16LE".to_owned(),
        ));
    } else if kinds.count_ones() < 3 || 100 * count < sample.len() {
        return Ok(());
    }

    Err(Fault::Invalid(
        "the file is not text, but binary data of an unknown format or codec".to_owned(),
    ))
}

/// Whether a control character is neither white space nor in use as a separator or an escape.
fn is_binary(byte: u8) -> bool {
    matches!(byte, 0 | 0x0e..=0x19)
}
