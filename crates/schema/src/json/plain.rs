//! Scans plain JSON, which is printable ASCII without a backslash. It needs no check for UTF-8, and
//! each quote begins or ends a string.

const ONES: u64 = u64::MAX / 0xff;

/// Whether the bytes are plain. There is no early exit, so that the compiler uses vector
/// instructions.
#[inline]
pub(super) fn is_plain(bytes: &[u8]) -> bool {
    let is_other = |byte: u8| (byte.cast_signed() < 0x20) | (byte == b'\\');
    let Some(last) = bytes.last_chunk::<32>() else {
        return !bytes.iter().any(|byte| is_other(*byte));
    };
    let has_other = |part: &[u8]| {
        part.iter()
            .fold(0, |found, byte| found | u8::from(is_other(*byte)))
            != 0
    };
    !has_other(&bytes[..bytes.len() / 32 * 32]) && !has_other(last)
}

/// Splits plain bytes into the content of the string that they begin with, and the rest.
#[inline(always)]
pub(super) fn string(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let [b'"', bytes @ ..] = bytes else {
        return None;
    };
    let (content, rest) = bytes.split_at_checked(next_quote(bytes)?)?;
    Some((content, rest.get(1..)?))
}

#[inline(always)]
fn next_quote(bytes: &[u8]) -> Option<usize> {
    let (words, rest) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let found = (u64::from_le_bytes(*word) ^ (ONES * u64::from(b'"'))).wrapping_sub(ONES)
            & (ONES * 0x80);
        if found != 0 {
            return Some(index * 8 + found.trailing_zeros() as usize / 8);
        }
    }
    Some(words.len() * 8 + rest.iter().position(|byte| *byte == b'"')?)
}

/// Splits plain bytes into the whole number of at most 18 digits that they begin with, and the
/// rest. That may be a fraction.
#[inline(always)]
pub(super) fn integer(bytes: &[u8]) -> Option<(i64, &[u8])> {
    let is_negative = *bytes.first()? == b'-';
    let digits = if is_negative { &bytes[1..] } else { bytes };
    let (mut number, mut length) = digits
        .first_chunk()
        .map_or(Some((0, 0)), |word| leading_digits(*word))?;
    while let Some(digit @ b'0'..=b'9') = digits.get(length) {
        (number, length) = (
            number
                .wrapping_mul(10)
                .wrapping_add(i64::from(digit - b'0')),
            length + 1,
        );
    }

    let is_valid = length == 1 || ((2..=18).contains(&length) && digits[0] != b'0');
    is_valid.then(|| {
        (
            if is_negative { -number } else { number },
            &digits[length..],
        )
    })
}

/// Returns the value and the number of the digits that eight plain bytes begin with, if there are
/// any.
#[inline(always)]
fn leading_digits(bytes: [u8; 8]) -> Option<(i64, usize)> {
    let word = u64::from_le_bytes(bytes) ^ (ONES * u64::from(b'0'));
    let length = (word.wrapping_add(ONES * (0x80 - 10)) & (ONES * 0x80)).trailing_zeros() / 8;
    let digits = word.checked_shl(64 - 8 * length)?;
    // Each step joins neighbours into a number of twice as many digits.
    let pairs = (digits * 10 + (digits >> 8)) & 0x00ff_00ff_00ff_00ff;
    let halves = (pairs * 100 + (pairs >> 16)) & 0x0000_ffff_0000_ffff;
    let number = (halves & 0xffff) * 10_000 + (halves >> 32);
    Some((number.cast_signed(), length as usize))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_of_each_length_are_those_of_the_standard_library() {
        for digits in [
            "99999999999999999999",
            "10203040506070809012",
            "-8765432109876543210",
        ] {
            for length in 0..=digits.len() {
                for rest in ["", "}", ":", "/", ",\"next\":12345678"] {
                    let number = &digits[..length];
                    let rest = rest.as_bytes();
                    let expected = number
                        .parse::<i64>()
                        .ok()
                        .filter(|it| it.abs() < 10_i64.pow(18));
                    assert_eq!(
                        integer(&[number.as_bytes(), rest].concat()),
                        expected.zip(Some(rest)),
                        "{number}"
                    );
                }
            }
        }
        assert_eq!(integer(b"012345678}"), None);
    }

    #[test]
    fn special_bytes_are_found_at_each_position() {
        for length in 1..70 {
            for position in 0..length {
                let mut bytes = vec![b'#'; length];
                for byte in [0, 0x1f, b'\\', 0x80, 0xff, b'"'] {
                    bytes[position] = byte;
                    assert_eq!(is_plain(&bytes), byte == b'"');
                }
                assert_eq!(next_quote(&bytes), Some(position));
            }
        }
    }
}
