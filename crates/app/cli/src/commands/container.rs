//! `mainstem container`: runs the role that the variables of a container describe.
use super::{dev, roles, server};
use crate::{
    failure::{Exit, Failure},
    image::{self, Role, Variables, services, storage},
    zookeeper::{self, broker::Membership},
};
use clap::Args;
use config::Properties;
use std::path::{Path, PathBuf};

/// Run what the variables of a container describe.
///
/// It takes the variables of Apache's, Confluent's and Bitnami's images: KAFKA_* for a broker,
/// SCHEMA_REGISTRY_* for a schema registry, CONNECT_* for a Connect worker, and KSQL_* for SQL.
/// ZOOKEEPER_* and ZOO_* start a controller in the place of ZooKeeper.
/// Without any, it runs the whole platform. MAINSTEM_ROLE chooses the role instead. Other machines
/// can connect to each role.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem container                       # what Mainstem's image runs
  mainstem container --write-settings server.properties")]
pub(crate) struct Arguments {
    /// Write the settings of the broker to this file, and start nothing. For other roles it writes
    /// nothing.
    #[arg(long, value_name = "FILE")]
    write_settings: Option<PathBuf>,
}

const ADMIN_LISTENER: &str = "0.0.0.0:9644";
/// The platform has one port for the machine that runs the container, and one for other containers.
const PLATFORM_ADDRESSES: &str = "127.0.0.1,:19092";

pub(crate) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let mut variables = Variables::new(roles::environment());
    // The image sets these two for `mainstem server`, so they say nothing about the role. But on a
    // broker's volume the first one stays: that container keeps its data, and opens no ports of
    // other roles.
    if !storage::is_of_broker_alone(Path::new(storage::OWN_FOLDER)) {
        variables.take_default("KAFKA_LOG_DIRS", storage::OWN_FOLDER);
    }

    variables.take_default("KAFKA_MAINSTEM_ADMIN_LISTENER", ADMIN_LISTENER);
    let file = image::broker::mounted_file(&variables);
    let role = Role::of(&variables, file.is_some())?;
    let file = file
        .as_deref()
        .map(roles::read_settings)
        .transpose()?
        .unwrap_or_default();

    if let Some(path) = &arguments.write_settings {
        return if role == Role::Broker {
            write_settings(variables, file, path)
        } else {
            Ok(())
        };
    }

    roles::start_filtered_logging(log_filter(&mut variables, role), None)?;
    match role {
        Role::Platform => run_platform(variables, file),
        Role::Broker => run_broker(variables, file),
        Role::Zookeeper => {
            let file = image::zookeeper::server_file(&mut variables);
            roles::warn(&variables.into_warnings());
            server::serve_as_zookeeper(file, None)
        }
        Role::Registry => {
            let mut settings = services::registry(&mut variables);
            zookeeper::find_brokers_of_registry(&mut settings)?;
            run_services(
                variables,
                Services {
                    registry: Some(settings),
                    ..Services::default()
                },
            )
        }
        Role::Connect => {
            let settings = services::connect(&mut variables, role.prefix());
            run_services(
                variables,
                Services {
                    connect: Some(settings),
                    ..Services::default()
                },
            )
        }
        Role::Sql => {
            let connect = services::connect_beside_sql(&mut variables);
            let sql = Some(services::sql(&mut variables));
            run_services(
                variables,
                Services {
                    registry: None,
                    connect,
                    sql,
                },
            )
        }
    }
}

/// Returns the level of the root logger, unless Mainstem's own variables set a filter.
fn log_filter(variables: &mut Variables, role: Role) -> Option<String> {
    let name = format!("{}LOG4J_ROOT_LOGLEVEL", role.prefix());
    let level = variables
        .get(&name)?
        .trim()
        .to_ascii_lowercase()
        .replace("fatal", "off");
    let is_known = ["off", "error", "warn", "info", "debug", "trace"].contains(&level.as_str());

    if !is_known
        || variables
            .get("MAINSTEM_LOG")
            .or(variables.get("RUST_LOG"))
            .is_some()
    {
        return None;
    }

    variables.take(&name);
    Some(level)
}

fn write_settings(mut variables: Variables, file: Properties, path: &Path) -> Result<(), Failure> {
    let (settings, _) = image::broker::settings(&mut variables, file)?;
    storage::write_settings(path, &settings).map_err(|error| {
        Failure::new(
            Exit::Other,
            format!("cannot write {}: {error}", path.display()),
        )
    })
}

fn run_platform(mut variables: Variables, mut settings: Properties) -> Result<(), Failure> {
    image::broker::add_variables(&mut variables, &mut settings);
    let folder = settings
        .remove("log.dirs")
        .unwrap_or_else(|| storage::data_folder().to_owned());
    let of_connect = variables.take_settings("CONNECT_").into_iter();
    settings.extend(of_connect.map(|(key, value)| (format!("connect.{key}"), value)));

    let of_sql = variables.take_settings("KSQL_KSQL_").into_iter();
    settings.extend(of_sql.map(|(key, value)| (format!("ksql.{key}"), value)));
    let topics = image::topics::take(&mut variables)?;
    let advertised = variables.take("MAINSTEM_ADVERTISE");
    roles::warn(&variables.into_warnings());

    // If the folder cannot be written, the start says so, with the next step.
    let _ = storage::mark_for_platform(Path::new(&folder));
    dev::run_in_container(
        Path::new(&folder),
        advertised.as_deref().unwrap_or(PLATFORM_ADDRESSES),
        settings,
        topics,
    )
}

fn run_broker(mut variables: Variables, file: Properties) -> Result<(), Failure> {
    let topics = image::topics::take(&mut variables)?;
    let (mut settings, cluster) = image::broker::settings(&mut variables, file)?;
    roles::warn(&variables.into_warnings());
    if !settings.contains_key("advertised.listeners") && !settings.contains_key("listeners") {
        note!(
            "warning: KAFKA_* variables start only a broker, which clients outside the network of \
             containers cannot use; set MAINSTEM_ROLE=platform for all parts, or \
             KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092"
        );
    }

    let membership = zookeeper::broker::resolve(&mut settings)?;
    if let (Membership::Alone, Some(sign)) = (membership, &cluster.sign_of_others) {
        return Err(image::zookeeper::refuse_alone(sign));
    }
    if membership == Membership::Joined && !cluster.credentials.is_empty() {
        note!("warning: the users for SCRAM are not created; add them with `kafka-configs`");
    }

    let is_admin_port_optional = !settings.contains_key("mainstem.admin.listener");
    settings
        .entry("mainstem.admin.listener".to_owned())
        .or_insert_with(|| ADMIN_LISTENER.to_owned());
    let config = server::parse(settings)?;
    let cluster_id = cluster
        .prepare(&config)?
        .filter(|_| membership != Membership::Joined);
    server::serve(
        config,
        &server::Options {
            cluster_id,
            is_admin_port_optional,
            topics,
        },
    )
}

/// The settings of the roles that are clients of a cluster.
#[derive(Default)]
struct Services {
    registry: Option<Properties>,
    connect: Option<Properties>,
    sql: Option<Properties>,
}

fn run_services(variables: Variables, services: Services) -> Result<(), Failure> {
    roles::warn(&variables.into_warnings());
    let registry = services
        .registry
        .as_ref()
        .map(node::registry::Settings::review)
        .transpose()?;
    let connect = services
        .connect
        .map(node::connect::Settings::review)
        .transpose()?;
    let sql = services
        .sql
        .map(|settings| roles::review_sql(settings, None))
        .transpose()?;
    roles::run(roles::server_aborted, async move |node| {
        let mut lines = String::new();
        if let Some(settings) = registry {
            lines += &roles::add_registry(node, settings)?;
        }
        if let Some(settings) = connect {
            lines += &roles::add_connect(node, &settings)?;
        }
        if let Some((settings, mode)) = sql {
            lines += &roles::add_sql(node, settings, mode)?;
        }
        node.ready().await?;
        Ok(lines)
    })
}
