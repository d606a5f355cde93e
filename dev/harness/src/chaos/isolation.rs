//! A place of its own for everything that a run makes, which the kernel clears away.
//!
//! The run happens in a process that has its own process ids, mounts and network. When that process
//! is gone, for whatever reason, the kernel ends all others that began there, and with them go the
//! mounts, the loop devices below them, the network namespaces and their rules. The new network has
//! no way to any other, so nothing that the nodes send can leave it.

use crate::{interop::process, steps};
use anyhow::{Result, ensure};
use std::process::Command;

const NAMESPACES: [&str; 7] = [
    "--mount",
    "--net",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
    "--propagation=private",
];

/// Returns a command that runs this program with these arguments in a place of its own.
pub(super) fn command(arguments: &[String]) -> Result<Command> {
    // The kernel ends it with the thread that starts it.
    let mut command = process::command("unshare");
    command
        .args(NAMESPACES)
        .arg("--")
        .arg(std::env::current_exe()?)
        .args(arguments);
    Ok(command)
}

/// Returns why this machine cannot run the tests, or `None` if it can.
pub(crate) fn obstacle() -> Option<String> {
    const NEEDED: &str = "
        mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns && ip netns add probe && ip link add probe type bridge
        truncate -s 8M /run/netns/disk && mkfs.ext4 -q /run/netns/disk && mkdir /run/netns/mounted
        mount -o loop /run/netns/disk /run/netns/mounted
        nsenter --net=/run/netns/probe iptables -w -A INPUT -s 192.0.2.1 -j DROP";
    let mut probe = Command::new("unshare");
    probe
        .args(NAMESPACES)
        .args(["--", "sh", "-e", "-c", NEEDED]);
    steps::quiet(&mut probe).err().map(|error| {
        let why = error.to_string();
        why.lines().last().unwrap_or_default().to_owned()
    })
}

/// Runs one of the small programs that set up hosts and disks.
pub(super) fn run(program: &str, arguments: &[&str]) -> Result<String> {
    steps::quiet(Command::new(program).args(arguments))
}

/// Fails unless this process is in a place of its own, so that no rule or disk of the machine can
/// be changed by mistake.
pub(super) fn check_inside() -> Result<()> {
    ensure!(
        std::process::id() == 1,
        "this is a part of `cargo xtask chaos` that it runs itself"
    );
    Ok(())
}
