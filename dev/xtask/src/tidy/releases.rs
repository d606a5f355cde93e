//! The manual describes today's product, so only a few of its pages may name a release.

/// The pages about releases, and the one that lists the versions of libraries.
const EXEMPT: &[&str] = &[
    "docs/releases/",
    "docs/operations/upgrading.md",
    "docs/reference/storage.md",
    "docs/dependencies.md",
];

const RULE: &str = "say what holds today, and move the rest to docs/operations/upgrading.md";

pub(super) fn problems(files: &[(String, String)]) -> Vec<String> {
    let mut problems = Vec::new();

    for (path, text) in files.iter().filter(|(path, _)| is_about_today(path)) {
        for (line_number, line) in (1..).zip(text.lines()) {
            if let Some(release) = named_release(line) {
                problems.push(format!(
                    "{path}:{line_number}: names the release {release}; {RULE}"
                ));
            }
        }
    }

    problems
}

fn is_about_today(path: &str) -> bool {
    let is_manual = path == "README.md" || path.starts_with("docs/") && path.ends_with(".md");
    is_manual && !EXEMPT.iter().any(|start| path.starts_with(start))
}

/// Finds a word such as `0.4.0`. After a name in backticks, it is the version of another program.
fn named_release(line: &str) -> Option<&str> {
    let previous_words = std::iter::once("").chain(line.split_whitespace());

    previous_words
        .zip(line.split_whitespace())
        .filter(|(previous, _)| !previous.ends_with('`'))
        .map(|(_, word)| word.trim_matches(|letter: char| letter.is_ascii_punctuation()))
        .find(|word| is_release(word))
}

fn is_release(word: &str) -> bool {
    let minor = word
        .strip_prefix("0.")
        .and_then(|rest| rest.strip_suffix(".0"));
    minor.is_some_and(|minor| minor.parse::<u8>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::problems;

    #[track_caller]
    fn check(path: &str, text: &str, expected: usize) {
        let found = problems(&[(path.to_owned(), text.to_owned())]);
        assert_eq!(found.len(), expected, "{found:#?}");
    }

    #[test]
    fn only_pages_about_releases_name_one() {
        check("docs/sql/views.md", "A view of 0.4.0 differs.", 1);
        check("README.md", "It was so in 0.10.0.", 1);
        check("docs/operations/upgrading.md", "Roll back to 0.5.0.", 0);
        check("CHANGELOG.md", "## 0.5.0", 0);
    }

    #[test]
    fn files_addresses_and_other_programs_are_no_releases() {
        check("docs/a.md", "Unpack mainstem-0.5.0-x86_64.tar.gz.", 0);
        check("docs/a.md", "It listens on 0.0.0.0, or on 10.0.0.0/8.", 0);
        check("docs/a.md", "Tested with `postgres-mcp` 0.3.0.", 0);
    }
}
