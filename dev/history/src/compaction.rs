//! Finds out whether a compacted partition still has the latest value of each key.
use std::collections::BTreeMap;

/// A write by the only producer of the partition.
#[derive(Clone, Copy, Debug)]
pub struct Write {
    pub key: u8,
    /// `None` deletes the key.
    pub value: Option<u64>,
    /// If not, it can take effect at any later time, or never.
    pub is_acknowledged: bool,
}

/// Returns the keys whose last value in a replica's `log` no write explains.
pub fn wrong_keys(writes: &[Write], log: &[(u8, Option<u64>)]) -> Vec<u8> {
    let found: BTreeMap<_, _> = log.iter().copied().collect();
    let is_right = |key: &u8| {
        let value = found.get(key).copied().flatten();
        let own = || writes.iter().filter(|write| write.key == *key);
        own()
            .rfind(|write| write.is_acknowledged)
            .and_then(|write| write.value)
            == value
            || own().any(|write| !write.is_acknowledged && write.value == value)
    };
    (0..=u8::MAX).filter(|key| !is_right(key)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_a_lost_and_a_deleted_value_are_found() {
        let writes = [
            (1, Some(1), true),
            (1, Some(2), true),
            (2, Some(3), true),
            (2, None, true),
            (3, Some(4), false),
        ]
        .map(|(key, value, is_acknowledged)| Write {
            key,
            value,
            is_acknowledged,
        });
        assert!(wrong_keys(&writes, &[(1, Some(1)), (1, Some(2)), (3, Some(4))]).is_empty());
        assert_eq!(wrong_keys(&writes, &[(1, Some(1)), (2, Some(3))]), [1, 2]);
        assert_eq!(wrong_keys(&writes, &[]), [1]);
    }
}
