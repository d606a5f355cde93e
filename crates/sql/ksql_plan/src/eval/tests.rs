use super::{LogEntry, OVER_BUDGET, Program, Scope, Scratch, compile};
use crate::{
    functions::Functions,
    text::{Field, SqlType, parse_expression},
};
use schema::data::Value;

/// Runs an expression for one row with the columns A and B, which are BIGINTs, and S, which is a
/// STRING.
fn run(expression: &str, row: &[Value]) -> (Value, Vec<LogEntry>) {
    let field = |name: &str, kind| Field {
        name: name.to_owned(),
        kind,
    };
    let columns = [
        field("A", SqlType::Bigint),
        field("B", SqlType::Bigint),
        field("S", SqlType::String),
    ];
    let parsed = parse_expression(expression).unwrap();
    let program = compile(&parsed, &Scope::new(&columns, Functions::built_in())).unwrap();
    let mut scratch = Scratch::new(0, 0);
    let value = program.evaluate(row, &mut scratch, &expression);
    (value, scratch.log)
}

#[track_caller]
fn gives(expression: &str, expected: impl Into<Value>) {
    let row = [Value::Int64(7), Value::Null, Value::from("x%y")];
    assert_eq!(
        run(expression, &row),
        (expected.into(), Vec::new()),
        "{expression}"
    );
}

#[test]
fn null_compares_to_nothing() {
    gives("B = 1", false);
    gives("B <> 1", false);
    gives("NOT B = 1", true);
    gives("B IS DISTINCT FROM A", true);
    gives("B IS DISTINCT FROM null", false);
    gives("A + B", Value::Null);
    gives("IFNULL(A + B, A)", 7_i64);
}

#[test]
fn predicates() {
    gives("A BETWEEN 7 AND 8", true);
    gives("A IN (1, '7')", true);
    gives("S LIKE 'x!%_' ESCAPE '!'", true);
    gives("S LIKE '%z'", false);
    gives(
        "CASE WHEN A > 7 THEN 'more' WHEN A = 7 THEN 'seven' END",
        "seven",
    );
    gives("CASE A WHEN 1 THEN 'one' ELSE 'other' END", "other");
    gives("A = 7.0", true);
}

#[test]
fn an_error_is_null_and_an_entry_in_the_log() {
    let (value, log) = run("A / (A - 7)", &[Value::Int64(7), Value::Null, Value::Null]);
    assert_eq!(value, Value::Null);
    assert_eq!(
        log,
        [LogEntry {
            message: "A / (A - 7): / by zero".to_owned(),
            cause: "/ by zero".to_owned()
        }]
    );

    let (value, log) = run(
        "IFNULL(PARSE_DATE(S, 'yyyy'), FROM_DAYS(1))",
        &[Value::Null, Value::Null, "no".into()],
    );
    assert_eq!(
        (value, log.len()),
        (Value::Date(1), 1),
        "only the function that failed is NULL"
    );
}

#[test]
fn a_number_that_is_too_large_is_null_and_an_entry_in_the_log() {
    for (expression, cause) in [
        ("2147483647 + 1", "2147483647 + 1 is too large for INTEGER"),
        (
            "A - 9223372036854775807 - 9",
            "-9223372036854775800 - 9 is too large for BIGINT",
        ),
        (
            "CAST(2147483648.5 AS INT)",
            "2147483648.5 is too large for INTEGER",
        ),
        ("CAST(1E10 AS INT)", "1.0E10 is too large for INTEGER"),
        (
            "CAST(12345678901234567890.5 AS BIGINT)",
            "12345678901234567890.5 is too large for BIGINT",
        ),
        (
            "ABS(-2147483647 - 1)",
            "the result is too large for INTEGER",
        ),
    ] {
        let (value, log) = run(expression, &[Value::Int64(7), Value::Null, Value::Null]);
        let causes: Vec<&str> = log.iter().map(|entry| entry.cause.as_str()).collect();
        assert_eq!((value, causes), (Value::Null, vec![cause]), "{expression}");
    }
}

#[test]
fn decimals_keep_ksqldbs_precision() {
    let kind = |expression: &str| {
        let parsed = parse_expression(expression).unwrap();
        Scope::new(&[], Functions::built_in())
            .kind_of(&parsed)
            .unwrap()
            .unwrap()
            .to_string()
    };
    assert_eq!(kind("1.23 + 10.1"), "DECIMAL(5, 2)");
    assert_eq!(kind("1.23 * 10.1"), "DECIMAL(7, 3)");
    assert_eq!(kind("1.23 / 10.1"), "DECIMAL(8, 6)");
    assert_eq!(kind("0.05"), "DECIMAL(3, 2)");
    assert_eq!(kind("1 + 1.0"), "DECIMAL(12, 1)");
    assert_eq!(kind("1.0 + 1E0"), "DOUBLE");
}

fn program(expression: &str) -> Program {
    compile(
        &parse_expression(expression).unwrap(),
        &Scope::new(&[], Functions::built_in()),
    )
    .unwrap()
}

#[test]
fn every_way_to_grow_ends_at_the_budget() {
    let text = "LPAD('', 100000, 'a')";
    let series = "GENERATE_SERIES(1, 10000)";
    for expression in [
        format!("REPLACE({text}, 'a', {text})"),
        format!("IFNULL(REPLACE({text}, '', {text}), 'hidden')"),
        format!("REGEXP_REPLACE({text}, 'a+', LPAD('', 100000, '$0'))"),
        format!("ARRAY_JOIN({series}, {text})"),
        format!("CONCAT_WS({text}, 'a', 'b', 'c', 'd')"),
        format!("SPLIT({text}, '')"),
        format!("REGEXP_EXTRACT_ALL('a', {text})"),
        format!("ARRAY[{text}, {text}, {text}, {text}][1]"),
        format!("TRANSFORM({series}, x => {series})"),
        format!("REDUCE({series}, 'a', (s, x) => s + s)"),
        format!("REDUCE({series}, ARRAY[1], (s, x) => ARRAY_CONCAT(s, s))"),
        format!("REDUCE({series}, 0, (s, x) => REDUCE({series}, 0, (t, y) => y))"),
        "JSON_ARRAY_LENGTH('[' + LPAD('1]', 100000, '1,'))".to_owned(),
        format!("INSTR({text}, LPAD('b', 5000, 'a'))"),
        format!("{text} LIKE '%' + LPAD('b', 5000, 'a')"),
        "SPLIT(TO_BYTES(LPAD('', 15000, 'a'), 'utf8'), TO_BYTES(LPAD('b', 7000, 'a'), 'utf8'))"
            .to_owned(),
        "LPAD('', 2000000000, 'a')".to_owned(),
        "GENERATE_SERIES(1, 2000000000)".to_owned(),
    ] {
        let result = program(&expression).run(&[], &mut Scratch::new(0, 0).with_budget(1 << 20));
        assert_eq!(result.err(), Some(OVER_BUDGET.into()), "{expression}");
    }
}

#[test]
fn the_budget_counts_only_what_is_kept() {
    let mut scratch = Scratch::new(0, 0).with_budget(1 << 20);
    let sum =
        program("REDUCE(GENERATE_SERIES(1, 20), 0, (s, x) => s + LEN(LPAD('', 100000, 'a')))");
    assert_eq!(sum.run(&[], &mut scratch), Ok(Value::Int32(2_000_000)));
    let text = program("LPAD('', 100000, 'a')");
    let fitting = |scratch: &mut Scratch| (0..5).filter(|_| text.run(&[], scratch).is_ok()).count();
    assert_eq!(
        (scratch.share_budget(fitting), fitting(&mut scratch)),
        (3, 5)
    );
}

#[test]
fn a_lambda_cannot_fill_the_log() {
    let mut scratch = Scratch::new(0, 0);
    program("TRANSFORM(GENERATE_SERIES(1, 5000), x => ARRAY[x / 0])")
        .run(&[], &mut scratch)
        .unwrap();
    assert_eq!(scratch.log.len(), 1000);
}

#[test]
fn large_maps_are_transformed_and_compared_by_their_keys() {
    let map = |range| {
        format!("AS_MAP(CAST(GENERATE_SERIES({range}) AS ARRAY<STRING>), GENERATE_SERIES({range}))")
    };
    for (value, expected) in [("v", true), ("v + 1", false)] {
        let text = format!(
            "TRANSFORM({}, (k, v) => k, (k, v) => {value}) = {}",
            map("1, 20000"),
            map("20000, 1, -1")
        );
        assert_eq!(
            program(&text).run(&[], &mut Scratch::new(0, 0)),
            Ok(Value::Boolean(expected))
        );
    }
}
