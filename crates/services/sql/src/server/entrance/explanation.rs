//! Chooses the message for a query that both dialects refuse.
use query::{Error, SqlState, tokenize};
use sql_catalog::engine::{Engine, Session};
use sql_plan::text;
use sql_runtime::request::{reply::with_hint, statement::offset_of};

/// Returns the message for a query that both dialects refuse, or `None` if the engine's says all.
///
/// `refusal` is the message of the engine, and `error` is that of the ad-hoc query.
pub(super) fn explanation(
    engine: &Engine,
    statement: &str,
    session: &Session,
    refusal: &str,
    error: &Error,
) -> Option<String> {
    let is_syntax = error.code() == SqlState::SYNTAX_ERROR;
    let lacks_backticks = || {
        let substituted = engine.substitute(statement, session);
        substituted.is_ok_and(|text| text::lacks_backticks(&text))
    };

    match text::parse(statement) {
        // The parser that got further has the dialect that was meant.
        Err(unreadable) if is_syntax && error.offset() <= offset_of(&unreadable, statement) => None,
        // The engine knows that `shop.notes` is probably a topic, unless `shop` is a schema.
        Err(_) if error.code() == SqlState::UNDEFINED_TABLE && lacks_backticks() => {
            is_about_schema(engine, error).then(|| with_hint(error))
        }
        // A reserved word is the likely cause, as in `SUM(size)` beside `http->status`.
        Err(unreadable)
            if error.code() == SqlState::UNDEFINED_COLUMN
                && statement.contains("->")
                && let Some(word) = reserved_name(statement, &unreadable) =>
        {
            Some(format!(
                "{refusal}\n{word} is a reserved word; write `{word}` for a column.\nAs an ad-hoc query: {}",
                with_hint(error)
            ))
        }
        Err(_) if lacks_backticks() && statement.contains("->") => Some(format!(
            "{refusal}\nAs an ad-hoc query: {}",
            with_hint(error)
        )),
        Err(_) => Some(with_hint(error)),
        // The engine has no advice, and its word "source" means something else in PostgreSQL's.
        Ok(_)
            if error.code() == SqlState::UNDEFINED_TABLE
                && refusal.ends_with("` does not exist.")
                && !statement.contains('`') =>
        {
            Some(with_hint(error))
        }
        Ok(_) if is_syntax || repeats(error, statement, refusal) => None,
        Ok(_) => Some(format!(
            "{refusal}\nAs an ad-hoc query: {}",
            with_hint(error)
        )),
    }
}

/// Whether the relation that an error misses is qualified with a schema that exists.
fn is_about_schema(engine: &Engine, error: &Error) -> bool {
    let name = error.message().split('"').nth(1).unwrap_or_default();
    name.split_once('.').is_some_and(|(schema, _)| {
        engine.objects().has_schema(schema) || matches!(schema, "pg_catalog" | "information_schema")
    })
}

/// Returns the word at a syntax error, if the statement is valid with backticks around it.
fn reserved_name(statement: &str, error: &text::Error) -> Option<String> {
    let is_border = |it: char| !it.is_alphanumeric() && it != '_';
    let (before, rest) = statement.split_at_checked(offset_of(error, statement)?)?;
    let word = rest.split(is_border).next().filter(|it| !it.is_empty())?;

    let name = word.to_uppercase();
    let mended = format!("{before}{}", rest.replace(word, &text::quoted(&name)));
    text::parse(&mended).is_ok().then_some(name)
}

/// Whether an error would tell the reader nothing new: the refusal has its text, or its name.
fn repeats(error: &Error, statement: &str, refusal: &str) -> bool {
    let mut words = refusal.split(|it: char| it.is_whitespace() || "'`\".,:()".contains(it));
    refusal
        .to_lowercase()
        .contains(&error.message().to_lowercase())
        || unresolved_name(error, statement)
            .is_some_and(|name| words.any(|word| word.eq_ignore_ascii_case(&name)))
}

/// Returns the name at which an error points, without its qualifiers.
fn unresolved_name(error: &Error, statement: &str) -> Option<String> {
    const ABOUT_NAMES: [SqlState; 4] = [
        SqlState::UNDEFINED_COLUMN,
        SqlState::UNDEFINED_TABLE,
        SqlState::UNDEFINED_FUNCTION,
        SqlState::AMBIGUOUS_COLUMN,
    ];

    let offset = error
        .offset()
        .filter(|_| ABOUT_NAMES.contains(&error.code()))?;
    let tokens = tokenize(statement.get(offset..)?).ok()?;
    let last = tokens
        .chunks(2)
        .find(|pair| pair.get(1).is_none_or(|it| it.text != "."))?;
    Some(last[0].text.clone())
}
