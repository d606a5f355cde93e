//! The commit log of one topic partition: a folder in the store that says how far the partition is written.
//!
//! 1. A task writes its closed files into the folder, under random names that begin with the number of the next commit.
//! 2. It creates the file `NUMBER.json` with those names, their final paths and the next offset. Only one task can, and that is the commit.
//! 3. It moves the files to their paths. Whoever reads the log first finishes this for the last commit.
//!
//! Old commits are deleted, so a task that was frozen can create one of their numbers again. It then sees a later commit, and moves nothing.

use super::content::Content;
use crate::store::{self, Entry, ErrorKind, Store, if_found};
use serde_json::{Value as Json, json};

/// How many commits stay, so that a listing which races with a commit still shows a recent one.
const KEPT_COMMITS: u64 = 3;

pub(super) struct CommitLog {
    folder: String,
    /// The number of the next commit.
    sequence: u64,
    /// The offset behind the last commit.
    pub(super) next_offset: Option<i64>,
    /// No record before that offset has a later timestamp.
    pub(super) max_timestamp: Option<i64>,
}

pub(super) struct ClosedFile {
    pub(super) path: String,
    pub(super) content: Content,
    /// Its path in the log, once it is there.
    pub(super) staged: Option<String>,
}

impl CommitLog {
    pub(super) fn open(store: &dyn Store, folder: String) -> store::Result<Self> {
        let mut log = Self { folder, sequence: 0, next_offset: None, max_timestamp: None };
        log.recover(store)?;
        Ok(log)
    }

    pub(super) fn folder(&self) -> &str {
        &self.folder
    }

    /// Returns whether the last commit is now that of these files. Otherwise another task has written the partition.
    ///
    /// After an error, it must be called again with the same files.
    pub(super) fn commit(
        &mut self,
        store: &dyn Store,
        files: &mut [ClosedFile],
        (next_offset, max_timestamp): (i64, i64),
    ) -> store::Result<bool> {
        let path = format!("{}/{:020}.json", self.folder, self.sequence);
        for file in files.iter_mut().filter(|file| file.staged.is_none()) {
            let staged = store::temporary(&format!("{}/{:020}", self.folder, self.sequence));
            store.write(&staged, &mut file.content.reader())?;
            file.staged = Some(staged);
        }
        let moves: Vec<_> =
            files.iter().map(|file| json!({"staged": file.staged, "path": file.path})).collect();
        let commit = json!({"next_offset": next_offset, "max_timestamp": max_timestamp, "files": moves});
        let taken = match store.create(&path, commit.to_string().as_bytes()) {
            Err(error) if error.kind == ErrorKind::Exists => Some(error),
            created => created.map(|()| None)?,
        };
        let before = self.sequence;
        let last = self.recover(store)?;
        if self.sequence <= before {
            self.sequence = before;
            let lost = || {
                store::Error::new(
                    ErrorKind::Unavailable,
                    format!("{path} is not listed, although it was created"),
                )
            };
            return Err(taken.unwrap_or_else(lost));
        }
        Ok(last == commit)
    }

    /// Finishes the last commit and returns it, and deletes what is left of earlier ones.
    fn recover(&mut self, store: &dyn Store) -> store::Result<Json> {
        let mut entries = Vec::new();
        if_found(store.list(&self.folder, false, &mut |entry| entries.push(entry)))?;
        let is_commit = |entry: &Entry| entry.name().split_once('.').is_some_and(|(_, rest)| rest == "json");
        let last =
            entries.iter().filter(|entry| is_commit(entry)).filter_map(|entry| Some((number(entry)?, entry)));
        let Some((sequence, last)) = last.max_by_key(|(number, _)| *number) else { return Ok(Json::Null) };
        let mut last = last.clone();
        let bytes = store.open(&mut last)?.read(0..last.size.max(1))?;
        let commit: Json = serde_json::from_slice(&bytes).unwrap_or_default();
        let damaged =
            || store::Error::new(ErrorKind::Refused, format!("the commit {} is damaged", last.path));
        let next_offset = commit["next_offset"].as_i64().ok_or_else(damaged)?;
        let mut moved = std::collections::HashSet::new();
        for file in commit["files"].as_array().ok_or_else(damaged)? {
            let (staged, path) = file["staged"].as_str().zip(file["path"].as_str()).ok_or_else(damaged)?;
            // A file that is gone was moved by another task, or by an earlier attempt.
            if let Err(error) = store.rename(staged, path)
                && (error.kind != ErrorKind::NotFound || if_found(store.stat(staged))?.is_some())
            {
                return Err(error);
            }
            moved.insert(staged);
        }
        for entry in entries.iter().filter(|entry| !moved.contains(entry.path.as_str())) {
            let kept = if is_commit(entry) { KEPT_COMMITS } else { 0 };
            if number(entry).is_some_and(|number| number.saturating_add(kept) <= sequence) {
                store.delete(&entry.path)?;
            }
        }
        (self.sequence, self.next_offset) = (sequence + 1, Some(next_offset));
        self.max_timestamp = commit["max_timestamp"].as_i64();
        Ok(commit)
    }
}

fn number(entry: &Entry) -> Option<u64> {
    entry.name().split_once('.').filter(|(number, _)| number.len() == 20)?.0.parse().ok()
}
