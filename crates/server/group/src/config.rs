use crate::GroupId;
use std::time::Duration;

/// The settings a shard goes by. They are declared, with their defaults, in
/// [`config::GroupConfig`].
#[derive(Clone, Debug, PartialEq)]
pub struct GroupConfig {
    /// Shortest session timeout that a member may request.
    pub group_min_session_timeout_ms: Duration,
    /// Longest session timeout that a member may request.
    pub group_max_session_timeout_ms: Duration,
    /// How long the first rebalance of an empty group waits for more members.
    pub group_initial_rebalance_delay_ms: Duration,
    /// Maximum number of members of a group.
    pub group_max_size: i32,
    /// Maximum length of the metadata of a committed offset.
    pub offset_metadata_max_bytes: i32,
    /// How long offsets are kept that nobody uses.
    pub offsets_retention_minutes: i32,
    /// Patterns of the groups whose offsets are kept for ever.
    pub retention_exempt_groups: Vec<String>,
    /// Time between two searches for expired offsets.
    pub offsets_retention_check_interval_ms: Duration,
    /// For the [`Driver`](coordinator::Driver).
    pub offsets_commit_timeout_ms: Duration,
}

impl From<&config::GroupConfig> for GroupConfig {
    fn from(server: &config::GroupConfig) -> Self {
        Self {
            group_min_session_timeout_ms: server.group_min_session_timeout_ms,
            group_max_session_timeout_ms: server.group_max_session_timeout_ms,
            group_initial_rebalance_delay_ms: server.group_initial_rebalance_delay_ms,
            group_max_size: server.group_max_size,
            offset_metadata_max_bytes: server.offset_metadata_max_bytes,
            offsets_retention_minutes: server.offsets_retention_minutes,
            retention_exempt_groups: server.mainstem_offsets_retention_exempt_groups.clone(),
            offsets_retention_check_interval_ms: server.offsets_retention_check_interval_ms,
            offsets_commit_timeout_ms: server.offsets_commit_timeout_ms,
        }
    }
}

impl Default for GroupConfig {
    fn default() -> Self {
        Self::from(&config::GroupConfig::default())
    }
}

impl GroupConfig {
    /// Longest wait of a first join, which no heartbeat accompanies: the client may be gone.
    /// Kafka's default of an internal setting.
    pub(crate) const NEW_MEMBER_JOIN_TIMEOUT: Duration = Duration::from_secs(300);

    pub(crate) fn max_size(&self) -> usize {
        usize::try_from(self.group_max_size).unwrap_or(1)
    }

    /// How long the unused offsets of a group are kept. `None` is for ever.
    pub(crate) fn offsets_retention_ms(&self, group_id: &GroupId) -> Option<i64> {
        let is_exempt = self
            .retention_exempt_groups
            .iter()
            .any(|pattern| config::matches_name(pattern, &group_id.0));
        (!is_exempt).then(|| i64::from(self.offsets_retention_minutes) * 60_000)
    }
}
