//! The uniform assignor: all members get about the same number of partitions, and keep as many as
//! they can.
//!
//! Members first keep what they had. Each free partition goes to the subscriber with the fewest.
//! Then partitions move from members with many to subscribers with at least two fewer, until there
//! is no such move. With one class the result differs by at most one between members, and no
//! assignment with that balance moves fewer partitions.

use super::{Assignment, Problem, SubscribedTopic};
use crate::consumer::TopicPartition;
use base::{CollectOrdered, TopicId};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap},
};

/// Largest number of passes over all topics when there are several classes. A move can make room
/// for another one in a topic that has had its turn. What is left after these passes is evened out
/// by the next rebalance.
const MAX_PASSES: usize = 32;

/// Returns a target for each member of the problem, in their order.
pub(super) fn assign(problem: &Problem<'_>) -> Vec<Assignment> {
    let mut owners: Owners = problem
        .topics
        .iter()
        .map(|(topic_id, topic)| (*topic_id, vec![None; topic.partition_count]))
        .collect_map();
    let mut loads = Loads::new(problem, keep_previous(problem, &mut owners));

    // Topics with few subscribers leave the least choice, so they come first.
    let mut topics: Vec<_> = problem.topics.iter().collect();
    topics.sort_by_cached_key(|(_, topic)| {
        topic
            .classes
            .iter()
            .map(|class| loads.by_class[*class].len())
            .sum::<usize>()
    });

    for (topic_id, topic) in &topics {
        assign_free(
            &mut loads,
            topic,
            owners.get_mut(*topic_id).expect("every topic has owners"),
        );
    }

    if problem.classes.len() == 1 {
        balance_one_class(&mut loads, &mut owners);
    } else {
        for _ in 0..MAX_PASSES {
            let balance = |(topic_id, topic): &(&TopicId, &SubscribedTopic)| {
                let owners = owners.get_mut(*topic_id).expect("every topic has owners");
                balance(&mut loads, &topic.classes, owners.iter_mut().flatten())
            };
            if topics.iter().map(balance).sum::<usize>() == 0 {
                break;
            }
        }
    }

    let mut targets = vec![Assignment::new(); problem.members.len()];
    for (topic_id, owners) in owners {
        for (index, owner) in (0..).zip(owners) {
            targets[owner.expect("every topic has a subscriber").member].insert((topic_id, index));
        }
    }
    targets
}

/// The owner of each partition of each topic.
type Owners = BTreeMap<TopicId, Vec<Option<Owner>>>;

#[derive(Clone, Copy, Debug)]
struct Owner {
    member: usize,
    /// The member did not have the partition before, so moving it costs nothing.
    is_new: bool,
}

/// How many partitions each member has.
#[derive(Debug)]
struct Loads {
    of_member: Vec<usize>,
    class_of: Vec<usize>,
    /// The load and the index of each member of each class.
    by_class: Vec<BTreeSet<(usize, usize)>>,
}

impl Loads {
    fn new(problem: &Problem<'_>, of_member: Vec<usize>) -> Self {
        let class_of: Vec<_> = problem.members.iter().map(|member| member.class).collect();
        let mut by_class = vec![BTreeSet::new(); problem.classes.len()];
        for (member, class) in class_of.iter().enumerate() {
            by_class[*class].insert((of_member[member], member));
        }
        Self {
            of_member,
            class_of,
            by_class,
        }
    }

    fn set(&mut self, member: usize, load: usize) {
        let class = &mut self.by_class[self.class_of[member]];
        class.remove(&(std::mem::replace(&mut self.of_member[member], load), member));
        class.insert((load, member));
    }

    /// The load and the index of the member of a class that has the fewest partitions.
    fn lightest(&self, class: usize) -> Reverse<(usize, usize)> {
        Reverse(
            *self.by_class[class]
                .first()
                .expect("every class has a member"),
        )
    }
}

/// The subscribers of a topic, by the member of each class that has the fewest partitions.
#[derive(Debug)]
struct Receivers(BinaryHeap<Reverse<(usize, usize)>>);

impl Receivers {
    fn new(loads: &Loads, classes: &[usize]) -> Self {
        Self(classes.iter().map(|class| loads.lightest(*class)).collect())
    }

    fn lowest_load(&self) -> usize {
        self.0.peek().expect("every topic has a subscriber").0.0
    }

    /// Gives one partition to the subscriber with the fewest.
    fn give(&mut self, loads: &mut Loads) -> Owner {
        let Reverse((_, member)) = self.0.pop().expect("every topic has a subscriber");
        loads.set(member, loads.of_member[member] + 1);
        self.0.push(loads.lightest(loads.class_of[member]));
        Owner {
            member,
            is_new: true,
        }
    }
}

/// Returns how many partitions each member keeps.
fn keep_previous(problem: &Problem<'_>, owners: &mut Owners) -> Vec<usize> {
    let mut keep = |member: usize, (topic_id, index): TopicPartition| {
        problem
            .topics
            .get(&topic_id)?
            .classes
            .binary_search(&problem.members[member].class)
            .ok()?;
        let owner = owners
            .get_mut(&topic_id)?
            .get_mut(usize::try_from(index).ok()?)?;
        owner.is_none().then(|| {
            *owner = Some(Owner {
                member,
                is_new: false,
            });
        })
    };

    let kept = problem
        .members
        .iter()
        .enumerate()
        .map(|(member, subscriber)| {
            subscriber
                .previous
                .into_iter()
                .flatten()
                .filter_map(|partition| keep(member, *partition))
                .count()
        });
    kept.collect()
}

fn assign_free(loads: &mut Loads, topic: &SubscribedTopic, owners: &mut [Option<Owner>]) {
    let mut receivers = Receivers::new(loads, &topic.classes);
    for owner in owners.iter_mut().filter(|owner| owner.is_none()) {
        *owner = Some(receivers.give(loads));
    }
}

/// Balances all topics at once, and takes from them in turn, so that a new member does not get one
/// topic alone.
fn balance_one_class(loads: &mut Loads, owners: &mut Owners) {
    let mut partitions: Vec<_> = owners
        .values_mut()
        .flat_map(|owners| owners.iter_mut().flatten().enumerate())
        .collect();
    partitions.sort_by_key(|(index, _)| *index);
    balance(loads, &[0], partitions.into_iter().map(|(_, owner)| owner));
}

/// Moves partitions that all these classes subscribe to. Returns the number of moves.
///
/// Donors give in the order of falling load and receivers take in that of rising load. So a member
/// that has given can never take, and the other way round, and neither queue has to learn of
/// changes in the other.
fn balance<'a>(
    loads: &mut Loads,
    classes: &[usize],
    partitions: impl Iterator<Item = &'a mut Owner>,
) -> usize {
    let mut owned: BTreeMap<usize, Vec<&mut Owner>> = BTreeMap::new();
    for owner in partitions {
        owned.entry(owner.member).or_default().push(owner);
    }

    owned
        .values_mut()
        .for_each(|partitions| partitions.sort_by_key(|owner| owner.is_new));
    let mut donors: BinaryHeap<_> = owned
        .keys()
        .map(|member| (loads.of_member[*member], *member))
        .collect();
    let mut receivers = Receivers::new(loads, classes);
    let mut moves = 0;

    while let Some((load, donor)) = donors
        .pop()
        .filter(|(load, _)| *load >= receivers.lowest_load() + 2)
    {
        if let Some(owner) = owned.get_mut(&donor).and_then(Vec::pop) {
            *owner = receivers.give(loads);
            loads.set(donor, load - 1);
            donors.push((load - 1, donor));
            moves += 1;
        }
    }
    moves
}
