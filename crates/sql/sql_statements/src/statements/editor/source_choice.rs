//! `ALTER SOURCE`, which changes how a source reaches its database, and what it takes from there.
use super::{Editor, unsupported};
use crate::statements::{
    choice_warnings::{choice_warnings, ended_exceptions, with_choice},
    connectors::{reach, require_creator, require_operator},
};
use host::random_seed;
use query::{
    Error, Result, SqlState,
    definition::{ChoiceChange, OptionValue},
    quote_identifier,
};
use sql_catalog::catalog::connectors::ManagedConnector;
use sql_relations::connectors::{
    choice_changes::is_same,
    clause::{parse_clause, plain_secrets, source_clause},
};
use sql_runtime::rights::credentials::are_checked_by_connect;
use std::sync::Arc;
use table::source::{
    RESUMES_SETTING,
    choice::{Choice, ChosenTable, TableName},
};
use web::Operation;

impl Editor<'_> {
    pub(super) fn alter_choice(
        &mut self,
        source: &ManagedConnector,
        change: &ChoiceChange,
    ) -> Result<()> {
        self.require_right_to_configure(source)?;

        let mut choice = source.source().choice.clone();
        let options = source
            .clause
            .strip_suffix(&choice.to_string())
            .unwrap_or(&source.clause);
        // Only the worker knows the database in a URL of MySQL.
        let home = source.source().is_postgres().then_some("public");
        match change {
            ChoiceChange::Replace(new) => {
                choice.clone_from(new);
                // What is left out is often secret, so only `ADD TABLE` ends an exception.
                for exception in ended_exceptions(self.scope, source, &with_choice(source, new)) {
                    exception.add_to(&mut choice);
                }
            }
            ChoiceChange::Add(tables) => tables.iter().try_for_each(|it| add(&mut choice, it))?,
            ChoiceChange::Drop(names) => {
                for name in names {
                    remove(&mut choice, name, home)?;
                }
            }
            ChoiceChange::AddSchemas(names) => add_schemas(&mut choice, names)?,
            ChoiceChange::DropSchemas(names) => {
                for name in names {
                    remove_schema(&mut choice, name, home)?;
                }
            }
        }

        let mut changed = with_choice(source, &choice);
        changed.clause = format!("{options}{choice}");
        self.validate_change(&changed)?;

        self.warnings
            .extend(choice_warnings(self.scope, source, &changed)?);
        self.objects
            .connectors
            .insert(changed.id, Arc::new(changed));
        Ok(())
    }

    /// Gives a source another address or login, if it can go on at its position with that.
    pub(super) fn alter_connection(
        &mut self,
        source: &ManagedConnector,
        given: &[(String, OptionValue)],
    ) -> Result<()> {
        self.require_right_to_configure(source)?;

        let mut database = source.source().clone();
        database.set_connection(given)?;
        database.revision = Some(format!("{:016x}", random_seed()));

        let mut changed = source.with_source(database.clone());
        if let Some(mut create) = parse_clause(&source.name, &source.clause) {
            for (name, value) in given {
                match create.options.iter_mut().find(|(known, _)| known == name) {
                    Some((_, earlier)) => earlier.clone_from(value),
                    None => create.options.push((name.clone(), value.clone())),
                }
            }
            changed.clause = source_clause(&create);
        }

        let resumes = (RESUMES_SETTING.to_owned(), true.to_string());
        database.connector_settings.extend([resumes]);
        let trial = source.with_source(database);

        let sets = |option: &str| given.iter().any(|(name, _)| name == option);
        let hides_password = sets("url") && !sets("password") && source.source().password.is_some();
        self.validate_change(&trial).map_err(|error| {
            if hides_password {
                error
                    .with_hint("The option password stays, and replaces that in the url. Set both.")
            } else {
                error
            }
        })?;

        self.warnings.extend(plain_secrets(given));
        self.objects
            .connectors
            .insert(changed.id, Arc::new(changed));
        Ok(())
    }

    fn require_right_to_configure(&self, source: &ManagedConnector) -> Result<()> {
        require_operator(self.scope, source)?;
        require_creator(self.scope, source)?;
        if !are_checked_by_connect(self.scope.engine()) {
            self.scope
                .execution
                .require(vec![Operation::Alter.on_cluster()])?;
        }
        Ok(())
    }

    fn validate_change(&self, source: &ManagedConnector) -> Result<()> {
        let client = self.scope.client;
        client
            .control
            .wait(reach(client, source)?.validate_change())?
    }
}

/// A table that is chosen already gets the new columns and rows. A list that has only excepted
/// columns adds those to the ones that it has.
fn add(choice: &mut Choice, table: &ChosenTable) -> Result<()> {
    let is_named = |(name, column): &mut (TableName, String)| {
        is_same(name, &table.name) && table.columns.contains(column)
    };
    let ended = Vec::from_iter(choice.except_columns.extract_if(.., is_named));
    let has_ended = |column: &String| ended.iter().any(|(_, it)| it == column);
    if !ended.is_empty() && table.condition.is_none() && table.columns.iter().all(has_ended) {
        return Ok(());
    }

    let exceptions = choice.except_tables.len();
    choice.except_tables.retain(|it| !is_same(it, &table.name));
    // Its schema takes it then. The table may be gone, so that a list could not have it.
    let was_excepted = choice.except_tables.len() < exceptions;
    if was_excepted && table.is_whole() && !choice.schemas.is_empty() {
        return Ok(());
    }

    if !choice.takes_all_tables() {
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

/// `home` is the schema of a name without one, if known.
fn remove(choice: &mut Choice, name: &TableName, home: Option<&str>) -> Result<()> {
    let is_listed = choice.tables.iter().any(|it| is_same(&it.name, name));
    let schema = name.schema.as_deref().or(home);
    let is_in_schema = match schema {
        Some(schema) => choice.schemas.iter().any(|it| it == schema),
        None => !choice.schemas.is_empty() && !is_listed,
    };
    if choice.takes_all_tables() || is_in_schema {
        choice.tables.retain(|it| !is_same(&it.name, name));
        choice.except_tables.retain(|it| !is_same(it, name));
        choice.except_tables.push(name.clone());
        return Ok(());
    }

    if !is_listed {
        return Err(not_chosen(&format!("table {name}")));
    }
    // Its columns and rows would all be taken if one of the schemas has it.
    if schema.is_none() && !choice.schemas.is_empty() {
        let message = format!("the table {name} may also be in a schema that the source follows");
        return Err(unsupported(message).with_hint("Give ALTER SOURCE the whole choice."));
    }
    choice.tables.retain(|it| !is_same(&it.name, name));
    choice.except_columns.retain(|(it, _)| !is_same(it, name));
    require_table(choice)
}

fn add_schemas(choice: &mut Choice, names: &[String]) -> Result<()> {
    if choice.takes_all_tables() {
        return Err(unsupported("the source has no list of tables or schemas")
            .with_hint("Name all its schemas in ALTER SOURCE with FOR TABLES IN SCHEMA."));
    }
    for name in names {
        if !choice.schemas.contains(name) {
            choice.schemas.push(name.clone());
        }
    }
    Ok(())
}

/// Its tables that `FOR TABLES` lists stay, with their exceptions.
fn remove_schema(choice: &mut Choice, name: &str, home: Option<&str>) -> Result<()> {
    if choice.schemas.iter().all(|it| it != name) {
        return Err(not_chosen(&format!("schema {}", quote_identifier(name))));
    }
    choice.schemas.retain(|it| it != name);

    let stays = |table: &TableName| {
        table.schema.as_deref().or(home) != Some(name)
            || choice.tables.iter().any(|it| is_same(&it.name, table))
    };
    choice.except_tables.retain(stays);
    choice.except_columns.retain(|(table, _)| stays(table));
    require_table(choice)
}

/// An empty choice would mean all tables.
fn require_table(choice: &Choice) -> Result<()> {
    if choice.takes_all_tables() {
        return Err(unsupported("a source needs at least one table").with_hint("Use DROP SOURCE."));
    }
    Ok(())
}

fn not_chosen(what: &str) -> Error {
    Error::new(
        SqlState::UNDEFINED_TABLE,
        format!("the source has no {what}"),
    )
    .with_hint("Name it as SHOW CREATE SOURCE does.")
}
