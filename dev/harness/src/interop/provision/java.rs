//! Fetches Apache Kafka and other libraries for Java, with Maven.

use super::{KAFKA, Tools, piece};
use crate::{
    interop::sql_peers::{FLINK, FLINK_CONNECTOR},
    steps,
};
use anyhow::Result;
use std::{
    fs,
    path::Path,
    process::Command,
    sync::{Mutex, MutexGuard},
};

const LOG4J: &str = "2.26.1";
/// The version of Kafka's other modules of Jackson.
const JACKSON: &str = "2.21.7";

const POM: &str = r#"<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>mainstem</groupId><artifactId>interop</artifactId><version>1</version>
  <dependencies>
DEPENDENCIES  </dependencies>
</project>
"#;

/// A list of libraries for Maven: these artifacts of Kafka, and what writes their logs.
fn pom(artifacts: [&str; 2]) -> String {
    let kafka = artifacts.map(|artifact| ("org.apache.kafka", artifact, KAFKA));
    let logging =
        ["log4j-slf4j-impl", "log4j-core"].map(|name| ("org.apache.logging.log4j", name, LOG4J));
    let mut all = [kafka, logging].concat();

    // Log4j needs this to read `log4j2.yaml`. Kafka's broker brings it along, but Connect does not.
    if artifacts.contains(&"connect-runtime") {
        all.push((
            "com.fasterxml.jackson.dataformat",
            "jackson-dataformat-yaml",
            JACKSON,
        ));
    }
    pom_of(&all)
}

/// The same for any groups, artifacts and versions.
pub(crate) fn pom_of(artifacts: &[(&str, &str, &str)]) -> String {
    let dependencies = artifacts.iter().map(|(group, artifact, version)| {
        format!(
            "    <dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId>\
             <version>{version}</version></dependency>\n"
        )
    });
    POM.replace("DEPENDENCIES", &dependencies.collect::<String>())
}

pub(super) fn libraries(tools: &Tools, name: &str, artifacts: [&str; 2]) -> Result<()> {
    let folder = tools.root.join(name);
    let pom = pom(artifacts);
    piece(&folder, &format!("{pom}{LOGGING}"), || {
        fetch_libraries(&folder, &pom)
    })
}

pub(crate) fn fetch_libraries(folder: &Path, pom: &str) -> Result<()> {
    // Those of another version would stay on the class path.
    if folder.join("libs").exists() {
        fs::remove_dir_all(folder.join("libs"))?;
    }
    fs::write(folder.join("pom.xml"), pom)?;
    fs::write(folder.join("log4j2.yaml"), LOGGING)?;
    maven(
        folder,
        &["dependency:copy-dependencies", "-DoutputDirectory=libs"],
    )
}

/// Waits until no other piece uses Maven, which does not lock its local repository.
pub(crate) fn lock_maven() -> MutexGuard<'static, ()> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    ONE_AT_A_TIME.lock().expect("nobody panics with it")
}

pub(crate) fn maven(folder: &Path, arguments: &[&str]) -> Result<()> {
    // Maven ends before the optimising compiler of the JVM pays off.
    let user_options = std::env::var("MAVEN_OPTS").unwrap_or_default();
    let options = format!("-XX:TieredStopAtLevel=1 {user_options}");

    let _turn = lock_maven();
    steps::quiet(
        Command::new("mvn")
            .env("MAVEN_OPTS", options)
            .args(["--quiet", "--batch-mode"])
            .args(arguments)
            .current_dir(folder),
    )?;
    Ok(())
}

/// Kafka's own programs by the names under which its distribution ships them.
const SCRIPTS: &[(&str, &str)] = &[
    ("kafka-topics", "org.apache.kafka.tools.TopicCommand"),
    ("kafka-acls", "org.apache.kafka.tools.AclCommand"),
    ("kafka-configs", "org.apache.kafka.tools.ConfigCommand"),
    (
        "kafka-console-producer",
        "org.apache.kafka.tools.ConsoleProducer",
    ),
    (
        "kafka-console-consumer",
        "org.apache.kafka.tools.consumer.ConsoleConsumer",
    ),
    (
        "kafka-consumer-groups",
        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    ),
];

const LOGGING: &str = "\
Configuration:
  Appenders:
    Console:
      name: errors
      target: SYSTEM_ERR
      PatternLayout: { pattern: \"[%d] %p %m (%c)%n\" }
  Loggers:
    Root: { level: INFO, AppenderRef: [ { ref: errors } ] }
    Logger:
      - { name: org.apache.kafka.clients, level: WARN }
      - { name: org.apache.kafka.common, level: WARN }
";

pub(super) fn kafka(tools: &Tools) -> Result<()> {
    let home = tools.kafka_home();
    let pom = pom(["kafka_2.13", "kafka-tools"]);
    let scripts: String = SCRIPTS
        .iter()
        .map(|(name, class)| format!("{name} {class}\n"))
        .collect();
    piece(&home, &format!("{pom}{scripts}{LOGGING}"), || {
        fetch_libraries(&home, &pom)?;
        fs::create_dir_all(home.join("bin"))?;
        for (name, class) in SCRIPTS {
            let script = format!(
                "#!/bin/sh\nexec java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \\\n  \
                 -Dlog4j2.configurationFile='{home}/log4j2.yaml' -cp '{home}/libs/*' {class} \"$@\"\n",
                home = home.display()
            );
            let path = home.join("bin").join(format!("{name}.sh"));
            fs::write(&path, script)?;
            steps::quiet(Command::new("chmod").arg("+x").arg(path))?;
        }
        Ok(())
    })
}

/// Fetches the classes that Kafka's own tests of these artifacts share.
pub(super) fn test_fixtures(tools: &Tools, name: &str, artifacts: &[&str]) -> Result<()> {
    let folder = tools.root.join(name);
    let artifacts: Vec<String> = artifacts
        .iter()
        .map(|artifact| format!("org.apache.kafka:{artifact}:{KAFKA}:jar:test-fixtures"))
        .collect();
    piece(&folder, &artifacts.join(" "), || {
        artifacts.iter().try_for_each(|artifact| {
            let artifact = format!("-Dartifact={artifact}");
            maven(
                &folder,
                &[
                    "dependency:copy",
                    "-DoutputDirectory=.",
                    "-Dtransitive=false",
                    &artifact,
                ],
            )
        })
    })
}

pub(super) fn flink(tools: &Tools) -> Result<()> {
    let artifacts = [
        ("flink-connector-kafka", FLINK_CONNECTOR),
        ("flink-clients", FLINK),
        ("flink-connector-base", FLINK),
    ];
    let pom = pom_of(&artifacts.map(|(artifact, version)| ("org.apache.flink", artifact, version)));
    let folder = tools.root.join("flink");
    piece(&folder, &pom, || fetch_libraries(&folder, &pom))
}
