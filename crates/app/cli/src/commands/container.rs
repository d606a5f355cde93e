//! `mainstem container`: runs the role that the variables of a container describe.
mod route;

use super::{
    dev::{self, DataDir, network::Network, overrides::Overrides},
    roles,
    server::{
        self, Started,
        embedded::{EmbeddedParts, Layout},
        parts::{PARTS, Part},
        ports::{BrokerPorts, PartPorts},
    },
};
use crate::{
    failure::{Exit, Failure},
    image::{
        self, Role, Variables,
        broker::has_network,
        services,
        storage::{self, NewCluster},
    },
    zookeeper::{self, broker::Membership},
};
use broker::DeclaredTopic;
use clap::Args;
use config::{Properties, ServerConfig};
use std::{
    net::Ipv4Addr,
    path::{Path, PathBuf},
};

/// Run what the variables of a container describe.
///
/// It takes the variables of Apache's, Confluent's and Bitnami's images: KAFKA_* for a broker,
/// SCHEMA_REGISTRY_* for a schema registry, CONNECT_* for a Connect worker, and KSQL_* for SQL.
/// ZOOKEEPER_* and ZOO_* start a controller in the place of ZooKeeper.
/// Without any, it runs the whole platform. MAINSTEM_ROLE chooses the role instead:
/// MAINSTEM_ROLE=platform adds the console, the registry, Connect and SQL to any broker. Other
/// machines can connect to each role.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem container                       # what Mainstem's image runs
  mainstem container --write-settings server.properties")]
pub(crate) struct Arguments {
    /// Write the settings of the broker to this file, and start nothing. For other roles, and for
    /// a platform that chooses its own listeners, it writes nothing.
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
        return match role {
            Role::Broker | Role::Platform => write_settings(variables, file, role, path),
            Role::Registry | Role::Connect | Role::Sql | Role::Zookeeper => Ok(()),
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

fn write_settings(
    mut variables: Variables,
    file: Properties,
    role: Role,
    path: &Path,
) -> Result<(), Failure> {
    let (settings, _) = image::broker::settings(&mut variables, file, role)?;
    if role == Role::Platform && !has_network(&settings) {
        return Ok(());
    }

    storage::write_settings(path, &settings).map_err(|error| {
        Failure::new(
            Exit::Other,
            format!("cannot write {}: {error}", path.display()),
        )
    })
}

/// What the variables say about a broker with parts.
struct PlatformSettings {
    overrides: Overrides,
    cluster: NewCluster,
    topics: Vec<DeclaredTopic>,
    parts: Vec<Part>,
    ports: PartPorts,
}

fn run_platform(mut variables: Variables, file: Properties) -> Result<(), Failure> {
    let (mut settings, cluster) = image::broker::settings(&mut variables, file, Role::Platform)?;
    let of_connect = variables.take_settings("CONNECT_").into_iter();
    settings.extend(of_connect.map(|(key, value)| (format!("connect.{key}"), value)));
    let of_sql = variables.take_settings("KSQL_KSQL_").into_iter();
    settings.extend(of_sql.map(|(key, value)| (format!("ksql.{key}"), value)));

    let parts = match settings.remove(PARTS) {
        Some(list) => Part::parse_list(&list, PARTS)?,
        None => Part::ALL.into(),
    };
    let platform = PlatformSettings {
        overrides: Overrides::of_container(settings)?,
        cluster,
        topics: image::topics::take(&mut variables)?,
        parts,
        ports: PartPorts::of(&mut variables),
    };

    if has_network(&platform.overrides.broker) {
        roles::warn(&variables.into_warnings());
        run_broker_with_parts(platform)
    } else {
        run_as_dev(variables, platform)
    }
}

/// Runs what `mainstem dev` runs, on all addresses.
fn run_as_dev(mut variables: Variables, mut platform: PlatformSettings) -> Result<(), Failure> {
    let addresses = variables.take("MAINSTEM_ADVERTISE");
    let addresses = addresses
        .as_deref()
        .unwrap_or(PLATFORM_ADDRESSES)
        .split(',');
    let advertised: Vec<_> = addresses
        .map(str::parse)
        .collect::<Result<_, String>>()
        .map_err(|why| Failure::new(Exit::Usage, format!("MAINSTEM_ADVERTISE: {why}")))?;
    let broker_ports = BrokerPorts::of(&mut variables);
    roles::warn(&variables.into_warnings());

    let settings = &mut platform.overrides.broker;
    let folder = settings
        .remove("log.dirs")
        .or_else(|| settings.remove("log.dir"));
    let folder = Path::new(folder.as_deref().unwrap_or(storage::OWN_FOLDER));
    // If the folder cannot be written, the start says so, with the next step.
    let _ = storage::mark_for_platform(folder);

    let platform = dev::Platform {
        network: Network {
            listen: Ipv4Addr::UNSPECIFIED.into(),
            advertised: &advertised,
        },
        broker_ports,
        part_ports: platform.ports,
        parts: platform.parts,
        topics: platform.topics,
        overrides: platform.overrides,
        other_directory: None,
    };
    platform.serve_in_container(&DataDir::kept(folder)?)
}

/// Runs the same broker as without the parts, which may get one more listener for them.
fn run_broker_with_parts(platform: PlatformSettings) -> Result<(), Failure> {
    let Overrides {
        broker,
        connect,
        sql,
    } = platform.overrides;
    let (mut config, mut options) = prepare_broker(broker, platform.cluster, platform.topics)?;

    if !platform.parts.is_empty()
        && let Some(access) = route::connect_parts(&mut config)?
    {
        let folder = config.log_dirs().swap_remove(0);
        let layout = Layout::of_folder(&folder, Layout::Clustered);

        options.embedded = Some(EmbeddedParts {
            parts: platform.parts,
            listen: access.listen,
            ports: platform.ports,
            route: access.route,
            layout,
            public_host: access.public_host,
            folder,
            connect_settings: connect,
            sql_settings: sql,
        });
    }
    server::serve(config, options, Started::into_log_lines)
}

fn run_broker(mut variables: Variables, file: Properties) -> Result<(), Failure> {
    let topics = image::topics::take(&mut variables)?;
    let (settings, cluster) = image::broker::settings(&mut variables, file, Role::Broker)?;
    roles::warn(&variables.into_warnings());
    if !settings.contains_key("advertised.listeners") && !settings.contains_key("listeners") {
        note!(
            "warning: KAFKA_* variables start only a broker, which clients outside the network of \
             containers cannot use; set MAINSTEM_ROLE=platform for all parts, or \
             KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092"
        );
    }

    let (config, options) = prepare_broker(settings, cluster, topics)?;
    if config.node.process_roles.broker {
        note!(
            "this container runs only a broker; MAINSTEM_ROLE=platform adds a console on port \
             8080, a schema registry, Kafka Connect and SQL"
        );
    }
    server::serve(config, options, Started::into_log_lines)
}

/// Finds the broker's controllers, and formats a new folder if that needs more than an id.
fn prepare_broker(
    mut settings: Properties,
    cluster: NewCluster,
    topics: Vec<DeclaredTopic>,
) -> Result<(ServerConfig, server::Options), Failure> {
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

    let options = server::Options {
        cluster_id,
        is_admin_port_optional,
        topics,
        ..server::Options::default()
    };
    Ok((config, options))
}

/// The settings of the roles that are clients of a cluster.
#[derive(Default)]
struct Services {
    registry: Option<Properties>,
    connect: Option<Properties>,
    sql: Option<Properties>,
}

fn run_services(variables: Variables, services: Services) -> Result<(), Failure> {
    host::memory::Pool::declare_no_broker();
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
            lines += &roles::add_registry(node, settings, None)?;
        }
        if let Some(settings) = connect {
            lines += &roles::add_connect(node, &settings, None)?;
        }
        if let Some((settings, mode)) = sql {
            lines += &roles::add_sql(node, settings, mode, None)?;
        }
        node.ready().await?;
        Ok(lines)
    })
}
