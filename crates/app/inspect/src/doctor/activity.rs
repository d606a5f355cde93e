//! Collects the state of groups and transactions.
use super::{
    check::Check,
    coordinators::LONG_TRANSACTION,
    state::{ClusterState, GroupLag, StuckGroup},
};
use crate::{counts::Counter, groups, transactions};
use base::CollectOrdered;
use client::{
    Admin, Error, TopicPartition,
    admin::{
        GroupFilter, GroupState, GroupType, IsolationLevel, OffsetSpec, TransactionFilter,
        TransactionState,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A group counts as stuck if it has the same state and epoch after this time. Members send a
/// heartbeat every 5 s by default.
pub(crate) const REBALANCE_TIME: Duration = Duration::from_secs(6);
/// A transaction with a newer record is not checked. Its coordinator may be moving to another
/// broker.
const MIN_HANGING_AGE_MS: i64 = 60_000;
/// The time for telling records from markers, for all groups together.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

impl ClusterState {
    /// Adds groups and transactions.
    pub(super) async fn fetch_activity(&mut self, admin: &Admin, counter: &mut Counter) {
        if let Err(error) = Box::pin(self.fetch_transactions(admin)).await {
            self.note_error(&error, Check::TRANSACTIONS);
        }
        if let Err(error) = Box::pin(self.fetch_groups(admin, counter)).await {
            self.note_error(&error, Check::OFFSETS);
        }
        Box::pin(self.confirm_stalls(admin)).await;
    }

    /// Lists an offset of each partition whose leader runs. Asking the others would only time out.
    async fn offsets(
        &self,
        admin: &Admin,
        spec: OffsetSpec,
        isolation: IsolationLevel,
    ) -> BTreeMap<TopicPartition, i64> {
        let running = self.running_brokers();
        let mut requested = BTreeMap::new();
        for topic in &self.topics {
            let led = topic
                .partitions
                .iter()
                .filter(|p| p.leader.is_some_and(|leader| running.contains_key(&leader)));
            requested.extend(led.map(|p| (TopicPartition::new(topic.name.clone(), p.index), spec)));
        }
        let listed = admin.list_offsets(&requested, isolation).await;
        listed
            .into_iter()
            .filter_map(|(partition, end)| Some((partition, end.ok()?.offset?)))
            .collect_map()
    }

    async fn fetch_transactions(&mut self, admin: &Admin) -> Result<(), Error> {
        let ends = self
            .offsets(admin, OffsetSpec::Latest, IsolationLevel::ReadUncommitted)
            .await;

        // Only a partition whose last stable offset is behind has an open transaction.
        let stable = self
            .offsets(admin, OffsetSpec::Latest, IsolationLevel::ReadCommitted)
            .await
            .into_iter();
        let behind = stable
            .filter(|(partition, stable)| ends.get(partition).is_some_and(|end| stable < end));
        let behind: Vec<TopicPartition> = behind.map(|(partition, _)| partition).collect();
        let hanging = transactions::hanging(admin, &behind, self.now_ms - MIN_HANGING_AGE_MS).await;
        self.hanging_transactions = hanging
            .inspect_err(|error| self.note_error(error, Check::HANGING_TRANSACTIONS))
            .unwrap_or_default();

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
        let ids: Vec<String> = listed
            .into_iter()
            .map(|listing| listing.transactional_id)
            .collect();
        let described = admin.describe_transactions(&ids).await;
        self.long_transactions = described
            .into_iter()
            .filter_map(|(_, found)| found.ok())
            .collect();
        Ok(())
    }

    /// Fetches log start offsets, committed offsets and end offsets in this order. All of them
    /// grow, so an offset that is in range never appears to be outside.
    async fn fetch_groups(&mut self, admin: &Admin, counter: &mut Counter) -> Result<(), Error> {
        let mut listed = admin.list_groups(&GroupFilter::default()).await?;
        listed.found.retain(|it| !groups::is_of_sql_servers(it));
        listed
            .failed
            .iter()
            .for_each(|(_, error)| self.note_error(error, Check::OFFSETS));

        let starts = self
            .offsets(admin, OffsetSpec::Earliest, IsolationLevel::ReadUncommitted)
            .await;
        let mut committed = Vec::new();
        for group in groups::progress_of_all(admin, &self.topics, listed.found).await {
            match group.positions {
                Ok(positions) => committed.push((group.listing, positions)),
                Err(error) => self.note_error(&error, Check::OFFSETS),
            }
        }

        let ends = self
            .offsets(admin, OffsetSpec::Latest, IsolationLevel::ReadUncommitted)
            .await;

        // A stopped group can lag only by transaction markers, so its unread records are counted.
        // `readers` has the index of the group for each range in `unread`.
        let mut unread = Vec::new();
        let mut readers = Vec::new();
        for (listed, positions) in committed {
            let mut group = GroupLag {
                id: listed.group_id,
                state: listed.state,
                ..GroupLag::default()
            };
            let is_share = listed.group_type == Some(GroupType::Share);

            for (partition, position) in positions {
                group.has_application_state |=
                    !position.metadata.is_empty() || listed.group_type == Some(GroupType::Streams);
                let deleted_unread = starts
                    .get(&partition)
                    .filter(|_| !is_share)
                    .map_or(0, |start| (start - position.offset).max(0));
                if deleted_unread > 0 && position.is_committed {
                    group.before_start.push((partition.clone(), deleted_unread));
                }

                match position
                    .lag(ends.get(&partition).copied())
                    .map(|lag| lag - deleted_unread)
                {
                    Some(lag @ ..=-1) => group.beyond_end.push((partition, -lag)),
                    Some(lag @ 1..) if group.is_idle() && !is_share => {
                        let start = position.offset + deleted_unread;
                        unread.push((partition, start..start + lag));
                        readers.push(self.groups.len());
                    }
                    lag => group.lag += lag.unwrap_or(0),
                }
            }
            self.groups.push(group);
        }

        for (reader, count) in readers
            .into_iter()
            .zip(counter.count(admin.cluster(), &unread, COUNT_TIMEOUT).await)
        {
            self.groups[reader].lag += count.records;
        }
        Ok(())
    }
}

/// Takes [`REBALANCE_TIME`] if a group is rebalancing.
pub(super) async fn stuck_groups(admin: &Admin) -> Result<Vec<StuckGroup>, Error> {
    let mut rebalancing = Vec::new();
    let mut found = Vec::new();
    for listed in admin.list_groups(&GroupFilter::default()).await?.found {
        if listed.state.is_some_and(is_rebalancing) && !groups::is_of_sql_servers(&listed) {
            rebalancing.extend(
                groups::describe(admin, &listed.group_id)
                    .await
                    .map(|group| group.description),
            );
        }
    }

    if rebalancing.is_empty() {
        return Ok(found);
    }
    tokio::time::sleep(REBALANCE_TIME).await;

    let topics = admin.cluster().all_topics().await?;
    let topics: BTreeSet<&str> = topics.iter().map(|topic| &*topic.name).collect_set();
    for before in rebalancing {
        let Ok(group) = groups::describe(admin, &before.group_id).await else {
            continue;
        };
        let now = &group.description;
        if is_rebalancing(now.state)
            && (now.state, now.group_epoch) == (before.state, before.group_epoch)
        {
            found.push(stuck(&group, &topics));
        }
    }
    Ok(found)
}

fn is_rebalancing(state: GroupState) -> bool {
    use GroupState::{Assigning, CompletingRebalance, NotReady, PreparingRebalance, Reconciling};
    matches!(
        state,
        PreparingRebalance | CompletingRebalance | Assigning | Reconciling | NotReady
    )
}

fn stuck(group: &groups::Group, topics: &BTreeSet<&str>) -> StuckGroup {
    let description = &group.description;
    let late = description.members.iter().filter(|member| {
        member
            .member_epoch
            .zip(description.assignment_epoch)
            .is_some_and(|(own, target)| own < target)
    });
    let subtopologies = group
        .streams
        .iter()
        .flat_map(|streams| &streams.topology)
        .flat_map(|topology| &topology.subtopologies);
    let sources: BTreeSet<&String> = subtopologies
        .flatten()
        .flat_map(|subtopology| &subtopology.source_topics)
        .collect_set();
    StuckGroup {
        id: description.group_id.clone(),
        state: description.state,
        late_members: late
            .map(|member| {
                format!(
                    "`{}` on {}",
                    member.client_id,
                    member.host.trim_start_matches('/')
                )
            })
            .collect(),
        missing_topics: sources
            .into_iter()
            .filter(|name| !topics.contains(name.as_str()))
            .cloned()
            .collect(),
    }
}
