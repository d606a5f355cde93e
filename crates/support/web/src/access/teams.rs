//! Pure: decides when the work of a user can belong to one of their groups.
//!
//! Such work goes on when the user leaves. It must never give the user a right that they lack.

use super::{AccessRules, Judgement, Owner, Right};
use security::acl::Identity;

impl AccessRules {
    /// Whether `group` is a group of the user, and the user has all its rights. An ACL that denies
    /// something to the user, or to another of their groups, would not bind the group's work.
    pub fn may_act_for(&self, user: &Owner, group: &str) -> bool {
        let Some(snapshot) = self.snapshot() else {
            return false;
        };

        let groups = self.groups_of(user);
        let principals = groups.iter().map(String::as_str).chain([user.principal()]);
        let is_restricted = principals
            .filter(|principal| *principal != group)
            .any(|principal| snapshot.restricted.contains(principal));
        !is_restricted && groups.iter().any(|own| own == group)
    }

    /// Returns the one group of the user that has all these rights. Of several, none is chosen.
    pub fn team_of(&self, user: &Owner, rights: &[Right]) -> Option<Owner> {
        let mut teams = self
            .groups_of(user)
            .into_iter()
            .map(|group| Owner::new(Identity::new(group, &[])))
            .filter(|group| self.check(group, rights) == Judgement::Allowed);

        let team = teams.next()?;
        (teams.next().is_none() && self.may_act_for(user, team.principal())).then_some(team)
    }
}
