//! Splits a text into tokens.
mod quoted;

use crate::{Result, error::fail};
use quoted::{Backslash, quoted};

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

/// A token without its position.
struct Lexeme {
    kind: TokenKind,
    content: String,
    /// Its length in the text, with quotes and escapes.
    length: usize,
}

const MAX_TOKENS: usize = 1_000_000;
/// Longer than PostgreSQL's 63 bytes, because the names of topics and fields are.
const MAX_NAME_BYTES: usize = 1000;
const MAX_OPERATOR_BYTES: usize = 63;

/// Whether two texts differ only in spaces, comments and the case of words.
pub fn is_same_sql(one: &str, other: &str) -> bool {
    let tokens = |text| -> Option<Vec<(TokenKind, String)>> {
        Some(
            tokenize(text)
                .ok()?
                .into_iter()
                .map(|it| (it.kind, it.text))
                .collect(),
        )
    };
    tokens(one).is_some_and(|one| Some(one) == tokens(other))
}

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

        // The continuation of an `E'...'` string on the next line has escapes too.
        let continues_escapes = text[start..].starts_with('\'')
            && text[end..start].contains('\n')
            && tokens.last().is_some_and(|last| {
                last.kind == TokenKind::String && text[last.start..].starts_with(['e', 'E'])
            });
        let next = if continues_escapes {
            quoted(&text.as_bytes()[start..], 0, Backslash::Escape)
        } else {
            token(&text[start..])
        };

        let Lexeme {
            kind,
            content,
            length,
        } = next.map_err(|error| error.at(start))?;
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
    // Block comments nest.
    let mut depth = 0;

    loop {
        match &text.as_bytes()[length..] {
            [b'/', b'*', ..] => {
                depth += 1;
                length += 2;
            }
            [b'*', b'/', ..] if depth > 0 => {
                depth -= 1;
                length += 2;
            }
            [] if depth > 0 => fail!(SYNTAX_ERROR, "unterminated /* comment"),
            _ if depth > 0 => length += 1,
            [b' ' | b'\t'..=b'\r', ..] => length += 1,
            rest @ [b'-', b'-', ..] => {
                length += count_leading(rest, |byte| !matches!(byte, b'\n' | b'\r'));
            }
            _ => return Ok(length),
        }
    }
}

fn count_leading(bytes: &[u8], belongs: fn(&u8) -> bool) -> usize {
    bytes.iter().take_while(|byte| belongs(byte)).count()
}

fn is_name_byte(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | 128..)
}

/// Reads the token at the start of a text.
fn token(text: &str) -> Result<Lexeme> {
    let bytes = text.as_bytes();
    let (kind, length) = match bytes {
        [b'\'' | b'"', ..] => return quoted(bytes, 0, Backslash::Literal),
        [b'e' | b'E', b'\'', ..] => return quoted(bytes, 1, Backslash::Escape),
        [b'n' | b'N', b'\'', ..] => return quoted(bytes, 1, Backslash::Literal),
        [b'u' | b'U', b'&', b'\'' | b'"', ..] | [b'b' | b'B' | b'x' | b'X', b'\'', ..] => {
            fail!(
                FEATURE_NOT_SUPPORTED,
                "bit strings and U& literals are not supported"
            )
        }
        [b'$', b'0'..=b'9', ..] => {
            let length = 1 + count_leading(&bytes[1..], u8::is_ascii_digit);
            return Ok(Lexeme {
                kind: TokenKind::Parameter,
                content: text[1..length].to_owned(),
                length,
            });
        }

        // A string between two equal tags, such as `$x$it's$x$`.
        [b'$', rest @ ..] if rest.get(count_leading(rest, is_name_byte)) == Some(&b'$') => {
            let (tag, rest) = text.split_at(count_leading(rest, is_name_byte) + 2);
            let Some(length) = rest.find(tag) else {
                fail!(SYNTAX_ERROR, "unterminated dollar-quoted string")
            };
            return Ok(Lexeme {
                kind: TokenKind::String,
                content: rest[..length].to_owned(),
                length: length + 2 * tag.len(),
            });
        }
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => (TokenKind::Number, number_length(bytes)?),
        [first, ..] if is_name_byte(first) => (
            TokenKind::Word,
            count_leading(bytes, |byte| is_name_byte(byte) || *byte == b'$'),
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
    Ok(Lexeme {
        kind,
        content: content.to_ascii_lowercase(),
        length,
    })
}

fn number_length(bytes: &[u8]) -> Result<usize> {
    let digits_end = |start: usize| start + count_leading(&bytes[start..], u8::is_ascii_digit);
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

/// Returns the length of the operator at the start, or 0. A comment ends an operator.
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
