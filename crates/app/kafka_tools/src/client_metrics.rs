//! `kafka-client-metrics`: the subscriptions that make clients push their metrics (KIP-714).
use super::{
    Outcome, Stop, client, errors,
    options::{Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Options, flag, value},
    render::join,
};
use ::client::{
    Admin,
    admin::{ConfigChange, ConfigEntry, DescribeConfigsOptions, Resource, ResourceType},
};
use std::io::Write;
use terminal::ForPeople;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to manipulate and describe client metrics configurations.",
    options: &[&[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        flag("alter", "Create or change a subscription."),
        flag("delete", "Delete a subscription."),
        flag(
            "describe",
            "Show the settings of one subscription, or of all.",
        ),
        flag("list", "List the subscriptions."),
        value("name", "String: name", "The name of the subscription."),
        flag("generate-name", "Give the new subscription a random name."),
        value(
            "interval",
            "String: push interval",
            "Milliseconds between two pushes. Empty: the default.",
        ),
        value(
            "match",
            "String: k1=v1,k2=v2",
            "Patterns that select the clients, such as client_id=shop-.*.",
        ),
        value(
            "metrics",
            "String: m1,m2",
            "Prefixes of the metrics' names, or '*' for all.",
        ),
    ]],
};

pub(super) fn run(words: &[String]) -> Outcome {
    let args = OPTIONS.parse(words)?;
    check(&args)?;
    super::block_on(async {
        let admin = client::admin(&args).await?;
        let out = &mut ForPeople::stdout();
        match act(out, &args, &admin).await {
            Err(Stop::Failed(message)) => {
                writeln!(
                    out,
                    "Error while executing client metrics command : {message}"
                )?;
                Err(Stop::Failed(message))
            }
            outcome => outcome,
        }
    })
}

fn check(args: &Arguments) -> Outcome {
    if args.count(&["alter", "delete", "describe", "list"]) != 1 {
        return Err(args.usage_error(
            "Command must include exactly one action: --alter, --delete, --describe or --list.",
        ));
    }

    if !args.has("bootstrap-server") {
        return Err(Stop::failed("--bootstrap-server must be specified."));
    }
    for action in ["delete", "describe", "list"] {
        args.forbid(action, &["generate-name", "interval", "match", "metrics"])?;
    }

    args.forbid("list", &["name"])?;
    if args.has("alter") && args.count(&["name", "generate-name"]) != 1 {
        return Err(Stop::failed(
            "One of --name or --generate-name must be specified with --alter.",
        ));
    }

    if args
        .get("interval")?
        .is_some_and(|text| !text.is_empty() && text.parse::<i32>().is_err())
    {
        return Err(Stop::failed(
            "Invalid interval value. Enter an integer, or leave empty to reset.",
        ));
    }

    if args.has("delete") && !args.has("name") {
        return Err(Stop::failed(
            "A client metrics resource name must be specified with --delete.",
        ));
    }
    Ok(())
}

async fn act(out: &mut impl Write, args: &Arguments, admin: &Admin) -> Outcome {
    let name = args.get("name")?;
    if args.has("list") {
        return Ok(writeln!(out, "{}", names(admin).await?.join("\n"))?);
    }
    if args.has("describe") {
        return describe(out, admin, name).await;
    }

    let name = name.map_or_else(
        || ::storage::DirectoryId::random().to_string(),
        str::to_owned,
    );
    let (verb, changes): (_, Vec<_>) = if args.has("delete") {
        (
            "Deleted",
            entries(admin, &name)
                .await?
                .into_iter()
                .map(|entry| ConfigChange::Delete(entry.name))
                .collect(),
        )
    } else {
        let keys = [
            ("interval", "interval.ms"),
            ("match", "match"),
            ("metrics", "metrics"),
        ];
        let change = |(option, key): (&str, &str)| match join(args.all(option), ",") {
            value if value.is_empty() => ConfigChange::Delete(key.to_owned()),
            value => ConfigChange::Set(key.to_owned(), value),
        };
        (
            "Altered",
            keys.into_iter()
                .filter(|(option, _)| args.has(option))
                .map(change)
                .collect(),
        )
    };

    let altered = admin
        .alter_configs(&[(Resource::ClientMetrics(name.clone()), changes)], false)
        .await;
    altered
        .only()
        .map_err(|error| Stop::Failed(errors::message(&error)))?;
    Ok(writeln!(out, "{verb} client metrics config for {name}.")?)
}

async fn describe(out: &mut impl Write, admin: &Admin, wanted: Option<&str>) -> Outcome {
    let mut names = names(admin).await?;
    if let Some(wanted) = wanted {
        names.retain(|name| name == wanted);
        if names.is_empty() {
            writeln!(
                out,
                "The client metric resource {wanted} doesn't exist and doesn't have dynamic \
                 config."
            )?;
        }
    }

    for name in names {
        writeln!(out, "Client metrics configs for {name} are:")?;
        let mut entries = entries(admin, &name).await?;
        java::sort_in_hash_order(&mut entries, |entry| &entry.name);
        for entry in entries {
            writeln!(
                out,
                "  {}={}",
                entry.name,
                entry.value.as_deref().unwrap_or("null")
            )?;
        }
    }
    Ok(())
}

async fn names(admin: &Admin) -> Result<Vec<String>, Stop> {
    let found = admin
        .list_config_resources(&[ResourceType::ClientMetrics])
        .await?;
    Ok(found
        .iter()
        .map(|resource| resource.name().to_owned())
        .collect())
}

async fn entries(admin: &Admin, name: &str) -> Result<Vec<ConfigEntry>, Stop> {
    let resources = [Resource::ClientMetrics(name.to_owned())];
    Ok(admin
        .describe_configs(&resources, &DescribeConfigsOptions::default())
        .await
        .only()?)
}
