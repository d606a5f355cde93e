//! The problems that a Mainstem broker reports about itself.
//!
//! Kafka's protocol has no message for them. A client asks DescribeConfigs for [`BROKER_PROBLEMS`]
//! and [`CLEANER_PROBLEMS`], and gets one line for each problem. The lines pass between releases,
//! so their forms never change. A line from a later release is kept as [`BrokerProblem::Unknown`].
use base::{LeaderEpoch, NodeId, Offset};
use std::{fmt, ops::Range};

/// The setting whose lines are the problems of compaction.
pub const CLEANER_PROBLEMS: &str = "mainstem.cleaner.problems";
/// The setting whose lines are all other problems.
pub const BROKER_PROBLEMS: &str = "mainstem.broker.problems";
/// The setting whose value is the broker's version of Mainstem.
pub const BROKER_VERSION: &str = "mainstem.broker.version";
/// The setting that is `true` if the broker's controllers run Mainstem, `false` if they run other
/// software, and empty while the broker cannot tell.
pub const OWN_CONTROLLERS: &str = "mainstem.broker.own.controllers";

/// Something that a broker knows to be wrong. Its [`Display`](fmt::Display) is its line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants explain their fields")]
pub enum BrokerProblem {
    /// The broker reaches neither a controller nor another broker.
    Isolated,
    /// The broker reaches other brokers, but no controller.
    SessionExpired,
    /// The metadata log of this node is damaged.
    MetadataDamaged,
    /// The metadata log was damaged, and has been repaired.
    MetadataRepaired,
    /// So many of its partitions have had a recent election that may have cost records.
    UncleanElections { partitions: u64, example: String },
    /// Requests to the remote store fail for so many partitions.
    TierFailing { partitions: u64, reason: String },
    /// So many partitions without local records cannot be led until their remote tier is read.
    TierLeaderless { partitions: u64, reason: String },
    /// Uploads wait for this other broker, which lacks the same remote store.
    TierWaiting(NodeId),
    /// The last attempt to make a restore point has failed.
    BackupFailed { reason: String },
    /// The newest restore point is overdue, and so many seconds old.
    BackupLate { seconds: u64 },
    /// Old restore points cannot be deleted.
    BackupExpiryFailed { reason: String },
    /// So many objects of restore points are damaged or missing.
    BackupDamaged { objects: u64 },
    /// A problem of one partition.
    Log {
        topic: String,
        partition: i32,
        problem: LogProblem,
    },
    /// A line that this release cannot read.
    Unknown(String),
}

/// Something that is wrong with the log of a partition, on the disk or in the remote tier.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants explain their fields")]
pub enum LogProblem {
    /// Local segments are damaged in so many places.
    Damaged { places: u64, first: Offset },
    /// The local log has lost the records of so many offsets.
    Missing { offsets: u64 },
    /// Recovery has moved so many bytes out of the log.
    SetAside { bytes: u64 },
    /// The log cannot be compacted.
    CompactionFailed { reason: String },
    /// The log has waited so long for its compaction.
    CompactionLate { seconds: u64 },
    /// Tiering cannot go on without this damaged or missing object.
    TierStuck { url: String },
    /// The bucket has lost the object with this offset, which the local log still has.
    TierLost(Offset),
    /// A leader of this later epoch has written the remote tier.
    TierFenced(LeaderEpoch),
    /// Neither tier has these offsets.
    TierMissing(Range<Offset>),
    /// The object with these offsets is damaged or missing.
    TierDamaged { offsets: Range<Offset>, url: String },
}

impl BrokerProblem {
    /// Reads a line of either setting.
    pub fn parse(line: &str) -> Self {
        let words: Vec<&str> = line.split(' ').collect();
        parse_node_problem(&words)
            .or_else(|| parse_log_problem(&words))
            .or_else(|| parse_compaction_problem(&words))
            .unwrap_or_else(|| Self::Unknown(line.to_owned()))
    }
}

fn parse_node_problem(words: &[&str]) -> Option<BrokerProblem> {
    Some(match words {
        ["isolated"] => BrokerProblem::Isolated,
        ["session-expired"] => BrokerProblem::SessionExpired,
        ["metadata-damaged"] => BrokerProblem::MetadataDamaged,
        ["metadata-repaired"] => BrokerProblem::MetadataRepaired,
        ["unclean-elections", count, example] => BrokerProblem::UncleanElections {
            partitions: count.parse().ok()?,
            example: (*example).to_owned(),
        },
        ["tier-failing", count, reason @ ..] => BrokerProblem::TierFailing {
            partitions: count.parse().ok()?,
            reason: reason.join(" "),
        },
        ["tier-unled", count, reason @ ..] => BrokerProblem::TierLeaderless {
            partitions: count.parse().ok()?,
            reason: reason.join(" "),
        },
        ["tier-waiting", broker] => BrokerProblem::TierWaiting(NodeId(broker.parse().ok()?)),
        ["backup", "failed", reason @ ..] => BrokerProblem::BackupFailed {
            reason: reason.join(" "),
        },
        ["backup", "late", seconds] => BrokerProblem::BackupLate {
            seconds: seconds.parse().ok()?,
        },
        ["backup", "unexpired", reason @ ..] => BrokerProblem::BackupExpiryFailed {
            reason: reason.join(" "),
        },
        ["backup", "damaged", objects] => BrokerProblem::BackupDamaged {
            objects: objects.parse().ok()?,
        },
        _ => return None,
    })
}

/// Reads `KIND TOPIC PARTITION DETAILS`.
fn parse_log_problem(words: &[&str]) -> Option<BrokerProblem> {
    let [kind, topic, partition, details @ ..] = words else {
        return None;
    };
    let offset = |word: &str| word.parse().ok().map(Offset);

    let problem = match (*kind, details) {
        ("damaged", [places, first, ..]) => LogProblem::Damaged {
            places: places.parse().ok()?,
            first: offset(first)?,
        },
        ("missing", [count, ..]) => LogProblem::Missing {
            offsets: count.parse().ok()?,
        },
        ("set-aside", [bytes, ..]) => LogProblem::SetAside {
            bytes: bytes.parse().ok()?,
        },
        ("tier-stuck", url) => LogProblem::TierStuck { url: url.join(" ") },
        ("tier-lost", [start]) => LogProblem::TierLost(offset(start)?),
        ("tier-fenced", [epoch]) => LogProblem::TierFenced(LeaderEpoch(epoch.parse().ok()?)),
        ("tier-missing", [start, end]) => LogProblem::TierMissing(offset(start)?..offset(end)?),
        ("tier-damaged", [start, end, url @ ..]) => LogProblem::TierDamaged {
            offsets: offset(start)?..offset(end)?,
            url: url.join(" "),
        },
        _ => return None,
    };
    Some(problem.of(topic, partition.parse().ok()?))
}

/// Reads `TOPIC-PARTITION KIND DETAILS`.
fn parse_compaction_problem(words: &[&str]) -> Option<BrokerProblem> {
    let (name, details) = words.split_first()?;
    let (topic, partition) = name.rsplit_once('-')?;

    let problem = match details {
        ["failed", reason @ ..] => LogProblem::CompactionFailed {
            reason: reason.join(" "),
        },
        ["late", seconds] => LogProblem::CompactionLate {
            seconds: seconds.parse().ok()?,
        },
        _ => return None,
    };
    Some(problem.of(topic, partition.parse().ok()?))
}

impl fmt::Display for BrokerProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = match self {
            Self::Isolated => "isolated".to_owned(),
            Self::SessionExpired => "session-expired".to_owned(),
            Self::MetadataDamaged => "metadata-damaged".to_owned(),
            Self::MetadataRepaired => "metadata-repaired".to_owned(),
            Self::UncleanElections {
                partitions,
                example,
            } => format!("unclean-elections {partitions} {example}"),
            Self::TierFailing { partitions, reason } => {
                format!("tier-failing {partitions} {reason}")
            }
            Self::TierLeaderless { partitions, reason } => {
                format!("tier-unled {partitions} {reason}")
            }
            Self::TierWaiting(broker) => format!("tier-waiting {broker}"),
            Self::BackupFailed { reason } => format!("backup failed {reason}"),
            Self::BackupLate { seconds } => format!("backup late {seconds}"),
            Self::BackupExpiryFailed { reason } => format!("backup unexpired {reason}"),
            Self::BackupDamaged { objects } => format!("backup damaged {objects}"),
            Self::Log {
                topic,
                partition,
                problem,
            } => problem.line(topic, *partition),
            Self::Unknown(line) => line.clone(),
        };

        // A reason or a path can have line breaks, which would begin another problem.
        f.write_str(&line.replace('\n', " "))
    }
}

impl LogProblem {
    /// Returns this as the problem of a partition.
    pub fn of(self, topic: &str, partition: i32) -> BrokerProblem {
        BrokerProblem::Log {
            topic: topic.to_owned(),
            partition,
            problem: self,
        }
    }

    fn line(&self, topic: &str, partition: i32) -> String {
        let log = format!("{topic} {partition}");
        match self {
            Self::Damaged { places, first } => format!("damaged {log} {places} {first}"),
            Self::Missing { offsets } => format!("missing {log} {offsets}"),
            Self::SetAside { bytes } => format!("set-aside {log} {bytes}"),
            Self::CompactionFailed { reason } => format!("{topic}-{partition} failed {reason}"),
            Self::CompactionLate { seconds } => format!("{topic}-{partition} late {seconds}"),
            Self::TierStuck { url } => format!("tier-stuck {log} {url}"),
            Self::TierLost(start) => format!("tier-lost {log} {start}"),
            Self::TierFenced(epoch) => format!("tier-fenced {log} {epoch}"),
            Self::TierMissing(Range { start, end }) => format!("tier-missing {log} {start} {end}"),
            Self::TierDamaged { offsets, url } => {
                format!("tier-damaged {log} {} {} {url}", offsets.start, offsets.end)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::BrokerProblem;

    #[test]
    fn each_released_line_is_read_and_written_unchanged() {
        for line in [
            "isolated",
            "session-expired",
            "metadata-damaged",
            "metadata-repaired",
            "tier-failing 2 no route",
            "tier-unled 1 no route",
            "tier-waiting 3",
            "backup failed no leader",
            "backup late 9",
            "backup unexpired denied",
            "backup damaged 2",
            "damaged late 0 2 70",
            "missing failed 0 6",
            "set-aside t 0 600",
            "a-b-0 failed disk full",
            "tier-0 late 7200",
            "tier-stuck t 0 file:///a b",
            "tier-lost t 0 5",
            "tier-fenced t 0 9",
            "tier-missing t 0 5 10",
            "tier-damaged t 0 5 10 s3://b/k",
        ] {
            let problem = BrokerProblem::parse(line);
            assert!(!matches!(problem, BrokerProblem::Unknown(_)), "{line}");
            assert_eq!(problem.to_string(), line);
        }
    }

    #[test]
    fn any_other_line_is_kept() {
        for line in ["overheated", "backup late soon", "damaged t", "t-0 paused"] {
            assert_eq!(
                BrokerProblem::parse(line),
                BrokerProblem::Unknown(line.to_owned())
            );
        }
    }
}
