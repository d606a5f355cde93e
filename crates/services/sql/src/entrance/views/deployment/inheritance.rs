//! Pure: gives a view that a deployment has created again what a replacement would have kept.
use crate::engine::objects::{Objects, View};

/// Passes the owner, the grants, the comments and the indexes on to the view of the same name.
pub(super) fn inherit(objects: &mut Objects, old: &View) {
    let Some(new) = objects.view(&old.schema, &old.name) else {
        return;
    };
    let has_column = |name: &String| new.query.columns.iter().any(|it| it.name == *name);
    let is_taken = |index: &String| {
        let mut neighbors = objects.views.values().filter(|it| it.schema == old.schema);
        neighbors.any(|it| it.notes.indexes.contains_key(index))
    };

    let mut notes = old.notes.clone();
    notes.indexes.retain(|name, index| {
        !new.is_plain() && !is_taken(name) && index.columns.iter().all(has_column)
    });

    let heir = View {
        privileges: old.privileges.clone(),
        notes,
        ..View::clone(new)
    };
    objects.put(heir);
}
