//! The settings of a broker in a container.
use super::{
    Role,
    bitnami::{self, ConfigFolder},
    listeners,
    storage::{self, NewCluster},
    variables::{Variables, read_secret, set_default},
    zookeeper,
};
use crate::failure::Failure;
use config::Properties;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Where Apache's and Confluent's images look for key stores and their passwords.
const SECRETS: &str = "/etc/kafka/secrets";
/// Their names for the files in that folder, and the settings that those stand for.
const SECRET_FILES: [(&str, &str); 5] = [
    ("ssl.key.credentials", "ssl.key.password"),
    ("ssl.keystore.credentials", "ssl.keystore.password"),
    ("ssl.keystore.filename", "ssl.keystore.location"),
    ("ssl.truststore.credentials", "ssl.truststore.password"),
    ("ssl.truststore.filename", "ssl.truststore.location"),
];
const INIT_SCRIPTS: &str = "/docker-entrypoint-initdb.d";
/// With one of these settings, the user has chosen the listeners and the cluster of the broker.
const NETWORK_KEYS: [&str; 9] = [
    "advertised.listeners",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "process.roles",
    "zookeeper.connect",
];

/// Returns the path of the `server.properties` that is mounted as for Apache's or Bitnami's image.
pub(crate) fn mounted_file(variables: &Variables) -> Option<PathBuf> {
    let files = [
        "/mnt/shared/config/server.properties".into(),
        ConfigFolder::of(variables).file("server.properties"),
    ];
    files.into_iter().find(|file| file.exists())
}

/// Adds the variables, and what the images derive from them, to the settings of a file. Also
/// returns how to format the folders.
pub(crate) fn settings(
    variables: &mut Variables,
    file: Properties,
    role: Role,
) -> Result<(Properties, NewCluster), Failure> {
    let is_bitnami = bitnami::is_meant(variables);
    let folder = ConfigFolder::of(variables);
    variables.take("KAFKA_MOUNTED_CONF_DIR");
    if variables.take("KAFKA_CREATE_TOPICS").is_some() {
        variables
            .warn("KAFKA_CREATE_TOPICS has no effect; rename it to MAINSTEM_TOPICS".to_owned());
    }

    let mut settings = file;
    let indirect = if is_bitnami {
        bitnami::indirect_settings(variables)?
    } else {
        Properties::new()
    };
    let exceptions = [&bitnami::OWN_VARIABLES[..], &["KAFKA_REST_"]].concat();
    add_variables_except(variables, &mut settings, &exceptions);
    settings.extend(indirect);
    if !settings.contains_key("log.dir") {
        set_default(&mut settings, "log.dirs", storage::data_folder());
    }

    zookeeper::replace_values(variables, &mut settings);
    let sign_of_others = zookeeper::sign_of_others(&settings, is_bitnami);
    if !has_data(&settings) && storage::is_formatted(Path::new(storage::OWN_FOLDER)) {
        variables.warn(format!(
            "the data in {} is not used; KAFKA_LOG_DIRS chooses the folder",
            storage::OWN_FOLDER
        ));
    }

    listeners::complete(&mut settings, is_bitnami);
    let mut cluster = if role == Role::Platform && !has_network(&settings) {
        // It chooses its cluster itself, so the variables for one stay unused.
        NewCluster::default()
    } else {
        NewCluster::of(variables, &settings)?
    };
    cluster.sign_of_others = sign_of_others;
    if let Some(controllers) = &cluster.controllers {
        listeners::advertise_controller(&mut settings, controllers);
    }

    if is_bitnami {
        bitnami::add_tls(variables, &folder, &mut settings)?;
        cluster.credentials = bitnami::add_sasl(variables, &folder, &mut settings)?;
    }

    if fs::read_dir(INIT_SCRIPTS).is_ok_and(|mut scripts| scripts.next().is_some()) {
        variables.warn(format!(
            "the scripts in {INIT_SCRIPTS} are not run; run them in a container of their own"
        ));
    }
    Ok((settings, cluster))
}

/// Whether the user has chosen the listeners or the cluster of the broker.
pub(crate) fn has_network(settings: &Properties) -> bool {
    NETWORK_KEYS.iter().any(|key| settings.contains_key(*key))
}

fn has_data(settings: &Properties) -> bool {
    let mut folders =
        listeners::list(settings, "log.dirs").chain(listeners::list(settings, "log.dir"));
    folders.any(|folder| storage::is_formatted(Path::new(folder)))
}

/// Adds only the variables that stand for one setting each.
pub(crate) fn add_variables(variables: &mut Variables, settings: &mut Properties) {
    add_variables_except(variables, settings, &[]);
}

fn add_variables_except(variables: &mut Variables, settings: &mut Properties, exceptions: &[&str]) {
    let of_bitnami = variables.take_settings("KAFKA_CFG_");
    settings.extend(variables.take_settings_except("KAFKA_", exceptions));
    // As in Bitnami's image, a file and the shorter names win.
    for (key, value) in of_bitnami {
        set_default(settings, &key, &value);
        if settings[&key] != value {
            variables.warn(format!(
                "`{key}` is set twice; the variable that begins with KAFKA_CFG_ has no effect"
            ));
        }
    }
    read_secret_files(variables, settings);
}

/// Replaces the names of files by Kafka's settings, also those for one listener. A missing password
/// is only a warning here, because a broker without TLS does not need it.
fn read_secret_files(variables: &mut Variables, settings: &mut Properties) {
    for (suffix, replacement) in SECRET_FILES {
        for (key, name) in Vec::from_iter(settings.extract_if(.., |key, _| key.ends_with(suffix))) {
            let setting = key.replace(suffix, replacement);
            let path = Path::new(SECRETS).join(name.trim());
            let value = if settings.contains_key(&setting) {
                Err(format!("`{setting}` is set"))
            } else if setting.ends_with(".password") {
                read_secret(&path)
            } else {
                Ok(path.display().to_string())
            };
            match value {
                Ok(value) => set_default(settings, &setting, &value),
                Err(why) => variables.warn(format!("`{key}` has no effect: {why}")),
            }
        }
    }
}
