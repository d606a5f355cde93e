//! Remembers what the ACLs have allowed a connection, because a client needs the same few
//! permissions in request after request.
//!
//! Invariant: a grant counts only with the very image of the metadata that it came from, so it
//! never outlasts an ACL. Denials are not remembered: the audit log needs their reason.
use super::authorization::Permission;
use ::metadata::MetadataImage;
use std::sync::{Arc, Weak};

/// These bound the memory of a connection. What does not fit is decided anew each time.
const MAX_GRANTS: usize = 32;
const MAX_NAME_BYTES: usize = 255;

/// The permissions that one principal at one address is known to have.
#[derive(Debug, Default)]
pub(crate) struct Grants {
    /// While this lives, no other image gets its address.
    image: Weak<MetadataImage>,
    granted: Vec<(Permission, Box<str>)>,
}

impl Grants {
    pub(super) fn contains(
        &self,
        image: &Arc<MetadataImage>,
        permission: Permission,
        name: &str,
    ) -> bool {
        self.is_of(image)
            && self
                .granted
                .iter()
                .any(|granted| granted.0 == permission && *granted.1 == *name)
    }

    pub(super) fn insert(
        &mut self,
        image: &Arc<MetadataImage>,
        permission: Permission,
        name: &str,
    ) {
        if !self.is_of(image) {
            self.image = Arc::downgrade(image);
            self.granted.clear();
        }
        if self.granted.len() < MAX_GRANTS && name.len() <= MAX_NAME_BYTES {
            self.granted.push((permission, name.into()));
        }
    }

    fn is_of(&self, image: &Arc<MetadataImage>) -> bool {
        self.image.as_ptr() == Arc::as_ptr(image)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::authorization::permission;

    const READ: Permission = permission!(Read on Topic);

    #[test]
    fn a_grant_is_for_one_permission_one_name_and_one_image() {
        let mut grants = Grants::default();
        let image = Arc::default();
        grants.insert(&image, READ, "a");
        assert!(grants.contains(&image, READ, "a"));
        for (permission, name) in [
            (READ, "ab"),
            (permission!(Write on Topic), "a"),
            (permission!(Read on Group), "a"),
        ] {
            assert!(
                !grants.contains(&image, permission, name),
                "{permission:?} {name}"
            );
        }

        drop(image);
        let next = Arc::default();
        assert!(!grants.contains(&next, READ, "a"));
        grants.insert(&next, READ, "b");
        assert!(!grants.contains(&next, READ, "a"));
    }

    #[test]
    fn a_client_cannot_fill_the_memory() {
        let mut grants = Grants::default();
        let image = Arc::default();
        grants.insert(&image, READ, &"x".repeat(MAX_NAME_BYTES + 1));
        assert!(grants.granted.is_empty());
        (0..1000).for_each(|number| grants.insert(&image, READ, &number.to_string()));
        assert_eq!(grants.granted.len(), MAX_GRANTS);
    }
}
