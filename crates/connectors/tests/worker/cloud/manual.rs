//! The manual's pipeline from a database table to Snowflake, in a worker of the program in
//! `MAINSTEM_BINARY`.

use super::{crashes::Worker, snowflake_server};
use connect::config_def::Settings;
use serde_json::{Value, json};
use std::process::Command;
use testkit::TestBroker;

const PAGE: &str = include_str!("../../../../../docs/connect/walkthroughs.md");

fn blocks(language: &str) -> impl Iterator<Item = &str> {
    PAGE.split("```")
        .filter_map(move |block| block.strip_prefix(language))
}

#[test]
#[ignore = "needs the program; run by cargo xtask interop cloud"]
fn a_table_reaches_snowflake_as_the_manual_says() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let database = folder.path().join("shop.db");
    let mut python = Command::new("python3");
    python.args([
        "-c",
        "import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])",
    ]);
    assert!(
        python
            .arg(&database)
            .args(blocks("sql"))
            .status()
            .unwrap()
            .success()
    );

    let broker = TestBroker::with(&[
        ("group.min.session.timeout.ms", "1000"),
        ("group.initial.rebalance.delay.ms", "0"),
    ]);
    let worker = Worker::start(&broker, folder.path());
    let (snowflake, stand_in) = runtime.block_on(snowflake_server::start());
    let mut local = Settings::from([(
        "connection.url".to_owned(),
        format!("jdbc:sqlite:{}", database.display()),
    )]);
    local.extend(
        ["snowflake.url.name", "snowflake.private.key"]
            .map(|key| (key.to_owned(), stand_in[key].clone())),
    );
    for connector in blocks("json").skip(2) {
        let connector: Value = serde_json::from_str(connector).unwrap();
        let mut settings: Settings = serde_json::from_value(connector["config"].clone()).unwrap();
        settings
            .iter_mut()
            .for_each(|(key, value)| *value = local.get(key).unwrap_or(value).clone());
        // The default of a worker, which the settings of this one have changed.
        settings.insert(
            "value.converter".to_owned(),
            "org.apache.kafka.connect.json.JsonConverter".to_owned(),
        );
        runtime.block_on(worker.create(connector["name"].as_str().unwrap(), &settings));
    }

    let rows = || {
        snowflake
            .lock()
            .unwrap()
            .tables
            .get("CUSTOMERS")
            .cloned()
            .unwrap_or_default()
    };
    testkit::eventually("both rows are in Snowflake", || {
        (rows().len() >= 2).then_some(())
    });
    let columns = |row: &Value| json!([row["id"], row["name"], row["email"], row["origin"]]);
    assert_eq!(
        rows().iter().map(columns).collect::<Vec<_>>(),
        [
            json!([1, "Ada", "****", "shop"]),
            json!([2, "Alan", "****", "shop"])
        ]
    );
}
