//! The two dialects, the setting that chooses one, and the constructs in which they differ.

use sql_catalog::engine::{Engine, Session};

pub const DIALECT_SETTING: &str = "mainstem.sql.dialect";

/// Functions that both dialects have, with other results for some arguments.
const DIFFERING_FUNCTIONS: &str = "abs array_length avg cast ceil concat concat_ws exp floor greatest initcap least ln log \
     lpad power regexp_replace replace round rpad sign split sqrt stddev_samp substring trim trunc";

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

/// Warns a query in PostgreSQL's dialect of a user's function that would mean something else there.
pub fn function_warning(engine: &Engine, name: &str) -> Option<String> {
    // This text also has the definitions of the functions that it calls.
    let constructs = differing_constructs(&engine.functions().pin(&name.to_ascii_uppercase())?);
    (!constructs.is_empty()).then(|| {
        format!(
            "the function {name} follows ksqlDB's rules, which differ from PostgreSQL's in {}",
            constructs.join(", ")
        )
    })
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

/// Names the parts of a query whose results can depend on the dialect.
fn differing_constructs(query: &str) -> Vec<String> {
    let mut found = Vec::new();
    for pair in words_of(query).windows(2) {
        let construct = match (pair[0].as_str(), pair[1].as_str()) {
            ("join", _) => {
                "JOIN (ksqlDB's takes a table as it was at each record's time)".to_owned()
            }
            ("not", "in") => "NOT IN with NULL".to_owned(),
            ("|", "|") => "|| with NULL".to_owned(),
            ("/", divisor) if divisor != "*" => "division".to_owned(),
            ("by", number) if number.parse::<u32>().is_ok() => "positions after BY".to_owned(),
            ("sum", "(") => "sum() that overflows or has no values".to_owned(),
            ("rowtime", _) => "the type of ROWTIME".to_owned(),
            (name, "(") if DIFFERING_FUNCTIONS.split(' ').any(|it| it == name) => {
                format!("{name}()")
            }
            _ => continue,
        };
        if !found.contains(&construct) {
            found.push(construct);
        }
    }
    found
}
