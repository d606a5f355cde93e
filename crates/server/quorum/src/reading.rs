//! What other nodes read of the metadata log: committed batches, and snapshots.
//!
//! Only the leader is read from. A new leader says nothing until an entry of its own epoch is
//! committed: before that it does not know how far the log is committed, and a high watermark that
//! goes back ends the process of a Kafka broker.
//!
//! Sources: KIP-595 (Fetch), KIP-630 (FetchSnapshot).
use crate::{
    Error, Quorum, VoterEndpoint, VoterKey,
    checkpoints::{self, SnapshotId},
    feed::{ControllerAt, VoterSet},
    log_store::LogStore,
    network::{Addresses, Network},
    raft_types::Metadata,
    state_machine::blocking,
    watchdog::Absence,
};
use base::{LeaderEpoch, NodeId, Offset};
use bytes::Bytes;
use host::{Host, files::Access};
use openraft::{
    async_runtime::watch::WatchReceiver as _, metrics::RaftServerMetrics,
    type_config::alias::WatchReceiverOf,
};
use std::{
    io::{self, ErrorKind},
    time::Duration,
};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, timeout_at},
};
use transport::Address;

/// Who leads the quorum, as far as this member knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumLeader {
    /// The epoch of the quorum.
    pub epoch: LeaderEpoch,
    /// `None` until one is elected.
    pub id: Option<NodeId>,
    /// Where the leader listens.
    pub endpoints: Vec<VoterEndpoint>,
}

/// Where a reader is in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogPosition {
    /// The offset that it has not read yet.
    pub offset: Offset,
    /// The epoch of the last batch that it has.
    pub last_epoch: LeaderEpoch,
}

/// What comes next in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogPart {
    /// Committed batches. None if nothing was committed while the reader waited.
    Batches(Vec<Bytes>),
    /// The reader has batches of this epoch, or after it, that the log does not have: it must go
    /// back to the end offset.
    Diverging {
        /// The last epoch that both logs can have in common.
        epoch: LeaderEpoch,
        /// Where that epoch ends in this log.
        end_offset: Offset,
    },
    /// The log does not reach back so far. This snapshot has what came before.
    Snapshot {
        /// The offset after the snapshot's last record.
        end_offset: Offset,
        /// The epoch of that record.
        epoch: LeaderEpoch,
    },
}

/// The result of a read of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRead {
    /// [`Offset::NONE`] until this leader knows it.
    pub high_watermark: Offset,
    /// The first offset that can be read.
    pub log_start_offset: Offset,
    /// What the reader gets.
    pub part: LogPart,
}

/// Bytes of a snapshot's file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotBytes {
    /// The size of the whole file.
    pub size: u64,
    /// The requested part of the file.
    pub bytes: Bytes,
}

impl Quorum {
    /// Returns who leads the quorum, as far as this node knows.
    pub fn quorum_leader(&self) -> QuorumLeader {
        let metrics = self.raft().metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let leader = self.leader_in(&metrics);
        let endpoints = |key| {
            Some(
                self.addresses()
                    .of(&key, membership.get_node(&key)?)
                    .to_vec(),
            )
        };

        let endpoints = leader.and_then(endpoints);
        QuorumLeader {
            epoch: super::node::epoch_of(metrics.current_term),
            id: leader.map(|key| key.id),
            endpoints: endpoints.unwrap_or_default(),
        }
    }

    /// Reads committed batches, at least one if there is any. Waits at most so long for the next.
    ///
    /// # Errors
    /// [`Error::NotLeader`], also when this member stops leading while the reader waits.
    pub async fn read_log(
        &self,
        position: LogPosition,
        max_bytes: usize,
        at_most: Duration,
    ) -> Result<LogRead, Error> {
        let deadline = Instant::now() + at_most;
        let epoch = self.led_epoch()?;
        let mut images = self.images();
        let log = self.log();
        loop {
            let (committed, end) = {
                let image = images.borrow_and_update();
                (image.epoch() >= epoch, image.next_offset())
            };
            let part = match committed {
                true => part(log, position, end, max_bytes)?,
                false => LogPart::Batches(Vec::new()),
            };
            let is_late = Instant::now() >= deadline;

            if is_late || part != LogPart::Batches(Vec::new()) {
                let high_watermark = if committed { end } else { Offset::NONE };
                return Ok(LogRead {
                    high_watermark,
                    log_start_offset: log.log_start_offset(),
                    part,
                });
            }

            if let Ok(Err(_)) = timeout_at(deadline, images.changed()).await {
                return Err(Error::Stopped);
            }
            if self.led_epoch()? != epoch {
                return Err(Error::NotLeader {
                    leader: self.leader(),
                });
            }
        }
    }

    /// Returns the epoch in which this member leads.
    fn led_epoch(&self) -> Result<LeaderEpoch, Error> {
        let leader = self.raft().as_leader().map_err(|_| Error::NotLeader {
            leader: self.leader(),
        })?;
        Ok(super::node::epoch_of(leader.term()))
    }

    /// Reads a piece of a snapshot. `None` if there is no such snapshot any more, or it ends before
    /// `position`.
    ///
    /// # Errors
    /// Where the file cannot be read.
    pub async fn read_snapshot(
        &self,
        end_offset: Offset,
        epoch: LeaderEpoch,
        position: u64,
        max_bytes: usize,
    ) -> Result<Option<SnapshotBytes>, Error> {
        let path = SnapshotId { end_offset, epoch }.path(self.log().dir());
        let Host {
            files: fs, threads, ..
        } = self.log().host();
        let fs = fs.clone();
        let file = path.clone();
        let read = move || {
            let Some(found) = fs.find(&file)? else {
                return Ok(None);
            };
            let Some(left) = found.length.checked_sub(position) else {
                return Ok(None);
            };

            let length = usize::try_from(left).unwrap_or(usize::MAX).min(max_bytes);
            let mut bytes = Vec::new();
            match fs.open(&file, Access::ReadOnly) {
                Ok(file) => file.read_at(&mut bytes, length, position)?,
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
                Err(error) => return Err(error),
            }

            Ok(Some(SnapshotBytes {
                size: found.length,
                bytes: Bytes::from(bytes),
            }))
        };
        blocking(threads, read)
            .await
            .map_err(|source| Error::Io { path, source })
    }
}

/// Who leads and who votes, for those who wait for a change.
#[derive(Debug)]
pub(crate) struct LeaderView {
    pub(crate) has_leader: watch::Receiver<bool>,
    /// The leading controller, if that is another node.
    pub(crate) other_controller: watch::Receiver<Option<ControllerAt>>,
    pub(crate) voter_set: watch::Receiver<VoterSet>,
}

/// Starts the task that publishes who leads, and takes note of where the voters listen.
pub(crate) fn watch_leader(
    mut metrics: WatchReceiverOf<Metadata, RaftServerMetrics<Metadata>>,
    mut absence: watch::Receiver<Absence>,
    own: VoterKey,
    network: &Network,
) -> (LeaderView, JoinHandle<()>) {
    let addresses = network.addresses.clone();
    let listener = network.network.listener().map(str::to_owned);
    let has_leader = watch::Sender::new(false);
    let other_controller = watch::Sender::new(None);
    let voter_set = watch::Sender::new(VoterSet::InSettings);
    let view = LeaderView {
        has_leader: has_leader.subscribe(),
        other_controller: other_controller.subscribe(),
        voter_set: voter_set.subscribe(),
    };
    let task = tokio::spawn(async move {
        let mut known = None;
        let mut membership = None;
        loop {
            let now = metrics.borrow_watched().clone();
            let term = now.vote.leader_id.term;
            if let Some(leader) = now.current_leader {
                let is_other = |known: (u64, VoterKey)| known.0 == term && known.1 != leader;
                debug_assert!(
                    !known.is_some_and(is_other),
                    "two controllers lead in epoch {term}"
                );
                known = Some((term, leader));
            }

            if membership.replace(now.membership_config.clone()).as_ref()
                != Some(&now.membership_config)
            {
                for (key, voter) in now.membership_config.membership().nodes() {
                    addresses.note(*key, voter.endpoints.clone());
                }
            }

            let is_present = !absence.borrow_and_update().is_of(term);
            publish(&voter_set, VoterSet::of_stored(&now.membership_config));
            publish(
                &other_controller,
                other_leader(&now, own, &addresses, listener.as_deref()).filter(|_| is_present),
            );
            publish(&has_leader, now.current_leader.is_some() && is_present);
            tokio::select! {
                biased;
                changed = metrics.changed() => if changed.is_err() { return },
                Ok(()) = absence.changed() => {}
            }
        }
    });
    (view, task)
}

/// Wakes the receivers only if the value is another one.
pub(crate) fn publish<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|known| std::mem::replace(known, value) != *known);
}

fn other_leader(
    metrics: &RaftServerMetrics<Metadata>,
    own: VoterKey,
    addresses: &Addresses,
    listener: Option<&str>,
) -> Option<ControllerAt> {
    let leader = metrics.current_leader.filter(|leader| *leader != own)?;
    let membership = metrics.membership_config.membership();
    let listeners = membership
        .get_node(&own)
        .map_or(&[][..], |voter| &voter.endpoints);
    let endpoints = addresses.of(&leader, membership.get_node(&leader)?);
    let is_shared = |endpoint: &&VoterEndpoint| {
        listeners
            .iter()
            .any(|own| own.listener == endpoint.listener)
    };
    let preferred = endpoints
        .iter()
        .find(|endpoint| Some(&*endpoint.listener) == listener);
    let endpoint = preferred
        .or(endpoints.iter().find(is_shared))
        .or(endpoints.first())?;
    Some(ControllerAt {
        id: leader.id,
        epoch: super::node::epoch_of(metrics.vote.leader_id.term),
        address: Address {
            host: endpoint.host.to_string(),
            port: endpoint.port,
        },
    })
}

fn part(
    log: &LogStore,
    position: LogPosition,
    end: Offset,
    max_bytes: usize,
) -> Result<LogPart, Error> {
    let LogPosition { offset, last_epoch } = position;
    let failed = |source: io::Error| Error::Io {
        path: log.dir().to_owned(),
        source,
    };
    let snapshot = || {
        let newest = checkpoints::newest(&*log.host().files, log.dir()).map_err(failed)?;
        let newest = newest.ok_or_else(|| failed(ErrorKind::NotFound.into()))?;
        Ok(LogPart::Snapshot {
            end_offset: newest.end_offset,
            epoch: newest.epoch,
        })
    };

    if offset < log.log_start_offset() {
        return snapshot();
    }

    // Who has nothing yet has nothing that could differ.
    if offset > Offset::ZERO {
        match log.end_of_epoch(last_epoch) {
            None => return snapshot(),
            Some((epoch, end_offset)) if epoch != last_epoch || end_offset < offset => {
                return Ok(LogPart::Diverging { epoch, end_offset });
            }
            Some(_) => {}
        }
    }

    log.read(offset, end, max_bytes)
        .map(LogPart::Batches)
        .map_err(failed)
}
