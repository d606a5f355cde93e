//! The log against a list, under anything that openraft may ask of it and any number of restarts.
use super::{DISK, machine, open_log, open_log_on};
use crate::{
    log_store::{Anchor, LogStore},
    raft_types::{Entry, EntryPayload, LogId, MetadataBatch, Vote, VoterKey, log_id},
};
use base::{NodeId, Offset};
use bytes::Bytes;
use host::files::{FileSystem as _, MemoryFileSystem, OsFileSystem};
use openraft::{
    entry::RaftEntry as _,
    storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt as _},
};
use proptest::prelude::*;
use std::path::Path;
use uuid::Uuid;

#[derive(Clone, Debug)]
enum Step {
    /// Entries of so many records each; none is a blank entry. Perhaps a new term begins.
    Append {
        new_term: bool,
        records: Vec<usize>,
    },
    /// Cuts off so many entries.
    Truncate(usize),
    /// A snapshot of all but so many entries.
    Purge(usize),
    Reopen,
}

fn step() -> impl Strategy<Value = Step> {
    let append = (any::<bool>(), prop::collection::vec(0..4usize, 1..5))
        .prop_map(|(new_term, records)| Step::Append { new_term, records });
    prop_oneof![
        4 => append,
        1 => (0..4usize).prop_map(Step::Truncate),
        1 => (0..6usize).prop_map(Step::Purge),
        2 => Just(Step::Reopen),
    ]
}

#[derive(Default)]
struct Model {
    entries: Vec<(Entry, Offset)>,
    term: u64,
    next_offset: Offset,
    anchor: Option<Anchor>,
    purged: usize,
}

impl Model {
    fn make(&mut self, records: usize) -> Entry {
        let index = self.entries.len() as u64;
        let value = |n| Bytes::from(format!("record {n} of entry {index} in term {}", self.term));
        let payload = match records {
            0 => EntryPayload::Blank,
            _ => EntryPayload::Normal(MetadataBatch {
                timestamp_ms: 7,
                records: (0..records).map(value).collect(),
                kraft_version: None,
            }),
        };
        let entry = Entry::new(log_id(self.term, index), payload);
        self.entries.push((entry.clone(), self.next_offset));
        self.next_offset = self.next_offset.plus(records.max(1) as i64);
        entry
    }

    fn last_log_id(&self) -> Option<LogId> {
        self.entries.last().map(|(entry, _)| entry.log_id)
    }
}

async fn check(log: &mut LogStore, model: &Model) {
    let state = log.get_log_state().await.unwrap();
    assert_eq!(state.last_log_id, model.last_log_id());
    assert_eq!(
        state.last_purged_log_id,
        model.anchor.map(|anchor| anchor.last_log_id)
    );
    assert_eq!(log.log_end_offset(), model.next_offset);

    let entries = log.try_get_log_entries(..).await.unwrap();
    let expected: Vec<_> = model.entries[model.purged..]
        .iter()
        .map(|(entry, _)| entry.clone())
        .collect();
    assert_eq!(entries, expected);
    for (entry, offset) in &model.entries[model.purged..] {
        let end = offset.plus(crate::entry::record_count(entry));
        assert_eq!(log.end_offset_of(entry.log_id.index), Some(end));
    }
}

async fn play(dir: &Path, steps: Vec<Step>) {
    let open = |anchor| open_log(dir, anchor, 400).unwrap();
    let key = VoterKey {
        id: NodeId(1),
        directory: Uuid::from_u128(1),
    };
    let mut log = open(None);
    let mut model = Model::default();

    for step in steps {
        match step {
            Step::Append { new_term, records } => {
                if new_term || model.term == 0 {
                    model.term += 1;
                    log.save_vote(&Vote::new_committed(model.term, key))
                        .await
                        .unwrap();
                }
                let entries: Vec<_> = records
                    .into_iter()
                    .map(|records| model.make(records))
                    .collect();
                log.blocking_append(entries).await.unwrap();
            }
            Step::Truncate(count) => {
                let keep = model.entries.len().saturating_sub(count).max(model.purged);
                if let Some((_, offset)) = model.entries.get(keep) {
                    model.next_offset = *offset;
                }
                model.entries.truncate(keep);
                log.truncate_after(model.last_log_id()).await.unwrap();
            }
            Step::Purge(but) => {
                let count = model.entries.len().saturating_sub(but);
                if count > model.purged {
                    let last_log_id = model.entries[count - 1].0.log_id;
                    let end_offset = model
                        .entries
                        .get(count)
                        .map_or(model.next_offset, |(_, offset)| *offset);
                    model.anchor = Some(Anchor {
                        last_log_id,
                        end_offset,
                    });
                    model.purged = count;
                    log.keep_from(end_offset);
                    log.purge(last_log_id).await.unwrap();
                }
            }
            Step::Reopen => {
                drop(log);
                log = open(model.anchor);
                let vote = log.read_vote().await.unwrap();
                assert_eq!(
                    vote.map(|vote| vote.leader_id.term),
                    (model.term > 0).then_some(model.term)
                );
            }
        }
        check(&mut log, &model).await;
    }
}

#[tokio::test]
async fn a_segment_that_a_snapshot_reaches_into_is_closed() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open_log(dir.path(), None, 1 << 20).unwrap();
    let mut model = Model {
        term: 1,
        ..Model::default()
    };
    let key = VoterKey {
        id: NodeId(1),
        directory: Uuid::from_u128(1),
    };
    log.save_vote(&Vote::new_committed(1, key)).await.unwrap();

    let ids: Vec<_> = (0..3).map(|_| model.make(1)).collect();
    log.blocking_append(ids.clone()).await.unwrap();
    log.purge(ids[1].log_id).await.unwrap();
    let last = model.make(1);
    log.blocking_append([last.clone()]).await.unwrap();
    assert_eq!(
        crate::segments::list(&OsFileSystem, dir.path()).unwrap(),
        [Offset(0), Offset(3)]
    );
    log.keep_from(Offset(3));
    log.purge(ids[2].log_id).await.unwrap();
    assert_eq!(
        crate::segments::list(&OsFileSystem, dir.path()).unwrap(),
        [Offset(3)]
    );
}

/// The files as they are when a machine loses power after it got the snapshot of another
/// controller. They say more than was committed.
#[tokio::test]
async fn another_controllers_snapshot_takes_the_place_of_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open_log(dir.path(), None, 1 << 20).unwrap();
    let mut model = Model {
        term: 1,
        ..Model::default()
    };
    let key = VoterKey {
        id: NodeId(1),
        directory: Uuid::from_u128(1),
    };
    log.save_vote(&Vote::new(2, key)).await.unwrap();
    log.blocking_append([1, 1, 100].map(|records| model.make(records)))
        .await
        .unwrap();
    log.close().await;

    let anchor = Anchor {
        last_log_id: log_id(2, 50),
        end_offset: Offset(30),
    };
    for added in 0..2 {
        let mut log = open_log(dir.path(), Some(anchor), 1 << 20).unwrap();
        assert_eq!(log.log_end_offset(), Offset(30 + added));
        let next = Entry::new(log_id(2, 51 + added as u64), EntryPayload::Blank);
        log.blocking_append([next]).await.unwrap();
        log.close().await;
    }

    assert_eq!(
        crate::segments::list(&OsFileSystem, dir.path()).unwrap(),
        [Offset(30)]
    );
}

#[tokio::test]
async fn an_append_to_several_segments_survives_a_crash() {
    let disk = MemoryFileSystem::new();
    let dir = Path::new(DISK);
    disk.create_folder(dir).unwrap();
    let mut log = open_log_on(&machine(&disk), dir, None, 400).unwrap();
    let mut model = Model {
        term: 1,
        ..Model::default()
    };
    let key = VoterKey {
        id: NodeId(1),
        directory: Uuid::from_u128(1),
    };
    log.save_vote(&Vote::new_committed(1, key)).await.unwrap();

    let entries: Vec<_> = (0..20).map(|_| model.make(2)).collect();
    log.blocking_append(entries).await.unwrap();
    assert!(crate::segments::list(&disk, dir).unwrap().len() > 3);
    for seed in 0..50 {
        let mut left = open_log_on(&machine(&disk.crash(seed)), dir, None, 400).unwrap();
        check(&mut left, &model).await;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, ..ProptestConfig::default() })]
    #[test]
    fn the_log_is_a_list_of_entries(steps in prop::collection::vec(step(), 1..25)) {
        let dir = tempfile::tempdir().unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(play(dir.path(), steps));
    }
}
