//! Sends the records of each `put` in order, and decides what a status means for them.

use super::{body::Format, login::Login, reporter::Reporter, settings, target::Target};
use bytes::Bytes;
use client::TopicPartition;
use connect_api::{
    Error, Result,
    config_def::{Config, Settings, tolerates_errors},
    connector::{Connector, Finding, SinkReply, SinkTask, Step},
    payload::Parts,
    progress::Progress,
    record::SinkRecord,
};
use connector_support::service::{
    self,
    choice::{self, OnBadRecord},
    refusal,
};
use web::{Method, Response, StatusCode};

/// A request takes no further record beyond this size.
const MAX_BODY_BYTES: usize = 8 << 20;
/// The status 500 blames so many records in a row. If it lasts, it is an outage.
const MAX_BLAMED_RECORDS: u32 = 10;

pub(super) struct Task {
    settings: Settings,
    client: web::Client,
    target: Target,
    method: Method,
    headers: Vec<(String, String)>,
    login: Login,
    format: Format,
    max_records: usize,
    on_tombstone: String,
    on_error: OnBadRecord,
    reporter: Reporter,
    batch: BatchState,
    /// After so many retries, the status 500 blames the records.
    max_retries: Option<u32>,
    /// How many records in a row it has blamed.
    blamed: u32,
    progress: Progress,
}

/// How far a `put` has come. After an outage, the same records come again, and those that were
/// taken are not sent twice.
#[derive(Default)]
struct BatchState {
    first: Option<(TopicPartition, i64)>,
    done: usize,
    /// How often the next record has got the status 500.
    failures: u32,
    reply: SinkReply,
}

/// What a record asks for.
enum Part {
    Send { path: String, body: Vec<u8> },
    Delete { path: String },
    Skip,
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let client = settings::client(config)?;
        let format = Format::new(config)?;
        let kind = if format.is_json {
            "application/json"
        } else {
            "text/plain; charset=UTF-8"
        };
        let mut headers = vec![("Content-Type".to_owned(), kind.to_owned())];
        headers.extend(settings::headers(
            config,
            ["headers", "sensitive.headers"],
            config.string("header.separator"),
        )?);

        let method = [Method::PUT, Method::PATCH]
            .into_iter()
            .find(|it| choice::is(config, "request.method", it.as_str()));
        let target = Target::parse("http.api.url", config.string("http.api.url"))?;
        if config.boolean("ssl.enabled") && !target.server.is_https() {
            return Err(refusal(
                "http.api.url",
                "must begin with `https://`, since ssl.enabled is true",
            ));
        }

        let skips = !choice::is(config, "behavior.on.error", "fail");
        Ok(Self {
            settings: config.settings().clone(),
            client,
            target,
            method: method.unwrap_or(Method::POST),
            headers,
            login: Login::new(config)?,
            format,
            max_records: config.count("batch.max.size"),
            on_tombstone: config.string("behavior.on.null.values").to_lowercase(),
            on_error: OnBadRecord::new(config, skips),
            max_retries: u32::try_from(config.int("status.500.max.retries"))
                .ok()
                .filter(|_| skips || tolerates_errors(config.settings())),
            blamed: 0,
            progress: Progress::default(),
            reporter: Reporter::new(config)?,
            batch: BatchState::default(),
        })
    }

    /// For a task that was made from a translation of these settings.
    pub(super) fn configured_by(mut self, config: &Config, has_base64_decimals: bool) -> Self {
        self.format.has_base64_decimals = has_base64_decimals;
        Self {
            settings: config.settings().clone(),
            ..self
        }
    }

    fn part(&self, SinkRecord { record, at, offset }: &SinkRecord) -> Result<Part> {
        if !record.value.value.is_null() {
            return Ok(Part::Send {
                path: self.target.path(record)?,
                body: self.format.part(record)?,
            });
        }

        match self.on_tombstone.as_str() {
            "delete" => {
                return Ok(Part::Delete {
                    path: self.target.path(record)?,
                });
            }
            "fail" => {
                return Err(Error::new(
                    "the value is null; set behavior.on.null.values to `delete` or `ignore`",
                ));
            }
            "log" => {
                tracing::info!(partition = %at, offset, "a tombstone is skipped");
            }
            _ => {}
        }
        Ok(Part::Skip)
    }

    /// Returns the body for the first record and those behind it that can share its request, and
    /// their number.
    fn batch(&self, records: &[SinkRecord], path: &str, first: Vec<u8>) -> (Vec<u8>, usize) {
        let mut bytes = first.len();
        let mut parts = vec![first];
        let next = records[1..]
            .iter()
            .take_while(|it| it.at == records[0].at && !it.record.value.value.is_null());
        for record in next {
            match self.part(record) {
                Ok(Part::Send { path: own, body })
                    if own == path && bytes + body.len() <= MAX_BODY_BYTES =>
                {
                    bytes += body.len();
                    parts.push(body);
                }
                _ => break,
            }
        }

        (
            self.format
                .body(&parts.iter().map(Vec::as_slice).collect::<Vec<_>>()),
            parts.len(),
        )
    }

    async fn send(
        &mut self,
        method: &Method,
        path: &str,
        body: Bytes,
        records: &[SinkRecord],
    ) -> Result<Response> {
        let mut may_renew = true;
        loop {
            let request = self
                .client
                .request(method.clone(), &self.target.server, path)
                .body(body.clone());
            let offsets: Vec<_> = [records.first(), records[1..].last()]
                .into_iter()
                .flatten()
                .map(|it| it.offset.to_string())
                .collect();
            let mut request = request
                .header("Kafka-Topic", &records[0].at.topic)
                .header("Kafka-Partition", &records[0].at.partition.to_string())
                .header("Kafka-Offset", &offsets.join("-"));
            for (name, value) in &self.headers {
                request = request.header(name, value);
            }
            if let Some(authorization) = self.login.authorization(&self.client).await? {
                request = request.header("Authorization", &authorization);
            }

            let response = service::attempt("the service", request).await?;
            if response.status == StatusCode::INTERNAL_SERVER_ERROR {
                self.batch.failures = self.batch.failures.saturating_add(1);
                if self.blames_records(response.status) {
                    return Ok(response);
                }
            }

            let response = service::unless_outage("the service", response)?;
            if response.status != StatusCode::UNAUTHORIZED || !may_renew || !self.login.renew() {
                return Ok(response);
            }
            may_renew = false;
        }
    }

    /// Whether a status blames the records, and not the login, the URL or the headers, which all
    /// records share.
    fn blames_records(&self, status: StatusCode) -> bool {
        match status.as_u16() {
            500 => {
                self.blamed < MAX_BLAMED_RECORDS
                    && self
                        .max_retries
                        .is_some_and(|max| self.batch.failures > max)
            }
            404 | 410 => self.target.has_key(),
            401 | 402 | 403 | 405 | 406 | 407 | 415 => false,
            _ => status.is_client_error(),
        }
    }

    /// Sends the next request. If the service refuses several records, halves of them show which
    /// one is to blame.
    async fn step(&mut self, records: &[SinkRecord], max_records: &mut usize) -> Result<()> {
        let index = self.batch.done;
        let next = &records[index..records.len().min(index.saturating_add(*max_records))];
        let (method, path, (body, count)) = match self.part(&next[0]) {
            Ok(Part::Send { path, body }) => {
                let batch = self.batch(next, &path, body);
                (self.method.clone(), path, batch)
            }
            Ok(Part::Delete { path }) => (Method::DELETE, path, (Vec::new(), 1)),
            unsent => {
                if let Err(error) = unsent {
                    self.progress.dropped_records +=
                        self.on_error
                            .apply(&mut self.batch.reply, records, index, error);
                }
                self.batch.done += 1;
                return Ok(());
            }
        };

        let response = self
            .send(&method, &path, body.into(), &next[..count])
            .await?;
        let is_gone = method == Method::DELETE
            && response.status == StatusCode::NOT_FOUND
            && self.target.has_key();

        if !response.status.is_success() && !is_gone {
            let error = Error::new(format!(
                "the service refuses the request: {}",
                service::describe(&response)
            ));
            if !self.blames_records(response.status) {
                return Err(error);
            }
            if count > 1 {
                *max_records = count / 2;
                return Ok(());
            }
            self.progress.dropped_records +=
                self.on_error
                    .apply(&mut self.batch.reply, records, index, error);
        }

        self.batch.done += count;
        self.batch.failures = 0;
        self.blamed = if response.status.is_server_error() {
            self.blamed + 1
        } else {
            0
        };
        *max_records = self.max_records.min(max_records.saturating_mul(2));
        for record in &next[..count] {
            self.reporter.report(record, &response).await?;
        }
        Ok(())
    }
}

impl SinkTask for Task {
    fn progress(&self) -> Progress {
        self.progress.clone()
    }

    fn looks_at(&self) -> Parts {
        Parts {
            key: self.target.has_key() || self.format.reads_keys(),
            ..Parts::VALUE
        }
    }

    fn wants_exact_numbers(&self) -> bool {
        // A number without a schema would be taken for a decimal.
        !self.format.has_base64_decimals
    }

    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async move {
            let first = records
                .first()
                .map(|record| (record.at.clone(), record.offset));
            if self.batch.first != first {
                self.batch = BatchState {
                    first,
                    ..BatchState::default()
                };
            }

            self.reporter.connect().await?;
            let mut max_records = self.max_records;
            while self.batch.done < records.len() {
                self.step(records, &mut max_records).await?;
            }

            self.reporter.flush().await?;
            Ok(std::mem::take(&mut self.batch).reply)
        })
    }

    fn revoked<'a>(&'a mut self, _: &'a [TopicPartition]) -> Step<'a, Result<()>> {
        // The records that come again are then others.
        self.batch = BatchState::default();
        Box::pin(async { Ok(()) })
    }
}

impl Connector for Task {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async move { Ok(vec![self.settings.clone(); max_tasks]) })
    }

    /// Tries only the login, because any request to the service may change something.
    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        let blame = |error: Error| {
            if error.is_retriable() {
                error.for_setting("oauth2.token.url")
            } else {
                error
            }
        };
        Box::pin(async move {
            let login = self.login.authorization(&self.client).await;
            login
                .err()
                .map(|error| blame(error).into_finding())
                .into_iter()
                .collect()
        })
    }

    fn check_record(&self, record: &SinkRecord) -> Vec<Finding> {
        self.part(record)
            .err()
            .map(Error::into_finding)
            .into_iter()
            .collect()
    }
}
