//! Recognises a tier from before its topic was restored from a backup.
//!
//! Such a topic keeps its id, and so its folder in the bucket, which can have records from after the
//! restore point. The restore has put all records on the leader's disk, so the tier begins anew. The
//! old objects are garbage, and stay for as long as restore points can need them.
use super::Tiering;
use crate::partitions::Key;
use base::LeaderEpoch;
use tier::{Error, Manifest};
use undo::catalog::{Fact, Reservation, RestoreEpoch};

impl Tiering {
    /// Whether the topic was restored between the commit of a manifest and this leader epoch.
    pub(super) fn predates_restore(
        &self,
        (topic, _): Key,
        leader_epoch: LeaderEpoch,
        manifest: &Manifest,
    ) -> Result<bool, Error> {
        let image = self.node.image();
        // A replica can get its role before the node publishes the metadata with the restore.
        if Reservation::of(&image, topic).is_some() {
            return Err(Error::Conflict);
        }

        // A partition that was added after the restore has only epochs below that of the restore.
        Ok(RestoreEpoch::of(&image, topic).is_some_and(|restore| {
            manifest.leader_epoch.0 < restore.0 && restore.0 <= leader_epoch.0
        }))
    }
}
