//! Keeps what a worker stores within what its whole group reads, also after a rollback.
use super::Connect;
use client::protocol::release::{Cause, NewFormatRefused, OWN_LEVEL, Peers};

impl Connect {
    /// Returns the lowest release level in the worker's group, unless it has not joined that yet.
    pub(crate) fn lowest_release_level(&self) -> Option<i16> {
        self.group_view()
            .map_or(Some(OWN_LEVEL), |view| view.lowest_level)
    }

    /// Refuses a feature whose stored format the previous release cannot read, until the upgrade is
    /// confirmed and all workers of the group have this release.
    pub(crate) async fn check_new_format(&self, feature: &str) -> Result<(), NewFormatRefused> {
        let peers = match self.lowest_release_level() {
            Some(OWN_LEVEL..) => Peers::Upgraded,
            Some(_) => Peers::Earlier("a Connect worker of the group".to_owned()),
            None => Peers::Unknown("this worker has not joined its group yet".to_owned()),
        };

        let cluster = self.shared.clients.cluster().await;
        let cluster = cluster.map_err(|error| NewFormatRefused {
            feature: feature.to_owned(),
            cause: Cause::Unknown(error.to_string()),
        })?;
        client::release::check_new_format(&cluster, feature, peers).await
    }
}
