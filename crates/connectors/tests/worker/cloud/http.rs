//! The HTTP sink against a service that records what it gets, and fails on request.

use super::support::{self, Answer, Call, assert_rejected, records, task, with};
use axum::http::StatusCode;
use connect::config_def::Settings;
use connectors::http;
use schema::data::{Data, Schema, Value};
use serde_json::json;
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
};

#[derive(Default)]
struct Service {
    /// `METHOD PATH OFFSET BODY` of the requests that were taken.
    taken: Vec<String>,
    /// The statuses of the next requests. After them, a body with `bad` gets 422, and every
    /// other 200.
    statuses: VecDeque<u16>,
    tokens: u32,
}

fn answer(service: &mut Service, call: &Call) -> Answer {
    let header = |name| {
        call.headers
            .get(name)
            .map_or("", |value| value.to_str().unwrap())
    };
    if call.path == "/token" {
        assert_eq!(
            (header("authorization"), &*call.body),
            (
                "Basic aWQ6c2VjcmV0",
                "grant_type=client_credentials&scope=any"
            )
        );
        service.tokens += 1;
        return (
            StatusCode::OK,
            json!({"access_token": format!("t{}", service.tokens), "expires_in": 3600}).to_string(),
        );
    }

    if service.tokens > 0 {
        assert_eq!(call.bearer(), format!("t{}", service.tokens));
    }
    assert_eq!(header("x-tenant"), "a:b");

    let status = service
        .statuses
        .pop_front()
        .unwrap_or(if call.body.contains("bad") { 422 } else { 200 });
    if status == 200 {
        service.taken.push(format!(
            "{} {} {} {}",
            call.method,
            call.path,
            header("kafka-offset"),
            call.body
        ));
    }
    (StatusCode::from_u16(status).unwrap(), "why".to_owned())
}

async fn start(
    path: &str,
    statuses: &[u16],
    more: &[(&str, &str)],
) -> (Arc<Mutex<Service>>, Settings) {
    let service = Arc::new(Mutex::new(Service {
        statuses: statuses.iter().copied().collect(),
        ..Service::default()
    }));
    let server = format!("http://{}", support::serve(&service, answer).await);
    let settings = with(
        Settings::new(),
        &[
            ("http.api.url", &format!("{server}{path}")),
            ("headers", "X-Tenant:a:b|Accept: */*"),
        ],
    );

    let more = with(Settings::new(), more)
        .into_iter()
        .map(|(key, value)| (key, value.replace("SERVER", &server)));
    (service, settings.into_iter().chain(more).collect())
}

#[tokio::test]
async fn a_key_stays_one_segment_of_the_path() {
    let more = [
        ("request.method", "put"),
        ("behavior.on.null.values", "delete"),
    ];
    let (service, settings) = start("/${topic}/${key}", &[], &more).await;
    let pairs = [
        (json!("a/b?c"), json!({"n": 9_007_199_254_740_993_i64})),
        (json!(".."), json!(null)),
        (json!(null), json!("text")),
        (json!(7), json!(null)),
    ];
    let reply = task(&http::sink(), &settings)
        .await
        .put(&records(0, &pairs))
        .await
        .unwrap();
    assert_rejected(
        &reply.rejected,
        &[(1, "the key is `..`"), (2, "the key is `null`")],
    );
    assert_eq!(
        service.lock().unwrap().taken,
        [
            r#"PUT /orders/a%2Fb%3Fc 0 {"n":9007199254740993}"#,
            "DELETE /orders/7 3 "
        ]
    );
}

#[tokio::test]
async fn an_outage_repeats_no_request_and_a_bad_record_holds_up_no_other() {
    let more = [("request.body.format", "json"), ("batch.max.size", "2")];
    let (service, settings) = start("/in", &[200, 503, 429], &more).await;
    let records = records(
        10,
        &["a", "{\"b\":1}", "bad", "d", "e"].map(|value| (json!(null), json!(value))),
    );
    let mut task = task(&http::sink(), &settings).await;
    for _ in 0..2 {
        assert!(task.put(&records).await.unwrap_err().is_retriable());
    }

    assert_rejected(
        &task.put(&records).await.unwrap().rejected,
        &[(2, "422 why")],
    );
    assert_eq!(
        service.lock().unwrap().taken,
        [
            r#"POST /in 10-11 ["a",{"b":1}]"#,
            r#"POST /in 13-14 ["d","e"]"#
        ]
    );
}

#[tokio::test]
async fn a_wrong_login_or_url_is_no_bad_record() {
    for status in [401, 403, 404, 415] {
        let (_service, settings) = start("", &[status], &[("behavior.on.error", "ignore")]).await;
        let error = task(&http::sink(), &settings)
            .await
            .put(&records(0, &[(json!(null), json!("a"))]))
            .await
            .unwrap_err();
        assert!(
            !error.is_retriable() && error.to_string().contains(&status.to_string()),
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_refused_token_is_renewed_and_texts_are_shaped() {
    let more = [
        ("auth.type", "oauth2"),
        ("oauth2.token.url", "SERVER/token"),
        ("oauth2.client.id", "id"),
        ("oauth2.client.secret", "secret"),
        ("batch.max.size", "9"),
        ("batch.separator", "\n"),
        ("batch.prefix", "<"),
        ("regex.patterns", "^~$"),
        ("regex.replacements", "${key}=~;"),
    ];

    let (service, settings) = start("/in", &[401], &more).await;
    let pairs = [
        (json!("$1"), json!("a")),
        (json!("k"), json!("b")),
        (json!("k"), json!(null)),
    ];
    assert_rejected(
        &task(&http::sink(), &settings)
            .await
            .put(&records(0, &pairs))
            .await
            .unwrap()
            .rejected,
        &[],
    );

    let service = service.lock().unwrap();
    assert_eq!(
        (service.tokens, &service.taken[..]),
        (2, &["POST /in 0-1 <$1=a;\nk=b;".to_owned()][..])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_reach_the_topics_of_the_reporter() {
    let broker = testkit::TestBroker::start();
    let mut wire = broker.connect();
    let _ = ["s-results", "errors"].map(|topic| wire.create(topic, 1));
    let more = [
        ("name", "s"),
        ("reporter.bootstrap.servers", &broker.address().to_string()),
        ("reporter.result.topic.name", "${connector}-results"),
        ("reporter.error.topic.name", "errors"),
    ];
    let (_service, settings) = start("/in", &[], &more).await;
    let records = records(
        0,
        &["a", "bad", "c"].map(|value| (json!(null), json!(value))),
    );
    task(&http::sink(), &settings)
        .await
        .put(&records)
        .await
        .unwrap();
    assert_eq!(
        ["s-results", "errors"].map(|topic| wire.read(topic, 0, 0).len()),
        [2, 1]
    );
}

#[tokio::test]
async fn the_settings_of_aiven_shape_the_requests() {
    let more = [
        ("http.url", "SERVER/in"),
        ("http.headers.additional", "Accept:*/*,X-Tenant:a:b"),
        ("http.authorization.type", "static"),
        ("http.headers.authorization", "Bearer t1"),
        ("batching.enabled", "true"),
    ];

    let mut records = records(
        0,
        &[json!("a"), json!({"n": 1}), json!(null), json!(0)].map(|value| (json!(null), value)),
    );
    records[3].record.value = Data::new(
        Schema::decimal(2),
        Value::Decimal(Box::new("12.34".parse().unwrap())),
    );

    for (format, decimal) in [("BASE64", "\"BNI=\""), ("NUMERIC", "12.34")] {
        let (service, settings) = start(
            "",
            &[],
            &[&more[..], &[("decimal.format", format)]].concat(),
        )
        .await;
        service.lock().unwrap().tokens = 1;

        let reply = task(&http::aiven_sink(), &settings)
            .await
            .put(&records)
            .await
            .unwrap();
        assert_rejected(&reply.rejected, &[(2, "the value is null")]);
        assert_eq!(
            service.lock().unwrap().taken,
            [
                "POST /in 0-1 a\n{\"n\":1}\n".to_owned(),
                format!("POST /in 3 {decimal}\n")
            ]
        );
    }
}

#[tokio::test]
async fn max_retries_gets_past_a_record_with_500_but_not_past_an_outage() {
    let more = [
        ("status.500.max.retries", "1"),
        ("behavior.on.error", "log"),
    ];
    let (service, settings) = start("/", &[503, 503, 503, 500, 500], &more).await;
    let mut task = task(&http::sink(), &settings).await;
    let batch = records(0, &[(json!(0), json!("a")), (json!(1), json!("b"))]);
    for _ in 0..4 {
        assert!(task.put(&batch).await.unwrap_err().is_retriable());
    }
    task.put(&batch).await.unwrap();
    assert_eq!(task.progress().dropped_records, 1);
    assert_eq!(service.lock().unwrap().taken, ["POST / 1 b"]);
}

#[tokio::test]
async fn a_lasting_500_is_an_outage() {
    let (_service, settings) = start(
        "/",
        &[500; 20],
        &[
            ("status.500.max.retries", "0"),
            ("behavior.on.error", "log"),
        ],
    )
    .await;

    let mut task = task(&http::sink(), &settings).await;
    assert!(
        task.put(&records(0, &vec![(json!(0), json!("a")); 20]))
            .await
            .unwrap_err()
            .is_retriable()
    );
    assert_eq!(task.progress().dropped_records, 10);
}
