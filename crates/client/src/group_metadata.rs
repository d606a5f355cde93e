/// Identifies a member of a consumer group. A transaction that commits the member's offsets sends
/// it along. The coordinator refuses them if another member may already read the partitions
/// (KIP-447).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    /// The id of the group.
    pub group_id: String,
    /// The generation of a classic group, or the member epoch of other groups. -1 is not checked.
    pub generation: i32,
    /// The id of the member in its group.
    pub member_id: String,
    /// Set for a static member (`group.instance.id`).
    pub instance_id: Option<String>,
}

impl GroupMetadata {
    /// Returns metadata that names only the group, for programs that distribute partitions
    /// themselves. The coordinator does not check members then.
    pub fn of_group(group_id: impl Into<String>) -> Self {
        Self {
            group_id: group_id.into(),
            generation: -1,
            member_id: String::new(),
            instance_id: None,
        }
    }
}
