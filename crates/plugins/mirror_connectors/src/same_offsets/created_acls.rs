//! Follows the removal of ACLs that the mirror has created.
//!
//! The ledger lists those, so an ACL that the target had of its own is never removed.
use super::OffsetMirror;
use crate::{
    Area, Finding, Severity, acls,
    comparison::{Repair, Report, Stage, setup::describe},
    topics::all_acls,
};
use client::admin::{AclBinding, AclFilter};
use connect_api::{Error, Result};
use connector_support::kafka::failure;
use copies::ledger::Entry;
use std::collections::BTreeSet;

/// The ACLs that the mirror has created, and that the source no longer has.
#[derive(Default)]
struct RemovedAcls {
    in_target: Vec<AclBinding>,
    /// The ledger's texts of those that the target has removed too.
    gone: Vec<String>,
    /// Whether a topic is promoted. Its clients then need their rights only in the target.
    has_moved_clients: bool,
}

impl OffsetMirror {
    /// Removes the differences that need no person, and remembers the ACLs among them.
    pub(super) async fn repair(&self, findings: Vec<Finding>) -> Result<Vec<Finding>> {
        let mut entries = Vec::new();
        for finding in &findings {
            if let Some(Repair::Acl(acl)) = &finding.repair {
                entries.push(Entry::Acl(self.ledger_text(acl), true));
            }
        }
        self.standby.ledger.write(&entries).await?;
        self.comparison.repair(findings).await
    }

    pub(super) async fn compare_acls(&self, report: &mut Report) -> Result<String> {
        let summary = self.comparison.compare_acls(Stage::Cutover, report).await?;
        for acl in self.removed_acls().await?.in_target {
            let message = format!(
                "keeps a copy of what the source has removed: {}",
                describe(&acl)
            );
            report.add(Severity::Note, &acl.principal, &message);
        }
        Ok(summary)
    }

    /// Fails while the target keeps an ACL that it should lose, so that the health view shows it.
    pub(super) async fn follow_removed_acls(&self) -> Result<()> {
        let left = Box::pin(self.remove_acls()).await?;
        let Some(first) = left.in_target.first() else {
            return Ok(());
        };

        let next_step = match (left.has_moved_clients, self.removes_acls) {
            (true, false) => return Ok(()),
            (true, true) => "--remove-acls has no effect once a topic is promoted",
            (false, _) => "remove it there, or use --remove-acls",
        };
        Err(Error::new(format!(
            "the target keeps an ACL of {} that the source has removed; {next_step}",
            first.principal
        )))
    }

    /// Follows the last removals before a promotion.
    pub(super) async fn remove_acls_if_asked(&self) -> Result<()> {
        if self.removes_acls {
            self.remove_acls().await?;
        }
        Ok(())
    }

    /// Removes the ACLs from the target if the mirror may. Returns those that stay.
    async fn remove_acls(&self) -> Result<RemovedAcls> {
        let mut removed = self.removed_acls().await?;
        if self.removes_acls && !removed.has_moved_clients {
            // An allow must not outlast the deny that limits it.
            removed.in_target.sort_by_key(acls::is_deny);
            for acl in removed.in_target.drain(..) {
                self.delete_acl(&acl)
                    .await
                    .map_err(|error| failure("remove an ACL from the target", error))?;
                removed.gone.push(self.ledger_text(&acl));
            }
        }

        // If somebody creates such an ACL again, it is the target's own.
        let entries: Vec<_> = removed
            .gone
            .drain(..)
            .map(|text| Entry::Acl(text, false))
            .collect();
        self.standby.ledger.write(&entries).await?;
        Ok(removed)
    }

    async fn delete_acl(&self, acl: &AclBinding) -> std::result::Result<(), client::Error> {
        let deleted = self
            .topics()
            .target
            .delete_acls(&[AclFilter::from(acl)])
            .await;
        deleted
            .only()?
            .into_iter()
            .try_for_each(|(_, result)| result)?;
        tracing::info!(
            principal = acl.principal,
            acl = describe(acl),
            "an ACL is removed, as in the source"
        );
        Ok(())
    }

    async fn removed_acls(&self) -> Result<RemovedAcls> {
        if self.skipped.contains(&Area::Acls)
            || !self.comparison.config.boolean("sync.topic.acls.enabled")
        {
            return Ok(RemovedAcls::default());
        }

        // The ledger comes first, so that it has no ACL which is newer than the two lists.
        let topics = self.topics();
        let ledger = self
            .standby
            .ledger
            .read(&topics.target.list_topics().await?)
            .await?;
        let source = all_acls(&topics.source, "read the ACLs of the source").await?;
        let target = all_acls(&topics.target, "read the ACLs of the target").await?;
        let Some((source, mut in_target)) = source.zip(target) else {
            return Ok(RemovedAcls::default());
        };

        let cluster = self.source_cluster();
        let mut texts: BTreeSet<_> = ledger.acls;
        texts.retain(|text| text.split(' ').next() == Some(cluster.as_str()));
        for acl in &source {
            texts.remove(&self.ledger_text(acl));
        }
        in_target.retain(|acl| texts.remove(&self.ledger_text(acl)));

        let mut links = ledger.links.values();
        Ok(RemovedAcls {
            in_target,
            gone: texts.into_iter().collect(),
            has_moved_clients: links
                .any(|link| link.source_cluster() == cluster && link.promoted_at.is_some()),
        })
    }

    /// Names an ACL and its source. The text is stored, so its form must not change.
    fn ledger_text(&self, acl: &AclBinding) -> String {
        let AclBinding {
            pattern,
            principal,
            host,
            operation,
            permission,
        } = acl;
        format!(
            "{} {permission} {operation} {} {} {:?} {principal:?} {host:?}",
            self.source_cluster(),
            pattern.pattern_type,
            pattern.resource_type,
            pattern.name,
        )
    }
}
