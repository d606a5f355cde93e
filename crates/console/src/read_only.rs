//! Pure: decides which requests a read-only console passes on, although their method is not GET.
use crate::error::Error;
use axum::http::StatusCode;
use serde::Deserialize;
use sql_plan::text::{self, Statement};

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
    match path {
        "/console/check" | "/console/complete" => true,
        "/ksql" | "/query-stream" => serde_json::from_slice::<Statements>(body).is_ok_and(|request| {
            let texts: Vec<String> = request.ksql.into_iter().chain(request.sql).collect();
            !texts.is_empty() && texts.iter().all(|text| changes_nothing(text))
        }),
        _ => false,
    }
}

fn changes_nothing(text: &str) -> bool {
    let is_read = |statement: &Statement| {
        matches!(
            statement,
            Statement::Query(_)
                | Statement::Print(_)
                | Statement::List(_)
                | Statement::Describe(_)
                | Statement::Explain(_)
                | Statement::ExplainQuery(_)
                | Statement::SetProperty { .. }
                | Statement::UnsetProperty(_)
        )
    };
    // The server replaces variables before it parses, so one could stand for any statement.
    !text.contains("${") && text::parse(text).is_ok_and(|all| all.iter().all(|one| is_read(&one.statement)))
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
            (json!({ "ksql": "LIST STREAMS;", "sql": "TERMINATE ALL;" }), false),
            (json!({ "ksql": "INSERT INTO a SELECT * FROM b;" }), false),
            (json!({ "ksql": "SET 'a'='${b}';" }), false),
            (json!({ "ksql": "no SQL" }), false),
            (json!({}), false),
        ] {
            assert_eq!(allows_sql_post("/ksql", body.to_string().as_bytes()), expected, "{body}");
        }
        assert!(!allows_sql_post("/ksql/terminate", br#"{"ksql":"LIST STREAMS;"}"#));
    }
}
