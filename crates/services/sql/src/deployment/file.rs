//! Pure: reads the text of a deployment's file.
use crate::{
    request::statement::parse_ksql,
    text::{self, Statement},
};
use postgres_wire::parse_definition;
use query::{
    Error, SqlState, TokenKind,
    definition::{self, Change},
    tokenize,
};
use ring::digest::SHA256;
use std::collections::BTreeMap;

/// Whether a script has a statement that only a server with a stored catalog can run.
pub(crate) fn needs_catalog(script: &str) -> bool {
    with_variables(script, BTreeMap::new())
        .iter()
        .any(
            |statement| match (parse_definition(statement), parse_ksql(statement)) {
                (Ok(Some(definition::Statement::Change(change))), in_ksql) => {
                    in_ksql.is_none() || matches!(*change, Change::CreateTable(_))
                }
                (_, Some(in_ksql)) => matches!(in_ksql, Statement::CreateConnector { .. }),
                (_, None) => zone_of(statement).is_some(),
            },
        )
}

/// Returns the statements with the values of their variables. Mistakes stay for whoever runs them.
pub(crate) fn with_variables(script: &str, mut variables: BTreeMap<String, String>) -> Vec<String> {
    let mut statements = Vec::new();
    for piece in text::split(script).statements {
        let statement = text::substitute(piece, &variables).unwrap_or_else(|_| piece.to_owned());
        if let Some(Statement::Define { name, value }) = parse_ksql(&statement) {
            variables.retain(|known, _| !known.eq_ignore_ascii_case(&name));
            variables.insert(name, value);
        }
        statements.push(statement);
    }
    statements
}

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

/// Returns the zone of `SET TIME ZONE 'zone'`.
pub(crate) fn zone_of(statement: &str) -> Option<String> {
    let tokens = tokenize(statement).ok()?;
    match Vec::from_iter(tokens.iter().map(|it| it.text.as_str()))[..] {
        ["set", "time", "zone", zone, ";"] | ["set", "timezone", "=" | "to", zone, ";"] => {
            Some(zone.to_owned())
        }
        _ => None,
    }
}

/// Whether two texts of PostgreSQL's dialect differ only in spaces, comments and the case of words.
pub(super) fn is_same_sql(one: &str, other: &str) -> bool {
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
