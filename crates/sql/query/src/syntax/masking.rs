//! Shows a statement without the places where a secret can be.
use super::lexer::{TokenKind, tokenize};

/// Returns a statement with `?` in place of each string and number, in one line and without
/// comments. It ends before the first token that cannot be read.
pub fn without_literals(text: &str) -> String {
    let tokens = tokenize(text).or_else(|error| {
        let readable = error.offset().and_then(|offset| text.get(..offset));
        tokenize(readable.unwrap_or_default())
    });

    let mut masked = String::new();
    let mut end = 0;
    for token in tokens.unwrap_or_default() {
        let shown = match token.kind {
            TokenKind::String | TokenKind::Number => "?",
            // ksqlDB quotes names so. An apostrophe in one would turn later strings inside out.
            TokenKind::Operator | TokenKind::Punctuation if token.text.contains('`') => break,
            _ => &text[token.start..token.end],
        };
        if token.start > end && !masked.is_empty() {
            masked.push(' ');
        }
        masked.push_str(shown);
        end = token.end;
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_value_and_no_comment_is_left() {
        for (text, expected) in [
            (
                "-- a\nINSERT INTO \"T\"\r\n VALUES ($1, 'it''s', /* b */ -2.5e3);",
                "INSERT INTO \"T\" VALUES ($1, ?, -?);",
            ),
            (r"SELECT E'a\'b', $x$secret$x$", "SELECT ?, ?"),
            ("SHOW SINKS /* secret", "SHOW SINKS"),
            ("SET password = 'secret", "SET password ="),
            ("DROP STREAM `it's` 'secret'", "DROP STREAM"),
        ] {
            assert_eq!(without_literals(text), expected);
        }
    }
}
