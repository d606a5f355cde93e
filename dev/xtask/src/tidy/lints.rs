//! The levels of lints.
//!
//! Sources and manifests only warn, because a newer compiler can find something new, and that must
//! not break a user's build. The gate denies all warnings, and so also `unsafe` code that no
//! attribute allows.

use super::sources::is_test_source;

/// The only modules outside tests that may allow `unsafe` code.
const UNSAFE_MODULES: &[&str] = &[
    "crates/support/host/src/system.rs",
    "dev/simulation/src/system.rs",
];

const ONLY_WARN: &str = "a lint only warns, because the gate denies all warnings";

pub(super) fn problems(path: &str, text: &str) -> Vec<String> {
    let problem_of = |line: &str| {
        if path.ends_with("Cargo.toml") {
            manifest_problem(line)
        } else if path.ends_with(".rs") {
            source_problem(path, line)
        } else {
            None
        }
    };

    text.lines()
        .zip(1..)
        .filter_map(|(line, number)| Some(format!("{path}:{number}: {}", problem_of(line)?)))
        .collect()
}

fn manifest_problem(line: &str) -> Option<&'static str> {
    let denies = line.contains("= \"deny\"") || line.contains("= \"forbid\"");
    denies.then_some(ONLY_WARN)
}

fn source_problem(path: &str, line: &str) -> Option<&'static str> {
    if line.contains("[deny(") || line.contains("[forbid(") {
        return Some(ONLY_WARN);
    }

    let may_be_unsafe = is_test_source(path) || UNSAFE_MODULES.contains(&path);
    (line.contains("unsafe_code") && !may_be_unsafe)
        .then_some("`unsafe` is allowed only in the modules that `tidy/lints.rs` lists")
}

#[cfg(test)]
mod tests {
    use super::problems;

    #[test]
    fn lints_only_warn() {
        let count = |path, text| problems(path, text).len();

        assert_eq!(count("Cargo.toml", "todo = \"warn\""), 0);
        assert_eq!(count("Cargo.toml", "todo = \"deny\""), 1);
        assert_eq!(count("deny.toml", "wildcards = \"deny\""), 0);
        assert_eq!(count("src/main.rs", "#![warn(missing_docs)]"), 0);
        assert_eq!(count("src/main.rs", "#![deny(missing_docs)]"), 1);
        assert_eq!(count("src/main.rs", "#![forbid(unsafe_code)]"), 1);
    }

    #[test]
    fn only_listed_modules_and_tests_allow_unsafe_code() {
        let count = |path| problems(path, "#![allow(unsafe_code)]").len();

        assert_eq!(count("crates/support/host/src/system.rs"), 0);
        assert_eq!(count("dev/e2e/tests/limits.rs"), 0);
        assert_eq!(count("crates/support/host/src/files.rs"), 1);
    }
}
