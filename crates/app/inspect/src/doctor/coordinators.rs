//! Pure: the rules about transactions, groups, their features and their internal topics.
use super::{ClusterState, Finding, Severity, rules::add};
use crate::transactions::STATE_TOPIC;
use client::admin::{GroupState, TransactionState};
use std::time::Duration;
use terminal::{counted, word};

/// A transaction that is open for longer is reported. Producers ask for a timeout of one minute by
/// default.
pub(super) const LONG_TRANSACTION: Duration = Duration::from_secs(300);

/// The level of a new cluster. What needs a later one says so when it is used.
const NEW_METADATA_VERSION: i16 = 30;

const SHARE_TOPIC: &str = "__share_group_state";

/// The topics of the coordinators, each with what stops without it.
pub(super) const INTERNAL_TOPICS: [(&str, &str); 3] = [
    ("__consumer_offsets", "consumer groups"),
    (STATE_TOPIC, "transactions"),
    (SHARE_TOPIC, "share groups"),
];

/// Features that a cluster of an earlier release has at level 0, each with what it lacks then.
const FEATURES: [(&str, &str); 4] = [
    (
        "group.version",
        "consumers with group.protocol=consumer are refused",
    ),
    ("share.version", "share consumers are refused"),
    (
        "streams.version",
        "applications with group.protocol=streams are refused",
    ),
    (
        "transaction.version",
        "transactions use the older protocol, in which a delayed request can end the next \
         transaction",
    ),
];

pub(super) fn transactions(state: &ClusterState, findings: &mut Vec<Finding>) {
    for hanging in &state.hanging_transactions {
        let topic = &hanging.topic;
        let index = hanging.partition;
        let offset = hanging.start_offset;
        let what = format!(
            "has a hanging transaction of producer {}, so consumers with \
             isolation.level=read_committed stop at offset {offset}",
            hanging.producer_id
        );
        let at = format!("{topic}:{index}");
        let next_step = format!(
            "run `mainstem txn abort --partition {} --start-offset {offset}`",
            word(&at)
        );
        add(
            findings,
            Severity::Broken,
            format!("{topic}-{index}"),
            what,
            next_step,
        );
    }

    for transaction in &state.long_transactions {
        let Some(started) = transaction.start_time_ms else {
            continue;
        };
        let age =
            Duration::from_millis(u64::try_from(state.now_ms.saturating_sub(started)).unwrap_or(0));
        let id = word(&transaction.transactional_id);
        let minutes = counted(age.as_secs() / 60, "minute");
        let partitions = counted(transaction.partitions.len() as u64, "partition");
        let (what, next_step) = match transaction.state {
            _ if age < LONG_TRANSACTION => continue,
            TransactionState::Ongoing => (
                format!(
                    "is open for {minutes}, and consumers with isolation.level=read_committed \
                     wait for it in {partitions}"
                ),
                format!(
                    "check its producer; it is aborted {} s after its start, or at once by \
                     `mainstem txn abort {id}`",
                    transaction.timeout.as_secs()
                ),
            ),
            TransactionState::PrepareCommit | TransactionState::PrepareAbort
                if age > transaction.timeout =>
            {
                (
                    format!(
                        "began {minutes} ago and is decided, but its markers are missing in \
                         {partitions}"
                    ),
                    format!(
                        "`mainstem txn describe {id}` lists the partitions; each needs a leader \
                         and enough replicas in sync"
                    ),
                )
            }
            _ => continue,
        };
        add(
            findings,
            Severity::Warning,
            format!("transaction `{}`", transaction.transactional_id),
            what,
            next_step,
        );
    }
}

pub(super) fn stuck_groups(state: &ClusterState, findings: &mut Vec<Finding>) {
    for group in &state.stuck_groups {
        let subject = format!("group `{}`", group.id);
        let id = word(&group.id);
        if group.state == GroupState::NotReady {
            let next_step = match group.missing_topics.as_slice() {
                [] => "see the log of the application: it names the topics that are missing or \
                     have the wrong number of partitions"
                    .to_owned(),
                topics => format!("create these topics: {}", topics.join(", ")),
            };
            add(
                findings,
                Severity::Warning,
                subject,
                "gets no tasks, because its topics do not fit its topology",
                next_step,
            );
            continue;
        }

        let what = match group.late_members.as_slice() {
            [] => format!("stays in state {}", group.state),
            [one] => format!(
                "stays in state {}, and waits for the client {one}",
                group.state
            ),
            [first, others @ ..] => {
                format!(
                    "stays in state {}, and waits for the client {first} and {} more",
                    group.state,
                    others.len()
                )
            }
        };

        let next_step = format!(
            "if it lasts, look for a member that does not poll; `mainstem group describe {id}` \
             lists the members"
        );
        add(findings, Severity::Note, subject, what, next_step);
    }
}

pub(super) fn features(state: &ClusterState, findings: &mut Vec<Finding>) {
    let Some(features) = &state.features else {
        return;
    };
    let address = state
        .running_brokers()
        .into_values()
        .next()
        .unwrap_or("HOST:PORT");

    for (name, supported) in &features.supported {
        let level = features.finalized.get(name).copied().unwrap_or(0);
        let lack = FEATURES
            .iter()
            .find(|(feature, _)| feature == name)
            .map(|(_, lack)| lack);
        let max = supported.max;
        let off = lack.filter(|_| level == 0);
        let what = match off {
            _ if level >= max => continue,
            _ if name == "metadata.version" && level >= NEW_METADATA_VERSION => continue,
            Some(lack) => format!("is off, so {lack}"),
            None if level > 0 => format!("is at version {level}, and the brokers support {max}"),
            None => continue,
        };

        let next_step = format!(
            "when all nodes run this release, and none will go back, run `mainstem \
             kafka-features --bootstrap-server {} upgrade --feature {}={max}`",
            word(address),
            word(name)
        );
        add(
            findings,
            Severity::Note,
            format!("feature {name}"),
            what,
            next_step,
        );
    }
}

pub(super) fn topic_settings(state: &ClusterState, findings: &mut Vec<Finding>) {
    for topic in state
        .topics
        .iter()
        .filter(|topic| [STATE_TOPIC, SHARE_TOPIC].contains(&&*topic.name))
    {
        let name = &*topic.name;
        let mut needed = match name {
            STATE_TOPIC => vec![(
                "cleanup.policy",
                "compact",
                "the state of transactions is deleted by age",
            )],
            _ => vec![
                (
                    "cleanup.policy",
                    "delete",
                    "compaction removes acknowledgements, and records are delivered again",
                ),
                (
                    "retention.ms",
                    "-1",
                    "the state of share groups is deleted by age",
                ),
            ],
        };

        // A topic that began on one broker keeps its minimum of 1 when it gets more replicas.
        let is_replicated = topic
            .partitions
            .iter()
            .all(|partition| partition.replicas.len() >= 3);
        if is_replicated && state.setting(topic, "min.insync.replicas") == Some("1") {
            needed.push((
                "min.insync.replicas",
                "2",
                "what only one broker has stored counts as safe",
            ));
        }

        for (key, wanted, otherwise) in needed {
            if let Some(value) = state.setting(topic, key).filter(|value| *value != wanted) {
                let next_step = format!("run `mainstem config set topic {name} {key}={wanted}`");
                add(
                    findings,
                    Severity::Warning,
                    format!("topic `{name}`"),
                    format!("has {key}={value}, so {otherwise}"),
                    next_step,
                );
            }
        }
    }
}
