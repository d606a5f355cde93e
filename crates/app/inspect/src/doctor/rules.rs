//! Pure: the rules that turn the state of a cluster into findings.
use super::{
    Area, ClusterState, Finding, Severity, bootstrap, broker_problems, check::Check, coordinators,
    offsets, partitions::ReplicaCheck, progress,
};
use crate::{Mark, is_internal};
use base::ColdSort;
use client::{Error, Topic};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use terminal::{byte_size, counted, with_causes, word};

const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// Returns all findings, the most urgent first. `describe` words the error of a broker that cannot
/// be reached.
pub fn diagnose(state: &ClusterState, describe: fn(&Error) -> String) -> Vec<Finding> {
    let mut findings = Area::ALL
        .map(|area| diagnose_area(state, area, describe))
        .concat();
    findings.extend(gaps(state));
    findings.cold_sort_by_key(|finding| finding.severity);
    findings
}

pub(crate) fn diagnose_area(
    state: &ClusterState,
    area: Area,
    describe: fn(&Error) -> String,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    match area {
        Area::Brokers => {
            findings.extend(bootstrap::finding(state));
            brokers(state, describe, &mut findings);
        }
        Area::Quorum => quorum(state, &mut findings),
        Area::Partitions => {
            marks(state, &mut findings);
            findings.extend(progress::of_brokers(state));
            findings.extend(broker_problems::findings(state));
            topics(state, &mut findings);
            log_dirs(state, &mut findings);
            compaction(state, &mut findings);
            coordinators::features(state, &mut findings);
            coordinators::topic_settings(state, &mut findings);
        }
        Area::Activity => {
            offsets::check(state, &mut findings);
            findings.extend(progress::of_groups(state));
            coordinators::transactions(state, &mut findings);
        }
        Area::Rebalances => coordinators::stuck_groups(state, &mut findings),
    }
    findings
}

/// Returns a finding for everything that could not be checked.
pub(crate) fn gaps(state: &ClusterState) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (what, reason) in &state.failed {
        let next_step = "solve the other findings first; then see the logs of the brokers";
        add(
            &mut findings,
            Severity::Warning,
            *what,
            format!("cannot be checked: {reason}"),
            next_step,
        );
    }

    for check in &state.denied {
        let Check {
            subject,
            operation,
            resources,
        } = check;
        let next_step =
            format!("an administrator can run `mainstem acl allow USER {operation} {resources}`");
        add(
            &mut findings,
            Severity::Note,
            "your rights",
            format!("do not suffice to check {subject}"),
            next_step,
        );
    }
    findings
}

pub(super) fn add(
    findings: &mut Vec<Finding>,
    severity: Severity,
    subject: impl Into<String>,
    what: impl Into<String>,
    next_step: impl Into<String>,
) {
    let finding = Finding {
        severity,
        subject: subject.into(),
        what: what.into(),
        next_step: next_step.into(),
    };
    findings.push(finding);
}

fn brokers(state: &ClusterState, describe: fn(&Error) -> String, findings: &mut Vec<Finding>) {
    for broker in &state.brokers {
        let subject = format!("broker {}", broker.id);
        if broker.fenced {
            let next_step = advice_for_lost_broker(state, broker.id);
            add(
                findings,
                Severity::Broken,
                subject,
                "is registered, but does not serve clients",
                next_step,
            );
        } else if let Some(reason) = broker.connect_error.as_ref().map(describe) {
            let what = format!(
                "advertises the address {}, which does not work from here: {reason}",
                broker.address
            );
            let next_step = "start the broker if it is down; otherwise correct its `advertised.listeners`, \
                 or make the address reachable";
            add(findings, Severity::Broken, subject, what, next_step);
        }
    }
}

fn advice_for_lost_broker(state: &ClusterState, id: i32) -> String {
    let mut advice = format!(
        "start the broker, or see its log for why it cannot reach the controller, and check that \
         its disk responds; if it is gone for good, start a new machine with the node id {id} and \
         an empty disk, which copies its data from the others (after `mainstem cluster init`, \
         `mainstem cluster node DIR {id}` makes its folder)"
    );

    // A decommission needs as many other brokers as a topic has replicas, which is usually three.
    // The report of an outage does not wait for the list of topics.
    if state.brokers.iter().filter(|it| !it.fenced).count() >= 3 {
        let _ = write!(
            advice,
            "; or `mainstem cluster decommission {id}` makes new replicas for it and removes it"
        );
    }
    advice
}

fn marks(state: &ClusterState, findings: &mut Vec<Finding>) {
    for (id, mark) in &state.marks {
        let (what, next_step) = match mark {
            Mark::Maintenance => (
                "is in maintenance, so the other brokers lead its partitions",
                format!("when the work is done, run `mainstem cluster maintenance {id} --end`"),
            ),
            Mark::Draining => (
                "is draining, so it gets no new replicas",
                format!(
                    "run `mainstem cluster decommission {id}` to finish, or add `--cancel` to \
                     keep the broker"
                ),
            ),
        };
        add(
            findings,
            Severity::Warning,
            format!("broker {id}"),
            what,
            next_step,
        );
    }
}

fn topics(state: &ClusterState, findings: &mut Vec<Finding>) {
    /// More than this on one broker makes its restarts slow.
    const MAX_REPLICAS_PER_BROKER: usize = 4000;
    let mut replicas: BTreeMap<i32, usize> = BTreeMap::new();
    let mut replica_check = ReplicaCheck::new(state.running_brokers());
    for topic in &state.topics {
        let subject = format!("topic `{}`", topic.name);
        let setting = |key: &str| state.setting(topic, key);
        let min_isr: Option<usize> =
            setting("min.insync.replicas").and_then(|value| value.parse().ok());
        for partition in &topic.partitions {
            partition
                .replicas
                .iter()
                .for_each(|node| *replicas.entry(node.0).or_default() += 1);
            replica_check.add(topic, partition, min_isr);
        }

        replication(state, topic, min_isr, findings);
        if setting("unclean.leader.election.enable").is_some_and(|value| value == "true") {
            let next_step = format!(
                "run `mainstem config set topic {} unclean.leader.election.enable=false`",
                word(&topic.name)
            );
            let what = "can lose acknowledged records, because a replica that is behind may become the \
                 leader";
            add(findings, Severity::Warning, subject, what, next_step);
        }
    }

    findings.extend(replica_check.findings());
    for (broker, count) in replicas
        .into_iter()
        .filter(|(_, count)| *count > MAX_REPLICAS_PER_BROKER)
    {
        let what = format!(
            "has {count} replicas, and above {MAX_REPLICAS_PER_BROKER} a restart takes long"
        );
        add(
            findings,
            Severity::Warning,
            format!("broker {broker}"),
            what,
            "use fewer partitions, or more brokers",
        );
    }
}

/// Checks that a topic has enough replicas, as far as the cluster has brokers for them.
fn replication(
    state: &ClusterState,
    topic: &Topic,
    min_isr: Option<usize>,
    findings: &mut Vec<Finding>,
) {
    /// So many replicas let a topic take writes while one broker is down, and still have two copies
    /// of them.
    const SAFE_REPLICAS: usize = 3;
    let counts = topic
        .partitions
        .iter()
        .map(|partition| partition.replicas.len());
    let Some(replicas) = counts.min() else { return };
    let subject = format!("topic `{}`", topic.name);
    let name = word(&topic.name);
    let brokers = state.brokers.len();
    let wanted = SAFE_REPLICAS.max(min_isr.unwrap_or(1)).min(brokers);
    let replicate =
        format!("run `mainstem cluster replicate {name} --replication-factor {wanted}`");
    let has = counted(replicas as u64, "replica");
    let internal = coordinators::INTERNAL_TOPICS
        .iter()
        .find(|(name, _)| *topic.name == **name);

    if let Some((_, users)) = internal.filter(|_| replicas < SAFE_REPLICAS.min(brokers)) {
        let what = format!(
            "has {has} in a cluster of {brokers} brokers, so the loss of one broker can stop \
             {users}"
        );
        add(findings, Severity::Warning, subject, what, replicate);
    } else if let Some(min_isr) = min_isr.filter(|min_isr| *min_isr > replicas) {
        let what = format!(
            "has min.insync.replicas={min_isr} but {has}: newer brokers cap it at the \
             replication factor, older ones refuse `acks=all`"
        );
        let next_step = match min_isr <= brokers {
            true => replicate,
            false => format!(
                "add brokers and replicas; if fewer copies are enough, run `mainstem config set \
                 topic {name} min.insync.replicas={replicas}`"
            ),
        };
        add(findings, Severity::Warning, subject, what, next_step);
    } else if replicas == 1 && brokers > 2 && !is_internal(topic) {
        add(
            findings,
            Severity::Note,
            subject,
            "has one replica, so its data is lost if that broker is lost",
            replicate,
        );
    }
}

fn log_dirs(state: &ClusterState, findings: &mut Vec<Finding>) {
    /// With less of its space free, a disk counts as full.
    const FULL_PERCENT: u64 = 2;
    /// With less of its space free, a disk needs attention.
    const LOW_PERCENT: u64 = 10;

    for (broker, dirs) in &state.log_dirs {
        let subject = format!("broker {broker}");
        let dirs = match dirs {
            Ok(dirs) => dirs,
            Err(error) => {
                let what = format!(
                    "does not describe its log directories: {}",
                    with_causes(error)
                );
                add(
                    findings,
                    Severity::Note,
                    subject,
                    what,
                    "look at the broker's log",
                );
                continue;
            }
        };

        for dir in dirs {
            let subject = format!("broker {broker}: {}", dir.path);
            if let Some(error) = &dir.error {
                let what = format!("cannot be used: {error}");
                add(
                    findings,
                    Severity::Broken,
                    subject,
                    what,
                    "repair the disk, then restart the broker",
                );
                continue;
            }

            let (Some(total), Some(usable)) = (dir.total, dir.usable) else {
                continue;
            };
            let percent = usable
                .0
                .saturating_mul(100)
                .checked_div(total.0)
                .unwrap_or(100);
            let severity = match percent {
                0..FULL_PERCENT => Severity::Broken,
                FULL_PERCENT..LOW_PERCENT => Severity::Warning,
                _ => continue,
            };
            let what = format!("has {percent} % of its disk free: {}", byte_size(usable.0));
            let next_step = "use a larger disk; or lower retention.ms or retention.bytes of large topics, \
                 which deletes their oldest records";
            add(findings, severity, subject, what, next_step);
        }
    }
}

fn compaction(state: &ClusterState, findings: &mut Vec<Finding>) {
    let offsets = state
        .topics
        .iter()
        .find(|topic| &*topic.name == OFFSETS_TOPIC);
    if let Some(policy) = offsets.and_then(|topic| state.setting(topic, "cleanup.policy"))
        && policy != "compact"
    {
        let what = format!(
            "has cleanup.policy={policy}, so committed offsets of consumer groups are deleted by \
             age"
        );
        let next_step = "run `mainstem config set topic __consumer_offsets cleanup.policy=compact`";
        add(
            findings,
            Severity::Warning,
            "topic `__consumer_offsets`",
            what,
            next_step,
        );
    }

    let has_compacted_topics = state.topics.iter().any(|topic| state.is_compacted(topic));
    for cleaner in &state.cleaners {
        if let Some(setting) = cleaner.off.filter(|_| has_compacted_topics) {
            let what = format!(
                "has {setting}, so topics with cleanup.policy=compact keep all records and grow"
            );
            let next_step = "remove the setting, and restart the broker";
            add(
                findings,
                Severity::Warning,
                format!("broker {}", cleaner.broker),
                what,
                next_step,
            );
        }

        for problem in &cleaner.problems {
            findings.push(broker_problems::finding(state, cleaner.broker, problem));
        }
    }
}

fn quorum(state: &ClusterState, findings: &mut Vec<Finding>) {
    /// In metadata records. A running replica fetches twice a second.
    const MAX_LAG: i64 = 1000;
    const FETCH_TIMEOUT_MS: i64 = 10_000;
    const MAX_CLOCK_SKEW_MS: i64 = 5_000;
    if state.lacks_controller() {
        let next_step =
            "start controllers until a majority of them runs and they reach one another";
        add(
            findings,
            Severity::Broken,
            "metadata quorum",
            "has no leader, so topics and settings cannot be changed, and no partition gets a \
             new leader",
            next_step,
        );
    }

    let Some(quorum) = &state.quorum else { return };
    let Some(leader) = quorum.leader else { return };
    let leading = quorum.voters.iter().find(|voter| voter.id == leader);
    let end = leading.and_then(|voter| voter.log_end_offset);

    // All times are from the leader's clock, and it names the present as its own last fetch.
    let leader_ms = leading.and_then(|voter| voter.last_fetch_ms);
    let leader_ms = leader_ms.unwrap_or(state.now_ms);
    let ahead_ms = leader_ms.saturating_sub(state.now_ms);
    if ahead_ms > MAX_CLOCK_SKEW_MS && quorum.voters.len() + quorum.observers.len() > 1 {
        add(
            findings,
            Severity::Warning,
            format!("node {leader} of the metadata quorum"),
            format!(
                "has a clock that is {} s ahead of this machine's",
                ahead_ms / 1000
            ),
            "synchronise the clocks, for example with NTP",
        );
    }

    // The leader remembers a broker that was removed for some minutes. Nothing depends on it, or on
    // a controller that does not vote.
    // A broker with a new disk is listed twice meanwhile, and only its latest entry counts.
    let observers = state.brokers.iter().filter_map(|broker| {
        let entries = quorum.observers.iter().filter(|it| it.id.0 == broker.id);
        entries.max_by_key(|it| it.last_fetch_ms)
    });

    for replica in quorum.voters.iter().chain(observers) {
        let subject = format!("node {} of the metadata quorum", replica.id);
        let lag = end
            .zip(replica.log_end_offset)
            .map_or(0, |(end, own)| end - own);
        if lag > MAX_LAG {
            add(
                findings,
                Severity::Warning,
                subject.clone(),
                format!("is {lag} records behind the leader"),
                "see the log of the node",
            );
        }

        let Some(fetched) = replica.last_fetch_ms.filter(|_| replica.id != leader) else {
            continue;
        };
        let since_fetch_ms = leader_ms.saturating_sub(fetched);
        if since_fetch_ms > FETCH_TIMEOUT_MS {
            let what = format!("has not fetched metadata for {} s", since_fetch_ms / 1000);
            add(
                findings,
                Severity::Warning,
                subject,
                what,
                "check that the node runs and can reach the leader",
            );
        }
    }
}
