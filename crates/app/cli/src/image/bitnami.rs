//! The certificates and users of Bitnami's image, which has variables of its own for them.
use super::{
    listeners,
    variables::{Variables, read_secret, set_default},
};
use crate::failure::{Exit, Failure};
use config::Properties;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// How the names of its variables begin that are not settings of Kafka.
pub(super) const OWN_VARIABLES: [&str; 15] = [
    "KAFKA_CERTIFICATE_PASSWORD",
    "KAFKA_CLIENT_LISTENER",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_SASL_MECHANISM",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CLUSTER_ID",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_ENABLE_KRAFT",
    "KAFKA_INITIAL_CONTROLLERS",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_KRAFT_CLUSTER_ID",
    "KAFKA_SKIP_KRAFT_STORAGE_INIT",
    "KAFKA_TLS_",
];
/// Variables with a shell command that prints the value of a setting.
const COMMANDS: [(&str, &str); 4] = [
    ("BROKER_ID_COMMAND", "broker.id"),
    ("KAFKA_BROKER_ID_COMMAND", "broker.id"),
    (
        "KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND",
        "controller.quorum.voters",
    ),
    ("KAFKA_NODE_ID_COMMAND", "node.id"),
];
/// Earlier names of variables.
const ALIASES: [(&str, &str); 3] = [
    ("KAFKA_LOGS_DIRS", "log.dirs"),
    ("KAFKA_MAX_MESSAGE_BYTES", "message.max.bytes"),
    ("KAFKA_SEGMENT_BYTES", "log.segment.bytes"),
];
const DEFAULT_PASSWORD: &str = "bitnami";
const MECHANISMS: &str = "sasl.enabled.mechanisms";

/// Whether the variables were written for Bitnami's image. People copy single ones into files for
/// other images, and those must not get its default users.
pub(super) fn is_meant(variables: &Variables) -> bool {
    let names = [
        "KAFKA_CERTIFICATE_PASSWORD",
        "KAFKA_CFG_ADVERTISED_LISTENERS",
        "KAFKA_CFG_LISTENERS",
        "KAFKA_CFG_ZOOKEEPER_CONNECT",
        "KAFKA_CLIENT_USERS",
        "KAFKA_CLIENT_USERS_FILE",
    ];
    names.iter().any(|name| variables.get(name).is_some())
}

/// The folder into which files with settings, users and certificates are mounted.
pub(super) struct ConfigFolder(PathBuf);

impl ConfigFolder {
    pub(super) fn of(variables: &Variables) -> Self {
        Self(
            variables
                .get("KAFKA_MOUNTED_CONF_DIR")
                .unwrap_or("/bitnami/kafka/config")
                .into(),
        )
    }

    /// Returns the path of a file. It can also be mounted where Bitnami's image would copy it.
    pub(super) fn file(&self, name: &str) -> PathBuf {
        let mounted = self.0.join(name);
        let copy = Path::new("/opt/bitnami/kafka/config").join(name);
        if !mounted.exists() && copy.exists() {
            copy
        } else {
            mounted
        }
    }
}

/// Returns the settings that come from commands, or have earlier names.
pub(super) fn indirect_settings(variables: &mut Variables) -> Result<Properties, Failure> {
    let mut settings = Properties::new();
    for (name, key) in ALIASES {
        settings.extend(variables.take(name).map(|value| (key.to_owned(), value)));
    }

    for (name, key) in COMMANDS {
        let Some(command) = variables.take(name) else {
            continue;
        };
        let failed =
            |why: String| Failure::new(Exit::Usage, format!("the command in {name} failed: {why}"));
        let output = Command::new("bash")
            .args(["-c", &command])
            .stderr(Stdio::inherit())
            .output();
        let output = output.map_err(|error| failed(error.to_string()))?;
        if !output.status.success() {
            return Err(failed(output.status.to_string()));
        }

        settings.insert(
            key.to_owned(),
            String::from_utf8_lossy(&output.stdout).trim().to_owned(),
        );
    }
    Ok(settings)
}

/// Adds the settings of the listeners with TLS.
pub(super) fn add_tls(
    variables: &mut Variables,
    folder: &ConfigFolder,
    settings: &mut Properties,
) -> Result<(), Failure> {
    let mut listeners = listeners::protocols(settings);
    listeners.retain(|(_, protocol)| protocol.has_tls());
    if listeners.is_empty() {
        return Ok(());
    }
    for (name, _) in listeners {
        if let Some(value) = variables.take(&format!("KAFKA_TLS_{name}_CLIENT_AUTH")) {
            set_default(settings, &listener_key(&name, "ssl.client.auth"), &value);
        }
    }
    let client_auth = variables.take("KAFKA_TLS_CLIENT_AUTH");
    set_default(
        settings,
        "ssl.client.auth",
        client_auth.as_deref().unwrap_or("required"),
    );
    let format = variables
        .take("KAFKA_TLS_TYPE")
        .map_or_else(|| "JKS".to_owned(), |it| it.to_ascii_uppercase());
    set_default(settings, "ssl.keystore.type", &format);
    set_default(settings, "ssl.truststore.type", &format);

    let is_pem = format == "PEM";
    let file = |name: &str| folder.file(&format!("certs/kafka.{name}"));
    let truststore = variables
        .take("KAFKA_TLS_TRUSTSTORE_FILE")
        .map(PathBuf::from);
    let truststore = truststore.unwrap_or_else(|| {
        file(if is_pem {
            "truststore.pem"
        } else {
            "truststore.jks"
        })
    });
    set_default(
        settings,
        "ssl.truststore.location",
        &truststore.to_string_lossy(),
    );
    if !is_pem {
        set_default(
            settings,
            "ssl.keystore.location",
            &file("keystore.jks").to_string_lossy(),
        );
    } else if !settings.contains_key("ssl.keystore.location") {
        for (key, name) in [
            ("ssl.keystore.key", "keystore.key"),
            ("ssl.keystore.certificate.chain", "keystore.pem"),
        ] {
            let missing = |error| {
                Failure::new(Exit::Usage, error).next_step("mount it, or change KAFKA_TLS_TYPE")
            };
            set_default(settings, key, &read_secret(&file(name)).map_err(missing)?);
        }
    }
    if let Some(password) = variables.take_secret("KAFKA_CERTIFICATE_PASSWORD")? {
        set_default(settings, "ssl.key.password", &password);
        if !is_pem {
            set_default(settings, "ssl.keystore.password", &password);
            set_default(settings, "ssl.truststore.password", &password);
        }
    }
    Ok(())
}

struct User {
    name: String,
    password: String,
}

/// Adds the login modules of the listeners with SASL. Returns the first SCRAM credentials, as
/// `--add-scram` takes them.
pub(super) fn add_sasl(
    variables: &mut Variables,
    folder: &ConfigFolder,
    settings: &mut Properties,
) -> Result<Vec<String>, Failure> {
    let mut listeners = BTreeMap::from_iter(listeners::protocols(settings));
    listeners.retain(|_, protocol| protocol.has_sasl());
    if listeners.is_empty() {
        return Ok(Vec::new());
    }
    set_default(settings, MECHANISMS, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
    let named_file = variables.jaas_file("KAFKA_OPTS").map(PathBuf::from);
    let jaas_file = named_file
        .into_iter()
        .chain([folder.file("kafka_jaas.conf")])
        .find(|file| file.exists());
    if let Some(file) = &jaas_file {
        set_default(settings, "mainstem.jaas.file", &file.to_string_lossy());
    }
    let clients = client_users(variables)?;
    let broker = node_user(variables, "KAFKA_INTER_BROKER", "user")?;
    let controller = node_user(variables, "KAFKA_CONTROLLER", "controller_user")?;

    let mut credentials = BTreeMap::new();
    for listener in listeners.keys() {
        let (own, clients, mechanisms) = if listeners::controller_names(settings).contains(listener)
        {
            (
                Some(&controller),
                &[][..],
                "sasl.mechanism.controller.protocol",
            )
        } else {
            (
                (*listener == listeners::inter_broker_name(settings)).then_some(&broker),
                &clients[..],
                MECHANISMS,
            )
        };

        let users: Vec<&User> = clients.iter().chain(own).collect();
        if let Some(user) = users.iter().find(|user| user.password == DEFAULT_PASSWORD) {
            variables.warn(format!(
                "the user `{}` of the listener {listener} has Bitnami's default password",
                user.name
            ));
        }

        let own_mechanisms = listener_key(listener, MECHANISMS);
        if let Some(mechanisms) = settings.get(mechanisms).cloned() {
            set_default(settings, &own_mechanisms, &mechanisms);
        }

        for mechanism in
            Vec::from_iter(listeners::list(settings, &own_mechanisms).map(str::to_owned))
        {
            if let Some(module) =
                login_module(&mechanism, own, &users).filter(|_| jaas_file.is_none())
            {
                set_default(
                    settings,
                    &listener_key(listener, &format!("{mechanism}.sasl.jaas.config")),
                    &module,
                );
            }
            for User { name, password } in users.iter().filter(|_| mechanism.starts_with("SCRAM")) {
                let credential = format!("{mechanism}=[name={name},password=\"{password}\"]");
                credentials.insert((mechanism.clone(), name), credential);
            }
        }
    }
    Ok(credentials.into_values().collect())
}

fn client_users(variables: &mut Variables) -> Result<Vec<User>, Failure> {
    let mut list = |name: &str, default: &str| -> Result<Vec<String>, Failure> {
        let text = variables
            .take_secret(name)?
            .unwrap_or_else(|| default.to_owned());
        Ok(text
            .split([',', ';', ' '])
            .filter(|entry| !entry.is_empty())
            .map(str::to_owned)
            .collect())
    };

    let names = list("KAFKA_CLIENT_USERS", "user")?;
    let passwords = list("KAFKA_CLIENT_PASSWORDS", DEFAULT_PASSWORD)?;
    if names.len() != passwords.len() {
        let what = format!(
            "KAFKA_CLIENT_USERS has {} entries, and KAFKA_CLIENT_PASSWORDS {}",
            names.len(),
            passwords.len()
        );
        return Err(Failure::new(Exit::Usage, what).next_step("give each user one password"));
    }

    Ok(names
        .into_iter()
        .zip(passwords)
        .map(|(name, password)| User { name, password })
        .collect())
}

/// Returns the user as which nodes log in to each other.
fn node_user(variables: &mut Variables, prefix: &str, default_name: &str) -> Result<User, Failure> {
    let name = variables.take_secret(&format!("{prefix}_USER"))?;
    let password = variables.take_secret(&format!("{prefix}_PASSWORD"))?;
    Ok(User {
        name: name.unwrap_or_else(|| default_name.to_owned()),
        password: password.unwrap_or_else(|| DEFAULT_PASSWORD.to_owned()),
    })
}

/// Returns the module of a mechanism with passwords. `own` is the user as which this node connects
/// to the listener of others.
fn login_module(mechanism: &str, own: Option<&User>, users: &[&User]) -> Option<String> {
    let option = |key: &str, value: &str| {
        format!(
            " {key}=\"{}\"",
            value.replace('\\', "\\\\").replace('"', "\\\"")
        )
    };
    let mut options = String::new();

    if let Some(own) = own {
        options.extend([
            option("username", &own.name),
            option("password", &own.password),
        ]);
    }

    let class = match mechanism {
        "PLAIN" => {
            options.extend(
                users
                    .iter()
                    .map(|user| option(&format!("user_{}", user.name), &user.password)),
            );
            "plain.PlainLoginModule"
        }
        "SCRAM-SHA-256" | "SCRAM-SHA-512" => "scram.ScramLoginModule",
        _ => return None,
    };
    Some(format!(
        "org.apache.kafka.common.security.{class} required{options};"
    ))
}

fn listener_key(listener: &str, key: &str) -> String {
    format!("listener.name.{listener}.{key}").to_ascii_lowercase()
}
