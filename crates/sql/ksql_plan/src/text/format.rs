//! Prints statements as ksqlDB's `SqlFormatter` does. All end with a semicolon.
use super::{
    Column, ColumnRole, CreateSource, Description, Emit, Expression, InsertValues, InsertedRows,
    Join, Listing, Property, Query, QuerySelection, Relation, SelectItem, Span, SqlType, Statement,
    Window, WindowShape, quoted_if_needed,
};
use std::fmt::Write;

pub(super) fn statement(statement: &Statement) -> String {
    let mut text = without_semicolon(statement);
    text.push(';');
    text
}

fn without_semicolon(statement: &Statement) -> String {
    if let Some(text) = statement.as_function_text() {
        return text.trim_end_matches(';').to_owned();
    }
    if let Some(alteration) = statement.as_alteration() {
        return alteration.to_string();
    }
    if let Some(view) = statement.as_view() {
        return view.to_string();
    }

    if let Some((id, principal)) = statement.as_owner_change() {
        return format!(
            "ALTER QUERY {} OWNER TO {}",
            quoted_if_needed(id),
            string(principal)
        );
    }

    match statement {
        Statement::Query(it) => query(it),
        Statement::List(listing) => list(*listing),
        Statement::Describe(description) => describe(description),
        Statement::Print(print) => {
            let mut text = format!("PRINT {}", string(&print.topic));
            text += if print.from_beginning {
                " FROM BEGINNING"
            } else {
                ""
            };
            optional(&mut text, " INTERVAL ", print.interval);
            optional(&mut text, " LIMIT ", print.limit);
            text
        }
        Statement::Terminate(it) => format!("TERMINATE {}", selection(it)),
        Statement::Pause(it) => format!("PAUSE {}", selection(it)),
        Statement::Resume(it) => format!("RESUME {}", selection(it)),
        Statement::SetProperty { name, value } => format!("SET {}={}", string(name), string(value)),
        Statement::UnsetProperty(name) => format!("UNSET {}", string(name)),
        Statement::AlterSystem { name, value } => {
            format!("ALTER SYSTEM {}={}", string(name), string(value))
        }
        Statement::Define { name, value } => format!("DEFINE {name}={}", string(value)),
        Statement::Undefine(name) => format!("UNDEFINE {name}"),
        Statement::CreateSource(it) => {
            let replace = if it.or_replace { "OR REPLACE " } else { "" };
            let source = if it.read_only { "SOURCE " } else { "" };
            let exists = if it.if_not_exists {
                "IF NOT EXISTS "
            } else {
                ""
            };
            format!(
                "CREATE {replace}{source}{} {exists}{}",
                it.kind,
                source_definition(it)
            )
        }
        Statement::CreateAs(it) => {
            let replace = if it.or_replace { "OR REPLACE " } else { "" };
            let exists = if it.if_not_exists {
                "IF NOT EXISTS "
            } else {
                ""
            };
            let name = quoted_if_needed(&it.name);
            let with = with(&it.properties);
            format!(
                "CREATE {replace}{} {exists}{name}{with} AS {}",
                it.kind,
                query(&it.query)
            )
        }
        Statement::CreateConnector {
            sink,
            if_not_exists,
            name,
            properties,
        } => {
            let kind = if *sink { "SINK" } else { "SOURCE" };
            let exists = if *if_not_exists { "IF NOT EXISTS " } else { "" };
            let property = |it: &Property| format!("{}={}", string(&it.name), it.value);
            let properties = properties
                .iter()
                .map(property)
                .collect::<Vec<_>>()
                .join(", ");
            format!(
                "CREATE {kind} CONNECTOR {exists}{} WITH ({properties})",
                quoted_if_needed(name)
            )
        }
        Statement::DropConnector { if_exists, name } => dropped("CONNECTOR", *if_exists, name),
        Statement::InsertInto {
            target,
            properties,
            query: it,
        } => {
            let with = if properties.is_empty() {
                String::new()
            } else {
                format!("{} ", with(properties))
            };
            format!(
                "INSERT INTO {} {with}{}",
                quoted_if_needed(target),
                query(it)
            )
        }
        Statement::InsertValues(it) => match it.rows() {
            InsertedRows::Values(_) => format!("INSERT INTO {}", values(it, "VALUES")),
            InsertedRows::Tombstones(keys) => {
                format!("DELETE FROM {} WHERE {keys}", quoted_if_needed(&it.target))
            }
        },
        Statement::DropSource {
            kind,
            if_exists,
            name,
            delete_topic,
        } => {
            let topic = if *delete_topic { " DELETE TOPIC" } else { "" };
            dropped(&kind.to_string(), *if_exists, name) + topic
        }
        Statement::ExplainQuery(id) => format!("EXPLAIN {}", quoted_if_needed(id)),
        Statement::Explain(it) => format!("EXPLAIN \n{}", without_semicolon(it)),
        Statement::CreateType {
            if_not_exists,
            name,
            kind,
        } => {
            let exists = if *if_not_exists { "IF NOT EXISTS " } else { "" };
            format!(
                "CREATE TYPE {exists}{} AS {}",
                quoted_if_needed(name),
                sql_type(kind)
            )
        }
        Statement::DropType { if_exists, name } => dropped("TYPE", *if_exists, name),
        Statement::AlterSource { kind, name, added } => {
            let column = |(name, kind): &(String, SqlType)| {
                format!("ADD COLUMN {} {kind}", quoted_if_needed(name))
            };
            let added = added.iter().map(column).collect::<Vec<_>>().join(",\n");
            format!("ALTER {kind} {}\n{added}", quoted_if_needed(name))
        }
        Statement::AssertTopic {
            exists,
            topic,
            properties,
            timeout,
        } => {
            let not = if *exists { "" } else { "NOT EXISTS " };
            let mut text = format!("ASSERT {not}TOPIC {}{}", string(topic), with(properties));
            optional(&mut text, " TIMEOUT ", *timeout);
            text
        }
        Statement::AssertSchema {
            exists,
            subject,
            id,
            timeout,
        } => {
            let mut text = format!("ASSERT {}SCHEMA", if *exists { "" } else { "NOT EXISTS " });
            optional(&mut text, " SUBJECT ", subject.as_deref().map(string));
            optional(&mut text, " ID ", *id);
            optional(&mut text, " TIMEOUT ", *timeout);
            text
        }
        Statement::AssertValues(it) => format!("ASSERT VALUES {}", values(it, "VALUES")),
        Statement::AssertTombstone(it) => format!("ASSERT NULL VALUES {}", values(it, "KEY")),
        Statement::AssertSource(it) => format!("ASSERT {} {}", it.kind, source_definition(it)),
        Statement::RunScript(path) => format!("RUN SCRIPT {}", string(path)),
    }
}

fn optional(text: &mut String, keyword: &str, value: Option<impl std::fmt::Display>) {
    if let Some(value) = value {
        text.push_str(keyword);
        let _ = write!(text, "{value}");
    }
}

fn string(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn dropped(kind: &str, if_exists: bool, name: &str) -> String {
    let exists = if if_exists { "IF EXISTS " } else { "" };
    format!("DROP {kind} {exists}{}", quoted_if_needed(name))
}

fn selection(selection: &QuerySelection) -> String {
    match selection {
        QuerySelection::All => "ALL".to_owned(),
        QuerySelection::Id(id) => quoted_if_needed(id),
    }
}

fn list(listing: Listing) -> String {
    let (what, extended) = match listing {
        Listing::Properties => ("PROPERTIES", false),
        Listing::Topics {
            all: true,
            extended,
        } => ("ALL TOPICS", extended),
        Listing::Topics {
            all: false,
            extended,
        } => ("TOPICS", extended),
        Listing::Streams { extended } => ("STREAMS", extended),
        Listing::Tables { extended } => ("TABLES", extended),
        Listing::Functions => ("FUNCTIONS", false),
        Listing::Connectors { sink: None } => ("CONNECTORS", false),
        Listing::Connectors { sink: Some(true) } => ("SINK CONNECTORS", false),
        Listing::Connectors { sink: Some(false) } => ("SOURCE CONNECTORS", false),
        Listing::ConnectorPlugins => ("CONNECTOR PLUGINS", false),
        Listing::Types => ("TYPES", false),
        Listing::Variables => ("VARIABLES", false),
        Listing::Queries { extended } => ("QUERIES", extended),
    };
    format!("SHOW {what}{}", if extended { " EXTENDED" } else { "" })
}

fn describe(description: &Description) -> String {
    let (what, extended) = match description {
        Description::Source { name, extended } => (quoted_if_needed(name), *extended),
        Description::Streams { extended } => ("STREAMS".to_owned(), *extended),
        Description::Tables { extended } => ("TABLES".to_owned(), *extended),
        Description::Function(name) => (format!("FUNCTION {}", quoted_if_needed(name)), false),
        Description::Connector(name) => (format!("CONNECTOR {}", quoted_if_needed(name)), false),
    };
    format!("DESCRIBE {what}{}", if extended { " EXTENDED" } else { "" })
}

fn source_definition(source: &CreateSource) -> String {
    let mut text = quoted_if_needed(&source.name);
    if !source.columns.is_empty() {
        let columns = source.columns.iter().map(column).collect::<Vec<_>>();
        let _ = write!(text, " ({})", columns.join(", "));
    }
    text + &with(&source.properties)
}

fn column(column: &Column) -> String {
    let role = match &column.role {
        ColumnRole::Value => String::new(),
        ColumnRole::Key => " KEY".to_owned(),
        ColumnRole::PrimaryKey => " PRIMARY KEY".to_owned(),
        ColumnRole::Headers(None) => " HEADERS".to_owned(),
        ColumnRole::Headers(Some(key)) => format!(" HEADER({})", string(key)),
    };
    format!(
        "{} {}{role}",
        quoted_if_needed(&column.name),
        sql_type(&column.kind)
    )
}

/// A type with names in backticks only where they need them.
fn sql_type(kind: &SqlType) -> String {
    match kind {
        SqlType::Array(item) => format!("ARRAY<{}>", sql_type(item)),
        SqlType::Map(key, value) => format!("MAP<{}, {}>", sql_type(key), sql_type(value)),
        SqlType::Struct(fields) => {
            let field = |it: &super::Field| {
                format!("{} {}", quoted_if_needed(&it.name), sql_type(&it.kind))
            };
            format!(
                "STRUCT<{}>",
                fields.iter().map(field).collect::<Vec<_>>().join(", ")
            )
        }
        SqlType::Named(name) => quoted_if_needed(name),
        plain => plain.to_string(),
    }
}

/// The WITH clause with a space before it.
pub(super) fn with(properties: &[Property]) -> String {
    if properties.is_empty() {
        return String::new();
    }
    let property = |it: &Property| format!("{}={}", it.name, it.value);
    let properties = properties.iter().map(property).collect::<Vec<_>>();
    format!(" WITH ({})", properties.join(", "))
}

fn values(insert: &InsertValues, keyword: &str) -> String {
    let mut text = quoted_if_needed(&insert.target);
    if !insert.columns.is_empty() {
        let columns = insert
            .columns
            .iter()
            .map(|name| quoted_if_needed(name))
            .collect::<Vec<_>>();
        let _ = write!(text, " ({})", columns.join(", "));
    }
    if let InsertedRows::Values(rows) = insert.rows() {
        let rows: Vec<String> = rows.into_iter().map(joined).collect();
        let _ = write!(text, " {keyword} ({})", rows.join("), ("));
    }
    text
}

fn joined(expressions: &[Expression]) -> String {
    let mut text = String::new();
    join(&mut text, expressions);
    text
}

fn join(text: &mut String, expressions: &[Expression]) {
    for (position, part) in expressions.iter().enumerate() {
        text.push_str(if position == 0 { "" } else { ", " });
        expression(text, part);
    }
}

pub(super) fn query(query: &Query) -> String {
    let mut text = "SELECT".to_owned();
    if let [only] = query.projection() {
        text.push(' ');
        select_item(&mut text, only);
    } else {
        for (position, item) in query.projection().iter().enumerate() {
            text.push_str(if position == 0 { "\n  " } else { ",\n  " });
            select_item(&mut text, item);
        }
    }

    let _ = write!(text, "\nFROM {}", relation(&query.from));
    for it in &query.joins {
        join_clause(&mut text, it);
    }

    optional(&mut text, "\nWINDOW ", query.window.as_ref());
    optional(&mut text, "\nWHERE ", query.filter.as_ref());
    let keys = |keys: &Vec<Expression>| {
        if keys.is_empty() {
            "()".to_owned()
        } else {
            joined(keys)
        }
    };
    optional(&mut text, "\nGROUP BY ", query.group_by.as_ref().map(keys));
    optional(
        &mut text,
        "\nPARTITION BY ",
        query.partition_by.as_ref().map(keys),
    );
    optional(&mut text, "\nHAVING ", query.having.as_ref());
    for (position, key) in query.order_by().iter().enumerate() {
        let start = if position == 0 { "\nORDER BY" } else { "," };
        let _ = write!(text, "{start} {key}");
    }

    match query.emit {
        Some(Emit::Changes) => text.push_str("\nEMIT CHANGES"),
        Some(Emit::Final) => text.push_str("\nEMIT FINAL"),
        None => {}
    }

    optional(&mut text, "\nLIMIT ", query.limit);
    text
}

fn select_item(text: &mut String, item: &SelectItem) {
    match item {
        SelectItem::Expression { value, alias, .. } => {
            expression(text, value);
            optional(text, " ", alias.as_deref().map(quoted_if_needed));
        }
        SelectItem::All { source, .. } => {
            if let Some(source) = source {
                let _ = write!(text, "{}.", quoted_if_needed(source));
            }
            text.push('*');
        }
        SelectItem::AllFields { base, .. } => {
            expression(text, base);
            text.push_str("->*");
        }
    }
}

fn relation(relation: &Relation) -> String {
    let source = relation.subquery_text().map_or_else(
        || quoted_if_needed(&relation.name),
        |text| format!("({text})"),
    );
    format!("{source} {}", quoted_if_needed(&relation.alias))
}

fn join_clause(text: &mut String, join: &Join) {
    let _ = write!(text, "\n{} JOIN {}", join.kind, relation(&join.right));
    optional(text, " FOR SYSTEM_TIME AS OF ", join.system_time());
    if let Some(within) = &join.within {
        let _ = match within.before == within.after {
            true => write!(text, " WITHIN {}", within.before),
            false => write!(text, " WITHIN ({}, {})", within.before, within.after),
        };
        optional(text, " GRACE PERIOD ", within.grace);
    }
    text.push_str(" ON (");
    expression(text, join.condition());
    text.push(')');
}

/// ksqlDB has these spaces inside the brackets.
pub(super) fn window(window: &Window) -> String {
    let clause = |keyword: &str, span: Option<Span>| {
        span.map_or(String::new(), |span| format!(" , {keyword} {span}"))
    };
    let end = clause("RETENTION", window.retention) + &clause("GRACE PERIOD", window.grace);
    match &window.shape {
        WindowShape::Tumbling { size } => format!("TUMBLING ( SIZE {size}{end} ) "),
        WindowShape::Hopping { size, advance } => {
            format!("HOPPING ( SIZE {size} , ADVANCE BY {advance}{end} ) ")
        }
        WindowShape::Session { gap } => format!("SESSION ( {gap}{end} ) "),
    }
}

pub(super) fn expression(text: &mut String, it: &Expression) {
    match it {
        Expression::Null => text.push_str("null"),
        Expression::Call(_) if let Some(over) = super::Over::of(it) => {
            text.push_str(&over.to_string());
        }
        Expression::Boolean(value) => text.push_str(if *value { "true" } else { "false" }),
        Expression::Integer(value) => optional(text, "", Some(value)),
        Expression::Bigint(value) => optional(text, "", Some(value)),
        Expression::Double(value) => optional(text, "", Some(format!("{value:E}"))),
        Expression::Decimal(value) => text.push_str(value),
        Expression::String(value) => text.push_str(&string(value)),
        Expression::Column { source, name, .. } => {
            if let Some(source) = source {
                let _ = write!(text, "{}.", quoted_if_needed(source));
            }
            text.push_str(&quoted_if_needed(name));
        }
        Expression::Parameter(name) => text.push_str(&quoted_if_needed(name)),
        Expression::Unit(unit) => text.push_str(unit.name()),
        Expression::Field { base, name, .. } => {
            operand(text, base);
            let _ = write!(text, "->{}", quoted_if_needed(name));
        }
        Expression::Subscript { base, index, .. } => {
            operand(text, base);
            text.push('[');
            expression(text, index);
            text.push(']');
        }
        Expression::Array(items) => {
            text.push_str("ARRAY[");
            join(text, items);
            text.push(']');
        }
        Expression::Map(entries) => {
            text.push_str("MAP(");
            for (position, (key, value)) in entries.iter().enumerate() {
                text.push_str(if position == 0 { "" } else { ", " });
                expression(text, key);
                text.push_str(":=");
                expression(text, value);
            }
            text.push(')');
        }
        Expression::Struct(fields) => {
            text.push_str("STRUCT(");
            for (position, (name, value)) in fields.iter().enumerate() {
                let comma = if position == 0 { "" } else { ", " };
                let _ = write!(text, "{comma}{}:=", quoted_if_needed(name));
                expression(text, value);
            }
            text.push(')');
        }
        Expression::Call(_) if it.interval().is_some() => {
            optional(text, "INTERVAL ", it.interval_text().map(string));
        }
        Expression::Call(call) => {
            let _ = write!(text, "{}(", quoted_if_needed(&call.name));
            if call.arguments.is_empty() && call.name == "COUNT" {
                text.push('*');
            }
            join(text, &call.arguments);
            text.push(')');
        }
        Expression::Lambda { parameters, body } => {
            let names = parameters
                .iter()
                .map(|name| quoted_if_needed(name))
                .collect::<Vec<_>>()
                .join(", ");
            let _ = match parameters.len() {
                1 => write!(text, "{names} => "),
                _ => write!(text, "({names}) => "),
            };
            expression(text, body);
        }
        Expression::Sign { negative, value } => {
            text.push(if *negative { '-' } else { '+' });
            let start = text.len();
            expression(text, value);
            // Two minus signs would begin a comment.
            if text[start..].starts_with('-') {
                text.insert(start, ' ');
            }
        }
        Expression::Arithmetic {
            operator,
            left,
            right,
            ..
        } => infix(text, left, operator.symbol(), right),
        Expression::Logical {
            or, left, right, ..
        } => {
            infix(text, left, if *or { "OR" } else { "AND" }, right);
        }
        Expression::Comparison {
            operator,
            left,
            right,
            ..
        } => infix(text, left, operator.symbol(), right),
        Expression::Not(value) => {
            text.push_str("(NOT ");
            expression(text, value);
            text.push(')');
        }
        Expression::IsNull { value, not } => {
            text.push('(');
            expression(text, value);
            text.push_str(if *not { " IS NOT NULL)" } else { " IS NULL)" });
        }
        Expression::Between { value, from, to } => {
            text.push('(');
            expression(text, value);
            text.push_str(" BETWEEN ");
            expression(text, from);
            text.push_str(" AND ");
            expression(text, to);
            text.push(')');
        }
        Expression::In { value, list } => {
            text.push('(');
            expression(text, value);
            text.push_str(" IN (");
            join(text, list);
            text.push_str("))");
        }
        Expression::Like {
            value,
            pattern,
            escape,
        } => {
            text.push('(');
            expression(text, value);
            text.push_str(" LIKE ");
            expression(text, pattern);
            optional(
                text,
                " ESCAPE ",
                escape.map(|escape| string(&escape.to_string())),
            );
            text.push(')');
        }
        Expression::Cast { value, kind } => {
            text.push_str("CAST(");
            expression(text, value);
            let _ = write!(text, " AS {kind})");
        }
        Expression::Case {
            operand,
            branches,
            otherwise,
        } => {
            text.push_str("(CASE");
            if let Some(operand) = operand {
                text.push(' ');
                expression(text, operand);
            }

            for branch in branches {
                text.push_str(" WHEN ");
                expression(text, &branch.condition);
                text.push_str(" THEN ");
                expression(text, &branch.result);
            }

            if let Some(otherwise) = otherwise {
                text.push_str(" ELSE ");
                expression(text, otherwise);
            }
            text.push_str(" END)");
        }
    }
}

fn infix(text: &mut String, left: &Expression, operator: &str, right: &Expression) {
    text.push('(');
    expression(text, left);
    let _ = write!(text, " {operator} ");
    expression(text, right);
    text.push(')');
}

/// Prints what a subscript or a field belongs to. A sign in it would otherwise belong to the whole.
fn operand(text: &mut String, it: &Expression) {
    let signed = match it {
        Expression::Sign { .. } => true,
        Expression::Integer(value) => *value < 0,
        Expression::Bigint(value) => *value < 0,
        Expression::Double(value) => *value < 0.0,
        Expression::Decimal(value) => value.starts_with('-'),
        _ => false,
    };
    if signed {
        text.push('(');
    }
    expression(text, it);
    if signed {
        text.push(')');
    }
}
