//! Pure: decides whether a grant lets somebody read, from the ACLs and the groups of both sides.
//!
//! Queries, subscriptions, sinks and the list of a topic's readers all ask
//! [`AccessRules::check_grant`].

use super::{AccessRules, Judgement, Operation, Owner};
use security::acl::{
    self, ANY_PRINCIPAL, Acl, Authorizer, Identity, ResourceType, Verdict, WILDCARD,
};
use std::collections::BTreeSet;

/// Who may read a relation with the rights of its owner.
#[derive(Clone, Copy, Debug)]
pub struct Grant<'a> {
    /// Whose rights it lends.
    pub owner: &'a Owner,
    /// Principals.
    pub grantees: &'a BTreeSet<String>,
    /// All topics behind the relation.
    pub topics: &'a BTreeSet<String>,
}

/// Why a grant gives nothing to a reader.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum GrantRefusal {
    /// It is for others.
    #[error("it is not granted to this user")]
    NoGrantee,
    /// This ACL stops the reader.
    #[error("the ACL `{0}` denies it")]
    Denied(String),
    /// The owner cannot lend what the text names, or nobody can tell.
    #[error("{0}")]
    Unbacked(String),
}

impl AccessRules {
    /// Returns the grantee as whom a reader may read. A denial wins, as among ACLs.
    pub fn check_grant<'a>(
        &self,
        reader: &Owner,
        grant: Grant<'a>,
    ) -> Result<&'a str, GrantRefusal> {
        let grantee = grant.grantees.iter().find(|it| self.is_member(reader, it));
        let grantee = grantee.ok_or(GrantRefusal::NoGrantee)?;

        let mut names = grant.topics.iter().map(String::as_str).chain([WILDCARD]);
        if let Some(acl) = names.find_map(|name| self.denial_of_reading(reader, name)) {
            return Err(GrantRefusal::Denied(acl.to_string()));
        }

        // A denial can be for a group, so the reader's groups must be known.
        if let Judgement::Denied(reason) | Judgement::Unavailable(reason) = self.check(reader, &[])
        {
            return Err(GrantRefusal::Unbacked(reason));
        }
        self.check_lender(grant).map(|()| grantee.as_str())
    }

    /// Checks that the owner of a grant may lend its topics.
    pub fn check_lender(&self, grant: Grant<'_>) -> Result<(), GrantRefusal> {
        // Alter tells the team that has a topic from those who may only read it.
        let mut rights = Vec::new();
        for operation in [Operation::Read, Operation::Alter] {
            rights.extend(grant.topics.iter().map(|it| operation.on_topic(it)));
        }

        match self.check(grant.owner, &rights) {
            Judgement::Allowed => Ok(()),
            Judgement::Denied(reason)
            | Judgement::Unavailable(reason)
            | Judgement::Unknown(reason) => Err(GrantRefusal::Unbacked(reason)),
        }
    }

    /// Whether a principal is the user, one of their groups, or everybody.
    pub fn is_member(&self, user: &Owner, principal: &str) -> bool {
        [ANY_PRINCIPAL, user.principal()].contains(&principal)
            || self.groups_of(user).iter().any(|group| group == principal)
    }

    /// Returns a principal with only the groups that the cluster keeps.
    pub fn principal(&self, name: &str) -> Owner {
        self.owner(Identity::new(name.to_owned(), &[]))
    }

    /// Returns the principals of the ACLs that allow reading a topic. Another ACL may deny it.
    pub fn named_readers(&self, topic: &str) -> BTreeSet<&str> {
        let acls = self.snapshot().into_iter().flat_map(|it| &it.reading);
        acls.filter(|acl| acl.matches_name(topic))
            .map(|acl| acl.principal.as_str())
            .collect()
    }

    fn denial_of_reading(&self, reader: &Owner, topic: &str) -> Option<&Acl> {
        let snapshot = self.snapshot()?;
        let member = snapshot.subject(reader).in_groups(&reader.identity.groups);
        let plain = Authorizer::default();
        let authorizer = snapshot.settings.authorizer.as_ref().unwrap_or(&plain);
        match authorizer.authorize_member(
            &snapshot.acls,
            member,
            acl::Operation::Read,
            ResourceType::Topic,
            topic,
        ) {
            Verdict::DeniedBy(acl) => Some(acl),
            _ => None,
        }
    }
}
