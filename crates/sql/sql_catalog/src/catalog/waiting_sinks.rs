//! Pure: lets a sink outlast the `DROP ... CASCADE` of its input, and finds that when it returns.
//!
//! A waiting sink stays in the catalog, and so keeps its connector, its offsets and its state. It
//! refers to a relation that no longer exists, and remembers how that was called.
//!
//! | sink of | while it waits | when the name returns |
//! |---|---|---|
//! | a relation | Its connector gets no table. | The same command gives it the new relation. |
//! | a query | The workers of its unlisted view pause. | The servers replace that view, which resumes if it means the same. |
//! | a schema, if release 0.5.0 has asked for that | Its connector gets no table. | It delivers whatever the schema has. |
//!
//! Only a relation of the earlier owner or of the sink's owner counts. Otherwise anybody who may
//! take the name could write to the sink's target.
use super::{
    cascades::Cascade,
    connectors::{ManagedConnector, Role},
    definition::Definition,
    objects::{Objects, Privileges},
    relation::{Input, Relation, RelationId, RelationKind, Target, ViewQuery},
};
use query::definition::Name;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// For how long a sink waits. Until then, a new sink may also take its name.
pub const WAIT_MS: i64 = 5 * 24 * 3_600_000;

/// What a sink with a connector and without a query stores about its input.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InputWait {
    /// The name of its relation in its statement. A sink of a schema has none.
    pub written_name: Option<String>,
    /// Set while that relation is gone.
    pub awaited: Option<AwaitedInput>,
    /// When it has last begun to wait. Release 0.5.0 has not noted that, and its sinks wait for ever.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped_at_ms: Option<i64>,
}

/// A dropped relation that a sink reads.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AwaitedInput {
    id: RelationId,
    schema: String,
    /// Its name in the sink's statement. dbt renames a view before it drops that.
    written_name: String,
    last_name: String,
    owner: Option<String>,
    /// Release 0.5.0 has not noted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    dropped_at_ms: Option<i64>,
}

impl AwaitedInput {
    fn new(dropped: &Relation, written_name: &str, time_ms: i64) -> Self {
        Self {
            id: dropped.id,
            schema: dropped.schema.clone(),
            written_name: written_name.to_owned(),
            last_name: dropped.name.clone(),
            owner: principal(&dropped.privileges),
            dropped_at_ms: Some(time_ms),
        }
    }

    pub fn name(&self) -> Name {
        Name {
            schema: Some(self.schema.clone()),
            name: self.written_name.clone(),
        }
    }

    fn successor<'a>(&self, objects: &'a Objects, sink: &Privileges) -> Option<&'a Relation> {
        let is_trusted = |view: &&Arc<Relation>| {
            let owner = principal(&view.privileges);
            owner == self.owner || owner == principal(sink)
        };
        [&self.written_name, &self.last_name]
            .into_iter()
            .filter_map(|name| objects.relation(&self.schema, name))
            .find(is_trusted)
            .map(|it| &**it)
    }
}

fn principal(object: &Privileges) -> Option<String> {
    object.owner().map(|it| it.principal().to_owned())
}

impl Relation {
    /// Returns when it has begun to wait, if it still does.
    pub fn waits_since_ms(&self) -> Option<i64> {
        self.awaited_input()?.dropped_at_ms
    }

    /// Returns when it has last outlasted an input, which may have returned since.
    pub fn outlasted_at_ms(&self) -> Option<i64> {
        let awaited = self.sink()?.awaited.iter();
        awaited.filter_map(|it| it.dropped_at_ms).max()
    }

    /// Returns the first dropped relation that its latest query reads.
    pub fn awaited_input(&self) -> Option<&AwaitedInput> {
        self.awaited_by(self.latest_query())
    }

    /// Returns the same for its running query, or for that of its replacement.
    pub(crate) fn awaited_by(&self, query: &ViewQuery) -> Option<&AwaitedInput> {
        query.inputs.iter().find_map(|it| self.awaited_as(it))
    }

    pub(crate) fn awaited_as(&self, input: &Input) -> Option<&AwaitedInput> {
        let awaited = &self.sink()?.awaited;
        awaited
            .iter()
            .find(|it| input.target == Target::View(it.id))
    }
}

impl Objects {
    /// Puts the unlisted view of a sink back, whose inputs a statement has dropped.
    pub fn let_view_wait(&mut self, view: &Relation, cascade: &Cascade<'_>) {
        let mut waiting = view.clone();
        let known = view.inputs().filter_map(|it| view.awaited_as(it));
        let mut awaited = Vec::from_iter(known.cloned());

        for input in waiting.inputs_mut() {
            if let Some(read) = cascade.before.by_target(&input.target)
                && !self.relations.contains_key(&read.id)
            {
                // A name of ksqlDB's dialect would mean the next view of that name at once.
                input.target = Target::View(read.id);
                awaited.push(AwaitedInput::new(read, &input.name, cascade.time_ms));
            }
        }

        if let RelationKind::Sink(sink) = &mut waiting.kind {
            sink.awaited = awaited;
        }
        self.put(waiting);
    }

    /// Lets a sink of a relation wait, whose input a statement has dropped.
    pub fn let_connector_wait(&mut self, sink: &ManagedConnector, cascade: &Cascade<'_>) {
        let mut waiting = sink.clone();
        let wait = waiting.wait.get_or_insert_default();
        wait.dropped_at_ms = Some(cascade.time_ms);
        if let Role::RelationSink { input, .. } = &sink.role
            && let Some(dropped) = cascade.before.relations.get(input)
        {
            let name = wait.written_name.as_ref().unwrap_or(&dropped.name);
            wait.awaited = Some(AwaitedInput::new(dropped, name, cascade.time_ms));
        }
        self.connectors.insert(waiting.id, Arc::new(waiting));
    }

    /// Returns what a sink with a connector waits for, as its statement would name that.
    pub fn awaited_by_connector(&self, sink: &ManagedConnector) -> Option<String> {
        match &sink.role {
            Role::RelationSink { .. } => {
                Some(sink.wait.as_ref()?.awaited.as_ref()?.name().to_string())
            }
            Role::SchemaSink { input, .. } => {
                (!self.has_schema(input)).then(|| format!("SCHEMA {input}"))
            }
            Role::QuerySink { view, .. } => Some(
                self.relations
                    .get(view)?
                    .awaited_input()?
                    .name()
                    .to_string(),
            ),
            Role::Source => None,
        }
    }

    /// Returns the same for a generation of a sink.
    pub fn awaited_by_generation(&self, generation: &Definition) -> Option<String> {
        let mut sinks = self.sink_views();
        let sink = sinks.find(|it| it.definitions().any(|own| own.id == generation.id))?;
        Some(sink.awaited_input()?.name().to_string())
    }

    /// Returns a waiting unlisted view with its new inputs, once all of them have returned. It has no
    /// definition yet.
    pub fn reattached(&self, view: &Relation) -> Option<Relation> {
        view.awaited_input()?;

        let mut reattached = view.clone();
        reattached.plan_again();
        for input in &mut reattached.query.inputs {
            if let Some(awaited) = view.awaited_as(input) {
                input.target = awaited.successor(self, &view.privileges)?.target();
            }
        }
        Some(reattached)
    }

    /// Gives each waiting sink of a relation the successor of that relation, if there is one.
    pub(crate) fn reattach_connectors(&mut self) {
        let reattached = self.connectors.values().filter_map(|sink| {
            let awaited = sink.wait.as_ref()?.awaited.as_ref()?;
            let successor = awaited
                .successor(self, &sink.privileges)
                .filter(|it| it.is_deliverable())?;

            let mut sink = ManagedConnector::clone(sink);
            sink.wait.as_mut()?.awaited = None;
            if let Role::RelationSink { input, .. } = &mut sink.role {
                *input = successor.id;
            }
            Some((sink.id, Arc::new(sink)))
        });

        let reattached = Vec::from_iter(reattached);
        self.connectors.extend(reattached);
    }
}

/// Says why a sink delivers nothing.
pub fn waiting_reason(input: &str) -> String {
    format!(
        "it waits for its input {input}, which DROP ... CASCADE has removed; if that is back, \
         mainstem doctor says what is missing"
    )
}
