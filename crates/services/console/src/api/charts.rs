//! Pure: the numbers and charts of the sampler, for the topics and groups that a caller may see.
use super::VisibleCluster;
use crate::history::{GroupHistory, History, Progress};
use client::admin::GroupListing;
use serde::Serialize;
use serde_json::{Value, json};
use std::sync::Arc;

/// How a group gets on with one topic, or with all of its topics.
#[derive(Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LagSummary {
    pub(super) lag: Option<i64>,
    pub(super) lag_ms: Option<i64>,
    /// Committed records per second.
    pub(super) rate: Option<f64>,
    /// Change of the lag per second.
    pub(super) trend: Option<f64>,
    /// When the lag will be 0 if the trend goes on.
    pub(super) catch_up_ms: Option<i64>,
}

impl LagSummary {
    pub(super) fn of(history: &History, topics: &[&Progress]) -> Self {
        if topics.is_empty() {
            return Self::default();
        }
        let lag = topics.iter().try_fold(0_i64, |sum, topic| {
            Some(inspect::groups::add_lags(sum, topic.current_lag?))
        });
        let trend = topics.iter().map(|topic| history.trend(topic)).sum();
        Self {
            lag,
            lag_ms: topics
                .iter()
                .try_fold(0, |most, topic| Some(topic.lag_ms?.max(most))),
            rate: topics.iter().map(|topic| history.rate(&topic.read)).sum(),
            trend,
            catch_up_ms: catch_up_ms(lag, trend),
        }
    }
}

fn catch_up_ms(lag: Option<i64>, trend: Option<f64>) -> Option<i64> {
    match lag? {
        ..0 => None,
        0 => Some(0),
        lag => trend
            .filter(|trend| *trend < 0.0)
            .map(|trend| (lag as f64 / -trend * 1000.0) as i64),
    }
}

/// The topics of a group that the caller may see.
pub(super) struct GroupTopics<'a> {
    pub(super) group: &'a GroupListing,
    pub(super) members: Option<usize>,
    pub(super) topics: Vec<(&'a Arc<str>, &'a Progress)>,
}

impl<'a> GroupTopics<'a> {
    pub(super) fn progress(&self) -> Vec<&'a Progress> {
        self.topics.iter().map(|(_, progress)| *progress).collect()
    }
}

impl VisibleCluster {
    pub(super) fn group_topics<'a>(&'a self, history: &'a History) -> Vec<GroupTopics<'a>> {
        let reading = |group: &'a GroupListing| {
            let sampled: Option<&GroupHistory> = history.groups.get(&group.group_id);
            let topics = sampled.into_iter().flat_map(|sampled| &sampled.topics);
            GroupTopics {
                group,
                members: sampled.and_then(|sampled| sampled.members),
                topics: topics
                    .filter(|(topic, _)| self.topic_names.contains(*topic))
                    .collect(),
            }
        };
        self.groups.iter().map(reading).collect()
    }
}

/// Returns the records written to some topics, their size, and the records read and the lag of some
/// groups.
pub(super) fn chart(
    history: &History,
    topics: &[&Arc<str>],
    groups: &[&Progress],
    sees_sizes: bool,
) -> Value {
    let times = history.chart_times();
    let topics = || topics.iter().filter_map(|topic| history.topics.get(*topic));
    json!({
        "written": History::rates(&times, &mut topics().map(|topic| &topic.written)),
        "size": sees_sizes.then(|| History::sums(&times, &mut topics().map(|topic| &topic.size))),
        "read": History::rates(&times, &mut groups.iter().map(|group| &group.read)),
        "lag": History::sums(&times, &mut groups.iter().map(|group| &group.lag)),
        "times": times,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lag_that_shrinks_has_an_end() {
        for (lag, trend, expected) in [
            (Some(100), Some(-20.0), Some(5000)),
            (Some(100), Some(0.0), None),
            (Some(100), Some(3.0), None),
            (Some(0), None, Some(0)),
            (None, Some(-1.0), None),
        ] {
            assert_eq!(catch_up_ms(lag, trend), expected, "{lag:?} {trend:?}");
        }
    }
}
