//! Pure: decompresses one block of LZO1X.
//!
//! An instruction copies earlier output, and then up to three literals. What the codes below 16
//! mean depends on the number of literals before them.

/// Returns `None` if the block is damaged, or larger than `max_size`.
pub(super) fn decompress(packed: &[u8], max_size: usize) -> Option<Vec<u8>> {
    let (mut block, mut out) = (Block(packed), Vec::new());
    let mut literals = if *packed.first()? > 17 {
        block.byte()? - 17
    } else {
        0
    };

    loop {
        out.extend_from_slice(block.0.split_off(..literals)?);
        let code = block.byte()?;
        let (length, distance, trailer) = match (code, literals) {
            (0..16, 0) => {
                literals = block.length(code, 15)? + 3;
                continue;
            }
            (0..16, 1..4) => (2, (block.byte()? << 2) + (code >> 2) + 1, code),
            (0..16, _) => (3, (block.byte()? << 2) + (code >> 2) + 2049, code),
            (16..32, _) => {
                let length = block.length(code, 7)? + 2;
                let word = block.word()?;
                match ((code & 8) << 11) + (word >> 2) {
                    0 => return (block.0.is_empty() && out.len() <= max_size).then_some(out),
                    distance => (length, distance + 16_384, word),
                }
            }
            (32..64, _) => {
                let length = block.length(code, 31)? + 2;
                let word = block.word()?;
                (length, (word >> 2) + 1, word)
            }
            _ => (
                (code >> 5) + 1,
                (block.byte()? << 3) + ((code >> 2) & 7) + 1,
                code,
            ),
        };

        let start = out.len().checked_sub(distance)?;
        let end = out.len() + length;
        if end > max_size {
            return None;
        }
        while out.len() < end {
            out.extend_from_within(start..out.len().min(start + end - out.len()));
        }
        literals = trailer & 3;
    }
}

struct Block<'a>(&'a [u8]);

impl Block<'_> {
    fn byte(&mut self) -> Option<usize> {
        self.0.split_off_first().map(|byte| usize::from(*byte))
    }

    fn word(&mut self) -> Option<usize> {
        Some(self.byte()? | (self.byte()? << 8))
    }

    /// Reads a length that has the bits of `mask` in its code, and goes on behind it if they are
    /// zero.
    fn length(&mut self, code: usize, mask: usize) -> Option<usize> {
        if code & mask != 0 {
            return Some(code & mask);
        }
        let zeros = self.0.iter().position(|byte| *byte != 0)?;
        self.0 = &self.0[zeros..];
        Some(mask + 255 * zeros + self.byte()?)
    }
}
