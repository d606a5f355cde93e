//! Pure: how many columns of each table are hidden and shown, in a form that is small enough for an
//! offset. A renamed secret makes the first number fall and the second one rise. Of PostgreSQL,
//! it also has the numbers by which the catalog knows the hidden columns.

use crate::cdc::{
    names::TableId,
    table_set::{self, MAX_LISTED},
};
use connect_api::{config_def::Settings, record::Document};
use crc_fast::{CrcAlgorithm::Crc64Nvme, checksum};
use std::collections::BTreeMap;

const KEY: &str = "mainstem_hidden";

/// The hidden and the shown columns, first of texts and then of other types.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts([(u16, u16); 2]);

impl Counts {
    pub(super) fn add(&mut self, is_text: bool, is_hidden: bool) {
        let (hidden, shown) = &mut self.0[usize::from(!is_text)];
        let count = if is_hidden { hidden } else { shown };
        *count = count.saturating_add(1);
    }
}

/// The names of columns by their numbers.
pub(super) type NumberedColumns = BTreeMap<String, String>;

#[derive(Debug, Default)]
pub(super) struct Census {
    /// The hash of the settings that hide columns. Under other ones, the numbers say nothing.
    rules: u64,
    /// By the hashes of the tables that have hidden columns.
    tables: BTreeMap<u64, Counts>,
    /// The hidden columns of PostgreSQL, by the object ids of their tables.
    numbers: BTreeMap<u32, NumberedColumns>,
    /// All of that in JSON, once the task has looked at a table.
    text: Option<String>,
}

type Stored = (
    u64,
    BTreeMap<u64, [(u16, u16); 2]>,
    BTreeMap<u32, NumberedColumns>,
);

impl Census {
    pub(super) fn new(settings: &Settings, offset: Option<&Document>) -> Self {
        let rules = settings.iter().filter(|(key, _)| decides_hiding(key));
        let rules = serde_json::to_vec(&Vec::from_iter(rules)).unwrap_or_default();
        let rules = checksum(Crc64Nvme, &rules);

        let stored: Option<Stored> = offset
            .and_then(|offset| offset.get(KEY)?.as_str())
            .and_then(|text| serde_json::from_str(text).ok());
        let (_, tables, numbers) = stored
            .filter(|(stored_rules, ..)| *stored_rules == rules)
            .unwrap_or_default();

        Self {
            rules,
            tables: tables
                .into_iter()
                .map(|(id, it)| (id, Counts(it)))
                .collect(),
            numbers,
            text: None,
        }
    }

    pub(super) fn suggests_rename(&self, id: &TableId, counts: Counts) -> bool {
        self.tables
            .get(&table_set::hash(id))
            .is_some_and(|earlier| {
                let mut kinds = earlier.0.into_iter().zip(counts.0);
                kinds.any(|((was_hidden, was_shown), (hidden, shown))| {
                    hidden < was_hidden && shown > was_shown
                })
            })
    }

    pub(super) fn note<'a>(&mut self, tables: impl IntoIterator<Item = (&'a TableId, Counts)>) {
        let mut has_changed = self.text.is_none();
        for (id, counts) in tables {
            let id = table_set::hash(id);
            has_changed |= if counts.0.iter().any(|(hidden, _)| *hidden > 0) {
                self.tables.insert(id, counts) != Some(counts)
            } else {
                self.tables.remove(&id).is_some()
            };
        }

        if has_changed {
            self.write_text();
        }
    }

    pub(super) fn numbers(&self, oid: u32) -> Option<&NumberedColumns> {
        self.numbers.get(&oid)
    }

    pub(super) fn note_numbers(&mut self, tables: Vec<(u32, NumberedColumns)>) {
        for (oid, hidden) in tables {
            if hidden.is_empty() {
                self.numbers.remove(&oid);
            } else {
                self.numbers.insert(oid, hidden);
            }
        }
        self.write_text();
    }

    fn write_text(&mut self) {
        let tables = self.tables.iter().take(MAX_LISTED);
        // Dropped tables stay in the list, so the newest ones count.
        let numbers = self.numbers.iter().rev().take(MAX_LISTED);
        let stored: Stored = (
            self.rules,
            tables.map(|(id, it)| (*id, it.0)).collect(),
            numbers.map(|(oid, it)| (*oid, it.clone())).collect(),
        );
        self.text = serde_json::to_string(&stored).ok();
    }

    pub(super) fn store(&self, offset: &mut Document) {
        if let Some(text) = &self.text {
            offset.insert(KEY.to_owned(), text.as_str().into());
        }
    }
}

fn decides_hiding(setting: &str) -> bool {
    const OTHERS: [&str; 2] = ["column.propagate.", "column.truncate."];
    setting.starts_with("column.") && !OTHERS.iter().any(|it| setting.starts_with(it))
}
