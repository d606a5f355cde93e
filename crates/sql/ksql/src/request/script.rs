//! Pure: what the text of a script shows before it runs.
use super::statement::parse_ksql;
use ksql_plan::text::{self, Statement};
use postgres_wire::parse_definition;
use query::{
    definition::{self, Change},
    tokenize,
};
use std::collections::BTreeMap;

/// Whether a script has a statement that only a server with a stored catalog can run.
pub fn needs_catalog(script: &str) -> bool {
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
pub fn with_variables(script: &str, mut variables: BTreeMap<String, String>) -> Vec<String> {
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

/// Returns the zone of `SET TIME ZONE 'zone'`.
pub fn zone_of(statement: &str) -> Option<String> {
    let tokens = tokenize(statement).ok()?;
    match Vec::from_iter(tokens.iter().map(|it| it.text.as_str()))[..] {
        ["set", "time", "zone", zone, ";"] | ["set", "timezone", "=" | "to", zone, ";"] => {
            Some(zone.to_owned())
        }
        _ => None,
    }
}
