//! The records of a log that are in tiered storage. A restore point has only their manifest, and a restore leaves them in the bucket.
use crate::{Error, copy::LogCopy, verify::Source};
use base::{LeaderEpoch, Offset, TopicId};
use bucket::Store;
use bytes::Bytes;
use config::ServerConfig;
use host::Host;
use std::{collections::BTreeSet, ops::Range};
use storage::{Log, Resumption};
use tier::{
    Archive, Manifest,
    catalog::{self, Catalog},
};

pub(crate) fn remote_store(host: &Host, config: &ServerConfig) -> Result<Option<Store>, Error> {
    let open =
        |url: String| tier::open_store(&url, &config.properties, host).map_err(Error::Refused);
    tier::remote_url(&config.properties).map(open).transpose()
}

fn manifest(copy: &LogCopy) -> Result<Option<Manifest>, Error> {
    let unknown = || {
        Error::Refused(
            "the point has a manifest of an unknown format; use a newer version of Mainstem"
                .to_owned(),
        )
    };
    (!copy.tiered.is_empty())
        .then(|| Manifest::decode(&copy.tiered).ok_or_else(unknown))
        .transpose()
}

/// The store of tiered topics, as one timeline uses it.
pub(crate) struct RemoteTier {
    store: Store,
    timeline: String,
}

impl RemoteTier {
    /// Returns `None` if none of these partitions is tiered. Refuses a store that is not the cluster's.
    pub(crate) async fn open(
        store: Option<Store>,
        (cluster_id, timeline): (&str, &str),
        sources: &[Source<'_>],
    ) -> Result<Option<Self>, Error> {
        let Some(tiered) = sources.iter().find(|source| !source.copy.tiered.is_empty()) else {
            return Ok(None);
        };
        match store {
            Some(store) if catalog::store_id(&store, cluster_id).await?.is_some() => {
                Ok(Some(Self {
                    store,
                    timeline: timeline.to_owned(),
                }))
            }
            _ => Err(Error::Refused(format!(
                "`{}` is in tiered storage; set mainstem.remote.url as the cluster had it; if that store is lost, restore with --skip-tiered",
                tiered.topic.name
            ))),
        }
    }

    fn archive(&self, source: &Source<'_>) -> Archive {
        Archive::new(
            self.store.clone(),
            &self.timeline,
            source.topic.id,
            source.partition.partition,
        )
    }

    /// Returns the tiered offsets of a partition that are lost, each with the reason.
    pub(crate) async fn losses(
        &self,
        source: &Source<'_>,
    ) -> Result<Vec<(Range<Offset>, tier::Error)>, Error> {
        let Some(manifest) = manifest(source.copy)? else {
            return Ok(Vec::new());
        };
        Ok(self.archive(source).losses(&manifest).await?)
    }

    /// Lets an empty log go on behind the point's manifest. Returns damage that was passed over.
    pub(crate) async fn resume(
        &self,
        source: &Source<'_>,
        log: &Log,
        skips_damage: bool,
    ) -> Result<Option<String>, Error> {
        let Some(manifest) = manifest(source.copy)? else {
            return Ok(None);
        };
        let archive = self.archive(source);
        let topic = source.topic;
        let epoch = topic.partitions[&source.partition.partition].leader_epoch;
        let current = match archive.load().await {
            Err(tier::Error::Damaged(_) | tier::Error::Conflict) => None,
            current => current?,
        };

        if current.is_some_and(|current| current.leader_epoch > epoch) {
            return Err(Error::Refused(format!(
                "a restored cluster has led {} in the timeline `{}` already; choose another --name, and start no node before all are restored",
                source.partition, self.timeline
            )));
        }

        let (resumption, damage) = match archive.resumption(&manifest, manifest.end).await {
            Err(error @ tier::Error::Damaged(_)) if skips_damage => {
                let Manifest {
                    start, end, epochs, ..
                } = manifest.clone();
                (
                    Resumption {
                        start,
                        end,
                        epochs,
                        producers: Bytes::new(),
                    },
                    Some(error.to_string()),
                )
            }
            Err(tier::Error::Damaged(key)) => {
                return Err(Error::Damaged(key, "is damaged or missing"));
            }
            resumption => (resumption?, None),
        };
        log.resume_behind_tier(&resumption)?;
        Ok(damage)
    }

    /// Makes the point's manifest the current one. In an adopted timeline, that fences the earlier leader.
    pub(crate) async fn commit(&self, source: &Source<'_>) -> Result<(), Error> {
        let Some(manifest) = manifest(source.copy)? else {
            return Ok(());
        };
        let topic = source.topic;
        let index = source.partition.partition;
        self.archive(source)
            .commit_restored(&manifest, topic.partitions[&index].leader_epoch)
            .await?;
        if index > 0 {
            return Ok(());
        }

        let catalog = Catalog::new(self.store.clone(), &self.timeline);
        catalog.add(topic.id, &topic.name).await?;
        catalog.unmark(topic.id).await?;

        // Partitions that were added after the point may be added again, and must be empty then.
        let empty = Manifest::new(LeaderEpoch::ZERO, Offset::ZERO);
        for later in self.partitions(topic.id).await? {
            if !topic.partitions.contains_key(&later) {
                Archive::new(self.store.clone(), &self.timeline, topic.id, later)
                    .commit_restored(&empty, LeaderEpoch::ZERO)
                    .await?;
            }
        }
        Ok(())
    }

    /// Returns the partitions of a topic that have objects.
    async fn partitions(&self, topic: TopicId) -> Result<BTreeSet<i32>, Error> {
        let folder = catalog::topic_folder(&self.timeline, topic);
        let mut token = None;
        let mut found = BTreeSet::new();
        loop {
            let page = self.store.list_page(&folder, token).await?;
            found.extend(page.objects.iter().filter_map(|object| {
                object
                    .path
                    .strip_prefix(&folder)?
                    .split('/')
                    .nth(1)?
                    .parse::<i32>()
                    .ok()
            }));
            token = page.next;
            if token.is_none() {
                return Ok(found);
            }
        }
    }
}
