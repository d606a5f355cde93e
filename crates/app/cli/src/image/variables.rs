//! The variables of a container, and the warnings about them.
use crate::failure::{Exit, Failure};
use config::Properties;
use std::{collections::BTreeMap, path::Path};

/// How the names begin that mean something to one of the images.
const PREFIXES: [&str; 20] = [
    "ALLOW_PLAINTEXT_LISTENER",
    "BITNAMI_",
    "CLASSPATH",
    "CLUSTER_ID",
    "CONFLUENT_",
    "CONNECT_",
    "HOSTNAME_COMMAND",
    "JMX_PORT",
    "KAFKA_",
    "KSQL_",
    "MAINSTEM_ADMIN_PORT",
    "MAINSTEM_ADVERTISE",
    "MAINSTEM_CONNECT_PORT",
    "MAINSTEM_CONSOLE_PORT",
    "MAINSTEM_KAFKA_PORT",
    "MAINSTEM_POSTGRES_PORT",
    "MAINSTEM_REGISTRY_PORT",
    "MAINSTEM_SQL_PORT",
    "MAINSTEM_TOPICS",
    "SCHEMA_REGISTRY_",
];
/// How the names go on, after the prefix of a role, that are for Java or for a start script.
const NO_SETTINGS: [&str; 7] = [
    "CLASSPATH",
    "CONFIG_DIR",
    "CUB_",
    "JMX_",
    "LOG4J",
    "TOOLS_",
    "UB_",
];
const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";

/// The variables that nothing has used yet.
pub(crate) struct Variables {
    unused: BTreeMap<String, String>,
    warnings: Vec<String>,
}

impl Variables {
    pub(crate) fn new(environment: impl IntoIterator<Item = (String, String)>) -> Self {
        Self {
            unused: environment.into_iter().collect(),
            warnings: Vec::new(),
        }
    }

    /// Returns a value without using it up. An empty one counts as none, as in the scripts of the
    /// images.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.unused
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.trim().is_empty())
    }

    /// Uses a variable up.
    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        self.unused
            .remove(name)
            .filter(|value| !value.trim().is_empty())
    }

    /// Uses a variable up if it has the value that Mainstem's own image gives it. Returns whether
    /// it had.
    pub(crate) fn take_default(&mut self, name: &str, default: &str) -> bool {
        self.get(name) == Some(default) && self.take(name).is_some()
    }

    /// Returns the content of the file that `NAME_FILE` names, or else the value of `NAME`.
    pub(super) fn take_secret(&mut self, name: &str) -> Result<Option<String>, Failure> {
        let file_variable = format!("{name}_FILE");
        let Some(path) = self.take(&file_variable) else {
            return Ok(self.take(name));
        };
        let secret = read_secret(Path::new(&path));
        secret.map(Some).map_err(|error| {
            Failure::new(Exit::Usage, error).next_step(format!("correct {file_variable}"))
        })
    }

    /// Returns the names of the variables with this prefix that are settings.
    pub(crate) fn setting_names(&self, prefix: &str) -> Vec<String> {
        let settings = self
            .unused
            .iter()
            .filter(|(name, value)| key_of(prefix, name, value).is_some());
        settings.map(|(name, _)| name.clone()).collect()
    }

    /// Uses up the settings with this prefix.
    pub(crate) fn take_settings(&mut self, prefix: &str) -> Properties {
        self.take_settings_except(prefix, &[])
    }

    /// The same, but leaves the variables whose names begin with one of the exceptions.
    pub(super) fn take_settings_except(&mut self, prefix: &str, exceptions: &[&str]) -> Properties {
        let mut settings = Properties::new();
        self.unused.retain(|name, value| {
            let is_excepted = exceptions.iter().any(|start| name.starts_with(start));
            let Some(key) = key_of(prefix, name, value).filter(|_| !is_excepted) else {
                return true;
            };
            let value = without_escapes(&key, value);
            settings.insert(key, value);
            false
        });
        settings
    }

    /// Returns the JAAS file that a variable with options for Java names.
    pub(super) fn jaas_file(&self, name: &str) -> Option<&str> {
        let mut options = self.get(name)?.split_whitespace().rev();
        let path = options.find_map(|option| option.strip_prefix(JAAS_OPTION))?;
        Some(path.trim_matches(['"', '\'', '=']))
    }

    pub(super) fn warn(&mut self, warning: String) {
        self.warnings.push(warning);
    }

    /// Returns the warnings about the variables that were used.
    pub(crate) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Returns the same, and one more that names all variables of the images that were not used.
    pub(crate) fn into_warnings(mut self) -> Vec<String> {
        let mut names = Vec::new();
        for (name, value) in &self.unused {
            if !PREFIXES.iter().any(|prefix| name.starts_with(prefix))
                || is_service_link(name, value)
            {
                continue;
            }
            // The roles find their JAAS file in the environment themselves.
            match (
                value.contains(JAAS_OPTION),
                value.split_whitespace().count(),
            ) {
                (false, _) => names.push(name.clone()),
                (true, 1) => {}
                (true, _) => names.push(format!("{name} (except for JAAS)")),
            }
        }

        if !names.is_empty() {
            self.warnings.push(format!(
                "variables without effect here: {}",
                names.join(", ")
            ));
        }
        self.warnings
    }
}

/// Returns the key of the setting that a variable stands for. All roles spell their keys as the
/// broker does.
fn key_of(prefix: &str, name: &str, value: &str) -> Option<String> {
    let rest = name.strip_prefix(prefix)?;
    // `SCHEMA_REGISTRY_URL` and the like are for clients.
    if rest == "URL"
        || name.ends_with("_OPTS")
        || NO_SETTINGS.iter().any(|start| rest.starts_with(start))
    {
        return None;
    }
    // In a broker's variables, this is for the start script.
    if rest == "DEBUG" && prefix != "KAFKA_" {
        return Some("debug".to_owned());
    }
    config::from_environment([(format!("KAFKA_{rest}"), value)])
        .into_keys()
        .next()
}

/// Whether Kubernetes has set this variable for a Service. `config` knows the forms, for Services
/// named `kafka-...`.
fn is_service_link(name: &str, value: &str) -> bool {
    config::from_environment([(format!("KAFKA_ANY_{name}"), value)]).is_empty()
}

/// The images paste values into a `.properties` file, so people write login modules and
/// certificates with its escapes.
fn without_escapes(key: &str, value: &str) -> String {
    if value.contains("-----BEGIN") {
        value.replace("\\\n", "\n").replace("\\n", "\n")
    } else if key.ends_with("sasl.jaas.config") {
        value.replace("\\\n", " ").replace(" \\ ", " ")
    } else {
        value.to_owned()
    }
}

/// Returns the text of a file without the line ends after it.
pub(super) fn read_secret(path: &Path) -> Result<String, String> {
    let text = base::text::read_file(path)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// Sets a value unless the user has.
pub(super) fn set_default(settings: &mut Properties, key: &str, value: &str) {
    settings
        .entry(key.to_owned())
        .or_insert_with(|| value.to_owned());
}
