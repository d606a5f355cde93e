//! Pure: reads the text of a deployment's file.
use query::{Error, SqlState, TokenKind, tokenize};
use ring::digest::SHA256;
use std::collections::BTreeMap;

/// Returns the first `${name}` that has no value, and so stays as text.
pub(super) fn undefined_variable(
    statement: &str,
    variables: &BTreeMap<String, String>,
) -> Option<String> {
    let is_undefined = |name: &str| {
        name.chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_')
            && variables.keys().all(|it| !it.eq_ignore_ascii_case(name))
    };

    tokenize(statement).ok()?.iter().find_map(|token| {
        let unprotected = token.text.replace("$${", "");
        let mut names = unprotected
            .split("${")
            .skip(1)
            .filter_map(|it| Some(it.split_once('}')?.0));
        names.find(|it| is_undefined(it)).map(str::to_owned)
    })
}

/// Returns the part of a `CREATE SINK` that precedes its target.
pub(super) fn before_target(statement: &str) -> &str {
    let tokens = tokenize(statement).unwrap_or_default();
    let into = tokens
        .iter()
        .rfind(|it| it.kind == TokenKind::Word && it.text == "into");
    into.map_or(statement, |it| &statement[..it.start])
}

pub(crate) fn digest(text: &str) -> String {
    let hash = ring::digest::digest(&SHA256, text.as_bytes());
    format!(
        "{:032x}",
        u128::from_be_bytes(*hash.as_ref().first_chunk().expect("a hash has 32 bytes"))
    )
}

/// Says which part of the file an error is about.
pub(super) fn located(error: &Error, place: &str) -> Error {
    let located = Error::new(error.code(), format!("{place}: {}", error.message()));
    error.hint().into_iter().fold(located, Error::with_hint)
}

/// Refuses `SET search_path`, because a deployment knows its objects by their full names.
pub(crate) fn refuse_search_path(statement: &str) -> query::Result<()> {
    let tokens = tokenize(statement).unwrap_or_default();
    let words = Vec::from_iter(tokens.iter().take(3).map(|it| it.text.as_str()));
    let (["set", "search_path" | "schema", ..] | ["set", "session" | "local", "search_path"]) =
        words[..]
    else {
        return Ok(());
    };

    let error = Error::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        "a deployment cannot set search_path",
    );
    Err(error.with_hint(
        "Write each name with its schema, as in shop.orders. To choose the schema later, write \
         ${schema}.orders, and pass --define schema=shop.",
    ))
}
