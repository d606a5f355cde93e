//! Lets a restore point do without the partitions that have no leader, or cannot be read.
//!
//! The point keeps what the one before had of them, and names them.
use crate::{
    Error, ObjectId, Point, Repository,
    copy::{INCOMPLETE, Index},
    format,
};
use metadata::MetadataImage;

/// Stands for the broker of the index with the partitions that nobody leads.
const NO_BROKER: i32 = -1;
const MAX_NAMED: usize = 10;

/// Whether no point may do without a topic. Transactions and offsets of all topics depend on the
/// internal ones, apart from the audit trail.
pub fn is_required_topic(name: &str) -> bool {
    name.starts_with("__") && name != "__mainstem-audit"
}

impl Point {
    /// Returns the point with the names of all its incomplete copies. During a rolling upgrade, a
    /// coordinator of an earlier release does not name those of newer brokers.
    pub(crate) fn with_lacks_of(&self, image: &MetadataImage, logs: &Index) -> Self {
        let mut point = self.clone();
        for ((id, index), copy) in logs {
            let topic = image.topic(*id).filter(|_| copy.writer == INCOMPLETE);
            let name = topic.map(|topic| format!("{}-{index}", topic.name));
            point
                .incomplete
                .extend(name.filter(|name| !self.incomplete.contains(name)));
        }
        point
    }

    /// Returns a sentence about the partitions of which the point has only an older state, if any.
    pub fn describe_lacks(&self) -> Option<String> {
        let named = &self.incomplete[..self.incomplete.len().min(MAX_NAMED)];
        let rest = match self.incomplete.len() - named.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        (!named.is_empty()).then(|| {
            format!(
                "point {} is complete only without {}{rest}, which had no leader or could not be \
                 read; it has an older state of that, so transactions there can be torn",
                self.number,
                named.join(", ")
            )
        })
    }
}

impl Repository {
    /// As [`Point::describe_lacks`], but also reads the point's indexes, which can name more.
    pub async fn describe_lacks(&self, point: &Point) -> Option<String> {
        match (self.image(point).await, self.logs(point).await) {
            (Ok(image), Ok(logs)) => point.with_lacks_of(&image, &logs).describe_lacks(),
            _ => point.describe_lacks(),
        }
    }

    /// Adds the partitions that no broker has uploaded to `logs` and to the point.
    pub(crate) async fn complete(
        &self,
        point: &mut Point,
        image: &MetadataImage,
        logs: &mut Index,
    ) -> Result<(), Error> {
        let mut missing = Vec::new();
        for topic in image.topics() {
            for &index in topic.partitions.keys() {
                let copy = logs.get(&(topic.id, index));
                if copy.is_none() {
                    missing.push((topic.id, index));
                }
                if copy.is_none_or(|copy| copy.writer == INCOMPLETE) {
                    point.incomplete.push(format!("{}-{index}", topic.name));
                }
            }
        }
        if missing.is_empty() {
            return Ok(());
        }

        let mut previous = self.previous_logs(point).await?;
        let mut carried = Index::new();
        for key in missing {
            carried.insert(key, previous.remove(&key).unwrap_or_default());
        }

        let id = ObjectId {
            point: point.number,
            random: rand::random(),
        };
        self.create_data(id, format::encode_index(&carried)).await?;
        point.indexes.push((NO_BROKER, id));
        logs.append(&mut carried);
        Ok(())
    }

    async fn previous_logs(&self, point: &Point) -> Result<Index, Error> {
        if point.number == 1 && point.owner.is_empty() {
            return Ok(Index::new());
        }

        // The point of a replaced cluster can have records that this one never had.
        let previous = Error::unless_damaged(self.point(point.number - 1).await)?;
        let Some(previous) = previous.filter(|previous| previous.owner == point.owner) else {
            return Err(Error::NotReady(format!(
                "{} has no leader, and no point of this cluster has an older state of it",
                point.incomplete[0]
            )));
        };
        self.logs(&previous).await
    }
}
