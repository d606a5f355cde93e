//! Checks objects against their checksums: before a replica deletes its own copy, and for a restore point.
//!
//! One replica's download serves all. The object `checked` names the latest objects that were read whole, and of those the other
//! replicas read only the index. No name is used twice, so a list that is old, damaged or lost costs only downloads.
use crate::{
    Archive, BLOCK_BYTES, Entry, Error, Index, Manifest, Pending, Walk,
    catalog::{if_found, name},
};
use base::Offset;
use std::ops::Range;

/// The names in the list stand for up to 16 GiB.
const MAX_CHECKED: usize = 512;

impl Archive {
    /// Returns the first of these offsets whose object is missing or damaged. `verify` gets those that no replica has read whole.
    pub fn first_lost<'a, 'b: 'a>(
        &'a self,
        manifest: &'a Manifest,
        offsets: Range<Offset>,
        verify: &'a (dyn Fn(Entry) -> Pending<'b, ()> + Sync),
    ) -> Pending<'a, Option<Offset>> {
        Box::pin(async move {
            let key = format!("{}/checked", self.folder);
            let list = if_found(self.store.get(&key).await)?.unwrap_or_default();
            let mut checked: Vec<String> = String::from_utf8_lossy(&list)
                .lines()
                .map(String::from)
                .collect();
            let mut walk = Walk::new(&manifest.entries, offsets.start);
            let mut intact_end = offsets.start;
            let mut downloaded = 0;
            let check = async {
                while intact_end < offsets.end
                    && let Some(entry) = self.next_object(&mut walk).await?
                {
                    let object = name(&entry.key).to_owned();
                    if checked.contains(&object) {
                        self.index(&entry).await?;
                    } else {
                        verify(entry.clone()).await?;
                        checked.push(object);
                        downloaded += entry.size;
                    }
                    intact_end = entry.end;
                }
                Ok(())
            };

            let result = check.await;
            // A write costs more than a few small reads.
            if downloaded >= BLOCK_BYTES as u64 {
                let latest = checked[checked.len().saturating_sub(MAX_CHECKED)..].join("\n");
                // A bucket that takes no writes must not keep the disks full.
                let _ = self.store.put(&key, latest.into()).await;
            }

            match result {
                Ok(()) => Ok(None),
                Err(Error::Damaged(_)) => Ok(Some(intact_end)),
                Err(error) => Err(error),
            }
        })
    }

    /// Reads all objects of a manifest, and returns the offsets that are lost, each with the reason.
    pub fn losses<'a>(
        &'a self,
        manifest: &'a Manifest,
    ) -> Pending<'a, Vec<(Range<Offset>, Error)>> {
        Box::pin(async move {
            let mut walk = Walk::new(&manifest.entries, manifest.start);
            let mut losses = Vec::new();
            while let Some(entry) = walk.next() {
                let result = match entry.is_page() {
                    true => self.page(&entry).await.map(|entries| walk.enter(&entries)),
                    false => self.verify_blocks(&entry).await,
                };
                match result {
                    Err(error @ Error::Damaged(_)) => {
                        losses.push((entry.start.max(manifest.start)..entry.end, error));
                    }
                    other => other?,
                }
            }

            losses.extend(
                manifest
                    .holes
                    .iter()
                    .map(|hole| (hole.clone(), Error::Missing(hole.clone()))),
            );
            Ok(losses)
        })
    }

    /// Checks an object with one request, and has all of it in memory.
    pub fn verify_object<'a>(&'a self, entry: &'a Entry) -> Pending<'a, ()> {
        Box::pin(async move {
            let length = entry.index.range().end.max(entry.producers.range().end);
            let content =
                if_found(self.store.read(&entry.key, 0..length).await)?.unwrap_or_default();
            if is_intact(entry, &content) {
                Ok(())
            } else {
                Err(Error::Damaged(entry.key.to_string()))
            }
        })
    }

    /// Checks an object with a request for each block, which ends in time on a slow link too.
    pub fn verify_blocks<'a>(&'a self, entry: &'a Entry) -> Pending<'a, ()> {
        Box::pin(async move {
            for block in self.index(entry).await?.blocks {
                self.read(&entry.key, block.extent).await?;
            }
            self.producers(entry).await.map(drop)
        })
    }
}

fn is_intact(entry: &Entry, content: &[u8]) -> bool {
    let index = entry
        .index
        .within(content)
        .and_then(|mut index| Index::read(&mut index));
    index.is_some_and(|index| {
        index
            .blocks
            .iter()
            .all(|block| block.extent.within(content).is_some())
    }) && entry.producers.within(content).is_some()
}
