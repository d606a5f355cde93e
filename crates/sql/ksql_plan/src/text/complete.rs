//! Finds what could come next in a statement that somebody types.
use super::{
    lexer::{Kind, Token, tokens},
    parser::{Parser, keywords},
    quoted_if_needed, split,
};
use base::ColdSort;

/// A stream or a table whose names can be completed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceNames {
    /// The name of the stream or table.
    pub name: String,
    /// The names of its columns.
    pub columns: Vec<String>,
}

/// Completes the word at the end of a text: where it begins, and what it could become.
///
/// The parser tells which keywords fit. Where a name fits, it is one of a source behind words such
/// as FROM, and otherwise one of a column or a function.
pub fn complete(text: &str, sources: &[SourceNames], functions: &[&str]) -> (usize, Vec<String>) {
    let last = last_token(text).filter(|token| {
        let is_word = matches!(token.kind, Kind::Word | Kind::DigitName);
        is_word && token.start + token.text.len() == text.len()
    });
    let start = last.map_or(text.len(), |token| token.start);
    let (before, begun) = text.split_at(start);
    let statement = split(before).unfinished.unwrap_or_default();
    let expected = expected(statement);
    let mut found: Vec<String> = keywords(&expected).map(str::to_owned).collect();

    if expected.contains(&"IDENTIFIER") {
        // The parser has accepted the statement's number of tokens.
        let words: Vec<Token<'_>> = tokens(statement).collect();
        let previous = last_token(statement);
        let of_source = [
            "FROM", "JOIN", "INTO", "DESCRIBE", "STREAM", "TABLE", "EXISTS", "EXTENDED",
        ];

        if previous.is_some_and(|word| of_source.iter().any(|known| word.is(known))) {
            found.extend(sources.iter().map(|source| quoted_if_needed(&source.name)));
        } else {
            let is_read = |source: &&SourceNames| {
                words
                    .iter()
                    .any(|word| word.text.eq_ignore_ascii_case(&source.name))
            };
            // The columns of all sources, as long as the statement has not said which ones it
            // reads.
            let read: Vec<&SourceNames> = sources.iter().filter(is_read).collect();
            let read = if read.is_empty() {
                sources.iter().collect()
            } else {
                read
            };
            let columns = read.iter().flat_map(|source| &source.columns);
            found.extend(columns.map(|column| quoted_if_needed(column)));
            found.extend(functions.iter().map(|name| format!("{name}(")));
        }
    }

    found.retain(|word| {
        let fits = word
            .get(..begun.len())
            .is_some_and(|head| head.eq_ignore_ascii_case(begun));
        // Names in backticks begin with one, which nobody has typed yet.
        fits || word
            .strip_prefix('`')
            .is_some_and(|word| !begun.is_empty() && word.starts_with(begun))
    });
    found.cold_sort();
    found.dedup();
    (start, found)
}

fn last_token(text: &str) -> Option<Token<'_>> {
    tokens(text).filter(|token| token.kind != Kind::End).last()
}

/// What could stand behind the beginning of a statement.
fn expected(beginning: &str) -> Vec<&'static str> {
    let Ok(mut parser) = Parser::new(beginning, false) else {
        return Vec::new();
    };
    let _ = parser.statement().and_then(|_| parser.need(";"));
    parser.expected_at_end()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn completes(text: &str, expected: &[&str]) {
        let orders = SourceNames {
            name: "ORDERS".to_owned(),
            columns: vec!["CITY".to_owned(), "price".to_owned()],
        };
        let users = SourceNames {
            name: "USERS".to_owned(),
            columns: vec!["CITIZEN".to_owned()],
        };
        let (start, found) = complete(text, &[orders, users], &["CEIL", "COUNT"]);
        assert_eq!(found, expected, "{text}");
        assert!(text[start..].chars().all(char::is_alphanumeric), "{text}");
    }

    #[test]
    fn keywords_come_from_the_parser() {
        completes("sel", &["SELECT"]);
        completes("LIST STREAMS; dr", &["DROP"]);
        completes("SELECT * FROM orders EM", &["EMIT"]);
        completes("SELECT * FROM orders EMIT ", &["CHANGES", "FINAL"]);
    }

    #[test]
    fn names_fit_their_place() {
        completes("SELECT * FROM o", &["ORDERS"]);
        completes("DESCRIBE us", &["USERS"]);
        completes("SELECT * FROM orders WHERE ci", &["CITY"]);
        completes("SELECT ci", &["CITIZEN", "CITY"]);
        completes("SELECT cou", &["COUNT("]);
        completes("SELECT pri", &["`price`"]);
    }
}
