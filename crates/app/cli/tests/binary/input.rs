//! Records that `produce` reads: text from other programs and systems, and mistakes in it.
use crate::node::Dev;

fn with_topic() -> Dev {
    let dev = Dev::ephemeral();
    dev.run("topic create t --partitions 2").ok();
    dev
}

#[test]
fn json_arrives_as_it_was_written() {
    let dev = with_topic();
    let value = r#"{"id":12345678901234567890123,"price":1.10,"a":1,"a":2,"e":1E3}"#;
    dev.run_with(
        "produce t --json",
        format!("{{\"key\":1.0,\"value\":{value}}}\n").as_bytes(),
    )
    .ok();
    assert_eq!(
        dev.run("consume t -e -K =").text(),
        format!("1.0={value}\n")
    );
}

#[test]
fn a_mistake_names_its_line_and_what_was_sent_before() {
    let dev = with_topic();
    let good = "{\"value\":\"1\"}\n{\"value\":\"2\"}\n";
    for (line, code, says) in [
        (
            "broken",
            2,
            "line 3 is not a record in JSON: it is not an object",
        ),
        ("{", 2, "`jq -c .`"),
        (
            r#"{"value":"a","partition":7}"#,
            5,
            "line 3: topic `t` has partitions 0 to 1, not 7",
        ),
        (
            r#"{"value":"a","partition":"x"}"#,
            2,
            "`partition` is \"x\", and must be a whole number",
        ),
    ] {
        let before = dev.run("consume t -e").ok().len();
        // The producer alone would wait for a missing partition, here for an hour.
        let failed = dev.run_with(
            "produce t --json -X max.block.ms=3600000",
            format!("{good}{line}\n").as_bytes(),
        );
        failed.failed(code, &["sent 2 records, but ", says]);
        assert_eq!(dev.run("consume t -e").ok().len(), before + 4, "{line}");
    }

    dev.run_with("produce t -f %p:%v\\n", b"1:a\n9:b\n").failed(
        5,
        &["sent 1 record, but record 2: topic `t` has partitions 0 to 1, not 9"],
    );
    dev.run_with("produce t --json", b"nonsense\n")
        .failed(2, &["error: line 1 is not a record"]);
}

#[test]
fn partitions_that_were_added_are_known() {
    let dev = Dev::ephemeral();
    // The topic does not exist yet.
    dev.run_with("produce new --json", b"{\"value\":\"a\",\"partition\":0}\n")
        .ok();
    dev.run("topic alter new --partitions 3").ok();
    dev.run_with("produce new --json", b"{\"value\":\"b\",\"partition\":2}\n")
        .ok();
    assert_eq!(dev.run("consume new -e -p 2").text(), "b\n");
}

#[test]
fn text_from_windows_is_read() {
    let dev = with_topic();
    let produced = dev.run_with("produce t -p 0 -K :", b"\xef\xbb\xbfk1:v1\r\nk2:v2\r\n");
    assert_eq!(produced.errors, "");
    assert_eq!(dev.run("consume t -e -K =").text(), "k1=v1\nk2=v2\n");

    for (arguments, input) in [
        (r"-D \r\n", &b"\xef\xbb\xbfk3:v3\r\nk4:v4\r\n"[..]),
        ("", b"\xef\xbb\xbfk3:v3\nk4:v4\n"),
        (r"-f %v\r\n", b"\xef\xbb\xbfk3:v3\r\nk4:v4\r\n"),
    ] {
        let mut command = dev.command("produce t -p 1");
        command.args(arguments.split(' ').filter(|word| !word.is_empty()));
        let produced = crate::node::finish(command, input);
        assert_eq!(
            (produced.code, produced.errors.as_str()),
            (Some(0), ""),
            "{arguments}"
        );
        assert_eq!(
            dev.run("consume t -e -p 1 -o -2").text(),
            "k3:v3\nk4:v4\n",
            "{arguments}"
        );
    }

    // These bytes are not text.
    dev.run_with("produce t -p 0", b"\xef\xbb\xbf\xff\n").ok();
    assert_eq!(
        dev.run("consume t -e -p 0 -o -1").ok(),
        b"\xef\xbb\xbf\xff\n"
    );
}

#[test]
fn a_line_ends_before_its_carriage_return() {
    let dev = with_topic();
    let input = b"a\nb\r\n\r\nc\rd\r";
    assert_eq!(dev.run_with("produce t -p 0", input).errors, "");
    assert_eq!(dev.run("consume t -e -p 0").text(), "a\nb\n\nc\rd\n");

    assert_eq!(dev.run_with(r"produce t -p 1 -D \n", input).errors, "");
    assert_eq!(dev.run("consume t -e -p 1").text(), "a\nb\r\n\r\nc\rd\r\n");

    let refused = dev.run("produce t --strip-cr");
    assert_eq!(refused.code, Some(2));
    assert!(refused.errors.contains("was removed"), "{refused:?}");
}

#[test]
fn lines_that_end_with_a_return_alone_are_shown_their_delimiter() {
    let dev = with_topic();
    let input = b"a\rb\r";
    let warning = dev.run_with("produce t -p 0", input).errors;
    assert!(warning.contains(r"-D '\r'"), "{warning}");
    assert_eq!(warning.lines().count(), 1, "{warning}");

    assert_eq!(dev.run_with(r"produce t -p 1 -D \r", input).errors, "");
    assert_eq!(dev.run("consume t -e -p 1").text(), "a\nb\n");
}

#[test]
fn a_large_file_names_the_settings_that_help() {
    let dev = with_topic();
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("large");
    std::fs::write(&path, vec![b'x'; 20_000_000]).unwrap();

    let line = format!("produce t --file {}", path.display());
    dev.run(&line).failed(
        2,
        &[
            "large has 20000061 bytes",
            "max.message.bytes",
            "-X max.request.size=20000061",
        ],
    );
    dev.run("config set topic t max.message.bytes=21000000")
        .ok();
    dev.run(&line).failed(
        2,
        &["large has 20000061 bytes", "-X max.request.size=20000061"],
    );
    dev.run(&format!("{line} -X max.request.size=20000061"))
        .ok();
    assert_eq!(dev.run("consume t -e").ok().len(), 20_000_001);
}
