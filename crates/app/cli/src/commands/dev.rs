//! `mainstem dev`: a server with all parts, and with defaults for a developer's machine.
mod banner;
pub(super) mod data_dir;
pub(super) mod network;
pub(super) mod overrides;

pub(super) use data_dir::DataDir;

use super::{
    roles,
    server::{
        self, Started,
        embedded::{EmbeddedParts, Layout, Route},
        parts::Part,
        ports::{BrokerPorts, PartPorts, PortChoice, local},
    },
};
use crate::{
    failure::{Exit, Failure},
    image::{self, Variables},
};
use banner::{Banner, LOG_FILE};
use broker::DeclaredTopic;
use clap::Args;
use config::{Properties, ServerConfig};
use network::{AdvertisedAddress, Network};
use overrides::Overrides;
use std::{
    fs,
    net::{IpAddr, Ipv4Addr},
    path::{Path, PathBuf},
    time::Instant,
};

/// Start a broker for development, with a schema registry, a Kafka Connect worker, a server for SQL
/// and a console.
///
/// Only programs on this machine can connect to it, unless you use --listen. It keeps its data when
/// it stops, unless you use --ephemeral.
///
/// Each port's default can be changed by a variable that is named after its option, as in
/// MAINSTEM_CONSOLE_PORT=8090. MAINSTEM_TOPICS can name topics to create, with commas between them.
#[derive(Debug, Default, Args)]
#[command(before_help = "Examples:
  mainstem dev
  mainstem dev --ephemeral                       # deletes its data at the end
  mainstem dev --kafka-port 19092 --data-dir ./data
  mainstem dev --parts registry --topic orders:6
  mainstem dev --override connect.value.converter=AvroConverter
  mainstem dev --listen 0.0.0.0 --advertise my-laptop
  mainstem dev --ephemeral --json --free-ports   # for tests")]
pub(crate) struct Arguments {
    /// Use a temporary directory, and delete it when the broker stops.
    #[arg(long, conflicts_with = "data_dir")]
    ephemeral: bool,
    /// Print only one line of JSON, with the addresses, as soon as the broker is ready.
    #[arg(long)]
    json: bool,
    /// Data directory. Default: `mainstem/dev` in $XDG_DATA_HOME or ~/.local/share.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// What runs beside the broker: any of registry, connect, sql and console, with commas between
    /// them, or `none`. SQL needs Connect for other systems than Kafka. Default: all four.
    #[arg(long, value_name = "LIST")]
    parts: Option<String>,
    /// Topic to create unless it exists, as in `orders`, `orders:6` or `users:1:1:compact`.
    /// Repeatable.
    #[arg(
        long = "topic",
        value_name = "NAME[:PARTITIONS[:REPLICAS[:KEY=VALUE]]]"
    )]
    topics: Vec<String>,
    /// Stop when standard input is closed. With a pipe there, the server ends with the program that
    /// started it, even if that is killed.
    #[arg(long)]
    stop_with_stdin: bool,
    /// IP address of all ports. 0.0.0.0 lets other machines connect, without a login. Default:
    /// 127.0.0.1.
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<IpAddr>,
    /// Address that Kafka clients are told to connect to. Repeatable: each further one opens the
    /// port that it names.
    #[arg(
        long,
        alias = "advertised-listeners",
        value_name = "HOST[:PORT]",
        value_delimiter = ','
    )]
    advertise: Vec<AdvertisedAddress>,
    /// Use any free port wherever no option chooses one.
    #[arg(long)]
    free_ports: bool,
    /// Port for Kafka clients. 0 uses any free port. Default: 9092, or the next free port.
    #[arg(long, value_name = "PORT")]
    kafka_port: Option<u16>,
    /// Port for health checks and metrics. 0 uses any free port. Default: 9644, or the next free
    /// port.
    #[arg(long, value_name = "PORT")]
    admin_port: Option<u16>,
    /// Port for the schema registry. 0 uses any free port. Default: 8081, or the next free port.
    #[arg(long, value_name = "PORT")]
    registry_port: Option<u16>,
    /// Port for Kafka Connect's REST API. 0 uses any free port. Default: 8083, or the next free
    /// port.
    #[arg(long, value_name = "PORT")]
    connect_port: Option<u16>,
    /// Port for SQL, with ksqlDB's REST interface. 0 uses any free port. Default: 8088, or the next
    /// free port.
    #[arg(long, value_name = "PORT")]
    sql_port: Option<u16>,
    /// Port for psql and other clients of PostgreSQL. 0 uses any free port. Default: 15432, or the
    /// next free port.
    #[arg(long, value_name = "PORT")]
    postgres_port: Option<u16>,
    /// Port for the console in a browser. 0 uses any free port. Default: 8080, or the next free
    /// port.
    #[arg(long, value_name = "PORT")]
    console_port: Option<u16>,
    /// Setting of the broker, of SQL if it begins with `ksql.`, `mainstem.sql.` or
    /// `mainstem.postgres.`, or of the Connect worker with the prefix `connect.`. Repeatable.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = crate::text::key_value)]
    overrides: Vec<(String, String)>,
    /// Print log lines on the terminal instead of writing them to a file in the data directory.
    #[arg(long)]
    logs: bool,
}

pub(crate) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let mut variables = Variables::new(roles::environment());
    let (broker_ports, part_ports) = ports(arguments, &mut variables);
    let platform = Platform {
        network: Network {
            listen: arguments.listen.unwrap_or(Ipv4Addr::LOCALHOST.into()),
            advertised: &arguments.advertise,
        },
        broker_ports,
        part_ports,
        parts: match &arguments.parts {
            Some(list) => Part::parse_list(list, "--parts")?,
            None => Part::ALL.into(),
        },
        topics: topics(arguments, &mut variables)?,
        overrides: Overrides::split(&arguments.overrides)?,
        other_directory: Some("use --ephemeral or another --data-dir"),
    };

    let data_dir = open_data_dir(arguments)?;
    data_dir.claim()?;
    start_logging(arguments, data_dir.path())?;
    // The log has this warning too, but in a file.
    if !arguments.logs {
        platform.warn_of_ipv6_programs();
    }

    platform.serve(&data_dir, |_, mut banner| {
        // From now on a signal stops the server in order, and a temporary directory is deleted.
        if arguments.stop_with_stdin {
            roles::stop_with_stdin();
        }

        banner.has_log_file = !arguments.logs;
        if arguments.json {
            banner.json()
        } else {
            banner.screen()
        }
    })
}

/// An option wins over `--free-ports`, and that over a variable.
fn ports(arguments: &Arguments, variables: &mut Variables) -> (BrokerPorts, PartPorts) {
    let mut broker = BrokerPorts::of(variables);
    let mut parts = PartPorts::of(variables);

    // Scripts from before the port for PostgreSQL choose all others.
    let postgres_port = arguments
        .postgres_port
        .or(arguments.sql_port.filter(|port| *port == 0));
    let options: [(&mut PortChoice, _, _); 7] = [
        (&mut broker.kafka, "--kafka-port", arguments.kafka_port),
        (&mut broker.admin, "--admin-port", arguments.admin_port),
        (
            &mut parts.registry,
            "--registry-port",
            arguments.registry_port,
        ),
        (&mut parts.connect, "--connect-port", arguments.connect_port),
        (&mut parts.sql, "--sql-port", arguments.sql_port),
        (&mut parts.postgres, "--postgres-port", postgres_port),
        (&mut parts.console, "--console-port", arguments.console_port),
    ];
    for (choice, option, port) in options {
        choice.chosen_with = option;
        choice.requested = port
            .or(arguments.free_ports.then_some(0))
            .or(choice.requested);
    }
    (broker, parts)
}

/// Returns the topics of the options, and the others of the variable.
fn topics(arguments: &Arguments, variables: &mut Variables) -> Result<Vec<DeclaredTopic>, Failure> {
    let mut topics = image::topics::parse_list(&arguments.topics.join("\n"), "--topic")?;
    if let Some(reason) = topics.iter().find_map(lack_of_brokers) {
        return Err(Failure::new(Exit::Usage, reason).next_step("declare it with one replica"));
    }

    // A shell may have the variable for another purpose, and that must not prevent the start.
    let mut of_variable = image::topics::take(variables).unwrap_or_else(|failure| {
        let reason = failure.line();
        note!(
            "warning: MAINSTEM_TOPICS has no effect: {}",
            reason.trim_start_matches("error: ")
        );
        Vec::new()
    });
    of_variable.retain(|other| topics.iter().all(|topic| topic.name != other.name));
    for reason in of_variable.iter().filter_map(lack_of_brokers) {
        note!("warning: {reason}, so it is not created; give it one replica in MAINSTEM_TOPICS");
    }

    topics.extend(of_variable);
    Ok(topics)
}

/// Says why a topic would wait for ever for further brokers, if it would.
fn lack_of_brokers(topic: &DeclaredTopic) -> Option<String> {
    let replicas = topic.replication_factor.filter(|count| *count > 1)?;
    Some(format!(
        "topic `{}` needs {replicas} brokers for its replicas, but `mainstem dev` has one",
        topic.name
    ))
}

fn open_data_dir(arguments: &Arguments) -> Result<DataDir, Failure> {
    if arguments.ephemeral {
        return DataDir::temporary();
    }
    let path = DataDir::chosen(arguments.data_dir.as_deref())?;
    DataDir::kept(&path).map_err(|failure| {
        failure.next_step("choose another directory with --data-dir, or use --ephemeral")
    })
}

/// Starts a new log file for this run. The caller has claimed the directory.
fn start_logging(arguments: &Arguments, directory: &Path) -> Result<(), Failure> {
    let file = (!arguments.logs).then(|| directory.join(LOG_FILE));
    if let Some(file) = &file {
        let _ = fs::remove_file(file);
    }
    roles::start_logging(file)
}

/// A single broker that chooses its own listeners, and its parts. The image runs this too, if its
/// variables name no listeners.
pub(super) struct Platform<'a> {
    pub(super) network: Network<'a>,
    pub(super) broker_ports: BrokerPorts,
    pub(super) part_ports: PartPorts,
    pub(super) parts: Vec<Part>,
    pub(super) topics: Vec<DeclaredTopic>,
    pub(super) overrides: Overrides,
    /// See [`server::Options`].
    pub(super) other_directory: Option<&'static str>,
}

impl Platform<'_> {
    /// Runs with the log on the terminal, and prints Kafka's lines before the addresses.
    pub(super) fn serve_in_container(self, data_dir: &DataDir) -> Result<(), Failure> {
        self.serve(data_dir, |started, banner| {
            format!("{}\n{}", started.log_lines, banner.screen())
        })
    }

    fn warn_of_ipv6_programs(&self) {
        let BrokerPorts { kafka, admin } = &self.broker_ports;
        let of_parts = self
            .parts
            .iter()
            .flat_map(|part| self.part_ports.of_part(*part));
        for choice in [kafka, admin].into_iter().chain(of_parts) {
            self.network.warn_of_ipv6_program(choice);
        }
    }

    fn serve(
        self,
        data_dir: &DataDir,
        report: impl FnOnce(&Started, Banner<'_>) -> String,
    ) -> Result<(), Failure> {
        let begun = Instant::now();
        let is_kept = matches!(data_dir, DataDir::Kept(_));
        let network = self.network;
        network.check()?;

        let kafka_port = network.port(&self.broker_ports.kafka)?;
        let admin_port = network.port(&self.broker_ports.admin)?;
        let mut settings = network.broker_settings(kafka_port, admin_port)?;
        settings.extend(self.overrides.broker);
        let config = server_config(data_dir.path(), !is_kept, settings)?;
        roles::warn(&network.warnings());

        let embedded = EmbeddedParts {
            parts: self.parts,
            listen: network.listen,
            ports: self.part_ports,
            route: Route::Listener(config.inter_broker_listener.clone()),
            layout: Layout::of_folder(data_dir.path(), Layout::Standalone),
            public_host: network.public_host(),
            folder: data_dir.path().to_owned(),
            connect_settings: self.overrides.connect,
            sql_settings: self.overrides.sql,
        };
        let options = server::Options {
            topics: self.topics,
            embedded: Some(embedded),
            other_directory: self.other_directory,
            ..server::Options::default()
        };

        server::serve(config, options, |started| {
            let banner = Banner {
                kafka: local(started.kafka),
                admin: started.admin.map(local),
                parts: started.embedded,
                data_dir: data_dir.path(),
                is_kept,
                has_log_file: false,
                after: begun.elapsed(),
            };
            report(&started, banner)
        })
    }
}

/// Returns the directory as a value of `log.dirs`, if it can be one.
pub(super) fn setting_of(directory: &Path) -> Result<&str, Failure> {
    let Some(directory) = directory.to_str() else {
        let what = format!(
            "the path of the data directory {} is not UTF-8",
            directory.display()
        );
        return Err(
            Failure::new(Exit::Usage, what).next_step("choose another directory with --data-dir")
        );
    };

    if directory.contains(',') {
        return Err(Failure::new(
            Exit::Usage,
            format!("the path of the data directory `{directory}` has a comma"),
        )
        .next_step("choose another directory with --data-dir"));
    }
    Ok(directory)
}

pub(super) fn server_config(
    directory: &Path,
    is_ephemeral: bool,
    settings: Properties,
) -> Result<ServerConfig, Failure> {
    let remote = format!("file://{}/remote", setting_of(directory)?);
    let mut defaults = vec![
        ("log.dirs", setting_of(directory)?),
        // A developer starts one consumer and wants it to read at once.
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.streams.initial.rebalance.delay.ms", "0"),
    ];

    if !settings
        .keys()
        .any(|key| key.starts_with("rsm.config.storage."))
    {
        // The folder is made when a topic is tiered.
        defaults.push(("mainstem.remote.url", &remote));
    }

    if is_ephemeral {
        // The data is deleted at the end, so it need not be safe on the disk.
        defaults.push(("mainstem.durability", "os"));
    }

    let defaults = defaults
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    server::parse(defaults.chain(settings).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_embedded_settings_are_valid() {
        for ephemeral in [false, true] {
            let config = server_config(Path::new("/d"), ephemeral, Properties::new()).unwrap();
            assert!(config.unknown.is_empty());
            assert_eq!(config.log_dirs(), [PathBuf::from("/d")]);
        }
        assert!(server_config(Path::new("/a,b"), false, Properties::new()).is_err());
    }
}
