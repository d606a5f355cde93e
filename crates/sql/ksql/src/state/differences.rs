//! The constructs in which the two dialects differ.
use ksql_plan::functions::Functions;
use sql_runtime::request::dialect::words_of;

/// Functions that both dialects have, with other results for some arguments.
const DIFFERING_FUNCTIONS: &str = "abs array_length avg cast ceil concat concat_ws exp floor greatest initcap least ln log \
     lpad power regexp_replace replace round rpad sign split sqrt stddev_samp substring trim trunc";

/// Warns a query in PostgreSQL's dialect of a user's function that would mean something else there.
pub(super) fn warning(functions: &Functions, name: &str) -> Option<String> {
    // This text also has the definitions of the functions that it calls.
    let constructs = differing_constructs(&functions.pin(&name.to_ascii_uppercase())?);
    (!constructs.is_empty()).then(|| {
        format!(
            "the function {name} follows ksqlDB's rules, which differ from PostgreSQL's in {}",
            constructs.join(", ")
        )
    })
}

/// Names the parts of a query whose results can depend on the dialect.
fn differing_constructs(query: &str) -> Vec<String> {
    let mut found = Vec::new();
    for pair in words_of(query).windows(2) {
        let construct = match (pair[0].as_str(), pair[1].as_str()) {
            ("join", _) => {
                "JOIN (ksqlDB's takes a table as it was at each record's time)".to_owned()
            }
            ("not", "in") => "NOT IN with NULL".to_owned(),
            ("|", "|") => "|| with NULL".to_owned(),
            ("/", divisor) if divisor != "*" => "division".to_owned(),
            ("by", number) if number.parse::<u32>().is_ok() => "positions after BY".to_owned(),
            ("sum", "(") => "sum() that overflows or has no values".to_owned(),
            ("rowtime", _) => "the type of ROWTIME".to_owned(),
            (name, "(") if DIFFERING_FUNCTIONS.split(' ').any(|it| it == name) => {
                format!("{name}()")
            }
            _ => continue,
        };
        if !found.contains(&construct) {
            found.push(construct);
        }
    }
    found
}
