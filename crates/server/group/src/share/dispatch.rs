//! Takes each operation to its share group, and responds.

use super::{
    BeginAlter, BeginDeletion, FinishDeletion, ForgetTopics, Heartbeat, Initialized, ShareGroup,
};
use crate::{AnyReply, GroupId, groups::Groups, kind::Missing, turn::Turn};
use base::Offset;
use coordinator::Token;

/// Log offsets count as epochs modulo this, which leaves each group as many epochs of its own.
const EPOCH_PERIOD: i64 = 1 << 30;

impl Groups {
    /// Has new share groups begin above the deleted ones that compaction has removed from the log.
    ///
    /// Each group epoch takes a record, and a deletion takes three more. So no deleted group has
    /// got as far as the log end offset. Leaders compare state epochs for equality, so a lower
    /// epoch after the wrap-around fences them as well.
    pub(crate) fn skip_compacted_share_epochs(&mut self, log_end_offset: Offset) {
        let epoch =
            i32::try_from(log_end_offset.0.rem_euclid(EPOCH_PERIOD)).expect("the period fits");
        self.removed_share_epoch = self.removed_share_epoch.max(epoch);
    }

    pub(crate) fn share_heartbeat(
        &mut self,
        turn: &mut Turn<'_>,
        token: Token,
        request: &Heartbeat,
    ) {
        let missing = Missing::create_if(request.member_epoch == crate::epochs::JOIN_EPOCH);
        let removed_epoch = self.removed_share_epoch;
        let result = request.validate().and_then(|()| {
            self.with_kind(
                turn,
                &request.group_id,
                missing,
                |group: &mut ShareGroup, turn| {
                    group.begin_after(removed_epoch);
                    group.heartbeat(turn, request)
                },
            )
        });
        self.respond(
            turn,
            token,
            &request.group_id,
            result.map(AnyReply::ShareHeartbeat),
        );
    }

    pub(crate) fn share_describe(&self, turn: &mut Turn<'_>, token: Token, group_id: &GroupId) {
        let result = self
            .kind::<ShareGroup>(group_id)
            .map(|group| group.describe(turn.cluster));
        self.respond(turn, token, group_id, result.map(AnyReply::ShareDescribe));
    }

    pub(crate) fn share_list_initialized(
        &self,
        turn: &mut Turn<'_>,
        token: Token,
        group_id: &GroupId,
    ) {
        let topics = self
            .kind::<ShareGroup>(group_id)
            .map(|group| group.list_initialized(turn.cluster));
        self.respond(
            turn,
            token,
            group_id,
            Ok(AnyReply::ShareListInitialized(topics.unwrap_or_default())),
        );
    }

    pub(crate) fn share_initialized(
        &mut self,
        turn: &mut Turn<'_>,
        token: Token,
        report: &Initialized,
    ) {
        let result = self.with_kind(
            turn,
            &report.group_id,
            Missing::Fail,
            |group: &mut ShareGroup, turn| {
                group.initialized(turn, report);
                Ok(AnyReply::ShareInitialized(()))
            },
        );
        self.respond(turn, token, &report.group_id, result);
    }

    pub(crate) fn share_begin_alter(
        &mut self,
        turn: &mut Turn<'_>,
        token: Token,
        request: &BeginAlter,
    ) {
        let removed_epoch = self.removed_share_epoch;
        let result = self.with_kind(
            turn,
            &request.group_id,
            Missing::Create,
            |group: &mut ShareGroup, turn| {
                group.begin_after(removed_epoch);
                group.begin_alter(turn, request)
            },
        );
        self.respond(
            turn,
            token,
            &request.group_id,
            result.map(AnyReply::ShareBeginAlter),
        );
    }

    pub(crate) fn share_begin_deletion(
        &mut self,
        turn: &mut Turn<'_>,
        token: Token,
        request: &BeginDeletion,
    ) {
        let result = self.with_kind(
            turn,
            &request.group_id,
            Missing::Fail,
            |group: &mut ShareGroup, turn| group.begin_deletion(turn, request),
        );
        self.respond(
            turn,
            token,
            &request.group_id,
            result.map(AnyReply::ShareBeginDeletion),
        );
    }

    pub(crate) fn share_finish_deletion(
        &mut self,
        turn: &mut Turn<'_>,
        token: Token,
        report: &FinishDeletion,
    ) {
        let result = self.with_kind(
            turn,
            &report.group_id,
            Missing::Fail,
            |group: &mut ShareGroup, turn| {
                group.finish_deletion(turn, &report.deleted);
                Ok(AnyReply::ShareFinishDeletion(()))
            },
        );
        self.respond(turn, token, &report.group_id, result);
    }

    pub(crate) fn share_forget_topics(
        &mut self,
        turn: &mut Turn<'_>,
        token: Token,
        request: &ForgetTopics,
    ) {
        for group in self.all_mut::<ShareGroup>() {
            group.forget_topics(turn, &request.0);
        }
        turn.respond(token, Ok(AnyReply::ShareForgetTopics(())), Offset::ZERO);
    }
}
