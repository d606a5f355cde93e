//! Notes from which names a table was renamed, so that sinks can follow.
//!
//! The source itself reads a renamed table as a new one, and treats the old one as dropped. A table
//! that takes the name of another one only replaces that one's rows, and brings no names along.

use super::{Capture, table::Followed};
use crate::cdc::{names::TableId, shape::Shape};
use table::{FormerName, OriginalName};

impl Capture<'_> {
    /// Follows a statement in MySQL's log. The catalog may show the new name earlier or later.
    pub(super) fn note_rename(&mut self, old: &TableId, new: &TableId) {
        let old_name = original_name(old);
        for (id, table) in &mut self.tables {
            if id == old || table.renamed_to.as_ref() == Some(&old_name) {
                table.renamed_to = Some(original_name(new));
            }
        }
    }

    /// Gives a table of the catalog the names of those that have become it.
    pub(super) fn trace_rename(&mut self, shape: &Shape) {
        let id = shape.id();
        let table = &self.tables[&id];
        if !table.is_stale() && !table.is_dropped() {
            return;
        }

        let is_new = !self.is_published(table);
        let name = original_name(&id);
        let mut former_names = Vec::new();
        for (earlier_id, earlier) in self.tables.iter().filter(|(it, _)| **it != id) {
            let has_same_oid = shape.oid().is_some() && earlier.shape.oid() == shape.oid();
            // A name that readers know counts only if its own table gets it back.
            let returns = earlier.former_names.iter().any(|it| it.original == name);
            if (has_same_oid || earlier.renamed_to.as_ref() == Some(&name)) && (is_new || returns) {
                former_names.push(FormerName {
                    name: earlier.name.clone(),
                    original: original_name(earlier_id),
                });
                former_names.extend(earlier.former_names.iter().cloned());
            }
        }

        let table = self.tables.get_mut(&id).expect("the table is followed");
        for former in former_names {
            if former.original != name && !table.former_names.contains(&former) {
                table.former_names.push(former);
            }
        }
    }

    fn is_published(&self, table: &Followed) -> bool {
        let mut published = self.writer.moment().tables.values();
        published.any(|it| it.name == table.name)
    }
}

fn original_name(id: &TableId) -> OriginalName {
    OriginalName {
        schema: id.namespace.to_string(),
        name: id.name.to_string(),
    }
}
