//! Writes documents to Firestore with `documents:commit`, which is atomic.
//!
//! Each partition has a position document. A task writes it when it gets the partition, and again
//! in each commit, on the condition that nobody else has written it since. So a task that was
//! replaced cannot put an old value over a newer one.
//!
//! The position is not used to skip records. A reset of the offsets, or a topic that was created
//! again, would then lose them. Its revision is also committed to Kafka. A lower one in Firestore
//! shows that the database was restored or emptied, which is a loss.

use super::{
    credentials::Session,
    document::{self, Layout},
};
use base::ColdSort;
use client::TopicPartition;
use connect_api::{
    Error, Result,
    config_def::{Config, Settings},
    connector::{Connector, Finding, Offsets, SinkReply, SinkTask, Step},
    loss::{AcceptedLosses, CommittedPosition},
    payload::Parts,
    progress::Progress,
    record::SinkRecord,
};
use connector_support::service::{self, refusal};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use web::{Method, Response, StatusCode, Url, percent_encode};

const SCOPE: &str = "https://www.googleapis.com/auth/datastore";
/// Maximum number of records in a commit.
const MAX_WRITES: usize = 400;
/// A commit takes no further record beyond this size. Firestore allows 10 MiB, and its emulator 4.
const MAX_COMMIT_BYTES: usize = 2 << 20;

const WENT_BACK: &str = "Firestore was restored or emptied, and may lack documents";

pub(super) struct Task {
    settings: Settings,
    session: Session,
    layout: Layout,
    /// The beginning of the names of the position documents.
    positions: String,
    /// Marks the position documents that this task has written.
    writer: String,
    /// The update time of each position document, as this task has left it.
    fences: BTreeMap<TopicPartition, String>,
    /// How often each position document is known to have been written.
    revisions: BTreeMap<TopicPartition, u64>,
    accepted: AcceptedLosses,
    progress: Progress,
}

/// The write for the record with this index in its batch.
struct Write {
    index: usize,
    json: String,
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let url = Url::parse(config.string("firestore.url"))
            .map_err(|error| refusal("firestore.url", format!("is no URL: {error}")))?;
        let session = Session::new(config, "Firestore", url, SCOPE)?;
        let of_environment = bucket::process_environment("GOOGLE_CLOUD_PROJECT");
        let project = config
            .optional_string("gcp.firebase.project.id")
            .or(session.project())
            .or(of_environment.as_deref());
        let project = project.ok_or_else(|| refusal("gcp.firebase.project.id", "is missing"))?;
        let root = format!(
            "projects/{project}/databases/{}/documents",
            config.string("firestore.database")
        );
        let connector = document::id(config.settings().get("name").map_or("", String::as_str));
        let positions = format!(
            "{root}/{}/{connector}:",
            collection(config, "firestore.positions.collection")?
        );
        let merges = config.string("insert.mode") == "update";
        let layout = Layout {
            root,
            collection: collection(config, "collection")?,
            merges,
            converts_timestamps: config.lowercase("firestore.precise.timestamps") == "timestamp",
        };
        let writer = format!("{:016x}", rand::random::<u64>());
        Ok(Self {
            settings: config.settings().clone(),
            session,
            layout,
            positions,
            writer,
            fences: BTreeMap::new(),
            revisions: BTreeMap::new(),
            accepted: AcceptedLosses::default(),
            progress: Progress::default(),
        })
    }

    fn position_name(&self, at: &TopicPartition) -> String {
        format!("{}{}:{}", self.positions, at.topic, at.partition)
    }

    /// Returns the write of a position document. `next_offset` is for people who look at it.
    fn position(&self, at: &TopicPartition, next_offset: Option<i64>) -> Value {
        let mut fields = json!({"writer": {"stringValue": self.writer}});
        let revision = self.revisions.get(at).unwrap_or(&0) + 1;
        fields["revision"] = json!({"integerValue": revision.to_string()});
        if let Some(offset) = next_offset {
            fields["offset"] = json!({"integerValue": offset.to_string()});
        }
        let mut write = json!({"update": {"name": self.position_name(at), "fields": fields}});
        if let Some(time) = self.fences.get(at) {
            write["currentDocument"] = json!({"updateTime": time});
        }
        write
    }

    /// Commits the position of a partition and the writes behind it.
    async fn commit(
        &mut self,
        at: &TopicPartition,
        next_offset: Option<i64>,
        writes: &[Write],
    ) -> Result<Response> {
        let mut body = format!(r#"{{"writes":[{}"#, self.position(at, next_offset));
        for write in writes {
            body.extend([",", &write.json]);
        }

        let path = format!("{}:commit", path(&self.layout.root));
        let response = self.session.send(Method::POST, &path, body + "]}").await?;
        if response.status.is_success() {
            let answer = service::body(&response);
            let time = answer
                .pointer("/writeResults/0/updateTime")
                .and_then(Value::as_str);
            let time =
                time.ok_or_else(|| Error::new("firestore.url does not answer as Firestore does"))?;
            self.fences.insert(at.clone(), time.to_owned());
            *self.revisions.entry(at.clone()).or_default() += 1;
        }
        Ok(response)
    }

    /// Takes partitions over from whichever task had them.
    async fn fence(&mut self, partitions: &[TopicPartition]) -> Result<()> {
        self.fences.retain(|at, _| !partitions.contains(at));
        self.check_revisions(partitions).await?;

        for at in partitions {
            let response = self.commit(at, None, &[]).await?;
            if !response.status.is_success() {
                return Err(failure(&response));
            }
        }
        Ok(())
    }

    /// Fails if position documents are older than the last commit says. One decision covers all.
    async fn check_revisions(&mut self, partitions: &[TopicPartition]) -> Result<()> {
        let mut outdated = Vec::new();
        for at in partitions {
            let Some(&known) = self.revisions.get(at) else {
                continue;
            };
            match self.read_position(at).await {
                Ok(document) if revision(&document) < known => {
                    outdated.push(format!("{at} revision {known}"));
                }
                Ok(_) => {}
                Err(error) if error.is_retriable() => return Err(error),
                // An account that may only write goes without this check.
                Err(error) => {
                    tracing::warn!(partition = %at, %error, "cannot read a position document");
                    self.warn(
                        "a restore of Firestore may go unnoticed; give the account the right to \
                         read firestore.positions.collection",
                    );
                }
            }
        }

        if outdated.is_empty() {
            return Ok(());
        }
        outdated.cold_sort();
        let message = format!(
            "{WENT_BACK}. Reset the connector's offsets to write them again. If the loss is \
             accepted, the sink goes on without them"
        );
        self.accepted.check(&outdated.join(", "), &message)
    }

    /// Returns a position document, or null if there is none.
    async fn read_position(&mut self, at: &TopicPartition) -> Result<Value> {
        let response = self
            .session
            .send(Method::GET, &path(&self.position_name(at)), String::new())
            .await?;
        match response.status {
            StatusCode::NOT_FOUND => Ok(Value::Null),
            status if status.is_success() => Ok(service::body(&response)),
            _ => Err(failure(&response)),
        }
    }

    fn warn(&mut self, warning: &str) {
        tracing::warn!("{warning}");
        if !self.progress.warnings.iter().any(|known| known == warning) {
            self.progress.warnings.push(warning.to_owned());
        }
    }

    /// Finds out why a position document has changed. A commit whose response was lost is the
    /// task's own change.
    async fn recover(&mut self, at: &TopicPartition) -> Result<()> {
        let document = self.read_position(at).await?;
        let is_own = document["fields"]["writer"]["stringValue"] == self.writer.as_str();

        // The next task reports the loss, for all partitions at once. A successor's revision can be
        // lower too, because it goes on at the last commit.
        let is_outdated = self.revisions.get(at) > Some(&revision(&document));
        if document.is_null() || is_own && is_outdated {
            return Err(Error::new(WENT_BACK));
        }

        match document["updateTime"].as_str() {
            Some(time) if is_own && self.fences.get(at).is_none_or(|known| known != time) => {
                self.fences.insert(at.clone(), time.to_owned());
                Ok(())
            }
            Some(_) if is_own => Err(Error::retriable(
                "Firestore has refused a commit although its condition holds",
            )),
            Some(_) => Err(Error::new(format!(
                "another task writes {at} to Firestore now; if this one was not replaced, two \
                 connectors have the same name"
            ))),
            None => Err(Error::new(
                "firestore.url does not answer as Firestore does",
            )),
        }
    }

    /// Writes the records of one partition in order. If Firestore finds a commit invalid, halves of
    /// it show which record is to blame.
    async fn write(
        &mut self,
        records: &[SinkRecord],
        mut writes: &[Write],
        reply: &mut SinkReply,
    ) -> Result<()> {
        let mut max_writes = MAX_WRITES;
        while let Some(first) = writes.first() {
            let at = &records[first.index].at;
            if !self.fences.contains_key(at) {
                self.fence(std::slice::from_ref(at)).await?;
            }

            let count = service::leading(
                writes.iter().take(max_writes).map(|write| write.json.len()),
                MAX_COMMIT_BYTES,
            );
            let (batch, rest) = writes.split_at(count);
            let response = self
                .commit(at, Some(records[batch[count - 1].index].offset + 1), batch)
                .await?;

            match service::body(&response)["error"]["status"].as_str() {
                _ if response.status.is_success() => {
                    (writes, max_writes) = (rest, MAX_WRITES.min(max_writes * 2));
                }
                Some("FAILED_PRECONDITION" | "NOT_FOUND") => self.recover(at).await?,
                Some("INVALID_ARGUMENT") if count > 1 => max_writes = count / 2,
                Some("INVALID_ARGUMENT") => {
                    reply.rejected.push((first.index, failure(&response)));
                    writes = rest;
                }
                _ => return Err(failure(&response)),
            }
        }
        Ok(())
    }
}

impl SinkTask for Task {
    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn progress(&self) -> Progress {
        self.progress.clone()
    }

    fn restore(&mut self, at: &TopicPartition, committed: &CommittedPosition) {
        if let Some(revision) = committed
            .bookmark
            .as_ref()
            .and_then(|text| text.parse().ok())
        {
            self.revisions.insert(at.clone(), revision);
        }
    }

    fn bookmark(&self, at: &TopicPartition) -> Option<String> {
        self.revisions.get(at).map(u64::to_string)
    }

    fn looks_at(&self) -> Parts {
        Parts::KEY | Parts::VALUE
    }

    fn assigned<'a>(&'a mut self, partitions: &'a [TopicPartition]) -> Step<'a, Result<Offsets>> {
        Box::pin(async move {
            match self.fence(partitions).await {
                // `put` tries again, and an outage then shows in the status.
                Err(error) if error.is_retriable() => {}
                fenced => fenced?,
            }
            Ok(Offsets::new())
        })
    }

    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async move {
            let mut reply = SinkReply::default();
            let mut by_partition: BTreeMap<&TopicPartition, Vec<Write>> = BTreeMap::new();
            for (index, record) in records.iter().enumerate() {
                match self.layout.write(record) {
                    Ok(json) => by_partition
                        .entry(&record.at)
                        .or_default()
                        .push(Write { index, json }),
                    Err(error) => reply.rejected.push((index, error)),
                }
            }

            for writes in by_partition.values() {
                self.write(records, writes, &mut reply).await?;
            }
            reply.rejected.cold_sort_by_key(|(index, _)| *index);
            Ok(reply)
        })
    }

    fn revoked<'a>(&'a mut self, partitions: &'a [TopicPartition]) -> Step<'a, Result<()>> {
        self.revisions.retain(|at, _| !partitions.contains(at));
        self.fences.retain(|at, _| !partitions.contains(at));
        Box::pin(async { Ok(()) })
    }
}

impl Connector for Task {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async move { Ok(vec![self.settings.clone(); max_tasks]) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async {
            let path = format!("{}:commit", path(&self.layout.root));
            let error = match self
                .session
                .send(Method::POST, &path, "{}".to_owned())
                .await
            {
                Ok(response) if response.status.is_success() => return Vec::new(),
                Ok(response) => failure(&response).for_setting("firestore.database"),
                Err(error) if error.is_retriable() => error.for_setting("firestore.url"),
                Err(error) => error,
            };
            vec![error.into_finding()]
        })
    }

    fn check_record(&self, record: &SinkRecord) -> Vec<Finding> {
        self.layout
            .write(record)
            .err()
            .map(|error| error.for_setting("value.converter").into_finding())
            .into_iter()
            .collect()
    }
}

/// Returns how often a position document was written.
fn revision(document: &Value) -> u64 {
    let text = document["fields"]["revision"]["integerValue"].as_str();
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// Returns the path of a collection in a setting.
fn collection(config: &Config, key: &str) -> Result<String> {
    let path = config.string(key).trim_matches('/');
    let is_valid = |part: &str| {
        !part.is_empty() && document::id(&part.replace('%', "")) == part.replace('%', "")
    };
    if path.split('/').count().is_multiple_of(2) || !path.split('/').all(is_valid) {
        return Err(refusal(
            key,
            format!("is `{path}`, but a collection looks like `orders` or `shops/chur/orders`"),
        ));
    }
    Ok(path.to_owned())
}

/// Returns the path of the REST resource with this name.
fn path(name: &str) -> String {
    name.split('/').fold("/v1".to_owned(), |path, part| {
        format!("{path}/{}", percent_encode(part))
    })
}

fn failure(response: &Response) -> Error {
    let message = format!(
        "Firestore refuses the request: {}",
        service::describe(response)
    );
    // 409 says that another commit has touched the same documents, and 499 that Google has
    // cancelled the request.
    if response.status == StatusCode::CONFLICT || response.status.as_u16() == 499 {
        Error::retriable(message)
    } else {
        Error::new(message)
    }
}
