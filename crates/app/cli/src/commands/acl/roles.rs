//! The ACLs of a reader, a writer and an owner of a prefix.
use crate::cluster::ClusterArguments;
use clap::{Args, ValueEnum};
use client::admin::{
    AclBinding,
    AclOperation::{All, DescribeConfigs, Read, Write},
    AclResourceType::{Group, Topic, TransactionalId},
    PatternType, ResourcePattern,
};

/// What the names of the platform's own topics, groups and transactional ids begin with.
const RESERVED: [&str; 3] = ["_", "connect-", "schema-registry"];

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Role {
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
        let reader = vec![
            (Read, Topic, ""),
            (DescribeConfigs, Topic, ""),
            (Read, Group, ""),
        ];
        let rights = match self.role {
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
}
