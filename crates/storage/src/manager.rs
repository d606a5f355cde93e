//! The logs of one server, in one or more directories.
//!
//! Life of a directory: [`LogManager::open`] locks it and reads whose it is, [`LogManager::format`] makes it ours if it is
//! nobody's, [`LogManager::load`] opens its logs, and [`LogManager::shutdown`] leaves it so that the next start need not
//! check anything. A directory that fails on the way is offline; the others go on.
mod marks;
mod moves;
mod scrubber;
mod unopened;

pub use moves::{MoveDescription, MoveProgress};
pub use scrubber::ScrubCounts;

use crate::{
    DirectoryId, Error, Log, LogConfig, StorageOptions, TopicPartition,
    descriptors::{self, ReclaimingFileSystem},
    directory::{Directory, FlushListener},
    flusher::Flusher,
    former_names::FormerNames,
    fs::{self, Lock},
    home::{Directories, Home},
    last_run::common_epoch,
    log::{OpenLog, Settings, close_all},
    names,
    open_files::OpenFiles,
    parallel, policy, properties,
    shared_work::SharedWork,
    tail::TailCache,
};
use base::{BrokerEpoch, NodeId, Offset, TopicId};
use marks::{CheckpointedOffsets, Checkpoints, HIGH_WATERMARKS, LOG_START_OFFSETS};
use parking_lot::{Mutex, RwLock};
use std::{
    collections::{BTreeMap, HashMap},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{
            AtomicBool, AtomicI64, AtomicU64, AtomicUsize,
            Ordering::{Acquire, Relaxed, Release},
        },
    },
    time::Duration,
};
use unopened::{BrokenLog, UnopenedLog};

/// Whose a log directory is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaProperties {
    /// The id of the cluster.
    pub cluster_id: String,
    /// The node that the directory belongs to.
    pub node_id: NodeId,
    /// The id of the log directory.
    pub directory_id: DirectoryId,
}

/// A log that is to exist.
#[derive(Clone, Debug)]
pub struct CreateLog {
    /// The topic and the index of the partition.
    pub partition: TopicPartition,
    /// The id of the topic.
    pub topic_id: Option<TopicId>,
    /// The settings of the log.
    pub config: LogConfig,
    /// Where, if it does not exist yet; otherwise in the online directory that has the fewest logs.
    pub directory: Option<DirectoryId>,
}

/// A directory, for DescribeLogDirs.
#[derive(Clone, Debug)]
pub struct DirectoryDescription {
    /// Where the directory is.
    pub path: PathBuf,
    /// The id of the log directory.
    pub directory_id: DirectoryId,
    /// Whether it has failed.
    pub offline: bool,
    /// The size of the file system.
    pub total_bytes: u64,
    /// The free space that this process may use.
    pub usable_bytes: u64,
    /// The logs in it.
    pub logs: Vec<LogDescription>,
}

/// A log, for DescribeLogDirs.
#[derive(Clone, Debug)]
pub struct LogDescription {
    /// The topic and the index of the partition.
    pub partition: TopicPartition,
    /// The size of all its segments.
    pub size_in_bytes: u64,
    /// The offset that the next record gets.
    pub log_end_offset: Offset,
}

/// The log of the metadata quorum in a folder of Kafka's. It is not ours to touch.
const CLUSTER_METADATA: &str = "__cluster_metadata-0";

/// How long a file stays open that nobody uses.
const IDLE_FILE_MS: i64 = 60_000;
/// All logs together may have this many times what one may have unflushed.
const UNFLUSHED_LOGS: u64 = 4;
/// Logs that are closed at the same time. They wait for the disk, which takes many small writes in the time of one.
const PARALLEL_CLOSES: usize = 32;

/// The log directories of a broker, and all logs in them.
#[derive(Debug)]
pub struct LogManager {
    options: StorageOptions,
    /// For logs of partitions.
    places: Vec<DirectorySlot>,
    /// The same, as logs know them.
    directories: Directories,
    /// For the metadata log, where that is apart.
    metadata_place: Option<DirectorySlot>,
    logs: RwLock<HashMap<TopicPartition, Arc<Log>>>,
    /// Logs that could not be opened, though their directory is fine.
    broken: Mutex<BTreeMap<TopicPartition, BrokenLog>>,
    /// Logs that were set aside, because they belonged to no topic. By their topic's id and the partition.
    strays: Mutex<BTreeMap<(TopicId, i32), UnopenedLog>>,
    /// Held while logs come and go.
    changing: Mutex<()>,
    /// Logs neither come nor go any more.
    closed: AtomicBool,
    open_files: Arc<OpenFiles>,
    tail_cache: Arc<TailCache>,
    next_number: AtomicU64,
    producers_checked_ms: AtomicI64,
    /// `producer.id.expiration.ms`, as it is now.
    producer_id_expiration_ms: AtomicI64,
    /// `num.recovery.threads.per.data.dir`, as it is now.
    threads_per_directory: AtomicUsize,
    clean_epochs: Mutex<Vec<Option<BrokerEpoch>>>,
    log_starts: SharedWork,
    former_names: FormerNames,
    moves: moves::Moves,
    /// Shared while a checkpoint is made of the logs of a directory. Exclusive while a log changes its directory.
    checkpointing: RwLock<()>,
}

/// A directory and what belongs to it.
#[derive(Debug)]
struct DirectorySlot {
    directory: Arc<Directory>,
    flusher: Arc<Flusher>,
    /// How many logs lie here.
    log_count: AtomicUsize,
    meta: Mutex<Option<(String, NodeId)>>,
    lock: Mutex<Option<Box<dyn Lock>>>,
    scrubber: scrubber::Scrubber,
}

impl LogManager {
    /// Makes and locks the directories, and reads whose they are.
    ///
    /// One that another server has locked, or whose `meta.properties` make no sense, is an error. One that cannot be read
    /// or written is offline; an error only if all are.
    pub fn open(options: StorageOptions) -> Result<Self, Error> {
        let open_files = OpenFiles::new(options.open_files);
        let file_system =
            ReclaimingFileSystem::new(Arc::clone(&options.file_system), Arc::clone(&open_files));
        let open = |(i, path): (usize, &PathBuf)| {
            let flusher = Flusher::start(format!("flush-{i}"), options.threads.clone());
            let place = DirectorySlot::new(path, file_system.clone(), flusher)?;
            match place.claim() {
                Ok(()) | Err(Error::DirectoryOffline { .. } | Error::NoSpace(_)) => Ok(place),
                Err(error) => Err(error),
            }
        };
        let places = options.directories.iter().enumerate().map(open).collect::<Result<Vec<_>, Error>>()?;
        let apart = options.metadata_directory.as_ref().filter(|path| !options.directories.contains(path));
        let metadata_place = apart.map(|path| open((places.len(), path))).transpose()?;
        let manager = Self {
            directories: places
                .iter()
                .map(|place| (Arc::clone(&place.directory), Arc::clone(&place.flusher)))
                .collect(),
            places,
            metadata_place,
            logs: RwLock::default(),
            broken: Mutex::default(),
            strays: Mutex::default(),
            changing: Mutex::default(),
            closed: AtomicBool::new(false),
            open_files,
            tail_cache: TailCache::new(options.tail_cache.as_usize()),
            next_number: AtomicU64::new(0),
            producers_checked_ms: AtomicI64::new(0),
            producer_id_expiration_ms: AtomicI64::new(policy::millis(options.producer_id_expiration)),
            threads_per_directory: AtomicUsize::new(options.recovery_threads_per_directory),
            clean_epochs: Mutex::default(),
            log_starts: SharedWork::default(),
            former_names: FormerNames::default(),
            moves: moves::Moves::default(),
            checkpointing: RwLock::default(),
            options,
        };
        manager.check_same_owner()?;
        if manager.online().next().is_none() {
            return Err(Error::NoDirectory);
        }
        Ok(manager)
    }

    /// How many of so many threads there can be.
    fn at_once(&self, threads: usize) -> usize {
        if self.options.threads.is_simulated() { 1 } else { threads }
    }

    pub(crate) fn help_flushers(&self) {
        self.all_places().for_each(|place| place.flusher.help());
    }

    fn online(&self) -> impl Iterator<Item = &DirectorySlot> {
        self.places.iter().filter(|place| !place.directory.is_offline())
    }

    fn all_online(&self) -> impl Iterator<Item = &DirectorySlot> {
        self.all_places().filter(|place| !place.directory.is_offline())
    }

    /// Those for partitions, and that of the metadata log.
    fn all_places(&self) -> impl Iterator<Item = &DirectorySlot> {
        self.places.iter().chain(&self.metadata_place)
    }

    fn check_same_owner(&self) -> Result<(), Error> {
        let mut owner: Option<(String, NodeId)> = None;
        for place in self.all_online() {
            let Some(meta) = place.meta.lock().clone() else { continue };
            match &owner {
                Some(owner) if *owner != meta => return Err(place.foreign(&meta, &owner.0, owner.1)),
                _ => owner = Some(meta),
            }
        }
        Ok(())
    }

    /// What the directories say about themselves; `None` before [`format`](Self::format). With several, the first's
    /// directory id.
    pub fn meta_properties(&self) -> Option<MetaProperties> {
        self.all_online().find_map(|place| {
            let (cluster_id, node_id) = place.meta.lock().clone()?;
            Some(MetaProperties { cluster_id, node_id, directory_id: place.directory.id() })
        })
    }

    /// The id of the directory at this path; `None` if this server has none there.
    pub fn directory_id_of(&self, path: &Path) -> Option<DirectoryId> {
        let mut places = self.all_places();
        places.find(|place| place.directory.path == path).map(|place| place.directory.id())
    }

    /// The id that a directory which has none yet gets when it is [formatted](Self::format), instead of a random one.
    pub fn name_directory(&self, path: &Path, id: DirectoryId) {
        for place in self.all_online().filter(|place| place.directory.path == path) {
            place.directory.set_id(id);
        }
    }

    /// Writes `meta.properties` where it is missing. A directory of another cluster or node is an error.
    pub fn format(&self, cluster_id: &str, node_id: NodeId) -> Result<(), Error> {
        let owner = (cluster_id.to_owned(), node_id);
        for place in self.all_online() {
            let mut meta = place.meta.lock();
            match &*meta {
                Some(other) if *other != owner => return Err(place.foreign(other, cluster_id, node_id)),
                Some(_) if place.directory.has_id() => {}
                _ => {
                    place.write_meta(&owner)?;
                    *meta = Some(owner.clone());
                }
            }
        }
        Ok(())
    }

    /// Opens all logs and recovers those that need it, several at a time. `__cluster_metadata-0` is left alone.
    ///
    /// A log whose files make no sense is [set aside](Self::broken_logs); the others open.
    pub fn load(
        &self,
        now_ms: i64,
        config: &(dyn Fn(&TopicPartition) -> LogConfig + Sync),
    ) -> Result<(), Error> {
        let _changing = self.changing.lock();
        self.promote_complete_copies();
        for place in self.online() {
            match self.load_place(place, now_ms, config) {
                Ok(()) | Err(Error::DirectoryOffline { .. }) => {}
                // A disk too full to open the logs of is of no use.
                Err(error @ Error::NoSpace(_)) => drop(place.directory.take_offline(error.to_string())),
                Err(error) => return Err(error),
            }
        }
        self.resume_moves();
        if self.online().next().is_none() { Err(Error::NoDirectory) } else { Ok(()) }
    }

    fn load_place(
        &self,
        place: &DirectorySlot,
        now_ms: i64,
        config: &(dyn Fn(&TopicPartition) -> LogConfig + Sync),
    ) -> Result<(), Error> {
        let directory = &place.directory;
        let mut checkpoints = self.read_checkpoints(place)?;
        directory.set_recovery_points(checkpoints.recovery_points.clone());
        let entries =
            directory.fs.list(&directory.path).map_err(|error| directory.failed(&directory.path, &error))?;
        checkpoints.check_log_starts(directory, &entries);
        if entries.iter().any(|entry| entry.name == names::SCRUBBER) {
            place.scrubber.load(directory);
        }
        let folders = self.sort_folders(directory, entries, now_ms);
        for partition in self.former_names.insert_missing(checkpoints.all(), &folders) {
            directory.forget_recovery_point(&partition);
        }
        let failure = Mutex::new(None);
        let threads = self.at_once(self.threads_per_directory.load(Relaxed));
        parallel::for_each(folders, threads, |(partition, folder)| {
            if failure.lock().is_some() {
                return;
            }
            let marks = checkpoints.of(&partition);
            let opened =
                self.open_log(place, marks, partition.clone(), folder.clone(), config(&partition), now_ms);
            match opened.and_then(|log| self.add(place, log)) {
                Ok(()) => {}
                // The others open, and this one when it is asked for and there is room again.
                Err(error @ (Error::Malformed { .. } | Error::Corrupt { .. } | Error::NoSpace(_))) => {
                    tracing::error!(%partition, %error, "the log cannot be opened and is set aside");
                    if !matches!(error, Error::NoSpace(_)) {
                        directory.last_run.doubt();
                    }
                    let log = UnopenedLog { directory: directory.id(), folder, marks };
                    self.broken.lock().insert(partition, BrokenLog { log, error });
                }
                Err(error) => *failure.lock() = Some(error),
            }
        });
        failure.into_inner().map_or(Ok(()), Err)
    }

    /// Also takes away the sign of a clean shutdown, before anything is changed.
    fn read_checkpoints(&self, place: &DirectorySlot) -> Result<Checkpoints, Error> {
        let directory = &place.directory;
        let path = directory.path.join(names::CLEAN_SHUTDOWN);
        let fs = &*directory.fs;
        directory.last_run.open(fs, &directory.path);
        let failed = |error: std::io::Error| directory.failed(&path, &error);
        let content = fs::read_if_exists(fs, &path).map_err(failed)?;
        let text = content.as_deref().map(String::from_utf8_lossy);
        self.clean_epochs.lock().push(text.as_deref().and_then(properties::decode_clean_shutdown));
        if content.is_some() {
            fs::remove_if_exists(fs, &path).map_err(failed)?;
            fs.sync_folder(&directory.path).map_err(failed)?;
        }
        Ok(Checkpoints {
            clean: content.is_some(),
            killed: directory.last_run.epoch().is_some(),
            lacks_starts: false,
            recovery_points: directory.read_checkpoint(names::RECOVERY_POINTS)?,
            high_watermarks: directory.read_checkpoint(names::HIGH_WATERMARKS)?,
            log_start_offsets: directory.read_checkpoint(names::LOG_START_OFFSETS)?,
        })
    }

    /// Returns the folders of logs, and takes note of the others.
    fn sort_folders(
        &self,
        directory: &Directory,
        entries: Vec<fs::Entry>,
        now_ms: i64,
    ) -> Vec<(TopicPartition, PathBuf)> {
        let mut folders = Vec::new();
        for entry in entries.into_iter().filter(|entry| entry.is_folder && entry.name != CLUSTER_METADATA) {
            let path = directory.path.join(&entry.name);
            if names::is_deleted_folder(&entry.name) {
                directory.remove_later(path, true, now_ms);
            } else if let Some(partition) = names::parse_stray_folder(&entry.name) {
                self.note_stray(directory, path, partition);
            } else if let Ok(partition) = entry.name.parse() {
                folders.push((partition, path));
            } else {
                tracing::debug!(path = %path.display(), "not a log");
            }
        }
        folders
    }

    /// Opens a log that was there before.
    fn open_log(
        &self,
        place: &DirectorySlot,
        marks: CheckpointedOffsets,
        partition: TopicPartition,
        folder: PathBuf,
        config: LogConfig,
        now_ms: i64,
    ) -> Result<Arc<Log>, Error> {
        let log = Log::open(OpenLog {
            recovery_point: marks.recovery_point,
            log_start_offset: marks.log_start_offset,
            high_watermark: marks.high_watermark,
            clean: marks.clean,
            killed: marks.killed,
            is_new: false,
            ..self.open_new(place, partition, folder, config, now_ms)
        })?;
        // A snapshot may know producers that have long been silent.
        log.expire_producers(now_ms, self.producer_id_expiration_ms.load(Relaxed));
        Ok(log)
    }

    fn open_new(
        &self,
        place: &DirectorySlot,
        partition: TopicPartition,
        folder: PathBuf,
        config: LogConfig,
        now_ms: i64,
    ) -> OpenLog {
        OpenLog {
            number: self.next_number.fetch_add(1, Relaxed),
            partition,
            folder,
            is_new: true,
            directory: Home::new(Arc::clone(&self.directories), &place.directory),
            open_files: Arc::clone(&self.open_files),
            tail_cache: Arc::clone(&self.tail_cache),
            settings: Settings {
                unflushed_bytes: self.options.unflushed_bytes.0,
                verify_crc_on_read: self.options.verify_crc_on_read,
            },
            config,
            recovery_point: Offset::ZERO,
            log_start_offset: None,
            high_watermark: Offset::ZERO,
            clean: false,
            killed: false,
            now_ms,
        }
    }

    fn add(&self, place: &DirectorySlot, log: Arc<Log>) -> Result<(), Error> {
        let mut logs = self.logs.write();
        if let Some(other) = logs.get(log.partition()) {
            let paths = [other, &log].map(|log| log.directory().path.clone());
            let [first, second] = paths;
            return Err(Error::Duplicate { partition: log.partition().clone(), first, second });
        }
        logs.insert(log.partition().clone(), log);
        place.log_count.fetch_add(1, Relaxed);
        Ok(())
    }

    /// Is told of each directory that goes offline, once, on whichever thread met the failure; at once of those that are.
    /// Must not block.
    pub fn on_offline(&self, listener: impl Fn(DirectoryId, &Error) + Send + Sync + 'static) {
        let listener = Arc::new(listener);
        for place in &self.places {
            let listener = Arc::clone(&listener);
            place.directory.set_listener(Box::new(move |id, error| listener(id, error)));
        }
    }

    /// `listener` is told how long each flush of a log's records took, on the thread that flushed. Set once.
    pub fn on_flush(&self, listener: impl Fn(Duration) + Send + Sync + 'static) {
        let listener: FlushListener = Arc::new(listener);
        for place in &self.places {
            place.directory.set_flush_listener(Arc::clone(&listener));
        }
    }

    /// The broker epoch of the last run, if no directory has lost anything since (KIP-966): the server stopped in order, or only its
    /// process was killed. To be asked between [`load`](Self::load) and [`begin_run`](Self::begin_run).
    pub fn previous_broker_epoch(&self) -> Option<BrokerEpoch> {
        let clean = self.clean_epochs.lock();
        if clean.len() != self.places.len() {
            return None;
        }
        let places = clean.iter().zip(&self.places);
        common_epoch(places.map(|(clean, place)| clean.or_else(|| place.directory.last_run.epoch())))
    }

    /// The same for each process since the one of [`previous_broker_epoch`](Self::previous_broker_epoch), if that was killed: none of them has
    /// written anything. So if the controller has registered one of them, it can take the next one for it. A copy of the directories gives
    /// no such number.
    pub fn unfinished_run(&self) -> Option<uuid::Uuid> {
        let epochs = self.places.iter().map(|place| place.directory.last_run.epoch());
        let BrokerEpoch(epoch) = common_epoch(epochs)?;
        let DirectoryId(directory) = self.places.first()?.directory.id();
        Some(uuid::Uuid::from_u128(directory.as_u128() ^ u128::from(epoch.unsigned_abs())))
    }

    /// Notes that the broker has registered, and writes in this epoch from now on.
    pub fn begin_run(&self, epoch: BrokerEpoch) {
        self.online().for_each(|place| place.directory.begin_run(epoch));
    }

    /// Another `producer.id.expiration.ms` from now on.
    pub fn set_producer_id_expiration(&self, expiration: Duration) {
        self.producer_id_expiration_ms.store(policy::millis(expiration), Relaxed);
    }

    /// Another `num.recovery.threads.per.data.dir`, for what is opened or closed from now on.
    pub fn set_threads_per_directory(&self, count: i32) {
        self.threads_per_directory.store(usize::try_from(count).unwrap_or(1), Relaxed);
    }

    /// Returns the log of a partition, if it is here.
    pub fn get(&self, partition: &TopicPartition) -> Option<Arc<Log>> {
        self.logs.read().get(partition).cloned()
    }

    /// Returns the logs of all directories.
    pub fn logs(&self) -> Vec<Arc<Log>> {
        self.logs.read().values().cloned().collect()
    }

    /// The log, made if it does not exist. One of another topic id is an error.
    pub fn get_or_create(&self, create: CreateLog, now_ms: i64) -> Result<Arc<Log>, Error> {
        let _changing = self.changing.lock();
        let CreateLog { partition, topic_id, config, directory } = create;
        if self.closed.load(Acquire) {
            return Err(Error::Closed(partition));
        }
        if let Some(log) = self.get(&partition) {
            log.directory().check()?;
            topic_id.map_or(Ok(()), |topic_id| log.assign_topic_id(topic_id))?;
            log.set_config(config);
            return Ok(log);
        }
        if self.former_names.contains(&partition) {
            self.checkpoint_log_start_offsets()?;
        }
        let unopened = self.find_unopened(&partition, topic_id)?;
        let was_aside = unopened.as_ref().is_some_and(|log| log.marks.log_start_offset.is_none());
        let (place, log) = match unopened {
            Some(unopened) => self.open_again(unopened, &partition, topic_id, config, now_ms)?,
            None => self.make(&partition, directory, config, now_ms)?,
        };
        // Whatever fails from here on, the log is known and can be taken out.
        self.add(place, Arc::clone(&log))?;
        self.broken.lock().remove(&partition);
        topic_id.map_or(Ok(()), |topic_id| log.assign_topic_id(topic_id))?;
        if was_aside && log.log_start_offset() > log.first_segment() {
            self.checkpoint_log_start_offsets()?;
        }
        Ok(log)
    }

    fn make(
        &self,
        partition: &TopicPartition,
        directory: Option<DirectoryId>,
        config: LogConfig,
        now_ms: i64,
    ) -> Result<(&DirectorySlot, Arc<Log>), Error> {
        let preferred = self.moves.take_preferred(partition).and_then(|id| self.place_for_new(Some(id)).ok());
        let place = match preferred.filter(|_| directory.is_none()) {
            Some(place) => place,
            None => self.place_for_new(directory)?,
        };
        let folder = place.directory.path.join(partition.to_string());
        let failed = |error: std::io::Error| place.directory.failed(&folder, &error);
        place.directory.fs.create_folder(&folder).map_err(failed)?;
        let open = self.open_new(place, partition.clone(), folder.clone(), config, now_ms);
        place.directory.note_new_folder(open.number);
        Ok((place, Log::open(open)?))
    }

    fn place_of(&self, directory: DirectoryId) -> Option<&DirectorySlot> {
        self.places.iter().find(|place| place.directory.id() == directory)
    }

    fn place_for_new(&self, asked: Option<DirectoryId>) -> Result<&DirectorySlot, Error> {
        match asked {
            Some(asked) => {
                let place = self.place_of(asked).ok_or(Error::NoDirectory)?;
                place.directory.check().map(|()| place)
            }
            None => self.online().min_by_key(|place| place.log_count.load(Relaxed)).ok_or(Error::NoDirectory),
        }
    }

    /// Takes a log out of use. Its folder is renamed at once and removed by [`maintain`](Self::maintain) after
    /// `file.delete.delay.ms`.
    pub fn delete(&self, partition: &TopicPartition, now_ms: i64) -> Result<(), Error> {
        self.delete_all(std::slice::from_ref(partition), now_ms).pop().map_or(Ok(()), |(_, error)| Err(error))
    }

    /// [Deletes](Self::delete) logs, and makes that durable for all at once. Returns those that stay, and why.
    pub fn delete_all(&self, partitions: &[TopicPartition], now_ms: i64) -> Vec<(TopicPartition, Error)> {
        self.take_out(partitions, |partition| {
            let Some(log) = self.get(partition) else { return self.delete_broken(partition, now_ms) };
            let folder = names::deleted_folder_name(partition, uuid::Uuid::new_v4());
            let due_ms = now_ms.saturating_add(policy::millis(log.config().file_delete_delay_ms));
            log.directory().remove_later(log.close_for_deletion(&folder)?, true, due_ms);
            Ok(log.directory_id())
        })
    }

    /// Takes logs out of use whose topics nobody knows, and keeps all that they have. The folders are renamed as Kafka does;
    /// if the topic is there again, so is its log. Returns those that stay, and why.
    pub fn set_aside(&self, partitions: &[TopicPartition]) -> Vec<(TopicPartition, Error)> {
        self.take_out(partitions, |partition| {
            let log = self.get(partition).ok_or_else(|| self.why_not_open(partition))?;
            log.flush()?;
            let folder =
                log.close_for_deletion(&names::stray_folder_name(partition, uuid::Uuid::new_v4()))?;
            tracing::warn!(
                %partition, folder = %folder.display(),
                "no topic of the cluster owns this log; it is set aside and stays. `mainstem dump` shows what it has. To serve it \
                 again, create the topic, stop the server, put this folder in place of the new partition's and remove \
                 `partition.metadata` from it. If nobody needs it, remove the folder"
            );
            if let Some(topic_id) = log.topic_id() {
                let stray = UnopenedLog::set_aside(log.directory_id(), folder);
                self.strays.lock().insert((topic_id, partition.partition), stray);
            }
            Ok(log.directory_id())
        })
    }

    /// `take_out` returns the directory that the log lies in.
    fn take_out(
        &self,
        partitions: &[TopicPartition],
        take_out: impl Fn(&TopicPartition) -> Result<DirectoryId, Error>,
    ) -> Vec<(TopicPartition, Error)> {
        let _changing = self.changing.lock();
        let mut failed = Vec::new();
        let mut touched = vec![false; self.places.len()];
        for partition in partitions {
            let taken = match self.closed.load(Acquire) {
                true => Err(Error::Closed(partition.clone())),
                false => {
                    self.moves.cancel(partition);
                    take_out(partition)
                }
            };
            match taken {
                Ok(directory) => {
                    let was_open = self.logs.write().remove(partition).is_some();
                    self.former_names.insert(partition.clone());
                    let place = self.places.iter().position(|place| place.directory.id() == directory);
                    let place = place.expect("a log lies in one of the directories");
                    self.places[place].log_count.fetch_sub(usize::from(was_open), Relaxed);
                    touched[place] = true;
                }
                Err(error) => failed.push((partition.clone(), error)),
            }
        }
        for (place, _) in self.places.iter().zip(touched).filter(|(_, touched)| *touched) {
            if let Err(error) = place.directory.sync_names() {
                // The names are durable with the next that are made so; if the power fails before, the logs go at the next start.
                tracing::warn!(%error, "deletions may have to be done again after a loss of power");
            }
        }
        failed
    }

    /// Returns the ids of the log directories.
    pub fn directories(&self) -> Vec<DirectoryId> {
        self.places.iter().map(|place| place.directory.id()).collect()
    }

    /// Describes each log directory with its logs.
    pub fn describe(&self) -> Vec<DirectoryDescription> {
        let logs = self.logs();
        let describe = |place: &DirectorySlot| {
            let directory = &place.directory;
            let space = directory.fs.space(&directory.path).unwrap_or_default();
            let here = logs.iter().filter(|log| log.directory_id() == directory.id());
            let describe_log = |log: &Arc<Log>| LogDescription {
                partition: log.partition().clone(),
                size_in_bytes: log.size_in_bytes(),
                log_end_offset: log.log_end_offset(),
            };
            DirectoryDescription {
                path: directory.path.clone(),
                directory_id: directory.id(),
                offline: directory.is_offline(),
                total_bytes: space.total_bytes,
                usable_bytes: space.usable_bytes,
                logs: here.map(describe_log).collect(),
            }
        };
        self.places.iter().map(describe).collect()
    }

    /// Closes files that are only kept open for the next use, if `error` says that there is no file descriptor left. Returns
    /// whether it is worth another try.
    pub fn make_room(&self, error: &std::io::Error) -> bool {
        descriptors::ran_out(error) && self.open_files.close_some()
    }

    /// Memory that the newest batches of all logs take.
    pub fn tail_cache_bytes(&self) -> usize {
        self.tail_cache.used()
    }

    /// Writes down how far each log is flushed, so that a recovery can begin there.
    pub fn checkpoint_recovery_points(&self) -> Result<(), Error> {
        self.on_each(|place| place.directory.write_recovery_points())
    }

    /// Writes down the high watermark of each log.
    pub fn checkpoint_high_watermarks(&self) -> Result<(), Error> {
        self.write_checkpoints(&HIGH_WATERMARKS)
    }

    /// Of logs that start elsewhere than their first segment.
    pub fn checkpoint_log_start_offsets(&self) -> Result<(), Error> {
        self.former_names.forget_after(|are_there_any| {
            self.log_starts.run(|| self.write_checkpoints(&LOG_START_OFFSETS))?;
            if !are_there_any {
                return Ok(());
            }
            self.checkpoint_recovery_points()?;
            self.checkpoint_high_watermarks()
        })
    }

    /// Does something for each online directory, and reports the first failure after the last.
    fn on_each(&self, mut work: impl FnMut(&DirectorySlot) -> Result<(), Error>) -> Result<(), Error> {
        let results: Vec<_> = self.online().map(&mut work).collect();
        results.into_iter().collect()
    }

    /// Applies retention to every log; returns how many segments went. Once every `log.retention.check.interval.ms`.
    pub fn apply_retention(&self, now_ms: i64) -> usize {
        let mut count = 0;
        for log in self.logs() {
            match log.delete_old_segments(now_ms) {
                Ok(deleted) => count += deleted,
                Err(Error::DirectoryOffline { .. } | Error::Closed(_)) => {}
                Err(error) => tracing::warn!(partition = %log.partition(), %error, "retention failed"),
            }
        }
        count
    }

    /// What is due by time: `flush.ms`, the removal of deleted files, recovery points, silent producers, idle files. To be
    /// called every second or so.
    pub fn maintain(&self, now_ms: i64) {
        for place in self.online() {
            place.directory.remove_due(now_ms);
            place.directory.look_for_room();
            match place.directory.write_recovery_points() {
                // The directory says once what is short.
                Ok(()) | Err(Error::NoSpace(_)) => {}
                Err(error) => tracing::warn!(%error, "recovery points were not written"),
            }
        }
        self.open_files.close_idle(now_ms, IDLE_FILE_MS);
        let checked_ms = now_ms.saturating_sub(self.producers_checked_ms.load(Relaxed));
        let check_producers = checked_ms >= policy::millis(self.options.producer_id_expiration_check);
        if check_producers {
            self.producers_checked_ms.store(now_ms, Relaxed);
        }
        let logs = self.logs();
        for log in &logs {
            if log.is_flush_due(now_ms) {
                log.request_checkpoint();
            }
            // The log is closed, or its directory has said why it failed.
            let _ = log.update_damage();
            if check_producers {
                log.expire_producers(now_ms, self.producer_id_expiration_ms.load(Relaxed));
            }
        }
        self.bound_recovery(&logs);
    }

    /// Keeps what all logs together would have to read after a crash within its bound, beginning with those that would
    /// have to read most.
    fn bound_recovery(&self, logs: &[Arc<Log>]) {
        let unflushed = logs.iter().map(|log| (log.unflushed_bytes(), log));
        let mut unflushed: Vec<_> = unflushed.filter(|(bytes, _)| *bytes > 0).collect();
        let mut total: u64 = unflushed.iter().map(|(bytes, _)| bytes).sum();
        let bound = self.options.unflushed_bytes.0.saturating_mul(UNFLUSHED_LOGS);
        if total <= bound {
            return;
        }
        unflushed.sort_unstable_by_key(|(bytes, _)| std::cmp::Reverse(*bytes));
        for (bytes, log) in unflushed {
            log.request_checkpoint();
            total -= bytes;
            if total <= bound / 2 {
                return;
            }
        }
    }

    /// Flushes and closes all logs, and leaves the directories so that the next start need not check them.
    ///
    /// A directory that fails in this, or that is too full, is left as after a crash.
    pub fn shutdown(&self, broker_epoch: BrokerEpoch) -> Result<(), Error> {
        let _changing = self.changing.lock();
        self.closed.store(true, Release);
        self.moves.stop();
        self.online().for_each(|place| place.scrubber.stop(&place.directory));
        self.all_places().for_each(|place| place.flusher.stop());
        if let Some(place) = &self.metadata_place {
            *place.lock.lock() = None;
        }
        let logs = self.logs();
        self.on_each(|place| {
            let here: Vec<_> = logs.iter().filter(|log| log.directory_id() == place.directory.id()).collect();
            let closed = close_all(&place.directory, &here, self.at_once(PARALLEL_CLOSES)).and_then(|()| self.leave_in_order(place, broker_epoch));
            place.directory.close();
            *place.lock.lock() = None;
            match closed {
                Err(error @ Error::NoSpace(_)) => {
                    tracing::warn!(%error, "the next start checks the logs, because not all could be written");
                    Ok(())
                }
                closed => closed,
            }
        })
    }

    /// Writes down that the logs, which are closed, need not be checked.
    fn leave_in_order(&self, place: &DirectorySlot, broker_epoch: BrokerEpoch) -> Result<(), Error> {
        let directory = &place.directory;
        directory.write_recovery_points()?;
        self.write_checkpoint(place, &HIGH_WATERMARKS)?;
        self.write_checkpoint(place, &LOG_START_OFFSETS)?;
        if let Some(partition) = self.unchecked_log(directory.id()) {
            tracing::warn!(%partition, "the next start checks all logs, because this one could not be opened");
            return Ok(());
        }
        let path = directory.path.join(names::CLEAN_SHUTDOWN);
        let text = properties::encode_clean_shutdown(broker_epoch);
        fs::write_file(&*directory.fs, &path, text.as_bytes())
            .and_then(|()| directory.fs.sync_folder(&directory.path))
            .map_err(|error| directory.failed(&path, &error))
    }
}

impl Drop for LogManager {
    fn drop(&mut self) {
        self.all_places().for_each(|place| place.flusher.stop());
    }
}

impl DirectorySlot {
    fn new(
        path: &Path,
        file_system: Arc<dyn crate::FileSystem>,
        flusher: io::Result<Arc<Flusher>>,
    ) -> Result<Self, Error> {
        let directory = Directory::new(path.to_owned(), file_system);
        let flusher = flusher
            .map_err(|error| directory.take_offline(format!("no thread can be started for it: {error}")))?;
        let (log_count, meta, lock, scrubber) = Default::default();
        Ok(Self { directory, flusher, log_count, meta, lock, scrubber })
    }

    fn claim(&self) -> Result<(), Error> {
        let Directory { path, fs, .. } = &*self.directory;
        let failed = |error: std::io::Error| self.directory.failed(path, &error);
        fs.create_folder(path).map_err(failed)?;
        let lock =
            fs.lock(&path.join(names::LOCK)).map_err(failed)?.ok_or_else(|| Error::Locked(path.clone()))?;
        *self.lock.lock() = Some(lock);
        let file = path.join(names::META_PROPERTIES);
        let Some(content) =
            fs::read_if_exists(&**fs, &file).map_err(|error| self.directory.failed(&file, &error))?
        else {
            return Ok(());
        };
        let text = String::from_utf8_lossy(&content);
        let (cluster_id, node_id, directory_id) = properties::decode_meta(&text)
            .map_err(|why| Error::Malformed { path: file, what: "meta.properties", why })?;
        if let Some(id) = directory_id {
            self.directory.set_id(id);
        }
        *self.meta.lock() = Some((cluster_id, node_id));
        Ok(())
    }

    fn write_meta(&self, owner: &(String, NodeId)) -> Result<(), Error> {
        let path = self.directory.path.join(names::META_PROPERTIES);
        let (cluster_id, node_id) = owner.clone();
        let text = properties::encode_meta(&MetaProperties {
            cluster_id,
            node_id,
            directory_id: self.directory.id(),
        });
        fs::replace_file(&*self.directory.fs, &path, text.as_bytes())
            .map_err(|error| self.directory.failed(&path, &error))
    }

    fn foreign(&self, meta: &(String, NodeId), cluster_id: &str, node_id: NodeId) -> Error {
        Error::Malformed {
            path: self.directory.path.join(names::META_PROPERTIES),
            what: "directory of this server",
            why: format!(
                "it belongs to node {} of cluster `{}`, this is node {node_id} of cluster `{cluster_id}`",
                meta.1, meta.0
            ),
        }
    }
}
