//! Leads the brokers through a restore point, and lets old ones expire.
//!
//! The coordinator is the unfenced broker with the lowest id. If two brokers believe that they are,
//! the bucket accepts the point of only one. The other brokers only read the bucket, so that they
//! can report when no new points appear.
//!
//! With a standby, a round comes every few seconds, and requests cost money. So a broker then
//! inspects the bucket only now and then, and after a failure. And while nothing changes, the
//! coordinator only notes that the newest point still has everything.
use super::{
    expiry::Expiry,
    messages::{self, Command, Inbox, LeaderState, Request},
    status::{FAILURE_TOLERANCE, Status},
};
use crate::{
    cluster::{
        bucket_guard::{BucketGuard, Standing},
        other_brokers::OtherBrokers,
    },
    context::NodeContext,
};
use ::metadata::MetadataImage;
use backup::{
    Error, ObjectId, Point, Repository,
    standby::{IDLE_POINT_INTERVAL, Sites},
};
use base::{CollectOrdered, NodeId};
use bucket::WriteGuard;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// How long the first point waits for a verdict on the clock. A newly elected controller learns the
/// other clocks only within five seconds. A longer wait would let this site look lost to a takeover,
/// which watches it for an interval and six seconds.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(6);
/// Longest pause after uploads have failed slowly.
const MAX_PAUSE: Duration = Duration::from_secs(120);
/// The shortest time between two signs of life from an idle site. A takeover watches for longer.
const IDLE_STAMP_INTERVAL: Duration = Duration::from_secs(3);
/// A deletion horizon that lets tiered storage delete nothing, because it is unknown what restore
/// points need.
const KEEP_EVERYTHING: i64 = i64::MIN;

struct Coordinator {
    node: Arc<NodeContext>,
    repository: Repository,
    status: Arc<Mutex<Status>>,
    inbox: Inbox,
    other_brokers: OtherBrokers,
    has_claimed: bool,
    guard: Arc<BucketGuard>,
    /// Since when some partition has had no leader at each attempt.
    leaderless_since: Option<Instant>,
    /// How long the last attempt has pinned the logs.
    pinned: Duration,
    expiry: Expiry,
    /// `None` without a standby.
    sites: Option<Sites>,
    /// When the bucket was inspected, if nothing has failed since.
    inspected_at: Option<Instant>,
    /// The point that the last round has made or confirmed, with a standby.
    last_point: Option<OwnPoint>,
}

/// A point that this coordinator has made.
struct OwnPoint {
    point: Point,
    /// The attempt that has made it.
    request: Request,
    /// The last metadata that was equal to the point's.
    image: MetadataImage,
    /// When the bucket has last shown that this site runs.
    stamped_at: Instant,
}

/// What has happened since the coordinator's last point.
enum Finding {
    Idle,
    Changed {
        next_number: u64,
    },
    /// The bucket is not as expected.
    Doubt,
}

pub(super) async fn run(
    node: Arc<NodeContext>,
    repository: Repository,
    status: Arc<Mutex<Status>>,
    inbox: Inbox,
    guard: Arc<BucketGuard>,
    sites: Option<Sites>,
) {
    let demanded = status.lock().demanded.clone();
    let config = node.config.backup();
    let other_brokers = OtherBrokers::new(node.clone());
    let interval = config.mainstem_backup_interval_ms;
    let expiry = Expiry::new(config, repository.clone(), status.clone());
    let mut backoff = FIRST_BACKOFF;
    let mut coordinator = Coordinator {
        node,
        repository: match sites {
            Some(_) => repository.incremental(),
            None => repository,
        },
        status,
        inbox,
        other_brokers,
        has_claimed: false,
        guard,
        leaderless_since: None,
        pinned: Duration::ZERO,
        expiry,
        sites,
        inspected_at: None,
        last_point: None,
    };

    // The first comparison of the clocks gives an outvoted node the right time for its points.
    let clock = coordinator.node.clock.clone();
    let compared = async {
        while clock.lacks_witnesses() {
            tokio::time::sleep(FIRST_BACKOFF).await;
        }
    };
    let _ = tokio::time::timeout(CLOCK_TIMEOUT, compared).await;

    loop {
        let begun = Instant::now();
        let failure = coordinator.round().await.err();
        let pinned = std::mem::take(&mut coordinator.pinned);
        if failure.is_some() {
            coordinator.inspected_at = None;
        }

        let pause = match failure {
            // Retention and the cleaner need time without pins, however long an upload takes.
            None => interval.saturating_sub(begun.elapsed()).max(interval / 4),
            // Repeated failures must not keep the logs pinned most of the time either.
            Some(_) if backoff > FIRST_BACKOFF => backoff.min(interval).max(pinned.min(MAX_PAUSE)),
            Some(_) => backoff.min(interval),
        };
        backoff = if failure.is_some() {
            MAX_BACKOFF.min(backoff * 2)
        } else {
            FIRST_BACKOFF
        };

        coordinator.status.lock().note_attempt(begun, failure);
        let _ = tokio::time::timeout(pause, demanded.notified()).await;
    }
}

impl Coordinator {
    async fn round(&mut self) -> Result<(), Error> {
        let known = match self.last_point.take().filter(|_| self.trusts_inspection()) {
            Some(last) if self.is_coordinator() => match self.check_for_changes(last).await {
                Finding::Idle => return Ok(()),
                Finding::Changed { next_number } => Some(next_number),
                Finding::Doubt => None,
            },
            _ if self.follow_coordinator().await => return Ok(()),
            _ => None,
        };
        let number = match known {
            Some(number) => number,
            None => self
                .inspect_bucket()
                .await
                .inspect_err(|_| self.node.set_backup_horizon_ms(KEEP_EVERYTHING))?,
        };

        let image = self.node.image();
        let coordinator = self.node.node_id;
        if messages::coordinator(&image) != Some(coordinator) {
            self.status.lock().expiry_failure = None;
            return Ok(());
        }

        let lacks_leader = image
            .topics()
            .flat_map(|topic| topic.partitions.values())
            .any(|partition| partition.leader.is_none());
        self.leaderless_since =
            lacks_leader.then(|| self.leaderless_since.unwrap_or_else(Instant::now));

        let brokers: Vec<_> = image.live_brokers().map(|broker| broker.id).collect();
        let request = Request {
            command: Command::Prepare,
            coordinator,
            point: number,
            attempt: rand::random(),
        };

        self.status.lock().is_point_demanded = false;
        let begun = Instant::now();
        let point = self.make_point(&brokers, request).await;
        self.pinned = begun.elapsed();
        if point.is_err() {
            // A participant that misses this gives up by its own timeout.
            let _ = self
                .broadcast(&brokers, request.with(Command::Cancel))
                .await;
        }

        let (point, image) = point?;
        if number == 1 {
            tracing::warn!(
                "the bucket had no restore point of this cluster, and has its first one now"
            );
        }

        tracing::debug!(number, bytes = point.bytes, "a restore point is written");
        self.status.lock().note_point(begun, &point);
        if self.sites.is_some() {
            self.status.lock().points += 1;
            self.last_point = Some(OwnPoint {
                point: point.clone(),
                request,
                image,
                stamped_at: begun,
            });
        }
        if let Some(now_ms) = self.node.clock.expiry_ms() {
            self.expiry.run_if_due(point, now_ms).await;
        }
        Ok(())
    }

    fn is_coordinator(&self) -> bool {
        messages::coordinator(&self.node.image()) == Some(self.node.node_id)
    }

    /// Whether a round may do without an inspection. The one that follows the interval also ends
    /// with a point.
    fn trusts_inspection(&self) -> bool {
        let is_recent = |at: Instant| at.elapsed() < IDLE_POINT_INTERVAL;
        self.sites.is_some()
            && self.inspected_at.is_some_and(is_recent)
            && self.guard.standing() == Standing::Owner
    }

    /// Learns what another broker's last round has done. Returns false if that takes an inspection.
    async fn follow_coordinator(&self) -> bool {
        if !self.trusts_inspection() || self.is_coordinator() {
            return false;
        }
        if self.status.lock().is_idle() {
            return true;
        }

        let Some(known) = self.status.lock().newest_number() else {
            return false;
        };
        let Ok(Some(point)) = self.repository.last_point_after(known).await else {
            return false;
        };
        let mut status = self.status.lock();
        status.points += (point.number - known) as usize;
        status.set_newest(Some(point));
        true
    }

    /// Finds out whether the last point still has everything, and if so, tells the bucket.
    async fn check_for_changes(&mut self, mut last: OwnPoint) -> Finding {
        let begun = Instant::now();
        let begun_ms = self.node.now_ms();
        if !self.is_unchanged(&mut last).await {
            let next_number = last.point.number + 1;
            return Finding::Changed { next_number };
        }

        if last.stamped_at.elapsed() >= IDLE_STAMP_INTERVAL {
            // A bucket may refuse to overwrite an object. It then gets points instead.
            if !matches!(self.stamp_idle(&last.point, begun_ms).await, Ok(true)) {
                return Finding::Doubt;
            }
            last.stamped_at = begun;
        }

        let number = last.point.number;
        self.status.lock().note_own_idle(number, begun, begun_ms);
        self.last_point = Some(last);
        Finding::Idle
    }

    /// No hold is needed: each broker looks after the round has begun, so an earlier commit would
    /// show as a change.
    async fn is_unchanged(&self, last: &mut OwnPoint) -> bool {
        if self.status.lock().is_point_demanded || last.point.describe_lacks().is_some() {
            return false;
        }

        // Empty records move the offset of an idle cluster too.
        let image = MetadataImage::clone(&self.node.image());
        if image.last_offset() != last.image.last_offset()
            && image.to_records() != last.image.to_records()
        {
            return false;
        }

        let brokers: Vec<_> = image.live_brokers().map(|broker| broker.id).collect();
        last.image = image;
        let comparison = last.request.with(Command::Compare);
        self.broadcast(&brokers, comparison).await.is_ok()
    }

    /// Stores that a point has everything up to a time. Returns false if the bucket has lost it.
    async fn stamp_idle(&self, point: &Point, until_ms: i64) -> Result<bool, Error> {
        let Some(sites) = &self.sites else {
            return Ok(false);
        };
        if !self.repository.has_point(point).await? {
            return Ok(false);
        }

        // This passes no guard, which would cost three requests. It only says how long a point has
        // stayed complete in the cluster that made it.
        let mut periods = self.status.lock().idle_periods.clone();
        periods.note(point.time_ms, until_ms);
        sites.write_idle_periods(&periods).await?;
        Ok(true)
    }

    /// Checks the bucket, updates the status and the deletion horizon, and returns the number of
    /// the next point.
    async fn inspect_bucket(&mut self) -> Result<u64, Error> {
        let repository = &self.repository;
        let image = self.node.image();
        if !self.has_claimed {
            let unguarded = Repository::new(self.guard.unguarded().clone(), image.timeline());
            unguarded.claim(&self.node.cluster_id).await?;
            self.has_claimed = true;
        }

        repository.check_owner(&image).await?;
        let numbers = repository.numbers().await?;
        let newest = repository
            .first_intact(&mut numbers.iter().rev().copied())
            .await?;
        if let Some(point) = &newest {
            repository.check_lineage(point, &image)?;
        }

        self.status.lock().is_own_bucket = true;
        self.guard.check().await?;

        let oldest = repository
            .first_intact(&mut numbers.iter().copied())
            .await?;
        self.node
            .set_backup_horizon_ms(oldest.map_or(KEEP_EVERYTHING, |point| point.time_ms));

        let damaged_objects = repository.damaged_objects().await?.len();
        let mut status = self.status.lock();
        status.set_newest(newest);
        status.points = numbers.len();
        status.damaged_objects = damaged_objects;

        self.inspected_at = Some(Instant::now());
        Ok(numbers.last().map_or(1, |last| last + 1))
    }

    /// Returns the new point, and its metadata.
    async fn make_point(
        &self,
        brokers: &[NodeId],
        request: Request,
    ) -> Result<(Point, MetadataImage), Error> {
        let leaderless_for = self
            .leaderless_since
            .map(|since| since.elapsed())
            .unwrap_or_default();

        // A hold delays all commits, so it is not begun if it would fail anyway.
        let prepared = self
            .broadcast(brokers, request.with(Command::Prepare))
            .await?;
        check_leaders(&prepared, &self.node.image(), leaderless_for)?;

        // The metadata of the point is taken while all brokers hold. It is checked only after the
        // release, to keep the hold short.
        let time_ms = self.node.now_ms();
        let held = self.broadcast(brokers, request.with(Command::Hold)).await?;
        let image = self.node.image();
        self.broadcast(brokers, request.with(Command::Release))
            .await?;
        check_leaders(&held, &image, leaderless_for)?;

        let indexes = self.await_uploads(brokers, request).await?;
        let point = self
            .repository
            .commit(
                (request.point, time_ms),
                (&self.node.cluster_id, &image, &self.node.config),
                indexes,
            )
            .await?;
        Ok((point, MetadataImage::clone(&image)))
    }

    /// Polls the brokers until each has uploaded its logs. Returns the index object of each.
    async fn await_uploads(
        &self,
        brokers: &[NodeId],
        request: Request,
    ) -> Result<Vec<(NodeId, ObjectId)>, Error> {
        let mut uploading = brokers.to_vec();
        let mut indexes = Vec::new();

        // The loop needs no pause, because a participant waits before it responds without an index.
        while !uploading.is_empty() {
            let responses = self
                .broadcast(&uploading, request.with(Command::Upload))
                .await?;
            uploading.clear();
            for (broker, response) in responses {
                match ObjectId::parse(&response) {
                    Some(index) => indexes.push((broker, index)),
                    None => uploading.push(broker),
                }
            }
        }
        Ok(indexes)
    }

    /// Sends a request to all these brokers at once. Fails unless all succeed.
    async fn broadcast(
        &self,
        brokers: &[NodeId],
        request: Request,
    ) -> Result<Vec<(NodeId, String)>, Error> {
        let me = self.node.node_id;
        let others = brokers
            .iter()
            .filter(|id| **id != me)
            .map(|id| (*id, messages::to_wire(*id, &request.to_string())))
            .collect_map();
        let own = async {
            if brokers.contains(&me) {
                Some(self.inbox.call(request).await)
            } else {
                None
            }
        };

        let (others, mut own) = tokio::join!(self.other_brokers.request_each(others), own);
        let mut responses = Vec::new();
        for &id in brokers {
            let response = if id == me {
                own.take()
            } else {
                others.get(&id).map(messages::from_wire)
            };
            let response = response.unwrap_or_else(|| Err("it does not respond".to_owned()));
            let value = response.map_err(|why| Error::NotReady(format!("broker {id}: {why}")))?;
            responses.push((id, value));
        }
        Ok(responses)
    }
}

/// Fails unless the brokers lead exactly what the image says, and know no newer metadata.
///
/// Once an election is overdue, a point does without the partition.
fn check_leaders(
    responses: &[(NodeId, String)],
    image: &MetadataImage,
    leaderless_for: Duration,
) -> Result<(), Error> {
    let mut expected = BTreeMap::<NodeId, u64>::new();
    for topic in image.topics() {
        for (index, partition) in &topic.partitions {
            if partition.leader.is_none()
                && leaderless_for >= FAILURE_TOLERANCE
                && !backup::is_required_topic(&topic.name)
            {
                continue;
            }

            let leader = partition
                .leader
                .ok_or_else(|| Error::NotReady(format!("{}-{index} has no leader", topic.name)))?;
            *expected.entry(leader).or_default() ^=
                messages::fingerprint(topic.id, *index, partition.leader_epoch);
        }
    }

    let differing = responses.iter().find(|(id, response)| {
        let fingerprint = expected.remove(id).unwrap_or(0);
        let agrees = LeaderState::parse(response).is_some_and(|state| {
            state.fingerprint == fingerprint && state.metadata_offset <= image.last_offset()
        });
        !agrees
    });

    // A broker that is left in `expected` should lead partitions, but was not asked.
    match differing.map(|(id, _)| id).or(expected.keys().next()) {
        Some(id) => Err(Error::NotReady(format!(
            "broker {id} has other metadata, or does not lead all partitions that it should"
        ))),
        None => Ok(()),
    }
}
