//! A statement that was found to have PostgreSQL's dialect.
use postgres_wire::{TOPICS, WriteVerb};
use query::definition::{Name, Statement};

pub enum PostgresStatement {
    Definition(ViewRequest),
    /// It changes the rows of a stored table. The text has the values of the variables.
    Write {
        verb: WriteVerb,
        text: String,
    },
}

/// A statement about schemas, tables or views.
pub struct ViewRequest {
    /// The text with the values of the session's variables.
    pub text: String,
    pub statement: Statement,
}

/// Whether it is a name in the schema `topics`.
pub fn names_topic(name: &Name) -> bool {
    name.schema.as_deref() == Some(TOPICS)
}

/// The result of such a statement.
#[derive(Clone, Debug)]
pub enum Answer {
    /// It has succeeded, with this message.
    Done(String),
    /// The rows of `RETURNING`, as PostgreSQL's text. `None` is NULL.
    Returned {
        columns: Vec<String>,
        rows: Vec<Vec<Option<String>>>,
    },
    /// Rows of text about schemas or views.
    Rows {
        columns: Vec<&'static str>,
        rows: Vec<Vec<String>>,
    },
}
