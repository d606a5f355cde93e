//! What is said about text that cannot be read: ksqlDB's message, and then what to do.
use super::{Location, Position};
pub use sql_values::shared::nearest::nearest;
use sql_values::shared::rejection::Rejection;
use std::fmt;

/// Why a statement cannot be parsed or planned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Error {
    /// What is wrong. It has ksqlDB's words where test cases compare them.
    pub message: String,
    /// Where the error is in the text; the default if that is unknown.
    pub at: Position,
    /// What to do about it, if we can tell.
    pub hint: Option<String>,
    /// The statement that could not be read; empty when the text was no statement.
    pub statement: String,
}

impl Error {
    /// An error of a statement that can be read, but means nothing.
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            at: Position::default(),
            hint: None,
            statement: String::new(),
        }
    }

    /// Adds the position, unless the error has a more exact one already.
    #[must_use]
    pub fn at(mut self, at: Location) -> Self {
        if self.at == Position::default() {
            self.at = at.0;
        }
        self
    }

    /// Adds a hint, unless the error has one already.
    #[must_use]
    pub fn hint(mut self, hint: Option<String>) -> Self {
        self.hint = self.hint.or(hint);
        self
    }

    /// Adds what to do, unless the error has a hint already.
    #[must_use]
    pub fn advise(self, hint: &str) -> Self {
        self.hint(Some(hint.to_owned()))
    }

    /// Adds the name that was most likely meant, as [`nearest`] has found it.
    #[must_use]
    pub fn suggest(self, name: Option<&str>) -> Self {
        self.hint(name.map(|name| format!("Did you mean {name}?")))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        if !self.statement.is_empty() {
            write!(f, "\nStatement: {}", self.statement)?;
        }
        match &self.hint {
            Some(hint) => write!(f, "\n{hint}"),
            None => Ok(()),
        }
    }
}

impl From<schema::Error> for Error {
    fn from(error: schema::Error) -> Self {
        Self::new(error.to_string())
    }
}

impl From<Rejection> for Error {
    fn from(Rejection { message, hint }: Rejection) -> Self {
        Self::new(message).hint(hint)
    }
}
