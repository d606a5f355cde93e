//! The schemas, and the relations that a query in PostgreSQL's dialect defines.
//!
//! A view refers to what it reads by a [`Target`], and never by a name that somebody else could
//! take. Commands store these types as JSON.
use super::{
    connectors::ManagedConnector, definition::Definition, functions::StoredFunction,
    indexes::Index, source::DeclaredSource,
};
use postgres_wire::{PUBLIC, table_oid};
use query::{
    Column, Table, Type,
    definition::{Kind, Name, TEMPORARY},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The principal of the role `PUBLIC`.
pub(crate) const EVERYBODY: &str = "User:*";

/// A random number, which a view keeps when it is renamed or replaced.
pub(crate) type ViewId = u64;

#[derive(Clone, Debug, Default)]
pub(crate) struct Objects {
    pub schemas: BTreeMap<String, Arc<Privileges>>,
    /// Has `public` once its grants were changed.
    pub built_in_schemas: BTreeMap<String, Arc<Privileges>>,
    pub views: BTreeMap<ViewId, Arc<View>>,
    /// The sinks and the database sources, by their ids.
    pub connectors: BTreeMap<u64, Arc<ManagedConnector>>,
    /// By their names.
    pub deployments: BTreeMap<String, Arc<super::deployments::Deployment>>,
    /// By their signatures.
    pub functions: BTreeMap<String, Arc<StoredFunction>>,
    /// The last view of each topic that has none now, and when it was dropped, in milliseconds.
    pub dropped: BTreeMap<String, (Arc<View>, i64)>,
}

/// Who owns an object, and who else may read the view, or create objects in the schema.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Privileges {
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
    pub(crate) fn revoke(&mut self, principal: &str) -> bool {
        self.accounts.remove(principal);
        self.granted_at_ms.remove(principal);
        self.grantees.remove(principal)
    }

    /// Gives a new relation the default grants of its schema. A grant lends the rights of the
    /// relation's owner, so that must be the schema's. Returns `false` if it withholds any.
    pub(crate) fn inherit(&mut self, schema: &Self) -> bool {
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

    pub(crate) fn owner(&self) -> Option<web::Owner> {
        web::Owner::parse(self.owner.as_deref()?)
    }
}

/// A plain view, a materialized view, the table of `CREATE TABLE ... AS`, a stored table, or a
/// source.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct View {
    pub id: ViewId,
    pub schema: String,
    pub name: String,
    #[serde(with = "StoredKind")]
    pub kind: Kind,
    pub privileges: Privileges,
    pub query: ViewQuery,
    /// Whether ksqlDB's dialect has a view with the same name and text, for its own statements.
    pub is_in_both_dialects: bool,
    /// What runs. It is made at COMMIT, and until then the view is read like a plain one.
    pub definition: Option<Definition>,
    /// What takes the place of the query and the definition, once it has caught up.
    pub replacement: Option<Replacement>,
    /// Set for a table that statements write. Its query has only the columns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored: Option<super::stored_table::StoredTable>,
    /// Set for a source. Its query has only the columns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<DeclaredSource>,
    pub notes: Notes,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Kind", rename_all = "camelCase")]
enum StoredKind {
    Schema,
    View,
    MaterializedView,
    Table,
    Source,
    Sink,
    Index,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Replacement {
    pub query: ViewQuery,
    pub definition: Definition,
}

/// A query whose names are resolved.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ViewQuery {
    pub text: String,
    /// The time zone of the session that has written it.
    pub zone: String,
    pub columns: Vec<ViewColumn>,
    pub inputs: Vec<Input>,
    /// The names and values after WITH.
    pub options: Vec<(String, String)>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ViewColumn {
    pub name: String,
    pub type_oid: u32,
    pub modifier: i32,
}

impl ViewColumn {
    pub(crate) fn column(&self) -> Column {
        let kind = Type::from_oid(self.type_oid).unwrap_or(Type::Text);
        Column {
            modifier: self.modifier,
            ..Column::new(&self.name, kind)
        }
    }
}

/// A name in a query, what it meant, and the visible columns that this had.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Input {
    pub schema: Option<String>,
    pub name: String,
    pub target: Target,
    pub columns: Vec<String>,
    /// The present names of those that the database of a source has renamed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed: BTreeMap<String, String>,
}

/// What a view reads.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Target {
    View(ViewId),
    /// A stream, table or view of ksqlDB's dialect. It cannot be renamed, or dropped while it is read.
    Declared(String),
    /// A topic by its bare name.
    Topic(String),
    /// A table of the schema `topics`.
    Records(String),
    System {
        schema: String,
        name: String,
    },
}

/// What changes none of its rows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Notes {
    pub comment: String,
    pub column_comments: BTreeMap<String, String>,
    pub indexes: BTreeMap<String, Index>,
}

impl View {
    pub(crate) fn is_plain(&self) -> bool {
        self.kind == Kind::View
    }

    /// Whether only its session has it. No command stores such a view.
    pub(crate) fn is_temporary(&self) -> bool {
        self.schema == TEMPORARY
    }

    pub(crate) fn full_name(&self) -> Name {
        Name {
            schema: Some(self.schema.clone()),
            name: self.name.clone(),
        }
    }

    pub(crate) fn ksql_name(&self) -> String {
        ksql_name(&self.schema, &self.name)
    }

    pub(crate) fn oid(&self) -> u32 {
        table_oid(&self.id.to_string(), 0)
    }

    pub(crate) fn topic(&self) -> Option<&str> {
        match self.table_topics() {
            Some(topics) => Some(&topics.rows.name),
            None => Some(&self.definition.as_ref()?.topic),
        }
    }

    pub(crate) fn table(&self) -> Table {
        if let Some(DeclaredSource { rows, .. }) = &self.source {
            return Table {
                oid: self.oid(),
                schema: self.schema.clone(),
                name: self.name.clone(),
                columns: rows.columns(),
                key: rows.description.key_positions(),
            };
        }

        let key = self.definition.as_ref().and_then(|it| it.plan.key());
        Table {
            oid: self.oid(),
            schema: self.schema.clone(),
            name: self.name.clone(),
            columns: match &self.stored {
                Some(stored) => stored.columns(),
                None => self.query.columns.iter().map(ViewColumn::column).collect(),
            },
            key: match &self.stored {
                Some(stored) => stored.versions.current().key_positions(),
                None => key.unwrap_or_default().to_vec(),
            },
        }
    }

    /// Returns how other views refer to this one.
    pub(crate) fn target(&self) -> Target {
        if self.is_in_both_dialects {
            Target::Declared(self.ksql_name())
        } else {
            Target::View(self.id)
        }
    }

    /// Returns all that it depends on, also for its replacement.
    pub(crate) fn inputs(&self) -> impl Iterator<Item = &Input> {
        let next = self.replacement.iter().flat_map(|it| &it.query.inputs);
        self.query.inputs.iter().chain(next)
    }
}

/// Returns the name of a relation in ksqlDB's dialect, which has no schemas and folds to upper case.
pub(crate) fn ksql_name(schema: &str, name: &str) -> String {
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
    pub(crate) fn privileges(&self) -> impl Iterator<Item = (String, &Privileges)> {
        let schemas = self.schemas.iter().chain(&self.built_in_schemas);
        let views = self
            .views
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
    pub(crate) fn public_schema(&self) -> Privileges {
        match self.built_in_schemas.get(PUBLIC) {
            Some(changed) => Privileges::clone(changed),
            None => Privileges {
                grantees: [EVERYBODY.to_owned()].into(),
                ..Privileges::default()
            },
        }
    }

    /// Returns what the default names of a schema's topics begin with.
    pub(crate) fn prefix_of(&self, schema: &str) -> String {
        match self.schemas.get(schema).and_then(|it| it.prefix.clone()) {
            Some(prefix) => prefix,
            None if schema == PUBLIC => String::new(),
            None => format!("{schema}-"),
        }
    }

    pub(crate) fn has_schema(&self, name: &str) -> bool {
        name == PUBLIC || name == TEMPORARY || self.schemas.contains_key(name)
    }

    /// Returns the schema of a name in ksqlDB's dialect, unless that is `public`.
    pub(crate) fn schema_of(&self, name: &str) -> Option<&str> {
        let (prefix, _) = name.split_once('.')?;
        self.schemas
            .keys()
            .map(String::as_str)
            .find(|schema| ksql_name(PUBLIC, schema) == prefix)
    }

    pub(crate) fn view(&self, schema: &str, name: &str) -> Option<&Arc<View>> {
        self.views
            .values()
            .find(|it| it.name == name && it.schema == schema)
    }

    pub(crate) fn by_ksql_name(&self, name: &str) -> Option<&Arc<View>> {
        self.views.values().find(|it| it.ksql_name() == name)
    }

    pub(crate) fn by_target(&self, target: &Target) -> Option<&Arc<View>> {
        match target {
            Target::View(id) => self.views.get(id),
            Target::Declared(_) => self.views.values().find(|it| it.target() == *target),
            Target::Topic(_) | Target::Records(_) | Target::System { .. } => None,
        }
    }

    pub(crate) fn by_topic(&self, topic: &str) -> Option<&Arc<View>> {
        self.views.values().find(|it| it.topic() == Some(topic))
    }

    /// Returns the views that read a target, directly or through the views for which `passes` holds.
    pub(crate) fn dependents(&self, target: Target, passes: fn(&View) -> bool) -> Vec<Arc<View>> {
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        let mut targets = vec![target];

        while let Some(target) = targets.pop() {
            for view in self.views.values() {
                if view.inputs().any(|input| input.target == target) && seen.insert(view.id) {
                    targets.extend(passes(view).then(|| view.target()));
                    found.push(Arc::clone(view));
                }
            }
        }
        found
    }

    /// Returns the views that count as persistent queries.
    pub(crate) fn running_views(&self) -> impl Iterator<Item = &Arc<View>> {
        self.views
            .values()
            .filter(|it| it.kind == Kind::MaterializedView && it.definition.is_some())
    }

    pub(crate) fn temporary_views(&self) -> Vec<Arc<View>> {
        self.views
            .values()
            .filter(|it| it.is_temporary())
            .cloned()
            .collect()
    }

    pub(crate) fn put(&mut self, view: View) {
        self.views.insert(view.id, Arc::new(view));
    }

    /// Takes a view out of ksqlDB's dialect, and lets its readers refer to its id.
    pub(crate) fn leave_ksql(&mut self, view: &mut View) {
        let earlier = view.target();
        view.is_in_both_dialects = false;

        for reader in self.dependents(earlier.clone(), |_| false) {
            let mut reader = View::clone(&reader);
            let next = reader
                .replacement
                .iter_mut()
                .flat_map(|it| &mut it.query.inputs);
            for input in reader.query.inputs.iter_mut().chain(next) {
                if input.target == earlier {
                    input.target = view.target();
                }
            }
            self.put(reader);
        }
    }
}
