//! Refuses the calls of ksqlDB's functions that have another result in Flink, Spark, MySQL or
//! RisingWave.
//!
//! Nothing in such a call tells which result its author expects, and those systems often disagree
//! among themselves. So the error says how to write it without doubt. Only the binder asks, and a
//! stored plan keeps ksqlDB's result.
use super::{Body, Function};
use crate::{
    Options, Result, Type,
    error::error,
    plan::{Expr, Op},
};

/// The characters that have a meaning in a regular expression.
const REGEX_SYMBOLS: &str = r"\.|*+?^$()[]{}";
const HALF_YEAR_MICROS: i64 = 182 * 86_400 * 1_000_000;

/// Why a call is refused.
struct Ambiguity {
    /// What ksqlDB and the others make of it.
    difference: &'static str,
    hint: &'static str,
}

/// Fails if this call of a built-in function means something else in another system.
pub(crate) fn refuse_ambiguous(
    function: &Function,
    arguments: &[Expr],
    options: &Options,
) -> Result<()> {
    if !matches!(&function.body, Body::Guest(guest) if guest.user.is_none()) {
        return Ok(());
    }

    let name = function.name.as_str();
    let ambiguity = of_text(name, arguments)
        .or_else(|| of_collections(name, arguments))
        .or_else(|| of_times(name, arguments, options))
        .or_else(|| of_numbers(name));
    let Some(Ambiguity { difference, hint }) = ambiguity else {
        return Ok(());
    };

    let error = error!(
        FEATURE_NOT_SUPPORTED,
        "this call of {name} is ambiguous: {difference}"
    );
    Err(error.with_hint(hint))
}

fn of_text(name: &str, arguments: &[Expr]) -> Option<Ambiguity> {
    Some(match (name, arguments) {
        ("regexp_extract", _) => Ambiguity {
            difference: "ksqlDB takes the pattern first, and Flink and Spark the text",
            hint: "Write (regexp_match(text, pattern))[1] for the first group, or \
                   regexp_substr(text, pattern) for the whole match.",
        },
        ("regexp_extract_all", _) => Ambiguity {
            difference: "ksqlDB takes the pattern first, and Flink and Spark the text",
            hint: "Write ARRAY(SELECT (regexp_matches(text, pattern, 'g'))[1]).",
        },
        ("split", [text, delimiter]) if text.kind != Type::Bytea && may_be_regex(delimiter) => {
            Ambiguity {
                difference: "the delimiter is plain text in ksqlDB and Flink, and a regular \
                             expression in Spark",
                hint: "Write string_to_array(text, delimiter) or regexp_split_to_array(text, \
                       pattern).",
            }
        }
        ("mask", [_]) => Ambiguity {
            difference: "ksqlDB hides punctuation and spaces, and Spark keeps them",
            hint: "Write mask(text, 'X', 'x', 'n', '-') to hide them, or NULL as the last \
                   argument to keep them.",
        },
        _ => return None,
    })
}

fn of_collections(name: &str, arguments: &[Expr]) -> Option<Ambiguity> {
    Some(match (name, arguments) {
        ("slice", _) => Ambiguity {
            difference: "the third argument is the last index in ksqlDB, and a length in Spark",
            hint: "Write array[first:last].",
        },
        ("array_concat", _) => Ambiguity {
            difference: "a NULL array counts as empty in ksqlDB, and gives NULL in Flink",
            hint: "Write array_cat(first, second), in which it counts as empty.",
        },
        ("array_contains", _) => Ambiguity {
            difference: "a NULL array gives false in ksqlDB, and NULL in Flink and Spark",
            hint: "Write element = ANY (array).",
        },
        ("array_join", [_, _]) => Ambiguity {
            difference: "ksqlDB writes a NULL element as null, and Flink, Spark and RisingWave \
                         leave it out",
            hint: "Write array_to_string(array, separator), which leaves it out.",
        },
        ("array_sort", [_]) => Ambiguity {
            difference: "NULL comes last in ksqlDB, and first in Flink",
            hint: "Write array_sort(array, 'ASC'), in which it comes last.",
        },
        ("json_value", _) => Ambiguity {
            difference: "an object or an array gives its text in ksqlDB's dialect, and NULL in \
                         Flink and MySQL",
            hint: "Write document::jsonb #>> '{a,b}' or extractjsonfield(document, '$.a.b'), \
                   which give its text.",
        },
        ("json_keys", _) => Ambiguity {
            difference: "ksqlDB returns an array in the document's order, and MySQL sorted JSON",
            hint: "Write ARRAY(SELECT json_object_keys(document::json)).",
        },
        _ => return None,
    })
}

fn of_times(name: &str, arguments: &[Expr], options: &Options) -> Option<Ambiguity> {
    let reads_calendar = matches!(
        name,
        "year"
            | "quarter"
            | "month"
            | "day"
            | "dayofmonth"
            | "dayofweek"
            | "dayofyear"
            | "hour"
            | "minute"
            | "second"
            | "date_format"
    );
    let is_local = |time: &Expr| time.kind == Type::TimestampTz && !is_in_utc(options);

    Some(match (name, arguments) {
        ("from_unixtime", _) => Ambiguity {
            difference: "ksqlDB takes milliseconds, and Flink, Spark and MySQL seconds",
            hint: "Write to_timestamp(seconds) or to_timestamp(milliseconds / 1000.0).",
        },
        ("unix_timestamp", _) => Ambiguity {
            difference: "ksqlDB returns milliseconds, and Flink, Spark and MySQL seconds",
            hint: "Write floor(extract(epoch FROM time))::bigint for seconds, or \
                   floor(extract(epoch FROM time) * 1000)::bigint for milliseconds.",
        },
        ("from_days", _) => Ambiguity {
            difference: "ksqlDB counts from 1970, and MySQL from the year 0",
            hint: "Write DATE '1970-01-01' + days.",
        },
        ("week", _) => Ambiguity {
            difference: "a week begins on Monday in ksqlDB's dialect and Flink, and on Sunday in \
                         MySQL",
            hint: "Write extract(week FROM time) for the week of ISO 8601.",
        },
        ("date_format", [_, pattern, ..]) if is_percent_pattern(pattern) => Ambiguity {
            difference: "the pattern has MySQL's form, but would be read as Java's",
            hint: "Write to_char(time, 'YYYY-MM-DD HH24:MI:SS').",
        },
        (_, [time, ..]) if reads_calendar && time.kind.is_integer() => Ambiguity {
            difference: "a number is milliseconds in ksqlDB's dialect, and the digits of a date in \
                         MySQL",
            hint: "Convert it first, as with to_timestamp(milliseconds / 1000.0).",
        },
        // A third argument of `date_format` names the zone.
        (_, [time] | [time, _]) if reads_calendar && is_local(time) => Ambiguity {
            difference: "ksqlDB's dialect reads the time in UTC, and Flink, Spark and MySQL in the \
                         session's time zone",
            hint: "Write time::timestamp for the session's zone, or time AT TIME ZONE 'UTC'.",
        },
        _ => return None,
    })
}

fn of_numbers(name: &str) -> Option<Ambiguity> {
    (name == "log2").then_some(Ambiguity {
        difference: "a negative number gives NaN in ksqlDB's dialect, and NULL in Spark and MySQL",
        hint: "Write log(2, number::numeric), which fails for it.",
    })
}

/// Returns the text of a literal. It is empty for NULL.
fn literal_text(argument: &Expr) -> Option<&str> {
    match &argument.op {
        Op::Constant(value) => Some(value.as_str()),
        _ => None,
    }
}

fn may_be_regex(delimiter: &Expr) -> bool {
    literal_text(delimiter).is_none_or(|text| text.chars().any(|it| REGEX_SYMBOLS.contains(it)))
}

/// Whether it is a literal with a field such as `%Y`.
fn is_percent_pattern(pattern: &Expr) -> bool {
    let text = literal_text(pattern).unwrap_or_default();
    text.split('%')
        .skip(1)
        .any(|rest| rest.starts_with(char::is_alphabetic))
}

/// UTC has several names, so this compares the offsets in winter and in summer.
fn is_in_utc(options: &Options) -> bool {
    [options.now_micros, options.now_micros + HALF_YEAR_MICROS]
        .into_iter()
        .all(|instant| options.zone.offset(instant) == 0)
}
