//! Pure: removes what can quote a record from the responses of Connect and SQL, for a console with
//! masks.
use bytes::Bytes;
use connect_api::status::may_quote_record;
use serde_json::Value;

const HIDDEN: &str = "[hidden, because it can quote a masked field; see the server's log]";

/// Settings stay as they are, whatever their names, because the page sends them back.
pub(super) fn redacted(path: &str, body: Bytes) -> Bytes {
    let is_config = matches!(Vec::from_iter(path.split('/'))[..], ["", _, _, "config"]);
    let Some(mut json) = serde_json::from_slice::<Value>(&body)
        .ok()
        .filter(|_| !is_config)
    else {
        return body;
    };
    redact(&mut json);
    json.to_string().into()
}

fn redact(json: &mut Value) {
    match json {
        Value::Array(items) => items.iter_mut().for_each(redact),
        Value::Object(members) => {
            // A connector may itself have one of the names below.
            let is_position = members
                .get("partition")
                .is_some_and(|it| it.get("status").is_none());
            for (name, value) in members {
                match name.as_str() {
                    "config" if value.get("connector.class").is_some() => {}
                    "waits_for" => match value.as_str().and_then(|text| text.split_once(": ")) {
                        Some((what, _)) => *value = what.to_owned().into(),
                        None => hide(value),
                    },
                    _ if may_quote_record(name) => hide(value),
                    // The offset of a source may be the value of a column.
                    "offset"
                        if is_position
                            && value.is_object()
                            && value.get("kafka_offset").is_none() =>
                    {
                        *value = "****".into();
                    }
                    _ => redact(value),
                }
            }
        }
        _ => {}
    }
}

fn hide(json: &mut Value) {
    match json {
        Value::String(text) => HIDDEN.clone_into(text),
        Value::Array(items) => items.iter_mut().for_each(hide),
        _ => redact(json),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_and_offsets_are_hidden_and_settings_are_kept() {
        for (path, body) in [
            (
                "/connectors",
                r#"{"config":{"status":{"tasks":[{"state":"kept","trace":"secret"}]}}}"#,
            ),
            (
                "/connectors",
                r#"{"trace":{"status":{"waits_for":"kept: secret","warnings":["secret"]}}}"#,
            ),
            (
                "/connectors/a",
                r#"{"config":{"connector.class":"a","trace":"kept"}}"#,
            ),
            (
                "/connectors/a/status",
                r#"{"tasks":[{"state":"kept","urgent":["secret"]}]}"#,
            ),
            (
                "/connectors/a/tables",
                r#"[{"table":"kept","examples":["secret"]}]"#,
            ),
            ("/ksql", r#"[{"id":"kept","notices":["secret"]}]"#),
            (
                "/_sql/v1/queries",
                r#"{"kept":{"error":"secret","latestFailure":"secret"}}"#,
            ),
            ("/connectors/a/config", r#"{"trace":"kept"}"#),
            (
                "/connectors/a/offsets",
                r#"[{"partition":{"table":"kept"},"offset":{"id":"secret"}}]"#,
            ),
            (
                "/ksql",
                r#"[{"id":"kept","reason":"secret","queryErrors":[{"errorMessage":"secret"}]}]"#,
            ),
        ] {
            let text = String::from_utf8(redacted(path, body.into()).into()).unwrap();
            assert!(text.contains("kept") && !text.contains("secret"), "{text}");
        }
    }
}
