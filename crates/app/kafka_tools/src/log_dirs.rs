//! `kafka-log-dirs`: the replicas in the log directories of brokers, as one line of JSON.
use super::{
    Outcome, Stop, client, errors,
    options::{Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Options, flag, value},
    render::join,
};
use ::client::admin::{DescribeClusterOptions, LogDir, LogDirReplica};
use base::{CollectOrdered, NodeId};
use serde_json::{Value, json};
use std::{collections::BTreeSet, io::Write};
use terminal::ForPeople;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to query log directory usage on the specified brokers.",
    options: &[&[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        flag("describe", "Show the log directories."),
        value(
            "topic-list",
            "String: Topic list",
            "Comma-separated topics. Default: all.",
        ),
        value(
            "broker-list",
            "String: Broker list",
            "Comma-separated broker ids. Default: all.",
        ),
    ]],
};

pub(super) fn run(words: &[String]) -> Outcome {
    let args = OPTIONS.parse(words)?;
    args.require_all(&["bootstrap-server", "describe"])?;
    super::block_on(describe(&args))
}

fn list<'a>(args: &'a Arguments, name: &str) -> Result<BTreeSet<&'a str>, Stop> {
    Ok(args
        .get(name)?
        .unwrap_or_default()
        .split(',')
        .filter(|item| !item.is_empty())
        .collect_set())
}

async fn describe(args: &Arguments) -> Outcome {
    let admin = client::admin(args).await?;
    let topics = list(args, "topic-list")?;
    let mut requested = BTreeSet::new();
    for id in list(args, "broker-list")? {
        requested
            .insert(NodeId(id.parse().map_err(|_| {
                Stop::Failed(format!("For input string: \"{id}\""))
            })?));
    }

    let cluster = admin
        .describe_cluster(DescribeClusterOptions::default())
        .await?;
    let existing: BTreeSet<NodeId> = cluster.brokers.iter().map(|broker| broker.id).collect_set();
    if !requested.is_subset(&existing) {
        return Err(Stop::Failed(format!(
            "ERROR: The given brokers do not exist from --broker-list: {}. Current existent \
             brokers: {}",
            join(requested.difference(&existing), ","),
            join(&existing, ",")
        )));
    }

    let brokers: Vec<NodeId> = if requested.is_empty() {
        existing
    } else {
        requested
    }
    .into_iter()
    .collect();

    let out = &mut ForPeople::stdout();
    writeln!(out, "Querying brokers for log directories information")?;
    let described: Vec<(NodeId, Vec<LogDir>)> =
        admin.describe_log_dirs(&brokers, None).await.all()?;
    writeln!(
        out,
        "Received log directory information from brokers {}",
        join(&brokers, ",")
    )?;

    let brokers: Vec<Value> = described
        .iter()
        .map(|(id, dirs)| {
            let dirs: Vec<Value> = dirs.iter().map(|dir| log_dir(dir, &topics)).collect();
            json!({ "broker": id.0, "logDirs": dirs })
        })
        .collect();
    Ok(writeln!(
        out,
        "{}",
        json!({ "brokers": brokers, "version": 1 })
    )?)
}

fn log_dir(dir: &LogDir, topics: &BTreeSet<&str>) -> Value {
    let wanted = dir
        .replicas
        .iter()
        .filter(|(at, _)| topics.is_empty() || topics.contains(&*at.topic));
    let mut partitions = Vec::new();
    for (at, replicas) in wanted {
        let name = format!("{}-{}", at.topic, at.partition);
        let mut add = |replica: &Option<LogDirReplica>, future: bool| {
            partitions.extend(replica.as_ref().map(|replica| {
                json!({
                    "partition": name, "size": replica.size.0, "offsetLag": replica.offset_lag, "isFuture": future,
                })
            }));
        };
        add(&replicas.current, false);
        add(&replicas.future, true);
    }

    let error = dir
        .error
        .as_ref()
        .map(|error| format!("org.apache.kafka.common.errors.{}", errors::class(error)));
    json!({ "partitions": partitions, "error": error, "logDir": dir.path })
}
