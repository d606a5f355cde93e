//! Commits offsets, and finds the position of new partitions.
use super::{GroupDone, GroupOffsets, RENEWED_AFTER};
use crate::{
    Error, TopicPartition,
    admin::CommittedOffset,
    consumer::{
        OnOutOfRange, Position, Start,
        committer::{Committer, Offsets, PendingCommit},
        coordinator::position_of,
        membership::Partitions,
        rebalance::CommitOutcome,
        state::{JobResult, State},
    },
    future::boxed,
};
use base::CollectOrdered;
use protocol::ErrorCode;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Instant, SystemTime},
};
use tokio::sync::oneshot;

/// The errors for a topic that was deleted. Its offsets are no longer needed.
const GONE: &[ErrorCode] = &[
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode::UNKNOWN_TOPIC_ID,
];

/// A commit that is in progress, if there is one.
#[derive(Debug, Default)]
pub(in crate::consumer) struct Commit(Option<oneshot::Receiver<Result<(), Error>>>);

impl Commit {
    pub(in crate::consumer) async fn result(self) -> Result<(), Error> {
        match self.0 {
            Some(response) => response.await.unwrap_or_else(|_| {
                Err(Error::Awaited {
                    what: "the response to a commit".to_owned(),
                })
            }),
            None => Ok(()),
        }
    }

    /// Waits for the commit. A failure is only logged, because it only means that some records are
    /// read twice.
    pub(in crate::consumer) async fn logged(self) {
        if let Err(error) = self.result().await {
            tracing::warn!(error = %crate::Chain(&error), "cannot commit offsets before partitions are revoked");
        }
    }
}

impl State {
    /// Returns the offsets to commit. Leaves out positions in topics that were deleted and created
    /// again.
    fn consumed(&self) -> Offsets {
        let metadata = self.cluster.metadata();
        let consumed = |at: &TopicPartition| {
            if let Some(stored) = &self.stored {
                return Some((at.clone(), stored.get(at)?.clone()));
            }
            let Position {
                offset,
                leader_epoch,
            } = self.fetcher.consumed(at)?;
            let metadata = String::new();
            Some((
                at.clone(),
                CommittedOffset {
                    offset,
                    leader_epoch: leader_epoch.unwrap_or(-1),
                    metadata,
                },
            ))
        };

        let is_there = |at: &&TopicPartition| !self.fetcher.is_of_former_topic(at, &metadata);
        self.fetcher
            .assigned()
            .filter(is_there)
            .filter_map(consumed)
            .collect_map()
    }

    /// As [`State::consumed`], without the offsets that the group already has.
    fn consumed_since(&self, now: Instant) -> Offsets {
        let Some(group) = &self.group else {
            return Offsets::new();
        };
        let longest = (!group.is_subscribed).then_some(RENEWED_AFTER);
        let mut offsets = self.consumed();
        offsets.retain(|at, offset| !group.order.has(at, offset, now, longest));
        offsets
    }

    pub(in crate::consumer) fn commit_consumed(&mut self) -> Result<Commit, Error> {
        self.commit(self.consumed())
    }

    pub(in crate::consumer) fn commit(&mut self, offsets: Offsets) -> Result<Commit, Error> {
        // Otherwise the next automatic commit would take these offsets back.
        if let Some(stored) = &mut self.stored {
            stored.extend(offsets.clone());
        }
        self.commit_unless(offsets, &[])
    }

    /// Commits everything that was read, if `enable.auto.commit` is on.
    pub(in crate::consumer) fn commit_all(&mut self) -> Commit {
        if self
            .group
            .as_ref()
            .is_none_or(|group| group.auto_commit.is_none())
        {
            return Commit::default();
        }
        self.commit_changed()
    }

    /// Commits the offsets that the group does not have yet. Without a group, it does nothing.
    pub(in crate::consumer) fn commit_changed(&mut self) -> Commit {
        self.commit_unless(self.consumed_since(Instant::now()), GONE)
            .unwrap_or_default()
    }

    /// Commits in the background. Repeats the commit after errors, except those with one of these
    /// codes.
    fn commit_unless(
        &mut self,
        offsets: Offsets,
        unless: &'static [ErrorCode],
    ) -> Result<Commit, Error> {
        if self.group.is_none() {
            return Err(Error::NoGroup);
        }
        if offsets.is_empty() {
            return Ok(Commit::default());
        }

        let (response, result) = oneshot::channel();
        self.begin_commit(offsets, |committer, mut wanted| async move {
            let result = committer.commit(&mut wanted, unless).await;
            let is_stored = result.is_ok();
            // The caller may have been dropped.
            let unheard = response.send(result).err().unwrap_or(Ok(()));
            GroupDone::Committed {
                before_revoking: None,
                is_stored,
                result: unheard,
            }
        });
        Ok(Commit(Some(result)))
    }

    pub(in crate::consumer) fn commit_soon(&mut self, now: Instant) {
        let mut offsets = self.consumed_since(now);
        // These are already being committed, and their revocation waits for that.
        offsets.retain(|at, _| !self.fetcher.is_withheld(at));
        if let Some(auto) = self
            .group
            .as_mut()
            .and_then(|group| group.auto_commit.as_mut())
        {
            auto.due_at = now + auto.interval;
        }

        if offsets.is_empty() {
            return;
        }
        self.begin_commit(offsets, |committer, mut wanted| {
            let identity = committer.commits_as();
            async move {
                let result = match identity {
                    Ok(identity) => committer.commit_once(&identity, &mut wanted).await,
                    Err(error) => Err(error),
                };
                GroupDone::Committed {
                    before_revoking: None,
                    is_stored: result.is_ok(),
                    result,
                }
            }
        });
    }

    pub(super) fn commit_before_revoking(&mut self, commit: u64, partitions: &Partitions) {
        let mut offsets = self.consumed_since(Instant::now());
        offsets.retain(|at, _| partitions.contains(at));
        let Some(group) = &mut self.group else { return };
        if group.auto_commit.is_none() || offsets.is_empty() {
            return group.rebalance.committed(commit, CommitOutcome::Ended);
        }
        self.begin_commit(offsets, |committer, mut wanted| async move {
            let result = committer.commit(&mut wanted, GONE).await;
            GroupDone::Committed {
                before_revoking: Some(commit),
                is_stored: result.is_ok(),
                result,
            }
        });
    }

    /// Starts a job that commits these offsets. It is counted until it ends.
    fn begin_commit<F>(&mut self, offsets: Offsets, job: impl FnOnce(Committer, PendingCommit) -> F)
    where
        F: Future<Output = GroupDone> + Send + 'static,
    {
        let topic_ids = self.fetcher.topic_ids(offsets.keys());
        let Some(group) = &mut self.group else { return };
        let committer = group.committer(&self.cluster);
        let wanted = group
            .order
            .desired(committer.identity(), offsets, topic_ids);
        group.commits_under_way += 1;
        let job = job(committer, wanted);
        self.jobs
            .spawn(boxed(async move { JobResult::Group(job.await) }));
    }

    pub(in crate::consumer) fn committer(&self) -> Option<Committer> {
        self.group
            .as_ref()
            .map(|group| group.committer(&self.cluster))
    }

    /// Looks up the committed offsets of new partitions.
    pub(in crate::consumer) fn look_for_committed(&mut self) {
        let Some(group) = &mut self.group else { return };
        let lacking = self.fetcher.without_position();
        let lacking = lacking.filter_map(|at| Some((at.clone(), self.fetcher.number(at)?)));
        let numbers: BTreeMap<TopicPartition, u64> = lacking
            .filter(|(at, number)| group.requested.get(at) != Some(number))
            .collect_map();
        if numbers.is_empty() {
            return;
        }

        let partitions: Partitions = numbers.keys().cloned().collect_set();
        group.requested.extend(numbers.clone());
        let committer = group.committer(&self.cluster);
        let asks_if_new = self.config.on_out_of_range == OnOutOfRange::LatestForNewGroup;
        let others = asks_if_new.then(|| self.other_partitions(&partitions));
        self.jobs.spawn(boxed(async move {
            let found = look_up(&committer, &partitions, others).await;
            JobResult::Group(GroupDone::LookedUp(numbers, found))
        }));
    }

    /// Returns the remaining partitions of the assigned topics, also those of other members.
    fn other_partitions(&self, known: &Partitions) -> Partitions {
        let metadata = self.cluster.metadata();

        // The metadata can be older than the assignment, which is sorted.
        let mut counts = BTreeMap::new();
        for at in self.fetcher.assigned() {
            let topic = metadata.topics.get(&at.topic);
            let last = topic.and_then(|topic| topic.partitions.last());
            let highest = last.map_or(at.partition, |last| last.index.max(at.partition));
            counts.insert(&at.topic, highest + 1);
        }

        let all = counts.into_iter().flat_map(|(topic, count)| {
            (0..count).map(move |index| TopicPartition::new(Arc::clone(topic), index))
        });
        all.filter(|at| !known.contains(at)).collect_set()
    }

    pub(in crate::consumer) fn take_group(&mut self, now: Instant, done: GroupDone) {
        let Some(group) = &mut self.group else { return };
        match done {
            GroupDone::LookedUp(numbers, found) => self.take_committed(now, numbers, found),
            GroupDone::Committed {
                before_revoking,
                is_stored,
                result,
            } => {
                group.commits_under_way -= 1;
                if let Some(commit) = before_revoking {
                    group.rebalance.committed(commit, commit_outcome(&result));
                }
                if is_stored {
                    self.stats.commits += 1;
                } else {
                    self.stats.failed_commits += 1;
                }
                if let Err(error) = result {
                    tracing::warn!(group = self.config.group_id, error = %crate::Chain(&error), "cannot commit offsets");
                }
            }
        }
    }

    fn take_committed(
        &mut self,
        now: Instant,
        numbers: BTreeMap<TopicPartition, u64>,
        found: Result<GroupOffsets, Error>,
    ) {
        let Some(group) = &mut self.group else { return };
        group
            .requested
            .retain(|at, number| numbers.get(at) != Some(number));

        let found = match found {
            Ok(found) => found,
            // The call has already waited between its attempts. The next poll asks again.
            Err(error) if error.is_retriable() || error.is_timeout() => return,
            Err(error) => {
                // The next heartbeat solves this.
                let passes = [ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::ILLEGAL_GENERATION];
                if !error.code().is_some_and(|code| passes.contains(&code)) {
                    self.errors.push_back(error);
                }
                return;
            }
        };

        let start = if found.begins_at_end {
            Some(Start::Latest)
        } else {
            self.config.on_out_of_range.start(SystemTime::now())
        };

        let mut begin = Vec::new();
        for (at, number) in numbers {
            if self.fetcher.number(&at) != Some(number) {
                continue;
            }
            if let Some(committed) = found.committed.get(&at) {
                self.seek_from(&at, number, position_of(committed));
                if let Some(stored) = &mut self.stored {
                    stored.insert(at.clone(), committed.clone());
                }
                if let Some(group) = self.group.as_ref().filter(|group| group.is_subscribed) {
                    group.order.learn(now, at, committed.clone());
                }
                continue;
            }

            // Ask only once.
            if let Some(group) = &mut self.group {
                group.requested.insert(at.clone(), number);
            }

            match start {
                Some(start) => begin.push((at, start)),
                None => {
                    self.fetcher.halt(&at);
                    self.errors.push_back(Error::NoOffset {
                        partition: at.to_string(),
                    });
                }
            }
        }

        if !begin.is_empty() {
            self.begin(begin);
        }
    }
}

/// Looks up the offsets of `partitions`. With `others`, it also finds out whether the group is new.
async fn look_up(
    committer: &Committer,
    partitions: &Partitions,
    others: Option<Partitions>,
) -> Result<GroupOffsets, Error> {
    let committed = committer.committed(partitions).await?;

    // This request comes second, because it waits for the open transactions of other members.
    let begins_at_end = match others {
        Some(others) if committed.is_empty() => {
            others.is_empty() || committer.committed(&others).await?.is_empty()
        }
        _ => false,
    };
    Ok(GroupOffsets {
        committed,
        begins_at_end,
    })
}

/// Returns how a commit has ended. A member that the coordinator does not know has lost its
/// partitions.
fn commit_outcome(result: &Result<(), Error>) -> CommitOutcome {
    let code = result.as_ref().err().and_then(Error::code);
    match code {
        Some(
            ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::FENCED_INSTANCE_ID
            | ErrorCode::FENCED_MEMBER_EPOCH,
        ) => CommitOutcome::NotAMember,
        _ => CommitOutcome::Ended,
    }
}
