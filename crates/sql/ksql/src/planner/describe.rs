//! Computes the results of SHOW, DESCRIBE and EXPLAIN.
use super::{KsqlPlanner, table_listing::listed_table};
use crate::state::{
    ExternalRequest, KsqlEngine, Outcome, PersistentQuery, PropertyValue, QueryDescription,
    QueryState, QueryStatus, QuerySummary, Response, SourceDescription, StatementError,
    describe_function, list_functions,
};
use base::CollectOrdered;
use ksql_plan::{
    catalogue::{Schema, Source},
    functions::Functions,
    plan::{Reads, Step},
    text::{
        Description, Error, Listing, ParsedStatement, Position, SourceKind, Statement, nearest,
        quoted_if_needed,
    },
};
use ksql_topology::topology::{Host, topology, transient};
use schema::registry::Memory;
use sql_catalog::engine::{
    Session, Topics,
    settings::{SETTINGS, is_public},
    to_json_map,
};
use std::{collections::BTreeSet, sync::Arc};

type Result<T> = std::result::Result<T, StatementError>;

impl KsqlPlanner<'_> {
    pub(super) fn list(&self, listing: Listing, session: &Session, topics: &Topics) -> Outcome {
        let sources = |kind: SourceKind, extended: bool| {
            if extended {
                return self.describe_sources(kind, topics);
            }
            Response::Sources(kind, self.listed_sources(kind))
        };
        Outcome::Response(match listing {
            Listing::Streams { extended } => sources(SourceKind::Stream, extended),
            Listing::Tables { extended } => sources(SourceKind::Table, extended),
            Listing::Queries { extended: true } => Response::QueryDescriptions(
                self.engine
                    .ksql()
                    .queries()
                    .map(|(_, it)| self.describe_query(it))
                    .collect(),
            ),
            Listing::Queries { extended: false } => Response::Queries(self.list_queries()),
            Listing::Topics { all, extended } => {
                let mut topics = topics.clone();
                // The topics of the server and of its queries are internal.
                topics.retain(|name, _| all || !name.starts_with('_'));
                Response::Topics { topics, extended }
            }
            Listing::Properties => Response::Properties(self.list_properties(session)),
            Listing::Functions => list_functions(self.engine),
            Listing::Types => Response::Types(
                self.engine
                    .ksql()
                    .catalogue()
                    .types()
                    .map(|(name, kind)| (name.to_owned(), kind.clone()))
                    .collect_map(),
            ),
            Listing::Variables => Response::Variables(session.variables.clone()),
            Listing::Connectors { .. } | Listing::ConnectorPlugins => {
                return Outcome::External(ExternalRequest::Connect(Box::new(Statement::List(
                    listing,
                ))));
            }
        })
    }

    pub(super) fn describe(&self, description: &Description, topics: &Topics) -> Result<Outcome> {
        Ok(Outcome::Response(match description {
            Description::Source { name, .. }
                if let Some(query) = self.engine.ksql().catalogue().view(name) =>
            {
                let settings = self.engine.settings_for(&Session::default());
                let plan = self.engine.ksql().planner(&settings).view(query)?;
                let text = format!("CREATE VIEW {} AS {query};", quoted_if_needed(name));
                Response::QueryDescription(Box::new(explanation(
                    text,
                    plan.schema,
                    plan.sources,
                    &plan.physical_plan,
                )))
            }
            Description::Source { name, extended } => {
                let Some(source) = self.engine.ksql().catalogue().source(name) else {
                    let message = format!("Could not find STREAM/TABLE '{name}' in the Metastore");
                    return Err(StatementError::NotFound(
                        Error::new(message).hint(self.engine.ksql().catalogue().near(name)),
                    ));
                };
                Response::SourceDescription(self.describe_source(source, *extended, topics))
            }
            Description::Streams { .. } => self.describe_sources(SourceKind::Stream, topics),
            Description::Tables { .. } => self.describe_sources(SourceKind::Table, topics),
            Description::Function(name) => {
                describe_function(self.engine, name).map_err(StatementError::NotFound)?
            }
            Description::Connector(_) => {
                let statement = Box::new(Statement::Describe(description.clone()));
                return Ok(Outcome::External(ExternalRequest::Connect(statement)));
            }
        }))
    }

    pub(super) fn explain_query(&self, id: &str) -> Result<Response> {
        let Some(query) = self.engine.ksql().query(self.engine.ksql().present_id(id)) else {
            let near = nearest(id, self.engine.ksql().queries().map(|(id, _)| id));
            let message = format!(
                "Query with id:{id} does not exist, use SHOW QUERIES to view the full set of queries."
            );
            return Err(StatementError::NotFound(Error::new(message).suggest(near)));
        };
        Ok(Response::QueryDescription(Box::new(
            self.describe_query(query),
        )))
    }

    /// Explains a statement without running it.
    pub(super) fn explain(
        &self,
        statement: &Statement,
        text: &str,
        session: &Session,
    ) -> Result<Response> {
        let settings = self.engine.settings_for(session);
        let planner = self.engine.ksql().planner(&settings);
        let functions = Functions::built_in();
        let (schema, sources, sink, step, topology) = match statement {
            Statement::Query(query) => {
                let plan = planner.transient(query, Reads::Changes)?;
                let topology = transient(&plan, functions, inert_host(), |_| {})?;
                (
                    plan.schema,
                    plan.sources,
                    None,
                    plan.physical_plan,
                    topology,
                )
            }
            other => {
                let parsed = ParsedStatement {
                    statement: other.clone(),
                    text: text.to_owned(),
                    at: Position::default(),
                };
                let Some(query) = planner.plan(&parsed, 0)?.and_then(|plan| plan.query_plan) else {
                    return Err(
                        Error::new("The provided statement does not run a ksql query").into(),
                    );
                };

                let topology = topology(&query.physical_plan, functions, inert_host())?;
                (
                    Schema::default(),
                    query.sources,
                    Some(query.sink),
                    query.physical_plan,
                    topology,
                )
            }
        };
        Ok(Response::QueryDescription(Box::new(QueryDescription {
            sink,
            topology: topology.describe(),
            properties: to_json_map(&session.properties),
            ..explanation(text.to_owned(), schema, sources, &step)
        })))
    }

    fn list_queries(&self) -> Vec<QuerySummary> {
        let failed = self
            .engine
            .ksql()
            .broken()
            .map(|(id, command)| QuerySummary {
                id: id.to_owned(),
                statement: command.statement.clone(),
                owner: None,
                sink: None,
                sink_topic: None,
                state: QueryState::Error,
                status: QueryStatus::default(),
                error: Some(command.reason.clone()),
            });
        self.engine
            .ksql()
            .queries()
            .map(|(_, query)| self.summarize(query))
            .chain(failed)
            .collect()
    }

    fn summarize(&self, query: &PersistentQuery) -> QuerySummary {
        QuerySummary {
            id: query.plan.query_id.clone(),
            statement: query.statement.clone(),
            owner: self.engine.ksql().owner_of(&query.plan.query_id),
            sink: Some(query.plan.sink.clone()),
            sink_topic: self
                .engine
                .ksql()
                .catalogue()
                .source(&query.plan.sink)
                .map(|source| source.topic.clone()),
            state: query.state,
            status: self.engine.ksql().known_status(&query.plan.query_id),
            error: query.error.clone(),
        }
    }

    fn describe_query(&self, query: &PersistentQuery) -> QueryDescription {
        let sink = self.engine.ksql().catalogue().source(&query.plan.sink);
        let topology = topology(
            &query.plan.physical_plan,
            Functions::built_in(),
            inert_host(),
        );
        QueryDescription {
            id: query.plan.query_id.clone(),
            statement: query.statement.clone(),
            owner: self.engine.ksql().owner_of(&query.plan.query_id),
            window: sink.and_then(|sink| sink.window),
            schema: sink.map(|sink| sink.schema.clone()),
            sources: query.plan.sources.clone(),
            sink: Some(query.plan.sink.clone()),
            topology: topology
                .map_or_else(|error| error.to_string(), |topology| topology.describe()),
            execution_plan: execution_plan(&query.plan.physical_plan),
            properties: query.properties.clone(),
            state: Some(query.state),
            status: self.engine.ksql().known_status(&query.plan.query_id),
            notices: Vec::new(),
            error: query.error.clone(),
        }
    }

    /// Returns the streams, or else the tables of both dialects.
    fn listed_sources(&self, kind: SourceKind) -> Vec<Arc<Source>> {
        let stored = self
            .engine
            .objects()
            .relations
            .values()
            .filter_map(|it| listed_table(it));
        let all = self
            .engine
            .ksql()
            .catalogue()
            .sources()
            .cloned()
            .chain(stored.map(Arc::new));
        let mut listed = Vec::from_iter(all.filter(|it| it.kind == kind));
        listed.sort_by(|left, right| left.name.cmp(&right.name));
        listed
    }

    fn describe_sources(&self, kind: SourceKind, topics: &Topics) -> Response {
        let sources = self.listed_sources(kind);
        Response::SourceDescriptions(
            sources
                .iter()
                .map(|source| self.describe_source(source, true, topics))
                .collect(),
        )
    }

    fn describe_source(
        &self,
        source: &Arc<Source>,
        extended: bool,
        topics: &Topics,
    ) -> SourceDescription {
        let readers = self
            .engine
            .ksql()
            .queries()
            .map(|(_, query)| query)
            .filter(|query| query.plan.sources.contains(&source.name));
        let writers = self
            .engine
            .ksql()
            .queries()
            .map(|(_, query)| query)
            .filter(|query| query.plan.sink == source.name);
        SourceDescription {
            source: Arc::clone(source),
            statement: self
                .engine
                .ksql()
                .statement_of(&source.name)
                .map(str::to_owned)
                .unwrap_or_default(),
            readers: readers.map(|query| self.summarize(query)).collect(),
            writers: writers.map(|query| self.summarize(query)).collect(),
            extended,
            topic: topics.get(&source.topic).copied().filter(|_| extended),
            statistics: Vec::new(),
            errors: Vec::new(),
            offsets: Vec::new(),
        }
    }

    fn list_properties(&self, session: &Session) -> Vec<PropertyValue> {
        let given = self
            .engine
            .server_settings()
            .keys()
            .chain(session.properties.keys())
            .map(String::as_str);
        let names: BTreeSet<&str> = SETTINGS
            .iter()
            .map(|setting| setting.name)
            .chain(given)
            .collect_set();
        let property = |name: &str| {
            let value = if is_public(name) {
                self.engine.setting(session, name)
            } else {
                Some("[hidden]")
            };
            let is_overridden = session.properties.contains_key(name);
            PropertyValue {
                name: name.to_owned(),
                value: value.map(str::to_owned),
                is_overridden,
            }
        };
        names.into_iter().map(property).collect()
    }
}

/// Describes a query that does not run.
fn explanation(
    statement: String,
    schema: Schema,
    sources: Vec<String>,
    step: &Step,
) -> QueryDescription {
    QueryDescription {
        id: String::new(),
        statement,
        owner: None,
        window: None,
        schema: Some(schema),
        sources,
        sink: None,
        topology: String::new(),
        execution_plan: execution_plan(step),
        properties: serde_json::Map::new(),
        state: None,
        status: QueryStatus::default(),
        notices: Vec::new(),
        error: None,
    }
}

/// A host for topologies that are only described.
fn inert_host() -> Arc<Host> {
    Arc::new(Host {
        now: Box::new(|| 0),
        log: Box::new(|_| {}),
        registry: Some(Arc::new(Memory::default())),
    })
}

/// The steps of a plan, the last one first, as ksqlDB's EXPLAIN shows them.
fn execution_plan(step: &Step) -> String {
    let mut text = String::new();
    write_step(&mut text, step, 1);
    text
}

fn write_step(text: &mut String, step: &Step, depth: usize) {
    let kind = step.label();
    let context = &step.properties().query_context;
    let state = step
        .state()
        .map_or(String::new(), |state| format!(" | state: {state}"));
    text.push_str(&format!("{:depth$}> [ {kind} ] | {context}{state}\n", ""));
    step.operands()
        .into_iter()
        .for_each(|input| write_step(text, input, depth + 2));
}
