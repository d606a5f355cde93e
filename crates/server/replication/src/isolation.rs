//! Decides when a leader that its followers do not reach hands its partitions over.
//!
//! Kafka's leader drops such followers from the in-sync replicas, and then refuses `acks=all` for
//! as long as the fault lasts. But if they all stop fetching while the controller still hears from
//! them, the fault is most likely the leader's. They have every committed record, so one of them
//! can lead.
//!
//! A follower that has died is silent too, and must not be made leader. So the silence must last
//! longer than a session, under one controller that this broker also reaches: by then, a dead
//! broker is fenced. A preferred election gives the partitions back while the fault lasts.
//! Followers that have not fetched since the last time get only a short time then.
use base::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// What happened between two checks.
#[derive(Clone, Debug, Default)]
pub struct Contacts {
    /// The time since the previous check.
    pub elapsed: Duration,
    /// The active brokers that are in sync for a partition that is led here.
    pub expected: BTreeSet<NodeId>,
    /// The brokers that have sent a fetch.
    pub heard: BTreeSet<NodeId>,
    /// Whether this broker has a session, with the same controller as at the previous check.
    pub has_steady_controller: bool,
}

/// What a leader does about the in-sync followers of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reachability {
    /// Followers that are behind for too long leave the in-sync replicas.
    Reachable,
    /// None has fetched for a while. They stay in sync until it is known whether they are alive.
    InDoubt,
    /// They are alive and do not fetch. One of them should lead.
    CutOff,
}

/// How long the followers of a broker have been silent.
#[derive(Clone, Debug)]
pub struct Isolation {
    /// A broker that is silent for this long, and not fenced, is alive.
    proof: Duration,
    /// A silence of this length is no longer the pause between two fetches.
    doubt: Duration,
    silent: BTreeMap<NodeId, Silence>,
    /// Brokers that were alive and silent, and have not fetched since.
    unreachable: BTreeSet<NodeId>,
    /// The time since any broker has fetched.
    since_any_fetch: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Silence {
    /// While the broker was expected to fetch.
    total: Duration,
    /// The part of it that counts as proof that the broker is alive.
    witnessed: Duration,
}

impl Isolation {
    /// Takes the time after which a dead broker is fenced, and `replica.lag.time.max.ms`.
    pub fn new(session_timeout: Duration, lag_time_max: Duration) -> Self {
        let proof = session_timeout + session_timeout / 3;
        let doubt = (lag_time_max / 2).min(proof);
        Self {
            proof,
            doubt,
            silent: BTreeMap::new(),
            unreachable: BTreeSet::new(),
            since_any_fetch: Duration::ZERO,
        }
    }

    /// Returns a good time between two checks.
    pub fn check_interval(&self) -> Duration {
        (self.doubt / 4).clamp(Duration::from_millis(10), Duration::from_secs(1))
    }

    /// Takes note of a check.
    pub fn observe(&mut self, contacts: &Contacts) {
        // If this broker stood still, fetches may be waiting for it.
        let elapsed = contacts.elapsed.min(2 * self.check_interval());
        self.since_any_fetch = if contacts.heard.is_empty() {
            self.since_any_fetch + elapsed
        } else {
            Duration::ZERO
        };
        self.silent.retain(|broker, _| {
            contacts.expected.contains(broker) && !contacts.heard.contains(broker)
        });
        self.unreachable
            .retain(|broker| !contacts.heard.contains(broker));

        for broker in contacts.expected.difference(&contacts.heard) {
            let before = if self.unreachable.contains(broker) {
                self.proof * 3 / 4
            } else {
                Duration::ZERO
            };
            let silence = self.silent.entry(*broker).or_insert(Silence {
                total: before,
                witnessed: before,
            });
            silence.total += elapsed;
            silence.witnessed = if contacts.has_steady_controller {
                silence.witnessed + elapsed
            } else {
                Duration::ZERO
            };
            if silence.witnessed >= self.proof {
                self.unreachable.insert(*broker);
            }
        }
    }

    /// Whether [`Isolation::judge`] finds every partition reachable.
    pub fn is_quiet(&self) -> bool {
        self.silent
            .values()
            .all(|silence| silence.total < self.doubt)
    }

    /// Judges a partition by its in-sync followers. `can_commit_alone` says whether
    /// `min.insync.replicas` needs none of them.
    pub fn judge(&self, followers: &[NodeId], can_commit_alone: bool) -> Reachability {
        // One silent follower says little about who is to blame. It is tried only if nothing else
        // helps.
        let is_suspicious = match followers {
            [] => false,
            [_] => !can_commit_alone && self.since_any_fetch >= self.doubt,
            _ => true,
        };
        let shortest = |time: fn(&Silence) -> Duration| {
            followers
                .iter()
                .map(|id| self.silent.get(id).map_or(Duration::ZERO, time))
                .min()
                .unwrap_or_default()
        };

        match (
            shortest(|silence| silence.total),
            shortest(|silence| silence.witnessed),
        ) {
            // If handing over does not work, the followers leave after all.
            (total, _) if !is_suspicious || total < self.doubt || total > 3 * self.proof => {
                Reachability::Reachable
            }
            (_, witnessed) if witnessed >= self.proof => Reachability::CutOff,
            _ => Reachability::InDoubt,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Reachability::*, *};

    /// Brokers 2 and 3 are expected, with sessions of 9 s. Each step is a number of seconds, who
    /// fetches in them, and whether the controller is steady.
    #[track_caller]
    fn check(
        steps: &[(u64, &[i32], bool)],
        followers: &[i32],
        can_commit_alone: bool,
        expected: Reachability,
    ) {
        let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        let mut isolation = Isolation::new(Duration::from_secs(9), Duration::from_secs(10));
        for &(seconds, heard, has_steady_controller) in steps {
            let contacts = Contacts {
                elapsed: Duration::from_secs(1),
                expected: [NodeId(2), NodeId(3)].into(),
                heard: ids(heard).into_iter().collect(),
                has_steady_controller,
            };
            (0..seconds).for_each(|_| isolation.observe(&contacts));
        }
        assert_eq!(isolation.judge(&ids(followers), can_commit_alone), expected);
    }

    #[test]
    fn a_leader_hands_over_when_all_followers_are_silent_for_longer_than_a_session() {
        check(&[(4, &[], true)], &[2, 3], true, Reachable);
        check(&[(11, &[], true)], &[2, 3], true, InDoubt);
        check(&[(12, &[], true)], &[2, 3], true, CutOff);
        check(&[(12, &[4], true)], &[2, 3], true, CutOff);
        check(&[(12, &[3], true)], &[2, 3], false, Reachable);
        check(
            &[(11, &[], true), (1, &[2], true), (1, &[], true)],
            &[2, 3],
            false,
            Reachable,
        );
        check(&[(37, &[], true)], &[2, 3], false, Reachable);
    }

    #[test]
    fn a_follower_that_may_be_dead_does_not_lead() {
        check(
            &[(8, &[], true), (1, &[], false), (11, &[], true)],
            &[2, 3],
            false,
            InDoubt,
        );
        // The controller has fenced broker 4, so it is not expected.
        check(&[(12, &[], true)], &[2, 4], false, Reachable);
    }

    #[test]
    fn the_only_follower_leads_if_nothing_else_helps() {
        check(&[(12, &[], true)], &[2], false, CutOff);
        check(&[(12, &[], true)], &[2], true, Reachable);
        check(&[(12, &[3], true)], &[2], false, Reachable);
        check(&[(12, &[], true)], &[], false, Reachable);
    }

    #[test]
    fn a_leader_that_is_still_cut_off_hands_over_sooner() {
        let mut isolation = Isolation::new(Duration::from_secs(9), Duration::from_secs(30));
        let both = [NodeId(2), NodeId(3)];
        let mut play = |seconds, expected: &[NodeId], heard: &[NodeId]| {
            let [expected, heard] = [expected, heard].map(|ids| ids.iter().copied().collect());
            let contacts = Contacts {
                elapsed: Duration::from_secs(1),
                expected,
                heard,
                has_steady_controller: true,
            };
            (0..seconds).for_each(|_| isolation.observe(&contacts));
            isolation.judge(&both, false)
        };
        assert_eq!(
            [
                play(12, &both, &[]),
                play(300, &[], &[]),
                play(3, &both, &[])
            ],
            [CutOff, Reachable, CutOff]
        );
        assert_eq!(
            [play(1, &both, &both), play(3, &both, &[])],
            [Reachable, Reachable]
        );
    }

    #[test]
    fn the_time_in_which_the_leader_stood_still_does_not_count() {
        let mut isolation = Isolation::new(Duration::from_secs(9), Duration::from_secs(30));
        let expected = [NodeId(2), NodeId(3)].into();
        let elapsed = Duration::from_secs(20);
        isolation.observe(&Contacts {
            elapsed,
            expected,
            has_steady_controller: true,
            ..Contacts::default()
        });
        assert!(isolation.is_quiet());
    }
}
