//! The ACLs of a viewer, a reader, a writer and an owner of a prefix.
use crate::cluster::ClusterArguments;
use clap::{Args, ValueEnum};
use client::admin::{
    AclBinding,
    AclOperation::{All, Create, DescribeConfigs, Read, Write},
    AclResourceType::{Group, Topic, TransactionalId},
    PatternType, ResourcePattern,
};

/// What the names of the platform's own topics, groups and transactional ids begin with.
const RESERVED: [&str; 3] = ["_", "connect-", "schema-registry"];

/// The default topic for the heartbeats of MongoDB's source.
const MONGODB_HEARTBEATS: &str = "__mongodb_heartbeats";

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Role {
    /// Reads the topics, and cannot join or reset the consumer groups.
    Viewer,
    /// Reads the topics, in consumer groups with the prefix.
    Reader,
    /// Also writes the topics, with or without transactions.
    Writer,
    /// Does everything with the topics, consumer groups, transactional ids and connectors.
    Owner,
}

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// A group such as `Group:shop`, or the name of a user.
    #[arg(value_parser = super::principal)]
    principal: String,
    /// What the principal may do.
    role: Role,
    /// What the names begin with. End it with a separator: `shop` also covers `shopping`.
    #[arg(long, value_parser = prefix)]
    prefix: String,
    #[command(flatten)]
    pub(super) cluster: ClusterArguments,
}

fn prefix(text: &str) -> Result<String, String> {
    let prefix = text.strip_suffix('*').unwrap_or(text);
    if prefix.is_empty()
        || !prefix
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    {
        return Err("expected the beginning of a topic's name, such as `shop-`".to_owned());
    }

    match RESERVED
        .iter()
        .find(|own| own.starts_with(prefix) || prefix.starts_with(**own))
    {
        Some(own) => Err(format!(
            "names that begin with `{own}` belong to the platform; choose another prefix"
        )),
        None => Ok(prefix.to_owned()),
    }
}

impl Arguments {
    pub(super) fn acls(&self) -> Vec<AclBinding> {
        let viewer = vec![(Read, Topic, ""), (DescribeConfigs, Topic, "")];
        let reader = [viewer.clone(), vec![(Read, Group, "")]].concat();
        let rights = match self.role {
            Role::Viewer => viewer,
            Role::Reader => reader,
            Role::Writer => [
                reader,
                vec![(Write, Topic, ""), (Write, TransactionalId, "")],
            ]
            .concat(),
            Role::Owner => {
                vec![
                    (All, Topic, ""),
                    (All, Group, ""),
                    (All, Group, "connect-"),
                    (All, TransactionalId, ""),
                    // These default names have the team's name at their end.
                    (All, Group, "connect-iceberg-"),
                    (All, Topic, "__debezium-heartbeat."),
                ]
            }
        };

        let acls = rights.into_iter().map(|(operation, resource_type, start)| {
            let name = format!("{start}{}", self.prefix);
            super::allowing(
                &self.principal,
                operation,
                ResourcePattern {
                    resource_type,
                    name,
                    pattern_type: PatternType::Prefixed,
                },
            )
        });
        acls.collect()
    }

    /// Returns the ACLs on default names that all teams share. They show no records, and the
    /// offsets of a dead letter queue also need a right on that topic.
    pub(super) fn shared_acls(&self) -> Vec<AclBinding> {
        if !matches!(self.role, Role::Owner) {
            return Vec::new();
        }

        let rights = [
            (Read, Group, inspect::dead_letters::GROUP),
            (Create, Topic, MONGODB_HEARTBEATS),
            (Write, Topic, MONGODB_HEARTBEATS),
        ];
        Vec::from(rights.map(|(operation, resource_type, name)| {
            let pattern = ResourcePattern {
                resource_type,
                name: name.to_owned(),
                pattern_type: PatternType::Literal,
            };
            super::allowing(&self.principal, operation, pattern)
        }))
    }

    /// Returns the ACLs to revoke. The shared ones stay while the principal owns another prefix.
    pub(super) fn revoked_acls(&self, existing: &[AclBinding]) -> Vec<AclBinding> {
        let mut revoked = self.acls();
        let owns_more = existing.iter().any(|acl| {
            acl.principal == self.principal
                && acl.pattern.name.starts_with("connect-iceberg-")
                && !revoked.contains(acl)
        });
        if !owns_more {
            revoked.extend(self.shared_acls());
        }
        revoked
    }
}
