//! ORC's run-length encodings of bytes, booleans and integers.

use super::{Result, damaged, stream::Stream};
use crate::format::from_zigzag;

/// The widths in bits that the codes from 24 on stand for. A lower code is its width minus one.
const WIDE: [u32; 8] = [26, 28, 30, 32, 40, 48, 56, 64];
const MIN_REPEAT: usize = 3;

pub(super) struct ByteRuns {
    stream: Stream,
    left: usize,
    /// `None` in a run of literals.
    repeated: Option<u8>,
}

impl ByteRuns {
    pub(super) fn new(stream: Stream) -> Self {
        Self {
            stream,
            left: 0,
            repeated: None,
        }
    }

    pub(super) fn next(&mut self) -> Result<u8> {
        if self.left == 0 {
            (self.left, self.repeated) = match usize::from(self.stream.byte()?) {
                header @ ..128 => (header + MIN_REPEAT, Some(self.stream.byte()?)),
                header => (256 - header, None),
            };
        }
        self.left -= 1;
        self.repeated.map_or_else(|| self.stream.byte(), Ok)
    }
}

pub(super) struct Booleans {
    bytes: ByteRuns,
    byte: u8,
    /// The next bit of `byte`.
    mask: u8,
}

impl Booleans {
    pub(super) fn new(stream: Stream) -> Self {
        Self {
            bytes: ByteRuns::new(stream),
            byte: 0,
            mask: 0,
        }
    }

    pub(super) fn next(&mut self) -> Result<bool> {
        if self.mask == 0 {
            (self.byte, self.mask) = (self.bytes.next()?, 0x80);
        }
        let value = self.byte & self.mask != 0;
        self.mask >>= 1;
        Ok(value)
    }
}

#[derive(Clone, Copy)]
pub(super) enum Sign {
    Unsigned,
    Zigzag,
}

impl Sign {
    fn decode(self, bits: i64) -> i64 {
        match self {
            Self::Unsigned => bits,
            Self::Zigzag => from_zigzag(bits.cast_unsigned()),
        }
    }
}

pub(super) struct Integers {
    stream: Stream,
    sign: Sign,
    is_v2: bool,
    run: Vec<i64>,
    at: usize,
}

impl Integers {
    pub(super) fn new(stream: Stream, sign: Sign, is_v2: bool) -> Self {
        Self {
            stream,
            sign,
            is_v2,
            run: Vec::new(),
            at: 0,
        }
    }

    pub(super) fn next(&mut self) -> Result<i64> {
        if self.at == self.run.len() {
            self.run.clear();
            self.at = 0;
            let header = self.stream.byte()?;
            if self.is_v2 {
                self.read_v2(header)
            } else {
                self.read_v1(header.into())
            }?;
        }
        self.at += 1;
        Ok(self.run[self.at - 1])
    }

    /// Reads a length or an index. A negative one is too large for any use.
    pub(super) fn next_size(&mut self) -> Result<usize> {
        Ok(self.next()?.try_into().unwrap_or(usize::MAX))
    }

    fn read_v1(&mut self, header: usize) -> Result<()> {
        if header < 128 {
            let step = self.stream.byte()?.cast_signed();
            let first = self.varint(self.sign)?;
            self.push_sequence(first, step.into(), header + MIN_REPEAT);
            return Ok(());
        }
        (header..256).try_for_each(|_| self.varint(self.sign).map(|value| self.run.push(value)))
    }

    /// The first two bits choose among a short repeat, direct values, a patched base and deltas.
    fn read_v2(&mut self, header: u8) -> Result<()> {
        if header >> 6 == 0 {
            let value = self.sign.decode(self.big_endian((header >> 3) + 1)?);
            self.push_sequence(value, 0, usize::from(header & 7) + MIN_REPEAT);
            return Ok(());
        }
        let code = (header >> 1) & 31;
        let count = (usize::from(header & 1) << 8) + usize::from(self.stream.byte()?) + 1;
        match header >> 6 {
            1 => self.unpack(width(code), count, self.sign),
            2 => self.read_patched(width(code), count),
            _ => self.read_deltas(code, count),
        }
    }

    /// Values are offsets from a base. A list of patches adds the high bits of the few large ones.
    fn read_patched(&mut self, bits: u32, count: usize) -> Result<()> {
        let [third, fourth] = self.stream.array()?;
        let base_bytes = (third >> 5) + 1;
        let patch_bits = width(third & 31);
        let gap_bits = u32::from(fourth >> 5) + 1;
        let base = self.big_endian(base_bytes)?;
        let sign_bit = 1_i64 << (8 * base_bytes - 1);
        let base = if base & sign_bit == 0 {
            base
        } else {
            -(base & !sign_bit)
        };
        let wrong = || damaged("a patch lies outside its run");
        let entry_bits = (0..32)
            .map(width)
            .find(|it| *it >= patch_bits + gap_bits)
            .ok_or_else(wrong)?;
        self.unpack(bits, count, Sign::Unsigned)?;
        self.unpack(entry_bits, usize::from(fourth & 31), Sign::Unsigned)?;

        let (values, patches) = self.run.split_at_mut(count);
        let mut index = 0;
        for entry in patches {
            index += (entry.cast_unsigned() >> patch_bits) as usize;
            *values.get_mut(index).ok_or_else(wrong)? |=
                (*entry & ((1 << patch_bits) - 1)).unbounded_shl(bits);
        }

        values
            .iter_mut()
            .for_each(|value| *value = value.wrapping_add(base));
        self.run.truncate(count);
        Ok(())
    }

    /// All deltas have the sign of the first. With the code 0, they are all equal to it.
    fn read_deltas(&mut self, code: u8, count: usize) -> Result<()> {
        let first = self.varint(self.sign)?;
        let step = self.varint(Sign::Zigzag)?;
        let fixed = if code == 0 { count } else { count.min(2) };
        self.push_sequence(first, step, fixed);
        self.unpack(width(code), count - fixed, Sign::Unsigned)?;
        for index in fixed..count {
            let delta = if step < 0 {
                self.run[index].wrapping_neg()
            } else {
                self.run[index]
            };
            self.run[index] = self.run[index - 1].wrapping_add(delta);
        }
        Ok(())
    }

    fn push_sequence(&mut self, first: i64, step: i64, count: usize) {
        self.run
            .extend((0..count as i64).map(|index| first.wrapping_add(step.wrapping_mul(index))));
    }

    /// Appends values that are packed with their highest bit first.
    fn unpack(&mut self, bits: u32, count: usize, sign: Sign) -> Result<()> {
        let mut buffer = 0_u128;
        let mut available = 0;
        for _ in 0..count {
            while available < bits {
                buffer = (buffer << 8) | u128::from(self.stream.byte()?);
                available += 8;
            }
            available -= bits;
            self.run.push(sign.decode((buffer >> available) as i64));
            buffer &= (1 << available) - 1;
        }
        Ok(())
    }

    fn varint(&mut self, sign: Sign) -> Result<i64> {
        Ok(sign.decode(self.stream.varint()? as i64))
    }

    fn big_endian(&mut self, length: u8) -> Result<i64> {
        let mut bytes = [0; 8];
        self.stream
            .fill(&mut bytes[8 - usize::from(length)..])
            .map(|()| i64::from_be_bytes(bytes))
    }
}

fn width(code: u8) -> u32 {
    code.checked_sub(24)
        .map_or(u32::from(code) + 1, |index| WIDE[usize::from(index)])
}
