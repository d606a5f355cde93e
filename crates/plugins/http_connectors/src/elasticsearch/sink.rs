//! Creates indexes, and sends the records of each `put` to the bulk API, one request after the
//! other.

use super::{
    API_KEY, PROXY, TLS_PREFIX,
    bulk::{self, Outcome},
    document::Layout,
    index::Indexes,
    mapping::undeclared,
    origin::{self, Successor},
    replacement::IndexWatch,
};
use base::ColdSort;
use client::TopicPartition;
use connect_api::{
    Error, Result,
    config_def::{Config, Settings},
    connector::{Connector, Finding, SinkReply, SinkTask, Step},
    loss::{AcceptedLosses, CommittedPosition, TopicIdentity},
    payload::Parts,
    progress::Progress,
    record::SinkRecord,
    resources,
    table_sink::MANIFEST,
};
use connector_support::service::{
    self,
    choice::{self, OnBadRecord},
    endpoint, refusal,
};
use schema::data::Schema;
use std::{collections::HashMap, sync::Arc, time::Instant};
use web::{Method, Response, StatusCode, Url, percent_encode};

const SERVICE: &str = "the search cluster";
const MAX_WARNINGS: usize = 10;
/// Maximum number of schemas that are remembered for an index and a topic.
const MAX_SCHEMAS: usize = 100;

pub(super) struct Task {
    settings: Settings,
    client: web::Client,
    /// The node that is used comes first.
    nodes: Vec<Url>,
    authorization: Option<String>,
    indexes: Indexes,
    layout: Layout,
    /// The indexes that exist, each with a topic that is written to it.
    prepared: HashMap<(String, Arc<str>), Preparation>,
    topic_ids: HashMap<String, String>,
    watch: IndexWatch,
    /// Partitions whose logs have lost their ends, so that their offsets come again with other
    /// records.
    truncated: Vec<TopicPartition>,
    accepted: AcceptedLosses,
    progress: Progress,
    max_actions: usize,
    max_bytes: usize,
    on_invalid: OnBadRecord,
    on_malformed: OnBadRecord,
}

struct Preparation {
    /// The schemas whose fields the mapping has.
    schemas: Vec<Arc<Schema>>,
    successor: Option<Successor>,
}

impl Preparation {
    fn covers(&self, schema: &Arc<Schema>) -> bool {
        let mut latest_first = self.schemas.iter().rev();
        latest_first.any(|known| Schema::same(known, schema))
    }
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let node = |text: &String| match Url::parse(text) {
            Ok(url)
                if !url.is_https() && choice::is(config, "elastic.security.protocol", "SSL") =>
            {
                Err(refusal(
                    "connection.url",
                    format!("has {url}, but SSL needs `https://`"),
                ))
            }
            parsed => {
                let url = parsed.map_err(|error| {
                    refusal("connection.url", format!("is no list of URLs: {error}"))
                })?;
                resources::require_server(&url).map(|()| url)
            }
        };

        let mut client = endpoint::client(config, TLS_PREFIX, &PROXY)?;
        client.connect_timeout = config.millis("connection.timeout.ms").unwrap_or_default();
        client.timeout = config.millis("read.timeout.ms");
        let indexes = Indexes::new(config)?;
        let skips = ["warn", "ignore"]
            .iter()
            .any(|it| choice::is(config, "behavior.on.malformed.documents", it));
        Ok(Self {
            settings: config.settings().clone(),
            client,
            nodes: config
                .list("connection.url")
                .iter()
                .map(node)
                .collect::<Result<_>>()?,
            authorization: authorization(config)?,
            layout: Layout::new(config, indexes.are_data_streams)?,
            indexes,
            prepared: HashMap::new(),
            topic_ids: HashMap::new(),
            watch: IndexWatch::default(),
            truncated: Vec::new(),
            accepted: AcceptedLosses::default(),
            progress: Progress::default(),
            max_actions: config.count("batch.size"),
            max_bytes: config.count("bulk.size.bytes"),
            on_invalid: OnBadRecord::new(config, config.boolean("drop.invalid.message")),
            on_malformed: OnBadRecord::new(config, skips),
        })
    }

    /// For a task that was made from a translation of these settings.
    pub(super) fn configured_by(self, config: &Config) -> Self {
        Self {
            settings: config.settings().clone(),
            ..self
        }
    }

    async fn send(&mut self, method: Method, path: &str, body: String) -> Result<Response> {
        let kind = if path == bulk::PATH {
            "application/x-ndjson"
        } else {
            "application/json"
        };
        let mut request = self
            .client
            .request(method, &self.nodes[0], path)
            .header("Content-Type", kind);
        if let Some(authorization) = &self.authorization {
            request = request.header("Authorization", authorization);
        }
        service::send(SERVICE, request.body(body))
            .await
            .inspect_err(|_| self.nodes.rotate_left(1))
    }

    /// Shows a warning in the status.
    fn show(&mut self, warning: String) {
        let warnings = &mut self.progress.warnings;
        warnings.retain(|known| *known != warning);
        if warnings.len() == MAX_WARNINGS {
            warnings.remove(0);
        }
        warnings.push(warning);
    }

    /// Warns of indexes that were replaced. That is no loss, because people also delete indexes on
    /// purpose.
    async fn check_indexes(&mut self) -> Result<()> {
        let started = Instant::now();
        while let Some((_, index)) = self.watch.next_check().filter(|(at, _)| *at <= started) {
            let index = index.to_owned();
            let path = format!(
                "/{}/_settings/index.uuid,index.history.uuid",
                percent_encode(&index)
            );
            let response = self.send(Method::GET, &path, String::new()).await?;
            let doubt = format!("a restore of the index {index} may go unnoticed");
            let was_shown = self
                .progress
                .warnings
                .extract_if(.., |known| known.starts_with(&doubt))
                .count()
                > 0;

            if !response.status.is_success() && response.status != StatusCode::NOT_FOUND {
                let warning = format!(
                    "{doubt}, because its settings cannot be read: {}",
                    service::describe(&response)
                );
                if !was_shown {
                    tracing::warn!("{warning}");
                }
                self.show(warning);
                self.watch.postpone(&index, Instant::now());
                continue;
            }

            if self
                .watch
                .note(&index, &service::body(&response), Instant::now())
            {
                self.prepared.retain(|(known, _), _| *known != index);
                // A sink of SQL promises an equal copy, and a warning would end with this task.
                if self.settings.contains_key(MANIFEST) {
                    let message = format!("the index {index} was deleted or restored");
                    return Err(Error::loss(&index, message));
                }

                let warning = format!(
                    "the index {index} was deleted or restored, and may lack documents; reset \
                     the connector's offsets to write them again"
                );
                tracing::warn!("{warning}");
                self.show(warning);
            }
        }
        Ok(())
    }

    /// Creates an index if it is missing, and adds the fields of the record's schema that its
    /// mapping lacks.
    async fn prepare(&mut self, index: &str, record: &SinkRecord) -> Result<Option<Successor>> {
        let name = percent_encode(index);
        let mapping_path = format!("/{name}/_mapping");
        let mut found = self.send(Method::GET, &mapping_path, String::new()).await?;
        if found.status == StatusCode::NOT_FOUND && !self.indexes.are_external {
            let folder = if self.indexes.are_data_streams {
                "/_data_stream"
            } else {
                ""
            };
            let created = self
                .send(Method::PUT, &format!("{folder}/{name}"), String::new())
                .await?;
            let exists =
                service::body(&created)["error"]["type"] == "resource_already_exists_exception";
            if !created.status.is_success() && !exists {
                return Err(failure(&format!("create {index}"), &created));
            }
            found = self.send(Method::GET, &mapping_path, String::new()).await?;
        }

        let mapping = self.layout.mapping(record);
        // A user who may only write is enough if there is no mapping to set.
        if found.status == StatusCode::FORBIDDEN && mapping.is_none() {
            return Ok(None);
        }
        if !found.status.is_success() {
            return Err(failure(&format!("show the mapping of {index}"), &found));
        }

        let found = service::body(&found);
        // Behind an alias, a field that one index has would conflict with another type.
        let missing = mapping.and_then(|wanted| {
            origin::mappings(&found).try_fold(wanted, |rest, known| undeclared(&rest, known))
        });
        if let Some(mapping) = missing {
            let response = self
                .send(Method::PUT, &mapping_path, mapping.to_string())
                .await?;
            if !response.status.is_success() {
                let action = format!("add {mapping} to the mapping of {index}");
                return Err(failure(&action, &response));
            }
        }

        let topic = &*record.at.topic;
        let topic_id = self
            .topic_ids
            .get(topic)
            .filter(|_| self.layout.uses_offsets(&record.record.topic));
        let Some(topic_id) = topic_id.cloned() else {
            return Ok(None);
        };

        if let Some(first) = origin::first_topic_id(&found, topic) {
            let overwrites = self
                .accepted
                .contains(&Successor::loss_id(index, &topic_id));
            let is_truncated = self.truncated.iter().any(|at| *at.topic == *topic);
            // A log that has lost its end competes with its own versions.
            let competes = (is_truncated || overwrites)
                && self.layout.has_offset_versions(&record.record.topic);
            return Ok((first != topic_id || competes).then_some(Successor {
                topic_id,
                overwrites,
            }));
        }

        if let Some(claim) = origin::claim(&found, topic, &topic_id) {
            let response = self
                .send(Method::PUT, &mapping_path, claim.to_string())
                .await?;
            if !response.status.is_success() {
                let reason = service::describe(&response);
                tracing::warn!(
                    index,
                    topic,
                    reason,
                    "cannot note the topic's id in the mapping, so a topic that is created again \
                     goes unnoticed"
                );
            }
        }
        Ok(None)
    }

    /// Returns the lines for a record, once its index is prepared. The inner error is that of a bad
    /// record.
    async fn action(&mut self, record: &SinkRecord) -> Result<Result<Option<String>>> {
        let key = (
            self.indexes.name(&record.record.topic)?,
            record.at.topic.clone(),
        );
        let value = &record.record.value;
        let schema = value.schema.as_ref().filter(|_| !value.value.is_null());
        if let Some(known) = self
            .prepared
            .get(&key)
            .filter(|known| schema.is_none_or(|schema| known.covers(schema)))
        {
            return Ok(self.layout.action(&key.0, record, known.successor.as_ref()));
        }

        // No index is created for a record that is not written.
        if let unwritten @ (Ok(None) | Err(_)) = self.layout.action(&key.0, record, None) {
            return Ok(unwritten);
        }

        let successor = self.prepare(&key.0, record).await?;
        let action = self.layout.action(&key.0, record, successor.as_ref());
        self.watch.watch(&key.1, &key.0, Instant::now());

        let earlier = self.prepared.remove(&key);
        let mut schemas = earlier.map(|known| known.schemas).unwrap_or_default();
        if schemas.len() == MAX_SCHEMAS {
            schemas.remove(0);
        }
        schemas.extend(schema.cloned());
        self.prepared
            .insert(key, Preparation { schemas, successor });
        Ok(action)
    }

    /// Fails if the version against which a record has lost can be an offset of another topic.
    fn check_superseded(&self, SinkRecord { record, at, offset }: &SinkRecord) -> Result<()> {
        let key = (self.indexes.name(&record.topic)?, at.topic.clone());
        let successor = self
            .prepared
            .get(&key)
            .and_then(|known| known.successor.as_ref());
        let Some(successor) = successor.filter(|_| self.layout.has_offset_versions(&record.topic))
        else {
            return Ok(());
        };

        let message = format!(
            "the index {} refuses offset {offset} of {at}, because its versions are offsets of \
             an earlier topic, of another cluster or of records that Kafka has lost; the sink \
             would go on without versions, and replace those documents",
            key.0
        );
        Err(Error::loss(
            &Successor::loss_id(&key.0, &successor.topic_id),
            message,
        ))
    }

    /// Sends actions. Returns how many records it has dropped. They go in order, each with the
    /// index of its record. A request that is too large is halved.
    async fn write(
        &mut self,
        records: &[SinkRecord],
        mut actions: &[(usize, String)],
        reply: &mut SinkReply,
    ) -> Result<u64> {
        let mut max_actions = self.max_actions;
        let mut superseded = Vec::new();
        let mut dropped = 0;
        while !actions.is_empty() {
            let sizes = actions
                .iter()
                .take(max_actions)
                .map(|(_, lines)| lines.len());
            let (batch, rest) = actions.split_at(service::leading(sizes, self.max_bytes));
            let body = batch.iter().map(|(_, lines)| lines.as_str()).collect();
            let response = self.send(Method::POST, bulk::PATH, body).await?;
            let outcomes = match response.status {
                status if status.is_success() => {
                    bulk::outcomes(&service::body(&response), batch.len())?
                }
                StatusCode::PAYLOAD_TOO_LARGE if batch.len() > 1 => {
                    max_actions = batch.len() / 2;
                    continue;
                }
                StatusCode::PAYLOAD_TOO_LARGE => {
                    vec![Outcome::Refused(
                        "it is larger than http.max_content_length".to_owned(),
                    )]
                }
                _ => return Err(failure("take documents", &response)),
            };

            for ((index, _), outcome) in batch.iter().zip(outcomes) {
                match outcome {
                    Outcome::Written => {}
                    Outcome::Superseded => {
                        self.check_superseded(&records[*index])?;
                        superseded.push(&records[*index]);
                    }
                    Outcome::Refused(reason) => {
                        let error = Error::new(format!("the index refuses the document: {reason}"));
                        dropped += self.on_malformed.apply(reply, records, *index, error);
                    }
                }
            }
            actions = rest;
        }

        if let Some(first) = superseded.first() {
            let message = if self.indexes.are_data_streams {
                "the data stream already has these ids, and skips the records; that is right \
                 after a restart, but if keys repeat, set key.ignore=true"
            } else {
                "the index already has these versions or higher ones; that is right after a \
                 restart, but if keys have moved to another partition or Kafka's folder was \
                 restored from a backup, write to a new index"
            };
            tracing::warn!(records = superseded.len(), partition = %first.at, offset = first.offset, "{message}");
            self.show(format!(
                "records of {} were not written: {message}",
                first.at.topic
            ));
        }
        Ok(dropped)
    }
}

impl SinkTask for Task {
    fn progress(&self) -> Progress {
        self.progress.clone()
    }

    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn identify_topic(&mut self, topic: &str, identity: &TopicIdentity) {
        self.topic_ids
            .extend(identity.topic_id.clone().map(|id| (topic.to_owned(), id)));
        self.prepared.retain(|(_, known), _| **known != *topic);
    }

    fn count_restores(&mut self, topic: &str, restores: i32) {
        // To the index, a restored topic is another one of the same name.
        if restores > 0
            && let Some(id) = self.topic_ids.get_mut(topic)
        {
            *id = format!("{id}.{restores}");
        }
    }

    fn restore(&mut self, at: &TopicPartition, committed: &CommittedPosition) {
        self.truncated
            .extend(committed.is_truncated.then(|| at.clone()));
        self.watch.restore(
            &at.topic,
            committed.bookmark.as_deref().unwrap_or_default(),
            Instant::now(),
        );
    }

    fn bookmark(&self, at: &TopicPartition) -> Option<String> {
        self.watch.bookmark(&at.topic)
    }

    fn call_again_at(&self) -> Option<Instant> {
        self.watch.next_check().map(|(at, _)| at)
    }

    fn looks_at(&self) -> Parts {
        Parts {
            key: self.layout.reads_keys(),
            value: true,
            headers: self.layout.reads_headers(),
        }
    }

    fn wants_exact_numbers(&self) -> bool {
        true
    }

    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async move {
            let mut reply = SinkReply::default();
            let mut actions = Vec::with_capacity(records.len());
            let mut dropped = 0;
            self.check_indexes().await?;
            for (position, record) in records.iter().enumerate() {
                match self.action(record).await? {
                    Ok(lines) => actions.extend(lines.map(|lines| (position, lines))),
                    Err(error) => {
                        dropped += self.on_invalid.apply(&mut reply, records, position, error);
                    }
                }
            }

            // The ids of new indexes must be known before the next commit.
            self.check_indexes().await?;

            // An index may have been deleted.
            dropped += self
                .write(records, &actions, &mut reply)
                .await
                .inspect_err(|_| self.prepared.clear())?;
            self.progress.dropped_records += dropped;
            reply.rejected.cold_sort_by_key(|(index, _)| *index);
            Ok(reply)
        })
    }
}

impl Connector for Task {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async move { Ok(vec![self.settings.clone(); max_tasks]) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async {
            let mut findings = Vec::new();
            for _ in 0..self.nodes.len() {
                let error = match self.send(Method::GET, "/", String::new()).await {
                    Ok(response) if response.status == StatusCode::UNAUTHORIZED => {
                        let has_key = self.settings.contains_key(API_KEY);
                        return vec![
                            failure("accept the login", &response)
                                .for_setting(if has_key {
                                    API_KEY
                                } else {
                                    "connection.password"
                                })
                                .into_finding(),
                        ];
                    }
                    // A user needs no right to see the version.
                    Ok(response) if response.status == StatusCode::FORBIDDEN => return Vec::new(),
                    Ok(response) if service::body(&response)["version"].is_object() => {
                        return Vec::new();
                    }
                    Ok(_) => Error::new(format!(
                        "{} does not answer as Elasticsearch does",
                        self.nodes[0]
                    )),
                    Err(error) => error,
                };
                findings.push(error.for_setting("connection.url").into_finding());
            }
            findings
        })
    }

    fn check_record(&self, record: &SinkRecord) -> Vec<Finding> {
        let action = self
            .indexes
            .name(&record.record.topic)
            .and_then(|index| self.layout.action(&index, record, None));
        action.err().map(Error::into_finding).into_iter().collect()
    }
}

/// Returns the value of the header `Authorization`.
fn authorization(config: &Config) -> Result<Option<String>> {
    let user = endpoint::text(config, "connection.username");
    let password = endpoint::secret(config, "connection.password");
    match endpoint::secret(config, API_KEY).trim() {
        "" => Ok(user.map(|user| endpoint::basic(user, password))),
        _ if user.is_some() => Err(refusal(
            API_KEY,
            "is set beside connection.username; remove one of them",
        )),
        key => Ok(Some(format!("ApiKey {key}"))),
    }
}

fn failure(what: &str, response: &Response) -> Error {
    let message = format!("{SERVICE} does not {what}: {}", service::describe(response));
    let is_blocked = service::body(response)["error"]["type"] == "cluster_block_exception";
    if is_blocked {
        Error::retriable(message)
    } else {
        Error::new(message)
    }
}
