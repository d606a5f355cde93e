//! The responses of the engine as rows of text. Their columns follow from the statement alone.
use ksql::{entities::render, request::reply::StatementResponse, state::Response};
use ksql_plan::text::{
    ColumnRole, Description, Expression, InsertedRows, Listing, Statement, ViewStatement,
};
use query::{Column, Type, Value};
use serde_json::Value as Json;

/// For a response that is no simple list: a row for each value in its JSON.
const DETAILS: &str = "property value";

fn headings(statement: &Statement) -> Option<&'static str> {
    Some(match statement {
        Statement::List(
            Listing::Streams { extended: false } | Listing::Tables { extended: false },
        ) => "name topic key_format value_format windowed",
        Statement::List(Listing::Topics { .. }) => "name partitions replicas",
        Statement::List(Listing::Queries { extended: false }) => {
            "id state owner sink statement error"
        }
        Statement::List(Listing::Properties | Listing::Variables) => "name value",
        Statement::List(Listing::Types) => "name type",
        Statement::List(Listing::Functions) => "name category type",
        Statement::List(Listing::Connectors { .. }) => "name type class state",
        Statement::List(Listing::ConnectorPlugins) => "class type version",
        Statement::Describe(Description::Source {
            extended: false, ..
        }) => "name type role",
        Statement::List(_)
        | Statement::Describe(_)
        | Statement::Explain(_)
        | Statement::ExplainQuery(_) => DETAILS,
        Statement::Print(_) => "record",
        _ if matches!(statement.as_view(), Some(ViewStatement::List)) => "name query",
        _ => return None,
    })
}

pub(super) fn columns(statement: &Statement) -> Option<Vec<Column>> {
    Some(
        headings(statement)?
            .split(' ')
            .map(|name| Column::new(name, Type::Text))
            .collect(),
    )
}

/// Returns the number of rows of an INSERT, or of the keys that a DELETE names.
pub(super) fn written_rows(statement: &Statement) -> Option<u64> {
    fn keys(condition: &Expression) -> u64 {
        match condition {
            Expression::Logical {
                or: true,
                left,
                right,
                ..
            } => keys(left).saturating_add(keys(right)),
            Expression::Logical { left, right, .. } => keys(left).saturating_mul(keys(right)),
            Expression::In { list, .. } => list.len() as u64,
            _ => 1,
        }
    }

    let Statement::InsertValues(insert) = statement else {
        return None;
    };
    match insert.rows() {
        InsertedRows::Tombstones(condition) => Some(keys(condition)),
        InsertedRows::Values(rows) => Some(rows.len() as u64),
        _ => None,
    }
}

pub(super) fn text(text: &str) -> Value {
    Value::text(&text.replace('\0', "\u{fffd}"))
}

pub(super) fn rows(statement: &Statement, response: &StatementResponse) -> Vec<Vec<Value>> {
    let (Some(headings), json) = (headings(statement), render(response)) else {
        return Vec::new();
    };
    let is_content = |(name, _): &(&String, &Json)| {
        !["@type", "statementText", "warnings"].contains(&name.as_str())
    };
    let mut content = json.as_object().into_iter().flatten().filter(is_content);
    let mut rows = Vec::new();
    let mut add = |cells: &[&dyn ToString]| {
        rows.push(cells.iter().map(|cell| text(&cell.to_string())).collect());
    };
    let pointers = match &response.response {
        _ if headings == DETAILS => {
            content.for_each(|(name, value)| flatten(name, value, &mut rows));
            return rows;
        }
        Response::Topics { topics, .. } => {
            topics
                .iter()
                .for_each(|(name, topic)| add(&[name, &topic.partitions, &topic.replicas]));
            return rows;
        }
        Response::Views(views) => {
            views.iter().for_each(|(name, query)| add(&[name, query]));
            return rows;
        }
        Response::Types(types) => {
            types.iter().for_each(|(name, kind)| add(&[name, kind]));
            return rows;
        }
        Response::SourceDescription(described) => {
            described
                .source
                .schema
                .0
                .iter()
                .for_each(|it| add(&[&it.name, &it.kind, &role(&it.role)]));
            return rows;
        }
        // DESCRIBE of a view.
        Response::QueryDescription(view) => {
            view.schema
                .iter()
                .flat_map(|schema| &schema.0)
                .for_each(|it| add(&[&it.name, &it.kind, &role(&it.role)]));
            return rows;
        }
        Response::Sources(..) => "/name /topic /keyFormat /valueFormat /isWindowed",
        Response::Queries(_) => "/id /state /owner /sinks/0 /queryString /reason",
        Response::Functions(_) | Response::FunctionTable(_) => "/name /category /type",
        Response::Connectors(_) => "/name /type /className /state",
        Response::ConnectorPlugins(_) => "/className /type /version",
        _ => "/name /value",
    };

    let items = content
        .next()
        .and_then(|(_, list)| list.as_array())
        .into_iter()
        .flatten();
    items
        .map(|item| {
            pointers
                .split(' ')
                .map(|at| item.pointer(at).map_or(Value::Null, cell))
                .collect()
        })
        .collect()
}

fn role(role: &ColumnRole) -> &'static str {
    match role {
        ColumnRole::Value => "",
        ColumnRole::Key | ColumnRole::PrimaryKey => "KEY",
        ColumnRole::Headers(_) => "HEADER",
    }
}

fn cell(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::String(string) => text(string),
        other => text(&other.to_string()),
    }
}

fn flatten(path: &str, json: &Json, rows: &mut Vec<Vec<Value>>) {
    match json {
        Json::Null => {}
        Json::Object(members) => {
            members
                .iter()
                .for_each(|(name, value)| flatten(&format!("{path}.{name}"), value, rows));
        }
        Json::Array(items) => items
            .iter()
            .enumerate()
            .for_each(|(index, item)| flatten(&format!("{path}[{index}]"), item, rows)),
        scalar => rows.push(vec![text(path), cell(scalar)]),
    }
}
