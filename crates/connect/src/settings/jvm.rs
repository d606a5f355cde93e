//! Pure: the worker's settings for Java, and those that it derives for its Java worker.

use super::clients::{ClientType, is_client_setting};
use crate::{
    catalogue::Catalogue,
    config_def::{
        Config, ConfigDef, Policy, Settings,
        keys::{choice, list, optional, text},
    },
    plugins::lookup::CONVERTERS,
};

pub(crate) const ENABLE: &str = "mainstem.java.enable";
pub(crate) const INSTALLERS: &str = "mainstem.java.installers";
pub(crate) const DIR: &str = "mainstem.java.dir";
pub(crate) const JAVA_HOME: &str = "mainstem.java.home";
pub(crate) const KAFKA_HOME: &str = "mainstem.java.kafka.home";
pub(crate) const OPTIONS: &str = "mainstem.java.options";
pub(crate) const CLASSPATH: &str = "mainstem.java.classpath";
pub(crate) const LOG_LEVEL: &str = "mainstem.java.log.level";
/// The prefix of settings that Java gets as they are.
pub(crate) const OVERRIDES: &str = "mainstem.java.override.";

/// The prefixes of the settings that mean the same to both workers.
const INHERITED: [&str; 19] = [
    "config.providers",
    "config.storage.",
    "confluent.",
    "connect.protocol",
    "connector.client.config.",
    "exactly.once.",
    "header.converter.",
    "heartbeat.",
    "internal.topics.",
    "key.converter.",
    "offset.",
    "plugin.",
    "rebalance.",
    "scheduled.",
    "session.",
    "status.storage.",
    "task.",
    "topic.",
    "value.converter.",
];
const STORES: [&str; 3] = ["config", "offset", "status"];
/// Ends the names of the Java workers' group and topics.
pub(crate) const SUFFIX: &str = "-mainstem-java";

pub(super) fn definition() -> ConfigDef {
    ConfigDef::of(vec![
        choice(
            "mainstem.java.enable",
            &["auto", "true", "false"],
            "Whether the worker runs Java for installed plug-ins and those in `plugin.path`. With \
             `auto`, it does so once a plug-in is installed.",
        ),
        choice(
            "mainstem.java.installers",
            &["administrators", "anybody", "nobody"],
            "Who may install plug-ins. A worker without a login has administrators only if it \
             listens on loopback; `anybody` lifts that rule, but never that of a login.",
        ),
        optional(
            "mainstem.java.dir",
            "This worker's own folder for installed plug-ins. Default: \
             `mainstem/connect/GROUP-PORT` in `$XDG_DATA_HOME` or `~/.local/share`.",
        ),
        optional(
            "mainstem.java.home",
            "Folder of a JDK 17 or later. Default: `$JAVA_HOME`, then `java` in `$PATH`.",
        ),
        optional(
            "mainstem.java.kafka.home",
            "Folder of Apache Kafka 4, for its jars. Default: the last `--kafka-home` of an \
             installation, then `$KAFKA_HOME`. Otherwise Maven fetches them.",
        ),
        text(
            "mainstem.java.options",
            "",
            "Options of the JVM, with spaces between them. They follow `-Xmx2g`.",
        ),
        list(
            "mainstem.java.classpath",
            "",
            "Further jars that Kafka's clients need, such as that of a login module.",
        ),
        choice(
            "mainstem.java.log.level",
            &["warn", "error", "info", "debug"],
            "The lowest level of Java's lines in the worker's log.",
        ),
    ])
}

/// Returns the rules that depend on whether the settings ask for Java.
pub(super) fn policy(settings: &Settings) -> Policy {
    let policy = Policy::new().obey([format!("{OVERRIDES}*")]);
    let value = |key: &str| settings.get(key).map_or("", |value| value.trim());

    if !value(ENABLE).eq_ignore_ascii_case("true") {
        policy
    } else if value("mainstem.java.worker.url").is_empty() {
        policy.obey(["plugin.path", "plugin.discovery"])
    } else {
        policy.refuse(
            [ENABLE],
            "`mainstem.java.worker.url` names another Java worker; remove one of them",
        )
    }
}

pub(crate) enum Membership {
    /// The worker is standalone. Its Java forms a group of one, because Kafka's standalone worker
    /// would forget its connectors.
    Alone { id: String },
    /// Others know the worker by this host and port.
    Group { worker_id: String },
}

/// Returns the Java worker's settings, apart from those of its [`clients`].
pub(crate) fn derive(
    catalogue: &Catalogue,
    worker: &Config,
    membership: &Membership,
    installed: Option<String>,
) -> Settings {
    let mut java = worker.settings().clone();
    java.retain(|key, _| INHERITED.iter().any(|prefix| key.starts_with(prefix)));
    java.remove("offset.storage.file.filename");

    let own_path = java
        .remove("plugin.path")
        .filter(|path| !path.trim().is_empty());
    let path: Vec<_> = installed.into_iter().chain(own_path).collect();
    if !path.is_empty() {
        java.insert("plugin.path".to_owned(), path.join(","));
    }

    // Kafka's default would leave the tasks of a restarted Java idle for five minutes.
    java.entry("scheduled.rebalance.max.delay.ms".to_owned())
        .or_insert_with(|| "0".to_owned());

    add_group(&mut java, worker, membership);
    add_classes(&mut java, worker, catalogue);
    java
}

fn add_group(java: &mut Settings, worker: &Config, membership: &Membership) {
    match membership {
        Membership::Alone { id } => {
            let group = format!("connect-{id}{SUFFIX}");
            for store in STORES {
                java.insert(
                    format!("{store}.storage.topic"),
                    format!("_{group}-{store}"),
                );
                java.insert(
                    format!("{store}.storage.replication.factor"),
                    "-1".to_owned(),
                );
            }
            for store in ["offset", "status"] {
                java.insert(format!("{store}.storage.partitions"), "1".to_owned());
            }
            java.insert("group.id".to_owned(), group);
        }
        Membership::Group { worker_id } => {
            let topics = STORES.map(|store| format!("{store}.storage.topic"));
            for key in topics.into_iter().chain(["group.id".to_owned()]) {
                let name = format!("{}{SUFFIX}", worker.string(&key).trim());
                java.insert(key, name);
            }

            let (host, port) = worker_id.rsplit_once(':').unwrap_or_default();
            java.insert("rest.advertised.host.name".to_owned(), host.to_owned());
            java.insert("rest.advertised.port".to_owned(), port.to_owned());
        }
    }
}

/// Java has no default converters, and knows our classes only by their whole names.
fn add_classes(java: &mut Settings, worker: &Config, catalogue: &Catalogue) {
    for key in CONVERTERS {
        let name = worker.string(key);
        let class = catalogue
            .converter(name)
            .map(|plugin| plugin.class.as_str())
            .or_else(|_| {
                catalogue
                    .header_converter(name)
                    .map(|plugin| plugin.class.as_str())
            });
        java.insert(key.to_owned(), class.unwrap_or(name).to_owned());
    }

    for provider in worker.list("config.providers") {
        if let Some(class) = java.get_mut(&format!("config.providers.{provider}.class")) {
            let name = class.rsplit('.').next().unwrap_or_default();
            *class = format!("org.apache.kafka.common.config.provider.{name}");
        }
    }
}

/// Returns the settings of each client with their prefix. In Java, the clients of tasks inherit
/// nothing from the worker's own.
pub(crate) fn clients(worker: &Config) -> Vec<(&'static str, Settings)> {
    let mut common = worker.settings().clone();
    common.retain(|key, _| {
        is_client_setting(key) && !web::Dialect::Connect.is_only_for_port(key, worker.settings())
    });
    // Java registers the metrics of each client under its id, so they must differ.
    common.remove("client.id");
    common.insert(
        "bootstrap.servers".to_owned(),
        worker.list("bootstrap.servers").join(","),
    );

    let mut all = Vec::new();
    for client in ClientType::ALL {
        let mut settings = common.clone();
        settings.extend(worker.with_prefix(client.worker_prefix()));
        // Such a setting can name a class that Java lacks, as that of an interceptor.
        settings
            .retain(|key, _| !["interceptor.classes", "metric.reporters"].contains(&key.as_str()));
        if client == ClientType::Consumer {
            settings.remove("enable.auto.commit");
            settings
                .entry("isolation.level".to_owned())
                .or_insert_with(|| "read_committed".to_owned());
        }
        all.push((client.worker_prefix(), settings));
    }
    all.push(("", common));
    all
}
