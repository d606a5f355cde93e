//! Functions that write or read parts of SQL.
use super::{
    Body::{CalledOnNull, Strict},
    Call, Entries,
};
use crate::{Result, TokenKind, Type, Value, error::fail, quote_identifier, tokenize};

pub(super) const FUNCTIONS: Entries = &[
    ("format(text, any...?) text", CalledOnNull(format)),
    (
        "quote_ident(text) text",
        Strict(|c| Ok(quote_identifier(c.text(0)).into())),
    ),
    ("quote_literal(any) text", Strict(quote_value)),
    ("quote_nullable(any) text", CalledOnNull(quote_value)),
    ("parse_ident(text) text[]", Strict(parse_ident)),
    (
        "pg_typeof(any) regtype",
        CalledOnNull(|c| Ok(Value::object(c.kind(0).oid(), &c.kind(0).to_string()))),
    ),
];

fn quote_literal(text: &str) -> String {
    format!(
        "{}'{}'",
        if text.contains('\\') { "E" } else { "" },
        text.replace('\\', "\\\\").replace('\'', "''")
    )
}

fn quote_value(call: &Call<'_>) -> Result<Value> {
    Ok(
        match call.session.cast(&call[0], call.kind(0), Type::Text, -1)? {
            Value::Null => "NULL".into(),
            text => quote_literal(text.as_str()).into(),
        },
    )
}

fn parse_ident(call: &Call<'_>) -> Result<Value> {
    let tokens = tokenize(call.text(0)).unwrap_or_default();
    let has_names = tokens
        .iter()
        .step_by(2)
        .all(|token| matches!(token.kind, TokenKind::Word | TokenKind::QuotedName));
    if tokens.len().is_multiple_of(2)
        || !has_names
        || tokens
            .iter()
            .skip(1)
            .step_by(2)
            .any(|token| token.text != ".")
    {
        fail!(
            INVALID_PARAMETER_VALUE,
            "string is not a valid identifier: \"{}\"",
            call.text(0)
        );
    }

    Ok(Value::array(
        tokens
            .iter()
            .step_by(2)
            .map(|token| Value::text(&token.text))
            .collect(),
    ))
}

fn format(call: &Call<'_>) -> Result<Value> {
    let mut out = String::new();
    let mut rest = call.text(0);
    let mut index = 0;
    while let Some((literal, after)) = rest.split_once('%') {
        out.push_str(literal);
        let (options, after) = after.split_at(
            after
                .find(|next| !matches!(next, '0'..='9' | '$' | '-'))
                .unwrap_or(after.len()),
        );
        let (position, width) = options.split_once('$').unwrap_or(("", options));
        let letter = after.chars().next();
        if letter != Some('%') {
            index = position.parse().unwrap_or(index + 1);
        }

        let text = match (letter, call.get(index).filter(|_| index > 0)) {
            (Some('%'), _) => "%".to_owned(),
            (_, None) => fail!(INVALID_PARAMETER_VALUE, "too few arguments for format()"),
            (Some('s'), _) => call.output(index),
            (Some('I'), Some(Value::Null)) => {
                fail!(
                    NULL_VALUE_NOT_ALLOWED,
                    "null values cannot be formatted as an SQL identifier"
                )
            }
            (Some('I'), _) => quote_identifier(&call.output(index)),
            (Some('L'), Some(Value::Null)) => "NULL".to_owned(),
            (Some('L'), _) => quote_literal(&call.output(index)),
            _ => fail!(
                INVALID_PARAMETER_VALUE,
                "unrecognized format() type specifier \"{after:.1}\""
            ),
        };

        let spaces = width
            .trim_start_matches('-')
            .parse()
            .unwrap_or(0_usize)
            .saturating_sub(text.chars().count());
        call.check_size(spaces)?;
        call.append(
            &mut out,
            &if width.starts_with('-') {
                text + &" ".repeat(spaces)
            } else {
                " ".repeat(spaces) + &text
            },
        )?;
        rest = &after[1..];
    }
    Ok((!call[0].is_null()).then(|| out + rest).into())
}
