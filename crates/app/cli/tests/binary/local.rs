//! `mainstem cluster local`: nodes that are killed, started again by hand, and stopped together.
use crate::node::{CommandOutput, binary, finish, send, wait};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader, Read},
    path::Path,
    process::{Child, Command, Stdio},
};
use testkit::eventually;

/// `mainstem cluster local`, running. Its nodes end with it.
struct Local {
    child: Child,
    nodes: Vec<Value>,
}

impl Local {
    fn start(folder: &Path) -> Self {
        let mut command = local(folder, &["--json"]);
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap())
            .read_line(&mut line)
            .unwrap();

        let Ok(mut ready) = serde_json::from_str::<Value>(&line) else {
            let mut errors = String::new();
            child
                .stderr
                .take()
                .unwrap()
                .read_to_string(&mut errors)
                .unwrap();
            panic!("the cluster did not start: {errors}");
        };

        let Value::Array(nodes) = ready["nodes"].take() else {
            panic!("{line}")
        };
        Self { child, nodes }
    }

    fn run(&self, line: &str, input: &str) -> CommandOutput {
        let servers: Vec<_> = self
            .nodes
            .iter()
            .map(|node| node["kafka"].as_str().unwrap())
            .collect();
        let mut command = binary();
        command
            .args(line.split(' '))
            .args(["--bootstrap-server", &servers.join(",")]);
        finish(command, input.as_bytes())
    }

    fn kill_node(&self, index: usize) {
        let _ = kill_process(pid(&self.nodes[index]), Signal::KILL);
    }

    /// Starts a node as a user does, with the file in its folder.
    fn start_by_hand(&self, index: usize) -> Child {
        let mut command = binary();
        let folder = Path::new(self.nodes[index]["data_dir"].as_str().unwrap());
        command.arg("server").arg(folder.join("server.properties"));
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap())
            .read_line(&mut line)
            .unwrap();
        assert!(line.contains("RUNNING"), "{line}");
        child
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn local(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = binary();
    command
        .args(["cluster", "local", "--data-dir"])
        .arg(folder)
        .args(arguments);
    command
}

fn pid(node: &Value) -> Pid {
    Pid::from_raw(node["pid"].as_i64().unwrap().try_into().unwrap()).unwrap()
}

#[test]
fn a_local_cluster_loses_nothing_when_nodes_are_killed() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Local::start(folder.path());
    assert_eq!(cluster.nodes.len(), 3);
    cluster.run("topic create t", "").ok();
    assert_eq!(
        cluster.run("topic describe t -o json", "").json()["replication_factor"],
        3
    );
    cluster.run("produce t -X acks=all", "first\n").ok();

    cluster.kill_node(2);
    cluster.run("produce t -X acks=all", "second\n").ok();
    let mut third = cluster.start_by_hand(2);
    cluster.kill_node(0);
    cluster.run("produce t -X acks=all", "third\n").ok();
    assert_eq!(
        cluster.run("consume t -e", "").text(),
        "first\nsecond\nthird\n"
    );

    finish(local(folder.path(), &[]), b"").failed(2, &["is in use", "node 2 runs as process"]);
    send(Signal::TERM, &cluster.child);
    let mut said = String::new();
    cluster
        .child
        .stderr
        .take()
        .unwrap()
        .read_to_string(&mut said)
        .unwrap();
    assert_eq!(wait(&mut cluster.child).code(), Some(0), "{said}");
    assert_eq!(wait(&mut third).code(), Some(0));
    for words in [
        "node 3 has ended",
        "node 1 has ended",
        "the others go on",
        "mainstem server /",
    ] {
        assert!(said.contains(words), "`{words}` is not in: {said}");
    }

    finish(local(folder.path(), &["-n", "5"]), b"").failed(2, &["has a cluster with -n 3, not 5"]);
    let mut cluster = Local::start(folder.path());
    assert_eq!(
        cluster.run("consume t -e", "").text(),
        "first\nsecond\nthird\n"
    );
    cluster.child.kill().unwrap();
    cluster.child.wait().unwrap();
    eventually("the nodes have ended with the command", || {
        (!cluster
            .nodes
            .iter()
            .any(|node| test_kill_process(pid(node)).is_ok()))
        .then_some(())
    });
}

#[test]
fn a_local_cluster_needs_a_number_and_a_folder_that_fit() {
    let folder = tempfile::tempdir().unwrap();
    let new = folder.path().join("new");
    for (count, says) in [
        ("0", "at least one node"),
        ("-1", "at least one node"),
        ("2", "a cluster of two nodes stops when one is lost"),
        ("1000", "at most 9 nodes"),
    ] {
        finish(local(&new, &["-n", count]), b"").failed(2, &[says, "use -n"]);
        assert!(!new.exists(), "{count}");
    }

    let file = folder.path().join("meta.properties");
    fs::write(&file, "node.id=1\n").unwrap();
    finish(local(folder.path(), &[]), b"").failed(2, &["has other data", "--data-dir"]);
    finish(local(&file, &[]), b"").failed(1, &["cannot create the data directory", "--data-dir"]);
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
}
