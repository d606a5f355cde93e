//! Pure: rows that are written together. Records keep their order, so these are neighbours that
//! change one table in one way.

use super::write::{Change, Shape};
use crate::database::cell::Cell;
use schema::data::Text;
use std::collections::{HashMap, HashSet};

/// Rows that are written with one statement, or with one after the other.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Group {
    pub(crate) shape: Shape,
    /// For each row the parameters in the order of the statement.
    pub(crate) rows: Vec<Vec<Cell>>,
}

/// Puts a row behind the others: with the last ones, or into a new group if it has a shape of its
/// own.
pub(crate) fn append(groups: &mut Vec<Group>, shape: Option<Shape>, parameters: Vec<Cell>) {
    match (shape, groups.last_mut()) {
        (Some(shape), _) => groups.push(Group {
            shape,
            rows: vec![parameters],
        }),
        (None, Some(group)) => group.rows.push(parameters),
        (None, None) => unreachable!("the first row has a shape"),
    }
}

impl Group {
    /// Leaves only the last upsert of each key (`use.reduction.buffer`).
    pub(crate) fn keep_last(&mut self) {
        if self.shape.change != Change::Upsert {
            return;
        }
        let mut seen = HashSet::with_capacity(self.rows.len());
        let mut is_last: Vec<bool> = self
            .rows
            .iter()
            .rev()
            .map(|row| seen.insert(self.key(row)))
            .collect();
        self.rows.retain(|_| is_last.pop().unwrap_or(true));
    }

    /// Returns the lengths of the runs in which no key is upserted twice. PostgreSQL changes no row
    /// twice in one statement.
    pub(crate) fn runs(&self) -> Vec<usize> {
        if self.shape.change != Change::Upsert {
            return vec![self.rows.len()];
        }
        let mut last_places = HashMap::with_capacity(self.rows.len());
        let mut lengths = Vec::new();
        let mut start = 0;

        for (place, row) in self.rows.iter().enumerate() {
            if last_places
                .insert(self.key(row), place)
                .is_some_and(|last| last >= start)
            {
                lengths.push(place - std::mem::replace(&mut start, place));
            }
        }

        lengths.push(self.rows.len() - start);
        lengths
    }

    fn key(&self, row: &[Cell]) -> RowKey {
        match &row[..self.shape.keys.len()] {
            [Cell::Integer(number)] => RowKey::Integer(*number),
            [Cell::Text(text)] => RowKey::Text(text.clone()),
            cells => RowKey::Other(format!("{cells:?}")),
        }
    }
}

#[derive(PartialEq, Eq, Hash)]
enum RowKey {
    Integer(i64),
    Text(Text),
    Other(String),
}
