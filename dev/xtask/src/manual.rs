//! Builds the manual as a site with search, from the Markdown files of the repository.
//!
//! The site has the pages of the table of contents and everything that their links lead to, each
//! under its path in the repository. So the same relative links work in both places.

mod contents;
mod site_links;

use crate::{markdown, steps, workspace};
use anyhow::{Context, Result, ensure};
use contents::{Contents, Page};
use std::{
    collections::{BTreeSet, VecDeque},
    fs,
    path::Path,
    process::Command,
};

const MDBOOK: &str = "mdbook=0.5.2";
const FRONT_PAGE: &str = "README.md";
const CONTENTS: &str = "docs/README.md";

/// Runs `cargo xtask manual`. Without micromamba, it uses the `mdbook` on the path.
pub(crate) fn run() -> Result<()> {
    let installed = harness::interop::conda_program("mdbook", MDBOOK)?;
    build(installed.as_deref().unwrap_or(Path::new("mdbook")))
}

/// Builds the site for the gate, or reports the check as skipped.
pub(crate) fn check() -> Result<()> {
    let Some(mdbook) = harness::interop::conda_program("mdbook", MDBOOK)? else {
        println!("    skipped, because there is no micromamba to install mdBook");
        println!("0 passed, 0 failed, 1 skipped");
        return Ok(());
    };
    build(&mdbook)
}

fn build(mdbook: &Path) -> Result<()> {
    let files = workspace::files(workspace::root())?;
    let text = fs::read_to_string(CONTENTS)?;
    let contents = Contents::parse(&text, &files);
    let problems = contents.problems();
    ensure!(problems.is_empty(), "{}", problems.join("\n"));

    let book = workspace::target().join("manual");
    if book.exists() {
        fs::remove_dir_all(&book)?;
    }

    let source = book.join("source");
    let pages = copy_linked_files(&contents, &files, &source)?;
    write(&source.join("SUMMARY.md"), contents.summary(&pages))?;
    fs::copy("docs/book.toml", book.join("book.toml"))?;
    steps::quiet(Command::new(mdbook).arg("build").arg(&book))?;

    let site = book.join("site");
    let problems = site_links::problems(&site, &pages)?;
    ensure!(problems.is_empty(), "{}", problems.join("\n"));

    println!("    {} pages are in {}", pages.len(), site.display());
    Ok(())
}

/// Copies the listed pages, and all files that links lead to. Returns the pages.
fn copy_linked_files(
    contents: &Contents<'_>,
    files: &[String],
    source: &Path,
) -> Result<Vec<Page>> {
    let mut queue: VecDeque<String> = contents.paths().map(str::to_owned).collect();
    let mut seen = BTreeSet::new();
    let mut pages = Vec::new();

    while let Some(path) = queue.pop_front() {
        if !seen.insert(path.clone()) {
            continue;
        }

        let page = if Path::new(&path).is_dir() {
            Page::of_folder(&path, files)
        } else {
            let bytes = fs::read(&path).with_context(|| format!("a link leads to {path}"))?;
            if !path.ends_with(".md") {
                write(&source.join(path), bytes)?;
                continue;
            }
            let text = String::from_utf8(bytes)?;
            Page { path, text }
        };

        queue.extend(linked_files(&page));
        write(&source.join(&page.path), &page.text)?;
        pages.push(page);
    }
    Ok(pages)
}

fn linked_files(page: &Page) -> impl Iterator<Item = String> {
    markdown::prose(&page.text)
        .flat_map(|(_, line)| markdown::links(line))
        .filter(|link| !link.contains(':') && !link.starts_with('#'))
        .filter_map(|link| markdown::resolve(&page.path, link.split('#').next()?))
}

fn write(path: &Path, bytes: impl AsRef<[u8]>) -> Result<()> {
    fs::create_dir_all(path.parent().context("a file has a folder")?)?;
    fs::write(path, bytes).with_context(|| format!("cannot write {}", path.display()))
}
