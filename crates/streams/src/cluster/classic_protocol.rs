//! What a stream thread says in a classic group, and what it decides when it leads.

use crate::{
    instance::shared::{Shared, now_ms},
    model::ids::TaskId,
    planning::{
        assign::{
            self, Leader,
            messages::{MemberInfo, RUNNING, Report},
            placement::Rules,
        },
        layout::id_of,
        restore,
    },
};
use base::CollectOrdered;
use bytes::Bytes;
use client::{
    TopicPartition,
    consumer::assignor::PROTOCOL_TYPE,
    group::{JoinedMember, Protocol, Round},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub(crate) struct ClassicProtocol {
    shared: Arc<Shared>,
    /// The partitions that the stream thread has while it joins.
    pub(crate) owned: BTreeSet<TopicPartition>,
    /// The tasks of these whose state is up to date.
    pub(crate) running: BTreeSet<TaskId>,
    /// The rebalance in which it got them.
    pub(crate) generation: i32,
    caught_up: BTreeSet<TaskId>,
    reads_backlog: BTreeSet<i32>,
    /// Whether a standby has caught up or a backlog was read since the member joined last.
    has_advanced: bool,
    rebalance: u8,
}

impl ClassicProtocol {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        let (owned, running, caught_up, reads_backlog) = Default::default();
        Self {
            shared,
            owned,
            running,
            generation: -1,
            caught_up,
            reads_backlog,
            has_advanced: false,
            rebalance: 0,
        }
    }

    /// Notes the lags of the standbys, and whose backlog is being read. Returns whether the leader
    /// has yet to learn of something that lets tasks move.
    pub(crate) fn advance(
        &mut self,
        lags: &BTreeMap<TaskId, i64>,
        reads_backlog: BTreeSet<i32>,
    ) -> bool {
        let acceptable = lags
            .iter()
            .filter(|(_, lag)| **lag <= self.shared.tuning.acceptable_lag);
        let caught_up: BTreeSet<TaskId> = acceptable.map(|(task, _)| *task).collect_set();
        self.has_advanced |=
            !caught_up.is_subset(&self.caught_up) || !self.reads_backlog.is_subset(&reads_backlog);
        (self.caught_up, self.reads_backlog) = (caught_up, reads_backlog);
        self.has_advanced
    }
}

/// The sum of the changelog offsets of each task whose state is here.
pub(crate) fn offset_sums(shared: &Shared) -> BTreeMap<TaskId, i64> {
    // If the state cannot be read, the task may move to another instance.
    let sum = |task: &TaskId| {
        restore::offset_sum(&shared.topology, *task, &shared.config.state)
            .ok()
            .flatten()
    };
    shared
        .tasks()
        .keys()
        .filter_map(|task| Some((*task, sum(task)?)))
        .collect_map()
}

impl Protocol for ClassicProtocol {
    fn kind(&self) -> &str {
        PROTOCOL_TYPE
    }

    fn metadata(&mut self) -> Vec<(String, Bytes)> {
        (self.rebalance, self.has_advanced) = (self.rebalance.wrapping_add(1), false);
        let mut state = offset_sums(&self.shared);
        let mut ends = BTreeMap::new();
        for task in self
            .running
            .iter()
            .filter(|task| restore::is_stateful(&self.shared.topology, **task))
        {
            ends.extend(state.insert(*task, RUNNING).map(|end| (*task, end)));
        }

        let workers = self.shared.topology.0.workers.as_ref();
        let report = Report {
            ends,
            caught_up: self.caught_up.clone(),
            reads_backlog: self.reads_backlog.clone(),
            worker_version: workers.map_or(0, |it| it.version.into()),
            claimed_ms: self.shared.claimed_ms(),
        };
        let info = MemberInfo {
            process: self.shared.process,
            host: self.shared.config.host.clone(),
            state,
            rebalance: self.rebalance,
            error: 0,
            report: Some(report),
        };

        let joins = assign::join(
            self.shared.layout().inputs.clone(),
            self.owned.clone(),
            self.generation,
            &info,
        );
        vec![(assign::PROTOCOL.to_owned(), joins)]
    }

    fn assign(&mut self, _: &Round, members: &[JoinedMember]) -> Vec<(String, Bytes)> {
        let layout = self.shared.layout();
        let tuning = &self.shared.tuning;
        let rules = Rules {
            standbys: tuning.standbys,
            max_warmups: tuning.max_warmups,
            acceptable_lag: tuning.acceptable_lag,
            logged: layout
                .parts
                .iter()
                .filter(|part| !part.changelogs.is_empty())
                .map(id_of)
                .collect_set(),
            ordered: self
                .shared
                .dataflow
                .ordered
                .iter()
                .map(|component| self.shared.dataflow.parts(*component))
                .collect(),
        };

        let interval = i64::try_from(tuning.probing_interval.as_millis()).unwrap_or(i64::MAX);
        let leader = Leader {
            tasks: &layout.tasks,
            topics: (!self.shared.topology.has_patterns()).then_some(&layout.inputs),
            rules: &rules,
            // The largest value means never.
            probe_at: now_ms().saturating_add(interval).min(i64::MAX - 1),
        };

        let (responses, problems) = assign::lead(leader, members);
        for problem in problems {
            tracing::warn!("{}: {problem}", self.shared.config.application_id);
        }
        responses
    }
}
