//! A stand-in for the Realtime Database and for Google's login, after their manuals.

use super::support::{self, Answer, Call, KEYS};
use axum::http::StatusCode;
use connect::config_def::Settings;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

#[derive(Clone, Default)]
pub(super) struct Database {
    pub address: String,
    pub root: Value,
    /// A higher number makes the earlier tokens expire.
    pub token_generation: u32,
    pub logins: u32,
    /// The status of every response, in an outage.
    pub outage: Option<StatusCode>,
}

/// Starts one, and returns the settings of a connector for its node `/shop`.
pub(super) async fn start() -> (Arc<Mutex<Database>>, Settings) {
    let server = Arc::new(Mutex::new(Database::default()));
    let address = support::serve(&server, Database::answer).await;
    let settings = [
        (
            "gcp.firebase.database.reference",
            &*format!("http://{address}/shop?ns=demo"),
        ),
        (
            "gcp.firebase.credentials.json",
            &credentials(&address, &KEYS.private),
        ),
    ];
    server.lock().unwrap().address = address;
    (server, support::with(Settings::new(), &settings))
}

pub(super) fn credentials(address: &str, key: &str) -> String {
    let token_uri = format!("http://{address}/token");
    json!({"type": "service_account", "project_id": "demo", "client_email": "sink@demo.invalid", "private_key": key, "token_uri": token_uri})
        .to_string()
}

fn error(status: StatusCode, message: &str) -> Answer {
    (status, json!({"error": message}).to_string())
}

impl Database {
    fn answer(&mut self, call: &Call) -> Answer {
        let token = format!("access-{}", self.token_generation);
        if let Some(status) = self.outage {
            return error(status, "try later");
        }

        if call.path == "/token" {
            let claims = support::verified_claims(&support::form(&call.body)["assertion"])
                .unwrap_or_default();
            if claims["iss"] != "sink@demo.invalid"
                || claims["aud"]
                    .as_str()
                    .unwrap_or_default()
                    .replace("localhost", "127.0.0.1")
                    != format!("http://{}/token", self.address)
            {
                return error(StatusCode::BAD_REQUEST, "invalid_grant");
            }
            self.logins += 1;
            return (
                StatusCode::OK,
                json!({"access_token": token, "expires_in": 3599}).to_string(),
            );
        }

        if ![token.as_str(), "owner"].contains(&call.bearer()) {
            return error(StatusCode::UNAUTHORIZED, "Unauthorized request.");
        }
        let Some(base) = call
            .path
            .strip_suffix(".json")
            .filter(|_| call.query.get("ns").is_some_and(|name| name == "demo"))
        else {
            return error(StatusCode::BAD_REQUEST, "no such database");
        };

        if call.method == "GET" {
            return (
                StatusCode::OK,
                self.root.pointer(base).unwrap_or(&Value::Null).to_string(),
            );
        }

        assert_eq!(
            (call.method.as_str(), call.query["print"].as_str()),
            ("PATCH", "silent")
        );

        let update: serde_json::Map<String, Value> = serde_json::from_str(&call.body).unwrap();
        let has_ancestor = |path: &String| {
            path.match_indices('/')
                .any(|(end, _)| update.contains_key(&path[..end]))
        };

        // The text `refuse me` stands for a rule that the connector does not know.
        if update
            .keys()
            .any(|path| has_ancestor(path) || path.contains(['.', '$', '#', '[', ']']))
            || call.body.contains("refuse me")
        {
            return error(StatusCode::BAD_REQUEST, "Invalid data");
        }

        for (path, value) in update {
            set(
                &mut self.root,
                &format!("{base}/{path}")
                    .split('/')
                    .skip(1)
                    .collect::<Vec<_>>(),
                value,
            );
        }
        (StatusCode::NO_CONTENT, String::new())
    }

    /// Returns the field `n` of each node below `/shop/orders`.
    pub(super) fn numbers(&self) -> Vec<i64> {
        let nodes = self.root["shop"]["orders"]
            .as_object()
            .into_iter()
            .flatten();
        nodes.map(|(_, node)| node["n"].as_i64().unwrap()).collect()
    }
}

fn set(node: &mut Value, path: &[&str], value: Value) {
    let [name, rest @ ..] = path else {
        return *node = value;
    };
    if !node.is_object() {
        *node = json!({});
    }
    set(&mut node[name], rest, value);
    if node[name].is_null() {
        node.as_object_mut().unwrap().remove(*name);
    }
}
