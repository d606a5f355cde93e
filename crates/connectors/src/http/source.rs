//! Polls a service for pages of JSON, and makes a record of each item.
//!
//! A service has no id for its history. So each position names the last record and the request that returned it. That request is repeated
//! with each page: if the record is gone, the offset may point into other data.

mod json;
mod paging;
mod request;
mod settings;

pub(super) use settings::definition;

use crate::service::{choice, refusal};
use client::ByteCount;
use connect_api::{
    Error, Result,
    config_def::{Config, Settings},
    connector::{Connector, Finding, SourceTask, Step},
    loss::AcceptedLosses,
    progress::Progress,
    record::{Document, Record, SourceOffsets, SourcePartition, SourceRecord, document},
};
use paging::{Page, Paging, Position};
use request::{ENTITY, Service};
use schema::data::Data;
use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

/// Maximum time that a poll waits for the next request.
const MAX_WAIT: Duration = Duration::from_secs(1);

pub(super) struct Task {
    config: Config,
    service: Service,
    paging: Paging,
    entities: Vec<Entity>,
    /// The records of the last page that were not returned yet, each with its share of the page's bytes.
    queue: VecDeque<(SourceRecord, usize)>,
    /// Positions behind pages without records.
    positions: SourceOffsets,
    accepted: AcceptedLosses,
    last_contact: Option<Instant>,
}

struct Entity {
    name: String,
    partition: SourcePartition,
    position: Position,
    due: Instant,
    /// Whether the last response had nothing at the pointer to its records.
    lacks_data: bool,
    warning: Option<String>,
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
        let entity = |name: String| Entity {
            partition: document([("entity", name.as_str().into())]).into(),
            name,
            position: paging.start(),
            due: Instant::now(),
            lacks_data: false,
            warning: None,
        };
        Ok(Self {
            entities: names.into_iter().map(entity).collect(),
            config: config.clone(),
            service,
            paging,
            queue: VecDeque::new(),
            positions: SourceOffsets::new(),
            accepted: AcceptedLosses::default(),
            last_contact: None,
        })
    }

    fn interval(&self) -> Duration {
        self.config.millis("request.interval.ms").unwrap_or_default()
    }

    /// Reads the next page of an entity into the queue.
    async fn read(&mut self, index: usize) -> Result<()> {
        let Entity { name, position, .. } = &self.entities[index];
        let response = self.service.send(name, &position.offset).await?;
        self.last_contact = Some(Instant::now());
        let page = self.paging.page(request::body_of(&response)?)?;
        // The check comes second, so that it also covers this page.
        if self.check_history(index, &page).await? {
            self.enqueue(index, page, response.body.len())?;
        }
        Ok(())
    }

    /// Looks for the last record. Returns `false` if the entity begins again after an accepted loss.
    async fn check_history(&mut self, index: usize, page: &Page) -> Result<bool> {
        let (entity, mode) = (&mut self.entities[index], self.config.lowercase("mainstem.history.check"));
        let Some(last) = entity.position.last.clone().filter(|_| mode != "none") else { return Ok(true) };
        let is_there = if last.request == entity.position.offset {
            self.paging.has_last(&entity.position, page)
        } else {
            let response = self.service.send(&entity.name, &last.request).await?;
            if matches!(response.status.as_u16(), 400 | 404 | 410 | 422) {
                let status = response.status;
                entity.warning = Some(format!(
                    "the request for an earlier page got {status}, so a restore would not be noticed"
                ));
                return Ok(true);
            }
            self.paging.has_last(&entity.position, &self.paging.page(request::body_of(&response)?)?)
        };
        if is_there {
            return Ok(true);
        }
        let place = format!("{} {}", entity.name, last.request);
        let change = format!(
            "the last record that was read has changed or left the page `{}`, so others may be skipped",
            place.trim()
        );
        if mode == "warn" {
            entity.warning = Some(change);
            return Ok(true);
        }
        let advice = "If records of this service change or expire, set mainstem.history.check=none first. Otherwise all pages are read again";
        self.accepted.check(&format!("http {place} {}", last.checksum), &format!("{change}. {advice}"))?;
        entity.position = self.paging.start();
        self.positions.insert(entity.partition.clone(), entity.position.to_offset());
        Ok(false)
    }

    fn enqueue(&mut self, index: usize, page: Page, bytes: usize) -> Result<()> {
        let (interval, entity) = (self.interval(), &mut self.entities[index]);
        entity.lacks_data = page.lacks_data;
        let (items, end) = self.paging.advance(&entity.position, page)?;
        if items.is_empty() && end != entity.position {
            self.positions.insert(entity.partition.clone(), end.to_offset());
        }
        let has_more = end.offset != entity.position.offset;
        let pause = self.config.millis("mainstem.page.interval.ms").filter(|_| has_more).unwrap_or(interval);
        (entity.position, entity.due) = (end, Instant::now() + pause);
        let topic = self.config.string("topic.name.pattern").replace(ENTITY, &entity.name);
        let (share, has_schema) =
            (bytes / items.len().max(1), choice::is(&self.config, "mainstem.value.type", "struct"));
        for (value, position) in items {
            let value = if has_schema { json::with_schema(value) } else { Data::schemaless(value) };
            let (record, offset) = (Record::new(topic.as_str(), value), position.map(|it| it.to_offset()));
            self.queue
                .push_back((SourceRecord { record, partition: entity.partition.clone(), offset }, share));
        }
        Ok(())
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
                    entity.position = self.paging.resume(offset)?;
                }
            }
            Ok(())
        })
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async move {
            if self.queue.is_empty() {
                let next =
                    (0..self.entities.len()).min_by_key(|index| self.entities[*index].due).unwrap_or(0);
                let wait = self.entities[next].due.saturating_duration_since(Instant::now());
                tokio::time::sleep(wait.min(MAX_WAIT)).await;
                if wait <= MAX_WAIT {
                    self.read(next).await?;
                }
            }
            let count = crate::service::leading(self.queue.iter().map(|(_, bytes)| *bytes), room.as_usize());
            Ok(self.queue.drain(..count).map(|(record, _)| record).collect())
        })
    }

    fn take_positions(&mut self) -> SourceOffsets {
        std::mem::take(&mut self.positions)
    }

    fn is_at_end(&self) -> bool {
        self.queue.is_empty() && self.entities.iter().all(|entity| entity.due > Instant::now() + MAX_WAIT)
    }

    fn progress(&self) -> Progress {
        let mut progress = Progress::default();
        (progress.last_contact, progress.contact_interval) = (self.last_contact, self.interval());
        progress.warnings.extend(self.entities.iter().filter_map(|entity| entity.warning.clone()));
        if self.entities.iter().any(|entity| entity.lacks_data) {
            progress
                .warnings
                .push("the last response has nothing at http.response.data.json.pointer".to_owned());
        }
        progress
    }
}

impl Connector for Task {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        let count = max_tasks.clamp(1, self.entities.len());
        let task = |number: usize| {
            let names: Vec<_> =
                self.entities.iter().skip(number).step_by(count).map(|it| it.name.as_str()).collect();
            let mut settings = self.config.settings().clone();
            settings.insert("entity.names".to_owned(), names.join(","));
            settings
        };
        Box::pin(std::future::ready(Ok((0..count).map(task).collect())))
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async move {
            self.read(0).await.err().map(|error| Finding::new("url", error.trace())).into_iter().collect()
        })
    }

    fn check_offset(&self, partition: &Document, offset: Option<&Document>) -> Result<()> {
        let Some(offset) = offset else { return Ok(()) };
        if !self.entities.iter().any(|entity| *entity.partition == *partition) {
            return Err(Error::new(
                r#"the partition must be {"entity": NAME}, with one of entity.names or else "" as the name"#,
            ));
        }
        self.paging.resume(offset).map(drop)
    }
}
