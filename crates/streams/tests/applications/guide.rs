//! The lines of Rust in `docs/streams/README.md`, in functions that return the error of the guide's first program.

#![allow(
    dead_code,
    reason = "most of these need a cluster, so they are only compiled"
)]
#![allow(
    clippy::needless_pass_by_value,
    reason = "the guide borrows what it has made itself"
)]

use mainstem_streams::{
    Application, Config, Decision, ErrorPolicy, Settings, TestDriver, Topology, prelude::*,
    serde::Str,
};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn a_test(topology: Topology) -> Outcome {
    let mut driver = TestDriver::new(&topology)?;
    driver
        .input("lines", Str, Str)
        .send("key", "to be or not to be", 0)?;
    assert_eq!(driver.output("word-counts", Str, Str).pairs()?.len(), 6);
    Ok(())
}

#[derive(Clone)]
struct Person {
    name: String,
    city: String,
}

fn names(
    people: KStream<String, Person>,
    cities: KTable<String, String>,
) -> KStream<String, String> {
    let by_city = people.select_key(|_, person| person.city.clone());
    by_city.join(&cities, Joined::new().name("homes"), |_, person, city| {
        format!("{} in {city}", person.name)
    })
}

async fn settings_as_text(topology: Topology) -> Outcome {
    let mut settings = Settings::new(Config::new("words", "localhost:9092")?);
    for notice in settings.apply([
        ("num.stream.threads", "4"),
        ("producer.compression.type", "zstd"),
    ])? {
        eprintln!("{notice}");
    }
    let application = Application::start_with(&topology, settings).await?;
    Ok(application.stop().await?)
}

fn dead_letters() {
    let errors = ErrorPolicy::always(Decision::DeadLetter("unreadable".into()));
    drop(errors);
}

#[test]
fn the_lines_of_the_guide_are_compiled() {
    let compiled = lines(concat!(
        include_str!("guide.rs"),
        include_str!("../../examples/first.rs")
    ));
    let guide = include_str!("../../../../docs/streams/README.md");
    let blocks: Vec<&str> = guide
        .split("```rust\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next())
        .collect();
    assert!(!blocks.is_empty());
    for block in blocks {
        assert!(compiled.contains(&lines(block)), "not compiled:\n{block}");
    }
}

/// The text without indentation.
fn lines(text: &str) -> String {
    text.lines().flat_map(|line| [line.trim(), "\n"]).collect()
}
