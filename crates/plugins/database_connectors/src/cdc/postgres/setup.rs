//! The publication and the replication slot, and the checks of what they need.

use super::{
    super::{
        database::{records, rows},
        flavor::Flavor,
        settings::SnapshotMode,
    },
    catalog::Candidate,
    connection::Postgres,
    new_tables::FILTERED_COMMENT,
    position::parse_lsn,
};
use connect_api::{Result, connector::Finding};

const SQL: Flavor = Flavor::Postgres;
/// A finding has at most so many statements.
const MAX_STATEMENTS: usize = 20;

#[derive(Debug)]
pub(super) struct Slot {
    pub(super) confirmed: u64,
    /// Whether the server has removed log that the slot needs.
    pub(super) is_lost: bool,
    plugin: String,
    /// The slot's database, if it is not the connector's.
    pub(super) other_database: String,
    /// The process that uses it, if that does not have this connector's name.
    other_user: String,
}

pub(super) fn run(statements: impl IntoIterator<Item = String>) -> String {
    let all: Vec<_> = statements.into_iter().collect();
    let more = all.len().saturating_sub(MAX_STATEMENTS);
    let rest = if more > 0 {
        format!(" and {more} more")
    } else {
        String::new()
    };
    format!("run: {};{rest}", all[..all.len() - more].join("; "))
}

fn list(tables: &[&Candidate]) -> String {
    tables
        .iter()
        .map(|table| SQL.table(&table.id))
        .collect::<Vec<_>>()
        .join(", ")
}

fn set_identity(table: &Candidate) -> Option<String> {
    Some(format!(
        "ALTER TABLE {} REPLICA IDENTITY {}",
        SQL.table(&table.id),
        table.new_identity.as_ref()?
    ))
}

impl Postgres {
    pub(super) fn slot_name(&self) -> &str {
        self.settings.config.string("slot.name")
    }

    pub(super) fn drop_slot(&self) -> String {
        format!("SELECT pg_drop_replication_slot('{}')", self.slot_name())
    }

    pub(super) async fn slot(&mut self) -> Result<Option<Slot>> {
        let sql = format!(
            "SELECT confirmed_flush_lsn, pg_catalog.to_jsonb(s) ->> 'wal_status' = 'lost', \
             plugin, NULLIF(database, pg_catalog.current_database()), (SELECT pid FROM \
             pg_catalog.pg_stat_activity WHERE pid = active_pid AND application_name <> \
             pg_catalog.current_setting('application_name')) FROM pg_catalog.pg_replication_slots \
             s WHERE slot_name = '{}'",
            self.slot_name()
        );

        let slot = |[confirmed, is_lost, plugin, other_database, other_user]: [String; 5]| {
            let confirmed = parse_lsn(&confirmed).unwrap_or_default();
            Slot {
                confirmed,
                is_lost: is_lost == "t",
                plugin,
                other_database,
                other_user,
            }
        };
        Ok(records(self, &sql).await?.pop().map(slot))
    }

    pub(super) async fn has_publication(&mut self) -> Result<bool> {
        let sql = format!(
            "SELECT 1 FROM pg_catalog.pg_publication WHERE pubname = {}",
            SQL.text(self.publication())
        );
        Ok(!rows(self, &sql).await?.is_empty())
    }

    /// Whether a publication that the connector creates has the changes of a table under its own
    /// name.
    pub(super) fn would_publish(&self, table: &Candidate) -> bool {
        let via_root = self.settings.config.boolean("publish.via.partition.root");
        if via_root {
            !table.is_partition
        } else {
            !table.is_partitioned
        }
    }

    /// Returns the statement that creates or completes the publication, and the tables that it
    /// adds.
    fn publishing_statement<'a>(
        &self,
        tables: &'a [Candidate],
        exists: bool,
        is_filtered: bool,
    ) -> Option<(String, Vec<&'a Candidate>)> {
        let name = SQL.quote(self.publication());
        let mode = self
            .settings
            .config
            .lowercase("publication.autocreate.mode");
        let mut added: Vec<_> = tables
            .iter()
            .filter(|table| !table.is_published && self.would_publish(table))
            .collect();
        if mode != "all_tables" {
            added.retain(|table| mode != "no_tables" && self.settings.reads(&table.id));
        }

        if exists {
            let sql = format!("ALTER PUBLICATION {name} ADD TABLE {}", list(&added));
            return (is_filtered && !added.is_empty()).then_some((sql, added));
        }

        let what = match mode.as_str() {
            "all_tables" => " FOR ALL TABLES".to_owned(),
            _ if added.is_empty() => String::new(),
            _ => format!(" FOR TABLE {}", list(&added)),
        };
        let via_root = self.settings.config.boolean("publish.via.partition.root");
        let options = if via_root {
            " WITH (publish_via_partition_root = true)"
        } else {
            ""
        };
        let mut sql = format!("CREATE PUBLICATION {name}{what}{options}");
        if is_filtered {
            sql += &format!("; COMMENT ON PUBLICATION {name} IS '{FILTERED_COMMENT}'");
        }
        Some((sql, added))
    }

    /// Creates or completes the publication. Fails with the first problem that would keep the log
    /// from being read.
    pub(super) async fn prepare(&mut self) -> Result<()> {
        let (findings, statement) = self.check_replication().await?;
        if let Some(finding) = findings.into_iter().next() {
            return Err(finding.into());
        }

        for sql in self
            .candidates()
            .await?
            .iter()
            .filter_map(set_identity)
            .chain(statement)
        {
            tracing::info!(connector = self.settings.name, "{sql}");

            rows(self, &sql).await?;
        }

        self.publish_partitioned().await?;
        let findings = self.check_tables().await?;
        self.settings.report.set_findings(&findings);
        Ok(())
    }

    pub(super) async fn check_all(&mut self) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        if self.settings.follows_log() {
            findings = self.check_replication().await?.0;
            findings.extend(self.check_slot_is_free().await?);
        }
        if self.settings.source.is_some() {
            findings.extend(self.check_source().await?);
        }
        findings.extend(self.check_tables().await?);
        Ok(findings)
    }

    /// Checks the server, the user, the slot and the publication. Also returns the statement that
    /// the publication needs.
    pub(super) async fn check_replication(&mut self) -> Result<(Vec<Finding>, Option<String>)> {
        // Hosted services grant replication through roles of their own.
        const FACTS: &str = "SELECT pg_catalog.current_setting('wal_level'), rolsuper OR rolreplication OR \
             EXISTS (SELECT FROM pg_catalog.pg_roles r WHERE r.rolname IN ('rds_replication', \
             'rds_superuser', 'rdsrepladmin') AND pg_catalog.pg_has_role(r.oid, 'MEMBER')), \
             rolsuper OR EXISTS (SELECT FROM pg_catalog.pg_roles r WHERE r.rolname ~ \
             'superuser$|_admin$' AND pg_catalog.pg_has_role(r.oid, 'MEMBER')), \
             pg_catalog.has_database_privilege(pg_catalog.current_database(), 'CREATE'), rolname, \
             pg_catalog.current_setting('max_replication_slots')::int - (SELECT count(*) FROM \
             pg_catalog.pg_replication_slots), \
             pg_catalog.current_setting('max_replication_slots')::int + 10 FROM \
             pg_catalog.pg_roles WHERE rolname = current_user";

        let [
            wal_level,
            may_replicate,
            is_superuser,
            may_create,
            user,
            free_slots,
            more_slots,
        ] = records(self, FACTS).await?.pop().unwrap_or_default();

        let mut findings = Vec::new();
        let mut note = |key: &str, message: String| findings.push(Finding::new(key, message));
        let restart = |problem: &str, setting: &str| {
            format!(
                "names a server {problem}; run: ALTER SYSTEM SET {setting}; and restart the server"
            )
        };

        if wal_level != "logical" {
            note(
                "database.hostname",
                restart(
                    &format!("with wal_level={wal_level}"),
                    "wal_level = logical",
                ),
            );
        }

        if may_replicate != "t" {
            note(
                "database.user",
                format!(
                    "may not replicate; run: ALTER ROLE {} REPLICATION;",
                    SQL.quote(&user)
                ),
            );
        }

        if self.settings.config.boolean("slot.failover") && self.version < 17 {
            note(
                "slot.failover",
                format!(
                    "needs PostgreSQL 17, and the server has {}; remove it",
                    self.version
                ),
            );
        }

        match self.slot().await? {
            Some(slot) => self
                .check_slot(&slot)
                .into_iter()
                .for_each(|message| note("slot.name", message)),
            None if free_slots == "0" => {
                note(
                    "database.hostname",
                    restart(
                        "without a free slot",
                        &format!("max_replication_slots = {more_slots}"),
                    ),
                );
            }
            None => {}
        }

        // A source looks after its publication all the time.
        if self.settings.source.is_some() {
            return Ok((findings, None));
        }

        let tables = self.candidates().await?;
        let exists = self.has_publication().await?;
        let foreign: Vec<_> = tables
            .iter()
            .filter(|table| !table.is_owned)
            .filter_map(set_identity)
            .collect();

        if !foreign.is_empty() {
            note(
                "replica.identity.autoset.values",
                format!("names tables of other owners; {}", run(foreign)),
            );
        }

        let is_filtered = self.is_filtered().await?;
        let Some((sql, added)) = self.publishing_statement(&tables, exists, is_filtered) else {
            return Ok((findings, None));
        };
        let mode = self
            .settings
            .config
            .lowercase("publication.autocreate.mode");
        let may_publish = mode != "all_tables"
            && (exists || may_create == "t")
            && added.iter().all(|table| table.is_owned);

        if mode == "disabled" || is_superuser != "t" && !may_publish {
            note(
                "publication.name",
                format!(
                    "is missing or lacks tables, and the connector may not change that; run: \
                     {sql};"
                ),
            );
        }

        let keyless = added
            .iter()
            .filter(|table| !table.has_identity && !table.is_partitioned);
        let statements: Vec<_> = keyless.map(|table| SQL.full_rows(&table.id)).collect();
        if !statements.is_empty() {
            let problem = "would have tables without a primary key, and PostgreSQL would then refuse their \
                 updates and deletes";
            let remedy = if is_filtered {
                "table.exclude.list"
            } else {
                "table.exclude.list and publication.autocreate.mode=filtered"
            };
            note(
                "publication.name",
                format!(
                    "{problem}; leave them out with {remedy}, or {}",
                    run(statements)
                ),
            );
        }
        Ok((findings, Some(sql)))
    }

    /// A slot in use is no reason for a task to fail. Its last user may not have noticed the end of
    /// its connection yet.
    async fn check_slot_is_free(&mut self) -> Result<Option<Finding>> {
        let usable = self
            .slot()
            .await?
            .filter(|slot| self.check_slot(slot).is_none());
        let Some(pid) = usable
            .map(|slot| slot.other_user)
            .filter(|pid| !pid.is_empty())
        else {
            return Ok(None);
        };

        let advice = format!(
            "choose another name, or stop that client, or run: SELECT pg_terminate_backend({pid});"
        );
        Ok(Some(Finding::new(
            "slot.name",
            format!("names a slot that is in use by the process {pid}; {advice}"),
        )))
    }

    fn check_slot(&self, slot: &Slot) -> Option<String> {
        let other = format!("choose another name, or run: {};", self.drop_slot());
        let Slot {
            plugin,
            other_database,
            ..
        } = slot;

        if !other_database.is_empty() {
            Some(format!(
                "names a slot of the database `{other_database}`; {other}"
            ))
        } else if plugin != "pgoutput" {
            Some(format!(
                "names a slot for `{plugin}`, not for pgoutput; {other}"
            ))
        } else {
            None
        }
    }

    /// Checks that the tables can be read, and that the log has the changes of those that the
    /// settings name.
    pub(super) async fn check_tables(&mut self) -> Result<Vec<Finding>> {
        let settings = self.settings.clone();
        let mut findings = Vec::new();
        let tables = self.candidates().await?;
        let exists = self.has_publication().await?;
        let user = SQL.quote(settings.address.user.as_deref().unwrap_or_default());
        let is_read = |table: &&Candidate| {
            settings.snapshot_mode != SnapshotMode::NoData
                && self.is_captured(table, exists)
                && settings.snapshots(&table.id)
                && !settings.is_excepted(&table.id)
        };
        let grant = |table: &Candidate| {
            let schema = SQL.quote(&table.id.namespace);
            let table = SQL.table(&table.id);
            format!("GRANT USAGE ON SCHEMA {schema} TO {user}; GRANT SELECT ON {table} TO {user}")
        };
        let grants: Vec<_> = tables
            .iter()
            .filter(is_read)
            .filter(|table| !table.may_select)
            .map(grant)
            .collect();

        if !grants.is_empty() {
            findings.push(Finding::new(
                "database.user",
                format!("may not read all captured tables; {}", run(grants)),
            ));
        }

        if !settings.follows_log() || settings.source.is_some() {
            return Ok(findings);
        }
        let is_signal = |table: &Candidate| settings.signal_table.as_ref() == Some(&table.id);
        if let Some(id) = settings
            .signal_table
            .as_ref()
            .filter(|_| !tables.iter().any(is_signal))
        {
            findings.push(SQL.missing_signal_table(id));
        }

        let is_named = |table: &&Candidate| {
            is_signal(table) || !settings.tables.include.is_empty() && settings.captures(&table.id)
        };
        let named: Vec<_> = tables.iter().filter(is_named).collect();
        let is_filtered = self.is_filtered().await?;
        let is_missing = |table: &&Candidate| {
            !table.is_published && !table.is_partition && !table.is_partitioned
        };
        let missing: Vec<_> = named.iter().copied().filter(is_missing).collect();

        if exists && !is_filtered && !missing.is_empty() {
            let sql = format!(
                "ALTER PUBLICATION {} ADD TABLE {}",
                SQL.quote(self.publication()),
                list(&missing)
            );
            findings.push(Finding::new(
                "table.include.list",
                format!("names tables that the publication lacks; run: {sql};"),
            ));
        }

        let has_partitions = named.iter().any(|table| table.is_partition);
        findings.extend(self.check_log_contents(&tables, exists).await?);
        if let Some(root) = named
            .iter()
            .find(|it| it.is_partitioned && !has_partitions && !self.is_captured(it, exists))
        {
            let sql = format!(
                "ALTER PUBLICATION {} SET (publish_via_partition_root = true)",
                SQL.quote(self.publication())
            );
            let advice = if exists {
                format!("run: {sql};")
            } else {
                "set publish.via.partition.root=true".to_owned()
            };
            let message = format!(
                "names `{}`, whose changes are published under the names of its partitions; \
                 {advice}",
                root.id
            );
            findings.push(Finding::new("table.include.list", message));
        }
        Ok(findings)
    }

    pub(super) fn is_captured(&self, table: &Candidate, has_publication: bool) -> bool {
        let is_read = if has_publication && self.settings.follows_log() {
            table.is_published
        } else {
            self.would_publish(table)
        };
        is_read && self.settings.captures(&table.id)
    }
}
