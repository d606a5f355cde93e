//! The syntax of each statement of PostgreSQL's dialect, as people read it.
//!
//! The prompt prints these texts, and `cargo xtask docs` writes them into `docs/reference/sql`.
//! They are in this crate because only here all statements meet: those that `query` parses, and
//! those about a session. So a test can require an entry, a page and an example for each.

mod statements;
#[cfg(test)]
mod tests;

pub use statements::STATEMENTS;

/// Nobody has to type the dots of `CREATE SOURCE ... FROM KAFKA`, and no name has the optional words
/// that can follow `CREATE`.
const IGNORED_WORDS: [&str; 6] = ["...", "OR", "REPLACE", "UNIQUE", "TEMP", "TEMPORARY"];

/// The description of one statement.
#[derive(Debug)]
pub struct Syntax {
    /// The words by which people look it up. The first name is its title.
    pub names: &'static [&'static str],
    /// The name of its file in `docs/reference/sql`, without `.md`.
    pub page: &'static str,
    /// What it does, in one sentence.
    pub summary: &'static str,
    /// Its forms, in the notation of PostgreSQL's manual.
    pub text: &'static str,
}

/// Returns the statements with a name that begins with these words, in any case of letters. Each
/// word can be shortened, as in `create mat`.
pub fn find(words: &str) -> Vec<&'static Syntax> {
    let words = words.to_uppercase();
    if keywords(&words).next().is_none() {
        return Vec::new();
    }

    let begins_with_words = |name: &&str| {
        let mut own_words = keywords(name);
        keywords(&words).all(|word| own_words.next().is_some_and(|it| it.starts_with(word)))
    };

    let found = STATEMENTS
        .iter()
        .filter(|it| it.names.iter().any(begins_with_words));
    found.collect()
}

fn keywords(name: &str) -> impl Iterator<Item = &str> {
    name.split_whitespace()
        .filter(|word| !IGNORED_WORDS.contains(word))
}
