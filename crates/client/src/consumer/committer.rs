//! Commits and reads offsets under the present identity of the member.
//!
//! If a partition is committed twice, the later commit must count, whichever reaches the connection
//! first. So commits have numbers. When one is sent, it leaves out partitions of later ones. From
//! then on, the connection keeps their order.
//!
//! A repeated commit may belong to a newer generation of the group. It leaves out partitions that
//! this member has given up since, because another one may have committed more by then.
use super::{
    coordinator::Coordinator,
    member::MemberStatus,
    membership::{Identity, Partitions},
};
use crate::{
    Cluster, Error, TopicPartition, admin::CommittedOffset, future::BoxFuture, retry::Retry,
};
use base::TopicId;
use protocol::ErrorCode;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};
use tokio::sync::watch;

pub(super) type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

/// The ids of topics, if they are known. With them, a commit cannot count for another topic of the
/// same name.
pub(super) type TopicIds = BTreeMap<Arc<str>, TopicId>;

/// The commits of a consumer in their order, and their results.
#[derive(Clone, Debug, Default)]
pub(super) struct CommitSequence(Arc<Mutex<CommitHistory>>);

#[derive(Debug, Default)]
struct CommitHistory {
    last: u64,
    /// The last commit of each partition.
    of: BTreeMap<TopicPartition, LastCommit>,
    /// What the group has stored, and since when we know that. Has no partition whose last commit
    /// is in progress.
    stored: BTreeMap<TopicPartition, (CommittedOffset, Instant)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LastCommit {
    number: u64,
    /// Whether the partition was given up since. Others may have committed after this.
    is_past: bool,
}

impl CommitSequence {
    /// Creates a commit that comes after all others, for the present member.
    pub(super) fn desired(
        &self,
        member: Identity,
        offsets: Offsets,
        topic_ids: TopicIds,
    ) -> PendingCommit {
        let mut newest = self.newest();
        newest.last += 1;
        let number = newest.last;
        for at in offsets.keys() {
            newest.of.insert(
                at.clone(),
                LastCommit {
                    number,
                    is_past: false,
                },
            );
            newest.stored.remove(at);
        }

        PendingCommit {
            number,
            member,
            offsets,
            topic_ids,
            order: self.clone(),
        }
    }

    /// Whether the group has stored this offset. The commit or look-up must not be older than
    /// `longest`.
    pub(super) fn has(
        &self,
        at: &TopicPartition,
        offset: &CommittedOffset,
        now: Instant,
        longest: Option<Duration>,
    ) -> bool {
        self.newest().stored.get(at).is_some_and(|(known, since)| {
            known == offset
                && longest.is_none_or(|longest| now.saturating_duration_since(*since) < longest)
        })
    }

    /// Records that the group has stored this offset.
    pub(super) fn learn(&self, now: Instant, at: TopicPartition, offset: CommittedOffset) {
        self.newest().stored.insert(at, (offset, now));
    }

    /// Records that others may commit for a partition from now on.
    pub(super) fn forget(&self, at: &TopicPartition) {
        let mut newest = self.newest();
        newest.stored.remove(at);
        if let Some(last) = newest.of.get_mut(at) {
            last.is_past = true;
        }
    }

    fn newest(&self) -> MutexGuard<'_, CommitHistory> {
        self.0
            .lock()
            .expect("nothing panics while it holds this lock")
    }
}

/// A commit that is in progress.
#[derive(Debug)]
pub(super) struct PendingCommit {
    number: u64,
    /// The member when the commit was created.
    member: Identity,
    offsets: Offsets,
    topic_ids: TopicIds,
    order: CommitSequence,
}

impl PendingCommit {
    /// Sends the offsets that the present member may commit and that no later commit replaces. No
    /// other commit is sent at the same time.
    pub(super) fn send<T>(&mut self, member: &Identity, send: impl FnOnce(&Offsets) -> T) -> T {
        // Partitions that a member gives up go to others only in a later generation.
        let is_same = *member == self.member;
        let newest = self.order.newest();
        let is_left = |last: &LastCommit| last.number == self.number && (is_same || !last.is_past);
        self.offsets
            .retain(|at, _| newest.of.get(at).is_some_and(is_left));
        send(&self.offsets)
    }

    /// Returns the ids of all topics in the commit. `None` if one is not known.
    pub(super) fn all_ids(&self) -> Option<TopicIds> {
        let is_known = |at: &TopicPartition| self.topic_ids.contains_key(&at.topic);
        self.offsets
            .keys()
            .all(is_known)
            .then(|| self.topic_ids.clone())
    }

    /// Records the coordinator's response. Returns a final error if there is one.
    fn on_response(
        &mut self,
        now: Instant,
        responses: BTreeMap<TopicPartition, Result<(), Error>>,
    ) -> Result<(), Error> {
        let mut failed = None;
        let mut newest = self.order.newest();
        for (at, response) in responses {
            match response {
                Ok(()) => {
                    let is_last = newest.of.get(&at)
                        == Some(&LastCommit {
                            number: self.number,
                            is_past: false,
                        });
                    if let Some((at, offset)) = self.offsets.remove_entry(&at).filter(|_| is_last) {
                        newest.stored.insert(at, (offset, now));
                    }
                }
                Err(error) if failed.as_ref().is_none_or(Error::is_retriable) => {
                    failed = Some(error);
                }
                Err(_) => {}
            }
        }
        failed.map_or(Ok(()), Err)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Committer {
    pub(super) cluster: Cluster,
    pub(super) coordinator: Coordinator,
    /// `None` without a subscription.
    pub(super) view: Option<watch::Receiver<MemberStatus>>,
}

impl Committer {
    pub(super) fn identity(&self) -> Identity {
        self.view
            .as_ref()
            .map(|view| view.borrow().identity.clone())
            .unwrap_or_default()
    }

    /// Returns the identity for commits. Without a generation it is an error. The broker would not
    /// check the member in an empty group, and otherwise would delay the commit until a join has
    /// ended.
    pub(super) fn commits_as(&self) -> Result<Identity, Error> {
        let Some(view) = &self.view else {
            return Ok(Identity::default());
        };
        let view = view.borrow();
        let code = match view.identity.generation {
            _ if view.is_stable => return Ok(view.identity.clone()),
            0.. => ErrorCode::REBALANCE_IN_PROGRESS,
            _ => ErrorCode::UNKNOWN_MEMBER_ID,
        };
        Err(Error::refused(
            format!("group `{}`", self.coordinator.terms().group),
            code.0,
            None,
        ))
    }

    /// Makes one attempt. It is for commits that nobody waits for: at a second attempt, another
    /// member may own the partitions.
    pub(super) async fn commit_once(
        &self,
        identity: &Identity,
        wanted: &mut PendingCommit,
    ) -> Result<(), Error> {
        let responses = self.coordinator.commit(identity, wanted).await;
        responses
            .and_then(|responses| wanted.on_response(Instant::now(), responses))
            .inspect_err(|error| self.note(error))
    }

    /// Commits, and repeats what is not stored yet. Errors with one of the codes in `unless` are
    /// returned at once.
    pub(super) async fn commit(
        &self,
        wanted: &mut PendingCommit,
        unless: &[ErrorCode],
    ) -> Result<(), Error> {
        let mut retry = self.cluster.retry();
        while let Err(error) = self.commit_once(&self.commits_as()?, wanted).await {
            if error.code().is_some_and(|code| unless.contains(&code)) {
                return Err(error);
            }
            again(&mut retry, error, &[ErrorCode::STALE_MEMBER_EPOCH]).await?;
        }
        Ok(())
    }

    /// Returns the offsets that the group has committed. The coordinator may have given this member
    /// a new identity, which the next heartbeat shows.
    pub(super) fn committed<'a>(
        &'a self,
        partitions: &'a Partitions,
    ) -> BoxFuture<'a, Result<Offsets, Error>> {
        Box::pin(async move {
            let passing = [
                ErrorCode::STALE_MEMBER_EPOCH,
                ErrorCode::UNKNOWN_MEMBER_ID,
                ErrorCode::ILLEGAL_GENERATION,
            ];
            let mut retry = self.cluster.retry();

            loop {
                match self
                    .coordinator
                    .committed(&self.identity(), partitions)
                    .await
                {
                    Ok(committed) => return Ok(committed),
                    Err(error) => {
                        self.note(&error);
                        again(&mut retry, error, &passing).await?;
                    }
                }
            }
        })
    }

    /// Looks for the coordinator again if it may have moved.
    fn note(&self, error: &Error) {
        let moved = [
            ErrorCode::NOT_COORDINATOR,
            ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ];
        if error.code().is_none_or(|code| moved.contains(&code)) {
            self.coordinator.group().forget();
        }
    }
}

/// Waits before another attempt. Errors with one of the `passing` codes can be repeated too,
/// because the member gets a newer epoch with its next heartbeat (KIP-848).
async fn again(retry: &mut Retry, error: Error, passing: &[ErrorCode]) -> Result<(), Error> {
    if error.code().is_some_and(|code| passing.contains(&code)) {
        let passing = Error::Awaited {
            what: "the member's newest epoch".to_owned(),
        };
        return retry.after(passing).await.map_err(|_| error);
    }
    retry.after(error).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(partition: i32) -> TopicPartition {
        TopicPartition::new("t", partition)
    }

    fn committed(offset: i64) -> CommittedOffset {
        CommittedOffset {
            offset,
            leader_epoch: -1,
            metadata: String::new(),
        }
    }

    /// The partitions that a commit of two names to the coordinator, after the first was given up.
    fn sent(asked_by: i32, sent_by: i32) -> Vec<i32> {
        let member = |generation| Identity {
            generation,
            member_id: "m".to_owned(),
        };
        let order = CommitSequence::default();
        let offsets = [0, 1].map(|partition| (at(partition), committed(100)));
        let mut wanted = order.desired(member(asked_by), offsets.into(), TopicIds::new());
        order.forget(&at(0));
        wanted.send(&member(sent_by), |offsets| {
            offsets.keys().map(|at| at.partition).collect()
        })
    }

    #[test]
    fn a_later_generation_does_not_commit_what_was_given_up_before_it() {
        assert_eq!(sent(5, 6), [1]);
        // Nobody else has it in the same one.
        assert_eq!(sent(5, 5), [0, 1]);
        // Partitions that the program assigned itself are in no generation.
        assert_eq!(sent(-1, -1), [0, 1]);
    }

    #[test]
    fn what_the_group_has_is_not_known_until_the_last_commit_is_answered() {
        let now = Instant::now();
        let order = CommitSequence::default();
        let has = |offset| order.has(&at(0), &committed(offset), now, None);
        order.learn(now, at(0), committed(50));
        assert!(has(50));
        let offsets = [(at(0), committed(100))].into();
        let mut wanted = order.desired(Identity::default(), offsets, TopicIds::new());
        assert!(!has(50) && !has(100));
        wanted.on_response(now, [(at(0), Ok(()))].into()).unwrap();
        assert!(!has(50) && has(100));
    }
}
