//! Pure: what the catalog says about a table, and what a change of that has done to its rows.
//!
//! The log is not enough to tell. `ALTER price TYPE int USING price * 100` changes every row, and
//! leaves no trace there. A source stores the shape of each table, so this is a stored format.

use super::names::TableId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use table::{Collation, Description, TableColumn};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Shape {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) columns: Vec<ColumnShape>,
    /// Indexes of `columns`.
    pub(super) key: Vec<usize>,
    /// Whether MySQL takes a unique index for the key, because there is no primary key.
    pub(super) has_implicit_key: bool,
    /// What only PostgreSQL has.
    pub(super) relation: Option<Relation>,
    /// Why it cannot be followed, with the remedy.
    pub(super) error: Option<String>,
    /// What its copy lacks.
    pub(super) warning: Option<String>,
    /// The names of its generated columns that the log lacks. They are not among `columns`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unlogged_columns: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Relation {
    pub(super) oid: u32,
    /// Stands for its files. A rewrite changes it, and so do `TRUNCATE` and `VACUUM FULL`.
    pub(super) file: String,
    /// The number of columns that it has ever had.
    pub(super) attributes: usize,
    /// Its partitions with their files. The log lacks the rows that come or go with one.
    pub(super) partitions: String,
    /// The object ids of those partitions.
    pub(super) members: Vec<u32>,
    /// What tells for each of them whether it is still the same.
    pub(super) attachments: BTreeMap<u32, Attachment>,
    /// Stands for the publication's row filter and list of columns, if it has any.
    pub(super) restriction: Option<String>,
    /// The constraint or index of its key. Between two of them, the log can have duplicates.
    pub(super) key_origin: Option<u32>,
    /// Its entry in the publication, if it is published. The log has a gap between two entries.
    pub(super) entry: Option<String>,
    /// Whether the application could still write it if it were published.
    pub(super) is_publishable: bool,
    pub(super) is_owned: bool,
}

/// How a partition belongs to its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Attachment {
    /// At first it equals the object id. It is 0 for a partition that only has further ones.
    pub(super) file: u32,
    /// The transaction that has attached it.
    pub(super) xid: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ColumnShape {
    /// Its id in descriptions, which [`Shape::inherit`] sets.
    pub(super) id: u32,
    /// How the database tells it from others: PostgreSQL's number, or MySQL's name in lower case.
    pub(super) identity: String,
    pub(super) name: String,
    /// Its type in PostgreSQL, with `modifier`.
    pub(super) type_name: String,
    pub(super) modifier: i32,
    /// Whatever else decides its values, such as the fields of a composite type.
    pub(super) details: String,
    /// Stands for the labels of its enums. A new one makes it longer.
    pub(super) labels: String,
    /// For an enum of PostgreSQL, or an array of one: each label, and the transaction that named it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) label_origins: BTreeMap<String, u32>,
    /// The name by which the source's statement means it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) chosen_as: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_left_out: bool,
    /// The transaction that has last changed its row in PostgreSQL's catalog.
    pub(super) revision: String,
    pub(super) is_required: bool,
    pub(super) older_rows: OlderRows,
    pub(super) form: Form,
    /// SQL reads it and `id` from the journal, at `shape.columns` in the table's origin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) collation: Option<Collation>,
}

/// What a column has in the rows that are older than it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum OlderRows {
    #[default]
    Null,
    Constant(String),
    Unknown,
}

/// How the database's text of a value differs from PostgreSQL's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Form {
    #[default]
    Same,
    /// It can have zeros in front.
    Number,
    Float,
    Double,
    /// A date or a time, which can have zeros after it.
    Local,
    /// The same in UTC.
    Instant,
    Bytes,
    Bit,
    Bits,
    Json,
    Address,
}

/// What a source does about a migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// The stored rows are right with a new description.
    Describe,
    /// Rows may have changed without a trace in the log.
    Replace,
}

/// A foreign key of MySQL that changes rows. The log can lack those changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cascade {
    pub(super) child: TableId,
    pub(super) parent: TableId,
    /// The names of its columns in the child, and of those in the parent, in the same order.
    pub(super) child_columns: Vec<String>,
    pub(super) parent_columns: Vec<String>,
    pub(super) on_delete: Reaction,
    pub(super) on_update: Reaction,
    /// Whether the server logs its changes now.
    pub(super) is_logged: bool,
}

/// What a foreign key does to the children of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reaction {
    Nothing,
    /// They are deleted with it, or get its new values.
    Follow,
    SetNull,
    Unknown,
}

/// What a statement in MySQL's log does to the definition of tables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Alteration {
    pub(super) table: TableId,
    /// The tables that lose or get rows. An empty name stands for a whole database.
    pub(super) moved: Vec<TableId>,
    /// The old and the new identity of columns. The new one of a dropped column is empty.
    pub(super) renamed: Vec<(String, String)>,
    /// The old and the new name of tables, in the order in which they are renamed.
    pub(super) renamed_tables: Vec<[TableId; 2]>,
    pub(super) reach: Reach,
}

/// The most that a statement can have changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    #[default]
    Indexes,
    /// The catalog shows what that means for the rows.
    Columns,
    Rows,
}

impl Shape {
    /// Returns enough of a shape that another can inherit from it.
    pub(super) fn of_description(description: &Description) -> Self {
        let column = |it: &TableColumn| ColumnShape {
            id: it.id,
            identity: it.name.to_lowercase(),
            name: it.name.clone(),
            older_rows: it
                .missing_value
                .clone()
                .map_or(OlderRows::Null, OlderRows::Constant),
            ..ColumnShape::default()
        };
        Self {
            columns: description.columns.iter().map(column).collect(),
            ..Self::default()
        }
    }

    pub(super) fn id(&self) -> TableId {
        TableId::new(&self.namespace, &self.name)
    }

    pub(super) fn oid(&self) -> Option<u32> {
        self.relation.as_ref().map(|it| it.oid)
    }

    pub(super) fn entry(&self) -> Option<&str> {
        self.relation.as_ref()?.entry.as_deref()
    }

    /// Returns the columns that are not left out.
    pub(super) fn taken_columns(&self) -> impl Iterator<Item = &ColumnShape> {
        self.columns.iter().filter(|it| !it.is_left_out)
    }

    /// Adds the collations that an earlier release has not stored. Returns whether there were any.
    pub(super) fn take_collations(&mut self, found: &Self) -> bool {
        let mut has_changed = false;
        for (own, other) in self.columns.iter_mut().zip(&found.columns) {
            let is_same = (&own.identity, &own.details, &own.labels)
                == (&other.identity, &other.details, &other.labels);
            if is_same && !own.is_left_out && own.collation.is_none() && other.collation.is_some() {
                own.collation.clone_from(&other.collation);
                has_changed = true;
            }
        }
        has_changed
    }

    pub(super) fn has_names_of(&self, other: &Self) -> bool {
        self.columns
            .iter()
            .map(|it| &it.name)
            .eq(other.columns.iter().map(|it| &it.name))
    }

    /// Whether a later shape may leave out columns or rows that this one has.
    pub(super) fn shows_more_than(&self, new: &Self) -> bool {
        let [before, after] = [self, new].map(|it| it.relation.as_ref()?.restriction.as_ref());
        after.is_some() && after != before
            || self
                .kept(new)
                .any(|(old, new)| new.is_left_out && !old.is_left_out)
    }

    /// Returns the partitions with rows that only a later shape has.
    pub(super) fn added_partitions(&self, new: &Self) -> Vec<u32> {
        let (Some(old), Some(new)) = (&self.relation, &new.relation) else {
            return Vec::new();
        };
        let leaves = new.attachments.iter().filter(|(_, it)| it.file != 0);
        leaves
            .map(|(oid, _)| *oid)
            .filter(|oid| old.members.binary_search(oid).is_err())
            .collect()
    }

    pub(super) fn column_ids(&self) -> Vec<u32> {
        self.columns.iter().map(|it| it.id).collect()
    }

    /// Keeps the key, and the columns with some names.
    pub(super) fn retain_columns(&mut self, is_wanted: impl Fn(&str) -> bool) {
        for index in (0..self.columns.len()).rev() {
            if !self.key.contains(&index) && !is_wanted(&self.columns[index].name) {
                self.columns.remove(index);
                for later in self.key.iter_mut().filter(|it| **it > index) {
                    *later -= 1;
                }
            }
        }
    }

    /// Follows the renames of one statement, which all take effect at once.
    pub(super) fn rename(&mut self, renamed: &[(String, String)]) {
        for column in &mut self.columns {
            if let Some((_, new)) = renamed.iter().find(|(old, _)| *old == column.identity) {
                column.identity.clone_from(new);
            }
        }
    }

    /// Gives its columns the ids that they had, and the others new ones from `next_id` on.
    pub(super) fn inherit(&mut self, old: &Self, next_id: u32) {
        let mut next_id = old
            .columns
            .iter()
            .map(|it| it.id + 1)
            .fold(next_id, u32::max);
        let earlier = Vec::from_iter(self.columns.iter().map(|it| old.predecessor(self, it)));

        for (column, earlier) in self.columns.iter_mut().zip(earlier) {
            if let Some(earlier) = earlier {
                column.id = earlier.id;
                column.older_rows = earlier.older_rows.clone();
                continue;
            }
            column.id = next_id;
            next_id += 1;
            if old.columns.is_empty() {
                column.older_rows = OlderRows::Null;
            }
        }
    }

    pub(super) fn description(&self) -> Description {
        let mut description = Description::default();
        for (index, shape) in self.columns.iter().enumerate() {
            if shape.is_left_out {
                continue;
            }
            let mut column =
                TableColumn::of_database(shape.id, &shape.name, &shape.type_name, shape.modifier);
            if self.key.contains(&index) && !column.can_be_key() {
                column = TableColumn::of_database(shape.id, &shape.name, "text", -1);
            }
            column.rules.is_required = shape.is_required;
            if let OlderRows::Constant(text) = &shape.older_rows {
                column.missing_value = Some(text.clone());
            }
            description.columns.push(column);
        }
        description.key = self.key.iter().map(|it| self.columns[*it].id).collect();
        description
    }

    /// Decides how the rows of this shape become those of a later one. In doubt, they are replaced.
    pub(super) fn classify(&self, new: &Self) -> Action {
        let added = Vec::from_iter(self.added(new));
        let has_dropped = self.columns.len() + added.len() > new.columns.len();

        // The log's rows are matched with columns by their number, which must tell them apart.
        let is_ambiguous = has_dropped && !added.is_empty();
        let is_same_table = match (&self.relation, &new.relation) {
            (Some(old), Some(new)) => {
                (old.oid, &old.entry) == (new.oid, &new.entry)
                    && old.keeps_partitions_in(new)
                    && old.key_origin == new.key_origin
                    && old.attributes + added.len() == new.attributes
            }
            _ => true,
        };

        // PostgreSQL's log may have a new label under an earlier name. That shows only in a column
        // whose values can be compared with the labels.
        let has_known_labels = new.relation.is_none()
            || self
                .kept(new)
                .all(|(old, new)| old.labels == new.labels || !new.label_origins.is_empty());

        let keeps_rows = new.error.is_none()
            && has_known_labels
            && is_same_table
            && !is_ambiguous
            && self.key_identities() == new.key_identities()
            && self.rewritten(new).is_none()
            && added.iter().all(|it| it.older_rows != OlderRows::Unknown);
        if keeps_rows {
            Action::Describe
        } else {
            Action::Replace
        }
    }

    /// Says why a copy that has only Debezium's events differs from the table after a migration.
    pub(super) fn effect_on_events(&self, new: &Self) -> Option<String> {
        // Other checks report a table that was swapped.
        if self.oid() != new.oid() {
            return None;
        }
        if let Some((old, new)) = self.kept(new).find(|(old, new)| old.name != new.name) {
            return Some(format!(
                "the column `{}` was renamed to `{}`",
                old.name, new.name
            ));
        }
        if let Some(column) = self.added(new).find(|it| it.older_rows != OlderRows::Null) {
            return Some(format!(
                "the column `{}` was added with a default",
                column.name
            ));
        }
        if let Some(column) = self.rewritten(new) {
            return Some(format!(
                "the values of the column `{}` may have been rewritten",
                column.name
            ));
        }
        if let Some(column) = new.added(self).next() {
            return Some(format!(
                "the column `{}` was dropped or renamed",
                column.name
            ));
        }
        (self.key_identities() != new.key_identities()).then(|| "its key was changed".to_owned())
    }

    /// Returns a column whose values may have been computed anew.
    fn rewritten<'a>(&self, new: &'a Self) -> Option<&'a ColumnShape> {
        let has_new_file =
            self.relation.as_ref().map(|it| &it.file) != new.relation.as_ref().map(|it| &it.file);
        new.columns.iter().find(|column| {
            let Some(old) = self.predecessor(new, column) else {
                return has_new_file;
            };

            // Unless its mode is strict, MySQL turns NULL into zero for a new NOT NULL.
            let may_lose_nulls = new.relation.is_none() && column.is_required && !old.is_required;
            may_lose_nulls
                || !old.widens_to(column)
                || has_new_file && old.revision != column.revision
        })
    }

    /// Returns what a column of a later shape was here. Between two tables, only names can tell.
    pub(super) fn predecessor(&self, new: &Self, column: &ColumnShape) -> Option<&ColumnShape> {
        if self.oid() == new.oid() {
            self.columns
                .iter()
                .find(|it| it.identity == column.identity)
        } else {
            self.columns.iter().find(|it| it.name == column.name)
        }
    }

    fn added<'a>(&'a self, new: &'a Self) -> impl Iterator<Item = &'a ColumnShape> {
        new.columns
            .iter()
            .filter(move |it| self.predecessor(new, it).is_none())
    }

    fn kept<'a>(
        &'a self,
        new: &'a Self,
    ) -> impl Iterator<Item = (&'a ColumnShape, &'a ColumnShape)> {
        new.columns
            .iter()
            .filter_map(move |it| Some((self.predecessor(new, it)?, it)))
    }

    fn key_identities(&self) -> Vec<&str> {
        self.key
            .iter()
            .map(|it| self.columns[*it].identity.as_str())
            .collect()
    }
}

impl Relation {
    /// Whether partitions were at most added. The log lacks the truncation of one, also of a new one.
    fn keeps_partitions_in(&self, new: &Self) -> bool {
        let is_kept = |oid: &u32| {
            self.attachments
                .get(oid)
                .is_some_and(|it| new.attachments.get(oid) == Some(it))
        };
        self.partitions == new.partitions
            || self.members.iter().all(is_kept)
                && new
                    .attachments
                    .iter()
                    .all(|(oid, it)| is_kept(oid) || [0, *oid].contains(&it.file))
    }
}

impl ColumnShape {
    pub(super) fn leave_out(&mut self) {
        self.is_left_out = true;
        self.collation = None;
        self.older_rows = OlderRows::Null;
    }

    /// Whether a value has only labels of [`Self::label_origins`] whose transactions are accepted.
    pub(super) fn has_labels_of(&self, value: &[u8], accepts: impl Fn(u32) -> bool) -> bool {
        let text = String::from_utf8_lossy(value);
        let is_label = |label: &str| {
            self.label_origins
                .get(label)
                .is_some_and(|xid| accepts(*xid))
        };
        if !self.type_name.starts_with('_') {
            return is_label(&text);
        }

        // An array's bounds can precede it. Only labels without these characters are listed.
        let mut elements = text.split(['{', ',', '}']).skip(1);
        elements.all(|it| matches!(it, "" | "NULL") || is_label(it.trim_matches('"')))
    }

    /// Whether each value has the same text in the later type.
    fn widens_to(&self, new: &Self) -> bool {
        /// The part of a decimal's modifier that has its scale.
        const SCALE: i32 = 0xffff;

        let is_longer = new.modifier < 0 || (0..=new.modifier).contains(&self.modifier);
        self.details == new.details
            && new.labels.starts_with(&self.labels)
            && match (self.type_name.as_str(), new.type_name.as_str()) {
                ("varchar" | "text", "varchar" | "text") => is_longer,
                ("numeric", "numeric") => {
                    new.modifier < 0 || is_longer && self.modifier & SCALE == new.modifier & SCALE
                }
                (old, later) => old == later && self.modifier == new.modifier,
            }
    }
}

#[cfg(test)]
mod tests;
