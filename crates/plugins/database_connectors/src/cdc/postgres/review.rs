//! Finds changes that the log would lack, or would have without their key.

use super::{
    super::{
        database::{Operation, records},
        flavor::Flavor,
        names::TableId,
    },
    catalog::Candidate,
    connection::Postgres,
    setup::run,
};
use connect_api::{Result, connector::Finding};
use std::collections::BTreeSet;

const SQL: Flavor = Flavor::Postgres;

/// The columns that the log lacks of an old row, and whether each is in the primary key.
const UNLOGGED_COLUMNS: &str = "SELECT nspname, relname, attname, EXISTS (SELECT FROM pg_catalog.pg_index WHERE indrelid = \
     c.oid AND indisprimary AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1])) FROM \
     pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace JOIN \
     pg_catalog.pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped WHERE c.oid \
     >= 16384 AND relkind = 'r' AND NOT EXISTS (SELECT FROM pg_catalog.pg_index WHERE indrelid = \
     c.oid AND (indisreplident OR indisprimary AND relreplident = 'd') AND attnum = ANY \
     ((indkey::int2[])[0:indnkeyatts - 1])) AND relreplident";

const WITHOUT_LOG: &str = "SELECT nspname, relname, relkind FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n \
     ON n.oid = relnamespace WHERE c.oid >= 16384 AND (relkind IN ('v', 'm', 'f') OR relkind = \
     'r' AND relpersistence = 'u')";

impl Postgres {
    pub(super) async fn check_log_contents(
        &mut self,
        tables: &[Candidate],
        has_publication: bool,
    ) -> Result<Vec<Finding>> {
        let settings = self.settings.clone();
        let mut findings = Vec::new();
        let sql = format!(
            "SELECT pubinsert, pubupdate, pubdelete FROM pg_catalog.pg_publication WHERE pubname \
             = {}",
            SQL.text(self.publication())
        );
        let published: Option<[String; 3]> = records(self, &sql).await?.pop();
        let is_published =
            |index: usize| published.as_ref().is_none_or(|flags| flags[index] == "t");
        let is_wanted = |index: usize| {
            !settings
                .skipped
                .contains(&[Operation::Create, Operation::Update, Operation::Delete][index])
        };
        if (0..3).any(|index| is_wanted(index) && !is_published(index)) {
            let sql = format!(
                "ALTER PUBLICATION {} SET (publish = 'insert, update, delete, truncate')",
                SQL.quote(self.publication())
            );
            findings.push(Finding::new(
                "publication.name",
                format!("leaves out operations; name them in skipped.operations, or run: {sql};"),
            ));
        }

        if (1..3).any(|index| is_wanted(index) && is_published(index)) {
            let keyless = self.tables_without_logged_keys().await?;
            let lacks_key = |table: &&Candidate| {
                let is_keyless = if table.has_identity {
                    keyless.contains(&table.id)
                } else {
                    table.is_published
                };
                is_keyless
                    && !table.is_partitioned
                    && table.new_identity.is_none()
                    && self.is_captured(table, has_publication)
            };

            let statements: Vec<_> = tables
                .iter()
                .filter(lacks_key)
                .map(|table| SQL.full_rows(&table.id))
                .collect();
            if !statements.is_empty() {
                let problem = "has tables whose updates and deletes cannot be captured, because the log \
                     lacks their keys";
                findings.push(Finding::new(
                    "table.include.list",
                    format!("{problem}; {}", run(statements)),
                ));
            }
        }

        for [schema, name, kind] in records(self, WITHOUT_LOG).await? {
            let id = TableId::new(&schema, &name);
            if settings.tables.include.names(&id.to_string()) && settings.captures(&id) {
                let advice = match kind.as_str() {
                    "r" => format!("run: ALTER TABLE {} SET LOGGED;", SQL.table(&id)),
                    _ => "name the tables behind it".to_owned(),
                };
                findings.push(Finding::new(
                    "table.include.list",
                    format!("names `{id}`, whose changes are not in the log; {advice}"),
                ));
            }
        }
        Ok(findings)
    }

    /// Returns the tables whose replica identity lacks a column of the key of their events.
    async fn tables_without_logged_keys(&mut self) -> Result<BTreeSet<TableId>> {
        let settings = self.settings.clone();
        let identities = if settings.key_columns.is_empty() {
            "= 'i'"
        } else {
            "<> 'f'"
        };
        let mut tables = BTreeSet::new();

        for [schema, name, column, is_primary] in
            records(self, &format!("{UNLOGGED_COLUMNS} {identities}")).await?
        {
            let id = TableId::new(&schema, &name);
            let chosen: Vec<_> = settings
                .key_columns
                .iter()
                .filter(|(tables, ..)| tables.matches(&id.to_string()))
                .collect();
            if chosen.is_empty() && is_primary == "t"
                || chosen.iter().any(|(.., columns)| columns.matches(&column))
            {
                tables.insert(id);
            }
        }
        Ok(tables)
    }
}
