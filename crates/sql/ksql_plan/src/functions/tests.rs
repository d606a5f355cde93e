use super::{Functions, describe};
use crate::{
    eval::{Scope, Scratch, compile},
    text::parse_expression,
};

/// Computes an expression without columns and compares what TO_JSON_STRING makes of it.
#[track_caller]
fn gives(expression: &str, json: &str) {
    let parsed = parse_expression(&format!("TO_JSON_STRING({expression})")).unwrap();
    let program = compile(&parsed, &Scope::new(&[], Functions::built_in()))
        .unwrap_or_else(|error| panic!("{error}"));
    let mut scratch = Scratch::new(1_700_000_000_123, 7);
    let value = program.run(&[], &mut scratch).unwrap();
    assert_eq!(value.as_str(), Some(json), "{expression} {:?}", scratch.log);
}

#[test]
fn the_table_has_all_functions_and_signatures_of_ksqldb() {
    let functions = || {
        Functions::built_in().iter().filter(|function| {
            function.name != "COUNT_DISTINCT_EXACT"
                && function.category != super::standard::CATEGORY
        })
    };
    assert_eq!(functions().count(), 149);
    assert_eq!(
        functions()
            .map(|function| function.forms.len())
            .sum::<usize>(),
        316
    );
}

#[test]
fn text() {
    gives("SUBSTRING('stream', 3)", "\"ream\"");
    gives("SUBSTRING('stream', -4, 2)", "\"re\"");
    gives("LPAD('foo', 7, 'Bar')", "\"BarBfoo\"");
    gives("MASK('My Test $123')", "\"Xx-Xxxx--nnn\"");
    gives("MASK_KEEP_LEFT('My Test $123', 4)", "\"My Txxx--nnn\"");
    gives("INSTR('CORPORATE FLOOR', 'OR', -3, 2)", "2");
    gives("INSTR('CORPORATE FLOOR', 'OR', -2)", "5");
    gives("INSTR('CORPORATE FLOOR', 'OR', -1)", "14");
    gives("INITCAP('  two  WORDS ')", "\"Two  Words \"");
    gives("MASK('Ab1', 'QQ', 'q', '9', '-')", "null");
    gives("MASK_LEFT('Ab1', CAST(null AS INT))", "null");
    gives("ENCODE('RXg', 'base64', 'utf8')", "\"Ex\"");
    gives(
        "INT_FROM_BYTES(TO_BYTES('01000000', 'hex'), 'little_endian')",
        "1",
    );
    gives("REGEXP_SPLIT_TO_ARRAY('ab', 'x*')", r#"["a","b"]"#);
    gives("REGEXP_SPLIT_TO_ARRAY('', '')", r#"[""]"#);
    gives("REGEXP_SPLIT_TO_ARRAY('-a-', '-')", r#"["","a",""]"#);
    gives("CONCAT_WS(', ', 'a', null, 'b')", "\"a, b\"");
    gives("SPLIT_TO_MAP('a:1/b:2', '/', ':')", r#"{"a":"1","b":"2"}"#);
    gives("MD5('abc')", "\"900150983cd24fb0d6963f7d28e17f72\"");
    gives("CHR('\\u004b')", "\"K\"");
    gives("ENCODE('4578', 'hex', 'base64')", "\"RXg=\"");
    gives("REGEXP_REPLACE('baababaa', '(a)+b', 'x')", "\"bxxaa\"");
    gives("URL_ENCODE_PARAM('a b+ü*~')", "\"a+b%2B%C3%BC*%7E\"");
    gives("URL_DECODE_PARAM('a+b%2B%C3%BC')", "\"a b+ü\"");
    gives("URL_DECODE_PARAM('100%')", "null");
    gives(
        "URL_EXTRACT_PORT('http://example.com:8080/a?b=c#d')",
        "8080",
    );
}

#[test]
fn numbers() {
    gives("ROUND(-1.5)", "-1");
    gives("ROUND(CAST(2.345 AS DOUBLE), 2)", "2.35");
    gives("CEIL(-1.5)", "-1.0");
    gives("GREATEST(1, 3, 2)", "3");
    gives("10 / 4", "2");
    gives("10 / CAST(4 AS DOUBLE)", "2.5");
    gives("CAST(1 AS DECIMAL(4, 2)) + 0.555", "1.555");
    gives("1 / 3.0", "0.333333");
    gives("-2 / 3.0", "-0.666667");
    gives(
        "INT_FROM_BYTES(TO_BYTES('00000102', 'hex'), 'LITTLE_ENDIAN')",
        "33619968",
    );
}

#[test]
fn dates() {
    gives(
        "FORMAT_TIMESTAMP(PARSE_TIMESTAMP('2020-02-29 23:59', 'yyyy-MM-dd HH:mm'), 'EEE d MMM \
         yy, h:mm a')",
        "\"Sat 29 Feb 20, 11:59 PM\"",
    );
    gives(
        "PARSE_TIMESTAMP('2020-01-01T00:00:00+02:00', 'yyyy-MM-dd''T''HH:mm:ssXXX')",
        "\"2019-12-31T22:00:00.000\"",
    );
    gives("DATEADD(DAYS, -1, FROM_DAYS(0))", "\"1969-12-31\"");
    gives(
        "TIMEADD(HOURS, 25, PARSE_TIME('10:15', 'HH:mm'))",
        "\"11:15\"",
    );
    gives("UNIX_TIMESTAMP()", "1700000000123");
    gives("CAST('2020-05' AS DATE)", "\"2020-05-01\"");
    gives("PARSE_DATE('30/02/2020', 'dd/MM/yyyy')", "null");
}

#[test]
fn arrays_maps_and_lambdas() {
    gives("ARRAY[1, 2.5, '3']", "[1.0,2.5,3.0]");
    gives("ARRAY_SORT(ARRAY[2, null, 1], 'DESC')", "[2,1,null]");
    gives("SLICE(ARRAY[1, 2, 3], 2, null)", "[2,3]");
    gives("GENERATE_SERIES(5, 1, -2)", "[5,3,1]");
    gives("ARRAY[1, 2, 3][-1]", "3");
    gives("MAP('a' := 1)['a']", "1");
    gives("TRANSFORM(ARRAY[1, 2], x => x * 2)", "[2,4]");
    gives("REDUCE(ARRAY[1, 2, 3], 10, (s, x) => s + x)", "16");
    gives(
        "FILTER(MAP('a' := 1, 'b' := 2), (k, v) => v > 1)",
        r#"{"b":2}"#,
    );
    gives(
        "TRANSFORM(ARRAY[1], x => REDUCE(ARRAY[1, 2], x, (s, y) => s + x * y))",
        "[4]",
    );
    gives("STRUCT(a := 1, `b` := 'x')->`b`", "\"x\"");
    gives(
        "ENTRIES(MAP('b' := 1, 'a' := 2), true)",
        r#"[{"K":"a","V":2},{"K":"b","V":1}]"#,
    );
}

#[test]
fn json() {
    gives(
        r#"EXTRACTJSONFIELD('{"a": [{"b c": 1.10}]}', '$.a[0]["b c"]')"#,
        "\"1.10\"",
    );
    gives(
        r#"JSON_CONCAT('{"a": 1}', '{"b": 2}')"#,
        r#""{\"a\":1,\"b\":2}""#,
    );
    gives("IS_JSON_STRING('[1, 2')", "false");
    gives("JSON_ARRAY_LENGTH('[1, [2, 3]]')", "2");
}

#[test]
fn errors_name_what_would_fit() {
    let error = |text: &str| {
        let parsed = parse_expression(text).unwrap();
        compile(&parsed, &Scope::new(&[], Functions::built_in()))
            .unwrap_err()
            .to_string()
    };
    assert_eq!(
        error("LENN('a')"),
        "Can't find any functions with the name 'LENN'\nDid you mean LEN?"
    );
    assert!(error("JSON_EXTRACT('a')").ends_with("Did you mean EXTRACTJSONFIELD?"));
    assert!(error("UPER('a')").ends_with("Did you mean UPPER?"));

    let rejected = error("LEN(1)");
    assert!(rejected.starts_with(
        "Function 'LEN' does not accept parameters (INTEGER).\nValid alternatives are:\n"
    ));
    assert!(
        error("LEAST(1, 3000000000)").contains("ambiguous method parameters (INTEGER, BIGINT)")
    );
}

#[test]
fn descriptions_come_from_the_table() {
    let shown = describe(Functions::built_in().get("LEN").unwrap());
    assert!(shown.starts_with("Name        : LEN\n"), "{shown}");
    assert!(
        shown.contains("Variation   : LEN(STRING text)\n\tReturns     : INTEGER"),
        "{shown}"
    );
}
