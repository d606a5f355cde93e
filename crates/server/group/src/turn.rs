use super::{
    AnyReply, Cluster, Effect, Error, Failure, Generation, GroupConfig, GroupId, MemberId, Reply,
    classic::Replacement,
    expiry::DeletedOffset,
    membership::Membership,
    sessions::Sessions,
    timers::{Timer, Timers},
};
use base::Offset;
use coordinator::{Answer, Now, Token};
use std::time::{Duration, Instant};

pub(crate) type Transition = coordinator::Transition<AnyReply, Failure, Effect>;

/// What happened in a group, for logs and counters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The members must join again.
    RebalanceBegan {
        /// The id of the group.
        group_id: GroupId,
        /// The generation of the group.
        generation: Generation,
        /// What caused the rebalance.
        reason: String,
    },
    /// The join phase is over, and the leader computes the assignment.
    GenerationFormed {
        /// The id of the group.
        group_id: GroupId,
        /// The generation of the group.
        generation: Generation,
        /// How many members have joined.
        members: usize,
    },
    /// The assignment is in the log.
    Stabilized {
        /// The id of the group.
        group_id: GroupId,
        /// The generation of the group.
        generation: Generation,
    },
    /// A member's session timed out.
    MemberExpired {
        /// The id of the group.
        group_id: GroupId,
        /// The id that the coordinator gave the member.
        member_id: MemberId,
    },
    /// Offsets and groups for which tombstones were written.
    Expired {
        /// The number of offsets.
        offsets: usize,
        /// The number of groups.
        groups: usize,
    },
}

/// What one turn works with: the time, the settings, and where its results go.
#[derive(Debug)]
pub(crate) struct Turn<'a> {
    pub(crate) now: Now,
    pub(crate) config: &'a GroupConfig,
    pub(crate) cluster: &'a Cluster,
    pub(crate) sessions: &'a mut Sessions,
    pub(crate) timers: &'a mut Timers,
    pub(crate) out: &'a mut Transition,
    pub(crate) undo: &'a mut Undo,
    /// The members that a group gets when the records of this turn, which create it or change its
    /// kind, are replayed.
    pub(crate) staged: &'a mut Option<(GroupId, Membership)>,
}

/// How to take back what was prepared in memory for records that were then refused.
#[derive(Debug, Default)]
pub(crate) enum Undo {
    #[default]
    Nothing,
    /// The round of this group did not get its assignment into the log.
    Assignment(GroupId),
    /// A static member was replaced without a round.
    Replacement(GroupId, Box<Replacement>),
    /// This join waits in a classic group that did not come to be.
    Join(Token),
    /// Offsets of deleted topics are still there.
    Forget(Vec<DeletedOffset>),
    /// What has outlived its retention is still there.
    Expire,
}

impl Turn<'_> {
    pub(crate) fn answer(&mut self, token: Token, reply: Result<Reply, Error>) {
        self.answer_after(token, reply, Offset::ZERO);
    }

    pub(crate) fn answer_after(
        &mut self,
        token: Token,
        reply: Result<Reply, Error>,
        after: Offset,
    ) {
        self.respond(
            token,
            reply.map(AnyReply::Common).map_err(Failure::Common),
            after,
        );
    }

    pub(crate) fn respond(
        &mut self,
        token: Token,
        reply: Result<AnyReply, Failure>,
        after: Offset,
    ) {
        self.out.answers.push(Answer {
            token,
            reply,
            after,
        });
    }

    pub(crate) fn notify(&mut self, notice: Notice) {
        self.out.effects.push(Effect::Notice(notice));
    }

    /// Takes back the records and effects of `act` if it fails.
    pub(crate) fn all_or_nothing<T, E>(
        &mut self,
        act: impl FnOnce(&mut Self) -> Result<T, E>,
    ) -> Result<T, E> {
        let records = self.out.records.len();
        let effects = self.out.effects.len();
        act(self).inspect_err(|_| {
            self.out.records.truncate(records);
            self.out.effects.truncate(effects);
        })
    }

    pub(crate) fn fail(&mut self, token: Option<Token>, error: &Error) {
        if let Some(token) = token {
            self.answer(token, Err(error.clone()));
        }
    }

    pub(crate) fn set_timer(&mut self, delay: Duration, timer: Timer) -> Instant {
        let at = self.now.instant + delay;
        self.timers.set(at, timer);
        at
    }
}
