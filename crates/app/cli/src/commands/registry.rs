//! `mainstem registry`: runs a schema registry.
use super::roles;
use crate::{
    failure::Failure,
    image::{Variables, services},
    zookeeper,
};
use clap::{Args, Subcommand};
use node::registry::Settings;
use std::path::PathBuf;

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
/// Settings come from the file, from environment variables such as SCHEMA_REGISTRY_HOST_NAME, and
/// from --override. A later source wins over an earlier one.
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
    let mut properties = arguments
        .config
        .as_deref()
        .map(roles::read_settings)
        .transpose()?
        .unwrap_or_default();
    let mut variables = Variables::new(roles::environment());
    properties.extend(services::registry_variables(&mut variables));
    properties.extend(arguments.overrides);
    services::add_registry_users(&variables, &mut properties);
    zookeeper::find_brokers_of_registry(&mut properties)?;
    let settings = Settings::review(&properties)?;
    roles::serve(|node| roles::add_registry(node, settings, None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_of_the_container_image_are_settings() {
        for (name, expected) in [
            ("SCHEMA_REGISTRY_HOST_NAME", Some("host.name")),
            (
                "SCHEMA_REGISTRY_SCHEMA_REGISTRY_GROUP_ID",
                Some("schema.registry.group.id"),
            ),
            ("SCHEMA_REGISTRY_A__B___C", Some("a_b-c")),
            ("SCHEMA_REGISTRY_HEAP_OPTS", None),
            ("SCHEMA_REGISTRY_PORT_8081_TCP", None),
            ("KAFKA_LOG_DIRS", None),
        ] {
            let found = services::registry_variables(&mut Variables::new([(
                name.to_owned(),
                "x".to_owned(),
            )]));
            assert_eq!(found.keys().next().map(String::as_str), expected, "{name}");
        }
    }
}
