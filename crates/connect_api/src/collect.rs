//! Pure: fills a `BTreeMap` or a `BTreeSet` from an iterator with little code.
//!
//! Their `collect` sorts first, and compiles the whole sort again for each type of iterator: about 8 kB at each call.

/// Collects by inserting one item after the other.
pub trait CollectTree: Iterator + Sized {
    /// Returns what `collect` returns: of equal keys, the last value counts.
    fn collect_tree<C: Default + Extend<Self::Item>>(self) -> C {
        let mut tree = C::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}
