//! Notices rows that come or go with a whole table or partition, which the log does not have.
//!
//! The offset lists the object id of each captured table and partition. So a swap is also found if
//! the task was stopped meanwhile. Of too many tables it has only a [`Digest`].

use super::{
    super::{
        database::{records, rows, scalar},
        flavor::Flavor,
        names::TableId,
        table_set::{MAX_LISTED, hash},
    },
    connection::Postgres,
};
use connect_api::{Result, record::Document};
use std::{collections::HashSet, fmt::Write};

const SQL: Flavor = Flavor::Postgres;
const KEY: &str = "mainstem_tables";

/// What was captured at the last comparison.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// The object id of the publication. 0 before the first comparison.
    publication: u64,
    /// A [`key`] for each table that holds rows.
    keys: HashSet<u64>,
    /// The names in the keys. They are not stored.
    names: Vec<TableId>,
    /// The form for the offset, unless there are too many tables.
    text: Option<String>,
    digest: Digest,
    /// The keys of new tables that were locked.
    postponed: Vec<u64>,
}

/// Tells which tables are newer, and whether the others are still the same.
#[derive(Clone, Copy, Debug, Default)]
struct Digest {
    max_key: u64,
    sum: u64,
}

/// Joins the object id of a table and a hash of the name that its events have.
fn key(oid: u64, id: &TableId) -> u64 {
    oid << 32 | hash(id) & 0xffff_ffff
}

/// A plain sum of keys would stay the same when two tables swap their names.
fn mix(key: u64) -> u64 {
    key.wrapping_mul(key.rotate_left(32) | 1)
}

impl Inventory {
    pub(super) fn of(offset: &Document) -> Option<Self> {
        let text = offset.get(KEY)?.as_str()?;
        let mut numbers = text
            .split([',', '*'])
            .map(|number| u64::from_str_radix(number, 16).ok());
        let empty = Self {
            publication: numbers.next()??,
            ..Self::default()
        };
        Some(if text.contains('*') {
            Self {
                digest: Digest {
                    max_key: numbers.next()??,
                    sum: numbers.next()??,
                },
                ..empty
            }
        } else {
            Self {
                keys: numbers.collect::<Option<_>>()?,
                text: Some(text.to_owned()),
                ..empty
            }
        })
    }

    pub(super) fn store(&self, offset: &mut Document) {
        let Self {
            publication,
            digest: Digest { max_key, sum },
            ..
        } = self;
        if *publication != 0 {
            let text = self
                .text
                .clone()
                .unwrap_or_else(|| format!("{publication:x}*{max_key:x}*{sum:x}"));
            offset.insert(KEY.to_owned(), text.into());
        }
    }

    /// Returns the digest if it is all that is known.
    fn sole_digest(&self) -> Option<Digest> {
        self.keys.is_empty().then_some(self.digest)
    }

    fn insert(&mut self, key: u64, id: TableId) {
        self.keys.insert(key);
        self.digest = Digest {
            max_key: self.digest.max_key.max(key),
            sum: self.digest.sum.wrapping_add(mix(key)),
        };
        self.names.push(id);
        self.text.take_if(|_| self.keys.len() > MAX_LISTED);
        if let Some(text) = &mut self.text {
            write!(text, ",{key:x}").expect("a string takes any text");
        }
    }
}

impl Postgres {
    /// Reports what has changed since the last comparison.
    pub(super) async fn compare_inventory(&mut self) -> Result<()> {
        let settings = self.settings.clone();
        let name = SQL.text(self.publication());
        let sql = format!(
            "SELECT oid, puballtables FROM pg_catalog.pg_publication WHERE pubname = {name}"
        );
        let Some([publication, has_all]) = records(self, &sql).await?.pop() else {
            return Ok(());
        };

        let publication = publication.parse().unwrap_or(0);
        let is_first = self.inventory.publication == 0;
        if !is_first && publication != self.inventory.publication {
            settings.report.note_divergence(format!(
                "the publication `{}` was created again, and the log may lack what was changed \
                 without it",
                self.publication()
            ));
        }

        let sql = format!(
            "WITH published AS MATERIALIZED (SELECT c.oid, nspname, relname FROM \
             pg_catalog.pg_publication_tables JOIN pg_catalog.pg_namespace n ON nspname = \
             schemaname JOIN pg_catalog.pg_class c ON relnamespace = n.oid AND relname = \
             tablename WHERE pubname = {name}), leaves AS MATERIALIZED (SELECT oid, oid AS \
             ancestor FROM pg_catalog.pg_class WHERE relkind = 'r' UNION SELECT oid, \
             pg_catalog.pg_partition_ancestors(oid)::oid FROM pg_catalog.pg_class WHERE relkind = \
             'r' AND relispartition) SELECT l.oid, p.oid, nspname, relname FROM leaves l JOIN \
             published p ON p.oid = ancestor ORDER BY 1, 2"
        );

        let mut next = Inventory {
            publication,
            text: Some(format!("{publication:x}")),
            ..Inventory::default()
        };
        let mut departed = self.inventory.keys.clone();
        let mut unlisted = self.inventory.sole_digest().unwrap_or_default();

        for [oid, published, schema, name] in records(self, &sql).await? {
            let id = TableId::new(&schema, &name);
            let key = key(oid.parse().unwrap_or(0), &id);
            let is_new = !departed.remove(&key) && !is_first;
            if !settings.captures(&id) {
                continue;
            }

            if key <= unlisted.max_key {
                unlisted.sum = unlisted.sum.wrapping_sub(mix(key));
            } else if is_new && !self.coverage.new_tables.contains_key(&id) {
                match self
                    .has_earlier_rows(&oid, has_all != "t" || oid != published)
                    .await?
                {
                    Some(Ok(true)) => settings.report.note_moved_rows(&id),
                    Some(Ok(false)) => {}
                    Some(Err(error)) => {
                        // A new table is often locked for a moment.
                        if !error.is_retriable() || self.inventory.postponed.contains(&key) {
                            settings.report.warn(format!(
                                "`{id}` may have come with rows that have no events, which \
                                 cannot be checked: {error}"
                            ));
                        }
                        if error.is_retriable() {
                            next.postponed.push(key);
                            continue;
                        }
                    }
                    None => continue,
                }
            }
            next.insert(key, id);
        }

        if unlisted.sum != 0 {
            settings.report.note_divergence(format!(
                "the captured tables have changed while the task was disconnected, and of more \
                 than {MAX_LISTED} it cannot tell which; DROP, RENAME and ATTACH give no events \
                 for rows"
            ));
        }
        if !departed.is_empty() {
            self.report_departures(departed).await?;
        }

        self.inventory = next;
        Ok(())
    }

    async fn report_departures(&mut self, departed: HashSet<u64>) -> Result<()> {
        let tables = self.candidates().await?;
        let report = &self.settings.report;
        for gone in departed {
            let oid = gone >> 32;
            let mut names = tables
                .iter()
                .map(|table| &table.id)
                .chain(&self.inventory.names);
            match names.find(|id| key(oid, id) == gone) {
                Some(id) if self.settings.captures(id) => report.note_moved_rows(id),
                Some(_) => {}
                None => report.note_divergence(format!(
                    "the captured table with the object id {oid} was dropped, renamed or set \
                     UNLOGGED, which gives no events for its rows"
                )),
            }
        }
        Ok(())
    }

    /// Returns whether a table had rows when it got its name, or its parent if it `needs_parent` to
    /// be captured. `None` if it is gone. The inner error says why its rows cannot be read.
    ///
    /// Its first rows are compared with the catalog's row of that statement, by their transactions
    /// and commands.
    async fn has_earlier_rows(
        &mut self,
        oid: &str,
        needs_parent: bool,
    ) -> Result<Option<Result<bool>>> {
        // Renaming a table rewrites the row of its type. The row of a system column stays as it was
        // created.
        let sql = format!(
            "SELECT c.oid::regclass, COALESCE(i.xmin, t.xmin), COALESCE(i.cmin, t.cmin), a.xmin, \
             pg_catalog.has_table_privilege(c.oid, 'SELECT') AND \
             pg_catalog.has_schema_privilege(relnamespace, 'USAGE') AND NOT relrowsecurity FROM \
             pg_catalog.pg_class c JOIN pg_catalog.pg_type t ON t.oid = reltype JOIN \
             pg_catalog.pg_attribute a ON attrelid = c.oid AND attname = 'ctid' LEFT JOIN \
             pg_catalog.pg_inherits i ON inhrelid = c.oid AND relispartition AND {needs_parent} \
             WHERE c.oid = {oid}"
        );
        let Some([table, xid, command, creator, may_read]) = records(self, &sql).await?.pop()
        else {
            return Ok(None);
        };

        let is_older = creator != xid;
        let sql = match may_read.as_str() {
            "t" => format!(
                "SELECT pg_catalog.bool_or(earlier) FROM (SELECT xmin = '{xid}'::xid AND xmax = \
                 '0'::xid AND cmin::text::int8 < {command} OR {is_older} AND pg_catalog.age(xmin) \
                 > pg_catalog.age('{xid}'::xid) AS earlier FROM ONLY {table} LIMIT 1000) AS \
                 first_rows"
            ),
            _ => format!("SELECT {is_older} AND pg_catalog.pg_relation_size({oid}::oid) > 0"),
        };
        rows(self, "BEGIN READ ONLY; SET LOCAL lock_timeout = 100").await?;

        let found = scalar(self, &sql).await;
        rows(self, "ROLLBACK").await?;
        Ok(Some(found.map(|found| found == "t")))
    }
}
