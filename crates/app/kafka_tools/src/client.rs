//! The cluster that a tool works with, from its flags and files of properties.
use super::{
    Outcome, Stop,
    options::{Arguments, split},
};
use ::client::{
    Admin, Cluster, Config, Producer, Properties, admin::IsolationLevel, consumer, producer,
    properties,
};
use base::CollectOrdered;
use std::{collections::BTreeMap, fs, time::Duration};

pub(super) type Pairs = BTreeMap<String, String>;

/// A file of properties; none without a file.
pub(super) fn read_properties(file: Option<&str>) -> Result<Pairs, Stop> {
    let Some(file) = file else {
        return Ok(Pairs::new());
    };
    let bytes =
        fs::read(file).map_err(|error| Stop::Failed(format!("cannot read {file}: {error}")))?;
    config::read_properties(&bytes).map_err(|error| Stop::Failed(format!("{file}: {error}")))
}

/// Returns the defaults of Java's consumer, which also reads open and aborted transactions.
pub(super) fn java_consumer_config() -> consumer::Config {
    consumer::Config {
        isolation: IsolationLevel::ReadUncommitted,
        ..consumer::Config::default()
    }
}

/// Applies client properties. Unknown ones are ignored, as in Kafka's tools, unless they would
/// secure the connection.
pub(super) fn apply(pairs: Pairs, mut apply: impl FnMut(&Properties) -> ApplyResult) -> Outcome {
    apply_known(pairs, &mut apply)
}

type ApplyResult = Result<Vec<properties::Warning>, properties::Error>;

fn apply_known(mut pairs: Pairs, apply: &mut dyn FnMut(&Properties) -> ApplyResult) -> Outcome {
    loop {
        let mut all = Properties::default();
        pairs.iter().for_each(|(key, value)| all.set(key, value));
        match apply(&all) {
            Ok(_) => return Ok(()),
            Err(properties::Error::UnknownKey { key, .. })
                if !is_security_typo(&key) && pairs.remove(&key).is_some() => {}
            Err(error) => return Err(Stop::Failed(error.to_string())),
        }
    }
}

/// Whether a key that no client knows is meant to secure the connection. A server's file is a usual
/// `--command-config`, so the settings of brokers do not count.
fn is_security_typo(key: &str) -> bool {
    ["sasl.", "security.", "ssl."]
        .iter()
        .any(|prefix| key.starts_with(prefix))
        && config::lookup(config::Scope::Broker, key).is_err()
}

/// Returns the defaults with Kafka's bootstrap timeout, so that a tool waits for a cluster that is
/// still starting.
pub(super) fn default_config(client_id: &str) -> Config {
    Config {
        client_id: client_id.to_owned(),
        bootstrap_timeout: Duration::from_secs(60),
        ..Config::new(Vec::new())
    }
}

/// Connects. Warns after the first failed attempt, and retries until the bootstrap timeout.
pub(super) async fn connect(config: Config) -> Result<Cluster, Stop> {
    let once = Config {
        bootstrap_timeout: Duration::ZERO,
        ..config.clone()
    };
    match Cluster::connect(once).await {
        Ok(cluster) => return Ok(cluster),
        Err(error) if error.is_connection() && !config.bootstrap_timeout.is_zero() => {
            complain!("WARN {}; trying again", terminal::with_causes(&error));
        }
        Err(error) => return Err(error.into()),
    }
    Ok(Cluster::connect(config).await?)
}

/// A client for `--bootstrap-server` or `--bootstrap-controller` with the properties of
/// `--command-config`.
pub(super) async fn admin(args: &Arguments) -> Result<Admin, Stop> {
    let (key, address) = match (
        args.get("bootstrap-server")?,
        args.get("bootstrap-controller")?,
    ) {
        (Some(_), Some(_)) => {
            let message = "You cannot specify both --bootstrap-controller and --bootstrap-server.";
            return Err(Stop::failed(message));
        }
        (Some(address), None) => ("bootstrap.servers", address),
        (None, Some(address)) => ("bootstrap.controllers", address),
        (None, None) => {
            return Err(Stop::failed(
                "You must specify either --bootstrap-controller or --bootstrap-server.",
            ));
        }
    };

    let mut pairs = read_properties(args.get("command-config")?)?;
    pairs.remove("bootstrap.servers");
    pairs.remove("bootstrap.controllers");
    pairs.insert(key.to_owned(), address.to_owned());
    admin_of(pairs).await
}

/// `KEY=VALUE`; without a value it is empty.
pub(super) fn key_values<'a>(texts: impl Iterator<Item = &'a str>) -> Pairs {
    let pair = |text: &str| {
        let (key, value) = text.split_once('=').unwrap_or((text, ""));
        (key.to_owned(), value.to_owned())
    };
    texts.map(pair).collect_map()
}

/// Refuses bootstrap servers that are not HOST:PORT with commas, before anything else is tried.
pub(super) fn check_servers(args: &Arguments) -> Outcome {
    let servers = args.get("bootstrap-server")?.unwrap_or_default();
    if servers.trim().is_empty() {
        return Err(args.usage_error("Error while validating the bootstrap address\n"));
    }

    let has_port = |server: &str| {
        server
            .rsplit_once(':')
            .is_some_and(|(_, port)| port.bytes().all(|b| b.is_ascii_digit()) && !port.is_empty())
    };
    let servers = split(servers, ',');

    match !servers.is_empty() && servers.into_iter().all(has_port) {
        true => Ok(()),
        false => {
            Err(args.usage_error("Please provide valid host:port like host1:9091,host2:9092\n"))
        }
    }
}

/// A producer of the tool from properties. `id` is its client id unless they have one.
pub(super) async fn producer(mut pairs: Pairs, id: &str) -> Result<Producer, Stop> {
    pairs
        .entry("client.id".to_owned())
        .or_insert_with(|| id.to_owned());
    let mut config = default_config(id);
    let mut own = producer::Config::default();
    apply(pairs, |properties| {
        properties.apply_to_producer(&mut config, &mut own)
    })?;
    Ok(Producer::new(&connect(config).await?, own))
}

pub(super) async fn admin_at(address: &str, mut pairs: Pairs) -> Result<Admin, Stop> {
    pairs.insert("bootstrap.servers".to_owned(), address.to_owned());
    admin_of(pairs).await
}

async fn admin_of(pairs: Pairs) -> Result<Admin, Stop> {
    let mut config = default_config("mainstem-tools");
    apply(pairs, |properties| properties.apply(&mut config))?;
    Ok(Admin::new(&connect(config).await?))
}

/// Returns a random group id with this prefix.
pub(super) fn random_group_id(prefix: &str) -> String {
    format!("{prefix}-{}", uuid::Uuid::new_v4().as_u128() % 100_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_settings_are_ignored_unless_they_secure_the_connection() {
        for (key, is_accepted) in [
            ("colour", true),
            ("security.inter.broker.protocol", true),
            ("ssl.client.auth", true),
            ("producer.ssl.truststore.location", true),
            ("ssl.truststore.locaton", false),
            ("security.protocl", false),
        ] {
            let pairs = key_values(["bootstrap.servers=a:1", key].into_iter());
            let result = apply(pairs, |properties| {
                properties.apply(&mut Config::new(Vec::new()))
            });
            assert_eq!(result.is_ok(), is_accepted, "{key}: {result:?}");
        }
    }
}
