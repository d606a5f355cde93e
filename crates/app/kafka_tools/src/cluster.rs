//! `kafka-cluster`: the cluster's id and endpoints, and the removal of nodes that are gone.
use super::{
    Outcome, Stop, broker_api_versions, client, errors,
    options::{Arguments, Opt, flag, value},
    subcommands::{Command, Program},
};
use ::client::{
    Admin, Error,
    admin::{ClusterNode, DescribeClusterOptions},
};
use base::{ColdSort, NodeId};
use std::io::{self, Write};
use terminal::ForPeople;

const CONNECTION: &[Opt] = &[
    value(
        "bootstrap-server",
        "BOOTSTRAP_SERVER",
        "Comma-separated bootstrap servers, as HOST:PORT.",
    )
    .short("b"),
    value(
        "bootstrap-controller",
        "BOOTSTRAP_CONTROLLER",
        "Comma-separated bootstrap controllers.",
    )
    .short("C"),
    value("config", "CONFIG", "The old name of --command-config."),
    value(
        "command-config",
        "COMMAND_CONFIG",
        "A file of properties for the client.",
    )
    .short("c"),
];
const ID: &[Opt] = &[value("id", "ID", "The node's id.").required().short("i")];

pub(super) static PROGRAM: Program = Program {
    name: "kafka-cluster",
    help_code: 1,
    about: "The Kafka cluster tool.",
    options: &[],
    commands: &[
        Command {
            name: "cluster-id",
            about: "Show the cluster's id.",
            options: &[CONNECTION],
        },
        Command {
            name: "unregister",
            about: "Unregister a broker that was removed.",
            options: &[CONNECTION, ID],
        },
        Command {
            name: "unregister-controller",
            about: "Unregister a controller that was removed.",
            options: &[CONNECTION, ID],
        },
        Command {
            name: "list-endpoints",
            about: "List the endpoints of the nodes.",
            options: &[
                CONNECTION,
                &[flag("include-fenced-brokers", "Include fenced brokers.")],
            ],
        },
        Command {
            name: "api-versions",
            about: "Show which versions of which APIs nodes offer.",
            options: &[CONNECTION],
        },
    ],
    exclusive: &[(true, &["bootstrap-server", "bootstrap-controller"])],
};

pub(super) fn run(words: &[String]) -> Outcome {
    let (command, mut args) = PROGRAM
        .parse(words)
        .map_err(|refusal| refusal.stop(&PROGRAM))?;
    if args.count(&["config", "command-config"]) > 1 {
        return Err(Stop::failed(
            "--config and --command-config cannot be specified together.",
        ));
    }

    for (name, _) in &mut args.found {
        if *name == "config" {
            tell!(
                "Option --config has been deprecated and will be removed in a future version. \
                 Use --command-config instead."
            );
            *name = "command-config";
        }
    }

    if args.has("include-fenced-brokers") && args.has("bootstrap-controller") {
        return Err(Stop::failed(
            "The option --include-fenced-brokers is only supported with --bootstrap-server option",
        ));
    }

    super::block_on(async {
        let admin = client::admin(&args).await?;
        match command {
            "cluster-id" => {
                let cluster = admin
                    .describe_cluster(DescribeClusterOptions::default())
                    .await?;
                let line = match cluster.cluster_id {
                    Some(id) => format!("Cluster ID: {id}"),
                    None => {
                        "No cluster ID found. The Kafka version is probably too old.".to_owned()
                    }
                };
                Ok(writeln!(ForPeople::stdout(), "{line}")?)
            }
            "unregister" => {
                let id = NodeId(args.number("id")?.unwrap_or_default());
                unregistered(
                    &format!("Broker {id}"),
                    "broker",
                    admin.unregister_broker(id).await,
                )
            }
            "unregister-controller" => {
                let id = NodeId(args.number("id")?.unwrap_or_default());
                unregistered(
                    &format!("Controller {id}"),
                    "controller",
                    admin.unregister_controller(id).await,
                )
            }
            "api-versions" => broker_api_versions::show(&admin).await,
            _ => list_endpoints(&args, &admin).await,
        }
    })
}

fn unregistered(node: &str, kind: &str, answer: Result<(), Error>) -> Outcome {
    let line = match answer {
        Ok(()) => format!("{node} is no longer registered."),
        Err(Error::UnsupportedApi { .. } | Error::UnsupportedVersion { .. }) => {
            format!("The target cluster does not support the {kind} unregistration API.")
        }
        Err(error) => return Err(error.into()),
    };
    Ok(writeln!(ForPeople::stdout(), "{line}")?)
}

async fn list_endpoints(args: &Arguments, admin: &Admin) -> Outcome {
    let is_controllers = args.has("bootstrap-controller");
    let fenced_brokers = args.has("include-fenced-brokers");
    let options = DescribeClusterOptions {
        fenced_brokers,
        ..DescribeClusterOptions::default()
    };
    let mut nodes = match admin.describe_cluster(options).await {
        Ok(cluster) => cluster.brokers,
        Err(error @ (Error::UnsupportedApi { .. } | Error::UnsupportedVersion { .. })) => {
            return Ok(writeln!(
                ForPeople::stdout(),
                "{}",
                errors::message(&error)
            )?);
        }
        Err(error) => return Err(error.into()),
    };
    nodes.cold_sort_by_key(|node| node.id);
    Ok(print(&mut ForPeople::stdout(), &nodes, is_controllers)?)
}

fn print(out: &mut impl Write, nodes: &[ClusterNode], is_controllers: bool) -> io::Result<()> {
    let host_width = nodes
        .iter()
        .map(|node| node.address.host.len())
        .max()
        .unwrap_or(100);
    let rack_width = nodes
        .iter()
        .filter_map(|node| Some(node.rack.as_ref()?.len()))
        .max()
        .unwrap_or(10);
    let mut row = |id: &str, host: &str, port: &str, rack: &str, state: &str, endpoint: &str| {
        write!(
            out,
            "{id:10} {host:host_width$} {port:10} {rack:rack_width$} "
        )?;
        if !is_controllers {
            write!(out, "{state:10} ")?;
        }
        writeln!(out, "{endpoint:15}")
    };
    row("ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE")?;

    for node in nodes {
        let state = if node.fenced { "fenced" } else { "unfenced" };
        let endpoint = if is_controllers {
            "controller"
        } else {
            "broker"
        };
        let id = node.id.to_string();
        let port = node.address.port.to_string();
        row(
            &id,
            &node.address.host,
            &port,
            node.rack.as_deref().unwrap_or("null"),
            state,
            endpoint,
        )?;
    }
    Ok(())
}
