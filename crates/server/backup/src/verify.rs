//! Reads everything that a restore needs, and checks it.
use crate::{
    Error, ObjectId, Point, Repository,
    copy::{Chunk, Index, LogCopy},
    download::Downloads,
    tiered::{RemoteTier, remote_store},
};
use base::Offset;
use config::ServerConfig;
use host::Host;
use metadata::{MetadataImage, Topic};
use storage::TopicPartition;

/// Records that a restore point has lost.
#[derive(Debug, thiserror::Error)]
#[error("{partition}, offsets {from} to {last}: {reason}")]
pub struct Damage {
    partition: TopicPartition,
    from: Offset,
    last: Offset,
    reason: String,
    /// The object, unless it is one of tiered storage.
    pub object: Option<ObjectId>,
}

impl Damage {
    pub(crate) fn of(
        partition: &TopicPartition,
        from: Offset,
        chunk: &Chunk,
        error: &Error,
    ) -> Self {
        Self {
            partition: partition.clone(),
            from,
            last: chunk.end.plus(-1),
            reason: error.to_string(),
            object: Some(chunk.object),
        }
    }
}

/// A partition with its copy.
pub(crate) struct Source<'a> {
    pub topic: &'a Topic,
    pub partition: TopicPartition,
    pub copy: &'a LogCopy,
}

/// Returns the copy of each partition of an image.
pub(crate) fn sources<'a>(
    image: &'a MetadataImage,
    logs: &'a Index,
) -> Result<Vec<Source<'a>>, Error> {
    let mut all = Vec::new();
    for topic in image.topics() {
        for &index in topic.partitions.keys() {
            let partition = TopicPartition::new(&*topic.name, index);
            let copy = logs
                .get(&(topic.id, index))
                .ok_or_else(|| Error::Damaged(format!("for {partition}"), "is in no index"))?;
            all.push(Source {
                topic,
                partition,
                copy,
            });
        }
    }
    Ok(all)
}

pub(crate) fn chunks(sources: &[Source<'_>]) -> Vec<Chunk> {
    sources
        .iter()
        .flat_map(|source| &source.copy.chunks)
        .copied()
        .collect()
}

impl Repository {
    /// Returns the records of a point that cannot be restored. Damaged metadata is an error. Tiered topics are looked for in this
    /// bucket, unless the settings name another.
    pub async fn verify(
        &self,
        host: &Host,
        config: &ServerConfig,
        point: &Point,
    ) -> Result<Vec<Damage>, Error> {
        let image = self.image(point).await?;
        let logs = self.logs(point).await?;
        let sources = sources(&image, &logs)?;
        let store = remote_store(host, config)?.unwrap_or_else(|| self.store.clone());
        let remote =
            RemoteTier::open(Some(store), (&point.cluster_id, self.timeline()), &sources).await?;
        let mut downloads = Downloads::new(self, chunks(&sources));
        let mut found = Vec::new();

        for source @ Source {
            partition, copy, ..
        } in &sources
        {
            let mut from = copy.from;
            if let Some(remote) = &remote {
                found.extend(
                    remote
                        .losses(source)
                        .await?
                        .into_iter()
                        .map(|(offsets, error)| Damage {
                            partition: partition.clone(),
                            from: offsets.start,
                            last: offsets.end.plus(-1).max(offsets.start),
                            reason: format!("some of these tiered records are lost: {error}"),
                            object: None,
                        }),
                );
            }

            for chunk in &copy.chunks {
                match downloads.take(chunk).await {
                    Err(error @ Error::Damaged(..)) => {
                        found.push(Damage::of(partition, from, chunk, &error))
                    }
                    other => drop(other?),
                }
                from = chunk.end;
            }
        }
        Ok(found)
    }
}
