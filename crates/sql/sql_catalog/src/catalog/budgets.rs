//! Pure: how many bytes the materialized views of each owner may keep.
use std::collections::BTreeMap;

pub const SETTING: &str = "mainstem.sql.team.budgets";

/// Stands for every owner without an entry.
const OTHERS: &str = "*";

/// A view below this part of the budget can always grow, so that one large view stops alone.
pub const SMALL_VIEWS_PER_BUDGET: i64 = 100;

/// The value of [`SETTING`].
pub struct Budgets<'a>(BTreeMap<&'a str, i64>);

impl<'a> Budgets<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut budgets = BTreeMap::new();
        for entry in text.split(';').filter(|it| !it.trim().is_empty()) {
            // The name of a certificate has `=` too.
            let (owner, bytes) = entry.rsplit_once('=')?;
            let owner = owner.trim();
            let bytes: i64 = bytes.trim().parse().ok()?;

            let is_owner =
                owner == OTHERS || owner.starts_with("User:") || owner.starts_with("Group:");
            if !is_owner || bytes < 0 || budgets.insert(owner, bytes).is_some() {
                return None;
            }
        }
        Some(Self(budgets))
    }

    pub fn of(&self, principal: &str) -> Option<i64> {
        self.0.get(principal).or(self.0.get(OTHERS)).copied()
    }
}

/// Returns by how many bytes a view may grow. `total_bytes` are those of all views of its owner.
pub fn room(budget: i64, total_bytes: i64, view_bytes: i64) -> i64 {
    let while_small = budget / SMALL_VIEWS_PER_BUDGET - view_bytes;
    (budget - total_bytes).max(while_small).max(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_has_its_own_entry_or_that_of_all_others() {
        let budgets = Budgets::parse("*=1; User:CN=a = 2;").unwrap();
        assert_eq!(budgets.of("User:CN=a"), Some(2));
        assert_eq!(budgets.of("Group:b"), Some(1));
        for wrong in ["5", "shop=5", "*=5GB", "*=-1", "*=1;*=2"] {
            assert!(Budgets::parse(wrong).is_none(), "{wrong}");
        }
    }
}
