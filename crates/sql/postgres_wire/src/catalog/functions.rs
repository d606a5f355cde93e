//! The functions that tell about the session and the catalog.
use super::{CONSTRAINT, Context, INDEX, ROLE_OID, namespace_oid};
use crate::{
    Signal,
    error::{missing, unsupported},
    settings::Settings,
};
use query::{Error, Result, SqlState, Type, Value, quote_identifier};
use std::time::Duration;

/// The signatures, with `;` between them.
const COMPUTED: &str = "
    current_database() name; current_schema() name; current_schemas(bool) name[]; current_user() name; session_user() name;
    current_setting(text) text; current_setting(text, bool) text; set_config(text, text, bool) text; version() text;
    format_type(oid, int4) text; obj_description(oid) text; obj_description(oid, name) text;
    col_description(oid, int4) text;
    getdatabaseencoding() name; pg_client_encoding() name; pg_encoding_to_char(int4) name;
    has_any_column_privilege(any, text) bool; has_any_column_privilege(any, any, text) bool;
    has_column_privilege(any, any, text) bool; has_column_privilege(any, any, any, text) bool;
    has_database_privilege(any, text) bool; has_database_privilege(any, any, text) bool;
    has_function_privilege(any, text) bool; has_function_privilege(any, any, text) bool;
    has_schema_privilege(any, text) bool; has_schema_privilege(any, any, text) bool;
    has_table_privilege(any, text) bool; has_table_privilege(any, any, text) bool;
    pg_has_role(any, text) bool; pg_has_role(any, any, text) bool; pg_get_userbyid(oid) name;
    pg_advisory_unlock_all() void; pg_backend_pid() int4; pg_sleep(float8) void;
    pg_cancel_backend(int4) bool; pg_terminate_backend(int4) bool; clock_timestamp() timestamptz; statement_timestamp() timestamptz;
    pg_is_in_recovery() bool; pg_is_other_temp_schema(oid) bool; pg_my_temp_schema() oid;
    pg_collation_is_visible(oid) bool; pg_function_is_visible(oid) bool; pg_operator_is_visible(oid) bool;
    pg_statistics_obj_is_visible(oid) bool; pg_table_is_visible(oid) bool; pg_type_is_visible(oid) bool;
    pg_get_constraintdef(oid) text; pg_get_constraintdef(oid, bool) text;
    pg_get_expr(pg_node_tree, oid) text; pg_get_expr(pg_node_tree, oid, bool) text;
    pg_get_indexdef(oid) text; pg_get_indexdef(oid, int4, bool) text; pg_get_viewdef(any) text; pg_get_viewdef(any, bool) text;
    pg_get_keywords() setof word text, catcode char, barelabel bool, catdesc text, baredesc text;
    pg_options_to_table(text[]) setof option_name text, option_value text; pg_partition_ancestors(regclass) setof relid regclass;
    pg_relation_is_publishable(regclass) bool; pg_tablespace_location(oid) text;
    to_regclass(text) regclass; to_regnamespace(text) regnamespace; to_regproc(text) regproc; to_regrole(text) regrole;
    to_regtype(text) regtype";

/// These are about objects that do not exist here, or about sizes that are not known.
const ALWAYS_NULL: &str = "
    acldefault(char, oid) aclitem[]; shobj_description(oid, name) text;
    inet_client_addr() text; inet_server_addr() text; inet_server_port() int4; pg_postmaster_start_time() timestamptz;
    pg_database_size(any) int8; pg_indexes_size(regclass) int8; pg_relation_size(regclass) int8; pg_table_size(regclass) int8;
    pg_tablespace_size(any) int8; pg_total_relation_size(regclass) int8; pg_stat_get_numscans(oid) int8;
    pg_get_function_arguments(oid) text; pg_get_function_identity_arguments(oid) text; pg_get_function_result(oid) text;
    pg_get_function_sqlbody(oid) text; pg_get_functiondef(oid) text;
    pg_get_partition_constraintdef(oid) text; pg_get_partkeydef(oid) text; pg_get_serial_sequence(text, text) text;
    pg_get_ruledef(oid) text; pg_get_ruledef(oid, bool) text; pg_get_statisticsobjdef_columns(oid) text;
    pg_get_triggerdef(oid) text; pg_get_triggerdef(oid, bool) text";

pub(super) fn signatures(name: &str) -> Vec<&'static str> {
    let all = COMPUTED
        .split(';')
        .chain(ALWAYS_NULL.split(';'))
        .map(str::trim_ascii_start);
    all.filter(|signature| {
        signature
            .strip_prefix(name)
            .is_some_and(|rest| rest.starts_with('('))
    })
    .collect()
}

pub(super) fn call(context: &Context, name: &str, arguments: &[Value]) -> Result<Value> {
    let is_true = |value: &Value| matches!(value, Value::Bool(true));
    let session = &context.session;
    let oid = |value: &Value| context.oid(Type::RegClass, value);
    Ok(match (name, arguments) {
        ("pg_options_to_table", [options]) => {
            Value::array(options.items().iter().map(option_row).collect::<Vec<_>>())
        }
        ("pg_partition_ancestors", _) => Value::array(Vec::new()),
        (_, [Value::Null, ..]) => Value::Null,
        ("format_type", [kind, modifier]) => match (oid(kind)?, Type::from_oid(oid(kind)?)) {
            (_, Some(kind)) if modifier.is_null() => kind.to_string().into(),
            (_, Some(kind)) => kind.format(modifier.as_int() as i32).into(),
            (0, None) => "-".into(),
            (_, None) => "???".into(),
        },
        ("set_config", [name, value, is_local]) => {
            let mut settings = session.settings.lock();
            settings.set(
                name.as_str(),
                (!value.is_null()).then(|| value.as_str()),
                is_true(is_local),
            )?;
            settings.get(name.as_str()).into()
        }
        _ if arguments.iter().any(Value::is_null) => Value::Null,
        ("current_database", _) => session.database.as_str().into(),
        ("current_user" | "session_user", _) => session.user.as_str().into(),
        ("current_schema", _) => context.search_path(false).first().copied().into(),
        ("current_schemas", [implicit]) => Value::array(
            context
                .search_path(is_true(implicit))
                .into_iter()
                .map(Value::text)
                .collect::<Vec<_>>(),
        ),
        ("current_setting", [name, Value::Bool(true)])
            if Settings::spelling(name.as_str()).is_err() =>
        {
            Value::Null
        }
        ("current_setting", [name, ..]) => session
            .settings()
            .get(Settings::spelling(name.as_str())?)
            .into(),
        ("version", _) => concat!(
            "PostgreSQL 15.0 on Mainstem ",
            env!("CARGO_PKG_VERSION"),
            ", 64-bit"
        )
        .into(),
        ("pg_client_encoding", _) => session.settings().get("client_encoding").into(),
        ("getdatabaseencoding", _) | ("pg_encoding_to_char", [Value::Int(6)]) => "UTF8".into(),
        ("pg_encoding_to_char" | "pg_advisory_unlock_all" | "pg_tablespace_location", _) => {
            "".into()
        }
        ("pg_backend_pid", _) => Value::Int(session.process_id.into()),
        ("pg_cancel_backend", [id]) => context
            .database
            .signal(id.as_int() as i32, Signal::Cancel)?
            .into(),
        ("pg_terminate_backend", [id]) => context
            .database
            .signal(id.as_int() as i32, Signal::Terminate)?
            .into(),
        ("clock_timestamp", _) => Value::Timestamp(context.database.options().now_micros),
        ("statement_timestamp", _) => session.query_start(),
        ("pg_sleep", [Value::Float(seconds)]) => {
            context
                .database
                .sleep(Duration::try_from_secs_f64(seconds.max(0.0)).unwrap_or(Duration::MAX))?;
            "".into()
        }
        ("pg_is_in_recovery" | "pg_is_other_temp_schema" | "pg_relation_is_publishable", _) => {
            false.into()
        }
        ("pg_my_temp_schema", _) => Value::Int(0),
        ("pg_get_userbyid", [role]) if oid(role)? == ROLE_OID => session.user.as_str().into(),
        ("pg_get_userbyid", [role]) => match context.roles().get(&oid(role)?) {
            Some(name) => name.as_str().into(),
            None => format!("unknown (OID={})", oid(role)?).into(),
        },
        ("pg_get_keywords", _) => {
            Value::array(query::reserved_words().map(keyword_row).collect::<Vec<_>>())
        }
        ("pg_has_role", [.., role, _]) => is_own_role(context, role).into(),
        (_, [subjects @ .., privileges]) if name.starts_with("has_") => {
            has_privilege(context, name, subjects, privileges.as_str())?
        }
        (_, [key]) if name.starts_with("to_reg") => {
            match context.object(Type::from_name(&name[3..]).unwrap_or(Type::RegClass), key) {
                Err(error) if matches!(&error.code().0[..2], "42" | "3F" | "0A") => Value::Null,
                found => found?,
            }
        }
        ("pg_get_viewdef", [view, ..]) => context
            .class(oid(view)?)?
            .and_then(|it| it.view.clone())
            .into(),
        ("col_description", [table, number]) => {
            context.column_comment(oid(table)?, number.as_int())?.into()
        }
        ("pg_get_indexdef", [index, options @ ..])
            if let Some(definition) = context.recorded_index(oid(index)?, options)? =>
        {
            definition.into()
        }
        ("pg_table_is_visible", [table]) => context.is_class_visible(oid(table)?)?.into(),
        _ if name.ends_with("_is_visible") => true.into(),
        (
            "obj_description" | "pg_get_constraintdef" | "pg_get_indexdef",
            [object, options @ ..],
        ) => describe(context, name, oid(object)?, options)?.into(),
        // The catalog has the text of a default in the place of its tree.
        ("pg_get_expr", [text, ..]) => text.clone(),
        _ if ALWAYS_NULL.contains(&format!(" {name}(")) => Value::Null,
        _ => return Err(unsupported(&format!("the function {name}"))),
    })
}

fn option_row(option: &Value) -> Value {
    let mut parts = option.as_str().splitn(2, '=');
    Value::array(vec![parts.next().into(), parts.next().into()])
}

fn keyword_row(word: &str) -> Value {
    Value::array(vec![
        word.into(),
        "R".into(),
        false.into(),
        "reserved".into(),
        "requires AS".into(),
    ])
}

/// Returns the comment of a table, or the definition of its key or index.
fn describe(
    context: &Context,
    function: &str,
    oid: u32,
    options: &[Value],
) -> Result<Option<String>> {
    Ok(context.public_relation(oid)?.and_then(|relation| {
        match (function, oid - relation.table.oid, options) {
            ("obj_description", 0, _) => Some(relation.comment.clone()),
            _ if !relation.has_key() => None,
            ("pg_get_constraintdef", CONSTRAINT, _) => {
                Some(format!("PRIMARY KEY ({})", relation.key_list()))
            }
            ("pg_get_indexdef", INDEX, [Value::Int(number @ 1..), _]) => Some(
                relation
                    .key_columns()
                    .nth(*number as usize - 1)
                    .map(|it| quote_identifier(&it.name))
                    .unwrap_or_default(),
            ),
            ("pg_get_indexdef", INDEX, _) => {
                Some(relation.index_definition(context.qualifies(relation, options)))
            }
            _ => None,
        }
    }))
}

fn is_own_role(context: &Context, role: &Value) -> bool {
    role.as_str() == context.session.user
        || context
            .oid(Type::RegRole, role)
            .is_ok_and(|oid| oid == ROLE_OID)
}

/// `subjects` are an optional user, the object, and for a column its name.
fn has_privilege(
    context: &Context,
    function: &str,
    subjects: &[Value],
    privileges: &str,
) -> Result<Value> {
    let (subjects, column) =
        subjects.split_at(subjects.len() - usize::from(function == "has_column_privilege"));
    check_privileges(function, privileges)?;
    let object = match subjects {
        [user, object] if is_own_role(context, user) => object,
        [object] => object,
        [user, object]
            if function == "has_table_privilege"
                && privileges.trim().eq_ignore_ascii_case("select")
                && let Some(answer) = may_select(context, user, object)? =>
        {
            return Ok(answer.into());
        }
        _ => {
            return Err(unsupported(
                "a question about the privileges of another user",
            ));
        }
    };

    let asks_for = |wanted: &str| {
        privileges
            .split(',')
            .any(|it| it.trim().eq_ignore_ascii_case(wanted))
    };
    Ok(match function {
        "has_database_privilege" => asks_for("connect").into(),
        "has_function_privilege" => asks_for("execute").into(),
        "has_schema_privilege" => {
            let oid = context.oid(Type::RegNamespace, object)?;
            match context
                .schemas()
                .into_iter()
                .find(|it| namespace_oid(it) == oid)
            {
                Some(schema) if asks_for("create") && context.database.may_create_in(schema)? => {
                    true.into()
                }
                _ => asks_for("usage").into(),
            }
        }
        _ => {
            let relation = context.class(context.oid(Type::RegClass, object)?)?;
            let with_columns = relation
                .filter(|_| !column.is_empty())
                .map(|it| context.with_columns(it))
                .transpose()?;
            match (with_columns.as_ref().map(|it| &it.table.columns), column) {
                (Some(all), [Value::Int(number)]) if !(1..=all.len() as i64).contains(number) => {
                    return Ok(Value::Null);
                }
                (Some(all), [Value::Text(name)])
                    if all.iter().all(|it| it.name != name.as_str()) =>
                {
                    return Err(missing(SqlState::UNDEFINED_COLUMN, "column", name.as_str()));
                }
                _ => {}
            }

            relation
                .map(|it| {
                    (it.may_select && asks_for("select")) || (it.may_insert && asks_for("insert"))
                })
                .into()
        }
    })
}

fn may_select(context: &Context, user: &Value, object: &Value) -> Result<Option<bool>> {
    let role = match user {
        Value::Text(name) => Some(name.as_str()),
        oid => context
            .roles()
            .get(&context.oid(Type::RegRole, oid)?)
            .map(String::as_str),
    };
    match role.zip(context.class(context.oid(Type::RegClass, object)?)?) {
        Some((role, relation)) => context.database.may_select(role, &relation.table),
        None => Ok(None),
    }
}

fn check_privileges(function: &str, privileges: &str) -> Result<()> {
    let known = match function {
        "has_database_privilege" => "create connect temporary temp",
        "has_function_privilege" => "execute",
        "has_schema_privilege" => "create usage",
        "has_table_privilege" => "select insert update references delete truncate trigger rule",
        _ => "select insert update references",
    };

    for privilege in privileges.to_ascii_lowercase().split(',').map(str::trim) {
        if !known
            .split(' ')
            .any(|it| it == privilege.trim_end_matches(" with grant option"))
        {
            return Err(Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("unrecognized privilege type: \"{privilege}\""),
            ));
        }
    }
    Ok(())
}
