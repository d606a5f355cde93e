//! Lets a leader with an empty disk continue the manifest. Otherwise it would give out the offsets
//! of the tier's records again.
use super::{Tiering, WRITER_THREAD, local::resumption};
use crate::partitions::Key;
use base::LeaderEpoch;
use std::sync::{Arc, OnceLock};
use storage::{Log, Resumption};
use tier::Error;

/// A background request for the end of a partition's tier.
#[derive(Debug)]
pub(super) struct Lookup {
    leader_epoch: LeaderEpoch,
    result: Arc<OnceLock<Result<Option<Resumption>, Error>>>,
    /// Why the previous lookup has failed.
    pub failure: Option<String>,
}

impl Tiering {
    /// Moves an empty log to the end of its tier, without waiting for the bucket. Returns whether
    /// the log can be led now; if not, call this again later.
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

        let mut failure = None;
        if let Some(lookup) = lookup {
            let Some(result) = lookup.result.get().cloned() else {
                // The lookup is still running.
                return Ok(false);
            };

            match result {
                Ok(tier_end) => {
                    lookups.remove(&key);
                    drop(lookups);
                    resume_after_tier(log, tier_end)?;
                    return Ok(true);
                }
                Err(error) => failure = Some(error.to_string()),
            }
        }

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
            WRITER_THREAD,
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

/// Lets the log begin where the tier ends, if the tier has later records than the log.
fn resume_after_tier(log: &Log, tier_end: Option<Resumption>) -> Result<(), storage::Error> {
    let Some(found) = tier_end.filter(|found| found.end > log.log_end_offset()) else {
        return Ok(());
    };

    tracing::warn!(
        partition = %log.partition(),
        offset = %found.end,
        "the leader has no local records, and continues the remote tier"
    );
    log.resume_behind_tier(&Resumption {
        start: found.start.max(log.earliest_offset()),
        ..found
    })
}
