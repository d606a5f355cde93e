//! Polls a service for pages of JSON, and makes a record of each item.
//!
//! A service has no id for its history. So each position names the last record and the request that
//! returned it. That request is repeated with each page: if the record is gone, the offset may
//! point into other data. An edit looks the same, so by default that is a warning.

mod field_types;
mod json;
mod link_secrets;
mod paging;
mod position;
mod request;
mod settings;
mod shared_schema;

pub(super) use settings::definition;

use client::ByteCount;
use connect_api::{
    Error, Result,
    config_def::{Config, Settings},
    connector::{Connector, Finding, SourceTask, Step},
    loss::AcceptedLosses,
    memory,
    progress::Progress,
    record::{Document, Record, SourceOffsets, SourcePartition, SourceRecord, document},
};
use connector_support::service::{choice, refusal};
use field_types::{FIELD_TYPES, FieldTypes, Misfit};
use link_secrets::LinkSecrets;
use paging::{History, Page, Paging};
use position::Position;
use request::{ENTITY, Service};
use schema::data::{Data, Value};
use shared_schema::{SharedSchema, VALUE_TYPE};
use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};
use web::{Response, StatusCode};

/// Maximum time that a poll waits for the next request.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// The time between two pages of a backlog, unless a setting gives one.
const PAGE_INTERVAL: Duration = Duration::from_millis(100);
/// An earlier page is not requested for so long after that has failed, so that a rate limit is left
/// to new pages.
const CHECK_BACKOFF: Duration = Duration::from_secs(600);
/// What services answer for a page behind their last one, apart from 404.
const NO_SUCH_PAGE: [StatusCode; 3] = [
    StatusCode::BAD_REQUEST,
    StatusCode::RANGE_NOT_SATISFIABLE,
    StatusCode::UNPROCESSABLE_ENTITY,
];
/// The first page of a cursor is looked at again after so many polls without a new record.
const IDLE_POLLS_PER_CHECK: u32 = 10;

pub(super) struct Task {
    config: Config,
    service: Service,
    paging: Paging,
    field_types: Option<FieldTypes>,
    entities: Vec<Entity>,
    /// The items of the last page that were not returned yet. As records, they would take many times
    /// their memory.
    queue: VecDeque<Value>,
    /// The index of their entity.
    queued_entity: usize,
    /// Positions behind pages without records.
    positions: SourceOffsets,
    accepted: AcceptedLosses,
    last_contact: Option<Instant>,
}

struct Entity {
    name: String,
    partition: SourcePartition,
    position: Position,
    secrets: LinkSecrets,
    due: Instant,
    check_due: Instant,
    idle_polls: u32,
    schemas: json::Schemas,
    /// Takes the place of `schemas` if it is wanted.
    shared_schema: Option<SharedSchema>,
    /// The number of records that did not get the named types, and the reason for the first.
    misfits: Option<(u64, Misfit)>,
    /// What is doubtful about the last response.
    notice: Option<&'static str>,
    /// Why records may have been skipped, each with the offset at which that was first noticed.
    warnings: Vec<(&'static str, String)>,
}

impl Entity {
    fn place(&self) -> String {
        let of = if self.name.is_empty() { "" } else { " of " };
        format!(
            "at the offset `{}`{of}{}",
            self.secrets.hide(&self.position.offset),
            self.name
        )
    }

    fn learn_types(&mut self, items: &[Value]) {
        match &mut self.shared_schema {
            Some(shared) => shared.learn(items),
            None => self.schemas.learn(items),
        }
    }

    fn with_inferred_types(&mut self, item: Value) -> Data {
        match &mut self.shared_schema {
            Some(shared) => shared.apply(item),
            None => self.schemas.apply(item),
        }
    }

    /// A record that does not fit keeps its values, with a schema of its own.
    fn with_named_types(&mut self, item: Value, types: &FieldTypes) -> Data {
        let inferred = self.with_inferred_types(types.as_texts(&item, ""));
        types.apply(inferred).unwrap_or_else(|misfit| {
            self.misfits.get_or_insert((0, misfit)).0 += 1;
            json::Schemas::default().apply(item)
        })
    }

    fn warn(&mut self, text: &'static str) {
        if self.warnings.iter().all(|(known, _)| *known != text) {
            tracing::warn!("{}, {text}", self.place());
            self.warnings.push((text, self.place()));
        }
    }
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let service = Service::new(config)?;
        let paging = Paging::new(config, service.has_offset())?;
        let mut names = config.list("entity.names").to_vec();
        names.sort_unstable();
        names.dedup();
        if names.is_empty() {
            if service.has_entity() || config.string("topic.name.pattern").contains(ENTITY) {
                return Err(refusal(
                    "entity.names",
                    format!("is missing, but the request or topic.name.pattern has {ENTITY}"),
                ));
            }
            names.push(String::new());
        }

        let field_types = FieldTypes::new(config)?;
        if field_types.is_some() && choice::is(config, VALUE_TYPE, "map") {
            return Err(refusal(
                FIELD_TYPES,
                format!("needs schemas, but {VALUE_TYPE} is map"),
            ));
        }

        let entity = |name: String| Entity {
            partition: document([("entity", name.as_str().into())]).into(),
            name,
            position: paging.start(),
            secrets: service.secrets.clone(),
            due: Instant::now(),
            check_due: Instant::now(),
            idle_polls: 0,
            schemas: json::Schemas::default(),
            shared_schema: shared_schema::is_wanted(config).then(SharedSchema::default),
            misfits: None,
            notice: None,
            warnings: Vec::new(),
        };
        Ok(Self {
            entities: names.into_iter().map(entity).collect(),
            config: config.clone(),
            service,
            paging,
            field_types,
            queue: VecDeque::new(),
            queued_entity: 0,
            positions: SourceOffsets::new(),
            accepted: AcceptedLosses::default(),
            last_contact: None,
        })
    }

    fn interval(&self) -> Duration {
        self.config
            .millis("request.interval.ms")
            .unwrap_or_default()
    }

    fn page_interval(&self) -> Duration {
        let is_set = self.config.settings().contains_key("request.interval.ms");
        self.config
            .millis("mainstem.page.interval.ms")
            .unwrap_or(if is_set {
                self.interval()
            } else {
                PAGE_INTERVAL
            })
    }

    fn page(&self, response: &Response) -> Result<Page> {
        let headers = response.headers.get_all("Link");
        let links: Vec<_> = headers.iter().filter_map(|it| it.to_str().ok()).collect();
        let links = (!links.is_empty()).then(|| links.join(", "));
        self.paging
            .page(request::body_of(response)?, links.as_deref())
    }

    /// Reads the next page of an entity into the queue.
    async fn read(&mut self, index: usize) -> Result<()> {
        self.check_order(index).await;

        let Entity { name, position, .. } = &self.entities[index];
        // A numbered page is complete only if the following one had begun before it was read.
        let mut following = None;
        let mut is_following_refused = false;
        if let Some(number) = self.paging.following(position)? {
            let response = self.service.send(name, &number).await?;
            is_following_refused = NO_SUCH_PAGE.contains(&response.status);
            if response.status != StatusCode::NOT_FOUND && !is_following_refused {
                following = Some((number, self.page(&response)?));
            }
        }

        let response = self.service.send(name, &position.offset).await?;
        self.last_contact = Some(Instant::now());
        let mut page = self.page(&response)?;
        page.is_following_refused = is_following_refused;
        if let Some((number, following)) = following {
            page.link(number, &following);
        }

        // The check comes second, so that it also covers this page.
        let Some(earlier) = self.check_history(index, &page).await? else {
            return self.enqueue(index, page);
        };

        self.positions.insert(
            self.entities[index].partition.clone(),
            self.service.secrets.hide_all(earlier.to_offset()),
        );
        self.entities[index].position = earlier;
        Ok(())
    }

    /// Warns if a cursor waits at its last page while the first one changes.
    async fn check_order(&mut self, index: usize) {
        let entity = &mut self.entities[index];
        if entity.idle_polls < IDLE_POLLS_PER_CHECK {
            return;
        }
        entity.idle_polls = 0;
        if !self.paging.has_left_first_page(&entity.position)
            || choice::is(&self.config, "mainstem.history.check", "none")
        {
            return;
        }

        // A failure is left to the request for the next page, since a first cursor can expire.
        let start = self.paging.start();
        let response = self.service.send(&entity.name, &start.offset).await;
        let page = response.and_then(|response| self.page(&response));
        let Some(first) = page.ok().and_then(|page| page.first_checksum()) else {
            return;
        };

        let entity = &mut self.entities[index];
        if *entity.position.first.get_or_insert(first) != first {
            entity.warn(
                "nothing is new, but the first page begins with another record. If the service \
                 lists the newest first, new records are missed until you set \
                 mainstem.page.order=newest_first. Otherwise set mainstem.history.check=none",
            );
        }
    }

    /// Looks for the last record. Returns a position if the entity must go back to it.
    async fn check_history(&mut self, index: usize, page: &Page) -> Result<Option<Position>> {
        let entity = &self.entities[index];
        let mode = self.config.lowercase("mainstem.history.check");
        let is_strict = mode == "fail";
        let is_due = is_strict
            || mode == "warn"
                && entity.check_due <= Instant::now()
                && self.paging.checks_history(&entity.position);
        let Some(last) = entity.position.last.as_ref().filter(|_| is_due) else {
            return Ok(None);
        };

        let mut earlier = None;
        if last.request != entity.position.offset {
            let response = self.service.send(&entity.name, &last.request).await;
            match response.and_then(|response| self.page(&response)) {
                Ok(page) => earlier = Some(page),
                Err(error) if is_strict && error.is_retriable() => return Err(error),
                Err(error) => {
                    let entity = &mut self.entities[index];
                    entity.check_due = Instant::now() + CHECK_BACKOFF;
                    if !error.is_retriable() {
                        entity.warn(
                            "an earlier page cannot be read again, so a restore would not be \
                                 noticed",
                        );
                    }
                    return Ok(None);
                }
            }
        }

        match self
            .paging
            .history(&entity.position, last, earlier.as_ref().unwrap_or(page))?
        {
            History::Intact => Ok(None),
            History::Shifted(position) => Ok(Some(position)),
            History::Changed if is_strict => {
                let place = entity.place();
                let text = format!(
                    "{place}, the last record has changed or moved, so others may be skipped. To \
                     accept that reads all pages again"
                );
                self.accepted
                    .check(&format!("http {place} {}", last.checksum), &text)?;
                Ok(Some(self.paging.start()))
            }
            History::Changed => {
                self.entities[index].warn(
                    "the last record has changed or moved, so others may be skipped. After a \
                     restore, reset the offsets; if records are edited, set \
                     mainstem.id.json.pointer",
                );
                Ok(None)
            }
        }
    }

    fn enqueue(&mut self, index: usize, page: Page) -> Result<()> {
        let batch = self.paging.advance(&self.entities[index].position, page)?;
        let pause = if batch.has_more {
            self.page_interval()
        } else {
            self.interval()
        };
        let entity = &mut self.entities[index];
        let count = batch.items.len();
        entity.idle_polls = if count == 0 { entity.idle_polls + 1 } else { 0 };
        if count == 0 && batch.end != entity.position {
            self.positions.insert(
                entity.partition.clone(),
                entity.secrets.hide_all(batch.end.to_offset()),
            );
        }

        (entity.position, entity.due, entity.notice) =
            (batch.end, Instant::now() + pause, batch.notice);
        if let Some(warning) = batch.warning {
            entity.warn(warning);
        }

        if let Some(types) = &self.field_types {
            let texts = batch.items.iter().map(|item| types.as_texts(item, ""));
            entity.learn_types(&texts.collect::<Vec<_>>());
        } else if !choice::is(&self.config, VALUE_TYPE, "map") {
            entity.learn_types(&batch.items);
        }
        (self.queue, self.queued_entity) = (batch.items.into(), index);
        Ok(())
    }

    /// Only the last record of a page has a position, because a service may order the page
    /// differently the next time.
    fn dequeue(&mut self, room: usize) -> Vec<SourceRecord> {
        let entity = &mut self.entities[self.queued_entity];
        let topic = self
            .config
            .string("topic.name.pattern")
            .replace(ENTITY, &entity.name);
        let is_schemaless = choice::is(&self.config, VALUE_TYPE, "map");

        let mut records = Vec::new();
        let mut used = 0;
        while used <= room
            && let Some(item) = self.queue.pop_front()
        {
            let value = match &self.field_types {
                Some(types) => entity.with_named_types(item, types),
                None if is_schemaless => Data::schemaless(item),
                None => entity.with_inferred_types(item),
            };
            let record = Record::new(topic.as_str(), value);
            used += memory::of_record(&record);
            records.push(SourceRecord {
                record,
                partition: entity.partition.clone(),
                offset: self
                    .queue
                    .is_empty()
                    .then(|| entity.secrets.hide_all(entity.position.to_offset())),
            });
        }

        if self.queue.is_empty() {
            self.queue.shrink_to_fit();
        }
        records
    }
}

impl SourceTask for Task {
    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        Box::pin(async move {
            for entity in &mut self.entities {
                if let Some(offset) = from.get(&entity.partition) {
                    entity.position = self
                        .paging
                        .resume(&entity.secrets.restore_all(offset.clone()))?;
                }
            }
            Ok(())
        })
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async move {
            if self.queue.is_empty() {
                let next = (0..self.entities.len())
                    .min_by_key(|index| self.entities[*index].due)
                    .unwrap_or(0);
                let wait = self.entities[next]
                    .due
                    .saturating_duration_since(Instant::now());
                tokio::time::sleep(wait.min(MAX_WAIT)).await;

                if wait <= MAX_WAIT
                    && let Err(error) = self.read(next).await
                {
                    // The others get their turns. Their success must not hide this failure.
                    self.entities[next].due = Instant::now();
                    self.entities[next].notice = (self.entities.len() > 1)
                        .then_some("the last request has failed; see the log");
                    return Err(error);
                }
            }

            Ok(self.dequeue(room.as_usize()))
        })
    }

    fn take_positions(&mut self) -> SourceOffsets {
        std::mem::take(&mut self.positions)
    }

    fn is_at_end(&self) -> bool {
        self.queue.is_empty()
            && self
                .entities
                .iter()
                .all(|entity| entity.due > Instant::now() + MAX_WAIT)
    }

    fn progress(&self) -> Progress {
        let mut progress = Progress::default();
        (progress.last_contact, progress.contact_interval) =
            (self.last_contact, self.interval().max(self.page_interval()));
        for entity in &self.entities {
            progress
                .warnings
                .extend(entity.misfits.as_ref().map(|(count, first)| {
                    format!("{FIELD_TYPES} was not applied to {count} of the records: {first}")
                }));
            progress.warnings.extend(
                entity
                    .warnings
                    .iter()
                    .map(|(text, place)| format!("{place}, {text}")),
            );
            progress.warnings.extend(
                entity
                    .notice
                    .map(|text| format!("{}, {text}", entity.place())),
            );
        }

        progress.warnings.dedup();
        progress
    }
}

impl Connector for Task {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        let count = max_tasks.clamp(1, self.entities.len());
        let task = |number: usize| {
            let names: Vec<_> = self
                .entities
                .iter()
                .skip(number)
                .step_by(count)
                .map(|it| it.name.as_str())
                .collect();
            let mut settings = self.config.settings().clone();
            settings.insert("entity.names".to_owned(), names.join(","));
            settings
        };
        Box::pin(std::future::ready(Ok((0..count).map(task).collect())))
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async move {
            self.read(0)
                .await
                .err()
                .map(|error| Finding::new("url", error.trace()))
                .into_iter()
                .collect()
        })
    }

    fn check_offset(&self, partition: &Document, offset: Option<&Document>) -> Result<()> {
        let Some(offset) = offset else { return Ok(()) };
        if !self
            .entities
            .iter()
            .any(|entity| *entity.partition == *partition)
        {
            return Err(Error::new(
                r#"the partition must be {"entity": NAME}, with one of entity.names or else "" as the name"#,
            ));
        }
        self.paging.resume(offset).map(drop)
    }
}
