//! Pure: applies the choice of a statement to tables and columns, whose names can change.
//!
//! A name in the statement goes on meaning what it meant when the source first saw it. So what is
//! left out stays out when it is renamed. In doubt, it stays out too. These are stored formats.

use super::Source;
use crate::cdc::{names::TableId, shape::Shape};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use table::{
    Collation,
    source::{
        RowFilter,
        choice::{Comparison, RowCondition},
    },
};

pub(super) const RENAME_ADVICE: &str = "if it was renamed, give ALTER SOURCE the whole choice with its new name; if it was \
     dropped, ADD TABLE ends its exception";

/// What the statement says about one table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct TableChoice {
    /// None stands for all.
    pub(super) columns: Vec<String>,
    pub(super) except_columns: Vec<String>,
    pub(super) condition: Option<RowCondition>,
}

/// Why a choice does not fit its table. The text follows the table's name.
#[derive(Debug, thiserror::Error)]
pub(super) enum Misfit {
    #[error("has no column {0}; {advice}", advice = RENAME_ADVICE)]
    UnknownColumn(String),
    #[error("needs the column {0}, which is a part of its key")]
    KeyColumn(String),
    #[error("orders the column {0} in a way that a source cannot, so compare it with = or IN")]
    OtherOrder(String),
    #[error("has no label {label} in the column {column}")]
    UnknownLabel { column: String, label: String },
    #[error("does not fit its WHERE: {0}")]
    Condition(table::Error),
}

impl TableChoice {
    /// Marks the columns of a shape. It follows `old`, to which the choice `earlier` was applied.
    pub(super) fn apply(
        &self,
        shape: &mut Shape,
        old: &Shape,
        earlier: &Self,
    ) -> Result<(), Misfit> {
        let names = self.names();
        if names.is_empty() {
            return Ok(());
        }

        let is_excepted = |name: &&str| self.except_columns.iter().any(|it| it == name);
        let untraced = untraced_exception(shape, old).filter(is_excepted);
        for index in 0..shape.columns.len() {
            let column = &shape.columns[index];
            let is_own = |name: &&str| {
                *name == column.name
                    || shape.relation.is_none() && name.to_lowercase() == column.identity
            };
            let own = names.iter().copied().find(is_own);

            let traced = match old.predecessor(shape, column) {
                Some(before) => {
                    let stays_out = before.is_left_out && self.columns == earlier.columns;
                    let inherited = before.chosen_as.as_deref().filter(|it| names.contains(it));
                    inherited.or(own.filter(|_| !stays_out))
                }
                None => untraced.or(own),
            };
            let name = own.filter(is_excepted).or(traced);
            let is_listed =
                self.columns.is_empty() || self.columns.iter().any(|it| Some(it.as_str()) == name);

            let column = &mut shape.columns[index];
            column.chosen_as = name.map(str::to_owned);
            if !is_listed || name.as_ref().is_some_and(is_excepted) {
                column.leave_out();
            }
        }
        self.check(shape, earlier)
    }

    /// Returns the filter for a shape to which it was applied.
    pub(super) fn filter(&self, shape: &Shape) -> table::Result<Option<RowFilter>> {
        let Some(condition) = &self.condition else {
            return Ok(None);
        };

        let mut description = shape.description();
        for (column, shape) in description.columns.iter_mut().zip(shape.taken_columns()) {
            column.name = shape.chosen_as.clone().unwrap_or_default();
        }
        RowFilter::new(condition, &description).map(Some)
    }

    /// Returns the columns that a table lacks although the statement has not left them out.
    pub(super) fn missing_columns(&self, shape: &Shape) -> Vec<String> {
        let mut names = shape.unlogged_columns.clone();
        names.retain(|it| self.columns.is_empty() && !self.except_columns.contains(it));
        names
    }

    /// Says which listed column a shape lacks, because one that is left out has taken its name.
    pub(super) fn warning(&self, shape: &Shape) -> Option<String> {
        let mut unnamed = shape.columns.iter().filter(|it| it.chosen_as.is_none());
        let column = unnamed.find(|it| self.columns.contains(&it.name))?;
        Some(format!(
            "{}.{} stays out, because it was left out under its earlier name; to take it, change \
             the table's list of columns with ALTER SOURCE",
            shape.name, column.name
        ))
    }

    /// Names the columns of its `WHERE` in which the database takes different texts for equal.
    pub(super) fn condition_warnings(&self, table: &str, shape: &Shape) -> Vec<String> {
        let compared = Vec::from_iter(self.condition.iter().flat_map(RowCondition::columns));

        let mut warnings = Vec::new();
        for column in &shape.columns {
            if let Some(Collation::OtherEquality(collation)) = &column.collation
                && let Some(name) = column.chosen_as.as_deref()
                && compared.contains(&name)
            {
                warnings.push(format!(
                    "the source's WHERE compares {table}.{} by its bytes, and not as {collation} \
                     does; list each spelling with IN",
                    column.name
                ));
            }
        }
        warnings
    }

    fn check(&self, shape: &Shape, earlier: &Self) -> Result<(), Misfit> {
        // A column may be dropped later. But a new name that means nothing is a mistake.
        let known = earlier.names();
        let is_found = |name: &str| {
            let is_unlogged = shape.unlogged_columns.iter().any(|it| it == name);
            let is_excepted = self.except_columns.iter().any(|it| it == name);
            let mut columns = shape.columns.iter();
            (is_unlogged && is_excepted)
                || columns.any(|it| it.chosen_as.as_deref() == Some(name) || it.name == name)
        };
        if let Some(name) = self
            .names()
            .into_iter()
            .find(|it| !known.contains(it) && !is_found(it))
        {
            return Err(Misfit::UnknownColumn(name.to_owned()));
        }

        if let Some(condition) = &self.condition {
            check_comparisons(condition, shape)?;
        }
        let mut key = shape.key.iter().map(|it| &shape.columns[*it]);
        match key.find(|it| it.is_left_out) {
            Some(column) => Err(Misfit::KeyColumn(column.name.clone())),
            None => self.filter(shape).map(drop).map_err(Misfit::Condition),
        }
    }

    /// The exceptions come first, so that they win.
    fn names(&self) -> Vec<&str> {
        let listed = self
            .except_columns
            .iter()
            .chain(&self.columns)
            .map(String::as_str);
        listed
            .chain(self.condition.iter().flat_map(RowCondition::columns))
            .collect()
    }
}

/// Refuses a comparison that would take other rows than in the database, or than before a label was
/// renamed.
fn check_comparisons(condition: &RowCondition, shape: &Shape) -> Result<(), Misfit> {
    let (name, comparison, constant) = match condition {
        RowCondition::And(parts) | RowCondition::Or(parts) => {
            return parts.iter().try_for_each(|it| check_comparisons(it, shape));
        }
        RowCondition::Not(inner) => return check_comparisons(inner, shape),
        RowCondition::IsNull(_) => return Ok(()),
        RowCondition::Compare(name, comparison, constant) => (name, comparison, constant),
    };

    let column = shape
        .columns
        .iter()
        .find(|it| it.chosen_as.as_ref() == Some(name));
    match column.and_then(|it| it.collation.as_ref()) {
        Some(_) if !matches!(comparison, Comparison::Equal | Comparison::NotEqual) => {
            Err(Misfit::OtherOrder(name.clone()))
        }
        Some(Collation::Enum(labels) | Collation::MysqlEnum(labels))
            if !labels.contains(constant) =>
        {
            Err(Misfit::UnknownLabel {
                column: name.clone(),
                label: constant.clone(),
            })
        }
        _ => Ok(()),
    }
}

/// Returns the name of a column that was left out, and has vanished without being dropped. A tool
/// that swaps the table for a copy may have renamed it, so it can be any of the new columns.
fn untraced_exception<'a>(new: &Shape, old: &'a Shape) -> Option<&'a str> {
    if new.oid().is_some() && new.oid() == old.oid() {
        return None;
    }
    old.columns
        .iter()
        .filter(|it| {
            it.is_left_out && !it.identity.is_empty() && new.predecessor(old, it).is_none()
        })
        .find_map(|it| it.chosen_as.as_deref())
}

/// Where the tables are now that `EXCEPT` has named, wholly or with a column.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Exceptions {
    traces: BTreeSet<Trace>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Trace {
    /// The schema and the name in the statement.
    named: [String; 2],
    place: Place,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Place {
    Oid(u32),
    Name(String),
}

impl Exceptions {
    /// Takes note of all tables in the catalog.
    pub(super) fn update(&mut self, source: &Source, shapes: &[Shape]) {
        let present = BTreeSet::from_iter(shapes.iter().flat_map(oids));
        self.traces.retain(|trace| {
            let may_exist = match trace.place {
                Place::Oid(oid) => present.contains(&oid),
                Place::Name(_) => true,
            };
            may_exist && source.has_exception(&trace.named())
        });

        for shape in shapes {
            let own = Some(shape.id()).filter(|it| source.has_exception(it));
            if let Some(named) = own.or_else(|| self.earlier_name(source, shape)) {
                for oid in oids(shape) {
                    self.traces.insert(Trace::new(&named, Place::Oid(oid)));
                }
            }
        }
    }

    /// Follows a statement in MySQL's log.
    pub(super) fn rename(&mut self, source: &Source, old: &TableId, new: &TableId) {
        let place = Place::Name(old.to_string());
        let mut names = Vec::from_iter(
            self.traces
                .extract_if(.., |it| it.place == place)
                .map(|it| it.named()),
        );
        names.extend(source.has_exception(old).then(|| old.clone()));

        for named in names.iter().filter(|it| *it != new) {
            self.traces
                .insert(Trace::new(named, Place::Name(new.to_string())));
        }
    }

    /// Returns the earlier name for whose sake a table stays out, until the statement has its new one.
    pub(super) fn earlier_name(&self, source: &Source, shape: &Shape) -> Option<TableId> {
        let id = shape.id();
        if self.traces.is_empty() || source.has_exception(&id) || source.tables.contains(&id) {
            return None;
        }
        let place = shape
            .oid()
            .map_or_else(|| Place::Name(id.to_string()), Place::Oid);
        self.traces
            .iter()
            .find(|it| it.place == place)
            .map(Trace::named)
    }
}

impl Trace {
    fn new(named: &TableId, place: Place) -> Self {
        Self {
            named: [named.namespace.to_string(), named.name.to_string()],
            place,
        }
    }

    fn named(&self) -> TableId {
        TableId::new(&self.named[0], &self.named[1])
    }
}

/// Returns the object ids of a table and its partitions, each of which can become a table.
fn oids(shape: &Shape) -> Vec<u32> {
    let members = shape.relation.iter().flat_map(|it| &it.members);
    members.copied().chain(shape.oid()).collect()
}

/// Whether pt-online-schema-change, gh-ost or pg_repack may have made a table to rebuild another one.
pub(super) fn is_helper(source: &Source, shape: &Shape, all: &BTreeSet<TableId>) -> bool {
    let is_postgres = shape.relation.is_some();
    match shape.name.rsplit_once('_') {
        Some(("table" | "log", oid)) => {
            is_postgres && shape.namespace == "repack" && oid.parse::<u32>().is_ok()
        }
        Some((start, "new" | "old" | "gho" | "ghc" | "del")) if start.starts_with('_') => {
            // The first two tools are for MySQL. But a copy that somebody has made in PostgreSQL
            // must not reveal what the statement leaves out of its original.
            let original = TableId::new(&shape.namespace, start.trim_start_matches('_'));
            all.contains(&original) && (!is_postgres || source.restricts(&original))
        }
        _ => false,
    }
}
