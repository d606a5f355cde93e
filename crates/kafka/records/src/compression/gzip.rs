use super::{Fault, Output};
use flate2::{
    Compression as Level,
    bufread::{GzDecoder, MultiGzDecoder},
    write::GzEncoder,
};
use std::io::{self, Read, Write};

pub(super) fn compress(records: &[u8], level: Option<i32>, out: &mut Vec<u8>) {
    let mut encoder = encoder(level, out);
    encoder
        .write_all(records)
        .and_then(|()| encoder.finish())
        .expect("a Vec takes every byte");
}

pub(super) fn encoder<W: Write>(level: Option<i32>, out: W) -> GzEncoder<W> {
    GzEncoder::new(
        out,
        level.map_or(Level::default(), |level| Level::new(level.unsigned_abs())),
    )
}

/// Several members one after another are one stream, as Java reads them.
pub(super) fn inflate(compressed: &[u8], out: &mut Output<'_>) -> Result<(), Fault> {
    out.read_from(MultiGzDecoder::new(compressed))
}

/// What the members inflate to, one after another. It ends where no other member begins, whatever
/// follows, as in Java.
pub(super) struct Members<'a> {
    member: GzDecoder<&'a [u8]>,
    is_first: bool,
}

impl<'a> Members<'a> {
    pub(super) fn new(compressed: &'a [u8]) -> Self {
        Self {
            member: GzDecoder::new(compressed),
            is_first: true,
        }
    }
}

impl Read for Members<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = match self.member.read(buffer) {
                Err(_) if !self.is_first && self.member.header().is_none() => 0,
                read => read?,
            };
            let rest: &[u8] = self.member.get_ref();
            let is_begun = self.is_first || self.member.header().is_some();
            if read > 0 || rest.is_empty() || !is_begun {
                return Ok(read);
            }
            *self = Self {
                member: GzDecoder::new(rest),
                is_first: false,
            };
        }
    }
}
