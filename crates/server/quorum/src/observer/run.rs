//! Asks the controllers, publishes what was committed, and writes checkpoints.
use super::{
    ObserverConfig, Progress,
    position::{Next, Position, SnapshotPart},
};
use crate::{
    ControllerAt, Error, VoterSet,
    checkpoints::{self, SnapshotId},
    disk::invalid,
    node::LOG_DIR,
    reading,
    snapshot::{self, Snapshot},
    state_machine::blocking,
};
use base::{CollectOrdered, NodeId, Offset};
use bytes::BytesMut;
use host::{Host, files::FileSystem};
use metadata::MetadataImage;
use protocol::FetchResponse;
use std::{collections::BTreeSet, path::PathBuf, pin::pin, sync::Arc, time::Duration};
use tokio::{sync::watch, task::JoinHandle, time::Instant};
use transport::{Address, Backoff, Chain, Peers, Purpose};

/// How long the leader holds a Fetch while nothing new is committed.
const MAX_WAIT: Duration = Duration::from_millis(500);
/// Pauses between attempts to find the leader. They stay short, because partitions get no new
/// leaders meanwhile.
const BACKOFF: Backoff = Backoff {
    initial: Duration::from_millis(20),
    max: Duration::from_millis(200),
};
const PURPOSE: Purpose = Purpose::Fetcher(0);
/// How often the log says that no leader was found.
const REPORT_EVERY: Duration = Duration::from_secs(10);
/// So far ahead that it never comes.
const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// What hinders the search for the leading controller, so that the log says it.
#[derive(Debug, Default)]
pub(super) struct Search {
    /// Those that did not answer, with each error that was logged.
    silent: BTreeSet<(Address, String)>,
    reported: Option<Instant>,
}

impl Search {
    pub(super) fn failed(&mut self, controller: &Address, error: &dyn std::error::Error) {
        if self
            .silent
            .insert((controller.clone(), Chain(error).to_string()))
        {
            tracing::warn!(%controller, error = %Chain(error), "a controller does not answer");
        }
    }

    /// Reports every few seconds that nobody has named the leader.
    pub(super) fn goes_on(&mut self, asked: &[Address]) {
        if self.reported.get_or_insert_with(Instant::now).elapsed() < REPORT_EVERY {
            return;
        }
        self.reported = Some(Instant::now());
        let asked = asked
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(",");
        tracing::warn!(%asked, "no leading controller was found; most controllers must run, and these must be their \
             listeners, not those for clients");
    }
}

pub(super) struct Run {
    pub(super) position: Position,
    pub(super) controllers: Controllers,
    pub(super) images: watch::Sender<Arc<MetadataImage>>,
    pub(super) leader: watch::Sender<Option<ControllerAt>>,
    pub(super) voter_set: watch::Sender<VoterSet>,
    pub(super) progress: watch::Sender<Progress>,
    pub(super) stop: watch::Receiver<bool>,
    pub(super) leader_hints: watch::Receiver<Option<ControllerAt>>,
    pub(super) checkpoints: Checkpoints,
    pub(super) search: Search,
}

impl Run {
    pub(super) async fn run(mut self) {
        let mut stop = self.stop.clone();
        let ended = tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => None,
            error = self.follow() => Some(Arc::new(error)),
        };
        self.checkpoints.finish(&self.position).await;
        self.progress.send_modify(|progress| progress.ended = ended);
    }

    /// Returns only if this node cannot follow these controllers.
    async fn follow(&mut self) -> Error {
        let mut failures = 0;
        // The last leader that was asked.
        let mut tried = None;
        loop {
            tried = self.position.leader().cloned().or(tried);
            let (id, address) = self.controllers.next(self.position.leader());
            let Some(next) = self.fetch(id).await else {
                self.controllers.peers.reconnect(id, PURPOSE);
                continue;
            };

            let next = match next {
                Ok(response) => self.position.fetched(&address, response),
                Err(error) => {
                    self.position.forget_leader_at(&address);
                    self.search.failed(&address, &error);
                    self.progress
                        .send_modify(|progress| progress.last_failure = Some(error));
                    Ok(Next::FindLeader)
                }
            };

            let next = match next {
                Ok(Next::ReadSnapshot(snapshot)) => {
                    self.read_snapshot(id, &address, snapshot).await
                }
                next => next,
            };
            let next = match next {
                // The name of a controller can point to another cluster for a while, when addresses
                // are reused.
                Err(error @ Error::OtherCluster { .. }) if self.progress.borrow().is_caught_up => {
                    self.position.forget_leader_at(&address);
                    self.search.failed(&address, &error);
                    Ok(Next::FindLeader)
                }
                next => next,
            };

            match next {
                Ok(Next::Fetch) => {
                    failures = 0;
                    self.search = Search::default();
                }
                Ok(_) => {
                    failures += 1;
                    // The name is looked up again, as it may have led to another node.
                    self.controllers.peers.reconnect(id, PURPOSE);
                    self.search.goes_on(&self.controllers.first);
                }
                Err(error) => return error,
            }

            self.publish();
            // Whoever names a new leader has done its part, so the leader is asked at once.
            let is_redirected = self
                .position
                .leader()
                .is_some_and(|leader| tried.as_ref() != Some(leader));
            if failures > 0 && !is_redirected {
                tokio::time::sleep(BACKOFF.wait(failures, rand::random())).await;
            }
        }
    }

    /// Returns `None` if a new leader becomes known before the response comes.
    async fn fetch(&mut self, from: NodeId) -> Option<Result<FetchResponse, transport::Error>> {
        let wait = MAX_WAIT.min(self.controllers.request_timeout / 2);
        let request = self
            .position
            .fetch(i32::try_from(wait.as_millis()).unwrap_or(i32::MAX));
        let mut response = pin!(self.controllers.peers.request(from, PURPOSE, &request));
        loop {
            tokio::select! {
                biased;
                response = &mut response => return Some(response),
                Ok(()) = self.leader_hints.changed() => {}
            }
            let hint = self.leader_hints.borrow_and_update().clone();
            if hint.is_some_and(|leader| self.position.adopt_leader(leader)) {
                return None;
            }
        }
    }

    async fn read_snapshot(
        &mut self,
        from: NodeId,
        address: &Address,
        id: SnapshotId,
    ) -> Result<Next, Error> {
        let mut contents = BytesMut::new();
        loop {
            let position = i64::try_from(contents.len()).unwrap_or(i64::MAX);
            let request = self.position.fetch_snapshot(id, position);
            let part = match self
                .controllers
                .peers
                .request(from, PURPOSE, &request)
                .await
            {
                Ok(response) => self.position.snapshot_fetched(address, response)?,
                Err(error) => {
                    self.position.forget_leader_at(address);
                    self.progress
                        .send_modify(|progress| progress.last_failure = Some(error));
                    None
                }
            };

            let Some(SnapshotPart {
                position: found,
                size,
                bytes,
            }) = part
            else {
                return Ok(Next::FindLeader);
            };

            if found != position || bytes.is_empty() && position < size {
                return Ok(Next::FindLeader);
            }
            contents.extend_from_slice(&bytes);
            if position + bytes.len() as i64 >= size {
                break;
            }
        }

        let contents = contents.freeze();
        let fs = self.checkpoints.host.files.clone();
        let dir = self.checkpoints.dir.clone();
        let read = blocking(&self.checkpoints.host.threads, move || {
            let snapshot = snapshot::decode_observed(contents.clone(), id)?;
            checkpoints::save(&*fs, &dir, &snapshot, &contents)?;
            Ok(snapshot)
        });
        let snapshot = read.await.map_err(|source| Error::Io {
            path: self.checkpoints.dir.clone(),
            source,
        })?;
        tracing::info!(end_offset = %id.end_offset, "read a metadata snapshot of the controllers");
        self.position.install(snapshot);
        self.checkpoints.written(&self.position);
        Ok(Next::Fetch)
    }

    fn publish(&mut self) {
        reading::publish(&self.voter_set, self.position.voter_set());
        self.progress
            .send_modify(|progress| progress.voters = self.position.voter_endpoints());
        let image = self.position.image();
        if image.next_offset() != self.images.borrow().next_offset() {
            self.images.send_replace(Arc::new(image.clone()));
        }

        let leader = self.position.leader();
        if leader.is_some() && leader != self.leader.borrow().as_ref() {
            let leader = leader.cloned();
            if let Some(ControllerAt { id, epoch, address }) = &leader {
                tracing::info!(controller = %id, %epoch, %address, "found the leading controller");
            }
            self.leader.send_replace(leader);
        }

        if self.position.is_caught_up() && !self.progress.borrow().is_caught_up {
            self.progress
                .send_modify(|progress| progress.is_caught_up = true);
        }
        self.checkpoints.write_if_due(&self.position);
    }
}

/// Where the controllers are. Those of the settings have no ids, so they get negative ones.
pub(super) struct Controllers {
    peers: Peers,
    request_timeout: Duration,
    /// From the settings.
    first: Vec<Address>,
    /// How many of them have been asked.
    asked: usize,
    leader: Option<ControllerAt>,
}

impl Controllers {
    pub(super) fn new(config: &ObserverConfig, credentials: transport::Credentials) -> Self {
        let controllers = Self {
            peers: Peers::new(
                config.controllers.dialer(config.node_id, credentials),
                BACKOFF,
            )
            .in_cluster(&config.cluster_id),
            request_timeout: config.controllers.request_timeout,
            first: config.controllers.addresses.clone(),
            asked: 0,
            leader: None,
        };
        controllers.set_addresses();
        controllers
    }

    /// The leader, or the next of the settings' controllers, which may know it.
    fn next(&mut self, leader: Option<&ControllerAt>) -> (NodeId, Address) {
        if let Some(leader) = leader {
            if self.leader.as_ref() != Some(leader) {
                self.leader = Some(leader.clone());
                self.set_addresses();
            }
            return (leader.id, leader.address.clone());
        }
        let index = self.asked % self.first.len();
        self.asked += 1;
        (first_id(index), self.first[index].clone())
    }

    fn set_addresses(&self) {
        let first = self
            .first
            .iter()
            .enumerate()
            .map(|(index, address)| (first_id(index), address.clone()));
        let leader = self
            .leader
            .iter()
            .map(|leader| (leader.id, leader.address.clone()));
        self.peers.set_addresses(first.chain(leader).collect_map());
    }
}

fn first_id(index: usize) -> NodeId {
    NodeId(-2 - i32::try_from(index).unwrap_or(i32::MAX / 2))
}

/// Writes a checkpoint when enough was read, or enough time has passed and anything was.
pub(super) struct Checkpoints {
    host: Host,
    pub(super) dir: PathBuf,
    after_bytes: u64,
    after: Duration,
    last_end: Offset,
    last_bytes: u64,
    due: Instant,
    writing: Option<JoinHandle<()>>,
}

impl Checkpoints {
    pub(super) fn new(config: &ObserverConfig, last_end: Offset) -> Self {
        let after = if config.snapshot_after.is_zero() {
            NEVER
        } else {
            config.snapshot_after.min(NEVER)
        };
        Self {
            host: config.host.clone(),
            dir: config.dir.join(LOG_DIR),
            after_bytes: config.snapshot_after_bytes,
            after,
            last_end,
            last_bytes: 0,
            due: Instant::now() + after,
            writing: None,
        }
    }

    fn written(&mut self, position: &Position) {
        self.last_end = position.image().next_offset();
        self.last_bytes = position.committed_bytes();
        self.due = Instant::now() + self.after;
    }

    fn write_if_due(&mut self, position: &Position) {
        let is_full = position.committed_bytes() - self.last_bytes >= self.after_bytes;
        let is_writing = self
            .writing
            .as_ref()
            .is_some_and(|writing| !writing.is_finished());
        if (is_full || Instant::now() >= self.due) && !is_writing {
            self.write(position);
        }
    }

    /// It only saves time at the next start, so that the node goes on if it cannot be written.
    fn write(&mut self, position: &Position) {
        let Some(snapshot) = position.snapshot() else {
            return;
        };
        let is_new = snapshot.image.next_offset() != self.last_end;
        self.written(position);
        if !is_new {
            return;
        }

        let fs = self.host.files.clone();
        let dir = self.dir.clone();
        self.writing = Some(self.host.threads.blocking(move || {
            let written = snapshot::encode_observed(&snapshot)
                .and_then(|contents| checkpoints::save(&*fs, &dir, &snapshot, &contents));
            if let Err(error) = written {
                tracing::warn!(%error, "a metadata snapshot cannot be written; it is tried again later");
            }
        }));
    }

    /// Writes what is new, so that the next start has little to read.
    async fn finish(&mut self, position: &Position) {
        for last in [false, true] {
            if last {
                self.write(position);
            }
            if let Some(writing) = self.writing.take() {
                // A panic was reported where it happened.
                let _ = writing.await;
            }
        }
    }
}

/// The newest checkpoint that is whole, whoever wrote it.
pub(super) fn newest_checkpoint(
    fs: &dyn FileSystem,
    dir: &std::path::Path,
) -> std::io::Result<Option<Snapshot>> {
    let Some(whole) = checkpoints::newest_whole(fs, dir)? else {
        return Ok(None);
    };
    snapshot::decode_observed(whole.contents, whole.id)
        .map(Some)
        .map_err(invalid)
}
