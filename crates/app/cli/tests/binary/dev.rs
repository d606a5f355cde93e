use crate::node::{CommandOutput, Dev, binary, finish, wait};
use protocol::{
    DescribeConfigsRequest, ErrorCode, IncrementalAlterConfigsRequest,
    describe_configs::request::DescribeConfigsResource,
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
};
use rustix::process::Signal;
use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader},
    net::TcpListener,
    path::Path,
    process::{Child, Stdio},
};
use testkit::{Wire, eventually, free_port, text};

#[test]
fn is_ready_when_it_says_so() {
    let dev = Dev::ephemeral();
    assert_eq!(dev.get("/livez").0, 200);
    assert_eq!(dev.get("/readyz").0, 200);
    assert_eq!(dev.get("/readyz?parts=running").0, 200);
    let (status, metrics) = dev.get("/metrics");
    assert!(status == 200 && metrics.contains("# TYPE "), "{metrics}");
    assert_eq!(
        dev.run("topic list").text().trim(),
        "TOPIC  PARTITIONS  REPLICAS"
    );
}

#[test]
fn ends_on_a_signal_and_leaves_nothing() {
    for signal in [Signal::INT, Signal::TERM] {
        let dev = Dev::ephemeral();
        dev.run("topic create t --partitions 3").ok();
        dev.run_with("produce t", b"a\nb\n").ok();
        let folder = dev.data_dir.clone();
        assert!(Path::new(&folder).is_dir());

        // A stop does not wait for a client that stays connected.
        let _client = std::net::TcpStream::connect(&dev.kafka).unwrap();
        assert_eq!(dev.stop(signal), Some(0), "{signal:?}");
        assert!(!Path::new(&folder).exists(), "{folder} is still there");
    }
}

#[test]
fn keeps_its_data() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::in_folder(folder.path());
    dev.run("topic create t --config retention.ms=123456789")
        .ok();
    dev.run_with("produce t", b"first\n").ok();
    let id = dev.run("topic describe t -o json").json()["id"].clone();
    dev.stop(Signal::TERM);

    let dev = Dev::in_folder(folder.path());
    dev.run_with("produce t", b"second\n").ok();
    // Not asked to end this time.
    dev.kill();

    let dev = Dev::in_folder(folder.path());
    assert_eq!(dev.run("consume t -e").text(), "first\nsecond\n");
    assert_eq!(dev.run("topic describe t -o json").json()["id"], id);
    assert!(
        dev.run("topic describe t")
            .text()
            .contains("retention.ms=123456789")
    );
    assert!(
        fs::read_dir(folder.path())
            .unwrap()
            .any(|entry| entry.unwrap().file_name() == "mainstem.log")
    );
}

/// Loggers are listed with their levels, and write what the level says from the moment it is set
/// (KIP-412).
#[test]
fn log_levels_change_while_it_runs() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::in_folder(folder.path());
    let address = dev.kafka.parse().unwrap();
    let mut wire = Wire::to(address);
    let lines = || fs::read_to_string(folder.path().join("mainstem.log")).unwrap();
    // Each connection that goes leaves one line at DEBUG.
    let go = || Wire::to(address).expect_open();
    let is_told = || lines().contains("DEBUG mainstem_broker");

    assert_eq!(
        levels(&mut wire, &["root", "mainstem_broker", "openraft"]),
        ["INFO", "INFO", "ERROR"]
    );
    go();
    assert!(!is_told());

    let [set, delete, append] = [0, 1, 2];
    for (changes, code) in [
        (
            vec![("mainstem_broker", set, Some("OFF"))],
            ErrorCode::INVALID_CONFIG,
        ),
        (
            vec![("mainstem_broker", set, Some("debug"))],
            ErrorCode::INVALID_CONFIG,
        ),
        (
            vec![("mainstem_broker", set, None)],
            ErrorCode::INVALID_REQUEST,
        ),
        (
            vec![("mainstem_broker", append, Some("DEBUG"))],
            ErrorCode::INVALID_REQUEST,
        ),
        (
            vec![("kafka.server", set, Some("DEBUG"))],
            ErrorCode::INVALID_CONFIG,
        ),
        (
            vec![("kafka.server", delete, None)],
            ErrorCode::INVALID_CONFIG,
        ),
        (vec![("root", delete, None)], ErrorCode::INVALID_REQUEST),
        // All or none.
        (
            vec![("mainstem_broker", set, Some("DEBUG")), ("x", delete, None)],
            ErrorCode::INVALID_CONFIG,
        ),
        (
            vec![("root", set, Some("INFO")), ("root", set, Some("WARN"))],
            ErrorCode::INVALID_REQUEST,
        ),
    ] {
        assert_eq!(
            set_levels(&mut wire, &["1"], &changes, false),
            [code],
            "{changes:?}"
        );
    }
    let debug = [("mainstem_broker", set, Some("DEBUG"))];
    for name in ["", "2", "one"] {
        assert_eq!(
            set_levels(&mut wire, &[name], &debug, false),
            [ErrorCode::INVALID_REQUEST],
            "`{name}`"
        );
    }
    assert_eq!(
        set_levels(&mut wire, &["1", "1"], &debug, false),
        [ErrorCode::INVALID_REQUEST; 2]
    );
    assert_eq!(
        set_levels(&mut wire, &["1"], &debug, true),
        [ErrorCode::NONE]
    );
    assert_eq!(levels(&mut wire, &["mainstem_broker"]), ["INFO"]);

    assert_eq!(
        set_levels(&mut wire, &["1"], &debug, false),
        [ErrorCode::NONE]
    );
    eventually("a line at DEBUG", || {
        go();
        is_told().then_some(())
    });
    let others = [
        ("root", set, Some("FATAL")),
        ("mainstem_broker", delete, None),
    ];
    assert_eq!(
        set_levels(&mut wire, &["1"], &others, false),
        [ErrorCode::NONE]
    );
    assert_eq!(
        levels(&mut wire, &["root", "mainstem_broker", "openraft"]),
        ["FATAL", "FATAL", "ERROR"]
    );
}

/// The levels of these loggers, which are all that is asked for.
fn levels(wire: &mut Wire, loggers: &[&str]) -> Vec<String> {
    let resource = DescribeConfigsResource {
        resource_type: 8,
        resource_name: text("1"),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };
    let described = wire.latest(&request).results.remove(0);
    let level = |logger: &&str| {
        let entry = described
            .configs
            .iter()
            .find(|entry| *entry.name == **logger)
            .unwrap();
        assert_eq!(
            (entry.config_source, entry.read_only, entry.is_sensitive),
            (6, false, false)
        );
        entry.value.as_ref().unwrap().to_string()
    };
    loggers.iter().map(level).collect()
}

/// Asks the same of the loggers of each of these brokers.
fn set_levels(
    wire: &mut Wire,
    brokers: &[&str],
    changes: &[(&str, i8, Option<&str>)],
    validate_only: bool,
) -> Vec<ErrorCode> {
    let config = |(logger, operation, level): &(&str, i8, Option<&str>)| AlterableConfig {
        name: text(logger),
        config_operation: *operation,
        value: level.map(text),
    };
    let resource = |name: &&str| AlterConfigsResource {
        resource_type: 8,
        resource_name: text(name),
        configs: changes.iter().map(config).collect(),
    };
    let resources = brokers.iter().map(resource).collect();
    let answer = wire.latest(&IncrementalAlterConfigsRequest {
        resources,
        validate_only,
    });
    answer
        .responses
        .iter()
        .map(|response| ErrorCode(response.error_code))
        .collect()
}

#[test]
fn a_folder_has_one_server() {
    let folder = tempfile::tempdir().unwrap();
    let _first = Dev::in_folder(folder.path());
    let log = folder.path().join("mainstem.log");
    fs::write(&log, "a line of the first server\n").unwrap();

    let mut second = binary();
    second
        .args([
            "dev",
            "--kafka-port",
            "0",
            "--admin-port",
            "0",
            "--data-dir",
        ])
        .arg(folder.path());
    let advice = format!("`mainstem stop --data-dir {}`", folder.path().display());
    finish(second, b"").failed(1, &["another server", &advice]);
    assert!(
        fs::read_to_string(&log)
            .unwrap()
            .starts_with("a line of the first")
    );
}

fn stop(folder: &str) -> CommandOutput {
    let mut command = binary();
    command.args(["stop", "--data-dir", folder]);
    finish(command, b"")
}

#[test]
fn stop_ends_only_the_server_of_its_folder_and_waits_for_it() {
    let dev = Dev::ephemeral();
    let other = Dev::ephemeral();
    let folder = dev.data_dir.clone();

    assert!(stop(&folder).text().starts_with("Stopped"));
    assert!(!Path::new(&folder).exists());
    assert_eq!(dev.ended().0, Some(0));
    assert_eq!(other.get("/readyz").0, 200);
    stop(&folder).failed(5, &["no directory", &folder]);
}

#[test]
fn stop_takes_no_file_of_a_killed_server_for_a_process() {
    let folder = tempfile::tempdir().unwrap();
    Dev::in_folder(folder.path()).kill();
    assert!(
        stop(folder.path().to_str().unwrap())
            .text()
            .starts_with("No server uses")
    );
}

/// Starts a server that ends with its standard input, and returns its line of addresses.
fn start_with_stdin(options: &str, variables: &[(&str, &str)]) -> (Child, Value) {
    let mut command = binary();
    command
        .args(["dev", "--ephemeral", "--json", "--stop-with-stdin"])
        .args(options.split(' '))
        .envs(variables.iter().copied())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();

    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap())
        .read_line(&mut line)
        .unwrap();
    (child, serde_json::from_str(&line).unwrap())
}

#[test]
fn declares_topics_and_ends_with_its_standard_input() {
    let options = "--free-ports --parts none --topic orders:2 --topic users:1:1:compact";
    let (mut child, ready) = start_with_stdin(options, &[("MAINSTEM_TOPICS", "orders:5,clicks:3")]);

    let mut list = binary();
    list.args(["topic", "list", "-b", ready["kafka"].as_str().unwrap()]);
    let table = finish(list, b"").text();
    let cells: Vec<_> = table.split_whitespace().skip(3).collect();
    assert_eq!(cells.join(" "), "clicks 3 1 orders 2 1 users 1 1");

    drop(child.stdin.take());
    assert_eq!(wait(&mut child).code(), Some(0));
    assert!(!Path::new(ready["data_dir"].as_str().unwrap()).exists());
}

#[test]
fn runs_the_chosen_parts_on_the_ports_of_its_variables() {
    let console = free_port().to_string();
    let variables = [
        ("MAINSTEM_CONSOLE_PORT", console.as_str()),
        ("MAINSTEM_ADMIN_PORT", "0"),
        ("MAINSTEM_REGISTRY_PORT", "0"),
        // None of these may prevent the start.
        ("MAINSTEM_KAFKA_PORT", "tcp://mainstem-kafka:9092"),
        ("MAINSTEM_SQL_PORT", "none"),
        ("MAINSTEM_TOPICS", "a b"),
    ];
    let (mut child, ready) =
        start_with_stdin("--kafka-port 0 --parts console,registry", &variables);

    assert_eq!(ready["console"], format!("http://127.0.0.1:{console}"));
    assert!(
        ["connect", "sql", "postgres"]
            .iter()
            .all(|part| ready[part].is_null()),
        "{ready}"
    );
    let mut list = binary();
    list.args(["schema", "list", "-b", ready["kafka"].as_str().unwrap()]);
    finish(list, b"").ok();

    drop(child.stdin.take());
    assert_eq!(wait(&mut child).code(), Some(0));
}

#[test]
fn a_topic_of_the_variable_that_needs_more_brokers_is_named() {
    let mut command = binary();
    command
        .args("dev --ephemeral --free-ports --parts none --stop-with-stdin".split(' '))
        .env("MAINSTEM_TOPICS", "orders:1:3");

    let ended = finish(command, b"");
    assert_eq!(ended.code, Some(0));
    assert!(
        ended.errors.contains("`orders` needs 3 brokers"),
        "{}",
        ended.errors
    );
}

#[test]
fn sql_says_when_it_lacks_connect() {
    let (mut child, ready) = start_with_stdin("--free-ports --parts sql", &[]);

    let mut list = binary();
    list.args(["sql", "--url", ready["sql"].as_str().unwrap()]);
    list.args(["-e", "SHOW CONNECTORS"]);
    finish(list, b"").failed(1, &["add `connect` to the parts"]);

    drop(child.stdin.take());
    assert_eq!(wait(&mut child).code(), Some(0));
}

#[test]
fn a_bad_part_or_topic_is_refused() {
    for (option, value, says) in [
        ("--parts", "sql,ksql", "unknown part `ksql`"),
        ("--topic", "orders:0", "`orders:0` in --topic"),
        ("--topic", "orders:1:3", "`orders` needs 3 brokers"),
    ] {
        let mut command = binary();
        command.args(["dev", "--ephemeral", "--free-ports", option, value]);
        finish(command, b"").failed(2, &[says]);
    }
}

#[test]
fn a_server_without_a_log_directory_ends() {
    let folder = tempfile::tempdir().unwrap();
    let node = Dev::in_folder(folder.path());
    node.run("topic create t --config mainstem.durability=flush")
        .ok();
    std::fs::remove_dir_all(folder.path().join("t-0")).unwrap();

    // It cannot be made durable, so the only directory goes offline.
    let produced = node
        .command("produce t x")
        .stdout(std::process::Stdio::null())
        .spawn();
    let (code, said) = node.ended();
    drop(produced.map(|mut child| child.kill().and_then(|()| child.wait())));
    assert_eq!(code, Some(1), "{said}");
    assert!(
        said.contains("no log directory is left") && said.contains("t-0"),
        "{said}"
    );
}

#[test]
fn a_busy_port_that_was_asked_for_is_an_error() {
    let busy = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = busy.local_addr().unwrap().port().to_string();
    let options = [
        "--kafka-port",
        "--admin-port",
        "--registry-port",
        "--connect-port",
        "--sql-port",
        "--console-port",
        "--postgres-port",
    ];

    for option in options {
        let mut command = binary();
        command.args(["dev", "--ephemeral", option, &port]);
        for other in options.into_iter().filter(|other| *other != option) {
            command.args([other, "0"]);
        }
        finish(command, b"").failed(1, &[&port, "in use", "choose another port"]);
    }
}
