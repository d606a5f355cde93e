//! Pure: says where a decoder puts each column in the row that it builds.
//!
//! A row begins with the columns that its reader wants. Then come those of the primary key, and the
//! inputs of generated columns, which are cut off in the end. No other column is decoded, so none can
//! make a record bad.
use crate::source::{RecordPart, TopicSource};
use query::{Value, algebra::Expression};

pub(super) struct Layout {
    pub wanted: usize,
    pub width: usize,
    /// The needed columns that come from a record's key or value.
    pub fields: Vec<Target>,
    /// The hidden columns that are needed, with their positions.
    pub parts: Vec<(RecordPart, usize)>,
    /// The needed generated columns. Their expressions read the row.
    pub generated: Vec<(Target, Expression)>,
}

/// Where a declared column goes.
pub(super) struct Target {
    pub column: usize,
    /// Its position in the row.
    position: usize,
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
        row[self.position] = value;
    }
}

impl Layout {
    /// No column may be wanted twice.
    pub(super) fn new(source: &TopicSource, wanted: &[usize]) -> Self {
        let needed = needed_columns(source, wanted);
        let position = |column| needed.iter().position(|it| *it == column);
        let input_position = |column| position(column).expect("the row has all inputs");

        let key = source.key_positions();
        let mut fields = Vec::new();
        let mut generated = Vec::new();
        for column in 0..source.description.columns.len() {
            let Some(position) = position(column) else {
                continue;
            };
            let target = Target {
                column,
                position,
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

    /// Whether some column comes from a record's key.
    pub(super) fn reads_key(&self) -> bool {
        let generated = self.generated.iter().map(|(target, _)| target);
        let mut targets = self.fields.iter().chain(generated);
        targets.any(|it| it.key_position.is_some())
    }
}

/// Returns the columns of a row, in their order.
fn needed_columns(source: &TopicSource, wanted: &[usize]) -> Vec<usize> {
    // Every reader of a table relies on its key, which the value must not contradict.
    let mut further = Vec::new();
    if source.is_keyed() {
        further = source.key_positions();
    }

    for generated in &source.generated {
        if wanted.contains(&generated.column) || further.contains(&generated.column) {
            further.extend(generated.expression.compiled.columns());
        }
    }

    let mut needed = wanted.to_vec();
    for column in further {
        if !needed.contains(&column) {
            needed.push(column);
        }
    }
    needed
}
