//! Controllers that were removed from the voters.
//!
//! Such a controller still gets the log, as its node may be a broker, too. It leads no more, and
//! nobody elects it. If it is silent, it is forgotten; when it starts again, it says where it is
//! (`voters`), and gets the log again.
use crate::{
    Error, Quorum, VoterEndpoint, VoterKey,
    raft_types::{Membership, Metadata, Voter},
    voters::failed,
};
use base::CollectOrdered;
use openraft::{ChangeMembers, RaftMetrics, raft::VoteRequest};
use std::collections::BTreeSet;

/// Election timeouts after which a silent controller without a vote is forgotten.
const FORGOTTEN_AFTER: u32 = 30;

impl Quorum {
    /// Whether the candidate was removed, and this voter knows it.
    ///
    /// After a restart, the candidate does not know yet that its removal was committed, and stands
    /// for election. Its log can be longer than the one here. Then it may have to finish its
    /// removal, so it can be elected.
    pub(crate) fn was_removed(&self, request: &VoteRequest<Metadata>) -> bool {
        let candidate = request.vote.leader_id.voted_for;
        let has_vote = self.voter_keys().contains(&candidate);
        !has_vote
            && request.last_log_id.is_some()
            && request.last_log_id == self.log().last_log_id()
    }

    /// Looks after controllers without a vote. Only the leader does it.
    pub(crate) async fn care_for_removed(
        &self,
        metrics: &RaftMetrics<Metadata>,
    ) -> Result<(), Error> {
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<VoterKey> = membership.voter_ids().collect_set();
        if voters.contains(&self.key()) {
            return self.forget_silent(membership, &voters).await;
        }
        // Until the removal is committed, only this one can commit it.
        if metrics.committed_membership_config == metrics.membership_config {
            self.resign(voters.into_iter().collect()).await?;
        }
        Ok(())
    }

    async fn forget_silent(
        &self,
        membership: &Membership,
        voters: &BTreeSet<VoterKey>,
    ) -> Result<(), Error> {
        let timeout = self.config().election_timeout * FORGOTTEN_AFTER;
        let is_silent = |key: &VoterKey| {
            self.lost()
                .since(key)
                .is_some_and(|silence| silence > timeout)
        };
        let others = membership
            .nodes()
            .map(|(key, _)| *key)
            .filter(|key| !voters.contains(key));
        let silent: BTreeSet<VoterKey> = others.filter(is_silent).collect_set();
        if silent.is_empty() {
            return Ok(());
        }
        for controller in &silent {
            tracing::info!(%controller, "nothing more is sent to a controller that has no vote and does not answer");
        }

        let forgotten = ChangeMembers::RemoveNodes(silent.clone());
        self.raft()
            .change_membership(forgotten, true)
            .await
            .map_err(failed)?;
        silent
            .iter()
            .for_each(|controller| self.lost().forget(controller));
        Ok(())
    }

    /// Sends the log to a controller that is new, has a new disk, was removed while it was away, or
    /// was silent for long.
    ///
    /// # Errors
    /// [`Error::DuplicateVoter`] if another one has its id, and responds.
    pub(crate) async fn take_back(
        &self,
        key: VoterKey,
        endpoints: Vec<VoterEndpoint>,
    ) -> Result<(), Error> {
        let membership = self.stored_membership();
        let mut others = membership.membership().nodes().map(|(other, _)| *other);
        if let Some(other) =
            others.find(|other| other.id == key.id && self.lost().since(other).is_none())
        {
            return Err(Error::DuplicateVoter(other));
        }
        self.record_static_voter().await?;
        tracing::info!(controller = %key, "a controller without a vote gets the metadata log");
        self.lost().forget(&key);
        self.raft()
            .add_learner(key, Voter { endpoints }, false)
            .await
            .map(drop)
            .map_err(failed)
    }
}
