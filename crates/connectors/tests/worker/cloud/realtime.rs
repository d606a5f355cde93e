use super::{
    realtime_server::{self, credentials},
    support::{KEYS, assert_rejected, findings, numbered, read_with_google, records, task, with},
};
use axum::http::StatusCode;
use connect::conformance::{check_sink_exactly_once, check_sink_nulls};
use connectors::firebase::realtime_sink;
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl; run by cargo xtask interop cloud"]
async fn a_record_that_comes_again_is_not_pushed_twice() {
    let (server, settings) = realtime_server::start().await;
    let settings = with(settings, &[("insert.mode", "push")]);
    let stored = async || server.lock().unwrap().numbers();
    check_sink_exactly_once(
        &realtime_sink(),
        &settings,
        numbered(1000),
        stored,
        testkit::seed(),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl; run by cargo xtask interop cloud"]
async fn nulls_stay() {
    let (server, settings) = realtime_server::start().await;
    let settings = with(settings, &[("insert.mode", "push")]);
    let stored = async || server.lock().unwrap().root.to_string();
    check_sink_nulls(&realtime_sink(), &settings, stored).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl; run by cargo xtask interop cloud"]
async fn a_batch_has_the_effect_of_its_records_one_by_one() {
    let changes = [
        ("a.b/c", json!({"x": 1, "y": 1})),
        ("a.b/c", json!({"y": 9_007_199_254_740_993_i64})),
        ("gone", json!({"x": 1})),
        ("again", json!({"x": 1})),
        ("gone", json!(null)),
        ("again", json!(null)),
        ("again", json!({"y": 2})),
    ];

    let batch = records(0, &changes.map(|(key, value)| (json!(key), value)));
    for mode in ["set", "update", "push"] {
        let mut results: Vec<Value> = Vec::new();
        for size in [1, 4, batch.len()] {
            let (server, settings) = realtime_server::start().await;
            let mut task = task(&realtime_sink(), &with(settings, &[("insert.mode", mode)])).await;
            for records in batch.chunks(size) {
                assert_rejected(&task.put(records).await.unwrap().rejected, &[]);
            }
            results.push(server.lock().unwrap().root["shop"]["orders"].clone());
        }

        assert!(
            results.iter().all(|result| *result == results[0]),
            "{mode}: {results:?}"
        );
        match mode {
            "set" => {
                assert_eq!(
                    results[0],
                    json!({"a%2Eb%2Fc": {"y": "9007199254740993"}, "again": {"y": 2}})
                );
            }
            "update" => assert_eq!(
                results[0],
                json!({"a%2Eb%2Fc": {"x": 1, "y": "9007199254740993"}, "again": {"y": 2}})
            ),
            _ => assert_eq!(results[0]["a%2Eb%2Fc"].as_object().unwrap().len(), 2),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl; run by cargo xtask interop cloud"]
async fn only_bad_records_are_rejected() {
    let (server, settings) = realtime_server::start().await;
    let deep = (0..40).fold(json!(1), |inner, _| json!({"a": inner}));
    let batch = [
        (json!("a"), json!({"n": 0})),
        (json!("b"), json!({"unit.price": 1})),
        (json!("k".repeat(769)), json!({"n": 1})),
        (json!("c"), deep),
        (json!("d"), json!("refuse me")),
        (json!("e"), json!({"n": 5})),
    ];

    let batch = records(0, &batch);
    let mut task = task(&realtime_sink(), &settings).await;
    for status in [
        StatusCode::TOO_MANY_REQUESTS,
        StatusCode::SERVICE_UNAVAILABLE,
    ] {
        server.lock().unwrap().outage = Some(status);
        assert!(task.put(&batch).await.unwrap_err().is_retriable());
    }

    server.lock().unwrap().outage = None;
    for logins in [1, 2] {
        let rejected = task.put(&batch).await.unwrap().rejected;
        assert_rejected(
            &rejected,
            &[
                (1, "`unit.price`"),
                (2, "769 bytes"),
                (3, "32 levels"),
                (4, "Invalid data"),
            ],
        );
        let mut server = server.lock().unwrap();
        assert_eq!((server.numbers(), server.logins), (vec![0, 5], logins));
        server.token_generation += 1;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl; run by cargo xtask interop cloud"]
async fn mistakes_name_their_setting() {
    const JSON: &str = "gcp.firebase.credentials.json";
    let (server, settings) = realtime_server::start().await;
    let address = server.lock().unwrap().address.clone();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &file,
        format!("\u{feff}{}\r\n", credentials(&address, &KEYS.private)),
    )
    .unwrap();
    let check = async |more: &[(&str, &str)]| {
        findings(&realtime_sink(), &with(settings.clone(), more)).await
    };
    assert_eq!(
        check(&[
            (JSON, ""),
            (
                "gcp.firebase.credentials.path",
                file.path().to_str().unwrap()
            )
        ])
        .await,
        ""
    );
    assert!(
        check(&[(JSON, &credentials(&address, &KEYS.foreign))])
            .await
            .contains("that Google refuses: 400 invalid_grant")
    );
    assert!(
        check(&[(JSON, "{}")])
            .await
            .contains("has no `private_key`")
    );

    let wrong = [(
        "gcp.firebase.database.reference",
        &*format!("http://{address}/shop?ns=other"),
    )];
    assert!(
        check(&wrong)
            .await
            .starts_with("gcp.firebase.database.reference")
    );
    let mut task = task(&realtime_sink(), &with(settings, &wrong)).await;
    assert!(
        task.put(&records(0, &[(json!("a"), json!(1))]))
            .await
            .is_err()
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Google's libraries; run by cargo xtask interop cloud-crashes"]
async fn googles_library_sends_and_reads_the_same() {
    let (server, settings) = realtime_server::start().await;
    task(&realtime_sink(), &settings)
        .await
        .put(&records(0, &[(json!("ours"), json!({"n": 1}))]))
        .await
        .unwrap();
    let address = server.lock().unwrap().address.clone();
    let read =
        read_with_google(&["realtime", &address, &credentials(&address, &KEYS.private)]).await;
    assert_eq!(
        read,
        json!({"orders": {"ours": {"n": 1}, "theirs": {"n": 2}}})
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl; run by cargo xtask interop cloud"]
async fn no_placeholder_replaces_a_text() {
    let batch = [
        (json!("a"), json!({"n": 0, "body": "long"})),
        (
            json!("a"),
            json!({"n": 1, "body": "__debezium_unavailable_value"}),
        ),
    ];
    let batch = records(0, &batch);

    for (mode, n, rejections) in [("update", 1, 0), ("set", 0, 1)] {
        let (server, settings) = realtime_server::start().await;
        let mut task = task(&realtime_sink(), &with(settings, &[("insert.mode", mode)])).await;
        assert_eq!(task.put(&batch).await.unwrap().rejected.len(), rejections);

        let stored = server.lock().unwrap().root["shop"]["orders"]["a"].clone();
        assert_eq!(stored, json!({"n": n, "body": "long"}));
    }
}
