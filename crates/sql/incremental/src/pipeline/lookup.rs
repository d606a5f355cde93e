//! A lookup in a table that is in memory, and no longer changes.
use crate::{
    change::{ByteMap, ENTRY_BYTES, Row},
    table::push_columns,
};
use query::{
    Result, Value,
    algebra::{Join, JoinType, RowEvaluator, row_bytes},
};

const LEFT: usize = 0;
const RIGHT: usize = 1;

pub(super) struct Lookup {
    join: Join,
    key_columns: [Vec<usize>; 2],
    partners: ByteMap<Vec<Row>>,
    bytes: usize,
}

impl Lookup {
    pub(super) fn new(join: Join) -> Self {
        Self {
            key_columns: [LEFT, RIGHT].map(|side| join.key_columns(side)),
            join,
            partners: ByteMap::default(),
            bytes: 0,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn add_partner(&mut self, row: Row) {
        if self.join.has_null_key(RIGHT, &row) {
            return;
        }

        let key = self.key_of(RIGHT, &row);
        self.bytes += ENTRY_BYTES + key.len() + row_bytes(&row);

        // Most keys have one row.
        let rows = self.partners.entry(key);
        rows.or_insert_with(|| Vec::with_capacity(1)).push(row);
    }

    /// Returns the results of a left row, and adds their size to `event_bytes`.
    pub(super) fn pair(
        &self,
        mut left: Row,
        event_bytes: &mut usize,
        evaluator: &mut RowEvaluator,
    ) -> Result<Vec<Row>> {
        let partners = self.partners.get(&self.key_of(LEFT, &left));
        let mut pairs = Vec::new();
        for partner in partners.into_iter().flatten() {
            let mut pair = [&left[..], partner].concat();
            if evaluator.satisfies(&self.join.conditions, &mut pair)? {
                *event_bytes += row_bytes(&pair);
                evaluator.check_memory(*event_bytes)?;
                pairs.push(pair);
            }
        }

        if pairs.is_empty() && self.join.kind == JoinType::Left {
            left.resize(self.join.widths.iter().sum(), Value::Null);
            pairs.push(left);
        }
        Ok(pairs)
    }

    fn key_of(&self, side: usize, row: &[Value]) -> Vec<u8> {
        let mut key = Vec::new();
        push_columns(&mut key, row, &self.key_columns[side]);
        key
    }
}
