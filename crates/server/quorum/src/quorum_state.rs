//! The vote of this node, in the file `quorum-state` beside the log, in the JSON that Kafka writes
//! there.
//!
//! Kafka keeps the leader that is known and the vote that was given; for openraft both are one
//! vote, which is committed once its node leads. A file of a Kafka node that followed another
//! therefore reads as a vote for nobody. One field is ours, which Kafka passes over: the cluster,
//! so that a changed `meta.properties` is noticed.
use crate::{
    disk::{self, invalid},
    raft_types::{Vote, VoterKey},
};
use base::{NodeId, TopicId};
use host::files::{self, Access, FileSystem};
use planted::planted;
use serde_json::{Value, json};
use std::{
    io::{self, IoSlice},
    path::Path,
};

pub(crate) const FILE_NAME: &str = "quorum-state";
const DATA_VERSION: i64 = 1;
/// What Kafka writes with `controller.quorum.voters`. It names no directory of a voter.
const WITHOUT_DIRECTORIES: i64 = 0;
/// The field that is ours.
const CLUSTER_ID: &str = "cluster_id";
/// Room for the longest vote, beside the name of the cluster. A full disk then takes every later
/// one in its place.
const ROOM: usize = 192;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QuorumState {
    /// `None` for a vote that was given to nobody here.
    pub(crate) vote: Option<Vote>,
    /// `None` where another program wrote the file.
    pub(crate) cluster_id: Option<String>,
}

/// `None` if there is no such file.
pub(crate) fn read(fs: &dyn FileSystem, dir: &Path) -> io::Result<Option<QuorumState>> {
    let path = dir.join(FILE_NAME);
    let Some(contents) = files::read_if_exists(fs, &path)? else {
        return Ok(None);
    };
    let state = std::str::from_utf8(&contents)
        .map_err(Invalid::from)
        .and_then(parse);
    state.map(Some).map_err(|error| {
        let text = format!(
            "{} is damaged ({error}); nothing was changed; restore it from a backup, or remove \
             it: a quorum of one voter does without",
            path.display()
        );
        invalid(text)
    })
}

/// The vote is on disk when this returns. A full disk has room for it: that of the vote before.
pub(crate) fn write(
    fs: &dyn FileSystem,
    dir: &Path,
    vote: &Vote,
    cluster_id: &str,
) -> io::Result<()> {
    let mut contents = format(vote, cluster_id)?;
    fill(&mut contents, ROOM + cluster_id.len());
    let path = dir.join(FILE_NAME);
    if planted!(VoteNotSynced)
        && let Some(before) = fs.find(&path)?
    {
        return overwrite(fs, &path, before.length, contents);
    }

    match disk::replace(
        fs,
        &path,
        &dir.join("quorum-state.tmp"),
        contents.as_bytes(),
    ) {
        Err(error) if disk::shortage(&error).is_some() => match fs.find(&path)? {
            Some(before) => overwrite(fs, &path, before.length, contents),
            None => Err(error),
        },
        replaced => replaced,
    }
}

/// Writes over the old text and never shortens the file, so that it is one write within one sector
/// of the disk. A file that is too short gets its spaces first: if the disk has no room for them,
/// the old vote is still whole.
fn overwrite(
    fs: &dyn FileSystem,
    path: &Path,
    length: u64,
    mut contents: String,
) -> io::Result<()> {
    let length = usize::try_from(length).unwrap_or(0);
    fill(&mut contents, length);
    let file = fs.open(path, Access::Existing)?;
    let spaces = " ".repeat(contents.len() - length);
    files::write_all_at(
        &*file,
        &mut [IoSlice::new(spaces.as_bytes())],
        length as u64,
    )?;
    files::write_all_at(&*file, &mut [IoSlice::new(contents.as_bytes())], 0)?;
    if planted!(VoteNotSynced) {
        return Ok(());
    }
    file.sync()
}

fn fill(text: &mut String, length: usize) {
    text.extend(std::iter::repeat_n(' ', length.saturating_sub(text.len())));
}

fn format(vote: &Vote, cluster_id: &str) -> io::Result<String> {
    let voted_for = vote.leader_id.voted_for;
    let epoch = i32::try_from(vote.leader_id.term).map_err(invalid)?;
    let leader_id = if vote.committed {
        voted_for.id
    } else {
        NodeId::NONE
    };
    let state = json!({
        "leaderId": leader_id.0,
        "leaderEpoch": epoch,
        "votedId": voted_for.id.0,
        "votedDirectoryId": TopicId(voted_for.directory).to_string(),
        "data_version": DATA_VERSION,
        CLUSTER_ID: cluster_id,
    });
    Ok(state.to_string())
}

#[derive(Debug, thiserror::Error)]
enum Invalid {
    #[error("it is not UTF-8")]
    Text(#[from] std::str::Utf8Error),
    #[error("it is not JSON")]
    Json(#[from] serde_json::Error),
    #[error("it has no proper `{0}`")]
    Field(&'static str),
    #[error("it has data version {0}, expected {DATA_VERSION}")]
    Version(i64),
}

fn parse(text: &str) -> Result<QuorumState, Invalid> {
    let state: Value = serde_json::from_str(text)?;
    let number = |key: &'static str| state[key].as_i64().ok_or(Invalid::Field(key));
    let version = number("data_version")?;
    if ![DATA_VERSION, WITHOUT_DIRECTORIES].contains(&version) {
        return Err(Invalid::Version(version));
    }

    let id = |key| i32::try_from(number(key)?).map_err(|_| Invalid::Field(key));
    let leader = id("leaderId")?;
    let voted = id("votedId")?;
    let cluster_id = state[CLUSTER_ID].as_str().map(str::to_owned);
    if voted < 0 || version == WITHOUT_DIRECTORIES {
        return Ok(QuorumState {
            vote: None,
            cluster_id,
        });
    }

    let term = u64::try_from(id("leaderEpoch")?).map_err(|_| Invalid::Field("leaderEpoch"))?;
    let directory = state["votedDirectoryId"]
        .as_str()
        .and_then(|text| text.parse::<TopicId>().ok());
    let directory = directory.ok_or(Invalid::Field("votedDirectoryId"))?.0;
    let key = VoterKey {
        id: NodeId(voted),
        directory,
    };
    let vote = if leader == voted {
        Vote::new_committed(term, key)
    } else {
        Vote::new(term, key)
    };
    Ok(QuorumState {
        vote: Some(vote),
        cluster_id,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use host::files::{MemoryFileSystem, OsFileSystem};
    use uuid::Uuid;

    fn state(vote: Vote) -> QuorumState {
        QuorumState {
            vote: Some(vote),
            cluster_id: Some("c".to_owned()),
        }
    }

    #[test]
    fn a_vote_is_read_as_it_was_written() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read(&OsFileSystem, dir.path()).unwrap(), None);
        let key = VoterKey {
            id: NodeId(3),
            directory: Uuid::from_u128(77),
        };
        for vote in [Vote::new(5, key), Vote::new_committed(6, key)] {
            write(&OsFileSystem, dir.path(), &vote, "c").unwrap();
            assert_eq!(read(&OsFileSystem, dir.path()).unwrap(), Some(state(vote)));
        }
    }

    #[test]
    fn a_full_disk_takes_a_vote_as_well() {
        let fs = MemoryFileSystem::new();
        let dir = Path::new("/disk");
        fs.create_folder(dir).unwrap();
        let key = VoterKey {
            id: NodeId(3),
            directory: Uuid::from_u128(77),
        };
        write(&fs, dir, &Vote::new(1000, key), "c").unwrap();
        fs.limit_space(Some(fs.used_bytes()));
        for vote in [Vote::new(9, key), Vote::new_committed(12345, key)] {
            write(&fs, dir, &vote, "c").unwrap();
            assert_eq!(read(&fs, dir).unwrap(), Some(state(vote)));
            assert_eq!(fs.files().len(), 1);
        }
    }

    #[test]
    fn a_vote_without_room_leaves_the_one_before() {
        let fs = MemoryFileSystem::new();
        let dir = Path::new("/disk");
        fs.create_folder(dir).unwrap();
        let key = VoterKey {
            id: NodeId(3),
            directory: Uuid::from_u128(77),
        };
        let before = Vote::new(9, key);

        // As older versions wrote it.
        files::write_file(
            &fs,
            &dir.join(FILE_NAME),
            format(&before, "c").unwrap().as_bytes(),
        )
        .unwrap();
        fs.limit_space(Some(fs.used_bytes() + 1));
        assert!(write(&fs, dir, &Vote::new(10, key), "c").is_err());
        assert_eq!(read(&fs, dir).unwrap(), Some(state(before)));
    }

    #[test]
    fn the_text_is_kafkas() {
        let key = VoterKey {
            id: NodeId(1),
            directory: Uuid::from_u128(1),
        };
        let text = r#"{"leaderId":-1,"leaderEpoch":2,"votedId":1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAQ","data_version":1,"cluster_id":"c"}"#;
        assert_eq!(format(&Vote::new(2, key), "c").unwrap(), text);

        let nobody = r#"{"leaderId":1,"leaderEpoch":2,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}"#;
        assert_eq!(
            parse(nobody).unwrap(),
            QuorumState {
                vote: None,
                cluster_id: None
            }
        );

        let without_directories = r#"{"clusterId":"","leaderId":1,"leaderEpoch":2,"votedId":1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}"#;
        assert_eq!(
            parse(without_directories).unwrap(),
            QuorumState {
                vote: None,
                cluster_id: None
            }
        );

        for text in [
            "",
            "{}",
            r#"{"data_version":0}"#,
            r#"{"data_version":2,"leaderId":1,"leaderEpoch":1,"votedId":-1}"#,
            r#"{"data_version":1,"leaderId":1,"leaderEpoch":-1,"votedId":1}"#,
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_bad_byte_names_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE_NAME);
        for bytes in [&b"{\"leaderId\xff"[..], b""] {
            std::fs::write(&path, bytes).unwrap();
            let error = read(&OsFileSystem, dir.path()).unwrap_err().to_string();
            assert!(
                error.contains(path.to_str().unwrap()) && error.contains("remove it"),
                "{error}"
            );
        }
    }
}
