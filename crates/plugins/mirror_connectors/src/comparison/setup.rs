//! Compares the partitions, settings and ACLs of topics.

use super::{Comparison, Repair, Report, Severity, Stage, state};
use crate::{
    acls,
    names::Filter,
    topic_settings::{deferred, value_of},
    topics::{all_acls, list, replication_factor, settings},
};
use base::CollectOrdered;
use client::{
    Topic,
    admin::{AclBinding, AclResourceType, PatternType, Resource, ResourcePattern},
};
use connect_api::Result;
use std::{collections::BTreeSet, sync::Arc};

impl Comparison {
    async fn copied_topics(&self) -> Result<Vec<Arc<Topic>>> {
        let mut topics = list(&self.topics.source, "list the topics of the source").await?;
        topics.retain(|topic| self.topics.is_copied(&topic.name));
        Ok(topics)
    }

    pub(super) async fn name_state(&self, report: &mut Report) -> Result<String> {
        let topics = self.copied_topics().await?;
        let names = topics.iter().map(|topic| &*topic.name).collect();
        report
            .findings
            .extend(state::findings(&self.topics.source, &names).await);
        Ok(String::new())
    }

    pub(super) async fn compare_settings(
        &self,
        stage: Stage,
        report: &mut Report,
    ) -> Result<String> {
        let copies = list(&self.topics.target, "list the topics of the target").await?;
        let copies = copies.iter().map(|copy| (&*copy.name, copy)).collect_map();
        let mut count = 0;
        let mut waiting = BTreeSet::new();
        for topic in self.copied_topics().await? {
            let wanted = settings(&self.topics.source, &topic.name).await?;
            waiting.extend(deferred(&wanted).filter(|_| stage == Stage::Start));
            let Some(copy) = copies
                .get(self.topics.policy.remote_topic(&topic.name).as_str())
                .copied()
            else {
                continue;
            };

            compare_partitions(&topic, copy, report);
            if stage == Stage::Start {
                continue;
            }

            let present = settings(&self.topics.target, &copy.name).await?;
            for (key, value) in self.topics.rules.after_move(&wanted, &present) {
                let Some(present) = value_of(&present, &key) else {
                    report.add(
                        Severity::Note,
                        &topic.name,
                        &format!("has {key}={value}, which the target does not know"),
                    );
                    continue;
                };

                let message = format!("needs {key}={value} in place of {present}");
                report
                    .add(Severity::Unfinished, &topic.name, &message)
                    .repair = Some(Repair::Setting(
                    Resource::Topic(copy.name.to_string()),
                    (key, Some(value)),
                ));
            }
            count += 1;
        }

        for key in waiting {
            report.add(
                Severity::Unfinished,
                "",
                &format!("{key} is not copied before `mainstem mirror finish`"),
            );
        }
        Ok(format!("topics that have their settings: {count}"))
    }

    pub(crate) async fn compare_acls(&self, stage: Stage, report: &mut Report) -> Result<String> {
        if !self.config.boolean("sync.topic.acls.enabled") {
            return Ok("not compared, because sync.topic.acls.enabled is false".to_owned());
        }
        let source = all_acls(&self.topics.source, "read the ACLs of the source").await?;
        let target = all_acls(&self.topics.target, "read the ACLs of the target").await?;
        let (source, target) = match (source, target) {
            (Some(source), Some(target)) => (source, target.into_iter().collect_set()),
            (None, None) => return Ok("neither cluster has an authorizer".to_owned()),
            (source, _) => {
                let (severity, side) = if source.is_some() {
                    (Severity::Conflict, "source")
                } else {
                    (Severity::Note, "target")
                };
                report.add(severity, "", &format!("only the {side} has an authorizer"));
                return Ok("the source has no ACLs".to_owned());
            }
        };

        let topics = self.copied_topics().await?;
        let groups = Filter::groups(&self.checkpoints)?;
        let is_moved = |pattern: &ResourcePattern| match pattern.resource_type {
            AclResourceType::Topic => {
                self.topics.is_copied(&pattern.name)
                    || topics.iter().any(|it| acls::covers(pattern, &it.name))
            }
            AclResourceType::Group => {
                pattern.pattern_type == PatternType::Prefixed
                    || pattern.name == "*"
                    || groups.allows(&pattern.name)
            }
            _ => true,
        };

        let names: Vec<&str> = topics.iter().map(|topic| &*topic.name).collect();
        let copies = self.topics.acls_while_copying(&source, &names);

        // Clients of topics with other names need ACLs of their own.
        let needed = if self.topics.policy.keeps_names {
            acls::after_move(&source, &is_moved)
        } else {
            copies.clone()
        };
        let missing = needed.difference(&target);

        if stage == Stage::Cutover {
            for acl in missing {
                report
                    .add(
                        Severity::Unfinished,
                        &acl.principal,
                        &format!("needs {}", describe(acl)),
                    )
                    .repair = Some(Repair::Acl(acl.clone()));
            }
        } else if let count @ 1.. = missing.filter(|acl| !copies.contains(acl)).count() {
            report.add(
                Severity::Unfinished,
                "",
                &format!("{count} ACLs are not copied before `mainstem mirror finish`"),
            );
        }

        for acl in target
            .difference(&needed)
            .filter(|acl| is_moved(&acl.pattern) && !copies.contains(acl))
        {
            let locks_out =
                !source.contains(acl) && needed.iter().any(|allow| acls::overrides(acl, allow));
            let severity = if locks_out {
                Severity::Conflict
            } else {
                Severity::Note
            };
            report.add(
                severity,
                &acl.principal,
                &format!("has only in the target: {}", describe(acl)),
            );
        }

        Ok(format!(
            "ACLs of the source that the target has: {}",
            needed.len()
        ))
    }
}

pub(crate) fn compare_partitions(topic: &Topic, copy: &Topic, report: &mut Report) {
    let wanted = topic.partitions.len();
    let present = copy.partitions.len();
    if present > wanted {
        let message = format!(
            "has {wanted} partitions, and {present} in the target, where new records would not \
             follow their keys"
        );
        report.add(Severity::Conflict, &topic.name, &message);
    }

    let wanted = replication_factor(topic);
    let present = replication_factor(copy);
    if present < wanted {
        report.add(
            Severity::Note,
            &topic.name,
            &format!("has {wanted} replicas, and {present} in the target"),
        );
    }
}

pub(crate) fn describe(acl: &AclBinding) -> String {
    let AclBinding {
        pattern:
            ResourcePattern {
                resource_type,
                name,
                pattern_type,
            },
        host,
        operation,
        permission,
        ..
    } = acl;
    format!(
        "{permission} {operation} on the {pattern_type} {resource_type} {name} from the host \
         {host}"
    )
}
