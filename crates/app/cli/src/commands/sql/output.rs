//! Shows responses of the server to people.
use super::table::Table;
use serde_json::Value;

/// The text of a response: a table for a list, and lines for everything else.
pub(super) fn entity(entity: &Value, width: Option<usize>) -> String {
    let kind = entity["@type"].as_str().unwrap_or_default();
    let list = |field: &str, columns: &[(&str, &str)]| listed(&entity[field], columns, width);
    match kind {
        "currentStatus" => line(&entity["commandStatus"]["message"]),
        "warning_entity" => format!("Warning: {}", line(&entity["message"])),
        "done" => line(&entity["message"]),
        "rows" => {
            let cells =
                |row: &Value| Vec::from_iter(row.as_array().into_iter().flatten().map(cell));
            let rows = Vec::from_iter(entity["rows"].as_array().into_iter().flatten().map(cells));
            let headings =
                Vec::from_iter(cells(&entity["columns"]).iter().map(|it| it.to_uppercase()));
            drawn(
                &Vec::from_iter(headings.iter().map(String::as_str)),
                &rows,
                width,
            )
        }
        "streams" => list("streams", SOURCES),
        "tables" => list("tables", SOURCES),
        "views" => list("views", &[("NAME", "name"), ("QUERY", "query")]),
        "queries" => listed(
            &entity["queries"]
                .as_array()
                .into_iter()
                .flatten()
                .map(with_error_counts)
                .collect(),
            &[
                ("ID", "id"),
                ("STATE", "state"),
                ("OWNER", "owner"),
                ("SINKS", "sinks"),
                ("STATEMENT", "queryString"),
                ("RECORDS", "recordErrors"),
                ("REBUILD", "rebuild"),
                ("REASON", "reason"),
            ],
            width,
        ),
        "kafka_topics" | "kafka_topics_extended" => {
            let topics = entity["topics"].as_array().into_iter().flatten();
            let row = |topic: &Value| {
                let replicas = topic["replicaInfo"].as_array();
                let partitions = replicas.map_or(0, Vec::len).to_string();
                let replicas = replicas
                    .and_then(|all| all.first())
                    .map(cell)
                    .unwrap_or_default();
                vec![cell(&topic["name"]), partitions, replicas]
            };
            drawn(
                &["TOPIC", "PARTITIONS", "REPLICAS"],
                &topics.map(row).collect::<Vec<_>>(),
                width,
            )
        }
        "properties" => list("properties", &[("PROPERTY", "name"), ("VALUE", "value")]),
        "function_names" => list(
            "functions",
            &[
                ("FUNCTION", "name"),
                ("CATEGORY", "category"),
                ("TYPE", "type"),
            ],
        ),
        "variables" => list("variables", &[("VARIABLE", "name"), ("VALUE", "value")]),
        "type_list" => {
            let types = entity["types"].as_object().into_iter().flatten();
            let rows: Vec<Vec<String>> = types
                .map(|(name, kind)| vec![name.clone(), type_name(kind)])
                .collect();
            drawn(&["TYPE", "SCHEMA"], &rows, width)
        }
        "describe_function" => function(entity),
        "sourceDescription" => source(&entity["sourceDescription"], width),
        "source_descriptions" => {
            let all = entity["sourceDescriptions"]
                .as_array()
                .into_iter()
                .flatten();
            all.map(|one| source(one, width))
                .collect::<Vec<_>>()
                .join("\n")
        }
        "queryDescription" => query(&entity["queryDescription"], width),
        "query_descriptions" => {
            let all = entity["queryDescriptions"].as_array().into_iter().flatten();
            all.map(|one| query(one, width))
                .collect::<Vec<_>>()
                .join("\n")
        }
        "connector_info" => format!("Created connector {}\n", cell(&entity["info"]["name"])),
        "drop_connector" => format!("Dropped connector {}\n", cell(&entity["connectorName"])),
        "connector_list" => list(
            "connectors",
            &[
                ("CONNECTOR", "name"),
                ("TYPE", "type"),
                ("CLASS", "className"),
                ("STATE", "state"),
            ],
        ),
        "connector_plugins_list" => list(
            "connectorsPlugins",
            &[
                ("CLASS", "className"),
                ("TYPE", "type"),
                ("VERSION", "version"),
            ],
        ),
        "connector_description" => connector(entity, width),
        "assert_topic" => "The topic is as expected.\n".to_owned(),
        "assert_schema" => "The schema is as expected.\n".to_owned(),
        // What a later server says is better shown as it is than not at all.
        _ => serde_json::to_string_pretty(entity).unwrap_or_default() + "\n",
    }
}

const SOURCES: &[(&str, &str)] = &[
    ("NAME", "name"),
    ("TOPIC", "topic"),
    ("KEY FORMAT", "keyFormat"),
    ("VALUE FORMAT", "valueFormat"),
    ("WINDOWED", "isWindowed"),
];

/// A value in a cell: text without quotes, and nothing for null.
pub(super) fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) if items.iter().all(Value::is_string) => {
            items.iter().map(cell).collect::<Vec<_>>().join(", ")
        }
        other => other.to_string(),
    }
}

fn line(value: &Value) -> String {
    cell(value) + "\n"
}

fn listed(items: &Value, columns: &[(&str, &str)], width: Option<usize>) -> String {
    let items: Vec<&Value> = items.as_array().into_iter().flatten().collect();
    // A column that nobody fills takes no room, as that with reasons when all is well.
    let is_filled =
        |field: &str| items.is_empty() || items.iter().any(|item| !item[field].is_null());

    // A script may count the columns of a piped table.
    let is_shown = |field: &str| is_filled(field) && (field != "owner" || width.is_some());
    let is_shown = |field: &str| is_shown(field) && (field != "rebuild" || !items.is_empty());
    let columns: Vec<_> = columns
        .iter()
        .filter(|(_, field)| is_shown(field))
        .collect();
    let headings: Vec<&str> = columns.iter().map(|(heading, _)| *heading).collect();
    let row = |item: &&Value| {
        columns
            .iter()
            .map(|(_, field)| cell(&item[*field]))
            .collect()
    };
    drawn(&headings, &items.iter().map(row).collect::<Vec<_>>(), width)
}

fn drawn(headings: &[&str], rows: &[Vec<String>], width: Option<usize>) -> String {
    let headings: Vec<String> = headings
        .iter()
        .map(|heading| (*heading).to_owned())
        .collect();
    let table = Table::new(&headings, rows, width);
    rows.iter()
        .fold(table.row(&headings), |text, row| text + &table.row(row))
}

/// A type as statements write it.
fn type_name(kind: &Value) -> String {
    let member = || type_name(&kind["memberSchema"]);
    match kind["type"].as_str().unwrap_or_default() {
        "ARRAY" => format!("ARRAY<{}>", member()),
        "MAP" => format!("MAP<STRING, {}>", member()),
        "STRUCT" => {
            let fields = kind["fields"].as_array().into_iter().flatten();
            let fields = fields
                .map(|field| format!("{} {}", cell(&field["name"]), type_name(&field["schema"])));
            format!("STRUCT<{}>", fields.collect::<Vec<_>>().join(", "))
        }
        "DECIMAL" => {
            let parameters = &kind["parameters"];
            format!(
                "DECIMAL({}, {})",
                cell(&parameters["precision"]),
                cell(&parameters["scale"])
            )
        }
        plain => plain.to_owned(),
    }
}

fn columns(fields: &Value, width: Option<usize>) -> String {
    let fields = fields.as_array().into_iter().flatten();
    let row = |field: &Value| {
        vec![
            cell(&field["name"]),
            type_name(&field["schema"]),
            cell(&field["type"]),
        ]
    };
    drawn(
        &["COLUMN", "TYPE", "ROLE"],
        &fields.map(row).collect::<Vec<_>>(),
        width,
    )
}

fn source(source: &Value, width: Option<usize>) -> String {
    let mut text = format!(
        "{} {} of topic {}\n\n",
        cell(&source["type"]),
        cell(&source["name"]),
        cell(&source["topic"])
    );
    text += &columns(&source["fields"], width);

    for (what, field) in [("Read by", "readQueries"), ("Written by", "writeQueries")] {
        let queries = source[field].as_array().into_iter().flatten();
        let ids: Vec<String> = queries.map(|query| cell(&query["id"])).collect();
        if !ids.is_empty() {
            text += &format!("\n{what}: {}\n", ids.join(", "));
        }
    }

    for (what, field) in [("Rows", "statistics"), ("Errors", "errorStats")] {
        if source[field]
            .as_str()
            .is_some_and(|counts| !counts.is_empty())
        {
            text += &format!("\n{what} on this server: {}", line(&source[field]));
        }
    }

    for query in source["queryOffsetSummaries"]
        .as_array()
        .into_iter()
        .flatten()
    {
        text += &format!(
            "\nGroup {}\n{}",
            cell(&query["groupId"]),
            lags(&query["topicSummaries"], width)
        );
    }
    text
}

/// How far a query has read each partition.
fn lags(topics: &Value, width: Option<usize>) -> String {
    let mut rows = Vec::new();
    for topic in topics.as_array().into_iter().flatten() {
        for partition in topic["offsets"].as_array().into_iter().flatten() {
            let [number, start, end, offset] = [
                "partition",
                "logStartOffset",
                "logEndOffset",
                "consumerOffset",
            ]
            .map(|field| partition[field].as_i64().unwrap_or_default());
            let numbers = [number, start, end, offset, (end - offset.max(start)).max(0)]
                .map(|it| it.to_string());
            rows.push(
                [cell(&topic["kafkaTopic"])]
                    .into_iter()
                    .chain(numbers)
                    .collect(),
            );
        }
    }

    drawn(
        &["TOPIC", "PARTITION", "START", "END", "OFFSET", "LAG"],
        &rows,
        width,
    )
}

fn connector(connector: &Value, width: Option<usize>) -> String {
    let status = &connector["status"];
    let mut text = format!(
        "{}: {}\n",
        cell(&status["name"]),
        cell(&connector["connectorClass"])
    );
    let topics = cell(&connector["topics"]);
    if !topics.is_empty() {
        text += &format!("Topics: {topics}\n");
    }

    let row = |(what, part): (String, &Value)| {
        vec![
            what,
            cell(&part["state"]),
            cell(&part["worker_id"]),
            cell(&part["trace"]),
        ]
    };

    let tasks = status["tasks"].as_array().into_iter().flatten();
    let parts = std::iter::once(("connector".to_owned(), &status["connector"]));
    let parts = parts.chain(tasks.map(|task| (format!("task {}", cell(&task["id"])), task)));
    let mut rows: Vec<Vec<String>> = parts.map(row).collect();
    let mut headings = vec!["PART", "STATE", "WORKER", "PROBLEM"];
    if rows.iter().all(|row| row[3].is_empty()) {
        headings.truncate(3);
        rows.iter_mut().for_each(|row| row.truncate(3));
    }
    text + "\n" + &drawn(&headings, &rows, width)
}

/// Replaces the counts of a query's late and failed records by a text, or by null if there are
/// none.
fn with_error_counts(query: &Value) -> Value {
    let counts = query["recordErrors"]
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(_, count)| **count != 0);
    let counts: Vec<String> = counts
        .map(|(kind, count)| format!("{kind}: {count}"))
        .collect();
    let mut query = query.clone();
    if let Some(field) = query.get_mut("recordErrors") {
        *field = (!counts.is_empty()).then(|| counts.join(", ")).into();
    }
    if let Some(rebuild) = query.get_mut("rebuild") {
        let parts = [
            rebuild["phase"].as_str().map(str::to_owned),
            rebuild["backlog"].as_i64().map(|it| format!("{it} behind")),
            rebuild["error"].as_str().map(str::to_owned),
        ];
        *rebuild = Vec::from_iter(parts.into_iter().flatten())
            .join(", ")
            .into();
    }
    query
}

fn query(query: &Value, width: Option<usize>) -> String {
    let mut text = format!(
        "{}\n{}\n",
        cell(&query["id"]),
        cell(&query["statementText"])
    );
    if query["fields"]
        .as_array()
        .is_some_and(|fields| !fields.is_empty())
    {
        text += &format!("\n{}", columns(&query["fields"], width));
    }

    if let Some(owner) = query["owner"].as_str() {
        text += &format!("\nOwner: {owner}\n");
    }
    if let Some(counts) = with_error_counts(query)["recordErrors"].as_str() {
        text += &format!("\nRecords: {counts}\n");
    }

    if query["watermarks"]
        .as_array()
        .is_some_and(|tasks| !tasks.is_empty())
    {
        let columns = [
            ("TASK", "task"),
            ("WATERMARK", "watermark"),
            ("HELD BY", "heldBy"),
        ];
        text += &format!("\n{}", listed(&query["watermarks"], &columns, width));
    }

    for notice in query["notices"].as_array().into_iter().flatten() {
        text += &format!("\nNote: {}", line(notice));
    }
    for (heading, field) in [
        ("Execution plan", "executionPlan"),
        ("Topology", "topology"),
    ] {
        text += &format!("\n{heading}\n{}\n", cell(&query[field]).trim_end());
    }
    text.trim_start().to_owned()
}

fn function(function: &Value) -> String {
    let mut text = format!(
        "{}: {}\n",
        cell(&function["name"]),
        cell(&function["description"])
    );
    for form in function["functions"].as_array().into_iter().flatten() {
        let arguments = form["arguments"].as_array().into_iter().flatten();
        let argument = |argument: &Value| {
            let dots = if argument["isVariadic"] == true {
                "..."
            } else {
                ""
            };
            format!(
                "{}{dots} {}",
                cell(&argument["type"]),
                cell(&argument["name"])
            )
        };

        let arguments = arguments.map(argument).collect::<Vec<_>>().join(", ");
        text += &format!(
            "  {}({arguments}) -> {}\n",
            cell(&function["name"]),
            cell(&form["returnType"])
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn responses_are_short_and_aligned() {
        let status =
            json!({ "@type": "currentStatus", "commandStatus": { "message": "Stream created" } });
        assert_eq!(entity(&status, None), "Stream created\n");
        let queries = json!({
            "@type": "queries",
            "queries": [{ "id": "CSAS_A_1", "state": "RUNNING", "sinks": ["A"], "queryString": "CREATE ...;" }],
        });
        let expected =
            "ID        STATE    SINKS  STATEMENT\nCSAS_A_1  RUNNING  A      CREATE ...;\n";
        assert_eq!(entity(&queries, None), expected);
    }

    #[test]
    fn an_extended_description_has_counts_and_lag() {
        let offsets = [
            json!({ "partition": 0, "logStartOffset": 2, "logEndOffset": 9, "consumerOffset": 5 }),
        ];
        let summary = json!({ "groupId": "g", "topicSummaries": [{ "kafkaTopic": "a", "offsets": offsets }] });
        let text = source(
            &json!({ "statistics": "total-messages: 5", "queryOffsetSummaries": [summary] }),
            None,
        );
        assert!(
            text.contains("Rows on this server: total-messages: 5\n"),
            "{text}"
        );
        assert!(
            text.lines()
                .last()
                .unwrap()
                .split_whitespace()
                .eq(["a", "0", "2", "9", "5", "4"]),
            "{text}"
        );
    }

    #[test]
    fn a_connector_is_described_by_its_parts() {
        let part = |state: &str| json!({ "state": state, "worker_id": "w:1" });
        let mut task = part("RUNNING");
        task["id"] = 0.into();
        let status = json!({ "name": "rows", "connector": part("RUNNING"), "tasks": [task] });
        let connector = json!({
            "@type": "connector_description", "connectorClass": "FileSource", "status": status, "topics": ["a", "b"],
        });
        let expected = "rows: FileSource\nTopics: a, b\n\nPART       STATE    WORKER\nconnector  RUNNING  w:1\ntask 0     RUNNING  w:1\n";
        assert_eq!(entity(&connector, None), expected);
    }

    #[test]
    fn types_are_written_as_in_statements() {
        let text = json!({ "type": "STRING" });
        let kind = json!({ "type": "STRUCT", "fields": [
            { "name": "A", "schema": { "type": "ARRAY", "memberSchema": text } },
            { "name": "B", "schema": { "type": "DECIMAL", "parameters": { "precision": 4, "scale": 2 } } },
        ] });
        assert_eq!(type_name(&kind), "STRUCT<A ARRAY<STRING>, B DECIMAL(4, 2)>");
    }
}
