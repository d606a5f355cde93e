//! The level of `kraft.version`, and the voters, as Apache Kafka needs them in the log (KIP-853).
//!
//! A log that begins here has level 1: its voters are in records. Kafka's own log has level 0 if
//! `controller.quorum.voters` names its voter. Such a log is continued without a record of voters,
//! so that Kafka finds it at level 0 again. Its only voter is kept in the header of each snapshot.
//! The level rises on request, or when a second controller comes.
//!
//! Several voters of `controller.quorum.voters` are in records from the beginning, without
//! directory ids. So their upgrade only stores the level. They keep their keys when the setting
//! goes (`start`), and each gets a directory id with its next disk.
use crate::{
    Error, Quorum, VoterSet,
    log_store::{is_sole_voter, now_ms},
    raft_types::{MetadataBatch, Voter},
    snapshot::KRAFT_VERSION,
    start::START_BYTES,
    voters::failed,
};
use openraft::ChangeMembers;
use std::collections::BTreeMap;

impl Quorum {
    /// Writes what nothing here needs but Apache Kafka does, should it open the folder: the level
    /// of `kraft.version`, and where the controller listens.
    pub(crate) async fn tell_kafka(&self, has_kraft_version: bool) -> Result<(), Error> {
        if self.voter_set() == VoterSet::InSettings {
            return Ok(());
        }
        let can_write = async || match self.log().make_room(START_BYTES, false).await {
            Ok(()) => true,
            Err(error) => {
                tracing::debug!(%error, "what Apache Kafka would need is written at the next start");
                false
            }
        };

        if !has_kraft_version && can_write().await {
            self.write_kraft_version().await?;
        }
        let key = self.key();
        let endpoints = &self.config().endpoints;
        let membership = self.stored_membership();
        let membership = membership.membership();

        // Where there are others, they must be told, too (`voters`).
        let is_known = membership
            .get_node(&key)
            .is_some_and(|voter| voter.endpoints == *endpoints)
            || !is_sole_voter(membership, &key);
        if !is_known && !endpoints.is_empty() && can_write().await {
            self.write_own_voter().await?;
        }
        Ok(())
    }

    /// Raises a log of level 0 to level 1, if this node leads. That cannot be undone.
    pub(crate) async fn record_static_voter(&self) -> Result<(), Error> {
        if !self.is_leader() || self.voter_set() != VoterSet::InSettings {
            return Ok(());
        }
        let room = self.log().make_room(START_BYTES, false).await;
        room.map_err(|source| Error::Io {
            path: self.log().dir().to_owned(),
            source,
        })?;
        tracing::warn!(
            "kraft.version rises from 0 to 1: the metadata log names the voters from now on"
        );
        self.write_kraft_version().await?;
        self.write_own_voter().await
    }

    async fn write_kraft_version(&self) -> Result<(), Error> {
        let batch = MetadataBatch {
            timestamp_ms: now_ms(),
            kraft_version: Some(KRAFT_VERSION),
            records: Vec::new(),
        };
        self.raft()
            .client_write(batch)
            .await
            .map(drop)
            .map_err(failed)
    }

    async fn write_own_voter(&self) -> Result<(), Error> {
        let voter = Voter {
            endpoints: self.config().endpoints.clone(),
        };
        let nodes = ChangeMembers::SetNodes(BTreeMap::from([(self.key(), voter)]));
        self.raft()
            .change_membership(nodes, false)
            .await
            .map(drop)
            .map_err(failed)
    }
}
