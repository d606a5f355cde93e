//! Times and offsets as people write them.
use crate::node::Dev;

#[test]
fn a_span_can_have_days() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    dev.run_with("produce t", b"a\nb\n").ok();
    for span in ["1h", "-24h", "1d", "-7d", "2w"] {
        assert_eq!(
            dev.run(&format!("consume t -e -o @{span}")).text(),
            "a\nb\n",
            "{span}"
        );
    }

    for target in [
        "--to-datetime 1d",
        "--by-duration 1d",
        "--by-duration P1D",
        "--to-datetime 24h",
    ] {
        let planned = dev
            .run(&format!(
                "group reset g --topic t {target} --dry-run -o json"
            ))
            .json();
        assert_eq!(planned[0]["new_offset"], 0, "{target}");
    }

    for line in [
        "consume t -o @yesterday",
        "group reset g --topic t --to-datetime yesterday",
    ] {
        let refused = dev.run(line);
        assert!(
            refused.code == Some(2) && refused.errors.contains("24h, 7d"),
            "{line}: {}",
            refused.errors
        );
    }
}

#[test]
fn a_setting_takes_a_duration() {
    let dev = Dev::ephemeral();
    for (line, expected) in [
        ("topic create t --config retention.ms=7d", 604_800_000),
        ("topic alter t --config retention.ms=1d", 86_400_000),
        ("config set topic t retention.ms=1h30m", 5_400_000),
    ] {
        dev.run(line).ok();
        assert!(
            dev.run("topic describe t")
                .text()
                .contains(&format!("retention.ms={expected}\n")),
            "{line}"
        );
    }

    dev.run("topic alter t --config retention.ms=3M")
        .failed(2, &["retention.ms", "3M"]);
}

#[test]
fn a_range_that_was_deleted_is_an_error() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    dev.run_with("produce t", &b"x\n".repeat(10)).ok();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("offsets.json");
    std::fs::write(
        &file,
        r#"{"partitions":[{"topic":"t","partition":0,"offset":5}],"version":1}"#,
    )
    .unwrap();
    dev.run(&format!(
        "kafka-delete-records --offset-json-file {}",
        file.display()
    ))
    .ok();

    for range in ["0:3", ":5", "0:3 -e"] {
        let failed = dev.run(&format!("consume t -o {range}"));
        failed.failed(
            2,
            &[
                "offset 0 of t-0 is outside 5 to 10",
                "choose an offset in this range",
            ],
        );
    }

    assert_eq!(dev.run("consume t -o 0:6").text(), "x\n");
    assert_eq!(dev.run("consume t -o 3:3").text(), "");
}

#[test]
fn a_reset_that_cannot_ask_warns_that_it_did_nothing() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    for (option, is_warning) in [("", true), (" --dry-run", false)] {
        let planned = dev.run(&format!("group reset g --topic t --to-latest{option}"));
        assert_eq!(planned.code, Some(0), "{option}");
        assert!(
            planned.errors.contains("nothing was changed"),
            "{option}: {}",
            planned.errors
        );
        assert_eq!(
            planned.errors.starts_with("warning: "),
            is_warning,
            "{option}: {}",
            planned.errors
        );
        dev.run("group offsets g")
            .failed(5, &["`g` does not exist"]);
    }
}

#[test]
fn a_reset_leaves_the_repartition_topics_of_an_application_alone() {
    let dev = Dev::ephemeral();
    for topic in ["orders", "shop-by-city-repartition"] {
        dev.run(&format!("topic create {topic}")).ok();
        dev.run(&format!("produce {topic} a")).ok();
        dev.run(&format!(
            "group reset shop --topic {topic} --to-latest --execute"
        ))
        .ok();
    }
    let plan = dev.run("group reset shop --to-earliest --dry-run").text();
    assert!(
        plan.contains("orders") && !plan.contains("repartition"),
        "{plan}"
    );
}
