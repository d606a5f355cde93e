//! Pure: decides when operators see their records, so that neither caches nor async calls change a
//! result.

use super::{Plan, Role};
use base::CollectOrdered;
use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

pub(super) fn annotate(plan: &mut Plan) {
    let ancestors = ancestors(plan);
    remove_caches_before_lookups(plan, &ancestors);
    for at in 0..plan.nodes.len() {
        let users = |store| {
            plan.nodes
                .iter()
                .filter(|node| node.stores.contains(store))
                .count()
        };
        plan.nodes[at].traits.shares_stores =
            plan.nodes[at].stores.iter().any(|store| users(store) > 1);

        match (plan.nodes[at].role, &plan.nodes[at].parents[..]) {
            (Role::TableJoin, &[left, right]) => {
                plan.nodes[at].traits.rejoins = !ancestors[left].is_disjoint(&ancestors[right]);
            }
            (Role::FinalResults, _) => {
                for ancestor in &ancestors[at] {
                    plan.nodes[*ancestor].traits.follows_writers = true;
                }
            }
            (Role::Regroup, _) => {
                for ancestor in &ancestors[at] {
                    plan.nodes[*ancestor].traits.feeds_regroup = true;
                }
            }
            _ => {}
        }
    }

    if plan
        .nodes
        .iter()
        .any(|node| matches!(node.role, Role::Async(_)))
    {
        let stages = stages(plan);
        for (node, stage) in plan.nodes.iter_mut().zip(stages) {
            node.traits.stage = stage;
        }
    }
}

/// The operators before each operator.
fn ancestors(plan: &Plan) -> Vec<BTreeSet<usize>> {
    let mut all: Vec<BTreeSet<usize>> = Vec::with_capacity(plan.nodes.len());
    // Parents come before their children.
    for node in &plan.nodes {
        let before = node
            .parents
            .iter()
            .flat_map(|parent| all[*parent].iter().chain([parent]));
        all.push(before.copied().collect_set());
    }
    all
}

/// A store behind a cache changes only with a commit. A record that is looked up in it would miss
/// what came before it.
fn remove_caches_before_lookups(plan: &mut Plan, ancestors: &[BTreeSet<usize>]) {
    let lookups = plan.nodes.iter().filter(|node| node.role == Role::Lookup);
    let read: HashSet<&Arc<str>> = lookups
        .flat_map(|node| {
            node.stores
                .iter()
                .filter(|store| !node.owned.contains(store))
        })
        .collect();

    let owners = plan.nodes.iter().zip(ancestors);
    let owners = owners.filter(|(node, _)| node.owned.iter().any(|store| read.contains(store)));
    let before: HashSet<&Arc<str>> = owners
        .flat_map(|(_, before)| before)
        .flat_map(|at| &plan.nodes[*at].owned)
        .collect();
    for store in &mut plan.stores {
        store.cached &= !before.contains(&store.name);
    }
}

/// The stage of an operator is the number of async operators that its records must wait for.
///
/// All users of a store are in one stage, or one of them would see the store's future. That is
/// impossible for a store that is used both before and behind the same async operator.
fn stages(plan: &Plan) -> Vec<usize> {
    let mut together: Vec<Vec<usize>> = Vec::new();
    let mut stages = solve(plan, &together).expect("a topology has no cycles");
    for store in &plan.stores {
        let users = (0..plan.nodes.len()).filter(|at| plan.nodes[*at].stores.contains(&store.name));
        together.push(users.collect());
        match solve(plan, &together) {
            Some(solved) => stages = solved,
            None => drop(together.pop()),
        }
    }
    stages
}

/// The lowest stages in which each group of operators is together. `None` if there are none.
fn solve(plan: &Plan, together: &[Vec<usize>]) -> Option<Vec<usize>> {
    let calls = |at: usize| usize::from(matches!(plan.nodes[at].role, Role::Async(_)));
    let maximum: usize = (0..plan.nodes.len()).map(calls).sum();
    let mut stages = vec![0; plan.nodes.len()];
    loop {
        let before = stages.clone();
        for (at, node) in plan.nodes.iter().enumerate() {
            let behind = node
                .parents
                .iter()
                .map(|parent| stages[*parent] + calls(*parent));
            stages[at] = behind.fold(stages[at], usize::max);
        }

        for group in together {
            let latest = group.iter().map(|at| stages[*at]).max().unwrap_or(0);
            group.iter().for_each(|at| stages[*at] = latest);
        }

        if stages.iter().any(|stage| *stage > maximum) {
            return None;
        }
        if stages == before {
            return Some(stages);
        }
    }
}
