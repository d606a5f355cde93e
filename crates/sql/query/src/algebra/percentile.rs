//! Computes a percentile from the few values that it depends on.
use super::{Aggregate, Method};
use crate::{Result, Value, functions::SortedValues};
use std::{cell::RefCell, collections::BTreeMap};

/// `percentile_cont` or `percentile_disc`. Its arguments are the fraction and the sorted value.
#[derive(Clone, Copy, Debug)]
pub struct Percentile<'a> {
    name: &'a str,
}

impl Aggregate {
    /// Returns its function, if that is a percentile.
    pub fn percentile(&self) -> Option<Percentile<'_>> {
        let Method::AllRows(call) = &self.method else {
            return None;
        };
        let function = call.0.function();
        let name = function.name.as_str();
        (function.is_ordered_set() && name != "mode" && !self.is_distinct)
            .then_some(Percentile { name })
    }
}

impl Percentile<'_> {
    /// Returns the positions of the values that it needs, among `count` that are not NULL. They
    /// are in ascending order, and their number depends only on the fraction.
    pub fn positions(self, fraction: &Value, count: usize) -> Vec<usize> {
        let positions = RefCell::new(Vec::new());
        let get = &|position| {
            positions.borrow_mut().push(position);
            Ok(Value::Null)
        };

        // A wrong fraction fails again in `result`, before that needs any further value.
        let _ = SortedValues { count, get }.result(self.name, fraction);
        positions.borrow_mut().sort_unstable();
        positions.into_inner()
    }

    /// Computes it from the values at all its [positions](Self::positions).
    pub fn result(
        self,
        fraction: &Value,
        count: usize,
        values: &BTreeMap<usize, Value>,
    ) -> Result<Value> {
        let get = &|position| Ok(values[&position].clone());
        SortedValues { count, get }.result(self.name, fraction)
    }
}
