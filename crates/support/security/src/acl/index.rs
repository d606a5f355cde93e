//! Finds the ACLs of a principal for a resource, without a look at the others.
//!
//! The maps are persistent: a clone shares everything, and a change copies only the path to what it
//! changes.
use super::{
    ANY_PRINCIPAL, Acl, GROUP_PREFIX, Hosts, Member, PatternType, ResourceType, Subject, WILDCARD,
};
use imbl::OrdMap;
use std::{iter, net::IpAddr, sync::Arc};

/// An index of ACLs. An ACL that was inserted twice must be removed twice. Clones are cheap.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Acls {
    by_type: [Arc<TypeIndex>; ResourceType::VALUES.len()],
}

/// The ACLs of one resource type.
#[derive(Clone, Debug, Default, PartialEq)]
struct TypeIndex {
    by_principal: OrdMap<Name, Patterns<Entries>>,
    /// Those of [`ANY_PRINCIPAL`], which every decision needs.
    everyone: Patterns<Entries>,
    /// Those of all groups together, so that a decision takes no longer for a user in many groups.
    groups: Patterns<Entries>,
    /// The number of ACLs with each pattern, whatever their principals.
    counts: Patterns<usize>,
}

/// Bytes, because a common prefix can end within a character.
type Name = Arc<[u8]>;

/// The ACLs of one principal and pattern. They are sorted, so that the order of changes makes no
/// difference.
type Entries = Vec<Entry>;

#[derive(Clone, Debug, PartialEq)]
struct Entry {
    hosts: Option<Hosts>,
    acl: Arc<Acl>,
}

/// A value for each pattern. The default value means that the pattern is not there.
#[derive(Clone, Debug, Default, PartialEq)]
struct Patterns<T> {
    wildcard: T,
    literal: OrdMap<Name, T>,
    prefixed: OrdMap<Name, T>,
}

impl Acls {
    /// Adds an ACL.
    pub fn insert(&mut self, acl: Acl) {
        let acl = Arc::new(acl);
        let index = self.of_type_mut(acl.resource_type);
        index.counts.update(&acl, |count| *count += 1);
        index.update_entries(&acl, |entries| {
            let position = entries.partition_point(|entry| entry.acl < acl);
            entries.insert(
                position,
                Entry {
                    hosts: Hosts::parse(&acl.host),
                    acl: acl.clone(),
                },
            );
        });
    }

    /// Removes an ACL, if it is there.
    pub fn remove(&mut self, acl: &Acl) {
        if !self.contains(acl) {
            return;
        }
        let index = self.of_type_mut(acl.resource_type);
        index.counts.update(acl, |count| *count -= 1);
        index.update_entries(acl, |entries| {
            entries.remove(entries.partition_point(|entry| *entry.acl < *acl));
        });
    }

    /// Whether exactly this ACL is there.
    pub fn contains(&self, acl: &Acl) -> bool {
        let index = self.of_type(acl.resource_type);
        let patterns = match acl.principal == ANY_PRINCIPAL {
            true => Some(&index.everyone),
            false if acl.principal.starts_with(GROUP_PREFIX) => Some(&index.groups),
            false => index.by_principal.get(acl.principal.as_bytes()),
        };
        let entries = patterns.and_then(|patterns| patterns.get(acl));
        entries.is_some_and(|entries| {
            entries
                .binary_search_by(|entry| (*entry.acl).cmp(acl))
                .is_ok()
        })
    }

    /// Returns the groups that the cluster keeps for a user.
    pub fn groups_of(&self, subject: Subject<'_>) -> Vec<&str> {
        let acls = for_address(
            self.on_users(subject).into_iter().flat_map(OrdMap::values),
            subject.address,
        );
        let mut groups: Vec<_> = acls
            .filter(|acl| acl.is_membership())
            .map(|acl| &*acl.resource_name)
            .collect();
        groups.dedup();
        groups
    }

    pub(super) fn is_in_group(&self, Member { subject, groups }: Member<'_>, group: &str) -> bool {
        if subject.principal == group || groups.contains(group) {
            return true;
        }
        let entries = self
            .on_users(subject)
            .and_then(|by_name| by_name.get(group.as_bytes()));
        for_address(entries.into_iter(), subject.address).any(Acl::is_membership)
    }

    /// Returns the principal's ACLs on resources of the type `USER`, among which its memberships
    /// are.
    fn on_users(&self, subject: Subject<'_>) -> Option<&OrdMap<Name, Entries>> {
        Some(
            &self
                .of_type(ResourceType::User)
                .by_principal
                .get(subject.principal.as_bytes())?
                .literal,
        )
    }

    /// Returns the ACLs that apply to the member and to the resource, whatever their operations.
    pub(super) fn applying<'a>(
        &'a self,
        member: Member<'_>,
        resource_type: ResourceType,
        name: &str,
    ) -> impl Iterator<Item = &'a Acl> {
        let patterns = self
            .of_type(resource_type)
            .of_principal(member.subject.principal);
        self.for_member(
            patterns.flat_map(move |patterns| patterns.matching(name)),
            member,
        )
    }

    /// Like [`Self::applying`], for all resources of the type.
    pub(super) fn applying_to_type<'a>(
        &'a self,
        member: Member<'_>,
        resource_type: ResourceType,
    ) -> impl Iterator<Item = &'a Acl> {
        let patterns = self
            .of_type(resource_type)
            .of_principal(member.subject.principal);
        self.for_member(patterns.flat_map(Patterns::values), member)
    }

    fn for_member<'a>(
        &'a self,
        entries: impl Iterator<Item = &'a Entries>,
        member: Member<'_>,
    ) -> impl Iterator<Item = &'a Acl> {
        for_address(entries, member.subject.address).filter(move |acl| {
            !acl.principal.starts_with(GROUP_PREFIX) || self.is_in_group(member, &acl.principal)
        })
    }

    /// Whether the pattern of any ACL matches the resource.
    pub(super) fn has_any_for(&self, resource_type: ResourceType, name: &str) -> bool {
        self.of_type(resource_type)
            .counts
            .matching(name)
            .any(|count| *count > 0)
    }

    fn of_type(&self, resource_type: ResourceType) -> &TypeIndex {
        &self.by_type[position(resource_type)]
    }

    fn of_type_mut(&mut self, resource_type: ResourceType) -> &mut TypeIndex {
        Arc::make_mut(&mut self.by_type[position(resource_type)])
    }
}

impl FromIterator<Acl> for Acls {
    fn from_iter<I: IntoIterator<Item = Acl>>(acls: I) -> Self {
        let mut index = Self::default();
        acls.into_iter().for_each(|acl| index.insert(acl));
        index
    }
}

fn position(resource_type: ResourceType) -> usize {
    resource_type as usize - ResourceType::Topic as usize
}

fn for_address<'a>(
    entries: impl Iterator<Item = &'a Entries>,
    address: IpAddr,
) -> impl Iterator<Item = &'a Acl> {
    let applies = move |entry: &&Entry| entry.hosts.is_some_and(|hosts| hosts.contains(address));
    entries.flatten().filter(applies).map(|entry| &*entry.acl)
}

impl TypeIndex {
    fn of_principal<'a>(
        &'a self,
        principal: &str,
    ) -> impl Iterator<Item = &'a Patterns<Entries>> + use<'a> {
        self.by_principal
            .get(principal.as_bytes())
            .into_iter()
            .chain([&self.everyone, &self.groups])
    }

    fn update_entries(&mut self, acl: &Acl, change: impl FnOnce(&mut Entries)) {
        match acl.principal == ANY_PRINCIPAL {
            true => self.everyone.update(acl, change),
            false if acl.principal.starts_with(GROUP_PREFIX) => self.groups.update(acl, change),
            false => update(&mut self.by_principal, &acl.principal, |patterns| {
                patterns.update(acl, change);
            }),
        }
    }
}

impl<T: Clone + Default + PartialEq> Patterns<T> {
    fn get(&self, acl: &Acl) -> Option<&T> {
        match acl.pattern_type {
            PatternType::Literal if acl.resource_name == WILDCARD => Some(&self.wildcard),
            PatternType::Literal => self.literal.get(acl.resource_name.as_bytes()),
            PatternType::Prefixed => self.prefixed.get(acl.resource_name.as_bytes()),
        }
    }

    fn update(&mut self, acl: &Acl, change: impl FnOnce(&mut T)) {
        match acl.pattern_type {
            PatternType::Literal if acl.resource_name == WILDCARD => change(&mut self.wildcard),
            PatternType::Literal => update(&mut self.literal, &acl.resource_name, change),
            PatternType::Prefixed => update(&mut self.prefixed, &acl.resource_name, change),
        }
    }

    fn values(&self) -> impl Iterator<Item = &T> {
        iter::once(&self.wildcard)
            .chain(self.literal.values())
            .chain(self.prefixed.values())
    }

    /// Returns the values of the patterns that match the name, the most specific one first.
    fn matching<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a T> {
        // The last key that is not greater than the name is a prefix of it, or all its prefixes are
        // prefixes of that key, too.
        let mut rest = Some(name.as_bytes());
        let prefixes = iter::from_fn(move || {
            loop {
                let name = rest?;
                let (key, value) = self.prefixed.get_prev(name)?;
                let common = iter::zip(&**key, name).take_while(|(a, b)| a == b).count();
                if common == key.len() {
                    rest = common.checked_sub(1).map(|shorter| &name[..shorter]);
                    return Some(value);
                }
                rest = Some(&name[..common]);
            }
        });
        self.literal
            .get(name.as_bytes())
            .into_iter()
            .chain(prefixes)
            .chain([&self.wildcard])
    }
}

/// Changes the value of a key, and removes the key if the default value is left.
fn update<T: Clone + Default + PartialEq>(
    map: &mut OrdMap<Name, T>,
    key: &str,
    change: impl FnOnce(&mut T),
) {
    let value = map.entry(key.as_bytes().into()).or_default();
    change(value);
    if *value == T::default() {
        map.remove(key.as_bytes());
    }
}
