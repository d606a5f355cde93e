//! `mainstem storage`: formats and describes the log directories of a server.
use crate::{
    failure::{Exit, Failure},
    output::{self, Column, OutputArguments, Row, or_dash},
};
use base::{NodeId, TopicId};
use clap::{Args, Subcommand};
use serde::Serialize;
use std::{
    fs,
    path::{Path, PathBuf},
};
use storage::{LogManager, StorageOptions};
use terminal::with_causes;

/// Format log directories, or show the cluster that they belong to.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem storage format /var/lib/mainstem
  mainstem storage info /var/lib/mainstem")]
pub(crate) enum Command {
    /// Format log directories for a cluster and a node.
    ///
    /// A controller whose file has process.roles needs this before its first start. Other servers
    /// format empty directories themselves.
    #[command(before_help = "Examples:
  mainstem storage format /var/lib/mainstem
  mainstem storage format -t 4L6g3nShT-eMCtK--X86sw --node-id 2 /disk1 /disk2
  mainstem storage format -c server.properties")]
    Format(Format),
    /// Show the cluster and the node that log directories belong to.
    #[command(before_help = "Examples:
  mainstem storage info -c server.properties
  mainstem storage info /disk1 /disk2 -o json")]
    Info(Info),
}

#[derive(Debug, Args)]
#[group(id = "where", required = true, multiple = false, args = ["folders", "config"])]
struct LogDirArguments {
    /// Log directories.
    #[arg(value_name = "DIR")]
    folders: Vec<PathBuf>,
    /// Settings file of the server. The command uses its `log.dirs` and `metadata.log.dir`.
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Format {
    #[command(flatten)]
    log_dirs: LogDirArguments,
    /// Id of the cluster. Default: a new id.
    #[arg(short = 't', long, value_name = "ID", value_parser = cluster_id)]
    cluster_id: Option<String>,
    /// Id of the node. Default: the one in the settings file, or 1.
    #[arg(short, long, value_name = "N")]
    node_id: Option<i32>,
    /// Succeed if the directories are already formatted for this cluster and node.
    #[arg(short = 'g', long)]
    ignore_formatted: bool,
    /// First user of a new cluster, as `SCRAM-SHA-512=[name=NAME,password=PASSWORD]`. Repeatable.
    /// All controllers need the same.
    #[arg(short = 'S', long, value_name = "CREDENTIAL", conflicts_with_all = ["folders", "node_id"])]
    add_scram: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Info {
    #[command(flatten)]
    log_dirs: LogDirArguments,
    #[command(flatten)]
    output: OutputArguments,
}

/// Reads the id of a cluster: 22 characters of URL-safe base64.
fn cluster_id(text: &str) -> Result<String, String> {
    let id = text.parse::<TopicId>();
    id.map(|id| id.to_string()).map_err(|_| {
        "expected 22 characters of URL-safe base64, such as 4L6g3nShT-eMCtK--X86sw".to_owned()
    })
}

#[derive(Debug, Serialize)]
struct Folder {
    folder: String,
    formatted: bool,
    cluster_id: Option<String>,
    node_id: Option<String>,
    directory_id: Option<String>,
    version: Option<String>,
    partitions: usize,
}

impl Row for Folder {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("FOLDER", |f| f.folder.clone()),
        Column::text("FORMATTED", |f| {
            if f.formatted { "yes" } else { "no" }.to_owned()
        }),
        Column::text("CLUSTER", |f| or_dash(f.cluster_id.as_ref())),
        Column::text("NODE", |f| or_dash(f.node_id.as_ref())),
        Column::text("DIRECTORY", |f| or_dash(f.directory_id.as_ref())),
        Column::number("PARTITIONS", |f| f.partitions.to_string()),
    ];

    fn name(&self) -> String {
        self.folder.clone()
    }
}

impl LogDirArguments {
    /// Returns the directories, and the node id if it is in a settings file.
    fn read(&self) -> Result<(Vec<PathBuf>, Option<NodeId>), Failure> {
        let Some(path) = &self.config else {
            return Ok((self.folders.clone(), None));
        };
        let config = read_settings(path)?;
        let mut folders = config.log_dirs();
        let metadata_dir = config.metadata_log_dir();
        if !folders.contains(&metadata_dir) {
            folders.push(metadata_dir);
        }
        Ok((folders, Some(config.node.node_id)))
    }
}

fn read_settings(path: &Path) -> Result<config::ServerConfig, Failure> {
    let wrong = |reason: String| Failure::new(Exit::Usage, format!("{}: {reason}", path.display()));
    let bytes = fs::read(path).map_err(|error| wrong(error.to_string()))?;
    let properties = config::read_properties(&bytes).map_err(|error| wrong(error.to_string()))?;
    config::ServerConfig::from_properties(properties).map_err(|error| wrong(error.to_string()))
}

pub(crate) fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Format(arguments) => format(&arguments),
        Command::Info(arguments) => info(&arguments),
    }
}

fn format(arguments: &Format) -> Result<(), Failure> {
    let (folders, configured) = arguments.log_dirs.read()?;
    let node_id = arguments
        .node_id
        .map(NodeId)
        .or(configured)
        .unwrap_or(NodeId(1));

    // Checks all directories before it changes one.
    for folder in folders
        .iter()
        .filter(|folder| folder.exists() && !arguments.ignore_formatted)
    {
        if let Folder {
            cluster_id: Some(cluster),
            node_id: Some(node),
            ..
        } = describe(folder)?
        {
            return Err(formatted(&folder.display().to_string(), &cluster, &node));
        }
    }

    let new_id = || TopicId(uuid::Uuid::new_v4()).to_string();
    if let Some(path) = arguments
        .log_dirs
        .config
        .as_ref()
        .filter(|_| !arguments.add_scram.is_empty())
    {
        let known = folders
            .iter()
            .find_map(|folder| describe(folder).ok()?.cluster_id);
        if known.is_some() {
            note!("warning: --add-scram has no effect on a directory that is already formatted");
        }

        let cluster_id = arguments
            .cluster_id
            .clone()
            .or(known)
            .unwrap_or_else(new_id);
        kafka_tools::format_with_credentials(
            &read_settings(path)?,
            &cluster_id,
            &arguments.add_scram,
            true,
        )
        .map_err(|reason| Failure::new(Exit::Usage, reason))?;
        return report(&folders, &cluster_id, node_id);
    }

    let unusable = |error: storage::Error| Failure::new(Exit::Other, with_causes(&error));
    let manager = LogManager::open(StorageOptions::new(folders.clone())).map_err(unusable)?;
    let existing = manager.meta_properties();
    if let Some(known) = &existing
        && !arguments.ignore_formatted
    {
        let all = folders
            .iter()
            .map(|folder| folder.display().to_string())
            .collect::<Vec<_>>()
            .join(", ");
        return Err(formatted(
            &all,
            &known.cluster_id,
            &known.node_id.to_string(),
        ));
    }

    let known = existing.map(|known| known.cluster_id);
    let cluster_id = arguments
        .cluster_id
        .clone()
        .or(known)
        .unwrap_or_else(new_id);
    manager.format(&cluster_id, node_id).map_err(unusable)?;
    report(&folders, &cluster_id, node_id)
}

fn report(folders: &[PathBuf], cluster_id: &str, node_id: NodeId) -> Result<(), Failure> {
    for folder in folders {
        output::say(&format!(
            "formatted {} for cluster {cluster_id} and node {node_id}",
            folder.display()
        ))?;
    }
    Ok(())
}

fn formatted(folder: &str, cluster: &str, node: &str) -> Failure {
    let what = format!("{folder} is already formatted for cluster {cluster} and node {node}");
    Failure::new(Exit::Exists, what).next_step("use --ignore-formatted if that is right")
}

fn info(arguments: &Info) -> Result<(), Failure> {
    let (folders, _) = arguments.log_dirs.read()?;
    let rows = folders
        .iter()
        .map(|folder| describe(folder))
        .collect::<Result<Vec<_>, _>>()?;
    output::list(arguments.output.format, &rows)
}

/// Only reads the directory, because a server may be using it.
fn describe(folder: &Path) -> Result<Folder, Failure> {
    let entries = fs::read_dir(folder).map_err(|error| {
        Failure::new(
            Exit::NotFound,
            format!("cannot read {}: {error}", folder.display()),
        )
    })?;
    let path = folder.join("meta.properties");
    let properties = match fs::read_to_string(&path) {
        Ok(text) => config::parse_properties(&text)
            .map_err(|error| Failure::new(Exit::Other, format!("{}: {error}", path.display())))?,
        Err(_) => config::Properties::new(),
    };
    let is_partition = |entry: &fs::DirEntry| entry.path().join("partition.metadata").is_file();
    let get = |key: &str| properties.get(key).cloned();
    Ok(Folder {
        folder: folder.display().to_string(),
        formatted: !properties.is_empty(),
        cluster_id: get("cluster.id"),
        node_id: get("node.id"),
        directory_id: get("directory.id"),
        version: get("version"),
        partitions: entries.flatten().filter(is_partition).count(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_has_sixteen_bytes() {
        assert!(cluster_id("4L6g3nShT-eMCtK--X86sw").is_ok());
        for wrong in ["", "short", "4L6g3nShT eMCtK  X86sw"] {
            assert!(cluster_id(wrong).is_err(), "{wrong}");
        }
    }
}
