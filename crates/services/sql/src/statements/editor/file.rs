//! Gives a table the columns of a file, and lets its views follow their new types.
use super::{Editor, table::set_key};
use crate::{
    catalog::{
        definition::{Definition, ViewSource},
        relation::Relation,
        stored_table::StoredTable,
    },
    relations::tables::file::FileHeader,
};
use query::{Error, Result};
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
        self.objects.put(reader.clone());

        let name = reader.full_name();
        let changed = self.scope.with(&self.objects)?;
        let bound = changed
            .context
            .prepare(&format!("TABLE {}", reader.catalog_name()), &[])
            .map_err(|error| {
                let message = format!(
                    "the view {name} cannot follow the new types: {}",
                    error.message()
                );
                Error::new(error.code(), message)
            })?;

        for (column, found) in reader.query.columns.iter_mut().zip(bound.columns()) {
            column.type_oid = found.kind.oid();
            column.modifier = found.modifier;
        }
        self.objects.put(reader);
        Ok(())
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
