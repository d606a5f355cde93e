//! Sorts the entries of a block by sorting integers, which needs neither a branch nor a look at an
//! entry for each comparison.
//!
//! From its top, such a word has a piece of the key, the length of the key from there on, and the
//! index of the entry. Entries that tie are sorted again by their next pieces.
use super::entry::{Block, Entry};

const PIECE_BYTES: usize = 11;
/// Stands for the length of each key that goes on after its piece.
const CONTINUES: usize = PIECE_BYTES + 1;
const INDEX_BITS: u32 = u32::BITS;
const PIECE_MASK: u128 = u128::MAX << (INDEX_BITS + u8::BITS);

/// The memory that [`in_order`] takes for each entry.
pub(super) const WORD_BYTES: usize = size_of::<u128>();

/// Returns the entries of a block in the order of their keys. Equal ones keep their order.
pub(super) fn in_order(block: &Block) -> impl Iterator<Item = Entry<'_>> {
    let count = u32::try_from(block.count()).expect("a buffer has fewer than 2^32 entries");
    let mut words: Vec<u128> = (0..count).map(u128::from).collect();

    // Each range has entries that are equal in so many bytes.
    let mut unsorted = vec![(0..words.len(), 0)];
    while let Some((range, depth)) = unsorted.pop() {
        let mut start = range.start;
        let words = &mut words[range];
        for word in &mut *words {
            let index = index_of(*word);
            *word = word_of(&block.entry(index).key[depth..], index);
        }
        words.sort_unstable();

        for ties in words.chunk_by(|left, right| left >> INDEX_BITS == right >> INDEX_BITS) {
            if ties.len() > 1 && length_of(ties[0]) == CONTINUES {
                unsorted.push((start..start + ties.len(), depth + PIECE_BYTES));
            }
            start += ties.len();
        }
    }
    words.into_iter().map(|word| block.entry(index_of(word)))
}

/// Returns the first 16 bytes of a key, filled up with zeros.
#[inline]
pub(super) fn prefix(key: &[u8]) -> u128 {
    if let Some(bytes) = key.first_chunk() {
        return u128::from_be_bytes(*bytes);
    }

    // Two reads that overlap are faster than a copy of unknown length.
    let missing_bits = u128::BITS - u8::BITS * key.len() as u32;
    if let (Some(first), Some(last)) = (key.first_chunk(), key.last_chunk()) {
        let first = u128::from(u64::from_be_bytes(*first));
        let last = u128::from(u64::from_be_bytes(*last));
        return (first << u64::BITS) | (last << missing_bits);
    }

    let number = key.iter().fold(0_u64, |number, byte| {
        (number << u8::BITS) | u64::from(*byte)
    });
    u128::from(number).unbounded_shl(missing_bits)
}

fn word_of(rest_of_key: &[u8], index: usize) -> u128 {
    let length = rest_of_key.len().min(CONTINUES) as u128;
    (prefix(rest_of_key) & PIECE_MASK) | (length << INDEX_BITS) | index as u128
}

fn length_of(word: u128) -> usize {
    usize::from((word >> INDEX_BITS) as u8)
}

fn index_of(word: u128) -> usize {
    word as u32 as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equals_a_stable_sort_wherever_keys_differ_or_end() {
        let mut keys = Vec::new();
        for length in (0..40).rev() {
            keys.push(vec![0_u8; length]);
            for position in 0..length {
                for byte in [255, 0, 1, 255] {
                    let mut key = vec![0; length];
                    key[position] = byte;
                    keys.push(key);
                }
            }
        }

        let mut block = Block::default();
        let mut expected = Vec::new();
        for (number, key) in keys.into_iter().enumerate() {
            let row = number.to_be_bytes().to_vec();
            block.push(Entry {
                key: &key,
                row: &row,
            });
            expected.push((key, row));
        }
        expected.sort();

        let sorted = in_order(&block).map(|entry| (entry.key.to_vec(), entry.row.to_vec()));
        assert_eq!(sorted.collect::<Vec<_>>(), expected);
        assert!(expected.is_sorted_by_key(|(key, _)| prefix(key)));
    }
}
