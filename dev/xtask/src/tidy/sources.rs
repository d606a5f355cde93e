//! What a committed file may not say.

use super::{
    layers::{Kind, place_of},
    lints,
};

/// Words that a pure core does not say outside its tests.
const IMPURE: &[&str] = &[
    "std::fs",
    "std::net",
    "std::thread",
    "std::process",
    "std::env",
    "SystemTime::now",
    "Instant::now",
    "host::clock",
    "rand::",
    "Uuid::new_v4",
    "tokio::",
    "async fn",
];

/// Words that serve or send HTTP without the timeouts, limits and checks of `web`.
const HTTP: &[&str] = &["axum::serve", "reqwest"];

/// Folders (or modules) whose name says nothing: a helper lives with its first user.
const VAGUE_NAMES: &[&str] = &["common", "utils", "util", "types", "helpers", "misc"];

/// Folders of someone's machine. A default that Kafka itself has is not one.
const MACHINE_FOLDERS: &[&str] = &["/work/", "/root/", "/home/", "/tmp/", "/Users/"];
const KAFKA_FOLDERS: &[&str] = &[
    "/tmp/kafka-logs",
    "/tmp/kraft-broker-logs",
    "/tmp/kraft-combined-logs",
    "/tmp/kraft-controller-logs",
    "/tmp/kafka-streams",
    "/tmp/zookeeper",
];

/// The rules' own words are here, so this file cannot be held to them.
const RULES: &str = "dev/xtask/src/tidy";

pub(super) fn problems(path: &str, text: &str, pure: &PureModules) -> Vec<String> {
    let mut problems = Vec::new();
    let folders = path
        .split('/')
        .map(|part| part.strip_suffix(".rs").unwrap_or(part));
    if let Some(vague) = folders.clone().find(|folder| VAGUE_NAMES.contains(folder)) {
        problems.push(format!(
            "{path}: `{vague}` says nothing; name it after what it holds"
        ));
    }

    if path.ends_with("/mod.rs") {
        problems.push(format!("{path}: a module is `NAME.rs` beside its folder"));
    }
    if let Some(index) = text.lines().position(is_conflict_marker) {
        problems.push(format!(
            "{path}:{}: a conflict marker is left over; finish the merge",
            index + 1
        ));
    }

    if path.starts_with(RULES) {
        return problems;
    }
    for (index, line) in text.lines().enumerate() {
        let found = machine_folder(line).or_else(|| {
            if path.ends_with(".rs") {
                rust_line(line)
            } else {
                None
            }
        });
        problems.extend(found.map(|problem| format!("{path}:{}: {problem}", index + 1)));
    }

    problems.extend(lints::problems(path, text));

    if is_pure_source(path) || pure.holds(path) {
        problems.extend(forbidden_words(
            path,
            text,
            IMPURE,
            "a pure core does not say",
        ));
    }

    // An example stands for a program of a user, who has no `web`.
    let is_product = !is_test_source(path) && !path.contains("/examples/");
    let is_http = path.starts_with("crates/support/web/")
        || path.starts_with("crates/support/transport/src/http");
    if path.ends_with(".rs") && !is_http && is_product {
        problems.extend(forbidden_words(
            path,
            text,
            HTTP,
            "HTTP goes through `web` and `transport::http`, and only they say",
        ));
    }
    problems
}

/// Modules of shells and parts that make decisions only. The first line of such a module begins
/// with `//! Pure:`. In `lib.rs`, that line counts for the whole crate.
#[derive(Default)]
pub(super) struct PureModules(Vec<String>);

impl PureModules {
    pub(super) fn note(&mut self, path: &str, text: &str) {
        if text.starts_with("//! Pure:") {
            let module = path.strip_suffix("/lib.rs").or(path.strip_suffix(".rs"));
            self.0.extend(module.map(str::to_owned));
        }
    }

    /// The modules below a pure one are pure, too.
    fn holds(&self, path: &str) -> bool {
        !is_test_source(path)
            && self.0.iter().any(|module| {
                path.strip_prefix(module.as_str())
                    .is_some_and(|rest| rest == ".rs" || rest.starts_with('/'))
            })
    }
}

/// A line of equals signs alone is not one: it can underline a heading.
fn is_conflict_marker(line: &str) -> bool {
    matches!(
        line.split(' ').next(),
        Some("<<<<<<<" | "|||||||" | ">>>>>>>")
    )
}

pub(super) fn is_test_source(path: &str) -> bool {
    path.ends_with("/tests.rs") || path.contains("/tests/")
}

fn machine_folder(line: &str) -> Option<String> {
    let line = KAFKA_FOLDERS
        .iter()
        .fold(line.to_owned(), |line, folder| line.replace(folder, ""));
    let folder = MACHINE_FOLDERS
        .iter()
        .find(|folder| starts_a_path(&line, folder))?;
    Some(format!("`{folder}` is a folder of one machine"))
}

/// Whether the folder stands at the start of a path, and not inside one such as `../home/`.
fn starts_a_path(line: &str, folder: &str) -> bool {
    line.match_indices(folder).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        before.is_none_or(|before| {
            !before.is_alphanumeric() && !matches!(before, '.' | '_' | '-' | '}' | '/' | '*')
        })
    })
}

fn rust_line(line: &str) -> Option<String> {
    let code = line.split("//").next().unwrap_or_default();
    let macros = ["todo!(", "unimplemented!(", "dbg!("];
    if let Some(found) = macros.iter().find(|found| code.contains(**found)) {
        return Some(format!("`{found}..)` is left over"));
    }
    code.contains("#[ignore]")
        .then(|| "an ignored test says why: #[ignore = \"...\"]".to_owned())
}

fn is_pure_source(path: &str) -> bool {
    let parts: Vec<&str> = path.split('/').collect();
    let (["crates", name, "src", ..] | ["crates", _, name, "src", ..]) = parts[..] else {
        return false;
    };
    !is_test_source(path)
        && path.ends_with(".rs")
        && place_of(name).is_some_and(|place| place.kind == Kind::PureCore)
}

/// Tests inside a file come last, so the file is read up to the first of them.
pub(super) fn forbidden_words(path: &str, text: &str, words: &[&str], rule: &str) -> Vec<String> {
    let lines = text
        .lines()
        .take_while(|line| line.trim() != "#[cfg(test)]")
        .enumerate();
    let mut problems = Vec::new();
    for (index, line) in lines {
        let code = line.split("//").next().unwrap_or_default();
        let found = words.iter().filter(|word| contains_word(code, word));
        problems.extend(found.map(|word| format!("{path}:{}: {rule} `{word}`", index + 1)));
    }
    problems
}

/// `rand::` is not in `operand::`.
fn contains_word(code: &str, word: &str) -> bool {
    code.match_indices(word).any(|(at, _)| {
        let before = code[..at].chars().next_back();
        before.is_none_or(|before| !before.is_alphanumeric() && before != '_')
    })
}
