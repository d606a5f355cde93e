//! The queries that a headless service has run, so that an edited file cannot mix up their state.
//!
//! A compacted topic has the last plan of each query, under a name that does not depend on its place
//! in the file. A query keeps its id by that name, and is rebuilt if its new plan cannot read its
//! state. A query of an earlier release is found by its internal topics or its position.
mod earlier_choices;
mod rebuilds;

pub use rebuilds::transition_topic;

use crate::{
    persistent::applications::prefix,
    state::{Command, KsqlEngine, Write},
};
use ksql_plan::{
    plan::{DdlCommand, QueryPlan, upgraded},
    text::{ParsedStatement, Statement},
};
use rebuilds::{Phases, Predecessor, read_phases};
use serde::{Deserialize, Serialize};
use sql_catalog::engine::{
    CURRENT_TABLES, Engine, Insertion, KEEPS_HISTORIES, NewTopic, RESULT_RETENTION, Topics,
    find_setting,
};
use sql_runtime::{
    cluster::{interface::ClusterError, kafka::await_brokers},
    context::environment::Environment,
};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// What is decided once, when a query first starts.
const LASTING_CHOICES: [&str; 2] = [KEEPS_HISTORIES, RESULT_RETENTION];
const GENERATED_INSERT: &str = "INSERTQUERY_";

/// The value of a record in the topic.
#[derive(Clone, Serialize, Deserialize)]
struct KnownQuery {
    /// The statement in its canonical form.
    statement: String,
    /// The same with the text of its views, so that their edits count too.
    #[serde(default)]
    full_text: String,
    plan: QueryPlan,
    choices: BTreeMap<String, String>,
    /// The stream or table that it creates.
    result: Option<DdlCommand>,
    /// The query from which it was last rebuilt.
    predecessor: Option<Box<Predecessor>>,
}

pub(super) struct KnownQueries {
    topic: String,
    /// Begins the names of all applications.
    prefix: String,
    stored: BTreeMap<String, KnownQuery>,
    /// The queries of the file so far.
    present: BTreeMap<String, KnownQuery>,
    /// The statements of the whole file, in their canonical form.
    statements: BTreeSet<String>,
    phases: Phases,
    /// The last command of each query of the file, by id.
    commands: BTreeMap<String, Command>,
}

/// Which query a statement of the file is.
pub(super) struct Identity {
    name: String,
    id: String,
    statement: String,
    full_text: String,
    /// Whether the cluster has state of it.
    has_changelog: bool,
    /// Its lasting choices, if it has run without a stored plan.
    marked_choices: BTreeMap<String, String>,
    /// The id that the planner has chosen.
    planned_id: String,
    /// The query whose state it goes on with.
    known: Option<KnownQuery>,
    predecessor: Option<Box<Predecessor>>,
}

impl KnownQueries {
    pub(super) async fn read(
        environment: &Environment,
        pieces: &[&str],
    ) -> Result<Self, ClusterError> {
        let service = environment.service_id();
        let topic = format!("_confluent-ksql-{service}_headless_queries");
        let values = if environment.cluster.topics().await?.contains_key(&topic) {
            let values = latest_values(environment, &topic).await;
            values.map_err(|error| with_needed_rights(&error, &topic))?
        } else {
            BTreeMap::new()
        };

        let mut stored = BTreeMap::new();
        for (key, value) in values {
            let name = String::from_utf8_lossy(&key).into_owned();
            let value = environment.decrypt(&key, &value)?;
            let known = serde_json::from_slice(&value).map_err(|error| {
                ClusterError(format!(
                    "the record `{name}` of {topic} cannot be read: {error}"
                ))
            })?;
            stored.insert(name, known);
        }

        let phases = read_phases(environment).await?;
        let parsed = pieces
            .iter()
            .filter_map(|piece| ksql_plan::text::parse(piece).ok()?.pop());
        let statements = parsed.map(|it| it.statement.to_string()).collect();
        Ok(Self {
            topic,
            prefix: prefix(service),
            stored,
            present: BTreeMap::new(),
            statements,
            phases,
            commands: BTreeMap::new(),
        })
    }

    /// Gives the query of a command the id that it has had before.
    pub(super) fn identify(
        &self,
        engine: &Engine,
        parsed: &ParsedStatement,
        write: &mut Write,
        topics: &Topics,
    ) -> Option<Identity> {
        let query = write.command.plan.as_mut()?.query_plan.as_mut()?;
        let statement = parsed.statement.to_string();
        let is_insert = matches!(parsed.statement, Statement::InsertInto { .. });
        let has_own_id = is_insert && !query.query_id.starts_with(GENERATED_INSERT);
        let stem = match (is_insert, has_own_id) {
            (_, true) => format!("QUERY {}", query.query_id),
            (true, _) => format!(
                "INSERT INTO {} FROM {}",
                query.sink,
                query.sources.join(",")
            ),
            _ => format!("CREATE {}", query.sink),
        };
        let name = self.choose_name(&stem, &statement);

        let is_replacement = !is_insert && engine.ksql().creating_query(&query.sink).is_some();
        let full_text = with_views(engine, &parsed.statement);
        let known = self.to_continue(&name, &full_text);
        let planned_id = query.query_id.clone();
        match known {
            _ if is_replacement => {}
            Some(known) => query.query_id.clone_from(&known.plan.query_id),
            None if has_own_id => {}
            None => query.query_id = self.first_id(&planned_id, topics),
        }

        let id = query.query_id.clone();
        Some(Identity {
            has_changelog: self.has_changelog(&id, topics),
            marked_choices: self.marked_choices(&id, topics),
            name,
            id,
            statement,
            full_text,
            planned_id,
            known: known.cloned(),
            predecessor: known.and_then(|it| it.predecessor.clone()),
        })
    }

    /// Several statements can have one stem. Each keeps the name that has its text, and an edited
    /// one takes the first name whose text has left the file.
    fn choose_name(&self, stem: &str, statement: &str) -> String {
        let names = (1..=self.stored.len() + self.present.len() + 1)
            .map(|number| format!("{stem} #{number}"));
        let rank = |name: &String| match self.stored.get(name) {
            Some(known) if known.statement == statement => 0,
            Some(known) if !self.statements.contains(&known.statement) => 1,
            None => 2,
            Some(_) => 3,
        };
        let free = names.filter(|name| !self.present.contains_key(name));
        free.min_by_key(rank)
            .expect("there are more names than queries")
    }

    /// Returns the id of a query without a stored plan, given the one that its position has.
    fn first_id(&self, by_position: &str, topics: &Topics) -> String {
        let stem = by_position.trim_end_matches(|it: char| it.is_ascii_digit());
        let id_in = |topic: &String| {
            let (number, _) = topic
                .strip_prefix(&self.prefix)?
                .strip_prefix(stem)?
                .split_once('-')?;
            Some(format!("{stem}{}", number.parse::<u64>().ok()?))
        };
        let mut earlier: BTreeSet<String> = topics.keys().filter_map(id_in).collect();
        if stem != GENERATED_INSERT && earlier.len() == 1 {
            return earlier.pop_first().expect("there is one");
        }

        // These numbers are beyond all positions, so no later statement of the file gets them.
        let spare = (1_000_000_u64..).map(|number| format!("{stem}{number}"));
        let is_free = |id: &String| {
            self.stored
                .values()
                .chain(self.present.values())
                .all(|it| !it.has_had_id(id))
        };
        std::iter::once(by_position.to_owned())
            .chain(spare)
            .find(is_free)
            .expect("the numbers do not end")
    }

    fn has_changelog(&self, id: &str, topics: &Topics) -> bool {
        let start = format!("{}{id}-", self.prefix);
        topics
            .keys()
            .any(|topic| topic.starts_with(&start) && topic.ends_with("-changelog"))
    }

    /// Lets the query of a command go on with its state, and notes its plan.
    pub(super) fn continue_query(&mut self, identity: Identity, write: &mut Write) {
        let Identity {
            name,
            id,
            statement,
            full_text,
            has_changelog,
            marked_choices,
            known,
            predecessor,
            ..
        } = identity;
        let command = &mut write.command;
        if known.is_some() || has_changelog {
            // The command has a retention only if its sink is new, or for a rebuild.
            command.original_properties.remove(KEEPS_HISTORIES);
        }
        for (choice, value) in known
            .as_ref()
            .map_or(&marked_choices, |known| &known.choices)
        {
            if command.stored(choice).is_none() {
                command.store(choice, value.clone());
            }
        }
        if command.stored(KEEPS_HISTORIES).is_none() {
            command.original_properties.remove(CURRENT_TABLES);
        }

        let choices = LASTING_CHOICES
            .iter()
            .filter_map(|it| Some(((*it).to_owned(), command.stored(it)?)))
            .collect();
        let result = command.plan.as_ref().and_then(|it| it.ddl_command.clone());
        let Some(query) = command
            .plan
            .as_mut()
            .and_then(|plan| plan.query_plan.as_mut())
        else {
            return;
        };
        query.query_id = id;
        if let Some(known) = known
            && (known.plan.physical_plan.has_state() || query.physical_plan.has_state())
            && encoded(&known.plan) != encoded(&*query)
        {
            match upgraded(&known.plan.physical_plan, query.physical_plan.clone()) {
                Ok(plan) => query.physical_plan = plan,
                // Only a source, a filter or a time has changed, or the check is off.
                Err(error) => tracing::warn!(
                    "query {} goes on with the state of another plan: {}",
                    query.query_id,
                    error.message
                ),
            }
        }

        self.present.insert(
            name,
            KnownQuery {
                statement,
                full_text,
                plan: query.clone(),
                choices,
                result,
                predecessor,
            },
        );
    }

    /// Stores the plans that have changed. It is called when the whole file has been accepted.
    pub(super) async fn save(
        self,
        environment: &Environment,
        deadline: Instant,
    ) -> Result<(), ClusterError> {
        let written = self.write_changes(environment, deadline).await;
        written.map_err(|error| with_needed_rights(&error, &self.topic))
    }

    async fn write_changes(
        &self,
        environment: &Environment,
        deadline: Instant,
    ) -> Result<(), ClusterError> {
        let mut changed = self.present.clone();
        changed.retain(|name, query| self.stored.get(name).and_then(encoded) != encoded(&*query));
        if changed.is_empty() {
            return Ok(());
        }

        let cluster = &*environment.cluster;
        let configs = [("cleanup.policy".to_owned(), "compact".to_owned())].into();
        let topic = NewTopic {
            name: self.topic.clone(),
            partitions: 1,
            replicas: internal_replicas(environment),
            configs,
        };
        await_brokers(cluster, &topic, deadline).await;
        if self.stored.is_empty() {
            cluster.create_topic(&topic).await?;
        }

        for (name, query) in changed {
            let value = encoded(&query).map(|value| environment.encrypt(name.as_bytes(), value));
            let record = Insertion {
                topic: self.topic.clone(),
                timestamp: environment.now(),
                key: Some(name.into_bytes()),
                value: value.transpose()?,
            };
            cluster.write(record).await?;
        }

        // Otherwise a missing right to read would show only at the next start.
        if self.stored.is_empty() {
            latest_values(environment, &self.topic).await?;
        }
        Ok(())
    }
}

/// Returns the last value of each key of a compacted topic.
async fn latest_values(
    environment: &Environment,
    topic: &str,
) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, ClusterError> {
    let mut values = BTreeMap::new();
    let mut replay = environment.cluster.replay(topic).await?;
    replay
        .catch_up(&mut |read| drop(values.insert(read.record.key, read.record.value)))
        .await?;

    let present = values
        .into_iter()
        .filter_map(|(key, value)| Some((key?.to_vec(), value?.to_vec())));
    Ok(present.collect())
}

fn with_needed_rights(error: &ClusterError, topic: &str) -> ClusterError {
    ClusterError(format!(
        "the plans of the queries cannot be kept in the topic {topic}: {error}; if ACLs refuse \
         that, allow the server Create, Describe, Read and Write on that topic"
    ))
}

fn internal_replicas(environment: &Environment) -> Option<i16> {
    find_setting(&environment.settings, "ksql.internal.topic.replicas")?
        .parse()
        .ok()
}

fn with_views(engine: &Engine, statement: &Statement) -> String {
    let query = match statement {
        Statement::CreateAs(create) => engine.ksql().catalogue().without_views(&create.query),
        Statement::InsertInto { query, .. } => engine.ksql().catalogue().without_views(query),
        _ => return statement.to_string(),
    };
    let expanded = query.map(|it| it.to_string()).unwrap_or_default();
    format!("{statement}\n{expanded}")
}

fn encoded(value: &impl Serialize) -> Option<Vec<u8>> {
    serde_json::to_vec(value).ok()
}
