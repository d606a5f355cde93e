//! Reads the files of cases.
use ksql::tester;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

/// One case, after `{FORMAT}` and `{CONFIG}` were replaced.
pub(crate) struct Case {
    /// File, place in the file, and format: the case's name without its text.
    pub id: String,
    /// File, name and format.
    pub name: String,
    pub statements: Vec<String>,
    pub json: Value,
}

impl Case {
    pub(crate) fn text(&self) -> String {
        self.statements.join("\n")
    }

    /// The message that the case expects, if it expects an error.
    pub(crate) fn error(&self) -> Option<&str> {
        let error = self
            .json
            .get("expectedException")
            .or_else(|| self.json.get("expectedError"))?;
        Some(error["message"].as_str().unwrap_or_default())
    }
}

/// How a case ended.
pub(crate) enum Outcome {
    Passes,
    /// What it tests needs parts that are not here yet.
    OutOfReach(&'static str),
    Fails(String),
}

/// Runs all cases. It fails if one fails that is not on the list, and if one passes that is.
#[track_caller]
pub(crate) fn judge(list: &str, cases: &[Case], run: impl Fn(&Case) -> Outcome) {
    let list = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/all/conformance")
        .join(list);
    let list = std::fs::read_to_string(list).unwrap();
    let listed: BTreeSet<&str> = list
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split_once(": ").map(|(case, _)| case))
        .collect();
    let mut passing = 0;
    let mut out_of_reach = BTreeMap::new();
    let mut failing = BTreeMap::new();

    for case in cases {
        match run(case) {
            Outcome::Passes => passing += 1,
            Outcome::OutOfReach(reason) => *out_of_reach.entry(reason).or_insert(0) += 1,
            Outcome::Fails(reason) => {
                drop(failing.insert(case.id.as_str(), (case.name.as_str(), reason)));
            }
        }
    }

    println!(
        "{passing} of {} cases pass, {} fail, out of reach are {out_of_reach:?}",
        cases.len(),
        failing.len()
    );
    if std::env::var_os("MAINSTEM_SHOW_FAILING").is_some() {
        for (id, (name, reason)) in &failing {
            println!("{id}: {name}: {}", reason.replace('\n', "\\n"));
        }
    }

    let new: Vec<String> = failing
        .iter()
        .filter(|(id, _)| !listed.contains(*id))
        .map(|(id, (name, reason))| format!("{id} ({name}): {reason}"))
        .collect();
    assert!(
        new.is_empty(),
        "{} cases fail that are not listed:\n{}",
        new.len(),
        new.join("\n\n")
    );

    let fixed: Vec<&&str> = listed
        .iter()
        .filter(|id| !failing.contains_key(**id))
        .collect();
    assert!(
        fixed.is_empty(),
        "these pass now; take them out of the list: {fixed:?}"
    );
}

/// Prints how much passed, and fails with the first failures.
#[track_caller]
pub(crate) fn report(what: &str, passed: usize, failures: &[String]) {
    println!("{passed} {what} pass");
    let first: Vec<&str> = failures.iter().take(20).map(String::as_str).collect();
    assert!(
        failures.is_empty(),
        "{} {what} fail:\n{}",
        failures.len(),
        first.join("\n\n")
    );
}

/// All cases of a suite. Fails if they are not on this machine.
pub(crate) fn cases(suite: &str) -> Vec<Case> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(3)
        .unwrap();
    let shared =
        std::env::var_os("MAINSTEM_SHARED").map_or_else(|| root.join("../shared"), PathBuf::from);
    let folder = shared.join("ksql-conformance").join(suite);
    let files = folder
        .read_dir()
        .unwrap_or_else(|error| panic!("cannot read {}: {error}", folder.display()));
    let mut files: Vec<PathBuf> = files.map(|file| file.unwrap().path()).collect();
    files.sort();

    let mut cases = Vec::new();
    for path in files {
        let text = std::fs::read_to_string(&path).unwrap();
        let found =
            tester::cases(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let stem = path.file_stem().unwrap().to_string_lossy();
        cases.extend(found.into_iter().map(|case| Case {
            id: format!("{stem} {}", case.place),
            name: format!("{stem} - {}", case.name),
            statements: case.statements,
            json: case.json,
        }));
    }

    assert!(!cases.is_empty(), "{} holds no cases", folder.display());
    cases
}
