//! Changes of schemas and views, and the command that makes those of a transaction at once.
//!
//! A statement edits a copy of the objects, and becomes an [`Edit`]. A transaction is a list of
//! these. It takes no locks: it fails if somebody else has changed an object that it changes too.
use super::{Catalog, Command, CommandId, CommandRecord, Engine, Session, old_defaults};
use crate::catalog::{
    cascades::CascadedObject,
    connectors::{ConnectorChange, ManagedConnector},
    definition::{Definition, ViewRole, WantedView},
    deployments::Deployment,
    functions::StoredFunction,
    objects::{Objects, Privileges},
    relation::{Input, Relation, RelationId, Target},
};
use postgres_wire::{PUBLIC, codes};
use query::{Error, Result, SqlState, definition::Kind};
use serde::{Deserialize, Serialize};
use sql_values::shared::rejection::Rejection;
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use web::Operation;

/// The entry among the server's settings in a command that has its [`Changes`].
const CHANGES: &str = "mainstem.objects.v3";

/// The entries of earlier commands. They have the same JSON, and only kept older servers from
/// applying what those could not run.
const EARLIER_CHANGES: [&str; 2] = ["mainstem.objects.v1", "mainstem.objects.v2"];

/// The new state of each object that changes. A dropped one has none.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Changes {
    pub schemas: BTreeMap<String, Option<Privileges>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub built_in_schemas: BTreeMap<String, Option<Privileges>>,
    pub views: BTreeMap<RelationId, Option<Relation>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub functions: BTreeMap<String, Option<StoredFunction>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub connectors: BTreeMap<u64, Option<ManagedConnector>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deployments: BTreeMap<String, Option<Deployment>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    cascaded: BTreeMap<String, Option<CascadedObject>>,
    time_ms: i64,
    deleted_topic: Option<String>,
}

impl Changes {
    fn is_empty(&self) -> bool {
        self.schemas.is_empty()
            && self.built_in_schemas.is_empty()
            && self.views.is_empty()
            && self.functions.is_empty()
            && self.connectors.is_empty()
            && self.deployments.is_empty()
            && self.cascaded.is_empty()
    }

    fn between(old: &Objects, new: &Objects) -> Self {
        Self {
            schemas: difference(&old.schemas, &new.schemas),
            built_in_schemas: difference(&old.built_in_schemas, &new.built_in_schemas),
            views: difference(&old.relations, &new.relations),
            functions: difference(&old.functions, &new.functions),
            connectors: difference(&old.connectors, &new.connectors),
            deployments: difference(&old.deployments, &new.deployments),
            cascaded: difference(&old.cascaded, &new.cascaded),
            time_ms: 0,
            deleted_topic: None,
        }
    }
}

/// What one statement has changed.
#[derive(Clone, Debug)]
pub struct Edit {
    pub statement: String,
    /// The topic of DELETE TOPIC.
    pub deleted_topic: Option<String>,
    before: Changes,
    after: Changes,
}

impl Edit {
    pub fn has_changes(&self) -> bool {
        !self.after.is_empty() || self.deleted_topic.is_some()
    }

    pub fn changes_view(&self, id: RelationId) -> bool {
        self.after.views.contains_key(&id)
    }

    /// Returns each connector that some edits change, as it is before and after all of them.
    pub fn connector_changes(edits: &[Self]) -> Vec<ConnectorChange> {
        let mut changes = BTreeMap::new();
        for edit in edits {
            for (id, before) in &edit.before.connectors {
                let change = changes.entry(*id).or_insert_with(|| ConnectorChange {
                    before: before.clone(),
                    after: None,
                });
                change.after.clone_from(&edit.after.connectors[id]);
            }
        }
        changes.into_values().collect()
    }

    /// Returns the edit with the tables that the sources which it drops have now. The servers add,
    /// change and remove those at any time, and that is no conflict.
    fn with_present_tables(&self, objects: &Objects) -> Cow<'_, Self> {
        let known = self.before.connectors.values().flatten();
        let dropped = known.filter(|it| it.is_source() && self.after.connectors[&it.id].is_none());

        let mut edit = Cow::Borrowed(self);
        for source in dropped {
            let is_own = |table: &Relation| table.is_captured() && table.schema == source.schema;
            let Self { before, after, .. } = edit.to_mut();
            for table in self.before.views.values().flatten().filter(|it| is_own(it)) {
                before.views.remove(&table.id);
                after.views.remove(&table.id);
            }
            for table in objects.relations.values().filter(|it| is_own(it)) {
                before.views.insert(table.id, Some(Relation::clone(table)));
                after.views.insert(table.id, None);
            }
        }
        edit
    }

    /// Leaves out the temporary views, which stay in their session.
    pub fn keep_permanent(&mut self) {
        let views = self
            .before
            .views
            .values()
            .chain(self.after.views.values())
            .flatten();
        let temporary = Vec::from_iter(views.filter(|it| it.is_temporary()).map(|it| it.id));
        for id in &temporary {
            self.before.views.remove(id);
            self.after.views.remove(id);
        }
    }

    pub fn new(statement: &str, old: &Objects, new: &Objects) -> Self {
        Self {
            statement: statement.to_owned(),
            deleted_topic: None,
            before: Changes::between(new, old),
            after: Changes::between(old, new),
        }
    }
}

impl Engine {
    /// Returns the engine with the temporary views of a session.
    pub fn with_temporary(mut self: Arc<Self>, views: &[Arc<Relation>]) -> Arc<Self> {
        for view in views {
            Arc::make_mut(&mut self)
                .objects
                .relations
                .insert(view.id, Arc::clone(view));
        }
        self
    }

    /// Returns the engine as a transaction sees it.
    pub fn with_edits(self: Arc<Self>, edits: &[Edit]) -> Result<Arc<Self>> {
        if edits.is_empty() {
            return Ok(self);
        }

        let mut engine = Self::clone(&self);
        for edit in edits {
            let edit = edit.with_present_tables(&engine.objects);
            let Edit { before, after, .. } = &*edit;
            if conflicts(&engine.objects.schemas, &before.schemas, &after.schemas)
                || conflicts(
                    &engine.objects.built_in_schemas,
                    &before.built_in_schemas,
                    &after.built_in_schemas,
                )
                || conflicts(
                    &engine.objects.deployments,
                    &before.deployments,
                    &after.deployments,
                )
                || conflicts(&engine.objects.relations, &before.views, &after.views)
                || conflicts(
                    &engine.objects.connectors,
                    &before.connectors,
                    &after.connectors,
                )
                || conflicts(
                    &engine.objects.functions,
                    &before.functions,
                    &after.functions,
                )
            {
                let message = "another session has changed the same schema or view";
                return Err(Error::new(codes::SERIALIZATION_FAILURE, message)
                    .with_hint("Run the transaction again."));
            }
            engine.change_unchecked(after)?;
        }

        // Each edit was checked when it was made, and only their outcome is ever committed.
        engine.check_objects()?;
        Ok(Arc::new(engine))
    }

    /// Returns the command of a transaction, unless that changes nothing.
    pub fn object_command(
        self: &Arc<Self>,
        edits: &[Edit],
        time_ms: i64,
    ) -> Result<Option<CommandRecord>> {
        let edited = Arc::clone(self).with_edits(edits)?;
        let changes = Changes {
            time_ms,
            deleted_topic: edits.iter().find_map(|it| it.deleted_topic.clone()),
            ..Changes::between(&self.objects, &edited.objects)
        };
        let deleted = changes.deleted_topic.as_deref();
        if deleted.is_some_and(|it| edited.objects.by_topic(it).is_some()) {
            let message = "another view has taken the topic that was to be deleted";
            return Err(Error::new(codes::SERIALIZATION_FAILURE, message));
        }
        let is_of_dropped = |topic: &str| {
            self.objects.dropped.contains_key(topic) || self.objects.has_dropped_sink_of(topic)
        };
        if changes.is_empty() && !deleted.is_some_and(is_of_dropped) {
            return Ok(None);
        }
        for view in changes.views.values().flatten() {
            for definition in view.definitions() {
                edited.check_flows(definition)?;
            }
        }
        Self::clone(self).change_objects(&changes)?;

        // The text is for people. An earlier release fails at its first word, and so applies none.
        let mut text = "BEGIN;\n".to_owned();
        for edit in edits.iter().filter(|it| !it.statement.is_empty()) {
            text.extend([edit.statement.trim_end_matches(';'), ";\n"]);
        }

        let mut command = self.new_command(&(text + "COMMIT;"), &Session::default());
        command.store(
            CHANGES,
            serde_json::to_string(&changes).expect("all keys are text or numbers"),
        );
        let id = CommandId::new("catalog", &self.next_offset.to_string(), "commit");
        Ok(Some(CommandRecord {
            deletes: changes.deleted_topic,
            ..CommandRecord::new(id, &command)
        }))
    }

    /// Applies a command if it is about schemas and views.
    pub(super) fn apply_object_command(
        &mut self,
        command: &Command,
    ) -> Option<Result<(), Rejection>> {
        let mut entries = std::iter::once(CHANGES).chain(EARLIER_CHANGES);
        let stored = entries.find_map(|it| command.stored(it))?;
        let mut changes = match serde_json::from_str::<Changes>(&stored) {
            Ok(changes) => changes,
            Err(error) => {
                return Some(Err(Rejection::new(format!(
                    "the command cannot be read: {error}"
                ))));
            }
        };

        for relation in changes.views.values_mut().flatten() {
            old_defaults::add_to_options(command, relation);
        }

        for connector in changes.connectors.values_mut().flatten() {
            let name_of = |id: RelationId| {
                let changed = changes.views.get(&id).and_then(Option::as_ref);
                let relation = changed.or(self.objects.relations.get(&id).map(|it| &**it));
                relation.map(|it| it.name.clone())
            };
            old_defaults::let_sink_wait(connector, name_of);
            old_defaults::pin_merged_schemas(connector);
            old_defaults::pin_text_decimals(connector);
        }

        let earlier = (self.catalog.objects.clone(), self.guest.boxed_clone());
        if let Err(error) = self.change_objects(&changes) {
            (self.catalog.objects, self.guest) = earlier;
            return Some(Err(Rejection::new(error.message())));
        }
        Some(Ok(()))
    }

    /// After an error, the engine is changed in part.
    fn change_objects(&mut self, changes: &Changes) -> Result<()> {
        self.change_unchecked(changes)?;
        self.check_objects()
    }

    /// Leaves out the checks that visit all objects.
    fn change_unchecked(&mut self, changes: &Changes) -> Result<()> {
        let old_views: Vec<_> = changes
            .views
            .keys()
            .filter_map(|id| self.objects.relations.get(id).cloned())
            .collect();
        for (name, schema) in &changes.schemas {
            if schema.is_some() != self.objects.has_schema(name) {
                self.check_schema_is_empty(name)?;
            }
        }
        for view in changes.views.values().flatten() {
            self.check_name_is_free(view)?;
        }

        for view in &old_views {
            if changes.views[&view.id].is_none()
                && let Some(sink) = self.objects.as_dropped_sink(view, changes.time_ms)
            {
                self.objects.dropped_sinks.insert(view.id, Arc::new(sink));
            }
        }

        update(&mut self.objects.schemas, &changes.schemas);
        update(
            &mut self.objects.built_in_schemas,
            &changes.built_in_schemas,
        );
        update(&mut self.objects.relations, &changes.views);
        update(&mut self.objects.deployments, &changes.deployments);
        update(&mut self.objects.functions, &changes.functions);
        update(&mut self.objects.connectors, &changes.connectors);
        update(&mut self.objects.cascaded, &changes.cascaded);
        self.objects.forget_returned_objects();
        self.objects
            .forget_dropped_sinks(changes.deleted_topic.as_deref(), changes.time_ms);
        self.objects.reattach_connectors();
        let new_views = Vec::from_iter(changes.views.values().flatten());
        self.guest
            .follow_relations(&self.catalog.objects, &old_views, &new_views)
            .map_err(|error| Error::new(codes::DEPENDENT_OBJECTS_STILL_EXIST, error))?;

        // The topic of a stored table goes with it, and so does one that only a connector reads.
        let keeps_topic = |view: &Relation| {
            let is_dropped = changes.views[&view.id].is_none();
            !(view.is_stored_table() || (is_dropped && view.feeds_connector()))
        };
        for view in old_views.iter().filter(|it| keeps_topic(it)) {
            if let Some(topic) = view.topic() {
                self.objects
                    .dropped
                    .insert(topic.to_owned(), (Arc::clone(view), changes.time_ms));
            }
        }
        let taken = changes.views.values().flatten().filter_map(Relation::topic);
        for topic in taken.chain(changes.deleted_topic.as_deref()) {
            self.objects.dropped.remove(topic);
        }

        for view in old_views
            .iter()
            .filter(|it| changes.views[&it.id].is_none())
        {
            self.objects.note_dropped_table(view, changes.time_ms);
            self.objects.note_former_relation(view);
        }
        for topics in changes
            .views
            .values()
            .flatten()
            .filter_map(Relation::table_topics)
        {
            self.objects.dropped_tables.remove(&topics.rows.id);
        }
        Ok(())
    }

    /// Checks that nothing of ksqlDB's dialect has a name in a schema that is created or dropped.
    fn check_schema_is_empty(&self, schema: &str) -> Result<()> {
        let prefix = crate::catalog::objects::ksql_name(schema, "");
        let mut names = self.guest.names().into_iter();

        match names
            .find(|name| name.starts_with(&prefix) && self.objects.by_ksql_name(name).is_none())
        {
            Some(name) => Err(Error::new(
                codes::DEPENDENT_OBJECTS_STILL_EXIST,
                format!("{name} has a name in the schema \"{schema}\""),
            )
            .with_hint("Drop that stream, table or function first.")),
            None => Ok(()),
        }
    }

    fn check_name_is_free(&self, view: &Relation) -> Result<()> {
        let is_taken =
            |name: &str| self.is_declared(name) && self.objects.by_ksql_name(name).is_none();
        if !view.is_in_both_dialects
            && (is_taken(&view.ksql_name()) || (view.schema == PUBLIC && is_taken(&view.name)))
        {
            return Err(duplicate(&view.name));
        }
        Ok(())
    }

    /// Checks what must hold after every change, also after those of two sessions.
    fn check_objects(&self) -> Result<()> {
        let mut names = BTreeSet::new();
        let mut topics = BTreeSet::new();
        let has_temporary = !self.objects.temporary_views().is_empty();
        let is_missing = |target: &Target| match target {
            Target::View(id) => !self.objects.relations.contains_key(id),
            Target::Declared(name) => !self.is_declared(name),
            Target::BareTopic(_)
            | Target::Topic(_)
            | Target::Records(_)
            | Target::System { .. } => false,
        };

        for view in self.objects.relations.values() {
            if !names.insert(view.ksql_name()) {
                return Err(duplicate(&view.full_name().name));
            }
            if let Some(topic) = view.topic().filter(|topic| !topics.insert(*topic)) {
                return Err(Error::new(
                    codes::DUPLICATE_TABLE,
                    format!("another view has the topic {topic}"),
                ));
            }
            if !self.objects.has_schema(&view.schema) {
                return Err(missing_schema(&view.schema));
            }
            // Other sessions do not know a temporary view, and may drop what it reads.
            if view.is_temporary() {
                continue;
            }
            self.check_readers(view)?;
            self.objects.check_table_columns(view)?;
            let is_temporary = |target: &Target| {
                self.objects
                    .by_target(target)
                    .is_some_and(|it| it.is_temporary())
            };
            if has_temporary && view.inputs().any(|it| is_temporary(&it.target)) {
                return Err(Error::new(
                    SqlState::FEATURE_NOT_SUPPORTED,
                    "only a temporary view can read a temporary view",
                ));
            }
            let is_lost =
                |input: &&Input| is_missing(&input.target) && view.awaited_as(input).is_none();
            if let Some(input) = view.inputs().find(is_lost) {
                return Err(Error::new(
                    codes::DEPENDENT_OBJECTS_STILL_EXIST,
                    format!(
                        "{} depends on \"{}\", which is dropped",
                        view.full_name(),
                        input.name
                    ),
                ));
            }
        }
        self.objects.check_connectors()
    }

    /// Checks that the readers of a view can go on with its replacement, or can pause for it.
    fn check_readers(&self, view: &Relation) -> Result<()> {
        let (Some(old), Some(new)) = (view.definition(), view.replacement()) else {
            return Ok(());
        };
        let readers = self.objects.dependents(view.target(), Relation::is_plain);
        let is_broken = |reader: &&Arc<Relation>| {
            let lacks_names = reader.is_plain() && !new.query.has_names_of(&view.query);
            (lacks_names && !self.objects.is_held(reader))
                || (reader.emits() && !new.definition.extends(old))
        };
        let Some(reader) = readers.iter().find(is_broken) else {
            return Ok(());
        };

        let message = format!(
            "the new query of {} has other columns or another key than {} relies on",
            view.full_name(),
            reader.full_name()
        );
        Err(Error::new(codes::INVALID_TABLE_DEFINITION, message)
            .with_hint("Drop the reader, and create it again after the swap."))
    }
}

impl Catalog {
    /// Returns each generation of a materialized view that must run or keep its state.
    pub fn materialized_views(&self) -> Vec<WantedView> {
        self.materialized_views_reusing(|_, _| None)
    }

    /// The same, but it copies only the definitions of which `known` returns no copy.
    pub fn materialized_views_reusing(
        &self,
        known: impl Fn(&Arc<Relation>, &Definition) -> Option<Arc<Definition>>,
    ) -> Vec<WantedView> {
        let wanted = |view: &Arc<Relation>, definition: &Definition, role| {
            let shared = known(view, definition).unwrap_or_else(|| Arc::new(definition.clone()));
            wanted_view(view, shared, role)
        };

        let mut all = Vec::new();
        for view in self.objects.relations.values() {
            all.extend(
                view.definition()
                    .map(|it| wanted(view, it, ViewRole::Publishing)),
            );
            // The next generation of events starts only when it knows where this one has ended.
            all.extend(
                view.replacement()
                    .filter(|_| !view.emits())
                    .map(|it| wanted(view, &it.definition, ViewRole::Building)),
            );
        }
        let dropped_views = self
            .objects
            .dropped
            .values()
            .map(|(view, time_ms)| (view, time_ms));
        let dropped_sinks = self
            .objects
            .dropped_sinks
            .values()
            .map(|it| (&it.view, &it.time_ms));
        for (view, time_ms) in dropped_views.chain(dropped_sinks) {
            all.extend(view.definition().map(|it| WantedView {
                dropped_at_ms: Some(*time_ms),
                ..wanted(view, it, ViewRole::Suspended)
            }));
        }

        let dropped = self.objects.dropped.values().map(|(view, _)| view);
        for view in self.objects.relations.values().chain(dropped) {
            let kept = view.definition().and_then(|it| it.history.kept());
            all.extend(kept.map(|it| WantedView {
                dropped_at_ms: Some(it.suspended_at_ms),
                ..wanted(view, &it.definition, ViewRole::Suspended)
            }));
        }

        // Each input is searched among all relations, and mostly no view has got other columns.
        if all
            .iter()
            .any(|it| it.definition.compatible_since.is_some())
        {
            for view in &mut all {
                view.is_paused |= self.objects.changed_input(&view.definition).is_some();
            }
        }
        for view in &mut all {
            let must_wait = self.objects.awaits_statement(&view.definition)
                || self.objects.has_outdated_lookup(&view.definition);
            if view.definition.plan.emits() {
                // It would otherwise end its epoch only for the handover, and then with the new rows.
                view.is_draining |= must_wait;
            } else {
                view.is_paused |= must_wait;
            }
        }

        // A paused sink still ends its epoch, because a replacement or a file waits for that.
        for paused in self.objects.paused_sinks() {
            for view in all.iter_mut().filter(|it| !it.is_draining) {
                view.is_paused |= view.definition.is_same_generation(paused);
            }
        }
        all
    }
}

fn wanted_view(view: &Relation, definition: Arc<Definition>, role: ViewRole) -> WantedView {
    let reads = definition
        .source_topics()
        .into_iter()
        .map(|topic| Operation::Read.on_topic(topic));
    let writes = definition
        .written_topics()
        .map(|topic| Operation::Write.on_topic(topic));
    let needed = reads.chain(writes).collect();

    let is_draining = view.emits() && view.replacement().is_some();
    let query = match role {
        ViewRole::Building => view.latest_query(),
        ViewRole::Publishing | ViewRole::Suspended => &view.query,
    };
    // A sink of events must end its epoch before its replacement goes on from there.
    let must_drain = is_draining && view.awaited_input().is_none();
    let is_paused = view.awaited_by(query).is_some() && !must_drain;

    WantedView {
        name: view.full_name().to_string(),
        role,
        kind: if view.is_unlisted() {
            Kind::Sink
        } else {
            Kind::MaterializedView
        },
        is_draining,
        is_paused,
        owner: view.privileges.owner.clone(),
        needed,
        dropped_at_ms: None,
        definition,
    }
}

pub fn duplicate(name: &str) -> Error {
    Error::new(
        codes::DUPLICATE_TABLE,
        format!("relation \"{name}\" already exists"),
    )
}

pub fn missing_schema(name: &str) -> Error {
    Error::new(
        SqlState::INVALID_SCHEMA_NAME,
        format!("schema \"{name}\" does not exist"),
    )
}

fn difference<K: Clone + Ord, V: Clone + PartialEq>(
    old: &BTreeMap<K, Arc<V>>,
    new: &BTreeMap<K, Arc<V>>,
) -> BTreeMap<K, Option<V>> {
    let mut changed = BTreeMap::new();
    for key in old.keys().chain(new.keys()) {
        match (old.get(key), new.get(key)) {
            (Some(old), Some(new)) if Arc::ptr_eq(old, new) || old == new => {}
            (_, new) => {
                changed.insert(key.clone(), new.map(|it| V::clone(it)));
            }
        }
    }
    changed
}

fn update<K: Clone + Ord, V: Clone>(
    all: &mut BTreeMap<K, Arc<V>>,
    changed: &BTreeMap<K, Option<V>>,
) {
    for (key, value) in changed {
        match value {
            Some(value) => all.insert(key.clone(), Arc::new(value.clone())),
            None => all.remove(key),
        };
    }
}

/// Two sessions that make the same change, such as dropping one view, do not conflict.
fn conflicts<K: Ord, V: PartialEq>(
    present: &BTreeMap<K, Arc<V>>,
    before: &BTreeMap<K, Option<V>>,
    after: &BTreeMap<K, Option<V>>,
) -> bool {
    before.iter().any(|(key, before)| {
        let present = present.get(key).map(|it| &**it);
        present != before.as_ref() && present != after[key].as_ref()
    })
}
