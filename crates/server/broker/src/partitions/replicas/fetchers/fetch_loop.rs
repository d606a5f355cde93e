//! The loop of one fetcher: decides what to ask for and when, and stores the responses.
//!
//! A leader holds a fetch until it has records. A partition that comes meanwhile would wait for
//! that, and its producers too. So the loop gives such a fetch up, and sends the next one on a new
//! connection.
//!
//! An address can lead to another node than the leader, for example while names follow pods. Such a
//! node refuses every partition. The loop then finds out who it is, and closes the connection, so
//! that the name is looked up again.
use super::{
    Fetcher, FollowerPartition, Key, RECONNECT, log_starts,
    requests::{EARLIEST, EARLIEST_LOCAL, LATEST, read},
    resting::Resting,
    space::PausedMoves,
};
use crate::partitions::{
    followed::{Lane, Next},
    replicas::session::Session,
};
use base::TopicId;
use bytes::Bytes;
use host::clock;
use imbl::OrdMap;
use protocol::{ErrorCode, FetchRequest, FetchResponse};
use replication::{Allowance, Answer};
use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};
use transport::{Backoff, Connection};
use wire::RecordBytes;

/// The versions of Fetch that name topics by id and followers with their epoch.
const FETCH_VERSIONS: std::ops::RangeInclusive<i16> = 15..=18;
/// How long a fetch may go on after partitions have come. With records under way, its response
/// comes by itself.
const MIN_GRACE: Duration = Duration::from_millis(20);
/// A new leader refuses partitions for a moment, too. After this time, the loop checks who
/// responds.
const MAX_REFUSAL_TIME: Duration = Duration::from_secs(1);
/// How soon a paused loop notices another rate of the throttle.
const THROTTLE_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// How soon a paused move notices that its disk has room.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

type Partitions = OrdMap<Key, Arc<FollowerPartition>>;

pub(super) struct FetchLoop {
    fetcher: Arc<Fetcher>,
    session: Session,
    resting: Resting,
    paused: PausedMoves,
    /// Partitions whose next position is not known yet.
    moved: BTreeSet<Key>,
    /// Whether the leader has not responded since partitions have come. It must do so at once.
    has_new: bool,
    /// Requests in a row that have failed.
    failures: u32,
    /// How long it took to open the connection.
    connect_time: Duration,
    /// Since when the other side has refused every partition as not its own.
    refused_since: Option<Instant>,
    /// What the log has said last about a wrong node, or a failure to connect.
    logged_cause: Option<String>,
}

/// Why a leader has not responded to a fetch.
#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error(transparent)]
    Connection(#[from] transport::Error),
    #[error("{message} ({0})", message = .0.message())]
    Refused(ErrorCode),
    #[error("another node responds at {address}: {response}")]
    WrongNode { address: Arc<str>, response: String },
    #[error("the fetch was given up for new partitions")]
    Interrupted,
}

impl FetchLoop {
    pub(super) fn new(fetcher: Arc<Fetcher>) -> Self {
        Self {
            fetcher,
            session: Session::default(),
            resting: Resting::default(),
            paused: PausedMoves::default(),
            moved: BTreeSet::new(),
            has_new: false,
            failures: 0,
            connect_time: Duration::ZERO,
            refused_since: None,
            logged_cause: None,
        }
    }

    pub(super) async fn run(mut self) {
        loop {
            let partitions = self.take_changes();
            let room = self.check_space(&partitions);
            self.update_positions(&partitions).await;
            if self.session.is_empty() {
                self.refused_since.take_if(|_| partitions.is_empty());
                self.wait_for_changes(self.resting.first_end()).await;
                continue;
            }

            let allowed = match self.allowance() {
                Allowance::Unlimited => usize::MAX,
                Allowance::Bytes(bytes) => bytes,
                // Only the leader's response tells whether a new partition is behind at all.
                Allowance::PausedUntil(_) if self.has_new => 1,
                Allowance::PausedUntil(until) => {
                    self.wait_for_changes(Some(
                        until.min(Instant::now() + THROTTLE_CHECK_INTERVAL),
                    ))
                    .await;
                    continue;
                }
            };

            match self.fetch(allowed.min(room)).await {
                Ok(mut response) => {
                    (self.failures, self.has_new) = (0, false);
                    self.charge(&response);
                    self.download(&mut response).await;
                    self.store(&partitions, response).await;
                }
                Err(problem) => self.recover(&problem).await,
            }
        }
    }

    /// Returns the partitions as they are now.
    fn take_changes(&mut self) -> Partitions {
        let now = Instant::now();
        self.moved
            .extend(std::iter::from_fn(|| self.resting.pop(now)));
        let mut partitions = self.fetcher.partitions.lock();
        self.moved.append(&mut partitions.changed);
        self.has_new |= std::mem::take(&mut partitions.has_new);
        partitions.is_awaited = false;
        partitions.all.clone()
    }

    /// Pauses or resumes moves. Returns the maximum size of the next response.
    fn check_space(&mut self, partitions: &Partitions) -> usize {
        let common = &self.fetcher.common;
        let max_bytes = common.config.replica_fetch_response_max_bytes.as_usize();
        if self.fetcher.lane.is_awaited() {
            return max_bytes;
        }
        let room = self.paused.check(partitions.values(), &common.state);
        self.moved.extend(room.changed);
        room.bytes.min(max_bytes)
    }

    async fn update_positions(&mut self, partitions: &Partitions) {
        let moved = self.moved.iter().filter_map(|key| partitions.get(key));
        log_starts::persist(&self.fetcher.common, moved);

        // A replica that is about to change its lane is flushed there.
        let begun = Instant::now();
        let flushes: Vec<_> = self
            .moved
            .iter()
            .filter_map(|key| partitions.get(key))
            .filter(|followed| followed.lane(begun) == self.fetcher.lane)
            .filter_map(|followed| followed.flush())
            .collect();
        for flushed in flushes {
            // A directory that has failed is offline, and the partition with it.
            let _ = flushed.await;
        }

        let now = Instant::now();
        for key in std::mem::take(&mut self.moved) {
            let next = partitions
                .get(&key)
                .map_or(Next::Nothing, |followed| self.next(followed, now));
            self.resting.set(
                key,
                if let Next::Rest(until) = next {
                    Some(until)
                } else {
                    None
                },
            );
            self.session.set(
                key,
                if let Next::Fetch(position) = next {
                    Some(position)
                } else {
                    None
                },
            );
        }
    }

    fn next(&self, followed: &Arc<FollowerPartition>, now: Instant) -> Next {
        let lane = followed.lane(now);
        if lane != self.fetcher.lane {
            self.fetcher.change_lane(followed, lane);
            Next::Nothing
        } else if self.paused.contains(followed.key) {
            Next::Rest(now + SPACE_CHECK_INTERVAL)
        } else {
            followed.next(now)
        }
    }

    async fn wait_for_changes(&self, until: Option<Instant>) {
        let changed = self.fetcher.notify.notified();
        match until {
            Some(until) => drop(tokio::time::timeout_at(until.into(), changed).await),
            None => changed.await,
        }
    }

    fn allowance(&self) -> Allowance {
        let Fetcher {
            leader,
            number,
            lane,
            common,
            ..
        } = &*self.fetcher;
        match lane {
            Lane::Throttled => common
                .state
                .follower_throttle
                .allowance(&(*leader, *number)),
            Lane::InSync | Lane::Flushing | Lane::Relayed | Lane::CatchingUp => {
                Allowance::Unlimited
            }
        }
    }

    fn charge(&self, response: &FetchResponse) {
        let Fetcher {
            leader,
            number,
            lane,
            common,
            ..
        } = &*self.fetcher;

        if *lane == Lane::Throttled {
            let parts = response
                .responses
                .iter()
                .flat_map(|topic| &topic.partitions);
            let bytes = parts
                .filter_map(|part| part.records.as_ref())
                .map(RecordBytes::len)
                .sum();
            common
                .state
                .follower_throttle
                .charge((*leader, *number), bytes);
        }
    }

    /// Sends a fetch. After a failure, the connection is closed unless only the session was lost.
    async fn fetch(&mut self, max_bytes: usize) -> Result<FetchResponse, Problem> {
        let fetcher = self.fetcher.clone();
        let began = Instant::now();
        let connection = fetcher
            .common
            .peers
            .connection(fetcher.leader, fetcher.purpose())
            .await?;
        if !self.session.is_open() {
            self.connect_time = began.elapsed();
        }

        let result = self.fetch_on(&connection, max_bytes).await;
        let keeps_connection = matches!(
            result,
            Ok(_)
                | Err(Problem::Refused(
                    ErrorCode::FETCH_SESSION_ID_NOT_FOUND | ErrorCode::INVALID_FETCH_SESSION_EPOCH
                ))
        );

        if !keeps_connection {
            connection.hang_up();
        }
        result
    }

    async fn fetch_on(
        &mut self,
        connection: &Connection,
        max_bytes: usize,
    ) -> Result<FetchResponse, Problem> {
        if self
            .refused_since
            .is_some_and(|since| since.elapsed() >= MAX_REFUSAL_TIME)
        {
            if let Some(response) = self.fetcher.find_wrong_node(connection).await? {
                return Err(Problem::WrongNode {
                    address: connection.address().clone(),
                    response,
                });
            }
            self.refused_since = None;
        }

        let version = connection.version_in::<FetchRequest>(&FETCH_VERSIONS)?;
        let wait = self.max_wait();

        // A new connection and a new session cost some round trips.
        let grace = MIN_GRACE.max(2 * self.connect_time);

        // The next request closes the session, so the leader refuses this one if it arrives later.
        let may_give_up = self.session.is_open() && wait > 2 * grace;
        let request = self.fetcher.request(self.session.ask(), wait, max_bytes);
        let response = tokio::select! {
            biased;
            response = connection.request_in(&request, version) => response?,
            () = interruption(&self.fetcher, grace), if may_give_up => return Err(Problem::Interrupted),
        };

        match ErrorCode(response.error_code) {
            ErrorCode::NONE => {
                self.session.answered(response.session_id);
                self.note_refusals(&response);
                Ok(response)
            }
            code => Err(Problem::Refused(code)),
        }
    }

    /// How long the leader may wait for records: until the first partition has rested.
    fn max_wait(&self) -> Duration {
        let at_most = self.fetcher.common.config.replica_fetch_wait_max_ms;
        match self.resting.first_end() {
            _ if self.has_new => Duration::ZERO,
            Some(until) => at_most.min(until.saturating_duration_since(Instant::now())),
            None => at_most,
        }
    }

    fn note_refusals(&mut self, response: &FetchResponse) {
        let parts = || {
            response
                .responses
                .iter()
                .flat_map(|topic| &topic.partitions)
        };
        if parts().any(|part| part.error_code == ErrorCode::NONE.0) {
            (self.refused_since, self.logged_cause) = (None, None);
        } else if parts().next().is_some() {
            self.refused_since.get_or_insert_with(Instant::now);
        }
    }

    /// Prepares the next fetch after a failure, and waits for its time. New partitions end the
    /// wait: their leader is alive.
    async fn recover(&mut self, problem: &Problem) {
        self.session.reset();
        let leader = self.fetcher.leader.0;
        match problem {
            Problem::Interrupted => return,
            Problem::WrongNode { response, .. } if self.logged_cause.as_ref() != Some(response) => {
                self.logged_cause = Some(response.clone());
                tracing::warn!(leader, %problem, "a leader is not at its address, which is looked up again");
            }
            Problem::WrongNode { .. } => {}
            // The cause can change during an outage: from no process at the address to another node
            // there.
            Problem::Connection(error @ transport::Error::Connect { .. }) => {
                let cause = transport::Chain(error).to_string();
                if self.logged_cause.replace(cause.clone()).as_ref() != Some(&cause) {
                    tracing::info!(leader, problem = %cause, "a leader does not answer");
                }
            }
            _ if self.failures == 0 => tracing::info!(leader, %problem, "a leader does not answer"),
            _ => {}
        }

        self.failures += 1;
        let longest = self.fetcher.common.config.replica_fetch_backoff_ms;
        let backoff = Backoff {
            initial: longest.min(RECONNECT.initial),
            max: longest,
        };
        let pause = backoff.wait(self.failures, rand::random());

        if tokio::time::timeout(pause, interruption(&self.fetcher, Duration::ZERO))
            .await
            .is_ok()
        {
            self.failures = 1;
        }
    }

    /// Replaces extents by their records. No fetch may overlap with that, because its offsets would
    /// acknowledge them.
    async fn download(&self, response: &mut FetchResponse) {
        if let Some(relay) = self.fetcher.relay() {
            let fetch_offset = |key| Some(self.session.position(key)?.offset);
            relay
                .download(self.fetcher.leader, response, fetch_offset)
                .await;
        }
    }

    /// Carries out what the leader says.
    async fn store(&mut self, partitions: &Partitions, response: FetchResponse) {
        let lag_time_max = self.fetcher.common.config.replica_lag_time_max_ms;
        // One time for all, so that partitions that are refused together are asked for together.
        let now = (Instant::now(), clock::now_ms());
        let mut out_of_range = Vec::new();
        let mut tiered = Vec::new();
        for topic in response.responses {
            for mut data in topic.partitions {
                let key = (TopicId(topic.topic_id), data.partition_index);
                let (Some(followed), Some(position)) =
                    (partitions.get(&key), self.session.position(key))
                else {
                    continue;
                };

                self.moved.insert(key);
                if data.error_code == ErrorCode::OFFSET_MOVED_TO_TIERED_STORAGE.0 {
                    tiered.push(followed);
                }

                if followed
                    .tier
                    .get()
                    .is_some_and(|tier| tier.is_unknown_to(followed.leader))
                {
                    // To begin where that leader's log does would delete the remote tier.
                    data.log_start_offset = 0;
                    if data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE.0 {
                        data.error_code = ErrorCode::REPLICA_NOT_AVAILABLE.0;
                    }
                }

                match read(data, position) {
                    // Something is missing here, and perhaps there, too.
                    Some((Answer::Records { .. }, records))
                        if records.is_empty()
                            && position.offset < followed.log.log_end_offset() =>
                    {
                        out_of_range.push((followed, position));
                    }
                    Some((answer, records)) => {
                        followed.answered(position, &answer, records, now, lag_time_max);
                    }
                    None => out_of_range.push((followed, position)),
                }
            }
        }

        if !tiered.is_empty() {
            // These rest, while their own tasks ask the bucket.
            for (key, start) in Box::pin(self.fetcher.list(&tiered, EARLIEST_LOCAL)).await {
                partitions[&key]
                    .tier
                    .get()
                    .inspect(|tier| tier.skip_to(start));
            }
        }

        if out_of_range.is_empty() {
            return;
        }
        let followed: Vec<_> = out_of_range.iter().map(|(followed, _)| *followed).collect();
        let starts = self.fetcher.list(&followed, EARLIEST).await;
        let ends = self.fetcher.list(&followed, LATEST).await;
        let now = (Instant::now(), clock::now_ms());

        for (followed, position) in out_of_range {
            let answer = match (starts.get(&followed.key), ends.get(&followed.key)) {
                (Some(&start), Some(&end)) => Answer::OutOfRange { start, end },
                _ => Answer::Refused,
            };
            followed.answered(position, &answer, Bytes::new(), now, lag_time_max);
        }
    }
}

/// Ends a while after a partition has come for which producers may wait.
async fn interruption(fetcher: &Fetcher, grace: Duration) {
    while !fetcher.partitions.lock().is_awaited {
        fetcher.notify.notified().await;
    }
    tokio::time::sleep(grace).await;
}
