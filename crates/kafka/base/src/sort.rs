//! A stable sort that is compiled once, for code off the hot paths.
//!
//! The standard library compiles its sort anew for each closure. This one sorts positions through a
//! function pointer, and then moves the items. That costs an allocation, and an indirect call for
//! each comparison.

use std::cmp::Ordering;

/// Replaces `sort`, `sort_by` and `sort_by_key` where speed does not matter.
pub trait ColdSort<T> {
    /// Sorts as `sort_by` does.
    fn cold_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Sorts as `sort_by_key` does.
    fn cold_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.cold_sort_by(|left, right| key(left).cmp(&key(right)));
    }

    /// Sorts as `sort` does.
    fn cold_sort(&mut self)
    where
        T: Ord,
    {
        self.cold_sort_by(T::cmp);
    }
}

impl<T> ColdSort<T> for [T] {
    fn cold_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order = sorted_positions(self.len(), &mut |left, right| {
            compare(&self[left], &self[right])
        });
        permute(order, &mut |left, right| self.swap(left, right));
    }
}

fn sorted_positions(
    length: usize,
    compare: &mut dyn FnMut(usize, usize) -> Ordering,
) -> Vec<usize> {
    let mut positions: Vec<usize> = (0..length).collect();
    positions.sort_by(|left, right| compare(*left, *right));
    positions
}

/// Moves the item at `order[i]` to `i`, one cycle of the permutation at a time.
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut target = start;
        loop {
            let source = std::mem::replace(&mut order[target], target);
            if source == start {
                break;
            }
            swap(target, source);
            target = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_short_lists_end_as_after_a_stable_sort() {
        for length in 0..=6 {
            for digits in 0..4_u32.pow(length) {
                let mut items: Vec<_> = (0..length)
                    .map(|index| (digits >> (2 * index) & 3, index))
                    .collect();
                let mut expected = items.clone();
                expected.sort_by_key(|item| item.0);
                items.cold_sort_by_key(|item| item.0);
                assert_eq!(items, expected);
            }
        }
    }
}
