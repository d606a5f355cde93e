//! `mainstem mirror`: copies a cluster with its offsets, or runs MirrorMaker's connectors without
//! a Connect cluster.
mod same_offsets;
mod status;

use super::roles;
use crate::{
    failure::{Exit, Failure},
    output::OutputArguments,
    runtime::{block_on, current_thread},
};
use clap::{Args, Subcommand};
use config::Properties;
use node::mirror::Settings;
use same_offsets::OffsetArguments;
use std::path::PathBuf;

/// What `--from` and `--to` stand for: a move, in which topics keep their names and nothing is
/// written to the source.
const MOVE: [(&str, &str); 17] = [
    ("mainstem.move", "true"),
    ("clusters", "old,new"),
    ("old->new.enabled", "true"),
    (
        "replication.policy.class",
        "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
    ),
    ("offset-syncs.topic.location", "target"),
    ("exactly.once.source.support", "enabled"),
    ("sync.group.offsets.enabled", "true"),
    ("sync.group.offsets.interval.seconds", "2"),
    ("emit.checkpoints.interval.seconds", "2"),
    ("emit.heartbeats.enabled", "false"),
    // Whatever record the old cluster has taken must fit.
    ("producer.max.request.size", "33554432"),
    ("refresh.topics.interval.seconds", "10"),
    ("sync.topic.configs.interval.seconds", "60"),
    ("sync.topic.acls.interval.seconds", "60"),
    ("offset.storage.replication.factor", "-1"),
    ("config.storage.replication.factor", "-1"),
    ("status.storage.replication.factor", "-1"),
];
/// What a move leaves out, unless the setting is given under its name or its earlier name.
const EXCLUDED: [(&str, &str); 2] = [("topics", "__.*"), ("groups", "console-consumer-.*, __.*")];

/// Copy topics and the offsets of groups from another cluster.
///
/// With --from and --to, topics keep their names, each record is copied exactly once, and groups go
/// on in the new cluster where they stopped in the old one. With --keep-offsets, each record also
/// keeps its offset. With only a file, it is Kafka's MirrorMaker 2. It runs until it is stopped.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    before_help = "Examples:
  mainstem mirror --from old:9092 --to new:9092 --keep-offsets
  mainstem mirror --from old:9092 --to new:9092 --topics orders,payments
  mainstem mirror status --from old:9092 --to new:9092
  mainstem mirror mm2.properties"
)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    flows: FlowArguments,
    /// Do not start if the comparison of the clusters finds a conflict, such as records in a topic
    /// of the target.
    #[arg(long)]
    strict: bool,
    /// Go on after the gap that has stopped the mirror before.
    #[arg(long)]
    accept_loss: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Say whether it is safe to cut over, by records, offsets of groups, settings and ACLs.
    ///
    /// Give it the arguments of the mirror, which need not run. The exit code is 0 only if it is
    /// safe.
    #[command(before_help = "Examples:
  mainstem mirror status --from old:9092 --to new:9092
  mainstem mirror status mm2.properties -o json")]
    Status {
        #[command(flatten)]
        flows: FlowArguments,
        #[command(flatten)]
        output: OutputArguments,
    },
    /// Copy what `status` lists as unfinished, and promote the copies.
    ///
    /// All records must be copied. With --keep-offsets, the topics then take writes, and --topics
    /// promotes only some. Any other mirror must be stopped first.
    #[command(before_help = "Examples:
  mainstem mirror finish --from old:9092 --to new:9092
  mainstem mirror finish --from old:9092 --to new:9092 --topics orders
  mainstem mirror finish --from old:9092 --to new:9092 --force")]
    Finish {
        #[command(flatten)]
        flows: FlowArguments,
        /// Promote the copies of --keep-offsets as they are, without asking the source.
        #[arg(long, requires = "from")]
        force: bool,
    },
}

#[derive(Debug, Args)]
struct FlowArguments {
    /// File with the settings of MirrorMaker 2. With --from, the clusters have the aliases `old`
    /// and `new` there.
    #[arg(value_name = "FILE", required_unless_present = "from")]
    file: Option<PathBuf>,
    /// Bootstrap servers of the cluster to copy.
    #[arg(long, value_name = "SERVERS", requires = "to")]
    from: Option<String>,
    /// Bootstrap servers of the cluster that gets the copies.
    #[arg(long, value_name = "SERVERS", requires = "from")]
    to: Option<String>,
    /// Comma-separated regular expressions for the topics. Default: all.
    #[arg(long, value_name = "PATTERNS")]
    topics: Option<String>,
    /// Comma-separated regular expressions for the groups. Default: all.
    #[arg(long, value_name = "PATTERNS")]
    groups: Option<String>,
    #[command(flatten)]
    offsets: OffsetArguments,
    /// Run only the flows to the clusters with these aliases.
    #[arg(long, value_name = "ALIAS", num_args = 1..)]
    clusters: Vec<String>,
    /// Setting that wins over the file. Repeatable.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = crate::text::key_value)]
    overrides: Vec<(String, String)>,
}

pub(crate) fn run(arguments: Arguments) -> Result<(), Failure> {
    match arguments.command {
        Some(Command::Status { flows, output }) => {
            let (flows, offsets) = choose_way(flows)?;
            match offsets {
                Some(offsets) => block_on(offsets.show(&flows[0], output.format)),
                None => block_on(status::show(&flows, output.format)),
            }
        }
        Some(Command::Finish { flows, force: true }) => {
            block_on(same_offsets::force(&review(flows)?[0]))
        }
        Some(Command::Finish { flows, .. }) => {
            let (flows, offsets) = choose_way(flows)?;
            match offsets {
                Some(offsets) => block_on(offsets.finish(&flows[0])),
                None => block_on(status::finish(&flows)),
            }
        }
        None => start(arguments),
    }
}

/// Returns the flows, and the arguments for keeping offsets if the only flow does that.
fn choose_way(
    arguments: FlowArguments,
) -> Result<(Vec<Settings>, Option<OffsetArguments>), Failure> {
    let offsets = arguments.offsets.clone();
    let is_move = arguments.from.is_some();
    let flows = review(arguments)?;
    let keeps_offsets =
        is_move && current_thread()?.block_on(Box::pin(offsets.applies_to(&flows)))?;
    Ok((flows, keeps_offsets.then_some(offsets)))
}

fn start(arguments: Arguments) -> Result<(), Failure> {
    let Arguments {
        flows,
        strict,
        accept_loss,
        ..
    } = arguments;
    let compares = strict || flows.from.is_some();
    let (mut flows, offsets) = choose_way(flows)?;
    if let Some(offsets) = offsets {
        roles::start_logging(None)?;
        return block_on(offsets.run(&flows[0], strict, accept_loss));
    }

    if accept_loss {
        flows.iter_mut().for_each(Settings::accept_loss);
    }

    flows.iter().for_each(|flow| roles::warn(flow.notices()));
    roles::start_logging(None)?;
    let aborted = || {
        Failure::new(
            Exit::Other,
            "a second signal stopped the mirror before all offsets were committed",
        )
    };
    roles::run(aborted, async move |node| {
        if compares {
            status::check_start(&flows, strict).await?;
        }
        for flow in &flows {
            node.add(node::mirror::start(flow)?);
        }
        node.ready().await?;
        Ok(flows
            .iter()
            .map(|flow| format!("Mirroring {}\n", flow.name()))
            .collect())
    })
}

/// Returns the flows that the arguments choose.
fn review(arguments: FlowArguments) -> Result<Vec<Settings>, Failure> {
    let FlowArguments {
        file,
        from,
        to,
        topics,
        groups,
        clusters,
        overrides,
        ..
    } = arguments;
    let mut properties = Properties::new();
    let is_move = from.is_some();
    if is_move {
        properties.extend(MOVE.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    properties.extend(
        file.as_deref()
            .map(roles::read_settings)
            .transpose()?
            .unwrap_or_default(),
    );
    let flags = [
        ("old.bootstrap.servers", from),
        ("new.bootstrap.servers", to),
        ("topics", topics),
        ("groups", groups),
    ];
    properties.extend(
        flags
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value?))),
    );
    properties.extend(overrides);
    for (what, patterns) in EXCLUDED {
        if is_move
            && !properties
                .keys()
                .any(|key| key.ends_with(&format!("{what}.blacklist")))
        {
            properties
                .entry(format!("{what}.exclude"))
                .or_insert_with(|| patterns.to_owned());
        }
    }

    let mut flows = Settings::review(&properties)?;
    flows.retain(|flow| clusters.is_empty() || clusters.iter().any(|alias| alias == flow.target()));
    if flows.is_empty() {
        return Err(Failure::new(
            Exit::Usage,
            format!("no flow to {} is enabled", clusters.join(" or ")),
        )
        .next_step("name the alias of a target with --clusters, or leave it out"));
    }
    Ok(flows)
}
