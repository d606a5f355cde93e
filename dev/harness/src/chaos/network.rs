//! Hosts on one switch, whose packets can be dropped in one direction or both.

use super::isolation::run;
use crate::interop::process;
use anyhow::Result;
use std::{fs, os::unix::fs::FileExt, process::Command, time::Duration};

const HOSTS_FILE_SIZE: usize = 4096;

/// A host, by the last number of its address. A node starts on the one that has its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Host(pub(super) u32);

pub(super) const CLIENTS: Host = Host(9);

impl Host {
    /// From the range that is reserved for documentation, so that it is nobody's address.
    pub(super) fn address(self) -> String {
        format!("192.0.2.{}", self.0)
    }

    fn namespace(self) -> String {
        format!("/run/netns/host-{}", self.0)
    }

    /// A command on this host that the kernel ends with the thread that started it.
    pub(super) fn command(self, program: &str) -> Command {
        let mut command = process::command("nsenter");
        command
            .arg(format!("--net={}", self.namespace()))
            .arg("--")
            .arg(program);
        command
    }

    /// Drops what `from` sends to this host.
    pub(super) fn block(self, from: Host) -> Result<()> {
        self.iptables(&[
            "--append",
            "INPUT",
            "--source",
            &from.address(),
            "--jump",
            "DROP",
        ])
    }

    /// Takes this host off the switch. Nobody is told, not even the host.
    pub(super) fn unplug(self) -> Result<()> {
        run(
            "ip",
            &["link", "set", &format!("port-{}", self.0), "nomaster"],
        )
        .map(drop)
    }

    pub(super) fn plug_in(self) -> Result<()> {
        run(
            "ip",
            &[
                "link",
                "set",
                &format!("port-{}", self.0),
                "master",
                "switch",
            ],
        )
        .map(drop)
    }

    /// Makes the link slow: packets queue for up to 400 ms on their way out, and one in 50 is lost
    /// on its way in.
    pub(super) fn throttle(self) -> Result<()> {
        self.tc("qdisc add dev eth0 root tbf rate 512kbit burst 8k latency 400ms")?;
        self.iptables(&[
            "--append",
            "INPUT",
            "--in-interface",
            "eth0",
            "--match",
            "statistic",
            "--mode",
            "random",
            "--probability",
            "0.02",
            "--jump",
            "DROP",
        ])
    }

    /// Drops one in five packets that end a broker's response to this host, and resets the broker's
    /// end of that connection. The broker has done what it was asked, and the client never learns
    /// of it.
    pub(super) fn lose_responses(self) -> Result<()> {
        let rule = "--append INPUT --protocol tcp --source-port 9092 --tcp-flags PSH PSH --match \
             statistic --mode random --probability 0.2 --jump REJECT --reject-with tcp-reset";
        self.iptables(&rule.split_whitespace().collect::<Vec<_>>())
    }

    /// Returns how many packets the first rule of this host has dropped.
    pub(super) fn dropped_packets(self) -> Result<u64> {
        let namespace = format!("--net={}", self.namespace());
        let list = ["--list", "INPUT", "1", "--verbose", "--exact", "--numeric"];
        let rule = run(
            "nsenter",
            &[&[&*namespace, "--", "iptables", "--wait"][..], &list].concat(),
        )?;
        Ok(rule.split_whitespace().next().unwrap_or_default().parse()?)
    }

    /// Ends all faults of this host's network.
    pub(super) fn restore(self) -> Result<()> {
        if self.tc("qdisc show dev eth0")?.contains("tbf") {
            self.tc("qdisc delete dev eth0 root")?;
        }
        self.iptables(&["--flush"])
    }

    /// Returns the body of an HTTP response from a port of this host. Fails unless its status
    /// is 200.
    pub(super) fn get(self, port: u16, path: &str) -> Result<String> {
        let mut curl = self.command("curl");
        curl.args([
            "--silent",
            "--show-error",
            "--fail-with-body",
            "--noproxy",
            "*",
            "--max-time",
            "5",
        ]);
        curl.arg(format!("http://{}:{port}{path}", self.address()));
        process::capture(&mut curl, b"", Duration::from_secs(20))?.ok()
    }

    fn tc(self, arguments: &str) -> Result<String> {
        let namespace = format!("--net={}", self.namespace());
        run(
            "nsenter",
            &[&*namespace, "--", "tc"]
                .into_iter()
                .chain(arguments.split(' '))
                .collect::<Vec<_>>(),
        )
    }

    fn iptables(self, arguments: &[&str]) -> Result<()> {
        let namespace = format!("--net={}", self.namespace());
        run(
            "nsenter",
            &[&[&*namespace, "--", "iptables", "--wait"], arguments].concat(),
        )?;
        Ok(())
    }
}

/// Makes the switch and the hosts. The run is in a network of its own already.
pub(super) fn connect(hosts: &[Host]) -> Result<()> {
    fs::create_dir_all("/run/netns")?;
    run("mount", &["-t", "tmpfs", "tmpfs", "/run/netns"])?;
    fs::write("/run/netns/hosts", "")?;
    run("mount", &["--bind", "/run/netns/hosts", "/etc/hosts"])?;
    run("ip", &["link", "add", "switch", "type", "bridge"])?;
    run("ip", &["link", "set", "switch", "up"])?;

    for host in hosts {
        let [name, port] = [format!("host-{}", host.0), format!("port-{}", host.0)];
        run("ip", &["netns", "add", &name])?;
        run(
            "ip",
            &[
                "link", "add", &port, "type", "veth", "peer", "name", "eth0", "netns", &name,
            ],
        )?;
        run("ip", &["link", "set", &port, "master", "switch", "up"])?;
        run(
            "ip",
            &[
                "-n",
                &name,
                "address",
                "add",
                &format!("{}/24", host.address()),
                "dev",
                "eth0",
            ],
        )?;
        run("ip", &["-n", &name, "link", "set", "lo", "up"])?;
        run("ip", &["-n", &name, "link", "set", "eth0", "up"])?;
    }
    Ok(())
}

/// Sets the names of the hosts, in the `/etc/hosts` that [`connect`] has made for this run.
pub(super) fn name(hosts: impl Iterator<Item = (Host, String)>) -> Result<()> {
    let lines: String = hosts
        .map(|(host, names)| format!("{} {names}\n", host.address()))
        .collect();
    // One write of one size, so that a reader never finds the file empty.
    let text = format!(
        "{:<HOSTS_FILE_SIZE$}\n",
        format!("127.0.0.1 localhost\n{lines}")
    );
    Ok(fs::OpenOptions::new()
        .write(true)
        .open("/run/netns/hosts")?
        .write_all_at(text.as_bytes(), 0)?)
}
