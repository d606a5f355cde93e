//! Changes who votes (KIP-853).
//!
//! A new voter first gets the whole log as a listener, and votes only then: so it cannot hold back
//! what the others commit.
//!
//! A voter that starts at another address says so to the others, because they cannot reach it.
use crate::{
    Error, Quorum, VoterEndpoint, VoterKey,
    messages::{Answer, Message, MovedVoter},
    node::{Node, fatal},
    raft_types::{Metadata, Voter},
};
use base::CollectOrdered;
use futures_util::future::BoxFuture;
use openraft::{
    ChangeMembers, RaftMetrics,
    async_runtime::watch::WatchReceiver as _,
    errors::{ClientWriteError, RaftError},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Weak,
    time::Duration,
};
use tokio::time::Instant;

/// Pause before the leader is told again where this voter listens.
const ANNOUNCE_RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Pause before all others are told. It is also how often this voter looks whether it runs twice.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(5);
/// How long a change of the voters waits for an earlier one.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a leader that was removed tries to hand over.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(30);

impl Quorum {
    /// Lets another controller vote. Returns when it does.
    ///
    /// # Errors
    /// [`Error::DuplicateVoter`] names the voter that has this id. If it has another directory,
    /// remove it first.
    pub async fn add_voter(
        &self,
        key: VoterKey,
        endpoints: Vec<VoterEndpoint>,
    ) -> Result<(), Error> {
        self.add_voter_boxed(key, endpoints).await
    }

    /// Boxed, so that openraft is compiled here and not in each crate that polls the future.
    #[inline(never)]
    fn add_voter_boxed(
        &self,
        key: VoterKey,
        endpoints: Vec<VoterEndpoint>,
    ) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.add_voter_inner(key, endpoints))
    }

    async fn add_voter_inner(
        &self,
        key: VoterKey,
        endpoints: Vec<VoterEndpoint>,
    ) -> Result<(), Error> {
        if let Some(voter) = self
            .voter_keys()
            .into_iter()
            .find(|voter| voter.id == key.id)
        {
            return Err(Error::DuplicateVoter(voter));
        }

        self.settle().await?;
        self.record_static_voter().await?;
        let voter = Voter { endpoints };
        let key = self.running_key(key, &voter).await;
        let raft = self.raft();

        // A controller that lost its disk was removed before, and still got the log under its old
        // directory.
        let membership = self.stored_membership();
        let nodes = membership.membership().nodes().map(|(node, _)| *node);
        let earlier: BTreeSet<VoterKey> = nodes
            .filter(|node| node.id == key.id && *node != key)
            .collect_set();
        if !earlier.is_empty() {
            raft.change_membership(ChangeMembers::RemoveNodes(earlier), true)
                .await
                .map_err(failed)?;
        }

        raft.add_learner(key, voter, true).await.map_err(failed)?;
        self.settle().await?;
        let voters = ChangeMembers::AddVoterIds(BTreeSet::from([key]));
        raft.change_membership(voters, true)
            .await
            .map(drop)
            .map_err(failed)
    }

    /// Takes the vote of a controller away. If that is the leader, another one is elected
    /// afterwards. The node still gets the log, as it may be a broker, too. The second call forgets
    /// it.
    ///
    /// # Errors
    /// [`Error::UnknownVoter`]
    pub async fn remove_voter(&self, key: VoterKey) -> Result<(), Error> {
        self.remove_voter_boxed(key).await
    }

    #[inline(never)]
    fn remove_voter_boxed(&self, key: VoterKey) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.remove_voter_inner(key))
    }

    async fn remove_voter_inner(&self, key: VoterKey) -> Result<(), Error> {
        let key = self.member_key(key);
        let voters = self.voter_keys();
        if !voters.contains(&key) {
            if self
                .stored_membership()
                .membership()
                .get_node(&key)
                .is_none()
            {
                return Err(Error::UnknownVoter(key));
            }
            let forgotten = ChangeMembers::RemoveNodes(BTreeSet::from([key]));
            return self
                .raft()
                .change_membership(forgotten, true)
                .await
                .map(drop)
                .map_err(failed);
        }

        if voters.len() == 1 {
            return Err(Error::LastVoter(key));
        }
        self.settle().await?;

        let removed = ChangeMembers::RemoveVoters(BTreeSet::from([key]));
        self.raft()
            .change_membership(removed, true)
            .await
            .map_err(failed)?;
        if key == self.key() {
            self.resign(voters.into_iter().filter(|voter| *voter != key).collect())
                .await?;
        }
        Ok(())
    }

    /// Waits until an earlier change is committed. The leader also makes some by itself, such as to
    /// write an address down.
    async fn settle(&self) -> Result<(), Error> {
        self.raft().as_leader().map_err(|_| Error::NotLeader {
            leader: self.leader(),
        })?;
        let is_settled = |metrics: &RaftMetrics<Metadata>| {
            metrics.membership_config == metrics.committed_membership_config
        };
        let settled = self
            .raft()
            .wait(Some(SETTLE_TIMEOUT))
            .metrics(is_settled, "an earlier change")
            .await;
        settled.map(drop).map_err(|_| Error::Unknown)
    }

    /// Hands the lead over to one of these voters, the one that has most of the log.
    pub(crate) async fn resign(&self, voters: Vec<VoterKey>) -> Result<(), Error> {
        let raft = self.raft();
        let deadline = Instant::now() + RESIGN_TIMEOUT;
        while raft.is_leader() && Instant::now() < deadline {
            let progress = raft
                .metrics()
                .borrow_watched()
                .replication
                .clone()
                .unwrap_or_default();
            let has =
                |voter: &&VoterKey| progress.get(*voter).copied().flatten().map(|id| id.index);
            if let Some(next) = voters.iter().max_by_key(has) {
                raft.trigger().transfer_leader(*next).await.map_err(fatal)?;
            }
            tokio::time::sleep(self.config().election_timeout).await;
        }
        Ok(())
    }

    /// Writes down where a voter listens from now on.
    ///
    /// # Errors
    /// [`Error::UnknownVoter`], and [`Error::NotLeader`].
    pub async fn move_voter(
        &self,
        key: VoterKey,
        endpoints: Vec<VoterEndpoint>,
    ) -> Result<(), Error> {
        self.raft().as_leader().map_err(|_| Error::NotLeader {
            leader: self.leader(),
        })?;
        let membership = self.stored_membership();
        let known = membership
            .membership()
            .get_node(&key)
            .ok_or(Error::UnknownVoter(key))?;
        if known.endpoints == endpoints {
            return Ok(());
        }

        self.addresses().note(key, endpoints.clone());
        let moved = ChangeMembers::SetNodes(BTreeMap::from([(key, Voter { endpoints })]));
        self.raft()
            .change_membership(moved, true)
            .await
            .map(drop)
            .map_err(failed)
    }

    /// Hears from a voter where it listens.
    ///
    /// # Errors
    /// If this one does not lead, or the voter still answers at another address: then two nodes
    /// have the same data.
    pub(crate) async fn moved(
        &self,
        key: VoterKey,
        endpoints: Vec<VoterEndpoint>,
    ) -> Result<(), Error> {
        let membership = self.stored_membership();
        let known = membership.membership().get_node(&key);
        let is_elsewhere =
            known.is_some_and(|known| !self.addresses().is_used(&key, known, &endpoints));
        if is_elsewhere && self.raft().is_leader() && self.lost().since(&key).is_none() {
            let endpoint = endpoints
                .first()
                .map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port));
            tracing::warn!(voter = %key, ?endpoint, "two controllers have the same id and directory; the second one is ignored");
            return Err(Error::DuplicateVoter(key));
        }

        if known.is_none() && self.raft().is_leader() {
            return self.take_back(key, endpoints).await;
        }
        if known.is_some() && self.lost().since(&key).is_some() {
            // It may be the leader, which sends the log that says where it is.
            self.addresses().note(key, endpoints.clone());
        }
        self.move_voter(key, endpoints).await
    }

    /// Tells the leader where this voter listens.
    ///
    /// So this voter also notices if it cannot reach the leader. Those that did not answer are
    /// told, too, and all others if the log has another address. `tells_all` is for a controller
    /// that was removed while it was away: it does not know who leads.
    async fn announce_address(&self, tells_all: bool) {
        let key = self.key();
        let config = self.config();
        let metrics = self.raft().metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        if config.endpoints.is_empty() || membership.nodes().all(|(node, _)| *node == key) {
            return;
        }

        if self.raft().is_leader() {
            let endpoints = config.endpoints.clone();
            if let Err(error) = self.move_voter(key, endpoints).await {
                tracing::debug!(%error, "the address of this controller is not written down yet");
            }
            if let Err(error) = self.care_for_removed(&metrics).await {
                tracing::debug!(%error, "controllers without a vote are looked after later");
            }
        }

        let is_known = membership
            .get_node(&key)
            .is_some_and(|known| known.endpoints == config.endpoints);
        let message = Message::Moved(MovedVoter {
            key,
            endpoints: config.endpoints.clone(),
        });
        let leads = self.raft().is_leader();
        let is_to_be_told = |other: &VoterKey| {
            let is_of_interest =
                metrics.current_leader == Some(*other) || self.lost().since(other).is_some();
            *other != key && (is_of_interest || !leads && (tells_all || !is_known))
        };

        for (other, voter) in membership.nodes().filter(|(other, _)| is_to_be_told(other)) {
            let told =
                tokio::time::timeout(self.timers().election, self.tell(*other, voter, &message))
                    .await;
            let told = told.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            self.lost().note(*other, told.as_ref().err());
            if !is_known && matches!(told, Ok(Answer::Moved { is_accepted: true })) {
                tracing::info!(leader = %other, "the other controllers know the new address of this one");
            }
        }
    }

    pub(crate) async fn tell(
        &self,
        other: VoterKey,
        voter: &Voter,
        message: &Message,
    ) -> io::Result<Answer> {
        self.network().tell(other, voter, message).await
    }

    /// Returns the key without a directory if the controller responds to that: it is a former
    /// static voter with the same disk.
    async fn running_key(&self, key: VoterKey, voter: &Voter) -> VoterKey {
        let former = self.member_key(key);
        if former == key {
            return key;
        }
        let asked = self.tell(former, voter, &Message::LastEntry);
        match tokio::time::timeout(self.timers().request, asked).await {
            Ok(Ok(_)) => former,
            _ => key,
        }
    }

    /// Returns the key under which the quorum knows a controller. Tools name the directory also of
    /// one that has none in the log.
    fn member_key(&self, key: VoterKey) -> VoterKey {
        key.in_membership(self.stored_membership().membership())
            .unwrap_or(key)
    }

    pub(crate) fn voter_keys(&self) -> BTreeSet<VoterKey> {
        self.stored_membership()
            .membership()
            .voter_ids()
            .collect_set()
    }
}

/// Tells the others where this voter listens, until it stops.
pub(crate) async fn announce_address(node: Weak<Node>) {
    let mut all_told = Instant::now();
    while let Some(quorum) = node.upgrade().map(Quorum::from) {
        let tells_all = all_told.elapsed() >= ANNOUNCE_INTERVAL;
        if tells_all {
            all_told = Instant::now();
            if quorum.check_is_only_run().await.is_err() {
                return quorum.shutdown().await;
            }
        }

        quorum.announce_address(tells_all).await;
        if quorum
            .image()
            .feature_level(metadata::feature::KRAFT_VERSION)
            > 0
            && let Err(error) = quorum.record_static_voter().await
        {
            tracing::debug!(%error, "kraft.version is raised later");
        }

        drop(quorum);
        tokio::time::sleep(ANNOUNCE_RETRY_INTERVAL).await;
    }
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "it is what an error is mapped with"
)]
pub(crate) fn failed(error: RaftError<Metadata, ClientWriteError<Metadata>>) -> Error {
    match &error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => Error::NotLeader {
            leader: forward.leader_id.map(|key| key.id),
        },
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => Error::Unknown,
        _ => Error::Raft(error.to_string()),
    }
}
