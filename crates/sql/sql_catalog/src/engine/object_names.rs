//! The names that both dialects share: what they mean, and who has taken them.
use super::{Catalog, Command, Engine};
use crate::catalog::{
    objects::ksql_name,
    relation::{Relation, Target},
};
use postgres_wire::PUBLIC;
use query::definition::{Name, TEMPORARY};
use std::sync::Arc;

/// The entries among the server's settings in a command that have the fields of `Creator`.
pub const CREATOR: &str = "mainstem.name.creator";
/// Such a name is refused now, but commands of 0.5.0 can have one.
const HIDES_TOPIC: &str = "mainstem.name.hides.topic";

#[derive(Clone, Debug)]
pub(super) struct Creator {
    principal: String,
    /// Whether the name is that of another topic, which the creator may not write.
    hides_topic: bool,
}

impl Engine {
    pub fn creator_of(&self, name: &str) -> Option<&str> {
        Some(self.creators.get(name)?.principal.as_str())
    }

    /// Whether a name of PostgreSQL's dialect still means a topic for this user, although somebody
    /// else has declared it.
    pub fn prefers_topic(&self, name: &str, principal: Option<&str>) -> bool {
        let creator = self
            .creators
            .get(name)
            .or_else(|| self.creators.get(&ksql_name(PUBLIC, name)));
        creator.is_some_and(|it| it.hides_topic && Some(it.principal.as_str()) != principal)
    }

    /// Whether ksqlDB's dialect has a stream, table or view of this name.
    pub fn is_declared(&self, name: &str) -> bool {
        self.guest.has_relation(name)
    }

    /// Returns the first schema of a search path that has a relation of this name.
    pub fn schema_with<'a>(&self, name: &'a Name, path: &'a [String]) -> Option<&'a str> {
        if name.schema.is_none() && self.objects.relation(TEMPORARY, &name.name).is_some() {
            return Some(TEMPORARY);
        }

        let path = name.schema.as_ref().map_or(path, std::slice::from_ref);
        path.iter().map(String::as_str).find(|schema| {
            self.objects.relation(schema, &name.name).is_some()
                || self.is_declared(&ksql_name(schema, &name.name))
        })
    }

    pub fn find_relation(&self, name: &Name, path: &[String]) -> Option<&Arc<Relation>> {
        self.objects
            .relation(self.schema_with(name, path)?, &name.name)
            .filter(|it| !it.is_unlisted())
    }

    /// Returns the view that only PostgreSQL's dialect defines, by either spelling of its name.
    pub fn postgres_view(&self, name: &str) -> Option<&Arc<Relation>> {
        let found = self
            .objects
            .by_ksql_name(name)
            .or_else(|| self.objects.relation(PUBLIC, name));
        found.filter(|it| !it.is_in_both_dialects)
    }

    /// Returns the topics of a target that is no view in PostgreSQL's dialect.
    pub fn topics_of(&self, target: &Target) -> Vec<String> {
        match target {
            Target::BareTopic(topic) | Target::Topic(topic) | Target::Records(topic) => {
                vec![topic.clone()]
            }
            Target::Declared(name) => self.guest.topics_behind(name),
            Target::View(_) | Target::System { .. } => Vec::new(),
        }
    }
}

impl Catalog {
    /// Notes that a command of ksqlDB's dialect has created or replaced a name.
    pub fn note_defined_name(&mut self, name: String, command: &Command) {
        self.forget_shared_view(&name);

        if let Some(principal) = command.stored(CREATOR) {
            let hides_topic = command.stored(HIDES_TOPIC).is_some();
            self.creators.insert(
                name,
                Creator {
                    principal,
                    hides_topic,
                },
            );
        }
    }

    /// Notes that a command of ksqlDB's dialect has dropped a name.
    pub fn note_dropped_name(&mut self, name: &str) {
        self.forget_shared_view(name);
        self.creators.remove(name);
    }

    /// The text of a view in both dialects has changed, or is gone.
    fn forget_shared_view(&mut self, name: &str) {
        let target = Target::Declared(name.to_owned());
        if let Some(id) = self.objects.by_target(&target).map(|it| it.id) {
            self.objects.relations.remove(&id);
        }
    }
}
