//! `mainstem quota`: limits for users, client ids and addresses.
use crate::{
    cluster::ClusterArguments,
    failure::{Exit, Failure},
    output::{self, Column, OutputArguments, Row},
    text::key_value,
};
use base::CollectOrdered;
use clap::{Args, Subcommand, builder::PossibleValuesParser};
use client::{
    Admin,
    admin::{QuotaEntity, QuotaEntityType, QuotaFilter, QuotaMatch},
};
use serde::Serialize;
use std::{collections::BTreeMap, net::IpAddr};

const KEYS: [&str; 5] = [
    "producer_byte_rate",
    "consumer_byte_rate",
    "request_percentage",
    "controller_mutation_rate",
    "connection_creation_rate",
];
/// Stands for the default in lists, as in Kafka's tools.
const DEFAULT: &str = "<default>";

/// Limit what users, client ids and addresses take of each broker.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem quota set --user shop producer_byte_rate=1048576
  mainstem quota list")]
pub(crate) enum Command {
    /// Set quotas.
    ///
    /// Users and client ids can have `producer_byte_rate`, `consumer_byte_rate`,
    /// `request_percentage` and `controller_mutation_rate`. Addresses can have
    /// `connection_creation_rate`. Rates are per second.
    #[command(before_help = "Examples:
  mainstem quota set --user shop producer_byte_rate=1048576
  mainstem quota set --default-user request_percentage=50
  mainstem quota set --ip 10.0.0.7 connection_creation_rate=10")]
    Set(Set),
    /// Remove quotas.
    #[command(before_help = "Examples:
  mainstem quota unset --user shop producer_byte_rate")]
    Unset(Unset),
    /// List quotas.
    #[command(before_help = "Examples:
  mainstem quota list
  mainstem quota list --user shop -o json")]
    List(List),
}

#[derive(Debug, Args)]
struct Entity {
    /// Name of a user.
    #[arg(long, value_name = "NAME", conflicts_with = "default_user")]
    user: Option<String>,
    /// Each user that has no quota of its own.
    #[arg(long)]
    default_user: bool,
    /// A `client.id`. With a user, it means that user's clients with this id.
    #[arg(long, value_name = "ID", conflicts_with = "default_client")]
    client: Option<String>,
    /// Each client id that has no quota of its own.
    #[arg(long)]
    default_client: bool,
    /// An IP address.
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["default_ip", "user", "default_user", "client", "default_client"])]
    ip: Option<IpAddr>,
    /// Each address that has no quota of its own.
    #[arg(long, conflicts_with_all = ["user", "default_user", "client", "default_client"])]
    default_ip: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Set {
    /// Quota and its limit.
    #[arg(required = true, value_name = "KEY=NUMBER", value_parser = quota)]
    quotas: Vec<(String, f64)>,
    #[command(flatten)]
    entity: Entity,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Unset {
    /// Quota to remove.
    #[arg(required = true, value_name = "KEY", value_parser = PossibleValuesParser::new(KEYS))]
    keys: Vec<String>,
    #[command(flatten)]
    entity: Entity,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    entity: Entity,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

fn quota(text: &str) -> Result<(String, f64), String> {
    let (key, value) = key_value(text)?;
    if !KEYS.contains(&key.as_str()) {
        return Err(format!("the quotas are {}", KEYS.join(", ")));
    }
    let limit = value
        .parse()
        .ok()
        .filter(|limit: &f64| limit.is_finite() && *limit > 0.0);
    Ok((
        key,
        limit.ok_or("expected a number above 0, without a unit")?,
    ))
}

impl Entity {
    fn parts(&self) -> QuotaEntity {
        // Quotas name a user without the type of its principal.
        let user = self
            .user
            .as_ref()
            .map(|name| name.strip_prefix("User:").unwrap_or(name).to_owned());
        let parts = [
            (QuotaEntityType::User, user, self.default_user),
            (
                QuotaEntityType::ClientId,
                self.client.clone(),
                self.default_client,
            ),
            (
                QuotaEntityType::Ip,
                self.ip.map(|address| address.to_string()),
                self.default_ip,
            ),
        ];

        let named = parts
            .into_iter()
            .filter(|(_, name, is_default)| name.is_some() || *is_default);
        QuotaEntity(named.map(|(kind, name, _)| (kind, name)).collect_map())
    }

    fn required(&self) -> Result<QuotaEntity, Failure> {
        Some(self.parts())
            .filter(|entity| !entity.0.is_empty())
            .ok_or_else(|| {
                Failure::new(Exit::Usage, "nobody is named")
                    .next_step("add --user, --client, --ip or one of their defaults")
            })
    }

    fn filter(&self) -> QuotaFilter {
        let matches = self
            .parts()
            .0
            .into_iter()
            .map(|(kind, name)| (kind, name.map_or(QuotaMatch::Default, QuotaMatch::Exact)));
        QuotaFilter {
            matches: matches.collect_map(),
            strict: false,
        }
    }
}

#[derive(Debug, Serialize)]
struct QuotaRow {
    user: Option<String>,
    client_id: Option<String>,
    ip: Option<String>,
    key: String,
    limit: f64,
}

impl Row for QuotaRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("USER", |q| output::or_dash(q.user.as_ref())),
        Column::text("CLIENT-ID", |q| output::or_dash(q.client_id.as_ref())),
        Column::text("IP", |q| output::or_dash(q.ip.as_ref())),
        Column::text("QUOTA", |q| q.key.clone()),
        Column::number("LIMIT", |q| q.limit.to_string()),
    ];

    fn name(&self) -> String {
        self.key.clone()
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Set(Set {
            quotas,
            entity,
            cluster,
        }) => {
            let changes = quotas
                .into_iter()
                .map(|(key, limit)| (key, Some(limit)))
                .collect_map();
            let entity = entity.required()?;
            alter(&cluster.connect_to_change().await?, entity, changes).await
        }
        Command::Unset(arguments) => unset(arguments).await,
        Command::List(arguments) => list(arguments).await,
    }
}

async fn alter(
    admin: &Admin,
    entity: QuotaEntity,
    changes: BTreeMap<String, Option<f64>>,
) -> Result<(), Failure> {
    admin
        .alter_quotas(&[(entity.clone(), changes.clone())].into(), false)
        .await
        .only()?;
    changes.iter().try_for_each(|(key, limit)| match limit {
        Some(limit) => output::say(&format!("set {key}={limit} for {entity}")),
        None => output::say(&format!("removed {key} of {entity}")),
    })
}

async fn unset(arguments: Unset) -> Result<(), Failure> {
    let entity = arguments.entity.required()?;
    let admin = arguments.cluster.connect_to_change().await?;
    let present = admin
        .describe_quotas(&arguments.entity.filter())
        .await?
        .remove(&entity)
        .unwrap_or_default();

    if let Some(key) = arguments
        .keys
        .iter()
        .find(|key| !present.contains_key(*key))
    {
        return Err(
            Failure::new(Exit::NotFound, format!("{entity} has no {key}"))
                .next_step("`mainstem quota list` shows the existing quotas"),
        );
    }

    alter(
        &admin,
        entity,
        arguments
            .keys
            .into_iter()
            .map(|key| (key, None))
            .collect_map(),
    )
    .await
}

async fn list(arguments: List) -> Result<(), Failure> {
    let admin = Admin::new(&arguments.cluster.connect().await?);
    let mut rows = Vec::new();
    for (entity, quotas) in admin.describe_quotas(&arguments.entity.filter()).await? {
        let name = |kind| {
            entity
                .0
                .get(&kind)
                .map(|name| name.as_deref().unwrap_or(DEFAULT).to_owned())
        };
        rows.extend(quotas.into_iter().map(|(key, limit)| QuotaRow {
            user: name(QuotaEntityType::User),
            client_id: name(QuotaEntityType::ClientId),
            ip: name(QuotaEntityType::Ip),
            key,
            limit,
        }));
    }
    output::list(arguments.output.format, &rows)
}
