//! The keys that `message.key.columns` gives to events.

use super::{Capture, Which, database, lines, on_each_server, settings};
use connect::record::SourceOffsets;

async fn a_key_that_lacks_a_column_stops_the_task(which: Which) {
    let database = database(which).await;
    database
        .run("CREATE TABLE o (shop int, number int, PRIMARY KEY (shop, number)); INSERT INTO o VALUES (1, 1), (1, 2)")
        .await;

    let settings = settings(&database, &[("message.key.columns", "NS.o:shop,numbr")]);
    let mut capture = Capture::start(&settings, &SourceOffsets::new()).await;
    let error = capture.failure().await;
    assert!(error.to_string().contains("`numbr`"), "{error}");
    assert!(capture.ahead.is_empty(), "{:?}", lines(&capture.ahead));
}
on_each_server!(a_key_that_lacks_a_column_stops_the_task);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_swap_of_deferrable_keys_is_a_loss() {
    let database = database(Which::Postgres).await;
    database
        .run(
            "CREATE TABLE t (id int PRIMARY KEY DEFERRABLE, n int);
             ALTER TABLE t REPLICA IDENTITY FULL;
             INSERT INTO t VALUES (1, 10), (2, 20)",
        )
        .await;
    let settings = settings(&database, &[]);
    let mut capture = Capture::new(&settings).await;
    capture.until_line("t r 2,20").await;

    // By way of a free key, no two rows share one.
    database
        .run(
            "BEGIN;
             UPDATE t SET id = 9 WHERE id = 1;
             UPDATE t SET id = 1 WHERE id = 2;
             UPDATE t SET id = 2 WHERE id = 9;
             UPDATE t SET n = 11 WHERE id = 2;
             COMMIT",
        )
        .await;
    capture.until_line("t u 2,11").await;

    database.run("UPDATE t SET id = 3 - id").await;
    let mut capture = capture.accept_loss(&settings, "same deferrable key").await;
    capture.until_line("t r 1,11").await;
}
