//! Collects the state of groups and transactions.
use super::{
    coordinators::LONG_TRANSACTION,
    state::{ClusterState, GroupLag, StuckGroup},
};
use crate::{groups, transactions};
use base::CollectOrdered;
use client::{
    Admin, Error, TopicPartition,
    admin::{GroupFilter, GroupState, IsolationLevel, OffsetSpec, TransactionFilter, TransactionState},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A group counts as stuck if it has the same state and epoch after this time. Members send a heartbeat every 5 s by default.
const REBALANCE_TIME: Duration = Duration::from_secs(6);
/// A transaction with a newer record is not checked. Its coordinator may be moving to another broker.
const MIN_HANGING_AGE_MS: i64 = 60_000;

impl ClusterState {
    /// Adds groups and transactions. Each part stays empty if a request for it fails.
    pub(super) async fn fetch_activity(&mut self, admin: &Admin) {
        let ends = self.end_offsets(admin, IsolationLevel::ReadUncommitted).await;
        let _ = self.fetch_transactions(admin, &ends).await;
        let _ = self.fetch_groups(admin, &ends).await;
    }

    async fn end_offsets(&self, admin: &Admin, isolation: IsolationLevel) -> BTreeMap<TopicPartition, i64> {
        let running = self.running_brokers();
        let mut requested = BTreeMap::new();
        for topic in &self.topics {
            let led = topic
                .partitions
                .iter()
                .filter(|p| p.leader.is_some_and(|leader| running.contains_key(&leader)));
            requested
                .extend(led.map(|p| (TopicPartition::new(topic.name.clone(), p.index), OffsetSpec::Latest)));
        }
        let listed = admin.list_offsets(&requested, isolation).await;
        listed.into_iter().filter_map(|(at, end)| Some((at, end.ok()?.offset?))).collect_map()
    }

    async fn fetch_transactions(
        &mut self,
        admin: &Admin,
        ends: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), Error> {
        // Only a partition whose last stable offset is behind has an open transaction.
        let stable = self.end_offsets(admin, IsolationLevel::ReadCommitted).await.into_iter();
        let behind = stable.filter(|(at, stable)| ends.get(at).is_some_and(|end| stable < end));
        let behind: Vec<TopicPartition> = behind.map(|(at, _)| at).collect();
        let hanging = transactions::hanging(admin, &behind, self.now_ms - MIN_HANGING_AGE_MS).await;
        let check = ("hanging transactions", "read", "--topic '*'");
        self.hanging_transactions =
            hanging.inspect_err(|error| self.note_denial(error, check)).unwrap_or_default();
        let filter = TransactionFilter {
            states: vec![
                TransactionState::Ongoing,
                TransactionState::PrepareCommit,
                TransactionState::PrepareAbort,
            ],
            longer_than: Some(LONG_TRANSACTION),
            ..TransactionFilter::default()
        };
        let listed = admin.list_transactions(&filter).await?.found;
        let ids: Vec<String> = listed.into_iter().map(|listing| listing.transactional_id).collect();
        let described = admin.describe_transactions(&ids).await;
        self.long_transactions = described.into_iter().filter_map(|(_, found)| found.ok()).collect();
        Ok(())
    }

    async fn fetch_groups(
        &mut self,
        admin: &Admin,
        ends: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), Error> {
        let mut rebalancing = Vec::new();
        for listed in admin.list_groups(&GroupFilter::default()).await?.found {
            if listed.state.is_some_and(is_rebalancing) {
                rebalancing
                    .extend(groups::describe(admin, &listed.group_id).await.map(|group| group.description));
            }
            let positions = groups::positions(admin, &listed.group_id, listed.group_type).await;
            let check = ("the offsets of groups", "describe", "--group '*'");
            let Ok(positions) = positions.inspect_err(|error| self.note_denial(error, check)) else {
                continue;
            };
            let lag = positions.iter().filter_map(|(at, position)| position.lag(ends.get(at).copied())).sum();
            self.groups.push(GroupLag { id: listed.group_id, state: listed.state, lag });
        }
        if !rebalancing.is_empty() {
            tokio::time::sleep(REBALANCE_TIME).await;
        }
        let topics: BTreeSet<&str> = self.topics.iter().map(|topic| &*topic.name).collect_set();
        for before in rebalancing {
            let Ok(group) = groups::describe(admin, &before.group_id).await else { continue };
            let now = &group.description;
            if is_rebalancing(now.state) && (now.state, now.group_epoch) == (before.state, before.group_epoch)
            {
                self.stuck_groups.push(stuck(&group, &topics));
            }
        }
        Ok(())
    }
}

fn is_rebalancing(state: GroupState) -> bool {
    use GroupState::{Assigning, CompletingRebalance, NotReady, PreparingRebalance, Reconciling};
    matches!(state, PreparingRebalance | CompletingRebalance | Assigning | Reconciling | NotReady)
}

fn stuck(group: &groups::Group, topics: &BTreeSet<&str>) -> StuckGroup {
    let description = &group.description;
    let late = description.members.iter().filter(|member| {
        member.member_epoch.zip(description.assignment_epoch).is_some_and(|(own, target)| own < target)
    });
    let subtopologies = group
        .streams
        .iter()
        .flat_map(|streams| &streams.topology)
        .flat_map(|topology| &topology.subtopologies);
    let sources: BTreeSet<&String> =
        subtopologies.flatten().flat_map(|subtopology| &subtopology.source_topics).collect_set();
    StuckGroup {
        id: description.group_id.clone(),
        state: description.state,
        late_members: late
            .map(|member| format!("`{}` on {}", member.client_id, member.host.trim_start_matches('/')))
            .collect(),
        missing_topics: sources.into_iter().filter(|name| !topics.contains(name.as_str())).cloned().collect(),
    }
}
