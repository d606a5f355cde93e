//! Decides which tables of the catalog the source follows, and when it forgets one.

use super::{
    Capture,
    table::{EXCEPTIONS_ORIGIN, Followed},
    within,
};
use crate::cdc::{
    names::TableId,
    shape::Shape,
    tables::{
        Source,
        choice::{Exceptions, RENAME_ADVICE, is_helper},
    },
};
use connect_api::{
    Result,
    managed::{TablePhase, TableStatus},
};
use std::collections::BTreeSet;

impl Capture<'_> {
    /// Returns the shapes of the chosen tables, after it has published them.
    pub(super) async fn publish_tables(&mut self) -> Result<Vec<Shape>> {
        let shapes = self.chosen_shapes().await?;
        if within(self.query_timeout(), self.database.publish(&shapes)).await? {
            return self.chosen_shapes().await;
        }
        Ok(shapes)
    }

    async fn chosen_shapes(&mut self) -> Result<Vec<Shape>> {
        let listed = within(self.context.silence_timeout, self.database.shapes(None)).await?;
        let settings = self.context.settings.clone();
        let source = Source::of(&settings);
        self.change_exceptions(|it| it.update(source, &listed));

        let all = BTreeSet::from_iter(listed.iter().map(Shape::id));
        self.helpers.retain(|it| all.contains(it));
        let mut chosen = Vec::new();
        let mut withheld = Vec::new();
        for shape in listed {
            let id = shape.id();
            let is_known = source.tables.contains(&id) || self.tables.contains_key(&id);
            if source.except_tables.contains(&id) {
                continue;
            }
            if !is_known && is_helper(&id, &all) {
                if self.helpers.insert(id.clone()) {
                    tracing::info!(
                        "the table {id} is left out, because it belongs to an online schema change; \
                         FOR TABLES can name it"
                    );
                }
                continue;
            }

            let Some(earlier) = self.exceptions.earlier_name(source, &shape) else {
                chosen.push(shape);
                continue;
            };
            settings.report.warn(format!(
                "the table {id} is left out, because it was {earlier} or a partition of that, \
                 which EXCEPT names; name it in ALTER SOURCE"
            ));

            // Nobody misses a table that was left out wholly, or one whose name another has now.
            if !source.except_tables.contains(&earlier) && !all.contains(&earlier) {
                withheld.push(withheld_status(source.table_name(&id), &earlier));
            }
        }

        if withheld != self.withheld {
            self.withheld = withheld;
            self.report_tables();
        }
        Ok(chosen)
    }

    pub(super) fn change_exceptions(&mut self, change: impl FnOnce(&mut Exceptions)) {
        let before = self.exceptions.clone();
        change(&mut self.exceptions);
        if self.exceptions != before {
            self.writer
                .set_origin(EXCEPTIONS_ORIGIN, serde_json::json!(self.exceptions));
        }
    }

    /// Follows a choice that has changed since the last task.
    pub(super) fn follow_choice(&mut self) {
        for id in Vec::from_iter(self.tables.keys().cloned()) {
            let table = &self.tables[&id];
            if !self.context.settings.captures(&id) || self.source().except_tables.contains(&id) {
                self.forget(&id);
            } else if table.choice != self.source().choice_of(&id) || table.is_misfit {
                self.table(&id)
                    .make_stale("other columns or rows are chosen");
            }
        }
    }

    /// Removes the tables that a crash has left half made.
    pub(super) fn forget_leftovers(&mut self) {
        let known = BTreeSet::from_iter(self.tables.values().map(|it| &it.name));
        let unknown = self.writer.tables().keys().filter(|it| !known.contains(it));
        for name in Vec::from_iter(unknown.cloned()) {
            self.writer.remove(&name);
        }
    }

    /// Adds a new table, which is stale.
    pub(super) fn discover(&mut self, id: &TableId) {
        if self.tables.contains_key(id) {
            return;
        }

        let mut name = self.source().table_name(id);
        while self
            .tables
            .values()
            .any(|it| it.name.eq_ignore_ascii_case(&name))
        {
            name.push('_');
        }
        let shape = Shape {
            namespace: id.namespace.to_string(),
            name: id.name.to_string(),
            ..Shape::default()
        };
        self.tables.insert(
            id.clone(),
            Followed {
                name,
                shape,
                ..Followed::default()
            },
        );
    }
}

fn withheld_status(name: String, earlier: &TableId) -> TableStatus {
    TableStatus {
        name,
        phase: TablePhase::Stopped,
        error: Some(format!(
            "it is not copied, because it was {earlier}, which EXCEPT COLUMNS names; {RENAME_ADVICE}"
        )),
        ..TableStatus::default()
    }
}
