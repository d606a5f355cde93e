//! Checks the files of the metadata log while the controller runs.
//!
//! A running controller has the metadata and its vote in memory. So it needs no other node for a
//! repair: it closes the last segment, and writes a snapshot that makes all segments so far
//! unnecessary.
use crate::{Error, Quorum, checkpoints, refetch::find_damage, state_machine::blocking};
use futures_util::future::BoxFuture;
use std::time::Duration;

/// Longest wait until what the log has is committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The damage in a controller's metadata log since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogDamage {
    /// How often damage was found.
    pub found: u64,
    /// Whether the files are still damaged.
    pub is_unrepaired: bool,
}

impl Quorum {
    /// Reads the metadata log as a start would, and repairs it. Returns whether it was damaged.
    ///
    /// # Errors
    /// If the repair cannot be written, or no leader commits the end of the log.
    pub fn scrub(&self) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async {
            let log = self.log();
            let failed = |source| Error::Io {
                path: log.dir().to_owned(),
                source,
            };
            let fs = log.host().files.clone();
            let dir = log.dir().to_owned();
            let cluster_id = self.config().cluster_id.clone();
            let found = blocking(&log.host().threads, move || {
                let look = || {
                    find_damage(&*fs, &dir, &cluster_id)
                        .or_else(|| checkpoints::load(&*fs, &dir).ok()?.damage())
                };
                // A truncation or a snapshot can come between the reads of two files.
                Ok(look().and_then(|_| look()))
            });

            let damage = found.await.map_err(failed)?;
            let found = self.log_damage().found + u64::from(damage.is_some());
            self.set_log_damage(LogDamage {
                found,
                is_unrepaired: damage.is_some(),
            });

            let Some(damage) = damage else {
                return Ok(false);
            };
            tracing::error!(
                damage,
                "the scrubber has found damage in the metadata log; it is written anew from memory"
            );
            log.write_vote_again().await.map_err(failed)?;

            let end = log.close_segment();
            let mut images = self.images();
            let applied = async {
                images
                    .wait_for(|image| image.next_offset() >= end)
                    .await
                    .is_ok()
            };
            if tokio::time::timeout(COMMIT_TIMEOUT, applied).await != Ok(true) {
                return Err(Error::NoLeader);
            }

            self.snapshot_now().await?;
            self.set_log_damage(LogDamage {
                found,
                is_unrepaired: false,
            });
            Ok(true)
        })
    }
}
