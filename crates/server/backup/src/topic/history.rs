//! Describes one topic in several restore points.
use crate::{Error, Point, Repository};
use base::TopicId;
use futures_util::future::join_all;

const PARALLEL_POINTS: usize = 8;

/// What a restore point has of a topic.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct TopicState {
    /// The id of the topic. Another one means that it was created again.
    pub id: TopicId,
    /// The number of its partitions.
    pub partitions: usize,
    /// The sum of their log start offsets.
    pub start: i64,
    /// The sum of their log end offsets.
    pub end: i64,
}

impl Repository {
    /// Returns the topic of this name in each point, or `None` where there is none.
    pub async fn topic_history(
        &self,
        points: &[Point],
        name: &str,
    ) -> Vec<Result<Option<TopicState>, Error>> {
        let mut states = Vec::new();
        for points in points.chunks(PARALLEL_POINTS) {
            states.extend(join_all(points.iter().map(|point| self.topic_state(point, name))).await);
        }
        states
    }

    async fn topic_state(&self, point: &Point, name: &str) -> Result<Option<TopicState>, Error> {
        let Some(topic) = self.image(point).await?.topic_named(name).cloned() else {
            return Ok(None);
        };
        let logs = self.logs(point).await?;
        let copies: Vec<_> = topic
            .partitions
            .keys()
            .filter_map(|index| logs.get(&(topic.id, *index)))
            .collect();
        Ok(Some(TopicState {
            id: topic.id,
            partitions: topic.partitions.len(),
            start: copies.iter().map(|copy| copy.start.0).sum(),
            end: copies.iter().map(|copy| copy.end.0).sum(),
        }))
    }
}
