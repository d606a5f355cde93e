//! Keeps commands within what all servers of the service can apply, also after a rollback.
use super::CommandLog;
use crate::request::failure::Failure;
use client::protocol::release::{NewFormatRefused, PREVIOUS_LEVEL, PREVIOUS_RELEASE, Peers};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

impl CommandLog {
    /// Refuses any command while a registered server is older than the previous release. Servers
    /// register since 0.5.0, so an even older one stays unseen.
    pub fn check_releases(&self) -> Result<(), Failure> {
        let Some(server) = self.roster.server_below(PREVIOUS_LEVEL) else {
            return Ok(());
        };
        Err(Failure::bad_request(format!(
            "The server {server} is older than Mainstem {PREVIOUS_RELEASE}, so it cannot run \
             beside this release. Stop it, and upgrade it."
        )))
    }

    /// Refuses a feature whose stored format the previous release cannot read, until the upgrade
    /// is confirmed and all servers of the service have this release.
    pub async fn check_new_format(&self, feature: &str) -> Result<(), NewFormatRefused> {
        // A cluster in memory stores nothing.
        let Some(cluster) = self.environment.cluster.client() else {
            return Ok(());
        };

        // Servers register with the first command, so before that there is nobody to wait for.
        let has_commands = self.topic.is_some() && self.engine.current().next_offset() > 0;
        let peers = if has_commands {
            self.roster.peers().await
        } else {
            Peers::Upgraded
        };
        client::release::check_new_format(cluster, feature, peers).await
    }

    /// Returns the flag that tells running views of the upgrade's confirmation. A rule that the
    /// previous release could not go on with applies once it is set, with no rebuild or restart.
    pub fn confirmation(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_confirmed)
    }

    /// Sets that flag if the upgrade is confirmed, and returns it. It does not wait for the other
    /// servers, so that it delays no view at a start.
    pub async fn look_for_confirmation(&self) -> bool {
        if !self.is_confirmed.load(Relaxed)
            && let Some(cluster) = self.environment.cluster.client()
        {
            let peers = self.roster.known_peers();
            let check = client::release::check_new_format(cluster, "a new rule", peers);
            let is_confirmed = Box::pin(check).await.is_ok();
            self.is_confirmed.fetch_or(is_confirmed, Relaxed);
        }
        self.is_confirmed.load(Relaxed)
    }
}
