//! The sinks for services, when their topic or their service changes.

use super::{
    realtime_server, snowflake_server,
    support::{self, Answer, Call, data, with},
};
use axum::http::StatusCode;
use connect::{
    catalogue::ConnectorPlugin,
    config_def::Settings,
    conformance::{
        Disruption::{self, OtherCluster, Recreate, RecreateTopic, Restore, Silence},
        Moment, Outcome, Relay, SinkSystem, System, check_sink_as_guest, check_sink_disruption,
        check_sink_nulls,
    },
    loss::CommittedPosition,
    record::Record,
};
use connectors::{elasticsearch, firebase, http, snowflake};
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

/// A stand-in behind a relay.
struct Service<S> {
    state: Arc<Mutex<S>>,
    backup: S,
    settings: Settings,
    relay: Relay,
    numbers: fn(&S) -> Vec<i64>,
}

impl<S: Clone> Service<S> {
    /// The settings get the address of the relay as a proxy, in the setting `proxy`.
    async fn new(
        (state, settings): (Arc<Mutex<S>>, Settings),
        proxy: &str,
        numbers: fn(&S) -> Vec<i64>,
    ) -> Self {
        let server = settings
            .values()
            .find_map(|url| url.strip_prefix("http://")?.split('/').next()?.parse().ok());
        let relay = Relay::start(server.unwrap()).await;
        let (backup, settings) = (
            state.lock().unwrap().clone(),
            with(settings, &[(proxy, &relay.address().to_string())]),
        );
        Self {
            state,
            backup,
            settings,
            relay,
            numbers,
        }
    }
}

impl<S: Clone> System for Service<S> {
    fn settings(&self) -> Settings {
        self.settings.clone()
    }

    async fn back_up(&mut self) {
        self.backup = self.state.lock().unwrap().clone();
    }

    async fn disrupt(&mut self, disruption: Disruption) {
        match disruption {
            Restore | Recreate => *self.state.lock().unwrap() = self.backup.clone(),
            Silence => self.relay.silence_all_connections(),
            OtherCluster | RecreateTopic => {}
        }
    }
}

impl<S: Clone> SinkSystem for Service<S> {
    fn record(&self, number: u64) -> Record {
        record(number)
    }

    async fn stored(&mut self) -> Vec<u64> {
        (self.numbers)(&self.state.lock().unwrap())
            .into_iter()
            .map(i64::unsigned_abs)
            .collect()
    }
}

pub(super) fn record(number: u64) -> Record {
    Record {
        timestamp: Some(number.cast_signed()),
        ..Record::new("orders", data(&json!({"n": number})))
    }
}

/// Runs all cases at once. `stops` has the disruptions that stop the sink; after the others, all
/// new records must be there.
pub(super) async fn check<S: SinkSystem>(
    plugin: ConnectorPlugin,
    start: impl AsyncFn() -> S,
    stops: &[Disruption],
) {
    let case = async |(disruption, moment)| {
        let outcome = check_sink_disruption(&plugin, &mut start().await, disruption, moment).await;
        assert_eq!(
            outcome != Outcome::Complete,
            stops.contains(&disruption),
            "{} {disruption:?} {moment:?} {outcome:?}",
            plugin.connector.class
        );
    };
    let cases = [Restore, Recreate, Silence, OtherCluster, RecreateTopic]
        .into_iter()
        .flat_map(|it| [(it, Moment::Running), (it, Moment::Stopped)]);
    join_all(cases.map(&case)).await;

    let empty = async |system: &mut S| system.disrupt(Recreate).await;
    Box::pin(check_sink_as_guest(&plugin, &mut start().await, empty)).await;
}

/// An index with external versions.
#[derive(Clone, Default)]
pub(super) struct Index {
    meta: Value,
    pub settings: Value,
    pub documents: BTreeMap<String, (i64, Value)>,
}

impl Index {
    pub(super) async fn start(more: &[(&str, &str)]) -> (Arc<Mutex<Self>>, Settings) {
        let (state, settings) = serve("connection.url", Self::answer).await;
        (state, with(settings, more))
    }

    fn answer(&mut self, call: &Call) -> Answer {
        let lines: Vec<Value> = call
            .body
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        if call.method == "PUT" {
            self.meta = lines[0]["_meta"].clone();
        }

        let items: Vec<_> = lines
            .as_chunks()
            .0
            .iter()
            .map(|[action, document]| self.write(action, document))
            .collect();
        let body = if items.is_empty() {
            json!({"orders": {"mappings": {"_meta": self.meta}, "settings": {"index": self.settings}}})
        } else {
            json!({"items": items})
        };
        (StatusCode::OK, body.to_string())
    }

    fn write(&mut self, action: &Value, document: &Value) -> Value {
        let target = action.get("index").unwrap_or(&action["update"]);
        if document["n"].is_string() {
            return json!({"index": {"status": 400}});
        }
        let known = self
            .documents
            .entry(target["_id"].as_str().unwrap().to_owned())
            .or_insert((-1, Value::Null));
        let version = target["version"].as_i64().unwrap_or(known.0 + 1);
        if version <= known.0 {
            return json!({"index": {"status": 409}});
        }
        *known = (version, document.clone());
        json!({"index": {"status": 200}})
    }

    fn numbers(&self) -> Vec<i64> {
        self.documents
            .values()
            .map(|(_, document)| document["n"].as_i64().unwrap())
            .collect()
    }
}

async fn serve<S: Default + Send + 'static>(
    key: &str,
    answer: fn(&mut S, &Call) -> Answer,
) -> (Arc<Mutex<S>>, Settings) {
    let state = Arc::default();
    let url = format!("http://{}", support::serve(&state, answer).await);
    (state, with(Settings::new(), &[(key, &url)]))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl; run by cargo xtask interop cloud"]
async fn each_sink_writes_all_new_records_or_stops() {
    let collect = |numbers: &mut Vec<i64>, call: &Call| {
        numbers.extend(serde_json::from_str::<Value>(&call.body).unwrap()["n"].as_i64());
        (StatusCode::OK, String::new())
    };
    let service = async || {
        Service::new(
            serve("http.api.url", collect).await,
            "http.proxy.host",
            Vec::clone,
        )
        .await
    };

    let index = async || {
        Service::new(
            Index::start(&[("key.ignore", "true")]).await,
            "proxy.host",
            Index::numbers,
        )
        .await
    };

    let tree = async || {
        Service::new(
            realtime_server::start().await,
            "proxy.url",
            realtime_server::Database::numbers,
        )
        .await
    };

    let table = async || {
        Service::new(
            snowflake_server::start().await,
            "jvm.proxy.host",
            snowflake_server::Snowflake::numbers,
        )
        .await
    };
    tokio::join!(
        check(http::sink(), service, &[Silence]),
        check(elasticsearch::sink(), index, &[Silence]),
        check(firebase::realtime_sink(), tree, &[Silence]),
        check(snowflake::sink(), table, &[Restore, Silence, OtherCluster]),
    );

    // `TRUNCATE` leaves the channels with their offsets.
    let truncate = async |service: &mut Service<snowflake_server::Snowflake>| {
        service
            .state
            .lock()
            .unwrap()
            .tables
            .values_mut()
            .for_each(Vec::clear);
    };
    check_sink_as_guest(&snowflake::sink(), &mut table().await, truncate).await;
}

#[tokio::test]
async fn a_sink_that_cannot_check_for_a_restore_says_so() {
    let answer: fn(&mut Index, &Call) -> Answer = |index, call| {
        if call.path.contains("/_settings") || call.path.contains("/documents/") {
            (StatusCode::BAD_REQUEST, String::new())
        } else if call.path.ends_with(":commit") {
            (
                StatusCode::OK,
                json!({"writeResults": [{"updateTime": "1"}]}).to_string(),
            )
        } else {
            index.answer(call)
        }
    };

    let mut committed = CommittedPosition::default();
    committed.bookmark = Some("1".to_owned());
    for (plugin, key, more) in [
        (
            elasticsearch::sink(),
            "connection.url",
            ("key.ignore", "true"),
        ),
        (
            firebase::firestore_sink(),
            "firestore.url",
            ("gcp.firebase.project.id", "shop"),
        ),
    ] {
        let mut task = support::task(&plugin, &with(serve(key, answer).await.1, &[more])).await;
        task.restore(&support::partition(), &committed);
        task.assigned(&[support::partition()]).await.unwrap();
        task.put(&support::records(0, &[(json!("a"), json!({"n": 1}))]))
            .await
            .unwrap();
        assert!(
            task.progress()
                .warnings
                .concat()
                .contains("may go unnoticed"),
            "{key}"
        );
    }
}

#[tokio::test]
async fn nulls_stay_in_an_index_and_in_a_request() {
    let (index, settings) = Index::start(&[("key.ignore", "true")]).await;
    let stored = async || format!("{:?}", index.lock().unwrap().documents);
    check_sink_nulls(&elasticsearch::sink(), &settings, stored).await;

    let collect = |bodies: &mut String, call: &Call| {
        bodies.push_str(&call.body);
        (StatusCode::OK, String::new())
    };
    let (bodies, settings) = serve("http.api.url", collect).await;
    let settings = with(settings, &[("request.body.format", "json")]);
    let stored = async || bodies.lock().unwrap().clone();
    check_sink_nulls(&http::sink(), &settings, stored).await;
}
