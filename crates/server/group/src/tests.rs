//! Scripts played against a shard, its driver and a log in memory. A case is a line; see
//! [`player`].

mod deletion;
mod expiry;
mod failures;
mod join;
mod offsets;
pub(crate) mod player;
mod random;
pub(crate) mod records;
mod static_members;
mod sync;

/// Programs that use the former names must still compile.
#[test]
fn former_names_work() {
    let _: Option<(crate::JoinReply, crate::SyncReply, crate::GroupListing)> =
        None::<(crate::Joined, crate::Synced, crate::Listed)>;
    let _: Option<(crate::LeavingMember, crate::LeaveResult)> =
        None::<(crate::Leaving, crate::Left)>;
    let _: crate::records::ParsedRecord = crate::records::Parsed::Unknown { record_type: 0 };
}
