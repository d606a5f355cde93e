//! The task of a member. It keeps the membership alive between polls.
use super::membership::{Assignment, Heartbeat, HeartbeatReply, Membership};
use crate::{
    Admin, Cluster, Error, OnUnknownTopic,
    admin::check,
    group::{NextStep, heartbeat::Phase},
};
use base::{CollectOrdered, NodeId, TopicId};
use protocol::ShareGroupHeartbeatRequest;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// What the consumer wants. The member leaves the group when it is dropped.
#[derive(Clone, Debug, Default)]
pub(super) struct DesiredState {
    pub(super) topics: BTreeSet<String>,
    /// Counts the calls that set `topics`.
    pub(super) subscribed: u64,
    pub(super) leave: bool,
}

/// What the consumer learns about its membership.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberStatus {
    pub(super) assignment: Assignment,
    /// Why the member cannot continue, and the number of the subscription.
    pub(super) failed: Option<(u64, Error)>,
    /// The last error that did not stop the member, and the number of such errors.
    pub(super) last_error: Option<(u64, Error)>,
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) cluster: Cluster,
    pub(super) group: String,
    pub(super) member_id: String,
    pub(super) rack: Option<String>,
    pub(super) membership: Membership,
    pub(super) coordinator: Option<NodeId>,
}

impl Member {
    pub(super) async fn run(
        mut self,
        mut desired_state: watch::Receiver<DesiredState>,
        view: watch::Sender<MemberStatus>,
    ) {
        let mut failed: Option<(u64, Error)> = None;
        let mut last_error: Option<(u64, Error)> = None;
        let mut subscribed = 0;
        loop {
            let now = Instant::now();
            if let Some(heartbeat) = self.membership.next(now) {
                let response = self.send_heartbeat(&heartbeat).await;
                match self.membership.on_response(Instant::now(), response) {
                    NextStep::Nothing | NextStep::FellOut => {}
                    NextStep::FindCoordinator => {
                        self.coordinator = None;
                        self.cluster.mark_stale();
                    }
                    NextStep::Report(error) => {
                        let before = last_error.as_ref().map_or(0, |(count, _)| *count);
                        last_error = Some((before + 1, error));
                    }
                    NextStep::Failed(error) => failed = Some((subscribed, error)),
                }
            }

            view.send_if_modified(|seen| {
                let number = |of: &Option<(u64, Error)>| of.as_ref().map(|(number, _)| *number);
                let changed = seen.assignment != *self.membership.assignment()
                    || number(&seen.failed) != number(&failed)
                    || number(&seen.last_error) != number(&last_error);
                if changed {
                    seen.last_error.clone_from(&last_error);
                    seen.assignment.clone_from(self.membership.assignment());
                    seen.failed.clone_from(&failed);
                }
                changed
            });

            let desired = desired_state.borrow_and_update().clone();
            let leaves = desired.leave || desired_state.has_changed().is_err();
            if leaves && self.membership.phase() == Phase::Outside {
                return;
            }

            if leaves && self.membership.phase() != Phase::Leaving {
                self.membership.leave();
                continue;
            }

            if !leaves && subscribed != desired.subscribed {
                subscribed = desired.subscribed;
                failed = None;
                self.membership.subscribe(desired.topics);
                continue;
            }

            let due = self.membership.wake_at(now);
            let due_now = due.is_none() && self.membership.phase() != Phase::Outside;
            tokio::select! {
                _ = desired_state.changed(), if !leaves => {}
                () = sleep_until(due), if !due_now => {}
                () = std::future::ready(()), if due_now => {}
            }
        }
    }

    async fn send_heartbeat(&mut self, heartbeat: &Heartbeat) -> Result<HeartbeatReply, Error> {
        let node = match self.coordinator {
            Some(node) => node,
            None => {
                let found = Admin::new(&self.cluster)
                    .find_coordinator(&self.group)
                    .await?;
                *self.coordinator.insert(found)
            }
        };

        if !self.cluster.metadata().brokers.contains_key(&node) {
            self.cluster.refresh(&[], OnUnknownTopic::Fail).await?;
        }
        let request = ShareGroupHeartbeatRequest {
            group_id: self.group.as_str().into(),
            member_id: self.member_id.as_str().into(),
            member_epoch: heartbeat.epoch,
            rack_id: heartbeat
                .topics
                .as_ref()
                .and(self.rack.as_deref())
                .map(Into::into),
            subscribed_topic_names: heartbeat
                .topics
                .as_ref()
                .map(|topics| topics.iter().map(|topic| topic.as_str().into()).collect()),
        };

        let response = self.cluster.node(node).await?.request(&request).await?;
        check(
            format!("share group `{}`", self.group),
            response.error_code,
            response.error_message.as_deref(),
        )?;

        let assignment = response.assignment.map(|assignment| {
            let topics = assignment.topic_partitions.into_iter();
            topics
                .map(|topic| {
                    (
                        TopicId(topic.topic_id),
                        topic.partitions.into_iter().collect_set(),
                    )
                })
                .collect_map()
        });
        Ok(HeartbeatReply {
            epoch: response.member_epoch,
            interval: Duration::from_millis(
                u64::try_from(response.heartbeat_interval_ms)
                    .unwrap_or(0)
                    .max(1),
            ),
            assignment,
        })
    }
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}
