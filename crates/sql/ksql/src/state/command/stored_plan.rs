//! Reads the plans of all versions of ksqlDB since 5.5.
//!
//! A command topic keeps each plan as it was written. Forms that the types of [`plan`](ksql_plan::plan) do not have are rewritten
//! into those that mean the same.
use ksql_plan::{catalogue::Schema, plan::Plan, text::quoted};
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value, json};

type Object = Map<String, Value>;

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Plan>, D::Error> {
    let Some(mut plan) = Option::<Object>::deserialize(deserializer)? else {
        return Ok(None);
    };
    if let Some(query) = plan.get("queryPlan").filter(|query| query.is_object()) {
        if let Some(runtime) = query["runtimeId"].as_str() {
            let id = query["queryId"].as_str().unwrap_or_default();
            tracing::warn!(
                "query {id} ran in ksqlDB's shared runtime {runtime}, whose offsets and state are not taken over"
            );
        }
        // The query of CREATE SOURCE TABLE only serves pull queries, which need none here.
        if query["sink"].is_null() {
            plan.remove("queryPlan");
        }
    }

    let mut plan = Value::Object(plan);
    upgrade(&mut plan);
    Plan::deserialize(plan).map(Some).map_err(de::Error::custom)
}

fn upgrade(value: &mut Value) {
    let Value::Object(object) = value else { return };
    object.values_mut().for_each(upgrade);
    if let Some(Value::Array(options)) = object.remove("options") {
        let feature = |option: &Value| option.as_str().unwrap_or_default().replace("_VALUES", "S");
        object
            .entry("valueFeatures")
            .or_insert_with(|| options.iter().map(feature).collect());
    }

    if let Some(expression) = object
        .get_mut("keyExpression")
        .filter(|expression| expression.is_string())
    {
        *expression = json!([expression.take()]);
    }

    match object
        .get("@type")
        .and_then(Value::as_str)
        .unwrap_or_default()
    {
        "streamStreamJoinV1" | "streamTableJoinV1" | "tableTableJoinV1"
            if !object.contains_key("keyName") =>
        {
            object
                .entry("keyColName")
                .or_insert_with(|| "ROWKEY".into());
        }
        "streamSelectV1" => select_keys(object),
        "streamWindowedAggregateV1" => upgrade_window(object),
        _ => {}
    }
}

/// Since 7.3, a window is an object that also has the EMIT clause.
fn upgrade_window(step: &mut Object) {
    let Some(window) = step
        .get_mut("windowExpression")
        .filter(|window| window.is_object())
    else {
        return;
    };

    let parts = [
        ("size", "SIZE "),
        ("gap", ""),
        ("advanceBy", "ADVANCE BY "),
        ("retention", "RETENTION "),
        ("gracePeriod", "GRACE PERIOD "),
    ];

    let part = |(field, words): &(&str, &str)| {
        let span = window.get(field)?;
        Some(format!(
            "{words}{} {}",
            span["value"],
            span["timeUnit"].as_str()?
        ))
    };

    let parts: Vec<String> = parts.iter().filter_map(part).collect();
    let is_final = window["emitStrategy"] == "FINAL";
    *window = format!(
        " {} ( {} ) ",
        window["windowType"].as_str().unwrap_or_default(),
        parts.join(" , ")
    )
    .into();

    if is_final {
        let fields = [
            ("@type", json!("tableSuppressV1")),
            ("properties", json!({ "queryContext": "Suppress" })),
            ("refinementInfo", json!({ "outputRefinement": "FINAL" })),
            (
                "internalFormats",
                step.get("internalFormats").cloned().unwrap_or_default(),
            ),
            ("source", std::mem::take(step).into()),
        ];
        step.extend(fields.map(|(name, value)| (name.to_owned(), value)));
    }
}

/// A projection of `ksql.new.query.planner.enabled` can leave key columns out.
fn select_keys(step: &mut Object) {
    let Some(Value::Array(selected)) = step.remove("selectedKeys") else {
        return;
    };
    let Some(source) = step.get_mut("source") else {
        return;
    };

    let mut inputs = std::iter::successors(Some(&*source), |step| step.get("source"));
    let schema = inputs.find_map(|step| Schema::deserialize(step.get("sourceSchema")?).ok());
    if schema.is_none_or(|schema| schema.key().count() == selected.len()) {
        return;
    }

    let mut keys: Vec<String> = selected
        .iter()
        .filter_map(Value::as_str)
        .map(quoted)
        .collect();
    if keys.is_empty() {
        keys.push("NULL".to_owned());
    }

    let properties = json!({ "queryContext": "SelectedKeys" });
    *source = json!({
        "@type": "streamSelectKeyV2", "properties": properties, "source": source.take(), "keyExpression": keys,
    });
}
