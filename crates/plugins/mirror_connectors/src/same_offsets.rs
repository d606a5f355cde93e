//! A mirror that gives each committed record the offset that it has in the source.
//!
//! It is a plain client of both clusters, and needs no worker, transactions or translation. Its
//! position is the end of each copy, and the target refuses a write anywhere else (see [`copies`]).
//!
//! | step | modules |
//! |---|---|
//! | find the topics, and make their copies | `pairs`, `roles`, `preparation` |
//! | prove that a copy is a prefix of its source, after each start, error and election | `history` |
//! | copy batches, with one task for each broker of the source | `lane`, `batches`, `plain_target` |
//! | copy the offsets of groups, after the records that their programs wrote | `groups` |
//! | follow what the source removes | `created_acls`, `orphans` |
//! | run all that, and report it | `running`, `progress`, `ledger` |
//! | compare the clusters, and end the copying | `status`, `promotion`, `forced_offsets` |
//!
//! A copy is never truncated, and never deleted with its source: it may be the only one left.
//!
//! # The life of a mirrored batch
//!
//! 1. The mirror compares the copy's last record with the source. It does so again after each error
//!    and election.
//! 2. It fetches committed batches in that leader epoch. `copies::Run` clears their producer ids,
//!    and covers all other offsets with empty batches.
//! 3. The target (`api/copying.rs`) appends them only at the log end offset, and only while the
//!    topic has `mainstem.copy.of`. So the end of the copy is the mirror's position.
//! 4. A promotion stores the end offsets, and removes the setting. The way back begins there.
mod batches;
mod created_acls;
mod forced_offsets;
mod groups;
mod history;
mod lane;
mod ledger;
mod orphans;
mod pairs;
mod plain_target;
mod preparation;
mod progress;
mod promotion;
mod requests;
mod roles;
mod running;
mod schema_ids;
mod status;

pub use promotion::Standby;

use crate::{Area, Comparison, Flow, clusters::cluster_id, topics::Topics};
use connect_api::Result;
use ledger::LedgerTopic;

/// Connections to both clusters of a mirror that keeps offsets.
pub struct OffsetMirror {
    comparison: Comparison,
    standby: Standby,
    /// Tells which topics have come from the target.
    source_ledger: LedgerTopic,
    skipped: Vec<Area>,
    removes_acls: bool,
}

impl std::fmt::Debug for OffsetMirror {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("OffsetMirror")
            .field(&self.comparison)
            .finish()
    }
}

impl OffsetMirror {
    /// Connects to the clusters. The `skipped` areas are neither copied nor compared.
    pub async fn connect(flow: Flow, skipped: Vec<Area>) -> Result<Self> {
        let standby = Standby::connect(&flow).await?;
        let comparison = Box::pin(Comparison::connect(flow)).await?;
        if !comparison.topics.policy.keeps_names {
            let message = "must be IdentityReplicationPolicy with --keep-offsets";
            return Err(connector_support::service::refusal(
                "replication.policy.class",
                message,
            ));
        }

        let source_ledger = LedgerTopic::new(&comparison.topics.source);
        Ok(Self {
            comparison,
            standby,
            source_ledger,
            skipped,
            removes_acls: false,
        })
    }

    /// Chooses whether an ACL that the mirror has created is removed when the source removes it.
    #[must_use]
    pub fn with_acl_removal(self, removes_acls: bool) -> Self {
        Self {
            removes_acls,
            ..self
        }
    }

    fn source_cluster(&self) -> String {
        cluster_id(&self.topics().source).unwrap_or_default()
    }

    fn topics(&self) -> &Topics {
        &self.comparison.topics
    }
}

fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Returns an error with its causes, on one line.
pub(crate) fn one_line(error: &connect_api::Error) -> String {
    error.trace().replace('\n', "; ")
}
