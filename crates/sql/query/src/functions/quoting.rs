//! Functions that write or read parts of SQL.
use super::{
    Call, Entries,
    adapter::{Typed, Variadic, called_on_null, strict},
};
use crate::{Result, TokenKind, Value, error::fail, quote_identifier, tokenize};

pub(super) const FUNCTIONS: Entries = &[
    ("format(text, any...?) text", called_on_null!(format)),
    ("quote_ident(text) text", strict!(quote_identifier)),
    ("quote_literal(any) text", strict!(quote_value)),
    ("quote_nullable(any) text", called_on_null!(quote_value)),
    ("parse_ident(text) text[]", strict!(parse_ident)),
    ("pg_typeof(any) regtype", called_on_null!(type_of)),
];

fn quote_literal(text: &str) -> String {
    let prefix = if text.contains('\\') { "E" } else { "" };
    let escaped = text.replace('\\', "\\\\").replace('\'', "''");
    format!("{prefix}'{escaped}'")
}

fn quote_value(call: &Call<'_>, argument: Typed<'_>) -> Result<String> {
    match call.cast_to_text(argument)? {
        Value::Null => Ok("NULL".to_owned()),
        text => Ok(quote_literal(text.as_str())),
    }
}

/// Splits a qualified name such as `public."Orders"` into its parts.
fn parse_ident(text: &str) -> Result<Vec<Value>> {
    let tokens = tokenize(text).unwrap_or_default();
    let names = || tokens.iter().step_by(2);
    let mut separators = tokens.iter().skip(1).step_by(2);

    let is_valid = !tokens.len().is_multiple_of(2)
        && names().all(|token| matches!(token.kind, TokenKind::Word | TokenKind::QuotedName))
        && separators.all(|token| token.text == ".");
    if !is_valid {
        fail!(
            INVALID_PARAMETER_VALUE,
            "string is not a valid identifier: \"{text}\""
        );
    }

    Ok(names().map(|token| Value::text(&token.text)).collect())
}

fn type_of(argument: Typed<'_>) -> Value {
    Value::object(argument.kind.oid(), &argument.kind.to_string())
}

/// Fills in a template whose specifiers have the form `%[position$][-][width]type`.
fn format(
    call: &Call<'_>,
    template: Option<&str>,
    arguments: Variadic<'_>,
) -> Result<Option<String>> {
    let Some(mut rest) = template else {
        return Ok(None);
    };
    let mut out = String::new();
    // The position of the argument that was used last, counted from 1.
    let mut position: usize = 0;

    while let Some((literal, specifier)) = rest.split_once('%') {
        out.push_str(literal);

        let from_type = specifier.trim_start_matches(|next| matches!(next, '0'..='9' | '$' | '-'));
        let options = &specifier[..specifier.len() - from_type.len()];
        let (given_position, width) = options.split_once('$').unwrap_or(("", options));
        let (letter, after) = from_type.split_at(from_type.ceil_char_boundary(1));

        let text = if letter == "%" {
            "%".to_owned()
        } else {
            position = given_position.parse().unwrap_or(position + 1);
            if !(1..=arguments.values.len()).contains(&position) {
                fail!(INVALID_PARAMETER_VALUE, "too few arguments for format()");
            }
            format_argument(call, letter, arguments.at(position - 1))?
        };

        call.append(&mut out, &pad(call, text, width)?)?;
        rest = after;
    }

    Ok(Some(out + rest))
}

/// Writes an argument as a plain string (`s`), an identifier (`I`) or a literal (`L`).
fn format_argument(call: &Call<'_>, letter: &str, argument: Typed<'_>) -> Result<String> {
    Ok(match (letter, argument.value) {
        ("s", _) => call.output(argument),
        ("I", Value::Null) => fail!(
            NULL_VALUE_NOT_ALLOWED,
            "null values cannot be formatted as an SQL identifier"
        ),
        ("I", _) => quote_identifier(&call.output(argument)),
        ("L", Value::Null) => "NULL".to_owned(),
        ("L", _) => quote_literal(&call.output(argument)),
        _ => fail!(
            INVALID_PARAMETER_VALUE,
            "unrecognized format() type specifier \"{letter}\""
        ),
    })
}

/// Pads a text with spaces on the left, or on the right if the width has a minus sign.
fn pad(call: &Call<'_>, text: String, width: &str) -> Result<String> {
    let min_length: usize = width.trim_start_matches('-').parse().unwrap_or(0);
    let missing = min_length.saturating_sub(text.chars().count());
    call.check_size(missing)?;

    let spaces = " ".repeat(missing);
    if width.starts_with('-') {
        Ok(text + &spaces)
    } else {
        Ok(spaces + &text)
    }
}
