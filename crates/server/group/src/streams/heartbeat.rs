//! The heartbeat of a member that joins or stays.
//!
//! It writes, in this order and only what has changed: the member, the topology, the group epoch,
//! the target assignment, and the member's own assignment. Everything that can fail is checked
//! before the soft state changes.

use super::{
    Heartbeat, HeartbeatReply, MemberMetadata, Role, Status, StatusCode, StreamsGroup, TaskId,
    Tasks, Topology,
    assignor::{self, Standbys},
    endpoints,
    layout::Layout,
    member::{Assignment, Goal, MemberState, Participant},
    records::{GroupMetadata, Writer},
    refiner::{self, Refined, Warmups},
    report,
    soft::{CachedLayout, Soft},
    state::Stored,
};
use crate::{
    Cluster, Error, Failure, MemberId,
    epochs::{JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH, check_member_epoch},
    turn::Turn,
};
use base::ColdSort;
use config::GroupSettings;
use coordinator::Now;
use std::{borrow::Cow, sync::Arc, time::Duration};

static NO_TASKS: Tasks = Tasks::new();

/// The member that sent the heartbeat.
struct Sender<'a> {
    id: &'a MemberId,
    /// The id under which the log has it. A static member that returns has a new one.
    stored_id: &'a MemberId,
    stored_metadata: Option<&'a MemberMetadata>,
    metadata: MemberMetadata,
    current: Cow<'a, Assignment>,
}

/// One heartbeat on its way through the group.
struct Round<'a> {
    stored: &'a Stored,
    soft: &'a mut Soft,
    request: &'a Heartbeat,
    sender: Sender<'a>,
    topology: &'a Topology,
    layout: &'a Layout,
    settings: &'a GroupSettings,
    now: Now,
    writer: Writer<'a>,
    statuses: Vec<Status>,
}

impl StreamsGroup {
    pub(super) fn stay(
        &mut self,
        turn: &mut Turn<'_>,
        request: &Heartbeat,
    ) -> Result<HeartbeatReply, Failure> {
        let Self {
            id: group_id,
            stored,
            soft,
        } = self;
        let cluster = turn.cluster;
        let settings = cluster.settings(group_id);
        let sender = Sender::find(
            stored,
            request,
            count(cluster.config().group_streams_max_size),
        )?;
        let (topology, is_new_topology) = choose_topology(stored, request)?;
        let known = soft.layout.as_ref().filter(|_| !is_new_topology);
        let cached = CachedLayout::refresh(known, topology, cluster);
        check_tasks(request, &sender.current, &cached.layout)?;

        if !is_new_topology {
            soft.layout = Some(cached.clone());
        }
        if cached.metadata_hash != stored.metadata.metadata_hash && soft.endpoints_epoch.0 != 0 {
            soft.endpoints_epoch.bump();
        }
        if stored.members.is_empty() {
            soft.assign_after =
                Some(turn.now.instant + settings.streams_initial_rebalance_delay_ms);
        }
        let mut round = Round {
            stored,
            soft,
            request,
            sender,
            topology,
            layout: &cached.layout,
            settings,
            now: turn.now,
            writer: Writer {
                group_id,
                batch: &mut turn.out.records,
            },
            statuses: Vec::new(),
        };
        round.take_report();
        let has_member_changed = round.write_member();
        if is_new_topology {
            round.writer.topology(topology);
        }
        let metadata =
            round.write_group(cached.metadata_hash, has_member_changed || is_new_topology);
        let assignment_epoch = round.plan(&metadata);
        let next = round.reconcile(assignment_epoch);
        let reply = round.reply(next.as_ref(), &metadata.standbys, cluster);

        let timeout = rebalance_timeout(&round.sender.metadata);
        let member_id = &request.member_id;
        turn.extend_session(group_id, member_id, settings.streams_session_timeout_ms);
        // The timeout is never cancelled, as the log may refuse this step. It is ignored once it is
        // outdated.
        if let Some(next) = next.filter(|next| next.state == MemberState::Unrevoked) {
            turn.start_rebalance_timeout(group_id, member_id, next.epoch, timeout);
        }
        Ok(reply)
    }
}

fn count(setting: i32) -> usize {
    usize::try_from(setting).unwrap_or(0)
}

pub(super) fn rebalance_timeout(metadata: &MemberMetadata) -> Duration {
    crate::timers::millis(metadata.rebalance_timeout_ms)
}

impl<'a> Sender<'a> {
    fn find(stored: &'a Stored, request: &'a Heartbeat, max_size: usize) -> Result<Self, Failure> {
        let id = &request.member_id;
        let found = if request.is_join() {
            let instance = request.instance_id.as_ref();
            match instance.and_then(|instance| Some((instance, stored.static_member(instance)?))) {
                Some((instance, (other, member)))
                    if other != id && member.current.epoch != STATIC_LEAVE_EPOCH =>
                {
                    return Err(Failure::UnreleasedInstance(instance.clone()));
                }
                Some((_, (other, _))) if other != id && stored.members.contains_key(id) => {
                    let message = format!("member id `{id}` is in use; join with a new one");
                    return Err(Failure::InvalidRequest(message));
                }
                Some((_, found)) => Some(found),
                None => stored.members.get_key_value(id),
            }
        } else {
            let member = StreamsGroup::identify(stored, request)?;
            let Assignment {
                epoch,
                previous_epoch,
                assigned,
                ..
            } = &member.current;
            let is_assigned = |(task, role): (&TaskId, &Role)| assigned.get(task) == Some(role);
            let owns_only_assigned = || {
                request
                    .owned
                    .as_ref()
                    .is_some_and(|owned| owned.iter().all(is_assigned))
            };
            check_member_epoch(
                request.member_epoch,
                *epoch,
                *previous_epoch,
                owns_only_assigned,
            )?;
            Some((id, member))
        };

        if found.is_none() && stored.members.len() >= max_size {
            return Err(Error::GroupFull { max_size }.into());
        }
        let stored_metadata = found.map(|(_, member)| &member.metadata);
        let mut sender = Self {
            id,
            stored_id: found.map_or(id, |(stored_id, _)| stored_id),
            stored_metadata,
            metadata: updated(stored_metadata.cloned().unwrap_or_default(), request),
            current: found.map_or_else(Cow::default, |(_, member)| Cow::Borrowed(&member.current)),
        };

        if request.is_join() && found.is_some() {
            sender.rejoin(stored);
        }
        Ok(sender)
    }

    /// A member that joins again owns nothing. It keeps its tasks, except those that its new
    /// process has already.
    fn rejoin(&mut self, stored: &Stored) {
        let mut current = self.current.as_ref().clone();
        if current.epoch == STATIC_LEAVE_EPOCH {
            (current.epoch, current.previous_epoch) = (JOIN_EPOCH, JOIN_EPOCH);
        }
        let before = current.assigned.len();
        current
            .assigned
            .retain(|task, _| self.is_free(stored, task, Role::Standby));
        if current.assigned.len() != before {
            current.state = MemberState::Unreleased;
        }
        self.current = Cow::Owned(current);
    }

    /// An active task has one member, and a process has each task once, whatever the roles.
    fn is_free(&self, stored: &Stored, task: &TaskId, role: Role) -> bool {
        stored
            .holders(task)
            .filter(|(id, ..)| *id != self.stored_id)
            .all(|(_, holder, is_running)| {
                holder.metadata.process_id != self.metadata.process_id
                    && !(is_running && role == Role::Active)
            })
    }
}

fn updated(known: MemberMetadata, request: &Heartbeat) -> MemberMetadata {
    MemberMetadata {
        instance_id: request.instance_id.clone().or(known.instance_id),
        rack_id: request.rack_id.clone().or(known.rack_id),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        rebalance_timeout_ms: request
            .rebalance_timeout_ms
            .unwrap_or(known.rebalance_timeout_ms),
        topology_epoch: request
            .topology
            .as_ref()
            .map_or(known.topology_epoch, |topology| topology.epoch()),
        process_id: request.process_id.clone().unwrap_or(known.process_id),
        endpoint: request
            .endpoint
            .clone()
            .or(known.endpoint.filter(|_| !request.is_join())),
        tags: request.tags.clone().unwrap_or(known.tags),
    }
}

/// Returns the topology of the group after this heartbeat, and whether it is new.
fn choose_topology<'a>(
    stored: &'a Stored,
    request: &'a Heartbeat,
) -> Result<(&'a Arc<Topology>, bool), Failure> {
    match (&stored.topology, &request.topology) {
        (Some(known), None) => Ok((known, false)),
        (Some(known), Some(sent)) if sent.epoch() < known.epoch() || sent == known => {
            Ok((known, false))
        }
        (Some(_), Some(_)) if !stored.members.is_empty() => Err(Failure::InvalidRequest(format!(
            "the topology differs from that of group `{:.255}`; stop all its members before you \
             change the topology",
            request.group_id.as_str()
        ))),
        (_, Some(sent)) => Ok((sent, true)),
        // The record of the topology is lost. The member sends it when it joins again.
        (None, None) => Err(Error::UnknownMember(request.member_id.clone()).into()),
    }
}

fn check_tasks(request: &Heartbeat, current: &Assignment, layout: &Layout) -> Result<(), Failure> {
    match &layout.problem {
        Some(problem) if layout.is_too_large && request.is_join() => {
            return Err(Failure::InvalidTopology(problem.detail.clone()));
        }
        Some(_) => return Ok(()),
        None => {}
    }

    // A topic can be created again with fewer partitions while a member holds the others.
    let is_held =
        |task: &TaskId| current.assigned.contains_key(task) || current.revoking.contains_key(task);
    match request
        .owned
        .iter()
        .flat_map(Tasks::keys)
        .find(|task| !layout.contains(task) && !is_held(task))
    {
        Some(TaskId {
            subtopology,
            partition,
        }) => Err(Failure::InvalidRequest(format!(
            "the member owns task {partition} of subtopology `{:.255}`, which the topology does \
             not have",
            subtopology.as_str()
        ))),
        None => Ok(()),
    }
}

impl Round<'_> {
    fn take_report(&mut self) {
        let id = self.sender.id;
        let report = match self.soft.reports.get_mut(id) {
            Some(report) => report,
            None => self.soft.reports.entry(id.detached()).or_default(),
        };
        report.update(self.request, self.topology);
        report.watch_warmups(
            &self.sender.current.assigned,
            self.now.instant,
            self.settings,
        );
    }

    /// Returns whether the member needs a new assignment.
    fn write_member(&mut self) -> bool {
        let Sender {
            id,
            stored_id,
            stored_metadata,
            ref metadata,
            ..
        } = self.sender;

        if id != stored_id {
            self.writer.remove_member(stored_id);
            self.writer.member(id, metadata);
            self.writer.target(
                id,
                self.stored
                    .target
                    .members
                    .get(stored_id)
                    .unwrap_or(&NO_TASKS),
            );
            self.soft.refined = None;
        } else if stored_metadata != Some(metadata) {
            self.writer.member(id, metadata);
        }
        stored_metadata.is_none_or(|stored| stored.differs_for_assignor(metadata))
    }

    /// Begins a new group epoch if anything that the assignment depends on has changed.
    fn write_group(&mut self, metadata_hash: i64, has_changed: bool) -> GroupMetadata {
        let mut metadata = GroupMetadata {
            metadata_hash,
            validated_topology_epoch: if self.layout.problem.is_none() {
                self.topology.epoch()
            } else {
                -1
            },
            standbys: Standbys {
                replicas: count(self.settings.streams_num_standby_replicas),
                rack_aware_tags: self.settings.streams_rack_aware_assignment_tags.clone(),
            },
            ..self.stored.metadata
        };

        if has_changed || metadata != self.stored.metadata {
            metadata.epoch = metadata.epoch.saturating_add(1);
            self.writer.group(&metadata);
        }
        metadata
    }

    /// Brings the target assignment and the step towards it up to date. Returns the assignment
    /// epoch.
    fn plan(&mut self, metadata: &GroupMetadata) -> i32 {
        let target = &self.stored.target;
        let is_behind = metadata.epoch > target.epoch;
        if is_behind {
            let interval = self.settings.streams_assignment_interval_ms;
            let delay = if self
                .soft
                .assign_after
                .is_some_and(|at| self.now.instant < at)
            {
                "initial rebalance delay"
            } else if !target.is_due(metadata.epoch, self.now.unix_ms, interval) {
                "assignment interval"
            } else {
                self.assign(metadata);
                return metadata.epoch;
            };
            self.status(
                StatusCode::AssignmentDelayed,
                format!("Assignment delayed due to the configured {delay}."),
            );
        }

        let known = self
            .soft
            .refined
            .as_ref()
            .filter(|(epoch, _)| *epoch == target.epoch)
            .map(|(_, step)| step);
        let progress = &self.soft.reports[self.sender.id].progress;
        if known.is_some_and(|known| {
            is_behind || !known.is_outdated(self.sender.id, progress, self.warmups())
        }) {
            return target.epoch;
        }

        let members = self.participants();
        let refined = refiner::refine(&members, self.layout, self.warmups(), known);
        let is_new_step = match known {
            Some(known) => known.tasks != refined.tasks,
            // Another coordinator has planned this epoch. Its plan shows in the members that have
            // carried it out.
            None => members.iter().any(|Participant { id, current, .. }| {
                (current.state, current.epoch) == (MemberState::Stable, target.epoch)
                    && current.assigned != refined.tasks[*id]
            }),
        };

        let mut epoch = target.epoch;
        if is_new_step && !is_behind {
            epoch = metadata.epoch.max(epoch).saturating_add(1);
            self.writer.group(&GroupMetadata {
                epoch,
                ..metadata.clone()
            });
            self.writer.target_epoch(epoch, target.computed_ms);
        }

        // A step without an epoch of its own serves only this heartbeat: members that are stable
        // would not take it.
        self.soft.refined = Some((
            if is_new_step && is_behind {
                LEAVE_EPOCH
            } else {
                epoch
            },
            refined,
        ));
        epoch
    }

    fn assign(&mut self, metadata: &GroupMetadata) {
        let mut members = self.participants();
        let targets = assignor::assign(&members, self.layout, &metadata.standbys);
        let mut changed = Vec::new();
        for (member, target) in members.iter_mut().zip(&targets) {
            if member.target != target || !self.stored.target.members.contains_key(member.id) {
                changed.push((member.id.clone(), target));
            }
            member.target = target;
        }

        let previous = self
            .soft
            .refined
            .as_ref()
            .filter(|(epoch, _)| *epoch == self.stored.target.epoch);
        let refined = refiner::refine(
            &members,
            self.layout,
            self.warmups(),
            previous.map(|(_, step)| step),
        );

        // A static member that returns with a stale topology has inherited a target.
        for (id, target) in &self.stored.target.members {
            let id = if id == self.sender.stored_id {
                self.sender.id
            } else {
                id
            };
            if !target.is_empty() && !refined.tasks.contains_key(id) {
                changed.push((id.clone(), &NO_TASKS));
            }
        }

        for (id, target) in changed {
            self.writer.target(&id, target);
        }
        self.writer.target_epoch(metadata.epoch, self.now.unix_ms);
        self.soft.refined = Some((metadata.epoch, refined));
    }

    /// Returns the members that can be given tasks, with the sender as it is after this heartbeat.
    fn participants(&self) -> Vec<Participant<'_>> {
        let Sender {
            id,
            stored_id,
            ref metadata,
            ref current,
            ..
        } = self.sender;

        let others = self
            .stored
            .members
            .iter()
            .filter(|(other, _)| *other != stored_id);
        let all = others
            .map(|(id, member)| (id, id, &member.metadata, &member.current))
            .chain([(id, stored_id, metadata, current.as_ref())]);
        let mut members: Vec<Participant<'_>> = all
            .filter(|(_, _, metadata, _)| !self.is_stale(metadata))
            .map(|(id, stored_id, metadata, current)| Participant {
                id,
                metadata,
                current,
                target: self
                    .stored
                    .target
                    .members
                    .get(stored_id)
                    .unwrap_or(&NO_TASKS),
                progress: self.soft.reports.get(id).map(|report| &report.progress),
            })
            .collect();
        members.cold_sort_by_key(|member| member.id);
        members
    }

    /// A member with an older topology gets no tasks, because it would take their ids for other
    /// ones.
    fn is_stale(&self, metadata: &MemberMetadata) -> bool {
        metadata.topology_epoch < self.topology.epoch()
    }

    fn warmups(&self) -> Warmups {
        Warmups {
            replicas: count(self.settings.streams_num_warmup_replicas),
            acceptable_lag: self.settings.streams_acceptable_recovery_lag,
        }
    }

    /// Returns the member's assignment if it has changed.
    fn reconcile(&mut self, epoch: i32) -> Option<Assignment> {
        let sender = &self.sender;
        let step: Option<&Refined> = self.soft.refined.as_ref().map(|(_, step)| step);
        let goal = Goal {
            epoch,
            tasks: step
                .and_then(|step| step.tasks.get(sender.id))
                .unwrap_or(&NO_TASKS),
        };
        let is_free = |task: &TaskId, role| sender.is_free(self.stored, task, role);
        let next = sender
            .current
            .reconcile(goal, self.request.owned.as_ref(), is_free)
            .or_else(|| {
                let stored = self
                    .stored
                    .members
                    .get(sender.id)
                    .map(|member| &member.current);
                (self.request.is_join() && stored != Some(&sender.current))
                    .then(|| sender.current.as_ref().clone())
            })?;
        self.writer.current(sender.id, &next);
        Some(next)
    }

    fn reply(
        &mut self,
        next: Option<&Assignment>,
        standbys: &Standbys,
        cluster: &Cluster,
    ) -> HeartbeatReply {
        self.add_statuses(standbys);
        let Self {
            request,
            sender,
            stored,
            soft,
            topology,
            ..
        } = self;

        let current = next.unwrap_or(&sender.current);
        let before = stored
            .members
            .get(sender.stored_id)
            .map_or(&NO_TASKS, |member| &member.current.assigned);
        let have_tasks_changed = next.is_some_and(|next| next.assigned != *before);
        let endpoint = sender.metadata.endpoint.as_ref();

        if endpoint
            != sender
                .stored_metadata
                .and_then(|stored| stored.endpoint.as_ref())
            || (have_tasks_changed && endpoint.is_some())
        {
            soft.endpoints_epoch.bump();
        }

        let endpoints_epoch = soft.endpoints_epoch.0;
        let lacks_endpoints = request.endpoints_epoch != endpoints_epoch
            || (request.is_join() && endpoints_epoch != 0);
        let endpoints = lacks_endpoints.then(|| {
            let others = stored
                .members
                .iter()
                .filter(|(id, _)| *id != sender.stored_id);
            let all = others
                .map(|(_, member)| (&member.metadata, &member.current))
                .chain([(&sender.metadata, current)]);
            all.filter_map(|(metadata, current)| {
                endpoints::partitions(metadata, &current.assigned, topology, cluster)
            })
            .collect()
        });

        // A member whose epoch or tasks are not the expected ones may have missed a response.
        let lacks_tasks = have_tasks_changed
            || request.member_epoch != sender.current.epoch
            || request.is_join()
            || request
                .owned
                .as_ref()
                .is_some_and(|owned| *owned != current.assigned);
        HeartbeatReply {
            member_epoch: current.epoch,
            heartbeat_interval: self.settings.streams_heartbeat_interval_ms,
            task_offset_interval: report::interval(&current.assigned, self.settings),
            acceptable_recovery_lag: self.settings.streams_acceptable_recovery_lag,
            statuses: std::mem::take(&mut self.statuses),
            tasks: lacks_tasks.then(|| current.assigned.clone()),
            endpoints_epoch,
            endpoints,
            create_topics: soft.creation.begin(self.layout, self.now.instant),
        }
    }

    fn add_statuses(&mut self, standbys: &Standbys) {
        if self.is_stale(&self.sender.metadata) {
            let own = self.sender.metadata.topology_epoch;
            let group = self.topology.epoch();
            let detail = format!(
                "The member's topology epoch {own} is behind the group's topology epoch {group}."
            );
            self.status(StatusCode::StaleTopology, detail);
        }

        if let Some(Status { code, detail }) = &self.layout.problem {
            self.status(
                *code,
                format!("{detail}{}", self.soft.creation.explanation(self.layout)),
            );
        }

        if self.request.shutdown_application {
            self.soft
                .shutdown_requested_by
                .get_or_insert_with(|| self.sender.id.detached());
        }

        if let Some(member_id) = &self.soft.shutdown_requested_by {
            let detail = format!(
                "Streams group member {:.255} encountered a fatal error and requested a shutdown \
                 for the entire application.",
                member_id.as_str()
            );
            self.status(StatusCode::ShutdownApplication, detail);
        }

        let required = standbys.rack_aware_tags.iter().map(String::as_str);
        let missing: Vec<&str> = required
            .filter(|tag| !self.sender.metadata.tags.contains_key(*tag))
            .collect();
        if !missing.is_empty() {
            let detail = format!(
                "Missing required client tags for rack-aware standby assignment: [{:.1000}]. Set \
                 client.tag.<key> for each.",
                missing.join(", ")
            );
            self.status(StatusCode::MissingClientTags, detail);
        }
    }

    fn status(&mut self, code: StatusCode, detail: String) {
        self.statuses.push(Status { code, detail });
    }
}
