//! `mainstem schema`, and records with a schema in `produce` and `consume`.
use crate::node::{CommandOutput, Dev, binary, finish};
use serde_json::{Value, json};
use std::{fs, net::TcpListener, thread};
use tempfile::TempDir;

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"item","type":"string"}]}"#;
const WITH_NOTE: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"item","type":"string"},
    {"name":"note","type":["null","string"],"default":null}]}"#;

/// A server, and a folder with files.
struct Shop {
    dev: Dev,
    folder: TempDir,
}

impl Shop {
    fn with(files: &[(&str, &str)]) -> Self {
        let folder = TempDir::new().unwrap();
        for (name, text) in files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        Self {
            dev: Dev::ephemeral(),
            folder,
        }
    }

    /// Runs a command that is told where the registry is.
    fn run_with(&self, line: &str, input: &[u8]) -> CommandOutput {
        let mut command = self.dev.command(line);
        command
            .current_dir(&self.folder)
            .env("MAINSTEM_REGISTRY_URL", &self.dev.registry);
        finish(command, input)
    }

    fn run(&self, line: &str) -> CommandOutput {
        self.run_with(line, b"")
    }
}

/// Returns the address of a server that closes each connection at once.
fn broken_registry() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || listener.incoming().for_each(drop));
    url
}

#[test]
fn a_schema_evolves() {
    let saved_on_windows = format!("\u{feff}{}", WITH_NOTE.replace('\n', "\r\n"));
    let retyped = ORDER.replace("long", "string");
    let shop = Shop::with(&[
        ("v1.avsc", ORDER),
        ("v2.json", &saved_on_windows),
        ("retyped.avsc", &retyped),
    ]);
    assert!(
        shop.run("schema check orders-value v1.avsc")
            .text()
            .contains("no versions yet")
    );
    assert_eq!(
        shop.run("schema register orders-value v1.avsc").text(),
        "registered version 1 of `orders-value` with the id 1\n"
    );
    assert!(
        shop.run("schema check orders-value v2.json")
            .text()
            .contains("compatible with `orders-value` at the level BACKWARD")
    );
    let registered = shop
        .run("schema register orders-value v2.json -o json")
        .json();
    assert_eq!(
        registered,
        json!({"subject": "orders-value", "version": 2, "id": 2, "created": true})
    );

    let refused = shop.run("schema check orders-value retyped.avsc");
    refused.failed(1, &["not compatible"]);
    assert!(
        String::from_utf8_lossy(&refused.out).contains("TYPE_MISMATCH"),
        "{refused:?}"
    );
    shop.run("schema register orders-value retyped.avsc")
        .failed(1, &["refuses", "TYPE_MISMATCH"]);
    let diff = shop.run("schema diff orders-value").text();
    assert!(
        diff.contains("+      \"name\": \"note\",\n") && diff.contains("\nbackward compatible"),
        "{diff}"
    );
    assert!(
        shop.run("schema diff orders-value retyped.avsc")
            .text()
            .contains("\nnot backward compatible")
    );

    // What is printed is the same schema.
    let printed = shop.run("schema get orders-value --version 1").ok();
    assert!(
        shop.run_with("schema register orders-value -", &printed)
            .text()
            .contains("already, as version 1")
    );
    assert_eq!(shop.run("schema get --id 1").ok(), printed);
    shop.run("schema get orders")
        .failed(5, &["did you mean `orders-value`?"]);
    shop.run("schema get orders-value --version 3")
        .failed(5, &["no version 3"]);
    shop.run_with("schema register orders-value -", b"{\n  \"type\": }")
        .failed(2, &["standard input", "line 2"]);

    shop.run("schema compatibility orders-value --set none")
        .ok();
    assert_eq!(
        shop.run("schema compatibility orders-value").text(),
        "NONE\n"
    );
    shop.run("schema register orders-value retyped.avsc").ok();
    assert_eq!(
        shop.run("schema delete orders-value --version latest")
            .text(),
        "deleted version 3 of `orders-value`\n"
    );
    let states = |line| -> Vec<Value> {
        shop.run(line)
            .json()
            .as_array()
            .unwrap()
            .iter()
            .map(|row| json!([row["version"], row["deleted"]]))
            .collect()
    };
    assert_eq!(states("schema list -o json"), [json!([2, false])]);
    assert_eq!(
        states("schema list orders-value --deleted -o json")[1..],
        [json!([2, false]), json!([3, true])]
    );
    shop.run("schema delete orders-value typo")
        .failed(5, &["`typo` does not exist"]);
    shop.run("schema delete orders-value --permanent").ok();
    assert!(states("schema list --deleted -o json").is_empty());
}

#[test]
fn records_are_written_from_json_and_shown_as_json() {
    let shop = Shop::with(&[
        ("order.avsc", ORDER),
        ("key.avsc", "\"string\""),
        (
            "order.json",
            r#"{"type":"object","properties":{"id":{"$ref":"id.json"}},"required":["id"]}"#,
        ),
        ("id.json", r#"{"type":"integer"}"#),
        (
            "shop/order.proto",
            "syntax = \"proto3\"; import \"shop/item.proto\"; message Other {} message Order { \
             int32 id = 1; Item item = 2; }",
        ),
        (
            "shop/item.proto",
            "syntax = \"proto3\"; message Item { string name = 1; repeated Item parts = 2; }",
        ),
    ]);
    for (topic, options, line, bytes) in [
        (
            "avro",
            "order.avsc",
            r#"{"id":7,"item":"tea"}"#,
            &b"\0\0\0\0\x01\x0e\x06tea"[..],
        ),
        (
            "json",
            "order.json",
            r#"{"id":7}"#,
            b"\0\0\0\0\x03{\"id\":7}",
        ),
        (
            "proto",
            "shop/order.proto --message Order",
            r#"{"id":7,"item":{"name":"","parts":[]}}"#,
            b"\0\0\0\0\x05\x02\x02\x08\x07\x12\0",
        ),
    ] {
        let input = format!("\u{feff}{line}\r\n\r\n{{\"id\":\"seven\"}}\r\n");
        let produced = shop.run_with(
            &format!("produce {topic} --schema {options}"),
            input.as_bytes(),
        );
        assert!(
            produced.code == Some(2)
                && produced
                    .errors
                    .contains("sent 1 record, but line 3: the value"),
            "{produced:?}"
        );
        // The cluster tells where its registry is.
        assert_eq!(
            shop.dev.run(&format!("consume {topic} -e")).text(),
            format!("{line}\n")
        );
        assert_eq!(
            shop.dev.run(&format!("consume {topic} -e --raw")).ok(),
            [bytes, b"\n"].concat()
        );
        assert_eq!(
            shop.dev
                .run(&format!("consume {topic} -e -f %v|%v{{json}}"))
                .ok(),
            [bytes, b"|", line.as_bytes()].concat()
        );

        let lines = shop.dev.run(&format!("consume {topic} -e -o json")).ok();
        let shown: Value = serde_json::from_slice(&lines).unwrap();
        assert_eq!(
            (&shown["value_decoded"]["id"], &shown["value_schema_id"]),
            (&json!(7), &json!(bytes[4]))
        );
        shop.dev
            .run_with(&format!("produce {topic}-copy --json"), &lines)
            .ok();
        assert_eq!(
            shop.dev.run(&format!("consume {topic}-copy -e -f %v")).ok(),
            bytes
        );
    }
    let subjects = shop.dev.run("schema list -o name").text();
    assert_eq!(
        subjects,
        "avro-value\nid.json\njson-value\nproto-value\nshop/item.proto\n"
    );

    let input = b"\"alice\"|{\"id\":1,\"item\":\"\"}\n\"bob\"|\n";
    shop.run_with(
        "produce keyed -K | -Z --key-schema key.avsc --schema avro-value:1",
        input,
    )
    .ok();
    assert_eq!(
        shop.run("consume keyed -e -K | -Z").text(),
        "\"alice\"|{\"id\":1,\"item\":\"\"}\n\"bob\"|NULL\n"
    );
    let lines = shop.run("consume avro -e -o json").ok();
    shop.run_with("produce json --json --schema", &lines).ok();
    assert_eq!(
        shop.run("consume json -o 1 -e -f %v").ok(),
        b"\0\0\0\0\x03{\"id\":7,\"item\":\"tea\"}"
    );
}

#[test]
fn other_bytes_and_a_missing_registry_change_no_record() {
    let shop = Shop::with(&[("long.avsc", "\"long\"")]);
    shop.run_with("produce counts --schema long.avsc", b"5\n20000\n")
        .ok();
    assert_eq!(shop.dev.run("consume counts -e").text(), "5\n20000\n");
    // A number of 64 bits that is also a record of the schema 1, an unknown id, a wrong rest, and a
    // short one.
    let values: [&[u8]; 4] = [
        b"\0\0\0\0\x01\xc0\xb8\x02",
        b"\0\0\0\0\x63abcd",
        b"\0\0\0\0\x01hello",
        b"\0\0",
    ];
    let input = values.join(&b'\n');
    shop.run_with("produce binary", &input).ok();
    let read = shop.dev.run("consume binary -e");
    assert_eq!(
        read.errors.matches("seems to have the schema").count(),
        1,
        "{read:?}"
    );
    assert_eq!(read.ok(), [&input[..], b"\n"].concat());

    let away = broken_registry();
    let read = shop.dev.run(&format!(
        "consume counts -n 1 -X schema.registry.url={away}"
    ));
    assert!(
        read.errors.starts_with("warning: ") && read.errors.contains(&away),
        "{read:?}"
    );
    assert_eq!(read.ok(), b"\0\0\0\0\x01\x0a\n");
    // With a registry of its own choice, the command fails, and the group commits nothing that was
    // not written.
    let read = shop.dev.run(&format!(
        "consume counts -e -g readers --registry {away} -X schema.registry.max.retries=0"
    ));
    assert!(
        read.code == Some(3) && read.out.is_empty() && read.errors.contains("--raw"),
        "{read:?}"
    );
    assert_eq!(
        shop.dev.run("consume counts -e -g readers").text(),
        "5\n20000\n"
    );
    shop.run(&format!("schema list --registry {away}"))
        .failed(3, &[&away]);
}

#[test]
fn the_empty_registry_of_dev_is_found_on_any_port() {
    let shop = Shop::with(&[("v1.avsc", ORDER)]);
    let mut command = shop.dev.command("schema register orders-value v1.avsc");
    command.current_dir(&shop.folder);
    finish(command, b"").ok();
    assert_eq!(shop.run("schema list -o name").text(), "orders-value\n");
}

#[test]
fn two_registries_are_compared() {
    let files = [
        ("v1.avsc", ORDER),
        ("v2.avsc", WITH_NOTE),
        (
            "text.json",
            r#"{"type":"object","properties":{"b":{},"a":{}}}"#,
        ),
        (
            "sorted.json",
            r#"{"properties":{"a":{},"b":{}},"type":"object"}"#,
        ),
    ];

    let shops = [(); 2].map(|()| Shop::with(&files));
    let compare = || {
        let mut command = binary();
        command.args([
            "schema",
            "compare",
            &shops[0].dev.registry,
            &shops[1].dev.registry,
            "-o",
            "json",
        ]);
        finish(command, b"")
    };

    for shop in &shops {
        shop.run("schema register orders-value v1.avsc").ok();
        shop.run("schema register :.eu:orders-value v2.avsc").ok();
    }

    // Karapace sorts the keys of a text.
    shops[0].run("schema register text-value text.json").ok();
    shops[1].run("schema register text-value sorted.json").ok();
    assert_eq!(compare().json(), json!([]));
    shops[0].run("schema register orders-value v2.avsc").ok();
    shops[1].run("schema delete :.eu:orders-value").ok();
    shops[1].run("schema compatibility --set FULL").ok();

    let compared = compare();
    compared.failed(1, &["3 differences"]);
    let rows: Vec<Value> = serde_json::from_slice(&compared.out).unwrap();
    let found: Vec<Value> = rows
        .iter()
        .map(|row| json!([row["subject"], row["first"], row["second"]]))
        .collect();
    let expected = json!([
        [null, "BACKWARD", "FULL"],
        [":.eu:orders-value", "active", "deleted"],
        ["orders-value", "active", "missing"]
    ]);
    assert_eq!(json!(found), expected);
}

#[test]
fn a_topic_with_a_schema_is_searched_queried_and_guarded() {
    let shop = Shop::with(&[("order.avsc", ORDER)]);
    let tea = "{\"id\":1,\"item\":\"tea\"}\n";
    let rum = "{\"id\":2,\"item\":\"rum\"}\n";
    let produced = shop.run_with(
        "produce orders -K = --schema order.avsc",
        format!("a={tea}b={rum}").as_bytes(),
    );
    assert!(
        produced.code == Some(0) && !produced.errors.contains("warning"),
        "{produced:?}"
    );
    assert_eq!(shop.run("consume orders -e --key a").text(), tea);
    assert!(
        shop.run("consume orders -e --key c")
            .errors
            .contains("no record has that key")
    );
    assert_eq!(shop.run("consume orders -n 1 --where id>1").text(), rum);
    assert!(
        shop.run("consume orders -e --where prize>1")
            .errors
            .contains("has a value for PRIZE")
    );
    shop.run("consume orders -e --where id>")
        .failed(2, &["not a SQL condition"]);

    let mut sql = binary();
    sql.args([
        "sql",
        "--url",
        &shop.dev.sql,
        "--dialect=ksql",
        "-e",
        "SELECT item FROM orders WHERE rowkey = 'b';",
    ]);
    assert_eq!(finish(sql, b"").text(), "ITEM\nrum\n");

    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let unchecked = shop.run(&format!(
        "produce other x --registry {}",
        silent.local_addr().unwrap()
    ));
    assert!(
        unchecked.code == Some(0) && unchecked.errors.contains("did not tell"),
        "{unchecked:?}"
    );

    let copy = shop.run("consume orders -e -o json").ok();
    for (line, input, warns) in [
        ("produce orders", tea.as_bytes(), true),
        ("produce orders --json", br#"{"value":{"id":3}}"#, true),
        ("produce orders --json", &copy, false),
        ("produce orders --raw", tea.as_bytes(), false),
        ("produce other", tea.as_bytes(), false),
    ] {
        let produced = shop.dev.run_with(line, input);
        assert_eq!(
            (
                produced.code,
                produced.errors.contains("have a schema (AVRO)")
            ),
            (Some(0), warns),
            "{line}"
        );
    }
}

#[test]
fn a_query_of_a_topic_has_the_columns_of_its_message() {
    let file = r#"syntax = "proto3"; package shop; message A { int32 a = 1; message B { string b = 1; } }"#;
    let shop = Shop::with(&[("two.proto", file)]);
    let query = || {
        let mut sql = binary();
        sql.args(["sql", "--url", &shop.dev.sql, "--dialect=ksql"]);
        sql.args(["-e", "SELECT * FROM events;"]);
        finish(sql, b"")
    };
    shop.run_with(
        "produce events --schema two.proto --message shop.A.B",
        br#"{"b":"tea"}"#,
    )
    .ok();
    assert_eq!(query().text(), "B\ntea\n");
    shop.run_with(
        "produce events --schema two.proto --message shop.A",
        br#"{"a":1}"#,
    )
    .ok();
    query().failed(2, &["several types"]);
}
