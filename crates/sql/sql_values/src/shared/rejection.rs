//! The error of a check that both dialects make, such as that of a setting or of a topic's name.
use std::fmt;

/// What is wrong, and what to do about it. Each dialect makes its own error of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// What is wrong.
    pub message: String,
    /// The next step, if one is known.
    pub hint: Option<String>,
}

impl Rejection {
    /// Returns one without a hint.
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            hint: None,
        }
    }

    /// Adds the next step.
    #[must_use]
    pub fn advise(self, hint: &str) -> Self {
        Self {
            hint: Some(hint.to_owned()),
            ..self
        }
    }

    /// Adds the name that was most likely meant, if there is one.
    #[must_use]
    pub fn suggest(self, name: Option<&str>) -> Self {
        match name {
            Some(name) => self.advise(&format!("Did you mean {name}?")),
            None => self,
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.hint {
            Some(hint) => write!(f, "{}\n{hint}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

impl std::error::Error for Rejection {}
