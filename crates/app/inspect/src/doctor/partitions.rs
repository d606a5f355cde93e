//! Pure: finds offline and under-replicated partitions. A lost broker affects all its partitions,
//! so many become one finding.
use super::{Finding, Severity};
use base::NodeId;
use client::{Partition, Topic};
use std::collections::{BTreeMap, BTreeSet};
use terminal::word;

/// Maximum number of partitions with the same problem that are listed one by one.
const MAX_LISTED: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Problem {
    Offline,
    /// Fewer in-sync replicas than `min.insync.replicas`.
    UnderMinIsr,
    UnderReplicated,
}

#[derive(Debug)]
pub(super) struct ReplicaCheck<'a> {
    /// The addresses of the brokers that run. Nobody must be told to start them.
    running: BTreeMap<NodeId, &'a str>,
    affected: BTreeMap<Problem, Vec<AffectedPartition<'a>>>,
}

#[derive(Debug)]
struct AffectedPartition<'a> {
    topic: &'a Topic,
    partition: &'a Partition,
    what: String,
}

impl<'a> ReplicaCheck<'a> {
    pub(super) fn new(running: BTreeMap<NodeId, &'a str>) -> Self {
        Self {
            running,
            affected: BTreeMap::new(),
        }
    }

    /// Checks a partition against its `min.insync.replicas`.
    pub(super) fn add(
        &mut self,
        topic: &'a Topic,
        partition: &'a Partition,
        min_isr: Option<usize>,
    ) {
        let in_sync = partition.isr.len();
        let all = partition.replicas.len();
        let (problem, what) = if partition.leader.is_none() {
            (
                Problem::Offline,
                "has no leader, so nothing can be written or read".to_owned(),
            )
        } else if let Some(needed) = min_isr
            .map(|min_isr| min_isr.min(all))
            .filter(|needed| in_sync < *needed)
        {
            (
                Problem::UnderMinIsr,
                format!("has {in_sync} of {all} replicas in sync, and `acks=all` needs {needed}"),
            )
        } else if in_sync < all {
            let isr = ids(&partition.isr);
            (
                Problem::UnderReplicated,
                format!("has {in_sync} of {all} replicas in sync, on brokers {isr}"),
            )
        } else {
            return;
        };
        self.affected
            .entry(problem)
            .or_default()
            .push(AffectedPartition {
                topic,
                partition,
                what,
            });
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (problem, affected) in &self.affected {
            let together = if affected.len() > MAX_LISTED {
                affected.len()
            } else {
                1
            };
            findings.extend(
                affected
                    .chunks(together)
                    .map(|partitions| self.finding(*problem, partitions)),
            );
        }
        findings
    }

    fn finding(&self, problem: Problem, affected: &[AffectedPartition<'_>]) -> Finding {
        let (severity, of_many) = match problem {
            Problem::Offline => (
                Severity::Broken,
                "have no leader, so nothing can be written or read",
            ),
            Problem::UnderMinIsr => (
                Severity::Broken,
                "have fewer replicas in sync than `acks=all` needs",
            ),
            Problem::UnderReplicated => {
                (Severity::Warning, "do not have all their replicas in sync")
            }
        };

        let first = format!("{}-{}", affected[0].topic.name, affected[0].partition.index);
        let (subject, what) = match affected {
            [only] => (first, only.what.clone()),
            _ => (
                format!("{first} and {} other partitions", affected.len() - 1),
                of_many.to_owned(),
            ),
        };

        let next_step = match problem {
            Problem::Offline => self.advice_for_offline(affected),
            Problem::UnderMinIsr | Problem::UnderReplicated => self.advice_for_lagging(affected),
        };
        Finding {
            severity,
            subject,
            what,
            next_step,
        }
    }

    fn advice_for_offline(&self, affected: &[AffectedPartition<'_>]) -> String {
        let replicas = affected
            .iter()
            .flat_map(|affected| &affected.partition.replicas);
        let (running, down): (BTreeSet<&NodeId>, BTreeSet<&NodeId>) =
            replicas.partition(|id| self.running.contains_key(id));
        let partitions = match affected {
            [only] => format!(
                "--topic {} --partition {}",
                word(&only.topic.name),
                only.partition.index
            ),
            _ => "--all-topic-partitions".to_owned(),
        };

        let Some(address) = running.first().and_then(|id| self.running.get(id)) else {
            return format!(
                "start these brokers again: {}; one with a new disk begins without its records",
                ids(down)
            );
        };

        let first = match down.is_empty() {
            true => format!(
                "these brokers run, so look for offline log directories and errors in their \
                 logs: {}",
                ids(running)
            ),
            false => format!("start these brokers again: {}", ids(down)),
        };
        format!(
            "{first}; if the disks are lost, let another replica lead, which loses what only \
             they had: mainstem kafka-leader-election --bootstrap-server {} --election-type \
             unclean {partitions}",
            word(address)
        )
    }

    fn advice_for_lagging(&self, affected: &[AffectedPartition<'_>]) -> String {
        let [mut down, mut behind, mut leaders] = [const { BTreeSet::<&NodeId>::new() }; 3];
        for AffectedPartition { partition, .. } in affected {
            for id in partition
                .replicas
                .iter()
                .filter(|id| !partition.isr.contains(id))
            {
                if self.running.contains_key(id) {
                    behind.insert(id);
                    leaders.extend(&partition.leader);
                } else {
                    down.insert(id);
                }
            }
        }

        // A decommission would not end that wait, because new replicas stop at the same offset.
        let address = behind.first().and_then(|id| self.running.get(*id));
        let give_up = address.filter(|_| !down.is_empty()).map(|address| {
            format!(
                "if a leader logs that followers wait for a broker which is gone for good, give up \
                 what only that one had: mainstem kafka-cluster unregister --bootstrap-server {} \
                 --id ID",
                word(address)
            )
        });

        let start = (!down.is_empty()).then(|| format!("start these brokers again: {}", ids(down)));
        let wait = (!behind.is_empty()).then(|| {
            format!(
                "these brokers run and are behind: {}; if they do not catch up, see their logs, \
                 and check that they can reach the listener of these leaders: {}",
                ids(behind),
                ids(leaders)
            )
        });
        let steps: Vec<_> = [start, wait, give_up].into_iter().flatten().collect();
        steps.join("; ")
    }
}

fn ids<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    nodes
        .into_iter()
        .map(NodeId::to_string)
        .collect::<Vec<_>>()
        .join(",")
}
