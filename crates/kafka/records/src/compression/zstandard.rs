use super::{Fault, Output};
use std::{
    cell::Cell,
    io::{self, Read, Write},
};
use zstd::{
    DEFAULT_COMPRESSION_LEVEL,
    stream::write::Encoder,
    zstd_safe::{self, CCtx, CParameter, DCtx, InBuffer, OutBuffer, ResetDirective},
};

pub(super) fn compress(records: &[u8], level: Option<i32>, out: &mut Vec<u8>) {
    let start = out.len();
    out.resize(start + zstd_safe::compress_bound(records.len()), 0);
    let mut context = COMPRESSION.take().unwrap_or_else(CCtx::create);
    let level = CParameter::CompressionLevel(level.unwrap_or(DEFAULT_COMPRESSION_LEVEL));
    let written = context
        .set_parameter(level)
        .and_then(|_| context.compress2(&mut out[start..], records))
        .expect("the level is in range and the buffer takes the worst case");
    out.truncate(start + written);
    if context.sizeof() <= KEPT_BYTES {
        COMPRESSION.set(Some(context));
    }
}

/// Bytes that wait to be compressed as a whole.
const MAX_WAITING: usize = 256 << 10;

/// Compresses what comes in pieces.
///
/// Most batches are small. They are gathered first, because compressing a whole takes half the time
/// of a stream, which prepares itself for megabytes.
pub(super) struct BufferedEncoder<W: Write> {
    level: Option<i32>,
    waiting: Vec<u8>,
    /// `None` once there is a stream, which has it.
    out: Option<W>,
    /// For what is long.
    stream: Option<Encoder<'static, W>>,
}

impl<W: Write> BufferedEncoder<W> {
    pub(super) fn new(level: Option<i32>, out: W) -> Self {
        Self {
            level,
            waiting: Vec::new(),
            out: Some(out),
            stream: None,
        }
    }

    pub(super) fn write(&mut self, piece: &[u8]) -> io::Result<()> {
        if self.stream.is_none() && self.waiting.len() + piece.len() <= MAX_WAITING {
            self.waiting.extend_from_slice(piece);
            return Ok(());
        }
        if let Some(out) = self.out.take() {
            let level = self.level.unwrap_or(DEFAULT_COMPRESSION_LEVEL);
            let stream = self
                .stream
                .insert(Encoder::new(out, level).expect("the level is in range"));
            stream.write_all(&std::mem::take(&mut self.waiting))?;
        }
        self.stream.as_mut().expect("it has begun").write_all(piece)
    }

    pub(super) fn finish(self) -> io::Result<W> {
        if let Some(stream) = self.stream {
            return stream.finish();
        }
        let mut out = self.out.expect("no stream has it");
        let mut compressed = Vec::new();
        compress(&self.waiting, self.level, &mut compressed);
        out.write_all(&compressed)?;
        Ok(out)
    }
}

pub(super) fn inflate(compressed: &[u8], out: &mut Output<'_>) -> Result<(), Fault> {
    out.read_from(Frames::new(compressed))
}

thread_local! {
    /// Kept from one batch to the next, as making one takes long.
    static COMPRESSION: Cell<Option<CCtx<'static>>> = const { Cell::new(None) };
    /// Kept from one batch to the next: to make one costs as much as to inflate 16 KiB.
    static CONTEXT: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

/// A context with a larger window is not kept.
const KEPT_BYTES: usize = 4 << 20;

/// What frames inflate to, one after another.
///
/// The context reserves the window that a frame asks for, at most 128 MiB, and touches as much of
/// it as is inflated.
pub(super) struct Frames<'a> {
    /// `None` only while this is dropped.
    context: Option<DCtx<'static>>,
    rest: &'a [u8],
    /// A frame has begun and not ended.
    is_open: bool,
}

impl<'a> Frames<'a> {
    pub(super) fn new(compressed: &'a [u8]) -> Self {
        let context = CONTEXT.take().unwrap_or_else(DCtx::create);
        Self {
            context: Some(context),
            rest: compressed,
            is_open: false,
        }
    }
}

impl Read for Frames<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let context = self.context.as_mut().expect("it is there until the end");
        while self.is_open || !self.rest.is_empty() {
            let mut input = InBuffer::around(self.rest);
            let mut output = OutBuffer::around(&mut *buffer);
            let missing = context
                .decompress_stream(&mut output, &mut input)
                .map_err(|code| {
                    io::Error::new(io::ErrorKind::InvalidData, zstd_safe::get_error_name(code))
                })?;
            let read = input.pos();
            let written = output.pos();
            self.rest = &self.rest[read..];
            self.is_open = missing > 0;
            if written > 0 {
                return Ok(written);
            }
            if self.is_open && self.rest.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(0)
    }
}

impl Drop for Frames<'_> {
    fn drop(&mut self) {
        if let Some(mut context) = self.context.take()
            && context.sizeof() <= KEPT_BYTES
            && context.reset(ResetDirective::SessionOnly).is_ok()
        {
            CONTEXT.set(Some(context));
        }
    }
}
