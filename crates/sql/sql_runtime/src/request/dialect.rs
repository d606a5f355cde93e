//! The two dialects, the setting that chooses one, and the words of a statement in either.

use sql_catalog::engine::{Engine, Session};

pub const DIALECT_SETTING: &str = "mainstem.sql.dialect";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    Ksql,
    Postgres,
}

impl Dialect {
    /// Returns the dialect that the session or the server sets. Otherwise the entrance decides.
    pub fn chosen(engine: &Engine, session: &Session) -> Option<Self> {
        let name = engine.setting(session, DIALECT_SETTING)?;
        [Self::Ksql, Self::Postgres]
            .into_iter()
            .find(|dialect| name.eq_ignore_ascii_case(dialect.name()))
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Ksql => "ksql",
            Self::Postgres => "postgres",
        }
    }
}

/// Returns the words and symbols of a statement in lower case, without those in its strings.
pub fn words_of(statement: &str) -> Vec<String> {
    let is_letter = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '@');
    let mut spaced = String::new();
    for letter in statement
        .split('\'')
        .step_by(2)
        .flat_map(|part| part.chars().chain([' ']))
    {
        if is_letter(letter) {
            spaced.push(letter);
        } else {
            spaced.extend([' ', letter, ' ']);
        }
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

/// Whether a query reads a stream, a table or a topic, and not only constants or the catalog.
///
/// `is_declared` says whether a stream or a table has a name, which is in lower case.
pub fn reads_records(query: &str, is_declared: impl Fn(&str) -> bool) -> bool {
    let mut words = words_of(query);
    words.retain(|word| !matches!(word.as_str(), "\"" | "`"));
    words.push(";".to_owned());

    let mut has_table = false;
    for three in words.windows(3) {
        match [0, 1, 2].map(|index| three[index].as_str()) {
            [_, "(", _] | [_, _, "("] => {}
            ["from" | "join", name, _] if is_declared(name) => return true,
            ["from" | "join", "information_schema", _] => return false,
            ["from" | "join", name, _] if name.starts_with("pg_") => return false,
            ["from" | "join", ..] => has_table = true,
            _ => {}
        }
    }
    has_table
}
