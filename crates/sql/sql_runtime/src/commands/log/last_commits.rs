//! Waits for queries and views to end on all servers, before their topics are deleted.
//!
//! A last commit would create such a topic again, with the broker's defaults. An application leaves
//! its group after that commit, so the brokers know whether any server still runs it.
use super::CommandLog;
use crate::runtime::applications::{ApplicationHost, DEFAULT_SESSION_TIMEOUT, REBUILT};
use client::{
    Admin,
    admin::{GroupFilter, GroupState},
};
use sql_catalog::{
    catalog::definition::{ViewRole, application_id},
    views::family::trunks_and_views,
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{sleep, timeout};

/// A server that has died stays in its groups for a session timeout.
const LEAVE_TIMEOUT: Duration = DEFAULT_SESSION_TIMEOUT.saturating_add(Duration::from_secs(5));
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

impl CommandLog {
    /// Waits until no server runs a query or a view that the catalog has ended.
    pub(super) async fn wait_for_last_commits(&self) {
        let Some(applications) = self.member.applications() else {
            return;
        };
        applications.wait_for_stopped_queries().await;

        let left = async {
            while self.has_unwanted_members(applications).await {
                sleep(CHECK_INTERVAL).await;
            }
        };
        if timeout(LEAVE_TIMEOUT, left).await.is_err() {
            tracing::warn!(
                "a server may still run a query that has ended, and create its topic again"
            );
        }
    }

    /// An outage counts as yes.
    async fn has_unwanted_members(&self, applications: &dyn ApplicationHost) -> bool {
        let admin = Admin::new(applications.cluster());
        let filter = GroupFilter::default();
        let Ok(listed) = admin.list_groups(&filter).await else {
            return true;
        };

        let prefix = applications.prefix();
        let wanted = self.wanted_groups(prefix);
        !listed.failed.is_empty()
            || listed.found.iter().any(|group| {
                group.group_id.starts_with(prefix)
                    && !wanted.contains(&group.group_id)
                    && !matches!(
                        group.state,
                        None | Some(GroupState::Empty | GroupState::Dead)
                    )
            })
    }

    fn wanted_groups(&self, prefix: &str) -> BTreeSet<String> {
        let engine = self.engine.current();
        let mut groups = BTreeSet::new();
        if engine.is_terminated() {
            return groups;
        }

        for query in engine.present_and_future_queries() {
            let id = query.id;
            groups.extend([format!("{prefix}{id}"), format!("{prefix}{id}{REBUILT}")]);
        }
        for view in trunks_and_views(&engine) {
            if view.role != ViewRole::Suspended {
                groups.insert(application_id(prefix, &view.definition));
            }
        }
        groups
    }
}
