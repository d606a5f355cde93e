//! Keeps publications from blocking the application.
//!
//! PostgreSQL refuses to update a published table that has no replica identity. So the publication
//! of a source lists only the other tables. A plain connector reports such a table.

use super::{
    super::{
        database::{records, rows, scalar},
        flavor::Flavor,
        shape::Shape,
        tables::REPLICA_IDENTITY,
    },
    connection::Postgres,
    setup::run,
};
use connect_api::{Result, connector::Finding};
use std::collections::BTreeSet;

const SQL: Flavor = Flavor::Postgres;
/// Autovacuum gives way after a second. Writers do not queue behind this lock.
pub(super) const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = 1500";

impl Postgres {
    /// Whether it is a source that has made its publication.
    pub(super) fn owns_publication(&self) -> bool {
        self.settings
            .source
            .as_ref()
            .is_some_and(|it| it.owns_publication)
    }

    /// Makes a source's publication list the tables that it can have. Returns whether it changed.
    pub(super) async fn align_publication(&mut self, shapes: &[Shape]) -> Result<bool> {
        if !self.owns_publication() {
            return Ok(false);
        }
        let name = SQL.quote(self.publication());
        if !self.has_publication().await? {
            rows(
                self,
                &format!("CREATE PUBLICATION {name} WITH (publish_via_partition_root)"),
            )
            .await?;
        }

        let mut actions = Vec::new();
        let mut wanted = Vec::new();
        for shape in shapes {
            let Some(relation) = shape.relation.as_ref().filter(|it| it.is_publishable) else {
                continue;
            };
            wanted.push(relation.oid.to_string());
            if relation.entry.is_none() && relation.is_owned {
                actions.push(format!("ADD TABLE ONLY {}", SQL.table(&shape.id())));
            }
        }
        let unwanted = format!(
            "SELECT 'DROP TABLE ONLY ' || prrelid::regclass FROM pg_catalog.pg_publication_rel \
             JOIN pg_catalog.pg_publication p ON p.oid = prpubid WHERE pubname = {} AND prrelid \
             <> ALL ('{{{}}}'::oid[])",
            SQL.text(self.publication()),
            wanted.join(",")
        );
        actions.extend(rows(self, &unwanted).await?.concat());

        let mut has_changed = false;
        for action in actions {
            let sql = format!("ALTER PUBLICATION {name} {action}");
            match rows(self, &format!("{LOCK_TIMEOUT}; {sql}")).await {
                Ok(_) => has_changed = true,
                // The table is locked or gone. It has an error until the next review succeeds.
                Err(error) => {
                    tracing::warn!(connector = self.settings.name, "{sql} has failed: {error}");
                }
            }
        }
        Ok(self.give_full_identities(shapes).await? || has_changed)
    }

    /// Obeys `replica_identity = 'full'`, with which a table stays writable while it has no key.
    /// Returns whether it has changed a table.
    async fn give_full_identities(&mut self, shapes: &[Shape]) -> Result<bool> {
        if self.settings.config.non_empty_string(REPLICA_IDENTITY) != Some("full") {
            return Ok(false);
        }

        let relations = shapes.iter().flat_map(|it| &it.relation);
        let waiting = relations.filter(|it| it.is_owned && !it.is_publishable);
        let waiting = Vec::from_iter(waiting.map(|it| it.oid.to_string()));
        let sql = include_str!("default_identities.sql")
            .replace(
                ":unpublished",
                &SQL.text(&format!("{{{}}}", waiting.join(","))),
            )
            .replace(
                ":refuses_generated",
                &self.refuses_generated_identity().to_string(),
            )
            .replace(":publication", &SQL.text(self.publication()));

        let mut has_changed = false;
        for table in rows(self, &sql).await?.concat() {
            // All users of the table queue behind this lock. The next review tries again.
            let sql = format!("ALTER TABLE {table} REPLICA IDENTITY FULL");
            match rows(self, &format!("SET LOCAL lock_timeout = 100; {sql}")).await {
                Ok(_) => has_changed = true,
                Err(error) => {
                    tracing::warn!(connector = self.settings.name, "{sql} has failed: {error}");
                }
            }
        }
        Ok(has_changed)
    }

    /// Whether it refuses updates if the replica identity has an unpublished generated column.
    pub(super) fn refuses_generated_identity(&self) -> bool {
        self.version >= 18
    }

    pub(super) async fn removals_of_blocked_tables(&mut self) -> Result<Vec<String>> {
        let sql = include_str!("blocked.sql")
            .replace(
                ":refuses_generated",
                &self.refuses_generated_identity().to_string(),
            )
            .replace(":publication", &SQL.text(self.publication()));
        let tables = rows(self, &sql).await?.concat();

        let name = SQL.quote(self.publication());
        Ok(tables
            .iter()
            .map(|it| format!("{LOCK_TIMEOUT}; ALTER PUBLICATION {name} DROP TABLE ONLY {it}"))
            .collect())
    }

    pub(super) async fn drop_publication(&mut self) -> Result<()> {
        if self.owns_publication() {
            let sql = format!(
                "DROP PUBLICATION IF EXISTS {}",
                SQL.quote(self.publication())
            );
            rows(self, &sql).await?;
        }
        Ok(())
    }

    /// Checks what a source needs beyond a plain connector.
    pub(super) async fn check_source(&mut self) -> Result<Vec<Finding>> {
        const FACTS: &str = "SELECT pg_catalog.has_database_privilege(current_database(), 'CREATE'), \
             current_database(), current_user";
        let [may_create, database, user] = records(self, FACTS).await?.pop().unwrap_or_default();
        let name = SQL.quote(self.publication());

        let mut problems = Vec::from_iter(self.pooler_problem().await?);
        if self.version < 13 {
            problems.push("a source needs PostgreSQL 13 or later".to_owned());
        }

        if self.has_publication().await? {
            // Its tables report their own problems.
        } else if self.owns_publication() {
            let lacks_create_on = (may_create != "t").then_some(database.as_str());
            problems.extend(self.publishing_problem(&user, lacks_create_on).await?);
        } else {
            problems.push(format!(
                "the publication {name} does not exist; run: CREATE PUBLICATION {name} FOR TABLE \
                 ... WITH (publish_via_partition_root);"
            ));
        }
        Ok(problems
            .into_iter()
            .map(|it| Finding::new(super::super::tables::URL, it))
            .collect())
    }

    /// Says which rights the user lacks to make a publication. `lacks_create_on` is the database,
    /// if the user may not create anything in it.
    async fn publishing_problem(
        &mut self,
        user: &str,
        lacks_create_on: Option<&str>,
    ) -> Result<Option<String>> {
        let owners = self.foreign_owners().await?;

        // A member of that role could become the superuser, so no grant is advised.
        if let Some([owner, _]) = owners.iter().find(|[_, is_superuser]| is_superuser == "t") {
            return Ok(Some(format!(
                "the user may not publish the tables of {owner}, who can act as a superuser; let \
                 {owner} create a publication (CREATE PUBLICATION name FOR TABLE ... WITH \
                 (publish_via_partition_root)), and name it in the option publication"
            )));
        }

        let mut grants = BTreeSet::from_iter(owners.into_iter().map(|[owner, _]| owner));
        grants.extend(lacks_create_on.map(|it| format!("CREATE ON DATABASE {}", SQL.quote(it))));
        if grants.is_empty() {
            return Ok(None);
        }

        let remedy = run(grants
            .iter()
            .map(|it| format!("GRANT {it} TO {}", SQL.quote(user))));
        Ok(Some(format!(
            "the user may not publish the tables; create a publication and name it in the option \
             publication, or {remedy}"
        )))
    }

    /// Returns the owners of captured tables whose rights the user lacks, each with `t` if it is a
    /// superuser or can become one.
    async fn foreign_owners(&mut self) -> Result<Vec<[String; 2]>> {
        let shapes = self.read_shapes(None).await?;
        let foreign = shapes
            .iter()
            .filter(|it| !self.settings.is_excepted(&it.id()))
            .flat_map(|it| &it.relation)
            .filter(|it| !it.is_owned);
        let sql = format!(
            "SELECT DISTINCT relowner::regrole, EXISTS (SELECT FROM pg_catalog.pg_roles s WHERE \
             rolsuper AND pg_catalog.pg_has_role(relowner, s.oid, 'MEMBER')) FROM \
             pg_catalog.pg_class WHERE oid = ANY ('{{{}}}'::oid[])",
            Vec::from_iter(foreign.map(|it| it.oid.to_string())).join(",")
        );
        records(self, &sql).await
    }

    /// Says which writes the publication makes PostgreSQL refuse, also in tables that are not
    /// captured.
    pub(super) async fn blocked_writes(&mut self) -> Result<Option<String>> {
        if !self.publication_is("pubupdate OR pubdelete").await? {
            return Ok(None);
        }
        let mut tables = self.candidates().await?;
        tables.retain(|it| it.is_covered && !it.is_partitioned && !it.has_identity);
        if tables.is_empty() && self.refuses_generated_identity() {
            return self.blocked_by_generated_column().await;
        }

        Ok(tables.first().map(|first| {
            format!(
                "PostgreSQL refuses the application's updates and deletes in `{}`, because the \
                 publication `{}` has tables without a key; {} CREATE SOURCE publishes no such \
                 tables",
                first.id,
                self.publication(),
                run(tables.iter().map(|it| SQL.full_rows(&it.id)))
            )
        }))
    }

    async fn blocked_by_generated_column(&mut self) -> Result<Option<String>> {
        let sql = format!(
            "SELECT c.oid::regclass FROM pg_catalog.pg_get_publication_tables({}) p JOIN \
             pg_catalog.pg_class c ON c.oid = relid JOIN pg_catalog.pg_attribute ON attrelid = \
             c.oid WHERE attgenerated <> '' AND attnum <> ALL (attrs) AND (relreplident = 'f' OR \
             EXISTS (SELECT FROM pg_catalog.pg_index WHERE indrelid = c.oid AND (indisreplident \
             OR indisprimary AND relreplident = 'd') AND attnum = ANY \
             ((indkey::int2[])[0:indnkeyatts - 1]))) LIMIT 1",
            SQL.text(self.publication())
        );
        let table = scalar(self, &sql).await?;

        Ok((!table.is_empty()).then(|| {
            format!(
                "PostgreSQL refuses the application's updates and deletes in `{table}`, because \
                 the publication `{}` lacks a generated column of its replica identity; give it a \
                 primary key of other columns, and run: ALTER TABLE {table} REPLICA IDENTITY \
                 DEFAULT; CREATE SOURCE publishes no such tables",
                self.publication()
            )
        }))
    }

    /// Warns of a publication that a deleted connector leaves, if it takes in all future tables.
    pub(super) async fn leftover_publication(&mut self) -> Result<Option<String>> {
        let name = SQL.quote(self.publication());
        let is_harmful = self
            .publication_is("puballtables AND (pubupdate OR pubdelete)")
            .await?;
        Ok(is_harmful.then(|| {
            format!(
                "the publication {name} stays, and PostgreSQL refuses updates of each table \
                 without a key; unless others use it, run: DROP PUBLICATION {name};"
            )
        }))
    }

    async fn publication_is(&mut self, condition: &str) -> Result<bool> {
        let sql = format!(
            "SELECT {condition} FROM pg_catalog.pg_publication WHERE pubname = {}",
            SQL.text(self.publication())
        );
        Ok(scalar(self, &sql).await? == "t")
    }
}
