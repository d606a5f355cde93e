//! Reads string literals and quoted names.
use super::{Lexeme, TokenKind};
use crate::{
    Result,
    error::{error, fail},
};

/// What a backslash means between the quotes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Backslash {
    Literal,
    /// As in `E'a\n'`.
    Escape,
}

/// Reads a token whose opening quote comes after `prefix` bytes. A doubled quote stands for itself.
pub(super) fn quoted(bytes: &[u8], prefix: usize, backslash: Backslash) -> Result<Lexeme> {
    let quote = bytes[prefix];
    let (kind, noun) = match quote {
        b'"' => (TokenKind::QuotedName, "identifier"),
        _ => (TokenKind::String, "string"),
    };

    let mut content = Vec::new();
    let mut length = prefix + 1;
    loop {
        length += match &bytes[length..] {
            [] => fail!(SYNTAX_ERROR, "unterminated quoted {noun}"),
            [b'\\', rest @ ..] if backslash == Backslash::Escape => {
                1 + unescape(rest, &mut content)
                    .ok_or_else(|| error!(SYNTAX_ERROR, "invalid escape in a string"))?
            }
            [first, rest @ ..] if *first == quote && rest.first() != Some(&quote) => break,
            [byte, ..] => {
                content.push(*byte);
                if *byte == quote { 2 } else { 1 }
            }
        };
    }

    let Some(content) = String::from_utf8(content)
        .ok()
        .filter(|content| !content.contains('\0'))
    else {
        fail!(
            CHARACTER_NOT_IN_REPERTOIRE,
            "invalid byte sequence for encoding \"UTF8\""
        )
    };

    Ok(Lexeme {
        kind,
        content,
        length: length + 1,
    })
}

/// Appends what the escape after a backslash stands for, and returns its length.
fn unescape(bytes: &[u8], out: &mut Vec<u8>) -> Option<usize> {
    // Returns the value of the digits from `start` on, and where they end.
    let number = |start: usize, max_digits: usize, radix: u32| {
        let digits = bytes[start..]
            .iter()
            .take(max_digits)
            .map_while(|byte| char::from(*byte).to_digit(radix));
        digits.fold((0, start), |(number, length), digit| {
            (number * radix + digit, length + 1)
        })
    };

    let (byte, length) = match *bytes.first()? {
        letter @ (b'u' | b'U') => {
            let digits = if letter == b'u' { 4 } else { 8 };
            let (code, length) = number(1, digits, 16);
            out.extend_from_slice(char::from_u32(code)?.encode_utf8(&mut [0; 4]).as_bytes());
            return (length > digits).then_some(length);
        }
        b'x' if bytes.get(1).is_some_and(u8::is_ascii_hexdigit) => number(1, 2, 16),
        b'0'..=b'7' => number(0, 3, 8),
        b'b' => (0x08, 1),
        b'f' => (0x0c, 1),
        b'n' => (b'\n'.into(), 1),
        b'r' => (b'\r'.into(), 1),
        b't' => (b'\t'.into(), 1),
        byte => (byte.into(), 1),
    };
    out.push(byte as u8);
    Some(length)
}
