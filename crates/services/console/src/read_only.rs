//! Pure: decides which requests a read-only console passes on, although their method is not GET,
//! and which one with masks does.
use crate::error::Error;
use axum::http::StatusCode;
use ksql_plan::text::{self, Statement};
use serde::Deserialize;

/// What the page's catalogue sends. Other lists of PostgreSQL's dialect can quote rows in errors.
const LIST_OF_SOURCES: &str = "SHOW SOURCES;";

pub(crate) fn refusal() -> Error {
    Error::new(StatusCode::FORBIDDEN, "this console is read-only")
}

/// A check of compatibility registers nothing.
pub(crate) fn allows_registry_post(path: &str) -> bool {
    path.starts_with("/compatibility/")
}

/// ksqlDB's API has two names for the text.
#[derive(Deserialize)]
struct Statements {
    ksql: Option<String>,
    sql: Option<String>,
}

pub(crate) fn allows_sql_post(path: &str, body: &[u8]) -> bool {
    let reads = |it: &Statement| {
        matches!(it, Statement::Query(_) | Statement::Print(_)) || is_about_metadata(it)
    };
    has_only(path, body, &|text| {
        are_all(text, reads)
            || only_reads_views(text)
            || (path == "/query-stream" && postgres_wire::is_query(text))
    })
}

/// Whether a request to SQL neither returns records nor copies them to another topic.
pub(crate) fn sql_post_reads_no_records(path: &str, body: &[u8]) -> bool {
    has_only(path, body, &|text| {
        let is_definition = text.starts_with("SHOW CREATE ") && only_reads_views(text);
        text == LIST_OF_SOURCES || is_definition || are_all(text, is_about_metadata)
    })
}

fn only_reads_views(statement: &str) -> bool {
    // The server can cut a script by the quotes and comments of ksqlDB's dialect.
    text::split(statement).statements.len() <= 1 && postgres_wire::only_reads_views(statement)
}

fn are_all(statements: &str, is_allowed: fn(&Statement) -> bool) -> bool {
    text::parse(statements).is_ok_and(|all| all.iter().all(|one| is_allowed(&one.statement)))
}

fn has_only(path: &str, body: &[u8], is_allowed: &dyn Fn(&str) -> bool) -> bool {
    // The server replaces variables before it parses, so one could stand for any statement.
    let passes = |text: &String| !text.contains("${") && is_allowed(text);
    match path {
        "/console/check" | "/console/complete" => true,
        "/ksql" | "/query-stream" => {
            serde_json::from_slice::<Statements>(body).is_ok_and(|request| {
                let texts: Vec<String> = request.ksql.into_iter().chain(request.sql).collect();
                !texts.is_empty() && texts.iter().all(passes)
            })
        }
        _ => false,
    }
}

fn is_about_metadata(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::List(_)
            | Statement::Describe(_)
            | Statement::Explain(_)
            | Statement::ExplainQuery(_)
            | Statement::SetProperty { .. }
            | Statement::UnsetProperty(_)
    ) || statement.as_view().is_some_and(|it| it.name().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_statements_that_change_nothing_pass() {
        for (body, expected) in [
            (json!({ "ksql": "LIST STREAMS; DESCRIBE a;" }), true),
            (json!({ "sql": "SELECT * FROM a EMIT CHANGES;" }), true),
            (json!({ "ksql": "LIST STREAMS; DROP STREAM a;" }), false),
            (
                json!({ "ksql": "LIST STREAMS;", "sql": "TERMINATE ALL;" }),
                false,
            ),
            (json!({ "ksql": "INSERT INTO a SELECT * FROM b;" }), false),
            (json!({ "ksql": "SET 'a'='${b}';" }), false),
            (json!({ "ksql": "no SQL" }), false),
            (json!({}), false),
        ] {
            assert_eq!(
                allows_sql_post("/ksql", body.to_string().as_bytes()),
                expected,
                "{body}"
            );
        }

        let adhoc = br#"{"sql":"WITH a AS (SELECT 1::int) TABLE a;"}"#;
        assert!(
            allows_sql_post("/query-stream", adhoc)
                && !sql_post_reads_no_records("/query-stream", adhoc)
        );
        assert!(!allows_sql_post(
            "/ksql/terminate",
            br#"{"ksql":"LIST STREAMS;"}"#
        ));
    }
}
