//! The admin port cannot take what the broker needs.
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::{
    env,
    io::{self, BufRead, BufReader, ErrorKind, Read, Write},
    net::{SocketAddr, TcpStream},
    process::{Command, Stdio},
};
use testkit::{TIMEOUT, TestBroker, Wire};

/// Set in the process that runs the broker. A limit of open files holds for a whole process.
const IS_BROKER: &str = "MAINSTEM_TEST_IS_BROKER";
const ADDRESSES: &str = "addresses:";

/// Runs a broker that may open 256 files, until standard input ends.
fn run_broker() {
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(256),
            maximum: Some(256),
        },
    )
    .unwrap();
    let broker = TestBroker::with(&[("mainstem.admin.listener", "127.0.0.1:0")]);
    println!("{ADDRESSES}{} {}", broker.address(), broker.admin_address());
    io::stdin().read_to_end(&mut Vec::new()).unwrap();
}

fn connect(address: SocketAddr, sent: &str) -> TcpStream {
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(sent.as_bytes()).unwrap();
    stream
}

/// A health probe leaks more connections than the broker may open files. Clients and other probes
/// are served, and the leaked connections are closed.
#[test]
fn leaked_connections_do_not_stop_the_broker() {
    if env::var_os(IS_BROKER).is_some() {
        return run_broker();
    }
    let mut process = Command::new(env::current_exe().unwrap())
        .args([
            "--exact",
            "admin_port::leaked_connections_do_not_stop_the_broker",
            "--nocapture",
        ])
        .env(IS_BROKER, "1")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(process.stdout.take().unwrap())
        .lines()
        .map(Result::unwrap);
    let addresses = lines
        .find_map(|line| Some(line.split_once(ADDRESSES)?.1.to_owned()))
        .unwrap();
    let (kafka, admin) = addresses.split_once(' ').unwrap();
    let kafka = kafka.parse().unwrap();
    let admin = admin.parse().unwrap();

    // Some systems refuse to raise it so far, and then usually allow enough.
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(
        Resource::Nofile,
        Rlimit {
            current: maximum,
            maximum,
        },
    );
    let silent_or_half_sent = ["", "GET /livez HTTP/1.1\r\nHost: loc"].into_iter().cycle();
    let leaked: Vec<_> = silent_or_half_sent
        .take(300)
        .map(|sent| connect(admin, sent))
        .collect();

    // Its connection is accepted after all the others.
    let mut response = String::new();
    let request = "GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    connect(admin, request)
        .read_to_string(&mut response)
        .unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    let mut wire = Wire::to(kafka);
    wire.create("t", 1);
    assert_eq!(wire.append("t", 0, &["served"]), 0);

    for mut stream in leaked {
        if let Err(error) = stream.read_to_end(&mut Vec::new()) {
            assert_eq!(
                error.kind(),
                ErrorKind::ConnectionReset,
                "the connection is still open"
            );
        }
    }
    drop(process.stdin.take());
    assert!(process.wait().unwrap().success());
}
