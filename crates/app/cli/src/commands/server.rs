//! `mainstem server`: runs a broker, a controller or both, with Kafka's settings. The other parts
//! can run in the same process.
pub(super) mod embedded;
mod features;
pub(super) mod parts;
pub(super) mod ports;
mod readiness;
mod site;
mod supervisor;

use super::{build_note, lone_controller, roles};
use crate::{
    failure::{Exit, Failure},
    image::{self, Variables},
    output::joined,
    running::{Registration, ServerKind},
    text::key_value,
    zookeeper::{self, broker::Membership},
};
use broker::{DeclaredTopic, StartError};
use clap::Args;
use config::{Properties, ServerConfig, WithoutEffect};
use embedded::{EmbeddedParts, PartAddresses};
use jiff::ZonedDateTime;
use parts::{OpenPorts, PartSettings};
use site::{Lease, Site};
use std::{io, net::SocketAddr, path::PathBuf};
use supervisor::Supervisor;

const ADMIN_LISTENER: &str = "mainstem.admin.listener";
/// So many ports after the default are tried for the admin port.
const MAX_PORT_MOVES: u16 = 100;

/// Run a server with Kafka's settings.
///
/// Settings come from the file, from environment variables such as KAFKA_LOG_DIRS, and from
/// --override. A later source wins over an earlier one.
///
/// If the file has `controller` in process.roles, format the log directory first, with `mainstem
/// storage format`, or name the id of the new cluster in the variable CLUSTER_ID. Other servers
/// format an empty log directory themselves. MAINSTEM_TOPICS can name topics to create, as in
/// orders:6,users:1:3:compact.
///
/// With mainstem.parts=registry,connect,sql,console, the process also runs these parts. Their
/// settings have the part's name in front, as in connect.group.id. `mainstem cluster init` writes
/// such files.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem server server.properties
  mainstem server server.properties --override log.retention.hours=24
  mainstem server --override log.dirs=/data --override node.id=2")]
pub(crate) struct Arguments {
    /// File with settings, such as Kafka's server.properties.
    properties: Option<PathBuf>,
    /// Setting that wins over the file. Repeatable.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = key_value)]
    overrides: Vec<(String, String)>,
    /// Check the settings as a start does, and start nothing.
    #[arg(long)]
    check: bool,
    /// Stop when standard input is closed. So the server does not outlive the program that started
    /// it.
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
    /// The script of Kafka as which this command runs.
    #[arg(long, hide = true)]
    script: Option<ServerKind>,
}

pub(crate) fn run(arguments: Arguments) -> Result<(), Failure> {
    if arguments.stop_with_stdin {
        roles::stop_with_stdin();
    }

    let file = arguments
        .properties
        .as_deref()
        .map(roles::read_settings)
        .transpose()?;
    let mut file = file.unwrap_or_default();
    roles::start_logging(None)?;
    if arguments.script == Some(ServerKind::Zookeeper) {
        file.extend(arguments.overrides);
        return serve_as_zookeeper(file, arguments.script);
    }

    let mut variables = Variables::new(roles::environment());
    let cluster_id = variables.take("CLUSTER_ID");
    let has_file_of_kafka = file.contains_key("process.roles");
    let mut settings = merge(file, roles::environment(), arguments.overrides)?;
    if has_file_of_kafka && cluster_id.is_none() {
        require_formatted_folders(&mut settings);
    }

    let parts = parts::take(&mut settings)?;
    let membership = zookeeper::broker::resolve(&mut settings)?;
    let is_admin_port_optional = !settings.contains_key(ADMIN_LISTENER);
    let config = parse(settings)?;
    if arguments.check {
        return check(config, &parts);
    }

    let _registration = arguments
        .script
        .and_then(|kind| Registration::new(kind, &config));

    let options = Options {
        cluster_id: cluster_id.filter(|_| membership != Membership::Joined),
        is_admin_port_optional,
        topics: image::topics::take(&mut variables)?,
        parts,
        ..Options::default()
    };
    serve(config, options, Started::into_log_lines)
}

/// Keeps a controller with a file of Kafka from formatting an empty folder. Its disk may not be
/// mounted, and it would then serve a new, empty cluster.
///
/// A node that is only a broker joins the existing cluster, and files for ZooKeeper never needed
/// formatting.
fn require_formatted_folders(settings: &mut Properties) {
    let roles = settings.get("process.roles");
    let is_controller = roles.is_some_and(|roles| roles.contains("controller"));

    if is_controller && !zookeeper::plan::is_optional(settings) {
        settings
            .entry("mainstem.format.empty.folders".to_owned())
            .or_insert_with(|| "false".to_owned());
    }
}

/// Fails for the settings that a start would refuse. It opens no port and no log directory, so a
/// server may run beside it.
fn check(config: ServerConfig, parts: &[PartSettings]) -> Result<(), Failure> {
    for part in parts {
        drop(part.review()?);
    }
    let settings = node::broker::Settings::review(config)?;
    warn_of_settings(settings.config());
    Ok(())
}

/// Runs a controller with the settings of a ZooKeeper server. The caller has started the log.
pub(super) fn serve_as_zookeeper(
    file: Properties,
    script: Option<ServerKind>,
) -> Result<(), Failure> {
    let config = parse(zookeeper::controller::settings(file)?)?;
    let _registration = script.and_then(|kind| Registration::new(kind, &config));
    let cluster_id = zookeeper::controller::cluster_id(&config)?;
    let options = Options {
        cluster_id,
        ..Options::default()
    };
    serve(config, options, Started::into_log_lines)
}

/// How a server starts, beside its settings.
#[derive(Default)]
pub(super) struct Options {
    /// The id with which empty folders are formatted.
    pub(super) cluster_id: Option<String>,
    /// Whether the admin port moves aside if it is in use. Kafka has no such port, so files for
    /// several nodes on one machine do not set it.
    pub(super) is_admin_port_optional: bool,
    /// The topics to create unless they exist.
    pub(super) topics: Vec<DeclaredTopic>,
    /// The parts whose settings the user has written.
    pub(super) parts: Vec<PartSettings>,
    /// The parts whose settings follow from the broker's.
    pub(super) embedded: Option<EmbeddedParts>,
    /// How to choose another log directory, if `log.dirs` does not do that.
    pub(super) other_directory: Option<&'static str>,
}

/// A server whose broker is ready.
pub(super) struct Started {
    /// The first listener.
    pub(super) kafka: SocketAddr,
    pub(super) admin: Option<SocketAddr>,
    pub(super) embedded: PartAddresses,
    /// The lines of Kafka's log that scripts wait for.
    pub(super) log_lines: String,
    /// The lines of the embedded parts that the start has waited for.
    pub(super) part_lines: String,
}

impl Started {
    pub(super) fn into_log_lines(self) -> String {
        self.log_lines + &self.part_lines
    }
}

/// Runs a server until a signal stops it. `dev`, `server` and the image all start here. `report`
/// returns what to print when it is ready. The caller has started the log.
pub(super) fn serve(
    config: ServerConfig,
    mut options: Options,
    report: impl FnOnce(Started) -> String,
) -> Result<(), Failure> {
    let parts = std::mem::take(&mut options.parts);
    keep_from_connectors(&config, &parts);

    let starts: Vec<_> = parts
        .iter()
        .map(PartSettings::review)
        .collect::<Result<_, _>>()?;
    let settings = node::broker::Settings::review(config)?;
    warn_of_settings(settings.config());
    roles::warn(lone_controller::warning(settings.config()).as_slice());
    if let Some(cluster_id) = options.cluster_id.as_deref().map(str::trim)
        && let Some(other) = settings.format(cluster_id)?
    {
        note!(
            "warning: CLUSTER_ID is {cluster_id}, but the data belongs to cluster {other}; the \
             server uses {other}"
        );
    }

    let banner = Banner::of(settings.config());
    let site = Site::of(settings.config(), &parts)?;
    let site = site.as_ref();
    let replaced = async {
        match site {
            Some(site) => site.replaced().await,
            None => std::future::pending().await,
        }
    };

    roles::run_until(replaced, roles::broker_aborted, async move |node| {
        let starting = Box::pin(start(settings, &options));
        let mut broker = match site {
            Some(site) => site.start(starting).await?,
            None => starting.await?,
        };
        broker.declare_topics(&options.topics).await;
        let listeners = broker.listeners();
        let admin = broker.admin_address();
        let states = broker.part_states();
        if let Some(files) = site.and_then(Site::key_files) {
            states.set_key_files(files);
        }
        let kafka = node.add(broker);

        for (part, start) in parts.into_iter().zip(starts) {
            let lease = Lease::for_part(part.part, site);
            let ports = OpenPorts::default();
            node.add(Supervisor::start(
                part,
                start,
                ports,
                states.clone(),
                lease,
            )?);
        }
        let (embedded, part_lines) = match options.embedded {
            Some(parts) => Box::pin(parts.start(node, &listeners, &states, site)).await?,
            None => Default::default(),
        };

        Ok(report(Started {
            kafka,
            admin,
            embedded,
            log_lines: banner.lines(&listeners, &ZonedDateTime::now()) + "\n",
            part_lines,
        }))
    })
}

async fn start(
    mut settings: node::broker::Settings,
    options: &Options,
) -> Result<node::broker::Handle, Failure> {
    let mut moves = 0;
    loop {
        let mut config = settings.config().clone();
        let has_joined = config.is_on("mainstem.zookeeper.compatibility");
        let admin = &mut config.node.mainstem_admin_listener;
        let error = match node::broker::start(settings).await {
            Ok(broker) => {
                if moves > 0 {
                    note!("the usual admin port is in use, so health and metrics are at {admin}");
                }
                return Ok(broker);
            }
            Err(node::Error::BrokerStart(error)) if has_joined && error.is_of_other_cluster() => {
                return Err(Failure::from(node::Error::BrokerStart(error)).next_step(
                    "start the controller with its earlier `dataDir`, which needs a volume in a \
                     container; to begin again without the topics, give this broker an empty folder",
                ));
            }
            Err(error) => error,
        };

        let may_move = options.is_admin_port_optional && moves < MAX_PORT_MOVES;
        match admin.parse::<SocketAddr>() {
            Ok(taken) if may_move && is_in_use(&error, admin) => {
                *admin = SocketAddr::new(taken.ip(), taken.port() + 1).to_string();
            }
            _ => {
                let next_step = options.other_directory.unwrap_or(roles::OTHER_LOG_DIRS);
                return Err(roles::failure(error, next_step));
            }
        }
        config
            .properties
            .insert(ADMIN_LISTENER.to_owned(), admin.clone());
        settings = node::broker::Settings::review(config)?;
        moves += 1;
    }
}

fn is_in_use(error: &node::Error, wanted: &str) -> bool {
    let node::Error::BrokerStart(StartError::Bind { address, source }) = error else {
        return false;
    };
    address == wanted && source.kind() == io::ErrorKind::AddrInUse
}

/// Names the settings that are unknown or do nothing.
fn warn_of_settings(config: &ServerConfig) {
    roles::warn(&config.unknown);
    roles::warn(without_effect(&config.without_effect()).as_slice());
    roles::warn(&of_unknown_listeners(config));
}

/// Returns a warning for each setting of a listener that does not exist. A typo there can leave the
/// real one unprotected.
fn of_unknown_listeners(config: &ServerConfig) -> Vec<String> {
    let warning = |key: &String| {
        let (name, _) = key.strip_prefix("listener.name.")?.split_once('.')?;
        let is_served = config
            .listeners
            .iter()
            .any(|listener| listener.name.eq_ignore_ascii_case(name));
        let is_known = is_served || config.is_controller_listener(name);
        (!is_known).then(|| format!("`{key}` has no effect: this node has no listener `{name}`"))
    };
    config.properties.keys().filter_map(warning).collect()
}

/// Returns one warning about all settings that do nothing here.
fn without_effect(keys: &WithoutEffect) -> Option<String> {
    let list = |what: &str, keys: &[String]| {
        (!keys.is_empty()).then(|| format!("settings {what}: {}", keys.join(", ")))
    };
    let lists = [
        list("that are not acted on yet", &keys.yet),
        list("without effect here", &keys.ever),
    ];
    let lists: Vec<String> = lists.into_iter().flatten().collect();
    (!lists.is_empty()).then(|| lists.join("; "))
}

/// Merges the sources. An unknown key in a file may be for another version of Kafka, so it is a
/// warning. On the command line it is an error.
fn merge(
    mut properties: Properties,
    environment: impl IntoIterator<Item = (String, String)>,
    overrides: Vec<(String, String)>,
) -> Result<Properties, Failure> {
    let has_parts = properties.contains_key(parts::PARTS)
        || overrides.iter().any(|(key, _)| key == parts::PARTS);
    for (key, _) in &overrides {
        if zookeeper::broker::KEYS.contains(&key.as_str()) || has_parts && parts::is_setting(key) {
            continue;
        }
        config::lookup(config::Scope::Broker, key)
            .map_err(|error| Failure::new(Exit::Usage, error.to_string()))?;
    }
    let mut variables = Variables::new(environment);
    image::broker::add_variables(&mut variables, &mut properties);
    roles::warn(variables.warnings());
    properties.extend(overrides);
    Ok(properties)
}

/// Merges the sources, and checks the broker's settings.
pub(super) fn server_config(
    file: Properties,
    environment: impl IntoIterator<Item = (String, String)>,
    overrides: Vec<(String, String)>,
) -> Result<ServerConfig, Failure> {
    let mut settings = merge(file, environment, overrides)?;
    parts::take(&mut settings)?;
    parse(settings)
}

/// Tells a worker in this process which files belong to the broker and to the other parts.
fn keep_from_connectors(config: &ServerConfig, parts: &[PartSettings]) {
    use node::connect::private_files;

    for folder in config.log_dirs() {
        private_files::add(&folder);
    }
    private_files::add_named_in(&config.properties);
    for part in parts {
        private_files::add_named_in(&part.properties);
    }
}

pub(super) fn parse(properties: Properties) -> Result<ServerConfig, Failure> {
    ServerConfig::from_properties(properties)
        .map_err(|error| Failure::new(Exit::Usage, error.to_string()))
}

/// The lines that a server prints when it is ready, in the format of Kafka's log.
struct Banner {
    node_id: i32,
    log_dirs: String,
    is_for_zookeeper: bool,
    is_broker: bool,
    build_note: Option<&'static str>,
}

impl Banner {
    fn of(config: &ServerConfig) -> Self {
        Self {
            node_id: config.node.node_id.0,
            log_dirs: joined(config.log_dirs().iter().map(|path| path.display())),
            is_for_zookeeper: config.properties.contains_key("zookeeper.connect")
                || config.is_on("mainstem.zookeeper.compatibility"),
            is_broker: config.node.process_roles.broker,
            build_note: build_note::unoptimised(),
        }
    }

    /// The first line is the one that most tools wait for, because some read no other. The others
    /// wait for the last one.
    fn lines(&self, addresses: &[(String, SocketAddr)], now: &ZonedDateTime) -> String {
        let time = now.strftime("%Y-%m-%d %H:%M:%S,%3f");
        if self.is_for_zookeeper
            && !self.is_broker
            && let Some((_, address)) = addresses.last()
        {
            // Scripts wait for these words of ZooKeeper's log.
            return format!(
                "[{time}] INFO binding to port {address}; data is in {} (mainstem.server)",
                self.log_dirs
            );
        }

        let addresses = joined(
            addresses
                .iter()
                .map(|(name, address)| format!("{name}://{address}")),
        );
        let started = match self.is_for_zookeeper {
            true => format!(
                "[KafkaServer id={}] started (kafka.server.KafkaServer)",
                self.node_id
            ),
            false => format!(
                "[KafkaRaftServer nodeId={}] Kafka Server started (kafka.server.KafkaRaftServer)",
                self.node_id
            ),
        };

        let mut lines = vec![
            ready_line(self.node_id, now),
            format!("[{time}] INFO Listening on {addresses} (mainstem.server)"),
            format!(
                "[{time}] INFO Data is in {} (mainstem.server)",
                self.log_dirs
            ),
            format!(
                "[{time}] INFO Mainstem {} (mainstem.server)",
                crate::version::text()
            ),
        ];
        if let Some(text) = self.build_note {
            lines.push(format!("[{time}] INFO {text} (mainstem.server)"));
        }

        lines.push(format!("[{time}] INFO {started}"));
        lines.join("\n")
    }
}

/// Returns the line of Kafka's log that tools wait for before they use a server.
fn ready_line(node_id: i32, now: &ZonedDateTime) -> String {
    let time = now.strftime("%Y-%m-%d %H:%M:%S,%3f");
    format!(
        "[{time}] INFO [BrokerLifecycleManager id={node_id}] The broker has been unfenced. \
         Transitioning from RECOVERY to RUNNING. (kafka.server.BrokerLifecycleManager)"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker::is_this_machine;
    use jiff::{Timestamp, tz::TimeZone};

    #[test]
    fn the_ready_line_is_what_tools_wait_for() {
        let now = Timestamp::from_millisecond(1_700_000_000_123)
            .unwrap()
            .to_zoned_datetime(TimeZone::UTC);
        let expected = "[2023-11-14 22:13:20,123] INFO [BrokerLifecycleManager id=1] The broker has been \
             unfenced. Transitioning from RECOVERY to RUNNING. \
             (kafka.server.BrokerLifecycleManager)";
        assert_eq!(ready_line(1, &now), expected);
    }

    #[test]
    fn a_server_says_where_it_is() {
        let settings = [("node.id", "1"), ("log.dirs", "/a,/b")];
        let config = ServerConfig::from_properties(settings).unwrap();
        let now = Timestamp::from_millisecond(1_700_000_000_123)
            .unwrap()
            .to_zoned_datetime(TimeZone::UTC);
        let address =
            |(name, port): (&str, u16)| (name.to_owned(), SocketAddr::from(([127, 0, 0, 1], port)));
        let addresses = [("PLAINTEXT", 9092), ("CONTROLLER", 9093)].map(address);
        let optimised = Banner {
            build_note: None,
            ..Banner::of(&config)
        };
        let text = optimised.lines(&addresses, &now);
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(
            lines[1..],
            [
                "[2023-11-14 22:13:20,123] INFO Listening on \
                 PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093 (mainstem.server)",
                "[2023-11-14 22:13:20,123] INFO Data is in /a,/b (mainstem.server)",
                concat!(
                    "[2023-11-14 22:13:20,123] INFO Mainstem ",
                    env!("CARGO_PKG_VERSION"),
                    " (mainstem.server)"
                ),
                "[2023-11-14 22:13:20,123] INFO [KafkaRaftServer nodeId=1] Kafka Server started \
                 (kafka.server.KafkaRaftServer)",
            ]
        );
    }

    #[test]
    fn settings_that_do_nothing_are_one_warning() {
        let line = |settings: &[(&str, &str)]| {
            without_effect(
                &ServerConfig::from_properties(settings.iter().copied())
                    .unwrap()
                    .without_effect(),
            )
        };
        assert_eq!(
            line(&[("num.io.threads", "8"), ("num.partitions", "3")]),
            None
        );

        let all = [
            ("num.io.threads", "9"),
            ("log.preallocate", "true"),
            ("super.users", "User:admin"),
        ];
        let expected = "settings that are not acted on yet: log.preallocate; settings without \
                        effect here: num.io.threads";
        assert_eq!(line(&all).as_deref(), Some(expected));
    }

    #[test]
    fn settings_of_a_listener_that_does_not_exist_are_named() {
        let keys = [
            "listener.name.plaintext.max.connections",
            "listener.name.plain.max.connections",
        ];
        let config = ServerConfig::from_properties(keys.map(|key| (key, "1"))).unwrap();
        let expected = format!(
            "`{}` has no effect: this node has no listener `plain`",
            keys[1]
        );
        assert_eq!(of_unknown_listeners(&config), [expected]);
    }

    #[test]
    fn this_machine_is_known_by_its_addresses() {
        for (host, here) in [
            ("127.0.0.1", true),
            ("localhost", true),
            ("192.0.2.1", false),
        ] {
            assert_eq!(is_this_machine(host), here, "{host}");
        }
    }

    #[test]
    fn the_later_source_counts() {
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let file: Properties = [
            pair("num.partitions", "1"),
            pair("node.id", "7"),
            pair("log.dirs", "/f"),
        ]
        .into();
        let environment = vec![
            pair("KAFKA_NUM_PARTITIONS", "2"),
            pair("KAFKA_LOG_DIRS", "/e"),
            pair("PATH", "/bin"),
        ];
        let config = server_config(file, environment, vec![pair("log.dirs", "/o")]).unwrap();
        assert_eq!((config.node.node_id.0, config.node.num_partitions), (7, 2));
        assert_eq!(config.log_dirs(), [PathBuf::from("/o")]);
        assert!(config.unknown.is_empty());
    }

    #[test]
    fn a_typo_gets_a_suggestion() {
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let in_file =
            server_config([pair("log.dir.s", "x")].into(), Vec::new(), Vec::new()).unwrap();
        assert!(
            in_file.unknown[0]
                .to_string()
                .contains("did you mean `log.dirs`?")
        );

        for (file, over) in [
            (None, Some(pair("num.partitoins", "1"))),
            (None, Some(pair("num.partitions", "many"))),
            (Some(pair("num.partitions", "-3")), None),
        ] {
            let config = server_config(
                file.into_iter().collect(),
                Vec::new(),
                over.into_iter().collect(),
            );
            let line = format!("{:?}", config.unwrap_err());
            assert!(
                line.contains("Usage") && line.contains("num.partitions"),
                "{line}"
            );
        }
    }
}
