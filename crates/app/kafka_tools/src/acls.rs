//! `kafka-acls`: adds, removes and lists ACLs.
use super::{
    Outcome, Stop, client,
    errors::refused,
    options::{
        Arguments, BOOTSTRAP_CONTROLLER, BOOTSTRAP_SERVER, COMMAND_CONFIG, Options, flag, value,
    },
    render::join,
};
use ::client::{
    Admin,
    admin::{
        AclBinding, AclFilter, AclOperation, AclPermission, AclResourceType, CLUSTER_NAME,
        PatternType, ResourcePattern,
    },
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write},
};
use terminal::ForPeople;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to manage acls on kafka.",
    options: &[&[
        BOOTSTRAP_SERVER,
        BOOTSTRAP_CONTROLLER,
        COMMAND_CONFIG,
        flag("add", "Add ACLs."),
        flag("remove", "Remove ACLs."),
        flag("list", "List the ACLs of the given resources, or all."),
        value(
            "topic",
            "String: topic",
            "A topic, or '*' for all; may be repeated.",
        ),
        value(
            "group",
            "String: group",
            "A group, or '*' for all; may be repeated.",
        ),
        flag("cluster", "The cluster."),
        value(
            "transactional-id",
            "String: transactional-id",
            "A transactional id, or '*' for all.",
        ),
        value(
            "delegation-token",
            "String: delegation-token",
            "The id of a token, or '*' for all.",
        ),
        value(
            "user-principal",
            "String: user-principal",
            "A principal whose tokens are the resource.",
        ),
        value(
            "resource-pattern-type",
            "ANY|MATCH|LITERAL|PREFIXED",
            "How names are compared. ANY and MATCH only find ACLs. Default: LITERAL.",
        ),
        value(
            "operation",
            "String",
            "Such as Read, Write or DescribeConfigs; may be repeated. Default: All.",
        ),
        value(
            "allow-principal",
            "String: allow-principal",
            "Who is allowed, as User:NAME; may be repeated.",
        ),
        value(
            "deny-principal",
            "String: deny-principal",
            "Who is denied, as User:NAME; may be repeated.",
        ),
        value(
            "allow-host",
            "String: allow-host",
            "The address that is allowed. Default: '*'.",
        ),
        value(
            "deny-host",
            "String: deny-host",
            "The address that is denied. Default: '*'.",
        ),
        value(
            "principal",
            "String: principal",
            "With --list: only the ACLs of this principal.",
        ),
        flag(
            "producer",
            "Write, Describe and Create on the topic; Write and Describe on a transactional id.",
        ),
        flag(
            "idempotent",
            "With --producer: also IdempotentWrite on the cluster.",
        ),
        flag(
            "consumer",
            "Read and Describe on the topic, and Read on the group.",
        ),
        flag("force", "Remove without asking."),
    ]],
};

/// An option, and the type of the resources that it names.
const RESOURCES: [(&str, AclResourceType); 5] = [
    ("topic", AclResourceType::Topic),
    ("group", AclResourceType::Group),
    ("transactional-id", AclResourceType::TransactionalId),
    ("delegation-token", AclResourceType::DelegationToken),
    ("user-principal", AclResourceType::User),
];

type AclsByResource = BTreeMap<ResourcePattern, BTreeSet<AclBinding>>;

pub(super) fn run(words: &[String]) -> Outcome {
    let args = OPTIONS.parse(words)?;
    check(&args)?;
    let outcome = super::block_on(async {
        if args.has("list") {
            return list(&args).await;
        }
        let acls = acls(&args)?;
        let admin = client::admin(&args).await?;
        if args.has("add") {
            add(&admin, acls).await
        } else {
            remove(&admin, acls, args.has("force")).await
        }
    });

    if let Err(Stop::Failed(message)) = outcome {
        writeln!(
            ForPeople::stdout(),
            "Error while executing ACL command: {message}"
        )?;
        return Err(Stop::Quietly(1));
    }
    outcome
}

fn check(args: &Arguments) -> Outcome {
    let refuse_if = |is_wrong: bool, message: &str| {
        if is_wrong {
            Err(args.usage_error(message))
        } else {
            Ok(())
        }
    };

    let addresses = args.count(&["bootstrap-server", "bootstrap-controller"]);
    refuse_if(
        addresses > 1,
        "Only one of --bootstrap-server or --bootstrap-controller must be specified",
    )?;
    refuse_if(
        addresses == 0,
        "One of --bootstrap-server or --bootstrap-controller must be specified",
    )?;
    refuse_if(
        args.count(&["add", "remove", "list"]) != 1,
        "Command must include exactly one action: --list, --add, --remove. ",
    )?;
    args.forbid(
        "list",
        &[
            "producer",
            "consumer",
            "allow-host",
            "allow-principal",
            "deny-host",
            "deny-principal",
        ],
    )?;

    for role in ["producer", "consumer"] {
        args.forbid(role, &["operation", "deny-principal", "deny-host"])?;
    }
    let [producer, consumer, topic] = ["producer", "consumer", "topic"].map(|name| args.has(name));
    refuse_if(
        args.has("principal") && !args.has("list"),
        "The --principal option is only available if --list is set",
    )?;
    refuse_if(
        producer && !topic,
        "With --producer you must specify a --topic",
    )?;
    refuse_if(
        args.has("idempotent") && !producer,
        "The --idempotent option is only available if --producer is set",
    )?;
    refuse_if(
        consumer
            && (!topic
                || !args.has("group")
                || (!producer && args.count(&["cluster", "transactional-id"]) > 0)),
        "With --consumer you must specify a --topic and a --group and no --cluster or \
         --transactional-id option should be specified.",
    )
}

fn pattern_type(args: &Arguments) -> Result<PatternType, Stop> {
    let text = args.get("resource-pattern-type")?.unwrap_or("literal");
    text.parse()
        .map_err(|error| args.usage_error(format!("--resource-pattern-type: {error}")))
}

fn resources(args: &Arguments) -> Result<BTreeSet<ResourcePattern>, Stop> {
    let pattern_type = pattern_type(args)?;
    let mut resources = BTreeSet::new();
    for (option, resource_type) in RESOURCES {
        let names = args.all(option).map(|name| name.trim().to_owned());
        resources.extend(names.map(|name| ResourcePattern {
            resource_type,
            name,
            pattern_type,
        }));
    }

    if pattern_type == PatternType::Literal && args.count(&["cluster", "idempotent"]) > 0 {
        let resource_type = AclResourceType::Cluster;
        let name = CLUSTER_NAME.to_owned();
        resources.insert(ResourcePattern {
            resource_type,
            name,
            pattern_type,
        });
    }
    Ok(resources)
}

fn principals(args: &Arguments, option: &str) -> Result<BTreeSet<String>, Stop> {
    let principal = |text: &str| match text.trim() {
        text if text.contains(':') => Ok(text.to_owned()),
        text => Err(Stop::Failed(format!(
            "expected a string in format principalType:principalName but got {text}"
        ))),
    };
    args.all(option).map(principal).collect()
}

/// The operations of the roles, or of `--operation`, on one type of resource.
fn operations(args: &Arguments, resource_type: AclResourceType) -> Vec<AclOperation> {
    use {AclOperation::*, AclResourceType as Type};
    if args.count(&["producer", "consumer"]) == 0 {
        let named: Vec<_> = args
            .all("operation")
            .map(|text| text.trim().parse().unwrap_or(Unknown))
            .collect();
        return if named.is_empty() { vec![All] } else { named };
    }

    let roles: [(&str, Type, &[AclOperation]); 5] = [
        ("producer", Type::Topic, &[Write, Describe, Create]),
        ("producer", Type::TransactionalId, &[Write, Describe]),
        ("idempotent", Type::Cluster, &[IdempotentWrite]),
        ("consumer", Type::Topic, &[Read, Describe]),
        ("consumer", Type::Group, &[Read]),
    ];

    let chosen = roles
        .iter()
        .filter(|(role, of, _)| args.has(role) && *of == resource_type);
    chosen
        .flat_map(|(.., operations)| operations.iter().copied())
        .collect()
}

/// The ACLs that the command line names. A resource without any stands for all of its ACLs.
fn acls(args: &Arguments) -> Result<AclsByResource, Stop> {
    let pattern_type = pattern_type(args)?;
    if args.has("add") && matches!(pattern_type, PatternType::Any | PatternType::Match) {
        return Err(args.usage_error(format!(
            "A '--resource-pattern-type' value of '{pattern_type}' is not valid when adding acls."
        )));
    }

    let resources = resources(args)?;
    if resources.is_empty() {
        return Err(args.usage_error(
            "You must provide at least one resource: --topic <topic> or --cluster or --group \
             <group> or --delegation-token <Delegation Token ID>",
        ));
    }

    let mut entries = Vec::new();
    for (permission, of_principals, of_hosts) in [
        (AclPermission::Allow, "allow-principal", "allow-host"),
        (AclPermission::Deny, "deny-principal", "deny-host"),
    ] {
        let hosts = if args.has(of_hosts) {
            args.all(of_hosts).map(str::trim).collect()
        } else {
            vec!["*"]
        };
        for principal in principals(args, of_principals)? {
            entries.extend(
                hosts
                    .iter()
                    .map(|host| (permission, principal.clone(), (*host).to_owned())),
            );
        }
    }

    let mut all = AclsByResource::new();
    for pattern in resources {
        let operations = operations(args, pattern.resource_type);
        if operations.is_empty() {
            continue;
        }

        let acls = all.entry(pattern.clone()).or_default();
        for operation in operations {
            if !entries.is_empty() {
                check_operation(args, pattern.resource_type, operation)?;
            }
            acls.extend(
                entries
                    .iter()
                    .cloned()
                    .map(|(permission, principal, host)| AclBinding {
                        pattern: pattern.clone(),
                        principal,
                        host,
                        operation,
                        permission,
                    }),
            );
        }
    }

    if args.has("add") && entries.is_empty() {
        return Err(args.usage_error(
            "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.",
        ));
    }
    Ok(all)
}

fn check_operation(
    args: &Arguments,
    resource_type: AclResourceType,
    operation: AclOperation,
) -> Outcome {
    let valid = inspect::acls::operations(resource_type);
    if valid.contains(&operation) {
        return Ok(());
    }
    Err(args.usage_error(format!(
        "ResourceType {resource_type} only supports operations [{}]",
        join(valid, ", ")
    )))
}

fn filter_of(pattern: &ResourcePattern) -> AclFilter {
    let ResourcePattern {
        resource_type,
        name,
        pattern_type,
    } = pattern.clone();
    AclFilter {
        resource_type,
        name: Some(name),
        pattern_type,
        ..AclFilter::any()
    }
}

/// One line for each, after a tab.
fn lines<'a>(acls: impl IntoIterator<Item = &'a AclBinding>) -> String {
    join(acls.into_iter().map(|acl| format!("\t{acl}")), "\n")
}

async fn add(admin: &Admin, all: AclsByResource) -> Outcome {
    let out = &mut ForPeople::stdout();
    for (pattern, acls) in all {
        let existing: BTreeSet<_> = admin
            .describe_acls(&filter_of(&pattern))
            .await
            .map_err(|error| refused(&error))?
            .into_iter()
            .collect_set();
        for acl in acls.intersection(&existing) {
            writeln!(out, "Acl (pattern={pattern}, entry={acl}) already exists.")?;
        }

        let new: Vec<_> = acls.difference(&existing).cloned().collect();
        if !new.is_empty() {
            writeln!(
                out,
                "Adding ACLs for resource `{pattern}`: \n {}\n",
                lines(&new)
            )?;
            admin
                .create_acls(&new)
                .await
                .all::<Vec<_>>()
                .map_err(|error| refused(&error))?;
        }
    }
    Ok(())
}

async fn remove(admin: &Admin, all: AclsByResource, is_forced: bool) -> Outcome {
    for (pattern, acls) in all {
        let (question, filters) = if acls.is_empty() {
            (
                format!("delete all ACLs for resource filter `{pattern}`"),
                vec![filter_of(&pattern)],
            )
        } else {
            let question = format!(
                "remove ACLs: \n {} \n from resource filter `{pattern}`",
                lines(&acls)
            );
            (question, acls.iter().map(AclFilter::from).collect())
        };

        if !is_forced && !is_confirmed(&question)? {
            continue;
        }
        for (_, deleted) in admin.delete_acls(&filters).await {
            deleted
                .map_err(|error| refused(&error))?
                .into_iter()
                .try_for_each(|(_, result)| result)
                .map_err(|error| refused(&error))?;
        }
    }
    Ok(())
}

fn is_confirmed(question: &str) -> Result<bool, Stop> {
    writeln!(
        ForPeople::stdout(),
        "Are you sure you want to {question}? (y/n)"
    )?;
    let mut answer = String::new();
    match io::stdin().read_line(&mut answer) {
        Ok(1..) => Ok(answer.trim().eq_ignore_ascii_case("y")),
        _ => Err(Stop::failed(
            "there is no answer on standard input; use --force to remove without asking",
        )),
    }
}

async fn list(args: &Arguments) -> Outcome {
    let resources = resources(args)?;
    let principals = principals(args, "principal")?;
    let admin = client::admin(args).await?;
    let mut filters: Vec<_> = resources.iter().map(filter_of).collect();
    if filters.is_empty() {
        filters.push(AclFilter::any());
    }

    let mut found = AclsByResource::new();
    for filter in &filters {
        for acl in admin
            .describe_acls(filter)
            .await
            .map_err(|error| refused(&error))?
        {
            found.entry(acl.pattern.clone()).or_default().insert(acl);
        }
    }

    let out = &mut ForPeople::stdout();
    if principals.is_empty() {
        print(out, &found, None)?;
    }

    for principal in &principals {
        writeln!(out, "ACLs for principal `{principal}`")?;
        print(out, &found, Some(principal))?;
    }
    Ok(())
}

fn print(out: &mut impl Write, all: &AclsByResource, principal: Option<&str>) -> io::Result<()> {
    for (pattern, acls) in all {
        let lines = lines(
            acls.iter()
                .filter(|acl| principal.is_none_or(|wanted| acl.principal == wanted)),
        );
        if !lines.is_empty() {
            writeln!(out, "Current ACLs for resource `{pattern}`:\n{lines}\n")?;
        }
    }
    Ok(())
}
