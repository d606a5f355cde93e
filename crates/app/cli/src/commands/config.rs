use crate::{
    cluster::{self, ClusterArguments},
    completion,
    failure::{Exit, Failure},
    output::{self, Column, OutputArguments, Row, or_dash},
    resource::ResourceType,
    text::key_value,
};
use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCompleter;
use client::{
    Admin, Error, ErrorCode,
    admin::{ConfigChange, ConfigSource, DescribeConfigsOptions, Resource},
};
use serde::Serialize;

/// Show and change the settings of topics, brokers, groups and client metrics.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem config describe topic orders
  mainstem config set topic orders retention.ms=86400000 cleanup.policy=compact
  mainstem config unset topic orders retention.ms
  mainstem config describe broker 1 --all")]
pub(crate) enum Command {
    /// Show the settings that differ from their default.
    #[command(before_help = "Examples:
  mainstem config describe topic orders
  mainstem config describe broker 1 --all
  mainstem config describe broker               # defaults of all brokers
  mainstem config describe topic orders -o json")]
    Describe(Describe),
    /// Change settings of a running cluster.
    #[command(before_help = "Examples:
  mainstem config set topic orders retention.ms=86400000
  mainstem config set broker 1 log.cleaner.threads=2
  mainstem config set group billing consumer.session.timeout.ms=60000
  mainstem config set client-metrics all metrics= interval.ms=60000")]
    Set(Set),
    /// Remove settings, so that their defaults apply again.
    #[command(before_help = "Examples:
  mainstem config unset topic orders retention.ms segment.bytes")]
    Unset(Unset),
}

#[derive(Debug, Args)]
pub(crate) struct Describe {
    /// What the settings belong to.
    #[arg(value_enum)]
    kind: ResourceType,
    /// Name of the topic or group, or id of the broker. Without an id, the command shows the
    /// defaults of all brokers.
    #[arg(add = ArgValueCompleter::new(completion::with_settings))]
    name: Option<String>,
    /// Also show settings that have their default value.
    #[arg(short, long)]
    all: bool,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Set {
    /// What the settings belong to.
    #[arg(value_enum)]
    kind: ResourceType,
    /// Name of the topic or group, or id of the broker, and then the settings. Without an id, the
    /// command changes the defaults of all brokers.
    #[arg(required = true, value_name = "NAME|KEY=VALUE", add = ArgValueCompleter::new(completion::with_settings))]
    words: Vec<String>,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Unset {
    /// What the settings belong to.
    #[arg(value_enum)]
    kind: ResourceType,
    /// Name of the topic or group, or id of the broker. `default` stands for the defaults of all
    /// brokers.
    #[arg(add = ArgValueCompleter::new(completion::with_settings))]
    name: String,
    /// Settings to remove.
    #[arg(required = true, value_name = "KEY", add = ArgValueCompleter::new(completion::setting_keys))]
    keys: Vec<String>,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Serialize)]
struct Setting {
    name: String,
    value: Option<String>,
    source: &'static str,
    read_only: bool,
    sensitive: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    documentation: Option<String>,
}

impl Row for Setting {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("NAME", |s| s.name.clone()),
        Column::text("VALUE", |s| {
            if s.sensitive {
                "(hidden)".to_owned()
            } else {
                or_dash(s.value.as_ref())
            }
        }),
        Column::text("SOURCE", |s| s.source.to_owned()),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Describe(arguments) => describe(arguments).await,
        Command::Set(arguments) => set(arguments).await,
        Command::Unset(arguments) => unset(arguments).await,
    }
}

async fn admin(arguments: &ClusterArguments) -> Result<Admin, Failure> {
    let cluster = arguments.connect().await?;
    cluster::reach_brokers(&cluster).await?;
    Ok(Admin::new(&cluster))
}

async fn describe(arguments: Describe) -> Result<(), Failure> {
    let resource = arguments.kind.named(arguments.name.as_deref())?;
    let entries = admin(&arguments.cluster)
        .await?
        .describe_configs(
            std::slice::from_ref(&resource),
            &DescribeConfigsOptions::default(),
        )
        .await
        .only();

    let entries = entries.map_err(|error| with_missing_topic(error, &resource))?;
    let shown = entries
        .into_iter()
        .filter(|entry| arguments.all || entry.source != ConfigSource::Default);
    let rows: Vec<Setting> = shown
        .map(|entry| Setting {
            name: entry.name,
            value: entry.value.filter(|_| !entry.sensitive),
            source: source_name(entry.source),
            read_only: entry.read_only,
            sensitive: entry.sensitive,
            documentation: entry.documentation,
        })
        .collect();
    output::list(arguments.output.format, &rows)
}

async fn set(arguments: Set) -> Result<(), Failure> {
    let (name, settings) = split(&arguments.words)?;
    let resource = arguments.kind.named(name)?;
    let keys: Vec<&str> = settings.iter().map(|(key, _)| key.as_str()).collect();
    arguments.kind.check_keys(&keys)?;

    let changes: Vec<ConfigChange> = with_numbers(&settings)
        .into_iter()
        .map(|(key, value)| ConfigChange::Set(key, value))
        .collect();
    let altered = arguments
        .cluster
        .connect_to_change()
        .await?
        .alter_configs(&[(resource.clone(), changes)], false)
        .await
        .only();
    altered.map_err(|error| with_missing_topic(error, &resource))?;
    output::say(&format!(
        "set {} of {}",
        keys.join(", "),
        subject(&resource)
    ))
}

async fn unset(arguments: Unset) -> Result<(), Failure> {
    let name = Some(arguments.name.as_str())
        .filter(|name| arguments.kind != ResourceType::Broker || *name != "default");
    let resource = arguments.kind.named(name)?;
    let keys: Vec<&str> = arguments.keys.iter().map(String::as_str).collect();
    arguments.kind.check_keys(&keys)?;

    let admin = arguments.cluster.connect_to_change().await?;
    check_known(&admin, arguments.kind, &resource, &arguments.keys).await?;
    let changes: Vec<ConfigChange> = arguments
        .keys
        .iter()
        .cloned()
        .map(ConfigChange::Delete)
        .collect();
    let altered = admin
        .alter_configs(&[(resource.clone(), changes)], false)
        .await
        .only();
    altered.map_err(|error| with_missing_topic(error, &resource))?;
    output::say(&format!(
        "unset {} of {}",
        keys.join(", "),
        subject(&resource)
    ))
}

/// Fails if neither this program nor the broker knows a key. Brokers do not report that: they
/// accept the removal of any key.
async fn check_known(
    admin: &Admin,
    kind: ResourceType,
    resource: &Resource,
    keys: &[String],
) -> Result<(), Failure> {
    let unknown: Vec<&String> = keys
        .iter()
        .filter(|key| config::lookup(kind.scope(), key.as_str()).is_err())
        .collect();
    if unknown.is_empty() {
        return Ok(());
    }

    let described = admin
        .describe_configs(
            std::slice::from_ref(resource),
            &DescribeConfigsOptions::default(),
        )
        .await
        .only()
        .map_err(|error| with_missing_topic(error, resource))?;

    match unknown
        .iter()
        .find(|key| !described.iter().any(|entry| entry.name == ***key))
    {
        Some(key) => Err(
            Failure::new(Exit::Usage, format!("unknown setting `{key}`"))
                .next_step("`mainstem config describe --all` lists the existing settings"),
        ),
        None => Ok(()),
    }
}

/// Replaces values such as `7d` and `1GiB` by the numbers that brokers take.
pub(super) fn with_numbers(settings: &[(String, String)]) -> Vec<(String, String)> {
    settings
        .iter()
        .map(|(key, value)| (key.clone(), inspect::units::expand(key, value)))
        .collect()
}

/// The name, if there is one, and the settings.
type NameAndSettings<'a> = (Option<&'a str>, Vec<(String, String)>);

/// Splits the words into a name and settings. A first word without `=` is the name.
fn split(words: &[String]) -> Result<NameAndSettings<'_>, Failure> {
    let (name, settings) = match words {
        [first, rest @ ..] if !first.contains('=') => (Some(first.as_str()), rest),
        all => (None, all),
    };
    let wrong =
        |word: &str, reason: String| Failure::new(Exit::Usage, format!("`{word}`: {reason}"));
    let settings = settings
        .iter()
        .map(|word| key_value(word).map_err(|reason| wrong(word, reason)));
    let settings: Vec<(String, String)> = settings.collect::<Result<_, _>>()?;
    if settings.is_empty() {
        return Err(Failure::new(Exit::Usage, "nothing to set")
            .next_step("add settings in the form KEY=VALUE"));
    }
    Ok((name, settings))
}

fn subject(resource: &Resource) -> String {
    match resource {
        Resource::Topic(name) => format!("topic `{name}`"),
        Resource::Group(name) => format!("group `{name}`"),
        Resource::ClientMetrics(name) => format!("client metrics `{name}`"),
        Resource::Broker(id) if id.is_empty() => "all brokers".to_owned(),
        Resource::Broker(id) | Resource::BrokerLogger(id) => format!("broker {id}"),
    }
}

/// Returns the usual error for a missing topic.
fn with_missing_topic(error: Error, resource: &Resource) -> Error {
    match (error.code(), resource) {
        (Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION), Resource::Topic(name)) => {
            Error::UnknownTopic(name.clone())
        }
        _ => error,
    }
}

pub(super) fn source_name(source: ConfigSource) -> &'static str {
    match source {
        ConfigSource::Topic => "topic",
        ConfigSource::DynamicBroker => "dynamic-broker",
        ConfigSource::DynamicDefaultBroker => "dynamic-default-broker",
        ConfigSource::StaticBroker => "static-broker",
        ConfigSource::Default => "default",
        ConfigSource::BrokerLogger => "broker-logger",
        ConfigSource::ClientMetrics => "client-metrics",
        ConfigSource::Group => "group",
        ConfigSource::Unknown => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_first_word_without_equals_is_a_name() {
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        for (line, expected) in [
            ("orders a=b", Some((Some("orders"), vec![pair("a", "b")]))),
            (
                "a=b c=d=e",
                Some((None, vec![pair("a", "b"), pair("c", "d=e")])),
            ),
            ("orders", None),
            ("orders payments a=b", None),
            ("orders =b", None),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(split(&words).ok(), expected, "{line}");
        }
    }

    #[test]
    fn what_has_settings_is_named() {
        for (kind, name, expected) in [
            (
                ResourceType::Topic,
                Some("t"),
                Some(Resource::Topic("t".to_owned())),
            ),
            (ResourceType::Topic, None, None),
            (
                ResourceType::Broker,
                Some("1"),
                Some(Resource::Broker("1".to_owned())),
            ),
            (
                ResourceType::Broker,
                None,
                Some(Resource::Broker(String::new())),
            ),
            (ResourceType::Broker, Some("one"), None),
            (
                ResourceType::Group,
                Some("g"),
                Some(Resource::Group("g".to_owned())),
            ),
            (ResourceType::Group, None, None),
        ] {
            assert_eq!(kind.named(name).ok(), expected, "{kind:?} {name:?}");
        }
    }

    #[test]
    fn a_typo_names_the_nearest_key() {
        for (kind, key, suggestion) in [
            (ResourceType::Topic, "retention.mss", Some("retention.ms")),
            (ResourceType::Topic, "retention.ms", None),
            (ResourceType::Topic, "zzz", None),
            (
                ResourceType::Broker,
                "log.retention.mss",
                Some("log.retention.ms"),
            ),
        ] {
            let checked = kind
                .check_keys(&[key])
                .map_err(|failure| format!("{failure:?}"));
            match suggestion {
                None => assert!(checked.is_ok(), "{key}"),
                Some(nearest) => assert!(checked.unwrap_err().contains(nearest), "{key}"),
            }
        }
    }
}
