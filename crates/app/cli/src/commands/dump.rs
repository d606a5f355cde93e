//! `mainstem dump`: shows the files of a log, without a server.
//!
//! The name of a file says its kind. The files are only read, and not locked. Where a file is
//! damaged, the command prints the position and the reason, and continues with the next file.
mod log;
mod rows;

use crate::{
    failure::{Exit, Failure},
    output::{Format, OutputArguments, Row, Stream},
};
use clap::Args;
use kafka_tools::files;
use std::path::{Path, PathBuf};

/// Show the content of segments, indexes, snapshots and checkpoints.
///
/// The exit code is 1 if a segment is damaged.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem dump data/orders-0/00000000000000000000.log
  mainstem dump data/orders-0/00000000000000000000.log --records -o ndjson
  mainstem dump data/__cluster_metadata-0/*.log          # metadata records
  mainstem dump data/__transaction_state-7/*.log --records
  mainstem dump data/orders-0/*.index data/orders-0/*.timeindex
  mainstem dump data/replication-offset-checkpoint")]
pub(crate) struct Arguments {
    /// Files to show.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Show the records of segments instead of their batches. Transaction markers and the records
    /// of `__consumer_offsets`, `__transaction_state` and `__share_group_state` are decoded.
    #[arg(short, long)]
    records: bool,
    #[command(flatten)]
    output: OutputArguments,
}

/// The kind of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FileType {
    Log,
    /// Segments and snapshots of the metadata log, which have batches of metadata records.
    Metadata,
    OffsetIndex,
    TimeIndex,
    TransactionIndex,
    ProducerSnapshot,
    EpochCheckpoint,
    OffsetCheckpoint,
    Properties,
}

fn kind(path: &Path) -> Option<FileType> {
    let name = path.file_name()?.to_str()?;
    let folder = path
        .parent()
        .and_then(Path::file_name)
        .and_then(|name| name.to_str())
        .unwrap_or_default();
    let is_metadata = folder.starts_with("__cluster_metadata");
    Some(
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("log") if is_metadata => FileType::Metadata,
            Some("log") => FileType::Log,
            Some("index") => FileType::OffsetIndex,
            Some("timeindex") => FileType::TimeIndex,
            Some("txnindex") => FileType::TransactionIndex,
            Some("snapshot") => FileType::ProducerSnapshot,
            Some("checkpoint") => FileType::Metadata,
            Some("properties") | Some("metadata") => FileType::Properties,
            _ if name == "leader-epoch-checkpoint" => FileType::EpochCheckpoint,
            _ if name.ends_with("-offset-checkpoint") => FileType::OffsetCheckpoint,
            _ => return None,
        },
    )
}

pub(crate) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let format = arguments.output.format;
    let mut damage = log::Damage::default();
    for path in &arguments.files {
        let kind = kind(path).ok_or_else(|| {
            Failure::new(
                Exit::Usage,
                format!("{} does not have the name of a log's file", path.display()),
            )
            .next_step("use a .log, .index, .timeindex, .txnindex, .snapshot or checkpoint file")
        })?;

        if arguments.files.len() > 1 && format == Format::Table {
            crate::output::say(&format!("{}:", path.display()))?;
        }
        match kind {
            FileType::Log if arguments.records => log::records(path, format, &mut damage)?,
            FileType::Log => log::batches(path, format, &mut damage)?,
            FileType::Metadata => log::metadata(path, format, &mut damage)?,
            FileType::OffsetIndex => all(format, &files::offset_index(path, &read(path)?))?,
            FileType::TimeIndex => all(format, &files::time_index(path, &read(path)?))?,
            FileType::TransactionIndex => all(format, &files::transaction_index(&read(path)?))?,
            FileType::ProducerSnapshot => {
                all(
                    format,
                    &parsed(path, files::producer_snapshot(&read(path)?))?,
                )?;
            }
            FileType::EpochCheckpoint => all(
                format,
                &parsed(path, files::epoch_checkpoint(&text(path)?))?,
            )?,
            FileType::OffsetCheckpoint => {
                all(
                    format,
                    &parsed(path, files::offset_checkpoint(&text(path)?))?,
                )?;
            }
            FileType::Properties => all(format, &parsed(path, files::properties(&text(path)?))?)?,
        }
    }
    damage.ended()
}

fn all<T: Row>(format: Format, rows: &[T]) -> Result<(), Failure> {
    crate::output::list(format, rows)
}

fn parsed<T>(path: &Path, read: Result<T, String>) -> Result<T, Failure> {
    read.map_err(|reason| Failure::new(Exit::Other, format!("{}: {reason}", path.display())))
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    std::fs::read(path).map_err(|error| cannot_read(path, &error))
}

fn text(path: &Path) -> Result<String, Failure> {
    std::fs::read_to_string(path).map_err(|error| cannot_read(path, &error))
}

fn cannot_read(path: &Path, error: &std::io::Error) -> Failure {
    let exit = if error.kind() == std::io::ErrorKind::NotFound {
        Exit::NotFound
    } else {
        Exit::Other
    };
    Failure::new(exit, format!("cannot read {}: {error}", path.display()))
}

/// Returns a list that is printed while its rows arrive.
fn stream<T: Row>(format: Format) -> Result<Stream<T>, Failure> {
    Stream::new(format)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_known_by_its_name() {
        for (path, expected) in [
            ("d/t-0/00000000000000000000.log", Some(FileType::Log)),
            (
                "d/__cluster_metadata-0/00000000000000000000.log",
                Some(FileType::Metadata),
            ),
            (
                "d/__cluster_metadata-0/00000000000000000042-0000000001.checkpoint",
                Some(FileType::Metadata),
            ),
            ("00000000000000000000.index", Some(FileType::OffsetIndex)),
            (
                "d/t-0/00000000000000000000.timeindex",
                Some(FileType::TimeIndex),
            ),
            (
                "d/t-0/00000000000000000000.txnindex",
                Some(FileType::TransactionIndex),
            ),
            (
                "d/t-0/00000000000000000007.snapshot",
                Some(FileType::ProducerSnapshot),
            ),
            (
                "d/t-0/leader-epoch-checkpoint",
                Some(FileType::EpochCheckpoint),
            ),
            ("d/t-0/partition.metadata", Some(FileType::Properties)),
            ("d/meta.properties", Some(FileType::Properties)),
            (
                "d/log-start-offset-checkpoint",
                Some(FileType::OffsetCheckpoint),
            ),
            ("d/README", None),
        ] {
            assert_eq!(kind(Path::new(path)), expected, "{path}");
        }

        assert_eq!(
            files::base_offset(Path::new("d/00000000000000000042.index")),
            42
        );
    }
}
