//! `mainstem registry`: runs a schema registry.
use super::roles;
use crate::failure::Failure;
use clap::{Args, Subcommand};
use config::Properties;
use node::registry::Settings;
use std::{env, path::PathBuf};

/// The prefix of the variables with which Confluent's container image is configured.
const VARIABLE_PREFIX: &str = "SCHEMA_REGISTRY_";

/// Run a schema registry. `mainstem schema` works with its schemas.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem registry server                     # for a cluster at localhost:9092
  mainstem registry server schema-registry.properties")]
pub(crate) enum Command {
    Server(ServerArguments),
}

/// Run a schema registry with Confluent's REST API.
///
/// Settings come from the file, from environment variables such as SCHEMA_REGISTRY_HOST_NAME, and from --override. A later
/// source wins over an earlier one.
///
/// Servers with the same `schema.registry.group.id` elect the one that writes.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem registry server                     # for a cluster at localhost:9092
  mainstem registry server schema-registry.properties
  mainstem registry server --override kafkastore.bootstrap.servers=kafka:9092")]
pub(crate) struct ServerArguments {
    /// File with the server's settings, such as Confluent's schema-registry.properties.
    #[arg(value_name = "FILE")]
    config: Option<PathBuf>,
    /// Setting that wins over the file. Repeatable.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = crate::text::key_value)]
    overrides: Vec<(String, String)>,
}

pub(crate) fn run(Command::Server(arguments): Command) -> Result<(), Failure> {
    let mut properties =
        arguments.config.as_deref().map(roles::read_settings).transpose()?.unwrap_or_default();
    properties.extend(from_environment(roles::environment()));
    properties.extend(arguments.overrides);
    if properties
        .get("authentication.method")
        .is_some_and(|method| method.trim().eq_ignore_ascii_case("BASIC"))
        && let Some(file) = jaas_file(&env::var("SCHEMA_REGISTRY_OPTS").unwrap_or_default())
    {
        properties.entry("mainstem.jaas.file".to_owned()).or_insert(file);
    }
    let settings = Settings::review(&properties)?;
    let notices = settings.notices().to_vec();
    roles::serve(&notices, |node| {
        let (listener, scheme) = (settings.bind()?, settings.scheme());
        let address = node.add(node::registry::start(settings, listener)?);
        Ok(format!("The schema registry is ready at {scheme}://{address}\n"))
    })
}

/// Returns the file of users that options for Java name.
fn jaas_file(options: &str) -> Option<String> {
    let path = options
        .split_whitespace()
        .rev()
        .find_map(|it| it.strip_prefix("-Djava.security.auth.login.config="))?;
    Some(path.trim_matches(['"', '\'', '=']).to_owned())
}

/// Leaves out the variables for Java, for clients, and those that Kubernetes sets for a service named `schema-registry`.
fn from_environment(variables: impl Iterator<Item = (String, String)>) -> Properties {
    let setting = |(name, value): (String, String)| {
        let name = name.strip_prefix(VARIABLE_PREFIX)?;
        let is_foreign = ["OPTS", "URL"].contains(&name)
            || name.ends_with("_OPTS")
            || ["PORT", "SERVICE_", "LOG4J", "JMX_", "CUB_", "TOOLS_"]
                .iter()
                .any(|start| name.starts_with(start));
        let key = name
            .to_ascii_lowercase()
            .replace("___", "-")
            .replace("__", " ")
            .replace('_', ".")
            .replace(' ', "_");
        (!is_foreign).then_some((key, value))
    };
    variables.filter_map(setting).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_of_the_container_image_are_settings() {
        for (name, expected) in [
            ("SCHEMA_REGISTRY_HOST_NAME", Some("host.name")),
            ("SCHEMA_REGISTRY_SCHEMA_REGISTRY_GROUP_ID", Some("schema.registry.group.id")),
            ("SCHEMA_REGISTRY_A__B___C", Some("a_b-c")),
            ("SCHEMA_REGISTRY_HEAP_OPTS", None),
            ("SCHEMA_REGISTRY_PORT_8081_TCP", None),
            ("KAFKA_LOG_DIRS", None),
        ] {
            let found = from_environment([(name.to_owned(), "x".to_owned())].into_iter());
            assert_eq!(found.keys().next().map(String::as_str), expected, "{name}");
        }
    }
}
