//! Pure: lets statements that are transactions of their own share one commit (group commit).
//!
//! Each member reads and writes one table. They run one after the other, each on a clone of the draft
//! that the earlier ones have left. So they are serializable, and one that fails changes nothing.
//!
//! No member may be answered before the commit, not even with an error: it may have failed because of
//! a row that never gets committed.
use crate::{Commit, Draft, Error, Result, TableId, Versions};

/// The changes of the statements that wait for the next commit to a journal.
#[derive(Debug, Default)]
pub struct CommitGroup {
    commit: Commit,
    /// The number of members that have changed something.
    writers: usize,
}

/// What a member of a group does after the commit.
#[derive(Clone, Debug)]
pub enum GroupVerdict {
    /// It gives its own result or error.
    Respond,
    /// Nothing was committed, and this is its error.
    Fail(sql_values::Error),
    /// Its changes may have been committed, so it must not run again.
    InDoubt(sql_values::Error),
    /// Nothing of it was committed, perhaps because of another member. It runs again, without a group.
    RunAlone,
}

impl CommitGroup {
    /// Whether a statement about this table can join. Otherwise the group must be committed first.
    pub fn admits(&self, table: &TableId, versions: &Versions) -> bool {
        let described = self.commit.described.get(table);
        described.is_none_or(|it| it == versions)
            && self.commit.written.values().all(Draft::is_small)
    }

    /// Returns a table with the changes of all members, if they have changed it.
    pub fn draft(&self, table: &TableId) -> Option<Draft> {
        self.commit.written.get(table).cloned()
    }

    /// Takes what a member has made of [`draft`](Self::draft), or else of the committed rows.
    pub fn add(&mut self, table: &TableId, versions: &Versions, draft: Draft) {
        let described = self.commit.described.entry(table.clone());
        described.or_insert_with(|| versions.clone());
        self.commit.written.insert(table.clone(), draft);
        self.writers += 1;
    }

    /// Returns the commit with all changes.
    pub fn commit(&self) -> &Commit {
        &self.commit
    }

    /// Returns what the outcome of the commit means for the members that have changed something.
    pub fn verdict(&self, outcome: Result<()>) -> GroupVerdict {
        match outcome {
            Ok(()) => GroupVerdict::Respond,
            Err(error @ Error::InDoubt(_)) => GroupVerdict::InDoubt(error.into()),
            Err(error @ Error::Conflict) => GroupVerdict::Fail(error.into()),
            Err(error) if self.writers == 1 => GroupVerdict::Fail(error.into()),
            Err(_) => GroupVerdict::RunAlone,
        }
    }
}

impl GroupVerdict {
    /// Returns the verdict for a member that has only read the changes of others.
    pub fn without_changes(&self) -> Self {
        match self {
            Self::Respond => Self::Respond,
            Self::Fail(_) | Self::InDoubt(_) | Self::RunAlone => Self::RunAlone,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{GroupVerdict::*, *};
    use crate::{Description, Snapshot, TableColumn};
    use sql_values::Type;

    fn versions() -> Versions {
        Versions::new(Description::default())
    }

    fn group_of(writers: usize) -> CommitGroup {
        let mut group = CommitGroup::default();
        for _ in 0..writers {
            group.add(&1.into(), &versions(), Draft::new(Snapshot::default()));
        }
        group
    }

    fn outage() -> client::Error {
        client::Error::UnknownTopic("t".to_owned())
    }

    #[test]
    fn a_member_fails_only_for_what_it_would_have_met_alone() {
        let failed = || Err(Error::Cluster(outage()));
        assert!(matches!(group_of(2).verdict(Ok(())), Respond));
        assert!(matches!(group_of(1).verdict(failed()), Fail(_)));
        assert!(matches!(group_of(2).verdict(failed()), RunAlone));
        assert!(matches!(group_of(2).verdict(Err(Error::Conflict)), Fail(_)));
    }

    #[test]
    fn only_a_member_without_changes_runs_again_after_a_doubtful_commit() {
        let verdict = group_of(2).verdict(Err(Error::InDoubt(outage())));
        assert!(matches!(verdict, InDoubt(_)));
        assert!(matches!(verdict.without_changes(), RunAlone));
    }

    #[test]
    fn the_members_that_write_a_table_agree_on_its_columns() {
        let mut altered = versions();
        altered.push(Description {
            columns: vec![TableColumn::new(1, "n", Type::Int4)],
            ..Description::default()
        });

        assert!(group_of(1).admits(&1.into(), &versions()));
        assert!(!group_of(1).admits(&1.into(), &altered));
        assert!(group_of(1).admits(&2.into(), &altered));
    }
}
