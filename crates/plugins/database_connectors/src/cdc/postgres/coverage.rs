//! Compares the publication with the captured tables, at each start and while the log is read.
//!
//! A publication lists tables by their object ids, and the settings name them. So a table that is
//! replaced drops out of the log.

use super::{
    super::{
        database::{GAP, IMPASSABLE_GAP, Review, records, rows},
        flavor::Flavor,
        names::TableId,
        table_set::TableSet,
    },
    catalog::Candidate,
    connection::Postgres,
    new_tables::NewTable,
};
use connect_api::{Error, Result, connector::Finding, record::Document};
use std::collections::{BTreeMap, HashMap};

const SQL: Flavor = Flavor::Postgres;
const KEY: &str = "mainstem_published";

/// The captured tables that the publication has listed.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    tables: TableSet,
    /// The greatest object id of their entries. 0 if there is none.
    newest_entry: u32,
    /// Whether a table that is published and not among `tables` has rows that no snapshot reads.
    pub(super) finds_new_tables: bool,
    pub(super) new_tables: BTreeMap<TableId, NewTable>,
}

impl Coverage {
    pub(super) fn of(offset: &Document) -> Option<Self> {
        let (newest_entry, tables) = offset.get(KEY)?.as_str()?.split_once(':')?;
        Some(Self {
            tables: TableSet::parse(tables)?,
            newest_entry: newest_entry.parse().ok()?,
            finds_new_tables: true,
            new_tables: BTreeMap::new(),
        })
    }

    pub(super) fn has_listed(&self, id: &TableId) -> bool {
        self.tables.contains(id)
    }

    pub(super) fn list(&mut self, id: &TableId, entry: u32) {
        self.tables.insert(id);
        self.newest_entry = self.newest_entry.max(entry);
    }

    pub(super) fn store(&self, offset: &mut Document) {
        if self.newest_entry != 0 {
            offset.insert(
                KEY.to_owned(),
                format!("{}:{}", self.newest_entry, self.tables).into(),
            );
        }
    }
}

impl Postgres {
    /// Fails if a table has dropped out of the publication. Returns the others that the settings
    /// ask for and the publication lacks.
    pub(super) async fn compare_publication(&mut self) -> Result<Vec<TableId>> {
        let tables = self.candidates().await?;
        let settings = self.settings.clone();
        let publication = self.publication().to_owned();
        let mut missing = Vec::new();
        let newest_entry = self.coverage.newest_entry;

        // Without an include list, a publication of the user's own chooses the tables.
        let is_demanded = self.is_filtered().await? || !settings.tables.include.is_empty();
        for table @ Candidate { id, .. } in tables.iter().filter(|table| settings.reads(&table.id))
        {
            let was_listed = self.coverage.has_listed(id);
            if let Some(entry) = table.entry {
                if was_listed && entry > newest_entry {
                    settings.report.note_divergence(format!(
                        "`{id}` was added to the publication `{publication}` again, and the log \
                         lacks any changes in between"
                    ));
                }

                let is_new = !was_listed && self.coverage.finds_new_tables;
                if is_new && table.is_published && settings.captures(id) {
                    let new = NewTable {
                        entry,
                        writers: None,
                    };
                    self.coverage.new_tables.entry(id.clone()).or_insert(new);
                } else {
                    self.coverage.list(id, entry);
                }
            } else if is_demanded && !table.is_covered {
                if was_listed {
                    let kind = if self.has_publication().await? {
                        GAP
                    } else {
                        IMPASSABLE_GAP
                    };
                    return Err(Error::loss(
                        kind,
                        format!(
                            "the publication `{publication}` no longer has `{id}`, which was \
                             replaced or taken out"
                        ),
                    ));
                }
                missing.extend(self.would_publish(table).then(|| id.clone()));
            }
        }
        Ok(missing)
    }

    /// Returns for each table the transaction since which the publication lists it, or a table
    /// above it.
    pub(super) async fn publishing_transactions(&mut self) -> Result<HashMap<TableId, u32>> {
        // An entry that is older than the slot's log is left out, because its transaction id may
        // have wrapped around.
        let sql = format!(
            "SELECT nspname, relname, (pg_catalog.array_agg(r.xmin::text ORDER BY \
             pg_catalog.age(r.xmin) DESC))[1] FROM pg_catalog.pg_class c JOIN \
             pg_catalog.pg_namespace n ON n.oid = relnamespace CROSS JOIN LATERAL (SELECT c.oid \
             UNION SELECT pg_catalog.pg_partition_ancestors(c.oid)::oid) AS listed(oid) JOIN \
             pg_catalog.pg_publication_rel r ON prrelid = listed.oid JOIN \
             pg_catalog.pg_publication p ON p.oid = prpubid WHERE relkind IN ('r', 'p') AND \
             pubname = {} GROUP BY 1, 2 HAVING pg_catalog.bool_and(pg_catalog.age(r.xmin) BETWEEN \
             0 AND (SELECT pg_catalog.age(catalog_xmin) FROM pg_catalog.pg_replication_slots \
             WHERE slot_name = '{}'))",
            SQL.text(self.publication()),
            self.slot_name()
        );

        let entry = |[schema, name, xid]: [String; 3]| {
            Some((TableId::new(&schema, &name), xid.parse::<u32>().ok()?))
        };
        Ok(records(self, &sql)
            .await?
            .into_iter()
            .filter_map(entry)
            .collect())
    }

    /// Returns the tables that the settings ask for, and whose changes PostgreSQL does not log.
    async fn unlogged_tables(&mut self) -> Result<Vec<TableId>> {
        const TABLES: &str = "SELECT nspname, relname FROM pg_catalog.pg_class JOIN pg_catalog.pg_namespace n ON \
             n.oid = relnamespace WHERE relkind = 'r' AND relpersistence = 'u' ORDER BY 1, 2";
        let mut unlogged = Vec::new();
        for [schema, name] in records(self, TABLES).await? {
            let id = TableId::new(&schema, &name);
            unlogged.extend(self.settings.captures(&id).then_some(id));
        }
        Ok(unlogged)
    }

    /// Adds captured partitioned tables themselves to a filtered publication, so that it has their
    /// future partitions.
    pub(super) async fn publish_partitioned(&mut self) -> Result<()> {
        let sql = format!(
            "SELECT 1 FROM pg_catalog.pg_publication WHERE pubname = {} AND NOT puballtables AND \
             NOT pubviaroot",
            SQL.text(self.publication())
        );
        if !self.is_filtered().await? || self.version < 13 || rows(self, &sql).await?.is_empty() {
            return Ok(());
        }

        for Candidate {
            id,
            is_partitioned,
            has_primary_key,
            entry,
            ..
        } in self.candidates().await?
        {
            // PostgreSQL would refuse the updates of a new partition without a key.
            if !is_partitioned
                || !has_primary_key
                || entry.is_some()
                || !self.settings.captures(&id)
            {
                continue;
            }

            let sql = format!(
                "ALTER PUBLICATION {} ADD TABLE {}",
                SQL.quote(self.publication()),
                SQL.table(&id)
            );
            match rows(self, &sql).await {
                Ok(_) => {
                    tracing::info!(connector = self.settings.name, "{sql}");
                }
                Err(error) if error.is_retriable() => return Err(error),
                Err(error) => self.settings.report.warn(format!(
                    "new partitions of `{id}` will not be captured ({error}); run: {sql};"
                )),
            }
        }
        Ok(())
    }

    async fn review_coverage(&mut self) -> Result<Vec<Finding>> {
        self.publish_new_tables().await?;
        let missing = self.compare_publication().await?;
        self.compare_inventory().await?;
        let mut findings = self.check_tables().await?;
        if let Some(warning) = super::synchronous::standby_warning(self).await? {
            let message = format!("names a server that {warning}");
            findings.insert(0, Finding::new("database.hostname", message));
        }
        let publication = SQL.quote(self.publication());
        if !self.has_publication().await? {
            findings.push(Finding::new(
                "publication.name",
                format!(
                    "names {publication}, which was dropped; create it again before the next \
                     change"
                ),
            ));
        }

        findings.extend(missing.iter().map(|id| {
            let sql = format!(
                "ALTER PUBLICATION {publication} ADD TABLE {}",
                SQL.table(id)
            );
            Finding::new(
                "publication.name",
                format!(
                    "lacks `{id}`, whose changes are not captured; make sure that it has a primary \
                     key or a replica identity, and run: {sql};"
                ),
            )
        }));

        Ok(findings)
    }

    pub(super) async fn review_all(&mut self, position: u64) -> Result<Review> {
        // A source compares the shapes of its tables instead.
        let (findings, unlogged_tables) = if self.settings.source.is_none() {
            (self.review_coverage().await?, self.unlogged_tables().await?)
        } else {
            (Vec::new(), Vec::new())
        };

        let sql = format!(
            "SELECT restart_lsn - '0/0' FROM pg_catalog.pg_replication_slots WHERE slot_name = \
             '{}'",
            self.slot_name()
        );
        let start = records(self, &sql)
            .await?
            .pop()
            .and_then(|[lsn]| lsn.parse().ok());
        let end = self.end_of_log("flush").await?;
        Ok(Review {
            findings,
            unlogged_tables,
            blocked_writes: self.blocked_writes().await?,
            lag_bytes: Some(end.saturating_sub(position)),
            retained_bytes: start.map(|lsn| end.saturating_sub(lsn)),
            new_tables: self.take_new_tables().await?,
        })
    }
}
