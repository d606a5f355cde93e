//! The binary opens what released versions have stored, and finds all of it.
//!
//! The data and the programs that check it are in `released` of the folder `shared`, which is not
//! part of the project.

use super::{
    broker, files, iceberg, process,
    provision::Tools,
    session::{Session, contains},
    tutorials,
};
use crate::{steps, workspace};
use anyhow::Result;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, mpsc},
    thread,
    time::{Duration, Instant},
};

const TIMEOUT: Duration = Duration::from_mins(20);

/// How many parts run at a time. They mostly wait.
const PARALLEL_PARTS: usize = 4;

/// The commit of each release, and what it has stored. The parts with views stand apart,
/// because together they would use up the suite's share of the processor.
const RELEASES: [(&str, &[&str]); 7] = [
    (
        "bc143a92",
        &[
            "records",
            "followed",
            "records-killed",
            "machine",
            "records-moved",
        ],
    ),
    (
        "99084e58",
        &[
            "events",
            "chosen",
            "erasure",
            "events-killed",
            "zones",
            "machine",
            "events-moved",
        ],
    ),
    (
        "aa90cf05",
        &[
            "tables",
            "captured",
            "views",
            "undo",
            "tables-killed",
            "standby",
            "views-killed",
            "rights",
            "tables-moved",
            "views-moved",
        ],
    ),
    (
        "6fbd5372",
        &[
            "views",
            "secrets",
            "restored",
            "zookeeper",
            "dev",
            "views-killed",
            "operators",
            "teams",
            "tiered",
            "cluster",
            "single",
            "single-killed",
            "views-moved",
        ],
    ),
    (
        "ea6f424b",
        &[
            "dev",
            "operators",
            "teams",
            "tiered",
            "cluster",
            "single",
            "single-killed",
        ],
    ),
    ("69664710", &["dev", "cluster", "single", "single-killed"]),
    ("a18ffc9", &["dev", "cluster", "single", "single-killed"]),
];
const OLDEST: &str = "b56b69f: one node";

struct Part {
    release: &'static str,
    name: &'static str,
}

impl Part {
    fn all() -> impl Iterator<Item = Self> {
        RELEASES
            .into_iter()
            .flat_map(|(release, names)| names.iter().map(move |name| Self { release, name }))
    }

    fn title(&self) -> String {
        format!("{}: {}", self.release, self.name)
    }

    /// Returns how long the check took.
    fn check(&self, tools: &Tools, released: &Path) -> Result<Duration> {
        let modules = [
            released.to_path_buf(),
            iceberg::libraries(tools),
            files::libraries(tools),
            tools.python_packages(),
        ];
        let mut python = process::command("python3");
        python
            .arg(workspace::root().join("interop/released/run.py"))
            .arg(broker::binary())
            .args([self.release, self.name])
            .env("PYTHONPATH", process::python_path(modules));

        let started = Instant::now();
        let output = process::capture(&mut python, b"", TIMEOUT)?.ok()?;
        // The program passes over a part that the release does not have.
        contains("the parts that ran", &output, &self.title())?;
        Ok(started.elapsed())
    }
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let released = workspace::shared().join("released");
    if !released.is_dir() {
        let reason = format!("there is no folder {}", released.display());
        for part in Part::all() {
            session.skip(&part.title(), &reason);
        }
        session.skip(OLDEST, &reason);
        return Ok(());
    }

    check_parts(session, &released);
    check_oldest(session, &released);
    Ok(())
}

/// Upgrades a running platform from the last release. The script is in `interop/upgrade`.
pub(super) fn run_upgrade(session: &mut Session<'_>) -> Result<()> {
    let cache = last_release_cache(session.tools);
    tutorials::script(session, "upgrade", &[&cache.to_string_lossy()])
}

pub(super) fn compile_last_release(tools: &Tools) -> Result<()> {
    last_binary(tools).map(drop)
}

/// Returns the binary of the last release. Compiles it if necessary.
pub(super) fn last_binary(tools: &Tools) -> Result<PathBuf> {
    release_binary(tools, None)
}

/// Returns release 0.4.0, whose `cluster init` writes only the machines' folders. Compiles it if
/// necessary.
pub(super) fn binary_before_records(tools: &Tools) -> Result<PathBuf> {
    release_binary(tools, Some("99084e58"))
}

/// The same for release 0.3.0, whose views have the earlier plans.
pub(super) fn binary_before_events(tools: &Tools) -> Result<PathBuf> {
    release_binary(tools, Some("aa90cf05"))
}

/// The same for release 0.2.0, whose views keep their state without chunks.
pub(super) fn binary_before_chunks(tools: &Tools) -> Result<PathBuf> {
    release_binary(tools, Some("6fbd5372"))
}

fn release_binary(tools: &Tools, commit: Option<&str>) -> Result<PathBuf> {
    let mut script = process::python("upgrade/old_binary.py");
    let printed = steps::quiet(script.arg(last_release_cache(tools)).args(commit))?;
    Ok(printed.trim().into())
}

fn last_release_cache(tools: &Tools) -> PathBuf {
    tools.root.join("last-release")
}

fn check_parts(session: &mut Session<'_>, released: &Path) {
    let tools = session.tools;
    let selected: Vec<Part> = Part::all()
        .filter(|part| session.selected(&part.title()))
        .collect();
    let queue = Mutex::new(selected.iter());
    let next_part = || queue.lock().expect("nobody panics with it").next();

    thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for sender in vec![sender; PARALLEL_PARTS] {
            scope.spawn(move || {
                while let Some(part) = next_part() {
                    let _ = sender.send((part.title(), part.check(tools, released)));
                }
            });
        }

        for (title, result) in results {
            match result {
                Ok(elapsed) => session.pass(&title, elapsed),
                Err(error) => session.fail(&title, &error),
            }
        }
    });
}

/// The oldest release has a program of its own.
fn check_oldest(session: &mut Session<'_>, released: &Path) {
    let packages = session.tools.python_packages();
    let folder = session.folder("b56b69f");
    session.check(OLDEST, || {
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        fs::create_dir_all(&folder)?;
        steps::quiet(
            Command::new("tar")
                .arg("-xzf")
                .arg(released.join("b56b69f/data.tar.gz"))
                .current_dir(&folder),
        )?;

        let mut check = process::command("python3");
        check
            .env("PYTHONPATH", &packages)
            .arg(released.join("b56b69f/sample.py"))
            .arg("check")
            .arg(&folder)
            .env("MAINSTEM", broker::binary())
            .env("MAINSTEM_LAB", &folder);
        process::capture(&mut check, b"", TIMEOUT)?.ok().map(drop)
    });
}
