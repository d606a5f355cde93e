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
