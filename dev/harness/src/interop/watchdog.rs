//! Ends what hangs, with every process that it has started.

use crate::steps;
use std::{
    fs,
    process::{self, Command},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

/// Runs a suite. If it takes longer than `limit`, names it and ends the whole run, because a thread
/// cannot be stopped.
pub(super) fn watch<T>(suite: &'static str, limit: Duration, run: impl FnOnce() -> T) -> T {
    let (_running, ended) = mpsc::channel::<()>();
    thread::spawn(move || {
        if ended.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
            println!(
                "FAILED {suite}: did not end within {}",
                steps::seconds(limit)
            );
            kill_descendants(process::id());
            process::exit(1);
        }
    });

    run()
}

/// Kills the children of a process, their children, and so on. A killed script cannot stop its own
/// servers.
pub(super) fn kill_descendants(ancestor: u32) {
    let processes: Vec<(u32, u32)> = fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .filter_map(|pid| Some((pid, parent_of(pid)?)))
        .collect();

    let mut descendants = Vec::new();
    let mut unvisited = vec![ancestor];
    while let Some(next) = unvisited.pop() {
        for &(pid, _) in processes.iter().filter(|(_, parent)| *parent == next) {
            descendants.push(pid.to_string());
            unvisited.push(pid);
        }
    }

    // Some may have ended by now.
    let _ = Command::new("kill").arg("-KILL").args(descendants).output();
}

fn parent_of(pid: u32) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
    parent.trim().parse().ok()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use crate::interop::process;
    use std::time::Duration;

    #[test]
    fn a_hanging_script_is_named_though_its_child_holds_the_output_open() {
        let mut script = process::command("sh");
        script.args(["-c", "sleep 3600 & wait"]);

        let error = process::capture(&mut script, b"", Duration::from_secs(1)).unwrap_err();
        let error = format!("{error:#}");
        assert!(error.contains("sleep 3600"), "{error}");
        assert!(error.contains("did not end"), "{error}");
    }
}
