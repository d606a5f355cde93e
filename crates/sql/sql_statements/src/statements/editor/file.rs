//! Gives a table the columns of a file, and lets its views follow their new types.
use super::{Editor, table::set_key};
use query::{Column, Error, Result, SqlState};
use sql_catalog::catalog::{
    definition::{Definition, ViewSource},
    relation::{Input, Relation},
    stored_table::StoredTable,
};
use sql_relations::relations::tables::file::FileHeader;
use std::collections::BTreeSet;
use table::Description;

impl Editor<'_> {
    pub(crate) fn create_for_file(&mut self, file: &FileHeader) -> Result<()> {
        let mut description = file.extend(&Description::default(), 1, &BTreeSet::new())?;
        set_key(&mut description, &file.key)?;
        self.add_table(&file.schema, &file.table, description)
            .map(drop)
    }

    /// The columns with an id in `untyped` take any type.
    pub(crate) fn alter_for_file(
        &mut self,
        mut view: Relation,
        file: &FileHeader,
        untyped: &BTreeSet<u32>,
    ) -> Result<()> {
        let mut stored = view
            .stored()
            .cloned()
            .expect("files go only into stored tables");
        let old = stored.versions.current();
        file.check_key(old)?;

        let new = file.extend(old, stored.versions.next_column_id(), untyped)?;
        if new == *old {
            return Ok(());
        }
        self.require_manager(&view)
            .map_err(|error| error.with_hint("This file changes the columns of the table."))?;

        let has_new_types = (0..old.columns.len()).any(|it| has_other_type(old, it, &new));
        stored.versions.push(new);
        view.set_stored(stored.clone());
        self.validate_rules(&view)?;
        self.objects.put(view.clone());

        if has_new_types {
            for reader in self.objects.dependents(view.target(), Relation::is_plain) {
                self.follow_types(Relation::clone(&reader), &stored)?;
            }
        }
        Ok(())
    }

    fn follow_types(&mut self, reader: Relation, table: &StoredTable) -> Result<()> {
        let is_outdated = reader.definitions().any(|it| reads_old_type(it, table));
        if !reader.is_plain() && !is_outdated {
            return Ok(());
        }

        self.bind_again(reader)
            .map_err(|error| error.with_hint("Correct the file, or drop the view first."))
    }

    /// Binds a view again. COMMIT rebuilds a materialized one, which loses its definition here.
    pub(crate) fn bind_again(&mut self, mut reader: Relation) -> Result<()> {
        reader.plan_again();
        let bound = self.columns_of(&reader)?;
        for (column, found) in reader.query.columns.iter_mut().zip(bound) {
            column.type_oid = found.kind.oid();
            column.modifier = found.modifier;
        }
        self.objects.put(reader);
        Ok(())
    }

    /// Whether a view needs another query, because what it reads has other columns now.
    pub fn needs_new_query(&self, reader: &Relation) -> bool {
        const MISFITS: [SqlState; 3] = [
            SqlState::UNDEFINED_COLUMN,
            SqlState::UNDEFINED_FUNCTION,
            SqlState::DATATYPE_MISMATCH,
        ];

        // Without a column, a natural join or a subquery can still be valid, and mean something else.
        let has_lost_column = |input: &Input| {
            let view = self.objects.by_target(&input.target);
            let view = view.filter(|it| it.is_plain() || it.is_materialized_view());
            view.is_some_and(|view| {
                let has = |name: &String| view.query.columns.iter().any(|it| it.name == *name);
                !input.columns.iter().all(has)
            })
        };

        let mut unplanned = reader.clone();
        unplanned.plan_again();
        unplanned.query.inputs.iter().any(has_lost_column)
            || self
                .columns_of(&unplanned)
                .is_err_and(|it| MISFITS.contains(&it.code()))
    }

    /// Whether a reader stays as it is, until a later statement of the file gives it a new query.
    pub(super) fn is_left_to_file(&self, reader: &Relation) -> bool {
        let access = &self.scope.client.access;
        let keeps_plan = !reader.is_plain() && access.restated_views.contains(&reader.id);
        access.applies_file && (keeps_plan || self.needs_new_query(reader))
    }

    /// Returns the columns that the query of a view without a definition has now.
    fn columns_of(&self, reader: &Relation) -> Result<Vec<Column>> {
        let mut objects = self.objects.clone();
        objects.put(reader.clone());

        let changed = self.scope.with(&objects)?;
        let bound = changed
            .context
            .prepare(&format!("TABLE {}", reader.catalog_name()), &[])
            .map_err(|error| {
                let message = format!(
                    "the view {} cannot follow the new types: {}",
                    reader.full_name(),
                    error.message()
                );
                Error::new(error.code(), message)
            })?;
        Ok(bound.columns().to_vec())
    }
}

fn reads_old_type(view: &Definition, table: &StoredTable) -> bool {
    let mut sources = view.sources.iter().zip(view.plan.sources());
    sources.any(|(source, planned)| match source {
        ViewSource::Table(input) if input.id == table.id => planned
            .columns
            .iter()
            .any(|it| has_other_type(input.versions.current(), *it, table.versions.current())),
        _ => false,
    })
}

fn has_other_type(old: &Description, position: usize, new: &Description) -> bool {
    let column = &old.columns[position];
    new.columns
        .iter()
        .any(|it| it.id == column.id && it.type_name != column.type_name)
}
