//! Runs the cases as `mainstem sql test` does: messages, rows, schemas and topics.
use super::cases::{Case, Outcome, cases, judge};
use ksql::tester;
use ksql_plan::{
    catalogue::Schema,
    text::{self, SqlType},
};

#[test]
#[ignore = "needs the folder shared; run by cargo xtask shared-tests"]
fn cases_have_ksqldbs_messages_schemas_and_rows() {
    let cases = cases("query-validation");
    judge("failing.txt", &cases, run);
}

fn run(
    Case {
        name,
        statements,
        json,
        ..
    }: &Case,
) -> Outcome {
    let name = name.clone();
    let statements = statements.clone();
    let json = json.clone();
    let result = tester::Case {
        name,
        place: String::new(),
        statements,
        json,
    }
    .run();
    result.map_or_else(Outcome::Fails, |()| Outcome::Passes)
}

#[test]
#[ignore = "needs the folder shared; run by cargo xtask shared-tests"]
fn types_are_read_as_they_are_printed() {
    let cases = cases("query-validation");
    for case in &cases {
        for source in case.json["post"]["sources"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let Some(schema) = source["schema"].as_str() else {
                continue;
            };
            let schema = Schema::of(text::parse_columns(schema).unwrap());
            assert_eq!(
                Schema::of(text::parse_columns(&schema.to_string()).unwrap()),
                schema
            );
            assert!(
                schema
                    .0
                    .iter()
                    .all(|column| column.kind != SqlType::Named(String::new()))
            );
        }
    }
}
