//! Finds the table that a statement writes, because that decides its dialect.
use super::Tokens;
use query::definition::Name;

/// The kind of a statement that writes rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are the keywords")]
pub enum WriteVerb {
    Insert,
    Update,
    Delete,
    Truncate,
}

impl WriteVerb {
    /// Returns PostgreSQL's command tag for so many rows.
    pub fn tag(self, count: u64) -> String {
        match self {
            Self::Insert => format!("INSERT 0 {count}"),
            Self::Update => format!("UPDATE {count}"),
            Self::Delete => format!("DELETE {count}"),
            Self::Truncate => "TRUNCATE TABLE".to_owned(),
        }
    }
}

/// The start of a statement that writes rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteTarget {
    /// What it does.
    pub verb: WriteVerb,
    /// Its first table.
    pub table: Name,
    /// Whether ksqlDB's dialect has statements that begin like this one.
    pub may_be_ksql: bool,
}

const VERBS: [(&str, WriteVerb); 5] = [
    ("insert into", WriteVerb::Insert),
    ("update", WriteVerb::Update),
    ("delete from", WriteVerb::Delete),
    ("truncate table", WriteVerb::Truncate),
    ("truncate", WriteVerb::Truncate),
];

impl WriteTarget {
    /// Reads a statement only up to the name of its table. Returns `None` for another kind.
    pub fn of(statement: &str) -> Option<Self> {
        let mut tokens = Tokens::new(statement);
        let has_with = tokens.eat("with");
        if has_with {
            skip_common_tables(&mut tokens);
        }

        let (_, verb) = VERBS.into_iter().find(|(words, _)| tokens.eat(words))?;

        // In ksqlDB's dialect, a stream or table can have that name.
        if verb != WriteVerb::Insert && !tokens.clone().eat("only where") {
            tokens.eat("only");
        }
        let mut path = tokens.names(".").ok()?;
        Some(Self {
            verb,
            table: Name {
                name: path.pop()?,
                schema: path.pop(),
            },
            may_be_ksql: !has_with && matches!(verb, WriteVerb::Insert | WriteVerb::Delete),
        })
    }
}

/// Moves past the first parentheses that neither `AS` nor a further common table follows.
fn skip_common_tables(tokens: &mut Tokens<'_>) {
    loop {
        tokens.skip_to("(");
        tokens.next();
        tokens.skip_to(")");
        tokens.next();
        if !tokens.is_any("as ,") {
            return;
        }
    }
}
