//! Subscriptions by pattern: which topics match is found out off the shard, and then written to the
//! log.
//!
//! A heartbeat asks for a [`PatternSearch`] when a pattern is new or topics were created or
//! deleted. The shell runs it and hands the result back. Until then a new pattern matches nothing.
//! As in Kafka, a search finds only topics that the member whose heartbeat has started it may
//! describe.

use super::{ConsumerGroup, Heartbeat, re2};
use crate::{Cluster, Effect, GroupId, turn::Turn};
use base::CollectOrdered;
use std::{
    collections::{BTreeSet, VecDeque},
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};
use wire::Text;

/// Time after which a search is taken to be lost, as when the log refused the turn that asked for
/// it.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
/// Shortest time between two searches for the same patterns, however often topics are created.
const SEARCH_PAUSE: Duration = Duration::from_secs(1);

/// Tells which topics a member may describe. Only a [`PatternSearch`] calls it, so never the shard.
#[derive(Clone)]
pub struct TopicFilter(Arc<dyn Fn(&str) -> bool + Send + Sync>);

impl TopicFilter {
    /// Wraps a function that takes the name of a topic.
    pub fn new(may_describe: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(may_describe))
    }
}

impl fmt::Debug for TopicFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TopicFilter")
    }
}

/// A [`Heartbeat`] of a member that may not describe every topic.
#[derive(Clone, Debug)]
pub struct RestrictedHeartbeat(pub Heartbeat, pub TopicFilter);

/// The topics that a pattern matches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Matches {
    pub(super) topics: BTreeSet<Text>,
}

/// When a group has searched.
#[derive(Debug, Default)]
pub(super) struct Searches {
    /// When the search began whose result is awaited.
    running_since: Option<Instant>,
    finished_at: Option<Instant>,
    /// The version of the cluster's topic names for which the stored matches are known to hold.
    confirmed_at: Option<u64>,
}

/// The work of matching a group's patterns against all topics. It can be done in slices, so that an
/// expensive pattern does not hold up other groups.
#[derive(Clone, Debug)]
pub struct PatternSearch {
    cluster: Cluster,
    patterns: VecDeque<Text>,
    /// The last topic that the first of `patterns` was tried on, and the matches up to it.
    position: Option<(Text, Matches)>,
    result: PatternsMatched,
}

/// The result of a [`PatternSearch`], as a request to the shard that asked for it.
#[derive(Clone, Debug)]
pub struct PatternsMatched {
    pub(crate) group_id: GroupId,
    names_version: u64,
    metadata_offset: i64,
    matches: Vec<(Text, Matches)>,
    filter: Option<TopicFilter>,
}

impl PatternSearch {
    /// Returns the group that waits for the result.
    pub fn group_id(&self) -> &GroupId {
        &self.result.group_id
    }

    /// Searches until all is done, or until `should_pause` says so after a topic. Returns whether
    /// all is done.
    pub fn run(&mut self, mut should_pause: impl FnMut() -> bool) -> bool {
        while let Some(pattern) = self.patterns.front() {
            let (after, mut matches) = self.position.take().unwrap_or_default();
            // A stored pattern that only Kafka can compile matches nothing.
            if let Ok(regex) = re2::compile(pattern) {
                for topic in self.cluster.topics_after(&after) {
                    let is_visible = |filter: &TopicFilter| filter.0(&topic.name);
                    if regex.is_match(topic.name.as_bytes())
                        && self.result.filter.as_ref().is_none_or(is_visible)
                    {
                        matches.topics.insert(topic.name.clone());
                    }
                    if should_pause() {
                        self.position = Some((topic.name.clone(), matches));
                        return false;
                    }
                }
            }

            self.result
                .matches
                .extend(self.patterns.pop_front().map(|pattern| (pattern, matches)));
        }
        true
    }

    /// Returns the matches of the patterns that are done.
    pub fn finish(self) -> PatternsMatched {
        self.result
    }
}

impl ConsumerGroup {
    /// `own` is the pattern of the member that sends a heartbeat. The group may not have it yet.
    pub(super) fn search_if_due(
        &mut self,
        turn: &mut Turn<'_>,
        own: Option<&Text>,
        filter: Option<&TopicFilter>,
    ) {
        let is_within =
            |since: Option<Instant>, time| since.is_some_and(|at| turn.now.instant < at + time);
        let Searches {
            running_since,
            finished_at,
            confirmed_at,
        } = self.searches;
        if (own.is_none() && self.matches.is_empty()) || is_within(running_since, SEARCH_TIMEOUT) {
            return;
        }

        let refresh = turn
            .cluster
            .config()
            .group_consumer_regex_refresh_interval_ms;
        let is_new = own.is_some_and(|pattern| !self.matches.contains_key(pattern));
        let is_outdated =
            confirmed_at != Some(turn.cluster.names_version()) || !is_within(finished_at, refresh);
        if is_new || (is_outdated && !is_within(finished_at, SEARCH_PAUSE)) {
            self.search(turn, own, filter);
        }
    }

    fn search(&mut self, turn: &mut Turn<'_>, own: Option<&Text>, filter: Option<&TopicFilter>) {
        let own = own
            .filter(|pattern| self.index.patterns.get(*pattern) == 0)
            .map(Text::detached);
        let result = PatternsMatched {
            group_id: self.id.clone(),
            names_version: turn.cluster.names_version(),
            metadata_offset: turn.cluster.metadata_offset(),
            matches: Vec::new(),
            filter: filter.cloned(),
        };

        let patterns = self.index.patterns.keys().cloned().chain(own).collect();
        let search = PatternSearch {
            cluster: turn.cluster.clone(),
            patterns,
            position: None,
            result,
        };
        turn.out
            .effects
            .push(Effect::SearchPatterns(Box::new(search)));
        self.searches.running_since = Some(turn.now.instant);
    }

    /// Stores the matches that have changed. The next heartbeat then computes a new target.
    pub(crate) fn store_matches(&mut self, turn: &mut Turn<'_>, result: &PatternsMatched) {
        let mut has_changed = false;
        for (pattern, matches) in &result.matches {
            if self.index.patterns.get(pattern) > 0 && self.matches.get(pattern) != Some(matches) {
                turn.out.records.push(self.matches_record(
                    pattern,
                    matches,
                    result.metadata_offset,
                    turn.now.unix_ms,
                ));
                has_changed = true;
            }
        }

        if has_changed {
            turn.out
                .records
                .push(self.group_record(self.next_epoch(), self.metadata_hash));
        }

        // The log may refuse a change. So only a search that finds none confirms what is stored.
        let confirmed_at = (!has_changed).then_some(result.names_version);
        self.searches = Searches {
            running_since: None,
            finished_at: Some(turn.now.instant),
            confirmed_at,
        };

        let searched: BTreeSet<&Text> = result
            .matches
            .iter()
            .map(|(pattern, _)| pattern)
            .collect_set();
        if self
            .index
            .patterns
            .keys()
            .any(|pattern| !searched.contains(pattern))
        {
            self.search(turn, None, result.filter.as_ref());
        }
    }
}
