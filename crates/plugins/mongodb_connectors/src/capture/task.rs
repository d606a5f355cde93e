//! The task of both sources. Each poll either takes one step towards a batch, or converts a part of
//! one.

use super::{
    CopyMode, Effect, Format, Plan,
    copy::CopyPart,
    hiding,
    position::{Position, at_other_addresses, time_of},
    requests,
};
use crate::{
    bson::{Bson, Document, write_json::JsonStyle},
    client::{Client, Cursor},
    report,
};
use base::ColdSort;
use base::hex::uuid;
use client::ByteCount;
use connect_api::{
    Error, Result,
    connector::{SourceTask, Step},
    loss::AcceptedLosses,
    progress::Progress,
    record::{Record, SourceOffset, SourceOffsets, SourceRecord},
};
use database_connectors::cdc::signals::SignalTopic;
use schema::data::{Data, Schema};
use std::{
    collections::VecDeque,
    mem,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::sleep;

const IDLE_INTERVAL: Duration = Duration::from_millis(100);
const SERVER_CHECK_INTERVAL: Duration = Duration::from_secs(10);

enum Phase {
    /// There is no position yet.
    Fresh,
    /// A crash must not forget where the changes behind a copy begin, or copied documents would
    /// miss their deletes.
    AwaitingFirstCommit,
    /// The position decides what comes next.
    Resuming,
    /// The collections that remain. The cursor reads the first.
    Copying(VecDeque<CopyPart>),
    /// With the fragments of a split event that have come so far.
    Streaming(Document),
    Finished,
}

pub(crate) struct Task {
    pub(crate) client: Client,
    pub(crate) plan: Plan,
    format: Box<dyn Format>,
    phase: Phase,
    cursor: Option<Cursor>,
    position: Position,
    /// The last position that the worker has got.
    reported: Position,
    /// What this connector has stored for the same collections at other addresses.
    other_addresses: Vec<Position>,
    /// A bad record that waits until those before it are returned.
    failure: Option<Error>,
    /// The newest record of a copy. It waits until it is known whether it is the last, whose offset
    /// ends the copy.
    last_copied: Option<Record>,
    signals: Option<SignalTopic>,
    accepted: AcceptedLosses,
    progress: Progress,
    last_heartbeat: Instant,
    last_server_check: Instant,
    is_preview: bool,
}

impl Task {
    pub(crate) fn new(client: Client, plan: Plan, format: Box<dyn Format>) -> Self {
        Self {
            client: client.for_reading(),
            plan,
            format,
            phase: Phase::Fresh,
            cursor: None,
            position: Position::default(),
            reported: Position::default(),
            other_addresses: Vec::new(),
            failure: None,
            signals: None,
            last_copied: None,
            accepted: AcceptedLosses::default(),
            progress: Progress::default(),
            last_heartbeat: Instant::now(),
            last_server_check: Instant::now(),
            is_preview: false,
        }
    }

    /// Adds a warning to the status.
    pub(crate) fn warn(&mut self, warning: &str) {
        report::warn(&mut self.progress, warning.to_owned());
    }

    fn resume(&mut self, from: &SourceOffsets) -> Result<()> {
        let channel = self
            .plan
            .signal_channel
            .clone()
            .filter(|_| !self.is_preview);
        self.signals =
            channel.map(|channel| SignalTopic::open(channel, from.get(&self.plan.partition)));

        let stored = from
            .get(&self.plan.partition)
            .map(|offset| self.plan.offsets.read(offset))
            .transpose()?;
        let is_new = stored.is_none();
        if is_new {
            self.other_addresses = at_other_addresses(&self.plan.partition, from);
        }

        let position = stored.unwrap_or_else(|| self.plan.start_time.map(Position::at_time));
        let Some(mut position) = position.filter(|it| !self.accepted.contains(&it.generation))
        else {
            return Ok(());
        };

        if self.plan.copy == CopyMode::Never {
            position.copy.take_if(|signal| signal.is_empty());
        } else if is_new || self.plan.copy == CopyMode::Always {
            // The copy that a signal has asked for has other collections.
            position
                .copied
                .take_if(|_| position.copy.as_deref() != Some(""));
            position.copy = Some(String::new());
        }

        (self.position, self.phase) = (position, Phase::Resuming);
        Ok(())
    }

    async fn step(&mut self) -> Result<()> {
        if matches!(self.phase, Phase::Streaming(_))
            && let Some(signal) = self.signals.as_mut().and_then(SignalTopic::try_next)
        {
            let effect = self
                .format
                .signal(&signal.kind, signal.data.unwrap_or_default().to_string());
            self.apply(effect);
        }

        // After an error the cursor is gone. The copy or the stream goes on at its position.
        let cursor = self.cursor.take();
        let response = match (&mut self.phase, cursor) {
            (Phase::Fresh, _) => return self.begin().await,
            (Phase::Resuming, _) | (Phase::Streaming(_), None) => return self.open().await,
            (phase, Some(cursor)) if cursor.is_open() => {
                let mut request = cursor.get_more();
                if self.plan.fetch_size > 0 {
                    request = request.with("batchSize", self.plan.fetch_size);
                }
                if matches!(phase, Phase::Streaming(_)) {
                    request = request.with("maxTimeMS", requests::AWAIT_MS);
                    if self.last_server_check.elapsed() >= SERVER_CHECK_INTERVAL {
                        self.last_server_check = Instant::now();
                        self.client.check_server().await?;
                    }
                }
                self.client.send(request).await?
            }
            (Phase::Copying(remaining), finished) => {
                if finished.is_some() {
                    remaining.pop_front();
                }
                let Some(next) = remaining.front_mut() else {
                    if let Some(last) = &mut self.last_copied {
                        self.format.end_copy(last);
                    }
                    self.position.copied = None;
                    (self.position.copy, self.phase) = (None, Phase::Resuming);
                    return Ok(());
                };
                requests::copy(&mut self.client, &self.plan, &self.position, next).await?
            }
            // A drop or a rename closes the cursor of a stream. The next step opens it behind that
            // event.
            (Phase::AwaitingFirstCommit | Phase::Finished | Phase::Streaming(_), _) => {
                sleep(IDLE_INTERVAL).await;
                return Ok(());
            }
        };
        self.receive(response)
    }

    async fn begin(&mut self) -> Result<()> {
        let replica_set = requests::replica_set_id(&mut self.client).await?;
        if let Some(mut position) = self.inherited_position(replica_set.as_deref())? {
            if self.plan.copy == CopyMode::Never {
                position.copy.take_if(|signal| signal.is_empty());
            }
            (self.position, self.phase) = (position, Phase::Resuming);
            return Ok(());
        }

        let token = Some(requests::present_token(&mut self.client, &self.plan).await?);
        let copy = (self.plan.copy != CopyMode::Never).then(String::new);
        self.phase = if copy.is_some() && !self.is_preview {
            Phase::AwaitingFirstCommit
        } else {
            Phase::Resuming
        };
        self.position = Position {
            token,
            copy,
            replica_set,
            generation: uuid(rand::random()),
            ..Position::default()
        };
        Ok(())
    }

    /// Returns the newest position that this replica set has under another address. One that may
    /// or may not be its own is a loss.
    fn inherited_position(&mut self, replica_set: Option<&str>) -> Result<Option<Position>> {
        let is_same = |it: &Position| Some(it.replica_set.as_deref()? == replica_set?);
        let newest = mem::take(&mut self.other_addresses)
            .into_iter()
            .filter(|it| is_same(it) != Some(false) && !self.accepted.contains(&it.generation))
            .max_by_key(Position::time);

        match newest {
            Some(position) if is_same(&position).is_none() => Err(Error::loss(
                &position.generation,
                "the connector has an offset for other hosts. If they are the same deployment, set \
                 offset.partition.name to the `ns` of that offset to go on there. If you accept \
                 the loss, the connector starts without an offset, and changes can be missing",
            )),
            newest => Ok(newest),
        }
    }

    async fn open(&mut self) -> Result<()> {
        if self.position.copy.is_none() && self.plan.copy == CopyMode::InitialOnly {
            self.phase = Phase::Finished;
            return Ok(());
        }

        if let Some(reason) =
            requests::other_history(&mut self.client, &self.plan, &mut self.position).await?
        {
            return self.report_gap(&reason);
        }

        if let Some(signal) = &self.position.copy {
            let mut all = requests::collections(&mut self.client, &self.plan.scope).await?;
            all.cold_sort();
            self.format.begin_copy(signal);
            let mut parts = VecDeque::new();
            for from in all {
                if let Some(pipeline) = self.format.copy_pipeline(&from, signal) {
                    parts.push_back(CopyPart {
                        path_hash: CopyPart::path_hash(parts.back(), &from),
                        id_path: self.format.id_path(&pipeline),
                        from,
                        pipeline,
                    });
                }
            }

            if let Some(copied) = &self.position.copied {
                copied.skip_finished(&mut parts);
            }
            self.phase = Phase::Copying(parts);
            return Ok(());
        }

        self.phase = Phase::Streaming(Document::default());
        let response = requests::open_stream(&mut self.client, &self.plan, &self.position).await?;
        self.receive(response)
    }

    fn receive(&mut self, response: Document) -> Result<()> {
        if matches!(self.phase, Phase::Streaming(_))
            && let Some(reason) = requests::gap_in(&response)
        {
            if requests::is_too_large(&response) && self.plan.copy != CopyMode::WhenNeeded {
                return Err(Error::new(format!(
                    "{reason}. Nothing is lost; add that stage, or give Debezium's connector \
                     cursor.oversize.handling.mode=split"
                )));
            }
            return self.report_gap(&reason);
        }

        let newest = response.timestamp("operationTime");
        let reached = self
            .cursor
            .insert(Cursor::new(response)?)
            .resume_token
            .as_ref()
            .and_then(time_of);
        self.progress.lag_time = newest
            .zip(reached)
            .map(|(newest, reached)| Duration::from_secs(newest.saturating_sub(reached) >> 32));
        Ok(())
    }

    fn report_gap(&mut self, reason: &str) -> Result<()> {
        let next = match self.plan.copy {
            CopyMode::Never => "goes on with new changes",
            _ => "copies all documents again, which brings back no deletes",
        };
        let gap = format!("changes of MongoDB are missing: {reason}");
        if self.plan.copy != CopyMode::WhenNeeded {
            return Err(Error::loss(
                &self.position.generation,
                format!("{gap}. If you accept that, the connector {next}"),
            ));
        }
        report::warn(&mut self.progress, format!("{gap}. The connector {next}"));
        self.phase = Phase::Fresh;
        Ok(())
    }

    fn has_batch(&self) -> bool {
        let cursor = self.cursor.as_ref();
        cursor.is_some_and(|cursor| !cursor.batch.is_empty())
    }

    /// Converts documents of the cursor's batch.
    fn drain(&mut self, room: usize) -> Result<Vec<SourceRecord>> {
        let mut records = Vec::from_iter(self.last_copied.take());
        let mut bytes = 0;
        let limit = records.len() + self.plan.max_poll_records;
        while bytes <= room
            && records.len() < limit
            && let Some(encoded) = self
                .cursor
                .as_mut()
                .and_then(|cursor| cursor.batch.pop_front())
        {
            bytes += encoded.len();
            let document = match self.decode(&encoded) {
                Ok(document) => document,
                Err(error) => {
                    self.failure = Some(error.unrelated_to_record());
                    return Ok(self.with_position(records));
                }
            };
            let Some(mut document) = self.assemble(document) else {
                continue;
            };

            let part = match &self.phase {
                Phase::Copying(remaining) => remaining.front(),
                _ => None,
            };
            let reached = part.map(|part| part.position_of(&document));
            let before = records.len();
            match self
                .format
                .convert(&mut document, part.map(|it| &it.from), &mut records)
            {
                Ok(effect) => {
                    if let Err(loss) = self.check_divergence(&effect, &document) {
                        self.failure = Some(loss);
                        return Ok(self.with_position(records));
                    }
                    if records.len() > before {
                        self.position.copied = reached;
                    }
                    self.pass(document);
                    self.apply(effect);
                }
                Err(error) if error.is_unrelated_to_record() => return Err(error),
                Err(error) => {
                    let good = self.with_position(records);
                    let value = Data::new(Schema::string(), JsonStyle::RELAXED.document(&document));
                    self.pass(document);
                    let bad = self
                        .with_position(vec![Record::new(self.plan.scope.to_string(), value)])
                        .remove(0);
                    self.failure = Some(error.about(bad));
                    return Ok(good);
                }
            }
        }

        self.last_copied = records.pop_if(|_| matches!(self.phase, Phase::Copying(_)));
        self.end_batch(&mut records);
        Ok(self.with_position(records))
    }

    /// The loss is named after the event's resume token, so that accepting it passes only this one.
    fn check_divergence(&self, effect: &Effect, event: &Document) -> Result<()> {
        let Effect::Diverged(reason) = effect else {
            return Ok(());
        };
        let id = format!("event {}", event.text("_id._data").unwrap_or_default());
        let message = format!("{reason} (skipped.operations=t goes on in such cases)");
        self.accepted.check(&id, &message)
    }

    fn apply(&mut self, effect: Effect) {
        match effect {
            Effect::None => {}
            Effect::Dropped(reason) | Effect::Diverged(reason) => {
                report::count_dropped(&mut self.progress, reason);
            }
            Effect::Copy(signal) => {
                self.position.copied = None;
                (self.position.copy, self.phase, self.cursor) =
                    (Some(signal), Phase::Resuming, None);
            }
        }
    }

    fn offset(&self) -> Option<SourceOffset> {
        let mut offset = self.plan.offsets.write(&self.position)?;
        if let Some(signals) = &self.signals {
            signals.store(&mut offset);
        }
        Some(offset)
    }

    fn decode(&mut self, encoded: &[u8]) -> Result<Document> {
        Document::decode(encoded).or_else(|_| {
            let document = Document::decode_lossy(encoded)?;
            let id = document
                .find("documentKey._id")
                .or(document.get("_id"))
                .unwrap_or(&Bson::Null);
            let id = JsonStyle::RELAXED.value(id);
            let problem = format!("the document {id:.100} has invalid UTF-8");

            // No setting could keep such a text, so one decision covers all documents.
            let message = format!(
                "{problem}. If you accept that, U+FFFD replaces such bytes in this and all later \
                 documents"
            );
            self.accepted.check("invalid UTF-8", &message)?;

            let warning = format!("{problem}, which is replaced by U+FFFD");
            report::warn(&mut self.progress, warning);
            Ok(document)
        })
    }

    /// Joins the fragments of `$changeStreamSplitLargeEvent`. Returns `None` before the last.
    fn assemble(&mut self, mut document: Document) -> Option<Document> {
        let Phase::Streaming(fragments) = &mut self.phase else {
            return Some(document);
        };
        let Some(split) = document.take_document("splitEvent") else {
            return Some(document);
        };
        document
            .0
            .into_iter()
            .for_each(|(name, value)| fragments.set(&name, value));
        (split.int("fragment") == split.int("of")).then(|| mem::take(fragments))
    }

    /// Moves the position behind an event.
    fn pass(&mut self, mut event: Document) {
        if matches!(self.phase, Phase::Streaming(_))
            && let Some(token) = event.take_document("_id")
        {
            self.position.last_event = time_of(&token);
            self.position.token = Some(token);
        }
    }

    /// The position also follows the changes of other collections, so that it stays within the
    /// oplog.
    fn end_batch(&mut self, records: &mut Vec<Record>) {
        let (Phase::Streaming(fragments), Some(cursor)) = (&self.phase, &mut self.cursor) else {
            return;
        };
        let is_complete = cursor.batch.is_empty() && fragments.0.is_empty();
        let Some(token) = cursor.resume_token.take_if(|_| is_complete) else {
            return;
        };

        if self
            .plan
            .heartbeat_interval
            .is_some_and(|interval| self.last_heartbeat.elapsed() >= interval)
        {
            self.last_heartbeat = Instant::now();
            records.push(self.format.heartbeat(&token));
        }

        // Tokens are ordered as their texts. A stream that has just been opened can report an
        // earlier one.
        if token.text("_data") >= self.position.token.as_ref().and_then(|it| it.text("_data")) {
            self.position.token = Some(token);
        }
    }

    /// The offset of the last record covers the others.
    fn with_position(&mut self, records: Vec<Record>) -> Vec<SourceRecord> {
        let wrap = |record| SourceRecord {
            record,
            partition: Arc::clone(&self.plan.partition),
            offset: None,
        };
        let mut records: Vec<_> = records.into_iter().map(wrap).collect();
        if let Some(last) = records.last_mut() {
            last.offset = self.offset();
            self.reported = self.position.clone();
        }
        records
    }
}

impl SourceTask for Task {
    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn progress(&self) -> Progress {
        let mut progress = self.progress.clone();
        if !matches!(self.phase, Phase::AwaitingFirstCommit | Phase::Finished) {
            progress.last_contact = self.client.last_contact;
        }
        if let Phase::Copying(remaining) = &self.phase {
            progress
                .gauges
                .push(("snapshot_remaining_tables", remaining.len() as u64));
        }
        progress
    }

    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        Box::pin(std::future::ready(self.resume(from)))
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async move {
            if let Some(failure) = self.failure.take() {
                return Err(failure);
            }
            if !self.has_batch() {
                self.step().await.map_err(Error::unrelated_to_record)?;
            }
            if self.has_batch() {
                hiding::check(&mut self.client, &mut self.plan, &*self.format)
                    .await
                    .map_err(Error::unrelated_to_record)?;
            }

            let records = self.drain(room.as_usize())?;
            self.format.check_patterns()?;
            Ok(records)
        })
    }

    fn take_positions(&mut self) -> SourceOffsets {
        if self.position == self.reported {
            return SourceOffsets::new();
        }
        self.reported = self.position.clone();
        self.offset()
            .map(|offset| (Arc::clone(&self.plan.partition), offset))
            .into_iter()
            .collect()
    }

    fn will_be_shown(&mut self) {
        (self.is_preview, self.plan.copy) = (true, CopyMode::InitialOnly);
    }

    fn is_at_end(&self) -> bool {
        matches!(self.phase, Phase::Finished)
    }

    fn delivered<'a>(&'a mut self, up_to: &'a SourceOffsets) -> Step<'a, Result<()>> {
        if matches!(self.phase, Phase::AwaitingFirstCommit)
            && up_to.get(&self.plan.partition) == self.offset().as_ref()
        {
            self.phase = Phase::Resuming;
        }
        Box::pin(async { Ok(()) })
    }
}
