//! Writes one task's records to one table, and commits them with their offsets.

use super::{
    batch::Batch,
    capture::{self, CaptureChecks},
    data_file::Layout,
    index::{self, Index, Key},
    offsets::{Assignment, Cursor, Position},
    plan::Plan,
    rescaling,
    rows::{
        change::{Change, Event},
        convert::{self, Row},
        evolve::Evolution,
    },
    snapshot::{self, Draft},
    spec::{column::Type, manifest::Content},
    table::{ATTEMPTS, Table},
    tombstones::{self, KeyForm, KeyForms, TombstoneMode},
    upkeep::Upkeep,
    upserts::{Ids, Upserts},
};
use base::CollectOrdered;
use client::TopicPartition;
use connect_api::{Error, Result, partial::PartialUpdate};
use schema::data::{Schema, View};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

const MAX_NAMED_FIELDS: usize = 10;
/// Uploaded files must not become old enough to be deleted as orphans.
const MAX_BATCH_AGE: Duration = Duration::from_secs(48 * 3600);

/// Why a record can never be written, if that is so.
pub(super) type Rejection = Option<String>;

pub(super) struct Writer {
    pub(super) table: Table,
    pub(super) cursors: BTreeMap<TopicPartition, Cursor>,
    pub(super) batch: Batch,
    pub(super) upserts: Option<Upserts>,
    pub(super) upkeep: Upkeep,
    /// Some of the fields that were left out for lack of a column.
    pub(super) omitted: BTreeSet<String>,
    pub(super) has_shifted_times: bool,
    pub(super) has_missed_nested_change: bool,
    /// Describes the first value that its column shows as something else.
    pub(super) altered: Option<String>,
    pub(super) checks: CaptureChecks,
    key_forms: KeyForms,
    pub(super) tombstone_warning: Option<String>,
    /// Those that the task has not counted yet.
    pub(super) dropped_tombstones: u64,
    /// The id of the next snapshot.
    snapshot_id: i64,
    batch_start: Instant,
    /// The last schema of a record for which the table needs no evolution.
    known_schema: Option<Arc<Schema>>,
}

impl Writer {
    pub(super) fn new(
        table: Table,
        plan: &Plan,
        assignments: &BTreeMap<TopicPartition, Assignment>,
        index: Option<Index>,
    ) -> Result<Self> {
        let mut cursors = BTreeMap::new();
        for (at, assignment) in assignments {
            cursors.insert(
                at.clone(),
                Cursor::new(table.metadata(), &table.branch, assignment)?,
            );
        }

        Ok(Self {
            cursors,
            batch: Batch::new(&table, &plan.write_properties)?,
            upserts: index
                .map(|index| id_columns(&table, plan).map(|ids| Upserts::new(ids, index)))
                .transpose()?,
            upkeep: Upkeep::default(),
            omitted: BTreeSet::new(),
            altered: None,
            has_shifted_times: false,
            has_missed_nested_change: false,
            checks: CaptureChecks::default(),
            key_forms: KeyForms::default(),
            tombstone_warning: None,
            dropped_tombstones: 0,
            snapshot_id: snapshot::new_id(),
            batch_start: Instant::now(),
            known_schema: None,
            table,
        })
    }

    /// After a retriable error or a rejection, nothing of the change was taken.
    pub(super) fn write(
        &mut self,
        event: &Event<'_>,
        at: &TopicPartition,
        plan: &Plan,
    ) -> Result<Rejection> {
        let mut has_stable_id = true;
        if let Some(upserts) = &self.upserts {
            self.checks
                .check_columns(event, &at.topic, &self.cursors, (&self.table, plan))?;
            has_stable_id = event.source.is_none()
                || capture::check_key(event, &upserts.ids, &self.table, plan)?;
        }

        let view = match event.change {
            Change::Write(view) => view,
            Change::Delete(_) if event.record.value.value.is_null() => {
                let rejection = self.apply_tombstone(event, at, plan);
                // The tombstone behind a delete event needs no id.
                return Ok(rejection.filter(|_| !self.cursors[at].follows_delete));
            }
            Change::Delete(view) => {
                let key = self.key_of(view, plan);
                return Ok(key.map(|key| self.delete(key, event, at)).err());
            }
            Change::Truncate => return self.truncate(event, at, plan).map(|()| None),
        };

        let mut row = Row::new(
            &self.batch.layout.schema,
            view,
            plan.rules,
            plan.has_upserts,
        );
        let is_known = view.schema.is_none_or(|schema| {
            self.known_schema
                .as_ref()
                .is_some_and(|known| Schema::same(known, schema))
        });

        if plan.evolves_schemas
            && !(is_known && row.as_ref().is_ok_and(|row| row.unknown.is_empty()))
        {
            if let Some(upserts) = self.upserts.as_ref().filter(|_| row.is_err()) {
                rescaling::replace_columns(event, &upserts.ids, &mut self.table, plan)?;
            }
            if let Some(reason) = self.evolve(view, plan)? {
                return Ok(Some(reason));
            }
            self.known_schema = view.schema.cloned();
            row = Row::new(
                &self.batch.layout.schema,
                view,
                plan.rules,
                plan.has_upserts,
            );
        }

        let prepared = row.and_then(|row| {
            let key = self
                .upserts
                .as_ref()
                .map(|upserts| upserts.ids.key(&row.values))
                .transpose()?;
            Ok((key, self.batch.spec.partition_of(&row.values)?, row))
        });

        let (key, partition, mut row) = match prepared {
            Ok(prepared) => prepared,
            Err(reason) => return Ok(Some(reason)),
        };
        if let Some(name) = row.unknown.iter().find(|it| plan.needs_column_for(it)) {
            return Ok(Some(format!(
                "the table has no column for the field {:.100}; {}=true adds it, and false leaves \
                 it out",
                name.as_str(),
                super::plan::EVOLVE
            )));
        }

        if plan.has_upserts
            && let Some(update) = PartialUpdate::of(event.record)
        {
            row.keep_others(&self.batch.layout.schema, &update.removed, plan.rules);
            self.has_missed_nested_change |= update.has_nested_changes;
        }

        self.has_shifted_times |= row.has_shifted_time;
        if let (None, Some(value)) = (&self.altered, &row.altered) {
            self.altered = Some(value.clone());
        }

        let room = MAX_NAMED_FIELDS - self.omitted.len();
        self.omitted.extend(
            row.unknown
                .iter()
                .take(room)
                .map(|name| format!("{:.100}", name.as_str())),
        );

        if let Some(before) = event.before.filter(|_| !has_stable_id)
            && let Some(old) = self
                .key_of(before, plan)
                .ok()
                .filter(|old| Some(old) != key.as_ref())
        {
            self.upserts().delete(old, None);
        }

        // The keys of Debezium's events were checked above.
        if let Some(id) = key
            .as_ref()
            .filter(|_| event.source.is_none() && plan.applies_tombstones())
            && let Some(form) = self.key_form(event.record.key.view(), id, plan)
        {
            self.key_forms.observe(&at.topic, &self.table, id, form);
        }

        match self.upserts.as_mut().zip(key) {
            Some((upserts, key)) if !row.unchanged.is_empty() => {
                let is_repeated = event
                    .position()
                    .is_some_and(|it| self.cursors[at].is_repeated(it));
                upserts.defer(key, row, event.key_change(), is_repeated);
            }
            Some((upserts, key)) => {
                upserts.set(key, Some(self.batch.write(&partition, &row.values)?));
            }
            None => _ = self.batch.write(&partition, &row.values)?,
        }
        Ok(None)
    }

    fn upserts(&mut self) -> &mut Upserts {
        self.upserts.as_mut().expect("only upserts have deletes")
    }

    fn key_of(&mut self, view: View<'_>, plan: &Plan) -> Result<Key, String> {
        index::key(convert::ids(&self.upserts().ids.columns, view, plan.rules)?.iter())
    }

    /// Returns `None` for a key that can be no id at all, since its tombstone is rejected anyway.
    fn key_form(&mut self, key: View<'_>, id: &Key, plan: &Plan) -> Option<KeyForm> {
        if key.value.is_null() {
            return None;
        }

        let literal = self.key_of(key, plan).ok();
        if literal.as_ref() == Some(id) {
            return Some(KeyForm::Id);
        }
        let spelled = self.spelled_id(key, plan);
        if spelled.as_ref() == Some(id) {
            return Some(KeyForm::Text);
        }
        literal.or(spelled).map(|_| KeyForm::Other)
    }

    fn spelled_id(&mut self, key: View<'_>, plan: &Plan) -> Option<Key> {
        let parsed = tombstones::parse_key(key)?;
        self.key_of(parsed.view(), plan).ok()
    }

    fn apply_tombstone(
        &mut self,
        event: &Event<'_>,
        at: &TopicPartition,
        plan: &Plan,
    ) -> Rejection {
        let key = event.record.key.view();
        let form = self.key_forms.of(&at.topic, &self.table).form;
        let spelled = match form {
            KeyForm::Id => None,
            KeyForm::Other if plan.tombstones == TombstoneMode::Check => {
                return Some(format!(
                    "{} has records whose key is not their id, so the tombstone of {:.100} could \
                     delete the wrong row; set {} to drop or apply",
                    at.topic,
                    key.to_data().to_string(),
                    tombstones::SETTING
                ));
            }
            KeyForm::Text | KeyForm::Other => self.spelled_id(key, plan),
        };

        let id = spelled.map_or_else(|| self.key_of(key, plan), Ok);
        if form == KeyForm::Other && plan.tombstones == TombstoneMode::Auto {
            let evidence = self.key_forms.of(&at.topic, &self.table);
            let is_safe = evidence.allows_delete(id.as_ref().ok());
            // The delete event before it has done its work.
            if !is_safe && self.cursors[at].follows_delete {
                return None;
            }
            self.tombstone_warning = Some(evidence.warning(&at.topic));
            if !is_safe {
                self.dropped_tombstones += 1;
                return None;
            }
        }
        id.map(|id| self.delete(id, event, at)).err()
    }

    fn delete(&mut self, key: Key, event: &Event<'_>, at: &TopicPartition) {
        // When a delete is repeated, its key may belong to a newer row.
        let key_change = event
            .key_change()
            .filter(|it| !self.cursors[at].is_repeated(*it));
        self.upserts().delete(key, key_change);
        self.note_delete(event, at);
    }

    fn truncate(&mut self, event: &Event<'_>, at: &TopicPartition, plan: &Plan) -> Result<()> {
        if capture::check_truncate(event, at, &self.cursors, (&self.table, plan))? {
            self.batch.clear();
            self.upserts().truncate();
            self.note_delete(event, at);
        }
        Ok(())
    }

    fn note_delete(&mut self, event: &Event<'_>, at: &TopicPartition) {
        if let Some((cursor, position)) = self.cursors.get_mut(at).zip(event.position()) {
            cursor.note_delete(position);
        }
    }

    /// Changes the table's schema so that a row fits. A row that would not fit even then changes
    /// nothing.
    fn evolve(&mut self, view: View<'_>, plan: &Plan) -> Result<Rejection> {
        for _ in 0..ATTEMPTS {
            let (schema, last_id) = match self.extended_schema(view, plan) {
                Ok(extended) => extended,
                Err(reason) => return Ok(Some(reason)),
            };
            if schema != self.table.metadata().schema {
                let update = self.table.metadata().schema_update(&schema, last_id);
                self.table.propose(&update)?;
                continue;
            }
            if schema != self.batch.layout.schema {
                self.complete_updates(plan)?;
                self.follow_schema(plan)?;
            }
            return Ok(None);
        }
        Err(self.table.contention())
    }

    fn extended_schema(&self, view: View<'_>, plan: &Plan) -> Result<(Type, i32), String> {
        let metadata = self.table.metadata();
        let mut evolution = Evolution {
            rules: plan.rules,
            last_id: metadata.last_column_id,
            last_stored_id: metadata.last_column_id,
            identifier_ids: metadata.identifier_ids(),
        };
        let mut schema = evolution.extend(&metadata.schema, view)?;
        crate::rows::column_types::apply(
            &mut schema,
            "",
            &plan.column_types,
            metadata.last_column_id,
        );
        Row::new(&schema, view, plan.rules, plan.has_upserts)?;
        Ok((schema, evolution.last_id))
    }

    fn complete_updates(&mut self, plan: &Plan) -> Result<()> {
        let Some(upserts) = &mut self.upserts else {
            return Ok(());
        };
        upserts.complete(&mut self.table, &mut self.batch, &plan.accepted)
    }

    fn follow_schema(&mut self, plan: &Plan) -> Result<()> {
        let schema = &self.table.metadata().schema;
        if *schema != self.batch.layout.schema {
            self.omitted.clear();
            self.known_schema = None;
            self.upserts
                .as_mut()
                .map_or(Ok(()), |upserts| upserts.follow(schema))?;
        }
        self.batch.follow(&self.table, &plan.write_properties)
    }

    /// Makes all rows visible. After an error, no row may be written before a call has succeeded,
    /// since the commit may have landed.
    pub(super) fn commit(&mut self, plan: &Plan) -> Result<()> {
        self.table.refresh()?;
        for _ in 0..ATTEMPTS {
            if let Some(sequence) = self
                .table
                .metadata()
                .snapshots
                .get(&self.snapshot_id)
                .map(|it| it.sequence)
            {
                self.finish(sequence)?;
            }
            self.verify(plan)?;
            if self.cursors.values().all(|cursor| cursor.pending.is_none()) {
                self.batch_start = Instant::now();
                return self.follow_schema(plan);
            }
            self.propose(plan)?;
        }
        Err(self.table.contention())
    }

    /// Checks that the table still has what this task builds on.
    fn verify(&mut self, plan: &Plan) -> Result<()> {
        if self.batch_start.elapsed() > MAX_BATCH_AGE {
            return Err(self.table.mark_stale("has taken no commit for two days"));
        }
        for (at, cursor) in &self.cursors {
            if Position::read(self.table.metadata(), &cursor.key, cursor.reset)? != cursor.stored {
                return Err(self.table.mark_stale(&format!(
                    "has another offset for {at} than this task has stored"
                )));
            }
        }

        let name = &self.table.name;
        let head = self.table.head()?.map(|head| head.id);
        for stored in self.cursors.values().filter_map(|cursor| cursor.stored) {
            let Some([before, after]) = self.table.metadata().gap_around(head, stored.sequence)
            else {
                continue;
            };
            let message = format!(
                "the table {name} was rolled back to the sequence number {before}, so it lacks \
                 records that its offsets cover"
            );
            plan.accepted.check(
                &format!("{name} rolled back to {before} before {after}"),
                &message,
            )?;
        }
        Ok(())
    }

    fn propose(&mut self, plan: &Plan) -> Result<()> {
        self.complete_updates(plan)?;
        self.batch.upload(&self.table)?;
        let mut added = self.batch.uploaded.clone();
        let mut removed = Vec::new();
        if let Some(upserts) = &mut self.upserts {
            check_version(&self.table)?;
            let layout = Layout::new(
                &self.table,
                Content::PositionDeletes,
                &plan.write_properties,
            )?;
            added.extend(upserts.upload_deletes(&mut self.table, &layout, &self.batch.uploaded)?);
            if upserts.is_truncated {
                removed = self.table.live_files()?;
            }
        }

        let sequence = snapshot::next_sequence(&self.table);
        let mut properties = self
            .cursors
            .values()
            .filter_map(|cursor| Some((cursor.key.clone(), cursor.pending?.to_text(sequence))))
            .collect_map();
        self.checks.add_properties(&self.table, &mut properties);
        self.key_forms.add_properties(&self.table, &mut properties);

        let draft = Draft {
            id: self.snapshot_id,
            added: &added,
            removed: &removed,
            is_compaction: false,
            properties,
            merges_manifests: plan.has_upkeep,
        };
        draft.propose(&mut self.table)
    }

    fn finish(&mut self, sequence: i64) -> Result<()> {
        for cursor in self.cursors.values_mut() {
            if let Some(position) = cursor.pending.take() {
                cursor.stored.insert(position).sequence = sequence;
            }
        }
        let id = std::mem::replace(&mut self.snapshot_id, snapshot::new_id());
        let files = std::mem::take(&mut self.batch.uploaded);
        self.upserts
            .as_mut()
            .map_or(Ok(()), |upserts| upserts.finish(id, &files))
    }
}

/// Returns the columns by which upserts find their rows.
pub(super) fn id_columns(table: &Table, plan: &Plan) -> Result<Ids> {
    check_version(table)?;
    let metadata = table.metadata();
    let names = &plan.options(&table.name).id_columns;
    let field_id = |name: &String| {
        metadata
            .schema
            .named(name)
            .map(|column| column.id)
            .ok_or_else(|| {
                Error::new(format!(
                    "the table {} has no column {name}; correct id-columns",
                    table.name
                ))
            })
    };

    let field_ids = if names.is_empty() {
        metadata.identifier_ids()
    } else {
        names.iter().map(field_id).collect::<Result<_>>()?
    };
    Ids::new(&metadata.schema, &field_ids)
}

fn check_version(table: &Table) -> Result<()> {
    match table.metadata().version {
        2 => Ok(()),
        version => Err(Error::new(format!(
            "the table {} has format version {version}; upserts need a table of version 2",
            table.name
        ))),
    }
}
