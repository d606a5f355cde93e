//! Reads the lasting choices of a query that has run without a stored plan.
//!
//! Up to release 0.5.0, a server could run without the rights on the topic of its plans. It then made
//! each choice the name of an empty topic: `APPLICATION-CHOICE-VALUE`. The first start with those
//! rights stores the choices with the plan.
use super::{KnownQueries, LASTING_CHOICES};
use sql_catalog::engine::Topics;
use std::collections::BTreeMap;

impl KnownQueries {
    /// Returns the choices that the topics of a query name.
    pub(super) fn marked_choices(&self, id: &str, topics: &Topics) -> BTreeMap<String, String> {
        let find = |choice: &str| {
            let start = format!("{}{id}-{}-", self.prefix, choice.replace('.', "-"));
            let values = topics.keys().filter_map(|topic| topic.strip_prefix(&start));
            // A sink that was created again may have a second retention. The longer loses nothing.
            let value = values.max_by_key(|value| value.parse::<i64>().ok())?;
            Some((choice.to_owned(), value.to_owned()))
        };
        LASTING_CHOICES.into_iter().filter_map(find).collect()
    }
}
