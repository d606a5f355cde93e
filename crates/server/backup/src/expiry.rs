//! Deletes old restore points, and the objects that no point names.
use crate::{
    Error, ObjectId, Point, Repository,
    repository::{DAMAGED, DATA},
};
use base::CollectOrdered;
use std::collections::BTreeSet;

const PARALLEL_DELETES: usize = 16;

impl Repository {
    /// Keeps what a restore to any time from `since_ms` on needs, and deletes the rest. Marks the objects that `newest` names and somebody
    /// else has deleted.
    pub async fn expire(&self, newest: &Point, since_ms: i64) -> Result<(), Error> {
        let numbers = self.numbers().await?;
        let present = self.objects(DATA).await?;
        let needed = self.objects_of(newest).await?;
        for id in needed.difference(&present) {
            self.mark_damaged(*id).await?;
        }

        let mut oldest = None;
        for &number in &numbers {
            let Some(point) = Error::unless_damaged(self.point(number).await)? else {
                continue;
            };
            if point.time_ms > since_ms || number > newest.number {
                break;
            }
            oldest = Some(point);
        }

        // While the newest point is not whole, an old one may be the last that is.
        let Some(oldest) = oldest.filter(|_| needed.is_subset(&present)) else {
            return Ok(());
        };
        let Some(kept) = Error::unless_damaged(self.objects_of(&oldest).await)? else {
            return Ok(());
        };

        let keys = numbers
            .iter()
            .filter(|number| **number < oldest.number)
            .map(|number| self.point_key(*number))
            .collect();
        self.delete(keys).await?;

        for (kind, all) in [(DATA, present), (DAMAGED, self.damaged_objects().await?)] {
            let keys = all
                .difference(&kept)
                .filter(|id| id.point <= oldest.number)
                .map(|id| self.key(kind, id))
                .collect();
            self.delete(keys).await?;
        }
        Ok(())
    }

    async fn objects_of(&self, point: &Point) -> Result<BTreeSet<ObjectId>, Error> {
        let logs = self.logs(point).await?;
        let chunks = logs
            .values()
            .flat_map(|copy| &copy.chunks)
            .map(|chunk| chunk.object);
        Ok(chunks
            .chain(point.indexes.iter().map(|(_, id)| *id))
            .chain([point.metadata])
            .collect_set())
    }

    async fn delete(&self, keys: Vec<String>) -> Result<(), Error> {
        for some in keys.chunks(PARALLEL_DELETES) {
            let mut requests = Vec::new();
            for key in some {
                let store = self.store.clone();
                let key = key.clone();
                requests.push(tokio::spawn(async move { store.delete(&key).await }));
            }
            for request in requests {
                request.await??;
            }
        }
        Ok(())
    }
}
