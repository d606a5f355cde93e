//! Compares the settings that a part says it obeys with the code that reads them.

use std::{fs, path::Path};

/// Fails unless the code under `folder` names each key as a string at least twice: where it is
/// declared, and where it is read. Tests and comments do not count. A pattern that ends in `*` is
/// looked for without the star.
///
/// A part whose declaration also parses the value, so that one mention is enough, needs no such
/// test.
#[track_caller]
pub fn check_settings_are_read<'a>(
    keys: impl IntoIterator<Item = &'a str>,
    folder: impl AsRef<Path>,
) {
    let code = code_under(folder.as_ref()).replace("*\"", "\"");
    let keys: Vec<&str> = keys
        .into_iter()
        .map(|key| key.trim_end_matches('*'))
        .collect();
    assert!(!keys.is_empty(), "no settings were given");
    let unread: Vec<&str> = keys
        .into_iter()
        .filter(|key| code.matches(&format!("\"{key}\"")).count() < 2)
        .collect();
    assert!(
        unread.is_empty(),
        "no code reads these settings; obey them, or declare what happens instead: {unread:#?}"
    );
}

fn code_under(path: &Path) -> String {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return String::new();
    }
    if path.is_dir() {
        return fs::read_dir(path)
            .unwrap()
            .map(|entry| code_under(&entry.unwrap().path()))
            .collect();
    }

    if path.extension().is_none_or(|extension| extension != "rs") {
        return String::new();
    }
    let source = fs::read_to_string(path).unwrap();
    let before_tests = source
        .split("#[cfg(test)]\nmod tests {")
        .next()
        .unwrap_or_default();
    before_tests
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect()
}
