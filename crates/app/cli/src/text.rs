//! Converts between bytes and the notations for them on command lines.

use base64::{
    Engine, alphabet,
    engine::{
        DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig,
        general_purpose::{STANDARD, STANDARD_NO_PAD},
    },
};
use core::fmt::NumBuffer;

/// Takes what other programs write: padding is optional, and unused bits may be set.
const LENIENT_BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Reads the escapes of kcat and rpk: `\n`, `\r`, `\t`, `\0`, `\\`, `\xNN`.
pub(crate) fn unescape(text: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        bytes.extend_from_slice(&rest.as_bytes()[..at]);
        let (byte, length) = escape(&rest[at..])?;
        bytes.push(byte);
        rest = &rest[at + length..];
    }
    bytes.extend_from_slice(rest.as_bytes());
    Ok(bytes)
}

/// Returns the byte for the escape at the front of `text`, and the length of the escape.
pub(crate) fn escape(text: &str) -> Result<(u8, usize), String> {
    let byte = match text.as_bytes().get(1) {
        Some(b'n') => b'\n',
        Some(b'r') => b'\r',
        Some(b't') => b'\t',
        Some(b'0') => 0,
        Some(b'\\') => b'\\',
        Some(b'x') => {
            let digits = text.get(2..4).unwrap_or_default();
            let byte = u8::from_str_radix(digits, 16)
                .ok()
                .filter(|_| !digits.starts_with('+'));
            return byte
                .map(|byte| (byte, 4))
                .ok_or_else(|| "expected two hex digits after `\\x`".to_owned());
        }
        Some(_) => {
            let escaped = text.chars().nth(1).unwrap_or_default();
            return Err(format!(
                "`\\{escaped}` is not an escape; use \\n, \\r, \\t, \\0, \\\\ or \\xNN"
            ));
        }
        None => {
            return Err(
                "the text ends with a single `\\`; write `\\\\` for a backslash".to_owned(),
            );
        }
    };
    Ok((byte, 2))
}

/// Reads a delimiter of records, or of key and value. It must not be empty.
pub(crate) fn delimiter(text: &str) -> Result<Vec<u8>, String> {
    match unescape(text)? {
        empty if empty.is_empty() => {
            Err("the delimiter is empty; give at least one character".to_owned())
        }
        delimiter => Ok(delimiter),
    }
}

pub(crate) fn from_hex(text: &[u8]) -> Option<Vec<u8>> {
    base::hex::from_hex(str::from_utf8(text).ok()?)
}

/// Writes base64 in the usual alphabet, with or without padding.
pub(crate) fn base64(out: &mut Vec<u8>, bytes: &[u8], padded: bool) {
    let engine = if padded { &STANDARD } else { &STANDARD_NO_PAD };
    out.extend_from_slice(engine.encode(bytes).as_bytes());
}

/// Reads base64 in the usual or the URL-safe alphabet, with or without padding. Returns `None` for
/// anything else.
pub(crate) fn from_base64(text: &[u8]) -> Option<Vec<u8>> {
    let is_cut_off = text.ends_with(b"=") && !text.len().is_multiple_of(4);
    if is_cut_off {
        return None;
    }

    let in_usual_alphabet = text.iter().map(|byte| match byte {
        b'-' => b'+',
        b'_' => b'/',
        other => *other,
    });
    LENIENT_BASE64
        .decode(Vec::from_iter(in_usual_alphabet))
        .ok()
}

/// Breaks the text between words into lines of at most `width` characters. A longer word has a line
/// of its own.
pub(crate) fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Writes decimal digits. This is faster than `fmt`.
pub(crate) fn decimal(out: &mut Vec<u8>, number: i64) {
    out.extend_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes());
}

/// Reads `KEY=VALUE`, as `--config` and `--override` take it.
pub(crate) fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => {
            Ok((key.trim().to_owned(), value.to_owned()))
        }
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_are_read_or_refused() {
        for (text, expected) in [
            ("", Some(&b""[..])),
            ("a", Some(b"a")),
            ("\\t", Some(b"\t")),
            ("=>\\n\\r\\\\", Some(b"=>\n\r\\")),
            ("\\x00\\xfFü", Some(b"\0\xff\xc3\xbc")),
            ("\\", None),
            ("\\x4", None),
            ("\\x+4", None),
            ("\\ü", None),
            ("\\q", None),
        ] {
            assert_eq!(unescape(text).ok().as_deref(), expected, "{text}");
        }
        assert!(delimiter("").is_err());
    }

    #[test]
    fn base64_goes_both_ways() {
        for (bytes, text) in [
            ("", ""),
            ("f", "Zg=="),
            ("fo", "Zm8="),
            ("foo", "Zm9v"),
            ("foobar", "Zm9vYmFy"),
        ] {
            let mut out = Vec::new();
            base64(&mut out, bytes.as_bytes(), true);
            assert_eq!(out, text.as_bytes());
            for read in [text, text.trim_end_matches('=')] {
                assert_eq!(
                    from_base64(read.as_bytes()).as_deref(),
                    Some(bytes.as_bytes()),
                    "{read}"
                );
            }
        }

        assert_eq!(from_base64(b"-/_+Zh").unwrap(), b"\xfb\xff\xfef");
        for wrong in ["Z", "Zg=", "Zg===", "Z g=", "====", "Zm9v=", "Zm9v===="] {
            assert_eq!(from_base64(wrong.as_bytes()), None, "{wrong}");
        }
    }

    #[test]
    fn hex_goes_both_ways() {
        let mut out = Vec::new();
        base::hex::write_hex(b"\0\xffa", &mut out);
        assert_eq!(out, b"00ff61");
        assert_eq!(from_hex(b"00fF61").as_deref(), Some(&b"\0\xffa"[..]));
        for wrong in [&b"0"[..], b"0g", b"+1"] {
            assert_eq!(from_hex(wrong), None);
        }
    }

    #[test]
    fn words_fill_lines() {
        for (text, width, expected) in [
            ("", 5, &[][..]),
            ("a b c", 3, &["a b", "c"]),
            ("a b c", usize::MAX, &["a b c"]),
            ("longer a\nb", 4, &["longer", "a b"]),
            ("ü ü ü", 5, &["ü ü ü"]),
        ] {
            assert_eq!(wrapped(text, width), expected, "{text}");
        }
    }

    #[test]
    fn decimals_are_those_of_fmt() {
        for number in [0, 7, -1, 42, i64::MAX, i64::MIN, 1_700_000_000_123] {
            let mut out = Vec::new();
            decimal(&mut out, number);
            assert_eq!(out, number.to_string().as_bytes());
        }
    }
}
