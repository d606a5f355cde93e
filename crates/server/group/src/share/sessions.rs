//! Share sessions: the partitions that a member fetches from one broker, and the order of its
//! requests.
//!
//! A session belongs to a member and to the connection that used it last. It ends with a request of
//! epoch -1 or with that connection, and the caller then releases the member's locks. Sessions are
//! never evicted for others.

use super::PartitionId;
use crate::{GroupId, MemberId};
use protocol::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};

/// The epoch of a request that opens a session.
pub const OPEN_EPOCH: i32 = 0;
/// The epoch of a request that closes its session.
pub const CLOSE_EPOCH: i32 = -1;

/// Names a session.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionKey {
    /// The id of the group.
    pub group_id: GroupId,
    /// The id of the member.
    pub member_id: MemberId,
}

/// Tells a connection from all others of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionId(pub u64);

/// Why a request has no session.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The member has no session.
    #[error("the member has no share session on this broker; open one with epoch 0")]
    NotFound,
    /// The request is not the next one.
    #[error(
        "share session epoch {sent} was sent, {expected} is next; open a new session with epoch 0"
    )]
    InvalidEpoch {
        /// The value in the request.
        sent: i32,
        /// The epoch of the next request.
        expected: i32,
    },
    /// The broker has no room for another session.
    #[error(
        "the broker has its {0} share sessions; close consumers or raise \
         group.share.max.share.sessions"
    )]
    LimitReached(usize),
    /// The session names far more partitions than the cluster has.
    #[error("a share session cannot have more than {0} partitions; forget those that do not exist")]
    TooManyPartitions(usize),
}

impl Error {
    /// What a client sees.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::NotFound => ErrorCode::SHARE_SESSION_NOT_FOUND,
            Self::InvalidEpoch { .. } => ErrorCode::INVALID_SHARE_SESSION_EPOCH,
            Self::LimitReached(_) => ErrorCode::SHARE_SESSION_LIMIT_REACHED,
            Self::TooManyPartitions(_) => ErrorCode::INVALID_REQUEST,
        }
    }
}

/// How a fetch changes its session.
#[derive(Clone, Copy, Debug)]
pub struct SessionUpdate<'a> {
    /// The epoch in the request.
    pub epoch: i32,
    /// The partitions that the request names.
    pub named: &'a [PartitionId],
    /// The partitions that the member no longer reads.
    pub forgotten: &'a [PartitionId],
    /// The maximum number of partitions in a session.
    pub max_partitions: usize,
}

/// What a fetch reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionPartitions {
    /// All partitions of the session. Each fetch begins at another one, so that none starves.
    pub all: Vec<PartitionId>,
    /// Those that were not in the session before.
    pub added: Vec<PartitionId>,
}

#[derive(Debug)]
struct Session {
    next_epoch: i32,
    connection: ConnectionId,
    partitions: BTreeSet<PartitionId>,
    fetches: usize,
}

/// The share sessions of a broker.
#[derive(Debug)]
pub struct ShareSessions {
    max_sessions: usize,
    sessions: BTreeMap<SessionKey, Session>,
}

impl ShareSessions {
    /// Returns an empty cache for at most `group.share.max.share.sessions`.
    pub fn new(max_sessions: usize) -> Self {
        Self {
            max_sessions,
            sessions: BTreeMap::new(),
        }
    }

    /// Returns the number of sessions, and that of their partitions.
    pub fn sizes(&self) -> (usize, usize) {
        (
            self.sessions.len(),
            self.sessions
                .values()
                .map(|session| session.partitions.len())
                .sum(),
        )
    }

    /// Whether the member has a session.
    pub fn contains(&self, key: &SessionKey) -> bool {
        self.sessions.contains_key(key)
    }

    /// Admits a ShareFetch. One with [`CLOSE_EPOCH`] reads nothing, and the caller closes the
    /// session.
    pub fn fetch(
        &mut self,
        key: &SessionKey,
        connection: ConnectionId,
        update: SessionUpdate<'_>,
    ) -> Result<SessionPartitions, Error> {
        let session = match update.epoch {
            OPEN_EPOCH => self.open(key, connection)?,
            epoch => self.advance(key, connection, epoch)?,
        };
        if update.epoch == CLOSE_EPOCH {
            return Ok(SessionPartitions::default());
        }

        let mut added: Vec<_> = update
            .named
            .iter()
            .copied()
            .filter(|id| session.partitions.insert(*id))
            .collect();
        for id in update.forgotten {
            session.partitions.remove(id);
        }

        if session.partitions.len() > update.max_partitions {
            session.partitions.clear();
            // No later request continues it, but its locks are released with its connection.
            session.next_epoch = OPEN_EPOCH;
            return Err(Error::TooManyPartitions(update.max_partitions));
        }

        added.retain(|id| session.partitions.contains(id));
        let mut all: Vec<_> = session.partitions.iter().copied().collect();
        let first = session.fetches.checked_rem(all.len()).unwrap_or(0);
        all.rotate_left(first);
        session.fetches = session.fetches.wrapping_add(1);
        Ok(SessionPartitions { all, added })
    }

    /// Admits a ShareAcknowledge, which cannot open a session.
    pub fn acknowledge(
        &mut self,
        key: &SessionKey,
        connection: ConnectionId,
        epoch: i32,
    ) -> Result<(), Error> {
        if epoch == OPEN_EPOCH {
            let expected = self
                .sessions
                .get(key)
                .map_or(1, |session| session.next_epoch);
            return Err(Error::InvalidEpoch {
                sent: epoch,
                expected,
            });
        }
        self.advance(key, connection, epoch).map(drop)
    }

    /// Ends a session.
    pub fn close(&mut self, key: &SessionKey) {
        self.sessions.remove(key);
    }

    /// Ends the sessions of a connection, and returns them.
    pub fn disconnect(&mut self, connection: ConnectionId) -> Vec<SessionKey> {
        let ended = self
            .sessions
            .iter()
            .filter(|(_, session)| session.connection == connection);
        let ended: Vec<_> = ended.map(|(key, _)| key.clone()).collect();
        ended.iter().for_each(|key| self.close(key));
        ended
    }

    fn open(&mut self, key: &SessionKey, connection: ConnectionId) -> Result<&mut Session, Error> {
        self.close(key);
        if self.sessions.len() >= self.max_sessions {
            return Err(Error::LimitReached(self.max_sessions));
        }
        let key = SessionKey {
            group_id: key.group_id.detached(),
            member_id: key.member_id.detached(),
        };
        let session = Session {
            next_epoch: 1,
            connection,
            partitions: BTreeSet::new(),
            fetches: 0,
        };
        Ok(self.sessions.entry(key).or_insert(session))
    }

    fn advance(
        &mut self,
        key: &SessionKey,
        connection: ConnectionId,
        epoch: i32,
    ) -> Result<&mut Session, Error> {
        let session = self.sessions.get_mut(key).ok_or(Error::NotFound)?;
        if epoch != CLOSE_EPOCH {
            if epoch != session.next_epoch {
                return Err(Error::InvalidEpoch {
                    sent: epoch,
                    expected: session.next_epoch,
                });
            }
            session.next_epoch = epoch.checked_add(1).unwrap_or(1);
        }
        session.connection = connection;
        Ok(session)
    }
}
