//! A rebuilt query needs an id of its own for its group and its state. Its earlier ids still name
//! it, so that scripts with a QUERY_ID keep working.
use super::KsqlState;

/// Whether no later query can get this id. One with the same QUERY_ID goes on from the offsets.
pub fn is_generated_id(id: &str) -> bool {
    ["CSAS_", "CTAS_", "INSERTQUERY_"]
        .iter()
        .any(|start| id.starts_with(start))
}

/// Returns the id for the new query of a rebuild, given the one that the planner has chosen.
pub fn rebuilt_id(planned: &str, number: u64) -> String {
    if is_generated_id(planned) {
        let stem = planned.trim_end_matches(|it: char| it.is_ascii_digit());
        format!("{stem}{number}")
    } else {
        format!("{planned}_REBUILD_{number}")
    }
}

impl KsqlState {
    /// Returns the id that a query has after its rebuilds.
    pub fn present_id<'a>(&'a self, id: &'a str) -> &'a str {
        match self.successors.get(id) {
            Some(successor) if !self.queries.contains_key(id) => successor,
            _ => id,
        }
    }

    pub(super) fn note_successor(&mut self, old_id: &str, new_id: &str) {
        for successor in self.successors.values_mut() {
            if successor.as_str() == old_id {
                new_id.clone_into(successor);
            }
        }
        self.successors.insert(old_id.to_owned(), new_id.to_owned());
    }
}
