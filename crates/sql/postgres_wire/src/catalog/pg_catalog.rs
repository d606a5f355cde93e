//! The rows of `pg_catalog`. A relation that is not named here is empty.
use super::{
    CONSTRAINT, Context, INDEX, namespace_oid,
    objects::{ROUTINE_SUFFIXES, routine, routines},
    rows::{Cell, RowBuilder},
    views,
};
use crate::{Relation, ViewDetails};
use query::{
    Column, Result, Type, Value, Zone,
    definition::Kind,
    write::{ColumnRules, Identity},
};

pub(super) fn fill(name: &str, context: &Context, rows: &mut RowBuilder<'_>) -> Result<()> {
    let session = &context.session;
    match name {
        "pg_am" => {
            rows.columns("oid=2 amname=heap amtype=t").add(&[]);
            rows.columns("oid=403 amname=btree amtype=i").add(&[]);
        }
        "pg_collation" => {
            rows.columns("collnamespace=11 collowner=10 collisdeterministic=t collencoding=-1");
            rows.columns("oid=100 collname=default collprovider=d")
                .add(&[]);
            rows.columns("oid=950 collname=C collprovider=c collcollate=C collctype=C")
                .add(&[]);
        }
        "pg_database" => {
            rows.columns(
                "oid=16384 datdba=10 encoding=6 datlocprovider=c datallowconn=t datconnlimit=-1",
            );
            rows.columns("datname dattablespace=1663 datcollate=C datctype=C")
                .add(&[&session.database]);
        }
        "pg_namespace" => {
            rows.columns("oid nspname nspowner");
            for name in context.schemas() {
                let owner = context.database.schema_owner(name);
                let role = context.role_oid(owner.as_deref().unwrap_or(&session.user));
                rows.add(&[&namespace_oid(name), &name, &role]);
            }
        }
        "pg_opclass" => rows
            .columns(
                "oid=10000 opcmethod=403 opcname=key_ops opcnamespace=11 opcowner=10 opcdefault=t",
            )
            .add(&[]),
        "pg_proc" => {
            rows.columns(
                "oid proname proargtypes pronamespace=11 proowner=10 prokind=f provolatile=i",
            );
            routines()
                .iter()
                .for_each(|(oid, name)| rows.add(&[oid, name, &Value::array(Vec::new())]));
        }
        "pg_roles" => {
            rows.columns("oid rolname rolinherit=t rolcanlogin rolconnlimit=-1");
            for (oid, name) in context.roles() {
                rows.add(&[oid, name, &!name.starts_with("Group:")]);
            }
        }
        "pg_settings" => {
            rows.columns("name setting context=user vartype=string");
            session
                .settings()
                .all()
                .for_each(|(name, value)| rows.add(&[&name, &value]));
        }
        "pg_stat_activity" => {
            context
                .database
                .sessions()?
                .iter()
                .for_each(|it| it.add_activity(session, rows));
        }
        // The counters are NULL, because nothing here counts what they mean in PostgreSQL.
        "pg_stat_database" => rows
            .columns("datid=16384 datname")
            .add(&[&session.database]),
        "pg_stat_progress_query" => {
            for (process_id, progress) in context.database.progress()? {
                progress.add_row(process_id, rows);
            }
        }
        "pg_timezone_names" => {
            rows.columns("name abbrev utc_offset is_dst");
            for [name, abbreviation, offset, is_dst] in &Zone::list(context.now_micros) {
                rows.add(&[name, abbreviation, offset, is_dst]);
            }
        }
        "pg_tablespace" => rows
            .columns("oid=1663 spcname=pg_default spcowner=10")
            .add(&[]),
        "pg_type" => add_types(rows),
        "pg_user" => rows.columns("usesysid=10 usename").add(&[&session.user]),
        _ => {
            for relation in context.all_relations()? {
                let listed = context.as_listed(relation)?;
                let details = context.database.view_details(&relation.table);
                add_relation(name, &listed, details.as_ref(), context, rows)?;
                if let Some(details) = &details {
                    views::add_details(name, relation, details, rows);
                }
                if relation.has_key() {
                    add_key(name, relation, rows);
                }
            }
        }
    }
    Ok(())
}

fn add_types(rows: &mut RowBuilder<'_>) {
    rows.columns(
        "oid typname typlen typbyval typtype typcategory typelem typarray typstorage \
         typcollation typinput typoutput typreceive typsend typnamespace=11 typowner=10 \
         typisdefined=t typdelim=, typalign=i typtypmod=-1",
    );
    for kind in Type::all() {
        let class = if matches!(kind.category(), 'P' | 'X') {
            "p"
        } else {
            "b"
        };
        let [element, array] = [kind.element(), kind.array().filter(|it| *it != kind)]
            .map(|it| it.map_or(0, Type::oid));
        let [input, output, receive, send] = ROUTINE_SUFFIXES.map(|suffix| {
            let (oid, name) = routine(kind, suffix);
            Value::object(oid, &name)
        });
        rows.add(&[
            &kind.oid(),
            &kind.name(),
            &kind.length(),
            &is_by_value(kind),
            &class,
            &kind.category().to_string(),
            &element,
            &array,
            &storage(kind),
            &collation(kind),
            &input,
            &output,
            &receive,
            &send,
        ]);
    }
}

fn add_relation(
    name: &str,
    relation: &Relation,
    details: Option<&ViewDetails>,
    context: &Context,
    rows: &mut RowBuilder<'_>,
) -> Result<()> {
    let owner = details
        .and_then(|it| it.owner.as_deref())
        .unwrap_or(&context.session.user);
    let is_materialized = details.is_some_and(|it| it.kind == Kind::MaterializedView);
    let rules = details.map_or(&[][..], |it| &it.rules);
    let has_index = relation.has_key() || details.is_some_and(|it| !it.indexes.is_empty());

    let table = &*relation.table;
    match name {
        "pg_attribute" => {
            add_attributes(
                table.oid,
                &mut relation.columns().iter(),
                &table.key,
                rules,
                rows,
            );
        }
        "pg_attrdef" => {
            rows.columns("adrelid adnum adbin");
            for (rules, number) in rules.iter().zip(1_i32..) {
                if let Some(default) = &rules.default {
                    rows.add(&[&table.oid, &number, &default.text]);
                }
            }
        }
        "pg_class" => {
            rows.columns("relowner=10 reltuples=-1 relpersistence=p relispopulated=t");
            rows.columns(if is_materialized {
                "relkind=m relam=2 relreplident=d"
            } else if relation.view.is_some() {
                "relkind=v relam=0 relreplident=n"
            } else {
                "relkind=r relam=2 relreplident=d"
            });
            rows.columns("oid relname relnamespace relnatts relhasindex relowner relacl");
            rows.add(&[
                &table.oid,
                &table.name,
                &relation.namespace(),
                &relation.listed_columns,
                &has_index,
                &context.role_oid(owner),
                &context.access_list(table)?,
            ]);
        }
        "pg_description" if !relation.comment.is_empty() => {
            rows.columns("objoid classoid=1259 description")
                .add(&[&table.oid, &relation.comment]);
        }
        "pg_stat_all_tables"
        | "pg_stat_user_tables"
        | "pg_statio_all_tables"
        | "pg_statio_user_tables"
            if table.schema == crate::PUBLIC =>
        {
            rows.columns("relid schemaname=public relname")
                .add(&[&table.oid, &table.name]);
        }
        "pg_tables" if relation.view.is_none() => {
            rows.columns("schemaname tablename tableowner hasindexes");
            rows.add(&[&table.schema, &table.name, &owner, &has_index]);
        }
        "pg_matviews" if is_materialized => {
            rows.columns("schemaname matviewname matviewowner hasindexes ispopulated=t definition");
            rows.add(&[
                &table.schema,
                &table.name,
                &owner,
                &has_index,
                &Value::from(relation.view.clone()),
            ]);
        }
        "pg_views" if relation.view.is_some() && !is_materialized => {
            rows.columns("schemaname viewname viewowner definition")
                .add(&[
                    &table.schema,
                    &table.name,
                    &owner,
                    &Value::from(relation.view.clone()),
                ]);
        }
        _ => {}
    }
    Ok(())
}

fn add_key(name: &str, relation: &Relation, rows: &mut RowBuilder<'_>) {
    let table = &*relation.table;
    let index = table.oid + INDEX;
    let width = table.key.len();
    let each = |number: &dyn Fn(usize) -> u32| {
        Value::array(
            table
                .key
                .iter()
                .map(|it| number(*it).value())
                .collect::<Vec<_>>(),
        )
    };

    let numbers = each(&|column| column as u32 + 1);
    match name {
        "pg_attribute" => add_attributes(index, &mut relation.key_columns(), &[], &[], rows),
        "pg_class" => {
            rows.columns("oid relname relnamespace relnatts relkind=i relam=403 relreplident=n");
            rows.add(&[&index, &relation.key_name(), &relation.namespace(), &width]);
        }
        "pg_constraint" => {
            rows.columns("contype=p convalidated=t conislocal=t connoinherit=t");
            rows.columns(
                "oid connamespace conname conrelid conindid conkey confupdtype confdeltype \
                 confmatchtype",
            );
            rows.add(&[
                &(table.oid + CONSTRAINT),
                &relation.namespace(),
                &relation.key_name(),
                &table.oid,
                &index,
                &numbers,
                &" ",
                &" ",
                &" ",
            ]);
        }
        "pg_index" => {
            let collations = each(&|column| collation(table.columns[column].kind));
            rows.columns(
                "indisunique=t indisprimary=t indimmediate=t indisvalid=t indisready=t indislive=t",
            );
            rows.columns(
                "indexrelid indrelid indnatts indnkeyatts indkey indcollation indclass indoption",
            );
            rows.add(&[
                &index,
                &table.oid,
                &width,
                &width,
                &numbers,
                &collations,
                &each(&|_| 10_000),
                &each(&|_| 0),
            ]);
        }
        "pg_indexes" => {
            rows.columns("schemaname tablename indexname indexdef");
            rows.add(&[
                &table.schema,
                &table.name,
                &relation.key_name(),
                &relation.index_definition(true),
            ]);
        }
        _ => {}
    }
}

fn add_attributes(
    oid: u32,
    columns: &mut dyn Iterator<Item = &Column>,
    key: &[usize],
    rules: &[ColumnRules],
    rows: &mut RowBuilder<'_>,
) {
    rows.columns(
        "attrelid attnum attname atttypid attlen atttypmod attndims attbyval attstorage \
         attcollation attnotnull atthasdef attidentity attstattarget=-1 attcacheoff=-1 \
         attalign=i attislocal=t",
    );
    for (
        index,
        Column {
            name,
            kind,
            modifier,
            ..
        },
    ) in columns.enumerate()
    {
        let rules = rules.get(index).cloned().unwrap_or_default();
        let identity = match rules.identity {
            Some(Identity::Always) => "a",
            Some(Identity::ByDefault) => "d",
            None => "",
        };
        let dimensions = i32::from(matches!(kind, Type::Array(_)));
        rows.add(&[
            &oid,
            &(index + 1),
            name,
            &kind.oid(),
            &kind.length(),
            modifier,
            &dimensions,
            &is_by_value(*kind),
            &storage(*kind),
            &collation(*kind),
            &(rules.is_required || key.contains(&index)),
            &rules.default.is_some(),
            &identity,
        ]);
    }
}

fn is_by_value(kind: Type) -> bool {
    (1..=8).contains(&kind.length())
}

fn storage(kind: Type) -> &'static str {
    match kind {
        Type::Numeric => "m",
        _ if kind.length() == -1 => "x",
        _ => "p",
    }
}

fn collation(kind: Type) -> u32 {
    match kind.element().unwrap_or(kind) {
        Type::Text | Type::Varchar | Type::Bpchar => 100,
        Type::Name => 950,
        _ => 0,
    }
}
