//! Plans the relations that have a list of columns: stored tables, and sources over topics.
use super::{Action, Planner, Verb};
use crate::deployment::TEST_INPUT;
use query::{
    Error, Result, SqlState,
    definition::{
        Alteration, Change, CreateSource, CreateTable, Existing, Kind, OptionValue, SourceSystem,
        TableAction, TableConstraint,
    },
    is_same_sql,
    write::{Check, StoredExpression},
};
use sql_catalog::{catalog::relation::Relation, engine::TopicInfo};
use sql_statements::statements::{
    editor::{Editor, source::with_columns},
    naming::topic_names,
};
use table::{Description, TableColumn};

/// The options of a source that a test keeps, because they do not say how records arrive.
const TIME_OPTIONS: [&str; 2] = ["idle_timeout", "max_ahead"];

impl Planner<'_> {
    pub(super) fn table(&mut self, text: &str, create: &CreateTable) -> Result<()> {
        // The database decides about the table of a source. Only a test creates it.
        if create
            .name
            .schema
            .as_ref()
            .is_some_and(|it| self.engine.objects().database_source(it).is_some())
        {
            return Ok(());
        }

        let (label, old) = self.declare_relation(Kind::Table, &create.name)?;
        let Some((old, stored)) = old.as_ref().and_then(|it| Some((it, it.stored()?))) else {
            let create = CreateTable {
                existing: Existing::Refuse,
                ..create.clone()
            };
            return self.edit_as(Verb::Create, &label, text, Change::CreateTable(create));
        };

        let wanted = Editor::new(&self.scope()?)?.first_description(create)?;
        let mut actions = alterations(stored.versions.current(), &wanted, create)?;
        let surplus = self.surplus_columns(old, &wanted);
        let loss = (!surplus.is_empty())
            .then(|| format!("the values of {} are deleted", surplus.join(", ")));
        actions.extend(surplus.into_iter().map(|column| TableAction::DropColumn {
            column,
            if_exists: false,
        }));
        if actions.is_empty() {
            return Ok(());
        }

        let change = Change::Alter {
            kind: Kind::Table,
            name: old.full_name(),
            if_exists: false,
            alteration: Alteration::Columns(actions),
        };
        self.edit_below_readers(old, text, change)?;
        self.note(Verb::Change, &label, loss);
        Ok(())
    }

    /// Returns the columns to drop.
    fn surplus_columns(&mut self, table: &Relation, wanted: &Description) -> Vec<String> {
        let names = table.query.columns.iter().map(|it| it.name.clone());
        let surplus = Vec::from_iter(names.filter(|name| column(wanted, name).is_none()));
        if self.request.prune {
            return surplus;
        }

        for name in surplus {
            self.warn_of_surplus(&format!("column {name} of {}", table.full_name()));
        }
        Vec::new()
    }

    pub(super) fn source(&mut self, text: &str, mut create: CreateSource) -> Result<()> {
        let name = create.table.name.clone();
        let (label, old) = self.declare_relation(Kind::Source, &name)?;
        create.table.existing = Existing::Replace;
        if let Some(old) = old {
            if self.edit_below_readers(&old, text, Change::CreateSource(create))? {
                self.note(Verb::Change, &label, None);
            }
            return Ok(());
        }

        self.edit_as(Verb::Create, &label, text, Change::CreateSource(create))?;
        let source = self.scope()?.visible(&name)?;
        if let Some(topic) = source
            .read_topic()
            .filter(|it| !self.topics.contains_key(*it))
        {
            self.topics.insert(
                topic.to_owned(),
                TopicInfo {
                    partitions: 1,
                    replicas: 1,
                },
            );
            self.note(Verb::Create, &format!("topic {topic}"), None);
        }
        Ok(())
    }

    /// Lets a source read the topic of a new table. It stays a source, and so keeps its watermark.
    pub(super) fn writable_source(&mut self, create: &CreateSource) -> Result<()> {
        if create.infers_columns() {
            let message = format!(
                "a test has no records from which {} could take its columns",
                create.table.name
            );
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_hint("List them in the file. `mainstem sql export` prints those of a running source."));
        }

        // A test has no headers to generate a key from, so it inserts that column itself.
        let mut table = with_columns(create);
        for column in &mut table.columns {
            let is_key = |it: &TableConstraint| matches!(it, TableConstraint::PrimaryKey(key) if key.contains(&column.name));
            if table.constraints.iter().any(is_key) {
                column.generated = None;
            }
        }

        let mut input = CreateTable {
            watermark: None,
            ..table.clone()
        };
        input.columns.retain(|it| it.generated.is_none());
        input.name.name += TEST_INPUT;
        self.table("", &input)?;
        self.push(Action::Commit);

        let input = self.scope()?.visible(&input.name)?;
        let topic = topic_names(self.engine.objects(), &input.schema, &input.name)
            .next()
            .unwrap_or_default();
        let mut options = create.options.clone();
        options.retain(|(name, _)| TIME_OPTIONS.contains(&name.as_str()));
        options.push(("topic".to_owned(), OptionValue::Plain(topic)));

        // The topic of a table is compacted even if it has no primary key.
        let is_key = |it: &TableConstraint| matches!(it, TableConstraint::PrimaryKey(_));
        if !table.constraints.iter().any(is_key) {
            let append = OptionValue::Plain("append".to_owned());
            options.push(("envelope".to_owned(), append));
        }

        self.source(
            "",
            CreateSource {
                table,
                system: SourceSystem::Kafka,
                options,
                check: None,
            },
        )
    }
}

/// Returns what ALTER TABLE must do, apart from dropping columns.
fn alterations(
    old: &Description,
    new: &Description,
    create: &CreateTable,
) -> Result<Vec<TableAction>> {
    let refuse = |what: String| {
        Err(Error::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("the table {} cannot get {what}", create.name),
        )
        .with_hint("Declare a new column or table, and fill it with UPDATE or INSERT ... SELECT."))
    };
    let key = |table: &Description| {
        Vec::from_iter(
            table
                .key_positions()
                .into_iter()
                .map(|it| table.columns[it].name.clone()),
        )
    };
    let lacks = |table: &Description, check: &Check| {
        !table
            .checks
            .iter()
            .any(|it| is_same_sql(&it.condition.text, &check.condition.text))
    };
    if key(old) != key(new) {
        return refuse("another primary key".to_owned());
    }
    if let Some(check) = new.checks.iter().find(|it| lacks(old, it)) {
        return refuse(format!("the check {}", check.condition.text));
    }

    let dropped_checks = old.checks.iter().filter(|it| lacks(new, it));
    let mut actions = Vec::from_iter(dropped_checks.map(|it| TableAction::DropConstraint {
        name: it.name.clone(),
        if_exists: false,
    }));
    for (wanted, definition) in new.columns.iter().zip(&create.columns) {
        let name = &wanted.name;
        let Some(found) = column(old, name) else {
            actions.push(TableAction::AddColumn {
                column: definition.clone(),
                if_not_exists: false,
            });
            continue;
        };

        if found.column() != wanted.column() || found.rules.identity != wanted.rules.identity {
            return refuse(format!("another type for {name}"));
        }
        match (found.rules.is_required, wanted.rules.is_required) {
            (false, true) => return refuse(format!("NOT NULL for {name}")),
            (true, false) => actions.push(TableAction::DropNotNull {
                column: name.clone(),
            }),
            _ => {}
        }
        let [before, now] = [found, wanted].map(|it| {
            it.rules
                .default
                .as_ref()
                .map_or("", |StoredExpression { text, .. }| text)
        });
        if !is_same_sql(before, now) {
            actions.push(TableAction::SetDefault {
                column: name.clone(),
                default: definition.default.clone(),
            });
        }
    }
    Ok(actions)
}

fn column<'a>(table: &'a Description, name: &str) -> Option<&'a TableColumn> {
    table.columns.iter().find(|it| it.name == name)
}
