//! Pure: which ACLs of the source the target gets. An allow never comes without the denies that
//! limit it.

use base::CollectOrdered;
use client::admin::{
    AclBinding, AclOperation, AclPermission, AclResourceType, PatternType, ResourcePattern,
};
use std::collections::BTreeSet;

const WILDCARD: &str = "*";

/// Returns the ACLs for the time of copying, in which only the mirror may write.
///
/// `remote_name` is `None` for a topic that is not copied. Unless an allow for all topics is
/// copied, a deny for many becomes one for each copy, and leaves the target's own topics alone.
pub(super) fn while_copying(
    source: &[AclBinding],
    topics: &[&str],
    remote_name: &dyn Fn(&str) -> Option<String>,
) -> BTreeSet<AclBinding> {
    let renamed = |acl: &AclBinding, name: &str| {
        let pattern = ResourcePattern {
            resource_type: AclResourceType::Topic,
            name: remote_name(name)?,
            pattern_type: PatternType::Literal,
        };
        Some(AclBinding {
            pattern,
            ..acl.clone()
        })
    };

    let of_topics = source
        .iter()
        .filter(|acl| acl.pattern.resource_type == AclResourceType::Topic);
    let mut copies = BTreeSet::new();
    let mut names = topics.iter().copied().collect_set();
    for acl in of_topics
        .clone()
        .filter(|acl| acl.pattern.pattern_type == PatternType::Literal)
    {
        let operation = match (acl.permission, acl.operation) {
            (AclPermission::Allow, AclOperation::Write) => continue,
            (AclPermission::Allow, AclOperation::All) => AclOperation::Read,
            (_, operation) => operation,
        };
        copies.extend(renamed(acl, &acl.pattern.name).map(|copy| AclBinding { operation, ..copy }));
        names.insert(&acl.pattern.name);
    }

    let allows_all = copies
        .iter()
        .any(|acl| !is_deny(acl) && acl.pattern.name == WILDCARD);
    for deny in of_topics.filter(|acl| is_deny(acl) && acl.operation != AclOperation::Write) {
        copies.extend(allows_all.then(|| deny.clone()));
        let is_copied = copies.contains(deny);
        let narrowed = names
            .iter()
            .filter(|name| covers(&deny.pattern, name))
            .filter_map(|name| renamed(deny, name));
        copies.extend(
            narrowed.filter(|copy| !(is_copied && covers(&deny.pattern, &copy.pattern.name))),
        );
    }

    let for_members: Vec<_> = copies
        .iter()
        .filter(|acl| is_deny(acl))
        .flat_map(|deny| for_members(deny, source))
        .collect();
    copies.extend(for_members);
    copies
}

/// Repeats the ACL of a group for each member that the source keeps. The target lacks these
/// memberships, or knows no groups at all.
fn for_members(acl: &AclBinding, source: &[AclBinding]) -> Vec<AclBinding> {
    let is_membership = |it: &&AclBinding| {
        it.pattern.resource_type == AclResourceType::User
            && it.operation == AclOperation::Read
            && it.pattern.name == acl.principal
            && !is_deny(it)
    };
    source
        .iter()
        .filter(is_membership)
        .map(|it| AclBinding {
            principal: it.principal.clone(),
            ..acl.clone()
        })
        .collect()
}

/// Returns the ACLs that clients need after a move, unchanged. `is_moved` says whether a pattern
/// concerns them.
pub(super) fn after_move(
    source: &[AclBinding],
    is_moved: &dyn Fn(&ResourcePattern) -> bool,
) -> BTreeSet<AclBinding> {
    let (moved, others): (Vec<_>, Vec<_>) = source.iter().partition(|acl| is_moved(&acl.pattern));
    let limits_an_allow = |deny: &&AclBinding| {
        is_deny(deny)
            && moved
                .iter()
                .any(|acl| !is_deny(acl) && overlaps(&acl.pattern, &deny.pattern))
    };
    others
        .into_iter()
        .filter(limits_an_allow)
        .chain(moved.iter().copied())
        .cloned()
        .collect_set()
}

/// Whether one ACL denies something that another allows.
pub(super) fn overrides(deny: &AclBinding, allow: &AclBinding) -> bool {
    let meet = |one: &str, other: &str, all: &str| one == other || one == all || other == all;
    is_deny(deny)
        && !is_deny(allow)
        && overlaps(&deny.pattern, &allow.pattern)
        && meet(&deny.principal, &allow.principal, "User:*")
        && meet(&deny.host, &allow.host, WILDCARD)
        // Each right to read or write includes that to describe.
        && (matches!(deny.operation, AclOperation::All | AclOperation::Describe)
            || [deny.operation, AclOperation::All].contains(&allow.operation))
}

pub(super) fn is_deny(acl: &AclBinding) -> bool {
    acl.permission == AclPermission::Deny
}

pub(super) fn covers(pattern: &ResourcePattern, name: &str) -> bool {
    match pattern.pattern_type {
        PatternType::Prefixed => name.starts_with(&pattern.name),
        _ => pattern.name == name || pattern.name == WILDCARD,
    }
}

fn overlaps(one: &ResourcePattern, other: &ResourcePattern) -> bool {
    one.resource_type == other.resource_type
        && (covers(one, &other.name) || covers(other, &one.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `+` allows reading, `-` denies it, and `..` ends a prefix.
    fn acls(text: &str) -> Vec<AclBinding> {
        let acl = |word: &str| AclBinding {
            pattern: ResourcePattern {
                resource_type: AclResourceType::Topic,
                name: word[1..].trim_end_matches("..").to_owned(),
                pattern_type: if word.ends_with("..") {
                    PatternType::Prefixed
                } else {
                    PatternType::Literal
                },
            },
            principal: "User:reader".to_owned(),
            host: "*".to_owned(),
            operation: AclOperation::Read,
            permission: if word.starts_with('+') {
                AclPermission::Allow
            } else {
                AclPermission::Deny
            },
        };
        text.split(' ').map(acl).collect()
    }

    #[test]
    fn the_deny_of_a_group_reaches_its_members() {
        let mut source = acls("+* -pay +Group:guests");
        source[1].principal = "Group:guests".to_owned();
        source[2].pattern.resource_type = AclResourceType::User;
        assert!(
            while_copying(&source, &["pay"], &|name| Some(name.to_owned()))
                .contains(&acls("-pay")[0])
        );
    }

    #[test]
    fn an_allow_comes_with_the_denies_that_limit_it() {
        for (source, excluded, alias, expected) in [
            ("+* -pay..", "", "", "+* -pay.."),
            ("+* -secret", "secret", "", "+* -secret"),
            ("+payments -*", "*", "", "+payments -payments"),
            (
                "+payroll -pay..",
                "",
                "a.",
                "+a.payroll -a.payroll -a.payments",
            ),
        ] {
            let remote_name = |name: &str| (name != excluded).then(|| format!("{alias}{name}"));
            let copies = while_copying(&acls(source), &["payments"], &remote_name);
            assert_eq!(copies, BTreeSet::from_iter(acls(expected)), "{source}");
        }

        let needed = after_move(&acls("+pay.. -payroll +orders -orders"), &|it| {
            covers(it, "payments")
        });
        assert_eq!(needed, BTreeSet::from_iter(acls("+pay.. -payroll")));
    }
}
