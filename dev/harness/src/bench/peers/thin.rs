//! A client on raw sockets that costs less than any broker: its requests are made once, and records
//! are counted but not read.

use crate::bench::probe::{crc32c, text};
use anyhow::{Context, Result, ensure};
use std::{
    io::{BufReader, Read, Write},
    net::TcpStream,
    thread,
    time::{Duration, Instant, SystemTime},
};

const TIMEOUT: Duration = Duration::from_secs(180);
/// `max.partition.fetch.bytes` of the usual clients.
const FETCH_BYTES: i32 = 1 << 20;
const VALUE_BYTES: usize = 100;
/// Where a batch has its length and the delta of its last offset, and how much lies before what the
/// length counts.
const LENGTH_AT: usize = 8;
const LAST_OFFSET_DELTA_AT: usize = 23;
const BATCH_PREFIX: usize = 12;

/// Joins the fields of a message: numbers as they are, and `[...]` for bytes that are encoded
/// already.
macro_rules! fields {
    (@one [$bytes:expr]) => { &$bytes[..] };
    (@one $number:tt) => { &$number.to_be_bytes()[..] };
    ($($field:tt),* $(,)?) => { [$(fields!(@one $field)),*].concat() };
}
pub(super) use fields;

pub(super) struct Connection {
    stream: BufReader<TcpStream>,
    response: Vec<u8>,
}

impl Connection {
    pub(super) fn to(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Self {
            stream: BufReader::new(stream),
            response: Vec::new(),
        })
    }

    pub(super) fn socket(&self) -> &TcpStream {
        self.stream.get_ref()
    }

    pub(super) fn send(&mut self, request: &[u8]) -> Result<()> {
        Ok(self.stream.get_mut().write_all(request)?)
    }

    /// The next response, behind its correlation id.
    pub(super) fn receive(&mut self) -> Result<Response<'_>> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length) as usize;
        ensure!(
            (4..64 << 20).contains(&length),
            "a response of {length} bytes"
        );
        if self.response.len() < length {
            self.response = vec![0; length.next_power_of_two()];
        }
        self.stream.read_exact(&mut self.response[..length])?;
        Ok(Response(&self.response[4..length]))
    }

    pub(super) fn ask(&mut self, request: &[u8]) -> Result<Response<'_>> {
        self.send(request)?;
        self.receive()
    }

    /// The high watermark of a partition.
    pub(super) fn end_offset(&mut self, topic: &str, partition: u32) -> Result<i64> {
        let body = fields![(-1_i32), [one_partition(topic, partition)], (-1_i64)];
        let mut response = self.ask(&request((2, 1), &body))?;
        response.skip_to_partition()?.no_error()?.skip(8)?.number(8)
    }

    /// Returns the batches of partition 0 from this offset on. The last may be cut off.
    pub(super) fn fetch_records(&mut self, topic: &str, offset: i64) -> Result<&[u8]> {
        let body = fields![
            (-1_i32),
            100_i32,
            1_i32,
            FETCH_BYTES,
            0_u8,
            [one_partition(topic, 0)],
            offset,
            FETCH_BYTES
        ];

        let mut response = self.ask(&request((1, 4), &body))?;
        // High watermark, last stable offset, no aborted transactions, and the length of the
        // records.
        response
            .skip(4)?
            .skip_to_partition()?
            .no_error()?
            .skip(8 + 8 + 4 + 4)?;
        Ok(response.0)
    }

    /// Fetches from partition 0, and returns the offset after the last whole batch and the number
    /// of bytes.
    pub(super) fn fetch(&mut self, topic: &str, offset: i64) -> Result<(i64, usize)> {
        let records = self.fetch_records(topic, offset)?;
        let mut at = 0;
        let mut next = offset;

        while let Ok(length) = Response(&records[at..])
            .skip(LENGTH_AT)
            .and_then(|rest| rest.number(4))
        {
            let Some(batch) = records.get(at..at + BATCH_PREFIX + usize::try_from(length)?) else {
                break;
            };
            ensure!(
                Response(batch).number(8)? == next,
                "a batch of `{topic}` does not begin at offset {next}"
            );
            next += Response(batch).skip(LAST_OFFSET_DELTA_AT)?.number(4)? + 1;
            at += batch.len();
        }
        Ok((next, at))
    }
}

/// What is left to read of a response.
pub(super) struct Response<'a>(&'a [u8]);

impl Response<'_> {
    pub(super) fn skip(&mut self, bytes: usize) -> Result<&mut Self> {
        self.0 = self.0.get(bytes..).context("the response is too short")?;
        Ok(self)
    }

    /// A signed number of so many bytes.
    pub(super) fn number(&mut self, bytes: usize) -> Result<i64> {
        let mut number = [0; 8];
        number[..bytes].copy_from_slice(self.0.get(..bytes).context("the response is too short")?);
        self.skip(bytes)?;
        Ok(i64::from_be_bytes(number) >> (64 - 8 * bytes))
    }

    pub(super) fn skip_text(&mut self) -> Result<&mut Self> {
        let length = self.number(2)?;
        self.skip(length.max(0) as usize)
    }

    /// Goes behind the index of the first partition of the first topic.
    pub(super) fn skip_to_partition(&mut self) -> Result<&mut Self> {
        self.skip(4)?.skip_text()?.skip(4 + 4)
    }

    /// Reads the response to [`produce`]: each partition with its error code.
    pub(super) fn produce_codes(&mut self) -> Result<Vec<(usize, i64)>> {
        let mut codes = Vec::new();
        for _ in 0..self.skip(4)?.skip_text()?.number(4)? {
            codes.push((self.number(4)? as usize, self.number(2)?));
            self.skip(3 * 8)?;
        }
        Ok(codes)
    }

    pub(super) fn no_error(&mut self) -> Result<&mut Self> {
        let code = self.number(2)?;
        ensure!(code == 0, "the broker answers with error code {code}");
        Ok(self)
    }
}

/// A request with its length. In a flexible version, the body must begin with the header's empty
/// tagged fields.
pub(super) fn request((key, version): (i16, i16), body: &[u8]) -> Vec<u8> {
    let message = fields![key, version, 1_i32, [text("bench")], [body]];
    fields![(message.len() as u32), [message]]
}

/// A list of one topic with one partition, up to the partition's index.
pub(super) fn one_partition(topic: &str, partition: u32) -> Vec<u8> {
    fields![1_i32, [text(topic)], 1_i32, partition]
}

/// Produce v7 with `acks=all`, and the same batch for each partition.
pub(super) fn produce(topic: &str, partitions: &[u32], batch: &[u8]) -> Vec<u8> {
    let mut body = fields![
        (-1_i16),
        (-1_i16),
        30_000_i32,
        1_i32,
        [text(topic)],
        (partitions.len() as u32)
    ];
    for partition in partitions {
        body.extend(fields![partition, (batch.len() as u32), [batch]]);
    }
    request((0, 7), &body)
}

/// A batch of so many records of 100 bytes. With the id and epoch of a producer, it is the first of
/// a transaction.
pub(super) fn batch(count: i32, producer: Option<(i64, i16)>) -> Vec<u8> {
    let mut records = Vec::new();
    for index in 0..count as usize {
        // Attributes and timestamp delta, offset delta, no key, the value, no headers. Signed
        // varints are doubled.
        let record = fields![
            0_u16,
            [varint(2 * index)],
            1_u8,
            [varint(2 * VALUE_BYTES)],
            [[b'x'; VALUE_BYTES]],
            0_u8
        ];
        records.extend(fields![[varint(2 * record.len())], [record]]);
    }

    let now_ms = SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_millis() as i64;
    let (attributes, sequence) = if producer.is_some() {
        (0x10_i16, 0_i32)
    } else {
        (0, -1)
    };
    let (id, epoch) = producer.unwrap_or((-1, -1));
    let checked = fields![
        attributes,
        (count - 1),
        now_ms,
        now_ms,
        id,
        epoch,
        sequence,
        count,
        [records]
    ];
    fields![
        0_i64,
        (checked.len() as u32 + 9),
        (-1_i32),
        2_u8,
        (crc32c(&checked)),
        [checked]
    ]
}

pub(super) fn varint(mut number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

/// Writes a record to each partition, as soon as one of the brokers takes it. Returns the address
/// of each partition's leader.
pub(super) fn write_to_each(
    addresses: &[String],
    topic: &str,
    partitions: u32,
) -> Result<Vec<String>> {
    let mut leaders = vec![String::new(); partitions as usize];
    let record = batch(1, None);
    retry("partitions take no record", || {
        for address in addresses {
            let left: Vec<u32> = (0..partitions)
                .filter(|index| leaders[*index as usize].is_empty())
                .collect();
            if left.is_empty() {
                break;
            }

            let mut connection = Connection::to(address)?;
            let mut response = connection.ask(&produce(topic, &left, &record))?;
            for (index, code) in response.produce_codes()? {
                if code == 0 {
                    leaders
                        .get_mut(index)
                        .context("an unknown partition")?
                        .clone_from(address);
                }
            }
        }

        ensure!(!leaders.iter().any(String::is_empty), "{topic}");
        Ok(())
    })?;
    Ok(leaders)
}

/// Tries until it works. The pauses grow with the wait, so that they neither distort it nor burden
/// the broker.
pub(super) fn retry<T>(failure: &str, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let begun = Instant::now();
    loop {
        match attempt() {
            Err(_) if begun.elapsed() < TIMEOUT => {
                thread::sleep(begun.elapsed() / 20 + Duration::from_millis(2));
            }
            outcome => return outcome.context(failure.to_owned()),
        }
    }
}
