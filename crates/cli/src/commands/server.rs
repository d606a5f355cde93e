//! `mainstem server`: runs a broker, a controller or both, with Kafka's settings.
use super::roles;
use crate::{
    failure::{Exit, Failure},
    output::joined,
    text::key_value,
};
use clap::Args;
use config::{Properties, ServerConfig, WithoutEffect};
use jiff::Zoned;
use std::{io, net::SocketAddr, path::PathBuf, thread};

/// Run a server with Kafka's settings.
///
/// Settings come from the file, from environment variables such as KAFKA_LOG_DIRS, and from --override. A later source wins
/// over an earlier one.
///
/// The server formats an empty log directory itself. The variable CLUSTER_ID can set the id of the new cluster.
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
    /// Stop when standard input is closed. So the server does not outlive the program that started it.
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
}

pub(crate) fn run(arguments: Arguments) -> Result<(), Failure> {
    if arguments.stop_with_stdin {
        thread::spawn(|| {
            let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
            let _ = host::process::terminate(std::process::id());
        });
    }
    let file = arguments.properties.as_deref().map(roles::read_settings).transpose()?;
    let config = server_config(file.unwrap_or_default(), roles::environment(), arguments.overrides)?;
    let settings = node::broker::Settings::review(config)?;
    warn_of_settings(settings.config());
    roles::start_logging(None)?;
    let is_cluster_id = |(name, value): &(String, String)| name == "CLUSTER_ID" && !value.trim().is_empty();
    if let Some((_, cluster_id)) = roles::environment().find(is_cluster_id)
        && let Some(other) = settings.format(cluster_id.trim())?
    {
        let cluster_id = cluster_id.trim();
        note!(
            "warning: CLUSTER_ID is {cluster_id}, but the data belongs to cluster {other}; the server uses {other}"
        );
    }
    let banner = Banner::of(settings.config());
    roles::run(roles::broker_aborted, async move |node| {
        let broker = node::broker::start(settings).await?;
        let listeners = broker.listeners();
        node.add(broker);
        Ok(banner.lines(&listeners, &Zoned::now()) + "\n")
    })
}

/// Names the settings that are unknown or do nothing.
pub(super) fn warn_of_settings(config: &ServerConfig) {
    roles::warn(&config.unknown);
    roles::warn(without_effect(&config.without_effect()).as_slice());
}

/// Returns one warning about all settings that do nothing here.
fn without_effect(keys: &WithoutEffect) -> Option<String> {
    let list = |what: &str, keys: &[String]| {
        (!keys.is_empty()).then(|| format!("settings {what}: {}", keys.join(", ")))
    };
    let lists = [list("that are not acted on yet", &keys.yet), list("without effect here", &keys.ever)];
    let lists: Vec<String> = lists.into_iter().flatten().collect();
    (!lists.is_empty()).then(|| lists.join("; "))
}

/// Merges the sources. An unknown key in a file may be for another version of Kafka, so it is a warning. On the command
/// line it is an error.
fn server_config(
    file: Properties,
    environment: impl IntoIterator<Item = (String, String)>,
    overrides: Vec<(String, String)>,
) -> Result<ServerConfig, Failure> {
    for (key, _) in &overrides {
        config::lookup(config::Scope::Broker, key)
            .map_err(|error| Failure::new(Exit::Usage, error.to_string()))?;
    }
    let properties = file.into_iter().chain(config::from_environment(environment)).chain(overrides);
    ServerConfig::from_properties(properties).map_err(|error| Failure::new(Exit::Usage, error.to_string()))
}

/// The lines that a server prints when it is ready, in the format of Kafka's log.
struct Banner {
    node_id: i32,
    log_dirs: String,
}

impl Banner {
    fn of(config: &ServerConfig) -> Self {
        Self {
            node_id: config.node.node_id.0,
            log_dirs: joined(config.log_dirs().iter().map(|path| path.display())),
        }
    }

    /// The first line is the one that tools wait for, because some read no other.
    fn lines(&self, addresses: &[(String, SocketAddr)], now: &Zoned) -> String {
        let time = now.strftime("%Y-%m-%d %H:%M:%S,%3f");
        let addresses = joined(addresses.iter().map(|(name, address)| format!("{name}://{address}")));
        let lines = [
            ready_line(self.node_id, now),
            format!("[{time}] INFO Listening on {addresses} (mainstem.server)"),
            format!("[{time}] INFO Data is in {} (mainstem.server)", self.log_dirs),
        ];
        lines.join("\n")
    }
}

/// Returns the line of Kafka's log that tools wait for before they use a server.
fn ready_line(node_id: i32, now: &Zoned) -> String {
    let time = now.strftime("%Y-%m-%d %H:%M:%S,%3f");
    format!(
        "[{time}] INFO [BrokerLifecycleManager id={node_id}] The broker has been unfenced. Transitioning from RECOVERY to \
         RUNNING. (kafka.server.BrokerLifecycleManager)"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker::is_this_machine;
    use jiff::{Timestamp, tz::TimeZone};

    #[test]
    fn the_ready_line_is_what_tools_wait_for() {
        let now = Timestamp::from_millisecond(1_700_000_000_123).unwrap().to_zoned(TimeZone::UTC);
        let expected = "[2023-11-14 22:13:20,123] INFO [BrokerLifecycleManager id=1] The broker has been unfenced. \
                        Transitioning from RECOVERY to RUNNING. (kafka.server.BrokerLifecycleManager)";
        assert_eq!(ready_line(1, &now), expected);
    }

    #[test]
    fn a_server_says_where_it_is() {
        let settings = [("node.id", "1"), ("log.dirs", "/a,/b")];
        let config = ServerConfig::from_properties(settings).unwrap();
        let now = Timestamp::from_millisecond(1_700_000_000_123).unwrap().to_zoned(TimeZone::UTC);
        let address = |(name, port): (&str, u16)| (name.to_owned(), SocketAddr::from(([127, 0, 0, 1], port)));
        let addresses = [("PLAINTEXT", 9092), ("CONTROLLER", 9093)].map(address);
        let text = Banner::of(&config).lines(&addresses, &now);
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(
            lines[1..],
            [
                "[2023-11-14 22:13:20,123] INFO Listening on PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093 (mainstem.server)",
                "[2023-11-14 22:13:20,123] INFO Data is in /a,/b (mainstem.server)",
            ]
        );
    }

    #[test]
    fn settings_that_do_nothing_are_one_warning() {
        let line = |settings: &[(&str, &str)]| {
            without_effect(&ServerConfig::from_properties(settings.iter().copied()).unwrap().without_effect())
        };
        assert_eq!(line(&[("num.io.threads", "8"), ("num.partitions", "3")]), None);
        let all = [("num.io.threads", "9"), ("log.preallocate", "true"), ("super.users", "User:admin")];
        let expected = "settings that are not acted on yet: log.preallocate; settings without \
                        effect here: num.io.threads";
        assert_eq!(line(&all).as_deref(), Some(expected));
    }

    #[test]
    fn this_machine_is_known_by_its_addresses() {
        for (host, here) in [("127.0.0.1", true), ("localhost", true), ("192.0.2.1", false)] {
            assert_eq!(is_this_machine(host), here, "{host}");
        }
    }

    #[test]
    fn the_later_source_counts() {
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let file: Properties =
            [pair("num.partitions", "1"), pair("node.id", "7"), pair("log.dirs", "/f")].into();
        let environment =
            vec![pair("KAFKA_NUM_PARTITIONS", "2"), pair("KAFKA_LOG_DIRS", "/e"), pair("PATH", "/bin")];
        let config = server_config(file, environment, vec![pair("log.dirs", "/o")]).unwrap();
        assert_eq!((config.node.node_id.0, config.node.num_partitions), (7, 2));
        assert_eq!(config.log_dirs(), [PathBuf::from("/o")]);
        assert!(config.unknown.is_empty());
    }

    #[test]
    fn a_typo_gets_a_suggestion() {
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let in_file = server_config([pair("log.dir.s", "x")].into(), Vec::new(), Vec::new()).unwrap();
        assert!(in_file.unknown[0].to_string().contains("did you mean `log.dirs`?"));
        for (file, over) in [
            (None, Some(pair("num.partitoins", "1"))),
            (None, Some(pair("num.partitions", "many"))),
            (Some(pair("num.partitions", "-3")), None),
        ] {
            let config = server_config(file.into_iter().collect(), Vec::new(), over.into_iter().collect());
            let line = format!("{:?}", config.unwrap_err());
            assert!(line.contains("Usage") && line.contains("num.partitions"), "{line}");
        }
    }
}
