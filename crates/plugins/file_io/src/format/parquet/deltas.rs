//! Pure: checks the counts in the delta encodings of byte arrays. The library allocates by them,
//! and a failed allocation ends the process.

use super::levels::unpack;
use crate::format::{from_zigzag, split_varint};
use parquet::{basic::Encoding, column::page::Page};

/// Returns what the lengths of a page take in memory, and the prefixes that a batch of its values
/// repeats. `None` if a list of lengths has more entries than the page has values.
pub(super) fn decoded_size(page: &Page, level_kinds: usize, batch_values: usize) -> Option<usize> {
    let has_prefixes = page.encoding() == Encoding::DELTA_BYTE_ARRAY;
    if !has_prefixes && page.encoding() != Encoding::DELTA_LENGTH_BYTE_ARRAY {
        return Some(0);
    }
    let mut rest = values(page, level_kinds)?;
    if rest.is_empty() {
        return Some(0);
    }
    let first = Header::read(&mut rest, page)?;
    if !has_prefixes {
        return Some(first.count * size_of::<i32>());
    }
    let (sum, max) = first.sum_and_max(&mut rest)?;
    let lengths = first.count + Header::read(&mut rest, page)?.count;
    Some(lengths * size_of::<i32>() + sum.min(max.saturating_mul(batch_values)))
}

/// Returns what follows the levels. In the first version of pages, each kind of them begins with
/// its length.
fn values(page: &Page, level_kinds: usize) -> Option<&[u8]> {
    if let Page::DataPageV2 {
        buf,
        def_levels_byte_len,
        rep_levels_byte_len,
        ..
    } = page
    {
        return buf.get(*def_levels_byte_len as usize + *rep_levels_byte_len as usize..);
    }
    (0..level_kinds).try_fold(&page.buffer()[..], |rest, _| {
        let (length, rest) = rest.split_first_chunk()?;
        rest.get(u32::from_le_bytes(*length) as usize..)
    })
}

struct Header {
    miniblocks: usize,
    miniblock_size: usize,
    count: usize,
    first: u32,
}

impl Header {
    fn read(rest: &mut &[u8], page: &Page) -> Option<Self> {
        let mut number = || split_varint(rest).map(|it| it as usize);
        let [block_size, miniblocks, count, first] = [number()?, number()?, number()?, number()?];
        let miniblock_size = block_size.checked_div(miniblocks)?;
        let first = from_zigzag(first as u64) as u32;
        (count <= page.num_values() as usize).then_some(Self {
            miniblocks,
            miniblock_size,
            count,
            first,
        })
    }

    /// A block has its minimum, the bit width of each miniblock, and the miniblocks that are in
    /// use.
    fn sum_and_max(&self, rest: &mut &[u8]) -> Option<(usize, usize)> {
        let mut left = self.count.saturating_sub(1);
        let mut value = self.first;
        let mut sum = value as usize;
        let mut max = value as usize;
        while left > 0 {
            let min_delta = from_zigzag(split_varint(rest)?) as u32;
            for width in rest.split_off(..self.miniblocks)? {
                let width = usize::from(*width);
                let count = left.min(self.miniblock_size);
                if count == 0 {
                    break;
                }
                let deltas = rest.split_off(..self.miniblock_size.checked_mul(width)? / 8)?;
                for index in 0..count {
                    value = value
                        .wrapping_add(min_delta)
                        .wrapping_add(unpack(deltas, index, width)?);
                    (sum, max) = (sum + value as usize, max.max(value as usize));
                }
                left -= count;
            }
        }
        Some((sum, max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_no_more_lengths_than_values() {
        let lengths = |count: u8| [0x80, 1, 4, count, 0, 20, 1, 9, 9, 9, 2, 0, 0, 0];
        for (prefixes, suffixes, expected) in
            [(3, 3, Some(6 * 4 + 10 + 21)), (4, 3, None), (3, 4, None)]
        {
            let page = Page::DataPage {
                buf: [
                    &[2, 0, 0, 0, 6, 1][..],
                    &lengths(prefixes),
                    &lengths(suffixes),
                ]
                .concat()
                .into(),
                num_values: 3,
                encoding: Encoding::DELTA_BYTE_ARRAY,
                def_level_encoding: Encoding::RLE,
                rep_level_encoding: Encoding::RLE,
                statistics: None,
            };
            assert_eq!(decoded_size(&page, 1, 256), expected);
        }
    }
}
