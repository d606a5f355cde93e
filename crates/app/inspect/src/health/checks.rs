//! The checks of a platform, and the requests of each.
use super::{
    CheckError, Origin, Part, Problem, Server, connectors, members, mirrors, queries, registry,
    results::{CheckState, Observation, Outcome},
    server::{json_of, message_of},
    server_groups,
};
use crate::counts::Counter;
use crate::doctor::{
    Area, ClusterState, REBALANCE_TIME, SINK_PREFIX, SQL_PREFIX, Severity, diagnose_area, gaps,
};
use base::CollectOrdered;
use client::{
    Admin, Cluster, Error,
    admin::{GroupFilter, GroupListing},
};
use jiff::Timestamp;
use std::time::Duration;
use tokio::{
    sync::{Mutex, OnceCell},
    time::timeout,
};
use transport::http::StatusCode;

/// How long the check of a server waits for facts from Kafka.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// A cluster with the servers around it, as one user reaches them.
#[derive(Clone, Debug)]
pub struct Platform {
    pub(super) cluster: Cluster,
    pub(super) servers: Vec<Server>,
    parts: Vec<Part>,
    describe: fn(&Error) -> String,
}

impl Platform {
    /// `describe` words the error of a broker that cannot be reached.
    pub fn new(cluster: Cluster, servers: Vec<Server>, describe: fn(&Error) -> String) -> Self {
        Self {
            cluster,
            servers,
            parts: Part::ALL.to_vec(),
            describe,
        }
    }

    /// Leaves out the checks of all other parts.
    #[must_use]
    pub fn only(self, parts: &[Part]) -> Self {
        Self {
            parts: parts.to_vec(),
            ..self
        }
    }

    pub(super) fn checks(&self) -> Vec<Check> {
        let mut checks = Vec::from(Area::ALL.map(Check::Cluster));
        checks.extend(self.servers.iter().cloned().map(Check::Server));
        for part in [Part::Connectors, Part::Queries, Part::Registry] {
            if !self.servers.iter().any(|server| server.part == part) {
                checks.push(Check::MissingAddress(part));
            }
        }
        checks.push(Check::Mirrors);
        checks.retain(|check| self.parts.contains(&check.initial_state().part));
        checks
    }

    /// Whether this is a SQL server that has never been used. A request would start it, and create its topics.
    pub(super) async fn is_dormant(&self, server: &Server) -> Result<bool, Error> {
        Ok((server.part, server.origin) == (Part::Queries, Origin::Dev)
            && !self
                .cluster
                .all_topics()
                .await?
                .iter()
                .any(|topic| topic.name.starts_with(SQL_PREFIX)))
    }
}

/// What the checks keep from one run to the next.
#[derive(Debug, Default)]
pub(super) struct Cache {
    quorum_client: OnceCell<Cluster>,
    counter: Mutex<Counter>,
}

pub(super) enum Check {
    Cluster(Area),
    Server(Server),
    /// Whether the cluster shows signs of a part whose servers nobody has named.
    MissingAddress(Part),
    Mirrors,
}

impl Check {
    pub(super) fn initial_state(&self) -> CheckState {
        match self {
            Self::Cluster(area) => {
                let subject = match area {
                    Area::Brokers => "the cluster",
                    Area::Quorum => "metadata quorum",
                    Area::Partitions => "partitions and disks",
                    Area::Activity => "groups and transactions",
                    Area::Rebalances => {
                        return CheckState::new(Part::Groups, "rebalances".to_owned(), false)
                            .with_wait(REBALANCE_TIME);
                    }
                };
                CheckState::new(part_of(*area), subject.to_owned(), true)
            }
            Self::Server(server) => CheckState::new(server.part, server.subject(), true),
            Self::MissingAddress(part) => CheckState::new(*part, part.name().to_owned(), false),
            Self::Mirrors => CheckState::new(Part::Mirrors, "mirrors".to_owned(), false),
        }
    }

    pub(super) async fn run(&self, platform: &Platform, cache: &Cache) -> Outcome {
        let mut cluster = &platform.cluster;
        match self {
            Self::Cluster(area) => {
                if *area == Area::Quorum {
                    cluster = cache
                        .quorum_client
                        .get_or_try_init(|| Box::pin(second_client(&platform.cluster)))
                        .await?;
                }
                Box::pin(check_area(cluster, *area, cache, platform.describe)).await
            }
            Self::Server(server) => {
                let mut observation = match server.part {
                    _ if platform.is_dormant(server).await? => Observation::default(),
                    Part::Connectors => Box::pin(check_connect(server, platform)).await?,
                    Part::Queries => check_sql(server).await?,
                    _ => check_registry(server).await?.into(),
                };
                observation
                    .problems
                    .iter_mut()
                    .for_each(|problem| problem.server = Some(server.name.clone()));
                Ok(Some(observation))
            }
            Self::MissingAddress(part) => {
                let groups = Admin::new(cluster)
                    .list_groups(&GroupFilter::default())
                    .await?
                    .found;
                Ok(groups
                    .iter()
                    .find_map(|group| missing_address(*part, group))
                    .map(|it| vec![it].into()))
            }
            Self::Mirrors => Box::pin(mirrors::check(cluster)).await,
        }
    }
}

fn part_of(area: Area) -> Part {
    match area {
        Area::Brokers | Area::Quorum | Area::Partitions => Part::Brokers,
        Area::Activity | Area::Rebalances => Part::Groups,
    }
}

/// A broker without a controller holds DescribeQuorum, and with it all later requests of that connection.
async fn second_client(cluster: &Cluster) -> Result<Cluster, Error> {
    let mut config = cluster.config().clone();
    config.bootstrap.extend(
        cluster
            .metadata()
            .brokers
            .values()
            .map(|broker| broker.address.clone()),
    );
    Cluster::connect(config).await
}

async fn check_area(
    cluster: &Cluster,
    area: Area,
    cache: &Cache,
    describe: fn(&Error) -> String,
) -> Outcome {
    let state = match ClusterState::fetch_areas(cluster, &[area], &cache.counter).await {
        Err(error) if area == Area::Brokers => {
            return Err(CheckError::Unreachable(describe(&error)));
        }
        state => state?,
    };
    let problem = |finding| Problem::of(part_of(area), finding);
    let mut problems = Vec::from_iter(
        diagnose_area(&state, area, describe)
            .into_iter()
            .map(problem),
    );
    problems.extend(gaps(&state).into_iter().map(problem).map(Problem::unknown));

    // That check waits on purpose, so it must not count as overdue.
    let is_absent = area == Area::Rebalances && problems.is_empty();
    Ok((!is_absent).then(|| Observation {
        problems,
        counts: state.counts(area),
        ..Observation::default()
    }))
}

async fn check_connect(server: &Server, platform: &Platform) -> Result<Observation, CheckError> {
    let health = server.get("/health").await?;
    if health.status.is_server_error() {
        return Ok(vec![not_ready(server, &message_of(&health))].into());
    }

    let mut listed = server.get("/connectors?expand=status").await?;
    // An outage of the Java worker must not hide the state of the other connectors.
    let outage = listed.status.is_server_error().then(|| message_of(&listed));
    let outage = outage.filter(|message| message.contains("The Java worker"));
    if outage.is_some() {
        listed = server.get("/connectors?expand=status&java=false").await?;
    }

    let listed = json_of(&listed)?;
    let listed = listed
        .as_object()
        .ok_or_else(|| CheckError::Failed("its response has no statuses".to_owned()))?;
    let statuses = Vec::from_iter(listed.values().map(|connector| &connector["status"]));
    let remote = statuses
        .iter()
        .flat_map(|status| connectors::tasks(status))
        .filter(|task| connectors::runs_elsewhere(task));
    let mut workers = Vec::from_iter(remote.filter_map(|task| task["worker_id"].as_str()));
    let mut groups = Vec::new();

    if !workers.is_empty() {
        groups = timeout(LOOKUP_TIMEOUT, server_groups(&platform.cluster))
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or_default();
    }

    let now_ms = Timestamp::now().as_millisecond();
    let mut problems = Vec::from_iter(
        statuses
            .iter()
            .flat_map(|status| connectors::problems(status, &groups, now_ms)),
    );

    if let Some(message) = outage {
        let what = format!("cannot list its Java connectors: {message}");
        let next_step = "see the log of the Java worker";
        problems.push(Problem::new(
            Part::Connectors,
            Severity::Broken,
            &server.subject(),
            &what,
            next_step,
        ));
    }

    workers.retain(|worker| {
        !platform
            .servers
            .iter()
            .any(|it| it.name.split('/').nth(2) == Some(*worker))
    });

    if !workers.is_empty() {
        let what = "has tasks on other workers, whose skipped records and warnings are not checked";
        let next_step = "see the metrics of those workers, or run `mainstem doctor` with `--connect URL` for each";
        problems.push(Problem::new(
            Part::Connectors,
            Severity::Note,
            &server.subject(),
            what,
            next_step,
        ));
    }

    let owners = statuses
        .iter()
        .filter_map(|status| status["connector"]["worker_id"].as_str());
    Ok(Observation {
        cluster_ids: owners.map(str::to_owned).collect_set(),
        ..problems.into()
    })
}

async fn check_sql(server: &Server) -> Result<Observation, CheckError> {
    let health = server.get("/healthcheck").await?;
    if let Some(reason) =
        queries::server_fault(&serde_json::from_slice(&health.body).unwrap_or_default())
    {
        return Ok(vec![not_ready(server, reason)].into());
    }

    let now_ms = Timestamp::now().as_millisecond();
    let problems = Vec::from_iter(
        server
            .queries()
            .await?
            .iter()
            .flat_map(|query| queries::problems(query, now_ms)),
    );

    let mut observation = Observation::from(problems);
    if !observation.problems.is_empty()
        && let Ok(info) = server.get("/info").await.and_then(|it| json_of(&it))
    {
        observation.cluster_ids.extend(
            info["KsqlServerInfo"]["ksqlServiceId"]
                .as_str()
                .map(str::to_owned),
        );
    }
    Ok(observation)
}

async fn check_registry(server: &Server) -> Result<Vec<Problem>, CheckError> {
    let ready = server.get("/readyz").await?;
    if ready.status.is_server_error() {
        return Ok(vec![not_ready(server, &message_of(&ready))]);
    }

    if ready.status != StatusCode::OK {
        // Other registries have neither this probe nor the metrics.
        return json_of(&server.get("/subjects?limit=1").await?).map(|_| Vec::new());
    }

    let metrics = server.get("/metrics").await?;
    if metrics.status != StatusCode::OK {
        json_of(&metrics)?;
    }

    Ok(registry::problems(
        &server.subject(),
        server.origin,
        &metrics.text(),
    ))
}

fn not_ready(server: &Server, reason: &str) -> Problem {
    let next_step = match server.part {
        Part::Registry => {
            "check that it can reach the brokers; if its topic was deleted, restart it, and import the schemas with their ids from a backup"
        }
        _ => "check that it can reach the brokers and that its topics exist; its log has details",
    };
    Problem::new(
        server.part,
        Severity::Broken,
        &server.subject(),
        &format!("is not ready: {reason}"),
        next_step,
    )
}

fn missing_address(part: Part, group: &GroupListing) -> Option<Problem> {
    let id = &group.group_id;
    let is_of_servers = members::part_of(group) == Some(part);
    let option = match part {
        Part::Connectors if is_of_servers || id.starts_with(SINK_PREFIX) => "--connect",
        Part::Queries if id.starts_with(SQL_PREFIX) => "--sql",
        Part::Registry if is_of_servers => "--registry",
        _ => return None,
    };
    let what =
        format!("cannot be checked: the group `{id}` belongs to a server whose address is unknown");
    let next_step = format!("name the server with `{option} URL`");
    Some(Problem::new(part, Severity::Note, part.name(), &what, &next_step).unknown())
}
