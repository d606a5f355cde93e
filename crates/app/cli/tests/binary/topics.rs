use crate::node::Dev;
use std::time::{Duration, Instant};

#[test]
fn a_topic_from_beginning_to_end() {
    let dev = Dev::ephemeral();
    assert_eq!(
        dev.run("topic create orders --partitions 3").text(),
        "created topic `orders` with 3 partitions\n"
    );
    dev.run("topic create orders")
        .failed(6, &["orders", "TOPIC_ALREADY_EXISTS"]);

    let list = dev.run("topic list -o json").json();
    assert_eq!(
        (list[0]["name"].as_str(), list[0]["partitions"].as_i64()),
        (Some("orders"), Some(3))
    );
    dev.run("topic alter orders --partitions 5 --config retention.ms=60000")
        .ok();

    let described = dev.run("topic describe orders -o json").json();
    assert_eq!(described["partitions"].as_array().unwrap().len(), 5);
    let configs = described["configs"].as_array().unwrap();
    let retention = |configs: &Vec<serde_json::Value>| {
        configs
            .iter()
            .find(|config| config["name"] == "retention.ms")
            .unwrap()
            .clone()
    };
    assert_eq!(
        (
            retention(configs)["value"].as_str(),
            retention(configs)["source"].as_str()
        ),
        (Some("60000"), Some("topic"))
    );
    dev.run("topic alter orders --delete-config retention.ms")
        .ok();

    let described = dev.run("topic describe orders -o json").json();
    assert_ne!(
        retention(described["configs"].as_array().unwrap())["source"],
        "topic"
    );
    dev.run("topic alter orders --partitions 2")
        .failed(2, &["orders", "INVALID_PARTITIONS"]);
    assert_eq!(
        dev.run("topic delete orders").text(),
        "deleted topic `orders`\n"
    );

    for line in [
        "topic describe orders",
        "topic delete orders",
        "topic alter orders --partitions 9",
        "consume orders -e",
    ] {
        dev.run(line)
            .failed(5, &["`orders` does not exist", "topic list"]);
    }
}

#[test]
fn several_topics_are_told_one_by_one() {
    let dev = Dev::ephemeral();
    dev.run("topic create b").ok();
    let ran = dev.run("topic create a b c --partitions 2");
    assert_eq!(
        (ran.code, ran.errors.lines().count()),
        (Some(6), 1),
        "{ran:?}"
    );
    assert_eq!(
        String::from_utf8_lossy(&ran.out),
        "created topic `a` with 2 partitions\ncreated topic `c` with 2 partitions\n"
    );

    let ran = dev.run("topic describe a nowhere c -o name");
    assert_eq!(
        (ran.code, String::from_utf8_lossy(&ran.out).as_ref()),
        (Some(5), "a\nc\n"),
        "{ran:?}"
    );

    let ran = dev.run("topic delete nowhere a no b");
    assert_eq!(
        (ran.code, ran.errors.lines().count()),
        (Some(5), 2),
        "{ran:?}"
    );
    assert_eq!(dev.run("topic list -o name").text(), "c\n");
}

/// A wait that a person notices; the best of several, since other tests run beside this one.
#[test]
fn a_list_comes_at_once() {
    const AT_ONCE: Duration = Duration::from_millis(50);
    let dev = Dev::ephemeral();
    dev.run("topic create a b c --partitions 3").ok();
    let took = |line| {
        let begun = Instant::now();
        dev.run(line).ok();
        begun.elapsed()
    };

    // Loading a debug build takes most of that time by itself. The suite `health` holds a release
    // build to the whole bound.
    let start = (0..10).map(|_| took("topic list --help")).min().unwrap();
    for line in ["topic list", "topic list --wide"] {
        assert!(
            (0..200).any(|_| took(line) < start + AT_ONCE),
            "`{line}` never took less than {AT_ONCE:?}"
        );
    }
}

#[test]
fn thousands_of_topics_with_long_names_are_listed_and_looked_at() {
    let dev = Dev::ephemeral();
    let names: Vec<String> = (0..1000)
        .map(|n| format!("{n:04}-{}", "x".repeat(if n % 2 == 0 { 3 } else { 200 })))
        .collect();
    dev.run(&format!("topic create {}", names.join(" "))).ok();
    assert_eq!(
        dev.run("topic list -o name")
            .text()
            .lines()
            .collect::<Vec<_>>(),
        names
    );

    let table = dev.run("topic list").text();
    let ends: Vec<usize> = table.lines().map(str::len).collect();
    assert!(
        ends.iter().all(|end| *end == ends[0]),
        "the columns are aligned"
    );

    // It may have something to say of this machine's disk.
    assert!(
        dev.run("doctor")
            .text()
            .contains("checked 1 broker, 1000 topics and 0 groups: ")
    );
    assert!(dev.run("top").text().contains("1000 topics"));
    assert_eq!(
        dev.run(&format!("topic delete {}", names.join(" ")))
            .text()
            .lines()
            .count(),
        1000
    );
    assert_eq!(
        dev.run("topic list").text(),
        "TOPIC  PARTITIONS  REPLICAS\n"
    );
}

#[test]
fn mistakes_name_what_was_meant() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    for line in [
        "topic create u --config retention.mss=1",
        "topic alter t --config retention.mss=1",
    ] {
        dev.run(line)
            .failed(2, &["retention.mss", "did you mean `retention.ms`?"]);
    }

    dev.run("topic create t/u").failed(2, &["t/u"]);
    dev.run("topic create u --config segment.bytes=huge")
        .failed(2, &["segment.bytes", "huge"]);
    dev.run("topic create u --replication-factor 3")
        .failed(2, &["INVALID_REPLICATION_FACTOR"]);
    dev.run("topic create orders").ok();
    dev.run("consume orders -e -g billing").ok();

    for line in [
        "topic describe ordres",
        "topic delete order",
        "consume order -e",
    ] {
        dev.run(line).failed(
            5,
            &["does not exist; did you mean `orders`? `mainstem topic list`"],
        );
    }

    dev.run("group describe biling")
        .failed(5, &["did you mean `billing`? `mainstem group list`"]);
    dev.run("topic describe nothing-like-it")
        .failed(5, &["does not exist; `mainstem topic list`"]);

    let typo = dev.run("tpoic list");
    assert!(
        typo.code == Some(2) && typo.errors.contains("'topic'"),
        "{}",
        typo.errors
    );
}

#[test]
fn what_is_piped_has_no_colour() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    dev.run("produce t x").ok();
    for line in [
        "topic list",
        "topic describe t",
        "group list",
        "consume t -e -o table",
        "tpoic",
        "--help",
    ] {
        let ran = dev.run(line);
        assert!(
            !ran.out.contains(&0x1b) && !ran.errors.contains('\x1b'),
            "{line}"
        );
    }
}

#[test]
fn a_topic_is_measured_and_emptied() {
    let dev = Dev::ephemeral();
    dev.run("topic create t _confluent-ksql-x -p 1").ok();
    dev.run("produce t a b c").ok();
    let piped = dev.run("topic list").text();
    let wide = dev.run("topic list --wide").text();
    assert!(
        piped.contains("REPLICAS\n_confluent") && wide.contains("SIZE\nt "),
        "{piped}{wide}"
    );

    for (line, last, more) in [
        ("topic describe t", "END", "  RECORDS"),
        ("group list", "STATE", "  LAG"),
    ] {
        assert!(
            dev.run(line).text().contains(&format!("{last}\n")),
            "{line}"
        );
        assert!(
            dev.run(&format!("{line} --wide"))
                .text()
                .contains(&format!("{last}{more}")),
            "{line}"
        );
    }

    let on_disk = std::fs::metadata(format!("{}/t-0/00000000000000000000.log", dev.data_dir))
        .unwrap()
        .len();
    assert_eq!(
        dev.run("topic list -o json").json()[1]["size_bytes"],
        on_disk
    );
    assert_eq!(
        dev.run("topic empty t --dry-run").text(),
        "would delete 3 records of topic `t`\n"
    );
    assert_eq!(
        dev.run("topic empty t --before-time 1h").text(),
        "deleted 0 records of topic `t`\n"
    );
    assert_ne!(dev.run("topic empty t --before-offset 9").code, Some(0));
    dev.run("topic empty t --before-offset 1").ok();
    assert_eq!(dev.run("consume t -e").text(), "b\nc\n");
    assert_eq!(
        dev.run("topic empty t").text(),
        "deleted 2 records of topic `t`\n"
    );
    assert_eq!(dev.run("consume t -e").text(), "");
    dev.run("topic create c -c cleanup.policy=compact").ok();
    dev.run("produce c -k k v").ok();
    assert!(
        dev.run("topic empty c")
            .errors
            .contains("cleanup.policy=compact,delete")
    );

    for (theirs, ours) in [
        ("topic trim-prefix t", "topic empty"),
        ("topic consume t", "consume"),
        ("cluster health", "doctor"),
    ] {
        let errors = dev.run(theirs).errors;
        assert!(
            errors.contains(&format!("use `mainstem {ours}")) && !errors.contains("'rm'"),
            "{errors}"
        );
    }
}

#[test]
fn a_script_can_create_a_topic_that_may_exist() {
    let dev = Dev::ephemeral();
    dev.run("topic create old -p 2").ok();
    assert_ne!(dev.run("topic create old").code, Some(0));

    let created = dev.run("topic create old new -p 3 --if-not-exists");
    assert_eq!(
        created.errors,
        "warning: topic `old` keeps its 2 partitions, and does not get 3\n"
    );
    assert_eq!(
        created.text(),
        "topic `old` exists already\ncreated topic `new` with 3 partitions\n"
    );
    assert_eq!(
        dev.run("topic create old -c cleanup.policy=compact -c retention.ms=7d --if-not-exists")
            .errors,
        "warning: topic `old` keeps cleanup.policy=delete, and does not get compact\n"
    );
    assert_ne!(dev.run("topic create a/b --if-not-exists").code, Some(0));
}

#[test]
fn a_topic_in_an_option_is_shown_its_place() {
    for (line, advice) in [
        ("consume --topic t --from-beginning", "`mainstem consume t`"),
        ("-b localhost:1 produce --topic=t", "`mainstem produce t`"),
        ("consume -t t", "`mainstem consume t`"),
        ("topic create --topic", "`mainstem topic create TOPIC`"),
    ] {
        let mut command = crate::node::binary();
        command.args(line.split(' '));
        let refused = crate::node::finish(command, b"");
        assert_eq!(refused.code, Some(2), "{line}");
        assert!(
            refused.errors.contains(advice) && !refused.errors.contains("-- -"),
            "{}",
            refused.errors
        );
    }
}
