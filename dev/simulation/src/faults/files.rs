//! Accidents to the files of a node that is down.
use crate::{clients::QUIET_GROUP, machine::DATA, replicas::METADATA};
use host::files::{FileSystem, MemoryFileSystem};
use mainstem_simulation::Random;
use records::Batches;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

/// No checksum covers the bytes of a batch before this one. The tests of `storage` change those.
const FIRST_CHECKED_BYTE: usize = 17;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Harm {
    Indexes,
    OldestSegment,
    AnySegment,
    Folder,
    /// A bit of the quiet group's last commit, or else any log file.
    LastCommit,
    LogFile,
    AnyFile,
}

/// What operators and file system checks do.
const USUAL: [Harm; 3] = [Harm::Indexes, Harm::OldestSegment, Harm::AnySegment];
const OTHERS: [Harm; 6] = [
    Harm::Folder,
    Harm::LastCommit,
    Harm::LogFile,
    Harm::AnyFile,
    Harm::AnyFile,
    Harm::AnyFile,
];

pub(super) struct Accident<'a> {
    pub(super) disk: &'a MemoryFileSystem,
    /// The files as they were some time ago.
    pub(super) older: &'a BTreeMap<PathBuf, Vec<u8>>,
    /// Whether other nodes have the metadata log.
    pub(super) has_other_controllers: bool,
    /// Whether each folder gets one of the [`USUAL`] accidents, in turn.
    pub(super) is_usual: bool,
    pub(super) random: &'a mut Random,
}

impl Accident<'_> {
    /// Harms the log directory itself, one of its folders, or each of them. Says what has happened.
    pub(super) fn happen(&mut self) -> Vec<String> {
        let files = self.disk.files();
        let folders: BTreeSet<&Path> = files.iter().filter_map(|(path, _)| path.parent()).collect();
        let may_be_harmed = |folder: &&Path| {
            *folder != Path::new(DATA)
                && (self.has_other_controllers || !folder.ends_with(METADATA))
        };
        let folders: Vec<_> = folders.into_iter().filter(may_be_harmed).collect();
        let chosen = match self.random.below(8) {
            _ if self.is_usual => folders,
            0 => vec![Path::new(DATA)],
            1 => vec![self.random.pick(&folders)],
            _ => folders,
        };
        let harm = |(folder, usual): (&Path, &Harm)| {
            let inside = files
                .iter()
                .filter(|(path, _)| path.parent() == Some(folder));
            self.harm(
                folder,
                *usual,
                &inside
                    .map(|(path, content)| (&**path, &content[..]))
                    .collect::<Vec<_>>(),
            )
        };
        chosen
            .into_iter()
            .zip(USUAL.iter().cycle())
            .map(harm)
            .collect()
    }

    fn harm(&mut self, folder: &Path, usual: Harm, files: &[(&Path, &[u8])]) -> String {
        let logs: Vec<_> = files
            .iter()
            .copied()
            .filter(|(path, _)| is_log(path))
            .collect();
        let name = folder.display();
        let remove = |is_meant: &dyn Fn(&Path) -> bool| {
            for (path, _) in files.iter().filter(|(path, _)| is_meant(path)) {
                self.disk.remove_file(path).expect("the file is there");
            }
        };
        let last_commit = logs.iter().rev().find_map(|(path, content)| {
            let at = content
                .windows(QUIET_GROUP.len())
                .rposition(|bytes| bytes == QUIET_GROUP.as_bytes())?;
            Some((*path, *content, at))
        });
        let harm = match self.is_usual {
            _ if logs.is_empty() => Harm::AnyFile,
            true if last_commit.is_some() => Harm::LastCommit,
            true => usual,
            false => self.random.pick(&[&USUAL[..], &OTHERS[..]].concat()),
        };

        match (harm, last_commit) {
            (Harm::Indexes, _) => {
                remove(&|path| path.to_string_lossy().ends_with("index"));
                format!("the indexes of {name} are removed")
            }
            (Harm::OldestSegment | Harm::AnySegment, _) => {
                let (segment, _) = if harm == Harm::OldestSegment {
                    logs[0]
                } else {
                    self.random.pick(&logs)
                };
                remove(&|path| path.file_stem() == segment.file_stem());
                format!("the segment {} is removed", segment.display())
            }
            (Harm::Folder, _) => {
                self.disk
                    .remove_folder(folder)
                    .expect("the folder is there");
                format!("{name} is removed")
            }
            (Harm::LastCommit, Some((path, content, at))) => self.flip(path, content, at),
            (Harm::LastCommit | Harm::LogFile | Harm::AnyFile, _) => {
                let (path, content) =
                    self.random
                        .pick(if harm == Harm::AnyFile { files } else { &logs });
                self.harm_file(path, content)
            }
        }
    }

    fn harm_file(&mut self, path: &Path, content: &[u8]) -> String {
        let at = self.random.below(content.len().max(1) as u64) as usize;
        let (content, what) = match (self.random.below(5), self.older.get(path)) {
            (0, _) => (Vec::new(), "emptied".to_owned()),
            (1, _) => (content[..at].to_vec(), format!("cut to {at} bytes")),
            (2, Some(older)) if older != content => {
                (older.clone(), "replaced by an older copy".to_owned())
            }
            (2 | 3, _) if !content.is_empty() => {
                return self.flip(
                    path,
                    content,
                    if is_log(path) {
                        checked_byte(content, at)
                    } else {
                        at
                    },
                );
            }
            _ => {
                self.disk.remove_file(path).expect("the file is there");
                return format!("{} is removed", path.display());
            }
        };
        self.disk.plant(path, content);
        format!("{} is {what}", path.display())
    }

    fn flip(&mut self, path: &Path, content: &[u8], at: usize) -> String {
        let mut content = content.to_vec();
        content[at] ^= 1 << self.random.below(8);
        self.disk.plant(path, content);
        format!("a bit of byte {at} of {} changes", path.display())
    }
}

fn is_log(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "log")
}

/// Returns the first byte from `at` on that the checksum of a batch covers.
fn checked_byte(segment: &[u8], at: usize) -> usize {
    let mut start = 0;
    for batch in Batches::new(segment.to_vec().into()).map_while(Result::ok) {
        if start + batch.bytes().len() > at {
            return at.max(start + FIRST_CHECKED_BYTE);
        }
        start += batch.bytes().len();
    }
    at
}
