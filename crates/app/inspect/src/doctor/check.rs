//! Pure: the right that each check needs, so that a denial can name the command that grants it.

/// Something that `doctor` asks the cluster about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Check {
    /// What is checked, as a finding calls it.
    pub(super) subject: &'static str,
    /// The operation that the user must be allowed.
    pub(super) operation: &'static str,
    /// The option of `mainstem acl` that selects the resources.
    pub(super) resources: &'static str,
}

impl Check {
    pub(super) const CONTROLLERS: Self = Self {
        subject: "the controllers",
        operation: "describe",
        resources: "--cluster",
    };
    pub(super) const DISKS: Self = Self {
        subject: "disks",
        operation: "describe",
        resources: "--cluster",
    };
    pub(super) const TOPIC_SETTINGS: Self = Self {
        subject: "the settings of topics",
        operation: "describe-configs",
        resources: "--topic '*'",
    };
    pub(super) const BROKER_REPORTS: Self = Self {
        subject: "compaction, damaged logs and cut-off brokers",
        operation: "describe-configs",
        resources: "--cluster",
    };
    pub(super) const OFFSETS: Self = Self {
        subject: "the offsets of groups",
        operation: "describe",
        resources: "--group '*'",
    };
    pub(super) const TRANSACTIONS: Self = Self {
        subject: "transactions",
        operation: "describe",
        resources: "--transactional-id '*'",
    };
    pub(super) const HANGING_TRANSACTIONS: Self = Self {
        subject: "hanging transactions",
        operation: "read",
        resources: "--topic '*'",
    };
}
