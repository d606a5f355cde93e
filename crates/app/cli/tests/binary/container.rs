//! `mainstem container` with the variables of other images, and `mainstem dev` behind another
//! address.
use crate::node::{CommandOutput, binary, finish};
use serde_json::Value;
use std::{
    io::{BufRead, BufReader},
    process::{Child, Stdio},
};
use testkit::free_port;

/// A server, which is killed when this is dropped.
struct Server {
    child: Child,
    ready_line: String,
}

impl Server {
    /// Starts a command with variables, and waits for a line that has `ready`.
    fn start(line: &str, variables: &str, ready: &str) -> Self {
        let variables = variables
            .split_whitespace()
            .map(|pair| pair.split_once('=').unwrap());
        let mut command = binary();
        command
            .args(line.split(' '))
            .envs(variables)
            .env("MAINSTEM_LOG", "error")
            .stdout(Stdio::piped());

        let mut server = Self {
            child: command.spawn().unwrap(),
            ready_line: String::new(),
        };
        let mut lines = BufReader::new(server.child.stdout.take().unwrap())
            .lines()
            .map(Result::unwrap);
        server.ready_line = lines
            .find(|line| line.contains(ready))
            .expect("the server starts");
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn run(line: &str) -> CommandOutput {
    let mut command = binary();
    command.args(line.split(' '));
    finish(command, b"")
}

#[test]
fn the_users_of_bitnamis_image_log_in_also_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let port = free_port();
    let variables = format!(
        "KAFKA_CFG_LISTENERS=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:{port} KAFKA_CFG_LOG_DIRS={}
         KAFKA_CLIENT_USERS=ada,bob KAFKA_CLIENT_PASSWORDS=one,t\"w=o KAFKA_MAINSTEM_ADMIN_LISTENER=",
        folder.path().display()
    );

    for mechanism in ["PLAIN", "SCRAM-SHA-512"] {
        let _broker = Server::start("container", &variables, "Kafka Server started");
        let produce = |user: &str, password: &str| {
            run(&format!(
                "produce t a -b 127.0.0.1:{port} -X security.protocol=SASL_PLAINTEXT -X \
                 sasl.mechanism={mechanism} -X sasl.username={user} -X sasl.password={password}"
            ))
        };
        produce("bob", "t\"w=o").ok();
        assert_ne!(produce("user", "bitnami").code, Some(0));
    }
}

#[test]
fn each_of_confluents_images_is_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let kafka = format!("127.0.0.1:{}", free_port());
    let folder = folder.path().display();
    let variables = format!(
        "KAFKA_ZOOKEEPER_CONNECT={kafka} KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS=1 KAFKA_LISTENERS=PLAINTEXT://{kafka} KAFKA_LOG_DIRS={folder}/data
         KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0 KAFKA_MAINSTEM_ADMIN_LISTENER="
    );
    let _broker = Server::start("container", &variables, "[KafkaServer id=1] started");

    for (prefix, variables, client) in [
        (
            "SCHEMA_REGISTRY",
            format!("SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS={kafka}"),
            "schema list --registry",
        ),
        (
            "CONNECT",
            format!(
                "CONNECT_BOOTSTRAP_SERVERS={kafka} \
                 CONNECT_OFFSET_STORAGE_FILE_FILENAME={folder}/offsets"
            ),
            "connect list --url",
        ),
        (
            "KSQL",
            format!("KSQL_BOOTSTRAP_SERVERS={kafka} KSQL_KSQL_STREAMS_STATE_DIR={folder}/sql"),
            "sql -e SHOW\tTOPICS; --url",
        ),
    ] {
        let url = format!("http://127.0.0.1:{}", free_port());
        let _server = Server::start(
            "container",
            &format!("{variables} {prefix}_LISTENERS={url}"),
            &url,
        );
        run(&format!("{client} {url}")).ok();
    }
}

/// A container with `MAINSTEM_ROLE=platform`, whose parts have free ports.
struct Platform {
    _server: Server,
    registry: String,
    connect: String,
    sql: String,
}

impl Platform {
    fn start(variables: &str) -> Self {
        let [registry, connect, sql] = [(); 3].map(|()| free_port());
        let variables = format!(
            "{variables} MAINSTEM_ROLE=platform MAINSTEM_REGISTRY_PORT={registry} MAINSTEM_CONNECT_PORT={connect}
             MAINSTEM_SQL_PORT={sql} MAINSTEM_POSTGRES_PORT=0 MAINSTEM_CONSOLE_PORT=0
             KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0 KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1 KAFKA_MAINSTEM_ADMIN_LISTENER="
        );
        let url = |port| format!("http://127.0.0.1:{port}");
        Self {
            _server: Server::start("container", &variables, "Kafka Server started"),
            registry: url(registry),
            connect: url(connect),
            sql: url(sql),
        }
    }

    fn sql(&self, statements: &str) -> CommandOutput {
        let mut command = binary();
        command.args(["sql", "--url", &self.sql, "-e", statements]);
        finish(command, b"")
    }

    fn check_parts(&self) {
        run(&format!("schema list --registry {}", self.registry)).ok();
        testkit::eventually("the worker has joined its group", || {
            (run(&format!("connect list --url {}", self.connect)).code == Some(0)).then_some(())
        });
        self.sql("SHOW TOPICS").ok();
    }
}

#[test]
fn the_platform_runs_with_listeners_that_its_parts_cannot_use() {
    let [bound, published] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    for listeners in [
        format!("KAFKA_LISTENERS=PLAINTEXT://{bound} KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://{published}"),
        format!(
            "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://{bound} KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT
             KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN KAFKA_CLIENT_USERS=ada KAFKA_CLIENT_PASSWORDS=one"
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().display();
        Platform::start(&format!("{listeners} KAFKA_LOG_DIRS={folder}")).check_parts();
    }
}

#[test]
fn connectors_of_an_open_platform_get_no_file_of_the_server() {
    let folder = tempfile::Builder::new().prefix("open").tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    std::fs::write(path("lines.txt"), "hello\n").unwrap();
    let platform = Platform::start(&format!(
        "KAFKA_LOG_DIRS={} MAINSTEM_KAFKA_PORT={} MAINSTEM_ADVERTISE=127.0.0.1",
        path("data"),
        free_port()
    ));

    let create = |name: &str, file: &str| {
        let config = serde_json::json!({
            "connector.class": "FileStreamSource", "topic": "lines", "file": path(file),
        });
        let url = web::Url::parse(&platform.connect).unwrap();
        let path = format!("/connectors/{name}/config");
        let request = web::Client::new().request(web::Method::PUT, &url, &path);
        request.json(config.to_string()).send_blocking().unwrap()
    };

    assert_eq!(create("lines", "lines.txt").status, 201);
    let refused = create("state", "data/connect.connectors.json");
    assert_eq!(refused.status, 403);
    assert!(refused.text().contains("mainstem.team.open.paths"));
}

#[test]
fn the_parts_of_several_containers_are_one_platform() {
    let folder = tempfile::tempdir().unwrap();
    let [controller, first, second] = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    let start = |id: u32, roles: &str, listeners: &str| {
        Platform::start(&format!(
            "CLUSTER_ID=AQIDBAUGBwgJCgsMDQ4PEA KAFKA_NODE_ID={id} KAFKA_PROCESS_ROLES={roles} KAFKA_LISTENERS={listeners}
             KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CONTROLLER_QUORUM_VOTERS=1@{controller}
             KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=2 KAFKA_LOG_DIRS={}/{id}",
            folder.path().display()
        ))
    };

    // The first broker is ready before the cluster can hold the topics of its parts.
    let _controller = start(1, "controller", &format!("CONTROLLER://{controller}"));
    let first = start(2, "broker", &format!("PLAINTEXT://{first}"));
    let second = start(3, "broker", &format!("PLAINTEXT://{second}"));
    first.check_parts();
    second.check_parts();

    first
        .sql("CREATE TABLE prices (id INT PRIMARY KEY); INSERT INTO prices VALUES (42)")
        .ok();
    testkit::eventually("the other server has the row", || {
        let rows = second.sql("SELECT * FROM prices").out;
        String::from_utf8_lossy(&rows).contains("42").then_some(())
    });
}

#[test]
fn a_volume_keeps_its_tables_when_listeners_are_added_or_removed() {
    let port = free_port();
    let without = format!("MAINSTEM_KAFKA_PORT={port} MAINSTEM_ADVERTISE=127.0.0.1");
    let with = format!("KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:{port}");

    for (before, after) in [(&without, &with), (&with, &without)] {
        let folder = tempfile::tempdir().unwrap();
        let folder = format!("KAFKA_LOG_DIRS={}", folder.path().display());

        let platform = Platform::start(&format!("{folder} {before} KAFKA_MAINSTEM_PARTS=sql"));
        platform
            .sql("CREATE TABLE prices (id INT PRIMARY KEY); INSERT INTO prices VALUES (42)")
            .ok();
        drop(platform);

        // The topic alone would answer a query without the schema's name, too.
        let platform = Platform::start(&format!("{folder} {after}"));
        assert!(
            platform
                .sql("SELECT id FROM public.prices")
                .text()
                .contains("42")
        );
    }
}

#[test]
fn doctor_finds_the_parts_of_a_platform_that_advertises_localhost() {
    let folder = tempfile::tempdir().unwrap();
    let port = free_port();
    let _platform = Platform::start(&format!(
        "KAFKA_LOG_DIRS={} MAINSTEM_KAFKA_PORT={port} MAINSTEM_ADVERTISE=localhost",
        folder.path().display()
    ));

    let report = run(&format!("doctor -b localhost:{port}")).text();
    let parts = "connectors healthy, queries healthy, registry healthy";
    assert!(report.contains(parts), "{report}");
}

#[test]
fn a_container_with_only_a_broker_names_the_variable_for_the_platform() {
    // The hint comes before the start, which this port ends.
    let busy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let folder = tempfile::tempdir().unwrap();
    let mut command = binary();
    command
        .arg("container")
        .env(
            "KAFKA_LISTENERS",
            format!("PLAINTEXT://{}", busy.local_addr().unwrap()),
        )
        .env("KAFKA_LOG_DIRS", folder.path());

    let errors = finish(command, b"").errors;
    assert!(errors.contains("MAINSTEM_ROLE=platform adds"), "{errors}");
}

#[test]
fn dev_works_although_it_cannot_reach_its_advertised_address() {
    let [closed, second] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let dev = Server::start(
        &format!("dev --ephemeral --json --free-ports --advertise {closed},{second}"),
        "",
        "kafka",
    );
    run(&format!("produce orders a -b {second}")).ok();
    let addresses: Value = serde_json::from_str(&dev.ready_line).unwrap();
    let topics = run(&format!(
        "sql -e SHOW\tTOPICS; --url {}",
        addresses["sql"].as_str().unwrap()
    ));
    assert!(topics.text().contains("orders"));
}

#[test]
fn a_new_controller_joins_a_dynamic_quorum() {
    let folder = tempfile::tempdir().unwrap();
    let [first, kafka, second, other] = [(); 4].map(|()| format!("127.0.0.1:{}", free_port()));
    let start = |id: u32, controller: &str, broker: &str, more: &str| {
        let variables = format!(
            "CLUSTER_ID=AQIDBAUGBwgJCgsMDQ4PEA KAFKA_NODE_ID={id} KAFKA_PROCESS_ROLES=broker,controller
             KAFKA_LISTENERS=PLAINTEXT://{broker},CONTROLLER://{controller} KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
             KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS={first} KAFKA_LOG_DIRS={}/{id} KAFKA_MAINSTEM_ADMIN_LISTENER= {more}",
            folder.path().display()
        );
        Server::start("container", &variables, "Kafka Server started")
    };

    let _first = start(
        1,
        &first,
        &kafka,
        &format!("KAFKA_INITIAL_CONTROLLERS=1@{first}:EBESExQVFhcYGRobHB0eHw"),
    );
    let _second = start(2, &second, &other, "");
    run(&format!(
        "topic create both --replication-factor 2 -b {kafka}"
    ))
    .ok();

    // The second node only observes the quorum. This one becomes a voter.
    let [controller, broker] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let auto_join = "KAFKA_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE=true";
    let _third = start(3, &controller, &broker, auto_join);

    let command = format!("doctor --versions --bootstrap-controller {first} -o json");
    let joined =
        serde_json::json!({ "node": "controller 3", "version": env!("CARGO_PKG_VERSION") });
    testkit::eventually("doctor lists the new controller", || {
        run(&command)
            .json()
            .as_array()?
            .contains(&joined)
            .then_some(())
    });
}
