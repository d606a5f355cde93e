//! A table as one transaction sees it: a snapshot, and the changes that are not committed yet.
use crate::{
    Result, RowCodec, RowRecord, Snapshot, TableState, rows::sort_key, snapshot::AFTER_ALL_KEYS,
};
use bytes::Bytes;
use query::{Condition, Scan, ScanRequest, Value, write::TargetRows};
use std::{collections::BTreeMap, mem::replace, sync::Arc};

/// About what a change takes besides its JSON: entries in three maps, and their allocations.
pub(crate) const CHANGE_OVERHEAD_BYTES: usize = 256;

const PAGE_ROWS: usize = 64;

/// The key of [`TableState::counters`] for the numbers of rows.
pub(crate) const ROW_COUNTER: u32 = 0;

/// A snapshot with changes. A clone is cheap, and does not see later changes.
#[derive(Clone, Debug)]
pub struct Draft {
    base: Snapshot,
    /// By sort key.
    pub(crate) records: Arc<BTreeMap<Bytes, RowRecord>>,
    pub(crate) totals: Totals,
}

/// What a moment will say of the changed table.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Totals {
    pub rows: u64,
    pub counters: BTreeMap<u32, i64>,
}

impl Totals {
    pub(crate) fn of(state: &TableState) -> Self {
        Self {
            rows: state.partition().rows,
            counters: state.counters.clone(),
        }
    }

    pub(crate) fn next_number(&mut self, id: u32) -> i64 {
        let counter = self.counters.entry(id).or_default();
        *counter += 1;
        *counter
    }
}

/// What one statement does to a draft.
#[derive(Debug)]
pub struct Changes {
    records: BTreeMap<Bytes, RowRecord>,
    totals: Totals,
}

/// The way back from [`Draft::apply`].
#[derive(Debug)]
pub struct Undo {
    records: Vec<(Bytes, Option<RowRecord>)>,
    totals: Totals,
}

impl Draft {
    /// Returns a draft without changes.
    pub fn new(base: Snapshot) -> Self {
        let totals = Totals::of(&base.state);
        Self {
            base,
            records: Arc::default(),
            totals,
        }
    }

    /// Returns the committed state that it builds on.
    pub fn base(&self) -> &TableState {
        self.base.state()
    }

    /// Returns its rows without the changes.
    pub fn snapshot(&self) -> &Snapshot {
        &self.base
    }

    /// Reads its rows in the order of their keys.
    pub fn scan(&self, codec: Arc<RowCodec>, request: &ScanRequest) -> Box<dyn Scan> {
        let mut ranges = vec![(Bytes::new(), AFTER_ALL_KEYS)];
        for constraint in &request.constraints {
            if let Condition::In(values) = &constraint.condition
                && Some(constraint.column) == codec.lookup_column()
            {
                ranges = values.chunks(1).rev().map(range_of_prefix).collect();
            }
        }

        Box::new(DraftScan {
            draft: self.clone(),
            codec,
            columns: request.columns.clone(),
            ranges,
            page: BTreeMap::new(),
        })
    }

    /// Starts a statement. `reserve` is told of the memory that each further change takes.
    pub fn writer<'a>(
        &'a self,
        codec: &'a RowCodec,
        reserve: &'a mut dyn FnMut(usize) -> query::Result<()>,
    ) -> DraftWriter<'a> {
        let changes = Changes {
            records: BTreeMap::new(),
            totals: self.totals.clone(),
        };
        DraftWriter {
            draft: self,
            codec,
            changes,
            reserve,
        }
    }

    /// Adds what a statement has done. It copies the earlier changes only if a clone has them.
    pub fn apply(&mut self, changes: Changes) -> Undo {
        let records = Arc::make_mut(&mut self.records);
        let replaced = changes
            .records
            .into_iter()
            .map(|(key, record)| (key.clone(), records.insert(key, record)));
        Undo {
            records: replaced.collect(),
            totals: replace(&mut self.totals, changes.totals),
        }
    }

    /// Takes back the last changes that were applied.
    pub fn undo(&mut self, undo: Undo) {
        let records = Arc::make_mut(&mut self.records);
        for (key, earlier) in undo.records {
            match earlier {
                Some(record) => records.insert(key, record),
                None => records.remove(&key),
            };
        }
        self.totals = undo.totals;
    }
}

/// Returns the keys that begin with these values.
fn range_of_prefix(values: &[Value]) -> (Bytes, Bytes) {
    let start = sort_key(values);
    let end = [start.clone(), AFTER_ALL_KEYS].concat();
    (start, end.into())
}

/// Collects the changes of one statement.
#[expect(missing_debug_implementations, reason = "functions cannot be printed")]
pub struct DraftWriter<'a> {
    draft: &'a Draft,
    codec: &'a RowCodec,
    changes: Changes,
    reserve: &'a mut dyn FnMut(usize) -> query::Result<()>,
}

impl DraftWriter<'_> {
    /// Returns `None` if the statement has changed nothing.
    pub fn finish(self) -> Option<Changes> {
        let is_unchanged =
            self.changes.records.is_empty() && self.changes.totals == self.draft.totals;
        (!is_unchanged).then_some(self.changes)
    }

    fn put(&mut self, key: &[Value], record: RowRecord) -> query::Result<()> {
        let key = sort_key(key);
        let mut bytes = record.size();
        if !self.changes.records.contains_key(&key) {
            bytes += key.len() + CHANGE_OVERHEAD_BYTES;
        }

        (self.reserve)(bytes)?;
        self.changes.records.insert(key, record);
        Ok(())
    }
}

impl TargetRows for DraftWriter<'_> {
    fn get(&self, key: &[Value]) -> query::Result<Option<Vec<Value>>> {
        let key = sort_key(key);
        let record = match self
            .changes
            .records
            .get(&key)
            .or_else(|| self.draft.records.get(&key))
        {
            Some(changed) => Some(changed.clone()),
            None => self.draft.base.get(&key)?,
        };

        let Some(record) = record else {
            return Ok(None);
        };
        Ok(self.codec.decode(&record, &self.codec.all_columns())?)
    }

    fn insert(&mut self, row: &[Value]) -> query::Result<()> {
        self.changes.totals.rows += 1;
        self.put(&self.codec.key_of(row), self.codec.encode(row)?)
    }

    fn delete(&mut self, key: &[Value]) -> query::Result<()> {
        self.changes.totals.rows = self.changes.totals.rows.saturating_sub(1);
        self.put(key, self.codec.tombstone(key)?)
    }

    fn next_number(&mut self, column: usize) -> i64 {
        let column = self.codec.versions().current().columns.get(column);
        let id = column.map_or(ROW_COUNTER, |it| it.id);
        self.changes.totals.next_number(id)
    }

    fn restart_numbers(&mut self) {
        self.changes
            .totals
            .counters
            .retain(|id, _| *id == ROW_COUNTER);
    }
}

struct DraftScan {
    draft: Draft,
    codec: Arc<RowCodec>,
    columns: Vec<usize>,
    /// The last one is read next.
    ranges: Vec<(Bytes, Bytes)>,
    page: BTreeMap<Bytes, RowRecord>,
}

impl DraftScan {
    /// Reads the first keys of a range, and keeps the rest of it for later.
    fn read_page(&mut self, from: Bytes, to: Bytes) -> Result<()> {
        // The first keys of both together are among the first of each.
        let committed = self.draft.base.range(from.clone(), to.clone());
        self.page = committed.take(PAGE_ROWS + 1).collect::<Result<_>>()?;
        let changed = self
            .draft
            .records
            .range(from..to.clone())
            .take(PAGE_ROWS + 1);
        self.page
            .extend(changed.map(|(key, record)| (key.clone(), record.clone())));

        if let Some(next) = self.page.keys().nth(PAGE_ROWS).cloned() {
            self.page.split_off(&next);
            self.ranges.push((next, to));
        }
        Ok(())
    }
}

impl Scan for DraftScan {
    fn next(&mut self, row: &mut [Value]) -> query::Result<bool> {
        loop {
            while let Some((_, record)) = self.page.pop_first() {
                if let Some(values) = self.codec.decode(&record, &self.columns)? {
                    for (column, value) in self.columns.iter().zip(values) {
                        row[*column] = value;
                    }
                    return Ok(true);
                }
            }

            let Some((from, to)) = self.ranges.pop() else {
                return Ok(false);
            };
            self.read_page(from, to)?;
        }
    }
}
