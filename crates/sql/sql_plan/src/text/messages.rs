//! What is said about text that cannot be read: ksqlDB's message, and then what to do.
use super::{Location, Position};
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

/// The candidate that a misspelled word was most likely meant to be.
///
/// Two words are near if at most a third of the characters differ. Neighbours that changed places
/// count once.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    nearest_of(word, &mut candidates.into_iter())
}

fn nearest_of<'a>(word: &str, candidates: &mut dyn Iterator<Item = &'a str>) -> Option<&'a str> {
    let upper = |text: &str| {
        text.chars()
            .map(|c| c.to_ascii_uppercase())
            .collect::<Vec<_>>()
    };
    let word = upper(word);
    let allowed = word.len().div_ceil(3).min(3);
    if word.len() > 64 {
        return None;
    }

    let near = candidates.filter_map(|candidate| {
        let other = upper(candidate);
        let differs = other.len().abs_diff(word.len()) <= allowed && other != word;
        let distance = if differs {
            distance(&word, &other)
        } else {
            usize::MAX
        };
        (distance <= allowed && distance < word.len()).then_some((distance, candidate))
    });
    near.min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

fn distance(left: &[char], right: &[char]) -> usize {
    let mut before = vec![0; right.len() + 1];
    let mut previous: Vec<usize> = (0..=right.len()).collect();
    for i in 1..=left.len() {
        let mut current = vec![i; right.len() + 1];
        for j in 1..=right.len() {
            let changed = previous[j - 1] + usize::from(left[i - 1] != right[j - 1]);
            current[j] = changed.min(previous[j] + 1).min(current[j - 1] + 1);
            if i > 1 && j > 1 && left[i - 1] == right[j - 2] && left[i - 2] == right[j - 1] {
                current[j] = current[j].min(before[j - 2] + 1);
            }
        }
        before = std::mem::replace(&mut previous, current);
    }
    previous[right.len()]
}

impl From<schema::Error> for Error {
    fn from(error: schema::Error) -> Self {
        Self::new(error.to_string())
    }
}
