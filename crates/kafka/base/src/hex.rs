//! Pure: bytes and UUIDs as hexadecimal digits, in lower case.

/// Returns two digits for each byte.
pub fn to_hex(bytes: &[u8]) -> String {
    digits(bytes).map(char::from).collect()
}

/// Appends two digits for each byte.
pub fn write_hex(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend(digits(bytes));
}

fn digits(bytes: &[u8]) -> impl Iterator<Item = u8> {
    let digit = |number: u8| b"0123456789abcdef"[usize::from(number)];
    bytes
        .iter()
        .flat_map(move |byte| [digit(byte >> 4), digit(byte & 15)])
}

/// Reads pairs of digits in either case. Returns `None` for anything else.
pub fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digit = |byte: u8| u8::try_from(char::from(byte).to_digit(16)?).ok();
    let byte = |pair: &[u8]| Some(digit(pair[0])? << 4 | digit(*pair.get(1)?)?);
    text.as_bytes().chunks(2).map(byte).collect()
}

/// Writes 128 bits as a UUID.
pub fn uuid(number: u128) -> String {
    let hex = format!("{number:032x}");
    [
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..],
    ]
    .join("-")
}
