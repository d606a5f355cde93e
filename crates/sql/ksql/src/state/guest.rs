//! Tells the catalog what it may know of this dialect.
use super::{FailedCommand, KsqlState, QueryState, differences, flows::sink_topic};
use ksql_plan::{
    catalogue::Source,
    text::{Error, SourceKind},
};
use query::guest::GuestFunctions;
use sql_catalog::{
    catalog::{objects::Objects, relation::Relation},
    engine::{
        Catalog, DEAD_LETTER_TOPIC, Status, find_setting,
        guest::{Guest, GuestNames, GuestQueries, GuestQuery, GuestSource},
    },
};
use sql_values::shared::rejection::Rejection;
use std::sync::Arc;

impl Guest for KsqlState {
    fn boxed_clone(&self) -> Box<dyn Guest> {
        Box::new(self.clone())
    }

    fn without_commands(&self) -> Box<dyn Guest> {
        let mut state = Self {
            can_rebuild: self.can_rebuild,
            registry: self.registry.clone(),
            next_seed: Arc::clone(&self.next_seed),
            ..Self::default()
        };
        state.functions.library = self.library().cloned();
        Box::new(state)
    }

    fn count_command(&mut self) {
        self.next_number += 1;
        self.actions.clear();
    }

    fn apply(&mut self, catalog: &mut Catalog, offset: i64, value: &[u8]) -> Status {
        self.apply_value(catalog, offset, value)
    }

    fn note_failure(&mut self, offset: i64, statement: &str, reason: &str) {
        let failed = FailedCommand {
            statement: statement.to_owned(),
            reason: reason.to_owned(),
        };
        self.broken.insert(format!("COMMAND_{offset}"), failed);
    }

    fn follow_relations(
        &mut self,
        objects: &Objects,
        old: &[Arc<Relation>],
        new: &[&Relation],
    ) -> Result<(), Rejection> {
        self.publish(objects, old, new)
            .map_err(|Error { message, hint, .. }| Rejection { message, hint })
    }
}

impl GuestNames for KsqlState {
    fn sources(&self) -> Vec<GuestSource<'_>> {
        self.catalogue.sources().map(|it| outline(it)).collect()
    }

    fn source(&self, name: &str) -> Option<GuestSource<'_>> {
        Some(outline(self.catalogue.source(name)?))
    }

    fn has_relation(&self, name: &str) -> bool {
        self.is_declared(name)
    }

    fn names(&self) -> Vec<String> {
        let sources = self.catalogue.sources().map(|it| it.name.clone());
        let views = self.catalogue.views().map(|(name, _)| name.to_owned());
        let functions = self.functions().iter().map(|it| it.name.to_uppercase());
        sources.chain(views).chain(functions).collect()
    }

    fn topics_behind(&self, name: &str) -> Vec<String> {
        let names = match self.catalogue.view(name) {
            Some(query) => self.sources_behind(query),
            None => vec![name.to_owned()],
        };
        let sources = names.iter().filter_map(|name| self.catalogue.source(name));
        sources.map(|source| source.topic.clone()).collect()
    }

    fn scalar_functions(&self) -> &dyn GuestFunctions {
        self.functions()
    }

    fn has_function(&self, name: &str) -> bool {
        self.functions().get(&name.to_ascii_uppercase()).is_some()
    }

    fn function_definitions(&self, name: &str) -> Vec<String> {
        let function = self.functions().get(&name.to_ascii_uppercase());
        function
            .iter()
            .flat_map(|it| it.definitions())
            .map(ToString::to_string)
            .collect()
    }

    fn function_warning(&self, name: &str) -> Option<String> {
        differences::warning(self.functions(), name)
    }
}

impl GuestQueries for KsqlState {
    fn persistent_queries(&self) -> Vec<GuestQuery<'_>> {
        self.queries()
            .map(|(id, query)| GuestQuery {
                id,
                sink: sink_topic(&query.plan.physical_plan),
                is_running: query.state == QueryState::Running,
            })
            .collect()
    }

    fn future_queries(&self) -> Vec<GuestQuery<'_>> {
        self.rebuilds()
            .map(|rebuild| GuestQuery {
                id: &rebuild.new.query_id,
                sink: sink_topic(&rebuild.new.physical_plan),
                is_running: false,
            })
            .collect()
    }

    fn topics_read_by(&self, query_id: &str) -> Vec<&str> {
        let plan = self.plans().find(|plan| plan.query_id == query_id);
        plan.map(|plan| plan.physical_plan.topics())
            .unwrap_or_default()
    }

    fn dead_letter_topic(&self, catalog: &Catalog, query_id: &str) -> Option<String> {
        let settings = self.settings_of(catalog, query_id);
        find_setting(&settings, DEAD_LETTER_TOPIC).map(str::to_owned)
    }

    fn owner_principal(&self, query_id: &str) -> Option<String> {
        self.owner_of(query_id)
    }
}

fn outline(source: &Source) -> GuestSource<'_> {
    GuestSource {
        name: &source.name,
        topic: &source.topic,
        is_derived: source.derived,
        has_change_events: source.kind == SourceKind::Table
            && source.formats.value_format.is_debezium(),
    }
}
