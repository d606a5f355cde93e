//! Decides whether a dead letter queue has readers who may not read the sources of its records.
//!
//! Nobody can list all users, but a few stand for all. Such a reader has an ACL that opens the
//! queue, and either no ACL for the source or a denial on it. So it is enough to judge the
//! principals of those ACLs, alone and in pairs.

use super::{
    Judgement, LoginError, Owners,
    access_rules::{AccessRules, Knowledge, Snapshot, UnreadableRules},
};
use security::acl::{
    ANY_PRINCIPAL, Acl, Authorizer, GROUP_PREFIX, Identity, Operation, ResourceType, Subject,
    Verdict,
};
use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
};

impl Owners {
    /// Checks that whoever may read `queue` may also read all `sources`. As in [`Self::check`],
    /// only the present rules deny.
    pub async fn check_dead_letter_readers(&self, queue: &str, sources: &[String]) -> Judgement {
        let judged = async {
            let recent = self.rules().await?;
            let judgement = self.compare_readers(&recent, queue, sources).await?;
            if !matches!(judgement, Judgement::Denied(_) | Judgement::Unknown(_)) {
                return Ok(judgement);
            }

            let present = self.fresh_rules().await?;
            self.compare_readers(&present, queue, sources).await
        };
        let judged: Result<Judgement, LoginError> = Box::pin(judged).await;
        judged.unwrap_or_else(|error| Judgement::Unavailable(error.to_string()))
    }

    async fn compare_readers(
        &self,
        rules: &AccessRules,
        queue: &str,
        sources: &[String],
    ) -> Result<Judgement, LoginError> {
        let snapshot = match &rules.0 {
            Knowledge::Unreadable(reason @ UnreadableRules::MissingRight) => {
                return Ok(Judgement::Unknown(format!(
                    "the readers of the dead letter queue `{queue}` cannot be checked: {reason}"
                )));
            }
            // No right would show the rules of the other brokers, so a stop could never end.
            Knowledge::NoAuthorizer | Knowledge::Unreadable(_) => return Ok(Judgement::Allowed),
            Knowledge::Acls(snapshot) => snapshot,
        };
        let comparison = Comparison::new(snapshot, queue, sources);

        // An outage of the directory must not hide the readers that are known without it.
        let mut outcome = Ok(Judgement::Allowed);
        let mut users = comparison.possible_members();
        for principal in comparison.named_users() {
            match self.listed(rules, principal).await {
                Ok(user) => users.push(user.identity),
                Err(error) => outcome = Err(error),
            }
        }

        for user in &users {
            if let Some(source) = comparison.exposed_source(user) {
                return Ok(Judgement::Denied(format!(
                    "the dead letter queue `{queue}` has readers who may not read `{source}`, \
                     such as {}; deny them the queue, or choose another one",
                    describe(user)
                )));
            }
        }
        outcome
    }
}

struct Comparison<'a> {
    snapshot: &'a Snapshot,
    queue: &'a str,
    sources: &'a [String],
    /// The ACLs that allow reading the queue.
    openings: Vec<&'a Acl>,
    /// The ACLs that deny reading a source.
    denials: Vec<&'a Acl>,
}

impl<'a> Comparison<'a> {
    fn new(snapshot: &'a Snapshot, queue: &'a str, sources: &'a [String]) -> Self {
        let is_on_queue = |acl: &&Acl| acl.matches_name(queue);
        let is_on_source = |acl: &&Acl| sources.iter().any(|it| acl.matches_name(it));
        Self {
            snapshot,
            queue,
            sources,
            openings: snapshot.reading.iter().filter(is_on_queue).collect(),
            denials: snapshot.read_denials.iter().filter(is_on_source).collect(),
        }
    }

    fn named_users(&self) -> BTreeSet<&'a str> {
        let mut users = BTreeSet::new();
        for &acl in self.openings.iter().chain(&self.denials) {
            if group_of(acl).is_none() {
                users.insert(acl.principal.as_str());
            }
        }
        users
    }

    /// Returns the users that the next login could be, in the groups that the ACLs name.
    fn possible_members(&self) -> Vec<Identity> {
        let anybody_in = |groups: &[&str]| Identity::new(ANY_PRINCIPAL.to_owned(), groups);
        let mut members = vec![anybody_in(&[])];
        for acl in self.openings.iter().chain(&self.denials) {
            members.extend(group_of(acl).map(|group| anybody_in(&[group])));
        }

        for opening in &self.openings {
            for denial in &self.denials {
                members.extend(match (group_of(opening), group_of(denial)) {
                    (Some(allowed), Some(denied)) => Some(anybody_in(&[allowed, denied])),
                    (Some(group), None) => self.with_claimed_group(&denial.principal, group),
                    (None, Some(group)) => self.with_claimed_group(&opening.principal, group),
                    (None, None) => None,
                });
            }
        }
        members
    }

    /// Nobody can be asked for the groups of a token or a certificate, so it may have any.
    fn with_claimed_group(&self, user: &str, group: &str) -> Option<Identity> {
        let scram_users = self.snapshot.scram_users.as_ref();
        let is_scram_user = scram_users.is_some_and(|all| all.contains(user));
        (self.snapshot.settings.has_other_groups && !is_scram_user)
            .then(|| Identity::new(user.to_owned(), &[group]))
    }

    /// Returns a source whose records this user can read only in the queue.
    fn exposed_source(&self, user: &Identity) -> Option<&'a String> {
        self.addresses()
            .into_iter()
            .filter(|address| self.reads(user, *address, self.queue))
            .find_map(|address| {
                let mut sources = self.sources.iter();
                sources.find(|source| !self.reads(user, address, source))
            })
    }

    /// Returns an address of each host or network that the ACLs name, and one for all others.
    fn addresses(&self) -> BTreeSet<IpAddr> {
        let acls = self.openings.iter().chain(&self.denials);
        acls.filter_map(|acl| acl.host.split('/').next()?.parse::<IpAddr>().ok())
            .chain([IpAddr::V4(Ipv4Addr::UNSPECIFIED)])
            .collect()
    }

    fn reads(&self, user: &Identity, address: IpAddr, topic: &str) -> bool {
        let Snapshot { acls, settings, .. } = self.snapshot;
        let subject = Subject {
            principal: &user.principal,
            address,
        };
        let member = subject.in_groups(&user.groups);

        let plain = Authorizer::default();
        let authorizer = settings.authorizer.as_ref().unwrap_or(&plain);
        match authorizer.authorize_member(acls, member, Operation::Read, ResourceType::Topic, topic)
        {
            Verdict::NoAclFound { .. } => settings.allows_everyone == Some(true),
            verdict => verdict.is_allowed(),
        }
    }
}

fn group_of(acl: &Acl) -> Option<&str> {
    acl.principal.strip_prefix(GROUP_PREFIX)
}

fn describe(user: &Identity) -> String {
    if user.principal != ANY_PRINCIPAL || user.groups.is_empty() {
        return user.principal.clone();
    }
    let groups: Vec<&str> = user.groups.iter().map(String::as_str).collect();
    format!("a member of {}", groups.join(" and "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_queue_is_refused_until_the_server_may_read_the_acls() {
        let owners = Owners::new(Vec::new(), None, None);
        let sources = ["wages".to_owned()];

        for (knowledge, is_allowed) in [
            (Knowledge::Unreadable(UnreadableRules::MissingRight), false),
            (Knowledge::Unreadable(UnreadableRules::MissingApi), true),
            (Knowledge::NoAuthorizer, true),
        ] {
            let rules = AccessRules(knowledge);
            let judgement = owners.compare_readers(&rules, "dead", &sources).await;
            assert_eq!(
                judgement.unwrap() == Judgement::Allowed,
                is_allowed,
                "{rules:?}"
            );
        }
    }
}
