//! Renders typed responses and failures as ksqlDB's JSON entities.
use crate::{
    request::reply::StatementResponse,
    state::{
        ConnectorPlugin, ConnectorSummary, PartitionOffsets, PropertyValue, QueryDescription,
        QueryOffsets, QueryState, QuerySummary, Response, SourceDescription, Statistic,
    },
};
use ksql_plan::{
    catalogue::{Schema, Source, WindowInfo},
    functions::{Form, Function, Parameter},
    text::{ColumnRole, Field, SourceKind, SqlType},
};
use serde_json::{Map, Value, json};
use sql_catalog::engine::TopicInfo;

pub fn render(response: &StatementResponse) -> Value {
    let mut entity = entity(&response.statement, &response.response);
    entity["warnings"] = array(
        response.warning_messages(),
        |message| json!({ "message": message }),
    )
    .into();
    entity
}

pub(crate) fn entity(statement: &str, response: &Response) -> Value {
    let (kind, content) = match response {
        Response::Warning(message) => ("warning_entity", json!({ "message": message })),
        Response::Command { id, status, offset } => (
            "currentStatus",
            json!({ "commandId": id.0, "commandStatus": status, "commandSequenceNumber": offset }),
        ),
        Response::Sources(SourceKind::Stream, streams) => (
            "streams",
            json!({ "streams": array(streams, |it| source(it)) }),
        ),
        Response::Sources(SourceKind::Table, tables) => (
            "tables",
            json!({ "tables": array(tables, |it| source(it)) }),
        ),
        Response::SourceDescription(it) => (
            "sourceDescription",
            json!({ "sourceDescription": source_description(it) }),
        ),
        Response::SourceDescriptions(all) => (
            "source_descriptions",
            json!({ "sourceDescriptions": array(all, source_description) }),
        ),
        Response::Queries(all) => ("queries", json!({ "queries": array(all, query) })),
        Response::QueryDescription(it) => (
            "queryDescription",
            json!({ "queryDescription": query_description(it) }),
        ),
        Response::QueryDescriptions(all) => (
            "query_descriptions",
            json!({ "queryDescriptions": array(all, query_description) }),
        ),
        Response::Topics { topics, extended } => (
            if *extended {
                "kafka_topics_extended"
            } else {
                "kafka_topics"
            },
            json!({ "topics": array(topics, |(name, info)| topic(name, *info, *extended)) }),
        ),
        Response::Properties(all) => ("properties", properties(all)),
        Response::Functions(all) => (
            "function_names",
            json!({ "functions": array(all, |it| function_name(it)) }),
        ),
        Response::Function(it) => ("describe_function", function_description(it)),
        Response::FunctionTable(all) => (
            "function_names",
            json!({ "functions": array(all.iter(), function_name) }),
        ),
        Response::UserFunction(it) => ("describe_function", function_description(it)),
        Response::Types(types) => {
            let types: Map<String, Value> = types
                .iter()
                .map(|(name, kind)| (name.clone(), type_info(kind)))
                .collect();
            ("type_list", json!({ "types": types }))
        }
        Response::Returned { columns, rows } => {
            ("rows", json!({ "columns": columns, "rows": rows }))
        }
        Response::Done(message) => ("done", json!({ "message": message })),
        Response::Rows { columns, rows } => ("rows", json!({ "columns": columns, "rows": rows })),
        Response::Views(all) => (
            "views",
            json!({ "views": array(all, |(name, query)| json!({ "name": name, "query": query })) }),
        ),
        Response::Variables(all) => {
            let variables = array(all, |(name, value)| json!({ "name": name, "value": value }));
            ("variables", json!({ "variables": variables }))
        }
        Response::TopicAssertion { topic, exists } => (
            "assert_topic",
            json!({ "topicName": topic, "exists": exists }),
        ),
        Response::SchemaAssertion {
            subject,
            id,
            exists,
        } => (
            "assert_schema",
            json!({ "subject": subject, "id": id, "exists": exists }),
        ),
        Response::ConnectorCreated(info) => ("connector_info", json!({ "info": info })),
        Response::ConnectorDropped(name) => ("drop_connector", json!({ "connectorName": name })),
        Response::ConnectorDescription {
            class,
            status,
            topics,
        } => (
            "connector_description",
            json!({ "connectorClass": class, "status": status, "sources": [], "topics": topics }),
        ),
        Response::Connectors(all) => (
            "connector_list",
            json!({ "connectors": array(all, connector) }),
        ),
        Response::ConnectorPlugins(all) => (
            "connector_plugins_list",
            json!({ "connectorsPlugins": array(all, connector_plugin) }),
        ),
    };

    // Clients that parse as they read need the type first.
    let mut entity = json!({ "@type": kind, "statementText": statement });
    if let (Value::Object(entity), Value::Object(content)) = (&mut entity, content) {
        entity.extend(content);
    }

    entity["warnings"] = json!([]);
    entity
}

fn array<T>(items: impl IntoIterator<Item = T>, render: impl FnMut(T) -> Value) -> Vec<Value> {
    items.into_iter().map(render).collect()
}

fn source(source: &Source) -> Value {
    json!({
        "type": source.kind.to_string(),
        "name": source.name,
        "topic": source.topic,
        "keyFormat": source.formats.key_format.format.to_string(),
        "valueFormat": source.formats.value_format.format.to_string(),
        "isWindowed": source.window.is_some(),
    })
}

fn source_description(description: &SourceDescription) -> Value {
    let SourceDescription {
        source,
        statement,
        readers,
        writers,
        extended,
        topic,
        statistics,
        errors,
        offsets,
    } = description;
    json!({
        "name": source.name,
        "windowType": window_type(source.window),
        "readQueries": array(readers, query),
        "writeQueries": array(writers, query),
        "fields": fields(&source.schema),
        "type": source.kind.to_string(),
        "timestamp": source.timestamp.as_ref().map_or("", |timestamp| timestamp.column.as_str()),
        "statistics": statistics_text(statistics, "last-message"),
        "errorStats": statistics_text(errors, "last-failed"),
        "extended": extended,
        "keyFormat": source.formats.key_format.format.to_string(),
        "valueFormat": source.formats.value_format.format.to_string(),
        "topic": source.topic,
        "partitions": topic.map_or(0, |topic| topic.partitions),
        "replication": topic.map_or(0, |topic| topic.replicas),
        "statement": statement,
        "queryOffsetSummaries": array(offsets, query_offsets),
        "sourceConstraints": [],
        "clusterStatistics": array(statistics, statistic),
        "clusterErrorStats": array(errors, statistic),
    })
}

fn statistics_text(statistics: &[Statistic], last: &str) -> String {
    let counts = statistics
        .iter()
        .map(|it| format!("{}: {}", it.name, it.value));
    let time = statistics
        .iter()
        .map(|it| it.last_ms)
        .max()
        .filter(|time| *time > 0);
    let time = time.and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
    counts
        .chain(time.map(|time| format!("{last}: {time}")))
        .collect::<Vec<_>>()
        .join("  ")
}

fn statistic(it: &Statistic) -> Value {
    json!({ "name": it.name, "value": it.value, "timestamp": it.last_ms, "host": it.host })
}

fn query_offsets(query: &QueryOffsets) -> Value {
    let partition = |it: &PartitionOffsets| {
        json!({
            "partition": it.partition, "logStartOffset": it.start, "logEndOffset": it.end,
            "consumerOffset": it.committed.unwrap_or(0),
        })
    };
    let topics = query
        .partitions
        .chunk_by(|one, next| one.topic == next.topic);
    let topics = array(
        topics,
        |all| json!({ "kafkaTopic": all[0].topic, "offsets": array(all, partition) }),
    );
    json!({ "groupId": query.group, "topicSummaries": topics })
}

fn query(query: &QuerySummary) -> Value {
    let state = query.state.name();
    let mut counts = if query.status.hosts.is_empty() {
        json!({ state: 1 })
    } else {
        json!({})
    };
    for state in query.status.hosts.values() {
        counts[state.name()] = (counts[state.name()].as_u64().unwrap_or(0) + 1).into();
    }

    let mut json = json!({
        "queryString": query.statement,
        "sinks": query.sink.as_slice(),
        "sinkKafkaTopics": query.sink_topic.as_slice(),
        "id": query.id,
        "statusCount": counts,
        "queryType": "PERSISTENT",
        "state": state,
    });

    if query.status.record_errors.values().any(|count| *count > 0) {
        json["recordErrors"] = json!(query.status.record_errors);
        json["lastRecordErrorMs"] = json!(query.status.last_record_error_ms);
    }

    if let Some(rebuild) = &query.status.rebuild {
        json["rebuild"] = json!(rebuild);
    }
    if query.status.is_unavailable {
        json["waitsFor"] = "a broker or a service that does not respond".into();
    }
    if let Some(cause) = query
        .status
        .watermarks
        .iter()
        .find_map(|task| task["heldBy"].as_str())
    {
        json["watermarkHeldBy"] = cause.into();
    }

    if let Some(owner) = &query.owner {
        json["owner"] = owner.as_str().into();
    }
    if let Some(error) = &query.error {
        json["reason"] = error.as_str().into();
    }
    json
}

fn query_description(query: &QueryDescription) -> Value {
    let hosts: Value = query
        .status
        .hosts
        .iter()
        .map(|(host, state)| (host.as_str(), state.name()))
        .collect();
    let errors = array(
        &query.error,
        |error| json!({ "timestamp": 0, "errorMessage": error, "type": "UNKNOWN" }),
    );
    let mut json = json!({
        "id": query.id,
        "statementText": query.statement,
        "windowType": window_type(query.window),
        "fields": query.schema.as_ref().map(fields),
        "sources": query.sources,
        "sinks": query.sink.as_slice(),
        "topology": query.topology,
        "executionPlan": query.execution_plan,
        "overriddenProperties": query.properties,
        "ksqlHostQueryStatus": hosts,
        "recordErrors": query.status.record_errors,
        "watermarks": query.status.watermarks,
        "queryType": if query.sink.is_some() { "PERSISTENT" } else { "PUSH" },
        "queryErrors": errors,
        "tasksMetadata": [],
        "notices": query.notices,
        "state": query.state.map(QueryState::name),
    });

    if let Some(rebuild) = &query.status.rebuild {
        json["rebuild"] = json!(rebuild);
    }

    if let Some(owner) = &query.owner {
        json["owner"] = owner.as_str().into();
    }
    json
}

fn topic(name: &str, info: TopicInfo, extended: bool) -> Value {
    let partitions = usize::try_from(info.partitions).unwrap_or_default();
    let mut topic = json!({ "name": name, "replicaInfo": vec![info.replicas; partitions] });
    if extended {
        topic["consumerCount"] = 0.into();
        topic["consumerGroupCount"] = 0.into();
    }
    topic
}

fn properties(all: &[PropertyValue]) -> Value {
    let property = |PropertyValue { name, value, .. }: &PropertyValue| {
        let is_own = name.starts_with("ksql.") && !name.starts_with("ksql.streams.");
        let scope = if is_own { "KSQL" } else { "EMBEDDED CLIENT" };
        json!({
            "name": name,
            "scope": scope,
            "value": value,
            "editable": true,
            "level": "CLUSTER",
        })
    };
    let overridden: Vec<&String> = all
        .iter()
        .filter(|it| it.is_overridden)
        .map(|it| &it.name)
        .collect();
    json!({
        "properties": array(all, property),
        "overwrittenProperties": overridden,
        "defaultProperties": [],
    })
}

fn function_name(function: &Function) -> Value {
    json!({
        "name": function.name.to_uppercase(),
        "type": function.kind(),
        "category": function.category,
    })
}

fn function_description(function: &Function) -> Value {
    let form = |form: &Form| {
        let signature = &form.signature;
        let argument = |(index, parameter): (usize, &Parameter)| {
            json!({
                "name": parameter.name, "type": parameter.kind.to_string(), "description": "",
                "isVariadic": signature.repeated == Some(index),
            })
        };
        json!({
            "arguments": signature.parameters.iter().enumerate().map(argument).collect::<Vec<_>>(),
            "returnType": signature.returns.to_string(),
            "description": "",
        })
    };
    json!({
        "name": function.name.to_uppercase(),
        "description": function.about,
        "author": "",
        "version": "",
        "path": "internal",
        "functions": function.forms.iter().map(form).collect::<Vec<_>>(),
        "type": function.kind(),
    })
}

fn connector(connector: &ConnectorSummary) -> Value {
    let ConnectorSummary {
        name,
        kind,
        class,
        state,
        tasks,
        running_tasks,
    } = connector;
    let state = format!("{state} ({running_tasks}/{tasks} tasks RUNNING)");
    json!({ "name": name, "type": kind, "className": class, "state": state })
}

fn connector_plugin(plugin: &ConnectorPlugin) -> Value {
    json!({ "className": plugin.class, "type": plugin.kind, "version": plugin.version })
}

/// A type as ksqlDB describes it.
fn type_info(kind: &SqlType) -> Value {
    let fields = match kind {
        SqlType::Struct(fields) => {
            let field =
                |field: &Field| json!({ "name": field.name, "schema": type_info(&field.kind) });
            fields.iter().map(field).collect()
        }
        _ => Value::Null,
    };

    let member = match kind {
        SqlType::Array(item) | SqlType::Map(_, item) => type_info(item),
        _ => Value::Null,
    };
    let mut info = json!({ "type": kind.base_name(), "fields": fields, "memberSchema": member });
    if let SqlType::Decimal { precision, scale } = kind {
        info["parameters"] = json!({ "precision": precision, "scale": scale });
    }
    info
}

/// Columns as ksqlDB describes them. Keys of a window have its bounds behind them.
pub fn fields(schema: &Schema) -> Value {
    let field = |column: &ksql_plan::text::Column| {
        let mut field = json!({ "name": column.name, "schema": type_info(&column.kind) });
        match &column.role {
            ColumnRole::Key | ColumnRole::PrimaryKey => field["type"] = "KEY".into(),
            ColumnRole::Headers(key) => {
                field["type"] = "HEADER".into();
                field["headerKey"] = json!(key);
            }
            ColumnRole::Value => {}
        }
        field
    };
    schema.0.iter().map(field).collect()
}

fn window_type(window: Option<WindowInfo>) -> Value {
    window.map_or(Value::Null, |window| json!(window.kind))
}
