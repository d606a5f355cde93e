//! Reads and writes the objects of one partition.
use crate::{
    Block, BlockBatches, Entry, Error, Extent, Index, Manifest, ObjectBuilder, Pending, Walk,
    catalog, codec::read_list, policy::Retention,
};
use base::{LeaderEpoch, Offset, TopicId};
use bucket::{ErrorKind, Store};
use bytes::Bytes;
use std::sync::Arc;
use storage::Resumption;

/// The end of the key of a second copy.
pub(crate) const COPY: &str = ".copy";

/// The folder of a partition in a store.
#[derive(Clone, Debug)]
pub struct Archive {
    pub(crate) store: Store,
    pub(crate) folder: String,
}

impl Archive {
    /// Sends no request. A restored cluster can have a `timeline` of its own.
    pub fn new(store: Store, timeline: &str, topic: TopicId, partition: i32) -> Self {
        Self {
            store,
            folder: format!("{}/{partition}", catalog::topic_folder(timeline, topic)),
        }
    }

    /// Reads the latest manifest, if there is any.
    pub fn load(&self) -> Pending<'_, Option<Manifest>> {
        Box::pin(async move {
            let Some(&(number, _)) = self.manifests().await?.last() else {
                return Ok(None);
            };
            let key = self.manifest_key(number);
            for suffix in ["", COPY] {
                let content = catalog::if_found(self.store.get(&format!("{key}{suffix}")).await)?;
                if let Some(manifest) = content
                    .and_then(Manifest::decode)
                    .filter(|manifest| manifest.number == number)
                {
                    return Ok(Some(manifest));
                }
            }

            match self.manifests().await?.last() {
                Some((latest, _)) if *latest > number => Err(Error::Conflict),
                _ => Err(Error::Damaged(key)),
            }
        })
    }

    /// Commits a changed manifest under the next number. After an error, it may be committed all the same, so [load](Self::load) again.
    pub fn commit(&self, mut manifest: Manifest) -> Pending<'_, Manifest> {
        Box::pin(async move {
            self.open_first_pages(&mut manifest).await?;
            while let Some(places) = manifest.next_page() {
                let entries = &manifest.entries[places.clone()];
                let (page, content) =
                    Entry::page(self.new_key(&manifest, entries[0].start, "page"), entries);
                for suffix in ["", COPY] {
                    self.put(&format!("{}{suffix}", page.key), content.clone())
                        .await?;
                }
                manifest.entries.splice(places, [page]);
            }
            manifest.number += 1;
            self.publish(manifest.number, manifest.encode()).await?;
            Ok(manifest)
        })
    }

    async fn publish(&self, number: u64, content: Bytes) -> Result<(), Error> {
        let key = self.manifest_key(number);
        if !catalog::create(&self.store, &key, &content).await? {
            return Err(Error::Conflict);
        }

        // The number is also free if it is long past, or if the bucket has lost manifests.
        let all = self.manifests().await?;
        if all.last().is_none_or(|(latest, _)| *latest != number) {
            return Err(Error::Conflict);
        }

        if number > 1 && all.iter().all(|(other, _)| *other != number - 1) {
            self.store.delete(&key).await?;
            return Err(Error::Conflict);
        }

        self.put(&format!("{key}{COPY}"), content).await?;
        for (_, key) in all.iter().filter(|(other, _)| other + 1 < number) {
            // The next commit tries again.
            let _ = self.store.delete(key).await;
        }
        Ok(())
    }

    /// Makes a manifest from a restore point the latest one. That fences the leaders of lower epochs.
    pub fn commit_restored<'a>(
        &'a self,
        manifest: &'a Manifest,
        leader_epoch: LeaderEpoch,
    ) -> Pending<'a, ()> {
        Box::pin(async move {
            let mut attempts = 1..10;
            loop {
                let number = self
                    .manifests()
                    .await?
                    .last()
                    .map_or(0, |(number, _)| *number);
                match self
                    .commit(Manifest {
                        number,
                        leader_epoch,
                        ..manifest.clone()
                    })
                    .await
                {
                    Err(Error::Conflict) if attempts.next().is_some() => continue,
                    committed => committed?,
                };

                // They take objects for garbage that count again.
                return Ok(self.store.delete_all(&self.sweeps()).await?);
            }
        })
    }

    /// Writes an object. Only the commit that follows this manifest may add its entry.
    pub fn upload(&self, manifest: &Manifest, object: ObjectBuilder) -> Pending<'_, Entry> {
        let key = self.new_key(manifest, object.offsets.start, "log");
        Box::pin(async move {
            let (entry, content) = object.finish(key);
            self.put(&entry.key, content).await?;
            Ok(entry)
        })
    }

    /// Tries twice, because a failure wastes all objects of the commit.
    async fn put(&self, key: &str, content: Bytes) -> Result<(), Error> {
        let Err(error) = self.store.put(key, content.clone()).await else {
            return Ok(());
        };
        Ok(self.store.put(key, content).await.or(Err(error))?)
    }

    /// Drops the entries below `start`, and those that retention removes. The partition has `local_bytes` behind the tier.
    pub fn expire<'a>(
        &'a self,
        manifest: &'a mut Manifest,
        start: Offset,
        retention: Retention,
        local_bytes: u64,
        now_ms: i64,
    ) -> Pending<'a, ()> {
        Box::pin(async move {
            manifest.raise_start(start);
            loop {
                let total = manifest.size() + local_bytes;
                match manifest.entries.first() {
                    Some(first) if retention.removes(first.size, first.time_ms, total, now_ms) => {
                        manifest.raise_start(first.end);
                    }
                    Some(first) if first.is_page() => self.open_first_pages(manifest).await?,
                    _ => return Ok(()),
                }
            }
        })
    }

    /// Retention looks at the first entry again and again, which must cost no request.
    async fn open_first_pages(&self, manifest: &mut Manifest) -> Result<(), Error> {
        while let Some(first) = manifest.entries.first().filter(|first| first.is_page()) {
            let entries = self.page(first).await?;
            manifest.entries.splice(..1, entries);
            manifest.raise_start(manifest.start);
        }
        Ok(())
    }

    /// Sets the records from `end` on aside.
    pub fn cut<'a>(&'a self, manifest: &'a mut Manifest, end: Offset) -> Pending<'a, ()> {
        Box::pin(async move {
            while let Some(last) = manifest.entries.pop_if(|last| last.end > end) {
                if last.start >= end {
                    manifest.set_aside.push(last);
                } else if last.is_page() {
                    manifest.entries.extend(self.page(&last).await?);
                } else {
                    manifest.entries.push(self.shorten(last, end).await?);
                }
            }

            manifest.holes.retain_mut(|hole| {
                hole.end = hole.end.min(end);
                !hole.is_empty()
            });
            (manifest.start, manifest.end, manifest.clean_end) =
                (manifest.start.min(end), end, manifest.clean_end.min(end));
            Ok(())
        })
    }

    /// Retention by size and lookups by time must not count what is cut off.
    async fn shorten(&self, entry: Entry, end: Offset) -> Result<Entry, Error> {
        let mut rest = Entry {
            end,
            size: 0,
            max_timestamp: records::NO_TIMESTAMP,
            producers: Extent::default(),
            ..entry
        };

        let read = storage::Read {
            from: rest.start,
            max_bytes: usize::MAX,
            upper_bound: end,
            min_one_batch: true,
        };
        let measure = async {
            for block in &self.index(&rest).await?.blocks {
                let batches = self.block(&rest, block).await?;
                rest.size += batches.read(read).size as u64;
                rest.max_timestamp = rest
                    .max_timestamp
                    .max(batches.max_timestamp(rest.start..end));
            }
            Ok(())
        };

        match measure.await {
            Ok(()) | Err(Error::Damaged(_)) => Ok(rest),
            Err(error) => Err(error),
        }
    }

    /// Returns what a log needs to begin at the first end of a segment from `offset` on.
    pub fn resumption<'a>(
        &'a self,
        manifest: &'a Manifest,
        offset: Offset,
    ) -> Pending<'a, Resumption> {
        Box::pin(async move {
            let mut resumption = Resumption {
                start: manifest.start,
                end: manifest.end,
                epochs: manifest.epochs.clone(),
                producers: Bytes::new(),
            };
            let mut walk = Walk::new(&manifest.entries, offset.plus(-1));

            while let Some(entry) = self.next_object(&mut walk).await? {
                if entry.producers.length == 0 {
                    continue;
                }
                match self.producers(&entry).await {
                    Err(Error::Damaged(_)) if entry.end < manifest.end => continue,
                    producers => (resumption.end, resumption.producers) = (entry.end, producers?),
                }
                break;
            }
            Ok(resumption)
        })
    }

    /// Returns the next entry that is no page.
    pub fn next_object<'a>(&'a self, walk: &'a mut Walk) -> Pending<'a, Option<Entry>> {
        Box::pin(async move {
            loop {
                match walk.next() {
                    Some(page) if page.is_page() => walk.enter(&self.page(&page).await?),
                    next => return Ok(next),
                }
            }
        })
    }

    /// Reads the entries of a page.
    pub fn page<'a>(&'a self, page: &'a Entry) -> Pending<'a, Vec<Entry>> {
        Box::pin(async move {
            let content = match self.read(&page.key, page.index).await {
                Err(error @ Error::Damaged(_)) => {
                    tracing::warn!(%error, "the copy of a page is read");
                    self.read(&format!("{}{COPY}", page.key), page.index)
                        .await?
                }
                content => content?,
            };
            read_list(&mut &*content, Entry::read)
                .ok_or_else(|| Error::Damaged(page.key.to_string()))
        })
    }

    /// Reads the index of an object.
    pub fn index<'a>(&'a self, entry: &'a Entry) -> Pending<'a, Index> {
        Box::pin(async move {
            Index::read(&mut &*self.read(&entry.key, entry.index).await?)
                .ok_or_else(|| Error::Damaged(entry.key.to_string()))
        })
    }

    /// Reads a block of an object.
    pub fn block<'a>(&'a self, entry: &'a Entry, block: &'a Block) -> Pending<'a, BlockBatches> {
        Box::pin(async move {
            self.read(&entry.key, block.extent)
                .await
                .map(BlockBatches::new)
        })
    }

    /// Reads the producer snapshot of an object. It is empty if there is none.
    pub fn producers<'a>(&'a self, entry: &'a Entry) -> Pending<'a, Bytes> {
        Box::pin(self.read(&entry.key, entry.producers))
    }

    pub(crate) async fn read(&self, key: &str, extent: Extent) -> Result<Bytes, Error> {
        if extent.length == 0 {
            return Ok(Bytes::new());
        }
        match self.store.read(key, extent.range()).await {
            Ok(bytes) if extent.matches(&bytes) => Ok(bytes),
            Err(error) if error.kind != ErrorKind::NotFound => Err(error.into()),
            _ => Err(Error::Damaged(key.to_owned())),
        }
    }

    /// Returns the numbers and keys of the manifests and their copies, oldest first.
    async fn manifests(&self) -> Result<Vec<(u64, String)>, Error> {
        let objects = self
            .store
            .list(&format!("{}/manifests", self.folder))
            .await?
            .into_iter();
        Ok(objects
            .filter_map(|object| {
                Some((
                    catalog::name(&object.path)
                        .trim_end_matches(COPY)
                        .parse()
                        .ok()?,
                    object.path,
                ))
            })
            .collect())
    }

    fn manifest_key(&self, number: u64) -> String {
        format!("{}/manifests/{number:020}", self.folder)
    }

    fn new_key(&self, manifest: &Manifest, start: Offset, kind: &str) -> Arc<str> {
        let (_, random) = uuid::Uuid::new_v4().as_u64_pair();
        format!(
            "{}/objects/{:020}-{}-{random:016x}.{kind}",
            self.folder, start.0, manifest.number
        )
        .into()
    }
}
