//! `mainstem dev`: runs all roles in one process.
mod network;
mod overrides;

use super::{build_note, roles};
use crate::{
    failure::{Exit, Failure},
    schema_registry,
};
use ::broker::DeclaredTopic;
use clap::Args;
use client::{
    Address, Admin, Cluster,
    admin::{FeatureUpdate, UpgradeType},
};
use config::{Properties, ServerConfig};
use host::machine::{UserFolder, tilde_folder};
use inspect::health::Part;
use metadata::feature::OF_COORDINATORS;
use network::{AdvertisedAddress, Network, local};
use node::{broker, connect, console, registry, sql};
use overrides::Overrides;
use serde_json::json;
use std::{
    fs,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Start a broker for development, with a schema registry, a Kafka Connect worker, a server for SQL
/// and a console.
///
/// Only programs on this machine can connect to it, unless you use --listen. It keeps its data when
/// it stops, unless you use --ephemeral.
#[derive(Debug, Default, Args)]
#[command(before_help = "Examples:
  mainstem dev
  mainstem dev --ephemeral                       # deletes its data at the end
  mainstem dev --kafka-port 19092 --data-dir ./data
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
    /// The topics that a container declares.
    #[arg(skip)]
    topics: Vec<DeclaredTopic>,
}

const KAFKA_PORT: u16 = 9092;
const ADMIN_PORT: u16 = 9644;
const LOG_FILE: &str = "mainstem.log";
/// A data directory with this file keeps deleted data.
const UNDO_FILE: &str = ".mainstem-undo";
const UNDO_RETENTION_MS: u64 = 24 * 3_600_000;

pub(crate) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let overrides = Overrides::split(&arguments.overrides)?;
    let data_dir = DataDir::open(arguments)?;
    start_logging(arguments, data_dir.path())?;
    serve(arguments, overrides, &data_dir)
}

/// Runs all roles on all addresses. The caller has started the log.
pub(super) fn run_in_container(
    data_dir: &Path,
    advertised: &str,
    settings: Properties,
    topics: Vec<DeclaredTopic>,
) -> Result<(), Failure> {
    let advertise = advertised
        .split(',')
        .map(str::parse)
        .collect::<Result<_, String>>();
    let arguments = Arguments {
        listen: Some(Ipv4Addr::UNSPECIFIED.into()),
        advertise: advertise
            .map_err(|why| Failure::new(Exit::Usage, format!("MAINSTEM_ADVERTISE: {why}")))?,
        logs: true,
        topics,
        ..Arguments::default()
    };

    let overrides = Overrides::split(&Vec::from_iter(settings)).map_err(|failure| {
        failure.next_step(
            "correct or remove its variable; the whole platform takes its addresses from \
             MAINSTEM_ADVERTISE",
        )
    })?;
    serve(&arguments, overrides, &DataDir::kept(data_dir)?)
}

fn serve(arguments: &Arguments, overrides: Overrides, data_dir: &DataDir) -> Result<(), Failure> {
    let started = Instant::now();
    let listen = arguments.listen.unwrap_or(Ipv4Addr::LOCALHOST.into());
    let network = Network {
        listen,
        advertised: &arguments.advertise,
    };
    network.check()?;

    let requested = |port: Option<u16>| port.or(arguments.free_ports.then_some(0));
    let listener =
        |role, port, default, option| network.listener(role, requested(port), default, option);
    let kafka_port = network.port(requested(arguments.kafka_port), KAFKA_PORT, "--kafka-port")?;
    let admin_port = network.port(requested(arguments.admin_port), ADMIN_PORT, "--admin-port")?;
    let mut properties = network.broker_settings(kafka_port, admin_port)?;
    if has_undo(data_dir.path()) {
        properties.insert(
            "mainstem.undo.retention.ms".to_owned(),
            UNDO_RETENTION_MS.to_string(),
        );
    }
    properties.extend(overrides.broker);

    let config = server_config(data_dir.path(), arguments.ephemeral, properties)?;
    roles::warn(&network.warnings());
    let settings = broker::Settings::review(config)?;
    super::server::warn_of_settings(settings.config());
    roles::run(roles::broker_aborted, async |node| {
        let broker = broker::start(settings).await;
        let mut broker = broker
            .map_err(|error| roles::failure(error, "use --ephemeral or another --data-dir"))?;
        broker.declare_topics(&arguments.topics).await;
        let admin = broker.admin_address().map(local);
        let internal = broker
            .listeners()
            .into_iter()
            .find(|(name, _)| name == network::INTERNAL);
        let public = local(node.add(broker));
        let kafka = internal.map_or(public, |(_, address)| address);
        turn_on_new_features(kafka).await;

        let connect = listener(
            connect::NAME,
            arguments.connect_port,
            connect::DEFAULT_PORT,
            "--connect-port",
        )?;
        let sql = listener(
            sql::NAME,
            arguments.sql_port,
            sql::DEFAULT_PORT,
            "--sql-port",
        )?;

        // Their search for a free port comes last, because it passes the ports of the others.
        let registry = listener(
            registry::NAME,
            arguments.registry_port,
            registry::DEFAULT_PORT,
            "--registry-port",
        )?;
        let console = listener(
            console::NAME,
            arguments.console_port,
            console::DEFAULT_PORT,
            "--console-port",
        )?;
        let postgres_port =
            requested(arguments.postgres_port).or(arguments.sql_port.filter(|port| *port == 0));
        let postgres_listener = network.postgres_listener(postgres_port)?;
        let postgres = local(postgres_listener.address());
        let registry = local(node.add(registry::start(
            registry_settings(kafka, &network)?,
            registry,
        )?));
        let settings = connect::Settings::embedded(kafka, &data_dir.path().join("connect.offsets"));
        let settings = settings
            .with_registry(registry)
            .with_url_variables(connect.address())
            .with_overrides(overrides.connect)?;
        roles::warn(settings.notices());

        let connect = local(node.add(connect::start(&settings, connect)?));
        let settings =
            sql::Settings::embedded(kafka, connect)?.with_state_dir(&data_dir.path().join("sql"));
        let settings = settings
            .with_registry(registry)
            .with_overrides(overrides.sql)?;
        roles::warn(settings.notices());

        let settings = settings.with_postgres(postgres_listener);
        let sql = local(node.add(sql::start(settings, sql, sql::Mode::OnDemand)?));
        for (part, address) in [
            (Part::Registry, registry),
            (Part::Connectors, connect),
            (Part::Queries, sql),
        ] {
            schema_registry::announce(data_dir.path(), part, address)?;
        }

        let settings = console::Settings::embedded(console::Neighbours {
            kafka,
            registry,
            connect,
            sql,
        })?;
        let settings = settings.with_demo_database(data_dir.path().join("demo.db"));
        let console = local(node.add(console::start(settings, console)?));
        node.ready().await?;

        let banner = Banner {
            kafka: public,
            admin,
            registry,
            connect,
            sql,
            postgres,
            console,
            data_dir: data_dir.path(),
            is_kept: !arguments.ephemeral,
            has_log_file: !arguments.logs,
            after: started.elapsed(),
        };
        Ok(if arguments.json {
            banner.json()
        } else {
            banner.screen()
        })
    })
}

/// Commands find a registry by the address that it names in its group, so that must be one which
/// they can reach.
fn registry_settings(
    kafka: SocketAddr,
    network: &Network<'_>,
) -> Result<registry::Settings, node::Error> {
    let Some(host) = network.public_host() else {
        return registry::Settings::embedded(kafka);
    };
    registry::Settings::review(&Properties::from([
        ("kafkastore.bootstrap.servers".to_owned(), kafka.to_string()),
        (
            "kafkastore.topic.replication.factor".to_owned(),
            "1".to_owned(),
        ),
        ("host.name".to_owned(), host),
    ]))
}

/// Turns the features of transactions and groups on in a directory of an earlier release. There is
/// no other node to wait for. If one of them is on, the developer has chosen the levels.
async fn turn_on_new_features(kafka: SocketAddr) {
    let raised = async {
        let address = Address {
            host: kafka.ip().to_string(),
            port: kafka.port(),
        };
        let admin = Admin::new(&Cluster::connect(client::Config::new(vec![address])).await?);
        let features = admin.describe_features(None).await?;

        if OF_COORDINATORS
            .iter()
            .any(|name| features.finalized.contains_key(*name))
        {
            return Ok(false);
        }

        let supported = features
            .supported
            .into_iter()
            .filter(|(name, _)| OF_COORDINATORS.contains(&name.as_str()));
        let updates = supported.map(|(feature, range)| FeatureUpdate {
            feature,
            version_level: range.max,
            upgrade_type: UpgradeType::Upgrade,
        });
        admin
            .update_features(&Vec::from_iter(updates), false)
            .await
            .all::<Vec<_>>()?;
        Ok::<_, client::Error>(true)
    };

    match raised.await {
        Ok(false) => {}
        Ok(true) => {
            note!(
                "turned on the features that this data directory lacked: {}",
                OF_COORDINATORS.join(", ")
            );
        }
        Err(error) => note!(
            "warning: cannot turn on the features of transactions and groups: {}; `mainstem \
             doctor` says how",
            terminal::with_causes(&error)
        ),
    }
}

/// The data directory. A temporary one is deleted when this is dropped.
pub(super) enum DataDir {
    Kept(PathBuf),
    Temporary(tempfile::TempDir),
}

impl DataDir {
    fn open(arguments: &Arguments) -> Result<Self, Failure> {
        if arguments.ephemeral {
            return Self::temporary();
        }
        let path = match &arguments.data_dir {
            Some(path) => path.clone(),
            None => UserFolder::Data
                .path()
                .map(|data| data.join("mainstem/dev"))
                .ok_or_else(|| {
                    Failure::new(Exit::Usage, "this user has no home directory for the data")
                        .next_step("choose a directory with --data-dir")
                })?,
        };
        Self::kept(&path).map_err(|failure| {
            failure.next_step("choose another directory with --data-dir, or use --ephemeral")
        })
    }

    pub(super) fn temporary() -> Result<Self, Failure> {
        let made = tempfile::Builder::new().prefix("mainstem-").tempdir();
        let failed = |error| {
            Failure::new(
                Exit::Other,
                format!("cannot create a temporary directory: {error}"),
            )
        };
        made.map(Self::Temporary).map_err(failed)
    }

    /// Creates the directory if it does not exist.
    pub(super) fn kept(path: &Path) -> Result<Self, Failure> {
        let directory = host::fs::create_folder(path, 0o750);
        let made = directory.and_then(|()| host::fs::canonical(path));
        made.map(Self::Kept).map_err(|error| {
            Failure::new(
                Exit::Other,
                format!(
                    "cannot create the data directory {}: {error}",
                    path.display()
                ),
            )
        })
    }

    pub(super) fn path(&self) -> &Path {
        match self {
            Self::Kept(path) => path,
            Self::Temporary(directory) => directory.path(),
        }
    }
}

/// Starts a new log file for this run.
fn start_logging(arguments: &Arguments, directory: &Path) -> Result<(), Failure> {
    let file = (!arguments.logs).then(|| directory.join(LOG_FILE));
    if let Some(file) = &file {
        let _ = fs::remove_file(file);
    }
    roles::start_logging(file)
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

/// Whether deleted data is kept by default. Only a directory that has begun so does that, because
/// people rely on deletion.
fn has_undo(directory: &Path) -> bool {
    let mark = directory.join(UNDO_FILE);
    if !directory.join("meta.properties").exists() {
        // The broker says what is wrong with a directory that cannot be written.
        let _ = fs::create_dir_all(directory).and_then(|()| fs::write(&mark, ""));
    }
    mark.exists()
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
    super::server::parse(defaults.chain(settings).collect())
}

struct Banner<'a> {
    kafka: SocketAddr,
    admin: Option<SocketAddr>,
    registry: SocketAddr,
    connect: SocketAddr,
    sql: SocketAddr,
    postgres: SocketAddr,
    console: SocketAddr,
    data_dir: &'a Path,
    is_kept: bool,
    has_log_file: bool,
    after: Duration,
}

impl Banner<'_> {
    fn json(&self) -> String {
        let admin = self.admin.map(|address| address.to_string());
        let line = json!({
            "kafka": self.kafka.to_string(),
            "admin": admin,
            "connect": format!("http://{}", self.connect),
            "sql": format!("http://{}", self.sql),
            "registry": format!("http://{}", self.registry),
            "console": format!("http://{}", self.console),
            "data_dir": self.data_dir.to_string_lossy(),
            "postgres": sql::postgres_url(self.postgres),
        });
        format!("{line}\n")
    }

    fn screen(&self) -> String {
        let mut lines = vec![
            format!(
                "Mainstem {}  ready in {:.2} s",
                env!("CARGO_PKG_VERSION"),
                self.after.as_secs_f64()
            ),
            String::new(),
            format!("  Console  http://{}", self.console),
            format!("  Kafka    {}", self.kafka),
        ];

        if let Some(admin) = self.admin {
            lines.push(format!("  Admin    http://{admin}/metrics"));
        }
        lines.push(format!("  Schemas  http://{}", self.registry));
        lines.push(format!("  Connect  http://{}", self.connect));
        lines.push(format!("  SQL      http://{}", self.sql));
        lines.push(format!("  psql     {}", sql::postgres_url(self.postgres)));

        let fate = if self.is_kept {
            ""
        } else {
            "  (deleted at the end)"
        };
        lines.push(format!(
            "  Data     {}{fate}",
            in_home(self.data_dir, tilde_folder().as_deref())
        ));

        if self.has_log_file {
            let log = self.data_dir.join(LOG_FILE);
            lines.push(format!(
                "  Log      {}",
                in_home(&log, tilde_folder().as_deref())
            ));
        }

        if let Some(text) = build_note::unoptimised() {
            lines.extend([String::new(), text.to_owned()]);
        }

        let at = match self.kafka.port() {
            _ if self.kafka.ip() != Ipv4Addr::LOCALHOST => {
                format!(" --bootstrap-server {}", self.kafka)
            }
            KAFKA_PORT => String::new(),
            port => format!(" --bootstrap-server localhost:{port}"),
        };
        lines.extend([
            String::new(),
            "Open the console in a browser, or try this in another terminal:".to_owned(),
            format!("  mainstem produce greetings 'hello, world'{at}"),
            format!("  mainstem consume greetings{at}"),
            String::new(),
            "Press Ctrl-C to stop the broker.\n".to_owned(),
        ]);
        lines.join("\n")
    }
}

/// Shortens a path in the user's home to `~/...`, which a shell understands.
fn in_home(path: &Path, home: Option<&Path>) -> String {
    match home.and_then(|home| path.strip_prefix(home).ok()) {
        Some(inside) => format!("~/{}", inside.display()),
        None => path.display().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn banner(port: u16) -> Banner<'static> {
        Banner {
            kafka: SocketAddr::from(([127, 0, 0, 1], port)),
            admin: Some(SocketAddr::from(([127, 0, 0, 1], 9644))),
            registry: SocketAddr::from(([127, 0, 0, 1], 8081)),
            connect: SocketAddr::from(([127, 0, 0, 1], 8083)),
            sql: SocketAddr::from(([127, 0, 0, 1], 8088)),
            postgres: SocketAddr::from(([127, 0, 0, 1], 15432)),
            console: SocketAddr::from(([127, 0, 0, 1], 8080)),
            data_dir: Path::new("/d"),
            is_kept: true,
            has_log_file: true,
            after: Duration::from_millis(42),
        }
    }

    #[test]
    fn a_path_in_the_home_is_short() {
        let home = Some(Path::new("/h"));
        for (path, home, expected) in [
            ("/h/.local/share", home, "~/.local/share"),
            ("/hh/x", home, "/hh/x"),
            ("/x", None, "/x"),
        ] {
            assert_eq!(in_home(Path::new(path), home), expected);
        }
    }

    #[test]
    fn json_is_one_line_of_addresses() {
        let expected = r#"{"kafka":"127.0.0.1:9092","admin":"127.0.0.1:9644","connect":"http://127.0.0.1:8083","sql":"http://127.0.0.1:8088","registry":"http://127.0.0.1:8081","console":"http://127.0.0.1:8080","data_dir":"/d","postgres":"postgresql://127.0.0.1:15432/mainstem"}"#;
        assert_eq!(banner(9092).json().trim_end(), expected);
    }

    #[test]
    fn the_commands_to_try_work_as_they_stand() {
        assert!(
            banner(9092)
                .screen()
                .contains("\n  mainstem consume greetings\n")
        );
        assert!(
            banner(9093)
                .screen()
                .contains("\n  mainstem consume greetings --bootstrap-server localhost:9093\n")
        );
    }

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
