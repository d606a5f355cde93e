//! Calls about the group: subscriptions, commits and leaving.
use super::{
    Consumer, GroupProtocol, RebalanceListener,
    group::{ChangeNotification, Group},
    listener::{Listener, ListenerCall},
    member::TopicSelection,
    membership::Change,
};
use crate::{
    Error, FOREVER, GroupMetadata, TopicPartition, TopicPattern, admin::CommittedOffset,
    future::BoxFuture, group::Leave,
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    sync::Arc,
    time::{Duration, Instant},
};

impl Consumer {
    /// Reads these topics as a member of the group. It replaces an earlier subscription.
    ///
    /// If the program has no permission for one of the topics, a poll fails once, and the consumer
    /// continues with the others.
    pub fn subscribe<T: Into<Arc<str>>>(
        &mut self,
        topics: impl IntoIterator<Item = T>,
    ) -> Result<(), Error> {
        let topics: BTreeSet<Arc<str>> = topics.into_iter().map(Into::into).collect_set();
        self.state().read(TopicSelection::Topics(topics))
    }

    /// Reads all topics whose whole name matches a pattern, including topics that are created
    /// later.
    ///
    /// In the classic protocol, this client matches the pattern, like Java, and leaves out internal
    /// topics. In the protocol `consumer`, the broker matches it, with the syntax of RE2.
    pub fn subscribe_pattern(&mut self, pattern: &str) -> Result<(), Error> {
        let reads = match self.config().group_protocol {
            GroupProtocol::Consumer => TopicSelection::Pattern(pattern.into()),
            GroupProtocol::Classic => {
                TopicSelection::Matching(Arc::new(TopicPattern::new(pattern)?))
            }
        };
        self.state().read(reads)
    }

    /// Gives up all partitions and leaves the group. If this call is dropped, the next polls finish
    /// it.
    pub async fn unsubscribe(&mut self) -> Result<(), Error> {
        if self.is_of_listener {
            // A listener is being told of a change, and is not told of another one.
            let commit = self.state().commit_all();
            commit.logged().await;
            self.state().leave_group();
            return Ok(());
        }
        if self.state().begin_leaving() {
            self.finish_leaving(Instant::now() + FOREVER).await;
        }
        Ok(())
    }

    /// Sets the listener for rebalances.
    pub fn on_rebalance(&mut self, listener: impl RebalanceListener + 'static) {
        if let Some(group) = &mut self.state().group {
            group.listen(Listener::new(listener));
        }
    }

    /// Asks the group for a rebalance. It has an effect only in the classic protocol, and is needed
    /// if the member gives the assignor new information (KIP-568).
    pub fn enforce_rebalance(&mut self) {
        if let Some(group) = &self.state().group {
            group.enforce_rebalance();
        }
    }

    /// Returns the identity of this member, for a transaction that commits its offsets (KIP-447).
    /// `None` without a group.
    ///
    /// If the group has removed the member meanwhile, the transaction fails, because others may
    /// already read the partitions.
    pub fn group_metadata(&self) -> Option<GroupMetadata> {
        self.state().group.as_ref().map(Group::metadata)
    }

    /// Commits the positions of all assigned partitions, and waits for the response. If this call
    /// is dropped, the commit continues.
    pub async fn commit(&mut self) -> Result<(), Error> {
        let commit = self.state().commit_consumed()?;
        commit.result().await
    }

    /// Commits these offsets, and waits for the response. The offset is that of the next record to
    /// read.
    ///
    /// It fails if this member is no longer in the group, or if the group rebalances. Then another
    /// member reads on from the last committed offset. If this call is dropped, the commit
    /// continues.
    pub async fn commit_offsets(
        &mut self,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<(), Error> {
        let commit = self.state().commit(offsets.clone())?;
        commit.result().await
    }

    /// Commits as [`Consumer::commit`], but does not wait. It makes one attempt, and only logs a
    /// failure. Later commits always count.
    pub fn commit_soon(&mut self) {
        self.state().commit_soon(Instant::now());
    }

    /// Returns the offsets that the group has committed for these partitions. It can be dropped at
    /// any time.
    pub async fn committed(
        &mut self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
        let partitions = partitions.into_iter().collect_set();
        let committer = self.state().committer().ok_or(Error::NoGroup)?;
        committer.committed(&partitions).await
    }

    /// Closes the consumer within `timeout`.
    ///
    /// It waits for pending commits, commits the positions if `enable.auto.commit` is on, gives up
    /// all partitions and leaves the group. A consumer that is only dropped leaves the group
    /// without committing, and so does one whose `close` is dropped.
    ///
    /// A static member (`group.instance.id`) keeps its partitions until its session ends.
    /// [`Consumer::close_with`] lets you choose.
    pub async fn close(mut self, timeout: Duration) -> Result<(), Error> {
        self.end(timeout).await
    }

    /// Closes the consumer as [`Consumer::close`], and either leaves the group or not (KIP-1092). A
    /// program that starts again soon can stay, so that the group moves no partitions meanwhile.
    ///
    /// ```no_run
    /// # async fn run(consumer: mainstem_client::Consumer) -> Result<(), mainstem_client::Error> {
    /// use mainstem_client::group::Leave;
    /// use std::time::Duration;
    /// consumer.close_with(Leave::No, Duration::from_secs(10)).await
    /// # }
    /// ```
    pub async fn close_with(mut self, leave: Leave, timeout: Duration) -> Result<(), Error> {
        if let Some(group) = &self.state().group {
            group.choose(leave);
        }
        self.end(timeout).await
    }

    fn end(&mut self, timeout: Duration) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let deadline = Instant::now() + timeout.min(FOREVER);
            let mut in_time =
                self.finish_notification(deadline).await && self.finish_commits(deadline).await;
            if in_time {
                in_time = if self.state().begin_leaving() {
                    self.finish_leaving(deadline).await
                } else {
                    let commit = self.state().commit_all();
                    tokio::time::timeout_at(deadline.into(), commit.logged())
                        .await
                        .is_ok()
                };
            }

            let Some((group, link)) = self.state().group.as_mut().map(Group::end) else {
                return Ok(());
            };
            let late = |last| Error::GaveUp {
                after: timeout,
                last: Box::new(last),
            };
            let awaited = || Error::Awaited {
                what: format!("the end of the membership in group `{group}`"),
            };

            if let Some(member) = link
                && tokio::time::timeout_at(deadline.into(), member)
                    .await
                    .is_err()
            {
                return Err(late(awaited()));
            }

            if in_time {
                Ok(())
            } else {
                Err(late(awaited()))
            }
        })
    }

    /// Begins to tell the listener of a change.
    pub(super) fn notify(&mut self, listener: Listener, change: Change) {
        let state = self.state.clone();
        let own = Self {
            state,
            listener_call: None,
            is_program_notified: false,
            is_of_listener: true,
        };
        self.listener_call = Some(ListenerCall::new(listener, own, change));
    }

    /// Finishes the change that the program was told of, or lets a call of the listener continue.
    /// Returns `false` if that has not returned by the deadline.
    pub(super) fn finish_notification(&mut self, deadline: Instant) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            if std::mem::take(&mut self.is_program_notified) {
                self.state().finish_change(None);
            }
            let Some(telling) = &mut self.listener_call else {
                return true;
            };
            let Ok(listener) = tokio::time::timeout_at(deadline.into(), telling).await else {
                // It may wait for a task, which must be able to run even if no poll waits.
                tokio::task::yield_now().await;
                return false;
            };
            self.listener_call = None;
            self.state().finish_change(Some(listener));
            true
        })
    }

    /// Gives up the partitions of a subscription that ends. Returns `false` if that is not done by
    /// the deadline.
    fn finish_leaving(&mut self, deadline: Instant) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            while self.finish_notification(deadline).await {
                let (news, is_leaving) = {
                    let mut state = self.state();
                    (state.continue_leaving(), state.is_leaving())
                };
                match news {
                    Some(ChangeNotification {
                        listener: Some(listener),
                        change,
                    }) => {
                        self.notify(listener, change);
                    }
                    // The program has ended the subscription itself.
                    Some(ChangeNotification { listener: None, .. }) => {
                        self.is_program_notified = true;
                    }
                    None if !is_leaving => return true,
                    None if Instant::now() >= deadline => return false,
                    None => self.wait(deadline).await,
                }
            }
            false
        })
    }

    /// Waits for all pending commits. Returns `false` if some are not done by the deadline.
    async fn finish_commits(&mut self, deadline: Instant) -> bool {
        while self
            .state()
            .group
            .as_ref()
            .is_some_and(Group::has_commits_under_way)
        {
            let job = poll_fn(|context| self.state().poll_jobs(context));
            if tokio::time::timeout_at(deadline.into(), job).await.is_err() {
                return false;
            }
        }
        true
    }
}
