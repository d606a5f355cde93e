//! Remembers what each user has committed on this server, so that a read on any connection has it.
//!
//! A pool gives each statement another connection, so a session's own commits are not enough. The
//! commits of other users make no read wait. Those of other servers are in [`table::ForeignCommits`].
use parking_lot::Mutex;
use sql_catalog::catalog::{
    objects::Objects,
    relation::{Relation, RelationId},
};
use std::collections::BTreeMap;
use table::TableId;

/// The principal of a login. Without logins, all callers are one user.
pub(crate) type User = Option<String>;

/// Counts the commits of one user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CommitNumber(u64);

/// What a commit has changed.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Changed {
    Table(TableId),
    /// `DELETE` has removed groups from this materialized view, or this source skips other records.
    View(RelationId),
}

#[derive(Default)]
pub(crate) struct UserCommits(Mutex<BTreeMap<User, History>>);

#[derive(Default)]
struct History {
    latest: CommitNumber,
    last_changes: BTreeMap<Changed, CommitNumber>,
    /// For each materialized view, the last commit that it is known to cover.
    covered: BTreeMap<RelationId, CommitNumber>,
}

impl UserCommits {
    /// Must be called after the commit, and before its response.
    pub(crate) fn note_commit(&self, user: User, changes: impl IntoIterator<Item = Changed>) {
        let mut users = self.0.lock();
        let history = users.entry(user).or_default();
        history.latest.0 += 1;
        for changed in changes {
            history.last_changes.insert(changed, history.latest);
        }
    }

    /// Returns the commit that a flush would cover, if a view may lack some of the user's changes.
    pub(crate) fn awaited(
        &self,
        user: &User,
        objects: &Objects,
        view: &Relation,
    ) -> Option<CommitNumber> {
        let mut users = self.0.lock();
        let history = users.get_mut(user)?;
        let covered = history.covered.get(&view.id).copied().unwrap_or_default();
        if covered == history.latest {
            return None;
        }

        let inputs = objects.with_inputs(vec![view]);
        let has_changed_input = inputs.values().any(|input| {
            let changed = input
                .stored()
                .map_or(Changed::View(input.id), |it| Changed::Table(it.id.clone()));
            history.last_changes.get(&changed) > Some(&covered)
        });
        if has_changed_input {
            return Some(history.latest);
        }

        history.covered.insert(view.id, history.latest);
        None
    }

    /// Takes note that a view was flushed after [`Self::awaited`] has returned this commit.
    pub(crate) fn note_flush(&self, user: &User, view: RelationId, commit: CommitNumber) {
        if let Some(history) = self.0.lock().get_mut(user) {
            let covered = history.covered.entry(view).or_default();
            *covered = commit.max(*covered);
        }
    }
}
