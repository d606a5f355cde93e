//! What a partition leader does for share groups: share sessions, record locks and dead letters
//! (KIP-932).
//!
//! A share partition is loaded from its share coordinator by the first fetch. It then has a task
//! that stores its changes and times its locks out, until the leadership goes or nobody uses it.
mod dead_letters;
mod fetch;
mod partition;
mod reading;
mod storing;

pub(crate) use self::{
    fetch::{FetchLimits, Fetched},
    partition::ShareCounters,
};

use self::{
    dead_letters::DeadLetterWriter,
    partition::{LoadedPartition, Shared},
};
use super::persister::{Persister, ShareError};
use crate::{
    cluster::topic_creation::TopicCreator,
    context::{NodeContext, limits::ClientMemory, tasks},
    partitions::{partition::Partition, topics::Topics},
};
use base::TopicId;
use group::{
    GroupId,
    share::{
        PartitionId, ShareKey,
        locks::{self, Acknowledgements},
        sessions::{ConnectionId, SessionKey, ShareSessions},
    },
};
use parking_lot::Mutex;
use protocol::ErrorCode;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};

#[derive(Debug)]
pub(crate) struct SharePartitions {
    shared: Arc<Shared>,
    topics: Arc<Topics>,
    client_memory: Arc<ClientMemory>,
    dead_letters: Arc<DeadLetterWriter>,
    pub sessions: Mutex<ShareSessions>,
    next_connection: AtomicU64,
}

/// Kept by a connection that has used a share session. Ends its sessions when it is dropped.
#[derive(Debug)]
pub(crate) struct ShareConnection {
    pub id: ConnectionId,
    share: Arc<SharePartitions>,
}

impl Drop for ShareConnection {
    fn drop(&mut self) {
        let ended = self.share.sessions.lock().disconnect(self.id);
        ended.iter().for_each(|session| self.share.release(session));
    }
}

impl SharePartitions {
    pub(crate) fn new(
        node: Arc<NodeContext>,
        topics: Arc<Topics>,
        persister: Arc<Persister>,
        topic_creator: Arc<TopicCreator>,
        client_memory: Arc<ClientMemory>,
    ) -> Self {
        let max_sessions =
            usize::try_from(node.config.modern_groups().group_share_max_share_sessions)
                .unwrap_or(1);
        Self {
            dead_letters: Arc::new(DeadLetterWriter::new(
                node.clone(),
                topics.clone(),
                topic_creator,
            )),
            shared: Arc::new(Shared {
                node,
                persister,
                counters: ShareCounters::default(),
                loaded: Mutex::default(),
            }),
            topics,
            client_memory,
            sessions: Mutex::new(ShareSessions::new(max_sessions)),
            next_connection: AtomicU64::new(0),
        }
    }

    pub(crate) fn connect(self: &Arc<Self>) -> ShareConnection {
        ShareConnection {
            id: ConnectionId(self.next_connection.fetch_add(1, Ordering::Relaxed)),
            share: self.clone(),
        }
    }

    pub(crate) fn counters(&self) -> &ShareCounters {
        &self.shared.counters
    }

    /// Returns the length of the window of each share partition that is loaded.
    pub(crate) fn in_flight(&self) -> Vec<(ShareKey, i64)> {
        let loaded: Vec<_> = self.shared.loaded.lock().values().cloned().collect();
        loaded
            .iter()
            .filter_map(|loaded| {
                Some((
                    loaded.key.clone(),
                    loaded.inspect(|locks| locks.in_flight())?,
                ))
            })
            .collect()
    }

    /// Applies acknowledgements now. The returned future waits until they are stored.
    pub(crate) fn acknowledge(
        &self,
        session: &SessionKey,
        id: PartitionId,
        acknowledgements: &Acknowledgements,
    ) -> Result<impl Future<Output = Result<(), ShareError>> + Send + use<>, ShareError> {
        let partition = self.led(id)?;
        let loaded = self
            .shared
            .loaded
            .lock()
            .get(&ShareKey::new(&session.group_id, id))
            .cloned();
        let not_held =
            || locks::Error::NotHeld(acknowledgements.first_offset().unwrap_or_default());
        let applied = loaded
            .filter(|loaded| loaded.continues_on(&partition))
            .ok_or_else(not_held)
            .and_then(|loaded| {
                let revision = loaded.update(|locks, limits| {
                    locks.acknowledge(
                        Instant::now(),
                        &session.member_id,
                        acknowledgements,
                        limits,
                    )?;
                    Ok(locks.revision())
                });
                Ok((revision.unwrap_or_else(|| Err(not_held()))?, loaded))
            });

        let (revision, loaded) = applied.map_err(|error| ShareError::new(error.code(), error))?;
        let deadline = Instant::now() + self.shared.persister.timeout;
        Ok(async move { loaded.wait_until_stored(revision, deadline).await })
    }

    /// Ends a session and releases the locks of its member.
    pub(crate) fn close_session(&self, session: &SessionKey) {
        self.sessions.lock().close(session);
        self.release(session);
    }

    /// Only what is loaded here can have locks. What the member holds on other leaders is theirs to
    /// release.
    fn release(&self, session: &SessionKey) {
        let first = ShareKey::new(&session.group_id, (TopicId::NONE, i32::MIN));
        let of_group: Vec<_> = {
            let loaded = self.shared.loaded.lock();
            let of_group = loaded
                .range(first..)
                .take_while(|(key, _)| key.group_id == session.group_id);
            of_group.map(|(_, loaded)| loaded.clone()).collect()
        };
        for loaded in of_group.iter().filter(|loaded| loaded.partition.leads()) {
            loaded.update(|locks, limits| locks.release_member(&session.member_id, limits));
        }
    }

    fn led(&self, (topic_id, index): PartitionId) -> Result<Arc<Partition>, ErrorCode> {
        let topics = self.topics.load();
        let partition = topics
            .by_id(topic_id)
            .ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?
            .partition(index)?;
        if !partition.leads() || (self.shared.node.is_isolated() && partition.has_followers()) {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        Ok(partition.clone())
    }

    /// Returns a share partition, and begins to load it if need be.
    fn open(
        &self,
        group_id: &GroupId,
        id: PartitionId,
    ) -> Result<Arc<LoadedPartition>, ShareError> {
        let partition = self.led(id)?;
        let key = ShareKey::new(group_id, id);
        let mut all = self.shared.loaded.lock();
        if let Some(loaded) = all
            .get(&key)
            .filter(|loaded| loaded.continues_on(&partition))
        {
            return Ok(loaded.clone());
        }

        let key = ShareKey {
            group_id: GroupId(group_id.0.detached()),
            ..key
        };
        let loaded = Arc::new(LoadedPartition::new(&self.shared, key.clone(), partition));
        let replaced = all.insert(key, loaded.clone());
        drop(all);
        if let Some(replaced) = replaced {
            replaced.close(None);
        }

        tasks::spawn(storing::run(
            self.shared.clone(),
            loaded.clone(),
            self.dead_letters.clone(),
        ));
        Ok(loaded)
    }
}
