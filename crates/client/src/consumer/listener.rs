//! Calls of the program's rebalance listener.
//!
//! A listener can wait, and so take longer than a poll. Its call is kept between polls and
//! continues with the next one. Each change is reported once.
use super::{Consumer, membership::Change};
use crate::TopicPartition;
use std::{
    fmt,
    pin::Pin,
    sync::Mutex,
    task::{Context, Poll},
};

/// Is told which partitions come and go in a rebalance.
///
/// Each change is reported once. The listener can use the consumer to commit, seek or pause. A poll
/// in it works with the partitions of that moment.
///
/// With the classic protocol and an eager assignor, a member first loses all partitions, and then
/// gets all of its new ones. Otherwise only changes are reported.
///
/// The listener makes progress only while the program polls the consumer. The program gets no
/// records before it has returned.
pub trait RebalanceListener: Send {
    /// These partitions were added.
    ///
    /// They have no position yet. You can `seek` to one. Otherwise the consumer begins at the
    /// committed offset. The list is empty if a rebalance brought no new partitions.
    fn assigned<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> ListenerFuture<'a> {
        let _ = (consumer, partitions);
        Box::pin(async {})
    }

    /// These partitions will go to other members. They do so when this has returned, so offsets can
    /// still be committed.
    fn revoked<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> ListenerFuture<'a> {
        let _ = (consumer, partitions);
        Box::pin(async {})
    }

    /// These partitions are gone. Another member may already own them, so commits for them fail.
    ///
    /// Unless you implement it, it calls [`RebalanceListener::revoked`].
    fn lost<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> ListenerFuture<'a> {
        self.revoked(consumer, partitions)
    }
}

/// The future that a method of [`RebalanceListener`] returns. The rebalance continues when it is
/// ready.
pub type ListenerFuture<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

pub(super) struct Listener(Box<dyn RebalanceListener>);

impl Listener {
    pub(super) fn new(listener: impl RebalanceListener + 'static) -> Self {
        Self(Box::new(listener))
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Listener")
    }
}

/// A call of the listener that is in progress. It returns the listener.
pub(super) struct ListenerCall(Mutex<Pin<Box<dyn Future<Output = Listener> + Send>>>);

impl ListenerCall {
    /// `consumer` is a handle for the listener.
    pub(super) fn new(mut listener: Listener, mut consumer: Consumer, change: Change) -> Self {
        Self(Mutex::new(Box::pin(async move {
            match change {
                Change::Assign(partitions) => {
                    let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
                    listener.0.assigned(&mut consumer, &partitions).await;
                }
                Change::Revoke(partitions) => {
                    let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
                    listener.0.revoked(&mut consumer, &partitions).await;
                }
                Change::Lose(partitions) => {
                    let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
                    listener.0.lost(&mut consumer, &partitions).await;
                }
            }
            listener
        })))
    }
}

impl Future for ListenerCall {
    type Output = Listener;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Listener> {
        let telling = self
            .0
            .get_mut()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        telling.as_mut().poll(context)
    }
}

impl fmt::Debug for ListenerCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ListenerCall")
    }
}
