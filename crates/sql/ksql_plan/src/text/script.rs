//! Cuts a text into statements without reading them, and puts the values of variables in.
use super::{
    Error,
    lexer::{Kind, Token, tokens},
};
use std::collections::BTreeMap;

/// Maximum length of a statement with variables. One long value can stand in it many times.
const MAX_SUBSTITUTED_BYTES: usize = 16 << 20;

/// A text in pieces that each end with their semicolon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script<'a> {
    /// The complete statements, in order.
    pub statements: Vec<&'a str>,
    /// What stands behind the last semicolon, if that is more than white space and comments.
    pub unfinished: Option<&'a str>,
}

/// Cuts a text at its semicolons. Those in strings, quoted names and comments do not count.
pub fn split(text: &str) -> Script<'_> {
    let mut statements = Vec::new();
    let mut start = 0;
    let mut rest = false;
    let mut offset = 0;
    let mut follows_as = false;
    while let Some(token) = tokens(&text[offset..])
        .next()
        .filter(|it| it.kind != Kind::End)
    {
        let (before, from_token) = text.split_at(offset + token.start);
        let string_length = match token.text {
            "E" | "e" => escape_string_length(from_token),
            "$" if follows_as || !(is_within_name(before) || protects_variable(from_token)) => {
                dollar_string_length(from_token)
            }
            _ => None,
        };
        offset = before.len() + string_length.unwrap_or(token.text.len());
        follows_as = token.is("AS");

        if token.is(";") {
            if rest {
                statements.push(trimmed(&text[start..offset]));
            }
            (start, rest) = (offset, false);
        } else {
            rest = true;
        }
    }

    Script {
        statements,
        unfinished: rest.then(|| trimmed(&text[start..])),
    }
}

/// Editors on Windows begin a file with a byte order mark.
fn trimmed(piece: &str) -> &str {
    piece.trim_matches(|it: char| it.is_whitespace() || it == '\u{feff}')
}

/// Measures PostgreSQL's `E'...'`, in which a backslash protects a quote.
fn escape_string_length(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    bytes.get(1).filter(|it| **it == b'\'')?;

    let mut offset = 2;
    loop {
        match bytes[offset..] {
            [b'\\', _, ..] | [b'\'', b'\'', ..] => offset += 2,
            [b'\'', ..] => return Some(offset + 1),
            [_, ..] => offset += 1,
            [] => return Some(offset),
        }
    }
}

/// Measures PostgreSQL's `$tag$...$tag$`.
fn dollar_string_length(text: &str) -> Option<usize> {
    let body = text[1..].trim_start_matches(is_in_tag).strip_prefix('$')?;
    let quote = &text[..text.len() - body.len()];
    Some(
        body.find(quote)
            .map_or(text.len(), |length| length + 2 * quote.len()),
    )
}

/// PostgreSQL's names can have dollar signs.
fn is_within_name(before: &str) -> bool {
    before.ends_with(|it| is_in_tag(it) || it == '$')
}

/// Whether a text begins with `$${name}`, other than in the array `$${name}$$`.
fn protects_variable(text: &str) -> bool {
    let after_name = text
        .strip_prefix("$${")
        .map(|it| it.trim_start_matches(is_in_tag));
    after_name.is_some_and(|it| it.starts_with('}') && !it.starts_with("}$$"))
}

fn is_in_tag(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Returns the line of a statement's first word, from 1. The statement is a piece that [`split`]
/// has cut from `text`.
pub fn line_of(statement: &str, text: &str) -> usize {
    let start = statement
        .as_ptr()
        .addr()
        .saturating_sub(text.as_ptr().addr());
    let comments = tokens(statement).next().map_or(0, |token| token.start);
    1 + text
        .bytes()
        .take(start + comments)
        .filter(|byte| *byte == b'\n')
        .count()
}

/// Puts values in the place of `${name}`. `$${name}` stands for the text `${name}`.
///
/// A value is text in quotes, or one word, name or number. So it can never become a statement of
/// its own. Variables that nobody has defined stay as they are.
pub fn substitute(text: &str, variables: &BTreeMap<String, String>) -> Result<String, Error> {
    if !text.contains("${") {
        return Ok(text.to_owned());
    }
    let mut result = String::with_capacity(text.len());
    let mut done = 0;
    for token in tokens(text) {
        let replacement = match token.kind {
            Kind::Variable if text[..token.start].ends_with('$') => {
                // The first dollar sign only protects the second.
                result.push_str(&text[done..token.start - 1]);
                done = token.start;
                continue;
            }
            Kind::Variable => match find(&token.text[2..token.text.len() - 1], variables) {
                Some(value) => alone(value, token)?,
                None => continue,
            },
            Kind::String | Kind::QuotedName if token.text.contains("${") => {
                inside(token.text, variables)?
            }
            _ => continue,
        };
        result.push_str(&text[done..token.start]);

        // Two minus signs would begin a comment.
        if result.ends_with('-') && replacement.starts_with('-') {
            result.push(' ');
        }

        result.push_str(&replacement);
        check_length(&result)?;
        done = token.start + token.text.len();
    }

    result.push_str(&text[done..]);
    Ok(result)
}

/// Names of variables may be written in any case.
fn find<'a>(name: &str, variables: &'a BTreeMap<String, String>) -> Option<&'a str> {
    let found = variables
        .iter()
        .find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map(|(_, value)| value.as_str())
}

/// A value that stands outside of quotes. It loses its comments, which would hide the rest of the
/// line.
fn alone(value: &str, variable: Token<'_>) -> Result<String, Error> {
    let found: Vec<Token<'_>> = tokens(value).take(4).collect();
    match found.as_slice() {
        [only, _]
            if only.is_number()
                || matches!(
                    only.kind,
                    Kind::Word | Kind::DigitName | Kind::QuotedName | Kind::String
                ) =>
        {
            return Ok(only.text.to_owned());
        }
        [sign, number, _] if (sign.is("-") || sign.is("+")) && number.is_number() => {
            return Ok([sign.text, number.text].concat());
        }
        _ => {}
    }

    let message = format!(
        "Illegal argument at {}. Identifier names cannot start with '@' and may only contain \
         alphanumeric values and '_'. Got: '{value}'",
        variable.at
    );
    let advice = format!(
        "Write '{}' in quotes to use the value as text.",
        variable.text
    );
    Err(Error {
        at: variable.at,
        ..Error::new(message)
    }
    .hint(Some(advice)))
}

/// A quoted text with the values in it. Its quote is doubled in them.
fn inside(text: &str, variables: &BTreeMap<String, String>) -> Result<String, Error> {
    let quote = &text[..1];
    let mut result = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find("${") {
        let Some(end) = rest[start..].find('}').map(|length| start + length) else {
            break;
        };
        let before = &rest[..start];
        let name = &rest[start + 2..end];
        match find(name, variables) {
            _ if before.ends_with('$') => {
                result.push_str(&before[..start - 1]);
                result.push_str(&rest[start..=end]);
            }
            Some(value) => {
                result.push_str(before);
                result.push_str(&value.replace(quote, &quote.repeat(2)));
            }
            None => result.push_str(&rest[..=end]),
        }

        check_length(&result)?;
        rest = &rest[end + 1..];
    }
    Ok(result + rest)
}

fn check_length(substituted: &str) -> Result<(), Error> {
    if substituted.len() <= MAX_SUBSTITUTED_BYTES {
        return Ok(());
    }
    Err(Error::new(format!(
        "With its variables replaced, the statement has more than {MAX_SUBSTITUTED_BYTES} bytes."
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn cuts(text: &str, statements: &[&str], unfinished: Option<&str>) {
        assert_eq!(
            split(text),
            Script {
                statements: statements.to_vec(),
                unfinished
            }
        );
    }

    #[test]
    fn only_semicolons_between_tokens_end_a_statement() {
        cuts(
            "LIST STREAMS; SELECT ';' FROM `a;b`;",
            &["LIST STREAMS;", "SELECT ';' FROM `a;b`;"],
            None,
        );
        cuts(
            "LIST -- all; of them\n STREAMS;\n-- done;",
            &["LIST -- all; of them\n STREAMS;"],
            None,
        );
        cuts(
            "LIST STREAMS; SELECT 1",
            &["LIST STREAMS;"],
            Some("SELECT 1"),
        );
        cuts(" ;; ", &[], None);
        cuts("SELECT 'a;", &[], Some("SELECT 'a;"));
        cuts("LIST STREAMS; /* a;", &["LIST STREAMS;"], Some("/* a;"));
    }

    #[track_caller]
    fn becomes(text: &str, expected: &str) {
        let variables = [
            ("name", "orders"),
            ("limit", "-5"),
            ("noted", "a -- b"),
            ("who", "it's"),
            ("bad", "x; DROP STREAM x"),
        ];
        let variables = variables
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        let found = substitute(text, &variables).unwrap_or_else(|error| error.message);
        assert!(
            found.starts_with(expected),
            "{text}\ngave    {found}\nand not {expected}"
        );
    }

    #[test]
    fn variables_are_replaced() {
        becomes(
            "SELECT * FROM ${name} WHERE a > ${LIMIT};",
            "SELECT * FROM orders WHERE a > -5;",
        );
        becomes(
            "SELECT 'for ${who}, ${name}' FROM a;",
            "SELECT 'for it''s, orders' FROM a;",
        );
        becomes(
            "SELECT '$${who}', $${name} FROM a;",
            "SELECT '${who}', ${name} FROM a;",
        );
        becomes(
            "SELECT '${unknown}' FROM ${unknown};",
            "SELECT '${unknown}' FROM ${unknown};",
        );
    }

    #[test]
    fn variables_cannot_make_a_statement_arbitrarily_long() {
        let variables = [("a".to_owned(), "a".repeat(1 << 20))].into();
        for text in ["${a} ".repeat(17), format!("'{}'", "${a}".repeat(17))] {
            assert!(
                substitute(&text, &variables)
                    .unwrap_err()
                    .message
                    .contains("more than 16777216 bytes")
            );
        }
    }

    #[test]
    fn a_value_hides_no_clause_in_a_comment() {
        becomes(
            "SELECT * FROM ${noted} WHERE b;",
            "SELECT * FROM a WHERE b;",
        );
        becomes("SELECT a-${limit} FROM b;", "SELECT a- -5 FROM b;");
    }

    #[test]
    fn a_value_is_never_a_statement() {
        becomes(
            "DROP STREAM ${bad};",
            "Illegal argument at Line: 1, Col: 13.",
        );
        becomes(
            "SELECT '${bad}' FROM a;",
            "SELECT 'x; DROP STREAM x' FROM a;",
        );
    }
}
