//! Decides what a controller may do with a metadata log of Apache Kafka, or of a broker.
//!
//! Only the log of a sole voter is known to have all that was committed, and nothing else. The log
//! says who voted. The settings can still name controllers that have left.
use crate::{Error, disk, import, node::LOG_DIR};
use base::NodeId;
use host::files::{self, FileSystem};
use std::{collections::BTreeSet, path::Path};

/// Lies in Kafka's folder until our log has its contents. If our log is lost later, the quorum may
/// have grown, so that folder must not begin a quorum of one again.
const UNFINISHED: &str = "mainstem-takeover";

/// What the settings of a controller say about its quorum.
#[derive(Clone, Debug)]
pub struct ControllerSettings {
    /// The `node.id`.
    pub id: NodeId,
    /// The ids in `controller.quorum.voters`.
    pub static_voters: BTreeSet<NodeId>,
    /// Whether `controller.quorum.bootstrap.servers` names other nodes.
    pub joins: bool,
}

/// What becomes of a log that has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Takeover {
    /// This node was the only voter, and goes on at the end of the log.
    Continue,
    /// This node had no vote, and gets the log from the voters.
    Join,
}

impl ControllerSettings {
    /// Fails if Kafka's metadata log in a log directory has several voters. Changes nothing.
    pub fn check_folder(&self, fs: &dyn FileSystem, log_directory: &Path) -> Result<(), Error> {
        self.judge_folder(fs, &log_directory.join(LOG_DIR))
            .map(drop)
    }

    /// Returns `None` unless Kafka has begun this log. Damage is left to the import, which can
    /// tell it from the end of a log after a kill.
    pub(crate) fn judge_folder(
        &self,
        fs: &dyn FileSystem,
        dir: &Path,
    ) -> Result<Option<Takeover>, Error> {
        if !import::is_kafkas(fs, dir).unwrap_or(false) {
            return Ok(None);
        }
        let Ok(Some(voters)) = import::voters(fs, dir) else {
            return Ok(None);
        };

        let refusal = || Error::other_voters(dir, voters.union(&self.static_voters).copied());
        self.judge(&voters).map(Some).ok_or_else(refusal)
    }

    /// `voters` is empty for a static quorum whose last election is older than its snapshot.
    fn judge(&self, voters: &BTreeSet<NodeId>) -> Option<Takeover> {
        if self.joins && !voters.is_empty() && !voters.contains(&self.id) {
            return Some(Takeover::Join);
        }

        let is_unknown = self.joins && voters.is_empty();
        let is_alone = self.static_voters.len() <= 1 && voters.iter().all(|id| *id == self.id);
        (is_alone && !is_unknown).then_some(Takeover::Continue)
    }
}

pub(crate) fn begin(fs: &dyn FileSystem, kafkas: &Path) -> std::io::Result<()> {
    let mark = kafkas.join(UNFINISHED);
    files::write_file(fs, &mark, &[])?;
    disk::sync_parent(fs, &mark)
}

pub(crate) fn is_unfinished(fs: &dyn FileSystem, kafkas: &Path) -> bool {
    files::exists(fs, &kafkas.join(UNFINISHED))
}

pub(crate) fn finish(fs: &dyn FileSystem, kafkas: &Path) -> std::io::Result<()> {
    let mark = kafkas.join(UNFINISHED);
    fs.remove_file(&mark)?;
    disk::sync_parent(fs, &mark)
}

#[cfg(test)]
mod tests {
    use super::{Takeover::*, *};

    fn judge(in_log: &[i32], in_settings: &[i32], joins: bool) -> Option<Takeover> {
        let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        let settings = ControllerSettings {
            id: NodeId(1),
            static_voters: ids(in_settings),
            joins,
        };
        settings.judge(&ids(in_log))
    }

    #[test]
    fn only_the_log_of_a_sole_voter_is_continued() {
        assert_eq!(judge(&[1], &[], true), Some(Continue));
        assert_eq!(judge(&[], &[1], false), Some(Continue));
        assert_eq!(judge(&[9], &[], true), Some(Join));
        assert_eq!(judge(&[9], &[], false), None);
        assert_eq!(judge(&[1, 9], &[], true), None);
        assert_eq!(judge(&[1, 2, 3], &[1], false), None);
        assert_eq!(judge(&[], &[1, 2, 3], false), None);
        assert_eq!(judge(&[], &[], true), None);
    }
}
