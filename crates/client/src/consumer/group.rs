//! Connects a consumer with its group: rebalances and committed offsets.
//!
//! Partitions come and go only while the program polls. `rebalance` carries out one change after
//! the other. Before partitions go, their offsets are committed if `enable.auto.commit` is on, and
//! the listener is told. From then on, none of their records are returned.
//!
//! Records count as read when the program polls again. Automatic commits happen only in polls and
//! in [`super::Consumer::close`]. So no record is committed while the program may still work on it.
mod commits;

use super::{
    Config, GroupProtocol,
    assignor::RebalanceProtocol,
    committer::{CommitSequence, Committer},
    coordinator::{Coordinator, MemberSettings},
    listener::Listener,
    member::{DesiredState, LastPoll, Member, MemberError, MemberStatus, TopicSelection},
    membership::{
        Change, Identity, Membership,
        classic::{self, Classic},
        modern::{self, Modern},
    },
    rebalance::{CompletedChange, GroupState, Rebalance, RebalanceAction},
    state::State,
};
use crate::{
    Cluster, Error, FOREVER, GroupMetadata, OnUnknownTopic, TopicPartition, admin::CommittedOffset,
    group::Leave, member_thread,
};
use base::CollectOrdered;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::watch, task::JoinHandle};

/// How often offsets are committed again by a consumer that is not a member. Their age is then the
/// only thing that keeps them (KIP-211), and a broker can be set to drop them after a minute.
const RENEWED_AFTER: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(super) struct Group {
    coordinator: Coordinator,
    auto_commit: Option<AutoCommit>,
    /// `None` while it is told of a change.
    listener: Option<Listener>,
    rebalance: Rebalance,
    /// Set by the first subscription.
    link: Option<Link>,
    is_subscribed: bool,
    /// The next subscription, while the present one ends.
    then: Option<TopicSelection>,
    /// Partitions whose committed offset was asked for, with their number at that time.
    requested: BTreeMap<TopicPartition, u64>,
    order: CommitSequence,
    commits_under_way: usize,
}

/// The connection to the task of the membership.
#[derive(Debug)]
struct Link {
    desired_state: watch::Sender<DesiredState>,
    view: watch::Receiver<MemberStatus>,
    polled: LastPoll,
    /// The last error that the program was told.
    last_error: Option<(u64, MemberError)>,
    member: JoinHandle<()>,
}

#[derive(Debug)]
struct AutoCommit {
    interval: Duration,
    due_at: Instant,
}

/// A change for the program.
#[derive(Debug)]
pub(super) struct ChangeNotification {
    /// Who must be told. `None` for a program that gets changes as results of its calls.
    pub(super) listener: Option<Listener>,
    pub(super) change: Change,
}

#[derive(Debug)]
pub(super) enum GroupDone {
    /// The committed offsets of partitions, with their number at the time of the request.
    LookedUp(BTreeMap<TopicPartition, u64>, Result<GroupOffsets, Error>),
    Committed {
        /// The number of the commit that a revocation waits for.
        before_revoking: Option<u64>,
        is_stored: bool,
        /// An error that nobody was told yet.
        result: Result<(), Error>,
    },
}

/// What a group has committed for the partitions that have no position.
#[derive(Debug)]
pub(super) struct GroupOffsets {
    committed: BTreeMap<TopicPartition, CommittedOffset>,
    /// Whether the partitions without an offset begin at their ends, because the group is new.
    begins_at_end: bool,
}

impl Group {
    /// Returns `None` for a consumer without a group.
    pub(super) fn new(cluster: &Cluster, config: &Config) -> Option<Self> {
        let group = config.group_id.as_deref()?;
        let terms = MemberSettings {
            group: group.into(),
            instance_id: config.group_instance_id.clone(),
            rack: config.rack.clone(),
            session_timeout: config.session_timeout,
            max_poll_interval: config.max_poll_interval,
            assignors: config.assignors.clone(),
            remote_assignor: config.remote_assignor.clone(),
        };

        let auto_commit = config.auto_commit_interval.map(|interval| {
            let interval = interval.min(FOREVER);
            AutoCommit {
                interval,
                due_at: Instant::now() + interval,
            }
        });
        Some(Self {
            coordinator: Coordinator::new(cluster, terms),
            auto_commit,
            listener: None,
            rebalance: Rebalance::default(),
            link: None,
            is_subscribed: false,
            then: None,
            requested: BTreeMap::new(),
            order: CommitSequence::default(),
            commits_under_way: 0,
        })
    }

    /// Drops what is known of a partition from an earlier assignment, because others may have read
    /// it since.
    pub(super) fn forget(&mut self, at: &TopicPartition) {
        self.requested.remove(at);
        self.order.forget(at);
    }

    pub(super) fn is_subscribed(&self) -> bool {
        self.is_subscribed
    }

    /// See [`Rebalance::is_coming`].
    pub(super) fn is_coming(&self, at: &TopicPartition) -> bool {
        self.rebalance.is_coming(at)
    }

    pub(super) fn has_commits_under_way(&self) -> bool {
        self.commits_under_way > 0
    }

    pub(super) fn has_listener(&self) -> bool {
        self.listener.is_some()
    }

    pub(super) fn listen(&mut self, listener: Listener) {
        self.listener = Some(listener);
    }

    pub(super) fn enforce_rebalance(&self) {
        if let Some(link) = &self.link {
            link.desired_state
                .send_modify(|desired| desired.rebalances += 1);
        }
    }

    pub(super) fn metadata(&self) -> GroupMetadata {
        let joined = self
            .link
            .as_ref()
            .map(|link| link.view.borrow().joined.clone());
        let Identity {
            generation,
            member_id,
        } = joined.unwrap_or_default();
        let terms = self.coordinator.terms();
        GroupMetadata {
            group_id: terms.group.to_string(),
            generation,
            member_id,
            instance_id: terms.instance_id.clone(),
        }
    }

    /// Returns when something must be done even if nothing else happens.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        let auto = self
            .auto_commit
            .as_ref()
            .filter(|_| self.commits_under_way == 0)?;
        if !auto.interval.is_zero() {
            return Some(auto.due_at);
        }
        // If offsets are committed with each poll, none becomes due during a wait. But they become
        // old.
        (!self.is_subscribed).then(|| auto.due_at + RENEWED_AFTER)
    }

    fn is_commit_due(&self, now: Instant) -> bool {
        self.commits_under_way == 0
            && self
                .auto_commit
                .as_ref()
                .is_some_and(|auto| auto.due_at <= now)
    }

    /// Whether a rebalance can continue.
    pub(super) fn has_news(&self) -> bool {
        self.rebalance.is_due()
    }

    /// Changes when the membership has news.
    pub(super) fn view(&self) -> Option<watch::Receiver<MemberStatus>> {
        self.link.as_ref().map(|link| link.view.clone())
    }

    fn committer(&self, cluster: &Cluster) -> Committer {
        Committer {
            cluster: cluster.clone(),
            coordinator: self.coordinator.clone(),
            view: self
                .link
                .as_ref()
                .filter(|_| self.is_subscribed)
                .map(|link| link.view.clone()),
        }
    }

    fn desired(&mut self, cluster: &Cluster, config: &Config, reads: TopicSelection) {
        self.is_subscribed = !matches!(reads, TopicSelection::Nothing);
        if self.link.is_none() && !self.is_subscribed {
            return;
        }
        let link = self
            .link
            .get_or_insert_with(|| Link::start(cluster, config, &self.coordinator));
        link.polled.at(Instant::now());
        link.desired_state.send_modify(|desired| {
            desired.reads = reads;
            desired.subscribed += 1;
            desired.ended += u64::from(!self.is_subscribed);
        });
    }

    /// Chooses what happens in the group when this member ends.
    pub(super) fn choose(&self, choice: Leave) {
        if let Some(link) = &self.link {
            link.desired_state
                .send_modify(|desired| desired.choice = Some(choice));
        }
    }

    /// Leaves the group. Returns its name, and the task to wait for.
    pub(super) fn end(&mut self) -> (Arc<str>, Option<JoinHandle<()>>) {
        let member = self.link.take().map(|link| {
            link.desired_state
                .send_modify(|desired| desired.leave = true);
            link.member
        });
        (self.coordinator.terms().group.clone(), member)
    }
}

impl Link {
    fn start(cluster: &Cluster, config: &Config, coordinator: &Coordinator) -> Self {
        let now = Instant::now();
        let backoff = cluster.config().backoff;
        let instance_id = config.group_instance_id.clone();
        let max_poll_interval = config.max_poll_interval.min(FOREVER);
        let membership = match config.group_protocol {
            GroupProtocol::Classic => {
                let settings = classic::Settings {
                    heartbeat_interval: config.heartbeat_interval.min(FOREVER),
                    max_poll_interval,
                    instance_id,
                    is_cooperative: RebalanceProtocol::of(&config.assignors)
                        == RebalanceProtocol::Cooperative,
                    backoff,
                };
                Membership::Classic(Classic::new(settings, now))
            }
            GroupProtocol::Consumer => {
                let settings = modern::Settings {
                    max_poll_interval,
                    instance_id,
                    backoff,
                };
                let member_id = base::TopicId(uuid::Uuid::new_v4()).to_string();
                Membership::Modern(Modern::new(settings, member_id, now))
            }
        };

        let polled = LastPoll::new(now);
        let on_unknown = if config.allow_auto_create_topics {
            OnUnknownTopic::Create
        } else {
            OnUnknownTopic::Fail
        };
        let cluster = cluster.for_members();
        let coordinator = coordinator.over(&cluster);
        let member = Member::new(
            &cluster,
            coordinator,
            membership,
            polled.clone(),
            on_unknown,
        );

        let (desired_state, wished) = watch::channel(DesiredState::default());
        let (seen, view) = watch::channel(MemberStatus::default());
        let member = member_thread::spawn(member.run(wished, seen));
        Self {
            desired_state,
            view,
            polled,
            last_error: None,
            member,
        }
    }

    /// Records that the program polls. Fails as long as the member cannot continue. Other errors
    /// are returned once.
    fn follow(&mut self, now: Instant) -> Result<Option<Error>, Error> {
        self.polled.at(now);
        let view = self.view.borrow_and_update();
        if view.waits_for_poll {
            self.desired_state.send_modify(|_| {});
        }

        let (subscribed, ended) = {
            let desired = self.desired_state.borrow();
            (desired.subscribed, desired.ended)
        };
        if view.ended != ended {
            return Ok(None);
        }

        if view.change.is_none()
            && let Some((at, MemberError(error))) = &view.failed
            && *at == subscribed
        {
            return Err((**error).clone());
        }

        if let Some((at, MemberError(error))) = &view.last_error
            && *at == subscribed
            && view.last_error != self.last_error
        {
            self.last_error.clone_from(&view.last_error);
            return Ok(Some((**error).clone()));
        }
        Ok(None)
    }
}

impl State {
    pub(super) fn read(&mut self, reads: TopicSelection) -> Result<(), Error> {
        let is_assigned = self.fetcher.assigned().next().is_some();
        let group = self.group.as_mut().ok_or(Error::NoGroup)?;
        if is_assigned && !group.is_subscribed {
            return Err(Error::SubscribedAndAssigned);
        }
        if group.rebalance.is_leaving() {
            group.then = Some(reads);
        } else {
            group.desired(&self.cluster, &self.config, reads);
        }
        Ok(())
    }

    /// Begins to end the subscription. Returns `false` if there is none.
    pub(super) fn begin_leaving(&mut self) -> bool {
        let Some(group) = self.group.as_mut().filter(|group| group.is_subscribed) else {
            return false;
        };
        tracing::debug!(group = %group.coordinator.terms().group, "ending the subscription");
        group.then = None;
        group.rebalance.part();
        true
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.group
            .as_ref()
            .is_some_and(|group| group.rebalance.is_leaving())
    }

    /// Drops all partitions and leaves the group.
    pub(super) fn leave_group(&mut self) {
        let owned: Vec<TopicPartition> = self.fetcher.assigned().cloned().collect();
        owned.iter().for_each(|at| self.unassign(at));
        let Some(group) = &mut self.group else { return };
        if group.is_subscribed {
            group.desired(&self.cluster, &self.config, TopicSelection::Nothing);
        }
        if let Some(reads) = group.then.take() {
            group.desired(&self.cluster, &self.config, reads);
        }
    }

    /// Does the work of a poll for the group. The caller must tell the returned change, and then
    /// call [`State::finish_change`]. Without a listener, changes are returned only if the program
    /// `wants_changes`. A final error is returned by each poll until the program subscribes again.
    pub(super) fn follow_group(
        &mut self,
        wants_changes: bool,
    ) -> Result<Option<ChangeNotification>, Error> {
        let Some(group) = &self.group else {
            return Ok(None);
        };
        let now = Instant::now();
        if group.is_commit_due(now) {
            self.commit_soon(now);
        }

        if let Some(link) = self.group.as_mut().and_then(|group| group.link.as_mut()) {
            // Keep the error in the queue, so that it is not lost if the call is dropped.
            self.errors.extend(link.follow(now)?);
        }

        let news = self.rebalance(wants_changes);
        if news.is_none() {
            self.look_for_committed();
        }
        Ok(news)
    }

    /// Does the work of a listener's poll for the group. The partitions do not change.
    pub(super) fn follow_group_in_listener(&mut self) {
        if let Some(link) = self.group.as_ref().and_then(|group| group.link.as_ref()) {
            link.polled.at(Instant::now());
        }
        self.look_for_committed();
    }

    /// Continues to give up the partitions of a subscription that ends. Afterwards, only new
    /// changes of the group wake a waiting call.
    pub(super) fn continue_leaving(&mut self) -> Option<ChangeNotification> {
        if let Some(link) = self.group.as_mut().and_then(|group| group.link.as_mut()) {
            link.view.mark_unchanged();
        }
        self.rebalance(false)
    }

    /// Carries out the changes of the group as far as possible without waiting.
    fn rebalance(&mut self, wants_changes: bool) -> Option<ChangeNotification> {
        loop {
            let group = self.group.as_mut()?;
            let link = group.link.as_ref()?;
            let step = {
                let view = link.view.borrow();
                let is_current = view.ended == link.desired_state.borrow().ended;
                let standing = GroupState {
                    change: view.change.as_ref().filter(|_| is_current),
                    is_member: is_current && view.identity.generation >= 0,
                };
                let fetcher = &self.fetcher;
                group
                    .rebalance
                    .next(standing, || fetcher.assigned().cloned().collect_set())?
            };

            match step {
                RebalanceAction::Commit(commit, partitions) => {
                    partitions.iter().for_each(|at| self.withhold(at));
                    self.commit_before_revoking(commit, &partitions);
                }
                RebalanceAction::Tell(change) => {
                    let is_news = self.prepare(&change);
                    let group = self.group.as_mut()?;
                    match group.listener.take_if(|_| is_news) {
                        None if !is_news || !wants_changes => self.finish_change(None),
                        listener => return Some(ChangeNotification { listener, change }),
                    }
                }
            }
        }
    }

    /// Prepares a change before the listener is told. Returns `false` if there is nothing to tell.
    fn prepare(&mut self, change: &Change) -> bool {
        let group = self.config.group_id.as_deref();
        match change {
            Change::Assign(partitions) => {
                tracing::info!(group, ?partitions, "partitions assigned");
                for at in partitions {
                    if !self.fetcher.is_assigned(at) {
                        self.place(at.clone(), None, None);
                    }
                }
                return true;
            }
            Change::Revoke(partitions) if !partitions.is_empty() => {
                tracing::info!(group, ?partitions, "partitions revoked");
            }
            Change::Lose(partitions) if !partitions.is_empty() => {
                tracing::warn!(group, ?partitions, "partitions lost");
                partitions.iter().for_each(|at| self.withhold(at));
            }
            Change::Revoke(_) | Change::Lose(_) => return false,
        }
        true
    }

    /// Finishes a change after the listener has returned.
    pub(super) fn finish_change(&mut self, listener: Option<Listener>) {
        let Some(group) = &mut self.group else { return };
        if group.listener.is_none() {
            group.listener = listener;
        }

        let Some(CompletedChange { number, change }) = group.rebalance.listener_notified() else {
            return;
        };
        self.stats.changes += 1;
        match change {
            Change::Assign(_) => self.refresh.want(),
            Change::Revoke(partitions) | Change::Lose(partitions) => {
                partitions.iter().for_each(|at| self.unassign(at));
            }
        }

        let link = self.group.as_ref().and_then(|group| group.link.as_ref());
        match (number, link) {
            (None, _) => self.leave_group(),
            (Some(number), Some(link)) => {
                link.polled.at(Instant::now());
                link.desired_state
                    .send_modify(|desired| desired.complete_change = Some(number));
            }
            (Some(_), None) => {}
        }
    }
}

#[cfg(test)]
mod tests;
