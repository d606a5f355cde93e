//! Functions of regular expressions, in Java's syntax.
use super::{Call, Function, form, function};
use crate::eval::{OVER_BUDGET, RowError};
use java::regex::{Match, Pattern};
use schema::data::Value;

type Result = std::result::Result<Value, RowError>;

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, forms| function("REGULAR_EXPRESSION", name, about, forms);
    vec![
        define(
            "REGEXP_EXTRACT",
            "The first match of a regular expression in a string, or one capturing group of it.",
            vec![
                form("(pattern STRING, text STRING) -> STRING", extract),
                form(
                    "(pattern STRING, text STRING, group INTEGER) -> STRING",
                    extract,
                ),
            ],
        ),
        define(
            "REGEXP_EXTRACT_ALL",
            "All matches of a regular expression in a string, or one capturing group of each.",
            vec![
                form(
                    "(pattern STRING, text STRING) -> ARRAY<STRING>",
                    extract_all,
                ),
                form(
                    "(pattern STRING, text STRING, group INTEGER) -> ARRAY<STRING>",
                    extract_all,
                ),
            ],
        ),
        define(
            "REGEXP_REPLACE",
            "Replaces all matches of a regular expression. In the replacement, $1 is the first \
             capturing group.",
            vec![form(
                "(text STRING, pattern STRING, by STRING) -> STRING",
                replace,
            )],
        ),
        define(
            "REGEXP_SPLIT_TO_ARRAY",
            "Splits a string at the matches of a regular expression.",
            vec![form(
                "(text STRING, pattern STRING) -> ARRAY<STRING>",
                split,
            )],
        ),
    ]
}

/// Returns the index of the group that the call asks for, or `None` if the pattern has no such
/// group.
fn group_index(call: &Call<'_>, pattern: &Pattern) -> std::result::Result<Option<usize>, RowError> {
    let index = if call.values.len() > 2 {
        call.integer(2)?
    } else {
        0
    };
    Ok(usize::try_from(index)
        .ok()
        .filter(|index| *index <= pattern.group_count()))
}

fn group(found: &Match<'_>, index: usize) -> Value {
    found.group(index).map_or(Value::Null, Value::from)
}

fn extract(call: &mut Call<'_>) -> Result {
    let pattern = call.scratch.regex(call.text(0)?)?;
    let Some(index) = group_index(call, &pattern)? else {
        return Ok(Value::Null);
    };
    Ok(pattern
        .find(call.text(1)?)?
        .map_or(Value::Null, |found| group(&found, index)))
}

fn extract_all(call: &mut Call<'_>) -> Result {
    let pattern = call.scratch.regex(call.text(0)?)?;
    let Some(index) = group_index(call, &pattern)? else {
        return Ok(Value::Null);
    };
    let mut groups = Vec::new();
    for found in pattern.find_all(call.text(1)?) {
        let value = group(&found?, index);
        call.scratch.budget.hold(&value)?;
        groups.push(value);
    }
    Ok(Value::array(groups))
}

fn replace(call: &mut Call<'_>) -> Result {
    let pattern = call.scratch.regex(call.text(1)?)?;
    let replaced = pattern.replace_all_within(
        call.text(0)?,
        call.text(2)?,
        call.scratch.budget.room_for_text(),
    )?;
    replaced.map(Value::from).ok_or_else(|| OVER_BUDGET.into())
}

fn split(call: &mut Call<'_>) -> Result {
    let text = call.text(0)?;
    let pattern = call.text(1)?;
    if pattern.is_empty() && !text.is_empty() {
        call.check_parts(text.len(), || text.chars().count())?;
        return Ok(Value::array(
            text.chars().map(|character| character.to_string().into()),
        ));
    }

    let pattern = call.scratch.regex(pattern)?;
    call.check_parts(text.len(), || {
        pattern
            .find_all(text)
            .take_while(std::result::Result::is_ok)
            .count()
    })?;

    let mut parts = pattern.split(text)?;
    if pattern.find("")?.is_some() {
        // ksqlDB uses `Pattern.split` then: an empty match at the start and all at the end give no
        // parts.
        if pattern
            .find(text)?
            .is_some_and(|first| first.group(0) == Some(""))
            && parts[0].is_empty()
        {
            parts.remove(0);
        }
        while parts.len() > usize::from(text.is_empty()) && parts.last() == Some(&"") {
            parts.pop();
        }
    }
    Ok(Value::array(parts.into_iter().map(Value::from)))
}
