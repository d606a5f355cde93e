//! Compares the catalog with the stored shapes, and classifies each migration once.
//!
//! The catalog is that of now, and so ahead of the log. A table with a new description is therefore
//! *unsettled* until the log has reached the time of that look, and there is no moment until then.
//! MySQL's catalog explains a statement only if no further one follows meanwhile.

use super::{
    Capture, MIN_REVIEW_INTERVAL, REVIEW_PAUSE_FACTOR, UPKEEP_INTERVAL,
    changes::Binding,
    table::{Followed, Phase, fingerprint},
    within, write_failure,
};
use crate::cdc::{
    names::TableId,
    shape::{Action, Alteration, Reach, Shape},
};
use connect_api::{Error, Result};
use std::collections::BTreeMap;
use tokio::time::Instant;

pub(super) type Shapes = BTreeMap<TableId, Shape>;

#[derive(Clone, Copy, PartialEq)]
enum NewTables {
    Copy,
    Postpone,
}

impl Capture<'_> {
    pub(super) async fn review_catalog(&mut self) -> Result<()> {
        self.review(NewTables::Copy).await
    }

    /// A snapshot would hold up all tables until a long transaction has ended. Nobody waits for a
    /// new table yet, so that waits instead.
    pub(super) async fn review_unasked(&mut self) -> Result<()> {
        let is_busy = within(
            self.context.silence_timeout,
            self.database.has_long_transaction(),
        )
        .await?;
        self.review(if is_busy {
            NewTables::Postpone
        } else {
            NewTables::Copy
        })
        .await
    }

    async fn review(&mut self, new_tables: NewTables) -> Result<()> {
        let began = Instant::now();
        let mut shapes = within(self.context.silence_timeout, self.database.shapes(None)).await?;
        if within(self.query_timeout(), self.database.publish(&shapes)).await? {
            shapes = within(self.query_timeout(), self.database.shapes(None)).await?;
        }
        shapes.retain(|it| new_tables == NewTables::Copy || self.tables.contains_key(&it.id()));
        self.compare_catalog(shapes).await?;

        self.schedule.review = Instant::now()
            + (began.elapsed() * REVIEW_PAUSE_FACTOR).clamp(MIN_REVIEW_INTERVAL, UPKEEP_INTERVAL);
        Ok(())
    }

    pub(super) async fn compare_catalog(&mut self, listed: Vec<Shape>) -> Result<Shapes> {
        let mut shapes = Shapes::new();
        for shape in listed {
            self.discover(&shape.id());
            shapes.insert(shape.id(), shape);
        }

        let mut followed = Vec::new();
        for (id, table) in &mut self.tables {
            match table.phase {
                Phase::Stopped {
                    fingerprint: known, ..
                } if known != fingerprint(shapes.get(id)) => {
                    table.make_stale("it has changed since its error");
                }
                // MySQL's migrations are in its log.
                Phase::Following if table.shape.relation.is_some() => followed.push(id.clone()),
                _ => {}
            }
        }
        for id in &followed {
            self.compare(id, shapes.get(id)).await?;
        }

        // These need no snapshot.
        for (id, shape) in &shapes {
            if let Some(error) = shape.error.clone().filter(|_| self.tables[id].is_stale()) {
                self.stop(id, Some(shape), error).await?;
            }
        }
        Ok(shapes)
    }

    /// Adds a new table, which is stale.
    fn discover(&mut self, id: &TableId) {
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

    /// Looks at the catalog, because PostgreSQL describes a table anew after each migration.
    pub(super) async fn check_logged(&mut self, number: u32) -> Result<()> {
        let logged = self.logged(number)?;
        logged.binding = Binding::Unbound;
        let id = logged.description.id.clone();

        for (own_id, table) in self.tables.iter_mut().filter(|(_, it)| it.is_following()) {
            if table
                .shape
                .oid()
                .is_some_and(|oid| (oid == number) != (*own_id == id))
            {
                table.make_stale("it was renamed or swapped");
            }
        }
        if !self
            .tables
            .get(&id)
            .is_some_and(|it| it.is_following() && it.shape.relation.is_some())
        {
            return Ok(());
        }

        if !within(self.query_timeout(), self.database.sees_log()).await? {
            return Err(Error::retriable(
                "a transaction in the log still waits for a synchronous standby",
            ));
        }
        self.compare_with_catalog(&id).await
    }

    pub(super) async fn follow_alteration(&mut self, alteration: &Alteration) -> Result<()> {
        let is_moved = |id: &TableId| {
            alteration
                .moved
                .iter()
                .any(|it| it == id || it.name.is_empty() && it.namespace == id.namespace)
        };
        for (_, table) in self.tables.iter_mut().filter(|(id, _)| is_moved(id)) {
            table.make_stale("a statement has moved its rows");
        }

        let id = &alteration.table;
        if self.context.settings.reads(id) {
            self.schedule.review = Instant::now();
            self.read_cascades().await?;
        }
        let Some(table) = self.tables.get_mut(id) else {
            return Ok(());
        };

        table.shape.rename(&alteration.renamed);
        let is_explained = match alteration.reach {
            // It may drop that index, and the log can have duplicates until another one is added.
            _ if table.shape.has_implicit_key => false,
            Reach::Indexes => true,
            Reach::Columns => table.is_settled(),
            Reach::Rows => false,
        };
        if !is_explained || !table.is_following() {
            table.make_stale("a migration may have changed its rows");
            return Ok(());
        }

        table.earlier_layouts.push(table.shape.column_ids());
        self.compare_with_catalog(id).await?;
        within(self.query_timeout(), self.database.mark_end()).await
    }

    async fn compare_with_catalog(&mut self, id: &TableId) -> Result<()> {
        let shapes = within(self.query_timeout(), self.database.shapes(Some(id))).await?;
        self.compare(id, shapes.first()).await
    }

    async fn compare(&mut self, id: &TableId, found: Option<&Shape>) -> Result<()> {
        let table = self.tables.get_mut(id).expect("the table is followed");
        let Some(new) = found.filter(|it| table.shape.classify(it) == Action::Describe) else {
            table.make_stale("a migration may have changed its rows");
            return Ok(());
        };
        let next = table.successor(new, &self.writer);
        if next == table.shape {
            return Ok(());
        }

        let description = next.description();
        let earlier = table.shape.description();
        if !earlier.has_keys_of(&description) {
            table.make_stale("its key has another type");
            return Ok(());
        }
        let is_altered = description != earlier;
        table
            .earlier_layouts
            .extend(is_altered.then(|| table.shape.column_ids()));
        table.shape = next;
        self.writer
            .describe(&table.name, description)
            .await
            .map_err(write_failure)?;
        table.store(&mut self.writer);

        if is_altered {
            self.unbind();
            within(self.query_timeout(), self.database.mark_end()).await?;
        }
        Ok(())
    }

    /// Notes that the log has reached the last look at the catalog.
    pub(super) fn settle(&mut self) {
        for table in self.tables.values_mut() {
            table.earlier_layouts.clear();
        }
    }
}
