//! Pure: says where a decoder puts each column in the row that it builds.
//!
//! A row begins with the columns that its reader wants. Then come those that only generated columns
//! need, which are cut off in the end.
use crate::source::{RecordPart, TopicSource};
use query::{Value, algebra::Expression};

pub(super) struct Layout {
    pub wanted: usize,
    pub width: usize,
    /// The declared columns that come from a record's key or value.
    pub fields: Vec<Target>,
    /// The hidden columns that are needed, with their positions.
    pub parts: Vec<(RecordPart, usize)>,
    /// The generated columns. Their expressions read the row.
    pub generated: Vec<(Target, Expression)>,
}

/// Where a declared column goes.
pub(super) struct Target {
    pub column: usize,
    /// Its position in the row, or `None` if it is only checked.
    pub position: Option<usize>,
    /// Its position among the columns of the key.
    key_position: Option<usize>,
}

impl Target {
    /// Returns its value among those of a key, which is empty if the record has none yet.
    #[inline]
    pub(super) fn in_key<'k>(&self, key: &'k [Value]) -> Option<&'k Value> {
        key.get(self.key_position?)
    }

    #[inline]
    pub(super) fn put(&self, value: Value, row: &mut [Value]) {
        if let Some(position) = self.position {
            row[position] = value;
        }
    }
}

impl Layout {
    /// No column may be wanted twice.
    pub(super) fn new(source: &TopicSource, wanted: &[usize]) -> Self {
        let mut needed = wanted.to_vec();
        for input in source
            .generated
            .iter()
            .flat_map(|it| it.expression.compiled.columns())
        {
            if !needed.contains(&input) {
                needed.push(input);
            }
        }
        let position = |column| needed.iter().position(|it| *it == column);
        let input_position = |column| position(column).expect("the row has all inputs");

        let key = source.key_positions();
        let mut fields = Vec::new();
        let mut generated = Vec::new();
        for column in 0..source.description.columns.len() {
            let target = Target {
                column,
                position: position(column),
                key_position: key.iter().position(|it| *it == column),
            };
            match source.expression_of(column) {
                Some(expression) => {
                    generated.push((target, expression.compiled.renumbered(&input_position)));
                }
                None => fields.push(target),
            }
        }

        let parts = needed
            .iter()
            .enumerate()
            .filter_map(|(position, column)| Some((source.record_part(*column)?, position)));
        Self {
            wanted: wanted.len(),
            width: needed.len(),
            fields,
            parts: parts.collect(),
            generated,
        }
    }
}
