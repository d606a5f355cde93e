//! A build that is not optimised says so once, wherever somebody could judge its speed.
use crate::node::{Dev, binary};
use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

#[track_caller]
fn check_note(text: &str) {
    let is_note =
        |line: &&str| line.contains("not optimised") && line.contains("`cargo run --release`");
    let notes = text.lines().filter(is_note).count();
    assert_eq!(notes, usize::from(cfg!(debug_assertions)), "{text}");
}

/// Starts a server, and returns what it prints before the last line of its banner.
fn banner(command: &mut Command, last_line: &str) -> String {
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let lines: Vec<String> = BufReader::new(child.stdout.take().unwrap())
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.contains(last_line))
        .collect();

    child.kill().unwrap();
    child.wait().unwrap();
    lines.join("\n")
}

#[test]
fn measurements_have_the_note_on_standard_error() {
    let dev = Dev::ephemeral();
    for command in ["produce", "consume", "latency"] {
        let output = dev.run(&format!("perf {command} t -n 5 -o json"));
        check_note(&output.errors);
        assert_eq!(output.json()["records"], 5);
    }
}

#[test]
fn the_banner_of_dev_has_the_note() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = binary();
    command
        .args(["dev", "--free-ports", "--data-dir"])
        .arg(folder.path());

    check_note(&banner(&mut command, "Press Ctrl-C"));
}

#[test]
fn the_banner_of_a_server_has_the_note() {
    let folder = tempfile::tempdir().unwrap();
    let log_dirs = format!("log.dirs={}", folder.path().display());
    let mut command = binary();
    command
        .arg("server")
        .args(["--override", "listeners=PLAINTEXT://127.0.0.1:0"])
        .args(["--override", "mainstem.admin.listener=127.0.0.1:0"])
        .args(["--override", &log_dirs]);

    check_note(&banner(&mut command, "Kafka Server started"));
}
