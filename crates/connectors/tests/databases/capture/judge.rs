//! Compares events, and what the transformations make of them, with Debezium's recorded ones.
//!
//! With the class path of Debezium in `MAINSTEM_DEBEZIUM`, it reads the same database at the same
//! time. Positions and times are then compared, too, offsets are handed over in both directions,
//! and its events are recorded again.

use super::{CATALOGUE, Capture, Which, all_tables, database, pairs, parts, settings};
use connect::{
    config_def::{Settings, with_prefix},
    record::{Record, SourceOffsets, SourceRecord},
};
use schema::data::Data;
use serde_json::{Value as Json, json};
use std::{
    collections::HashSet,
    fs,
    io::{BufRead, BufReader, Lines},
    path::PathBuf,
    process::{Child, ChildStdout, Command, Stdio},
    sync::Arc,
};

const UNWRAP: &str = "io.debezium.transforms.ExtractNewRecordState";
const ZONE: &str = "io.debezium.transforms.TimezoneConverter";
const OUTBOX: &str = "io.debezium.transforms.outbox.EventRouter";

/// What differs on purpose: a script, Debezium's text, and ours.
const DIFFERENCES: &[(&str, &str, &str)] = &[
    // Debezium loses the values of the type `name` that are in the log.
    ("postgres-types", r#"0/8","nm":null"#, r#"0/8","nm":"nm""#),
    // It leaves a digit at the beginning of a part of a name, which Avro does not allow.
    (
        "postgres-changes",
        "Other_Schema.1_odd",
        "Other_Schema._1_odd",
    ),
    // It makes the objects in an array required if their fields differ.
    (
        "postgres-outbox",
        r#""payload.lines","optional":false"#,
        r#""payload.lines","optional":true"#,
    ),
    // In its snapshots of MySQL, a fraction has fewer digits than in its changes.
    ("mysql-types", "15.12Z", "15.120Z"),
    ("mysql-types", "15.1234Z", "15.123400Z"),
    // With `isostring`, it writes the dates that its driver has for infinity.
    ("postgres-types", "+292278994-08-16T23:00:00Z", "infinity"),
    ("postgres-types", "-292275055-05-16T23:00:00Z", "-infinity"),
];

macro_rules! cases {
    ($($name:ident: $which:ident, $script:literal, $settings:expr;)+) => {$(
        #[tokio::test(flavor = "multi_thread")]
        #[ignore = "needs a database server; run by cargo xtask interop databases"]
        async fn $name() {
            judge(stringify!($name), Which::$which, $script, &$settings).await;
        }
    )+};
}

cases! {
    postgres_types: Postgres, "postgres-types", [("column.include.list", ".*")];
    postgres_types_as_text: Postgres, "postgres-types", [
        ("decimal.handling.mode", "string"), ("time.precision.mode", "isostring"), ("binary.handling.mode", "hex"),
        ("interval.handling.mode", "string"), ("hstore.handling.mode", "map"), ("include.unknown.datatypes", "true"),
        ("table.include.list", "NS.(a|b|c|z).*"),
    ];
    postgres_types_of_connect: Postgres, "postgres-types", [
        ("decimal.handling.mode", "double"), ("time.precision.mode", "connect"), ("binary.handling.mode", "base64"),
        ("table.include.list", "NS.(a|b|c|z).*"),
    ];
    postgres_changes: Postgres, "postgres-changes", CHANGES;
    postgres_filters: Postgres, "postgres-changes", FILTERS;
    postgres_unwrapped: Postgres, "postgres-changes", UNWRAPPED;
    postgres_reshaped: Postgres, "postgres-times", RESHAPED;
    mariadb_types: Mariadb, "mysql-types", [];
    mariadb_types_as_text: Mariadb, "mysql-types", [
        ("decimal.handling.mode", "string"), ("binary.handling.mode", "base64"), ("bigint.unsigned.handling.mode", "precise"),
        ("table.include.list", "NS.(a|b|z).*"),
    ];
    mariadb_changes: Mariadb, "mysql-changes", CHANGES;
    postgres_outbox: Postgres, "postgres-outbox", [
        ("transforms", "plain,all"), ("transforms.plain.type", OUTBOX), ("transforms.all.type", OUTBOX),
        ("transforms.all.table.expand.json.payload", "true"), ("transforms.all.route.tombstone.on.empty.payload", "true"),
        ("transforms.all.table.fields.additional.placement", "type:header:eventType,at:envelope"),
        ("transforms.all.route.topic.replacement", "${routedByValue}.events"),
    ];
}

const CHANGES: [(&str, &str); 3] = [
    ("provide.transaction.metadata", "true"),
    ("skipped.operations", "none"),
    ("max.batch.size", "1"),
];

const FILTERS: [(&str, &str); 13] = [
    ("skipped.operations", "t"),
    ("table.exclude.list", "NS.documents,NS.later"),
    (
        "column.exclude.list",
        "NS.customers.(notes|joined),NS.full_rows.big",
    ),
    ("column.mask.with.4.chars", "NS.customers.card"),
    (
        "column.mask.hash.SHA-256.with.salt.pepper",
        "NS.customers.email",
    ),
    (
        "column.mask.hash.v2.SHA-256.with.salt.pepper",
        "NS.full_rows.note",
    ),
    ("column.truncate.to.2.chars", "NS.customers.name"),
    ("message.key.columns", "NS.keyless:a"),
    ("skip.messages.without.change", "true"),
    ("tombstones.on.delete", "false"),
    ("extended.headers.enabled", "false"),
    ("schema.name.adjustment.mode", "avro"),
    ("field.name.adjustment.mode", "avro_unicode"),
];

const UNWRAPPED: [(&str, &str); 16] = [
    ("table.include.list", "NS.(customers|keyless|zz)"),
    ("column.exclude.list", "NS.customers.notes"),
    ("skipped.operations", "none"),
    ("extended.headers.enabled", "false"),
    ("transforms", "plain,rewrite,tombstone,route"),
    ("transforms.plain.type", UNWRAP),
    ("transforms.rewrite.type", UNWRAP),
    (
        "transforms.rewrite.delete.tombstone.handling.mode",
        "rewrite-with-tombstone",
    ),
    (
        "transforms.rewrite.add.fields",
        "op,table:from,source.snapshot,total_order",
    ),
    ("transforms.rewrite.add.headers", "op,source.table"),
    ("transforms.tombstone.type", UNWRAP),
    (
        "transforms.tombstone.delete.tombstone.handling.mode",
        "delete-to-tombstone",
    ),
    (
        "transforms.route.type",
        "io.debezium.transforms.ByLogicalTableRouter",
    ),
    ("transforms.route.topic.regex", "(.*)customers"),
    ("transforms.route.topic.replacement", "$1people"),
    ("message.prefix.exclude.list", "audit"),
];

const RESHAPED: [(&str, &str); 16] = [
    ("extended.headers.enabled", "false"),
    ("transforms", "changed,zone,offset,except,route"),
    (
        "transforms.changed.type",
        "io.debezium.transforms.ExtractChangedRecordState",
    ),
    ("transforms.changed.header.changed.name", "new"),
    ("transforms.changed.header.unchanged.name", "old"),
    ("transforms.zone.type", ZONE),
    ("transforms.zone.converted.timezone", "Europe/London"),
    (
        "transforms.zone.include.list",
        "source:visits:ts,visits:ts3,visits:after.tsz",
    ),
    ("transforms.offset.type", ZONE),
    ("transforms.offset.converted.timezone", "+05:30"),
    ("transforms.except.type", ZONE),
    ("transforms.except.converted.timezone", "Asia/Tokyo"),
    (
        "transforms.except.exclude.list",
        "topic:shop.public.visits:kept",
    ),
    (
        "transforms.route.type",
        "io.debezium.transforms.ToLogicalTopicRouter",
    ),
    ("transforms.route.topic.regex", "(.*)visits"),
    ("transforms.route.topic.replacement", "$1all"),
];

fn file(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("tests/databases/capture")
        .join(name)
}

async fn judge(case: &str, which: Which, script: &str, more: &[(&str, &str)]) {
    let database = database(which).await;
    let text = fs::read_to_string(file(&format!("{script}.sql"))).unwrap();
    let mut steps = text.split("-- step\n");
    database
        .run(&format!(
            "{}CREATE TABLE zz (n int PRIMARY KEY); INSERT INTO zz VALUES (0)",
            steps.next().unwrap()
        ))
        .await;

    let as_debezium = [("include.unknown.datatypes", "false")];
    let settings = settings(&database, &[all_tables(which), &as_debezium, more].concat());
    let name = parts(&database).1;
    let mut debezium = Debezium::start(&settings, None);
    let mut capture = Capture::new(&settings).await;
    let mut ours = Vec::new();
    let mut theirs = Vec::new();

    for (number, step) in (0..).zip([""].into_iter().chain(steps)) {
        if number > 0 {
            database.run(step).await;
            database
                .run(&format!("INSERT INTO zz VALUES ({number})"))
                .await;
        }
        ours.extend(
            capture
                .until(|record| record.record.topic.ends_with(".zz"))
                .await,
        );
        theirs.extend(debezium.iter_mut().flat_map(Debezium::until_marker));
    }

    let lines: Vec<Json> = ours
        .iter()
        .map(|record| describe_all(record, &settings))
        .collect();
    let flavor = settings["connector.class"].split('.').nth(3).unwrap();
    let recorded = file(&format!(
        "debezium-3.7/{}.jsonl",
        case.replace("mariadb", flavor)
    ));
    if debezium.take().is_some() {
        fs::write(&recorded, stable(&theirs, name)).unwrap();
    }

    // Debezium's converter writes this default unless it is told to keep nulls, as it was here.
    let mut expected = fs::read_to_string(&recorded)
        .unwrap()
        .replace(r#"snapshot":null"#, r#"snapshot":"false""#);
    for (_, their_text, our_text) in DIFFERENCES.iter().filter(|(of, ..)| *of == script) {
        expected = expected.replace(their_text, our_text);
    }

    let found = stable(&lines, name);
    let parse = |text: &str| {
        text.lines()
            .map(|line| serde_json::from_str::<Json>(line).unwrap())
            .collect::<Json>()
    };
    let mut differences = Vec::new();
    compare("", &parse(&expected), &parse(&found), &mut differences);

    for (index, (theirs, ours)) in theirs.iter().zip(&lines).enumerate() {
        compare(
            &format!("the position of /{index}"),
            &position(theirs),
            &position(ours),
            &mut differences,
        );
    }

    assert!(
        differences.is_empty(),
        "Debezium and we differ:\n{}",
        differences.join("\n")
    );
    if !theirs.is_empty() && case.ends_with("changes") {
        hand_over(&settings, &theirs, &ours).await;
    }
}

/// Each goes on at the other's offset in the middle of a transaction. Debezium's slot has not
/// moved.
async fn hand_over(settings: &Settings, theirs: &[Json], ours: &[SourceRecord]) {
    let at = theirs
        .iter()
        .position(|line| line["value"]["payload"]["after"]["name"] == "Diana")
        .unwrap();
    let short = |line: &Json| format!("{} {}", line["topic"], line["value"]["payload"]["op"]);
    let expected: Vec<_> = theirs[at + 1..].iter().map(short).collect();
    let offset = serde_json::from_value(theirs[at]["offset"].clone()).unwrap();
    let from: SourceOffsets = [(
        Arc::new(serde_json::from_value(theirs[at]["partition"].clone()).unwrap()),
        offset,
    )]
    .into();
    let mut capture = Capture {
        commits: false,
        ..Capture::start(&Debezium::settings(settings), &from).await
    };
    let mut found = Vec::new();

    while found.len() < expected.len() {
        found.extend(
            capture
                .until(|_| true)
                .await
                .iter()
                .map(|record| short(&describe(&record.record))),
        );
    }

    assert_eq!(found, expected, "after Debezium's offset");
    drop(capture);

    // For MySQL, Debezium would need its history of the schemas.
    if settings.contains_key("slot.name") {
        let mut debezium = Debezium::start(settings, Some(&json!(ours[at].offset))).unwrap();
        let rows = |lines: Vec<String>| {
            lines
                .into_iter()
                .filter(|line| !line.contains("transaction"))
                .collect::<Vec<_>>()
        };
        let found = rows(debezium.until_marker().iter().map(short).collect());
        assert_eq!(found, rows(expected)[..found.len()], "after our offset");
    }
}

fn compare(path: &str, theirs: &Json, ours: &Json, differences: &mut Vec<String>) {
    match (theirs, ours) {
        _ if theirs == ours || differences.len() > 30 => {}
        (Json::Array(theirs), Json::Array(ours))
            if path.is_empty() || theirs.len() == ours.len() =>
        {
            for index in 0..theirs.len().max(ours.len()) {
                let [theirs, ours] =
                    [theirs, ours].map(|items| items.get(index).unwrap_or(&Json::Null));
                compare(&format!("{path}/{index}"), theirs, ours, differences);
            }
        }
        (Json::Object(a), Json::Object(b))
            if a.len() == b.len() && a.keys().all(|key| b.contains_key(key)) =>
        {
            a.keys()
                .for_each(|key| compare(&format!("{path}/{key}"), &a[key], &b[key], differences));
        }
        _ => differences.push(format!(
            "{path}: {:.300} is {:.300}",
            theirs.to_string(),
            ours.to_string()
        )),
    }
}

/// Returns what must be equal when both have read the same change.
fn position(line: &Json) -> Json {
    let event = &line["value"]["payload"];
    let source = &event["source"];
    let names = [
        "ts_ms",
        "txId",
        "lsn",
        "gtid",
        "file",
        "pos",
        "thread",
        "server_id",
    ];

    if event["op"] == "r" {
        Json::Null
    } else {
        json!([
            names.map(|name| &source[name]),
            event["transaction"],
            event["id"]
        ])
    }
}

/// Returns lines without what changes from run to run. A named struct schema is written out only
/// once.
fn stable(lines: &[Json], database: &str) -> String {
    fn clean(json: &mut Json, seen: &mut HashSet<String>) {
        const VOLATILE: &str =
            "ts_ms ts_us ts_ns sequence txId lsn gtid file pos thread __debezium.context.runId";
        match json {
            Json::Array(items) => items.iter_mut().for_each(|item| clean(item, seen)),
            Json::Object(entries) => {
                let is_transaction =
                    entries.contains_key("total_order") || entries.contains_key("status");
                let is_source = entries.contains_key("connector");

                // Our snapshots have no transaction id.
                entries
                    .get_mut("txId")
                    .into_iter()
                    .for_each(|id| *id = json!("*"));
                for (key, value) in entries.iter_mut().filter(|(_, value)| !value.is_null()) {
                    let is_id = key == "id"
                        && (is_transaction || value.as_str().is_some_and(|id| id.contains(':')));
                    let is_own = is_source && key == "version"
                        || key == "data_collection" && value.to_string().contains('@');
                    if is_id || is_own || VOLATILE.split(' ').any(|name| name == key) {
                        *value = json!("*");
                    }
                    clean(value, seen);
                }

                if let Some(fields) = entries
                    .get_mut("fields")
                    .filter(|fields| !seen.insert(fields.to_string()))
                {
                    *fields = json!(format!("as before, {} bytes", fields.to_string().len()));
                }
            }
            _ => {}
        }
    }

    let mut seen = HashSet::new();
    let line = |line: &Json| {
        let mut line: Json =
            serde_json::from_str(&line.to_string().replace(database, "db")).unwrap();
        line.as_object_mut()
            .unwrap()
            .retain(|key, _| key != "offset");
        if line["topic"] == "shop.transaction" {
            line["key"]["payload"]["id"] = json!("*");
            // Debezium counts messages as a table, and orders the tables by hashes of names that
            // change.
            if let Some(tables) = line["value"]["payload"]["data_collections"].as_array_mut() {
                tables.retain(|table| !table.to_string().contains('@'));
                tables.sort_by_key(Json::to_string);
            }
        }

        line.sort_all_objects();
        clean(&mut line, &mut seen);
        format!("{line}\n")
    };
    lines.iter().map(line).collect()
}

fn describe(record: &Record) -> Json {
    let settings = pairs(&[
        ("converter.type", "value"),
        ("replace.null.with.default", "false"),
    ]);
    let converter = CATALOGUE
        .converter("JsonConverter")
        .unwrap()
        .create(&settings)
        .unwrap();
    let json = |data: &Data| match converter.encode("topic", data).unwrap() {
        Some(bytes) => serde_json::from_slice(&bytes).unwrap(),
        None => Json::Null,
    };
    let headers: serde_json::Map<_, _> = record
        .headers
        .iter()
        .map(|it| (it.key.to_string(), json(&it.value)))
        .collect();
    json!({"topic": &*record.topic, "key": json(&record.key), "value": json(&record.value), "headers": headers})
}

fn describe_all(record: &SourceRecord, settings: &Settings) -> Json {
    let mut line = describe(&record.record);
    line["partition"] = json!(*record.partition);
    let names = settings
        .get("transforms")
        .filter(|_| !record.record.topic.ends_with(".zz"));
    for name in names.into_iter().flat_map(|names| names.split(',')) {
        let own = with_prefix(settings, &format!("transforms.{name}."));
        let mut transformation = CATALOGUE
            .transformation(&own["type"])
            .unwrap()
            .create(&own)
            .unwrap();
        line[name] = transformation
            .apply(record.record.clone())
            .unwrap()
            .as_ref()
            .map_or(Json::Null, describe);
    }
    line
}

struct Debezium(Child, Lines<BufReader<ChildStdout>>);

impl Debezium {
    fn settings(ours: &Settings) -> Settings {
        let mut settings = ours.clone();
        settings
            .entry("slot.name".to_owned())
            .and_modify(|name| *name += "_java");
        settings
            .entry("database.server.id".to_owned())
            .and_modify(|id| *id += "000");
        settings
    }

    fn start(ours: &Settings, offset: Option<&Json>) -> Option<Self> {
        let classes = std::env::var_os("MAINSTEM_DEBEZIUM")?;
        let mut settings = Self::settings(ours);
        settings.extend(pairs(&[
            (
                "schema.history.internal",
                "io.debezium.relational.history.MemorySchemaHistory",
            ),
            ("database.connectionTimeZone", "UTC"),
            ("database.sessionVariables", "time_zone='+00:00'"),
            ("poll.interval.ms", "20"),
            ("max.batch.size", "2048"),
        ]));

        if ours.contains_key("slot.name") {
            settings.remove("database.connectionTimeZone");
            settings.remove("database.sessionVariables");
        }

        let mut java = Command::new("java");
        java.args([
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-Xmx512m",
            "-Duser.timezone=UTC",
            "-cp",
        ])
        .arg(classes);
        java.arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../interop/connect/DebeziumEvents.java"
        ));
        java.arg(json!(settings).to_string())
            .args(offset.map(Json::to_string));

        let mut child = java.stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Some(Self(child, lines))
    }

    fn until_marker(&mut self) -> Vec<Json> {
        let mut lines: Vec<Json> = Vec::new();
        while !lines
            .last()
            .is_some_and(|line| line["topic"].as_str().unwrap().ends_with(".zz"))
        {
            let line = self.1.next().expect("Debezium runs").unwrap();
            lines.extend(serde_json::from_str(&line).ok());
        }
        lines
    }
}

impl Drop for Debezium {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
