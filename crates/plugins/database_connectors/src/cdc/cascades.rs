//! Pure: notices that a foreign key of MySQL may have changed rows that the binary log lacks.
//!
//! The log has the change of the parent, but does not tell whether that row had children. So each
//! change that can cascade into a captured table is a divergence.

use super::{
    database::{Change, Operation},
    names::TableId,
    settings::Settings,
    shape::{Cascade, Reaction},
    table::{Description, Raw, Row},
};

/// Whether a foreign key acts on the children of a row that is updated, or else deleted.
pub(super) fn is_triggered(
    cascade: &Cascade,
    parent: &Description,
    before: &Row,
    after: Option<&Row>,
) -> bool {
    let places = || cascade.parent_columns.iter().map(|it| parent.position(it));

    // No child refers to a NULL.
    let is_null = |place: usize| before.get(place) == Some(&Raw::Null);
    if places().flatten().any(is_null) {
        return false;
    }

    let Some(after) = after else {
        return cascade.on_delete != Reaction::Nothing;
    };
    let differs = |place: Option<usize>| place.is_none_or(|it| before.get(it) != after.get(it));
    cascade.on_update != Reaction::Nothing && places().any(differs)
}

/// Takes a change of a captured table.
pub(super) fn note_change(settings: &Settings, parent: &Description, change: &Change) {
    let Some(before) = &change.before else {
        return;
    };
    if change.has_logged_cascades {
        return;
    }

    let after = change.after.as_ref();
    note(settings, change.operation, |cascade| {
        cascade.parent == parent.id && is_triggered(cascade, parent, before, after)
    });
}

/// Takes a deletion from a table that is not captured, and whose rows are not decoded.
pub(super) fn note_deletion(settings: &Settings, parent: &TableId) {
    note(settings, Operation::Delete, |cascade| {
        cascade.parent == *parent && cascade.on_delete != Reaction::Nothing
    });
}

/// Whether an update of this table can change a captured one.
pub(super) fn follows_updates(settings: &Settings, parent: &TableId) -> bool {
    let acts = |it: &Cascade| it.parent == *parent && it.on_update != Reaction::Nothing;
    settings.report.cascades().iter().any(acts)
}

/// Takes an update of a table that is not captured.
pub(super) fn note_update(settings: &Settings, parent: &Description, before: &Row, after: &Row) {
    note(settings, Operation::Update, |cascade| {
        cascade.parent == parent.id && is_triggered(cascade, parent, before, Some(after))
    });
}

fn note(settings: &Settings, operation: Operation, acts: impl Fn(&Cascade) -> bool) {
    // What happens to the children is no loss if its events would be skipped anyway.
    let is_wanted = |cascade: &Cascade| {
        let deletes = operation == Operation::Delete && cascade.on_delete != Reaction::SetNull;
        let of_children = if deletes {
            Operation::Delete
        } else {
            Operation::Update
        };
        !settings.skipped.contains(&of_children)
    };

    let cascades = settings.report.cascades();
    if let Some(Cascade { child, parent, .. }) =
        cascades.iter().find(|it| acts(it) && is_wanted(it))
    {
        settings.report.note_divergence(format!(
            "a change of `{parent}` may have cascaded into `{child}`, which gives no events; \
             CREATE SOURCE follows cascades"
        ));
    }
}
