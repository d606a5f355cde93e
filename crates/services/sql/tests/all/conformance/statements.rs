//! Every valid statement is read, printed, and read again; invalid ones get ksqlDB's message.
use super::cases::{Case, cases, report};
use ksql_plan::text;

#[test]
#[ignore = "needs the folder shared; run by cargo xtask shared-tests"]
fn valid_statements_are_printed_and_read_again() {
    let mut statements = 0;
    let mut failures = Vec::new();
    for suite in ["query-validation", "rest-query-validation"] {
        let cases = cases(suite);
        for case in cases.iter().filter(|case| !is_about_syntax(case)) {
            match check(case) {
                Ok(count) => statements += count,
                Err(problem) => failures.push(format!("{} ({}): {problem}", case.id, case.name)),
            }
        }
    }
    report("statements", statements, &failures);
}

fn check(case: &Case) -> Result<usize, String> {
    let statements = text::parse(&case.text()).map_err(|error| error.to_string())?;
    for statement in &statements {
        let printed = statement.statement.to_string();
        let again = text::parse(&printed)
            .map_err(|error| format!("is printed as {printed}\nand then {error}"))?;
        if again[0].statement != statement.statement || again[0].statement.to_string() != printed {
            return Err(format!(
                "is printed as {printed}\nand then as {}",
                again[0].statement
            ));
        }
    }
    Ok(statements.len())
}

#[test]
#[ignore = "needs the folder shared; run by cargo xtask shared-tests"]
fn invalid_statements_get_ksqldbs_message() {
    let mut errors = 0;
    let mut failures = Vec::new();
    for suite in ["query-validation", "rest-query-validation"] {
        let cases = cases(suite);
        for case in cases.iter().filter(|case| is_about_syntax(case)) {
            let expected = case.error().unwrap();
            // Clients send queries one by one, and scripts whole.
            let texts = if suite.starts_with("rest") {
                case.statements.clone()
            } else {
                vec![case.text()]
            };
            let error = texts
                .iter()
                .find_map(|text| text::parse(text).err())
                .map(|error| error.to_string());

            match error {
                Some(error) if error.contains(expected) => errors += 1,
                other => failures.push(format!(
                    "{}\ngave    {other:?}\nand not {expected}",
                    case.name
                )),
            }
        }
    }
    report("errors", errors, &failures);
}

/// Whether the parser must refuse the case, without knowing any source.
fn is_about_syntax(case: &Case) -> bool {
    let texts = [
        "Syntax",
        "numeric literal",
        "overflows",
        "not a valid stream/table name or alias",
    ];
    // ksqlDB has no ORDER BY.
    !case.text().contains("ORDER BY")
        && case
            .error()
            .is_some_and(|message| texts.iter().any(|text| message.contains(text)))
}
