//! Splits a text into tokens.
use crate::{
    Result,
    error::{error, fail},
};

/// A token of PostgreSQL's dialect.
#[derive(Clone, Debug)]
pub struct Token {
    /// What it is.
    pub kind: TokenKind,
    /// Its content, without quotes and escapes.
    pub text: String,
    /// The offset of its first byte.
    pub start: usize,
    /// The offset after its last byte.
    pub end: usize,
}

/// The class of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// A keyword or a name. Its text is in lower case.
    Word,
    /// A name in double quotes.
    QuotedName,
    /// A string literal.
    String,
    /// A number without a sign.
    Number,
    /// `$1` or the like. Its text is the number.
    Parameter,
    /// An operator. `!=` becomes `<>`.
    Operator,
    /// `::`, or any other character.
    Punctuation,
}

const MAX_TOKENS: usize = 1_000_000;
/// Longer than PostgreSQL's 63 bytes, because the names of topics and fields are.
const MAX_NAME_BYTES: usize = 1000;
const MAX_OPERATOR_BYTES: usize = 63;

/// Returns the tokens of a text, without its comments.
pub fn tokenize(text: &str) -> Result<Vec<Token>> {
    let mut tokens = Vec::<Token>::new();
    let mut end = 0;
    loop {
        let start = end + blank_length(&text[end..]).map_err(|error| error.at(end))?;
        if start == text.len() {
            return Ok(tokens);
        }
        if tokens.len() == MAX_TOKENS {
            fail!(STATEMENT_TOO_COMPLEX @ start, "the statement has more than {MAX_TOKENS} tokens");
        }

        let continues_escapes = text[start..].starts_with('\'')
            && text[end..start].contains('\n')
            && tokens.last().is_some_and(|last| {
                last.kind == TokenKind::String && text[last.start..].starts_with(['e', 'E'])
            });
        let next = if continues_escapes {
            quoted(&text.as_bytes()[start..], 0, true)
        } else {
            token(&text[start..])
        };
        let (kind, content, length) = next.map_err(|error| error.at(start))?;
        if matches!(kind, TokenKind::Word | TokenKind::QuotedName)
            && !(1..=MAX_NAME_BYTES).contains(&content.len())
        {
            fail!(SYNTAX_ERROR @ start, "a name must have 1 to {MAX_NAME_BYTES} bytes");
        }

        end = start + length;
        match tokens.last_mut() {
            // A string can be continued on the next line.
            Some(last)
                if kind == TokenKind::String
                    && last.kind == kind
                    && text[last.end..start].contains('\n') =>
            {
                last.text.push_str(&content);
                last.end = end;
            }
            _ => tokens.push(Token {
                kind,
                text: content,
                start,
                end,
            }),
        }
    }
}

/// The length of the white space and the comments at the start.
fn blank_length(text: &str) -> Result<usize> {
    let mut length = 0;
    let mut depth = 0;
    loop {
        let (step, nesting) = match (&text.as_bytes()[length..], depth) {
            ([b'/', b'*', ..], _) => (2, 1),
            ([b'*', b'/', ..], 1..) => (2, -1),
            ([], 1..) => fail!(SYNTAX_ERROR, "unterminated /* comment"),
            (_, 1..) | ([b' ' | 9..=13, ..], _) => (1, 0),
            (rest @ [b'-', b'-', ..], _) => (span(rest, |byte| !matches!(byte, b'\n' | b'\r')), 0),
            _ => return Ok(length),
        };
        (length, depth) = (length + step, depth + nesting);
    }
}

fn span(bytes: &[u8], belongs: fn(&u8) -> bool) -> usize {
    bytes.iter().take_while(|byte| belongs(byte)).count()
}

fn is_name_byte(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | 128..)
}

/// Returns the kind, the content and the length of the first token.
fn token(text: &str) -> Result<(TokenKind, String, usize)> {
    let bytes = text.as_bytes();
    let (kind, length) = match bytes {
        [b'\'' | b'"', ..] => return quoted(bytes, 0, false),
        [b'e' | b'E' | b'n' | b'N', b'\'', ..] => {
            return quoted(bytes, 1, text.starts_with(['e', 'E']));
        }
        [b'u' | b'U', b'&', b'\'' | b'"', ..] | [b'b' | b'B' | b'x' | b'X', b'\'', ..] => {
            fail!(
                FEATURE_NOT_SUPPORTED,
                "bit strings and U& literals are not supported"
            )
        }
        [b'$', b'0'..=b'9', ..] => {
            let length = 1 + span(&bytes[1..], u8::is_ascii_digit);
            return Ok((TokenKind::Parameter, text[1..length].to_owned(), length));
        }
        [b'$', rest @ ..] if rest.get(span(rest, is_name_byte)) == Some(&b'$') => {
            let (tag, rest) = text.split_at(span(rest, is_name_byte) + 2);
            let Some(length) = rest.find(tag) else {
                fail!(SYNTAX_ERROR, "unterminated dollar-quoted string")
            };
            return Ok((
                TokenKind::String,
                rest[..length].to_owned(),
                length + 2 * tag.len(),
            ));
        }
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => (TokenKind::Number, number_length(bytes)?),
        [first, ..] if is_name_byte(first) => (
            TokenKind::Word,
            span(bytes, |byte| is_name_byte(byte) || *byte == b'$'),
        ),
        [b':', b':', ..] => (TokenKind::Punctuation, 2),
        _ => match operator_length(bytes) {
            0 => (TokenKind::Punctuation, 1),
            length => (TokenKind::Operator, length),
        },
    };

    let content = if &text[..length] == "!=" {
        "<>"
    } else {
        &text[..length]
    };
    Ok((kind, content.to_ascii_lowercase(), length))
}

fn number_length(bytes: &[u8]) -> Result<usize> {
    let digits_end = |start: usize| start + span(&bytes[start..], u8::is_ascii_digit);
    let mut length = digits_end(0);
    if bytes.get(length) == Some(&b'.') {
        length = digits_end(length + 1);
    }
    if let [b'e' | b'E', b'0'..=b'9', ..] | [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] =
        bytes[length..]
    {
        length = digits_end(length + 2);
    }
    if bytes.get(length).is_some_and(is_name_byte) {
        fail!(SYNTAX_ERROR, "trailing junk after numeric literal");
    }
    Ok(length)
}

fn operator_length(bytes: &[u8]) -> usize {
    let continues = |index: &usize| match &bytes[*index..] {
        [] | [b'-', b'-', ..] | [b'/', b'*', ..] => false,
        [byte, ..] => b"+-*/<>=~!@#%^&|`?".contains(byte),
    };
    let mut length = (0..MAX_OPERATOR_BYTES).take_while(continues).count();
    // In `a<-1`, the sign belongs to the number.
    if bytes[..length].iter().all(|byte| b"+-*/<>=".contains(byte)) {
        while length > 1 && matches!(bytes[length - 1], b'+' | b'-') {
            length -= 1;
        }
    }
    length
}

fn quoted(bytes: &[u8], prefix: usize, has_escapes: bool) -> Result<(TokenKind, String, usize)> {
    let quote = bytes[prefix];
    let mut content = Vec::new();
    let mut length = prefix + 1;
    loop {
        length += match &bytes[length..] {
            [] => fail!(
                SYNTAX_ERROR,
                "unterminated quoted {}",
                if quote == b'"' {
                    "identifier"
                } else {
                    "string"
                }
            ),
            [b'\\', rest @ ..] if has_escapes => {
                1 + unescape(rest, &mut content)
                    .ok_or_else(|| error!(SYNTAX_ERROR, "invalid escape in a string"))?
            }
            [first, rest @ ..] if *first == quote && rest.first() != Some(&quote) => break,
            [byte, ..] => {
                content.push(*byte);
                1 + usize::from(*byte == quote)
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

    Ok((
        if quote == b'"' {
            TokenKind::QuotedName
        } else {
            TokenKind::String
        },
        content,
        length + 1,
    ))
}

/// Appends what the escape after a backslash stands for, and returns its length.
fn unescape(bytes: &[u8], out: &mut Vec<u8>) -> Option<usize> {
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
        byte => (
            b"bfnrt"
                .iter()
                .position(|letter| *letter == byte)
                .map_or(byte, |index| b"\x08\x0c\n\r\t"[index])
                .into(),
            1,
        ),
    };
    out.push(byte as u8);
    Some(length)
}
