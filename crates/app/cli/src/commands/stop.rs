//! `mainstem stop`: ends the server that has a data directory.
use super::dev::{DataDir, data_dir::Locks};
use crate::{
    failure::{Exit, Failure},
    output,
};
use clap::Args;
use std::{
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

/// How long `mainstem dev` may take from its start until its broker locks the directory.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const STOP_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Stop `mainstem dev`, and wait until it has ended.
///
/// It stops the process that holds the lock of the data directory, and no other. If none does, it
/// says so and succeeds.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem stop
  mainstem stop --data-dir ./data")]
pub(crate) struct Arguments {
    /// Data directory of the server. Default: that of `mainstem dev` without options.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let directory = DataDir::chosen(arguments.data_dir.as_deref())?;
    let name = directory.display();
    if arguments.data_dir.is_some() && !directory.is_dir() {
        return Err(
            Failure::new(Exit::NotFound, format!("there is no directory {name}"))
                .next_step("give the directory that `mainstem dev` has printed"),
        );
    }

    let locks = Locks::of(&directory);
    let Some(id) = find_server(&directory, &locks)? else {
        return output::say(&format!("No server uses {name}"));
    };
    host::process::terminate(id).map_err(|error| {
        Failure::new(Exit::Other, format!("cannot stop process {id}: {error}"))
            .next_step("run this as the user who has started it")
    })?;

    // A service manager may have started the next server already.
    let has_ended = || match locks.broker_process() {
        Some(owner) => owner != id,
        None => !locks.has_dev(),
    };
    if !wait_until(STOP_TIMEOUT, has_ended) {
        return Err(
            Failure::new(Exit::Other, format!("process {id} is still running"))
                .next_step("see its log; the same command again ends it at once"),
        );
    }
    output::say(&format!("Stopped the server in {name}"))
}

/// Returns the process that has the directory. Fails if there is one, but its id is not known.
fn find_server(directory: &Path, locks: &Locks) -> Result<Option<u32>, Failure> {
    wait_until(START_TIMEOUT, || {
        locks.broker_process().is_some() || !locks.has_dev()
    });

    let id = locks.broker_process();
    if id.is_none() && (locks.has_dev() || Locks::has_broker(directory)) {
        let what = format!(
            "a server uses {}, but its process cannot be seen from here",
            directory.display()
        );
        return Err(Failure::new(Exit::Other, what)
            .next_step("stop it where it was started, such as in its container"));
    }
    Ok(id)
}

/// Returns whether the condition has come true in time.
fn wait_until(timeout: Duration, condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        thread::sleep(POLL_INTERVAL);
    }
    true
}
