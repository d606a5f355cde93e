//! Passes the leaders of one topic between brokers, directly or through others.
use super::{Counts, Layout};
use base::ColdSort;
use std::collections::{BTreeMap, VecDeque};

pub(super) struct Handovers {
    topic: usize,
    /// For each broker, the partitions that it could hand to each other broker. Entries go stale
    /// when a partition is handed over.
    offers: BTreeMap<usize, BTreeMap<usize, Vec<usize>>>,
}

/// The last step of the shortest chain of handovers to a broker.
#[derive(Clone, Copy)]
struct Route {
    previous: usize,
    length: usize,
}

impl Handovers {
    pub(super) fn new(topic: usize) -> Self {
        Self {
            topic,
            offers: BTreeMap::new(),
        }
    }

    pub(super) fn offer(&mut self, layout: &Layout<'_>, partition: usize) {
        let planned = &layout.partitions[partition];
        let Some(first) = planned
            .first()
            .filter(|first| layout.brokers[*first].is_available)
        else {
            return;
        };

        // An election must be possible at once if the leader has to leave.
        let is_urgent = planned
            .brokers()
            .any(|broker| layout.brokers[broker].in_maintenance);
        for other in planned
            .brokers()
            .skip(1)
            .filter(|other| layout.brokers[*other].is_available)
        {
            if !is_urgent || planned.state.isr.contains(&layout.brokers[other].id) {
                self.offers
                    .entry(first)
                    .or_default()
                    .entry(other)
                    .or_default()
                    .push(partition);
            }
        }
    }

    /// Hands leaders over until no broker can pass one to a broker with two fewer of this topic.
    pub(super) fn even(&mut self, layout: &mut Layout<'_>, counts: &mut Counts) {
        let mut open = layout.available();
        while let Some(from) = open
            .iter()
            .copied()
            .max_by_key(|broker| counts.rank(self.topic, *broker))
            && counts.of(self.topic, from) >= 2
        {
            if !self
                .takers(layout, counts, from, 2)
                .first()
                .is_some_and(|to| self.pass(layout, counts, from, *to))
            {
                open.retain(|broker| *broker != from);
            }
        }
    }

    /// Returns the brokers that can get a leader and have at least `gap` fewer: the nearest first,
    /// then those with the fewest.
    pub(super) fn takers(
        &mut self,
        layout: &Layout<'_>,
        counts: &Counts,
        from: usize,
        gap: i64,
    ) -> Vec<usize> {
        let routes = self.routes(layout, from);
        let most = counts.of(self.topic, from) - gap;
        let mut takers: Vec<usize> = routes
            .keys()
            .copied()
            .filter(|to| counts.of(self.topic, *to) <= most)
            .collect();
        takers.cold_sort_by_key(|to| (routes[to].length, counts.rank(self.topic, *to)));
        takers
    }

    /// Passes one leader. Returns `false` if there is no chain of handovers.
    pub(super) fn pass(
        &mut self,
        layout: &mut Layout<'_>,
        counts: &mut Counts,
        from: usize,
        mut to: usize,
    ) -> bool {
        let routes = self.routes(layout, from);
        // From the end, so that no step takes a partition that an earlier step has just brought.
        while let Some(&Route { previous, .. }) = routes.get(&to) {
            let partition = self
                .offers
                .get_mut(&previous)
                .and_then(|offers| offers.get_mut(&to)?.pop());
            let partition = partition.expect("a route has only possible handovers");
            layout.partitions[partition].put_first(to);
            self.offer(layout, partition);
            counts.add(self.topic, previous, -1);
            counts.add(self.topic, to, 1);
            to = previous;
        }
        to == from
    }

    fn routes(&mut self, layout: &Layout<'_>, from: usize) -> BTreeMap<usize, Route> {
        let mut routes = BTreeMap::new();
        let mut queue = VecDeque::from([(from, 1)]);
        while let Some((previous, length)) = queue.pop_front() {
            for (next, partitions) in self.offers.get_mut(&previous).into_iter().flatten() {
                while partitions
                    .pop_if(|last| layout.partitions[*last].first() != Some(previous))
                    .is_some()
                {}
                if !partitions.is_empty() && *next != from && !routes.contains_key(next) {
                    routes.insert(*next, Route { previous, length });
                    queue.push_back((*next, length + 1));
                }
            }
        }
        routes
    }
}
