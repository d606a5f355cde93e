use super::GroupId;

/// The partition of `__consumer_offsets` that a group lives in: Java's hash of the group id, as
/// Kafka uses it.
///
/// # Panics
/// If `partitions` is not positive.
pub fn partition_for(group_id: &GroupId, partitions: i32) -> i32 {
    assert!(partitions > 0, "a topic has at least one partition");
    // The absolute value of i32::MIN does not exist; Kafka takes 0 for it.
    java::hash_code(group_id.as_str())
        .checked_abs()
        .unwrap_or(0)
        % partitions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_is_never_negative() {
        for (group, partitions, expected) in [
            ("", 50, 0),
            ("a", 50, 47),
            ("hello", 50, 22),
            ("polygenelubricants", 50, 0),
            ("a", 1, 0),
        ] {
            assert_eq!(
                partition_for(&GroupId::from(group), partitions),
                expected,
                "{group}"
            );
        }
    }
}
