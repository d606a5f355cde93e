//! Completions that need no cluster. Names that nobody can type are left out.
use crate::profiles::Profiles;
use clap_complete::engine::CompletionCandidate;
use std::ffi::OsStr;
use terminal::completed;

pub(crate) fn profiles(typed: &OsStr) -> Vec<CompletionCandidate> {
    let names = Profiles::of_user().and_then(|profiles| profiles.names().ok());
    candidates(names.unwrap_or_default(), typed)
}

pub(crate) fn client_properties(typed: &OsStr) -> Vec<CompletionCandidate> {
    let known = client::Properties::known_keys();
    candidates(
        known.into_iter().map(|key| format!("{key}=")).collect(),
        typed,
    )
}

pub(crate) fn candidates(names: Vec<String>, typed: &OsStr) -> Vec<CompletionCandidate> {
    let Some(typed) = typed.to_str().map(completed::unquoted) else {
        return Vec::new();
    };
    let names = names
        .into_iter()
        .filter(|name| name.starts_with(&typed) && completed::is_offered(name));
    names.map(CompletionCandidate::new).collect()
}
