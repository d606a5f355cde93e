//! DescribeConfigs (key 32, v1-v4): every setting of a resource, where its value comes from, what
//! it means.
//!
//! The broker also has some entries that are no settings, and that only those get who ask for them
//! by name: `mainstem doctor` learns from [`CLEANER_PROBLEMS`] what keeps logs from being
//! compacted, and from [`BROKER_PROBLEMS`] what else the broker knows to be wrong. Other brokers
//! ask about transactions with keys that begin with [`INQUIRY`], and make restore points with
//! [`BACKUP_REQUEST`].
//!
//! Versions: v1 synonyms; v3 type and documentation (KIP-524, KIP-569); v4 flexible. Errors, for
//! each resource: UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION, INVALID_REQUEST for a broker
//! that is not this one or a resource type that is unknown.
use super::*;
use crate::{
    api::{log_levels, progress_report, services::Services},
    backups::{BACKUP_REQUEST, CONFIRM_DELAY},
    cluster::features,
    context::{config_view, contact::Contact},
    coordinators::transactions::INQUIRY,
    partitions::cleaning::{Cleaning, Problem},
};
use ::metadata::ConfigResourceType;
use config::{Entry, Source};
use protocol::problems::{
    BROKER_PROBLEMS, BROKER_VERSION, BrokerProblem, CLEANER_PROBLEMS, LogProblem, OWN_CONTROLLERS,
};
use protocol::{
    DescribeConfigsRequest, DescribeConfigsResponse,
    describe_configs::{
        request::DescribeConfigsResource,
        response::{DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym},
    },
    progress::BROKER_PROGRESS,
    release::{BROKER_LEVEL, BROKER_STATE, OWN_LEVEL},
};
use std::{collections::HashSet, path::PathBuf};

/// A mirror copies all listed settings, and with this one it could not write its own copy.
const UNLISTED_SETTING: &str = copies::WRITER;

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::DescribeConfigs,
    versions: 1..=4,
    authorization: Authorization::ByRequest(&[
        permission!(DescribeConfigs on Topic),
        permission!(DescribeConfigs on Group),
        permission!(DescribeConfigs on Cluster),
        permission!(ClusterAction on Cluster),
        permission!(Describe on Topic),
        permission!(Describe on Group),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    if let [resource] = &request.resources[..]
        && resource
            .configuration_keys
            .iter()
            .flatten()
            .any(|key| key.starts_with(INQUIRY) || key.starts_with(BACKUP_REQUEST))
        && context
            .access()
            .has_on_cluster(permission!(ClusterAction on Cluster))
    {
        let results = vec![Box::pin(answer_inquiries(context, resource)).await];
        return DescribeConfigsResponse {
            results,
            ..Default::default()
        };
    }

    let results = request
        .resources
        .into_iter()
        .map(|resource| {
            let described = entries(context, &resource);
            let (code, message, entries) = match described {
                Ok(entries) => (ErrorCode::NONE, None, entries),
                Err((code, message)) => (code, Some(Text::from(message)), Vec::new()),
            };
            let keys: HashSet<&str> = resource
                .configuration_keys
                .iter()
                .flatten()
                .map(|key| &**key)
                .collect();
            let asked = |entry: &Entry| {
                keys.contains(&*entry.name) || (keys.is_empty() && entry.name != UNLISTED_SETTING)
            };
            let result = |entry: Entry| {
                to_result(
                    entry,
                    request.include_synonyms,
                    request.include_documentation,
                )
            };
            DescribeConfigsResult {
                error_code: code.0,
                error_message: message,
                resource_type: resource.resource_type,
                configs: entries.into_iter().filter(asked).map(result).collect(),
                resource_name: resource.resource_name,
            }
        })
        .collect();
    DescribeConfigsResponse {
        results,
        ..Default::default()
    }
}

async fn answer_inquiries(
    context: &RequestContext,
    resource: &DescribeConfigsResource,
) -> DescribeConfigsResult {
    let mut configs = Vec::new();
    for name in resource.configuration_keys.iter().flatten() {
        let value = match context
            .services()
            .backups
            .get()
            .filter(|_| name.starts_with(BACKUP_REQUEST))
        {
            Some(backups) => backups.answer(name).await.map(Text::from),
            None => context.services().transactions.answer_inquiry(name).await,
        };
        configs.push(DescribeConfigsResourceResult {
            name: name.clone(),
            value,
            ..Default::default()
        });

        // Each inquiry goes through all transactional ids of a shard.
        tokio::task::yield_now().await;
    }

    let resource_type = resource.resource_type;
    let resource_name = resource.resource_name.clone();
    DescribeConfigsResult {
        resource_type,
        resource_name,
        configs,
        ..Default::default()
    }
}

fn entries(
    context: &RequestContext,
    resource: &DescribeConfigsResource,
) -> Result<Vec<Entry>, (ErrorCode, String)> {
    let node = context.node();
    let name = &*resource.resource_name;
    match ConfigResourceType::from_wire(resource.resource_type) {
        Some(ConfigResourceType::Topic) => {
            ::metadata::controller::validate_topic_name(name)
                .map_err(|error| (error.code(), error.to_string()))?;
            let image = node.image();
            if image.topic_id(name).is_none() {
                let message = format!("topic `{name}` does not exist");
                return Err((ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message));
            }
            Ok(config_view::of_existing_topic(
                node,
                &image,
                &resource.resource_name,
            ))
        }
        Some(ConfigResourceType::Broker) if name.is_empty() => {
            Ok(config_view::of_cluster_default(node))
        }
        Some(ConfigResourceType::Broker) if name == node.node_id.to_string() => {
            let mut entries = config_view::of_broker(node);
            let is_named = |name: &str| {
                resource
                    .configuration_keys
                    .iter()
                    .flatten()
                    .any(|key| **key == *name)
            };
            if is_named(CLEANER_PROBLEMS) {
                entries.push(cleaner_problems(&context.services().cleaning));
            }
            if is_named(BROKER_PROGRESS) {
                let facts = progress_report::facts(context);
                let about = "What this broker has observed over time.";
                entries.push(report(BROKER_PROGRESS, &facts, about));
            }
            if is_named(BROKER_PROBLEMS) {
                entries.push(broker_problems(context.services()));
            }
            if is_named(CONFIRM_DELAY)
                && let Some(backups) = context.services().backups.get()
                && let Some(delay) = backups.confirm_delay(node.now_ms())
            {
                let about = "The age from which a standby would have a committed position.";
                entries.push(report(
                    CONFIRM_DELAY,
                    &[delay.as_micros().div_ceil(1000)],
                    about,
                ));
            }
            if is_named(OWN_CONTROLLERS) {
                let are_own = features::has_own_controllers(node);
                let about = "Whether the controllers run Mainstem.";
                entries.push(report(OWN_CONTROLLERS, are_own.as_slice(), about));
            }
            if is_named(BROKER_STATE) {
                let state = node.image().upgrade_state().name();
                let about = "Whether the upgrade to this release is confirmed.";
                entries.push(report(BROKER_STATE, &[state], about));
            }
            if is_named(BROKER_LEVEL) {
                let about = "The release level of this broker.";
                entries.push(report(BROKER_LEVEL, &[OWN_LEVEL], about));
            }
            if is_named(BROKER_VERSION) {
                let about = "The version of Mainstem that this broker runs.";
                entries.push(report(BROKER_VERSION, &[env!("CARGO_PKG_VERSION")], about));
            }
            Ok(entries)
        }
        Some(ConfigResourceType::Broker) => {
            let message = format!(
                "broker `{name}` was asked for, this is broker {}",
                node.node_id
            );
            Err((ErrorCode::INVALID_REQUEST, message))
        }
        Some(ConfigResourceType::BrokerLogger) if name == node.node_id.to_string() => {
            Ok(log_levels::describe())
        }
        Some(ConfigResourceType::BrokerLogger) => {
            let message = format!(
                "loggers of broker `{name}` were asked for, this is broker {}",
                node.node_id
            );
            Err((ErrorCode::INVALID_REQUEST, message))
        }
        Some(ConfigResourceType::ClientMetrics) if name.is_empty() => Err((
            ErrorCode::INVALID_REQUEST,
            "the subscription's name is empty".to_owned(),
        )),
        Some(ConfigResourceType::ClientMetrics) => Ok(config_view::of_client_metrics(
            node,
            &resource.resource_name,
        )),
        Some(ConfigResourceType::Group) if name.is_empty() => Err((
            ErrorCode::INVALID_REQUEST,
            "the group id is empty".to_owned(),
        )),
        Some(ConfigResourceType::Group) => Ok(config_view::of_group(node, &resource.resource_name)),
        None => {
            let message = format!(
                "config resource type {} is not known",
                resource.resource_type
            );
            Err((ErrorCode::INVALID_REQUEST, message))
        }
    }
}

fn cleaner_problems(cleaning: &Cleaning) -> Entry {
    let mut problems = Vec::new();
    for (log, problem) in cleaning.problems() {
        let problem = match problem {
            Problem::Failed(reason) => LogProblem::CompactionFailed { reason },
            Problem::Late(waited) => LogProblem::CompactionLate {
                seconds: waited.as_secs(),
            },
        };
        problems.push(problem.of(&log.topic, log.partition));
    }

    report(
        CLEANER_PROBLEMS,
        &problems,
        "What keeps logs from being compacted.",
    )
}

fn broker_problems(services: &Services) -> Entry {
    let mut problems = Vec::new();
    match services.node.contact() {
        Contact::Controller => {}
        Contact::BrokersOnly => problems.push(BrokerProblem::SessionExpired),
        Contact::Isolated => problems.push(BrokerProblem::Isolated),
    }

    match services.controller.voter().map(quorum::Quorum::log_damage) {
        Some(damage) if damage.is_unrepaired => problems.push(BrokerProblem::MetadataDamaged),
        Some(damage) if damage.found > 0 => problems.push(BrokerProblem::MetadataRepaired),
        _ => {}
    }

    if let Some(backups) = services.backups.get() {
        problems.extend(backups.problems(&services.node));
    }
    for log in services.storage.logs() {
        problems.extend(log_damage(&log));
    }
    problems.extend(unclean_elections(services));
    let parts = services.node.parts.problems().into_iter();
    let clocks = services.node.clock.problems();
    let lines = parts.chain(clocks).chain(strays_and_origins(services));
    problems.extend(lines.map(BrokerProblem::Unknown));
    for reason in services.node.security.directory_outages() {
        let line = format!("{}{reason}", security::acl::DIRECTORY_OUTAGE);
        problems.push(BrokerProblem::Unknown(line.replace('\n', " ")));
    }
    problems.extend(unusable_certificates(services));
    if let Some(tiering) = &services.tiering {
        problems.extend(tiering.problems(&services.topics.load()));
    }

    report(
        BROKER_PROBLEMS,
        &problems,
        "What this broker knows to be wrong with its session and its logs.",
    )
}

/// Returns the lines `strays COUNT FOLDER` and `other-origin CONTROLLER OWN-ORIGIN`.
fn strays_and_origins(services: &Services) -> Vec<String> {
    let mut lines = Vec::new();

    // People know their own topics better than the internal ones.
    let strays = services.storage.stray_folders();
    let is_internal = |folder: &&PathBuf| {
        let name = folder.file_name().unwrap_or_default();
        name.as_encoded_bytes().starts_with(b"_")
    };
    if let Some(example) = strays.iter().min_by_key(is_internal) {
        lines.push(format!("strays {} {}", strays.len(), example.display()));
    }

    if let Some(voter) = services.controller.voter() {
        let (controllers, own) = voter.controllers_of_other_origin();
        for controller in controllers {
            lines.push(format!("other-origin {controller} {own}"));
        }
    }
    lines
}

/// Returns a problem for each reason why a port of this process keeps its earlier certificate.
fn unusable_certificates(services: &Services) -> impl Iterator<Item = BrokerProblem> {
    let listeners = services.node.security.listeners().iter();
    let of_listeners = listeners.filter_map(|listener| listener.failure());
    let http_ports = web::certificates_in_use().into_iter();
    let of_http = http_ports.filter_map(|port| port.failure);

    let reasons = std::collections::BTreeSet::from_iter(of_listeners.chain(of_http));
    reasons
        .into_iter()
        .map(|reason| BrokerProblem::Unknown(format!("security-outdated {reason}")))
}

/// If all replicas have lost the same records, they soon agree, and no log shows any damage.
fn unclean_elections(services: &Services) -> Option<BrokerProblem> {
    const REPORTED_FOR_MS: i64 = 24 * 3_600_000;
    let since_ms = services.node.now_ms() - REPORTED_FOR_MS;
    let image = services.node.image();
    let topics = services.topics.load();

    let affected: Vec<String> = topics
        .iter()
        .flat_map(|topic| topic.partitions.values())
        .filter(|led| {
            led.last_loss(&image)
                .is_some_and(|it| it.timestamp_ms > since_ms)
        })
        .map(|led| led.log.partition().to_string())
        .collect();
    Some(BrokerProblem::UncleanElections {
        partitions: affected.len() as u64,
        // People know their own topics better than the internal ones.
        example: affected
            .into_iter()
            .min_by_key(|name| name.starts_with('_'))?,
    })
}

fn log_damage(log: &storage::Log) -> impl Iterator<Item = BrokerProblem> {
    let damage = log.damage();
    let mut problems = Vec::new();
    if let Some(first) = damage.first_damaged_offset {
        problems.push(LogProblem::Damaged {
            places: damage.damaged_places,
            first,
        });
    }
    if let offsets @ 1.. = damage.missing_offsets {
        problems.push(LogProblem::Missing { offsets });
    }
    if let bytes @ 1.. = damage.set_aside_bytes {
        problems.push(LogProblem::SetAside { bytes });
    }

    let name = log.partition();
    problems
        .into_iter()
        .map(|problem| problem.of(&name.topic, name.partition))
}

fn report(name: &str, problems: &[impl ToString], documentation: &'static str) -> Entry {
    let lines: Vec<String> = problems.iter().map(ToString::to_string).collect();
    Entry {
        name: name.to_owned(),
        value: Some(lines.join("\n")),
        source: Source::Default,
        read_only: true,
        is_sensitive: false,
        synonyms: Vec::new(),
        kind: config::Type::String as i8,
        documentation: Some(documentation),
    }
}

fn to_result(entry: Entry, synonyms: bool, documentation: bool) -> DescribeConfigsResourceResult {
    let synonym = |synonym: config::Synonym| DescribeConfigsSynonym {
        name: Text::from(synonym.name),
        value: synonym.value.map(Text::from),
        source: synonym.source as i8,
    };
    DescribeConfigsResourceResult {
        name: Text::from(entry.name),
        value: entry.value.map(Text::from),
        read_only: entry.read_only,
        config_source: entry.source as i8,
        is_sensitive: entry.is_sensitive,
        synonyms: if synonyms {
            entry.synonyms.into_iter().map(synonym).collect()
        } else {
            Vec::new()
        },
        config_type: entry.kind,
        documentation: entry
            .documentation
            .filter(|_| documentation)
            .map(Text::from_static),
    }
}
