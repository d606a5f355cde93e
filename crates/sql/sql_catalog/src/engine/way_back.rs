//! Finds the objects that keep the previous release from taking the service over again.
//!
//! That release reads the command topic from its beginning, and skips each command that it cannot
//! read. A command has the whole state of every object that its transaction has changed. So it is
//! not enough to drop an unreadable object: the others of its transaction are lost too, until a
//! readable command has stored them again. No statement can store a drop again, so a later command
//! repeats it.
use super::{Engine, Topics, object_changes::Changes};
use crate::catalog::{
    connectors::{ManagedConnector, Role},
    levels::{
        CASCADE_OPTION, DELETED_GROUPS, Effect, READER_SCHEMA, SCHEMA_CHOICE, chooses_schemas,
    },
    objects::Objects,
    relation::{Relation, RelationId},
};
use serde::Serialize;
use std::collections::BTreeMap;

/// Beyond so many skipped objects, the way back is given up. A service that never goes back would
/// otherwise remember each drop, and repeat them all in one record.
const MAX_SKIPPED_OBJECTS: usize = 10_000;
const TOO_MANY_CHANGES: &str = "the changes of too many objects";

/// An object that the previous release would lose, or run in another way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Obstacle {
    /// Its kind and its name.
    pub object: String,
    #[serde(flatten)]
    pub cause: Cause,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "cause", rename_all = "camelCase")]
pub enum Cause {
    /// The object itself has this.
    Feature {
        feature: &'static str,
        effect: Effect,
    },
    /// Its last change is in a command that the previous release skips.
    SkippedChange,
    /// It was dropped by such a command, and so would come back.
    SkippedDrop,
}

impl Obstacle {
    /// Returns what to do, if defining the object without its feature is not the remedy.
    pub fn remedy(&self) -> Option<&'static str> {
        let Cause::Feature { feature, .. } = self.cause else {
            return None;
        };
        match feature {
            READER_SCHEMA => Some("replace the source with reader_schema = 'none'"),
            DELETED_GROUPS => Some(
                "drop it; or, if the DELETE has succeeded, go back with it and do not rebuild it there",
            ),
            TOO_MANY_CHANGES => Some("only a restore from before these changes leads back"),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Schema(String),
    BuiltInSchema(String),
    Relation(RelationId),
    Connector(u64),
    Function(String),
    Deployment(String),
}

#[derive(Clone, Debug)]
struct SkippedObject {
    /// Its kind and its name.
    object: String,
    change: Change,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    Created,
    Altered,
    Renamed,
    Dropped,
}

impl From<SkippedObject> for Obstacle {
    fn from(SkippedObject { object, change }: SkippedObject) -> Self {
        let cause = match change {
            Change::Created | Change::Altered | Change::Renamed => Cause::SkippedChange,
            Change::Dropped => Cause::SkippedDrop,
        };
        Self { object, cause }
    }
}

/// The objects whose last command the previous release skips.
#[derive(Clone, Debug, Default)]
pub(super) struct SkippedObjects {
    objects: BTreeMap<Key, SkippedObject>,
    /// There were more than [`MAX_SKIPPED_OBJECTS`], and none is tracked any more.
    is_given_up: bool,
}

impl SkippedObjects {
    /// Takes note of a command that has been applied to the objects `before`. Returns whether the
    /// previous release may skip it.
    pub(super) fn note(&mut self, changes: &Changes, before: &Objects, after: &Objects) -> bool {
        let is_unreadable = changes.has_unreadable() || lets_sink_wait(before, after);
        if self.is_given_up || (self.objects.is_empty() && !is_unreadable) {
            return self.is_given_up;
        }

        let changed = changed_objects(changes, before);
        let drops_older_object = changed.iter().any(|(key, it)| {
            let earlier = self.objects.get(key).map(|earlier| earlier.change);
            it.change == Change::Dropped && earlier != Some(Change::Created)
        });
        for key in keys_of(changes) {
            self.objects.remove(&key);
        }

        // A command fails there too if it builds on an object that is missing, if it takes a name
        // or a topic that is not free, or if it drops what is still read.
        let is_skipped = is_unreadable
            || needed_objects(changes, after).any(|key| self.objects.contains_key(&key))
            || self.has(Change::Dropped)
            || self.has(Change::Renamed)
            || (drops_older_object && self.has_outdated_reader());
        if is_skipped {
            self.objects.extend(changed);
        }
        if self.objects.len() > MAX_SKIPPED_OBJECTS {
            self.objects.clear();
            self.is_given_up = true;
        }
        is_skipped
    }

    /// Adds the skipped drops to a command, if the previous release is sure to apply it then. In
    /// this release they change nothing.
    pub(super) fn repeat_drops(&self, changes: &mut Changes, before: &Objects, after: &Objects) {
        let mut connectors = after.connectors.keys();
        if !self.has(Change::Dropped) || connectors.any(|id| sink_waits(after, *id)) {
            return;
        }

        let mut with_drops = changes.clone();
        for (key, skipped) in &self.objects {
            if skipped.change == Change::Dropped {
                add_drop(&mut with_drops, key.clone());
            }
        }

        let mut remaining = self.clone();
        let is_skipped = remaining.note(&with_drops, before, after);
        if !is_skipped && !remaining.has_outdated_reader() {
            *changes = with_drops;
        }
    }

    fn has(&self, change: Change) -> bool {
        self.objects.values().any(|it| it.change == change)
    }

    /// Whether the previous release has an earlier state of an object, which may have other inputs.
    fn has_outdated_reader(&self) -> bool {
        self.objects.iter().any(|(key, it)| {
            matches!(key, Key::Relation(_) | Key::Connector(_))
                && matches!(it.change, Change::Altered | Change::Renamed)
        })
    }
}

/// The previous release refuses a command that drops the input of a sink, and leaves the sink.
fn lets_sink_wait(before: &Objects, after: &Objects) -> bool {
    let mut ids = after.connectors.keys();
    ids.any(|id| sink_waits(after, *id) && !sink_waits(before, *id))
}

fn sink_waits(objects: &Objects, id: u64) -> bool {
    let sink = objects.connectors.get(&id);
    sink.is_some_and(|it| objects.awaited_by_connector(it).is_some())
}

/// Adds a drop, unless the command creates that object anew.
fn add_drop(changes: &mut Changes, key: Key) {
    fn add<K: Ord, V>(states: &mut BTreeMap<K, Option<V>>, key: K) {
        states.entry(key).or_insert(None);
    }

    match key {
        Key::Schema(name) => add(&mut changes.schemas, name),
        Key::BuiltInSchema(name) => add(&mut changes.built_in_schemas, name),
        Key::Relation(id) => add(&mut changes.views, id),
        Key::Connector(id) => add(&mut changes.connectors, id),
        Key::Function(name) => add(&mut changes.functions, name),
        Key::Deployment(name) => add(&mut changes.deployments, name),
    }
}

fn keys_of(changes: &Changes) -> Vec<Key> {
    let mut keys = Vec::new();
    keys.extend(changes.schemas.keys().cloned().map(Key::Schema));
    keys.extend(
        changes
            .built_in_schemas
            .keys()
            .cloned()
            .map(Key::BuiltInSchema),
    );
    keys.extend(changes.views.keys().copied().map(Key::Relation));
    keys.extend(changes.connectors.keys().copied().map(Key::Connector));
    keys.extend(changes.functions.keys().cloned().map(Key::Function));
    keys.extend(changes.deployments.keys().cloned().map(Key::Deployment));
    keys
}

/// Returns what a command does to each of its objects.
fn changed_objects(changes: &Changes, before: &Objects) -> Vec<(Key, SkippedObject)> {
    let mut changed = Vec::new();
    let mut add = |key, earlier: Option<String>, later: Option<String>| {
        let (object, change) = match (earlier, later) {
            (None, None) => return,
            (None, Some(later)) => (later, Change::Created),
            (Some(earlier), None) => (earlier, Change::Dropped),
            (Some(earlier), Some(later)) if earlier == later => (later, Change::Altered),
            (Some(_), Some(later)) => (later, Change::Renamed),
        };
        changed.push((key, SkippedObject { object, change }));
    };
    let named = |kind: &str, name: &str, exists: bool| exists.then(|| format!("{kind} {name}"));

    for (name, state) in &changes.schemas {
        let earlier = named("schema", name, before.has_schema(name));
        let later = named("schema", name, state.is_some());
        add(Key::Schema(name.clone()), earlier, later);
    }
    for (name, state) in &changes.built_in_schemas {
        let earlier = named("schema", name, true);
        let later = named("schema", name, state.is_some());
        add(Key::BuiltInSchema(name.clone()), earlier, later);
    }
    for (name, state) in &changes.functions {
        let earlier = named("function", name, before.functions.contains_key(name));
        let later = named("function", name, state.is_some());
        add(Key::Function(name.clone()), earlier, later);
    }
    for (name, state) in &changes.deployments {
        let earlier = named("deployment", name, before.deployments.contains_key(name));
        let later = named("deployment", name, state.is_some());
        add(Key::Deployment(name.clone()), earlier, later);
    }
    for (id, state) in &changes.views {
        let earlier = before.relations.get(id).map(|it| describe(it));
        add(Key::Relation(*id), earlier, state.as_ref().map(describe));
    }
    for (id, state) in &changes.connectors {
        let earlier = before.connectors.get(id).map(|it| describe_connector(it));
        let later = state.as_ref().map(describe_connector);
        add(Key::Connector(*id), earlier, later);
    }
    changed
}

/// Returns the schemas and the inputs of the objects that a command stores.
fn needed_objects(changes: &Changes, objects: &Objects) -> impl Iterator<Item = Key> {
    let mut needed = Vec::new();
    for relation in changes.views.values().flatten() {
        let inputs = relation.inputs();
        let read = inputs.filter_map(|input| objects.by_target(&input.target));
        needed.extend(read.map(|it| Key::Relation(it.id)));
        needed.push(Key::Schema(relation.schema.clone()));
    }
    for connector in changes.connectors.values().flatten() {
        needed.push(Key::Schema(connector.schema.clone()));
        needed.extend(match &connector.role {
            Role::Source => None,
            Role::SchemaSink { input, .. } => Some(Key::Schema(input.clone())),
            Role::RelationSink { input: id, .. } | Role::QuerySink { view: id, .. } => {
                Some(Key::Relation(*id))
            }
        });
    }
    needed.into_iter()
}

fn describe(relation: &Relation) -> String {
    format!("{} {}", relation.noun(), relation.full_name())
}

fn describe_connector(connector: &ManagedConnector) -> String {
    format!("{} {}", connector.noun(), connector.full_name())
}

impl Engine {
    /// Returns what the previous release would lose or misread, given the cluster's topics.
    pub fn obstacles_to_going_back(&self, topics: &Topics) -> Vec<Obstacle> {
        let mut obstacles = Vec::new();
        let mut skipped = self.skipped.objects.clone();
        for relation in self.objects.relations.values() {
            let mut features = Vec::from_iter(
                relation
                    .requirements()
                    .iter()
                    .map(|it| (it.feature, it.effect)),
            );
            if would_move_keys(relation, topics) {
                let feature = "upserts that keep their partitions in a topic that has grown";
                features.push((feature, Effect::Ignored));
            }

            // Such a feature says why it is skipped.
            if features
                .iter()
                .any(|(_, effect)| *effect == Effect::Unreadable)
            {
                skipped.remove(&Key::Relation(relation.id));
            }
            obstacles.extend(features.into_iter().map(|(feature, effect)| Obstacle {
                object: describe(relation),
                cause: Cause::Feature { feature, effect },
            }));
        }

        for sink in self.objects.sinks().filter(|it| it.wait.is_some()) {
            obstacles.push(Obstacle {
                object: describe_connector(sink),
                cause: Cause::Feature {
                    feature: CASCADE_OPTION,
                    effect: Effect::Ignored,
                },
            });
        }

        let sources = self.objects.database_sources();
        for source in sources.filter(|it| chooses_schemas(&it.settings)) {
            obstacles.push(Obstacle {
                object: describe_connector(source),
                cause: Cause::Feature {
                    feature: SCHEMA_CHOICE,
                    effect: Effect::Unreadable,
                },
            });
        }

        for sink in self.objects.sinks() {
            obstacles.extend(sink.copy_features().map(|feature| Obstacle {
                object: describe_connector(sink),
                cause: Cause::Feature {
                    feature,
                    effect: Effect::Ignored,
                },
            }));
        }

        if self.skipped.is_given_up {
            obstacles.push(Obstacle {
                object: "the commands of a SQL service".to_owned(),
                cause: Cause::Feature {
                    feature: TOO_MANY_CHANGES,
                    effect: Effect::Unreadable,
                },
            });
        }

        obstacles.extend(skipped.into_values().map(Obstacle::from));
        obstacles
    }
}

/// Every new sink of upserts stores its number of partitions. Release 0.4.0 takes that of the topic,
/// which is the same until somebody adds partitions.
fn would_move_keys(relation: &Relation, topics: &Topics) -> bool {
    relation.definitions().any(|view| {
        let stored = view.output().and_then(|it| it.upsert_partitions);
        let present = topics.get(&view.topic).map(|it| it.partitions as usize);
        stored.zip(present).is_some_and(|(kept, all)| kept != all)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dropping_schemas(names: impl Iterator<Item = String>) -> Changes {
        let schemas = BTreeMap::from_iter(names.map(|name| (name, ())));
        let changes = serde_json::json!({ "schemas": schemas, "views": {}, "timeMs": 0 });
        serde_json::from_value(changes).unwrap()
    }

    fn skipped(key: Key, change: Change) -> SkippedObjects {
        let object = String::new();
        SkippedObjects {
            objects: [(key, SkippedObject { object, change })].into(),
            is_given_up: false,
        }
    }

    fn with_schemas(names: impl Iterator<Item = String>) -> Objects {
        let mut objects = Objects::default();
        objects
            .schemas
            .extend(names.map(|name| (name, <_>::default())));
        objects
    }

    #[test]
    fn the_next_command_repeats_a_skipped_drop() {
        let names = || std::iter::once("shop".to_owned());
        let (before, after) = (with_schemas(names()), Objects::default());
        let mut skipped = skipped(Key::Connector(7), Change::Dropped);
        let mut changes = dropping_schemas(names());

        skipped.repeat_drops(&mut changes, &before, &after);

        assert!(changes.connectors[&7].is_none());
        assert!(!skipped.note(&changes, &before, &after));
        assert!(skipped.objects.is_empty());
    }

    #[test]
    fn drops_beside_an_outdated_reader_are_remembered_up_to_a_limit() {
        for (count, remembered) in [(2, 3), (MAX_SKIPPED_OBJECTS, 0)] {
            let names = || (0..count).map(|it| format!("shop_{it}"));
            let (before, after) = (with_schemas(names()), Objects::default());
            let mut skipped = skipped(Key::Connector(7), Change::Altered);

            assert!(skipped.note(&dropping_schemas(names()), &before, &after));

            assert_eq!(skipped.objects.len(), remembered);
            assert_eq!(skipped.is_given_up, remembered == 0);
        }
    }
}
