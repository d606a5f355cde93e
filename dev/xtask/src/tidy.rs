//! The rules of this workspace that neither the compiler nor the linter knows.
//!
//! Each rule is a function from what it reads to the list of problems it sees, one line each, with
//! the file and what to do. Nothing here changes a file.
//!
//! Not here: style (rustfmt), correctness (clippy, tests), licences (cargo-deny).

mod documents;
mod layers;
mod links;
mod lints;
mod modules;
mod pins;
mod releases;
mod sources;
mod systems;
mod targets;
#[cfg(test)]
mod tests;

use crate::workspace::{self, Workspace};
use anyhow::{Result, bail};
use sources::PureModules;
use std::fs;

pub(crate) fn run() -> Result<()> {
    let workspace = Workspace::load()?;
    let mut problems = layers::problems(&workspace);
    let mut files = Vec::new();
    let mut pure = PureModules::default();
    let mut paths = workspace::files(workspace::root())?;

    // Some are deleted, but that is not committed yet.
    paths.retain(|path| workspace::root().join(path).exists());
    for path in paths.iter().cloned() {
        let Ok(text) = fs::read_to_string(workspace::root().join(&path)) else {
            continue; // Not text.
        };
        pure.note(&path, &text);
        files.push((path, text));
    }

    problems.extend(
        files
            .iter()
            .flat_map(|(path, text)| sources::problems(path, text, &pure)),
    );
    problems.extend(
        files
            .iter()
            .flat_map(|(path, text)| systems::problems(path, text)),
    );
    problems.extend(releases::problems(&files));
    problems.extend(modules::problems(&files));
    problems.extend(targets::problems(&files));
    problems.extend(documents::problems(&workspace));
    problems.extend(pins::problems(&workspace));
    problems.extend(links::problems(&paths, &files));
    if problems.is_empty() {
        return Ok(());
    }
    for problem in &problems {
        println!("    {problem}");
    }
    bail!("{} problems", problems.len());
}
