//! Integers of variable length, as Protobuf, Avro, Thrift and ORC have them.
//!
//! Each byte has seven bits of the number, the lowest first, and a flag that another byte follows.
//! Kafka's messages and records have readers of their own, which refuse what Kafka refuses.

/// The most bytes that a number of 64 bits has.
pub const MAX_VARINT_LENGTH: usize = 10;

const MORE_FOLLOWS: u8 = 0x80;

/// Appends a number.
#[inline]
pub fn write_varint(mut number: u64, bytes: &mut Vec<u8>) {
    while number >= u64::from(MORE_FOLLOWS) {
        bytes.push(number as u8 | MORE_FOLLOWS);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Takes a number from the start of `bytes`. Returns `None` unless it ends within ten bytes.
#[inline]
pub fn split_varint(bytes: &mut &[u8]) -> Option<u64> {
    let last = bytes
        .iter()
        .take(MAX_VARINT_LENGTH)
        .position(|byte| byte & MORE_FOLLOWS == 0)?;
    let encoded = bytes.split_off(..=last)?;

    let append = |number: u64, byte: &u8| (number << 7) | u64::from(byte & !MORE_FOLLOWS);
    Some(encoded.iter().rfold(0, append))
}

/// Maps 0, -1, 1, -2 to 0, 1, 2, 3, so that small negative numbers are short too.
#[inline]
pub fn to_zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)).cast_unsigned()
}

/// Reverses [`to_zigzag`].
#[inline]
pub fn from_zigzag(number: u64) -> i64 {
    (number >> 1).cast_signed() ^ -(number & 1).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_read_only_if_it_is_whole() {
        assert_eq!(split_varint(&mut &[0x96, 0x01][..]), Some(150));

        for number in [0, -1, 64, i64::MIN, i64::MAX] {
            let mut bytes = Vec::new();
            write_varint(to_zigzag(number), &mut bytes);
            assert_eq!(split_varint(&mut &bytes[..]).map(from_zigzag), Some(number));

            bytes.pop();
            assert_eq!(split_varint(&mut &bytes[..]), None);
        }
    }
}
