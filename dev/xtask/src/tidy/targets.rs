//! No test is left out by a manifest.
//!
//! Cargo compiles a crate once more to look for its unit tests, and again for the examples in its
//! comments. A crate without them says `test = false` or `doctest = false`. Cargo would then pass
//! over the first such test in silence, so this rule names it.

/// The languages of code blocks that are not compiled.
const PLAIN_BLOCKS: [&str; 5] = ["text", "sql", "json", "toml", "ignore"];

/// A line of a manifest that turns one kind of tests off.
struct Switch {
    line: &'static str,
    has_tests: fn(&str) -> bool,
}

const SWITCHES: [Switch; 2] = [
    Switch {
        line: "test = false",
        has_tests: has_unit_tests,
    },
    Switch {
        line: "doctest = false",
        has_tests: has_doctests,
    },
];

pub(super) fn problems(files: &[(String, String)]) -> Vec<String> {
    let mut problems = Vec::new();
    for (manifest, settings) in files {
        let Some(folder) = manifest.strip_suffix("Cargo.toml") else {
            continue;
        };

        for (sources, section) in targets(folder, settings) {
            for Switch { line, has_tests } in SWITCHES {
                if !section.lines().any(|found| found == line) {
                    continue;
                }
                let hidden = files.iter().filter(|(path, text)| {
                    path.starts_with(&sources) && path.ends_with(".rs") && has_tests(text)
                });
                problems.extend(hidden.map(|(path, _)| {
                    format!("{path}: its tests do not run; remove `{line}` from {manifest}")
                }));
            }
        }
    }
    problems
}

/// Returns how the paths of its sources begin, and its section, for the library and the program.
fn targets<'a>(folder: &str, settings: &'a str) -> impl Iterator<Item = (String, &'a str)> {
    settings
        .split("\n[")
        .filter_map(move |section| match section.lines().next()? {
            "lib]" => Some((format!("{folder}src/"), section)),
            "[bin]]" => Some((format!("{folder}src/main.rs"), section)),
            _ => None,
        })
}

fn has_unit_tests(source: &str) -> bool {
    let attributes = ["#[test]", "#[tokio::test", "#[cfg(test)]"];
    source.lines().any(|line| {
        attributes
            .iter()
            .any(|start| line.trim_start().starts_with(start))
    })
}

fn has_doctests(source: &str) -> bool {
    let fences = source.lines().map(str::trim_start).filter_map(|line| {
        let comment = line
            .strip_prefix("///")
            .or_else(|| line.strip_prefix("//!"))?;
        comment.trim_start().strip_prefix("```")
    });

    // Every second fence closes a block.
    let mut languages = fences.step_by(2);
    source.contains("[doc = include_str!")
        || languages.any(|language| !PLAIN_BLOCKS.contains(&language))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_that_its_manifest_turns_off_is_a_problem() {
        for (section, source, expected) in [
            ("[lib]\ntest = false", "#[test]", 1),
            ("[lib]\ndoctest = false", "#[test]", 0),
            ("[[bin]]\ntest = false", "#[test]", 0),
            ("[lib]\ndoctest = false", "/// ```\n/// f();\n/// ```", 1),
            ("[lib]\ndoctest = false", "//! ```text\n//! f\n//! ```", 0),
            ("[lib]", "/// ```\n/// f();\n/// ```", 0),
        ] {
            let files = [
                ("a/Cargo.toml".to_owned(), format!("[package]\n{section}")),
                ("a/src/lib.rs".to_owned(), source.to_owned()),
            ];
            assert_eq!(problems(&files).len(), expected, "{section}: {source}");
        }
    }
}
