//! Pure: enough of each table's shape to notice a migration, and small enough for an offset. The
//! text and what goes into its hashes are a stored format.

use crate::cdc::{
    shape::{ColumnShape, OlderRows, Shape},
    table_set::MAX_LISTED,
};
use crc_fast::{CrcAlgorithm::Crc32IsoHdlc, checksum};
use serde_json::{Value as Json, json};
use std::collections::HashMap;

/// Begins the text of too many tables, which is one hash of all.
const DIGEST: char = '*';

/// Hashes of a table with its first `width` columns.
struct Outline {
    width: usize,
    columns: u64,
    /// These two are 0 in MySQL.
    file: u64,
    revisions: u64,
}

/// By the [`table_hash`].
pub(super) struct Outlines(HashMap<u64, Outline>);

impl Outlines {
    pub(super) fn parse(text: &str) -> Self {
        let entry = |text: &str| {
            let mut numbers = text.split(':');
            let mut next = || u64::from_str_radix(numbers.next()?, 16).ok();
            let table = next()?;
            let outline = Outline {
                width: next()?.try_into().ok()?,
                columns: next()?,
                file: next()?,
                revisions: next()?,
            };
            Some((table, outline))
        };
        Self(text.split(',').filter_map(entry).collect())
    }

    /// Decides as [`Shape::effect_on_events`] does, but knows less, and so is more often in doubt.
    pub(super) fn is_migrated(&self, shape: &Shape) -> bool {
        let Some(old) = self.0.get(&table_hash(shape)) else {
            return false;
        };
        let Some((kept, added)) = shape.columns.split_at_checked(old.width) else {
            return true;
        };

        let new = Outline::of(shape, kept);
        let is_rewritten =
            old.file != new.file && (old.revisions != new.revisions || !added.is_empty());
        is_rewritten
            || old.columns != new.columns
            || added.iter().any(|it| it.older_rows != OlderRows::Null)
    }
}

impl Outline {
    fn of(shape: &Shape, columns: &[ColumnShape]) -> Self {
        let relation = shape.relation.as_ref();
        let facts = |it: &ColumnShape| {
            // PostgreSQL rewrites the table if a new limit changes values.
            let limits = relation.is_none().then_some((it.modifier, it.is_required));
            let type_name = it.type_name.replace("varchar", "text");
            json!([
                it.identity,
                it.name,
                type_name,
                it.details,
                it.labels,
                limits
            ])
        };
        let facts: Json = columns.iter().map(facts).collect();
        let revisions: Json = columns.iter().map(|it| it.revision.as_str()).collect();

        Self {
            width: columns.len(),
            columns: hash(&json!([facts, shape.key])),
            file: relation.map_or(0, |it| hash(&json!(it.file))),
            revisions: relation.map_or(0, |_| hash(&revisions)),
        }
    }
}

pub(super) fn text(shapes: &[Shape]) -> String {
    if shapes.len() > MAX_LISTED {
        return digest(shapes);
    }

    let entry = |shape: &Shape| {
        let Outline {
            width,
            columns,
            file,
            revisions,
        } = Outline::of(shape, &shape.columns);
        format!(
            "{:x}:{width:x}:{columns:x}:{file:x}:{revisions:x}",
            table_hash(shape)
        )
    };
    Vec::from_iter(shapes.iter().map(entry)).join(",")
}

/// Whether a text is the digest of other tables or columns than these.
pub(super) fn is_other_digest(text: &str, shapes: &[Shape]) -> bool {
    text.starts_with(DIGEST) && text != digest(shapes)
}

fn digest(shapes: &[Shape]) -> String {
    let outlines = shapes.iter().map(|it| Outline::of(it, &it.columns));
    let sum: u64 = outlines.map(|it| it.columns + it.revisions).sum();
    format!("{DIGEST}{sum:x}")
}

/// A table that was swapped counts as a new one, because other checks report it.
fn table_hash(shape: &Shape) -> u64 {
    hash(&json!([shape.namespace, shape.name, shape.oid()]))
}

fn hash(facts: &Json) -> u64 {
    checksum(Crc32IsoHdlc, facts.to_string().as_bytes())
}
