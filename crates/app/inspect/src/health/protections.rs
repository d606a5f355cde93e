//! Lists what stops when a cluster of 0.5.0 is upgraded, because protections that were off there are
//! always on now.
//!
//! Such a cluster shows by a setting that only its brokers have. The files of `security init` have
//! turned that on, together with all the others that concern ACLs.
mod connector_settings;

use super::{CheckError, Part, Platform, Problem, Server, server::json_of};
use crate::{
    acls::{Action, Rules},
    doctor::Severity,
    rights::Rights,
};
use client::{
    Admin,
    admin::{AclOperation, AclResourceType, DescribeConfigsOptions, Resource},
};
use serde_json::Value;
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(4);
const OLD_SWITCH: &str = "mainstem.acl.owners.follow.directory";
const RESERVED_PREFIXES: &str = "mainstem.acl.reserved.prefixes";
const QUEUE: &str = "errors.deadletterqueue.topic.name";

/// Returns a note for each ACL and each piece of work that the upgrade would stop. Other clusters
/// have none, and neither has a caller who may not read the brokers' settings.
pub async fn stopped_by_upgrade(platform: &Platform) -> Vec<Problem> {
    let admin = Admin::new(&platform.cluster);
    let old = timeout(TIMEOUT, Box::pin(OldBrokers::find(platform, &admin))).await;
    let Ok(Some(old)) = old else {
        return Vec::new();
    };

    let mut notes = Vec::new();
    if let Err(error) = Box::pin(old.add_notes(platform, &admin, &mut notes)).await {
        let what = format!("more may stop after the upgrade, because a check failed: {error}");
        let next_step = "run `mainstem doctor` again, as an administrator";
        notes.push(note(Part::Brokers, "the upgrade", &what, next_step));
    }
    notes
}

/// Brokers of 0.5.0.
struct OldBrokers {
    has_protections: bool,
    has_reserved_prefixes: bool,
}

impl OldBrokers {
    async fn find(platform: &Platform, admin: &Admin) -> Option<Self> {
        // A request without its right would be a denial in the audit log.
        if Rights::on_cluster(admin)
            .await
            .lack(AclOperation::DescribeConfigs)
        {
            return None;
        }

        let broker = *platform.cluster.metadata().brokers.keys().next()?;
        let options = DescribeConfigsOptions {
            names: Some([OLD_SWITCH, RESERVED_PREFIXES].map(str::to_owned).to_vec()),
            ..DescribeConfigsOptions::default()
        };
        let entries = admin
            .describe_configs(&[Resource::Broker(broker.0.to_string())], &options)
            .await
            .only()
            .ok()?;
        let value = |name: &str| {
            let entry = entries.iter().find(|entry| entry.name == name)?;
            entry.value.as_deref()
        };

        Some(Self {
            has_protections: value(OLD_SWITCH)? != "false",
            has_reserved_prefixes: value(RESERVED_PREFIXES).is_some_and(|it| !it.is_empty()),
        })
    }

    async fn add_notes(
        &self,
        platform: &Platform,
        admin: &Admin,
        notes: &mut Vec<Problem>,
    ) -> Result<(), CheckError> {
        let mut workers = Vec::new();
        for server in &platform.servers {
            if server.part == Part::Connectors {
                let listing = json_of(&server.get("/connectors?expand=info&expand=status").await?)?;
                for (name, connector) in listing.as_object().into_iter().flatten() {
                    notes.extend(connector_settings::notes(name, connector));
                }
                workers.push((server.subject(), listing));
            }
        }
        if self.has_protections {
            return Ok(());
        }

        let rules = Box::pin(Rules::fetch(admin)).await?;
        let Some(upgraded) = rules.with_default_reserved_prefixes() else {
            return Ok(());
        };

        if !self.has_reserved_prefixes {
            let topics = platform.cluster.all_topics().await?;
            let topics: Vec<&str> = topics.iter().map(|topic| &*topic.name).collect();
            notes.extend(closed_topics(&rules, &upgraded, &topics));
        }

        for (worker, listing) in &workers {
            for (name, connector) in listing.as_object().into_iter().flatten() {
                notes.extend(stopped_connector(&rules, name, connector));
            }
            notes.extend(rights_of_worker(worker, listing));
        }

        for server in &platform.servers {
            if server.part == Part::Queries && !platform.is_dormant(server).await? {
                notes.extend(Box::pin(work_of_sql(server)).await?);
            }
        }
        Ok(())
    }
}

fn note(part: Part, subject: &str, what: &str, next_step: &str) -> Problem {
    Problem::new(part, Severity::Note, subject, what, next_step)
}

fn may(rules: &Rules, principal: &str, operation: AclOperation, topic: &str) -> bool {
    let action = Action {
        principal,
        address: None,
        operation,
        resource_type: AclResourceType::Topic,
        name: topic,
    };
    rules.explain(action).is_some_and(|it| it.is_allowed)
}

/// Finds those who use the platform's topics through a wide ACL.
fn closed_topics(rules: &Rules, upgraded: &Rules, topics: &[&str]) -> Vec<Problem> {
    let mut notes = Vec::new();
    for principal in rules.principals() {
        let loses = |topic: &str| {
            [AclOperation::Read, AclOperation::Write]
                .into_iter()
                .any(|operation| {
                    may(rules, &principal, operation, topic)
                        && !may(upgraded, &principal, operation, topic)
                })
        };
        let prefixes: BTreeSet<&str> = topics
            .iter()
            .filter_map(|topic| upgraded.reserved_prefix(topic).filter(|_| loses(topic)))
            .collect();
        let patterns: Vec<String> = prefixes
            .into_iter()
            .map(|prefix| format!("--topic '{prefix}*'"))
            .collect();

        if !patterns.is_empty() {
            let what = "after the upgrade, its wide ACLs no longer open the platform's own topics";
            let next_step = format!(
                "if it is the user of a server, run `mainstem acl allow {principal} all {}`",
                patterns.join(" ")
            );
            notes.push(note(Part::Brokers, &principal, what, &next_step));
        }
    }
    notes
}

/// Judges the topics that a connector's settings name.
fn stopped_connector(rules: &Rules, name: &str, connector: &Value) -> Option<Problem> {
    let setting = |key: &str| {
        let value = connector["info"]["config"][key].as_str();
        value.unwrap_or_default().trim()
    };
    let (operation, keys) = if connector["info"]["type"] == "source" {
        (AclOperation::Write, &["topic", "kafka.topic"][..])
    } else {
        (AclOperation::Read, &["topics"][..])
    };
    let topics: Vec<&str> = keys
        .iter()
        .flat_map(|key| setting(key).split(','))
        .map(str::trim)
        .filter(|topic| !topic.is_empty())
        .collect();
    let subject = format!("connector {name}");

    if let Some(owner) = connector["status"]["owner"].as_str()
        && let Some(topic) = topics.iter().find(|it| !may(rules, owner, operation, it))
    {
        let what = format!("it stops after the upgrade unless its owner {owner} may use `{topic}`");
        let next_step = "allow the owner that topic, or hand the connector over";
        return Some(note(Part::Connectors, &subject, &what, next_step));
    }

    let queue = setting(QUEUE);
    if queue.is_empty() {
        return None;
    }
    let reader = rules.principals().into_iter().find(|principal| {
        let may_read = |topic: &str| may(rules, principal, AclOperation::Read, topic);
        may_read(queue) && !topics.iter().all(|topic| may_read(topic))
    })?;

    let what = format!(
        "it stops after the upgrade, because {reader} may read its dead letter queue `{queue}`, but \
         not its topics"
    );
    let next_step = "deny that reader the queue, or choose another queue";
    Some(note(Part::Connectors, &subject, &what, next_step))
}

/// A worker does not show its user, so this names what to check if a connector has a queue.
fn rights_of_worker(worker: &str, listing: &Value) -> Option<Problem> {
    let has_queue = |connector: &Value| {
        let queue = connector["info"]["config"][QUEUE].as_str();
        queue.is_some_and(|it| !it.trim().is_empty())
    };
    let what = "after the upgrade, its connectors with a dead letter queue stop unless its user may \
        read the ACLs";
    let next_step = "allow that user `describe` and `describe-configs` on the cluster";

    let is_concerned = listing.as_object()?.values().any(has_queue);
    is_concerned.then(|| note(Part::Connectors, worker, what, next_step))
}

/// A server of 0.5.0 shows neither the topics behind a grant nor the queue of a query, so this names
/// what to check.
async fn work_of_sql(server: &Server) -> Result<Vec<Problem>, CheckError> {
    let listing = json_of(&server.get("/grants").await?)?;
    let grants = listing["grants"].as_array().into_iter().flatten();
    let granted: BTreeSet<(&str, &str)> = grants
        .filter_map(|grant| grant["object"].as_str().zip(grant["owner"].as_str()))
        .filter(|(object, _)| !object.starts_with("SCHEMA "))
        .collect();

    let mut notes = Vec::new();
    for (object, owner) in granted {
        let what = format!(
            "after the upgrade, its grants count only if {owner} has Read and Alter on the topics \
             that it reads"
        );
        let next_step = "check that with `mainstem acl check`, or give it another owner";
        notes.push(note(Part::Queries, object, &what, next_step));
    }

    if !server.queries().await?.is_empty() {
        let what = "after the upgrade, a query stops if its dead letter queue has a reader who may \
             not read its sources, or if the server's user may not describe the cluster";
        let next_step = "if queries have such queues, compare the readers with `mainstem acl who`";
        notes.push(note(Part::Queries, &server.subject(), what, next_step));
    }
    Ok(notes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::admin::{AclBinding, AclPermission, PatternType, ResourcePattern};
    use security::acl::Authorizer;
    use serde_json::json;

    /// Each pair is a user and a topic that it may read.
    fn rules(readers: &[(&str, &str)]) -> Rules {
        let bindings: Vec<_> = readers
            .iter()
            .map(|(user, topic)| AclBinding {
                pattern: ResourcePattern {
                    resource_type: AclResourceType::Topic,
                    name: (*topic).to_owned(),
                    pattern_type: PatternType::Literal,
                },
                principal: format!("User:{user}"),
                host: "*".to_owned(),
                operation: AclOperation::Read,
                permission: AclPermission::Allow,
            })
            .collect();
        Rules::new(&bindings, Authorizer::new("User:admin", false).unwrap())
    }

    #[test]
    fn a_wide_acl_on_a_topic_of_the_platform_is_listed() {
        let rules = rules(&[("eve", "*"), ("registry", "_schemas")]);
        let upgraded = rules.with_default_reserved_prefixes().unwrap();
        let topics = ["orders", "_schemas", "docker-connect-configs"];
        let notes = closed_topics(&rules, &upgraded, &topics);

        assert_eq!(notes.len(), 1);
        assert_eq!(notes[0].finding.subject, "User:eve");
        let patterns = "--topic '_schemas*' --topic 'docker-connect*'";
        assert!(notes[0].finding.next_step.contains(patterns));
    }

    #[test]
    fn a_connector_is_listed_for_its_owner_or_for_its_queue() {
        let rules = rules(&[("ada", "wages"), ("ada", "own"), ("eve", "dead")]);
        for (owner, queue, expected) in [
            ("User:ada", "own", None),
            ("User:ada", "dead", Some("User:eve may read")),
            ("User:bob", "", Some("its owner User:bob")),
        ] {
            let config = json!({ "topics": "wages", "errors.deadletterqueue.topic.name": queue });
            let connector = json!({
                "info": { "type": "sink", "config": config },
                "status": { "owner": owner },
            });
            let what = stopped_connector(&rules, "copy", &connector).map(|it| it.finding.what);

            match expected {
                Some(part) => assert!(what.unwrap().contains(part), "{owner} {queue}"),
                None => assert_eq!(what, None),
            }
        }
    }
}
