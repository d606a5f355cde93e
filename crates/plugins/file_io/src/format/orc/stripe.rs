//! The footer of a stripe, which says where the streams of its columns are and how they are
//! encoded.

use super::{
    File, Result, damaged,
    message::Message,
    stream::{Memory, Stream},
    tree::MAX_COLUMNS,
};
use crate::format::{Input, codec::MAX_BLOCK_SIZE};
use std::ops::Range;

/// A stripe up to this size is fetched with one request, and not with some for each column.
const MAX_FETCH_SIZE: u64 = 16 << 20;
/// Numbers of the fields of the footer.
const STREAMS: u64 = 1;
const ENCODINGS: u64 = 2;
const WRITER_ZONE: u64 = 3;

pub(super) struct StripeInfo {
    start: u64,
    footer: Range<u64>,
    pub(super) rows: u64,
}

impl StripeInfo {
    pub(super) fn parse(bytes: &[u8]) -> Result<Self> {
        let message = Message::parse(bytes)?;
        let [start, indexes, data, footer, rows] =
            [1, 2, 3, 4, 5].map(|field| message.number(field));
        let end = start.saturating_add(indexes).saturating_add(data);
        if footer == 0 {
            return Err(damaged("a stripe has no footer"));
        }
        Ok(Self {
            start,
            footer: end..end.saturating_add(footer),
            rows,
        })
    }
}

#[derive(Clone, Copy)]
pub(super) enum StreamKind {
    Present = 0,
    Data = 1,
    Length = 2,
    Dictionary = 3,
    Secondary = 5,
}

pub(super) struct ColumnInfo {
    /// By their kind. One that the file lacks is empty.
    streams: [Range<u64>; 6],
    pub(super) has_runs_v2: bool,
    pub(super) dictionary_size: Option<usize>,
}

pub(super) struct Stripe<'a> {
    pub(super) file: &'a File,
    /// The file, or only this stripe.
    input: Input,
    pub(super) columns: Vec<ColumnInfo>,
    pub(super) writer_zone: String,
    pub(super) memory: Memory,
}

impl<'a> Stripe<'a> {
    pub(super) fn open(file: &'a File, info: &StripeInfo) -> Result<Self> {
        let (input, origin) = match info.footer.end {
            end if end > file.input.size => return Err(damaged("a stripe lies outside it")),
            end if end - info.start > MAX_FETCH_SIZE => (file.input.clone(), 0),
            end => (
                Input::from_bytes(file.input.read(info.start..end)?),
                info.start,
            ),
        };

        let mut position = info.start - origin;
        let end = info.footer.start - origin;
        let footer = Stream::new(
            input.clone(),
            end..info.footer.end - origin,
            file.compression,
            Memory::default(),
        );
        let footer = footer.into_vec(MAX_BLOCK_SIZE)?;
        let footer = Message::parse(&footer)?;
        let mut columns: Vec<_> = footer
            .parts(ENCODINGS)
            .take(MAX_COLUMNS)
            .map(column)
            .collect::<Result<_>>()?;

        for stream in footer.parts(STREAMS) {
            let stream = Message::parse(stream)?;
            let [kind, column, length] = [1, 2, 3].map(|field| stream.number(field));
            if length > end - position {
                return Err(damaged("a stream lies outside its stripe"));
            }
            if let Some(range) = columns
                .get_mut(column as usize)
                .and_then(|it| it.streams.get_mut(kind as usize))
            {
                *range = position..position + length;
            }
            position += length;
        }

        let writer_zone =
            String::from_utf8_lossy(footer.parts(WRITER_ZONE).next().unwrap_or_default()).into();
        Ok(Self {
            file,
            input,
            columns,
            writer_zone,
            memory: Memory::default(),
        })
    }

    pub(super) fn stream(&self, column: &ColumnInfo, kind: StreamKind) -> Stream {
        let range = column.streams[kind as usize].clone();
        Stream::new(
            self.input.clone(),
            range,
            self.file.compression,
            self.memory.clone(),
        )
    }
}

/// The kinds of encoding are `DIRECT`, `DICTIONARY`, `DIRECT_V2` and `DICTIONARY_V2`.
fn column(encoding: &[u8]) -> Result<ColumnInfo> {
    let encoding = Message::parse(encoding)?;
    let [kind @ 0..4, size] = [1, 2].map(|field| encoding.number(field)) else {
        return Err(damaged("a column has an unknown encoding"));
    };
    let dictionary_size = (kind & 1 == 1).then_some(size as usize);
    Ok(ColumnInfo {
        streams: Default::default(),
        has_runs_v2: kind >= 2,
        dictionary_size,
    })
}
