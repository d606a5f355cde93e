use super::*;
use crate::server::Parts;
use axum::http::{HeaderName, StatusCode, header};
use ksql::persistent::memory::MemoryCluster;
use ksql_topology::topology::Host;
use sql_catalog::engine::Session;
use std::{collections::BTreeMap, sync::Arc};

/// A server that has a stream `ORDERS`.
async fn server() -> Server {
    let host = Arc::new(Host {
        now: Box::new(|| 1_700_000_000_000),
        log: Box::new(|_| {}),
        registry: None,
    });
    let cluster = Arc::new(MemoryCluster::new(Arc::clone(&host)));
    let parts = Parts {
        cluster: cluster.clone(),
        queries: cluster,
        host,
        settings: BTreeMap::new(),
    };
    let server = Server::start(parts).await.unwrap();
    let orders = "CREATE STREAM orders (id INT KEY, item STRING)
        WITH (kafka_topic='o', partitions=1, value_format='JSON');";
    server
        .execute(orders, &mut Session::default())
        .await
        .unwrap();
    server
}

async fn checked(text: &str) -> Vec<check::CheckResult> {
    let server = server().await;
    super::check_adhoc_queries(
        &server,
        check::check(
            text,
            &mut server
                .components
                .validator
                .dry_run(&server.access, Session::default())
                .await
                .unwrap(),
        ),
    )
    .await
}

#[tokio::test]
async fn a_mistake_has_its_place() {
    for (text, word) in [
        ("SELECT * FORM orders;", "FORM"),
        (
            "SHOW STREAMS;\n\nSELECT *\n  FROM ordesr EMIT CHANGES;",
            "ordesr",
        ),
        ("SELECT '😀', idd FROM orders EMIT CHANGES;", "idd"),
        ("-- nothing is wrong; here\nDROP STREAM other;", "DROP"),
    ] {
        let checked = checked(text).await;
        let problem = checked.last().unwrap().problem.as_ref().unwrap();
        let found: Vec<u16> = text.encode_utf16().skip(problem.at).collect();
        assert!(
            String::from_utf16(&found).unwrap().starts_with(word),
            "{text}: {problem:?}"
        );
    }

    let checked = checked("SELECT * FROM ordesr EMIT CHANGES;").await;
    let advice = checked[0].problem.as_ref().unwrap().advice.as_deref();
    assert_eq!(advice, Some("Did you mean ORDERS?"));
}

#[tokio::test]
async fn statements_are_judged_with_those_before_them() {
    let text = "CREATE STREAM b AS SELECT * FROM orders;\nSELECT * FROM b EMIT CHANGES -- and no semicolon";
    let checked = checked(text).await;
    assert!(
        checked.iter().all(|checked| checked.problem.is_none()),
        "{checked:?}"
    );
    assert_eq!(
        checked
            .iter()
            .map(|checked| checked.is_endless)
            .collect::<Vec<_>>(),
        [false, true]
    );
    assert!(checked[1].text.ends_with("\n;"));
}

#[tokio::test]
async fn the_page_learns_what_it_must_remember() {
    let json = json!(checked("SET 'auto.offset.reset'='earliest'; UNDEFINE x;").await);
    assert_eq!(
        json[0]["sets"]["properties"],
        json!({ "auto.offset.reset": "earliest" })
    );
    assert_eq!(json[1]["sets"]["variables"], json!({ "x": null }));
}

async fn home_for(headers: &[(HeaderName, &str)]) -> axum::response::Response {
    home(
        headers
            .iter()
            .map(|(name, value)| (name.clone(), value.parse().unwrap()))
            .collect(),
    )
    .await
}

#[tokio::test]
async fn browsers_get_the_page_and_programs_what_ksqldb_gives_them() {
    let page = home_for(&[
        (header::ACCEPT, "text/html,*/*"),
        (header::ACCEPT_ENCODING, "gzip, br"),
    ])
    .await;
    assert_eq!(
        (page.status(), &page.headers()[header::CONTENT_ENCODING]),
        (StatusCode::OK, &"gzip".parse().unwrap())
    );
    let tag = page.headers()[header::ETAG].to_str().unwrap();
    let again = home_for(&[(header::ACCEPT, "text/html"), (header::IF_NONE_MATCH, tag)]).await;
    assert_eq!(again.status(), StatusCode::NOT_MODIFIED);
    let program = home_for(&[(header::ACCEPT, "*/*")]).await;
    assert_eq!(program.headers()[header::LOCATION], "/info");
}
