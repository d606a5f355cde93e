//! Lets a value that a trunk cannot read concern only the branches that read its column.
//!
//! The trunk keeps a placeholder in the row. A branch that reads the column then does what a view
//! does alone: it leaves that table's row out of the joins. The keys of joins get no placeholders,
//! because all branches read them.
use super::{
    position,
    selection::{JoinTree, Slot, slot},
};
use query::{
    Value,
    algebra::{JoinType, Source},
};
use std::sync::Arc;

/// Why a row of a trunk lacks a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MissingValue {
    /// SQL has no such value. It names the table's topic.
    Unreadable(Arc<str>),
    /// The column with this name was dropped, or has another type.
    ChangedColumn(Arc<str>),
    /// The record of a declared source has a value that does not fit this column.
    BadRecord {
        /// The source's topic.
        topic: Arc<str>,
        /// The record's partition.
        partition: i32,
        /// Its offset there.
        offset: i64,
    },
}

impl MissingValue {
    /// Returns a value that no source has, because none has a column of the type `regclass`.
    pub fn into_placeholder(self) -> Value {
        match self {
            Self::Unreadable(topic) => Value::Object(0, topic),
            Self::ChangedColumn(name) => Value::Object(1, name),
            Self::BadRecord {
                topic,
                partition,
                offset,
            } => Value::Object(2, format!("{partition} {offset} {topic}").into()),
        }
    }

    fn of(value: &Value) -> Option<Self> {
        match value {
            Value::Object(0, topic) => Some(Self::Unreadable(Arc::clone(topic))),
            Value::Object(1, name) => Some(Self::ChangedColumn(Arc::clone(name))),
            Value::Object(_, place) => {
                let (partition, rest) = place.split_once(' ')?;
                let (offset, topic) = rest.split_once(' ')?;
                Some(Self::BadRecord {
                    topic: topic.into(),
                    partition: partition.parse().ok()?,
                    offset: offset.parse().ok()?,
                })
            }
            _ => None,
        }
    }
}

/// What a branch reads of each output of its trunk. The default expects no placeholders.
#[derive(Debug, Default)]
pub struct BranchColumns(pub(super) Vec<Node>);

impl BranchColumns {
    /// Removes the tables with a placeholder from a joined row, and adds the reasons to `missing`.
    /// Returns whether a row is left.
    pub(crate) fn check(
        &self,
        output: usize,
        row: &mut [Value],
        missing: &mut Vec<MissingValue>,
    ) -> bool {
        self.0.get(output).is_none_or(|it| it.check(row, missing))
    }
}

/// A [`JoinTree`] with positions in the output's rows.
#[derive(Debug)]
pub(super) enum Node {
    Table {
        read: Vec<usize>,
        is_checked: bool,
    },
    Join {
        kind: JoinType,
        sides: Box<[Self; 2]>,
        keys: Vec<usize>,
    },
}

impl Node {
    pub(super) fn new(
        tree: &JoinTree,
        slots: &[Slot],
        tables: &[Source],
        has_placeholders: &[bool],
    ) -> Self {
        match tree {
            JoinTree::Table(table) => Self::Table {
                read: tables[*table]
                    .columns
                    .iter()
                    .map(|it| position(slots, slot(*table, *it)))
                    .collect(),
                is_checked: has_placeholders[*table],
            },
            JoinTree::Join(join) => Self::Join {
                kind: join.kind,
                sides: Box::new(
                    join.sides
                        .each_ref()
                        .map(|it| Self::new(it, slots, tables, has_placeholders)),
                ),
                keys: join
                    .keys
                    .iter()
                    .flatten()
                    .map(|it| position(slots, *it))
                    .collect(),
            },
        }
    }

    fn check(&self, row: &mut [Value], missing: &mut Vec<MissingValue>) -> bool {
        match self {
            Self::Table {
                is_checked: false, ..
            } => true,
            Self::Table { read, .. } => {
                let known = missing.len();
                missing.extend(read.iter().filter_map(|it| MissingValue::of(&row[*it])));
                missing.len() == known
            }
            Self::Join { kind, sides, keys } => {
                let has_left = sides[0].check(row, missing);
                let has_right = sides[1].check(row, missing);

                // A key can come from a table that an earlier left join has just lost.
                let has_partner = has_right && !keys.iter().any(|it| row[*it].is_null());
                if !has_partner {
                    sides[1].clear(row);
                }
                has_left && (has_partner || *kind == JoinType::Left)
            }
        }
    }

    fn clear(&self, row: &mut [Value]) {
        match self {
            Self::Table { read, .. } => {
                for column in read {
                    row[*column] = Value::Null;
                }
            }
            Self::Join { sides, .. } => sides.iter().for_each(|it| it.clear(row)),
        }
    }
}
