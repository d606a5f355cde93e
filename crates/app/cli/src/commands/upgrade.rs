//! `mainstem upgrade`: shows whether a rollback to the previous release is possible, or gives that up.
use super::platform::PlatformArguments;
use crate::{
    cluster::ClusterArguments,
    confirm,
    failure::{Exit, Failure},
    output::{self, Column, Document, Grid, OutputArguments, Row, Section},
};
use base::NodeId;
use clap::{Args, Subcommand};
use client::{
    Admin, Cluster,
    admin::{DescribeConfigsOptions, FeatureUpdate, Resource, UpgradeType},
    release::BrokerRelease,
};
use inspect::health::{self, NewFormats, Part};
use protocol::{
    problems::BROKER_PROBLEMS,
    release::{OWN_LEVEL, PREVIOUS_RELEASE, UpgradeState},
};
use serde::Serialize;
use std::collections::BTreeMap;

/// Show whether an upgrade can be rolled back, or confirm it.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem upgrade status
  mainstem upgrade confirm")]
pub(crate) enum Command {
    /// Show whether a rollback to the previous release is possible.
    ///
    /// It also shows whether each SQL server and Connect worker may store the formats of this
    /// release. With ACLs, it needs Describe and DescribeConfigs on the cluster.
    #[command(before_help = "Examples:
  mainstem upgrade status
  mainstem upgrade status --sql https://sql:8088 -o json")]
    Status(Box<Status>),
    /// Allow the stored formats of this release. No rollback is possible afterwards.
    ///
    /// Upgrade all processes first, also those of a standby site. The cluster then refuses brokers
    /// of the previous release.
    #[command(before_help = "Examples:
  mainstem upgrade confirm")]
    Confirm(Confirm),
}

#[derive(Debug, Args)]
pub(crate) struct Status {
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
    #[command(flatten)]
    platform: PlatformArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Confirm {
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Serialize)]
struct Report {
    /// `unconfirmed`, `confirmed` or `new`. None if the brokers keep no confirmation.
    state: Option<&'static str>,
    previous_release: &'static str,
    can_go_back: bool,
    /// The running brokers that have an earlier release, or are Apache Kafka's.
    earlier_brokers: Vec<i32>,
    new_formats: Vec<NewFormats>,
}

impl Document for Report {
    fn name(&self) -> String {
        self.state.unwrap_or_default().to_owned()
    }

    fn sections(&self) -> Vec<Section> {
        let (state, rollback) = match self.state.and_then(UpgradeState::parse) {
            Some(UpgradeState::Unconfirmed) => {
                ("not confirmed", format!("possible, to {PREVIOUS_RELEASE}"))
            }
            Some(UpgradeState::Confirmed) => (
                "confirmed",
                "only with a backup from before the confirmation".to_owned(),
            ),
            Some(UpgradeState::NewCluster) => (
                "none; this release has created the cluster",
                "not possible".to_owned(),
            ),
            None => (
                "unknown; these brokers keep no confirmation",
                "not guaranteed; SQL and Connect allow new formats once all their servers are upgraded".to_owned(),
            ),
        };

        let mut fields = vec![("upgrade", state.to_owned())];
        if !self.earlier_brokers.is_empty() {
            fields.push(("earlier brokers", output::joined(&self.earlier_brokers)));
        }
        fields.push(("rollback", rollback));

        let mut sections = vec![Section::Fields(fields)];
        if !self.new_formats.is_empty() {
            sections.push(Section::Grid(Grid::of(&self.new_formats)));
        }
        sections
    }
}

impl Row for NewFormats {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("SERVER", |it| it.server.clone()),
        Column::text("NEW FORMATS", |it| match it.is_allowed {
            Some(true) => "allowed".to_owned(),
            Some(false) => "refused".to_owned(),
            None => "unknown".to_owned(),
        }),
        Column::text("REASON", |it| it.reason.clone().unwrap_or_default()),
    ];

    fn name(&self) -> String {
        self.server.clone()
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Status(arguments) => Box::pin(status(&arguments)).await,
        Command::Confirm(arguments) => Box::pin(confirm(&arguments)).await,
    }
}

async fn status(arguments: &Status) -> Result<(), Failure> {
    let cluster = arguments.cluster.connect().await?;
    let brokers = running_brokers(&cluster).await?;
    let state = BrokerRelease::common_state(brokers.values().copied());

    let parts = [Part::Queries, Part::Connectors];
    let platform = arguments
        .platform
        .find_each(&cluster, &arguments.cluster, &parts)
        .await?;

    let report = Report {
        state: state.map(UpgradeState::name),
        previous_release: PREVIOUS_RELEASE,
        can_go_back: state == Some(UpgradeState::Unconfirmed),
        earlier_brokers: earlier_brokers(&brokers).map(|id| id.0).collect(),
        new_formats: Box::pin(health::new_formats(&platform)).await?,
    };
    output::describe(arguments.output.format, &report)
}

async fn confirm(arguments: &Confirm) -> Result<(), Failure> {
    let cluster = arguments.cluster.connect().await?;
    let brokers = running_brokers(&cluster).await?;
    if let Some(id) = earlier_brokers(&brokers).next() {
        let what = format!("broker {id} does not have this release");
        return Err(Failure::new(Exit::Other, what).next_step("upgrade it first"));
    }
    match BrokerRelease::common_state(brokers.values().copied()) {
        Some(UpgradeState::Confirmed) => return output::say("the upgrade is confirmed already"),
        Some(UpgradeState::NewCluster) => {
            return output::say(
                "this release has created the cluster, so it needs no confirmation",
            );
        }
        Some(UpgradeState::Unconfirmed) | None => {}
    }
    check_standbys(&cluster, &brokers).await?;

    let question = format!(
        "No rollback to {PREVIOUS_RELEASE} is possible afterwards. All brokers, SQL servers and \
         Connect workers must be upgraded, also those of a standby. Confirm the upgrade?"
    );
    if confirm::is_typed() && !confirm::is_confirmed(&question) {
        return Err(Failure::new(Exit::Other, "the upgrade was not confirmed"));
    }

    let update = FeatureUpdate {
        feature: metadata::release::MARK.to_owned(),
        version_level: OWN_LEVEL,
        upgrade_type: UpgradeType::Upgrade,
    };
    let admin = arguments.cluster.connect_to_change().await?;
    admin.update_features(&[update], false).await.only()?;
    output::say(&format!(
        "confirmed the upgrade; a rollback to {PREVIOUS_RELEASE} is no longer possible"
    ))
}

/// Refuses while a standby has an earlier release, because it could not read the next restore point.
async fn check_standbys(cluster: &Cluster, brokers: &Brokers) -> Result<(), Failure> {
    let admin = Admin::new(cluster);
    let options = DescribeConfigsOptions {
        names: Some(vec![BROKER_PROBLEMS.to_owned()]),
        ..DescribeConfigsOptions::default()
    };

    for id in brokers.keys() {
        let resource = [Resource::Broker(id.to_string())];
        let entries = admin.describe_configs(&resource, &options).await.only()?;
        let reports = entries.iter().filter_map(|entry| entry.value.as_deref());
        if let Some((site, node)) = reports.flat_map(str::lines).find_map(earlier_standby) {
            let what = format!("node {node} of the site `{site}` does not have this release");
            return Err(Failure::new(Exit::Other, what)
                .next_step("upgrade it first, and wait until `mainstem doctor` shows that"));
        }
    }
    Ok(())
}

/// Returns the site and the node, if a broker's problem is that this node has an earlier release.
fn earlier_standby(problem: &str) -> Option<(&str, &str)> {
    let (site, rest) = problem.strip_prefix("standby unfit ")?.split_once(' ')?;
    let (node, why) = rest.split_once(' ')?;
    why.starts_with("runs Mainstem ").then_some((site, node))
}

/// What each broker that can be reached runs.
type Brokers = BTreeMap<NodeId, BrokerRelease>;

async fn running_brokers(cluster: &Cluster) -> Result<Brokers, Failure> {
    let registered = inspect::all_brokers(&Admin::new(cluster)).await?.brokers;

    let mut brokers = Brokers::new();
    for broker in registered.iter().filter(|broker| !broker.fenced) {
        if let Some(release) = BrokerRelease::of(cluster, broker.id).await? {
            brokers.insert(broker.id, release);
        }
    }
    Ok(brokers)
}

fn earlier_brokers(brokers: &Brokers) -> impl Iterator<Item = NodeId> {
    brokers
        .iter()
        .filter(|(_, release)| !matches!(release, BrokerRelease::Current(_)))
        .map(|(id, _)| *id)
}
