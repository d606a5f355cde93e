//! Apache Kafka's worker behind ours, the HTTP source on Datasette, and `Filter` beside Jayway's
//! JsonPath. The checks are in `interop/connect/java_worker.py`.

use super::{
    broker::{self, Kind},
    files, process,
    provision::{self, Tools},
    session::Session,
};
use crate::{bench::postgres::Postgres, workspace};
use anyhow::Result;
use std::path::PathBuf;

/// What the Java worker finds in its `plugin.path`, and the judge of `Filter`.
const ARTIFACTS: [(&str, &str, &str); 3] = [
    // Kafka 4.4 has not published this artifact.
    ("org.apache.kafka", "connect-test-plugins", "4.3.1"),
    ("io.debezium", "debezium-connector-postgres", "3.8.0.Final"),
    ("com.jayway.jsonpath", "json-path", "3.0.0"),
];

const USERS: &str = r#"org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="hush" user_shop="hush" user_guest="hush";"#;

/// Returns the folders of the jars and of Datasette.
fn folders(tools: &Tools) -> [PathBuf; 2] {
    ["java-worker", "datasette"].map(|name| tools.root.join(name))
}

pub(super) fn install(tools: &Tools) -> Result<()> {
    let [jars, datasette] = folders(tools);
    let pom = provision::pom_of(&ARTIFACTS);
    provision::piece(&jars, &pom, || provision::fetch_libraries(&jars, &pom))?;
    provision::python_packages(&datasette, &["datasette==0.65.8"])
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let [jars, datasette] = folders(session.tools);
    let [port] = broker::free_ports()?;
    let listener = format!("SASL_PLAINTEXT://127.0.0.1:{port}");
    let settings = [
        ("listeners", listener.as_str()),
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
        ),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.sasl_plaintext.plain.sasl.jaas.config", USERS),
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("super.users", "User:ANONYMOUS;User:admin"),
    ];

    let broker = session.broker_of(Kind::Mainstem, "broker", &settings)?;
    let database = Postgres::start(&session.folder("broker"))?;
    database.run("CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1);")?;
    let mut python = process::command("python3");
    let scripts = workspace::root().join("interop/connect");
    python
        .arg(scripts.join("java_worker.py"))
        .arg(session.folder("workers"))
        .args(session.only);
    python
        .env(
            "PYTHONPATH",
            process::python_path([scripts.join("files"), datasette]),
        )
        .env("RUNTIME", session.tools.root.join("connect"))
        .env("PLUGINS", jars.join("libs"));
    python
        .env("MAINSTEM_BINARY", broker::binary())
        .env("BOOTSTRAP", &broker.address);
    python.env("POSTGRES_PORT", database.port.to_string());
    files::run_checks(
        session,
        python.env("SASL_BOOTSTRAP", format!("127.0.0.1:{port}")),
    )
}
