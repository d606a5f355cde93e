//! Pure: finds in the repetition levels how many values a batch of rows has. A few bytes can stand
//! for a list of millions.

use crate::format::split_varint;
use parquet::{basic::Encoding, column::page::Page};

/// Follows the pages of one column.
pub(super) struct BatchSizes {
    batch_rows: usize,
    /// The bits of a level.
    width: usize,
    /// Of the last batch that has begun.
    rows: usize,
    values: usize,
    /// Of the batches that the current page is part of.
    max_values: usize,
}

impl BatchSizes {
    pub(super) fn new(batch_rows: usize, max_level: i16) -> Self {
        let width = (i16::BITS - max_level.leading_zeros()) as usize;
        Self {
            batch_rows,
            width,
            rows: 0,
            values: 0,
            max_values: 0,
        }
    }

    /// Returns the number of values in the largest batch that the next page is part of. `None` if
    /// its levels are damaged.
    pub(super) fn largest(&mut self, page: &Page) -> Option<usize> {
        let count = page.num_values() as usize;
        self.max_values = self.values.max(self.batch_rows);
        match page {
            _ if self.width == 0 => {}
            Page::DictionaryPage { .. } => {}
            Page::DataPage {
                buf,
                rep_level_encoding: Encoding::RLE,
                ..
            } => {
                self.add_runs(buf.get(4..)?, count)?;
            }
            Page::DataPage { buf, .. } => self.add_packed(buf, count)?,
            Page::DataPageV2 { buf, .. } => self.add_runs(buf, count)?,
        }
        Some(self.max_values)
    }

    fn add_runs(&mut self, mut rest: &[u8], mut left: usize) -> Option<()> {
        while left > 0 {
            let header = u32::try_from(split_varint(&mut rest)?).ok()? as usize;
            let length = header >> 1;
            let is_packed = header & 1 == 1;
            let count = left.min(if is_packed { 8 * length } else { length });
            if is_packed {
                self.add_packed(rest, count)?;
                rest = rest.get(length * self.width..).unwrap_or_default();
            } else if rest
                .split_off(..self.width.div_ceil(8))?
                .iter()
                .all(|byte| *byte == 0)
            {
                (0..count).for_each(|_| self.add_row());
            } else {
                self.add_values(count);
            }
            left -= count;
        }
        Some(())
    }

    fn add_packed(&mut self, bytes: &[u8], count: usize) -> Option<()> {
        for index in 0..count {
            match unpack(bytes, index, self.width)? {
                0 => self.add_row(),
                _ => self.add_values(1),
            }
        }
        Some(())
    }

    fn add_row(&mut self) {
        if self.rows == self.batch_rows {
            (self.rows, self.values) = (0, 0);
        }
        self.rows += 1;
        self.add_values(1);
    }

    fn add_values(&mut self, count: usize) {
        self.values += count;
        self.max_values = self.max_values.max(self.values);
    }
}

/// Returns one of several numbers that have `width` bits each, at most 32.
pub(super) fn unpack(bytes: &[u8], index: usize, width: usize) -> Option<u32> {
    let start = index * width;
    let bytes = bytes
        .get(start / 8..(start + width).div_ceil(8))
        .filter(|_| width <= 32)?;
    let bits = bytes
        .iter()
        .rfold(0, |bits, byte| (bits << 8) | u64::from(*byte));
    Some(((bits >> (start % 8)) & ((1 << width) - 1)) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_counted_across_runs_and_pages() {
        let mut sizes = BatchSizes::new(2, 1);
        for (runs, num_values, expected) in [
            (&[3, 0b1101_1010][..], 8, Some(5)),
            (&[100, 1], 50, Some(53)),
            (&[6, 0], 3, Some(54)),
            (&[6, 0], 3, Some(2)),
            (&[6, 0], 4, None),
        ] {
            let page = Page::DataPage {
                buf: [&[2, 0, 0, 0][..], runs].concat().into(),
                num_values,
                encoding: Encoding::PLAIN,
                def_level_encoding: Encoding::RLE,
                rep_level_encoding: Encoding::RLE,
                statistics: None,
            };
            assert_eq!(sizes.largest(&page), expected, "{runs:?}");
        }
    }
}
