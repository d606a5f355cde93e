//! Deletes the objects that a committed manifest lacks: those that retention or compaction has dropped, and those of failed uploads.
use crate::{Archive, Error, Manifest, Pending, Walk, archive::COPY, catalog::name};
use base::Offset;
use std::{collections::BTreeSet, ops::RangeInclusive, sync::Arc};

/// The end of the name of a postponed sweep with [`SweepScope::Expired`].
const EXPIRED: &str = ".expired";

/// Where there may be garbage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SweepScope {
    /// Before the log start offset.
    Expired,
    /// Anywhere.
    All,
}

impl Archive {
    /// Deletes garbage, and returns the number of objects. The manifest must have been committed, but need not be the latest.
    pub fn sweep<'a>(&'a self, manifest: &'a Manifest, scope: SweepScope) -> Pending<'a, u64> {
        self.sweep_except(manifest, scope, None)
    }

    /// A restore brings objects back, so the `latest` manifest can have what an earlier one lacks.
    fn sweep_except<'a>(
        &'a self,
        manifest: &'a Manifest,
        scope: SweepScope,
        latest: Option<&'a Manifest>,
    ) -> Pending<'a, u64> {
        Box::pin(async move {
            let last = if scope == SweepScope::All {
                Offset::MAX
            } else {
                manifest.start
            };
            let folder = format!("{}/objects", self.folder);
            let mut token = None;
            let mut deleted = 0;

            loop {
                let page = self.store.list_page(&folder, token).await?;
                let mut objects: Vec<_> = page
                    .objects
                    .iter()
                    .filter_map(|object| parse(&object.path))
                    .collect();
                token = page
                    .next
                    .filter(|_| objects.last().is_none_or(|(start, ..)| *start <= last));

                // In a hole, it may be the manifest that lacks something.
                objects.retain(|(start, number, _)| {
                    *start <= last
                        && *number < manifest.number
                        && !manifest.holes.iter().any(|hole| hole.contains(start))
                });

                if let Some((first, last)) = objects.first().zip(objects.last()) {
                    let mut live = self.live_keys(manifest, first.0..=last.0).await?;
                    if let Some(latest) = latest {
                        live.extend(self.live_keys(latest, first.0..=last.0).await?);
                    }
                    for &(_, _, key) in &objects {
                        if !live.contains(key.trim_end_matches(COPY)) {
                            self.store.delete(key).await?;
                            deleted += 1;
                        }
                    }
                }

                if token.is_none() {
                    return Ok(deleted);
                }
            }
        })
    }

    async fn live_keys(
        &self,
        manifest: &Manifest,
        starts: RangeInclusive<Offset>,
    ) -> Result<BTreeSet<Arc<str>>, Error> {
        let mut walk = Walk::new(&manifest.entries, starts.start().plus(-1));
        let mut live = BTreeSet::new();
        walk.enter(&manifest.set_aside);
        while let Some(entry) = walk.find(|entry| entry.start <= *starts.end()) {
            if entry.is_page() {
                walk.enter(&self.page(&entry).await?);
            }
            live.insert(entry.key);
        }
        Ok(live)
    }

    /// Stores a committed manifest for a later sweep, because restore points may need its garbage.
    pub fn postpone_sweep<'a>(
        &'a self,
        manifest: &'a Manifest,
        scope: SweepScope,
        now_ms: i64,
    ) -> Pending<'a, ()> {
        let suffix = if scope == SweepScope::All {
            ""
        } else {
            EXPIRED
        };
        Box::pin(async move {
            Ok(self
                .store
                .put(
                    &format!("{}/{now_ms:020}{suffix}", self.sweeps()),
                    manifest.encode(),
                )
                .await?)
        })
    }

    /// Carries out the sweeps that were postponed before a time. Returns the time of the next one.
    pub fn sweep_postponed<'a>(
        &'a self,
        latest: &'a Manifest,
        before_ms: i64,
    ) -> Pending<'a, Option<i64>> {
        Box::pin(async move {
            for object in self.store.list(&self.sweeps()).await? {
                let Ok(time_ms) = name(&object.path).trim_end_matches(EXPIRED).parse::<i64>()
                else {
                    continue;
                };

                if time_ms >= before_ms {
                    return Ok(Some(time_ms));
                }
                if let Some(manifest) = Manifest::decode(self.store.get(&object.path).await?) {
                    let scope = if object.path.ends_with(EXPIRED) {
                        SweepScope::Expired
                    } else {
                        SweepScope::All
                    };
                    match self.sweep_except(&manifest, scope, Some(latest)).await {
                        // A sweep by a later manifest has taken its pages, and its garbage too.
                        Ok(_) | Err(Error::Damaged(_)) => {}
                        Err(error) => return Err(error),
                    }
                }
                self.store.delete(&object.path).await?;
            }
            Ok(None)
        })
    }

    pub(crate) fn sweeps(&self) -> String {
        format!("{}/sweeps", self.folder)
    }
}

/// Returns the first offset and the manifest's number in a key, and the key.
fn parse(key: &str) -> Option<(Offset, u64, &str)> {
    let mut parts = name(key).split('-');
    Some((
        Offset(parts.next()?.parse().ok()?),
        parts.next()?.parse().ok()?,
        key,
    ))
}
