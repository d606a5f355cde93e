//! Pure: the user whose rights a connector or a query runs with.

use security::acl::Identity;
use std::fmt;

/// Whose work something is. It has no secret, and outlives the login that it comes from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Owner {
    pub(super) identity: Identity,
    /// Whether the cluster had a SCRAM user of this name. Its deletion then ends all rights.
    pub(super) is_scram_user: bool,
    /// Whether the cluster treated the user as a super user. It counts while the brokers hide
    /// `super.users`.
    pub(super) is_super_user: bool,
    /// Whether the user could use a topic without ACLs. It counts while the brokers hide
    /// `allow.everyone.if.no.acl.found`.
    pub(super) needs_no_acl: bool,
    pub(super) membership: Membership,
}

/// Where the groups of an owner's identity come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Membership {
    /// They are those of a login, and are stored.
    Login,
    /// The directory has named them. They are never stored.
    Directory,
    /// The directory has yet to name them.
    Pending,
    /// The directory no longer has the user.
    Ended,
}

/// In the stored form, it marks a user whose groups the directory must name.
const DIRECTORY_FLAG: u8 = 8;

impl Owner {
    pub(super) fn new(identity: Identity) -> Self {
        Self {
            identity,
            is_scram_user: false,
            is_super_user: false,
            needs_no_acl: false,
            membership: Membership::Login,
        }
    }

    /// Returns the principal, such as `User:alice`.
    pub fn principal(&self) -> &str {
        &self.identity.principal
    }

    /// Whether the cluster or its directory has an account of this name, whose deletion shows.
    pub fn has_account(&self) -> bool {
        self.is_scram_user || self.membership != Membership::Login
    }

    /// Returns one line of ASCII to store. Whoever can choose this text can have any rights, so it
    /// must never come from a user.
    pub fn to_text(&self) -> String {
        let flags = u8::from(self.is_scram_user)
            | u8::from(self.is_super_user) << 1
            | u8::from(self.needs_no_acl) << 2;
        if self.membership == Membership::Login {
            return format!("{flags}.{}", self.identity.to_text());
        }

        let name = Identity::new(self.identity.principal.clone(), &[]);
        format!("{}.{}", flags | DIRECTORY_FLAG, name.to_text())
    }

    /// Reads what [`Self::to_text`] has written. `None` if it is damaged.
    pub fn parse(text: &str) -> Option<Self> {
        let (flags, identity) = text.split_once('.')?;
        let flags = flags.parse::<u8>().ok().filter(|flags| *flags < 16)?;
        let [is_scram_user, is_super_user, needs_no_acl] = [1, 2, 4].map(|bit| flags & bit != 0);
        Some(Self {
            identity: Identity::parse(identity)?,
            is_scram_user,
            is_super_user,
            needs_no_acl,
            membership: if flags & DIRECTORY_FLAG == 0 {
                Membership::Login
            } else {
                Membership::Pending
            },
        })
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.principal())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_stays_readable() {
        let owner = Owner {
            is_scram_user: true,
            ..Owner::new(Identity::new("User:a".to_owned(), &["b"]))
        };
        assert_eq!(owner.to_text(), "1.VXNlcjph.R3JvdXA6Yg");
        assert_eq!(Owner::parse(&owner.to_text()), Some(owner));
        for damaged in ["", "1.", "16.VXNlcjph", "User:a", "0.VXNlcjph.VXNlcjph"] {
            assert_eq!(Owner::parse(damaged), None, "{damaged}");
        }
    }
}
