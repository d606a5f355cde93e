//! Asks clap for the completions of a word.
use clap::Command;
use clap_complete::engine::{CompletionCandidate, complete};
use std::{ffi::OsString, io, path::Path};

pub(super) struct Completion {
    pub(super) text: String,
    pub(super) candidate: CompletionCandidate,
}

/// Completes the word at `index`.
pub(super) fn completions(
    command: &mut Command,
    words: Vec<OsString>,
    index: usize,
    folder: Option<&Path>,
) -> io::Result<Vec<Completion>> {
    let completions = complete(command, words, index, folder)?
        .into_iter()
        .map(|candidate| Completion {
            text: candidate.get_value().to_string_lossy().into_owned(),
            candidate,
        });
    // clap also completes files, and their names may have control characters.
    Ok(completions
        .filter(|completion| !completion.text.chars().any(char::is_control))
        .collect())
}
