//! ConsumerGroupHeartbeat: who sends it, what has changed, and what the member is told.

use super::{
    Assignment, ConsumerGroup, Heartbeat, HeartbeatReply, TopicFilter,
    assign::Assignor,
    by_topic,
    member::{Member, Profile, Progress},
    reconcile::Step,
    target::Update,
};
use crate::{
    Cluster, Error, Failure, InstanceId, MemberId,
    epochs::{JOIN_EPOCH, LEAVE_EPOCH, STATIC_LEAVE_EPOCH, check_member_epoch},
    groups::Groups,
    kind::Missing,
    turn::Turn,
};
use base::CollectOrdered;
use std::sync::Arc;

impl Groups {
    pub(crate) fn consumer_heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        request: &Heartbeat,
        filter: Option<&TopicFilter>,
    ) -> Result<HeartbeatReply, Failure> {
        check_request(request, turn.cluster)?;
        let handle =
            |group: &mut ConsumerGroup, turn: &mut Turn<'_>| group.heartbeat(turn, request, filter);
        let is_joining = request.member_epoch == JOIN_EPOCH;
        match self.classic_mut(&request.group_id) {
            Some(classic) if is_joining && classic.state() != crate::State::Empty => {
                ConsumerGroup::upgrade(turn, classic, handle)
            }
            _ => self.with_kind(
                turn,
                &request.group_id,
                Missing::create_if(is_joining),
                handle,
            ),
        }
    }
}

/// The member that a join or a heartbeat is about, before the request changes it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Sender<'a> {
    New,
    Known(&'a Member),
    /// The former process of a static member, whose place the sender takes.
    Successor(&'a MemberId, &'a Member),
}

impl<'a> Sender<'a> {
    pub(super) fn member(self) -> Option<&'a Member> {
        match self {
            Self::New => None,
            Self::Known(member) | Self::Successor(_, member) => Some(member),
        }
    }
}

impl ConsumerGroup {
    fn heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        request: &Heartbeat,
        filter: Option<&TopicFilter>,
    ) -> Result<HeartbeatReply, Failure> {
        if request.member_epoch < JOIN_EPOCH {
            self.leave(turn, request)?;
            return Ok(HeartbeatReply {
                member_epoch: request.member_epoch,
                heartbeat_interval_ms: 0,
                assignment: None,
            });
        }
        self.check_metadata_hash(turn);
        let owned: Option<Assignment> = request.owned.as_ref().map(|topics| {
            topics
                .iter()
                .flat_map(|(id, partitions)| partitions.iter().map(|index| (*id, *index)))
                .collect_set()
        });
        let sender = self.identify(request, owned.as_ref())?;
        self.check_size(sender, turn.cluster)?;
        let profile = updated_profile(sender.member(), request);
        let update = Update {
            member_id: &request.member_id,
            sender,
            profile: &profile,
        };
        let Step { before, after } = self.update_member(turn, update, owned.as_ref());
        let progress = after.as_ref().unwrap_or(&before);

        // A client sends all fields after an error, when it may have missed a response.
        let is_full = request.rebalance_timeout_ms.is_some()
            && (request.topics.is_some() || request.pattern.is_some())
            && owned.is_some();
        let has_changed = after
            .as_ref()
            .is_some_and(|after| !after.assigned.keys().eq(before.assigned.keys()));
        let interval = turn.heartbeat_interval(
            turn.cluster
                .settings(&self.id)
                .consumer_heartbeat_interval_ms,
        );
        let reply = HeartbeatReply {
            member_epoch: progress.epoch,
            heartbeat_interval_ms: i32::try_from(interval.as_millis()).unwrap_or(i32::MAX),
            assignment: (is_full || has_changed)
                .then(|| by_topic(progress.assigned.keys().copied())),
        };
        drop(before);
        self.extend_session(turn, &request.member_id, &profile);
        self.search_if_due(turn, profile.subscription.pattern.as_ref(), filter);
        Ok(reply)
    }

    fn identify(
        &self,
        request: &Heartbeat,
        owned: Option<&Assignment>,
    ) -> Result<Sender<'_>, Failure> {
        let Heartbeat {
            member_id,
            instance_id,
            member_epoch,
            ..
        } = request;

        if *member_epoch != JOIN_EPOCH {
            let member = self.sender(member_id, instance_id.as_ref())?;
            let Progress {
                epoch,
                previous_epoch,
                assigned,
                ..
            } = &member.progress;
            let owns_only_assigned = || {
                owned.is_some_and(|owned| {
                    owned
                        .iter()
                        .all(|partition| assigned.contains_key(partition))
                })
            };
            check_member_epoch(*member_epoch, *epoch, *previous_epoch, owns_only_assigned)?;
            return Ok(Sender::Known(member));
        }

        match (self.joiner(member_id, instance_id.as_ref())?, instance_id) {
            // A classic member cannot say that it is away.
            (Sender::Successor(_, former), Some(instance_id))
                if former.progress.epoch != STATIC_LEAVE_EPOCH
                    && former.profile.classic.is_none() =>
            {
                Err(Failure::UnreleasedInstance(instance_id.clone()))
            }
            (sender, _) => Ok(sender),
        }
    }

    /// Finds the place of a member that joins with this id.
    pub(super) fn joiner(
        &self,
        member_id: &MemberId,
        instance_id: Option<&InstanceId>,
    ) -> Result<Sender<'_>, Failure> {
        let owner = instance_id.and_then(|instance_id| self.index.instances.get(instance_id));
        match (
            self.members.get(member_id),
            owner.filter(|owner| *owner != member_id),
        ) {
            (None, None) => Ok(Sender::New),
            (Some(member), None) => Ok(Sender::Known(member)),
            (None, Some(owner)) => Ok(Sender::Successor(owner, self.member(owner)?)),
            (Some(_), Some(owner)) => Err(Failure::InvalidRequest(format!(
                "member `{member_id}` is in the group already and cannot take the instance id of \
                 `{owner}`; join with a new member id"
            ))),
        }
    }

    pub(super) fn check_size(&self, sender: Sender<'_>, cluster: &Cluster) -> Result<(), Error> {
        let max_size = max_size(cluster);
        match sender {
            Sender::New if self.members.len() >= max_size => Err(Error::GroupFull { max_size }),
            _ => Ok(()),
        }
    }

    pub(super) fn extend_session(
        &self,
        turn: &mut Turn<'_>,
        member_id: &MemberId,
        profile: &Profile,
    ) {
        let timeout = match &profile.classic {
            Some(classic) => classic.session_timeout(),
            None => turn.cluster.settings(&self.id).consumer_session_timeout_ms,
        };
        turn.extend_session(&self.id, member_id, timeout);
    }

    fn leave(&self, turn: &mut Turn<'_>, request: &Heartbeat) -> Result<(), Error> {
        let member = self.sender(&request.member_id, request.instance_id.as_ref())?;
        if request.member_epoch == LEAVE_EPOCH {
            self.remove(turn, &[&request.member_id].into());
        } else {
            // It keeps its assignment until its session ends, but uses nothing any more.
            let mut away = member.progress.restarted(STATIC_LEAVE_EPOCH);
            away.revoking.clear();
            turn.out
                .records
                .push(self.progress_record(&request.member_id, Some(&away)));
        }
        Ok(())
    }
}

pub(super) fn max_size(cluster: &Cluster) -> usize {
    usize::try_from(cluster.config().group_consumer_max_size).unwrap_or(1)
}

fn updated_profile(member: Option<&Member>, request: &Heartbeat) -> Profile {
    let known = member
        .map(|member| member.profile.clone())
        .unwrap_or_default();

    // A join says everything: nothing is left of what an earlier process asked for.
    let mut profile = match request.member_epoch {
        JOIN_EPOCH => Profile {
            instance_id: known.instance_id,
            ..Profile::default()
        },
        _ => known,
    };
    profile.instance_id = request.instance_id.clone().or(profile.instance_id);
    profile.rack_id = request.rack_id.clone().or(profile.rack_id);
    profile.assignor = request.assignor.clone().or(profile.assignor);
    profile.rebalance_timeout_ms = request
        .rebalance_timeout_ms
        .unwrap_or(profile.rebalance_timeout_ms);
    profile.client_id.clone_from(&request.client_id);
    profile.client_host.clone_from(&request.client_host);
    profile.classic = None;
    if let Some(topics) = &request.topics {
        profile.subscription.topics = Arc::new(topics.iter().cloned().collect_set());
    }
    if let Some(pattern) = &request.pattern {
        profile.subscription.pattern = Some(pattern.clone()).filter(|pattern| !pattern.is_empty());
    }
    profile
}

fn check_request(request: &Heartbeat, cluster: &Cluster) -> Result<(), Failure> {
    let epoch = request.member_epoch;
    let is_joining = request.member_epoch == JOIN_EPOCH;
    let problems = [
        (
            request.group_id.as_str().is_empty(),
            "the group id is empty",
        ),
        (
            request.member_id.as_str().is_empty(),
            "the member id is empty",
        ),
        (
            request
                .instance_id
                .as_ref()
                .is_some_and(|id| id.as_str().trim().is_empty()),
            "the instance id is empty",
        ),
        (
            request
                .rack_id
                .as_ref()
                .is_some_and(|id| id.trim().is_empty()),
            "the rack id is empty",
        ),
        (epoch < STATIC_LEAVE_EPOCH, "the lowest member epoch is -2"),
        (
            epoch == STATIC_LEAVE_EPOCH && request.instance_id.is_none(),
            "the instance id is missing",
        ),
        (
            is_joining && request.rebalance_timeout_ms.is_none(),
            "the rebalance timeout is missing",
        ),
        (
            is_joining && request.topics.is_none() && request.pattern.is_none(),
            "topics or a pattern must be given",
        ),
        (
            is_joining && request.owned.as_ref().is_none_or(|owned| !owned.is_empty()),
            "the owned partitions must be an empty list",
        ),
    ];

    if let Some((_, problem)) = problems.into_iter().find(|(holds, _)| *holds) {
        return Err(Failure::InvalidRequest(format!(
            "invalid heartbeat with member epoch {epoch}: {problem}"
        )));
    }

    let Some(name) = &request.assignor else {
        return Ok(());
    };
    let offered: Vec<_> = Assignor::offered(cluster)
        .into_iter()
        .map(Assignor::name)
        .collect();

    if offered.contains(&name.as_str()) {
        Ok(())
    } else {
        Err(Failure::UnsupportedAssignor {
            name: name.clone(),
            supported: offered.join(", "),
        })
    }
}
