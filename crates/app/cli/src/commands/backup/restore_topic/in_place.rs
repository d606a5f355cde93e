//! Restores a topic with its id and its offsets. The command reads the bucket, and sends the batches
//! to the brokers, which show the topic only when it is complete.
use super::Restore;
use crate::{
    confirm::{is_confirmed, is_typed},
    failure::{Exit, Failure},
    output,
};
use base::{ColdSort, NodeId};
use client::{
    Cluster, ErrorCode,
    restores::{TOPIC_RESTORE_STEP, topic_restores},
};
use config::Properties;
use inspect::undo::{
    self, Attempt, Bounds, Command, Error, Id, ItemKind, Placement, Refusal, Reply, SavedTopic,
};
use std::time::{Duration, Instant};
use terminal::counted;

const CHUNK_BYTES: usize = 1 << 20;
const RENEWAL_INTERVAL: Duration = Duration::from_secs(20);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Why a topic can only be copied.
pub(super) enum Obstacle {
    NewOffsetsWanted,
    /// A copy moves its records to the tier while it is written, so it needs less room.
    NoRoom,
    /// A partition that is added again would find the tier of the lost one.
    LostTieredPartitions,
    Refused(Refusal),
}

impl std::fmt::Display for Obstacle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NewOffsetsWanted => f.write_str("you have passed --new-offsets"),
            Self::NoRoom => f.write_str("the brokers' disks lack the room for its tiered records"),
            Self::LostTieredPartitions => {
                f.write_str("it has got further tiered partitions after this point")
            }
            Self::Refused(Refusal::Unsupported) => f.write_str("not all brokers can do that"),
            Self::Refused(refusal) => write!(f, "{refusal}"),
        }
    }
}

/// What the brokers have got.
struct Progress {
    ends: Vec<i64>,
    records: u64,
    oldest_ms: i64,
}

impl Restore<'_> {
    /// Nothing has changed if this returns an obstacle.
    pub(super) async fn in_place(&self) -> Result<Option<Obstacle>, Failure> {
        if self.arguments.new_offsets {
            return Ok(Some(Obstacle::NewOffsetsWanted));
        }

        if let Some(obstacle) = Box::pin(self.obstacle_of_tier()).await? {
            return Ok(Some(obstacle));
        }
        self.confirm_loss_of_kept_records().await?;

        let cluster = self.admin.cluster();
        let attempt = Attempt {
            id: Id(self.saved.id()),
            name: self.name.to_owned(),
            number: rand::random(),
        };
        let begin = Command::BeginRestore {
            attempt: attempt.clone(),
            topic: SavedTopic {
                partitions: self.saved.partitions,
                replication_factor: self.replication_factor,
                leader_epoch: self.saved.leader_epoch(),
                settings: self.settings.clone().into_iter().collect(),
                with_positions: !self.arguments.skip_groups,
            },
            replace: self.arguments.replace,
        };
        let placement = match undo::send(cluster, begin.clone()).await {
            Ok(Reply::Placement(placement)) => placement,
            Ok(_) => return Ok(Some(Obstacle::Refused(Refusal::Unsupported))),
            Err(Error::Refused(Refusal::Exists(name))) => return Err(self.exists(&name).await),
            Err(Error::Refused(refusal))
                if matches!(
                    refusal.code(),
                    ErrorCode::UNSUPPORTED_VERSION | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
                ) =>
            {
                return Ok(Some(Obstacle::Refused(refusal)));
            }
            Err(error) => return Err(error.into()),
        };

        self.announce().await;
        if let Err(failure) = Box::pin(self.fill_and_finish(&attempt, &placement, &begin)).await {
            // Otherwise the reservation expires.
            let _ = undo::send(cluster, Command::CancelRestore { attempt }).await;
            return Err(failure.next_step("remove the cause, and run the command again"));
        }

        if self.settings.contains_key(copies::COPY_OF) {
            note!(
                "note: `{}` is the read-only copy of a mirror; `mainstem mirror finish --force` promotes it",
                self.name
            );
        }
        if !placement.has_share_state {
            self.warn_of_share_groups();
        }
        if placement.has_positions {
            output::say("its groups have the offsets from its deletion")?;
        } else {
            // No leader has had this epoch. It tells Streams that its results may have got further.
            let mark = topic_restores(placement.leader_epoch) * TOPIC_RESTORE_STEP;
            self.commit_offsets(self.group_offsets().await?, mark)
                .await?;
        }
        Ok(None)
    }

    async fn obstacle_of_tier(&self) -> Result<Option<Obstacle>, Failure> {
        if let Some(latest) = &self.latest
            && is_tiered(&latest.settings)
            && latest.partitions > self.saved.partitions
        {
            return Ok(Some(Obstacle::LostTieredPartitions));
        }
        if !is_tiered(&self.settings) {
            return Ok(None);
        }

        let brokers = Vec::from_iter(self.admin.cluster().metadata().brokers.keys().copied());
        let described = self.admin.describe_log_dirs(&brokers, Some(&[])).await;
        let least_room = described
            .into_iter()
            .flat_map(|(_, directories)| directories.unwrap_or_default())
            .filter_map(|directory| Some(directory.usable?.0))
            .min();

        let replicas = self.replication_factor.unsigned_abs().into();
        let needed = bytes_per_broker(self.saved.partition_bytes()?, replicas, brokers.len());
        // The other topics go on growing meanwhile.
        Ok(least_room
            .filter(|room| needed > room / 2)
            .map(|_| Obstacle::NoRoom))
    }

    /// The restored records take the place of the kept ones, which can be newer.
    async fn confirm_loss_of_kept_records(&self) -> Result<(), Failure> {
        let listing = match undo::list(self.admin.cluster()).await {
            Err(Error::Refused(Refusal::Unsupported)) => return Ok(()),
            listing => listing?,
        };
        let is_kept = listing.items.iter().any(|item| {
            item.id.0 == self.saved.id()
                && item.kind == ItemKind::Topic
                && item.missing_partitions == 0
        });
        if !is_kept {
            return Ok(());
        }

        let name = self.name;
        note!(
            "warning: the brokers still keep `{name}` as it was at its deletion, for `mainstem undo topic {name}`; a restore takes the place of that"
        );
        if is_typed() && !is_confirmed("Give up the records from after the restore point?") {
            return Err(Failure::new(Exit::Other, "nothing was restored"));
        }
        Ok(())
    }

    async fn fill_and_finish(
        &self,
        attempt: &Attempt,
        placement: &Placement,
        begin: &Command,
    ) -> Result<(), Failure> {
        let cluster = self.admin.cluster();
        let progress = tokio::select! {
            progress = self.fill(attempt, placement) => progress?,
            refusal = renew(cluster, begin) => return Err(refusal.into()),
        };

        let finish = Command::FinishRestore {
            attempt: attempt.clone(),
            ends: progress.ends,
            settings: self
                .final_settings(progress.oldest_ms)
                .into_iter()
                .collect(),
        };
        let outcome = undo::bring_back(cluster, finish).await?;
        for warning in undo::warnings(self.name, &outcome) {
            note!("warning: {warning}");
        }
        self.report(progress.records)
    }

    async fn fill(&self, attempt: &Attempt, placement: &Placement) -> Result<Progress, Failure> {
        let mut progress = Progress {
            ends: Vec::new(),
            records: 0,
            oldest_ms: i64::MAX,
        };
        let mut last_report = Instant::now();

        for (partition, &broker) in (0..).zip(&placement.brokers) {
            let mut log = self.saved.plain_log(partition)?;
            let bounds = Bounds {
                start: log.offsets.start.0,
                end: log.offsets.end.0,
            };
            for chunk in 0_u64.. {
                let (offset, batches) = Box::pin(log.read(CHUNK_BYTES)).await?;
                let is_last = batches.is_empty();
                let command = Command::Fill {
                    attempt: attempt.clone(),
                    partition,
                    offset: offset.0,
                    is_first: chunk == 0,
                    bounds: is_last.then_some(bounds),
                };
                undo::send_to(
                    &self.admin.cluster().node(NodeId(broker)).await?,
                    command,
                    batches,
                )
                .await?;
                if is_last {
                    break;
                }

                if last_report.elapsed() >= PROGRESS_INTERVAL {
                    last_report = Instant::now();
                    note!(
                        "{} so far",
                        counted(progress.records + log.records, "record")
                    );
                }
            }

            progress.ends.push(bounds.end);
            progress.records += log.records;
            progress.oldest_ms = progress.oldest_ms.min(log.oldest_ms);
        }
        Ok(progress)
    }
}

fn is_tiered(settings: &Properties) -> bool {
    settings
        .get("remote.storage.enable")
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Returns what a broker needs that gets its share of the replicas, and the largest of them.
fn bytes_per_broker(mut partitions: Vec<u64>, replicas: usize, brokers: usize) -> u64 {
    let share = (partitions.len() * replicas).div_ceil(brokers.max(1));
    partitions.cold_sort_by(|a, b| b.cmp(a));
    partitions.iter().take(share).sum()
}

/// Keeps the name reserved. Returns only if another topic has taken it.
async fn renew(cluster: &Cluster, begin: &Command) -> Error {
    loop {
        tokio::time::sleep(RENEWAL_INTERVAL).await;
        if let Err(error @ Error::Refused(Refusal::Exists(_))) =
            undo::send(cluster, begin.clone()).await
        {
            return error;
        }
    }
}
