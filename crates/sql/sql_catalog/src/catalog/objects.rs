//! All objects of PostgreSQL's dialect, with their owners and grants.
use super::{
    connectors::ManagedConnector,
    functions::StoredFunction,
    relation::{Relation, RelationId, Target},
};
use postgres_wire::PUBLIC;
use query::definition::TEMPORARY;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The principal of the role `PUBLIC`.
pub const EVERYBODY: &str = "User:*";

#[derive(Clone, Debug, Default)]
pub struct Objects {
    pub schemas: BTreeMap<String, Arc<Privileges>>,
    /// Has `public` once its grants were changed.
    pub built_in_schemas: BTreeMap<String, Arc<Privileges>>,
    pub relations: BTreeMap<RelationId, Arc<Relation>>,
    /// The sinks and the database sources, by their ids.
    pub connectors: BTreeMap<u64, Arc<ManagedConnector>>,
    /// By their names.
    pub deployments: BTreeMap<String, Arc<super::deployments::Deployment>>,
    /// By their signatures.
    pub functions: BTreeMap<String, Arc<StoredFunction>>,
    /// The last view of each topic that has none now, and when it was dropped, in milliseconds.
    pub dropped: BTreeMap<String, (Arc<Relation>, i64)>,
    /// The same for the latest dropped tables, by the ids of their topics.
    pub dropped_tables: BTreeMap<String, (Arc<Relation>, i64)>,
    /// The latest dropped sinks of events, by the ids of their unlisted views.
    pub dropped_sinks: BTreeMap<RelationId, Arc<super::dropped_sinks::DroppedSink>>,
    /// What `CASCADE` has dropped, and what does not exist again.
    pub cascaded: BTreeMap<String, Arc<super::cascades::CascadedObject>>,
    /// The latest dropped relations that had a topic, the oldest first.
    pub former_relations: std::collections::VecDeque<Arc<super::former_relations::FormerRelation>>,
}

/// Who owns an object, and who else may read the view, or create objects in the schema.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Privileges {
    /// The text of a [`web::Owner`]. There is none if no ACLs limited the creator.
    pub owner: Option<String>,
    /// Principals.
    pub grantees: BTreeSet<String>,
    /// The grantees whose grants end with their accounts, each as the text of a [`web::Owner`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub accounts: BTreeMap<String, String>,
    /// When the grantees got their protected grants. Their sinks learn no earlier change.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub granted_at_ms: BTreeMap<String, i64>,
    /// What the names of a schema's topics, or of a sink's connector, begin with, unless that is
    /// the schema's name and a hyphen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// The grants that the new relations of a schema get.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub defaults: Option<Box<Self>>,
}

impl Privileges {
    /// Returns whether the principal had a grant.
    pub fn revoke(&mut self, principal: &str) -> bool {
        self.accounts.remove(principal);
        self.granted_at_ms.remove(principal);
        self.grantees.remove(principal)
    }

    /// Gives a new relation the default grants of its schema. A grant lends the rights of the
    /// relation's owner, so that must be the schema's. Returns `false` if it withholds any.
    pub fn inherit(&mut self, schema: &Self) -> bool {
        let Some(defaults) = &schema.defaults else {
            return true;
        };
        let principal = |object: &Self| object.owner().map(|it| it.principal().to_owned());
        if principal(self) != principal(schema) {
            return defaults.grantees.is_empty();
        }

        self.grantees.extend(defaults.grantees.clone());
        self.accounts.extend(defaults.accounts.clone());
        true
    }

    pub fn owner(&self) -> Option<web::Owner> {
        web::Owner::parse(self.owner.as_deref()?)
    }
}

/// Returns the name of a relation in ksqlDB's dialect, which has no schemas and folds to upper case.
pub fn ksql_name(schema: &str, name: &str) -> String {
    let fold = |name: &str| {
        if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
            name.to_owned()
        } else {
            name.to_ascii_uppercase()
        }
    };
    if schema == PUBLIC {
        fold(name)
    } else {
        format!("{}.{}", fold(schema), fold(name))
    }
}

impl Objects {
    /// Returns all that can be granted, each as a statement names it after ON.
    pub fn privileges(&self) -> impl Iterator<Item = (String, &Privileges)> {
        let schemas = self.schemas.iter().chain(&self.built_in_schemas);
        let views = self
            .relations
            .values()
            .map(|it| (it.full_name().to_string(), &it.privileges));
        schemas
            .map(|(name, it)| (format!("SCHEMA {}", query::quote_identifier(name)), &**it))
            .chain(views)
            .chain(self.default_privileges())
    }

    fn default_privileges(&self) -> impl Iterator<Item = (String, &Privileges)> {
        self.schemas.iter().filter_map(|(name, schema)| {
            let object = format!("FUTURE TABLES IN SCHEMA {}", query::quote_identifier(name));
            Some((object, schema.defaults.as_deref()?))
        })
    }

    /// At first, everybody may create objects in `public`.
    pub fn public_schema(&self) -> Privileges {
        match self.built_in_schemas.get(PUBLIC) {
            Some(changed) => Privileges::clone(changed),
            None => Privileges {
                grantees: [EVERYBODY.to_owned()].into(),
                ..Privileges::default()
            },
        }
    }

    /// Returns what the default names of a schema's topics begin with.
    pub fn prefix_of(&self, schema: &str) -> String {
        match self.schemas.get(schema).and_then(|it| it.prefix.clone()) {
            Some(prefix) => prefix,
            None if schema == PUBLIC => String::new(),
            None => format!("{schema}-"),
        }
    }

    pub fn has_schema(&self, name: &str) -> bool {
        name == PUBLIC || name == TEMPORARY || self.schemas.contains_key(name)
    }

    /// Returns the schema of a name in ksqlDB's dialect, unless that is `public`.
    pub fn schema_of(&self, name: &str) -> Option<&str> {
        let (prefix, _) = name.split_once('.')?;
        self.schemas
            .keys()
            .map(String::as_str)
            .find(|schema| ksql_name(PUBLIC, schema) == prefix)
    }

    pub fn relation(&self, schema: &str, name: &str) -> Option<&Arc<Relation>> {
        self.relations
            .values()
            .find(|it| it.name == name && it.schema == schema)
    }

    pub fn by_ksql_name(&self, name: &str) -> Option<&Arc<Relation>> {
        self.relations.values().find(|it| it.ksql_name() == name)
    }

    pub fn by_target(&self, target: &Target) -> Option<&Arc<Relation>> {
        match target {
            Target::View(id) => self.relations.get(id),
            Target::Declared(_) => self.relations.values().find(|it| it.target() == *target),
            Target::BareTopic(_)
            | Target::Topic(_)
            | Target::Records(_)
            | Target::System { .. } => None,
        }
    }

    pub fn by_topic(&self, topic: &str) -> Option<&Arc<Relation>> {
        self.relations.values().find(|it| it.topic() == Some(topic))
    }

    /// Returns the views that read a target, directly or through the views for which `passes` holds.
    pub fn dependents(&self, target: Target, passes: fn(&Relation) -> bool) -> Vec<Arc<Relation>> {
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        let mut targets = vec![target];

        while let Some(target) = targets.pop() {
            for view in self.relations.values() {
                if view.inputs().any(|input| input.target == target) && seen.insert(view.id) {
                    targets.extend(passes(view).then(|| view.target()));
                    found.push(Arc::clone(view));
                }
            }
        }
        found
    }

    /// Returns the views that count as persistent queries.
    pub fn running_views(&self) -> impl Iterator<Item = &Arc<Relation>> {
        self.relations
            .values()
            .filter(|it| !it.is_frozen_table() && it.definition().is_some())
    }

    pub fn temporary_views(&self) -> Vec<Arc<Relation>> {
        self.relations
            .values()
            .filter(|it| it.is_temporary())
            .cloned()
            .collect()
    }

    pub fn put(&mut self, view: Relation) {
        self.relations.insert(view.id, Arc::new(view));
    }

    /// Takes a view out of ksqlDB's dialect, and lets its readers refer to its id.
    pub fn leave_ksql(&mut self, view: &mut Relation) {
        let earlier = view.target();
        view.is_in_both_dialects = false;

        for reader in self.dependents(earlier.clone(), |_| false) {
            let mut reader = Relation::clone(&reader);
            for input in reader.inputs_mut() {
                if input.target == earlier {
                    input.target = view.target();
                }
            }
            self.put(reader);
        }
    }
}
