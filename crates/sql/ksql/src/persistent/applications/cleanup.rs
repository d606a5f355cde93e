//! Deletes what an ended query or a completed rebuild has left in the cluster.
use super::{Shared, staging_topic};
use crate::state::is_generated_id;
use client::{Admin, ErrorCode};
use sql_runtime::runtime::applications::REBUILT;
use std::time::Duration;

/// A group can be deleted only when all servers have left it, or their sessions have timed out.
const GROUP_ATTEMPTS: u32 = 8;
const FIRST_BACKOFF: Duration = Duration::from_millis(500);

/// Whether the groups stay when a query ends. A later query with its QUERY_ID goes on there.
pub(super) fn keeps_groups_of(id: &str) -> bool {
    !is_generated_id(id)
}

impl Shared {
    /// Deletes the consumer groups of a query in the background. Their lag would grow for ever.
    pub(super) fn delete_groups(&self, id: &str) {
        for suffix in ["", REBUILT] {
            tokio::spawn(delete_group(
                Admin::new(&self.cluster),
                format!("{}{id}{suffix}", self.prefix),
            ));
        }
    }

    /// Deletes all of a query that was replaced or cancelled, also the offsets of a QUERY_ID.
    pub(super) async fn discard(&self, id: &str) {
        if keeps_groups_of(id) {
            self.delete_groups(id);
        }
        self.forget(id).await;
    }

    /// Runs at each start of a rebuilt query, because all servers may have died at the swap.
    pub(super) async fn clean_up_rebuild(&self, id: &str, replaced: &str) {
        let staging = staging_topic(&self.prefix, id);
        if let Err(error) = Admin::new(&self.cluster).delete_topic(&staging).await {
            tracing::debug!("topic {staging} was not deleted: {error}");
        }
        self.discard(replaced).await;
    }
}

async fn delete_group(admin: Admin, group: String) {
    let mut attempts = 0;
    while let Err(error) = admin.delete_group(&group).await {
        match error.code() {
            Some(ErrorCode::GROUP_ID_NOT_FOUND) => return,
            Some(ErrorCode::NON_EMPTY_GROUP) if attempts < GROUP_ATTEMPTS => {}
            _ => {
                return tracing::warn!("group {group} was not deleted: {error}");
            }
        }
        tokio::time::sleep(FIRST_BACKOFF * 2_u32.pow(attempts)).await;
        attempts += 1;
    }
}
