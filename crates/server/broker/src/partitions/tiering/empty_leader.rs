//! Lets a leader with an empty disk continue the manifest. Otherwise it would give out the offsets of the tier's records again.
use super::{Tiering, local::resumption};
use crate::partitions::Key;
use base::LeaderEpoch;
use std::sync::{Arc, OnceLock};
use storage::{Log, Resumption};
use tier::Error;

/// A request for where the tier ends.
#[derive(Debug)]
pub(super) struct Lookup {
    leader_epoch: LeaderEpoch,
    result: Arc<OnceLock<Result<Option<Resumption>, Error>>>,
    /// Why the one before has failed.
    pub failure: Option<String>,
}

impl Tiering {
    /// Returns whether the empty log can be led now. If not, ask again later.
    pub(crate) fn continue_tier(
        self: &Arc<Self>,
        key: Key,
        leader_epoch: LeaderEpoch,
        log: &Log,
    ) -> Result<bool, storage::Error> {
        let mut lookups = self.empty_leaders.lock();
        let lookup = lookups
            .get(&key)
            .filter(|lookup| lookup.leader_epoch == leader_epoch);
        let failure = match lookup.map(|lookup| lookup.result.get().cloned()) {
            None => None,
            Some(None) => return Ok(false),
            Some(Some(Err(error))) => Some(error.to_string()),
            Some(Some(Ok(found))) => {
                lookups.remove(&key);
                drop(lookups);
                if let Some(found) = found.filter(|found| found.end > log.log_end_offset()) {
                    tracing::warn!(partition = %log.partition(), offset = %found.end, "the leader has no local records, and continues the remote tier");
                    log.resume_behind_tier(&Resumption {
                        start: found.start.max(log.earliest_offset()),
                        ..found
                    })?;
                }
                return Ok(true);
            }
        };

        let tiering = self.clone();
        let result = Arc::new(OnceLock::new());
        lookups.insert(
            key,
            Lookup {
                leader_epoch,
                result: result.clone(),
                failure,
            },
        );
        self.spawn(
            "tier-writer",
            Box::pin(async move { drop(result.set(tiering.find_end(key).await)) }),
        );
        Ok(false)
    }

    /// Gives up the request for a partition that this broker is not to lead any more.
    pub(crate) fn forget_empty_leader(&self, key: Key) {
        self.empty_leaders.lock().remove(&key);
    }

    async fn find_end(&self, key: Key) -> Result<Option<Resumption>, Error> {
        let archive = self.archive(key);
        let _permit = self.manifest_reads.acquire().await;
        match self.load_manifest(&archive).await? {
            Some(manifest) => resumption(&archive, &manifest, manifest.end)
                .await
                .map(Some),
            None => Ok(None),
        }
    }
}
