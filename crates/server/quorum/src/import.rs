//! Takes over the metadata of a folder that Apache Kafka wrote, or went on writing after this
//! server had.
//!
//! Kafka's log has no place for what Raft here must know of each entry, so it is read once: the
//! newest checkpoint and the log after it make an image. Our log begins with a snapshot of that
//! image, at Kafka's end offset and epoch. So offsets go on rising, and with them the epochs of
//! brokers. That is right only for a quorum of one, where everything in the log is committed.
//! Kafka's folder is put aside under another name, whole, before ours is begun, and is read again
//! until ours has what it says.
//!
//! Sources: KIP-630 (checkpoints), KIP-868 (metadata transactions: what was not ended did not
//! happen).
use crate::{
    Error, VoterKey, checkpoints,
    disk::{self, invalid},
    entry, flushed_offset,
    observer::transaction::Transaction,
    raft_types::Voter,
    segments::{self, LogHints},
};
use base::{ColdSort, CollectOrdered, LeaderEpoch, NodeId, Offset};
use bytes::Bytes;
use host::files::{self, Access, FileSystem};
use metadata::{MetadataImage, Record};
use protocol::{Message as _, control_records::LeaderChangeMessage};
use records::{Batches, ControlType, DEFAULT_INFLATED_LIMIT, RecordBatch};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

/// Around the number in the name of a folder that was put aside. Kafka takes such a name for a
/// stray copy of its metadata log and passes over it; any other name in a log directory stops its
/// start.
const ASIDE: (&str, &str) = (".kafka", "-stray");
/// Enough of a log to see its first batch.
const BEGINNING: usize = 64 << 10;

/// The folders that were put aside from `dir`, oldest first, with their numbers. Earlier releases
/// gave the only one no number, which counts as 0.
fn asides(fs: &dyn FileSystem, dir: &Path) -> io::Result<Vec<(u32, PathBuf)>> {
    let name = dir
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let Some(parent) = dir.parent() else {
        return Ok(Vec::new());
    };
    if !files::is_folder(fs, parent)? {
        return Ok(Vec::new());
    }

    let mut found = Vec::new();
    for folder in fs.list(parent)? {
        let number = match folder
            .name
            .strip_prefix(&name)
            .and_then(|rest| rest.strip_prefix(ASIDE.0))
        {
            Some("") => Some(0),
            Some(rest) => rest
                .strip_suffix(ASIDE.1)
                .and_then(|number| number.parse().ok()),
            None => None,
        };
        found.extend(number.map(|number| (number, parent.join(&folder.name))));
    }

    found.cold_sort();
    Ok(found)
}

/// The last of Kafka's logs that was put aside from `dir`.
pub(crate) fn newest_aside(fs: &dyn FileSystem, dir: &Path) -> Result<Option<PathBuf>, Error> {
    let found = asides(fs, dir).map_err(|source| Error::Io {
        path: dir.to_owned(),
        source,
    })?;
    Ok(found.into_iter().next_back().map(|(_, path)| path))
}

/// The folder that an earlier release put aside under a name at which Kafka stops.
pub(crate) fn unnumbered_aside(fs: &dyn FileSystem, dir: &Path) -> Result<Option<PathBuf>, Error> {
    let mut path = dir.as_os_str().to_owned();
    path.push(ASIDE.0);
    let path = PathBuf::from(path);
    match files::is_folder(fs, &path) {
        Ok(is_there) => Ok(is_there.then_some(path)),
        Err(source) => Err(Error::Io { path, source }),
    }
}

/// Gives a folder the next name among those that are aside. Returns where it is now.
pub(crate) fn put_aside(fs: &dyn FileSystem, dir: &Path, folder: &Path) -> Result<PathBuf, Error> {
    let put = || {
        let next = asides(fs, dir)?.last().map_or(1, |(number, _)| number + 1);
        let mut aside = dir.as_os_str().to_owned();
        aside.push(format!("{}{next}{}", ASIDE.0, ASIDE.1));
        fs.rename(folder, Path::new(&aside))?;
        disk::sync_parent(fs, dir)?;
        Ok(PathBuf::from(aside))
    };
    put().map_err(|source| Error::Io {
        path: folder.to_owned(),
        source,
    })
}

/// The metadata of a log in `source`, whoever wrote it.
pub(crate) fn read_image(
    fs: &dyn FileSystem,
    source: &Path,
    is_clean: bool,
) -> Result<MetadataImage, Error> {
    let reading = read_all(fs, source, is_clean);
    reading
        .map(|reading| reading.image)
        .map_err(|error| Error::Io {
            path: source.to_owned(),
            source: error,
        })
}

/// Returns the last voters that a log names, or `None` if it has not begun.
pub(crate) fn voters(fs: &dyn FileSystem, dir: &Path) -> io::Result<Option<BTreeSet<NodeId>>> {
    let reading = read_all(fs, dir, false)?;
    let voters = if reading.voters.is_empty() {
        reading.electorate
    } else {
        reading.voters.iter().map(|voter| voter.id).collect_set()
    };
    Ok((reading.next_offset > Offset::ZERO).then_some(voters))
}

/// What Kafka's log says.
pub(crate) struct ImportedLog {
    /// None where the log says nothing yet.
    pub(crate) records: Vec<Record>,
    /// The voters of a quorum that has not begun yet, if this voter is one of them.
    pub(crate) first_voters: Option<BTreeMap<VoterKey, Voter>>,
    /// `None` if Kafka has not begun the log.
    pub(crate) end: Option<ImportedEnd>,
}

/// Where Kafka's log ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ImportedEnd {
    pub(crate) offset: Offset,
    pub(crate) epoch: LeaderEpoch,
    /// Whether the log names its voters, which is level 1 of `kraft.version`.
    pub(crate) has_voters: bool,
}

/// The metadata of Kafka's log in `source`. Voters other than this one are an error in a log that
/// was begun, and so is a log that is damaged, other than by a kill.
pub(crate) fn read(
    fs: &dyn FileSystem,
    source: &Path,
    key: VoterKey,
    is_clean: bool,
) -> Result<ImportedLog, Error> {
    let reading = read_all(fs, source, is_clean);
    let reading = reading.map_err(|error| Error::Io {
        path: source.to_owned(),
        source: error,
    })?;
    let ReadProgress {
        image,
        voters,
        nodes,
        next_offset,
        epoch,
        ..
    } = reading;

    let has_others = voters.iter().any(|voter| voter.id != key.id);
    let is_new = next_offset == Offset::ZERO && voters.contains(&key);
    if has_others && !is_new {
        return Err(Error::other_voters(
            source,
            voters.iter().map(|voter| voter.id),
        ));
    }

    let records = image.to_records();
    if !records.is_empty() {
        tracing::info!(
            folder = %source.display(),
            records = image.next_offset().0,
            topics = image.topic_count(),
            "metadata of Apache Kafka read"
        );
    }

    let first_voters = is_new.then(|| {
        nodes
            .into_iter()
            .filter(|(key, _)| voters.contains(key))
            .collect_map()
    });
    let end = epoch.map(|epoch| ImportedEnd {
        offset: next_offset,
        epoch,
        has_voters: !voters.is_empty(),
    });
    let end = end.filter(|_| next_offset > Offset::ZERO && !records.is_empty());
    Ok(ImportedLog {
        records,
        first_voters,
        end,
    })
}

/// Our log begins with its voters, and our checkpoints have a header of ours. Kafka's begin with a
/// leader. Where Kafka went on with a log of ours, it left files beside it that we have none of.
/// What is damaged tells nothing, and is left to the recovery of our own.
pub(crate) fn is_kafkas(fs: &dyn FileSystem, dir: &Path) -> Result<bool, Error> {
    let is_kafkas = || {
        Ok(files::is_folder(fs, dir)?
            && (has_files_of_kafka(fs, dir)? || begins_as_kafkas(fs, dir)?))
    };
    is_kafkas().map_err(|source| Error::Io {
        path: dir.to_owned(),
        source,
    })
}

fn has_files_of_kafka(fs: &dyn FileSystem, dir: &Path) -> io::Result<bool> {
    let is_kafkas = |name: &str| {
        name.ends_with(".index")
            || name.ends_with(".timeindex")
            || name == "leader-epoch-checkpoint"
    };
    Ok(fs.list(dir)?.iter().any(|file| is_kafkas(&file.name)))
}

fn begins_as_kafkas(fs: &dyn FileSystem, dir: &Path) -> io::Result<bool> {
    if let Some(first) = segments::list(fs, dir)?
        .first()
        .filter(|first| **first == Offset::ZERO)
    {
        let mut beginning = Vec::new();
        fs.open(&segments::path(dir, *first), Access::ReadOnly)?
            .read_at(&mut beginning, BEGINNING, 0)?;
        if let Some(Ok(batch)) = Batches::new(Bytes::from(beginning)).next() {
            let is_intact = batch.verify_crc().is_ok();
            return Ok(is_intact && first_control(&batch) != Some(ControlType::KraftVoters));
        }
    }
    Ok(checkpoints::newest_whole(fs, dir)?.is_some_and(|file| file.is_of_another))
}

fn first_control(batch: &RecordBatch) -> Option<ControlType> {
    if !batch.is_control() {
        return None;
    }
    let records = batch.records(DEFAULT_INFLATED_LIMIT).ok()?;
    let record = records.iter().next()?.ok()?;
    ControlType::from_key(record.key?).ok()
}

/// The newest checkpoint that is whole, and the log from there on. One that is damaged is passed
/// over where the log reaches back behind it.
fn read_all(fs: &dyn FileSystem, dir: &Path, is_clean: bool) -> io::Result<ReadProgress> {
    let mut reading = ReadProgress::default();
    let mut next_offset = Offset::ZERO;
    let whole = checkpoints::newest_whole(fs, dir)?;
    let lacks_snapshot = whole.is_none() && checkpoints::exists(fs, dir);
    if let Some(snapshot) = whole {
        for batch in Batches::new(snapshot.contents) {
            reading.take(&batch.map_err(invalid)?)?;
        }
        next_offset = snapshot.id.end_offset;
        reading.epoch = Some(snapshot.id.epoch);
    }

    let flushed = flushed_offset::read(fs, dir)?;
    let known = LogHints {
        start: next_offset,
        last_epoch: None,
        flushed,
        is_clean,
    };
    segments::read(fs, dir, &known, |found| {
        if found.batch.base_offset == next_offset {
            next_offset = found.batch.next_offset();
            reading.epoch = Some(found.batch.partition_leader_epoch);
            reading.take(&found.batch)?;
        }
        Ok(())
    })?;

    if next_offset == Offset::ZERO && lacks_snapshot {
        return Err(invalid(
            "no checkpoint of the metadata log is whole, and the log has nothing else",
        ));
    }

    reading.next_offset = next_offset;
    Ok(reading)
}

#[derive(Default)]
struct ReadProgress {
    image: MetadataImage,
    /// The last that are named; none where Kafka's settings name them.
    voters: BTreeSet<VoterKey>,
    /// The voters of the last election. A static quorum names them nowhere else.
    electorate: BTreeSet<NodeId>,
    transaction: Transaction,
    /// Everybody who was ever named, and where they listened last.
    nodes: BTreeMap<VoterKey, Voter>,
    /// The end of the log. A checkpoint that was there before the first start ends at 0.
    next_offset: Offset,
    /// The epoch of the last batch.
    epoch: Option<LeaderEpoch>,
}

impl ReadProgress {
    fn take(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let records = batch.records(DEFAULT_INFLATED_LIMIT).map_err(invalid)?;
        for record in &records {
            if batch.is_control() {
                let record = record.map_err(invalid)?;
                let value = records.share(record.value.unwrap_or_default());
                match ControlType::from_key(record.key.unwrap_or_default()) {
                    Ok(ControlType::KraftVoters) => {
                        self.voters =
                            entry::read_voters(&value, &mut self.nodes).map_err(invalid)?;
                    }
                    Ok(ControlType::LeaderChange) => self.electorate = read_electorate(value)?,
                    _ => {}
                }
                continue;
            }

            let value = records.share(record.map_err(invalid)?.value.unwrap_or_default());
            for record in self
                .transaction
                .settle(metadata::record::decode(value).map_err(invalid)?)
            {
                self.image.apply(&record).map_err(invalid)?;
            }
        }
        Ok(())
    }
}

fn read_electorate(value: Bytes) -> io::Result<BTreeSet<NodeId>> {
    let version = value.first_chunk().copied().map_or(0, i16::from_be_bytes);
    let change = LeaderChangeMessage::from_bytes(value, version).map_err(invalid)?;
    Ok(change
        .voters
        .iter()
        .map(|voter| NodeId(voter.voter_id))
        .collect_set())
}
