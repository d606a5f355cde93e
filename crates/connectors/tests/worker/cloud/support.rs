//! Keys, servers and records for the tests. OpenSSL makes the keys and judges the signatures.

use axum::{
    Router,
    body::Bytes,
    http::{HeaderMap, Method, StatusCode, Uri},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use client::TopicPartition;
use connect::{
    catalogue::{ConnectorPlugin, TaskPlugin},
    config_def::Settings,
    connector::SinkTask,
    record::{Record, SinkRecord},
};
use schema::data::{Data, Value};
use serde_json::{Value as Json, json};
use std::{
    collections::BTreeMap,
    fs,
    process::Command,
    sync::{Arc, LazyLock, Mutex},
};

pub(super) type Answer = (StatusCode, String);

pub(super) struct Call {
    pub method: Method,
    pub path: String,
    pub query: BTreeMap<String, String>,
    pub headers: HeaderMap,
    pub body: String,
}

impl Call {
    pub(super) fn bearer(&self) -> &str {
        self.headers
            .get("authorization")
            .and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "))
            .unwrap_or("")
    }
}

pub(super) fn form(text: &str) -> BTreeMap<String, String> {
    let pairs = text.split('&').filter_map(|pair| pair.split_once('='));
    pairs
        .map(|(name, value)| (name.to_owned(), web::percent_decode(value)))
        .collect()
}

/// Serves a state machine on loopback, and returns its address.
pub(super) async fn serve<S: Send + 'static>(
    state: &Arc<Mutex<S>>,
    answer: fn(&mut S, &Call) -> Answer,
) -> String {
    let state = state.clone();
    let handler = move |method, uri: Uri, headers, body: Bytes| async move {
        let path = uri.path().to_owned();
        let query = form(uri.query().unwrap_or(""));
        let call = Call {
            method,
            path,
            query,
            headers,
            body: String::from_utf8(body.to_vec()).unwrap(),
        };
        answer(&mut state.lock().unwrap(), &call)
    };

    let router = Router::new()
        .fallback(handler)
        .layer(axum::extract::DefaultBodyLimit::disable());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async { axum::serve(listener, router).await });
    address
}

pub(super) struct Keys {
    pub private: String,
    /// With the passphrase `secret`.
    pub encrypted: String,
    pub foreign: String,
    public: String,
    pub fingerprint: String,
}

pub(super) static KEYS: LazyLock<Keys> = LazyLock::new(|| {
    let folder = tempfile::tempdir().unwrap();
    let run = |line: &str| {
        let output = Command::new("sh")
            .args(["-c", line])
            .current_dir(&folder)
            .output()
            .unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    Keys {
        private: run("openssl genrsa 2048 | tee key"),
        encrypted: run("openssl pkcs8 -topk8 -v2 aes256 -in key -passout pass:secret"),
        foreign: run("openssl genrsa 2048"),
        public: run("openssl rsa -in key -pubout"),
        fingerprint: run(
            "openssl rsa -in key -pubout -outform DER | openssl dgst -sha256 -binary | openssl \
             base64",
        )
        .trim()
        .to_owned(),
    }
});

/// Returns the claims of a token that the tests' key has signed, and that is valid now for at most
/// an hour.
pub(super) fn verified_claims(token: &str) -> Option<Json> {
    let (message, signature) = token.rsplit_once('.')?;
    let folder = tempfile::tempdir().unwrap();
    let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
    for (name, bytes) in [
        ("key", KEYS.public.as_bytes()),
        ("signature", &signature),
        ("message", message.as_bytes()),
    ] {
        fs::write(folder.path().join(name), bytes).unwrap();
    }

    let arguments = [
        "dgst",
        "-sha256",
        "-verify",
        "key",
        "-signature",
        "signature",
        "message",
    ];

    let is_signed = Command::new("openssl")
        .args(arguments)
        .current_dir(&folder)
        .output()
        .unwrap()
        .status
        .success();

    let claims: Json =
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(message.split_once('.')?.1).ok()?).ok()?;
    let issued = claims["iat"].as_i64()?;
    let expires = claims["exp"].as_i64()?;
    (is_signed
        && (issued..expires).contains(&(testkit::now_ms() / 1000))
        && expires - issued <= 3600)
        .then_some(claims)
}

pub(super) fn with(mut settings: Settings, more: &[(&str, &str)]) -> Settings {
    settings.extend(
        more.iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
    );
    settings
}

pub(super) async fn task(plugin: &ConnectorPlugin, settings: &Settings) -> Box<dyn SinkTask> {
    let TaskPlugin::Sink(create) = &plugin.task else {
        panic!("it is a sink")
    };
    let mut task = create(&plugin.connector.definition.parse(settings).unwrap()).unwrap();
    task.start().await.unwrap();
    task.assigned(&[partition()]).await.unwrap();
    task
}

/// Returns what `validate` would say.
pub(super) async fn findings(plugin: &ConnectorPlugin, settings: &Settings) -> String {
    match plugin.connector.create(settings) {
        Ok(mut connector) => connector
            .check()
            .await
            .iter()
            .map(|finding| format!("{} {}", finding.key, finding.message))
            .collect(),
        Err(error) => error.to_string(),
    }
}

pub(super) fn partition() -> TopicPartition {
    TopicPartition::new("orders", 0)
}

/// Returns JSON as a converter without schemas reads it.
pub(super) fn data(json: &Json) -> Data {
    Data::schemaless(match json {
        Json::Null => Value::Null,
        Json::Bool(value) => Value::Boolean(*value),
        Json::Number(number) => number
            .as_i64()
            .map_or_else(|| Value::Float64(number.as_f64().unwrap()), Value::Int64),
        Json::String(text) => Value::string(text.as_str()),
        Json::Array(elements) => Value::array(elements.iter().map(|element| data(element).value)),
        Json::Object(members) => Value::map(
            members
                .iter()
                .map(|(name, value)| (name.as_str(), data(value).value)),
        ),
    })
}

/// Returns records of [`partition`] with these keys and values, from this offset on.
pub(super) fn records(first: i64, pairs: &[(Json, Json)]) -> Vec<SinkRecord> {
    let record = |(offset, (key, value)): (i64, &(Json, Json))| {
        let record = Record {
            key: data(key),
            timestamp: Some(1_700_000_000_000),
            ..Record::new("orders", data(value))
        };
        SinkRecord {
            record,
            at: partition(),
            offset,
        }
    };
    (first..).zip(pairs).map(record).collect()
}

/// Returns records without keys, whose field `n` counts them.
pub(super) fn numbered(count: i64) -> Vec<Record> {
    (0..count)
        .map(|number| Record::new("orders", data(&json!({"n": number}))))
        .collect()
}

/// Checks which records a task has rejected, and a part of each reason.
#[track_caller]
pub(super) fn assert_rejected(rejected: &[(usize, connect::Error)], expected: &[(usize, &str)]) {
    assert_eq!(rejected.len(), expected.len(), "{rejected:?}");
    for ((index, error), (expected, reason)) in rejected.iter().zip(expected) {
        assert!(
            index == expected && error.to_string().contains(reason),
            "{index}: {error}"
        );
    }
}

/// Runs the program that reads a database with Google's library, and returns the JSON that it
/// prints.
pub(super) async fn read_with_google(arguments: &[&str]) -> Json {
    let mut python = Command::new("python3");
    python
        .arg("-B")
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../interop/connect/read_firebase.py"
        ))
        .args(arguments);

    let output = tokio::task::spawn_blocking(move || python.output())
        .await
        .unwrap()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}
