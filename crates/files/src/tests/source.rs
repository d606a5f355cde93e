use super::{Pairs, Source, plugin, settings};
use connect_api::{
    conformance::check_source,
    plugin::Task,
    record::SourceOffsets,
    resources::{Resource, with_check},
};
use serde_json::json;
use std::{fs, io::Write, path::Path, sync::Arc};
use tempfile::{TempDir, tempdir};

pub(super) const FS: Pairs<'_> = &[
    ("fs.uris", "file://DIR/in"),
    ("topic", "t"),
    ("file_reader.class", "AgnosticFileReader"),
    ("file_reader.delimited.settings.header", "true"),
    ("policy.sleepy.sleep", "5"),
    ("file.settle.ms", "0"),
];
const SPOOL: Pairs<'_> = &[
    ("input.path", "DIR/in"),
    ("finished.path", "DIR/done"),
    ("error.path", "DIR/bad"),
    ("input.file.pattern", r".*\.csv"),
    ("topic", "t"),
    ("csv.first.row.as.header", "true"),
    ("schema.generation.enabled", "true"),
    ("empty.poll.wait.ms", "5"),
    ("file.settle.ms", "0"),
];

fn folder(files: Pairs<'_>) -> TempDir {
    let folder = tempdir().unwrap();
    fs::create_dir(folder.path().join("in")).unwrap();
    files
        .iter()
        .for_each(|(name, text)| put(folder.path(), name, text));
    folder
}

fn put(folder: &Path, name: &str, text: &str) {
    fs::write(folder.join("draft"), text).unwrap();
    fs::create_dir_all(folder.join("in").join(name).parent().unwrap()).unwrap();
    fs::rename(folder.join("draft"), folder.join("in").join(name)).unwrap();
}

fn append(folder: &Path, name: &str, text: &str) {
    fs::File::options()
        .append(true)
        .open(folder.join("in").join(name))
        .unwrap()
        .write_all(text.as_bytes())
        .unwrap();
}

fn numbers(seen: &[String]) -> String {
    seen.concat().replace(r#"{"n":""#, "").replace(r#""}"#, " ")
}

#[tokio::test]
async fn dropped_tasks_lose_nothing() {
    let lines = |line: fn(usize) -> String| (0..300).map(line).collect::<String>();
    let csv = lines(|n| format!("{n},\"x\ny\"\n"));
    let json = lines(|n| format!("{{\"f{}\":{n}}}\n", n % 3));
    let array = format!("[{}0]", lines(|n| format!("{n},")));
    let folder = folder(&[
        ("a.csv", &format!("Title\na,b\n{csv}")),
        ("b.json", &json),
        ("c.json", &array),
        ("d.log", &json),
        ("_SUCCESS", "x"),
    ]);
    let settings = settings(folder.path(), &[FS, &[("file_reader.batch_size", "37")]]);
    check_source(&plugin("FsSource"), &settings, 1201, 1).await;
}

#[tokio::test]
async fn a_file_that_the_worker_refuses_is_named_and_not_read() {
    let folder = folder(&[("a.csv", "n\n1\n"), ("private.csv", "n\n2\n")]);
    let check = Arc::new(|resource: Resource| match resource {
        Resource::FoundFile(path) if path.ends_with("private.csv") => {
            Err(connect_api::Error::new("not allowed"))
        }
        _ => Ok(()),
    });
    let settings = settings(folder.path(), &[FS]);
    let Task::Source(task) = with_check(check, || super::task("FsSource", &settings)) else {
        panic!("FsSource is a source")
    };
    let mut source = Source {
        task,
        offsets: SourceOffsets::new(),
        seen: Vec::new(),
    };
    source.task.start(&SourceOffsets::new()).await.unwrap();

    source
        .until(|it| !it.seen.is_empty() && it.status().contains("not allowed"))
        .await;
    assert_eq!(numbers(&source.seen), "1 ");
}

#[tokio::test]
async fn a_line_that_is_being_written_waits() {
    let folder = folder(&[("a.csv", "n\n1\n2")]);
    let settings = settings(folder.path(), &[FS, &[("file.settle.ms", "3600000")]]);
    let mut source = Source::start("FsSource", &settings, SourceOffsets::new()).await;
    source
        .until(|it| {
            it.status()
                .contains("a.csv: the file ends within the record at line 3")
        })
        .await;
    append(folder.path(), "a.csv", "2\n3\n");
    source
        .until(|it| it.seen.len() == 3 && it.status().is_empty())
        .await;
    assert_eq!(numbers(&source.seen), "1 22 3 ");
}

#[tokio::test]
async fn a_grown_file_goes_on_and_a_replaced_one_begins_anew() {
    let folder = folder(&[("a.csv", "n\n1\n2")]);
    let settings = settings(folder.path(), &[FS]);
    let mut offsets = SourceOffsets::new();
    let mut seen = Vec::new();
    let append: fn(&Path, &str, &str) = append;
    let steps = [
        (append, "", 2),
        (append, "\n3", 1),
        (append, "3\n", 1),
        (put, "n\n7\n8\n9\n10\n", 4),
    ];

    for (change, text, count) in steps {
        change(folder.path(), "a.csv", text);
        let mut source = Source::start("FsSource", &settings, offsets).await;
        source.until(|it| it.seen.len() >= count).await;
        seen.append(&mut source.seen);
        offsets = source.offsets;
    }
    assert_eq!(numbers(&seen), "1 2 3 33 7 8 9 10 ");
}

#[tokio::test]
async fn offsets_of_the_java_connector_go_on() {
    let folder = folder(&[("a.csv", "n\n1\n2\n"), ("b.csv", "n\n3\n4\n")]);
    let offset = |name: &str, offset| {
        let partition = json!({"path": format!("file:{}/in/{name}", folder.path().display())});
        (
            Arc::new(serde_json::from_value(partition).unwrap()),
            serde_json::from_value(offset).unwrap(),
        )
    };

    let offsets = [
        offset("a.csv", json!({"offset": 2, "file-size": 6, "eof": true})),
        offset("b.csv", json!({"offset": 1, "file-size": 6, "eof": false})),
    ];
    let mut source =
        Source::start("FsSource", &settings(folder.path(), &[FS]), offsets.into()).await;
    source.until(|it| !it.seen.is_empty()).await;
    assert_eq!(numbers(&source.seen), "4 ");
}

#[tokio::test]
async fn bad_files_stop_no_others_and_are_named() {
    let folder = folder(&[
        ("a.parquet", "PAR1 and no more"),
        ("b.csv", "n\n1\n2,2\n3\n"),
        ("c.csv", "n\n4\n"),
    ]);
    let mut source = Source::start(
        "FsSource",
        &settings(folder.path(), &[FS]),
        SourceOffsets::new(),
    )
    .await;
    source.until(|it| it.seen.len() == 2).await;
    assert_eq!(numbers(&source.seen), "1 4 ");
    assert!(
        source
            .status()
            .contains("a.parquet: the Parquet file has no footer"),
        "{}",
        source.status()
    );
    assert!(
        source
            .status()
            .contains("b.csv: line 3: the row has 2 columns, but 1 are expected")
    );

    let tolerant = settings(folder.path(), &[FS, &[("errors.tolerance", "all")]]);
    let mut source = Source::start("FsSource", &tolerant, source.offsets).await;
    source.until(|it| it.seen.len() == 3).await;
    assert!(
        source.seen[0].contains("a.parquet") && source.seen[1].contains("b.csv: line 3"),
        "{:?}",
        source.seen
    );
    assert_eq!(numbers(&source.seen[2..]), "3 ");
}

#[tokio::test]
async fn spooled_files_move_once_they_are_committed_and_their_names_can_come_again() {
    let folder = folder(&[
        ("a.csv", "n\n1\n"),
        ("b.csv", "n\n2,2\n"),
        ("c.txt", "n\n3\n"),
    ]);
    let settings = settings(folder.path(), &[SPOOL]);
    let has = |path: &str| folder.path().join(path).exists();
    let mut uncommitted = Source::start("SpoolDirCsvSource", &settings, SourceOffsets::new()).await;
    for _ in 0..5 {
        uncommitted
            .task
            .poll(client::ByteCount::mib(1))
            .await
            .unwrap();
    }
    assert!(has("in/a.csv") && has("in/b.csv"));

    let mut source = Source::start("SpoolDirCsvSource", &settings, SourceOffsets::new()).await;
    source
        .until(|_| has("done/a.csv") && has("bad/b.csv"))
        .await;
    assert!(
        source.status().contains("bad/b.csv: line 2"),
        "{}",
        source.status()
    );
    put(folder.path(), "a.csv", "n\n1\n");
    let mut next = Source::start("SpoolDirCsvSource", &settings, source.offsets).await;
    next.until(|_| !has("in/a.csv")).await;
    assert_eq!(numbers(&[source.seen, next.seen].concat()), "1 1 ");
    assert_eq!(fs::read_dir(folder.path().join("done")).unwrap().count(), 2);
    assert!(has("in/c.txt"));
    assert_eq!(next.offsets, SourceOffsets::new());
}

#[tokio::test]
async fn only_offsets_of_deleted_files_are_forgotten() {
    let folder = folder(&[
        ("a.csv", "n\n1\n"),
        ("b.csv", "n\n2\n"),
        ("c.csv", "n\n3\n"),
    ]);
    let mut source = Source::start(
        "FsSource",
        &settings(folder.path(), &[FS]),
        SourceOffsets::new(),
    )
    .await;
    source.until(|it| it.seen.len() == 3).await;
    fs::remove_file(folder.path().join("in/a.csv")).unwrap();

    let only_c = settings(
        folder.path(),
        &[FS, &[("file.forget.ms", "0"), ("policy.regexp", "^c")]],
    );
    let mut source = Source::start("FsSource", &only_c, source.offsets).await;
    source.until(|it| it.offsets.len() < 3).await;

    let mut names: Vec<_> = source
        .offsets
        .keys()
        .map(|it| it["path"].as_str().unwrap().rsplit('/').next().unwrap())
        .collect();
    names.sort_unstable();
    assert_eq!((names, source.seen.len()), (vec!["b.csv", "c.csv"], 0));
}

#[tokio::test]
async fn a_folder_that_cannot_be_listed_stops_no_others() {
    let folder = folder(&[("a.csv", "n\n1\n")]);
    let settings = settings(
        folder.path(),
        &[FS, &[("fs.uris", "DIR/in/a.csv/below,DIR/in")]],
    );
    let mut source = Source::start("FsSource", &settings, SourceOffsets::new()).await;
    source.until(|it| !it.seen.is_empty()).await;
    assert_eq!(numbers(&source.seen), "1 ");
    assert!(
        source.status().contains("below: cannot list"),
        "{}",
        source.status()
    );
}

#[tokio::test]
async fn late_files_in_the_folder_of_the_period_before_are_read() {
    let folder = folder(&[]);
    let year = jiff::ZonedDateTime::now().year();
    for (age, number) in [(2, "0"), (1, "1"), (0, "3")] {
        fs::create_dir(folder.path().join(format!("in/{}", year - age))).unwrap();
        put(
            folder.path(),
            &format!("{}/a.csv", year - age),
            &format!("n\n{number}\n"),
        );
    }

    let of = |uri: &str| settings(folder.path(), &[FS, &[("fs.uris", uri)]]);
    let mut before = Source::start(
        "FsSource",
        &of(&format!("DIR/in/{}", year - 1)),
        SourceOffsets::new(),
    )
    .await;
    before.until(|it| !it.seen.is_empty()).await;
    put(folder.path(), &format!("{}/late.csv", year - 1), "n\n2\n");
    for (offsets, expected) in [(before.offsets, "2 3 "), (SourceOffsets::new(), "3 ")] {
        let mut source = Source::start("FsSource", &of("DIR/in/${yyyy}"), offsets).await;
        source.until(|it| numbers(&it.seen).contains('3')).await;
        assert_eq!(numbers(&source.seen), expected);
    }
}

#[tokio::test]
async fn halt_on_error_fails_the_task_behind_the_bad_file() {
    let folder = folder(&[("a.csv", "n\n2,2\n"), ("b.csv", "n\n1\n")]);
    let settings = settings(folder.path(), &[SPOOL, &[("halt.on.error", "true")]]);
    let mut source = Source::start("SpoolDirCsvSource", &settings, SourceOffsets::new()).await;
    source.until(|it| !it.seen.is_empty()).await;
    assert!(
        source.seen[0].starts_with("!a.csv: line 2") && folder.path().join("bad/a.csv").exists(),
        "{:?}",
        source.seen
    );
}

#[tokio::test]
async fn a_declared_schema_gives_types_and_guesses_nothing() {
    let schema = json!({"type": "STRUCT", "fieldSchemas": {
        "id": {"type": "INT32"},
        "price": {"type": "BYTES", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}, "isOptional": true},
        "at": {"type": "INT64", "name": "org.apache.kafka.connect.data.Timestamp", "isOptional": true},
    }})
    .to_string();
    let more = [
        ("value.schema", schema.as_str()),
        ("errors.tolerance", "all"),
        ("parser.timestamp.timezone", "Europe/Berlin"),
    ];
    let rows = "AT;ID;price\n1970-01-01 01:00:01;1;1.5\n1970-01-01T00:00:02.5Z;2;\n;3;1,5\n;4;1.555\n01/02/2024;5;\n;;1\n";
    let folder = folder(&[("a.csv", rows)]);
    let mut source = Source::start(
        "SpoolDirCsvSource",
        &settings(folder.path(), &[SPOOL, &more]),
        SourceOffsets::new(),
    )
    .await;
    source.until(|it| it.seen.len() == 6).await;
    assert_eq!(
        source.seen[..2],
        [
            r#"{"id":1,"price":1.50,"at":1000}"#,
            r#"{"id":2,"price":null,"at":2500}"#
        ]
    );

    for (seen, reason) in source.seen[2..].iter().zip([
        r#"price is "1,5""#,
        r#"price is "1.555""#,
        r#"at is "01/02/2024""#,
        "id has no value",
    ]) {
        assert!(seen.contains(reason), "{seen}");
    }
}

#[tokio::test]
async fn a_preview_shows_what_is_wrong() {
    let folder = folder(&[("a.csv", "n\n1,1\n"), ("b.avro", "x,y,z")]);
    let settings = settings(folder.path(), &[FS, &[("fs.uris", "DIR/in,DIR/typo")]]);
    let mut source = Source::start("FsSource", &settings, SourceOffsets::new()).await;
    source.task.will_be_shown();
    for reason in [
        "a.csv: line 2",
        "b.avro: the file is no Avro",
        "typo: there is no such folder",
    ] {
        source.until(|it| it.seen.concat().contains(reason)).await;
    }
}

/// Reads one file, and compares its records and its status. A setting that begins with a dot is one
/// of the CSV reader.
async fn check(file: (&str, &str), more: Pairs<'_>, records: &str, status: &str) {
    let folder = folder(&[file]);
    let mut settings = settings(
        folder.path(),
        &[
            FS,
            &[("policy.recursive", "true"), ("policy.sleepy.sleep", "50")],
        ],
    );

    for (key, value) in more {
        let prefix = if key.starts_with('.') {
            "file_reader.delimited.settings"
        } else {
            ""
        };
        settings.insert(format!("{prefix}{key}"), (*value).to_owned());
    }

    let mut source = Source::start("FsSource", &settings, SourceOffsets::new()).await;
    source
        .until(|it| {
            it.task.progress().lag_bytes == Some(0) || it.status().contains("cannot be read")
        })
        .await;
    assert_eq!(source.seen.concat().replace('"', "'"), records, "{file:?}");

    let shown = source.status() + &source.task.progress().warnings.concat();
    assert!(
        shown.contains(status) && shown.is_empty() == status.is_empty(),
        "{file:?}: {shown}"
    );
}

#[tokio::test]
async fn what_is_detected_shows_in_the_status_and_has_a_switch() {
    let titled = ("a.csv", "T\na,b\n1,2\n");
    let commented = ("a.csv", "a,b\n# c\n1,2\n");
    let gaps = ("a.csv", "a,b\n,\n");
    check(titled, &[], "{'a':'1','b':'2'}", "rows_to_skip=0").await;
    check(titled, &[(".rows_to_skip", "0")], "", "line 2").await;

    let padded = ("a.csv", "T,,\na,b,c\nx,y,z\n");
    check(padded, &[], "{'a':'x','b':'y','c':'z'}", "rows_to_skip=0").await;
    check(
        padded,
        &[(".rows_to_skip", "1")],
        "{'a':'x','b':'y','c':'z'}",
        "",
    )
    .await;

    let named = [(".rows_to_skip", "0"), (".header_names", "T,U,V")];
    check(
        padded,
        &named,
        "{'T':'a','U':'b','V':'c'}{'T':'x','U':'y','V':'z'}",
        "",
    )
    .await;
    check(commented, &[], "{'a':'1','b':'2'}", "format.comment").await;
    check(commented, &[(".format.comment", "")], "", "line 2").await;
    check(gaps, &[], "", "csv.skip.empty.rows").await;
    check(
        gaps,
        &[("csv.skip.empty.rows", "false")],
        "{'a':'','b':''}",
        "",
    )
    .await;
    check(
        ("a.csv", "a;b\n1;2\n"),
        &[],
        "{'a':'1','b':'2'}",
        "format.delimiter",
    )
    .await;
    check(("a.json", "[1,2]\n"), &[], "12", "json.lines").await;
    check(
        ("a.json", "[1,2]\n"),
        &[("json.lines", "true")],
        "[1,2]",
        "",
    )
    .await;
}

#[tokio::test]
async fn dialects_of_excel_spark_and_hive_are_read() {
    let path = ("a.tsv", "a\nC:\\temp\n");
    let quoted = ("a.tsv", "a\n\"5\"\" x\"\n");
    check(path, &[], r"{'a':'C:\\temp'}", "format.escape").await;
    check(path, &[(".format.escape", "")], r"{'a':'C:\\temp'}", "").await;
    check(path, &[(".format.escape", "\\")], r"{'a':'C:\temp'}", "").await;
    check(quoted, &[], r"{'a':'5\' x'}", "format.quote").await;
    check(quoted, &[(".format.quote", "")], r"{'a':'\'5\'\' x\''}", "").await;
    check(
        ("a.tsv", "a\n\"x\"\n\"y\" z\n"),
        &[],
        r"{'a':'\'x\''}{'a':'\'y\' z'}",
        "plain text",
    )
    .await;

    for spark in ["a.csv", "a.tsv"].map(|name| (name, "a\n\"5\\\" x\"\n")) {
        check(spark, &[], "", "format.quote_escape").await;
        check(
            spark,
            &[(".format.quote_escape", "\\")],
            r"{'a':'5\' x'}",
            "",
        )
        .await;
    }

    let hive = [
        (".schema", "int,string"),
        (".format.delimiter", r"\u0001"),
        ("csv.null.text", r"\N"),
    ];
    check(
        ("a.csv", "a\x01b\n\\N\x01\n"),
        &hive,
        "{'a':null,'b':''}",
        "",
    )
    .await;
    check(
        ("a.csv", "a\x01b\n\\N\x01\n"),
        &hive[..2],
        "",
        "csv.null.text",
    )
    .await;
}

#[tokio::test]
async fn folders_give_partition_columns() {
    let file = (
        "t/at=10%3A00/a=x/_c=__HIVE_DEFAULT_PARTITION__/n=1.csv",
        "A\n007\n",
    );
    check(file, &[], "{'A':'007','at':'10:00','_c':null}", "").await;
    check(
        file,
        &[("file.partition.columns", "none")],
        "{'A':'007'}",
        "",
    )
    .await;
    check(
        ("k=1/a.json", "{\"a\":[1,true]}"),
        &[],
        "{'a':[1,true],'k':'1'}",
        "no one schema",
    )
    .await;
    check(
        ("_delta_log/0.json", "{}"),
        &[],
        "",
        "replaced and deleted rows",
    )
    .await;
    check(("k=1/a.json", "7"), &[], "7", "file.path.header").await;
}

#[tokio::test]
async fn a_json_file_has_one_schema_also_while_it_grows() {
    let folder = folder(&[(
        "a.json",
        &("{\"a\":null}\n".repeat(3000) + "{\"a\":2}\n{\"a\":2.5,\"b\":1}\n"),
    )]);
    let mut source = Source::start(
        "FsSource",
        &settings(folder.path(), &[FS]),
        SourceOffsets::new(),
    )
    .await;
    for count in [3002, 3003, 3004] {
        source.until(|it| it.seen.len() == count).await;
        append(folder.path(), "a.json", "{\"a\":2}\n");
    }

    assert_eq!(source.seen[0], r#"{"a":null,"b":null}"#);
    assert_eq!(
        [3000, 3002, 3003].map(|index| &source.seen[index]),
        [r#"{"a":2.0,"b":null}"#; 3]
    );
}

#[tokio::test]
async fn a_file_with_skipped_records_is_not_deleted() {
    let folder = folder(&[("a.csv", "n\n1\n2,2\n"), ("b.snappy", "\x07\x18n\n1\n")]);
    let settings = settings(
        folder.path(),
        &[
            FS,
            &[("errors.tolerance", "all"), ("policy.cleanup", "delete")],
        ],
    );

    let mut offsets = SourceOffsets::new();
    for _ in 0..2 {
        put(folder.path(), "c.csv", "n\n3\n");
        let mut source = Source::start("FsSource", &settings, offsets).await;
        source
            .until(|_| !folder.path().join("in/c.csv").exists())
            .await;
        assert_eq!(fs::read_dir(folder.path().join("in")).unwrap().count(), 2);
        assert!(
            source.status().contains("1 of its 2 records were bad"),
            "{}",
            source.status()
        );
        offsets = source.offsets;
    }
}

#[tokio::test]
async fn a_change_in_the_middle_of_a_file_is_noticed_and_a_new_time_is_none() {
    for size in [100 << 10, 3 << 20] {
        let padding = "x".repeat(size);
        let folder = folder(&[]);
        let mut source = Source::start(
            "FsSource",
            &settings(folder.path(), &[FS]),
            SourceOffsets::new(),
        )
        .await;

        for (seconds, middle, count) in [(1, 1, 3), (2, 1, 3), (3, 2, 6), (4, 2, 6)] {
            put(
                folder.path(),
                "a.log",
                &format!("{padding}\n{middle}\n{padding}\n"),
            );

            let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
            fs::File::options()
                .append(true)
                .open(folder.path().join("in/a.log"))
                .unwrap()
                .set_modified(time)
                .unwrap();

            let modified = json!(seconds * 1000);
            source
                .until(|it| {
                    it.offsets
                        .values()
                        .any(|at| at.get("modified") == Some(&modified) && at["eof"] == true)
                })
                .await;
            assert_eq!(
                (source.seen.len(), source.task.progress().lag_bytes),
                (count, Some(0))
            );
        }
        assert_eq!(source.seen[4], r#"{"value":"2"}"#);
    }
}

#[tokio::test]
async fn a_connector_that_has_run_without_partition_columns_gets_none_unasked() {
    for (earlier, expected, warnings) in [
        ("none", r#"{"n":"2"}"#, 1),
        ("below", r#"{"n":"2","k":"b"}"#, 0),
    ] {
        let folder = folder(&[("k=a/a.csv", "n\n1\n")]);
        let recursive = ("policy.recursive", "true");
        let first = settings(
            folder.path(),
            &[FS, &[recursive, ("file.partition.columns", earlier)]],
        );
        let mut source = Source::start("FsSource", &first, SourceOffsets::new()).await;
        source.until(|it| !it.seen.is_empty()).await;
        put(folder.path(), "k=b/a.csv", "n\n2\n");

        let mut source = Source::start(
            "FsSource",
            &settings(folder.path(), &[FS, &[recursive]]),
            source.offsets,
        )
        .await;
        source.until(|it| !it.seen.is_empty()).await;
        assert_eq!(
            (
                source.seen[0].as_str(),
                source.task.progress().warnings.len()
            ),
            (expected, warnings)
        );
    }

    check(
        ("k=a/a.csv", "n\n1\n"),
        &[("policy.cleanup", "delete")],
        "{'n':'1'}",
        "file.partition.columns",
    )
    .await;
}

#[tokio::test]
async fn a_line_that_may_be_a_title_is_named_in_the_status() {
    for text in [
        "name,,,role\nAlan,Leeds,blue,guest\nAda,London,red,lead\n",
        "Staff\nWho;Where\nAda;London\n",
    ] {
        let folder = folder(&[("a.csv", text)]);
        let mut source = Source::start(
            "FsSource",
            &settings(folder.path(), &[FS]),
            SourceOffsets::new(),
        )
        .await;
        source.until(|it| it.seen.len() == 2).await;
        assert!(
            source
                .task
                .progress()
                .warnings
                .concat()
                .contains("if it is a title, set rows_to_skip")
        );
    }
}

#[tokio::test]
async fn the_memory_for_parquet_and_avro_has_a_setting() {
    // One record with nine million nulls. Its padding makes so many values plausible.
    let schema = br#"{"type":"record","name":"r","fields":[{"name":"a","type":{"type":"array","items":"null"}},{"name":"b","type":"bytes"}]}"#;
    let long = |number: usize| {
        let mut bytes = Vec::new();
        file_io::format::avro::write_long(number as i64, &mut bytes);
        bytes
    };
    let sized = |bytes: &[u8]| [&long(bytes.len())[..], bytes].concat();
    let record = [long(9_000_000), long(0), sized(&vec![0; 1 << 20])].concat();
    let avro = [
        &b"Obj\x01\x02\x16avro.schema"[..],
        &sized(schema),
        &[0; 17],
        &[2],
        &sized(&record),
        &[0; 16],
    ]
    .concat();

    for file in [&avro[..], include_bytes!("large/dictionary.parquet")] {
        let folder = folder(&[]);
        fs::write(folder.path().join("in/a"), file).unwrap();
        let limited = settings(
            folder.path(),
            &[FS, &[("file.max.memory.bytes", "100000000")]],
        );
        let mut source = Source::start("FsSource", &limited, SourceOffsets::new()).await;
        source
            .until(|it| it.status().contains("file.max.memory.bytes"))
            .await;

        let mut source = Source::start(
            "FsSource",
            &settings(folder.path(), &[FS]),
            SourceOffsets::new(),
        )
        .await;

        while source
            .task
            .poll(client::ByteCount::mib(1))
            .await
            .unwrap()
            .is_empty()
        {
            assert_eq!(source.status(), "");
        }
    }
}
