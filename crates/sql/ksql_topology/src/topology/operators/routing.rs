//! The repartition topics before operators. The bytes of their rows are stored, and must never
//! change.
use super::{
    Input,
    encoding::{Decoder, write_row, write_sorted},
};
use crate::{
    plan::{Operator, OperatorKind, Step},
    text::Expression,
    topology::{TopologyBuilder, edges::Key, rows::Row},
};
use std::sync::Arc;
use streams::{KStream, PackedSerde};

/// Returns those of a side's key columns that choose the task.
pub(super) fn routing(plan: &Operator, key: &[usize]) -> Vec<usize> {
    key.iter()
        .zip(&plan.partition)
        .filter(|(_, left)| plan.routing.contains(left))
        .map(|(own, _)| *own)
        .collect()
}

/// Whether these functions give the same results for rows in any order.
fn are_commutative(calls: &[Expression]) -> bool {
    const NAMES: [&str; 6] = ["COUNT", "COUNT_DISTINCT_EXACT", "SUM", "AVG", "MIN", "MAX"];
    calls
        .iter()
        .all(|call| matches!(call, Expression::Call(call) if NAMES.contains(&call.name.as_str())))
}

/// Whether the results of an operator, or their order, show in which order the rows of different
/// writers have come.
fn needs_order(plan: &Operator, calls: &[Expression]) -> bool {
    match plan.kind {
        OperatorKind::StreamJoin(_) => true,
        OperatorKind::TopN(_) => plan.has_clock(),
        OperatorKind::Aggregate => !are_commutative(calls),
        _ => false,
    }
}

/// Whether a table is a repartitioned aggregate of a stream whose rows can come in any order.
pub(super) fn can_pack_groups(table: &Step) -> bool {
    match table {
        Step::TableSelect(_) | Step::TableFilter(_) => can_pack_groups(table.inputs()[0]),
        Step::StreamAggregate(it) => {
            matches!(*it.source, Step::StreamGroupBy(_))
                && are_commutative(&it.aggregation_functions)
        }
        _ => false,
    }
}

impl TopologyBuilder<'_> {
    /// Sends an input of an operator to the tasks of these key columns.
    pub(super) fn routed(
        &mut self,
        step: &Step,
        part: &str,
        inputs: &KStream<Key, Input>,
        key: &[usize],
    ) -> KStream<Key, Input> {
        let (plan, calls) = step.operator().expect("only operators have such inputs");
        let serde = InputSerde {
            routing: routing(&plan, key),
            has_versions: matches!(plan.kind, OperatorKind::TemporalJoin(_)),
            needs_order: needs_order(&plan, calls),
        };
        inputs.repartition_packed(&self.name(step, part), Arc::new(serde))
    }

    /// Sends the rows of an aggregate to the tasks of their keys.
    pub(in crate::topology) fn routed_groups(
        &mut self,
        step: &Step,
        rows: &KStream<Key, Row>,
    ) -> KStream<Key, Row> {
        rows.repartition_packed(&self.name(step, "Groups"), Arc::new(GroupSerde))
    }
}

/// An input has a bit for each part that follows, and one for the side.
struct InputSerde {
    routing: Vec<usize>,
    /// Whether the right side is routed by the columns of its key, and not of its row.
    has_versions: bool,
    needs_order: bool,
}

impl PackedSerde<Key, Input> for InputSerde {
    fn write(&self, (_, input): (Option<&Key>, &Input), route: &mut Vec<u8>, bytes: &mut Vec<u8>) {
        let Input {
            new,
            old,
            key,
            is_right,
        } = input;
        route.push(0);

        if let Some(row) = key
            .as_ref()
            .filter(|_| self.has_versions)
            .or(new.as_ref())
            .or(old.as_ref())
        {
            self.routing
                .iter()
                .for_each(|column| write_sorted(route, &row[*column], false, false));
        }

        bytes.push(u8::from(*is_right));
        for (bit, part) in [(2, new), (4, old), (8, key)] {
            if let Some(row) = part {
                bytes[0] |= bit;
                write_row(bytes, row);
            }
        }
    }

    fn read(&self, bytes: &[u8]) -> Option<(Option<Key>, Input)> {
        let (bits, rows) = bytes.split_first()?;
        let mut decoder = Decoder(rows);
        let mut part = |bit: u8| (bits & bit != 0).then(|| decoder.row()).transpose().ok();
        Some((
            None,
            Input {
                new: part(2)?,
                old: part(4)?,
                key: part(8)?,
                is_right: bits & 1 != 0,
            },
        ))
    }

    fn needs_order(&self) -> bool {
        self.needs_order
    }
}

struct GroupSerde;

impl PackedSerde<Key, Row> for GroupSerde {
    fn write(&self, (key, row): (Option<&Key>, &Row), route: &mut Vec<u8>, bytes: &mut Vec<u8>) {
        let key = key.map_or(&[][..], |key| &key.columns[..]);
        key.iter()
            .for_each(|value| write_sorted(route, value, false, false));
        write_row(bytes, key);
        write_row(bytes, row);
    }

    fn read(&self, bytes: &[u8]) -> Option<(Option<Key>, Row)> {
        let mut decoder = Decoder(bytes);
        Some((
            Some(Key {
                columns: decoder.row().ok()?,
                window: None,
            }),
            decoder.row().ok()?,
        ))
    }

    fn needs_order(&self) -> bool {
        false
    }
}
