//! Creates schemas, views and indexes.
use super::{Editor, require_column, require_kind, unsupported};
use host::random_seed;
use postgres_wire::{PUBLIC, codes, is_built_in_schema};
use query::{
    Error, Result, SqlState,
    definition::{CreateIndex, CreateView, Existing, Kind, Name, TEMPORARY},
};
use sql_catalog::{
    catalog::{
        definition::ViewSource,
        indexes::Index,
        objects::ksql_name,
        relation::{Generations, Relation, RelationKind, ViewColumn, ViewQuery},
        sink::SinkView,
    },
    engine::object_changes::duplicate,
    options::statements::stored_options,
};
use sql_relations::relations::sources::service::expires;
use sql_runtime::cluster::topic_settings::topic_settings;
use std::sync::Arc;
use web::Operation;

const MAX_TEMPORARY_VIEWS: usize = 100;

impl Editor<'_> {
    pub(super) fn create_schema(
        &mut self,
        name: &str,
        owner: Option<&str>,
        existing: Existing,
    ) -> Result<String> {
        if is_built_in_schema(name) || self.objects.has_schema(name) {
            if existing == Existing::Keep {
                return Ok(format!("The schema {name} exists already."));
            }
            return Err(Error::new(
                codes::DUPLICATE_SCHEMA,
                format!("schema \"{name}\" already exists"),
            ));
        }

        // Names in ksqlDB's dialect and the names of topics begin with it.
        let is_plain = name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        let is_similar = self
            .objects
            .schemas
            .keys()
            .any(|it| it.eq_ignore_ascii_case(name));
        if !is_plain || is_similar || name.starts_with("pg_") {
            let error = Error::new(
                codes::INVALID_NAME,
                format!("unacceptable schema name \"{name}\""),
            );
            return Err(error.with_hint(
                "Use letters, digits, _ and -. It cannot begin with pg_, or differ from another \
                 only in case.",
            ));
        }

        let mut schema = self.roles.new_privileges();
        if let Some(role) = owner {
            schema.owner = self.new_owner(role)?;
        }
        schema.prefix = self.roles.unusual_prefix(name, schema.owner());

        let prefix = schema.prefix.clone().unwrap_or_else(|| format!("{name}-"));
        if !self.roles.is_administrator() {
            self.scope
                .execution
                .require(vec![Operation::Create.on_topic(&prefix)])?;
        }
        if owner.is_none() {
            self.roles
                .give_to_team(self.scope.engine(), &mut schema, &prefix, &<_>::default());
        }
        self.objects
            .schemas
            .insert(name.to_owned(), Arc::new(schema));
        Ok(format!("Created the schema {name}."))
    }

    pub(super) fn create_view(&mut self, create: &CreateView) -> Result<String> {
        let schema = self.schema_for(&create.name);
        let name = &create.name.name;
        let old = self
            .objects
            .relation(&schema, name)
            .map(|it| Relation::clone(it));
        let is_taken = old.is_some() || self.scope.engine().is_declared(&ksql_name(&schema, name));

        let (view, verb) = match (create.existing, old) {
            (Existing::Keep, _) if is_taken => {
                return Ok(format!("{} exists already.", create.name));
            }
            (Existing::Replace, Some(old)) => (self.replace(old, create)?, "Replaced"),
            _ if is_taken => return Err(duplicate(name)),
            _ => {
                self.claim(&schema, name)?;
                (self.for_team(self.new_view(create)?), "Created")
            }
        };
        self.objects.put(view.clone());
        if schema == TEMPORARY
            && (!view.is_plain() || self.objects.temporary_views().len() > MAX_TEMPORARY_VIEWS)
        {
            return Err(unsupported(format!(
                "only plain views can be temporary, and a session can have {MAX_TEMPORARY_VIEWS}"
            )));
        }

        // The plan is made at COMMIT, but a mistake belongs to this statement.
        let changed = self.scope.with(&self.objects)?;
        let mut copies_events = false;
        let mut expiring_topic = None;
        if view.is_plain() {
            let read = changed
                .context
                .prepare(&format!("TABLE {}", view.full_name()), &[]);
            read.map_err(|error| postgres_wire::without_offset(&error))?;
        } else {
            let (compiled, _) = changed.compile(&view)?;
            copies_events = compiled.plan.copies_events();
            if is_taken && !compiled.plan.emits() {
                expiring_topic = self.expiring_topic(&compiled.sources)?;
            }
        }
        // In ksqlDB's dialect, the same statement makes a table that does follow.
        let note = if view.is_frozen_table() {
            " It keeps its rows, and does not follow its input."
        } else if copies_events {
            " It keeps every event. To only pass them on, use CREATE SINK."
        } else if let Some(topic) = expiring_topic {
            &format!(
                " The topic {topic} deletes old records, which some edits of this view need. To \
                 keep them, set its retention.ms to -1."
            )
        } else {
            ""
        };
        Ok(format!(
            "{verb} the {} {}.{note}",
            view.noun(),
            view.full_name()
        ))
    }

    /// Returns the topic of a source without a key whose records retention will delete.
    fn expiring_topic(&self, sources: &[ViewSource]) -> Result<Option<String>> {
        let client = self.scope.client;
        let Some(cluster) = client.service.environment.cluster.client() else {
            return Ok(None);
        };

        for source in sources
            .iter()
            .filter(|it| matches!(it, ViewSource::Topic(_)) && it.is_append_only())
        {
            // The topic of a source in the same transaction may not exist yet.
            let settings = client
                .control
                .wait(Box::pin(topic_settings(cluster, source.topic())))?;
            if settings.is_ok_and(|it| expires(&it)) {
                return Ok(Some(source.topic().to_owned()));
            }
        }
        Ok(None)
    }

    /// Returns a view that is not in the catalog yet.
    pub fn new_view(&self, create: &CreateView) -> Result<Relation> {
        let kind = match create.kind {
            Kind::MaterializedView => RelationKind::MaterializedView(Generations::default()),
            Kind::Table => RelationKind::FrozenTable(Generations::default()),
            _ => RelationKind::View,
        };
        let schema = self.schema_for(&create.name);
        let privileges = self.roles.new_privileges();
        Ok(Relation {
            query: self.query_of(create)?,
            ..Relation::new(
                random_seed(),
                (&schema, &create.name.name),
                privileges,
                kind,
            )
        })
    }

    /// Gives a new view to the team that owns the topic which it has, or would have. It then
    /// gets the default grants.
    pub(super) fn for_team(&self, mut view: Relation) -> Relation {
        let mut options = view.query.options.iter();
        let topic = match options
            .find(|(name, _)| name.eq_ignore_ascii_case("kafka_topic") || name == "topic")
        {
            Some((_, topic)) => topic.clone(),
            None => self.objects.prefix_of(&view.schema) + &view.name,
        };

        let engine = self.scope.engine();
        let inputs = self.roles.inputs_for_team(engine, &view, &topic);
        self.roles
            .give_to_team(engine, &mut view.privileges, &topic, &inputs);
        if !view.is_unlisted() {
            self.add_default_grants(&mut view);
        }
        view
    }

    pub(crate) fn schema_for(&self, name: &Name) -> String {
        let mut path = self.scope.client.state.search_path().into_iter();
        name.schema
            .clone()
            .or_else(|| path.find(|it| self.objects.has_schema(it)))
            .unwrap_or_else(|| PUBLIC.to_owned())
    }

    fn query_of(&self, create: &CreateView) -> Result<ViewQuery> {
        // Every granted view is a security barrier.
        if create.kind == Kind::View
            && let Some((name, _)) = create
                .options
                .iter()
                .find(|(name, _)| name != "security_barrier")
        {
            return Err(Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("a plain view has no option {name}"),
            ));
        }

        let options = stored_options(create)?;
        let name = match create.kind {
            Kind::Sink => SinkView::relation_name(&create.name.name),
            _ => create.name.name.clone(),
        };
        let schema = self.schema_for(&create.name);
        let replaced = self.objects.relation(&schema, &name);
        let query = self.scope.execution.resolve_query(
            &self.scope.context,
            create,
            replaced.map(|it| &**it),
            self.zone_for(&schema, &name),
        )?;
        Ok(ViewQuery { options, ..query })
    }

    /// An edit keeps the time zone of its view, unless the session has chosen one.
    fn zone_for(&self, schema: &str, name: &str) -> String {
        let client = self.scope.client;
        if client.state.has_chosen_zone() {
            return client.state.zone_name();
        }

        // A file drops some readers of a changed relation, and creates them again.
        let committed = client.engine();
        let mut earlier = self.objects.relation(schema, name);
        if earlier.is_none() && client.access.applies_file {
            earlier = committed.objects().relation(schema, name);
        }
        match earlier {
            Some(view) => view.latest_query().zone.clone(),
            None => client.state.zone_name(),
        }
    }

    fn replace(&mut self, mut view: Relation, create: &CreateView) -> Result<Relation> {
        self.require_manager(&view)?;
        require_kind(&view, create.kind)?;
        self.refuse_for_stored(&view.full_name(), "OR REPLACE")?;
        let query = self.query_of(create)?;

        let readers = self.objects.dependents(view.target(), |_| true);
        let is_read = |other: &Relation| query.inputs.iter().any(|it| it.target == other.target());
        if is_read(&view) || readers.iter().any(|it| is_read(it)) {
            return Err(Error::new(
                SqlState::INVALID_RECURSION,
                format!("the view {} would read itself", view.full_name()),
            ));
        }
        if !self.may_change_columns(&view, &query) {
            require_same_columns(&view, &query, !readers.is_empty())?;
        }

        self.objects.leave_ksql(&mut view);
        view.notes.indexes.retain(|_, index| {
            index
                .columns
                .iter()
                .all(|name| query.columns.iter().any(|it| it.name == *name))
        });
        let has_other_types = !query.columns.starts_with(&view.query.columns);
        let view = Relation {
            query,
            ..view.unplanned()
        };
        if view.is_plain() {
            self.objects.put(view.clone());
            self.follow_plain_view(&view, has_other_types)?;
        }
        Ok(view)
    }

    /// The plans of materialized views have the old query in them, so COMMIT makes new ones.
    fn follow_plain_view(&mut self, view: &Relation, has_other_types: bool) -> Result<()> {
        let applies_file = self.scope.client.access.applies_file;
        for reader in self.objects.dependents(view.target(), Relation::is_plain) {
            if self.is_left_to_file(&reader) {
                continue;
            }

            let mut reader = Relation::clone(&reader);
            reader.plan_again();
            self.objects.put(reader.clone());
            if has_other_types {
                self.bind_again(reader)?;
            } else if applies_file {
                // A swap may have given the view its new types already. The caller need not be
                // allowed to read the views above.
                let _ = self.bind_again(reader);
            }
        }
        Ok(())
    }

    /// Readers follow other types. Other names need new queries, which only a file brings along. A
    /// plain view has PostgreSQL's rule at the prompt.
    fn may_change_columns(&self, view: &Relation, query: &ViewQuery) -> bool {
        let applies_file = self.scope.client.access.applies_file;
        if view.is_plain() {
            return applies_file;
        }

        let readers = self.objects.dependents(view.target(), |_| false);
        let can_follow = applies_file || query.has_names_of(&view.query);
        readers.is_empty() || (!view.has_retention() && can_follow)
    }

    pub(super) fn create_index(&mut self, create: &CreateIndex) -> Result<String> {
        let mut view = self.scope.visible(&create.relation)?;
        self.require_manager(&view)?;
        if view.has_retention() {
            return Err(unsupported(
                "a view with retention has no indexes, because queries scan its topic",
            )
            .with_hint(
                "For an index on recent events, use a view that compares their time with now().",
            ));
        }
        if view.is_source() && !view.has_copy() {
            return Err(unsupported(
                "a source without a key has no indexes; create a materialized view of it",
            ));
        }
        if view.is_plain() {
            return Err(unsupported(format!(
                "cannot create an index on the plain view {}",
                view.name
            )));
        }
        create
            .columns
            .iter()
            .try_for_each(|name| require_column(&view, name))?;

        let index = Index {
            is_unique: create.is_unique,
            columns: create.columns.clone(),
            directions: create.directions.clone(),
        };
        let default = || self.default_index_name(&view, &index);
        let name = Name {
            schema: Some(view.schema.clone()),
            name: create.name.clone().unwrap_or_else(default),
        };
        if self.view_with_index(&name).is_some() {
            if create.existing == Existing::Keep || create.name.is_none() {
                return Ok(format!("{name} exists already."));
            }
            return Err(duplicate(&name.name));
        }

        if create.is_unique {
            self.require_unique(&view, &create.columns)?;
        }
        view.notes.indexes.insert(name.name.clone(), index);
        self.objects.put(view);
        Ok(format!("Created the index {name}."))
    }

    /// An index cannot refuse the rows of a view or a source, so only their key makes it unique.
    fn require_unique(&self, view: &Relation, columns: &[String]) -> Result<()> {
        let is_unique = if let Some(source) = view.source() {
            let all = source.rows.columns();
            let key = source.rows.key_positions();
            key.iter().all(|it| columns.contains(&all[*it].name))
        } else {
            let plan = self.scope.compile(view)?.0.plan;
            match plan.key() {
                Some(key) => key
                    .iter()
                    .all(|it| columns.contains(&view.query.columns[*it].name)),
                // A single row has only a number as its key, and other rows have a hash too.
                None => plan.key_columns().len() == 1,
            }
        };
        if is_unique {
            return Ok(());
        }

        let error = unsupported(format!(
            "an index cannot keep ({}) unique in the {} {}",
            columns.join(", "),
            view.noun(),
            view.name
        ));
        Err(error.with_hint(
            "Leave out UNIQUE, or name all columns of its key, such as those of GROUP BY.",
        ))
    }

    /// Returns PostgreSQL's name for an index. It has a number if a different index has the name.
    fn default_index_name(&self, view: &Relation, index: &Index) -> String {
        let is_usable = |name: &String| match view.notes.indexes.get(name) {
            Some(known) => {
                known.columns == index.columns && known.all_directions() == index.directions
            }
            None => {
                let schema = Some(view.schema.clone());
                let name = name.clone();
                self.view_with_index(&Name { schema, name }).is_none()
            }
        };

        let first = format!("{}_{}_idx", view.name, index.columns.join("_"));
        let numbered = (1..).map(|number: u32| format!("{first}{number}"));
        std::iter::once(first.clone())
            .chain(numbered)
            .find(is_usable)
            .expect("some name is free")
    }
}

fn require_same_columns(view: &Relation, query: &ViewQuery, has_readers: bool) -> Result<()> {
    // The error names the column that is at fault, and not one whose type may change.
    let compares_types = view.is_plain() || view.has_retention();
    let is_kept = |old: &ViewColumn, new: &ViewColumn| {
        old == new || (!compares_types && old.name == new.name)
    };

    let mut new = query.columns.iter();
    let Some(lost) = view
        .query
        .columns
        .iter()
        .find(|old| new.next().is_none_or(|new| !is_kept(old, new)))
    else {
        return Ok(());
    };

    let message = format!(
        "cannot drop, rename or change the type of column \"{}\" of {}",
        lost.name,
        view.full_name()
    );
    let hint = if has_readers && !view.has_retention() {
        "Add columns at the end, or edit the view and its readers in one file, and run \
         `mainstem sql apply FILE`."
    } else {
        "Add columns at the end, or drop the view first."
    };
    Err(Error::new(codes::INVALID_TABLE_DEFINITION, message).with_hint(hint))
}
