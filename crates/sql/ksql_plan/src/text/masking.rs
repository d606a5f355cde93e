//! Shows a statement without the places where a secret can be.
use super::lexer::{Kind, tokens};

/// Returns a statement with `?` in place of each string and number, in one line and without
/// comments.
pub fn without_literals(text: &str) -> String {
    let mut masked = String::new();
    let mut end = 0;
    for token in tokens(text) {
        let shown = match token.kind {
            Kind::Word | Kind::DigitName | Kind::QuotedName | Kind::Variable | Kind::Symbol => {
                token.text
            }
            Kind::String | Kind::Integer | Kind::Decimal | Kind::Float => "?",
            Kind::Unclosed | Kind::Unrecognized | Kind::End => break,
        };
        if token.start > end && !masked.is_empty() {
            masked.push(' ');
        }
        masked.push_str(shown);
        end = token.start + token.text.len();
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
                "-- a\nINSERT INTO `s`\r\n VALUES (1, 'it''s', /* b */ -2.5e3);",
                "INSERT INTO `s` VALUES (?, ?, -?);",
            ),
            (
                "CREATE SINK CONNECTOR c WITH (\"password\"='x', pin=1234);",
                "CREATE SINK CONNECTOR c WITH (\"password\"=?, pin=?);",
            ),
            ("LIST TOPICS /* secret", "LIST TOPICS"),
            ("DROP STREAM ${name};", "DROP STREAM ${name};"),
            ("ALTER SYSTEM 'a'='secret", "ALTER SYSTEM ?="),
        ] {
            assert_eq!(without_literals(text), expected);
        }
    }
}
