//! `mainstem acl`: grants, lists, removes and explains rights.
mod groups;
mod roles;
mod who;

use crate::{
    cluster::ClusterArguments,
    completion, confirm,
    failure::{Exit, Failure},
    output::{self, Column, Format, OutputArguments, Row},
};
use base::ColdSort;
use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCompleter;
use client::{
    Admin,
    admin::{
        AclBinding, AclFilter, AclOperation, AclPermission, AclResourceType, CLUSTER_NAME,
        PatternType, ResourcePattern,
    },
};
use inspect::acls::{Action, Rules};
use serde::Serialize;
use std::net::IpAddr;
use terminal::counted;

/// Decide who may do what with topics, groups and the cluster.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem acl allow shop write --topic orders
  mainstem acl allow billing read --topic orders --group billing
  mainstem acl check billing write --topic orders
  mainstem acl list")]
pub(crate) enum Command {
    /// Allow a user operations on resources.
    ///
    /// A producer needs `write` on its topics, and on its transactional id if it has one. A
    /// consumer needs `read` on its topics and its group. `read`, `write`, `delete` and `alter`
    /// include `describe`.
    #[command(before_help = "Examples:
  mainstem acl allow shop write --topic orders --transactional-id 'shop-*'
  mainstem acl allow billing read --topic orders --group billing
  mainstem acl allow monitor describe,describe-configs --cluster --topic '*'")]
    Allow(Create),
    /// Deny a user operations, whatever other ACLs allow.
    #[command(before_help = "Examples:
  mainstem acl deny analyst all --topic payments
  mainstem acl deny '*' write --topic '*' --host 10.0.0.7")]
    Deny(Create),
    /// Give a group or a user a role on all names with a prefix.
    ///
    /// A role is a set of ordinary ACLs. Schemas and queries follow the rights on their topics.
    #[command(before_help = "Examples:
  mainstem acl grant Group:shop owner --prefix shop-
  mainstem acl grant Group:analysts reader --prefix shop-")]
    Grant(roles::Arguments),
    /// Delete the ACLs of a role.
    #[command(before_help = "Examples:
  mainstem acl revoke Group:analysts reader --prefix shop-")]
    Revoke(roles::Arguments),
    /// Put users into a group that the cluster keeps.
    #[command(before_help = "Examples:
  mainstem acl join Group:shop alice bob")]
    Join(groups::Change),
    /// Take users out of a group that the cluster keeps.
    #[command(before_help = "Examples:
  mainstem acl leave Group:shop bob")]
    Leave(groups::Change),
    /// List the members that the cluster keeps. Tokens and certificates can name more.
    #[command(before_help = "Examples:
  mainstem acl members
  mainstem acl members Group:shop -o name")]
    Members(groups::List),
    /// List ACLs.
    ///
    /// For a resource, it lists all ACLs that apply to it, also those of prefixes.
    #[command(before_help = "Examples:
  mainstem acl list
  mainstem acl list billing
  mainstem acl list --topic orders -o json")]
    List(List),
    /// Delete ACLs of a user.
    ///
    /// Operations and resources narrow the choice; without them, all ACLs of the user are deleted.
    /// ACLs that deny are deleted only with --deny, because that gives rights.
    #[command(before_help = "Examples:
  mainstem acl delete shop write --topic orders
  mainstem acl delete analyst --deny --topic payments
  mainstem acl delete billing")]
    Delete(Delete),
    /// Explain why a user may or may not do something.
    ///
    /// The exit code is 0 if everything is allowed, and 4 if not.
    #[command(before_help = "Examples:
  mainstem acl check billing read --topic orders --group billing
  mainstem acl check shop write --topic orders --host 10.0.0.7")]
    Check(Check),
    /// List everybody who can read the data of a topic, and why.
    ///
    /// It covers ACLs, groups, the grants of SQL, and the topics to which views, queries and
    /// connectors copy the data. A group's line also stands for the members that only a directory,
    /// a token or a certificate names.
    #[command(before_help = "Examples:
  mainstem acl who pay-wages --sql https://localhost:8088
  mainstem acl who pay-wages --include alice -o json")]
    Who(Box<who::Arguments>),
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Resources")]
struct Resources {
    /// Topic. A name that ends in `*` is a prefix, and `*` is all. Repeatable.
    #[arg(long = "topic", value_name = "NAME", add = ArgValueCompleter::new(completion::topics))]
    topics: Vec<String>,
    /// Group, named in the same way. Repeatable.
    #[arg(long = "group", value_name = "NAME")]
    groups: Vec<String>,
    /// Transactional id, named in the same way. Repeatable.
    #[arg(long = "transactional-id", value_name = "NAME")]
    transactional_ids: Vec<String>,
    /// The cluster.
    #[arg(long = "cluster")]
    has_cluster: bool,
    /// The delegation tokens of this user. Repeatable.
    #[arg(long = "tokens-of", value_name = "USER", value_parser = principal)]
    token_owners: Vec<String>,
}

#[derive(Debug, Args)]
struct Rights {
    /// Name of a user, a principal such as `User:CN=shop` or `Group:shop`, or `*` for everybody.
    #[arg(value_name = "USER", value_parser = principal)]
    principal: String,
    /// Comma-separated operations, such as read, write, create, delete, alter, describe,
    /// describe-configs, alter-configs or all.
    #[arg(required = true, value_delimiter = ',', value_parser = operation)]
    operations: Vec<AclOperation>,
    #[command(flatten)]
    resources: Resources,
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Only for clients with this IP address.
    #[arg(long, value_name = "ADDRESS", default_value = "*", value_parser = host)]
    host: String,
    #[command(flatten)]
    rights: Rights,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only the ACLs of this user, of its groups, and those for everybody.
    #[arg(value_name = "USER", value_parser = principal)]
    principal: Option<String>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    resources: Resources,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Name of a user, a principal, or `*` for the ACLs that are for everybody.
    #[arg(value_name = "USER", value_parser = principal)]
    principal: String,
    /// Comma-separated operations. Default: any.
    #[arg(value_delimiter = ',', value_parser = operation)]
    operations: Vec<AclOperation>,
    /// Only ACLs for this address.
    #[arg(long, value_name = "ADDRESS")]
    host: Option<String>,
    /// Delete ACLs that deny, instead of those that allow.
    #[arg(long)]
    deny: bool,
    /// Do not ask.
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    resources: Resources,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// IP address of the client. Default: only ACLs for all hosts count.
    #[arg(long, value_name = "ADDRESS")]
    host: Option<IpAddr>,
    /// A group that the user's token or certificate names. Repeatable. Those that the cluster or its
    /// directory keeps count anyway.
    #[arg(long, value_name = "GROUP", value_parser = groups::principal)]
    member_of: Vec<String>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    rights: Rights,
    #[command(flatten)]
    cluster: ClusterArguments,
}

/// Reads a principal, or the name of a user.
pub(super) fn principal(text: &str) -> Result<String, String> {
    match text.split_once(':') {
        None if !text.is_empty() => Ok(format!("User:{text}")),
        Some((kind, name)) if kind != "User" && kind.eq_ignore_ascii_case("user") => Err(format!(
            "the type of a principal is case-sensitive; write `User:{name}`"
        )),
        Some((kind, name)) if !kind.is_empty() && !name.is_empty() => Ok(text.to_owned()),
        _ => Err("expected a name, or a principal such as `User:alice`".to_owned()),
    }
}

fn operation(text: &str) -> Result<AclOperation, String> {
    let found = text
        .parse()
        .ok()
        .filter(|found| *found != AclOperation::Any);
    found.ok_or_else(|| format!("expected one of {}", names(&AclOperation::ALL[1..])))
}

/// Brokers compare addresses, so the name of a host would never match.
fn host(text: &str) -> Result<String, String> {
    let address = text.split_once('/').map_or(text, |(address, _)| address);
    match text == "*" || address.parse::<IpAddr>().is_ok() {
        true => Ok(text.to_owned()),
        false => Err("expected an IP address, or `*` for all".to_owned()),
    }
}

/// `describe-configs` of `DESCRIBE_CONFIGS`.
fn plain(word: &str) -> String {
    word.to_ascii_lowercase().replace('_', "-")
}

fn names(operations: &[AclOperation]) -> String {
    operations
        .iter()
        .map(|operation| plain(operation.word()))
        .collect::<Vec<_>>()
        .join(", ")
}

impl Resources {
    fn patterns(&self) -> Vec<ResourcePattern> {
        let cluster = Vec::from_iter(self.has_cluster.then(|| CLUSTER_NAME.to_owned()));
        let mut patterns = Vec::new();
        for (resource_type, names) in [
            (AclResourceType::Topic, &self.topics),
            (AclResourceType::Group, &self.groups),
            (AclResourceType::TransactionalId, &self.transactional_ids),
            (AclResourceType::Cluster, &cluster),
            (AclResourceType::User, &self.token_owners),
        ] {
            patterns.extend(names.iter().map(|name| {
                let prefix = name.strip_suffix('*').filter(|prefix| !prefix.is_empty());
                let pattern_type = if prefix.is_some() {
                    PatternType::Prefixed
                } else {
                    PatternType::Literal
                };
                ResourcePattern {
                    resource_type,
                    name: prefix.unwrap_or(name).to_owned(),
                    pattern_type,
                }
            }));
        }
        patterns
    }
}

impl Rights {
    /// Returns each operation on each resource.
    fn pairs(&self) -> Result<Vec<(ResourcePattern, AclOperation)>, Failure> {
        let mut pairs = Vec::new();
        for pattern in self.resources.patterns() {
            if pattern.resource_type == AclResourceType::Topic
                && pattern.name.len() > 1
                && pattern.name.contains(['*', ','])
            {
                return Err(Failure::new(
                    Exit::Usage,
                    format!("no topic can be named `{}`", pattern.name),
                )
                .next_step("use `*` only at the end, and repeat --topic for several topics"));
            }

            let valid = inspect::acls::operations(pattern.resource_type);
            for operation in &self.operations {
                if !valid.contains(operation) {
                    let resource = resource_of(&pattern);
                    let operation = plain(operation.word());
                    return Err(Failure::new(
                        Exit::Usage,
                        format!("{resource} has no operation `{operation}`"),
                    )
                    .next_step(format!("it has {}", names(&valid))));
                }
                pairs.push((pattern.clone(), *operation));
            }
        }

        if pairs.is_empty() {
            return Err(Failure::new(Exit::Usage, "no resource is named")
                .next_step("add --topic, --group, --transactional-id or --cluster"));
        }
        Ok(pairs)
    }
}

fn resource_of(pattern: &ResourcePattern) -> String {
    let star = if pattern.pattern_type == PatternType::Prefixed {
        "*"
    } else {
        ""
    };
    match pattern.resource_type {
        AclResourceType::Cluster => "the cluster".to_owned(),
        other => format!(
            "{} `{}{star}`",
            plain(other.word()).replace('-', " "),
            pattern.name
        ),
    }
}

fn sentence(acl: &AclBinding) -> String {
    if inspect::acls::is_membership(acl) {
        return format!("{} as a member of {}", acl.principal, acl.pattern.name);
    }
    let permission = plain(acl.permission.word());
    let operation = plain(acl.operation.word());
    let host = if acl.host == "*" {
        String::new()
    } else {
        format!(" from {}", acl.host)
    };
    format!(
        "{permission} {} {operation} on {}{host}",
        acl.principal,
        resource_of(&acl.pattern)
    )
}

#[derive(Debug, Serialize)]
struct AclRow {
    principal: String,
    permission: String,
    operation: String,
    resource_type: String,
    resource_name: String,
    pattern_type: String,
    host: String,
}

impl Row for AclRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("PRINCIPAL", |a| a.principal.clone()),
        Column::text("PERMISSION", |a| a.permission.clone()),
        Column::text("OPERATION", |a| a.operation.clone()),
        Column::text("RESOURCE", |a| a.resource_type.clone()),
        Column::text("NAME", |a| a.resource_name.clone()),
        Column::text("PATTERN", |a| a.pattern_type.clone()),
        Column::text("HOST", |a| a.host.clone()),
    ];

    fn name(&self) -> String {
        self.principal.clone()
    }
}

#[derive(Debug, Serialize)]
struct DecisionRow {
    operation: String,
    resource: String,
    allowed: bool,
    reason: String,
    caveats: Vec<String>,
}

impl Row for DecisionRow {
    const COLUMNS: &'static [Column<Self>] = &[];

    fn name(&self) -> String {
        if self.allowed { "allowed" } else { "denied" }.to_owned()
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Allow(arguments) => create(arguments, AclPermission::Allow).await,
        Command::Deny(arguments) => create(arguments, AclPermission::Deny).await,
        Command::Grant(arguments) => {
            let acls = [arguments.acls(), arguments.shared_acls()].concat();
            add(&arguments.cluster, &acls).await
        }
        Command::Revoke(arguments) => {
            let admin = arguments.cluster.connect_to_change().await?;
            let existing = admin.describe_acls(&AclFilter::any()).await?;
            remove(&admin, &arguments.revoked_acls(&existing)).await
        }
        Command::Join(arguments) => add(&arguments.cluster, &arguments.acls()).await,
        Command::Leave(arguments) => {
            remove(
                &arguments.cluster.connect_to_change().await?,
                &arguments.acls(),
            )
            .await
        }
        Command::Members(arguments) => groups::list(arguments).await,
        Command::List(arguments) => list(arguments).await,
        Command::Delete(arguments) => delete(arguments).await,
        Command::Check(arguments) => check(arguments).await,
        Command::Who(arguments) => Box::pin(who::run(*arguments)).await,
    }
}

async fn create(arguments: Create, permission: AclPermission) -> Result<(), Failure> {
    let Create {
        host,
        rights,
        cluster,
    } = arguments;
    let acl = |(pattern, operation)| AclBinding {
        pattern,
        principal: rights.principal.clone(),
        host: host.clone(),
        operation,
        permission,
    };
    let acls: Vec<_> = rights.pairs()?.into_iter().map(acl).collect();
    add(&cluster, &acls).await
}

fn allowing(principal: &str, operation: AclOperation, pattern: ResourcePattern) -> AclBinding {
    AclBinding {
        pattern,
        principal: principal.to_owned(),
        host: "*".to_owned(),
        operation,
        permission: AclPermission::Allow,
    }
}

async fn add(cluster: &ClusterArguments, acls: &[AclBinding]) -> Result<(), Failure> {
    let admin = cluster.connect_to_change().await?;
    if let Some(first) = acls.first() {
        groups::warn_if_unmatched(&admin, first).await;
    }
    let created = admin.create_acls(acls).await;
    super::results::print_each(created, |acl, result| {
        Ok(result.map(|()| format!("added: {}", sentence(acl)))?)
    })
}

/// Returns the ACLs that apply to one of these resources, or with `is_exact` those that have its
/// very pattern.
async fn find(
    admin: &Admin,
    resources: &Resources,
    is_exact: bool,
) -> Result<Vec<AclBinding>, Failure> {
    let patterns = resources.patterns();
    let mut acls = if patterns.is_empty() {
        admin.describe_acls(&AclFilter::any()).await?
    } else {
        Vec::new()
    };

    for ResourcePattern {
        resource_type,
        name,
        pattern_type,
    } in patterns
    {
        let pattern_type = if is_exact {
            pattern_type
        } else {
            PatternType::Match
        };
        let filter = AclFilter {
            resource_type,
            name: Some(name),
            pattern_type,
            ..AclFilter::any()
        };
        acls.extend(admin.describe_acls(&filter).await?);
    }

    acls.cold_sort_by(|a, b| (&a.principal, a).cmp(&(&b.principal, b)));
    acls.dedup();
    Ok(acls)
}

async fn list(arguments: List) -> Result<(), Failure> {
    let admin = Admin::new(&arguments.cluster.connect().await?);
    let mut acls = find(&admin, &arguments.resources, false).await?;
    if let Some(principal) = &arguments.principal {
        let mut memberships = groups::memberships(&admin).await?;
        memberships.retain(|membership| membership.principal == *principal);
        let is_member = |group: &str| {
            memberships
                .iter()
                .any(|membership| membership.pattern.name == group)
        };
        acls.retain(|acl| {
            acl.principal == *principal || acl.principal == "User:*" || is_member(&acl.principal)
        });
    }

    let rows = acls.into_iter().map(|acl| AclRow {
        principal: acl.principal,
        permission: plain(acl.permission.word()),
        operation: plain(acl.operation.word()),
        resource_type: plain(acl.pattern.resource_type.word()),
        resource_name: acl.pattern.name,
        pattern_type: plain(acl.pattern.pattern_type.word()),
        host: acl.host,
    });
    output::list(arguments.output.format, &rows.collect::<Vec<_>>())
}

async fn delete(arguments: Delete) -> Result<(), Failure> {
    let Delete {
        principal,
        operations,
        host,
        deny,
        yes,
        resources,
        cluster,
    } = arguments;

    let admin = cluster.connect_to_change().await?;
    let permission = if deny {
        AclPermission::Deny
    } else {
        AclPermission::Allow
    };
    let mut acls = find(&admin, &resources, true).await?;
    acls.retain(|acl| {
        (&acl.principal, acl.permission) == (&principal, permission)
            && (operations.is_empty() || operations.contains(&acl.operation))
            && host.as_ref().is_none_or(|host| *host == acl.host)
    });

    if acls.is_empty() {
        return Err(
            Failure::new(Exit::NotFound, format!("{principal} has no such ACL"))
                .next_step("`mainstem acl list` shows the existing ones"),
        );
    }

    let question = format!(
        "delete {} of {principal}?",
        counted(acls.len() as u64, "ACL")
    );
    if acls.len() > 1 && !yes && confirm::is_typed() && !confirm::is_confirmed(&question) {
        return Err(Failure::new(Exit::Other, "nothing was deleted"));
    }
    remove(&admin, &acls).await
}

async fn remove(admin: &Admin, acls: &[AclBinding]) -> Result<(), Failure> {
    let mut has_deleted = false;
    let filters: Vec<_> = acls.iter().map(AclFilter::from).collect();
    for (_, deleted) in admin.delete_acls(&filters).await {
        for (acl, result) in deleted? {
            result?;
            output::say(&format!("deleted: {}", sentence(&acl)))?;
            has_deleted = true;
        }
    }
    let none = || {
        Failure::new(Exit::NotFound, "there is no such ACL")
            .next_step("`mainstem acl list` shows the existing ones")
    };
    has_deleted.then_some(()).ok_or_else(none)
}

async fn check(arguments: Check) -> Result<(), Failure> {
    let Check {
        host: address,
        member_of,
        output,
        rights,
        cluster,
    } = arguments;

    let member_of: Vec<_> = member_of
        .iter()
        .filter_map(|group| group.strip_prefix(security::acl::GROUP_PREFIX))
        .collect();
    let pairs = rights.pairs()?;
    let is_several = |(pattern, operation): &(ResourcePattern, _)| {
        pattern.pattern_type == PatternType::Prefixed
            || pattern.name == "*"
            || *operation == AclOperation::All
    };

    if pairs.iter().any(is_several) {
        return Err(Failure::new(
            Exit::Usage,
            "a request has one operation and one resource, not `all` or `*`",
        )
        .next_step("name them"));
    }

    let admin = Admin::new(&cluster.connect().await?);
    let rules = Rules::fetch(&admin).await?;
    if !member_of.is_empty() && groups::lacks_login_groups(&admin).await {
        note!(
            "warning: no login has the groups of --member-of, because {}",
            inspect::acls::NO_LOGIN_GROUPS
        );
    }

    let listed = groups::directory_user(&admin, &rights.principal).await;
    let member_of = [
        member_of,
        listed
            .as_ref()
            .map(inspect::acls::group_names)
            .unwrap_or_default(),
    ]
    .concat();

    let decide = |(pattern, operation): &(ResourcePattern, AclOperation)| {
        let ResourcePattern {
            resource_type,
            name,
            ..
        } = pattern;
        let principal = &rights.principal;
        let action = Action {
            principal,
            address,
            operation: *operation,
            resource_type: *resource_type,
            name,
        };

        let found = rules.explain_in_groups(action, &member_of)?;
        Some(DecisionRow {
            operation: plain(operation.word()),
            resource: resource_of(pattern),
            allowed: found.is_allowed,
            reason: found.reason,
            caveats: found.caveats,
        })
    };

    let rows: Vec<_> = pairs
        .iter()
        .map(decide)
        .collect::<Option<_>>()
        .expect("the pairs were checked");
    if output.format == Format::Table {
        for row in &rows {
            output::say(&format!(
                "{}: {} on {}, because {}",
                row.name(),
                row.operation,
                row.resource,
                row.reason
            ))?;
            row.caveats
                .iter()
                .try_for_each(|caveat| output::say(&format!("  note: {caveat}")))?;
        }
    } else {
        output::list(output.format, &rows)?;
    }

    if rows.iter().all(|row| row.allowed) {
        Ok(())
    } else {
        Err(Failure::ended(Exit::Authorisation))
    }
}
