//! Avro's object container files: a header with the schema, then blocks of records.
//!
//! Source: the specification of Avro 1.12.

use super::{
    Bookmark, Fault, Input, Item, MAX_MEMORY_KEY, Reader, Writer,
    codec::{self, BlockCodec, MAX_BLOCK_SIZE},
    crc32, from_zigzag,
};
use base::varint::{to_zigzag, write_varint};
use bytes::Bytes;
use flate2::{Compression, read::DeflateDecoder, write::DeflateEncoder};
use schema::{
    avro::{Avro, Style, from_connect},
    data::{Data, Schema, Value},
};
use std::{
    io::{self, Read, Write},
    sync::Arc,
};

const MAGIC: &[u8; 4] = b"Obj\x01";
const MAX_HEADER_ENTRIES: usize = 1000;
/// The size at which a block is written.
const BLOCK_SIZE: usize = 64 << 10;
/// The records of a block behind so many values are decoded a second time, and not kept.
const MAX_KEPT_VALUES: usize = 1 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Codec {
    Null,
    Deflate,
    Snappy,
    Zstandard,
}

impl Codec {
    pub const NAMES: &[&str] = &["null", "deflate", "snappy", "zstandard"];

    pub fn parse(name: &str) -> Option<Self> {
        let index = Self::NAMES.iter().position(|known| *known == name)?;
        Some([Self::Null, Self::Deflate, Self::Snappy, Self::Zstandard][index])
    }

    fn compress(self, block: &[u8]) -> io::Result<Vec<u8>> {
        match self {
            Self::Null => Ok(block.to_vec()),
            Self::Deflate => {
                let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
                encoder.write_all(block)?;
                encoder.finish()
            }
            Self::Snappy => Ok([
                &snap::raw::Encoder::new().compress_vec(block)?[..],
                &crc32(block).to_be_bytes(),
            ]
            .concat()),
            Self::Zstandard => zstd::bulk::compress(block, 0),
        }
    }
}

/// Appends the records of a block.
type Decompress = fn(&[u8], &mut Vec<u8>) -> io::Result<()>;

fn decompressor(name: &str) -> Option<Decompress> {
    Some(match name {
        "null" => |block, out| out.write_all(block),
        "deflate" => {
            |block, out| codec::read_bounded(&mut DeflateDecoder::new(block), MAX_BLOCK_SIZE, out)
        }
        "zstandard" => |block, out| codec::Codec::Zstandard.decompress(block, MAX_BLOCK_SIZE, out),
        "bzip2" => |block, out| codec::Codec::Bzip2.decompress(block, MAX_BLOCK_SIZE, out),
        "xz" => |block, out| codec::Codec::Xz.decompress(block, MAX_BLOCK_SIZE, out),
        "snappy" => |block, out| {
            let (packed, expected) = block.split_last_chunk().ok_or(io::ErrorKind::InvalidData)?;
            let plain = BlockCodec::Snappy.decompress(packed, MAX_BLOCK_SIZE)?;
            if crc32(&plain).to_be_bytes() != *expected {
                return Err(io::Error::other("its checksum is wrong"));
            }
            out.write_all(&plain)
        },
        _ => return None,
    })
}

pub(super) struct AvroReader {
    source: Box<dyn Read + Send>,
    decompress: Decompress,
    sync: [u8; 16],
    avro: Avro,
    block: Block,
    max_memory: usize,
    /// Records that are passed without being returned.
    skipped: u64,
}

impl AvroReader {
    pub(super) fn open(input: &Input) -> Result<Self, Fault> {
        let invalid = |reason: &str| Fault::Invalid(reason.to_owned());
        let outer = if *input.read(0..4)? == *MAGIC {
            None
        } else {
            codec::Codec::detect(input)?
        };
        let mut source = codec::open(input, outer)?;
        if read_array(&mut source)? != *MAGIC {
            return Err(invalid("the file is no Avro container file"));
        }

        let mut schema = String::new();
        let mut codec = "null".to_owned();
        let mut entries = 0..MAX_HEADER_ENTRIES;
        while let count @ (..=-1 | 1..) = read_long(&mut source)? {
            if count < 0 {
                read_long(&mut source)?;
            }
            for _ in 0..count.unsigned_abs() {
                entries
                    .next()
                    .ok_or_else(|| invalid("the header has too many entries"))?;
                match (
                    &read_bytes(&mut source)?[..],
                    String::from_utf8_lossy(&read_bytes(&mut source)?),
                ) {
                    (b"avro.schema", text) => schema = text.into_owned(),
                    (b"avro.codec", text) => codec = text.into_owned(),
                    _ => {}
                }
            }
        }

        let sync = read_array(&mut source)?;
        let decompress = decompressor(&codec).ok_or_else(|| {
            invalid(&format!(
                "the codec {} is not supported; use deflate, snappy, zstandard, bzip2 or xz",
                super::excerpt(&codec)
            ))
        })?;
        let avro = Avro::parse(&schema, [], Style::default())
            .map_err(|error| invalid(&error.to_string()))?;
        Ok(Self {
            source,
            decompress,
            sync,
            avro,
            block: Block::default(),
            max_memory: input.max_memory,
            skipped: 0,
        })
    }

    /// Returns `false` at the end of the file.
    fn read_block(&mut self) -> Result<bool, Fault> {
        let mut first = [0];
        if self.source.read(&mut first)? == 0 {
            return Ok(false);
        }

        self.block = Block::default();
        let count = read_long(&mut first.chain(&mut self.source))?;
        let compressed = read_bytes(&mut self.source)?;
        if read_array(&mut self.source)? != self.sync || count < 0 {
            return Err(damaged(&"its sync marker is wrong"));
        }

        if count.unsigned_abs() <= self.skipped {
            self.skipped -= count.unsigned_abs();
            return Ok(true);
        }

        let mut bytes = Vec::new();
        (self.decompress)(&compressed, &mut bytes).map_err(|error| damaged(&error))?;
        self.block = Block::decode(
            &self.avro,
            Arc::new(bytes.into()),
            count.unsigned_abs(),
            self.max_memory,
        )?;
        for _ in 0..std::mem::take(&mut self.skipped) {
            self.block.take(&self.avro)?;
        }
        Ok(true)
    }
}

/// The unread records of a block.
#[derive(Default)]
struct Block {
    decoded: std::vec::IntoIter<Value>,
    bytes: Arc<Bytes>,
    /// Where the records behind `decoded` begin, and how many they are.
    at: usize,
    remaining: u64,
}

impl Block {
    /// Checks all records first, since damage may show only at the end of the block.
    fn decode(
        avro: &Avro,
        bytes: Arc<Bytes>,
        count: u64,
        max_memory: usize,
    ) -> Result<Self, Fault> {
        // A value can take no bytes in a file, so values are counted.
        let max_values = Avro::max_values(&bytes);
        let max_record_values = max_memory / size_of::<Value>();
        let mut decoded = Vec::new();
        let mut at = 0;
        let mut end = 0;
        let mut total = 0;

        for _ in 0..count {
            let limit = max_record_values.min(max_values - total);
            let (record, values) = avro.read_next(&bytes, &mut end, limit).map_err(|error| {
                if limit < max_record_values {
                    return damaged(&error);
                }
                Fault::Invalid(format!(
                    "a block is damaged, or a record needs more than \
                     {MAX_MEMORY_KEY}={max_memory}: {error}"
                ))
            })?;
            total += values;
            if total <= MAX_KEPT_VALUES {
                decoded.push(record);
                at = end;
            }
        }

        if end != bytes.len() {
            return Err(damaged(&"its records do not have its length"));
        }
        Ok(Self {
            remaining: count - decoded.len() as u64,
            decoded: decoded.into_iter(),
            bytes,
            at,
        })
    }

    fn take(&mut self, avro: &Avro) -> Result<Option<Value>, Fault> {
        match self.decoded.next() {
            None if self.remaining > 0 => {
                self.remaining -= 1;
                let next = avro.read_next(&self.bytes, &mut self.at, Avro::max_values(&self.bytes));
                Ok(Some(next.map_err(|error| damaged(&error))?.0))
            }
            record => Ok(record),
        }
    }
}

fn damaged(reason: &dyn std::fmt::Display) -> Fault {
    Fault::Invalid(format!("a block is damaged: {reason}"))
}

impl Reader for AvroReader {
    fn annotated_schema(&self) -> Option<Arc<Schema>> {
        self.avro.annotated_schema(Style::default()).ok()
    }

    fn next(&mut self) -> Result<Option<Item>, Fault> {
        loop {
            if let Some(value) = self.block.take(&self.avro)? {
                return Ok(Some(Item::Record(Data::new(
                    self.avro.schema().clone(),
                    value,
                ))));
            }
            if !self.read_block()? {
                return Ok(None);
            }
        }
    }

    fn skip(&mut self, records: u64, _: Option<Bookmark>) -> u64 {
        self.skipped = records;
        records
    }
}

fn read_array<const N: usize>(source: &mut dyn Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    source.read_exact(&mut bytes).map(|()| bytes)
}

pub fn read_long(source: &mut dyn Read) -> io::Result<i64> {
    let mut zigzag = 0_u64;
    for shift in (0..64).step_by(7) {
        let [byte] = read_array(source)?;
        zigzag |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(from_zigzag(zigzag));
        }
    }
    Err(io::Error::other("a number is too long"))
}

fn read_bytes(source: &mut dyn Read) -> io::Result<Vec<u8>> {
    let length = usize::try_from(read_long(source)?)
        .ok()
        .filter(|length| *length <= MAX_BLOCK_SIZE);
    let length =
        length.ok_or_else(|| io::Error::other("a block is damaged, or larger than 64 MiB"))?;
    codec::read_exactly(source, length)
}

pub fn write_long(number: i64, out: &mut Vec<u8>) {
    write_varint(to_zigzag(number), out);
}

pub fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_long(bytes.len() as i64, out);
    out.extend_from_slice(bytes);
}

fn write_header(entries: &[(&str, String)], codec: Codec, sync: [u8; 16], out: &mut Vec<u8>) {
    out.extend_from_slice(MAGIC);
    write_long(entries.len() as i64 + 1, out);
    let texts = entries
        .iter()
        .flat_map(|(key, value)| [*key, value.as_str()]);
    texts
        .chain(["avro.codec", Codec::NAMES[codec as usize]])
        .for_each(|text| write_bytes(text.as_bytes(), out));
    write_long(0, out);
    out.extend_from_slice(&sync);
}

fn write_block(count: i64, block: &[u8], sync: [u8; 16], out: &mut Vec<u8>) {
    write_long(count, out);
    write_bytes(block, out);
    out.extend_from_slice(&sync);
}

/// Returns a whole file of encoded records. The header must have `avro.schema`.
pub fn container(
    header: &[(&str, String)],
    records: &[Vec<u8>],
    sync: [u8; 16],
) -> io::Result<Vec<u8>> {
    const BLOCK_RECORDS: usize = 100;
    let mut out = Vec::new();
    write_header(header, Codec::Deflate, sync, &mut out);
    for block in records.chunks(BLOCK_RECORDS) {
        write_block(
            block.len() as i64,
            &Codec::Deflate.compress(&block.concat())?,
            sync,
            &mut out,
        );
    }
    Ok(out)
}

/// A schema of Avro, and its text.
type Compiled = Arc<(Avro, String)>;

/// How Avro files are written.
#[derive(Clone)]
pub struct Encoding {
    codec: Codec,
    style: Style,
    /// The schema of the last file.
    last: Option<(Arc<Schema>, Compiled)>,
}

impl Encoding {
    pub fn new(codec: Codec, style: Style) -> Self {
        Self {
            codec,
            style,
            last: None,
        }
    }

    pub(super) fn writer(&mut self, schema: &Arc<Schema>) -> Result<AvroWriter, String> {
        let avro = match self
            .last
            .take()
            .filter(|(last, _)| Schema::same(last, schema))
        {
            Some((_, avro)) => avro,
            None => {
                let text = from_connect(schema, self.style).map_err(|error| error.to_string())?;
                Arc::new((
                    Avro::parse(&text, [], self.style).map_err(|error| error.to_string())?,
                    text,
                ))
            }
        };
        self.last = Some((schema.clone(), avro.clone()));
        Ok(AvroWriter {
            avro,
            codec: self.codec,
            sync: rand::random(),
            has_header: false,
            block: Vec::new(),
            count: 0,
        })
    }
}

pub(super) struct AvroWriter {
    avro: Compiled,
    codec: Codec,
    sync: [u8; 16],
    has_header: bool,
    block: Vec<u8>,
    count: i64,
}

impl Writer for AvroWriter {
    fn write(&mut self, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
        let start = self.block.len();
        if let Err(error) = self.avro.0.write(value, &mut self.block) {
            self.block.truncate(start);
            return Err(error.to_string());
        }
        self.count += 1;
        if self.block.len() >= BLOCK_SIZE {
            self.flush(out)
        } else {
            Ok(())
        }
    }

    fn buffered(&self) -> usize {
        self.block.capacity()
    }

    fn flush(&mut self, out: &mut Vec<u8>) -> Result<(), String> {
        if !std::mem::replace(&mut self.has_header, true) {
            write_header(
                &[("avro.schema", self.avro.1.clone())],
                self.codec,
                self.sync,
                out,
            );
        }

        if self.count > 0 {
            let block = self
                .codec
                .compress(&std::mem::take(&mut self.block))
                .map_err(|error| error.to_string())?;
            write_block(std::mem::take(&mut self.count), &block, self.sync, out);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decodes arrays of nulls with these lengths, each with so many bytes behind it.
    fn decode(lengths: &[i64], padding: usize, count: u64) -> (Avro, Result<Block, Fault>) {
        let schema = r#"{"type":"record","name":"r","fields":[{"name":"a","type":{"type":"array","items":"null"}},{"name":"b","type":"bytes"}]}"#;
        let avro = Avro::parse(schema, [], Style::default()).unwrap();
        let mut bytes = Vec::new();
        for length in lengths {
            write_long(*length, &mut bytes);
            write_long(0, &mut bytes);
            write_bytes(&vec![0; padding], &mut bytes);
        }
        let block = Block::decode(
            &avro,
            Arc::new(bytes.into()),
            count,
            (1 << 23) * size_of::<Value>(),
        );
        (avro, block)
    }

    #[test]
    fn a_block_with_many_values_is_not_held_at_once() {
        let lengths = [1, 1 << 20, 3];
        let (avro, block) = decode(&lengths, 100, 3);
        let mut block = block.unwrap();
        assert_eq!(block.decoded.len(), 1);
        for length in lengths {
            let record = block.take(&avro).unwrap().unwrap();
            assert!(
                matches!(&record.as_struct().unwrap()[0], Value::Array(it) if it.len() as i64 == length)
            );
        }
        assert!(block.take(&avro).unwrap().is_none());
        assert!(format!("{:?}", decode(&lengths, 100, 2).1.err()).contains("its length"));
        assert!(
            format!("{:?}", decode(&[1 << 23], 1 << 20, 1).1.err()).contains("too many values")
        );
    }
}
