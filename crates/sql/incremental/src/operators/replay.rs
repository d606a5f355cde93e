//! Reads an operator's whole output from its state, between two epochs. It changes nothing.
use super::group::{Group, Outcome};
use crate::{
    KeptRows,
    change::{
        BUFFER_BYTES, ENTRY_BYTES, Row, bytes_of, decode_fields, decode_row, encoded, multiply,
    },
    host::{Entry, Error, Result, State},
    index::read_bucket,
    plan::{Step, StepKind},
    table::{Scan, Table, after, after_prefix, count_of, row_of, split_count},
};
use query::{
    SqlState, Value,
    algebra::{Join, JoinTiming, JoinType, Operation, RowEvaluator, invert_key, row_bytes},
};

/// Whether the state of a step has all its rows. An outer join stores none with a NULL key.
pub(crate) fn can_replay(step: &Step) -> bool {
    step.expiries.is_empty()
        && match &step.kind {
            StepKind::Compute(Operation::Aggregate(_)) => true,
            StepKind::Compute(Operation::Top(top)) => !top.is_offset,
            StepKind::Compute(Operation::Join(join)) => {
                join.kind == JoinType::Inner && join.timing != JoinTiming::Lookup
            }
            _ => false,
        }
}

/// Collects one page. Each entry of the operator's first table leads to some rows.
pub(crate) struct Replay<'a> {
    /// The operator's second table: the right side of a join, or the head of a ranking.
    second: Table,
    state: &'a mut dyn State,
    evaluator: &'a mut RowEvaluator,
    rows: Vec<(Row, i64)>,
    bytes: usize,
}

impl<'a> Replay<'a> {
    /// Returns a page of the step with this number. The cursor has a key of each of the two tables.
    pub(crate) fn page(
        (number, step): (usize, &Step),
        cursor: &[u8],
        state: &'a mut dyn State,
        evaluator: &'a mut RowEvaluator,
    ) -> Result<KeptRows> {
        let [first, second] = Table::of(number);
        let [from, mut inner_from] = match cursor {
            [] => [first.prefix().to_vec(), Vec::new()],
            _ => decode_fields::<2>(cursor)?.map(|it| bytes_of(&it).unwrap_or_default()),
        };

        let mut replay = Self {
            second,
            state,
            evaluator,
            rows: Vec::new(),
            bytes: 0,
        };
        let mut entries = Scan::range(from, after_prefix(first.prefix()));
        let mut next = None;
        while next.is_none()
            && let Some(entry) = entries.next(replay.state)?
        {
            next = match replay.read(step, &entry, &std::mem::take(&mut inner_from))? {
                Some(inner) => Some([entry.0, inner]),
                None => replay.is_full().then(|| [after(&entry.0), Vec::new()]),
            };
        }

        let to_cursor =
            |keys: [Vec<u8>; 2]| encoded(&keys.map(|it| Value::Bytes(it.as_slice().into())));
        Ok(KeptRows {
            rows: replay.rows,
            next: next.map(to_cursor),
        })
    }

    /// Adds the rows of one entry. If the page is full, returns the next key of the second table.
    fn read(&mut self, step: &Step, entry: &Entry, from: &[u8]) -> Result<Option<Vec<u8>>> {
        let (key, value) = entry;
        match &step.kind {
            StepKind::Compute(Operation::Aggregate(it)) => {
                if let Outcome::Row(row) = Group::decode(value, it.aggregates.len())?.outcome {
                    self.add(row, 1);
                }
            }
            StepKind::Compute(Operation::Join(join)) if join.timing == JoinTiming::AsOf => {
                let mut partner = value.as_slice();
                let copies = split_count(&mut partner)?;
                if !partner.is_empty() {
                    self.add([row_of(key)?, decode_row(partner)?].concat(), copies);
                }
            }
            StepKind::Compute(Operation::Join(join)) => return self.pairs(join, entry, from),
            StepKind::Compute(Operation::Top(_)) => return self.head(key, from),
            _ => unreachable!("a graft has checked that the step can be replayed"),
        }
        Ok(None)
    }

    fn head(&mut self, partition: &[u8], from: &[u8]) -> Result<Option<Vec<u8>>> {
        let prefix = self.second.adopt(partition);
        self.for_each(&prefix, from, |replay, (key, value)| {
            let mut rank = key[prefix.len()..].to_vec();
            invert_key(&mut rank);
            replay.add(row_of(&rank)?, count_of(value)?);
            Ok(())
        })
    }

    fn pairs(&mut self, join: &Join, entry: &Entry, from: &[u8]) -> Result<Option<Vec<u8>>> {
        let left = self.stored_rows(entry, join.is_unique[0])?;
        let group = self.second.group(&left[0].0, &join.key_columns(0));

        self.for_each(&group, from, |replay, entry| {
            for (right, right_copies) in replay.stored_rows(entry, join.is_unique[1])? {
                for (left, copies) in &left {
                    let mut pair = [&left[..], &right].concat();
                    match replay.evaluator.satisfies(&join.conditions, &mut pair) {
                        Ok(true) => replay.add(pair, multiply(*copies, right_copies)?),
                        Err(error) if error.code() == SqlState::OUT_OF_MEMORY => {
                            return Err(Error::Limit(error));
                        }
                        // The join has counted its errors, and goes on doing so.
                        Ok(false) | Err(_) => {}
                    }
                }
            }
            Ok(())
        })
    }

    fn stored_rows(&mut self, entry: &Entry, is_bucket: bool) -> Result<Vec<(Row, i64)>> {
        let entries = if is_bucket {
            read_bucket(&entry.0, self.state)?
        } else {
            vec![entry.clone()]
        };
        entries
            .iter()
            .map(|(key, value)| Ok((row_of(key)?, count_of(value)?)))
            .collect()
    }

    fn for_each(
        &mut self,
        prefix: &[u8],
        from: &[u8],
        mut read: impl FnMut(&mut Self, &Entry) -> Result<()>,
    ) -> Result<Option<Vec<u8>>> {
        let mut entries = Scan::range(from.max(prefix).to_vec(), after_prefix(prefix));
        while let Some(entry) = entries.next(self.state)? {
            read(self, &entry)?;
            if self.is_full() {
                return Ok(Some(after(&entry.0)));
            }
        }
        Ok(None)
    }

    fn add(&mut self, row: Row, copies: i64) {
        self.bytes += row_bytes(&row);
        self.rows.push((row, copies));
    }

    /// Counts one entry, and returns whether the page ends.
    fn is_full(&mut self) -> bool {
        self.bytes += ENTRY_BYTES;
        self.bytes > BUFFER_BYTES / 2
    }
}
