//! Collects the state of a cluster with admin requests.
use super::{Area, bootstrap, check::Check, progress::Stall};
use crate::{
    Mark,
    acls::is_denial,
    all_brokers,
    counts::Counter,
    rights::{self, Rights},
    transactions::OpenTransaction,
};
use base::{ColdSort, CollectOrdered, NodeId};
use client::{
    Admin, Cluster, Error, ErrorCode, Topic, TopicPartition,
    admin::{
        AclOperation, DescribeConfigsOptions, Features, GroupState, LogDir, Quorum, Resource,
        TopicRef, TransactionDescription,
    },
};
use jiff::Timestamp;
use protocol::problems::{BROKER_PROBLEMS, BrokerProblem, CLEANER_PROBLEMS};
use protocol::progress::ProgressFact;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use tokio::sync::Mutex;

/// The responses of a cluster that [`diagnose`](super::diagnose) examines. A part is empty if the
/// brokers do not support its request or refuse it.
#[derive(Debug, Default)]
pub struct ClusterState {
    pub(super) brokers: Vec<BrokerState>,
    pub(super) marks: BTreeMap<i32, Mark>,
    pub(super) topics: Vec<Arc<Topic>>,
    /// The settings in [`SETTINGS`], by topic.
    pub(super) settings: BTreeMap<String, BTreeMap<String, String>>,
    pub(super) cleaners: Vec<Cleaner>,
    /// The problems in [`BROKER_PROBLEMS`], each with its broker.
    pub(super) broker_problems: Vec<(i32, BrokerProblem)>,
    /// What the brokers have observed over time, each fact with its broker.
    pub(super) progress: Vec<(i32, ProgressFact)>,
    pub(super) stalls: Vec<Stall>,
    /// The bootstrap servers that respond, by the id of their cluster.
    pub(super) clusters: BTreeMap<String, Vec<String>>,
    pub(super) groups: Vec<GroupLag>,
    pub(super) stuck_groups: Vec<StuckGroup>,
    pub(super) hanging_transactions: Vec<OpenTransaction>,
    pub(super) long_transactions: Vec<TransactionDescription>,
    pub(super) log_dirs: Vec<(i32, Result<Vec<LogDir>, Error>)>,
    pub(super) quorum: Option<Quorum>,
    /// Whether the brokers support the request for the quorum, and no leading controller responded
    /// to it.
    pub(super) is_quorum_silent: bool,
    pub(super) features: Option<Features>,
    pub(super) now_ms: i64,
    /// The user's rights on the cluster. `top` and the console check all the time, so a request
    /// that is known to be refused would fill the audit trail.
    pub(super) rights: Rights,
    /// The checks for which the user lacks a right.
    pub(super) denied: BTreeSet<Check>,
    /// What could not be checked for another reason, with the first error.
    pub(super) failed: BTreeMap<&'static str, String>,
}

impl ClusterState {
    /// Requests the state from the cluster. Fails only if its brokers or topics cannot be listed.
    pub async fn fetch(cluster: &Cluster) -> Result<Self, Error> {
        Box::pin(Self::fetch_areas(cluster, &Area::ALL, &Mutex::default())).await
    }

    pub(crate) async fn fetch_areas(
        cluster: &Cluster,
        areas: &[Area],
        counter: &Mutex<Counter>,
    ) -> Result<Self, Error> {
        let admin = Admin::new(cluster);
        let mut state = Self {
            brokers: Box::pin(brokers(&admin)).await?,
            ..Self::default()
        };
        state.now_ms = Timestamp::now().as_millisecond();

        if areas
            .iter()
            .any(|area| matches!(area, Area::Quorum | Area::Partitions | Area::Activity))
        {
            state.rights = Box::pin(Rights::on_cluster(&admin)).await;
        }

        if areas
            .iter()
            .any(|area| matches!(area, Area::Partitions | Area::Activity))
        {
            state.topics = cluster.all_topics().await?;
            Box::pin(state.fetch_progress(&admin)).await;
        }

        let reachable: Vec<NodeId> = state.running_brokers().into_keys().collect();
        for area in areas {
            match area {
                // The report of an outage must not wait for servers that are down.
                Area::Brokers if reachable.len() < state.brokers.len() => {}
                Area::Brokers => state.clusters = Box::pin(bootstrap::clusters(cluster)).await,
                Area::Activity if reachable.is_empty() => {
                    state.failed.insert(
                        "groups and transactions",
                        "no broker can be reached".to_owned(),
                    );
                }
                _ if reachable.is_empty() => {}
                Area::Quorum => Box::pin(state.fetch_quorum(&admin)).await,
                Area::Partitions => Box::pin(state.fetch_storage(&admin, &reachable)).await,
                Area::Activity => {
                    Box::pin(state.fetch_activity(&admin, &mut *counter.lock().await)).await;
                }
                // The check of the offsets reports groups that cannot be listed.
                Area::Rebalances => {
                    state.stuck_groups = Box::pin(super::activity::stuck_groups(&admin))
                        .await
                        .unwrap_or_default();
                }
            }
        }
        Ok(state)
    }

    async fn fetch_quorum(&mut self, admin: &Admin) {
        if self.is_denied(AclOperation::Describe, Check::CONTROLLERS) {
            return;
        }

        match admin.describe_quorum().await {
            Ok(quorum) => self.quorum = Some(quorum),
            Err(error) if lacks_leader(&error) => self.is_quorum_silent = true,
            Err(error) => self.note_error(&error, Check::CONTROLLERS),
        }
        self.now_ms = Timestamp::now().as_millisecond();
    }

    async fn fetch_storage(&mut self, admin: &Admin, reachable: &[NodeId]) {
        self.features = admin.describe_features(None).await.ok();
        self.fetch_log_dirs(admin, reachable).await;
        Box::pin(self.fetch_settings(admin)).await;
        if !self.is_denied(AclOperation::DescribeConfigs, Check::BROKER_REPORTS) {
            for broker in reachable {
                self.fetch_problems(admin, *broker).await;
            }
        }
    }

    async fn fetch_log_dirs(&mut self, admin: &Admin, reachable: &[NodeId]) {
        if self.is_denied(AclOperation::Describe, Check::DISKS) {
            return;
        }

        for (broker, dirs) in admin.describe_log_dirs(reachable, Some(&[])).await {
            match dirs {
                Err(error) if is_denial(&error) || error.is_timeout() => {
                    self.note_error(&error, Check::DISKS);
                }
                dirs => self.log_dirs.push((broker.0, dirs)),
            }
        }
    }

    /// Whether the user is known to lack a right on the cluster. The check is then noted as denied.
    fn is_denied(&mut self, operation: AclOperation, check: Check) -> bool {
        let is_denied = self.rights.check_on_cluster(operation).is_err();
        if is_denied {
            self.denied.insert(check);
        }
        is_denied
    }

    /// Notes that a check is incomplete, unless the cluster does not have what was asked for.
    pub(super) fn note_error(&mut self, error: &Error, check: Check) {
        let absent = [
            ErrorCode::UNSUPPORTED_VERSION,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ErrorCode::GROUP_ID_NOT_FOUND,
        ];
        let is_absent = matches!(
            error,
            Error::UnsupportedApi { .. } | Error::UnsupportedVersion { .. }
        ) || error.code().is_some_and(|code| absent.contains(&code));

        if is_denial(error) {
            self.denied.insert(check);
        } else if !is_absent {
            self.failed
                .entry(check.subject)
                .or_insert_with(|| terminal::with_causes(error));
        }
    }

    /// Counts what an area has. Without a controller the metadata stays as it was, so only brokers
    /// that respond count.
    pub(crate) fn counts(&self, area: Area) -> BTreeMap<&'static str, usize> {
        let running = self.running_brokers();
        let runs = |id: &&NodeId| running.contains_key(*id);
        let partitions = || self.topics.iter().flat_map(|topic| &topic.partitions);
        let counts = match area {
            Area::Brokers => vec![
                ("brokers", self.broker_count()),
                ("running_brokers", running.len()),
            ],
            Area::Partitions => vec![
                ("topics", self.topic_count()),
                (
                    "offline",
                    partitions()
                        .filter(|it| it.leader.as_ref().filter(runs).is_none())
                        .count(),
                ),
                (
                    "under_replicated",
                    partitions()
                        .filter(|it| it.isr.iter().filter(runs).count() < it.replicas.len())
                        .count(),
                ),
            ],
            Area::Activity => vec![("groups", self.group_count())],
            Area::Quorum | Area::Rebalances => Vec::new(),
        };
        counts.into_iter().collect_map()
    }

    /// Returns the number of registered brokers, fenced ones included.
    pub fn broker_count(&self) -> usize {
        self.brokers.len()
    }

    /// Returns the number of topics, internal ones included.
    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// Returns the number of groups whose offsets could be read.
    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// Whether the cluster is known to have no leading controller. Brokers that end are not fenced
    /// then.
    pub(super) fn lacks_controller(&self) -> bool {
        self.is_quorum_silent
            || self
                .quorum
                .as_ref()
                .is_some_and(|quorum| quorum.leader.is_none())
    }

    /// The addresses of the brokers that are not fenced, and respond.
    pub(super) fn running_brokers(&self) -> BTreeMap<NodeId, &str> {
        let running = self
            .brokers
            .iter()
            .filter(|broker| !broker.fenced && broker.connect_error.is_none());
        running
            .map(|broker| (NodeId(broker.id), &*broker.address))
            .collect_map()
    }

    pub(super) fn setting(&self, topic: &Topic, key: &str) -> Option<&str> {
        self.settings
            .get(&*topic.name)?
            .get(key)
            .map(String::as_str)
    }

    pub(super) fn is_compacted(&self, topic: &Topic) -> bool {
        let policy = self.setting(topic, "cleanup.policy").unwrap_or_default();
        policy.split(',').any(|word| word.trim() == "compact")
    }
}

#[derive(Debug)]
pub(super) struct BrokerState {
    pub(super) id: i32,
    pub(super) address: String,
    pub(super) fenced: bool,
    /// The error of the attempt to connect. None is made to a fenced broker.
    pub(super) connect_error: Option<Error>,
}

/// The state of a broker's log cleaner.
#[derive(Debug, Default)]
pub(super) struct Cleaner {
    pub(super) broker: i32,
    /// The setting that turns it off.
    pub(super) off: Option<&'static str>,
    /// The problems in [`CLEANER_PROBLEMS`].
    pub(super) problems: Vec<BrokerProblem>,
}

#[derive(Debug, Default)]
pub(super) struct GroupLag {
    pub(super) id: String,
    pub(super) state: Option<GroupState>,
    pub(super) lag: i64,
    /// The partitions whose committed offset is beyond the end of the log, and by how much.
    pub(super) beyond_end: Vec<(TopicPartition, i64)>,
    /// The partitions whose committed offset is before the start of the log, and by how much.
    pub(super) before_start: Vec<(TopicPartition, i64)>,
    /// Whether state elsewhere depends on the offsets. Sinks and Streams applications commit
    /// metadata with them.
    pub(super) has_application_state: bool,
}

impl GroupLag {
    pub(super) fn is_idle(&self) -> bool {
        matches!(self.state, Some(GroupState::Empty | GroupState::Dead))
    }
}

/// A group that does not finish its rebalance.
#[derive(Debug)]
pub(super) struct StuckGroup {
    pub(super) id: String,
    pub(super) state: GroupState,
    /// Client id and host of each member that has not reached the epoch of the assignment.
    pub(super) late_members: Vec<String>,
    /// Source topics of a streams group that do not exist.
    pub(super) missing_topics: Vec<String>,
}

/// Connects to all brokers at once, so that their timeouts do not add up.
async fn brokers(admin: &Admin) -> Result<Vec<BrokerState>, Error> {
    let mut attempts = tokio::task::JoinSet::new();
    for broker in all_brokers(admin).await?.brokers {
        let cluster = admin.cluster().clone();
        attempts.spawn(Box::pin(async move {
            let connect_error = if broker.fenced {
                None
            } else {
                cluster.node(broker.id).await.err()
            };
            BrokerState {
                id: broker.id.0,
                address: broker.address.to_string(),
                fenced: broker.fenced,
                connect_error,
            }
        }));
    }

    let mut brokers = Vec::new();
    while let Some(attempt) = attempts.join_next().await {
        brokers.extend(attempt.ok());
    }

    brokers.cold_sort_by_key(|broker| broker.id);
    Ok(brokers)
}

/// The settings of topics that are checked.
const SETTINGS: [&str; 4] = [
    "cleanup.policy",
    "min.insync.replicas",
    "retention.ms",
    "unclean.leader.election.enable",
];

impl ClusterState {
    async fn fetch_settings(&mut self, admin: &Admin) {
        // Asking for the rights on all topics is costly, so whoever has those of a broker skips it.
        let mut hidden = BTreeSet::new();
        if self.rights.lack(AclOperation::ClusterAction) {
            let topics = Vec::from_iter(self.topics.iter().map(|it| TopicRef::from(&*it.name)));
            hidden = rights::with_hidden_settings(admin, &topics).await;
        }
        if !hidden.is_empty() {
            self.denied.insert(Check::TOPIC_SETTINGS);
        }

        let resources: Vec<Resource> = self
            .topics
            .iter()
            .filter(|topic| !hidden.contains(&*topic.name))
            .map(|topic| Resource::Topic(topic.name.to_string()))
            .collect();
        let names = SETTINGS.map(str::to_owned).to_vec();
        let options = DescribeConfigsOptions {
            names: Some(names),
            ..DescribeConfigsOptions::default()
        };

        for (resource, entries) in admin.describe_configs(&resources, &options).await {
            if let Err(error) = &entries {
                self.note_error(error, Check::TOPIC_SETTINGS);
            }
            let (Resource::Topic(topic), Ok(entries)) = (resource, entries) else {
                continue;
            };
            let values = entries
                .into_iter()
                .filter_map(|entry| Some((entry.name, entry.value?)));
            self.settings.insert(topic, values.collect_map());
        }
    }

    /// Asks one broker for its own problems, its marks, and whether its cleaner is turned off.
    async fn fetch_problems(&mut self, admin: &Admin, broker: NodeId) {
        /// Each key, the value that turns the cleaner off, and both as a finding shows them.
        const TURNED_OFF: [(&str, &str, &str); 2] = [
            ("log.cleaner.enable", "false", "log.cleaner.enable=false"),
            ("log.cleaner.threads", "0", "log.cleaner.threads=0"),
        ];
        let names = TURNED_OFF.map(|(key, ..)| key).into_iter().chain([
            CLEANER_PROBLEMS,
            BROKER_PROBLEMS,
            balance::MAINTENANCE,
            balance::DRAINING,
        ]);
        let names = Some(names.map(str::to_owned).collect());
        let options = DescribeConfigsOptions {
            names,
            ..DescribeConfigsOptions::default()
        };
        let entries = admin
            .describe_configs(&[Resource::Broker(broker.0.to_string())], &options)
            .await
            .only();
        let entries = entries
            .inspect_err(|error| self.note_error(error, Check::BROKER_REPORTS))
            .unwrap_or_default();
        let value = |name: &str| {
            entries
                .iter()
                .find(|entry| entry.name == name)?
                .value
                .as_deref()
        };

        let problems = |name: &str| {
            value(name)
                .unwrap_or_default()
                .lines()
                .map(BrokerProblem::parse)
        };
        let off = TURNED_OFF.iter().find(|(key, off, _)| {
            value(key).is_some_and(|value| value.trim().eq_ignore_ascii_case(off))
        });
        self.marks
            .extend(Mark::of(&entries).map(|mark| (broker.0, mark)));
        self.cleaners.push(Cleaner {
            broker: broker.0,
            off: off.map(|(.., setting)| *setting),
            problems: problems(CLEANER_PROBLEMS).collect(),
        });
        self.broker_problems
            .extend(problems(BROKER_PROBLEMS).map(|problem| (broker.0, problem)));
    }
}

/// Whether DescribeQuorum failed because the broker found no leading controller to send it to.
fn lacks_leader(error: &Error) -> bool {
    let codes = [
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ErrorCode::NOT_CONTROLLER,
        ErrorCode::REQUEST_TIMED_OUT,
    ];
    error.is_timeout() || error.code().is_some_and(|code| codes.contains(&code))
}
