//! Kafka's usual client file for OAuth in every part, on a broker that has only OAUTHBEARER.
mod provider;

use crate::node::{CommandOutput, Dev, binary, finish, wait};
use provider::{HOST, Provider};
use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    process::{Child, Command, Stdio},
    sync::{Arc, atomic::Ordering::Relaxed},
};
use testkit::{eventually, free_port};

const LOGIN: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLogin";
const URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// A broker and further processes, which work in one folder. It has the file `client.properties`.
struct Platform {
    provider: Arc<Provider>,
    kafka: String,
    processes: Vec<Child>,
    folder: tempfile::TempDir,
}

impl Platform {
    fn start(token_lifetime_seconds: i64) -> Self {
        let provider = Provider::start(token_lifetime_seconds);
        let kafka = format!("127.0.0.1:{}", free_port());
        let mut platform = Self {
            provider,
            kafka,
            processes: Vec::new(),
            folder: tempfile::tempdir().unwrap(),
        };
        platform.write("ca.pem", &platform.provider.certificate);
        platform.write("client.properties", &platform.client(""));

        let server = format!(
            "listeners=SASL_PLAINTEXT://{}\nlog.dirs=data\nmainstem.admin.listener=127.0.0.1:0\ngroup.initial.rebalance.delay.ms=0\n\
             offsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
             security.inter.broker.protocol=SASL_PLAINTEXT\nsasl.mechanism.inter.broker.protocol=OAUTHBEARER\n\
             sasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url=https://{HOST}/keys\n\
             sasl.oauthbearer.expected.issuer={HOST}\nsasl.oauthbearer.expected.audience=kafka\n{}",
            platform.kafka,
            grant(),
        );
        platform.serve("server", &server);
        platform
            .run("profile create cloud -f client.properties --use")
            .ok();
        platform.wait_for("topic list", "");
        platform.run("topic create orders --partitions 1").ok();
        finish(platform.command("produce orders"), b"first\n").ok();
        platform
    }

    /// Returns the client file, with a prefix before each key.
    fn client(&self, prefix: &str) -> String {
        let file = format!(
            "bootstrap.servers={}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
             sasl.login.callback.handler.class={LOGIN}CallbackHandler\n{}",
            self.kafka,
            grant()
        );
        file.lines().flat_map(|line| [prefix, line, "\n"]).collect()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.folder.path().join(name), text).unwrap();
    }

    fn command(&self, line: &str) -> Command {
        let mut command = binary();
        command
            .args(line.split(' '))
            .current_dir(&self.folder)
            .env("XDG_CONFIG_HOME", self.folder.path());
        command
            .env("HTTPS_PROXY", self.provider.proxy.to_string())
            .env_remove("NO_PROXY")
            .env_remove("no_proxy");
        command
    }

    fn run(&self, line: &str) -> CommandOutput {
        finish(self.command(line), b"")
    }

    /// Repeats a command until it succeeds and prints `expected`.
    fn wait_for(&self, line: &str, expected: &str) {
        eventually(line, || {
            let output = self.run(line);
            eprint!("{}", output.errors);
            (output.code == Some(0) && output.text().contains(expected)).then_some(())
        });
    }

    /// Starts a command whose last argument is a file with these settings.
    fn serve(&mut self, line: &str, settings: &str) {
        let name = format!("{}.properties", self.processes.len());
        self.write(&name, settings);
        self.processes.push(
            self.command(line)
                .arg(name)
                .env("MAINSTEM_LOG", "error")
                .stdout(Stdio::null())
                .spawn()
                .unwrap(),
        );
    }

    /// Starts a server whose REST API asks for a login, and returns the options with which a
    /// command calls it.
    fn serve_rest(&mut self, line: &str, prefix: &str, more: &str) -> String {
        let url = format!("http://127.0.0.1:{}", free_port());
        let client = self.client(prefix);
        self.serve(
            line,
            &format!("{client}listeners={url}\nmainstem.http.authentication=cluster\n{more}"),
        );
        format!("--url {url} --client-config client.properties")
    }
}

impl Drop for Platform {
    fn drop(&mut self) {
        for process in self.processes.iter_mut().rev() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

fn grant() -> String {
    let options = r#"clientId="shop" clientSecret="hush" ssl.truststore.type="PEM" ssl.truststore.location="ca.pem""#;
    format!("{URL}=https://{HOST}/token\nsasl.jaas.config={LOGIN}Module required {options};")
}

#[test]
fn commands_log_in_and_name_what_the_provider_says() {
    let platform = Platform::start(600);
    assert!(!platform.run("profile show cloud").text().contains("hush"));
    assert_eq!(platform.run("topic list -o name").text(), "orders\n");
    platform.provider.outage.store(2, Relaxed);
    let tool = format!(
        "kafka-topics --list --bootstrap-server {} --command-config client.properties",
        platform.kafka
    );
    assert_eq!(platform.run(&tool).text(), "orders\n");

    let fails = |setting: &str, reason: &str| {
        let output = platform.run(&format!("topic list -X {setting}"));
        assert!(
            output.code != Some(0) && output.errors.contains(reason),
            "{}",
            output.errors
        );
    };
    fails(
        "sasl.oauthbearer.client.secret=other",
        "401 Unauthorized (invalid_client)",
    );
    platform.provider.outage.store(usize::MAX, Relaxed);
    fails(
        "sasl.login.retry.backoff.max.ms=0",
        "503 Service Unavailable",
    );
}

#[test]
fn a_consumer_outlives_its_tokens() {
    let mut platform = Platform::start(3);
    let before = platform.provider.issued.load(Relaxed);
    platform.processes.push(
        platform
            .command("consume orders -n 2")
            .stdout(Stdio::null())
            .spawn()
            .unwrap(),
    );
    eventually("two refreshes", || {
        (platform.provider.issued.load(Relaxed) >= before + 3).then_some(())
    });
    finish(platform.command("produce orders"), b"second\n").ok();
    assert!(wait(&mut platform.processes[1]).success());
}

#[test]
fn the_registry_and_the_console_log_in() {
    let mut platform = Platform::start(600);
    let registry = platform
        .serve_rest("registry server", "kafkastore.", "")
        .replace("--url", "--registry");
    platform.write("order.avsc", r#""string""#);
    platform.wait_for(
        &format!("schema register orders-value order.avsc {registry}"),
        "",
    );

    let port = free_port();
    platform.serve(
        &format!("console --port {port} -f"),
        &(platform.client("") + "mainstem.http.authentication=none"),
    );
    eventually("the console's topics", || {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
        let mut response = String::new();
        stream.write_all(b"GET /api/topics HTTP/1.0\r\n\r\n").ok()?;
        stream.read_to_string(&mut response).ok()?;
        response.contains("orders").then_some(())
    });
}

#[test]
fn sql_logs_in_and_a_session_names_no_endpoint() {
    let mut platform = Platform::start(600);
    let server = platform.serve_rest("sql server", "", "state.dir=state");
    platform.write("show.sql", "SHOW TOPICS;");
    platform.wait_for(&format!("sql -f show.sql {server}"), "orders");

    let run = |statements: &str| {
        platform.write("run.sql", statements);
        platform.run(&format!("sql -f run.sql {server}"))
    };
    run(
        "CREATE STREAM a (v STRING) WITH (kafka_topic='orders', format='KAFKA'); CREATE STREAM b \
         AS SELECT * FROM a;",
    )
    .ok();
    platform.wait_for("consume B -e", "first");

    for prefix in ["", "ksql.streams.producer."] {
        let refused = run(&format!("SET '{prefix}{URL}'='file:ca.pem'; SHOW TOPICS;"));
        assert!(
            refused.errors.contains("it is a setting of the server"),
            "{}",
            refused.errors
        );
    }
}

#[test]
fn connect_logs_in_and_a_connector_names_only_listed_endpoints() {
    let mut platform = Platform::start(600);
    let allowlist = format!(
        "mainstem.connector.oauth.allowlist=https://{HOST}/other\noffset.storage.file.filename=offsets"
    );
    let worker = platform.serve_rest("connect run", "", &allowlist);
    platform.wait_for(&format!("connect list {worker}"), "");

    let create = |name: &str, more: &str| {
        let sink = "connector.class=FileStreamSink\ntopics=orders\nvalue.converter=StringConverter";
        platform.write(
            "sink.properties",
            &format!("name={name}\nfile={name}.txt\n{sink}\n{more}"),
        );
        platform.run(&format!("connect create sink.properties {worker}"))
    };

    for (name, more) in [
        ("a", String::new()),
        ("b", format!("consumer.override.{URL}=https://{HOST}/other")),
    ] {
        create(name, &more).ok();
        let path = platform.folder.path().join(format!("{name}.txt"));
        eventually("the record", || {
            fs::read_to_string(&path)
                .ok()
                .filter(|text| text == "first\n")
        });
    }

    for setting in [
        format!("consumer.override.{URL}=file:ca.pem"),
        format!("source.cluster.{URL}=https://{HOST}/other/more"),
        format!(
            "admin.override.sasl.jaas.config={LOGIN}Module required ssl.keystore.location=ca.pem;"
        ),
        "producer.override.https.ca.location=ca.pem".to_owned(),
    ] {
        let refused = create("c", &setting);
        assert!(
            refused
                .errors
                .contains("mainstem.connector.oauth.allowlist"),
            "{}",
            refused.errors
        );
    }
}

#[test]
fn the_mirror_logs_in_to_its_source_and_its_target() {
    let mut platform = Platform::start(600);
    let other = Dev::ephemeral();
    other.run("topic create returns --partitions 1").ok();
    other.run_with("produce returns", b"back\n").ok();

    let flows = "clusters=a,b\na->b.enabled=true\nb->a.enabled=true\ntopics=orders,returns\n\
         offset.storage.replication.factor=1\nconfig.storage.replication.factor=1\nstatus.storage.replication.factor=1";
    platform.serve(
        "mirror",
        &format!(
            "{}b.bootstrap.servers={}\n{flows}",
            platform.client("a."),
            other.kafka
        ),
    );
    eventually("the copy", || {
        (other.run("consume a.orders -e").out == b"first\n").then_some(())
    });
    platform.wait_for("consume b.returns -e", "back");
}
