//! Gives a suite its own processes, loopback network and temporary files.
//!
//! When the suite ends, for whatever reason, the kernel ends every process that it has started.

use crate::{
    interop::{broker, deployment::empty_folder, process, suites::Placement},
    steps, workspace,
};
use anyhow::Result;
use std::{
    collections::BTreeSet,
    env, fs,
    os::unix::process::parent_id,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

const NAMESPACES: [&str; 7] = [
    "--mount",
    "--ipc",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
    // The runner deletes the scratch folder, so it must never see what is mounted in there.
    "--propagation=private",
];

/// Takes a folder that becomes `/tmp`, the entries of `/tmp` that stay visible, `--`, and a command.
///
/// Programs name their temporary files by process ids and ports, which repeat among namespaces.
/// The shell stays as process 1, because it collects orphans. Linux can share the processor among
/// sessions, so with `setsid` a suite with many threads does not starve the others.
const ENTER: &str = r#"
    scratch=$0
    while [ "$1" != -- ]; do
        entry=$scratch/$(basename "$1")
        if [ -d "$1" ]; then mkdir "$entry"; else touch "$entry"; fi
        mount --rbind "$1" "$entry"
        shift
    done
    shift
    chmod 1777 "$scratch"
    mount --rbind "$scratch" /tmp
    mount -t tmpfs tmpfs /dev/shm
    ip link set lo up
    setsid "$@"
    exit
"#;

/// The unit of the times in `/proc`.
const TICK: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug)]
pub(super) enum Isolation {
    Namespaces,
    /// The machine allows no namespaces, so a suite has only a process of its own.
    Process,
}

impl Isolation {
    pub(super) fn detect() -> Self {
        let mut probe = Command::new("unshare");
        probe
            .args(NAMESPACES)
            .args(["--net", "ip", "link", "set", "lo", "up"]);
        match steps::quiet(&mut probe) {
            Ok(_) => Self::Namespaces,
            Err(error) => {
                println!("--- the suites get no namespaces of their own: {error:#}");
                Self::Process
            }
        }
    }

    /// Returns a command that runs `program` with the emptied folder `scratch` as its `/tmp`.
    pub(super) fn command(
        self,
        program: &Path,
        placement: Placement,
        scratch: &Path,
    ) -> Result<Command> {
        if let Self::Process = self {
            return Ok(process::command(program));
        }

        let mut command = process::command("unshare");
        if placement != Placement::Compiles {
            command.arg("--net");
        }
        command
            .args(NAMESPACES)
            .args(["sh", "-e", "-c", ENTER])
            .arg(empty_folder(scratch.to_path_buf())?)
            .args(needed_entries_of_tmp())
            .arg("--")
            .arg(program);
        Ok(command)
    }
}

/// Returns the entries of `/tmp` that hold the checkout, the binary, or a path that a variable names.
fn needed_entries_of_tmp() -> BTreeSet<PathBuf> {
    let mut paths = vec![
        workspace::root().to_path_buf(),
        workspace::shared(),
        workspace::target(),
        broker::binary(),
    ];
    for (_, value) in env::vars_os() {
        paths.extend(env::split_paths(&value));
    }

    let resolved: Vec<PathBuf> = paths
        .iter()
        .filter_map(|path| path.canonicalize().ok())
        .collect();
    let entry_of = |path: &PathBuf| {
        let entry = path.strip_prefix("/tmp").ok()?.iter().next()?;
        Some(Path::new("/tmp").join(entry)).filter(|entry| entry.exists())
    };
    paths.iter().chain(&resolved).filter_map(entry_of).collect()
}

/// Returns the CPU time of the suite that runs in this process, with that of its ended children.
pub(super) fn cpu_time() -> Duration {
    // In a namespace, every process belongs to the suite, also a server that still runs.
    let ticks = if parent_id() == 1 {
        process::all_ids().filter_map(cpu_ticks).sum()
    } else {
        cpu_ticks(std::process::id()).unwrap_or(0)
    };
    TICK * ticks
}

/// Adds `utime`, `stime`, `cutime` and `cstime` of `proc_pid_stat(5)`.
fn cpu_ticks(pid: u32) -> Option<u32> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_name, fields) = stat.rsplit_once(") ")?;
    let times = fields.split(' ').skip(11).take(4);
    times.map(|ticks| ticks.parse::<u32>().ok()).sum()
}
