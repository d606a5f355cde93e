//! Chooses the index that serves some restrictions and an order best.
use super::restrictions::{Equality, Inequality, Restrictions};
use crate::{Direction, Index, IndexColumn, IndexKind, ScanDirection, Table};
use std::{cmp::Reverse, sync::Arc};

/// An index together with its table.
pub(crate) struct TableIndex {
    pub table: Arc<Table>,
    pub index: Index,
}

/// How a scan reads an index.
#[derive(Clone)]
pub(crate) struct IndexScan {
    /// Its position in [`Program::table_indexes`](super::Program::table_indexes).
    pub number: usize,
    /// One for each of the index's first columns.
    pub equalities: Vec<Equality>,
    /// They begin at the column after those.
    pub inequalities: Vec<Inequality>,
    /// Whether that column has `IS NOT NULL`.
    pub is_not_null: bool,
    pub direction: ScanDirection,
    /// The rows are in the order of so many of the wanted sort keys.
    pub sorted_keys: usize,
    /// Set if the scan stands in for a hash table.
    pub lookup: Option<Lookup>,
}

/// The hash table that a scan stands in for.
#[derive(Clone, Copy)]
pub(crate) struct Lookup {
    /// The id of its step.
    pub id: usize,
    /// Whether it would return the whole table for each outer row, as for a join by a range.
    pub returns_all_rows: bool,
}

/// The order that a sort asks of a scan.
#[derive(Default)]
pub(super) struct WantedOrder {
    /// The first sort keys, as far as they are columns of the scan.
    pub keys: Vec<(usize, Direction)>,
    /// Whether only the first rows are read.
    pub is_limited: bool,
}

/// A guess of how few rows a scan reads. Earlier fields count more.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Merit {
    has_whole_key: bool,
    equalities: usize,
    reads_outer_row: bool,
    has_both_ends: bool,
    stops_early: bool,
    has_range: bool,
    sorted_keys: usize,
    skips_nulls: bool,
}

/// Returns the best way to read a table by an index, unless none is better than a plain scan.
pub(super) fn best_index(
    indexes: &[TableIndex],
    table: &Table,
    restrictions: &Restrictions,
    order: &WantedOrder,
) -> Option<(Merit, IndexScan)> {
    let own = (indexes.iter().enumerate()).filter(|(_, it)| it.belongs_to(table));
    let scans = own.map(|(number, TableIndex { index, .. })| {
        let scan = IndexScan::new(number, index, restrictions, order);
        (scan.merit(index, order), scan)
    });

    scans
        .filter(|(merit, _)| *merit > Merit::default())
        .min_by_key(|(merit, _)| Reverse(*merit))
}

impl TableIndex {
    /// OIDs are hashes, so they alone do not tell tables apart.
    pub(super) fn belongs_to(&self, table: &Table) -> bool {
        let own = &*self.table;
        (own.oid, &own.schema, &own.name) == (table.oid, &table.schema, &table.name)
    }
}

impl IndexScan {
    fn new(number: usize, index: &Index, restrictions: &Restrictions, order: &WantedOrder) -> Self {
        let best_equality = |column: &IndexColumn| {
            (restrictions.equalities.iter())
                .filter(|it| it.column == column.position)
                .max_by_key(|it| (it.is_single(), it.reads_outer_row()))
                .cloned()
        };
        let equalities: Vec<_> = index.columns.iter().map_while(best_equality).collect();

        let rest = &index.columns[equalities.len()..];
        let inequalities = (restrictions.inequalities.iter())
            .filter_map(|inequality| fit_inequality(inequality, rest))
            .collect();
        let is_not_null = rest
            .first()
            .is_some_and(|next| restrictions.not_null.contains(&next.position));

        let (direction, sorted_keys) = fit_order(index, restrictions, order);
        Self {
            number,
            equalities,
            inequalities,
            is_not_null,
            direction,
            sorted_keys,
            lookup: None,
        }
    }

    /// Whether its ranges depend on a row of another relation.
    pub(super) fn reads_outer_row(&self) -> bool {
        self.equalities.iter().any(Equality::reads_outer_row)
            || self.inequalities.iter().any(|it| it.value.reads_columns())
    }

    pub(super) fn restriction_count(&self) -> usize {
        self.equalities.len() + self.inequalities.len() + usize::from(self.is_not_null)
    }

    /// Returns how many of the index's first columns have bounds.
    pub(super) fn bounded_columns(&self) -> usize {
        let widths = self.inequalities.iter().map(|it| it.columns.len());
        self.equalities.len() + widths.max().unwrap_or(usize::from(self.is_not_null))
    }

    fn merit(&self, index: &Index, order: &WantedOrder) -> Merit {
        let has_start = self.inequalities.iter().any(Inequality::is_lower_bound);
        let has_end = !self.inequalities.iter().all(Inequality::is_lower_bound);
        Merit {
            has_whole_key: index.kind == IndexKind::Key
                && self.equalities.len() == index.columns.len(),
            equalities: self.equalities.len(),
            reads_outer_row: self.reads_outer_row(),
            has_both_ends: has_start && has_end,
            stops_early: order.is_limited && self.sorted_keys > 0,
            has_range: has_start || has_end,
            sorted_keys: self.sorted_keys,
            skips_nulls: self.is_not_null,
        }
    }
}

/// Cuts an inequality down to the columns that follow each other in an index, in one direction.
fn fit_inequality(inequality: &Inequality, columns: &[IndexColumn]) -> Option<Inequality> {
    let is_descending = columns.first()?.direction.is_descending;
    let width = (inequality.columns.iter().zip(columns))
        .take_while(|(own, column)| {
            **own == column.position && column.direction.is_descending == is_descending
        })
        .count();

    (width > 0).then(|| Inequality {
        columns: inequality.columns[..width].to_vec(),
        ..inequality.clone()
    })
}

/// Returns the direction in which to read an index, and how many sort keys it then satisfies.
fn fit_order(
    index: &Index,
    restrictions: &Restrictions,
    order: &WantedOrder,
) -> (ScanDirection, usize) {
    let is_constant = |column: usize| {
        (restrictions.equalities.iter()).any(|it| it.column == column && it.is_single())
    };
    let mut varying = index.columns.iter().filter(|it| !is_constant(it.position));
    let mut chosen = None;
    let mut sorted_keys = 0;

    for (column, wanted) in &order.keys {
        if !is_constant(*column) {
            let direction = (varying.next())
                .filter(|next| next.position == *column)
                .and_then(|next| direction_for(next, *wanted, restrictions));
            if direction.is_none_or(|direction| *chosen.get_or_insert(direction) != direction) {
                break;
            }
        }
        sorted_keys += 1;
    }

    // An order by constants alone is no merit of this index.
    chosen.map_or_else(Default::default, |direction| (direction, sorted_keys))
}

fn direction_for(
    column: &IndexColumn,
    wanted: Direction,
    restrictions: &Restrictions,
) -> Option<ScanDirection> {
    let has_no_nulls = restrictions.not_null.contains(&column.position)
        || (restrictions.inequalities.iter()).any(|it| it.columns[0] == column.position);
    let reverses_values = column.direction.is_descending != wanted.is_descending;
    let reverses_nulls = column.direction.nulls_first != wanted.nulls_first;

    (has_no_nulls || reverses_values == reverses_nulls).then_some(if reverses_values {
        ScanDirection::Backward
    } else {
        ScanDirection::Forward
    })
}
