//! What a command stores about a sink, or about a source that follows a database.
use super::{
    objects::{Objects, Privileges},
    relation::{Relation, RelationId},
    waiting_sinks::InputWait,
};
use connect_api::table_sink::{EVENT_TARGET, RECORDS};
use postgres_wire::{PUBLIC, codes};
use query::{Error, Result, definition::Name, quote_identifier};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use web::{Operation, Right};

/// An object whose work a connector of Kafka Connect does.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ManagedConnector {
    /// A random number.
    pub id: u64,
    /// A source has a schema of its own name.
    pub schema: String,
    pub name: String,
    /// The word after FROM or INTO.
    pub system: String,
    pub privileges: Privileges,
    /// The connector's class and options. A SECRET is a reference that only the worker resolves.
    pub settings: BTreeMap<String, String>,
    pub role: Role,
    /// What its statement has after the system, with a reference in the place of each plain secret.
    #[serde(default)]
    pub clause: String,
    /// Set for the sink of a relation. That of a schema has it only from `on_cascade = 'wait'` of
    /// release 0.5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<InputWait>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Role {
    Source,
    /// It delivers one relation, whose name in the target stays when the relation is renamed.
    RelationSink {
        input: RelationId,
        target: String,
    },
    /// It delivers the tables and materialized views of a schema, also later ones.
    SchemaSink {
        input: String,
        /// The names of those that it leaves out. Release 0.4.0 ignores them.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        except: BTreeSet<String>,
    },
    /// It delivers the events or the result of its own unlisted view.
    QuerySink {
        view: RelationId,
        target: String,
    },
}

/// What a transaction does to a connector.
pub struct ConnectorChange {
    pub before: Option<ManagedConnector>,
    pub after: Option<ManagedConnector>,
}

impl ConnectorChange {
    /// Returns the connector if it is new, or has other settings.
    pub fn configured(&self) -> Option<&ManagedConnector> {
        let earlier = self.before.as_ref().map(|it| &it.settings);
        self.after
            .as_ref()
            .filter(|it| Some(&it.settings) != earlier)
    }

    pub fn created(&self) -> Option<&ManagedConnector> {
        self.after.as_ref().filter(|_| self.before.is_none())
    }
}

impl ManagedConnector {
    pub fn is_source(&self) -> bool {
        self.role == Role::Source
    }

    /// Whether it is a plain connector that reads a topic, and so knows no tables.
    pub fn delivers_events(&self) -> bool {
        self.settings.contains_key(EVENT_TARGET)
    }

    pub fn delivers_tables(&self) -> bool {
        !self.is_source() && !self.delivers_events()
    }

    /// Whether it posts each row of a table once, when that enters. Its position belongs to its id.
    pub fn sends_alerts(&self) -> bool {
        self.delivers_tables() && self.settings.get(RECORDS).is_some_and(|it| it == "alerts")
    }

    pub fn own_view(&self) -> Option<RelationId> {
        match self.role {
            Role::QuerySink { view, .. } => Some(view),
            Role::Source | Role::RelationSink { .. } | Role::SchemaSink { .. } => None,
        }
    }

    /// Returns the name that its only relation has in the target.
    pub fn target(&self) -> Option<&str> {
        match &self.role {
            Role::RelationSink { target, .. } | Role::QuerySink { target, .. } => Some(target),
            Role::Source | Role::SchemaSink { .. } => None,
        }
    }

    pub fn noun(&self) -> &'static str {
        if self.is_source() { "source" } else { "sink" }
    }

    pub fn id_text(&self) -> String {
        format!("{:016x}", self.id)
    }

    /// Returns its name as a statement has it.
    pub fn full_name(&self) -> String {
        let name = quote_identifier(&self.name);
        if self.is_source() || self.schema == PUBLIC {
            name
        } else {
            format!("{}.{name}", quote_identifier(&self.schema))
        }
    }

    /// It begins as the topics of its schema do, so that a team's prefix covers it.
    pub fn connector_name(&self) -> String {
        if self.is_source() || self.schema == PUBLIC {
            format!("{}-{}", self.name, self.noun())
        } else if let Some(prefix) = &self.privileges.prefix {
            format!("{prefix}{}-sink", self.name)
        } else {
            format!("{}-{}-sink", self.schema, self.name)
        }
    }

    pub fn right(&self, operation: Operation) -> Right {
        operation.on_group(format!("connect-{}", self.connector_name()))
    }
}

impl Objects {
    pub fn database_sources(&self) -> impl Iterator<Item = &Arc<ManagedConnector>> {
        self.connectors.values().filter(|it| it.is_source())
    }

    pub fn database_source(&self, schema: &str) -> Option<&Arc<ManagedConnector>> {
        self.database_sources().find(|it| it.schema == schema)
    }

    pub fn sinks(&self) -> impl Iterator<Item = &Arc<ManagedConnector>> {
        self.connectors.values().filter(|it| !it.is_source())
    }

    pub fn find_sink(&self, name: &Name, path: &[String]) -> Option<&Arc<ManagedConnector>> {
        let path = name.schema.as_ref().map_or(path, std::slice::from_ref);
        path.iter().find_map(|schema| {
            self.sinks()
                .find(|it| it.schema == *schema && it.name == name.name)
        })
    }

    /// Returns the relations of a sink by their names in the target.
    pub fn delivered_by<'a>(&'a self, role: &'a Role) -> BTreeMap<&'a str, &'a Relation> {
        if let Role::QuerySink { view, target } = role {
            let own = self.relations.get(view);
            return BTreeMap::from_iter(own.map(|it| (target.as_str(), &**it)));
        }

        let views = self.relations.values().filter(|it| it.is_deliverable());
        let named = views.filter_map(|view| match role {
            Role::RelationSink { input, target } if *input == view.id => {
                Some((target.as_str(), &**view))
            }
            Role::SchemaSink { input, except }
                if *input == view.schema
                    && !except.contains(&view.name)
                    && !view.is_dropped_at_source() =>
            {
                Some((view.name.as_str(), &**view))
            }
            _ => None,
        });
        named.collect()
    }

    /// Whether the schema or the input of a connector is gone.
    pub fn is_orphan(&self, connector: &ManagedConnector) -> bool {
        let has_input = match &connector.role {
            Role::Source => true,
            Role::RelationSink { input, .. } | Role::QuerySink { view: input, .. } => {
                self.relations.contains_key(input)
            }
            Role::SchemaSink { input, .. } => self.has_schema(input),
        };
        let waits = connector.wait.as_ref().is_some_and(|wait| {
            wait.awaited.is_some() || matches!(connector.role, Role::SchemaSink { .. })
        });
        !(has_input || waits) || !self.has_schema(&connector.schema)
    }

    pub(crate) fn check_connectors(&self) -> Result<()> {
        let mut names = BTreeSet::new();
        for connector in self.connectors.values() {
            if !names.insert(connector.connector_name()) {
                let message = format!(
                    "another {} has the connector {}",
                    connector.noun(),
                    connector.connector_name()
                );
                return Err(
                    Error::new(codes::DUPLICATE_TABLE, message).with_hint("Choose another name.")
                );
            }
            if self.is_orphan(connector) {
                let message = format!(
                    "the {} {} depends on what is dropped",
                    connector.noun(),
                    connector.full_name()
                );
                return Err(Error::new(codes::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .with_hint("Drop it first, or add CASCADE."));
            }
        }
        Ok(())
    }
}
