//! What the sink for Elasticsearch asks of an index. `cargo xtask interop search` runs it against
//! OpenSearch.

use super::disruptions::Index;
use super::support::{self, Answer, Call, assert_rejected, partition, records, task, with};
use axum::http::StatusCode;
use connect::{
    catalogue::ConnectorPlugin,
    config_def::Settings,
    loss::{AcceptedLosses, CommittedPosition, TopicIdentity},
    record::SinkRecord,
};
use connectors::elasticsearch::{opensearch_sink, sink};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

/// Keeps `OPERATION INDEX ID` of each action.
fn answer(actions: &mut Vec<String>, call: &Call) -> Answer {
    let lines = call
        .body
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let mut items = Vec::new();
    for (operation, target) in lines.filter_map(|line| line.as_object()?.clone().into_iter().next())
    {
        if let Some(index) = target["_index"].as_str() {
            actions.push(format!(
                "{operation} {index} {}",
                target["_id"].as_str().unwrap_or("-")
            ));
            items.push(json!({operation: {"status": 200}}));
        }
    }
    (StatusCode::OK, json!({"items": items}).to_string())
}

async fn actions(
    plugin: &ConnectorPlugin,
    more: &[(&str, &str)],
    records: &[SinkRecord],
) -> Vec<String> {
    let actions = Arc::new(Mutex::new(Vec::new()));
    let url = format!("http://{}", support::serve(&actions, answer).await);
    let settings = with(with(Settings::new(), more), &[("connection.url", &url)]);
    assert_rejected(
        &task(plugin, &settings)
            .await
            .put(records)
            .await
            .unwrap()
            .rejected,
        &[],
    );
    actions.lock().unwrap().clone()
}

#[tokio::test]
async fn topics_that_are_routed_to_one_index_share_no_ids() {
    let mut records = records(5, &[(json!(null), json!({"n": 1}))]);
    records[0].record.topic = "all".into();
    for (topics, expected) in [
        ("orders", "index all all+0+5"),
        ("orders,returns", "index all orders+0+5"),
    ] {
        assert_eq!(
            actions(
                &sink(),
                &[("key.ignore", "true"), ("topics", topics)],
                &records
            )
            .await,
            [expected]
        );
    }
}

#[tokio::test]
async fn a_tombstone_without_a_key_deletes_nothing() {
    let records = records(0, &[(json!(null), json!(null)), (json!("a"), json!(null))]);
    assert_eq!(
        actions(&sink(), &[("behavior.on.null.values", "delete")], &records).await,
        ["delete orders a"]
    );
}

#[tokio::test]
async fn the_settings_of_aiven_choose_ids_and_indexes() {
    let records = records(
        0,
        &[(json!("a"), json!({"n": 1})), (json!("a"), json!(null))],
    );
    for (more, expected) in [
        (
            [
                ("key.ignore", "true"),
                ("key.ignore.id.strategy", "record.key"),
            ],
            "index orders a",
        ),
        (
            [("key.ignore", "true"), ("key.ignore.id.strategy", "none")],
            "index orders -",
        ),
        (
            [
                ("existing.resource.type", "index_alias"),
                ("topic.to.existing.resource.mapping", "orders:live"),
            ],
            "index live a",
        ),
    ] {
        assert_eq!(
            actions(&opensearch_sink(), &more, &records).await,
            [expected]
        );
    }

    assert!(
        opensearch_sink()
            .connector
            .definition
            .review(&with(Settings::new(), &[("routing.type", "key")]))
            .is_err()
    );
}

#[tokio::test]
async fn versions_of_an_earlier_topic_are_a_loss_and_then_give_way() {
    let (index, settings) = Index::start(&[]).await;
    let write = async |topic_id: &str, offset, accepted: &AcceptedLosses| {
        let mut task = task(&sink(), &settings).await;
        task.accept_losses(accepted);
        task.identify_topic(
            "orders",
            &TopicIdentity {
                cluster_id: None,
                topic_id: Some(topic_id.to_owned()),
            },
        );
        task.put(&records(offset, &[(json!("a"), json!({"n": offset}))]))
            .await
    };

    let mut accepted = AcceptedLosses::default();
    write("old", 9, &accepted).await.unwrap();
    write("old", 8, &accepted).await.unwrap();
    let error = write("new", 0, &accepted).await.unwrap_err();
    accepted.insert(error.loss_id().unwrap());
    write("new", 0, &accepted).await.unwrap();
    assert_eq!(index.lock().unwrap().documents["a"].1, json!({"n": 0}));
}

#[tokio::test]
async fn skipped_documents_and_placeholders_leave_a_trace() {
    let batch = records(
        0,
        &[
            (
                json!("a"),
                json!({"n": 1, "text": "__debezium_unavailable_value"}),
            ),
            (json!("b"), json!({"n": "two"})),
        ],
    );

    let mut inserts = task(
        &sink(),
        &Index::start(&[("behavior.on.malformed.documents", "warn")])
            .await
            .1,
    )
    .await;
    let rejected = inserts.put(&batch).await.unwrap().rejected;
    assert_rejected(&rejected, &[(0, "write.method=upsert")]);
    assert_eq!(inserts.progress().dropped_records, 1);

    let (index, settings) = Index::start(&[("write.method", "upsert")]).await;
    task(&sink(), &settings).await.put(&batch).await.unwrap();
    assert_eq!(
        index.lock().unwrap().documents["a"].1["doc"],
        json!({"n": 1})
    );
}

#[tokio::test]
async fn versions_of_a_lost_log_end_are_a_loss_and_then_give_way() {
    let (index, settings) = Index::start(&[]).await;
    let write = async |offset, is_truncated, accepted: &AcceptedLosses| {
        let mut task = task(&sink(), &settings).await;
        let mut committed = CommittedPosition::default();
        committed.is_truncated = is_truncated;
        task.accept_losses(accepted);
        task.identify_topic(
            "orders",
            &TopicIdentity {
                cluster_id: None,
                topic_id: Some("id".to_owned()),
            },
        );
        task.restore(&partition(), &committed);
        task.put(&records(offset, &[(json!("a"), json!({"n": offset}))]))
            .await
            .map(|_| task.progress().warnings)
    };

    let mut accepted = AcceptedLosses::default();
    assert!(write(9, false, &accepted).await.unwrap().is_empty());
    assert!(write(3, false, &accepted).await.unwrap()[0].contains("restored from a backup"));
    let error = write(3, true, &accepted).await.unwrap_err();
    accepted.insert(error.loss_id().unwrap());
    write(3, false, &accepted).await.unwrap();
    assert_eq!(index.lock().unwrap().documents["a"].1, json!({"n": 3}));
}

#[tokio::test]
async fn versions_from_before_a_restore_of_kafka_are_a_loss() {
    let (index, settings) = Index::start(&[]).await;
    let identity = TopicIdentity {
        cluster_id: None,
        topic_id: Some("id".to_owned()),
    };
    let write = async |offset, restores, accepted: &AcceptedLosses| {
        let mut task = task(&sink(), &settings).await;
        task.accept_losses(accepted);
        task.identify_topic("orders", &identity);
        task.count_restores("orders", restores);
        let batch = records(offset, &[(json!("a"), json!({"n": offset}))]);
        task.put(&batch).await.map(drop)
    };

    let mut accepted = AcceptedLosses::default();
    write(9, 0, &accepted).await.unwrap();
    let error = write(3, 1, &accepted).await.unwrap_err();
    accepted.insert(error.loss_id().unwrap());
    write(3, 1, &accepted).await.unwrap();
    assert_eq!(index.lock().unwrap().documents["a"].1, json!({"n": 3}));
}

#[tokio::test]
async fn an_index_that_was_created_again_or_restored_is_a_warning() {
    let (index, settings) = Index::start(&[]).await;
    let mut committed = CommittedPosition::default();
    for (uuids, warnings) in [
        (json!({"uuid": "a"}), 0),
        (json!({"uuid": "a"}), 0),
        (json!({"uuid": "b"}), 1),
        (json!({"uuid": "b", "history": {"uuid": "c"}}), 1),
        (json!(null), 0),
    ] {
        index.lock().unwrap().settings = uuids.clone();
        let mut task = task(&sink(), &settings).await;
        task.restore(&partition(), &committed);
        task.put(&records(committed.offset, &[(json!("a"), json!({"n": 1}))]))
            .await
            .unwrap();
        assert_eq!(task.progress().warnings.len(), warnings, "{uuids}");
        assert_eq!(task.call_again_at().is_none(), uuids.is_null());
        (committed.offset, committed.bookmark) =
            (committed.offset + 1, task.bookmark(&partition()));
    }
}

#[tokio::test]
async fn a_passing_failure_leaves_no_warning_and_hides_no_restore() {
    let answer: fn(&mut StatusCode, &Call) -> Answer = |status, _| {
        let settings = json!({"orders": {"settings": {"index": {"uuid": "new"}}}});
        (
            *status,
            if status.is_success() {
                settings.to_string()
            } else {
                String::new()
            },
        )
    };

    for failure in [
        StatusCode::TOO_MANY_REQUESTS,
        StatusCode::BAD_GATEWAY,
        StatusCode::FORBIDDEN,
    ] {
        let status = Arc::new(Mutex::new(failure));
        let url = format!("http://{}", support::serve(&status, answer).await);
        let mut task = task(&sink(), &with(Settings::new(), &[("connection.url", &url)])).await;
        let mut committed = CommittedPosition::default();
        committed.bookmark = Some("old: orders".to_owned());
        task.restore(&partition(), &committed);
        assert_eq!(
            task.put(&[]).await.is_ok(),
            failure == StatusCode::FORBIDDEN
        );
        *status.lock().unwrap() = StatusCode::OK;

        // Another topic of the index makes its check due.
        committed.bookmark = Some("new: orders".to_owned());
        task.restore(&client::TopicPartition::new("returns", 0), &committed);
        task.put(&[]).await.unwrap();

        let warnings = task.progress().warnings;
        assert!(
            matches!(&warnings[..], [only] if only.contains("deleted or restored")),
            "{warnings:?}"
        );
    }
}

#[tokio::test]
async fn an_api_key_is_in_each_request() {
    fn note_login(logins: &mut Vec<String>, call: &Call) -> Answer {
        logins.push(call.headers["authorization"].to_str().unwrap().to_owned());
        answer(&mut Vec::new(), call)
    }

    let logins = Arc::new(Mutex::new(Vec::new()));
    let url = format!("http://{}", support::serve(&logins, note_login).await);
    let settings = with(
        Settings::new(),
        &[("connection.url", &url), ("connection.api.key", "aWQ6a2V5")],
    );
    let batch = records(0, &[(json!("a"), json!({"n": 1}))]);
    task(&sink(), &settings).await.put(&batch).await.unwrap();

    let mut logins = logins.lock().unwrap().clone();
    logins.dedup();
    assert_eq!(logins, ["ApiKey aWQ6a2V5"]);
}
