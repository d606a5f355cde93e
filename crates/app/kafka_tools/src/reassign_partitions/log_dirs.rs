//! Moves replicas between the log directories of their brokers (KIP-113).
use super::plural;
use crate::{Outcome, Stop, errors, render::join};
use ::client::{
    Admin, ErrorCode,
    admin::{PartitionReplica, ReplicaLogDirs},
};
use base::{ColdSort, CollectOrdered};
use std::{
    collections::BTreeMap,
    io::Write,
    time::{Duration, Instant},
};

/// The log directory that each replica shall be in.
pub(super) type Directories = BTreeMap<PartitionReplica, String>;

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Starts the moves. A replica that a reassignment brings to its broker must be there first.
pub(super) async fn start(
    admin: &Admin,
    out: &mut impl Write,
    mut pending: Directories,
    timeout: Duration,
) -> Outcome {
    let began = Instant::now();
    loop {
        for (replica, result) in by_broker(admin.alter_replica_log_dirs(&pending).await) {
            match result {
                Ok(()) => {
                    let path = pending.remove(&replica).unwrap_or_default();
                    let PartitionReplica { partition, broker } = replica;
                    // Kafka's tool ends the line with a space.
                    writeln!(
                        out,
                        "Successfully started moving log directory to {path} for replica \
                         {partition} with broker {broker} "
                    )?;
                }
                Err(error) if error.code() == Some(ErrorCode::REPLICA_NOT_AVAILABLE) => {}
                Err(error) => {
                    return Err(Stop::Failed(format!(
                        "Failed to alter dir for {}: {}",
                        name(&replica),
                        errors::message(&error)
                    )));
                }
            }
        }

        if pending.is_empty() {
            return Ok(());
        }
        if began.elapsed() >= timeout {
            let plural = plural(pending.len());
            let names = join(
                by_broker(pending).iter().map(|(replica, _)| name(replica)),
                ",",
            );
            return Err(Stop::Failed(format!(
                "Timed out before log directory move{plural} could be started for: {names}"
            )));
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Prints the state of each move, or an empty line. Returns whether any still runs.
pub(super) async fn verify(
    admin: &Admin,
    out: &mut impl Write,
    wanted: &Directories,
) -> Result<bool, Stop> {
    let found = describe(admin, wanted).await?;
    writeln!(
        out,
        "{}",
        join(
            found
                .iter()
                .map(|(replica, dirs)| status(replica, &wanted[replica], dirs)),
            "\n"
        )
    )?;
    Ok(found
        .iter()
        .any(|(_, dirs)| dirs.future.is_some() || dirs.current.is_none()))
}

/// Moves the replicas that are being copied back to where they are.
pub(super) async fn cancel(
    admin: &Admin,
    out: &mut impl Write,
    wanted: &Directories,
    timeout: Duration,
) -> Outcome {
    let moving = describe(admin, wanted)
        .await?
        .into_iter()
        .filter(|(_, dirs)| dirs.future.is_some());
    let back: Directories = moving
        .filter_map(|(replica, dirs)| Some((replica, dirs.current?.0)))
        .collect_map();
    if back.is_empty() {
        // Kafka's tool has no end of line here either.
        return Ok(write!(
            out,
            "None of the specified partition moves are active."
        )?);
    }
    start(admin, out, back, timeout).await
}

async fn describe(
    admin: &Admin,
    wanted: &Directories,
) -> Result<Vec<(PartitionReplica, ReplicaLogDirs)>, Stop> {
    let replicas: Vec<PartitionReplica> = wanted.keys().cloned().collect();
    Ok(by_broker(
        admin
            .describe_replica_log_dirs(&replicas)
            .await
            .all::<Vec<_>>()?,
    ))
}

fn by_broker<T>(
    items: impl IntoIterator<Item = (PartitionReplica, T)>,
) -> Vec<(PartitionReplica, T)> {
    let mut items: Vec<_> = items.into_iter().collect();
    items.cold_sort_by_key(|(replica, _)| replica.broker);
    items
}

fn name(replica: &PartitionReplica) -> String {
    format!("{}-{}", replica.partition, replica.broker)
}

fn status(replica: &PartitionReplica, wanted: &str, found: &ReplicaLogDirs) -> String {
    let PartitionReplica { partition, broker } = replica;
    match (&found.current, &found.future) {
        (None, _) => format!(
            "Partition {partition} is not found in any live log dir on broker {broker}. There is \
             likely an offline log directory on the broker."
        ),
        (_, Some((future, _))) if future == wanted => {
            format!(
                "Reassignment of replica {} is still in progress.",
                name(replica)
            )
        }
        (_, Some((future, _))) => {
            format!(
                "Partition {partition} on broker {broker} is being moved to log dir {future} \
                 instead of {wanted}."
            )
        }
        (Some((current, _)), None) if current == wanted => {
            format!(
                "Reassignment of replica {} completed successfully.",
                name(replica)
            )
        }
        (Some((current, _)), None) => {
            format!(
                "Partition {partition} on broker {broker} is not being moved from log dir \
                 {current} to {wanted}."
            )
        }
    }
}
