//! The rows of `information_schema`. A view that is not named here is empty.
use super::{Context, SessionState, rows::RowBuilder};
use crate::Relation;
use query::{Column, Result, Type, Value, write::ColumnRules};

pub(super) fn fill(name: &str, context: &Context, rows: &mut RowBuilder<'_>) -> Result<()> {
    let SessionState { user, database, .. } = &*context.session;
    if name == "character_sets" {
        rows.columns(
            "character_set_name=UTF8 character_repertoire=UCS form_of_use=UTF8 \
             default_collate_catalog",
        )
        .add(&[database]);
        return Ok(());
    }

    if name == "schemata" {
        rows.columns("catalog_name schema_name schema_owner");
        for schema in context.schemas() {
            let owner = context.database.schema_owner(schema);
            rows.add(&[database, &schema, owner.as_ref().unwrap_or(user)]);
        }
        return Ok(());
    }

    for relation in context.all_relations()? {
        let table = &*relation.table;
        match name {
            "columns" => {
                let rules = context
                    .database
                    .view_details(table)
                    .map_or(Vec::new(), |it| it.rules);
                add_columns(
                    context.as_listed(relation)?.as_ref(),
                    &rules,
                    database,
                    rows,
                );
            }
            "tables" => {
                let kind = if relation.view.is_some() {
                    "VIEW"
                } else {
                    "BASE TABLE"
                };
                rows.columns(
                    "table_catalog table_schema table_name table_type is_insertable_into \
                     is_typed=NO",
                );
                rows.add(&[
                    database,
                    &table.schema,
                    &table.name,
                    &kind,
                    &yes_or_no(relation.may_insert),
                ]);
            }
            "table_privileges" | "role_table_grants" => {
                rows.columns(
                    "grantor grantee table_catalog table_schema table_name privilege_type \
                     is_grantable=NO",
                );
                let privileges = [
                    relation.may_select.then_some("SELECT"),
                    relation.may_insert.then_some("INSERT"),
                ];
                for privilege in privileges.iter().flatten() {
                    rows.add(&[user, user, database, &table.schema, &table.name, privilege]);
                }
                if let Some(details) = context.database.view_details(table) {
                    let grantor = details.owner.as_ref().unwrap_or(user);
                    for grantee in &details.grantees {
                        rows.add(&[
                            grantor,
                            grantee,
                            database,
                            &table.schema,
                            &table.name,
                            &"SELECT",
                        ]);
                    }
                }
            }
            "views" if relation.view.is_some() => rows
                .columns("table_catalog table_schema table_name view_definition")
                .add(&[
                    database,
                    &table.schema,
                    &table.name,
                    &Value::from(relation.view.clone()),
                ]),
            _ if relation.has_key() => add_key(name, relation, database, rows),
            _ => {}
        }
    }
    Ok(())
}

fn add_key(name: &str, relation: &Relation, database: &str, rows: &mut RowBuilder<'_>) {
    const NAMES: &str = "constraint_catalog constraint_schema constraint_name table_catalog table_schema table_name";
    let schema = &relation.table.schema;
    let key = relation.key_name();
    let table = &relation.table.name;
    for (index, column) in relation.key_columns().enumerate() {
        match name {
            "table_constraints" if index == 0 => {
                rows.columns(&format!(
                    "{NAMES} constraint_type is_deferrable=NO initially_deferred=NO enforced=YES"
                ));
                rows.add(&[
                    &database,
                    schema,
                    &key,
                    &database,
                    schema,
                    table,
                    &"PRIMARY KEY",
                ]);
            }
            "key_column_usage" => {
                rows.columns(&format!("{NAMES} column_name ordinal_position"));
                rows.add(&[
                    &database,
                    schema,
                    &key,
                    &database,
                    schema,
                    table,
                    &column.name,
                    &(index + 1),
                ]);
            }
            "constraint_column_usage" => {
                rows.columns(&format!("{NAMES} column_name")).add(&[
                    &database,
                    schema,
                    &key,
                    &database,
                    schema,
                    table,
                    &column.name,
                ]);
            }
            _ => {}
        }
    }
}

fn add_columns(
    relation: &Relation,
    rules: &[ColumnRules],
    database: &str,
    rows: &mut RowBuilder<'_>,
) {
    let table = &*relation.table;
    rows.columns(
        "table_catalog table_schema table_name column_name ordinal_position is_nullable \
         data_type character_octet_length numeric_precision numeric_precision_radix numeric_scale \
         datetime_precision udt_catalog udt_name dtd_identifier udt_schema=pg_catalog \
         is_self_referencing=NO is_identity column_default identity_cycle=NO is_generated=NEVER \
         is_updatable=NO",
    );

    for (
        index,
        Column {
            name,
            kind,
            modifier,
            ..
        },
    ) in relation.columns().iter().enumerate()
    {
        let (precision, radix, scale) = match kind {
            Type::Int2 | Type::Int4 | Type::Int8 => {
                (Some(8 * i32::from(kind.length())), Some(2_i32), Some(0_i32))
            }
            Type::Float4 => (Some(24), Some(2), None),
            Type::Float8 => (Some(53), Some(2), None),
            Type::Numeric if *modifier >= 0 => (
                Some((modifier - 4) >> 16),
                Some(10),
                Some((modifier - 4) & 0xffff),
            ),
            _ => (None, None, None),
        };

        let second_digits =
            (kind.category() == 'D').then_some(if *kind == Type::Date { 0_i32 } else { 6 });
        let octets = matches!(kind, Type::Text | Type::Varchar).then_some(1_i32 << 30);
        let data_type = if kind.element().is_some() {
            "ARRAY".to_owned()
        } else {
            kind.to_string()
        };
        let number = index + 1;
        let rules = rules.get(index).cloned().unwrap_or_default();
        let is_nullable = yes_or_no(!rules.is_required && !table.key.contains(&index));
        rows.add(&[
            &database,
            &table.schema,
            &table.name,
            name,
            &number,
            &is_nullable,
            &data_type,
            &octets,
            &precision,
            &radix,
            &scale,
            &second_digits,
            &database,
            &kind.name(),
            &number.to_string(),
            &yes_or_no(rules.identity.is_some()),
            &Value::from(rules.default.map(|it| it.text)),
        ]);
    }
}

fn yes_or_no(is_true: bool) -> &'static str {
    if is_true { "YES" } else { "NO" }
}
