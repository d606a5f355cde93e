//! The functions of standard SQL, PostgreSQL and Flink that ksqlDB lacks, or has under another
//! name.
use super::{
    Call, Form, Function, Functions, NEEDS_COMPILING, Origin, calendar, each, form, function,
    lenient, ruled,
};
use crate::{
    eval::RowError,
    shared::{
        similar::{RegexSyntax, to_regex},
        strings,
    },
};
use schema::data::Value;

type Result = std::result::Result<Value, RowError>;

pub(super) const CATEGORY: &str = "STANDARD";
const TIMES: &str = "TIMESTAMP DATE TIME BIGINT";

const ALIASES: [(&str, &str); 8] = [
    ("CEILING", "CEIL"),
    ("CURRENT_TIMESTAMP", "NOW"),
    ("CHARACTER_LENGTH", "CHAR_LENGTH"),
    ("LOCALTIMESTAMP", "NOW"),
    ("LOWER", "LCASE"),
    ("NVL", "IFNULL"),
    ("POW", "POWER"),
    ("UPPER", "UCASE"),
];

/// Names, signatures, and the expressions that their calls stand for. Each parameter occurs once.
const TEMPLATES: [(&str, &str, &str); 18] = [
    ("CURRENT_DATE", "() -> DATE", "CAST(NOW() AS DATE)"),
    ("CURRENT_TIME", "() -> TIME", "CAST(NOW() AS TIME)"),
    ("DAY", "(time T) -> BIGINT", "EXTRACT(DAY FROM time)"),
    ("DAYOFMONTH", "(time T) -> BIGINT", "EXTRACT(DAY FROM time)"),
    (
        "DAYOFWEEK",
        "(time T) -> BIGINT",
        "EXTRACT(DOW FROM time) + 1",
    ),
    ("DAYOFYEAR", "(time T) -> BIGINT", "EXTRACT(DOY FROM time)"),
    ("HOUR", "(time T) -> BIGINT", "EXTRACT(HOUR FROM time)"),
    (
        "IF",
        "(condition BOOLEAN, x T, y T) -> T",
        "CASE WHEN condition THEN x ELSE y END",
    ),
    (
        "JSON_VALUE",
        "(json STRING, path STRING) -> STRING",
        "EXTRACTJSONFIELD(json, path)",
    ),
    ("MINUTE", "(time T) -> BIGINT", "EXTRACT(MINUTE FROM time)"),
    ("MOD", "(x T, y T) -> T", "x % y"),
    ("MONTH", "(time T) -> BIGINT", "EXTRACT(MONTH FROM time)"),
    (
        "QUARTER",
        "(time T) -> BIGINT",
        "EXTRACT(QUARTER FROM time)",
    ),
    ("SECOND", "(time T) -> BIGINT", "EXTRACT(SECOND FROM time)"),
    ("TO_DATE", "(text STRING) -> DATE", "CAST(text AS DATE)"),
    (
        "TO_TIMESTAMP",
        "(text STRING) -> TIMESTAMP",
        "CAST(text AS TIMESTAMP)",
    ),
    ("WEEK", "(time T) -> BIGINT", "EXTRACT(WEEK FROM time)"),
    ("YEAR", "(time T) -> BIGINT", "EXTRACT(YEAR FROM time)"),
];

pub(super) fn add_to(functions: &mut Functions) {
    of_times()
        .into_iter()
        .chain(of_text())
        .chain(others())
        .for_each(|function| functions.add(function));
    for (name, signature, text) in TEMPLATES {
        let forms = vec![compiled(signature, Origin::Template(text))];
        functions.add(define(name, &format!("The same as `{text}`."), forms));
    }

    let forms_of = |functions: &Functions, name: &str| {
        functions
            .get(name)
            .map(|it| it.forms.clone())
            .unwrap_or_default()
    };

    for (name, original) in ALIASES {
        functions.add(define(
            name,
            &format!("The same as {original}."),
            vec![forms_of(functions, original)],
        ));
    }

    for (name, about, parts) in [
        (
            "DATE_FORMAT",
            "Formats a time with a pattern such as yyyy-MM-dd.",
            ["FORMAT_TIMESTAMP", "TIMESTAMPTOSTRING"],
        ),
        (
            "TO_DATE",
            "Parses a date, in ISO 8601 or with a pattern such as yyyy-MM-dd.",
            ["TO_DATE", "PARSE_DATE"],
        ),
        (
            "TO_TIMESTAMP",
            "Parses a timestamp, in ISO 8601 or with such a pattern.",
            ["TO_TIMESTAMP", "PARSE_TIMESTAMP"],
        ),
    ] {
        functions.add(define(
            name,
            about,
            parts.map(|part| forms_of(functions, part)).into(),
        ));
    }
}

fn define(name: &str, about: &str, forms: Vec<Vec<Form>>) -> Function {
    function(CATEGORY, name, about, forms)
}

fn compiled(signature: &str, origin: Origin) -> Vec<Form> {
    vec![Form {
        origin,
        ..Form::scalar(signature, |_| Err(NEEDS_COMPILING.into()))
    }]
}

fn of_times() -> Vec<Function> {
    let difference = |from: &str| {
        let to = if from == "TIME" {
            from
        } else {
            "TIMESTAMP DATE BIGINT"
        };
        each(
            to,
            &format!("(unit STRING, from {from}, to #) -> BIGINT"),
            calendar::difference,
        )
    };
    vec![
        define(
            "DATE_PART",
            "A field of a time in UTC, also written `EXTRACT(field FROM time)`.",
            vec![each(
                TIMES,
                "(field STRING, time #) -> BIGINT",
                calendar::part,
            )],
        ),
        define(
            "DATE_TRUNC",
            "The start of the unit that a time is in, also written `FLOOR(time TO unit)`.",
            vec![each(
                TIMES,
                "(unit STRING, time #) -> #",
                calendar::truncate,
            )],
        ),
        define(
            "INTERVAL",
            "A length of time to add or subtract, written `INTERVAL '5' MINUTE`.",
            vec![ruled(
                "(length STRING) -> ANY",
                |_| {
                    Err(
                        "An interval can only be added to a time, or subtracted from one."
                            .to_owned(),
                    )
                },
                |_| Err(NEEDS_COMPILING.into()),
            )],
        ),
        define(
            "NOW",
            "The time at which the row is processed.",
            vec![form("() -> TIMESTAMP", |call| {
                Ok(Value::Timestamp(call.scratch.now_ms))
            })],
        ),
        define(
            "TIMESTAMPDIFF",
            "The whole units from one time to another.",
            TIMES.split(' ').map(difference).collect(),
        ),
    ]
}

fn of_text() -> Vec<Function> {
    let one = |name, about, signature, body: super::Scalar| {
        define(name, about, vec![form(signature, body)])
    };
    let trimming = |name, about, body: super::Scalar| {
        let signatures = [
            "(text STRING) -> STRING",
            "(text STRING, characters STRING) -> STRING",
        ];
        define(
            name,
            about,
            signatures.map(|signature| form(signature, body)).into(),
        )
    };

    let characters = form("(text STRING) -> INTEGER", |call| {
        count(strings::length(call.text(0)?))
    });
    let bytes = form("(bytes BYTES) -> INTEGER", |call| {
        count(call.bytes(0)?.len())
    });
    let counted = "(text STRING, count BIGINT) -> STRING";
    let indexed = "(text STRING, delimiter STRING, index BIGINT) -> STRING";
    let tested = "(text STRING, part STRING) -> BOOLEAN";
    vec![
        define(
            "CHAR_LENGTH",
            "The number of characters.",
            vec![characters.clone()],
        ),
        define(
            "LENGTH",
            "The number of characters or bytes.",
            vec![characters, bytes.clone()],
        ),
        define(
            "OCTET_LENGTH",
            "The number of bytes, in UTF-8.",
            vec![
                form("(text STRING) -> INTEGER", |call| {
                    count(call.text(0)?.len())
                }),
                bytes,
            ],
        ),
        trimming(
            "BTRIM",
            "Removes spaces or other characters from both ends.",
            |call| trim(call, strings::btrim),
        ),
        trimming(
            "LTRIM",
            "Removes spaces or other characters from the start.",
            |call| trim(call, strings::ltrim),
        ),
        trimming(
            "RTRIM",
            "Removes spaces or other characters from the end.",
            |call| trim(call, strings::rtrim),
        ),
        one(
            "LEFT",
            "The first characters; with a negative count, all but the last.",
            counted,
            |call| Ok(strings::left(call.text(0)?, call.integer(1)?).into()),
        ),
        one(
            "RIGHT",
            "The last characters; with a negative count, all but the first.",
            counted,
            |call| Ok(strings::right(call.text(0)?, call.integer(1)?).into()),
        ),
        one("REPEAT", "Repeats a string.", counted, |call| {
            let (text, count) = (
                call.text(0)?,
                usize::try_from(call.integer(1)?).unwrap_or(0),
            );
            call.check_text(count, text.len())?;
            Ok(text.repeat(count).into())
        }),
        one(
            "REVERSE",
            "Reverses the characters.",
            "(text STRING) -> STRING",
            |call| Ok(strings::reverse(call.text(0)?).into()),
        ),
        one(
            "STARTS_WITH",
            "Whether a string begins with another.",
            tested,
            |call| Ok(Value::Boolean(call.text(0)?.starts_with(call.text(1)?))),
        ),
        one(
            "ENDS_WITH",
            "Whether a string ends with another.",
            tested,
            |call| Ok(Value::Boolean(call.text(0)?.ends_with(call.text(1)?))),
        ),
        one(
            "STRPOS",
            "The position of a part from 1, or 0. Also written `POSITION(part IN text)`.",
            "(text STRING, part STRING) -> INTEGER",
            |call| count(strings::position(call.text(0)?, call.text(1)?)),
        ),
        one(
            "SPLIT_INDEX",
            "The part between delimiters at an index from 0, or NULL.",
            indexed,
            |call| {
                Ok(
                    strings::part(call.text(0)?, call.text(1)?, call.integer(2)?)
                        .map_or(Value::Null, Value::from),
                )
            },
        ),
        one(
            "SPLIT_PART",
            "The part at an index from 1, or from -1 at the end, or an empty string.",
            indexed,
            split_part,
        ),
        define(
            "SUBSTR",
            "The characters from a position, also written `SUBSTRING(text FROM start FOR \
             count)`. Positions below 1 are before the string.",
            vec![
                form("(text STRING, start BIGINT) -> STRING", substring),
                form(
                    "(text STRING, start BIGINT, count BIGINT) -> STRING",
                    substring,
                ),
            ],
        ),
        one(
            "REGEXP_LIKE",
            "Whether a regular expression matches a part of a string.",
            "(text STRING, pattern STRING) -> BOOLEAN",
            |call| {
                let pattern = call.scratch.regex(call.text(1)?)?;
                Ok(Value::Boolean(pattern.find(call.text(0)?)?.is_some()))
            },
        ),
        define(
            "SIMILAR_TO",
            "The operator `text SIMILAR TO pattern`. Like LIKE, it is false for NULL.",
            vec![lenient(
                "(text STRING, pattern STRING, escape STRING) -> BOOLEAN",
                similar,
            )],
        ),
    ]
}

fn others() -> Vec<Function> {
    vec![
        define(
            "CARDINALITY",
            "The number of elements or entries.",
            vec![
                form("(array ARRAY<T>) -> INTEGER", |call| {
                    count(call.items(0)?.len())
                }),
                form("(map MAP<K, V>) -> INTEGER", |call| {
                    count(call.entries(0)?.len())
                }),
            ],
        ),
        define(
            "LOG10",
            "The logarithm to base 10.",
            vec![form("(x DOUBLE) -> DOUBLE", |call| {
                Ok(Value::Float64(call.double(0)?.log10()))
            })],
        ),
        define(
            "LOG2",
            "The logarithm to base 2.",
            vec![form("(x DOUBLE) -> DOUBLE", |call| {
                Ok(Value::Float64(call.double(0)?.log2()))
            })],
        ),
        define(
            "TRY",
            "NULL instead of an error, which is not logged. `TRY_CAST(x AS type)` is `TRY(CAST(x \
             AS type))`.",
            vec![compiled("(value T) -> T", Origin::Try)],
        ),
    ]
}

fn count(count: usize) -> Result {
    i32::try_from(count)
        .map(Value::Int32)
        .map_err(|_| "the count is too large for INTEGER".into())
}

fn substring(call: &mut Call<'_>) -> Result {
    let start = call.integer(1)?.saturating_sub(1);
    let end = if call.values.len() > 2 {
        start.saturating_add(call.integer(2)?)
    } else {
        i64::MAX
    };
    if end < start {
        return Err("the length of a substring cannot be negative".into());
    }
    Ok(strings::slice(call.text(0)?, start, end).into())
}

fn trim(call: &Call<'_>, trim: for<'t> fn(&'t str, Option<&str>) -> &'t str) -> Result {
    let characters = (call.values.len() > 1).then(|| call.text(1)).transpose()?;
    Ok(trim(call.text(0)?, characters).into())
}

fn split_part(call: &mut Call<'_>) -> Result {
    let part = strings::split_part(call.text(0)?, call.text(1)?, call.integer(2)?);
    Ok(part.ok_or("the index of a part cannot be 0")?.into())
}

fn similar(call: &mut Call<'_>) -> Result {
    if call.values.iter().any(Value::is_null) {
        return Ok(Value::Boolean(false));
    }
    let regex = to_regex(
        call.text(1)?,
        call.text(2)?.chars().next(),
        RegexSyntax::Java,
    )?;
    let pattern = call.scratch.regex(&format!("(?s)\\A(?:{regex})\\z"))?;
    Ok(Value::Boolean(pattern.find(call.text(0)?)?.is_some()))
}
