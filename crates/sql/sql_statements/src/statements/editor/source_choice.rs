//! `ALTER SOURCE`, which changes the tables, columns and rows that a source takes from its database.
use super::{Editor, unsupported};
use crate::statements::connectors::{reach, require_creator, require_operator};
use query::{Error, Result, SqlState, definition::ChoiceChange};
use sql_catalog::catalog::connectors::ManagedConnector;
use sql_relations::connectors::{
    choice_changes::{exposure_warning, is_same},
    source_settings::choice_of,
};
use sql_runtime::rights::required::are_checked_by_connect;
use std::sync::Arc;
use table::source::{
    CHOICE_SETTING,
    choice::{Choice, ChosenTable, TableName},
    choice_to_setting,
};
use web::Operation;

impl Editor<'_> {
    pub(super) fn alter_choice(
        &mut self,
        source: &ManagedConnector,
        change: &ChoiceChange,
    ) -> Result<()> {
        require_operator(self.scope, source)?;
        require_creator(self.scope, source)?;
        if !are_checked_by_connect(self.scope.engine()) {
            self.scope
                .execution
                .require(vec![Operation::Alter.on_cluster()])?;
        }

        let earlier = choice_of(source)?;
        let mut choice = earlier.clone();
        let options = source
            .clause
            .strip_suffix(&choice.to_string())
            .unwrap_or(&source.clause);
        match change {
            ChoiceChange::Replace(new) => choice.clone_from(new),
            ChoiceChange::Add(tables) => tables.iter().try_for_each(|it| add(&mut choice, it))?,
            ChoiceChange::Drop(names) => names.iter().try_for_each(|it| remove(&mut choice, it))?,
        }

        let mut changed = source.clone();
        changed.clause = format!("{options}{choice}");
        changed.settings.remove(CHOICE_SETTING);
        changed
            .settings
            .extend(choice_to_setting(&choice).map(|it| (CHOICE_SETTING.to_owned(), it)));

        let client = self.scope.client;
        client
            .control
            .wait(reach(client, &changed)?.validate(&[]))??;

        self.warnings
            .extend(exposure_warning(&source.name, &earlier, &choice));
        self.objects
            .connectors
            .insert(changed.id, Arc::new(changed));
        Ok(())
    }
}

/// A table that is chosen already gets the new columns and rows.
fn add(choice: &mut Choice, table: &ChosenTable) -> Result<()> {
    choice.except_tables.retain(|it| !is_same(it, &table.name));
    if !choice.tables.is_empty() {
        choice.tables.retain(|it| !is_same(&it.name, &table.name));
        choice.tables.push(table.clone());
    } else if !table.is_whole() {
        return Err(
            unsupported("a source of all tables takes no list of columns and no WHERE").with_hint(
                "Use ALTER SOURCE with FOR ALL TABLES EXCEPT COLUMNS, or with FOR TABLES.",
            ),
        );
    }
    Ok(())
}

fn remove(choice: &mut Choice, name: &TableName) -> Result<()> {
    if choice.tables.is_empty() {
        choice.except_tables.retain(|it| !is_same(it, name));
        choice.except_tables.push(name.clone());
        return Ok(());
    }

    if !choice.tables.iter().any(|it| is_same(&it.name, name)) {
        return Err(Error::new(
            SqlState::UNDEFINED_TABLE,
            format!("the source has no table {name}"),
        )
        .with_hint("Name it as SHOW CREATE SOURCE does."));
    }
    choice.tables.retain(|it| !is_same(&it.name, name));
    choice.except_columns.retain(|(it, _)| !is_same(it, name));
    if choice.tables.is_empty() {
        return Err(unsupported("a source needs at least one table").with_hint("Use DROP SOURCE."));
    }
    Ok(())
}
