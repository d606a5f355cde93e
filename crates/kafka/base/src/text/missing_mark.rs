//! Refuses UTF-16 and UTF-32 that neither a byte order mark nor the setting names.
//!
//! Such text is often valid UTF-8 with many zero bytes, and valid in the other byte order too. So
//! a decoder would accept it, and give garbage. What is found here only ever causes an error.

use super::{Charset, Problem};

/// So many characters at the start must be ASCII, unless the line feeds tell.
const FIRST_CHARACTERS: usize = 8;

/// Fails if the first bytes of an input have the zero bytes of another character set.
pub(super) fn check(charset: Charset, head: &[u8]) -> Result<(), Problem> {
    match head {
        [1..=255, 0, 0, 0, 1..=255, 0, 0, 0, ..] => {
            return Err(Problem::Utf32WithoutMark("UTF-32LE"));
        }
        [0, 0, 0, 1..=255, 0, 0, 0, 1..=255, ..] => {
            return Err(Problem::Utf32WithoutMark("UTF-32BE"));
        }
        _ if !head.contains(&0) => return Ok(()),
        _ => {}
    }

    let found = if looks_like_utf16(head, u16::from_le_bytes) {
        Charset::UTF_16LE.form
    } else if looks_like_utf16(head, u16::from_be_bytes) {
        Charset::UTF_16BE.form
    } else {
        return Ok(());
    };

    if found == charset.form {
        return Ok(());
    }
    Err(Problem::MissingMark(Charset {
        form: found,
        ..charset
    }))
}

fn looks_like_utf16(head: &[u8], to_unit: fn([u8; 2]) -> u16) -> bool {
    let units: Vec<u16> = head.as_chunks().0.iter().copied().map(to_unit).collect();
    // A log that was truncated under its writer, or lost power, has a run of zeros.
    if units.len() < 2 || units.contains(&0) {
        return false;
    }

    let mut first = units.iter().take(FIRST_CHARACTERS);
    let line_feed_bytes = head.iter().filter(|byte| **byte == b'\n').count();
    let line_feed_units = units.iter().filter(|unit| **unit == 0x0a).count();
    first.all(|unit| *unit < 0x80) || 2 * line_feed_units > line_feed_bytes
}
