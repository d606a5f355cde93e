//! Faults that are built into test builds on purpose, to see whether the tests find them.
//!
//! The crates that have them ask with [`planted!`], which is `false` without the feature
//! `planted-bugs`. No product is built with it. One fault is on at a time: for the [thread](plant)
//! that asks, or for [all threads](plant_everywhere).
//!
//! A [`TransactionBug`] or a [`StorageBug`] shows only in a whole cluster, and compiling the broker
//! a second time would take minutes. So it needs no feature: every build with debug assertions has
//! it, and only the simulation turns it on.

#[cfg(all(feature = "planted-bugs", not(debug_assertions)))]
compile_error!("the feature `planted-bugs` is for tests, and this build is optimised");

use std::{
    cell::Cell,
    sync::atomic::{AtomicUsize, Ordering},
};

macro_rules! bugs {
    ($($(#[doc = $doc:literal])+ $name:ident,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($(#[doc = $doc])+ $name,)*
        }

        impl Bug {
            pub const ALL: &[Self] = &[$(Self::$name,)*];
        }
    };
}

bugs! {
    /// A produce with `acks=all` is answered before the high watermark has passed its records.
    AcknowledgedTooEarly,
    /// A follower truncates its log to its high watermark, and not to where the leader's log differs.
    TruncatedToHighWatermark,
    /// The leader serves followers of other leader epochs, and does not compare the logs.
    EpochsIgnored,
    /// The high watermark moves although fewer replicas than `min.insync.replicas` are in sync.
    CommittedBelowMinimum,
    /// The leader does not wait for replicas that the controller may have added to the ISR already.
    ProposedMembersIgnored,
    /// A replica stays eligible to lead although its broker has stopped without order, and may have lost records.
    EligibleAfterUncleanStop,
    /// The controller changes the in-sync replicas as a leader asks that knows an older state of the partition.
    StaleAlterPartition,
    /// The vote of a controller is not on the disk when it is given.
    VoteNotSynced,
}

/// Whether a test has turned this [`Bug`] on.
#[cfg(feature = "planted-bugs")]
#[macro_export]
macro_rules! planted {
    ($bug:ident) => {
        $crate::is_planted($crate::Bug::$bug)
    };
}

/// There are no faults to turn on.
#[cfg(not(feature = "planted-bugs"))]
#[macro_export]
macro_rules! planted {
    ($bug:ident) => {
        false
    };
}

thread_local! {
    static HERE: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// The number of the bug plus one; 0 for none.
static EVERYWHERE: AtomicUsize = AtomicUsize::new(0);

/// Turns a fault on for the calling thread, or all of its faults off.
pub fn plant(bug: Option<Bug>) {
    HERE.set(bug);
}

/// Turns a fault on for the whole process, or off.
pub fn plant_everywhere(bug: Option<Bug>) {
    EVERYWHERE.store(bug.map_or(0, |bug| bug as usize + 1), Ordering::Relaxed);
}

/// Whether the fault is on.
pub fn is_planted(bug: Bug) -> bool {
    HERE.get() == Some(bug) || EVERYWHERE.load(Ordering::Relaxed) == bug as usize + 1
}

/// A fault in transactions. Code asks for it with [`TransactionBug::is_planted`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TransactionBug {
    /// A fetch with `read_committed` does not name the aborted transactions among its records.
    AbortsNotListed,
    /// A coordinator that loads a prepared commit writes abort markers.
    PreparedCommitAborted,
    /// The last of several partitions gets an abort marker when the others get commit markers.
    LastPartitionAborted,
    /// A reserved partition gets no marker, although the transaction has written to it.
    ReservedPartitionUnmarked,
}

thread_local! {
    static IN_TRANSACTIONS: Cell<Option<TransactionBug>> = const { Cell::new(None) };
}

impl TransactionBug {
    /// All of these faults.
    pub const ALL: &[Self] = &[
        Self::AbortsNotListed,
        Self::PreparedCommitAborted,
        Self::LastPartitionAborted,
        Self::ReservedPartitionUnmarked,
    ];

    /// Turns this fault on for the calling thread, in place of any other.
    pub fn plant(self) {
        IN_TRANSACTIONS.set(Some(self));
    }

    /// Whether the fault is on. Without debug assertions this is the constant `false`.
    #[inline]
    pub fn is_planted(self) -> bool {
        cfg!(debug_assertions) && IN_TRANSACTIONS.get() == Some(self)
    }
}

/// A fault in how lost files and records are handled. Code asks for it with
/// [`StorageBug::is_planted`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StorageBug {
    /// A transaction index is never checked, and a missing one counts as empty.
    TransactionIndexTrusted,
    /// A log opens with the segments that are left, and does not miss the others.
    LostSegmentsIgnored,
    /// A coordinator passes over damaged records that another replica has.
    IncompleteStateServed,
    /// The marker of a producer's next transaction also ends one whose marker is lost.
    LostMarkerIgnored,
    /// Brokers report their high watermarks for a restore point at different times, and do not hold
    /// them.
    BackupWithoutHold,
    /// The copy of a compacted log is continued, although the cleaner has passed its end.
    BackupMissesTombstones,
    /// A controller takes votes and entries from the cluster that a restore has replaced.
    OtherLifeTrusted,
    /// A node writes to the bucket, although its disk is an old copy.
    OldDiskTrusted,
    /// A leader whose log is behind its remote tier cuts that tier.
    TierCutByOldLog,
    /// A follower counts as having records once it was told where they are in the bucket.
    AcknowledgedBeforeDownload,
    /// A broker that leads again still gives out the extents of its earlier leader epoch.
    ExtentsKeptAcrossEpochs,
}

thread_local! {
    static IN_STORAGE: Cell<Option<StorageBug>> = const { Cell::new(None) };
}

impl StorageBug {
    /// All of these faults.
    pub const ALL: &[Self] = &[
        Self::TransactionIndexTrusted,
        Self::LostSegmentsIgnored,
        Self::IncompleteStateServed,
        Self::LostMarkerIgnored,
        Self::BackupWithoutHold,
        Self::BackupMissesTombstones,
        Self::OtherLifeTrusted,
        Self::OldDiskTrusted,
        Self::TierCutByOldLog,
        Self::AcknowledgedBeforeDownload,
        Self::ExtentsKeptAcrossEpochs,
    ];

    /// Turns this fault on for the calling thread, in place of any other.
    pub fn plant(self) {
        IN_STORAGE.set(Some(self));
    }

    /// Whether the fault is on. Without debug assertions this is the constant `false`.
    #[inline]
    pub fn is_planted(self) -> bool {
        cfg!(debug_assertions) && IN_STORAGE.get() == Some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_fault_is_on() {
        assert!(Bug::ALL.iter().all(|bug| !is_planted(*bug)));
        plant(Some(Bug::VoteNotSynced));
        let on = || {
            Bug::ALL
                .iter()
                .copied()
                .filter(|bug| is_planted(*bug))
                .collect::<Vec<_>>()
        };
        assert_eq!(on(), [Bug::VoteNotSynced]);
        assert_eq!(
            std::thread::spawn(move || is_planted(Bug::VoteNotSynced))
                .join()
                .ok(),
            Some(false)
        );
        plant(None);
        plant_everywhere(Some(Bug::EpochsIgnored));
        assert_eq!(on(), [Bug::EpochsIgnored]);
        plant_everywhere(None);
        assert_eq!(on(), []);
    }
}
