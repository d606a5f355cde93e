//! Asks the brokers for the groups that a user has in their directory, and remembers the answers.
//!
//! Invariant: an outage is no denial. The last answer counts until there is another one.

use super::{
    AccessRules, Owner, Owners,
    brokers::{Brokers, all_acls},
    owner::Membership,
};
use parking_lot::Mutex;
use protocol::{DescribeAclsRequest, ErrorCode};
use security::acl::{DIRECTORY_FILTER, Identity};
use std::{collections::HashMap, time::Instant};
use wire::Text;

const MAX_PRINCIPALS: usize = 10_000;

/// What the directory has for a principal.
#[derive(Clone)]
pub(super) enum Entry {
    Found(Identity),
    Missing,
    /// The brokers have no directory, or the name is their own.
    NotApplicable,
}

/// The last answers, by principal.
#[derive(Default)]
pub(super) struct Answers(Mutex<HashMap<String, Answer>>);

struct Answer {
    asked: Instant,
    entry: Option<Entry>,
}

impl Answers {
    pub(super) fn last(&self, principal: &str) -> Option<Entry> {
        self.0.lock().get(principal)?.entry.clone()
    }

    /// Asks, unless that was done within [`Owners::INTERVAL`].
    pub(super) async fn current(&self, brokers: &Brokers, principal: &str) -> Option<Entry> {
        let asked = self.0.lock().get(principal).map(|it| it.asked);
        if asked.is_none_or(|it| it.elapsed() >= Owners::INTERVAL) {
            let asked = Instant::now();
            let entry = ask(brokers, principal)
                .await
                .or_else(|| self.last(principal));
            self.insert(principal, Answer { asked, entry });
        }
        self.last(principal)
    }

    fn insert(&self, principal: &str, answer: Answer) {
        let mut all = self.0.lock();
        if all.len() >= MAX_PRINCIPALS {
            // Unknown names go first, so that they cannot push the owners of work out.
            let rank = |it: &Answer| (matches!(it.entry, Some(Entry::Found(_))), it.asked);
            let first = all.values().map(rank).min();
            all.retain(|_, it| Some(rank(it)) != first);
        }
        all.insert(principal.to_owned(), answer);
    }
}

/// Returns `None` during an outage. The brokers report that of their directory themselves.
async fn ask(brokers: &Brokers, principal: &str) -> Option<Entry> {
    let request = DescribeAclsRequest {
        host_filter: Some(Text::from_static(DIRECTORY_FILTER)),
        principal_filter: Some(Text::copy_from(principal)),
        ..all_acls()
    };
    let broker = brokers.any_broker().await.ok()?;
    let response = broker.request(&request).await.ok()?;

    let found = response.resources.first().and_then(|it| it.acls.first());
    match (ErrorCode(response.error_code), found) {
        (ErrorCode::NONE, Some(acl)) => Identity::parse(&acl.principal).map(Entry::Found),
        (ErrorCode::NONE, None) => Some(Entry::NotApplicable),
        (ErrorCode::RESOURCE_NOT_FOUND, _) => Some(Entry::Missing),
        _ => None,
    }
}

impl AccessRules {
    /// Stored groups do not say where they are from. They count as the directory's if the brokers
    /// have no other source.
    pub(super) fn has_directory_groups(&self, owner: &Owner) -> bool {
        let is_only_source = self
            .snapshot()
            .is_some_and(|it| !it.settings.has_other_groups);
        owner.membership != Membership::Login
            || (is_only_source && !owner.identity.groups.is_empty())
    }
}

impl Owner {
    pub(super) fn with_entry(&self, entry: Option<Entry>) -> Self {
        let mut owner = self.clone();
        match (self.membership, entry) {
            // It may be another login of the same name, so it gains no group.
            (Membership::Login, Some(Entry::Found(user))) => {
                owner.identity.groups.retain(|it| user.groups.contains(it));
            }
            (Membership::Login, _) | (_, None) => {}
            (_, Some(Entry::Found(user))) => {
                owner.identity.groups = user.groups;
                owner.membership = Membership::Directory;
            }
            (_, Some(Entry::Missing)) => {
                owner.identity.groups.clear();
                owner.membership = Membership::Ended;
            }
            (_, Some(Entry::NotApplicable)) => {
                owner.identity.groups.clear();
                owner.membership = Membership::Directory;
            }
        }
        owner
    }
}
