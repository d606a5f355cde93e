//! Prints the results of a command about several resources, of which some may fail.
use crate::{failure::Failure, output};
use client::{Error, admin::Each};

/// Descriptions of several resources, such as the topics of `topic describe`. Those that exist are
/// printed even if others do not.
pub(super) struct Descriptions<T> {
    documents: Vec<T>,
    failures: Vec<Failure>,
}

impl<T> Default for Descriptions<T> {
    fn default() -> Self {
        Self {
            documents: Vec::new(),
            failures: Vec::new(),
        }
    }
}

impl<T: output::Document> Descriptions<T> {
    pub(super) fn add(&mut self, result: Result<T, Failure>) {
        match result {
            Ok(document) => self.documents.push(document),
            Err(failure) => self.failures.push(failure),
        }
    }

    /// Prints the documents and all failures. The exit code is that of the first failure.
    pub(super) fn show(self, format: output::Format) -> Result<(), Failure> {
        if !self.documents.is_empty() {
            output::describe_all(format, &self.documents)?;
        }
        let mut failures = self.failures.into_iter();
        let Some(first) = failures.next() else {
            return Ok(());
        };
        failures.for_each(|failure| note!("{}", failure.line()));
        Err(first)
    }
}

/// Prints the result for each key, in the words of `describe`. The exit code is that of the first
/// failure.
pub(super) fn print_each<K, V>(
    results: Each<K, V>,
    describe: impl Fn(&K, Result<V, Error>) -> Result<String, Failure>,
) -> Result<(), Failure> {
    let mut first = None;
    for (key, result) in results {
        match describe(&key, result) {
            Ok(line) => output::say(&line)?,
            Err(failure) if first.is_none() => first = Some(failure),
            Err(failure) => note!("{}", failure.line()),
        }
    }
    first.map_or(Ok(()), Err)
}
