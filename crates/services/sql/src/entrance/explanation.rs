//! Chooses the message for a query that both dialects refuse.
use crate::{adhoc::http_query::with_hint, request::statement::offset_of, text};
use query::{Error, SqlState};

/// Returns the message for a query that both dialects refuse, or `None` if the engine's says all.
pub(crate) fn explanation(statement: &str, refusal: &str, error: &Error) -> Option<String> {
    let is_syntax = error.code() == SqlState::SYNTAX_ERROR;
    match text::parse(statement) {
        // The parser that got further has the dialect that was meant.
        Err(unreadable) if is_syntax && error.offset() <= offset_of(&unreadable, statement) => None,
        // The engine knows that `shop.notes` is probably a topic.
        Err(_) if error.code() == SqlState::UNDEFINED_TABLE && refusal.contains("backticks") => {
            None
        }
        Err(_) => Some(with_hint(error)),
        Ok(_) => {
            let name = error
                .message()
                .split('"')
                .nth(1)
                .or_else(|| error.message().strip_prefix("function ")?.split('(').next());
            let mut words =
                refusal.split(|it: char| it.is_whitespace() || "'`\".,:()".contains(it));
            let has_same_cause = refusal.contains(error.message())
                || name.is_some_and(|name| words.any(|it| it.eq_ignore_ascii_case(name)));
            (!is_syntax && !has_same_cause)
                .then(|| format!("{refusal}\nAs an ad-hoc query: {}", with_hint(error)))
        }
    }
}
