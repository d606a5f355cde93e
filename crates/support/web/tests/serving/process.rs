//! Tests that change the whole process: its limit of open files, and its environment. Each runs
//! itself in a child process.

use crate::support::{SHORT, Server, options};
use mainstem_web::{Capacity, Method};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::{
    env,
    fs::File,
    io::{BufRead, BufReader, Read, Write},
    iter,
    net::{SocketAddr, TcpStream},
    process::{Command, Stdio},
    time::Duration,
};

const CHILD: &str = "MAINSTEM_TEST_CHILD";

/// Returns the command that runs a test of this module again, or `None` in that child.
fn child(test: &str) -> Option<Command> {
    let mut command = Command::new(env::current_exe().unwrap());
    command
        .args(["--exact", &format!("process::{test}"), "--nocapture"])
        .env(CHILD, "1");
    env::var_os(CHILD).is_none().then_some(command)
}

#[track_caller]
fn check_passes(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("1 passed"),
        "{output:?}"
    );
}

fn set_open_file_limit(limit: u64) {
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(limit),
            ..getrlimit(Resource::Nofile)
        },
    )
    .unwrap();
}

fn open_all_files() -> Vec<File> {
    iter::from_fn(|| File::open("/dev/null").ok()).collect()
}

#[tokio::test]
async fn silent_connections_leave_most_files_to_the_process() {
    let Some(mut command) = child("silent_connections_leave_most_files_to_the_process") else {
        set_open_file_limit(128);
        let mut options = options();
        options.capacity = Capacity::process();
        let server = Server::start(options).await;
        eprintln!("{}", server.address);
        let wait_for_parent = || std::io::stdin().read_to_end(&mut Vec::new());
        tokio::task::spawn_blocking(wait_for_parent)
            .await
            .unwrap()
            .unwrap();
        let free = open_all_files().len();
        return assert!(free >= 64, "only {free} files are left");
    };

    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut messages = BufReader::new(child.stderr.take().unwrap())
        .lines()
        .map(Result::unwrap);
    let address: SocketAddr = messages.next().unwrap().parse().unwrap();
    let _silent: Vec<_> = (0..140)
        .map(|_| TcpStream::connect(address).unwrap())
        .collect();
    let mut probe = TcpStream::connect(address).unwrap();
    let mut response = String::new();
    probe
        .set_read_timeout(Some(Duration::from_secs(20)))
        .unwrap();
    probe.write_all(b"GET /health HTTP/1.0\r\n\r\n").unwrap();

    let probed = probe.read_to_string(&mut response);
    assert!(
        child.wait().unwrap().success(),
        "{:?}",
        messages.collect::<Vec<_>>()
    );
    assert!(response.ends_with("healthy"), "{probed:?} {response}");
}

#[tokio::test]
async fn the_server_outlives_a_lack_of_files() {
    if let Some(mut command) = child("the_server_outlives_a_lack_of_files") {
        return check_passes(&mut command);
    }
    set_open_file_limit(64);
    let server = Server::start(options()).await;
    // This thread does not yield until the files are gone, so the server cannot accept the
    // connection before.
    let _pending = TcpStream::connect(server.address).unwrap();
    let files = open_all_files();
    tokio::time::sleep(SHORT).await;
    drop(files);
    assert_eq!(server.status(Method::GET, "/health", 0).await, 200);
}

#[tokio::test]
async fn plain_http_needs_no_certificates_and_ignores_proxies() {
    if let Some(mut command) = child("plain_http_needs_no_certificates_and_ignores_proxies") {
        let proxy = Server::start(options()).await;
        let proxies = ["http_proxy", "HTTP_PROXY", "ALL_PROXY"]
            .map(|name| (name, format!("http://{}", proxy.address)));
        command
            .envs(proxies)
            .env_remove("no_proxy")
            .env_remove("NO_PROXY");
        // The proxy never responds, because this thread blocks.
        return check_passes(
            command
                .env("SSL_CERT_FILE", "/dev/null")
                .env("SSL_CERT_DIR", "/dev/null"),
        );
    }

    assert_eq!(
        Server::start(options())
            .await
            .status(Method::GET, "/health", 0)
            .await,
        200
    );
}
