//! Only `host` and `terminal` know which system the product runs on.

use super::sources::{forbidden_words, is_test_source};

const WORDS: &[&str] = &[
    "os::unix",
    "os::fd",
    "os::linux",
    "os::macos",
    "os::windows",
    "os::{",
    "signal::unix",
    "signal::windows",
    "UnixListener",
    "UnixStream",
    "rustix",
    "libc::",
    "windows_sys",
    "target_os",
    "target_family",
    "target_vendor",
    "consts::OS",
    "\"/proc",
    "\"/sys/",
    "\"/dev/",
    "\"HOME\"",
    "\"XDG_",
    "set_reuse_address",
    "Command::new(\"sh\")",
];

/// These count only in a condition, because Streams and SQL have windows, too.
const FAMILIES: &[&str] = &["unix", "windows"];

/// `config` cannot use `host`, because pure cores depend on it.
const EXEMPT: &[&str] = &[
    "crates/support/host/",
    "crates/support/terminal/",
    "crates/support/config/src/properties/windows_path.rs",
];

const RULE: &str =
    "call a function of `host`, so that this runs on every system; only that crate says";

pub(super) fn problems(path: &str, text: &str) -> Vec<String> {
    let is_product =
        path.starts_with("src/") || path.starts_with("crates/") && path.contains("/src/");
    let is_exempt = is_test_source(path) || EXEMPT.iter().any(|start| path.starts_with(start));
    if !path.ends_with(".rs") || !is_product || is_exempt {
        return Vec::new();
    }

    let code = without_tests(text);
    let conditions: Vec<_> = code
        .iter()
        .map(|line| if line.contains("cfg") { *line } else { "" })
        .collect();
    let mut problems = forbidden_words(path, &code.join("\n"), WORDS, RULE);
    problems.extend(forbidden_words(
        path,
        &conditions.join("\n"),
        FAMILIES,
        RULE,
    ));
    problems
}

/// Returns the lines before the module of tests. The conditions of single items for tests become
/// empty lines.
fn without_tests(text: &str) -> Vec<&str> {
    let is_for_tests =
        |line: &str| line.contains("#[cfg(test)]") || line.contains("#[cfg(all(test,");
    let lines = text
        .lines()
        .take_while(|line| !line.ends_with("mod tests {"));
    lines
        .map(|line| if is_for_tests(line) { "" } else { line })
        .collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_host_and_tests_name_a_system() {
        for (path, text, count) in [
            ("crates/app/cli/src/a.rs", "use std::os::unix::fs;", 1),
            ("crates/app/cli/src/a.rs", "if cfg!(not(windows)) {", 1),
            (
                "crates/app/cli/src/a.rs",
                "#[cfg(test)]\nmod tests;\nread(\"/proc/self\")",
                1,
            ),
            (
                "crates/app/cli/src/a.rs",
                "#[cfg(all(test, unix))]\nmod tests {\nuse rustix;",
                0,
            ),
            (
                "crates/services/sql/src/a.rs",
                "close(windows); // not rustix",
                0,
            ),
            ("crates/support/host/src/a.rs", "use rustix;", 0),
            ("crates/app/cli/src/a/tests.rs", "use rustix;", 0),
        ] {
            assert_eq!(super::problems(path, text).len(), count, "{path}: {text}");
        }
    }
}
