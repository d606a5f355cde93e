//! What queries may take of a server's memory.
use super::*;

async fn server_with_one_order(select_memory: usize) -> Server {
    let settings = [(row_memory::SETTING.to_owned(), select_memory.to_string())].into();
    let server = Server::start(Parts {
        settings,
        ..parts(&MemoryCluster::new(host()))
    })
    .await
    .unwrap();
    server.must(ORDERS).await;
    server
        .must("INSERT INTO orders VALUES (1, LPAD('', 100000, 'a'), 1);")
        .await;
    server
}

/// Returns the error that a query has in place of its first row.
async fn failure(server: &Server, query: &str) -> Option<String> {
    match server.ask(query).await.items.recv().await {
        Some(Item::Failed(reason)) => Some(reason),
        _ => None,
    }
}

fn copies(count: usize) -> String {
    format!("SELECT EXPLODE(GENERATE_SERIES(1, {count})) AS n, city FROM orders;")
}

#[tokio::test]
async fn queries_share_the_memory_for_rows() {
    let server = server_with_one_order(30 << 20).await;
    let mut slow = server.ask(&copies(200)).await;
    assert!(matches!(slow.items.recv().await, Some(Item::Row(_))));
    assert!(
        failure(&server, &copies(200))
            .await
            .unwrap()
            .contains(row_memory::SETTING)
    );
    assert_eq!(server.rows(&copies(2)).await.len(), 2);
    while slow.items.recv().await.is_some() {}
    assert_eq!(server.rows(&copies(200)).await.len(), 200);
}

#[tokio::test]
async fn a_row_counts_once_on_its_way_to_being_sorted() {
    let server = server_with_one_order(30 << 20).await;
    assert_eq!(
        server
            .rows(&copies(200).replace(';', " ORDER BY n;"))
            .await
            .len(),
        200
    );
}

#[tokio::test]
async fn sorting_ends_at_that_memory() {
    let server = server_with_one_order(1 << 20).await;
    server
        .must(&"INSERT INTO orders VALUES (2, LPAD('', 100000, 'a'), 1);".repeat(24))
        .await;
    assert!(
        failure(&server, "SELECT * FROM orders ORDER BY id;")
            .await
            .unwrap()
            .contains(row_memory::SETTING)
    );
    assert_eq!(
        server
            .rows("SELECT * FROM orders ORDER BY id LIMIT 3;")
            .await
            .len(),
        3
    );
    assert_eq!(server.rows("SELECT * FROM orders;").await.len(), 25);
}

#[tokio::test]
async fn a_select_over_the_budget_fails_instead_of_leaving_something_out() {
    let server = server_with_one_order(1 << 20).await;
    server
        .must("INSERT INTO orders VALUES (1, LPAD('', 100000, 'a'), 1);")
        .await;
    for query in [
        "SELECT REPLACE(city, 'a', city) FROM orders;",
        "SELECT id FROM orders WHERE REPLACE(city, 'a', city) <> '';",
        "SELECT id, COLLECT_LIST(REPLACE(LPAD('', 460, 'a'), 'a', city)) FROM orders GROUP BY id;",
        &copies(100_000),
    ] {
        assert!(
            failure(&server, query)
                .await
                .unwrap()
                .contains("mainstem.sql.expression.memory.bytes"),
            "{query}"
        );
    }
}
