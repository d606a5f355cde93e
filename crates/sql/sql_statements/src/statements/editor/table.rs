//! Creates and alters stored tables.
use super::{Editor, unsupported};
use host::random_seed;
use postgres_wire::codes;
use query::{
    Environment, Error, Result, SqlState, Type, Zone,
    definition::{
        ColumnDefinition, CreateTable, Existing, Name, TEMPORARY, TableAction, TableConstraint,
    },
    write::{Check, ColumnRules, StoredExpression, constant_default},
};
use sql_catalog::{
    catalog::{
        objects::ksql_name,
        relation::{Notes, Relation, RelationKind},
        stored_table::StoredTable,
    },
    engine::object_changes::duplicate,
};
use sql_relations::relations::tables::file::MAX_COLUMNS;
use std::sync::Arc;
use table::{Description, TableColumn, Versions};
use web::Operation;

/// The maximum number of constraints or actions in one statement.
const MAX_CLAUSES: usize = 500;

impl Editor<'_> {
    pub(super) fn create_table(&mut self, create: &CreateTable) -> Result<String> {
        let schema = self.schema_for(&create.name);
        let name = &create.name.name;
        if self.objects.relation(&schema, name).is_some()
            || self.scope.engine().is_declared(&ksql_name(&schema, name))
        {
            return match create.existing {
                Existing::Keep => Ok(format!("{} exists already.", create.name)),
                Existing::Refuse | Existing::Replace => Err(duplicate(name)),
            };
        }
        self.add_table(&schema, name, self.first_description(create)?)
    }

    pub(super) fn add_table(
        &mut self,
        schema: &str,
        name: &str,
        description: Description,
    ) -> Result<String> {
        if schema == TEMPORARY {
            return Err(unsupported("a table cannot be temporary"));
        }
        self.claim(schema, name)?;

        let id = random_seed();
        let kind = RelationKind::Table(StoredTable {
            id: id.into(),
            versions: Versions::new(description),
            topics: None,
            captured: None,
        });
        let view = Relation::new(id, (schema, name), self.roles.new_privileges(), kind);
        self.validate_rules(&view)?;

        let message = format!("Created the table {}.", view.full_name());
        self.objects.put(self.for_team(view));
        Ok(message)
    }

    pub(super) fn alter_columns(
        &mut self,
        view: &mut Relation,
        actions: &[TableAction],
    ) -> Result<()> {
        let Some(stored) = view.stored().cloned() else {
            return Err(unsupported(format!(
                "the columns of {} are those of its query",
                view.full_name()
            )));
        };
        view.check_not_captured()?;
        check_clause_count(actions.len())?;

        let mut description = stored.versions.current().clone();
        let mut next_id = stored.versions.next_column_id();
        for action in actions {
            if let TableAction::DropColumn { column, .. }
            | TableAction::RenameColumn { column, .. } = action
            {
                self.release_column(view, column)?;
            }
            self.apply_action(action, &mut description, &mut next_id)?;
            follow_with_notes(action, &mut view.notes);

            let mut altered = stored.clone();
            altered.versions.push(description.clone());
            view.set_stored(altered);

            // Checks and views know columns by name, which the next action may give to another.
            self.validate_rules(view)?;
            self.objects.put(view.clone());
            self.objects
                .relations
                .values()
                .try_for_each(|reader| self.objects.check_table_columns(reader))?;
        }
        Ok(())
    }

    /// Refuses what only the relations of a query have.
    pub(super) fn refuse_for_stored(&self, name: &Name, what: &str) -> Result<()> {
        let found = self
            .scope
            .engine()
            .find_relation(name, &self.scope.client.state.search_path());
        match found {
            Some(view) if view.is_stored_table() && self.scope.execution.may_see(view)? => Err(
                unsupported(format!("{what} is not supported for the table {name}")),
            ),
            _ => Ok(()),
        }
    }

    /// Checks that the caller may delete the topics of the tables that the statement has dropped.
    pub(super) fn check_dropped_tables(&self) -> Result<()> {
        let tables = self.scope.objects().stored_tables();
        let dropped = tables.filter(|(view, _)| !self.objects.relations.contains_key(&view.id));
        for topic in dropped.filter_map(|(view, _)| view.topic()) {
            self.scope
                .execution
                .require(vec![Operation::Delete.on_topic(topic)])?;

            if let Some(other) = self
                .scope
                .engine()
                .declared_sources()
                .find(|it| it.topic == topic)
            {
                let message = format!(
                    "cannot delete the topic {topic}, because {} uses it",
                    other.name
                );
                return Err(Error::new(codes::DEPENDENT_OBJECTS_STILL_EXIST, message));
            }
        }
        Ok(())
    }

    pub fn first_description(&self, create: &CreateTable) -> Result<Description> {
        check_clause_count(create.constraints.len())?;

        let mut description = Description::default();
        for (column, id) in create.columns.iter().zip(1..) {
            add_column(&mut description, self.new_column(column, id)?)?;
        }
        require_a_column(&description)?;

        for constraint in &create.constraints {
            match constraint {
                TableConstraint::PrimaryKey(names) => set_key(&mut description, names)?,
                TableConstraint::Check {
                    name,
                    column,
                    condition,
                } => {
                    let table = &create.name.name;
                    let wanted = match (name, column) {
                        (Some(name), _) => name.clone(),
                        (None, Some(column)) => format!("{table}_{column}_check"),
                        (None, None) => format!("{table}_check"),
                    };
                    let name = free_check_name(&description, &wanted);
                    description.checks.push(Check {
                        name,
                        condition: self.expression(condition),
                    });
                }
            }
        }
        Ok(description)
    }

    fn new_column(&self, definition: &ColumnDefinition, id: u32) -> Result<TableColumn> {
        let ColumnDefinition {
            name,
            kind,
            identity,
            ..
        } = definition;
        if identity.is_some() && !matches!(kind, Type::Int2 | Type::Int4 | Type::Int8) {
            let message = format!("identity column \"{name}\" must be smallint, integer or bigint");
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }

        let column = TableColumn {
            modifier: definition.modifier,
            rules: ColumnRules {
                is_required: definition.is_required || identity.is_some(),
                default: definition.default.as_deref().map(|it| self.expression(it)),
                identity: *identity,
            },
            ..TableColumn::new(id, name, *kind)
        };
        if !column.is_storable() {
            return Err(
                unsupported(format!("column \"{name}\" cannot have the type {kind}"))
                    .with_hint("Use text."),
            );
        }
        Ok(column)
    }

    fn apply_action(
        &self,
        action: &TableAction,
        table: &mut Description,
        next_id: &mut u32,
    ) -> Result<()> {
        match action {
            TableAction::AddColumn {
                column,
                if_not_exists: true,
            } if position(table, &column.name).is_ok() => {}
            TableAction::AddColumn { column, .. } => {
                let mut column = self.new_column(column, *next_id)?;
                *next_id += 1;
                column.missing_value = self.missing_value(&column)?;
                add_column(table, column)?;
            }
            TableAction::DropColumn {
                column,
                if_exists: true,
            } if position(table, column).is_err() => {}
            TableAction::DropColumn { column, .. } => {
                table.columns.remove(position_outside_key(table, column)?);
                require_a_column(table)?;
            }
            TableAction::RenameColumn { column, to } => {
                let index = position_outside_key(table, column)?;
                require_free_name(table, to)?;
                table.columns[index].name.clone_from(to);
            }
            TableAction::SetDefault { column, default } => {
                plain_rules(table, column)?.default =
                    default.as_deref().map(|it| self.expression(it));
            }
            TableAction::DropNotNull { column } => {
                position_outside_key(table, column)?;
                plain_rules(table, column)?.is_required = false;
            }
            TableAction::DropConstraint { name, if_exists } => drop_check(table, name, *if_exists)?,
        }
        Ok(())
    }

    /// Returns the text of the value that the existing rows have in a new column.
    fn missing_value(&self, column: &TableColumn) -> Result<Option<String>> {
        let context = &self.scope.context;
        let environment = Arc::clone(context) as Arc<dyn Environment>;
        let evaluate = |default| {
            constant_default(
                default,
                &column.column(),
                &**context,
                &environment,
                &context.options(),
            )
        };
        let value = column
            .rules
            .default
            .as_ref()
            .map(evaluate)
            .transpose()?
            .filter(|it| !it.is_null());

        if value.is_none() && column.rules.is_required {
            let message = format!(
                "the new column \"{}\" is NOT NULL, and so needs a default",
                column.name
            );
            return Err(Error::new(SqlState::NOT_NULL_VIOLATION, message));
        }
        Ok(value.map(|it| it.to_text(column.kind(), &Zone::utc())))
    }

    pub(super) fn validate_rules(&self, view: &Relation) -> Result<()> {
        let context = &*self.scope.context;
        view.stored().iter().try_for_each(|it| {
            let rules = it.versions.current().rules();
            query::write::validate_rules(&rules, &view.table(), context, &context.options())
        })
    }

    fn expression(&self, text: &str) -> StoredExpression {
        StoredExpression {
            text: text.to_owned(),
            zone: self.scope.client.state.zone_name(),
        }
    }
}

fn add_column(table: &mut Description, column: TableColumn) -> Result<()> {
    require_free_name(table, &column.name)?;
    if table.columns.len() == MAX_COLUMNS {
        return Err(Error::new(
            SqlState::TOO_MANY_COLUMNS,
            format!("tables can have at most {MAX_COLUMNS} columns"),
        ));
    }

    let position = table.columns.partition_point(|it| !it.is_hidden);
    table.columns.insert(position, column);
    Ok(())
}

pub(super) fn set_key(table: &mut Description, names: &[String]) -> Result<()> {
    if !table.key.is_empty() {
        return Err(Error::new(
            codes::INVALID_TABLE_DEFINITION,
            "multiple primary keys are not allowed",
        )
        .with_hint(
            "For a key of several columns, write PRIMARY KEY (a, b) after the last column.",
        ));
    }

    for name in names {
        let index = position(table, name)?;
        let column = &mut table.columns[index];
        if table.key.contains(&column.id) {
            return Err(Error::new(
                SqlState::DUPLICATE_COLUMN,
                format!("column \"{name}\" appears twice in the primary key"),
            ));
        }
        if !column.can_be_key() {
            return Err(unsupported(format!(
                "a primary key cannot have the type {}",
                column.kind()
            )));
        }

        column.rules.is_required = true;
        table.key.push(column.id);
    }
    Ok(())
}

fn free_check_name(table: &Description, wanted: &str) -> String {
    let numbered = (1..).map(|number: u32| format!("{wanted}{number}"));
    std::iter::once(wanted.to_owned())
        .chain(numbered)
        .find(|name| table.checks.iter().all(|it| it.name != *name))
        .expect("some name is free")
}

fn drop_check(table: &mut Description, name: &str, may_be_missing: bool) -> Result<()> {
    match table.checks.iter().position(|it| it.name == name) {
        Some(index) => drop(table.checks.remove(index)),
        None if name.ends_with("_pkey") && !table.key.is_empty() => {
            return Err(unsupported("a primary key cannot be dropped"));
        }
        None if may_be_missing => {}
        None => {
            return Err(Error::new(
                SqlState::UNDEFINED_OBJECT,
                format!("constraint \"{name}\" does not exist"),
            )
            .with_hint("DESCRIBE name EXTENDED lists the checks of a table."));
        }
    }
    Ok(())
}

fn follow_with_notes(action: &TableAction, notes: &mut Notes) {
    let comments = &mut notes.column_comments;
    match action {
        TableAction::DropColumn { column, .. } => {
            comments.remove(column);
            notes
                .indexes
                .retain(|_, index| !index.columns.contains(column));
        }
        TableAction::RenameColumn { column, to } => {
            let comment = comments.remove(column);
            comments.extend(comment.map(|text| (to.clone(), text)));

            let indexed = notes
                .indexes
                .values_mut()
                .flat_map(|index| &mut index.columns);
            for name in indexed.filter(|name| **name == *column) {
                name.clone_from(to);
            }
        }
        _ => {}
    }
}

/// A hidden column cannot be altered, so it is not found.
fn position(table: &Description, name: &str) -> Result<usize> {
    let found = table
        .columns
        .iter()
        .position(|it| it.name == name && !it.is_hidden);
    found.ok_or_else(|| {
        Error::new(
            SqlState::UNDEFINED_COLUMN,
            format!("column \"{name}\" does not exist"),
        )
    })
}

/// The keys of all records have the names of the key's columns, so these must stay.
fn position_outside_key(table: &Description, name: &str) -> Result<usize> {
    let index = position(table, name)?;
    if table.key.contains(&table.columns[index].id) {
        return Err(unsupported(format!(
            "column \"{name}\" is in the primary key, which cannot change"
        ))
        .with_hint("Create a new table, and fill it with INSERT ... SELECT."));
    }
    Ok(index)
}

/// Returns the rules of a column that is no identity column.
fn plain_rules<'a>(table: &'a mut Description, name: &str) -> Result<&'a mut ColumnRules> {
    let index = position(table, name)?;
    let rules = &mut table.columns[index].rules;
    if rules.identity.is_some() {
        return Err(unsupported(format!(
            "column \"{name}\" is an identity column, which cannot change"
        )));
    }
    Ok(rules)
}

fn require_free_name(table: &Description, name: &str) -> Result<()> {
    if table.columns.iter().any(|it| it.name == name) {
        return Err(Error::new(
            SqlState::DUPLICATE_COLUMN,
            format!("column \"{name}\" already exists"),
        ));
    }
    Ok(())
}

fn require_a_column(table: &Description) -> Result<()> {
    if table.columns.iter().all(|it| it.is_hidden) {
        return Err(unsupported("a table needs at least one column"));
    }
    Ok(())
}

fn check_clause_count(count: usize) -> Result<()> {
    if count > MAX_CLAUSES {
        let message = format!(
            "a statement can have {MAX_CLAUSES} constraints or actions, and this one has {count}"
        );
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}
