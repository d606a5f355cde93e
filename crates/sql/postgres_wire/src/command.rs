//! Decides which dialect a statement has, and parses those that are about the session.
mod cursors;
mod explain;
mod session;
mod tokens;
mod write;

pub(crate) use cursors::{Declare, Fetch};
pub(crate) use explain::Explain;
pub(crate) use session::{Assignment, Transaction};
pub(crate) use tokens::Tokens;
pub use write::{WriteTarget, WriteVerb};

use crate::{copy::CopyFormat, error::unsupported};
use query::{Result, definition};

const QUERY_STARTS: &str = "select with values table (";
/// What PostgreSQL has, and ksqlDB does not.
const OTHER_STATEMENTS: &str = "analyze call checkpoint cluster do execute import listen load lock merge notify prepare \
     reassign reindex vacuum";
const OTHER_OBJECTS: &str = "database domain extension procedure recursive role sequence temp temporary trigger unlogged \
     user";

/// What to do for a statement. The first five have a [`Body`].
pub(crate) enum Command {
    Run,
    Explain(Explain),
    Copy(Box<CopyFormat>),
    /// The table is as the client has written it.
    CopyFrom {
        table: String,
        format: Box<CopyFormat>,
    },
    Declare(Declare),
    Fetch(Fetch),
    /// Without a name, it means all. So do the next three.
    Close(Option<String>),
    Deallocate(Option<String>),
    Show(Option<String>),
    Reset(Option<String>),
    Set(Vec<Assignment>),
    DiscardAll,
    DiscardTemporary,
    Transaction(Transaction),
    /// Removes what no session can have, and has this tag.
    NoEffect(&'static str),
    Empty,
}

/// A query, or a statement of ksqlDB's dialect.
pub(crate) struct Body {
    pub text: String,
    /// Where it begins in the client's text, if it is a part of that.
    pub start: Option<usize>,
}

impl Body {
    /// Takes all remaining tokens.
    pub(crate) fn rest(tokens: &mut Tokens<'_>) -> Self {
        let start = std::mem::replace(&mut tokens.offset, tokens.text.len());
        Self {
            text: tokens.text[start..].to_owned(),
            start: Some(start),
        }
    }
}

/// Whether a text is one query of PostgreSQL's dialect, by its first word and the absence of
/// `EMIT`.
pub fn is_query(text: &str) -> bool {
    Tokens::new(text).is_any(QUERY_STARTS)
        && emit_offset(text).is_none()
        && split(text).nth(1).is_none()
        && WriteTarget::of(text).is_none()
}

/// Returns about how many tokens a text has, without any memory for them.
pub fn count_tokens(text: &str) -> usize {
    Tokens::new(text).count()
}

/// Returns the query of a statement that is `EXPLAIN` and such a query.
pub fn explained_query(text: &str) -> Option<&str> {
    let mut tokens = Tokens::new(text);
    tokens
        .eat("explain")
        .then(|| &text[tokens.offset..])
        .filter(|query| is_query(query))
}

/// Parses a statement about schemas or views. Returns `None` for any other, and mostly needs only
/// the first word for that.
pub fn parse_definition(text: &str) -> Result<Option<definition::Statement>> {
    if Tokens::new(text).is_any(definition::FIRST_WORDS) {
        definition::parse(text)
    } else {
        Ok(None)
    }
}

/// Whether a text is one statement about schemas or views that changes nothing.
pub fn only_reads_views(text: &str) -> bool {
    split(text).nth(1).is_none()
        && Tokens::new(text).is_any("describe explain flush list refresh show subscribe")
        && parse_definition(text)
            .ok()
            .flatten()
            .is_some_and(|it| !matches!(it, definition::Statement::Refresh(_)))
        && !text.contains("/*")
}

pub(crate) fn emit_offset(text: &str) -> Option<usize> {
    let mut tokens = Tokens::new(text);
    loop {
        let offset = tokens.offset;
        if tokens.next()?.eq_ignore_ascii_case("emit") && tokens.is_any("changes final") {
            return Some(offset);
        }
    }
}

/// Returns the statements that are not empty, without their semicolons. Their offsets are those of
/// the whole text.
pub(crate) fn split(text: &str) -> impl Iterator<Item = Tokens<'_>> {
    let mut tokens = Tokens::new(text);
    std::iter::from_fn(move || {
        while tokens.eat(";") {}
        let start = tokens.offset;
        let mut end = tokens.offset;
        while tokens.next().is_some_and(|token| token != ";") {
            end = tokens.offset;
        }
        (start < end).then(|| Tokens {
            text: &text[..end],
            offset: start,
        })
    })
}

pub(crate) fn parse(mut whole: Tokens<'_>) -> Result<(Command, Option<Body>)> {
    let tokens = &mut whole.clone();
    let mut body = None;
    let first = tokens.next().unwrap_or_default().to_ascii_lowercase();
    let refuse = |what: &str| Err(unsupported(&what.to_uppercase()).at(whole.offset));
    let command = match first.as_str() {
        "" => Command::Empty,
        "show"
            if tokens
                .is_any("create late rejected schemas materialized sink sinks source sources") =>
        {
            Command::Run
        }
        "explain"
            if tokens.is_any("analyze analyse verbose (")
                || is_query(&tokens.text[tokens.offset..]) =>
        {
            let explain = Explain::parse(tokens)?;
            if !is_query(&tokens.text[tokens.offset..]) {
                return Err(
                    unsupported("EXPLAIN with options for this statement").at(tokens.offset)
                );
            }
            body = Some(Body::rest(tokens));
            Command::Explain(explain)
        }
        "copy" => {
            let (command, query) = crate::copy::parse(tokens)?;
            body = Some(query);
            command
        }
        "declare" => {
            let declare = Declare::parse(tokens)?;
            body = Some(Body::rest(tokens));
            Command::Declare(declare)
        }
        "fetch" | "move" => Command::Fetch(Fetch::parse(tokens, first == "move")?),
        "close" => Command::Close(name_or_all(tokens)?),
        "deallocate" => {
            tokens.eat("prepare");
            Command::Deallocate(name_or_all(tokens)?)
        }
        "create" | "drop" | "alter" => {
            tokens.eat("or replace");
            let is_view = tokens.eat("temp view") || tokens.eat("temporary view");
            if !is_view && tokens.is_any(OTHER_OBJECTS) {
                return refuse(&format!("{first} {}", tokens.peek()));
            }
            Command::Run
        }
        _ if whole.is_any(OTHER_STATEMENTS) => return refuse(&first),
        _ => session::parse(&first, tokens)?.unwrap_or(Command::Run),
    };

    match command {
        Command::Run => Ok((command, Some(Body::rest(&mut whole)))),
        _ if tokens.is_at_end() => Ok((command, body)),
        _ => Err(tokens.unexpected()),
    }
}

fn name_or_all(tokens: &mut Tokens<'_>) -> Result<Option<String>> {
    (!tokens.eat("all")).then(|| tokens.name()).transpose()
}

/// Returns the command tag for a statement of ksqlDB's dialect that has no rows.
pub(crate) fn tag_of(statement: &str, written: u64) -> String {
    let mut tokens = Tokens::new(statement);
    let verb = tokens.next().unwrap_or_default().to_uppercase();
    match verb.as_str() {
        "INSERT" => format!("INSERT 0 {written}"),
        "DELETE" => format!("DELETE {written}"),
        "REFRESH" if tokens.is_any("materialized") => "REFRESH MATERIALIZED VIEW".to_owned(),
        "ALTER" if tokens.is_any("default") => "ALTER DEFAULT PRIVILEGES".to_owned(),
        "CREATE" | "DROP" | "ALTER" => {
            while tokens.eat_any("or replace temp temporary unique") {}
            if tokens.eat("sink") && !tokens.is_any("connector") {
                return format!("{verb} SINK");
            }
            if tokens.eat("source") && !tokens.is_any("stream table connector") {
                return format!("{verb} SOURCE");
            }
            if tokens.eat("materialized") {
                return format!("{verb} MATERIALIZED VIEW");
            }
            format!("{verb} {}", tokens.peek().to_uppercase())
        }
        _ => verb,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_semicolon_in_quotes_or_comments_ends_no_statement() {
        for first in [
            "a ';'';'",
            "a \";\"",
            "a `;`",
            r"a E'\';'",
            r"a '\'",
            "a $x$;$$;$x$",
            "a /*;/*;*/;*/",
            "a --;\n",
            "a$b$ $1",
        ] {
            let text = format!("; {first};; é");
            let found: Vec<_> = split(&text).map(|it| &it.text[it.offset..]).collect();
            assert_eq!(found, [first, "é"]);
        }
    }

    #[test]
    fn only_one_select_without_emit_is_a_query() {
        for (text, expected) in [
            ("/* c */ (SELECT 1);", true),
            ("select 'EMIT CHANGES', emit from t", true),
            ("SELECT * FROM t Emit /**/ Changes LIMIT 1", false),
            ("SELECT 1; DROP STREAM s;", false),
            ("SHOW STREAMS", false),
        ] {
            assert_eq!(is_query(text), expected, "{text}");
        }
    }
}
