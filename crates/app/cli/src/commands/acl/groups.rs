//! The members of groups that the cluster keeps.
use crate::{
    cluster::ClusterArguments,
    failure::Failure,
    output::{self, Column, OutputArguments, Row},
};
use base::ColdSort;
use clap::Args;
use client::{
    Admin,
    admin::{AclBinding, AclFilter, AclOperation, AclResourceType, PatternType, ResourcePattern},
};
use inspect::acls::{NO_LOGIN_GROUPS, has_groups, has_login_groups, is_membership};
use security::acl::{GROUP_PREFIX, Identity};
use serde::Serialize;

#[derive(Debug, Args)]
pub(crate) struct Change {
    /// The group, with or without `Group:`.
    #[arg(value_parser = principal)]
    group: String,
    /// Names of users, or principals such as `User:CN=shop`.
    #[arg(required = true, value_name = "USER", value_parser = member)]
    users: Vec<String>,
    #[command(flatten)]
    pub(super) cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only the members of this group.
    #[arg(value_parser = principal)]
    group: Option<String>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

/// Reads a group, with or without its type.
pub(super) fn principal(text: &str) -> Result<String, String> {
    let name = text.strip_prefix(GROUP_PREFIX).unwrap_or(text);
    match matches!(name, "" | "*") || (name == text && text.contains(':')) {
        true => Err("expected a group, such as `Group:shop`".to_owned()),
        false => Ok(format!("{GROUP_PREFIX}{name}")),
    }
}

fn member(text: &str) -> Result<String, String> {
    let user =
        Some(super::principal(text)?).filter(|user| user.starts_with("User:") && user != "User:*");
    user.ok_or_else(|| "expected one user; groups do not nest".to_owned())
}

impl Change {
    pub(super) fn acls(&self) -> Vec<AclBinding> {
        let group = ResourcePattern {
            resource_type: AclResourceType::User,
            name: self.group.clone(),
            pattern_type: PatternType::Literal,
        };
        self.users
            .iter()
            .map(|user| super::allowing(user, AclOperation::Read, group.clone()))
            .collect()
    }
}

/// Brokers store an ACL for any principal, also for one that no client can have.
pub(super) async fn warn_if_unmatched(admin: &Admin, acl: &AclBinding) {
    let principal = if is_membership(acl) {
        &acl.pattern.name
    } else {
        &acl.principal
    };
    if let Ok(Some(user)) = inspect::acls::directory_user(admin, &acl.principal).await
        && user.principal != acl.principal
    {
        warn_of_spelling(&acl.principal, &user);
    }
    if principal.starts_with("User:") {
        return;
    }

    // If the brokers cannot be asked, the change fails, too, and says why.
    match has_groups(admin).await {
        Ok(false) => note!(
            "warning: with Kafka's own authorizer, `{principal}` matches nobody; groups need \
             Mainstem's broker"
        ),
        Ok(true) if !principal.starts_with(GROUP_PREFIX) || principal.ends_with('*') => {
            note!(
                "warning: `{principal}` matches nobody; write `User:NAME`, `User:*` or \
                 `Group:NAME`"
            );
        }
        Ok(true) if !is_membership(acl) => {
            let is_empty = memberships(admin)
                .await
                .is_ok_and(|all| all.iter().all(|it| it.pattern.name != *principal));
            if is_empty && lacks_login_groups(admin).await {
                note!(
                    "warning: `{principal}` has no members until `mainstem acl join` adds some, \
                     because {NO_LOGIN_GROUPS}"
                );
            }
        }
        _ => {}
    }
}

/// Returns the user whom the directory has under exactly this name.
pub(super) async fn directory_user(admin: &Admin, principal: &str) -> Option<Identity> {
    match inspect::acls::directory_user(admin, principal).await {
        Ok(Some(user)) if user.principal != principal => warn_of_spelling(principal, &user),
        Ok(found) => return found,
        Err(error) => note!("warning: the user's groups in the directory are not known: {error}"),
    }
    None
}

fn warn_of_spelling(typed: &str, user: &Identity) {
    let spelled = &user.principal;
    note!("warning: the directory's user logs in as `{spelled}`, and never as `{typed}`");
}

/// False also if the caller may not read the settings.
pub(super) async fn lacks_login_groups(admin: &Admin) -> bool {
    matches!(has_login_groups(admin).await, Ok(false))
}

pub(super) async fn memberships(admin: &Admin) -> Result<Vec<AclBinding>, Failure> {
    // Brokers before Kafka 3.3 refuse a filter with the resource type `User`.
    let mut acls = admin
        .describe_acls(&AclFilter {
            operation: AclOperation::Read,
            ..AclFilter::any()
        })
        .await?;
    acls.retain(is_membership);
    acls.cold_sort();
    Ok(acls)
}

#[derive(Debug, Serialize)]
struct MemberRow {
    group: String,
    user: String,
}

impl Row for MemberRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("GROUP", |row| row.group.clone()),
        Column::text("USER", |row| row.user.clone()),
    ];

    fn name(&self) -> String {
        self.user.clone()
    }
}

pub(super) async fn list(arguments: List) -> Result<(), Failure> {
    let acls = memberships(&Admin::new(&arguments.cluster.connect().await?)).await?;
    let rows = acls.into_iter().map(|acl| MemberRow {
        group: acl.pattern.name,
        user: acl.principal,
    });
    let rows = rows.filter(|row| {
        arguments
            .group
            .as_ref()
            .is_none_or(|group| *group == row.group)
    });
    output::list(arguments.output.format, &rows.collect::<Vec<_>>())
}
