//! Batches as producers send them and as they should not, one for each seed.
//!
//! A batch is written field by field, so that every field can be wrong. At most one thing is wrong
//! with it, for of two it would depend on who looks first. No verdict depends on the time of day:
//! what is ahead of the clock is so by far.
use bytes::Bytes;
use records::{BatchHeader, Codec, Compression, HEADER_LEN, TimestampType};

/// The topics that batches go to, with their settings.
pub(crate) const TOPICS: [(&str, &[(&str, &str)]); 6] = [
    ("plain", &[]),
    ("stamped", &[("message.timestamp.type", "LogAppendTime")]),
    ("compacted", &[("cleanup.policy", "compact")]),
    ("gzip", &[("compression.type", "gzip")]),
    ("uncompressed", &[("compression.type", "uncompressed")]),
    ("recent", &[("message.timestamp.before.max.ms", "1000")]),
];

/// The topic that the batch of a seed goes to, and the batch.
pub(crate) fn case(seed: u64) -> (&'static str, Bytes) {
    let mut random = Random(seed);
    // Every other batch goes to the topic without settings.
    let topic = TOPICS[random.below(2 * TOPICS.len()).saturating_sub(TOPICS.len())].0;
    (topic, batch(&mut random))
}

/// SplitMix64: the same everywhere, and good enough.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    fn below(&mut self, count: usize) -> usize {
        (self.next() % count as u64) as usize
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }
}

/// What is wrong with a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Nothing,
    /// A field of the header that the CRC covers, which fits.
    Header,
    /// A field of the header outside the CRC.
    Place,
    /// One record's encoding.
    Record,
    /// The compressed records, with a CRC that fits.
    Body,
    /// Damage on the way.
    Flip,
    /// The end is missing, or something follows.
    Length,
}

fn batch(random: &mut Random) -> Bytes {
    use Fault::{Body, Flip, Header, Length, Nothing, Place, Record};
    let fault = random.of(&[
        Nothing, Nothing, Header, Header, Header, Place, Record, Record, Body, Flip, Length,
    ]);
    let count = random.below(4) + 1;
    let faulty = random.below(count);
    let mut plain = Vec::new();
    let mut latest = records::NO_TIMESTAMP;
    let base_timestamp = random.of(&[0, 1000, 1000, 1_600_000_000_000]);

    for index in 0..count {
        let delta = random.of(&[0, 1, 5, 300, -7]);
        latest = latest.max(base_timestamp + delta);
        record(
            random,
            index as i64,
            delta,
            fault == Record && index == faulty,
            &mut plain,
        );
    }

    let compression = random.of(&Compression::ALL);
    let mut body = Vec::new();
    Codec::new(compression).compress(&plain, &mut body);
    if fault == Body {
        damage(random, &mut body);
    }

    let mut header =
        BatchHeader::read(&records::BatchBuilder::new(Compression::None).build()).unwrap();
    header.attributes = header.attributes.with_compression(compression);
    (header.base_timestamp, header.max_timestamp) = (base_timestamp, latest);
    (header.record_count, header.last_offset_delta) = (count as i32, count as i32 - 1);
    header.batch_length = (HEADER_LEN - records::LOG_OVERHEAD + body.len()) as i32;
    if fault == Header {
        mistake(random, &mut header);
    }

    header.set_crc(&body);
    if fault == Place {
        misplace(random, &mut header);
    }

    let mut batch = [&header.to_bytes()[..], &body].concat();
    match fault {
        Flip => {
            let bit = 17 * 8 + random.below((batch.len() - 17) * 8);
            batch[bit / 8] ^= 1 << (bit % 8);
        }
        Length if random.one_in(2) => {
            let kept = random.below(batch.len());
            batch.truncate(kept);
        }
        Length => {
            let more = random.of(&[1, 11, 12, 16, 17, batch.len() - 1, batch.len()]);
            batch.extend_from_within(..more.min(batch.len()));
        }
        _ => {}
    }
    batch.into()
}

fn mistake(random: &mut Random, header: &mut BatchHeader) {
    let time = random.of(&[-1, -1, 0, 999, 5_000_000_000_000_000, i64::MAX, i64::MIN]);
    match random.below(12) {
        0 => header.record_count += random.of(&[1, -1]),
        1 => header.record_count = random.of(&[0, -1, i32::MAX, i32::MIN]),
        2 => header.last_offset_delta += random.of(&[1, -1, 100]),
        3 | 4 => {
            let more = random.of(&[1, -1, 1000]);
            (header.record_count, header.last_offset_delta) =
                (header.record_count + more, header.last_offset_delta + more);
        }
        5..=7 => header.max_timestamp = time,
        8 => {
            header.attributes = header
                .attributes
                .with_timestamp_type(TimestampType::LogAppendTime);
            header.max_timestamp = random.of(&[header.max_timestamp, time]);
        }
        9 => header.attributes.0 ^= 1 << random.below(16),
        10 => header.attributes.0 = header.attributes.0 & !7 | random.of(&[5, 6, 7]),
        _ => {
            header.producer_id.0 = random.of(&[-1, 5, i64::MAX, -2]);
            header.producer_epoch.0 = random.of(&[0, -1, 3]);
            header.base_sequence = random.of(&[0, -1, 7, i32::MAX, i32::MIN]);
        }
    }
}

fn misplace(random: &mut Random, header: &mut BatchHeader) {
    match random.below(4) {
        0 => header.base_offset.0 = random.of(&[1, -1, i64::MAX, 1 << 40]),
        1 => header.partition_leader_epoch.0 = random.of(&[0, 7, i32::MIN]),
        2 => header.magic = random.of(&[0, 1, 3, -1, 127]),
        _ => {
            header.batch_length = random.of(&[
                0,
                -1,
                13,
                14,
                48,
                49,
                header.batch_length - 1,
                header.batch_length + 1,
            ]);
        }
    }
}

fn damage(random: &mut Random, body: &mut Vec<u8>) {
    match random.below(4) {
        0 => {
            let kept = random.below(body.len());
            body.truncate(kept);
        }
        1 => body.extend_from_slice(random.of(&[&[0][..], &[0xff; 20], b"\x1f\x8b\x08"])),
        _ => {
            let bit = random.below(body.len() * 8);
            body[bit / 8] ^= 1 << (bit % 8);
        }
    }
}

fn record(
    random: &mut Random,
    index: i64,
    timestamp_delta: i64,
    is_faulty: bool,
    out: &mut Vec<u8>,
) {
    let fault = if is_faulty {
        random.below(14)
    } else {
        usize::MAX
    };
    let mut body = vec![if fault == 0 { 0x55 } else { 0 }];
    number(timestamp_delta, &mut body);
    number(
        if fault == 1 {
            random.of(&[index + 1, -1, 70])
        } else {
            index
        },
        &mut body,
    );

    let key = if random.one_in(4) {
        None
    } else {
        Some(&b"key"[..random.below(4)])
    };
    let value = if random.one_in(8) {
        None
    } else {
        Some(&b"a value of some length"[..random.below(23)])
    };

    for (part, wrong) in [(key, 2), (value, 3)] {
        let length = part.map_or(-1, |part| part.len() as i64);
        number(
            if fault == wrong {
                random.of(&[-2, 100, i64::from(i32::MAX), length + 1])
            } else {
                length
            },
            &mut body,
        );
        body.extend_from_slice(part.unwrap_or_default());
    }

    let headers = random.of(&[0, 0, 1, 2]);
    number(
        if fault == 4 {
            random.of(&[-1, headers + 1, i64::from(i32::MAX)])
        } else {
            headers
        },
        &mut body,
    );

    for _ in 0..headers {
        number(if fault == 5 { -1 } else { 1 }, &mut body);
        body.push(b'h');
        number(if fault == 6 { 9 } else { -1 }, &mut body);
    }

    match fault {
        7 => body.push(0),
        8 => drop(body.pop()),
        // A number that does not end.
        9 => body.splice(1..2, [0xff; 12]).for_each(drop),
        _ => {}
    }

    let length = body.len() as i64;
    number(
        if fault == 10 {
            random.of(&[length + 1, length - 1, -1, 0, 1 << 16])
        } else {
            length
        },
        out,
    );
    out.extend(body);
}

/// Zigzag, in groups of seven bits.
fn number(value: i64, out: &mut Vec<u8>) {
    let mut rest = ((value << 1) ^ (value >> 63)) as u64;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}
