//! The kinds of simulations. They differ in what fails, and so in what is promised.
use crate::bucket::BUCKET_URL;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Scenario {
    /// Processes, machines, disks, clocks and the network fail, also at the same time.
    #[default]
    Machines,
    /// One broker's files are removed, changed or replaced by older copies, and then it leads.
    /// Nothing may be lost.
    Files,
    /// A broker that is behind is elected. Only records from before may be lost.
    Tail,
    /// Machines and the bucket fail, then every disk is lost, and the cluster is restored. Only
    /// what followed the restore point may be lost.
    Disks,
    /// As `Disks`, but old copies of the disks run for a while, and one old node comes back after
    /// the restore. Neither may change anything.
    Survivors,
    /// With the default timeouts, each node stalls, which must move no leader. Then each falls
    /// silent, which may cost three seconds.
    Silence,
    /// As `Machines`, while a topic is deleted or emptied again and again, and brought back.
    Undo,
    /// All brokers lose power, with records that are not synced. Their replicas must agree again.
    Power,
    /// A leader fails while its newest records are only in its log and in the bucket.
    Extents,
    /// The clock of one node is wrong by a month. Nothing may be deleted.
    Clocks,
    /// Two of three controllers get new disks, and start first. The third must keep its log.
    Origins,
}

/// The broker whose files or whose tail are lost.
pub(crate) const VICTIM: i32 = 3;

impl Scenario {
    pub(crate) const ALL: [Self; 11] = [
        Self::Machines,
        Self::Files,
        Self::Tail,
        Self::Disks,
        Self::Survivors,
        Self::Silence,
        Self::Undo,
        Self::Power,
        Self::Extents,
        Self::Clocks,
        Self::Origins,
    ];

    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    pub(crate) fn has_wrong_witness(self) -> bool {
        matches!(self, Self::Clocks | Self::Origins)
    }

    /// Whether logs are compacted, and a share group reads.
    pub(crate) fn runs_everything(self) -> bool {
        !self.has_wrong_witness()
            && !matches!(
                self,
                Self::Machines | Self::Silence | Self::Undo | Self::Power | Self::Extents
            )
    }

    pub(crate) fn bucket_settings(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Disks | Self::Survivors => &[
                ("mainstem.backup.url", BUCKET_URL),
                ("mainstem.backup.interval.ms", "300"),
                ("mainstem.backup.retention.ms", "3000"),
                // Some machines are far away.
                ("mainstem.backup.max.hold.ms", "500"),
            ],
            Self::Clocks | Self::Origins => &[
                ("mainstem.backup.url", BUCKET_URL),
                ("mainstem.backup.interval.ms", "1000"),
                // Old points are looked for every hundredth of this.
                ("mainstem.backup.retention.ms", "300000"),
                ("mainstem.backup.max.hold.ms", "500"),
            ],
            _ => &[],
        }
    }

    /// Settings of the nodes, beyond those that all simulations have.
    pub(crate) fn settings(self) -> &'static [(&'static str, &'static str)] {
        if self == Self::Clocks {
            return &[
                ("log.initial.task.delay.ms", "0"),
                ("log.retention.check.interval.ms", "300"),
                // The replicas' files must show whether records were deleted.
                ("mainstem.undo.retention.ms", "0"),
            ];
        }
        if self == Self::Undo {
            return &[
                ("log.cleaner.enable", "false"),
                ("log.initial.task.delay.ms", "0"),
                ("log.retention.check.interval.ms", "300"),
                // Longer than any jump of a clock.
                ("mainstem.undo.retention.ms", "31536000000"),
            ];
        }
        if self == Self::Silence {
            return &[
                ("log.cleaner.enable", "false"),
                ("mainstem.undo.retention.ms", "0"),
            ];
        }
        if !self.runs_everything() {
            // So all logs can be compared byte for byte.
            return &[("log.cleaner.enable", "false")];
        }

        &[
            ("log.roll.ms", "1500"),
            ("log.cleaner.backoff.ms", "1500"),
            ("log.cleaner.delete.retention.ms", "1000"),
            // The scrubber comes only after a restarted broker has led.
            ("log.initial.task.delay.ms", "4000"),
            ("mainstem.scrubber.interval.ms", "3000"),
            ("unclean.leader.election.interval.ms", "300"),
            ("share.coordinator.state.topic.num.partitions", "1"),
            ("group.share.min.record.lock.duration.ms", "1000"),
            ("group.share.record.lock.duration.ms", "2000"),
            ("group.share.delivery.count.limit", "10"),
        ]
    }
}
