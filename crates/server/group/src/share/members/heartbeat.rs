//! One heartbeat. It writes, in order and as far as they change: the member's subscription, the
//! group epoch, the target assignment, the member's assignment, and the partitions that need state.

use super::{Assignment, Member, ShareGroup, Subscription, named, records, unknown_member};
use crate::{
    Cluster, Error, Failure, MemberId,
    epochs::{JOIN_EPOCH, LEAVE_EPOCH, Partitions, check_member_epoch},
    share::{
        Heartbeat, HeartbeatReply,
        assignor::{self, Subscriber},
    },
    turn::Turn,
};
use base::CollectOrdered;
use std::{collections::BTreeSet, time::Duration};
use wire::Text;

impl Heartbeat {
    /// Checks what does not depend on the group.
    pub fn validate(&self) -> Result<(), Failure> {
        let fits = |id: &str| (1..=0x7fff).contains(&id.len());
        let problem = if !fits(self.member_id.as_str()) {
            "the member id must have 1 to 32767 bytes".to_owned()
        } else if !fits(self.group_id.as_str()) {
            "the group id must have 1 to 32767 bytes".to_owned()
        } else if self.rack_id.as_ref().is_some_and(|rack| rack.is_empty()) {
            "the rack id is empty; leave it out instead".to_owned()
        } else if self.member_epoch < LEAVE_EPOCH {
            format!(
                "member epoch {} is invalid; send 0 to join or -1 to leave",
                self.member_epoch
            )
        } else if self.member_epoch == JOIN_EPOCH && self.topics.as_ref().is_none_or(Vec::is_empty)
        {
            "a member that joins must subscribe to at least one topic".to_owned()
        } else {
            return Ok(());
        };
        Err(Failure::InvalidRequest(problem))
    }

    /// Returns the member's subscription if the heartbeat changes it.
    fn changed_subscription(&self, old: &Subscription) -> Option<Subscription> {
        let topics = self
            .topics
            .as_ref()
            .map(|topics| topics.iter().cloned().collect_set());
        let is_same = topics.as_ref().is_none_or(|topics| *topics == old.topics)
            && (self.rack_id.is_none() || self.rack_id == old.rack_id)
            && (&self.client_id, &self.client_host) == (&old.client_id, &old.client_host);
        (!is_same).then(|| Subscription {
            rack_id: self.rack_id.clone().or_else(|| old.rack_id.clone()),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            topics: topics.unwrap_or_else(|| old.topics.clone()),
        })
    }
}

impl ShareGroup {
    pub(crate) fn heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        request: &Heartbeat,
    ) -> Result<HeartbeatReply, Failure> {
        let member_id = &request.member_id;
        if request.member_epoch == LEAVE_EPOCH {
            self.members
                .get(member_id)
                .ok_or_else(|| unknown_member(member_id))?;
            self.remove_member(turn, member_id);
            return Ok(HeartbeatReply {
                member_epoch: LEAVE_EPOCH,
                interval: Duration::ZERO,
                assignment: None,
            });
        }
        let cluster = turn.cluster;
        let settings = turn.cluster.settings(&self.id);
        let newcomer = Member::default();
        let max_size = usize::try_from(cluster.config().group_share_max_size).unwrap_or(1);
        let member = match self.members.get(member_id) {
            Some(member) => member,
            None if request.member_epoch != JOIN_EPOCH => return Err(unknown_member(member_id)),
            None if self.members.len() >= max_size => {
                return Err(Error::GroupFull { max_size }.into());
            }
            None => &newcomer,
        };
        let old = &member.assignment;
        check_member_epoch(request.member_epoch, old.epoch, old.previous_epoch, || true)?;

        let changed = request.changed_subscription(&member.subscription);
        turn.out.records.extend(
            changed
                .iter()
                .map(|changed| records::subscription(&self.id, member_id, changed)),
        );
        let topics = &changed.as_ref().unwrap_or(&member.subscription).topics;
        let has_new_topics = *topics != member.subscription.topics;
        let is_current = !has_new_topics && self.checked_version == Some(cluster.topics_version());
        let subscribed = || self.subscribed_with(&member.subscription.topics, topics);
        let epoch = if is_current {
            self.epoch
        } else {
            self.update_epoch(turn, &subscribed(), has_new_topics)
        };

        let interval = settings.share_assignment_interval_ms;
        let computed = (self.target.is_due(epoch, turn.now.unix_ms, interval)).then(|| {
            self.update_target(
                turn,
                epoch,
                (member_id, topics),
                &self.assignable(&subscribed(), cluster),
            )
        });
        let target_epoch = if computed.is_some() {
            epoch
        } else {
            self.target.epoch
        };
        let updated = (old.epoch != target_epoch || has_new_topics).then(|| {
            let mut partitions = computed
                .or_else(|| self.target.members.get(member_id).cloned())
                .unwrap_or_default();
            partitions.retain(|id, _| {
                cluster
                    .topic(*id)
                    .is_some_and(|topic| topics.contains(&topic.name))
            });

            let previous_epoch = if old.epoch == target_epoch {
                old.previous_epoch
            } else {
                old.epoch
            };
            Assignment {
                epoch: target_epoch,
                previous_epoch,
                partitions,
            }
        });
        let assignment = updated.as_ref().unwrap_or(old);
        if assignment != old {
            turn.out
                .records
                .push(records::assignment(&self.id, member_id, assignment));
        }
        // A member that sends its previous epoch has missed a response.
        let must_tell = request.topics.is_some()
            || request.member_epoch != old.epoch
            || updated
                .as_ref()
                .is_some_and(|updated| updated.partitions != old.partitions);
        let reply = HeartbeatReply {
            member_epoch: assignment.epoch,
            interval: turn.heartbeat_interval(settings.share_heartbeat_interval_ms),
            assignment: must_tell.then(|| named(&assignment.partitions, cluster)),
        };

        if !is_current {
            let missing = self.missing_state(&subscribed(), cluster);
            let is_settled = missing.is_empty() && turn.out.records.is_empty();
            self.checked_version = is_settled.then(|| cluster.topics_version());
            self.initialize(turn, epoch, missing);
        }
        turn.extend_session(&self.id, member_id, settings.share_session_timeout_ms);
        Ok(reply)
    }

    /// Returns the topics of the group once a member has changed its own from `old` to `new`.
    fn subscribed_with<'a>(
        &'a self,
        old: &BTreeSet<Text>,
        new: &'a BTreeSet<Text>,
    ) -> BTreeSet<&'a Text> {
        let others = self
            .subscribed
            .keys()
            .filter(|name| self.subscribed.get(*name) > 1 || !old.contains(*name));
        others.chain(new).collect_set()
    }

    /// Writes the next group epoch if the assignment is outdated. Returns the group epoch.
    fn update_epoch(
        &self,
        turn: &mut Turn<'_>,
        subscribed: &BTreeSet<&Text>,
        has_new_topics: bool,
    ) -> i32 {
        let hash = turn
            .cluster
            .metadata_hash(subscribed.iter().map(|name| name.as_str()));
        let misses_partitions = || {
            let mut assigned = Partitions::new();
            for (topic, indexes) in self.target.members.values().flatten() {
                assigned.entry(*topic).or_default().extend(indexes);
            }
            assigned != self.assignable(subscribed, turn.cluster)
        };

        if !has_new_topics
            && hash == self.metadata_hash
            && (self.target.epoch < self.epoch || !misses_partitions())
        {
            return self.epoch;
        }

        let epoch = self.epoch.saturating_add(1);
        turn.out.records.push(records::epoch(&self.id, epoch, hash));
        epoch
    }

    fn assignable(&self, subscribed: &BTreeSet<&Text>, cluster: &Cluster) -> Partitions {
        let topics = subscribed
            .iter()
            .filter_map(|name| cluster.topic_named(name));
        topics
            .filter_map(|topic| Some((topic.id, self.topics.initialized(topic.id)?.clone())))
            .collect_map()
    }

    /// Writes a new target assignment. Returns the part of the member whose heartbeat this is.
    fn update_target(
        &self,
        turn: &mut Turn<'_>,
        epoch: i32,
        (member_id, topics): (&MemberId, &BTreeSet<Text>),
        assignable: &Partitions,
    ) -> Partitions {
        let others = self.members.iter().filter(|(other, _)| *other != member_id);
        let members: Vec<_> = others
            .map(|(other, member)| (other, &member.subscription.topics))
            .chain([(member_id, topics)])
            .collect();
        let subscribers = members.iter().map(|(member_id, topics)| Subscriber {
            topics: topics
                .iter()
                .filter_map(|name| Some(turn.cluster.topic_named(name)?.id))
                .collect_set(),
            previous: self.target.members.get(*member_id),
        });

        let mut assigned = assignor::assign(&subscribers.collect::<Vec<_>>(), assignable);
        for ((member_id, _), partitions) in members.iter().zip(&assigned) {
            if self.target.members.get(*member_id) != Some(partitions) {
                turn.out
                    .records
                    .push(records::target(&self.id, member_id, partitions));
            }
        }

        turn.out
            .records
            .push(records::target_epoch(&self.id, epoch, turn.now.unix_ms));
        assigned.pop().unwrap_or_default()
    }
}
