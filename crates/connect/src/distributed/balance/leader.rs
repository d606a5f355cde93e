//! Decides for the whole group, from what the members say to what each of them is told.

use super::{
    Assignor,
    assignor::Round,
    eager,
    messages::{Assignment, Metadata, Protocol},
};
use crate::{
    distributed::{part::Part, state::configs::Configs},
    herder::TaskId,
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// A worker in its role as the leader of the group. Every worker keeps one, and uses it when it
/// leads.
#[derive(Clone, Debug)]
pub(crate) struct Leader {
    assignor: Assignor,
    /// The address of the worker that runs each part.
    owners: BTreeMap<Part, String>,
    /// The same with the parts whose worker is lost. A restart keeps the address, but not the
    /// member id.
    last_owners: BTreeMap<Part, String>,
    /// The addresses of all workers in the last round.
    pub(crate) workers: Vec<String>,
}

/// What the leader learns at the beginning of a round.
#[derive(Clone, Debug)]
pub(crate) struct JoinResult {
    /// The generation of the group in this round.
    pub(crate) generation: i32,
    /// The last round whose result this member has received.
    pub(crate) last_completed: Option<i32>,
    /// The protocol that the group has chosen.
    pub(crate) protocol: Protocol,
    /// The member id of the leader.
    pub(crate) leader: String,
    /// What each member has said, by member id.
    pub(crate) members: BTreeMap<String, Metadata>,
}

impl Leader {
    /// `max_delay` is the setting `scheduled.rebalance.max.delay.ms`.
    pub(crate) fn new(max_delay: Duration) -> Self {
        Self {
            assignor: Assignor::new(max_delay),
            owners: BTreeMap::new(),
            last_owners: BTreeMap::new(),
            workers: Vec::new(),
        }
    }

    /// Returns the address of the worker that runs each part, for requests that only this worker
    /// can carry out. Other workers than the leader do not know it.
    pub(crate) fn owners(&self) -> &BTreeMap<Part, String> {
        &self.owners
    }

    /// Returns the connectors and tasks that wait for the worker which last ran them.
    pub(crate) fn waiting_parts(&self) -> impl Iterator<Item = &Part> {
        self.last_owners
            .iter()
            .filter(|(part, url)| !self.owners.contains_key(part) && !self.workers.contains(url))
            .map(|(part, _)| part)
    }

    /// Lets the next round give the waiting parts to other workers.
    pub(crate) fn end_delay(&mut self, now: Instant) {
        self.assignor.end_delay(now);
    }

    pub(crate) fn is_delay_over(&self, now: Instant) -> bool {
        self.assignor.is_delay_over(now)
    }

    /// Decides a round. Returns what each member is told, by member id.
    pub(crate) fn decide(
        &mut self,
        now: Instant,
        joined: JoinResult,
        configs: &Configs,
    ) -> BTreeMap<String, Assignment> {
        let JoinResult {
            generation,
            last_completed,
            protocol,
            leader,
            members,
        } = joined;
        self.last_owners.append(&mut self.owners);
        self.workers = members.values().map(|member| member.url.clone()).collect();

        let newest = members
            .values()
            .map(|member| member.config_offset)
            .max()
            .unwrap_or(-1);
        let blank = Assignment {
            is_mismatch: configs.offset() < newest,
            leader_url: members
                .get(&leader)
                .map(|member| member.url.clone())
                .unwrap_or_default(),
            leader,
            config_offset: newest.max(configs.offset()),
            assigned: Vec::new(),
            revoked: Vec::new(),
            delay: Duration::ZERO,
        };

        if blank.is_mismatch {
            return members
                .into_keys()
                .map(|member| (member, blank.clone()))
                .collect_map();
        }

        let configured = configured(configs);
        self.last_owners.retain(|part, _| configured.contains(part));
        let url = |member: &str| members[member].url.clone();
        if protocol == Protocol::Eager {
            let given = eager::assign(&configured, &members.keys().cloned().collect_set());
            for (member, parts) in &given {
                self.owners
                    .extend(parts.iter().map(|part| (part.clone(), url(member))));
            }

            return given
                .into_iter()
                .map(|(member, assigned)| {
                    (
                        member,
                        Assignment {
                            assigned,
                            ..blank.clone()
                        },
                    )
                })
                .collect_map();
        }

        let runs = |member: &Metadata| {
            member
                .runs
                .as_ref()
                .map(|runs| runs.assigned.clone())
                .unwrap_or_default()
        };

        let runs = members
            .iter()
            .map(|(member, metadata)| (member.clone(), runs(metadata)))
            .collect_map();
        let round = Round {
            generation,
            last_completed,
            configured,
            members: runs,
        };
        let owners = self.last_owners_among(&members);
        let decision = self.assignor.assign(now, &round, &owners);
        let mut told = BTreeMap::new();

        for (member, share) in decision.members {
            self.owners
                .extend(share.runs.into_iter().map(|part| (part, url(&member))));
            let assigned = share.starts;
            let revoked = share.stops;
            let delay = decision.delay;
            told.insert(
                member,
                Assignment {
                    assigned,
                    revoked,
                    delay,
                    ..blank.clone()
                },
            );
        }
        told
    }

    /// Returns for each part the member at the address where it last ran.
    fn last_owners_among(&self, members: &BTreeMap<String, Metadata>) -> BTreeMap<Part, String> {
        let by_url: BTreeMap<_, _> = members
            .iter()
            .map(|(id, member)| (&member.url, id))
            .collect();
        self.last_owners
            .iter()
            .filter_map(|(part, url)| Some((part.clone(), (*by_url.get(url)?).clone())))
            .collect()
    }
}

/// Returns everything that must run according to the topic of configurations.
pub(crate) fn configured(configs: &Configs) -> BTreeSet<Part> {
    let mut parts = BTreeSet::new();
    for (name, connector) in configs.connectors() {
        parts.insert(Part::Connector(name.to_owned()));
        let tasks = 0..connector.tasks.len();
        parts.extend(tasks.map(|task| {
            Part::Task(TaskId {
                connector: name.to_owned(),
                task,
            })
        }));
    }
    parts
}
