//! What a caller, or the owner of a query, may do and how much.
//!
//! # The life of a right
//!
//! 1. Brokers decide on ACLs with `security::acl::Authorizer`. The other ports ask them with their
//!    caller's login.
//! 2. For owners of work, `web::Owners` reads the ACLs and runs the same authorizer. It asks the
//!    brokers for groups in the directory, and keeps the last answer through an outage.
//! 3. `AccessRules::check_grant` decides on a grant. SQL's `rights/reads.rs` applies it to nested
//!    views, and Connect to the grants in a sink's manifest.
//! 4. `acl who` and the catalog ask these same functions for other principals.

pub mod access;
pub mod credentials;
pub mod owner;
pub mod read_only;
pub mod reads;
pub mod roles;
pub mod user_limits;
