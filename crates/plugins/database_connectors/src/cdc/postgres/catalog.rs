//! Reads tables, columns and types from PostgreSQL's catalog.

use super::{
    super::{
        database::{records, rows},
        flavor::Flavor,
        hiding,
        names::TableId,
        order::{Index, IndexColumn, Operators},
        table::Description,
    },
    column_types::{Form, Type, Types, default_value},
    connection::Postgres,
    pgoutput::Relation,
};
use base::ColdSort;
use connect_api::{Error, Result};

const SQL: Flavor = Flavor::Postgres;

/// A table that a publication can have.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) id: TableId,
    pub(super) is_partition: bool,
    pub(super) is_partitioned: bool,
    pub(super) is_published: bool,
    /// Whether it is published, or a table above or below it in its tree of partitions.
    pub(super) is_covered: bool,
    /// The object id of its entry, if the publication lists the table itself.
    pub(super) entry: Option<u32>,
    pub(super) has_primary_key: bool,
    pub(super) has_identity: bool,
    pub(super) may_select: bool,
    pub(super) is_owned: bool,
    /// What must follow `REPLICA IDENTITY`, if the settings ask for another one than it has.
    pub(super) new_identity: Option<String>,
}

struct Attribute {
    name: String,
    type_oid: u32,
    modifier: i32,
    is_required: bool,
    is_generated: bool,
    default: String,
    /// Its place in the primary key, or else in the index that is the replica identity.
    key_order: Option<u32>,
    /// Whether the primary key of its table is deferrable.
    is_key_deferrable: bool,
}

impl Postgres {
    pub(super) fn publication(&self) -> &str {
        self.settings.config.string("publication.name")
    }

    pub(super) async fn candidates(&mut self) -> Result<Vec<Candidate>> {
        let sql = format!(
            "WITH published AS MATERIALIZED (SELECT c.oid FROM pg_catalog.pg_publication_tables \
             JOIN pg_catalog.pg_namespace n ON nspname = schemaname JOIN pg_catalog.pg_class c ON \
             relnamespace = n.oid AND relname = tablename WHERE pubname = {0}) SELECT n.nspname, \
             c.relname, (SELECT r.oid FROM pg_catalog.pg_publication_rel r JOIN \
             pg_catalog.pg_publication p ON p.oid = prpubid WHERE prrelid = c.oid AND pubname = \
             {0}), c.oid IN (SELECT pg_catalog.pg_partition_ancestors(oid)::oid FROM published) \
             OR c.relispartition AND EXISTS (SELECT FROM pg_catalog.pg_partition_ancestors(c.oid) \
             WHERE (relid::oid IN (TABLE published)) IS TRUE), EXISTS (SELECT FROM \
             pg_catalog.pg_index WHERE indrelid = c.oid AND indisprimary AND indimmediate), \
             c.relispartition, c.relkind = 'p', c.oid IN (TABLE published), c.relreplident = 'f' \
             OR EXISTS (SELECT FROM pg_catalog.pg_index WHERE indrelid = c.oid AND indimmediate \
             AND (indisprimary AND c.relreplident = 'd' OR indisreplident)), \
             pg_catalog.has_schema_privilege(n.oid, 'USAGE') AND \
             pg_catalog.has_any_column_privilege(c.oid, 'SELECT'), \
             pg_catalog.pg_has_role(c.relowner, 'USAGE'), CASE c.relreplident WHEN 'd' THEN \
             'DEFAULT' WHEN 'f' THEN 'FULL' WHEN 'n' THEN 'NOTHING' ELSE (SELECT 'USING INDEX \"' \
             || i.relname || '\"' FROM pg_catalog.pg_index JOIN pg_catalog.pg_class i ON i.oid = \
             indexrelid WHERE indrelid = c.oid AND indisreplident) END FROM pg_catalog.pg_class c \
             JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', \
             'p') AND c.relpersistence = 'p' AND c.oid >= 16384 AND n.nspname <> \
             'information_schema' ORDER BY 1, 2",
            SQL.text(self.publication())
        );

        let settings = self.settings.clone();
        let candidate = |[schema, name, entry, flags @ .., identity]: [String; 12]| {
            let [
                is_covered,
                has_primary_key,
                is_partition,
                is_partitioned,
                is_published,
                has_identity,
                may_select,
                is_owned,
            ] = flags.map(|it| it == "t");

            let id = TableId::new(&schema, &name);
            let wanted = settings
                .identities
                .iter()
                .find(|(tables, _)| tables.matches(&id.to_string()));
            let new_identity = wanted
                .map(|(_, it)| it.clone())
                .filter(|it| *it != identity && settings.reads(&id));
            let has_identity = has_identity
                || new_identity
                    .as_ref()
                    .is_some_and(|it| it != "DEFAULT" && it != "NOTHING");
            Candidate {
                id,
                entry: entry.parse().ok(),
                is_covered: is_covered || is_published,
                has_primary_key,
                is_partition,
                is_partitioned,
                is_published,
                has_identity,
                may_select,
                is_owned,
                new_identity,
            }
        };
        Ok(records(self, &sql)
            .await?
            .into_iter()
            .map(candidate)
            .collect())
    }

    /// Describes a table for a snapshot, with the columns and rows that the publication has of it.
    pub(super) async fn describe_table(&mut self, id: &TableId) -> Result<Option<Description>> {
        let schema = SQL.text(&id.namespace);
        let name = SQL.text(&id.name);
        let sql = format!(
            "SELECT c.oid, c.relkind, p.facts ->> 'rowfilter', p.facts -> 'attnames' FROM \
             pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace LEFT \
             JOIN (SELECT pg_catalog.to_jsonb(p) AS facts FROM pg_catalog.pg_publication_tables p \
             WHERE pubname = {} AND schemaname = {schema} AND tablename = {name}) p ON true WHERE \
             n.nspname = {schema} AND c.relname = {name}",
            SQL.text(self.publication())
        );

        let Some([oid, kind, condition, published]) = records(self, &sql).await?.pop() else {
            return Ok(None);
        };
        let from = format!(
            "{}{}",
            if kind == "p" { "" } else { "ONLY " },
            SQL.table(id)
        );
        let oid = oid.parse().unwrap_or_default();
        if self.snapshot_at.is_some() {
            self.pin(oid, id, &from).await?;
        }

        let mut attributes = self.attributes(oid).await?;
        if let Ok(published) = serde_json::from_str::<Vec<String>>(&published) {
            // A publication of all columns does not always list the generated ones.
            if attributes
                .iter()
                .any(|it| !published.contains(&it.name) && !it.is_generated)
            {
                attributes.retain(|attribute| published.contains(&attribute.name));
            }
        }

        let columns: Vec<_> = attributes
            .iter()
            .map(|it| (it.name.as_str(), it.type_oid, it.modifier))
            .collect();
        self.check_inherited_columns(oid, id, &columns).await?;

        let condition = Some(condition).filter(|condition| !condition.is_empty());
        Ok(Some(Description {
            from,
            condition,
            ..self.description(id, &columns, &attributes).await?
        }))
    }

    pub(super) async fn read_indexes(&mut self, id: &TableId) -> Result<Vec<Index>> {
        let sql = include_str!("indexes.sql").replace(":table", &SQL.text(&SQL.table(id)));
        let found: Vec<[String; 11]> = records(self, &sql).await?;
        let indexes = found.chunk_by(|one, next| one[0] == next[0]);
        Ok(indexes
            .map(|rows| rows.iter().cloned().map(index_column).collect())
            .collect())
    }

    /// Keeps a table as it is until the snapshot ends. A table that was rewritten since the
    /// snapshot began would look empty to it.
    async fn pin(&mut self, oid: u32, id: &TableId, from: &str) -> Result<()> {
        let changed = || {
            Error::retriable(format!(
                "the table `{id}` was changed during the snapshot, which is resumed"
            ))
        };
        let is_same = format!(
            "SELECT 1 WHERE pg_catalog.to_regclass({})::oid = {oid}",
            SQL.text(&SQL.table(id))
        );
        if rows(self, &is_same).await?.is_empty() {
            return Err(changed());
        }

        rows(self, &format!("SELECT FROM {from} LIMIT 0")).await?;
        let rewritten = format!(
            "SELECT 1 FROM pg_catalog.pg_class WHERE relkind = 'r' AND relfilenode IS DISTINCT \
             FROM pg_catalog.pg_relation_filenode(oid) AND oid IN (SELECT {oid} UNION SELECT \
             relid::oid FROM pg_catalog.pg_partition_tree({oid}))"
        );
        if rows(self, &rewritten).await?.is_empty() {
            Ok(())
        } else {
            Err(changed())
        }
    }

    /// Describes a table of the log. Its columns and types are those of that time. Defaults and
    /// `NOT NULL` are those of today.
    pub(super) async fn describe_relation(&mut self, relation: &Relation) -> Result<Description> {
        let attributes = self.attributes(relation.oid).await?;
        let columns: Vec<_> = relation
            .columns
            .iter()
            .map(|it| (it.name.as_str(), it.type_oid, it.modifier))
            .collect();
        self.check_inherited_columns(relation.oid, &relation.id, &columns)
            .await?;

        for attribute in attributes
            .iter()
            .filter(|it| it.is_generated && columns.iter().all(|column| column.0 != it.name))
        {
            let name = format!("{}.{}", relation.id, attribute.name);
            if !self.settings.columns.allows(&name) || self.settings.source.is_some() {
                continue;
            }

            let problem = format!(
                "only snapshots have the generated column `{name}`, so a copy of it gets stale; \
                 name it in column.exclude.list"
            );
            // An include list that allows it is somebody's choice.
            if self.settings.columns.include.is_empty() {
                return Err(Error::new(problem));
            }
            self.settings.report.warn(problem);
        }

        let mut description = self
            .description(&relation.id, &columns, &attributes)
            .await?;
        let identity: Vec<usize> = (0..columns.len())
            .filter(|index| relation.columns[*index].is_identity)
            .collect();
        let key = &mut description.primary_key;
        let is_same =
            key.len() == identity.len() && key.iter().all(|index| identity.contains(index));

        if relation.identity == b'd' && !identity.is_empty() && !is_same
            || relation.identity == b'i' && key.is_empty()
        {
            identity
                .iter()
                .for_each(|index| description.columns[*index].optional = false);
            *key = identity;
        }
        Ok(description)
    }

    /// Fails if one of these columns is shown, although it is hidden in an ancestor of the table.
    async fn check_inherited_columns(
        &mut self,
        oid: u32,
        id: &TableId,
        columns: &[(&str, u32, i32)],
    ) -> Result<()> {
        if self.settings.source.is_some() || !hiding::is_checked(&self.settings) {
            return Ok(());
        }

        // The log also describes a partition whose changes it sends under the name of its root.
        let sql = format!(
            "WITH RECURSIVE ancestors(id) AS (SELECT inhparent FROM pg_catalog.pg_inherits JOIN \
             pg_catalog.pg_class c ON c.oid = inhrelid WHERE inhrelid = {oid} AND NOT \
             (c.relispartition AND EXISTS (SELECT FROM pg_catalog.pg_publication p WHERE pubname \
             = {} AND pg_catalog.to_jsonb(p) ->> 'pubviaroot' = 'true')) UNION SELECT inhparent \
             FROM pg_catalog.pg_inherits JOIN ancestors ON inhrelid = id) SELECT n.nspname, \
             c.relname, attname FROM ancestors JOIN pg_catalog.pg_class c ON c.oid = id JOIN \
             pg_catalog.pg_namespace n ON n.oid = c.relnamespace JOIN pg_catalog.pg_attribute ON \
             attrelid = id WHERE attnum > 0 AND NOT attisdropped",
            SQL.text(self.publication())
        );
        let inherited: Vec<[String; 3]> = records(self, &sql).await?;

        for [schema, table, column] in &inherited {
            if columns.iter().any(|it| it.0 == column.as_str()) {
                let ancestor = TableId::new(schema, table);
                hiding::check_inherited_column(id, &ancestor, column, &self.settings)?;
            }
        }
        Ok(())
    }

    async fn description(
        &mut self,
        id: &TableId,
        columns: &[(&str, u32, i32)],
        attributes: &[Attribute],
    ) -> Result<Description> {
        let types = self
            .types(columns.iter().map(|(_, oid, _)| oid.to_string()).collect())
            .await?;
        let mut description = Description {
            id: id.clone(),
            ..Description::default()
        };

        for (name, type_oid, modifier) in columns {
            let mut column = types.column(name, *type_oid, *modifier);
            if let Some(attribute) = attributes.iter().find(|attribute| attribute.name == *name) {
                column.optional = !attribute.is_required;
                column.default = default_value(&column, &attribute.default);
            }
            description.columns.push(column);
        }

        let mut key: Vec<_> = attributes
            .iter()
            .filter_map(|it| Some((it.key_order?, &it.name)))
            .collect();
        key.cold_sort();

        let key: Option<_> = key
            .into_iter()
            .map(|(_, name)| description.position(name))
            .collect();
        Ok(Description {
            primary_key: key.unwrap_or_default(),
            is_key_deferrable: attributes.iter().any(|it| it.is_key_deferrable),
            ..description
        })
    }

    async fn attributes(&mut self, oid: u32) -> Result<Vec<Attribute>> {
        let sql = format!(
            "SELECT attname, atttypid, atttypmod, attnotnull, CASE attgenerated WHEN '' THEN \
             pg_catalog.pg_get_expr(adbin, adrelid) END, (SELECT \
             pg_catalog.array_position((indkey::int2[])[0:indnkeyatts - 1], attnum) FROM \
             pg_catalog.pg_index WHERE indrelid = attrelid AND (indisprimary OR indisreplident) \
             ORDER BY indisprimary DESC LIMIT 1), attgenerated <> '', EXISTS (SELECT FROM \
             pg_catalog.pg_index WHERE indrelid = attrelid AND indisprimary AND NOT indimmediate) \
             FROM pg_catalog.pg_attribute \
             LEFT JOIN pg_catalog.pg_attrdef ON adrelid = attrelid AND adnum = attnum WHERE \
             attrelid = {oid} AND attnum > 0 AND NOT attisdropped ORDER BY attnum"
        );

        let attribute = |[
            name,
            type_oid,
            modifier,
            is_required,
            default,
            key_order,
            is_generated,
            is_key_deferrable,
        ]: [String; 8]| Attribute {
            is_generated: is_generated == "t",
            is_key_deferrable: is_key_deferrable == "t",
            name,
            type_oid: type_oid.parse().unwrap_or_default(),
            modifier: modifier.parse().unwrap_or(-1),
            is_required: is_required == "t",
            default,
            key_order: key_order.parse().ok(),
        };
        Ok(records(self, &sql)
            .await?
            .into_iter()
            .map(attribute)
            .collect())
    }

    /// Reads these types, and those that they are made of.
    async fn types(&mut self, oids: Vec<String>) -> Result<Types> {
        let sql = format!(
            "WITH RECURSIVE used(oid) AS (SELECT pg_catalog.unnest('{{{}}}'::oid[]) UNION SELECT \
             GREATEST(typbasetype, typelem) FROM pg_catalog.pg_type JOIN used USING (oid)) SELECT \
             oid, typname, CASE WHEN typtype = 'b' AND typcategory = 'A' THEN 'A' ELSE typtype \
             END, GREATEST(typbasetype, typelem), typtypmod, (SELECT \
             pg_catalog.string_agg(enumlabel, ',' ORDER BY enumsortorder) FROM pg_catalog.pg_enum \
             WHERE enumtypid = t.oid), pg_catalog.scale(0::money::numeric) FROM \
             pg_catalog.pg_type t JOIN used USING (oid)",
            oids.join(",")
        );

        let mut types = Types::default();
        for [oid, name, form, inner, modifier, labels, money_scale] in records(self, &sql).await? {
            let inner = inner.parse().unwrap_or_default();
            let form = match form.as_str() {
                "b" | "r" => Form::Base,
                "A" => Form::Array(inner),
                "d" => Form::Domain(inner, modifier.parse().unwrap_or(-1)),
                "e" => Form::Enum(labels),
                _ => Form::Other,
            };
            types
                .by_oid
                .insert(oid.parse().unwrap_or_default(), Type { name, form });
            types.money_scale = money_scale.parse().unwrap_or(2);
        }
        Ok(types)
    }
}

fn index_column(facts: [String; 11]) -> IndexColumn {
    let [
        _,
        name,
        is_descending,
        has_low_nulls,
        less,
        equal,
        greater,
        cast,
        collation,
        is_usual,
        closed_schema,
    ] = facts;
    let unless_empty = |text: String| Some(text).filter(|it| !it.is_empty());
    IndexColumn {
        name,
        is_descending: is_descending == "t",
        is_prefix: false,
        has_low_nulls: has_low_nulls == "t",
        operators: match unless_empty(closed_schema) {
            Some(schema) => Operators::OfText(schema),
            None => Operators::OfClass {
                less,
                equal,
                greater,
                cast: unless_empty(cast),
                collation: unless_empty(collation),
                is_usual: is_usual == "t",
            },
        },
    }
}
