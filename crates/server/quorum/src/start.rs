//! What a member of the quorum makes of its folder when it starts.
//!
//! First everything is read and judged, then anything is written: a folder that is refused stays as
//! it is, byte for byte.
use crate::{
    Error, QuorumConfig, VoterKey, bootstrap,
    checkpoints::{self, LoadedSnapshots},
    disk, flushed_offset,
    import::{self, ImportedEnd},
    log_state::RollAt,
    log_store::{LogStore, RecoveredLog, is_sole_voter},
    node::LOG_DIR,
    quorum_state,
    raft_types::{LogId, Membership, SnapshotMeta, StoredMembership, Vote, Voter, log_id},
    snapshot::{self, Snapshot},
    takeover::{self, ControllerSettings, Takeover},
};
use base::Offset;
use host::files::{self, FileSystem};
use metadata::{MetadataImage, Record, feature};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
};
use uuid::Uuid;

/// What Kafka and this server leave in a log directory when they stop in order.
const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";
/// What every server leaves in a log directory that it has used.
const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
/// Room for what a start writes before anybody can ask for a change.
pub(crate) const START_BYTES: u64 = 16 << 10;

/// Whose a metadata log is, as far as it says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogOwner {
    /// The id of the cluster, if the folder names one.
    pub cluster_id: Option<String>,
    /// The log directory of the voter that wrote it.
    pub directory_id: Option<Uuid>,
}

/// Whose the metadata log in a log directory is; `None` if there is none. Changes nothing.
///
/// # Errors
/// Where its `quorum-state` cannot be read.
pub fn owner(fs: &dyn FileSystem, dir: &Path) -> Result<Option<LogOwner>, Error> {
    let dir = dir.join(LOG_DIR);
    let read = || {
        if !files::is_folder(fs, &dir)? || fs.list(&dir)?.is_empty() {
            return Ok(None);
        }
        let state = match quorum_state::read(fs, &dir) {
            // The start reports or repairs it.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => None,
            state => state?,
        };
        let vote = state.as_ref().and_then(|state| state.vote);
        let directory_id = vote
            .map(|vote| vote.leader_id.voted_for.directory)
            .filter(|id| !id.is_nil());
        Ok(Some(LogOwner {
            cluster_id: state.and_then(|state| state.cluster_id),
            directory_id,
        }))
    };
    read().map_err(|source| Error::Io {
        path: dir.clone(),
        source,
    })
}

/// The metadata in a log directory, whoever wrote it; empty if there is none. Changes nothing.
///
/// # Errors
/// Where the metadata log cannot be read.
pub fn read_image(fs: &dyn FileSystem, dir: &Path) -> Result<MetadataImage, Error> {
    let log = dir.join(LOG_DIR);
    let failed = |source| Error::Io {
        path: log.clone(),
        source,
    };
    let is_clean = files::exists(fs, &dir.join(CLEAN_SHUTDOWN));
    let log = match files::is_folder(fs, &log).map_err(failed)? {
        true => Some(log),
        false => import::newest_aside(fs, &log)?,
    };
    log.map_or_else(
        || Ok(MetadataImage::default()),
        |log| import::read_image(fs, &log, is_clean),
    )
}

/// A folder that may be used.
pub(crate) struct OpenedFolder {
    /// This voter, as its log names it.
    pub(crate) key: VoterKey,
    pub(crate) snapshot: Option<Snapshot>,
    pub(crate) log: LogStore,
    /// The first records of a log that has none.
    pub(crate) first: Option<Vec<Record>>,
    /// The first voters, if who formatted the folder named them.
    pub(crate) voters: Option<BTreeMap<VoterKey, Voter>>,
    pub(crate) has_kraft_version: bool,
}

pub(crate) fn open(config: &QuorumConfig, key: VoterKey) -> Result<OpenedFolder, Error> {
    let dir = config.dir.join(LOG_DIR);
    let fs = &*config.host.files;
    let failed = |source| Error::Io {
        path: dir.clone(),
        source,
    };
    let is_there = |name| files::exists(fs, &config.dir.join(name));
    let is_clean = is_there(CLEAN_SHUTDOWN);
    let mut first = None;
    if import::is_kafkas(fs, &dir)? {
        let verdict = controller_settings(config).judge_folder(fs, &dir)?;
        first = Some(self::first(config, Some(&dir), is_clean)?);
        if verdict == Some(Takeover::Continue) && config.joins {
            takeover::begin(fs, &dir).map_err(failed)?;
        }
        import::put_aside(fs, &dir, &dir)?;
    }
    let aside = import::newest_aside(fs, &dir)?;
    let has_log = files::is_folder(fs, &dir).map_err(failed)?;
    if !has_log && aside.is_none() && is_there(RECOVERY_POINTS) {
        let text = "the metadata log is missing, though this log directory has been used; nothing was \
             changed; restore it from a backup, or start with an empty log directory";
        return Err(failed(disk::invalid(text)));
    }
    let (mut loaded, mut recovered) = examine(fs, &dir, is_clean).map_err(failed)?;
    let of_snapshot = loaded
        .newest
        .as_ref()
        .map(|(snapshot, _)| &snapshot.meta.last_membership);
    let membership = recovered.membership.as_ref().or(of_snapshot);
    let key = match membership.and_then(|stored| key.in_membership(stored.membership())) {
        Some(member) if crate::identity::may_be_static(fs, &dir)? => member,
        _ => key,
    };
    check_owner(config, key, membership, &recovered)?;
    if !recovered.has_entries() && first.is_none() {
        first = Some(self::first(config, aside.as_deref(), false)?);
    }

    disk::make_folder(fs, &dir).map_err(failed)?;
    // Several voters would each begin at the end of their own copy. They begin an empty log, and
    // their leader writes its records.
    let unfinished = aside.filter(|aside| takeover::is_unfinished(fs, aside));
    let is_alone = (!config.joins || unfinished.is_some()) && config.voters.len() <= 1;
    if let Some(InitialContent {
        records,
        end: Some(end),
        ..
    }) = first.take_if(|first| is_alone && first.end.is_some())
    {
        continue_at(config, key, records, end)?;
        (loaded, recovered) = examine(fs, &dir, false).map_err(failed)?;
    }
    if let Some(aside) = unfinished {
        takeover::finish(fs, &aside).map_err(failed)?;
    }

    let has_kraft_version = recovered.has_kraft_version || loaded.newest.is_some();
    let log = LogStore::open(
        &config.host,
        recovered,
        key,
        &config.cluster_id,
        roll_at(config),
        loaded.older_end,
    );
    let log = log.map_err(failed)?;
    loaded.set_damaged_aside(fs);
    let mut snapshot = loaded.newest.map(|(snapshot, _)| snapshot);
    if let Some(snapshot) = snapshot
        .as_mut()
        .filter(|snapshot| snapshot.meta.last_membership.log_id().is_none())
    {
        // No record says where this voter listens, so the settings do.
        snapshot.meta.last_membership = sole_voter(config, key, None)?;
    }
    let (first, voters) = first.map_or(
        (None, None),
        |InitialContent {
             records, voters, ..
         }| (Some(records), voters),
    );
    Ok(OpenedFolder {
        key,
        snapshot,
        log,
        first,
        voters,
        has_kraft_version,
    })
}

/// Opens a folder without entries, for a log that other voters have begun.
pub(crate) fn open_empty(config: &QuorumConfig, key: VoterKey) -> Result<OpenedFolder, Error> {
    let fs = &*config.host.files;
    let dir = config.dir.join(LOG_DIR);
    let open = || {
        disk::make_folder(fs, &dir)?;
        let (_, recovered) = examine(fs, &dir, false)?;
        LogStore::open(
            &config.host,
            recovered,
            key,
            &config.cluster_id,
            roll_at(config),
            Offset::ZERO,
        )
    };

    let log = open().map_err(|source| Error::Io {
        path: dir.clone(),
        source,
    })?;
    Ok(OpenedFolder {
        key,
        snapshot: None,
        log,
        first: None,
        voters: None,
        has_kraft_version: true,
    })
}

fn controller_settings(config: &QuorumConfig) -> ControllerSettings {
    ControllerSettings {
        id: config.node_id,
        static_voters: config.voters.keys().map(|key| key.id).collect(),
        joins: config.joins,
    }
}

fn roll_at(config: &QuorumConfig) -> RollAt {
    RollAt {
        bytes: config.segment_bytes,
        age_ms: i64::try_from(config.segment_age.as_millis()).unwrap_or(i64::MAX),
    }
}

/// Begins the log with a snapshot that ends where Kafka's log does.
fn continue_at(
    config: &QuorumConfig,
    key: VoterKey,
    records: Vec<Record>,
    end: ImportedEnd,
) -> Result<(), Error> {
    let fs = &*config.host.files;
    let dir = config.dir.join(LOG_DIR);
    let term = u64::try_from(end.epoch.0).unwrap_or(0);
    let last_log_id = Some(log_id(term, 0));
    let last_membership = sole_voter(config, key, last_log_id.filter(|_| end.has_voters))?;
    let image = MetadataImage::from_snapshot(
        records.into_iter().map(Ok::<_, Error>),
        end.offset,
        end.epoch,
    )?;
    let snapshot = Snapshot {
        image,
        meta: SnapshotMeta {
            last_log_id,
            last_membership,
        },
    };

    let write = || {
        checkpoints::save(fs, &dir, &snapshot, &snapshot::encode(&snapshot)?)?;
        // In this order: a vote without any entry would be taken for a log that was lost.
        quorum_state::write(fs, &dir, &Vote::new(term, key), &config.cluster_id)
    };
    write().map_err(|source| Error::Io {
        path: dir.clone(),
        source,
    })
}

fn sole_voter(
    config: &QuorumConfig,
    key: VoterKey,
    entry: Option<LogId>,
) -> Result<StoredMembership, Error> {
    let nodes = BTreeMap::from([(
        key,
        Voter {
            endpoints: config.endpoints.clone(),
        },
    )]);
    let membership = Membership::new(vec![BTreeSet::from([key])], nodes);
    Ok(StoredMembership::new(
        entry,
        membership.map_err(|error| Error::Raft(error.to_string()))?,
    ))
}

pub(crate) fn examine(
    fs: &dyn FileSystem,
    dir: &Path,
    is_clean: bool,
) -> io::Result<(LoadedSnapshots, RecoveredLog)> {
    if !files::is_folder(fs, dir)? {
        return Ok((LoadedSnapshots::default(), RecoveredLog::empty(dir)));
    }
    let loaded = checkpoints::load(fs, dir)?;
    let anchor = loaded
        .newest
        .as_ref()
        .and_then(|(snapshot, _)| snapshot.anchor());
    let recovered =
        RecoveredLog::read(fs, dir, anchor, is_clean).map_err(|error| loaded.explain(error))?;

    // A crash can come between the first vote and the first entry.
    let had_entries = || {
        Ok::<_, io::Error>(
            recovered.has_quorum_state() && flushed_offset::read(fs, dir)? != Some(Offset::ZERO),
        )
    };
    if !recovered.has_entries() && (had_entries()? || checkpoints::exists(fs, dir)) {
        let text = "this voter took part before, but neither its log nor a snapshot can be read; \
             nothing was changed; restore the folder from a backup";
        return Err(loaded.explain(disk::invalid(text)));
    }
    Ok((loaded, recovered))
}

/// Another voter's log, or another cluster's, is not gone on with.
fn check_owner(
    config: &QuorumConfig,
    key: VoterKey,
    membership: Option<&StoredMembership>,
    recovered: &RecoveredLog,
) -> Result<(), Error> {
    let dir = config.dir.join(LOG_DIR);
    let is_of_others =
        membership.is_some_and(|membership| membership.membership().get_node(&key).is_none());

    // One that joins has the log from before it was let in, until it has all.
    if is_of_others && !config.joins {
        return Err(Error::AnotherVoter {
            dir,
            this_node: key.to_string(),
        });
    }

    let is_alone = membership.map_or(!config.joins, |membership| {
        is_sole_voter(membership.membership(), &key)
    });
    if !is_alone && !recovered.has_quorum_state() && recovered.has_followed() {
        let text = format!(
            "{} is missing: this voter may have voted for another controller, and does not know \
             it any more; nothing was changed; restore the file from a backup, or remove this \
             folder and add the controller to the quorum anew",
            dir.join(quorum_state::FILE_NAME).display()
        );
        return Err(Error::Io {
            path: dir,
            source: disk::invalid(text),
        });
    }

    if let Some(voted_for) = recovered
        .voted_for()
        .filter(|voted_for| is_alone && *voted_for != key)
    {
        let text = format!(
            "{} has a vote for {voted_for}, but the only voter is {key}: it is damaged; nothing \
             was changed; restore it from a backup, or remove it: a quorum of one voter does \
             without",
            dir.join(quorum_state::FILE_NAME).display()
        );
        return Err(Error::Io {
            path: dir,
            source: disk::invalid(text),
        });
    }

    match recovered.cluster_id() {
        Some(cluster_id) if cluster_id != config.cluster_id => {
            let text = format!(
                "by its quorum-state it belongs to cluster `{cluster_id}`, but this is cluster \
                 `{}`; nothing was changed; look at cluster.id in meta.properties, which must be \
                 the same",
                config.cluster_id
            );
            Err(Error::Io {
                path: dir,
                source: disk::invalid(text),
            })
        }
        _ => Ok(()),
    }
}

/// What a new log begins with.
pub(crate) struct InitialContent {
    pub(crate) records: Vec<Record>,
    /// The first voters, if who formatted the folder named this one among them.
    pub(crate) voters: Option<BTreeMap<VoterKey, Voter>>,
    /// Where Kafka's log ends, if the records are from there.
    end: Option<ImportedEnd>,
}

/// What a new log begins with: what Kafka's log in `kafkas` says, else who formatted the folder,
/// else the config.
pub(crate) fn first(
    config: &QuorumConfig,
    kafkas: Option<&Path>,
    is_clean: bool,
) -> Result<InitialContent, Error> {
    let mut found = None;
    let mut voters = None;
    let mut end = None;

    // A node that had no vote begins like a new one.
    let had_no_vote = |dir: &Path| {
        let verdict = controller_settings(config).judge_folder(&*config.host.files, dir);
        matches!(verdict, Ok(Some(Takeover::Join)))
    };
    if let Some(kafkas) = kafkas.filter(|dir| !(config.joins && had_no_vote(dir))) {
        let key = VoterKey {
            id: config.node_id,
            directory: config.directory_id,
        };
        let imported = import::read(&*config.host.files, kafkas, key, is_clean)?;
        found = Some(imported.records).filter(|records| !records.is_empty());
        (voters, end) = (imported.first_voters, imported.end);
    }

    if found.is_none() {
        let unusable = |source| Error::Io {
            path: config.dir.clone(),
            source,
        };
        found = bootstrap::read(&*config.host.files, &config.dir).map_err(unusable)?;
    }

    let records = match found {
        Some(found) => (config.adopt)(found, config.bootstrap.clone())?,
        None => config.bootstrap.clone(),
    };
    Ok(InitialContent {
        records,
        voters,
        end,
    })
}

/// The levels of features in Kafka's log that this server can only keep, and that an earlier
/// release left out when it took the log over.
pub(crate) fn left_out_features(
    config: &QuorumConfig,
    kafkas: &Path,
) -> Result<Vec<Record>, Error> {
    let key = VoterKey {
        id: config.node_id,
        directory: config.directory_id,
    };
    let adopted = (config.adopt)(
        import::read(&*config.host.files, kafkas, key, false)?.records,
        Vec::new(),
    )?;
    let is_other = |record: &Record| match record {
        Record::FeatureLevel(level) => *level.name != *feature::METADATA_VERSION,
        _ => false,
    };
    Ok(adopted.into_iter().filter(is_other).collect())
}
