//! Reads one topic from a restore point: its settings, its committed records and its groups.
mod batches;
mod groups;
mod history;
mod plain;

pub use batches::CommittedBatches;
pub use groups::GroupOffset;
pub use history::TopicState;
pub use plain::PlainLog;

use crate::{
    Error, Point, Repository,
    copy::Index,
    retention,
    tiered::{self, remote_store},
};
use base::TopicId;
use bucket::Store;
use config::{Properties, ServerConfig};
use host::Host;
use metadata::{ConfigResource, MetadataImage};

/// A topic as a restore point has it.
#[derive(Debug)]
pub struct SavedTopic {
    /// The number of its partitions.
    pub partitions: i32,
    /// The number of replicas of its first partition.
    pub replication_factor: usize,
    /// Its own settings, without those that name brokers.
    pub settings: Properties,
    /// After how many milliseconds it deleted records, if it did.
    pub retention_ms: Option<u128>,
    name: String,
    id: TopicId,
    repository: Repository,
    /// The store with its tiered objects.
    tier: Store,
    image: MetadataImage,
    logs: Index,
}

impl SavedTopic {
    /// Finds a topic in a point. Tiered records are looked for in the point's bucket, unless the
    /// settings name another.
    pub async fn open(
        host: &Host,
        config: &ServerConfig,
        (repository, point): (&Repository, &Point),
        name: &str,
    ) -> Result<Self, Error> {
        let image = repository.image(point).await?;
        let topic = image.topic_named(name).ok_or_else(|| {
            Error::NotFound(format!(
                "point {} has no topic `{}`; choose a point from before its deletion with --at or --point",
                point.number,
                name.escape_debug()
            ))
        })?;

        let mut settings = Properties::new();
        for (key, value) in image
            .config(&ConfigResource::topic(topic.name.clone()))
            .into_iter()
            .flatten()
        {
            if !key.ends_with(".replication.throttled.replicas") {
                settings.insert(key.to_string(), value.to_string());
            }
        }

        let mut file = Properties::new();
        file.extend(point.defaults.iter().cloned());
        let effective = retention::topic_config(&image, &file, &topic.name);
        let retention = effective
            .retention_ms
            .filter(|_| effective.cleanup_policy.delete);

        let tier = if point.has_mirror {
            repository.mirror()
        } else {
            remote_store(host, config)?.unwrap_or_else(|| repository.store.clone())
        };
        let replication_factor = topic
            .partitions
            .get(&0)
            .map_or(1, |first| first.replicas.len());
        Ok(Self {
            partitions: topic.partitions.len() as i32,
            replication_factor,
            settings,
            retention_ms: retention.map(|retention| retention.as_millis()),
            name: name.to_owned(),
            id: topic.id,
            repository: repository.clone(),
            tier,
            logs: repository.logs(point).await?,
            image,
        })
    }

    /// Returns the id of the topic.
    pub fn id(&self) -> TopicId {
        self.id
    }

    /// Returns the highest leader epoch among its partitions.
    pub fn leader_epoch(&self) -> i32 {
        let partitions =
            (0..self.partitions).filter_map(|index| self.image.partition(self.id, index));
        partitions
            .map(|partition| partition.leader_epoch.0)
            .max()
            .unwrap_or(0)
    }

    /// Returns the bytes of each partition, with its tiered records.
    pub fn partition_bytes(&self) -> Result<Vec<u64>, Error> {
        let mut sizes = Vec::new();
        for copy in (0..self.partitions).filter_map(|index| self.logs.get(&(self.id, index))) {
            let in_tier = tiered::manifest(copy)?.map_or(0, |manifest| manifest.size());
            sizes.push(in_tier + copy.bytes());
        }
        Ok(sizes)
    }

    /// Returns the same topic in the newest point that has it, if that is later than `point`.
    pub async fn latest(
        &self,
        host: &Host,
        config: &ServerConfig,
        point: &Point,
    ) -> Result<Option<Self>, Error> {
        let repository = &self.repository;
        let mut numbers = repository.numbers().await?;
        numbers.retain(|number| *number > point.number);

        // The points with the topic come first, so few of a long history are downloaded.
        let mut latest = None;
        let mut rest = numbers.as_slice();
        while let (earlier, [middle, later @ ..]) = rest.split_at(rest.len() / 2) {
            let point = repository.point(*middle).await?;
            if repository.image(&point).await?.topic_id(&self.name) == Some(self.id) {
                latest = Some(point);
                rest = later;
            } else {
                rest = earlier;
            }
        }

        let Some(point) = latest else { return Ok(None) };
        let topic = Self::open(host, config, (repository, &point), &self.name).await?;
        Ok(Some(topic))
    }

    /// Whether share groups had been used in its cluster.
    pub fn may_have_share_groups(&self) -> bool {
        self.image.topic_named("__share_group_state").is_some()
    }

    /// Returns a reader of what a `read_committed` consumer would get from a partition.
    pub fn read(&self, partition: i32) -> Result<CommittedBatches<'_>, Error> {
        CommittedBatches::new(self, (self.id, partition))
    }
}
