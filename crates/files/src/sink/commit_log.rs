//! The commit log of one topic partition: a folder in the store that says how far the partition is
//! written.
//!
//! 1. A task writes its closed files into the folder, under random names that begin with the number
//!    of the next commit.
//! 2. It creates the file `NUMBER.json` with those names, their final paths and the next offset.
//!    Only one task can, and that is the commit.
//! 3. It moves the files to their paths. Whoever reads the log first finishes this for the last
//!    commit.
//!
//! Old commits are deleted, so a task that was frozen can create one of their numbers again. It
//! then sees a later commit, and moves nothing.
//!
//! A commit names its cluster, its topic and its `topics.dir`, since connectors of one name can
//! share a store.

use super::{content::Content, plan::Plan, reset::Reset};
use connect_api::{
    Error, Result,
    loss::{Fingerprint, TopicChange, TopicIdentity},
    record::SinkRecord,
};
use file_io::store::{self, Entry, ErrorKind, Store, if_found};
use serde_json::{Value as Json, json};

/// How many commits stay, so that a listing which races with a commit still shows a recent one.
const KEPT_COMMITS: u64 = 3;

pub(super) struct CommitLog {
    folder: String,
    /// Differs between any two logs, also of different stores.
    pub(super) place: String,
    topics_dir: String,
    identity: TopicIdentity,
    /// The number of the next commit.
    sequence: u64,
    /// The offset behind the last commit.
    pub(super) next_offset: Option<i64>,
    /// No record before that offset has a later timestamp.
    pub(super) max_timestamp: Option<i64>,
    /// The worker compares it with the topic before it skips records.
    pub(super) last_record: Option<Fingerprint>,
    pub(super) reset: Option<Reset>,
}

/// How far a commit has written its partition.
#[derive(Clone, Copy)]
pub(super) struct End {
    pub(super) next_offset: i64,
    pub(super) max_timestamp: i64,
    pub(super) last_record: Option<Fingerprint>,
}

pub(super) struct ClosedFile {
    pub(super) path: String,
    pub(super) content: Content,
    /// Its path in the log, once it is there.
    pub(super) staged: Option<String>,
}

/// What became of an attempt to commit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Committed,
    /// The same, but all earlier commits were gone.
    CommittedToEmptyLog,
    /// Another task has written the partition.
    Overtaken,
    /// The log ends at an earlier commit than before, and nothing was added.
    RolledBack,
}

/// The files in the folder of a log, and its last commit with its number.
struct Listing {
    entries: Vec<Entry>,
    last: Option<(u64, Json)>,
}

impl Listing {
    fn read(store: &dyn Store, folder: &str) -> store::Result<Self> {
        let mut entries = Vec::new();
        if_found(store.list(folder, false, &mut |entry| entries.push(entry)))?;
        let commits = entries.iter().filter(|entry| is_commit(entry));
        let last = commits
            .filter_map(|entry| Some((number(entry)?, entry.clone())))
            .max_by_key(|(number, _)| *number);

        let Some((sequence, mut entry)) = last else {
            return Ok(Self {
                entries,
                last: None,
            });
        };

        let bytes = store.open(&mut entry)?.read(0..entry.size.max(1))?;
        Ok(Self {
            entries,
            last: Some((sequence, serde_json::from_slice(&bytes).unwrap_or_default())),
        })
    }
}

impl CommitLog {
    /// Each `topics.dir` but the default has a folder of its own within that of the partition. A
    /// log that has begun in the folder of the partition stays there.
    pub(super) fn open(
        store: &dyn Store,
        plan: &Plan,
        first: &SinkRecord,
        identity: TopicIdentity,
    ) -> Result<Self> {
        let topics_dir = plan.topics_dir().to_owned();
        let outer = plan
            .logs
            .join(&format!("{}/{}", first.at.topic, first.at.partition));
        let folder = outer.join(&format!("topics.dir={topics_dir}")).path;
        let place = format!("{}{folder}", outer.store);
        let mut log = Self {
            folder,
            place,
            topics_dir,
            identity,
            sequence: 0,
            next_offset: None,
            max_timestamp: None,
            last_record: None,
            reset: None,
        };

        if !plan.has_commit_log {
            return Ok(log);
        }
        let mut listing =
            Listing::read(store, &log.folder).map_err(|error| explain(plan, error))?;
        if listing.last.is_none() {
            let found = Listing::read(store, &outer.path)?;
            if found
                .last
                .as_ref()
                .map_or(log.topics_dir == "topics", |(_, last)| {
                    has_our_folder(last, plan, &first.record.topic)
                })
            {
                (log.folder, listing) = (outer.path, found);
            }
        }

        log.recover(store, plan, listing)?;
        Ok(log)
    }

    pub(super) fn folder(&self) -> &str {
        &self.folder
    }

    /// Moves the log to an offset that a person has chosen, with a commit that has no files.
    pub(super) fn obey(
        &mut self,
        store: &dyn Store,
        plan: &Plan,
        reset: Reset,
        next_offset: i64,
    ) -> Result<()> {
        let end = End {
            next_offset,
            max_timestamp: reset.max_timestamp.unwrap_or(0),
            last_record: None,
        };
        self.reset = Some(reset);

        match self.commit(store, plan, &mut [], end)? {
            Outcome::Committed | Outcome::CommittedToEmptyLog => Ok(()),
            Outcome::Overtaken | Outcome::RolledBack => Err(Error::retriable(format!(
                "the commit log {} has changed while its offset was set",
                self.folder
            ))),
        }
    }

    /// Makes files visible. After an error, it must be called again with the same files.
    pub(super) fn commit(
        &mut self,
        store: &dyn Store,
        plan: &Plan,
        files: &mut [ClosedFile],
        End {
            next_offset,
            max_timestamp,
            last_record,
        }: End,
    ) -> Result<Outcome> {
        if !plan.has_commit_log {
            for file in files.iter_mut().filter(|file| file.staged.is_none()) {
                store.write(&file.path, &mut file.content.reader())?;
                file.staged = Some(file.path.clone());
            }
            self.next_offset = Some(next_offset);
            return Ok(Outcome::Committed);
        }

        let path = self.path(self.sequence);
        let before = self.sequence;
        let mut success = Outcome::Committed;
        if before > 0 && if_found(store.stat(&self.path(before - 1)))?.is_none() {
            let listing = Listing::read(store, &self.folder)?;
            match listing.last {
                None => success = Outcome::CommittedToEmptyLog,
                Some((last, _)) if last + 1 < before => {
                    return self
                        .recover(store, plan, listing)
                        .map(|_| Outcome::RolledBack);
                }
                Some(_) => {}
            }
        }

        for file in files.iter_mut().filter(|file| file.staged.is_none()) {
            let staged = store::temporary(&format!("{}/{:020}", self.folder, self.sequence));
            store
                .write(&staged, &mut file.content.reader())
                .map_err(|error| explain(plan, error))?;
            file.staged = Some(staged);
        }

        let moves: Vec<_> = files
            .iter()
            .map(|file| json!({"staged": file.staged, "path": file.path}))
            .collect();
        let commit = json!({
            "cluster_id": self.identity.cluster_id,
            "topic_id": self.identity.topic_id,
            "topics_dir": self.topics_dir,
            "next_offset": next_offset,
            "max_timestamp": max_timestamp,
            "last_record": last_record,
            "reset": self.reset.map(Reset::to_json),
            "files": moves,
        });

        let taken = match store.create(&path, commit.to_string().as_bytes()) {
            Err(error) if error.kind == ErrorKind::Exists => Some(error),
            created => created.map(|()| None)?,
        };
        let last = self.recover(store, plan, Listing::read(store, &self.folder)?)?;
        if self.sequence <= before {
            self.sequence = before;
            let lost = || {
                store::Error::new(
                    ErrorKind::Unavailable,
                    format!("{path} is not listed, although it was created"),
                )
            };
            return Err(taken.unwrap_or_else(lost).into());
        }

        Ok(if last == commit {
            success
        } else {
            Outcome::Overtaken
        })
    }

    fn path(&self, sequence: u64) -> String {
        format!("{}/{sequence:020}.json", self.folder)
    }

    /// Fails if the offset of a commit belongs to another topic. Its files have the names that ours
    /// would get.
    fn check_identity(&self, commit: &Json) -> Result<()> {
        let id = |key: &str| commit[key].as_str().map(str::to_owned);
        let stored = TopicIdentity {
            cluster_id: id("cluster_id"),
            topic_id: id("topic_id"),
        };
        let origin = match self.identity.change_since(&stored) {
            None => return Ok(()),
            Some(TopicChange::OtherCluster) => {
                format!("another Kafka cluster, {}", commit["cluster_id"])
            }
            Some(TopicChange::Recreated) => {
                format!(
                    "the topic id {}, so the topic was created anew",
                    commit["topic_id"]
                )
            }
        };
        Err(Error::new(format!(
            "the commit log {} belongs to {origin}; new files would replace those in {:?}, so \
             give this connector another topics.dir",
            self.folder, self.topics_dir
        ))
        .without_restart())
    }

    /// Finishes the last commit and returns it, and deletes what is left of earlier ones.
    fn recover(&mut self, store: &dyn Store, plan: &Plan, listing: Listing) -> Result<Json> {
        let Listing {
            entries,
            last: Some((sequence, commit)),
        } = listing
        else {
            return Ok(Json::Null);
        };

        self.check_identity(&commit)?;
        let damaged = || {
            Error::new(format!(
                "the commit {} is damaged; restore it, or give this connector another topics.dir \
                 and logs.dir",
                self.path(sequence)
            ))
        };
        let next_offset = commit["next_offset"].as_i64().ok_or_else(damaged)?;

        // Older commits lack these members. One of another type would turn its check off.
        let last_record =
            serde_json::from_value(commit["last_record"].clone()).map_err(|_| damaged())?;
        let max_timestamp =
            serde_json::from_value(commit["max_timestamp"].clone()).map_err(|_| damaged())?;
        if ["cluster_id", "topic_id", "topics_dir"]
            .into_iter()
            .any(|key| !matches!(commit[key], Json::Null | Json::String(_)))
        {
            return Err(damaged());
        }

        let mut moved = std::collections::HashSet::new();
        for file in commit["files"].as_array().ok_or_else(damaged)? {
            let (staged, path) = file["staged"]
                .as_str()
                .zip(file["path"].as_str())
                .ok_or_else(damaged)?;

            // Whoever can write into the folder could make the sink move any file of its user. But
            // a folder that was moved also names other paths, where nothing is left.
            if !plan.root.contains(staged) || !plan.root.contains(path) {
                match if_found(store.stat(staged))? {
                    Some(_) => return Err(damaged()),
                    None => continue,
                }
            }

            // A file that is gone was moved by another task, or by an earlier attempt.
            if let Err(error) = store.rename(staged, path)
                && (error.kind != ErrorKind::NotFound || if_found(store.stat(staged))?.is_some())
            {
                return Err(explain(plan, error));
            }
            moved.insert(staged);
        }

        for entry in entries
            .iter()
            .filter(|entry| !moved.contains(entry.path.as_str()))
        {
            let kept = if is_commit(entry) { KEPT_COMMITS } else { 0 };
            if number(entry).is_some_and(|number| number.saturating_add(kept) <= sequence) {
                store.delete(&entry.path)?;
            }
        }

        (self.sequence, self.next_offset) = (sequence + 1, Some(next_offset));
        (self.max_timestamp, self.last_record) = (max_timestamp, last_record);
        self.reset = Reset::parse(&commit["reset"]);
        Ok(commit)
    }
}

/// A commit without `topics_dir` shows it in the paths of its files, in which the folder of a topic
/// follows it.
fn has_our_folder(commit: &Json, plan: &Plan, topic: &str) -> bool {
    match (
        commit["topics_dir"].as_str(),
        commit["files"][0]["path"].as_str(),
    ) {
        (Some(folder), _) => folder == plan.topics_dir(),
        (None, Some(path)) => plan
            .topics
            .relative(path)
            .is_some_and(|rest| rest.split('/').skip(1).all(|it| it != topic)),
        (None, None) => true,
    }
}

/// Names the ways out for a role that may only write below `topics.dir`.
pub(super) fn explain(plan: &Plan, error: store::Error) -> Error {
    if error.kind != ErrorKind::Refused || !plan.root.is_bucket() {
        return error.into();
    }
    Error::new(format!(
        "{error}; the commit log needs the rights to list, read, write and delete below \
         logs.dir, and commit.log.enabled=false does without them"
    ))
}

fn is_commit(entry: &Entry) -> bool {
    entry
        .name()
        .split_once('.')
        .is_some_and(|(_, rest)| rest == "json")
}

fn number(entry: &Entry) -> Option<u64> {
    entry
        .name()
        .split_once('.')
        .filter(|(number, _)| number.len() == 20)?
        .0
        .parse()
        .ok()
}
