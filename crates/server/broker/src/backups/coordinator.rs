//! Leads the brokers through a restore point, and lets old ones expire.
//!
//! The unfenced broker with the lowest id does that. If two believe so, the bucket takes the point of only one. The others just look at the
//! bucket, so that somebody notices when no points come.
use super::{
    messages::{self, Inbox, Request, Response, Step},
    status::Status,
};
use crate::{cluster::other_brokers::OtherBrokers, context::NodeContext};
use ::metadata::{ConfigResourceType, MetadataImage};
use backup::{Error, ObjectId, Point, Repository};
use base::{CollectOrdered, NodeId};
use config::BackupConfig;
use parking_lot::Mutex;
use protocol::{
    DescribeConfigsRequest, DescribeConfigsResponse,
    describe_configs::request::DescribeConfigsResource,
};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// Longest pause after uploads have failed slowly.
const MAX_PAUSE: Duration = Duration::from_secs(120);
/// An expiry lists all objects, so there are only this many in the time of the retention.
const EXPIRIES_PER_RETENTION: u32 = 100;
const MAX_EXPIRY_INTERVAL: Duration = Duration::from_secs(3600);

struct Coordinator {
    node: Arc<NodeContext>,
    config: BackupConfig,
    repository: Repository,
    status: Arc<Mutex<Status>>,
    inbox: Inbox,
    other_brokers: OtherBrokers,
    has_claimed: bool,
    /// How long the last attempt has pinned the logs.
    pinned: Duration,
    last_expiry: Option<Instant>,
}

pub(super) async fn run(
    node: Arc<NodeContext>,
    repository: Repository,
    status: Arc<Mutex<Status>>,
    inbox: Inbox,
) {
    let config = node.config.backup();
    let other_brokers = OtherBrokers::new(node.clone());
    let interval = config.mainstem_backup_interval_ms;
    let mut backoff = FIRST_BACKOFF;
    let mut coordinator = Coordinator {
        node,
        config,
        repository,
        status,
        inbox,
        other_brokers,
        has_claimed: false,
        pinned: Duration::ZERO,
        last_expiry: None,
    };

    loop {
        let begun = Instant::now();
        let failure = coordinator.round().await.err();
        let pinned = std::mem::take(&mut coordinator.pinned);
        let pause = match failure {
            // Retention and the cleaner get their turn, however long an upload takes.
            None => interval.saturating_sub(begun.elapsed()).max(interval / 4),
            Some(_) if backoff > FIRST_BACKOFF => backoff.min(interval).max(pinned.min(MAX_PAUSE)),
            Some(_) => backoff.min(interval),
        };
        backoff = if failure.is_some() {
            MAX_BACKOFF.min(backoff * 2)
        } else {
            FIRST_BACKOFF
        };
        coordinator.status.lock().note_attempt(begun, failure);
        tokio::time::sleep(pause).await;
    }
}

impl Coordinator {
    async fn round(&mut self) -> Result<(), Error> {
        let number = self
            .survey()
            .await
            .inspect_err(|_| self.node.set_backup_horizon_ms(i64::MIN))?;
        let image = self.node.image();
        let coordinator = self.node.node_id;
        if messages::coordinator(&image) != Some(coordinator) {
            self.status.lock().expiry_failure = None;
            return Ok(());
        }

        let brokers: Vec<_> = image.live_brokers().map(|broker| broker.id).collect();
        let request = Request {
            step: Step::Cancel,
            coordinator,
            point: number,
            attempt: rand::random(),
        };
        let begun = Instant::now();
        let point = self.make_point(&brokers, request).await;
        self.pinned = begun.elapsed();
        if point.is_err() {
            let _ = self.ask(&brokers, request).await;
        }

        let point = point?;
        if number == 1 {
            tracing::warn!(
                "the bucket had no restore point of this cluster, and has its first one now"
            );
        }

        tracing::debug!(number, bytes = point.bytes, "a restore point is written");
        self.status.lock().newest = Some(point.clone());
        self.expire(&point).await;
        Ok(())
    }

    /// Looks at the bucket, and returns the number of the next point.
    async fn survey(&mut self) -> Result<u64, Error> {
        let repository = &self.repository;
        let image = self.node.image();
        if !self.has_claimed {
            repository.claim(&self.node.cluster_id).await?;
            self.has_claimed = true;
        }

        repository.check_owner(&image).await?;
        let numbers = repository.numbers().await?;
        let newest = repository
            .first_intact(&mut numbers.iter().rev().copied())
            .await?;
        newest
            .iter()
            .try_for_each(|point| repository.check_lineage(point, &image))?;

        let oldest = repository
            .first_intact(&mut numbers.iter().copied())
            .await?;
        self.node
            .set_backup_horizon_ms(oldest.map_or(i64::MIN, |point| point.time_ms));

        let damaged_objects = repository.damaged_objects().await?.len();
        let mut status = self.status.lock();
        (status.newest, status.points, status.damaged_objects) =
            (newest, numbers.len(), damaged_objects);
        Ok(numbers.last().map_or(1, |last| last + 1))
    }

    async fn make_point(&self, brokers: &[NodeId], request: Request) -> Result<Point, Error> {
        let step = |step| Request { step, ..request };
        check_leaders(
            &self.ask(brokers, step(Step::Prepare)).await?,
            &self.node.image(),
        )?;

        let time_ms = self.node.now_ms();
        let held = self.ask(brokers, step(Step::Hold)).await?;
        let image = self.node.image();
        self.ask(brokers, step(Step::Release)).await?;
        check_leaders(&held, &image)?;

        let mut uploading = brokers.to_vec();
        let mut indexes = Vec::new();
        while !uploading.is_empty() {
            for (broker, response) in self
                .ask(&std::mem::take(&mut uploading), step(Step::Upload))
                .await?
            {
                match ObjectId::parse(&response) {
                    Some(index) => indexes.push((broker, index)),
                    None => uploading.push(broker),
                }
            }
        }

        self.repository
            .commit(
                (request.point, time_ms),
                (&self.node.cluster_id, &image, &self.node.config),
                indexes,
            )
            .await
    }

    /// Sends a request to all these brokers at once. Fails unless all succeed.
    async fn ask(
        &self,
        brokers: &[NodeId],
        request: Request,
    ) -> Result<Vec<(NodeId, String)>, Error> {
        let me = self.node.node_id;
        let others = brokers
            .iter()
            .filter(|id| **id != me)
            .map(|id| (*id, to_wire(*id, request)))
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
                others.get(&id).map(from_wire)
            };
            let response = response.unwrap_or_else(|| Err("it does not respond".to_owned()));
            responses.push((
                id,
                response.map_err(|why| Error::NotReady(format!("broker {id}: {why}")))?,
            ));
        }
        Ok(responses)
    }

    async fn expire(&mut self, newest: &Point) {
        let interval = MAX_EXPIRY_INTERVAL
            .min(self.config.mainstem_backup_retention_ms / EXPIRIES_PER_RETENTION);
        if self
            .last_expiry
            .is_some_and(|last| last.elapsed() < interval)
        {
            return;
        }

        let failure = self
            .repository
            .expire(newest, self.config.retained_since_ms(newest.time_ms))
            .await
            .err();
        match &failure {
            Some(error) => tracing::warn!(%error, "old restore points were not deleted"),
            None => self.last_expiry = Some(Instant::now()),
        }
        self.status.lock().expiry_failure = failure.map(|error| error.to_string());
    }
}

/// Fails unless the brokers lead exactly what the image says, and know no newer metadata.
fn check_leaders(responses: &[(NodeId, String)], image: &MetadataImage) -> Result<(), Error> {
    let mut expected = BTreeMap::<NodeId, u64>::new();
    for topic in image.topics() {
        for (index, partition) in &topic.partitions {
            let leader = partition
                .leader
                .ok_or_else(|| Error::NotReady(format!("{}-{index} has no leader", topic.name)))?;
            *expected.entry(leader).or_default() ^=
                messages::fingerprint(topic.id, *index, partition.leader_epoch);
        }
    }

    let differing = responses.iter().find(|(id, response)| {
        let (fingerprint, offset) = response.split_once(' ').unwrap_or_default();
        fingerprint.parse() != Ok(expected.remove(id).unwrap_or(0))
            || !offset
                .parse()
                .is_ok_and(|offset: i64| offset <= image.last_offset().0)
    });

    match differing.map(|(id, _)| id).or(expected.keys().next()) {
        Some(id) => Err(Error::NotReady(format!(
            "broker {id} has other metadata, or does not lead all partitions that it should"
        ))),
        None => Ok(()),
    }
}

fn to_wire(broker: NodeId, request: Request) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource {
        resource_type: ConfigResourceType::Broker.to_wire(),
        resource_name: broker.to_string().into(),
        configuration_keys: Some(vec![request.to_string().into()]),
    };
    DescribeConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    }
}

fn from_wire(response: &DescribeConfigsResponse) -> Response {
    messages::parse_response(
        response
            .results
            .first()
            .and_then(|result| result.configs.first()?.value.as_deref())
            .unwrap_or_default(),
    )
}
